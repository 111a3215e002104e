//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

use crate::{Data, Slot, SlotSet, SlotTable};
use squall::check_histories::Key;
use squall::check_histories::alias;
use squall::engine::ids::NodeId;

impl Data {
    alias! { fn first_of = first_in_slot(self: &Self, slot: Slot) -> Option<(Key, u64)> }
}

impl Slot {
    alias! { fn of = for_key(key: Key) -> Slot }
}

impl SlotSet {
    alias! { fn has = contains(self: Self, slot: Slot) -> bool }
}

impl SlotTable {
    alias! { fn of = owned_by(self: &Self, node: NodeId) -> SlotSet }
}
