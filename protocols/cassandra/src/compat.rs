//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

use crate::{Cell, Ring, Stamp};
use squall::check_histories::alias;
use squall::engine::ids::{NodeId, WallTime};

impl Cell {
    alias! { fn seen = live_value(self: Self) -> Option<u64> }
}

impl Ring {
    alias! { fn forget = remove_joining_node(self: &mut Self, node: NodeId) }
    alias! { fn place = insert_node(self: &mut Self, node: NodeId, joins: bool) -> bool }
}

impl Stamp {
    alias! { fn at = from_wall_time(now: WallTime) -> Stamp }
}
