//! Counts the acknowledged writes that are missing from the last master of their shard.
//!
//! Only the end of a run decides that. A write that the master lacks returns if a node that has it
//! is promoted, and a client that has timed out does not count on a late acknowledgement.

use super::data::Offset;
use super::nodes_conf::Shard;
use super::{RedisCluster, Server};
use squall::prelude::*;
use squall::sorted::VecMap;
use std::collections::BTreeMap;

/// A write that a master has acknowledged.
type Write = (Offset, KvOp);

/// Tracks which acknowledged writes each node has.
#[derive(Default)]
pub(super) struct LostWrites {
    nodes: VecMap<NodeId, Dataset>,
    shards: VecMap<Shard, Account>,
    /// Whether each write is lost, as decided by `close_accounts`. A retried write is lost only if
    /// all of its attempts are lost.
    is_lost: BTreeMap<KvOp, bool>,
}

/// The acknowledged writes that a node's data includes.
#[derive(Default)]
struct Dataset {
    /// In ascending order.
    writes: Vec<Write>,
    /// The node's replication offset when it was last observed.
    offset: Offset,
}

/// The writes that the masters of a shard have acknowledged.
struct Account {
    /// The node that was promoted last, or else the shard's first master.
    master: NodeId,
    acknowledged: Vec<Write>,
}

impl LostWrites {
    pub(super) fn observe(&mut self, id: NodeId, server: &Server) {
        let (shard, actions) = (server.conf.shard, &server.last_actions);
        if actions.left_shard {
            // The master has lost its last slot to another shard, and now replicates that one.
            self.close_accounts(|master| master == id);
        }
        self.update_dataset(id, server);
        if actions.acknowledged.is_empty() && !actions.promoted {
            return;
        }
        let new_account = Account { master: shard.0, acknowledged: Vec::new() };
        let account = self.shards.entry(shard).or_insert(new_account);
        account.acknowledged.extend(&actions.acknowledged);
        if actions.promoted {
            account.master = id;
        }
    }

    /// Returns the number of lost writes among those that a client saw succeed.
    pub(super) fn count(mut self, history: &HistoryOf<RedisCluster>) -> u64 {
        self.close_accounts(|_| true);
        let succeeded = history.operations.iter().filter(|call| {
            matches!(call.answer(), Some(KvAnswer::Written | KvAnswer::Swapped(true)))
        });
        succeeded.filter(|call| self.is_lost.get(&call.operation) == Some(&true)).count() as u64
    }

    /// Decides which writes are lost in the shards whose master satisfies `should_close`.
    fn close_accounts(&mut self, should_close: impl Fn(NodeId) -> bool) {
        for account in self.shards.values().filter(|account| should_close(account.master)) {
            let kept = self.nodes.get(&account.master).map_or(&[][..], |dataset| &dataset.writes);
            for write @ (_, operation) in &account.acknowledged {
                let is_missing = kept.binary_search(write).is_err();
                *self.is_lost.entry(*operation).or_insert(true) &= is_missing;
            }
        }
        self.shards.retain(|_, account| !should_close(account.master));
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
        self.writes.partition_point(|(write, _)| *write <= offset)
    }
}
