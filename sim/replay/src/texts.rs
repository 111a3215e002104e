//! A pool that stores the strings of a recording in one contiguous buffer. Millions of small
//! allocations would take longer than the run itself.
//!
//! Strings are identified by id, and their offsets never change. Recently added strings are
//! deduplicated, because messages are often broadcast and nodes often have the same field values.

use squall_engine::digest::FixedHasher;
use std::hash::Hasher;
use std::num::NonZeroU32;

/// Number of slots in the deduplication cache.
const RECENT: usize = 1 << 10;

/// The id of a pooled string, starting at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Text(NonZeroU32);

#[derive(Debug)]
pub(crate) struct Texts {
    all: String,
    /// The start offset of each string, followed by the end of the buffer.
    starts: Vec<usize>,
    /// Direct-mapped cache of recently added strings, indexed by hash.
    recent: Vec<Option<Text>>,
}

impl Default for Texts {
    fn default() -> Texts {
        Texts { all: String::new(), starts: vec![0], recent: vec![None; RECENT] }
    }
}

impl Texts {
    pub(crate) fn keep(&mut self, text: &str) -> Text {
        let mut hasher = FixedHasher::new();
        hasher.write(text.as_bytes());
        let place = hasher.finish() as usize % RECENT;
        if let Some(known) = self.recent[place].filter(|known| self.get(*known) == text) {
            return known;
        }
        let number = u32::try_from(self.starts.len()).ok().and_then(NonZeroU32::new);
        let new = Text(number.expect("string ids fit in a u32"));
        self.all.push_str(text);
        self.starts.push(self.all.len());
        self.recent[place] = Some(new);
        new
    }

    pub(crate) fn get(&self, text: Text) -> &str {
        let number = text.0.get() as usize;
        &self.all[self.starts[number - 1]..self.starts[number]]
    }
}

#[cfg(test)]
mod tests {
    use super::{RECENT, Texts};

    #[test]
    fn a_text_comes_out_as_it_went_in() {
        let mut texts = Texts::default();
        let said = |number: usize| "é ".repeat(number % 7) + &(number / 3).to_string();
        let kept: Vec<_> = (0..10 * RECENT).map(|number| texts.keep(&said(number))).collect();
        for (number, text) in kept.into_iter().enumerate() {
            assert_eq!(texts.get(text), said(number));
        }
    }

    #[test]
    fn what_was_just_said_is_not_kept_again() {
        let mut texts = Texts::default();
        let first = texts.keep("synced");
        texts.keep("AppendReply");
        assert_eq!((texts.keep("synced"), texts.all.as_str()), (first, "syncedAppendReply"));
    }
}
