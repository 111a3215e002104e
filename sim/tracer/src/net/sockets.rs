//! The table of a network stack's sockets. Each step of an operation looks its socket up again, so
//! an id has the index of its slot.

use super::socket::Socket;
use std::collections::BTreeSet;
use std::ops::{Index, IndexMut};

/// Identifies a socket within one network stack. Ids are ordered by age, and are not reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SocketId {
    pub(super) number: u64,
    slot: usize,
}

impl SocketId {
    pub(super) const MIN: SocketId = SocketId { number: 0, slot: 0 };
    pub(super) const MAX: SocketId = SocketId { number: u64::MAX, slot: 0 };
}

/// Indexing with the id of a freed socket panics.
#[derive(Clone, Debug, Default)]
pub(super) struct Sockets {
    ids: BTreeSet<SocketId>,
    /// Each socket with the number of its id.
    slots: Vec<Option<(u64, Box<Socket>)>>,
    free_slots: Vec<usize>,
    created: u64,
}

impl Sockets {
    pub(super) fn insert(&mut self, socket: Socket) -> SocketId {
        self.created += 1;
        let slot = self.free_slots.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() - 1
        });
        let id = SocketId { number: self.created, slot };
        self.slots[slot] = Some((id.number, Box::new(socket)));
        self.ids.insert(id);
        id
    }

    pub(super) fn remove(&mut self, id: SocketId) {
        if self.ids.remove(&id) {
            self.slots[id.slot] = None;
            self.free_slots.push(id.slot);
        }
    }

    pub(super) fn get(&self, id: SocketId) -> Option<&Socket> {
        let (number, socket) = self.slots.get(id.slot)?.as_ref()?;
        (*number == id.number).then_some(socket)
    }

    /// Returns the sockets, oldest first.
    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = (SocketId, &Socket)> {
        self.ids.iter().map(|id| (*id, &self[*id]))
    }
}

impl Index<SocketId> for Sockets {
    type Output = Socket;

    fn index(&self, id: SocketId) -> &Socket {
        self.get(id).expect("a socket is not used after it is freed")
    }
}

impl IndexMut<SocketId> for Sockets {
    fn index_mut(&mut self, id: SocketId) -> &mut Socket {
        match self.slots.get_mut(id.slot) {
            Some(Some((number, socket))) if *number == id.number => socket,
            _ => panic!("a socket is not used after it is freed"),
        }
    }
}
