//! Isolation levels and the anomalies that each level forbids.
//!
//! A stronger level forbids every anomaly that the levels it implies forbid.

use super::anomaly::{AnomalyKind, CycleScope};
use std::fmt;

/// A transaction isolation level. Levels that share a name with one of Elle's have the same meaning
/// as in Elle. The `strong-session-…` levels and `causal` also require each transaction to observe
/// the earlier transactions of its process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Level {
    /// Forbids cycles of write-write dependencies (G0).
    ReadUncommitted,
    /// Forbids aborted reads (G1a), intermediate reads (G1b) and cyclic information flow (G1c).
    ReadCommitted,
    /// Once a transaction observes a write of another transaction, its later reads observe all of
    /// that transaction's writes.
    MonotonicAtomicView,
    /// Monotonic atomic view that also respects the order of transactions in each session.
    StrongSessionMonotonicAtomicView,
    /// A transaction observes its own writes, and either all or none of the writes of any other
    /// transaction.
    ReadAtomic,
    /// Read atomic, and each transaction observes the earlier transactions of its session.
    StrongSessionReadAtomic,
    /// Forbids lost updates: two transactions cannot both read and then overwrite the same version.
    CursorStability,
    /// A transaction observes every transaction that precedes it through session order or
    /// write-read dependencies.
    Causal,
    /// Each transaction observes a prefix of a single global commit order.
    Prefix,
    /// Prefix consistency, and each transaction observes the earlier transactions of its session.
    StrongSessionPrefix,
    /// Transactions read from snapshots and lose no updates, but the snapshots need not agree on a
    /// global commit order.
    ParallelSnapshot,
    /// Parallel snapshot isolation, and each transaction observes the earlier transactions of its
    /// session.
    StrongSessionParallelSnapshot,
    /// Forbids cycles that contain item anti-dependencies (G2-item).
    RepeatableRead,
    /// Snapshot isolation, except that a transaction need not observe its own writes before it
    /// commits.
    ExternalSnapshot,
    /// Each transaction reads from a snapshot of a single global commit order, and no updates are
    /// lost.
    Snapshot,
    /// Snapshot isolation, and each transaction observes the earlier transactions of its session.
    StrongSessionSnapshot,
    /// Transactions appear to execute in some serial order.
    Serializable,
    /// Serializable in an order that is consistent with session order.
    StrongSessionSerializable,
    /// Serializable in an order that is consistent with real time.
    StrictSerializable,
}

impl Level {
    /// All levels, sorted so that each level comes after the levels that it implies.
    pub const ALL: [Level; 19] = [
        Level::ReadUncommitted,
        Level::ReadCommitted,
        Level::MonotonicAtomicView,
        Level::StrongSessionMonotonicAtomicView,
        Level::ReadAtomic,
        Level::StrongSessionReadAtomic,
        Level::CursorStability,
        Level::Causal,
        Level::Prefix,
        Level::StrongSessionPrefix,
        Level::ParallelSnapshot,
        Level::StrongSessionParallelSnapshot,
        Level::RepeatableRead,
        Level::ExternalSnapshot,
        Level::Snapshot,
        Level::StrongSessionSnapshot,
        Level::Serializable,
        Level::StrongSessionSerializable,
        Level::StrictSerializable,
    ];

    /// Returns the level's command-line name, which follows Elle's naming.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Level::ReadUncommitted => "read-uncommitted",
            Level::ReadCommitted => "read-committed",
            Level::MonotonicAtomicView => "monotonic-atomic-view",
            Level::StrongSessionMonotonicAtomicView => "strong-session-monotonic-atomic-view",
            Level::ReadAtomic => "read-atomic",
            Level::StrongSessionReadAtomic => "strong-session-read-atomic",
            Level::CursorStability => "cursor-stability",
            Level::Causal => "causal",
            Level::Prefix => "prefix",
            Level::StrongSessionPrefix => "strong-session-prefix",
            Level::ParallelSnapshot => "parallel-snapshot-isolation",
            Level::StrongSessionParallelSnapshot => "strong-session-parallel-snapshot-isolation",
            Level::RepeatableRead => "repeatable-read",
            Level::ExternalSnapshot => "external-snapshot-isolation",
            Level::Snapshot => "snapshot-isolation",
            Level::StrongSessionSnapshot => "strong-session-snapshot-isolation",
            Level::Serializable => "serializable",
            Level::StrongSessionSerializable => "strong-session-serializable",
            Level::StrictSerializable => "strict-serializable",
        }
    }

    /// Looks up a level by name. Also accepts Elle's aliases, such as `PL-SI`.
    ///
    /// ```
    /// # use squall_checkers as squall_check;
    /// use squall_check::txn::Level;
    /// assert_eq!(Level::from_name("PL-SI"), Level::from_name("snapshot-isolation"));
    /// ```
    #[must_use]
    pub fn from_name(name: &str) -> Option<Level> {
        let found = Level::ALL.into_iter().find(|level| level.name() == name);
        found.or(match name {
            "PL-1" => Some(Level::ReadUncommitted),
            "PL-2" => Some(Level::ReadCommitted),
            "PL-CS" => Some(Level::CursorStability),
            "PL-2.99" => Some(Level::RepeatableRead),
            "PL-SI" => Some(Level::Snapshot),
            "PL-3" | "conflict-serializable" => Some(Level::Serializable),
            "PL-SS" | "strong-serializable" => Some(Level::StrictSerializable),
            _ => None,
        })
    }

    /// Returns the weaker levels that this level directly implies.
    #[must_use]
    pub fn implies(self) -> &'static [Level] {
        match self {
            Level::ReadUncommitted => &[],
            Level::ReadCommitted => &[Level::ReadUncommitted],
            Level::MonotonicAtomicView | Level::CursorStability => &[Level::ReadCommitted],
            Level::StrongSessionMonotonicAtomicView | Level::ReadAtomic => {
                &[Level::MonotonicAtomicView]
            }
            Level::StrongSessionReadAtomic => {
                &[Level::ReadAtomic, Level::StrongSessionMonotonicAtomicView]
            }
            Level::Causal => &[Level::StrongSessionReadAtomic],
            Level::Prefix => &[Level::ReadAtomic],
            Level::StrongSessionPrefix => &[Level::Prefix, Level::Causal],
            Level::ParallelSnapshot => &[Level::ReadAtomic, Level::CursorStability],
            Level::StrongSessionParallelSnapshot => &[Level::ParallelSnapshot, Level::Causal],
            Level::RepeatableRead | Level::ExternalSnapshot => {
                &[Level::CursorStability, Level::MonotonicAtomicView]
            }
            Level::Snapshot => &[Level::ExternalSnapshot, Level::Prefix, Level::ParallelSnapshot],
            Level::StrongSessionSnapshot => {
                &[Level::Snapshot, Level::StrongSessionPrefix, Level::StrongSessionParallelSnapshot]
            }
            Level::Serializable => &[Level::Snapshot, Level::RepeatableRead],
            Level::StrongSessionSerializable => {
                &[Level::Serializable, Level::StrongSessionSnapshot]
            }
            Level::StrictSerializable => &[Level::StrongSessionSerializable],
        }
    }

    /// Returns true if this level equals or transitively implies `other`.
    #[must_use]
    pub fn covers(self, other: Level) -> bool {
        self == other || self.implies().iter().any(|below| below.covers(other))
    }

    /// Returns true if this level requires transactions to respect session order.
    #[must_use]
    pub fn requires_session_order(self) -> bool {
        self.covers(Level::StrongSessionMonotonicAtomicView)
    }

    /// Returns true if an anomaly of this kind violates the level.
    #[must_use]
    pub fn forbids(self, kind: AnomalyKind) -> bool {
        let weakest: &[Level] = match kind {
            AnomalyKind::DuplicateElements
            | AnomalyKind::CyclicVersions
            | AnomalyKind::G0(CycleScope::Data) => &[Level::ReadUncommitted],
            AnomalyKind::IncompatibleOrder
            | AnomalyKind::DirtyUpdate
            | AnomalyKind::UnwrittenRead
            | AnomalyKind::FutureRead
            | AnomalyKind::G1a
            | AnomalyKind::G1b
            | AnomalyKind::G1c(CycleScope::Data) => &[Level::ReadCommitted],
            AnomalyKind::NonMonotonicView => &[Level::MonotonicAtomicView],
            AnomalyKind::FracturedRead => &[Level::ReadAtomic, Level::ExternalSnapshot],
            AnomalyKind::Internal => &[Level::ReadAtomic],
            AnomalyKind::LostUpdate => &[Level::CursorStability],
            AnomalyKind::CausalViolation => {
                &[Level::Causal, Level::Prefix, Level::ParallelSnapshot, Level::ExternalSnapshot]
            }
            AnomalyKind::PrefixViolation | AnomalyKind::LongFork => {
                &[Level::Prefix, Level::ExternalSnapshot]
            }
            AnomalyKind::GSingle(CycleScope::Data) => {
                &[Level::ParallelSnapshot, Level::RepeatableRead, Level::ExternalSnapshot]
            }
            AnomalyKind::GNonadjacent(CycleScope::Data) => {
                &[Level::RepeatableRead, Level::ExternalSnapshot]
            }
            AnomalyKind::G2Item(CycleScope::Data) => &[Level::RepeatableRead],
            AnomalyKind::NonMonotonicViewProcess
            | AnomalyKind::G0(CycleScope::Process)
            | AnomalyKind::G1c(CycleScope::Process) => &[Level::StrongSessionMonotonicAtomicView],
            AnomalyKind::FracturedReadProcess => &[Level::StrongSessionReadAtomic],
            AnomalyKind::CausalViolationProcess => &[Level::Causal],
            AnomalyKind::PrefixViolationProcess => &[Level::StrongSessionPrefix],
            AnomalyKind::GSingle(CycleScope::Process) => &[Level::StrongSessionParallelSnapshot],
            AnomalyKind::GNonadjacent(CycleScope::Process) => &[Level::StrongSessionSnapshot],
            AnomalyKind::G2Item(CycleScope::Process) => &[Level::StrongSessionSerializable],
            AnomalyKind::NotSerializable => &[Level::Serializable],
            AnomalyKind::NotAt(level) => return self.covers(level),
            AnomalyKind::G0(CycleScope::Realtime)
            | AnomalyKind::G1c(CycleScope::Realtime)
            | AnomalyKind::GSingle(CycleScope::Realtime)
            | AnomalyKind::GNonadjacent(CycleScope::Realtime)
            | AnomalyKind::G2Item(CycleScope::Realtime) => &[Level::StrictSerializable],
        };
        weakest.iter().any(|&weakest| self.covers(weakest))
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
