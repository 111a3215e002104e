//! Counts the warnings of individual runs. If every run tested nothing, the set is vacuous.

use super::{Coverage, FinishedRun, Gap, IntentCoverage, record_skip_reason};
use squall_engine::scenario::{Severity, Waiver};
use squall_engine::sim::ProtocolWarning;

impl IntentCoverage {
    pub(super) fn add_warnings(&mut self, run: &FinishedRun) {
        let warnings = &run.report.outcome.oversights;
        for (index, ProtocolWarning { reason, sentence, .. }) in warnings.iter().enumerate() {
            let message = format!("{sentence} (seed {})", run.plan.seed);
            record_skip_reason(&mut self.warnings, reason, &message);
            if warnings[..index].iter().all(|earlier| earlier.reason != *reason) {
                *self.warning_runs.entry(reason.clone()).or_default() += 1;
            }
        }
    }

    fn run_warnings(&self) -> Vec<Gap> {
        let (mut examples, mut counts) = (self.warnings.clone(), self.warning_runs.clone());
        if self.runs_without_packets > 0 {
            let code = Waiver::NoPackets.name();
            record_skip_reason(&mut examples, code, "the nodes exchanged no packet");
            *counts.entry(code.to_string()).or_default() += self.runs_without_packets;
        }
        // A single run can lack read-backs by chance.
        if self.observations.rows.checked_writes > Some(0) {
            examples.remove(Waiver::NothingReadBack.name());
        }
        let to_gap = |(code, example): (String, String)| Gap {
            waiver: Waiver::from_name(&code),
            is_run_warning: true,
            runs: counts.get(&code).copied(),
            ..Gap::warning(code, example)
        };
        examples.into_iter().map(to_gap).collect()
    }
}

/// Returns true if a run with this warning tested nothing. A run has at most one such warning.
fn is_untested(warning: &Gap) -> bool {
    Severity::of(&warning.label) == Severity::Vacuous
}

impl Coverage {
    /// Returns one example of each warning raised by individual runs, except for those that
    /// [`Coverage::gaps`] reports as vacuous.
    #[doc(hidden)]
    #[must_use]
    pub fn warnings(&self, all_passed: bool) -> Vec<Gap> {
        let mut warnings = self.run_warnings();
        if self.untested_gap(all_passed).is_some() {
            warnings.retain(|warning| !is_untested(warning));
        }
        warnings
    }

    fn run_warnings(&self) -> Vec<Gap> {
        let warnings = self.exercised.as_ref().map(IntentCoverage::run_warnings);
        self.apply_allow_and_deny(warnings.unwrap_or_default())
    }

    /// Returns a gap if there are several runs, all passed, and either none tested anything or most
    /// were discarded. The gap reports the most frequent reason.
    pub(super) fn untested_gap(&self, all_passed: bool) -> Option<Gap> {
        if all_passed && self.exercised.as_ref()?.observations.rows.effective_experiments == Some(0)
        {
            let problem = "no experiment has tested anything".to_string();
            let gap = Gap { is_vacuous: true, ..Gap::warning("experiments".to_string(), problem) };
            return Some(
                gap.with_fix("raise --for, or add a read that shows the writes".to_string()),
            );
        }
        let mut reasons = self.run_warnings();
        reasons.retain(is_untested);
        // Ignore `no-packets` if `checks.sometimes` is set, since that check needs no traffic. Its
        // entry `restart` does not count: every generated scenario lists it, and it only shows that
        // a fault occurred.
        if self.reached.iter().any(|(name, seen)| seen.asked && name != "restart") {
            reasons.retain(|reason| reason.waiver != Some(Waiver::NoPackets));
        }
        let untested_runs: u64 = reasons.iter().filter_map(|reason| reason.runs).sum();
        let is_discarding = reasons.iter().any(|it| it.waiver == Some(Waiver::DiscardedRuns));
        let min_untested = if is_discarding { self.runs / 2 + 1 } else { self.runs };
        if !all_passed || self.runs < 2 || untested_runs < min_untested {
            return None;
        }
        let Gap { waiver, problem, runs, .. } = reasons.into_iter().max_by_key(|it| it.runs)?;
        let label = match waiver? {
            Waiver::NoPackets => "a packet sent",
            Waiver::NoSuccessfulRequests => "a request succeeded",
            Waiver::NoFinishedDrivers => "a driver finished",
            Waiver::FailsWithoutFaults => "a pass without faults",
            Waiver::DiscardedRuns => "the assumptions held",
            other => other.name(),
        };
        let mut gap =
            Gap { runs, total_runs: self.runs, ..Gap::new(waiver?, true, label, problem) };
        if runs < Some(untested_runs) {
            gap.problem += "; the other runs tested nothing either";
        }
        Some(gap)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_of_earlier_releases_keep_their_meaning() {
        let warnings = ["repeated-lines", "open-requests"].map(|code| (code.into(), "x".into()));
        let (warnings, runs_without_packets) = (warnings.into(), 2);
        let stored = IntentCoverage { warnings, runs_without_packets, ..IntentCoverage::default() };
        let coverage = Coverage { runs: 2, exercised: Some(stored), ..Coverage::default() };
        let gaps = [coverage.gaps(true), coverage.warnings(true)].concat();
        let lines = gaps.iter().map(|gap| format!("{} {}", gap.heading(), gap.message()));
        let vacuous = "vacuous no-packets in 2 runs: the nodes exchanged no packet";
        assert_eq!(
            lines.collect::<Vec<_>>(),
            [vacuous, "not checked open-requests: x", "warning repeated-lines: x"]
        );
    }
}
