//! Generates transactions over a pool of keys that all clients share.

use squall::check_histories::{TransactOp, TransactStep};
use squall::engine::stream::StreamKind;
use squall::prelude::*;

/// The keys that transactions currently use. As in Elle, the pool has a fixed size, and a key is
/// replaced after `max_writes` writes to keep lists short.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeyPool {
    max_steps: u32,
    max_writes: u32,
    next_key: u32,
    /// The active keys with their write counts.
    active: Vec<(Key, u32)>,
}

impl KeyPool {
    pub(crate) fn new(keys: u32, max_steps: u32, max_writes: u32) -> KeyPool {
        let active = (0..keys).map(|key| (Key(key), 0)).collect();
        KeyPool { max_steps, max_writes, next_key: keys, active }
    }

    /// Returns a random transaction of reads and writes. The written values are unique if `value`
    /// is unique.
    pub(crate) fn transaction(&mut self, seed: u32, value: u64) -> TransactOp {
        let mut random = Stream::new(u64::from(seed), StreamKind::Workload, value);
        let max_steps = u64::from(self.max_steps);
        let steps = (0..=random.below(max_steps)).map(|step| {
            let slot = random.below(self.active.len() as u64) as usize;
            if random.below(2) == 0 {
                return TransactStep::Read { key: self.active[slot].0 };
            }
            TransactStep::Write { key: self.key_for_write(slot), value: value * max_steps + step }
        });
        TransactOp(steps.collect())
    }

    pub(super) fn read_only_transaction(&self, seed: u32) -> TransactOp {
        let mut random = Stream::new(u64::from(seed), StreamKind::Workload, 0);
        let steps = (0..=random.below(u64::from(self.max_steps))).map(|_| {
            let slot = random.below(self.active.len() as u64) as usize;
            TransactStep::Read { key: self.active[slot].0 }
        });
        TransactOp(steps.collect())
    }

    /// Counts a write to the key at index `slot`, and returns the key. A key that already has
    /// `max_writes` writes is first replaced by a new one.
    fn key_for_write(&mut self, slot: usize) -> Key {
        let (key, writes) = &mut self.active[slot];
        if *writes == self.max_writes {
            (*key, *writes) = (Key(self.next_key), 0);
            self.next_key += 1;
        }
        *writes += 1;
        *key
    }
}
