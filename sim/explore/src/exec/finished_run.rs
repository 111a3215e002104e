//! The result of running one plan, including its verdict.

use crate::results::symptom::Symptom;
use crate::results::verdict::RunVerdict;
use squall_engine::ids::{EventId, Time};
use squall_engine::plan::Plan;
use squall_engine::run::{Ending, Outcome};
use squall_engine::scenario::protocol_info::ASSERTIONS;
use squall_engine::sim::{Stats, Violation};
use squall_engine::subject::Report;

/// A finished run: its plan, report and verdict.
#[derive(Clone, Debug)]
pub struct FinishedRun {
    /// The plan that was run.
    pub plan: Plan,
    /// The outcome and history of the run.
    pub report: Report,
    /// Wall-clock duration of the run, in nanoseconds.
    pub wall_ns: u64,
    /// The verdict, given what the scenario expects.
    pub judgement: RunVerdict,
    /// The source location of the protocol's panic, if it panicked.
    pub panicked_at: Option<String>,
}

impl FinishedRun {
    /// Returns the code of the run's first warning that `checks.deny` turns into a failure.
    #[doc(hidden)]
    #[must_use]
    pub fn denied_warning(&self) -> Option<&str> {
        let mut codes = self.report.outcome.oversights.iter().map(|it| it.reason.as_str());
        codes.find(|code| self.plan.checks.denies(code))
    }

    /// Returns a plan that allows this run's failed assertion, and so reports the next failure.
    /// Returns `None` unless the violation is an assertion and another failure followed it.
    pub(crate) fn plan_for_next_failure(&self) -> Option<Plan> {
        let violation = self.report.outcome.violation()?;
        if violation.property != ASSERTIONS.name || self.judgement == RunVerdict::AsExpected {
            return None;
        }
        let mut failures = self.report.outcome.stats.observations().failures;
        failures.retain(|failure| !failure.is_allowed);
        let [first, _, ..] = failures.as_slice() else { return None };
        let mut plan = self.plan.clone();
        plan.checks.allow_assertion(&first.cause);
        Some(plan)
    }

    /// Predicts the result of running [`Self::plan_for_next_failure`]. No run is needed, because
    /// allowing an assertion changes no event. Returns `None` unless the next failure is an
    /// assertion known to `reason_of`. The violation's time is not updated, as sweeps ignore it.
    pub(crate) fn derive_next_failure(
        &self,
        reason_of: &dyn Fn(&str) -> Option<String>,
    ) -> Option<FinishedRun> {
        let mut next = FinishedRun { plan: self.plan_for_next_failure()?, ..self.clone() };
        let outcome = &mut next.report.outcome;
        let mut observations = outcome.stats.observations();
        let mut failures = observations.failures.iter_mut().filter(|it| !it.is_allowed);
        failures.next()?.is_allowed = true;
        let failure = failures.next().filter(|it| it.property == ASSERTIONS.name)?;
        let Ending::Violated(violation) = &mut outcome.ending else { return None };
        violation.reason = reason_of(&failure.cause)?;
        violation.sentence.clone_from(&failure.sentence);
        outcome.cause = Some(failure.cause.clone());
        outcome.stats.set_observations(&observations);
        Some(next)
    }

    /// Creates a placeholder for a run whose ending is known but whose report is unavailable.
    #[must_use]
    pub fn from_ending(plan: Plan, ending: Ending) -> FinishedRun {
        let triggered_faults = plan.faults.iter().filter(|fault| fault.when.is_some());
        let outcome = Outcome {
            ending,
            cause: None,
            events: 0,
            simulated: Time::ZERO,
            digest: Default::default(),
            stats: Stats::default(),
            standings: Vec::new(),
            chances: Vec::new(),
            strikes: Vec::new(),
            unfired: triggered_faults.map(|fault| fault.name.clone()).collect(),
            unsampled: Vec::new(),
            bound_series: None,
            oversights: Vec::new(),
            reproducible: false,
            detected_late: false,
        };
        let verdict = RunVerdict::from_outcome(&outcome, &plan);
        let (history, faults, unapplied) = (Vec::new(), Vec::new(), Vec::new());
        let report = Report { outcome, history, faults, unapplied };
        FinishedRun { plan, report, wall_ns: 0, judgement: verdict, panicked_at: None }
    }

    /// Creates a result for a run that was aborted by a failure outside the simulation, and reports
    /// that failure as a violation.
    #[must_use]
    pub fn aborted(plan: Plan, property: &str, reason: &str, message: String) -> FinishedRun {
        let violation = Violation {
            property: property.to_string(),
            reason: reason.to_string(),
            sentence: message,
            event: EventId::BEGINNING,
            at: Time::ZERO,
            witnesses: Vec::new(),
        };
        FinishedRun::from_ending(plan, Ending::Violated(violation))
    }

    /// Returns the symptom used to group runs that failed in the same way, or `None` if all
    /// properties held.
    #[must_use]
    pub fn symptom(&self) -> Option<Symptom> {
        Symptom::from_outcome(&self.report.outcome, self.panicked_at.as_deref())
    }

    /// Returns the violated property and its reason code, or a signature for an inconclusive run.
    /// Returns `None` if all properties held.
    #[must_use]
    pub fn signature(&self) -> Option<String> {
        self.symptom().map(|symptom| symptom.signature)
    }
}
