//! The isolation levels that `--level` can require: squall's own, and Elle's other consistency
//! models, which are decided by the levels around them.

use crate::txn::AnomalyKind::{CausalViolation, G0, G1c, GNonadjacent, GSingle, LostUpdate};
use crate::txn::Reach::{Data, Process, Realtime};
use crate::txn::{AnomalyKind, Level, LevelVerdict, Report};

/// One level that a history has to satisfy.
#[derive(Clone, Copy)]
pub(super) enum Required {
    Own(Level),
    Elle(&'static ElleModel),
}

/// A consistency model of Elle that is not a [`Level`].
pub(super) struct ElleModel {
    /// Elle's readable name, then Adya's.
    names: &'static [&'static str],
    /// A weaker level: if that is violated, so is this.
    implies: Level,
    /// What this forbids in addition.
    forbids: &'static [AnomalyKind],
    /// Stronger levels: if one of them holds, so does this.
    implied_by: &'static [Level],
    /// Whether `forbids` is its whole definition. Reads of lists of distinct elements reveal the
    /// version order, so for them the absence of these cycles is enough.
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

/// Parses names that are separated by commas, as elle-cli takes them. Case does not matter.
pub(super) fn parse_levels(names: &str) -> Option<Vec<Required>> {
    names.split(',').map(|name| Required::named(name.trim().trim_start_matches(':'))).collect()
}

impl Required {
    fn named(name: &str) -> Option<Required> {
        let own = Level::named(&name.to_lowercase()).or(Level::named(&name.to_uppercase()));
        let is_called =
            |model: &&ElleModel| model.names.iter().any(|known| known.eq_ignore_ascii_case(name));
        own.map(Required::Own).or(ELLE_MODELS.iter().find(is_called).map(Required::Elle))
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Required::Own(level) => level.name(),
            Required::Elle(model) => model.names[0],
        }
    }

    pub(super) fn verdict(self, report: &Report, is_traceable: bool) -> LevelVerdict {
        let model = match self {
            Required::Own(level) => return report.at(level),
            Required::Elle(model) => model,
        };
        let holds = |level: &Level| report.at(*level) == LevelVerdict::Ok;
        if model.implied_by.iter().any(holds) {
            return LevelVerdict::Ok;
        }
        if report.anomalies.iter().any(|anomaly| model.forbids.contains(&anomaly.kind)) {
            return LevelVerdict::Violated;
        }
        match report.at(model.implies) {
            LevelVerdict::Ok if !(model.is_defined_by_cycles && is_traceable) => {
                LevelVerdict::Undecided
            }
            verdict => verdict,
        }
    }
}
