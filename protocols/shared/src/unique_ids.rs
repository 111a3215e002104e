//! Ids that a node never reuses, even though it keeps no state across restarts.

use squall::prelude::*;

/// Generates ids that are unique on one node. Each boot begins with small ids, for readable traces.
#[derive(Debug)]
pub struct UniqueIds {
    /// The size of a block: a range of consecutive ids that is reserved for one boot.
    block: u64,
    restarts: u32,
    generated: u64,
}

impl UniqueIds {
    /// Creates a generator whose first id is `boot.restarts * block + 1`.
    #[must_use]
    pub fn new(boot: &Boot, block: u16) -> UniqueIds {
        UniqueIds { block: u64::from(block), restarts: boot.restarts, generated: 0 }
    }

    /// Moves on to a new id.
    pub fn advance(&mut self) {
        self.generated += 1;
    }

    /// Returns the current id. When a boot uses up a block, its next block starts 2^32 higher.
    #[must_use]
    pub fn current(&self) -> u64 {
        let (blocks, offset) = (self.generated / self.block, self.generated % self.block);
        (blocks << 32) + u64::from(self.restarts) * self.block + offset
    }
}
