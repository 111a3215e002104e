//! Hash slots, their owners, and the epochs in which they were claimed.
//!
//! Of two claims to a slot, the claim with the higher epoch wins.

use squall::prelude::*;
use std::fmt;

/// The number of hash slots. Real Redis has 16384.
pub(super) const SLOTS: usize = 16;

/// A hash slot, the unit in which keys are sharded.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Slot(pub u8);

/// A configuration epoch, which orders slot claims and elections.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Epoch(pub u64);

/// A set of slots.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SlotSet(u16);

/// The owner of each slot, and the epoch of its claim.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SlotTable([Option<(NodeId, Epoch)>; SLOTS]);

impl Slot {
    /// Returns the slot of a key, like CLUSTER KEYSLOT.
    #[must_use]
    pub fn for_key(key: Key) -> Slot {
        Slot((crc16(key.to_string().as_bytes()) as usize % SLOTS) as u8)
    }

    /// Iterates over all slots.
    pub fn all() -> impl Iterator<Item = Slot> {
        (0..SLOTS as u8).map(Slot)
    }
}

/// Computes the CRC-16/XMODEM checksum.
fn crc16(bytes: &[u8]) -> u16 {
    bytes.iter().fold(0, |crc, byte| {
        (0..8).fold(crc ^ u16::from(*byte) << 8, |crc, _| {
            if crc & 0x8000 == 0 { crc << 1 } else { crc << 1 ^ 0x1021 }
        })
    })
}

impl SlotSet {
    /// Returns true if the set contains `slot`.
    #[must_use]
    pub fn contains(self, slot: Slot) -> bool {
        self.0 & 1 << slot.0 != 0
    }

    /// Returns true if the set is empty.
    #[must_use]
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Iterates over the slots in the set.
    pub fn iter(self) -> impl Iterator<Item = Slot> {
        Slot::all().filter(move |slot| self.contains(*slot))
    }
}

impl FromIterator<Slot> for SlotSet {
    fn from_iter<I: IntoIterator<Item = Slot>>(slots: I) -> SlotSet {
        SlotSet(slots.into_iter().fold(0, |set, slot| set | 1 << slot.0))
    }
}

impl SlotTable {
    /// Returns the owner of a slot.
    #[must_use]
    pub fn owner(&self, slot: Slot) -> Option<NodeId> {
        self.0[slot.0 as usize].map(|(owner, _)| owner)
    }

    /// Returns the epoch in which the slot's owner claimed it.
    #[must_use]
    pub fn epoch(&self, slot: Slot) -> Epoch {
        self.0[slot.0 as usize].map_or(Epoch::default(), |(_, epoch)| epoch)
    }

    /// Returns the slots that `node` owns.
    #[must_use]
    pub fn owned_by(&self, node: NodeId) -> SlotSet {
        Slot::all().filter(|slot| self.owner(*slot) == Some(node)).collect()
    }

    /// Assigns a slot to a node, overwriting any existing claim.
    pub fn set(&mut self, slot: Slot, owner: NodeId, epoch: Epoch) {
        self.0[slot.0 as usize] = Some((owner, epoch));
    }

    /// Returns the nodes that own slots, sorted by id.
    #[must_use]
    pub fn owners(&self) -> Vec<NodeId> {
        let mut owners: Vec<NodeId> = self.0.iter().flatten().map(|(owner, _)| *owner).collect();
        owners.sort_unstable();
        owners.dedup();
        owners
    }
}

impl fmt::Debug for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "slot {}", self.0)
    }
}

impl fmt::Display for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl fmt::Debug for SlotSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let slots: Vec<String> = self.iter().map(|slot| slot.0.to_string()).collect();
        write!(f, "{{{}}}", slots.join(" "))
    }
}
