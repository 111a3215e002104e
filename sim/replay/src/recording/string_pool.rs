//! A pool that stores the strings of a recording in one contiguous buffer. Millions of small
//! allocations would take longer than the run itself.
//!
//! Strings are identified by id, and their offsets never change. Recently added strings are
//! deduplicated, because messages are often broadcast and nodes often have the same field values.

use squall_engine::digest::FixedHasher;
use std::hash::Hasher;
use std::num::NonZeroU32;

/// Number of slots in the deduplication cache.
const CACHE_SLOTS: usize = 1 << 10;

/// The id of a pooled string, starting at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StringId(NonZeroU32);

#[derive(Debug)]
pub(crate) struct StringPool {
    buffer: String,
    /// The start offset of each string, followed by the end of the buffer.
    starts: Vec<usize>,
    /// Direct-mapped cache of recently added strings, indexed by hash.
    recent: Vec<Option<StringId>>,
}

impl Default for StringPool {
    fn default() -> StringPool {
        StringPool { buffer: String::new(), starts: vec![0], recent: vec![None; CACHE_SLOTS] }
    }
}

impl StringPool {
    pub(crate) fn intern(&mut self, text: &str) -> StringId {
        let mut hasher = FixedHasher::new();
        hasher.write(text.as_bytes());
        let slot = hasher.finish() as usize % CACHE_SLOTS;
        if let Some(cached) = self.recent[slot].filter(|cached| self.get(*cached) == text) {
            return cached;
        }
        let number = u32::try_from(self.starts.len()).ok().and_then(NonZeroU32::new);
        let new = StringId(number.expect("string ids fit in a u32"));
        self.buffer.push_str(text);
        self.starts.push(self.buffer.len());
        self.recent[slot] = Some(new);
        new
    }

    /// Replaces each string, and keeps its id.
    pub(super) fn rewrite(&mut self, replace: &dyn Fn(&str) -> String) {
        let old = std::mem::take(self);
        for bounds in old.starts.windows(2) {
            self.buffer.push_str(&replace(&old.buffer[bounds[0]..bounds[1]]));
            self.starts.push(self.buffer.len());
        }
    }

    pub(crate) fn get(&self, id: StringId) -> &str {
        let number = id.0.get() as usize;
        &self.buffer[self.starts[number - 1]..self.starts[number]]
    }
}

#[cfg(test)]
mod tests {
    use super::{CACHE_SLOTS, StringPool};

    #[test]
    fn interned_strings_round_trip() {
        let mut pool = StringPool::default();
        let make_string = |number: usize| "é ".repeat(number % 7) + &(number / 3).to_string();
        let ids: Vec<_> =
            (0..10 * CACHE_SLOTS).map(|number| pool.intern(&make_string(number))).collect();
        for (number, id) in ids.into_iter().enumerate() {
            assert_eq!(pool.get(id), make_string(number));
        }
    }

    #[test]
    fn recent_strings_are_deduplicated() {
        let mut pool = StringPool::default();
        let first = pool.intern("synced");
        pool.intern("AppendReply");
        assert_eq!((pool.intern("synced"), pool.buffer.as_str()), (first, "syncedAppendReply"));
    }
}
