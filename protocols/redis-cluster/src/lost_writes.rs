//! Counts the acknowledged writes that are missing from the current master of their shard.

use super::Server;
use super::data::Offset;
use super::nodes_conf::Shard;
use squall::prelude::*;
use squall::sorted::VecMap;

/// Tracks which acknowledged writes each node has.
#[derive(Default)]
pub(super) struct LostWrites {
    nodes: VecMap<NodeId, Dataset>,
    shards: VecMap<Shard, Account>,
}

/// The acknowledged writes that a node's data includes.
#[derive(Default)]
struct Dataset {
    /// In ascending order.
    writes: Vec<Offset>,
    /// The node's replication offset when it was last observed.
    offset: Offset,
}

/// The writes that the masters of a shard have acknowledged.
struct Account {
    /// The node that was promoted last, or else the shard's first master.
    master: NodeId,
    acknowledged: usize,
    counted_as_lost: usize,
}

impl LostWrites {
    /// Returns the number of writes that the node's last handler has shown to be lost.
    ///
    /// A master that restarts without some writes has not lost them yet, since a replica that has
    /// them may still replace it. They count once it takes a write or resynchronises a replica.
    pub(super) fn observe(&mut self, id: NodeId, server: &Server) -> u64 {
        let (shard, actions) = (server.conf.shard, &server.last_actions);
        self.update_dataset(id, server);
        if actions.left_shard {
            // The master has lost its last slot to another shard, and now replicates that one.
            self.shards.retain(|_, account| account.master != id);
        }
        if actions.acknowledged.is_empty() && !actions.promoted && !actions.resynchronised {
            return 0;
        }
        let new_account = Account { master: shard.0, acknowledged: 0, counted_as_lost: 0 };
        let account = self.shards.entry(shard).or_insert(new_account);
        account.acknowledged += actions.acknowledged.len();
        if actions.promoted {
            account.master = id;
        }
        account.count_new_losses(&self.nodes)
    }

    /// Returns the number of lost writes that have not been counted by the end of the run.
    pub(super) fn finish(&mut self) -> u64 {
        self.shards.values_mut().map(|account| account.count_new_losses(&self.nodes)).sum()
    }

    fn update_dataset(&mut self, id: NodeId, server: &Server) {
        let mut dataset = self.nodes.remove(&id).unwrap_or_default();
        if server.last_actions.resynchronised {
            dataset = Dataset::default();
        }
        // After a restart, the offset is that of the last write that reached the disk.
        dataset.writes.truncate(dataset.count_up_to(server.offset));
        if let Some(master) = server.conf.master.and_then(|master| self.nodes.get(&master))
            && server.offset > dataset.offset
        {
            let replicated = master.count_up_to(dataset.offset)..master.count_up_to(server.offset);
            dataset.writes.extend(&master.writes[replicated]);
        }
        dataset.writes.extend(&server.last_actions.acknowledged);
        dataset.offset = server.offset;
        self.nodes.insert(id, dataset);
    }
}

impl Dataset {
    fn count_up_to(&self, offset: Offset) -> usize {
        self.writes.partition_point(|write| *write <= offset)
    }
}

impl Account {
    fn count_new_losses(&mut self, nodes: &VecMap<NodeId, Dataset>) -> u64 {
        let kept = nodes.get(&self.master).map_or(0, |dataset| dataset.writes.len());
        let newly_lost = self.acknowledged.saturating_sub(kept + self.counted_as_lost);
        self.counted_as_lost += newly_lost;
        newly_lost as u64
    }
}
