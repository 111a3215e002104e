//! The fill level of each stream's send buffer. The kernel updates it, and handlers read it.

use crate::base::ids::NodeId;
use std::cell::RefCell;
use std::collections::BTreeMap;

/// The send buffers of all session endpoints in a run.
#[derive(Debug)]
pub(crate) struct SendBuffers {
    /// The capacity of each buffer, in messages.
    capacity: u32,
    /// The endpoint index for each (owner, peer) pair that has communicated.
    pub(crate) endpoints: RefCell<BTreeMap<(NodeId, NodeId), u32>>,
    /// The number of messages that each endpoint can still accept, by endpoint index.
    pub(crate) room: RefCell<Vec<u32>>,
}

impl SendBuffers {
    pub(crate) fn new(capacity: u32) -> SendBuffers {
        SendBuffers { capacity, endpoints: RefCell::default(), room: RefCell::default() }
    }

    /// Updates and returns the free space in an endpoint's send buffer. `is_broken` means that the
    /// session has ended without the endpoint's owner knowing. The free space is then 0.
    #[cfg_attr(not(debug_assertions), inline)]
    pub(crate) fn update_room(&self, endpoint: u32, buffered: usize, is_broken: bool) -> u32 {
        debug_assert!(buffered <= self.capacity as usize, "a send buffer exceeds its capacity");
        debug_assert!(!is_broken || buffered == 0, "a message outlived its session");
        let room = if is_broken { 0 } else { self.capacity.saturating_sub(buffered as u32) };
        self.room.borrow_mut()[endpoint as usize] = room;
        room
    }

    /// Returns the number of messages that `owner` can still send to `peer`.
    pub(crate) fn room(&self, owner: NodeId, peer: NodeId) -> usize {
        let endpoint = self.endpoints.borrow().get(&(owner, peer)).copied();
        endpoint.map_or(self.capacity, |endpoint| self.room.borrow()[endpoint as usize]) as usize
    }
}
