//! The isolation levels that `--level` accepts. Elle's consistency models that squall does not
//! check directly are decided from the verdicts for weaker and stronger levels.

use crate::txn::AnomalyKind::{CausalViolation, G0, G1c, GNonadjacent, GSingle, LostUpdate};
use crate::txn::CycleScope::{Data, Process, Realtime};
use crate::txn::{AnomalyKind, Level, LevelVerdict, Report};

/// An isolation level that a history must satisfy.
#[derive(Clone, Copy)]
pub(super) enum RequiredLevel {
    Native(Level),
    Elle(&'static ElleModel),
}

/// An Elle consistency model that has no corresponding [`Level`].
pub(super) struct ElleModel {
    /// Elle's descriptive name, followed by Adya's name if there is one.
    names: &'static [&'static str],
    /// A weaker level. Violating that level also violates this model.
    implies: Level,
    /// Anomalies that this model forbids in addition to those forbidden by `implies`.
    forbids: &'static [AnomalyKind],
    /// Stronger levels. Satisfying any of them also satisfies this model.
    implied_by: &'static [Level],
    /// Whether `forbids` fully defines this model. If so, the absence of these cycles is sufficient
    /// for lists of distinct elements, whose reads reveal the version order.
    is_defined_by_cycles: bool,
}

static ELLE_MODELS: [ElleModel; 12] = [
    ElleModel {
        names: &["strong-snapshot-isolation"],
        implies: Level::StrongSessionSnapshot,
        forbids: &[G0(Realtime), G1c(Realtime), GSingle(Realtime), GNonadjacent(Realtime)],
        implied_by: &[Level::StrictSerializable],
        is_defined_by_cycles: true,
    },
    ElleModel {
        names: &["strong-read-committed", "strong-PL-2"],
        implies: Level::ReadCommitted,
        forbids: &[G0(Process), G1c(Process), G0(Realtime), G1c(Realtime)],
        implied_by: &[Level::StrictSerializable],
        is_defined_by_cycles: true,
    },
    ElleModel {
        names: &["strong-read-uncommitted", "strong-PL-1"],
        implies: Level::ReadUncommitted,
        forbids: &[G0(Process), G0(Realtime)],
        implied_by: &[Level::StrictSerializable],
        is_defined_by_cycles: true,
    },
    ElleModel {
        names: &["strong-session-read-committed", "strong-session-PL-2"],
        implies: Level::ReadCommitted,
        forbids: &[G0(Process), G1c(Process)],
        implied_by: &[Level::StrongSessionMonotonicAtomicView],
        is_defined_by_cycles: true,
    },
    ElleModel {
        names: &["strong-session-read-uncommitted", "strong-session-PL-1"],
        implies: Level::ReadUncommitted,
        forbids: &[G0(Process)],
        implied_by: &[Level::StrongSessionMonotonicAtomicView],
        is_defined_by_cycles: true,
    },
    ElleModel {
        names: &["consistent-view", "PL-2+"],
        implies: Level::CursorStability,
        forbids: &[GSingle(Data)],
        implied_by: &[Level::ParallelSnapshot],
        is_defined_by_cycles: true,
    },
    ElleModel {
        names: &["forward-consistent-view", "PL-FCV"],
        implies: Level::CursorStability,
        forbids: &[GSingle(Data)],
        implied_by: &[Level::Snapshot],
        is_defined_by_cycles: false,
    },
    ElleModel {
        names: &["update-serializable", "PL-3U"],
        implies: Level::CursorStability,
        forbids: &[GSingle(Data)],
        implied_by: &[Level::Serializable],
        is_defined_by_cycles: false,
    },
    ElleModel {
        names: &["monotonic-view", "PL-2L"],
        implies: Level::ReadCommitted,
        forbids: &[],
        implied_by: &[Level::ParallelSnapshot],
        is_defined_by_cycles: false,
    },
    ElleModel {
        names: &["monotonic-snapshot-read", "PL-MSR"],
        implies: Level::ReadCommitted,
        forbids: &[],
        implied_by: &[Level::Snapshot],
        is_defined_by_cycles: false,
    },
    ElleModel {
        names: &["causal-cerone"],
        implies: Level::ReadAtomic,
        forbids: &[CausalViolation],
        implied_by: &[Level::Causal, Level::Prefix, Level::ParallelSnapshot],
        is_defined_by_cycles: false,
    },
    ElleModel {
        names: &["ROLA"],
        implies: Level::ReadAtomic,
        forbids: &[LostUpdate],
        implied_by: &[Level::ParallelSnapshot],
        is_defined_by_cycles: false,
    },
];

/// Parses a comma-separated, case-insensitive list of level names, as accepted by elle-cli.
pub(super) fn parse_levels(names: &str) -> Option<Vec<RequiredLevel>> {
    names
        .split(',')
        .map(|name| RequiredLevel::from_name(name.trim().trim_start_matches(':')))
        .collect()
}

impl RequiredLevel {
    fn from_name(name: &str) -> Option<RequiredLevel> {
        let native =
            Level::from_name(&name.to_lowercase()).or(Level::from_name(&name.to_uppercase()));
        let has_name =
            |model: &&ElleModel| model.names.iter().any(|known| known.eq_ignore_ascii_case(name));
        native
            .map(RequiredLevel::Native)
            .or(ELLE_MODELS.iter().find(has_name).map(RequiredLevel::Elle))
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            RequiredLevel::Native(level) => level.name(),
            RequiredLevel::Elle(model) => model.names[0],
        }
    }

    pub(super) fn verdict(self, report: &Report, is_traceable: bool) -> LevelVerdict {
        let model = match self {
            RequiredLevel::Native(level) => return report.verdict_for(level),
            RequiredLevel::Elle(model) => model,
        };
        let holds = |level: &Level| report.verdict_for(*level) == LevelVerdict::Ok;
        if model.implied_by.iter().any(holds) {
            return LevelVerdict::Ok;
        }
        if report.anomalies.iter().any(|anomaly| model.forbids.contains(&anomaly.kind)) {
            return LevelVerdict::Violated;
        }
        match report.verdict_for(model.implies) {
            LevelVerdict::Ok if !(model.is_defined_by_cycles && is_traceable) => {
                LevelVerdict::Undecided
            }
            verdict => verdict,
        }
    }
}
