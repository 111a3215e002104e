//! Builds a run's [`Annex`]: the comparisons that its checks have made, and the values to hide.

use super::{Findings, Timeline, Topic};
use crate::host::Run;
use crate::workloads::declared::{FaultTimes, name_recovery};
use squall::annex::Annex;
use squall::captured_values::CapturedValues;
use squall::engine::run::{Ending, Outcome};
use squall::engine::scenario::Waiver;
use squall::prelude::EventId;

const REPLICAS: &str = "comparison of replicas";

/// The annex of a run whose controls have yet to decide.
#[derive(Default)]
pub(crate) struct PendingAnnex {
    pub(crate) annex: Annex,
    differences: Vec<Difference>,
}

/// A comparison that has found a difference, which counts only if the control confirms it.
struct Difference {
    comparison: String,
    reason: &'static str,
    witnesses: Vec<EventId>,
}

impl PendingAnnex {
    /// Returns an annex without comparisons.
    pub(super) fn new(run: &Run) -> PendingAnnex {
        let mut pending = PendingAnnex::default();
        if let Some(declared) = &run.cluster().declared {
            pending.annex = declared.secrets.borrow().to_annex();
        }
        pending
    }

    pub(super) fn collect(
        run: &Run,
        findings: &Findings,
        timeline: &Timeline,
        outcome: &Outcome,
    ) -> PendingAnnex {
        let injected =
            outcome.strikes.iter().filter(|fault| outcome.why_not_injected(fault).is_none());
        let last_start = injected.map(|fault| fault.at).max();
        let faults = FaultTimes { last_start, end: timeline.faults_end };
        let declared = run.cluster().declared.clone();
        let mut pending = PendingAnnex::new(run);
        let comparisons = &mut pending.annex.comparisons;
        if let Some(declared) = &declared {
            declared.list_comparisons(faults, comparisons);
        }
        if outcome.violation().is_none_or(|violation| violation.property != "workload") {
            comparisons.violated.clear();
        }
        comparisons.held.extend(findings.list_recovered(faults.end).map(name_recovery));
        for suspect in &findings.suspects {
            let comparison = match &suspect.topic {
                Topic::Request(route, ..) => Some(name_recovery(route)),
                topic => {
                    declared.as_ref().and_then(|declared| declared.name_suspect(topic, faults))
                }
            };
            let failure = &suspect.failure.failure;
            pending.differences.extend(comparison.map(|comparison| Difference {
                comparison,
                reason: failure.reason,
                witnesses: failure.witnesses.clone(),
            }));
        }
        pending
    }

    /// Adds the annex to an outcome that is final, and hides the captured values in that.
    pub(crate) fn store_in(mut self, outcome: &mut Outcome) {
        self.add_replicas(outcome);
        let comparisons = &mut self.annex.comparisons;
        for Difference { comparison, reason, witnesses } in self.differences {
            comparisons.held.remove(&comparison);
            let Ending::Violated(violation) = &outcome.ending else {
                let excuse = "fails, and the run without faults excuses that".to_string();
                comparisons.excuses.insert((comparison, excuse));
                continue;
            };
            if violation.reason == reason && violation.witnesses == witnesses {
                comparisons.violated.insert(comparison);
            }
        }
        CapturedValues::new(&self.annex).hide_in_outcome(outcome);
        self.annex.store_in(&mut outcome.stats);
    }

    fn add_replicas(&mut self, outcome: &Outcome) {
        let observations = outcome.stats.observations();
        let is_experiment = observations.effective_experiments.is_some();
        let Some(comparison) = observations.comparison.filter(|_| !is_experiment) else { return };
        let comparisons = &mut self.annex.comparisons;
        let is_unchecked = |code: &str| code == Waiver::UncheckedProperties.name();
        if !comparison.differences.is_empty() {
            comparisons.violated.insert(REPLICAS.to_string());
        } else if !outcome.oversights.iter().any(|warning| is_unchecked(&warning.reason)) {
            comparisons.held.insert(REPLICAS.to_string());
        }
        for field in observations.masked_fields {
            comparisons.excuses.insert((REPLICAS.to_string(), format!("masks `{field}`")));
        }
    }
}
