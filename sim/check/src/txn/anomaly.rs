//! What can be wrong with a history of transactions.
//!
//! Names are those of Adya and of Elle, so that a report can be looked up.

use super::graph::Edge;
use super::level::Level;
use std::fmt;

/// How far the edges of a cycle reach beyond reads and writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Reach {
    /// Not at all.
    Data,
    /// It needs the order of a process.
    Process,
    /// It needs the order of real time.
    Realtime,
}

/// A kind of anomaly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AnomalyKind {
    /// An element occurs in a list more often than it was appended.
    DuplicateElements,
    /// Two reads of a list agree on no order.
    IncompatibleOrder,
    /// The versions of a key cannot be ordered.
    CyclicVersions,
    /// A value was read that nobody wrote.
    UnwrittenRead,
    /// A transaction's reads disagree with its own earlier reads and writes.
    Internal,
    /// A transaction read what it wrote only later.
    FutureRead,
    /// A committed write follows one that was aborted.
    DirtyUpdate,
    /// Two transactions read the same version and both replaced it.
    LostUpdate,
    /// A value was read whose transaction was aborted.
    G1a,
    /// A value was read that its transaction replaced itself.
    G1b,
    /// A cycle of overwrites.
    G0(Reach),
    /// A cycle of overwrites and reads.
    G1c(Reach),
    /// A cycle with one anti-dependency.
    GSingle(Reach),
    /// A cycle with several anti-dependencies, no two of them adjacent.
    GNonadjacent(Reach),
    /// A cycle with adjacent anti-dependencies.
    G2Item(Reach),
    /// Two transactions each saw a write that the other missed.
    LongFork,
    /// Later reads of a transaction missed what an earlier one had shown to be there.
    NonMonotonicView,
    /// The same, given that commits follow sessions.
    NonMonotonicViewProcess,
    /// A transaction saw a part of another.
    FracturedRead,
    /// A transaction saw a part of another or missed one of its own session.
    FracturedReadProcess,
    /// A transaction missed something that happened before what it read.
    CausalViolation,
    /// A transaction missed something that happened before it, given the order of sessions.
    CausalViolationProcess,
    /// A transaction saw something without what was ordered before it.
    PrefixViolation,
    /// The same, given the order of sessions.
    PrefixViolationProcess,
    /// No serial order explains the reads.
    NotSerializable,
    /// No order of commits keeps this level.
    NotAt(Level),
}

impl AnomalyKind {
    /// What it is called.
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
            AnomalyKind::G0(reach) => reach.name(["G0", "G0-process", "G0-realtime"]),
            AnomalyKind::G1c(reach) => reach.name(["G1c", "G1c-process", "G1c-realtime"]),
            AnomalyKind::GSingle(reach) => {
                reach.name(["G-single-item", "G-single-item-process", "G-single-item-realtime"])
            }
            AnomalyKind::GNonadjacent(reach) => reach.name([
                "G-nonadjacent-item",
                "G-nonadjacent-item-process",
                "G-nonadjacent-item-realtime",
            ]),
            AnomalyKind::G2Item(reach) => {
                reach.name(["G2-item", "G2-item-process", "G2-item-realtime"])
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
            AnomalyKind::NotAt(level) => not(level),
        }
    }
}

/// What it is called that no order of commits keeps a level.
const fn not(level: Level) -> &'static str {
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

impl Reach {
    /// Of three names the one for this reach.
    const fn name(self, names: [&'static str; 3]) -> &'static str {
        names[self as usize]
    }
}

impl fmt::Display for AnomalyKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// One anomaly, with what proves it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Anomaly {
    /// What it is.
    pub kind: AnomalyKind,
    /// The transactions that show it, by their places in the history.
    pub txns: Vec<u32>,
    /// The cycle, if it is one: edge after edge, back to the first.
    pub cycle: Vec<Edge>,
    /// What is wrong, in one sentence for people.
    pub sentence: String,
}
