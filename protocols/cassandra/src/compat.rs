//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

use crate::{Cell, Ring, Stamp};
use squall::engine::ids::{NodeId, WallTime};

impl Cell {
    #[doc(hidden)]
    #[must_use]
    pub fn seen(self) -> Option<u64> {
        self.live_value()
    }
}

impl Ring {
    #[doc(hidden)]
    pub fn forget(&mut self, node: NodeId) {
        self.remove_joining_node(node);
    }

    #[doc(hidden)]
    pub fn place(&mut self, node: NodeId, joins: bool) -> bool {
        self.insert_node(node, joins)
    }
}

impl Stamp {
    #[doc(hidden)]
    #[must_use]
    pub fn at(now: WallTime) -> Stamp {
        Self::from_wall_time(now)
    }
}
