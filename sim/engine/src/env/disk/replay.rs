//! Rebuilds a node's state from its log without decoding old records again after every restart.
//!
//! Without this cache, a run with `c` crashes and `n` records would decode `c * n` records. The
//! cache never affects the run, because it is used only while the file starts with exactly the
//! cached bytes.

use super::{Disk, DiskError, FileName, Log, frame};
use crate::sorted::VecMap;
use serde::de::DeserializeOwned;
use std::any::Any;
use std::collections::BTreeMap;

/// State that [`Log::replay`] builds from the records of a log.
pub trait Replay: Clone + PartialEq + 'static {
    /// The type of the log's records.
    type Record: DeserializeOwned;

    /// Applies the next record. The result must depend only on the current state and the record.
    fn apply(&mut self, record: Self::Record);
}

/// A log of key-value pairs, in which the last value of each key wins.
impl<K, V> Replay for BTreeMap<K, V>
where
    K: Clone + Ord + DeserializeOwned + 'static,
    V: Clone + PartialEq + DeserializeOwned + 'static,
{
    type Record = (K, V);

    fn apply(&mut self, (key, value): (K, V)) {
        self.insert(key, value);
    }
}

/// A log of key-value pairs with a bounded number of keys.
impl<K, V> Replay for VecMap<K, V>
where
    K: Clone + Ord + DeserializeOwned + 'static,
    V: Clone + PartialEq + DeserializeOwned + 'static,
{
    type Record = (K, V);

    fn apply(&mut self, (key, value): (K, V)) {
        self.insert(key, value);
    }
}

/// The result of the last replay of one file.
#[derive(Debug)]
pub(super) struct ReplayCache {
    pub(super) file: FileName,
    /// The raw bytes of the records that have been applied.
    bytes: Vec<u8>,
    /// The end offset of each applied record.
    ends: Vec<u64>,
    /// A type-erased `ReplayStates<S>`, where `S` is the replayed type.
    states: Box<dyn Any>,
}

struct ReplayStates<S> {
    initial: S,
    current: S,
}

impl ReplayCache {
    fn new<S: Replay>(file: FileName, initial: S) -> ReplayCache {
        let states = Box::new(ReplayStates { current: initial.clone(), initial });
        ReplayCache { file, bytes: Vec::new(), ends: Vec::new(), states }
    }

    fn is_valid_for<S: Replay>(&self, initial: &S, contents: &[u8]) -> bool {
        let states = self.states.downcast_ref::<ReplayStates<S>>();
        states.is_some_and(|states| states.initial == *initial) && contents.starts_with(&self.bytes)
    }

    /// Applies the records after the cached prefix, stopping at the first torn record, and returns
    /// the new state.
    fn apply_new_records<S: Replay>(&mut self, contents: &[u8]) -> S {
        let states =
            self.states.downcast_mut::<ReplayStates<S>>().expect("the cache is of this type");
        let mut at = self.bytes.len();
        while let Some((number, payload)) = frame::decode_record(&contents[at..]) {
            let record = postcard::from_bytes(payload);
            let (true, Ok(record)) = (number == self.ends.len() as u64, record) else { break };
            states.current.apply(record);
            at += frame::HEADER_LEN + payload.len();
            self.ends.push(at as u64);
        }
        self.bytes.extend_from_slice(&contents[self.bytes.len()..at]);
        states.current.clone()
    }
}

impl Disk {
    /// Returns the end offsets of the leading records in `contents` whose checksums an earlier
    /// replay has verified.
    pub(super) fn verified_ends(&self, file: &FileName, contents: &[u8]) -> &[u64] {
        let cached = self.replays.iter().find(|cached| cached.file == *file);
        match cached {
            Some(cached) if contents.starts_with(&cached.bytes) => &cached.ends,
            _ => &[],
        }
    }
}

impl<T: DeserializeOwned> Log<'_, T> {
    /// Applies every record to `initial`, in order. This is equivalent to a loop over
    /// [`Log::read`], but uses less host CPU time in long runs with many restarts. Halts the node
    /// on a disk error.
    #[must_use]
    pub fn replay<S: Replay<Record = T>>(&mut self, initial: S) -> S {
        let state = self.try_replay(initial);
        self.disk.unwrap_or_halt(state)
    }

    /// Like [`Log::replay`], but returns disk errors instead of halting the node.
    ///
    /// # Errors
    /// Returns the same errors as [`Log::try_read`].
    pub fn try_replay<S: Replay<Record = T>>(&mut self, initial: S) -> Result<S, DiskError> {
        let file = self.file.clone();
        let replays = &mut self.disk.disk().replays;
        let index = replays.iter().position(|cached| cached.file == file);
        let cached = index.map(|index| replays.swap_remove(index));

        let contents = self.disk.try_read(&self.file)?.unwrap_or_default();
        let mut cached = match cached {
            Some(cached) if cached.is_valid_for(&initial, contents) => cached,
            _ => ReplayCache::new(file, initial),
        };
        let state = cached.apply_new_records::<S>(contents);
        if !frame::is_torn(&contents[cached.bytes.len()..], cached.ends.len()) {
            return Err(DiskError::Corrupt);
        }
        if !cached.ends.is_empty() {
            self.disk.disk().replays.push(cached);
        }
        self.index()?;
        Ok(state)
    }
}
