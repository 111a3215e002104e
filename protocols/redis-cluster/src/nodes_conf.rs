//! The cluster state that a node persists, equivalent to Redis's nodes.conf.

use super::config::Config;
use super::slots::{Epoch, Slot, SlotTable};
use squall::prelude::*;
use std::collections::BTreeMap;
use std::fmt;

/// A master and its replicas, identified by the original master.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Shard(pub NodeId);

/// The direction of a slot migration. It refers to shards, not nodes, so it survives a failover.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Move {
    /// The slot is MIGRATING to the given shard.
    To(Shard),
    /// The slot is IMPORTING from the given shard.
    From(Shard),
}

/// The slot migrations in progress.
pub type Moves = BTreeMap<Slot, Move>;

/// A node's persistent cluster state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct NodesConf {
    /// The highest epoch that the node has seen (`currentEpoch`).
    pub(super) current: Epoch,
    /// The epoch of the node's own slot claims (`configEpoch`).
    pub(super) config: Epoch,
    /// The last epoch in which the node voted (`lastVoteEpoch`).
    pub(super) voted: Epoch,
    pub(super) slots: SlotTable,
    pub(super) master: Option<NodeId>,
    pub(super) shard: Shard,
    pub(super) moves: Moves,
    /// The nodes that are marked FAIL.
    pub(super) failed: Vec<NodeId>,
}

impl NodesConf {
    /// Returns the state of a new cluster. The first nodes are masters and share the slots; the
    /// other nodes are assigned to them as replicas, round-robin.
    pub(super) fn initial(config: &Config, boot: &Boot) -> NodesConf {
        let masters = config.masters.get().min(boot.peers().count() as u32 + 1);
        let epoch = |master: u32| Epoch(u64::from(master) + 1);
        let mut slots = SlotTable::default();
        for slot in Slot::all() {
            let owner = u32::from(slot.0) % masters;
            slots.set(slot, NodeId::node(owner), epoch(owner));
        }
        let index = boot.id.index() as u32;
        let first = NodeId::node(index % masters);
        let is_master = index < masters;
        NodesConf {
            current: epoch(masters - 1),
            config: if is_master { epoch(index) } else { Epoch::default() },
            voted: Epoch::default(),
            slots,
            master: (!is_master).then_some(first),
            shard: Shard(first),
            moves: Moves::new(),
            failed: Vec::new(),
        }
    }
}

impl fmt::Debug for Move {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Move::To(shard) => write!(f, "MIGRATING to the shard of {}", shard.0),
            Move::From(shard) => write!(f, "IMPORTING from the shard of {}", shard.0),
        }
    }
}
