//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

use crate::{Data, Slot, SlotSet, SlotTable};
use squall::check_histories::Key;
use squall::engine::ids::NodeId;

impl Data {
    #[doc(hidden)]
    #[must_use]
    pub fn first_of(&self, slot: Slot) -> Option<(Key, u64)> {
        self.first_in_slot(slot)
    }
}

impl Slot {
    #[doc(hidden)]
    #[must_use]
    pub fn of(key: Key) -> Slot {
        Self::for_key(key)
    }
}

impl SlotSet {
    #[doc(hidden)]
    #[must_use]
    pub fn has(self, slot: Slot) -> bool {
        self.contains(slot)
    }
}

impl SlotTable {
    #[doc(hidden)]
    #[must_use]
    pub fn of(&self, node: NodeId) -> SlotSet {
        self.owned_by(node)
    }
}
