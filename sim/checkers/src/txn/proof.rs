//! Builds witness orders, which prove that a history satisfies an isolation level.
//!
//! A witness is derived from the dependency edges that were used to check the level. The verifier
//! validates the witness independently, without using those edges.

use super::append::InferredDependencies;
use super::graph::{EdgeKind, Graph, PROCESS, REALTIME, RW, WR, WW, strongly_connected_components};
use super::level::Level;
use super::weak::{self, VisibilityRule};
use super::{Transactions, TxnOutcome};
use crate::hashing::sorted_indices;

/// An order of the transactions that took effect, which proves that a history satisfies an
/// isolation level.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TxnOrder {
    /// The level that this order proves, along with all the levels that it implies.
    pub level: Level,
    /// The indices of the transactions, in commit order.
    pub commits: Vec<u32>,
    /// For each entry of `commits`, the number of transactions that had committed when its snapshot
    /// was taken. Empty if every snapshot includes all earlier commits, or if the level does not
    /// use snapshots.
    pub snapshots: Vec<u32>,
}

/// The analysis results from which witness orders are built.
pub(super) struct WitnessBuilder<'g> {
    pub(super) history: &'g Transactions,
    pub(super) findings: &'g InferredDependencies,
    /// The graph of known dependencies.
    pub(super) known: &'g Graph,
    /// The known dependencies plus a guessed order of the appends that were never read, if there
    /// are any.
    pub(super) guessed: Option<&'g Graph>,
    /// The serial order found by the search, if any, and the level that it satisfies.
    pub(super) serial_order: Option<(Level, &'g [u32])>,
}

impl WitnessBuilder<'_> {
    /// Builds a witness order for `level`, which the history must satisfy.
    pub(super) fn build_order(&self, level: Level) -> TxnOrder {
        let (commits, snapshots) = match (level, self.serial_order) {
            (_, Some((reached, order))) if reached.covers(level) => (order.to_vec(), Vec::new()),
            (Level::ReadUncommitted, _) => (self.order_by_edges(WW), Vec::new()),
            (Level::ReadCommitted | Level::CursorStability, _) => {
                (self.order_by_edges(WW | WR), Vec::new())
            }
            (Level::MonotonicAtomicView | Level::StrongSessionMonotonicAtomicView, _) => {
                (self.order_by_saturation(VisibilityRule::EarlierReads, level), Vec::new())
            }
            (Level::ReadAtomic | Level::StrongSessionReadAtomic, _) => {
                (self.order_by_saturation(VisibilityRule::Reads, level), Vec::new())
            }
            (Level::Causal, _) => {
                (self.order_by_saturation(VisibilityRule::CausalHistory, level), Vec::new())
            }
            (Level::ParallelSnapshot | Level::StrongSessionParallelSnapshot, _) => {
                let graph = self.guessed.unwrap_or(self.known);
                let sessions = if level.requires_session_order() { PROCESS } else { 0 };
                (self.sort_topologically(graph.components(WW | WR | sessions)), Vec::new())
            }
            (
                Level::Prefix
                | Level::StrongSessionPrefix
                | Level::ExternalSnapshot
                | Level::Snapshot
                | Level::StrongSessionSnapshot,
                _,
            ) => self.order_with_snapshots(level),
            (Level::RepeatableRead | Level::Serializable, _) => {
                (self.order_by_edges(WW | WR | RW), Vec::new())
            }
            (Level::StrongSessionSerializable, _) => {
                (self.order_by_edges(WW | WR | RW | PROCESS), Vec::new())
            }
            (Level::StrictSerializable, _) => {
                (self.order_by_edges(WW | WR | RW | PROCESS | REALTIME), Vec::new())
            }
        };
        TxnOrder { level, commits, snapshots }
    }

    fn order_by_edges(&self, kinds: u8) -> Vec<u32> {
        self.sort_topologically(self.known.components(kinds))
    }

    fn order_by_saturation(&self, visible: VisibilityRule, level: Level) -> Vec<u32> {
        let graph =
            weak::saturate(self.history, self.findings, visible, level.requires_session_order());
        self.sort_topologically(graph.map(|graph| graph.components(u8::MAX)).unwrap_or_default())
    }

    /// Sorts the transactions that took effect topologically, given strongly connected components
    /// that are numbered in reverse topological order.
    fn sort_topologically(&self, components: Vec<u32>) -> Vec<u32> {
        let mut order =
            sorted_indices(components.len(), &|id| u64::from(u32::MAX - components[id]));
        order.retain(|&id| self.took_effect(id));
        order
    }

    fn took_effect(&self, id: u32) -> bool {
        let aborted = self.history.txns[id as usize].outcome == TxnOutcome::Aborted;
        self.findings.live[id as usize] && !aborted
    }

    /// Orders the snapshot (node 2n) and the commit (node 2n + 1) of each transaction n. Writes
    /// that a transaction observed commit before its snapshot, and writes that it missed commit
    /// after its snapshot.
    fn order_with_snapshots(&self, level: Level) -> (Vec<u32>, Vec<u32>) {
        let prefix = matches!(level, Level::Prefix | Level::StrongSessionPrefix);
        let guess = !prefix;
        let graph = self.guessed.filter(|_| guess).unwrap_or(self.known);
        let component_ids = strongly_connected_components(2 * graph.node_count(), |node, at| {
            let (id, commit) = (node / 2, node % 2 == 1);
            if !commit && at == 0 {
                return Some(Some(node + 1));
            }
            let edge = graph.outgoing_edges(id).get(at - usize::from(!commit))?;
            Some(match (edge.kind, commit) {
                (EdgeKind::ReadWrite, false) => Some(2 * edge.to + 1),
                (EdgeKind::WriteWrite, true) if prefix => Some(2 * edge.to + 1),
                (EdgeKind::WriteWrite | EdgeKind::WriteRead, true) => Some(2 * edge.to),
                (EdgeKind::Process, true) if level.requires_session_order() => Some(2 * edge.to),
                _ => None,
            })
        });
        let mut events =
            sorted_indices(component_ids.len(), &|node| u64::from(u32::MAX - component_ids[node]));
        events.retain(|&node| self.took_effect(node / 2));
        let mut snapshot_of = vec![0; graph.node_count()];
        let (mut commits, mut snapshots) = (Vec::new(), Vec::new());
        for node in events {
            let id = node / 2;
            if node % 2 == 0 {
                snapshot_of[id as usize] = commits.len() as u32;
            } else {
                commits.push(id);
                snapshots.push(snapshot_of[id as usize]);
            }
        }
        (commits, snapshots)
    }
}
