//! The anomalies that a transaction history can contain.
//!
//! The names follow Adya and Elle, so that users can look them up.

use super::graph::Edge;
use super::level::Level;
use std::fmt;

/// Which kinds of edge a cycle needs in addition to data dependencies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum CycleScope {
    /// The cycle has only data dependencies.
    Data,
    /// The cycle needs process order edges.
    Process,
    /// The cycle needs real-time order edges.
    Realtime,
}

/// A kind of anomaly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AnomalyKind {
    /// An element occurs in a list more often than it was appended.
    DuplicateElements,
    /// Two reads of a list are inconsistent: neither is a prefix of the other.
    IncompatibleOrder,
    /// The inferred version order of a key contains a cycle.
    CyclicVersions,
    /// A transaction read a value that was never written.
    UnwrittenRead,
    /// A transaction's reads disagree with its own earlier reads and writes.
    Internal,
    /// A transaction read a value before writing that value itself.
    FutureRead,
    /// A committed write builds on a write from an aborted transaction.
    DirtyUpdate,
    /// Two transactions read the same version of a key and both updated it.
    LostUpdate,
    /// Aborted read: a transaction read a value written by an aborted transaction.
    G1a,
    /// Intermediate read: a transaction read a value that the writer later overwrote within the
    /// same transaction.
    G1b,
    /// A cycle of write-write dependencies.
    G0(CycleScope),
    /// A cycle of write-write and write-read dependencies.
    G1c(CycleScope),
    /// A cycle with exactly one anti-dependency.
    GSingle(CycleScope),
    /// A cycle with several anti-dependencies, no two of them adjacent.
    GNonadjacent(CycleScope),
    /// A cycle with adjacent anti-dependencies.
    G2Item(CycleScope),
    /// Two transactions each saw a write that the other missed.
    LongFork,
    /// A transaction observed another transaction's write, but a later read missed a write of that
    /// same transaction.
    NonMonotonicView,
    /// A non-monotonic view, assuming that commit order respects session order.
    NonMonotonicViewProcess,
    /// A transaction observed only some of another transaction's writes.
    FracturedRead,
    /// A transaction observed only some of another transaction's writes, or missed an earlier write
    /// from its own session.
    FracturedReadProcess,
    /// A transaction observed a write but missed one of its causal predecessors.
    CausalViolation,
    /// A transaction missed a causally preceding write, where causality includes session order.
    CausalViolationProcess,
    /// A transaction observed a write but missed one that committed earlier.
    PrefixViolation,
    /// A prefix violation that depends on session order.
    PrefixViolationProcess,
    /// No serial order explains the reads.
    NotSerializable,
    /// No commit order satisfies this isolation level.
    NotAt(Level),
}

impl AnomalyKind {
    /// Returns the name used in reports, such as `G1a` or `lost-update`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            AnomalyKind::DuplicateElements => "duplicate-elements",
            AnomalyKind::IncompatibleOrder => "incompatible-order",
            AnomalyKind::CyclicVersions => "cyclic-versions",
            AnomalyKind::UnwrittenRead => "unwritten-read",
            AnomalyKind::Internal => "internal",
            AnomalyKind::FutureRead => "future-read",
            AnomalyKind::DirtyUpdate => "dirty-update",
            AnomalyKind::LostUpdate => "lost-update",
            AnomalyKind::G1a => "G1a",
            AnomalyKind::G1b => "G1b",
            AnomalyKind::G0(scope) => scope.select_name(["G0", "G0-process", "G0-realtime"]),
            AnomalyKind::G1c(scope) => scope.select_name(["G1c", "G1c-process", "G1c-realtime"]),
            AnomalyKind::GSingle(scope) => scope.select_name([
                "G-single-item",
                "G-single-item-process",
                "G-single-item-realtime",
            ]),
            AnomalyKind::GNonadjacent(scope) => scope.select_name([
                "G-nonadjacent-item",
                "G-nonadjacent-item-process",
                "G-nonadjacent-item-realtime",
            ]),
            AnomalyKind::G2Item(scope) => {
                scope.select_name(["G2-item", "G2-item-process", "G2-item-realtime"])
            }
            AnomalyKind::LongFork => "long-fork",
            AnomalyKind::NonMonotonicView => "non-monotonic-view",
            AnomalyKind::NonMonotonicViewProcess => "non-monotonic-view-process",
            AnomalyKind::FracturedRead => "fractured-read",
            AnomalyKind::FracturedReadProcess => "fractured-read-process",
            AnomalyKind::CausalViolation => "causal-violation",
            AnomalyKind::CausalViolationProcess => "causal-violation-process",
            AnomalyKind::PrefixViolation => "prefix-violation",
            AnomalyKind::PrefixViolationProcess => "prefix-violation-process",
            AnomalyKind::NotSerializable => "not-serializable",
            AnomalyKind::NotAt(level) => level_violation_name(level),
        }
    }
}

/// Returns the anomaly name used when no commit order satisfies `level`.
const fn level_violation_name(level: Level) -> &'static str {
    match level {
        Level::ReadUncommitted => "not-read-uncommitted",
        Level::ReadCommitted => "not-read-committed",
        Level::MonotonicAtomicView => "not-monotonic-atomic-view",
        Level::StrongSessionMonotonicAtomicView => "not-strong-session-monotonic-atomic-view",
        Level::ReadAtomic => "not-read-atomic",
        Level::StrongSessionReadAtomic => "not-strong-session-read-atomic",
        Level::CursorStability => "not-cursor-stability",
        Level::Causal => "not-causal",
        Level::Prefix => "not-prefix",
        Level::StrongSessionPrefix => "not-strong-session-prefix",
        Level::ParallelSnapshot => "not-parallel-snapshot-isolation",
        Level::StrongSessionParallelSnapshot => "not-strong-session-parallel-snapshot-isolation",
        Level::RepeatableRead => "not-repeatable-read",
        Level::ExternalSnapshot => "not-external-snapshot-isolation",
        Level::Snapshot => "not-snapshot-isolation",
        Level::StrongSessionSnapshot => "not-strong-session-snapshot-isolation",
        Level::Serializable => "not-serializable",
        Level::StrongSessionSerializable => "not-strong-session-serializable",
        Level::StrictSerializable => "not-strict-serializable",
    }
}

impl CycleScope {
    /// Selects the name for this scope from `[data, process, realtime]`.
    const fn select_name(self, names: [&'static str; 3]) -> &'static str {
        names[self as usize]
    }
}

impl fmt::Display for AnomalyKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// An anomaly and the evidence for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Anomaly {
    /// The kind of anomaly.
    pub kind: AnomalyKind,
    /// The history indices of the transactions involved.
    pub txns: Vec<u32>,
    /// The edges of the dependency cycle, in order. Empty if the anomaly is not a cycle.
    pub cycle: Vec<Edge>,
    /// A one-sentence, human-readable description.
    pub sentence: String,
}
