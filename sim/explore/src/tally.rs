//! What came of many runs of one scenario, added up.
//!
//! The invariant: adding runs in any order, or in parts that are merged, gives the same sums.

use crate::vacuity::Exercised;
use crate::{Coverage, Gap, Judgement, Missing, Ran};
use serde::{Deserialize, Serialize};
use squall_engine::measure::Distribution;
use squall_engine::plan::Intent;
use squall_engine::subject::Planner;
use std::collections::BTreeMap;

/// Sums over runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Tally {
    /// How many runs there were.
    pub runs: u64,
    /// How many kept every promise.
    pub passed: u64,
    /// How many broke the promise that they were to break.
    pub as_expected: u64,
    /// Whether a violation is expected.
    pub expects: bool,
    /// What went wrong, or as expected, by symptom.
    pub failures: BTreeMap<String, Failures>,
    /// What was seen.
    pub coverage: Coverage,
    /// How long operations that took effect took.
    pub latency: Distribution,
    /// Operations that took effect, that nobody knows of, and that did not.
    pub operations: [u64; 3],
    /// How many events happened.
    pub events: u64,
    /// How much simulated time passed.
    pub simulated_ns: u64,
    /// How long it took on this machine, all threads together.
    pub wall_ns: u64,
}

/// The runs with one symptom.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Failures {
    /// How many.
    pub runs: u64,
    /// The least seed of them.
    #[serde(with = "crate::decimal")]
    pub example: u64,
    /// What they come to.
    pub judgement: Judgement,
    /// The cause that the symptom names after its signature, if it does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
}

impl Failures {
    /// The signature of the symptom that they stand for.
    #[must_use]
    pub fn signature<'a>(&self, symptom: &'a str) -> &'a str {
        let cause = self.cause.as_deref().and_then(|cause| symptom.strip_suffix(cause));
        cause.map_or(symptom, |signature| signature.trim_end_matches(": "))
    }
}

impl Tally {
    /// No runs yet, of a planner's scenario.
    #[must_use]
    pub fn of(planner: &Planner<'_>) -> Tally {
        Tally { coverage: Coverage::of(Intent::of(planner)), ..Tally::default() }
    }

    /// Adds a run.
    pub fn add(&mut self, ran: &Ran) {
        let outcome = &ran.report.outcome;
        self.runs += 1;
        self.events += outcome.events;
        self.simulated_ns = self.simulated_ns.saturating_add(outcome.simulated.as_nanos());
        self.wall_ns += ran.wall_ns;
        self.expects |= ran.plan.scenario.expect.is_some();
        self.coverage.add(ran);
        self.latency.merge(&outcome.stats.latency);
        let stats = &outcome.stats;
        for (sum, more) in self.operations.iter_mut().zip([stats.ok, stats.unknown, stats.failed]) {
            *sum += more;
        }
        let Some(symptom) = ran.symptom() else {
            self.passed += 1;
            return;
        };
        self.as_expected += u64::from(ran.judgement == Judgement::AsExpected);
        let name = symptom.to_string();
        let (example, judgement, cause) = (ran.plan.seed, ran.judgement, symptom.cause);
        self.add_failures(&name, &Failures { runs: 1, example, judgement, cause });
    }

    fn add_failures(&mut self, symptom: &str, more: &Failures) {
        let nothing = || Failures { runs: 0, ..more.clone() };
        let failures = self.failures.entry(symptom.to_string()).or_insert_with(nothing);
        failures.runs += more.runs;
        failures.example = failures.example.min(more.example);
    }

    /// Adds the runs of another tally of the same scenario.
    pub fn merge(&mut self, other: &Tally) {
        self.runs += other.runs;
        self.passed += other.passed;
        self.as_expected += other.as_expected;
        self.expects |= other.expects;
        self.coverage.merge(&other.coverage);
        self.latency.merge(&other.latency);
        for (sum, more) in self.operations.iter_mut().zip(other.operations) {
            *sum += more;
        }
        self.events += other.events;
        self.simulated_ns = self.simulated_ns.saturating_add(other.simulated_ns);
        self.wall_ns += other.wall_ns;
        for (symptom, failures) in &other.failures {
            self.add_failures(symptom, failures);
        }
    }

    /// What the runs did not exercise: see [`Coverage::gaps`]. Where a violation is expected, that
    /// is all that is required, and the gaps are warnings about why it may not have come.
    #[must_use]
    pub fn gaps(&self) -> Vec<Gap> {
        if self.runs == 0 || self.as_expected > 0 {
            return Vec::new();
        }
        let mut gaps = self.coverage.gaps(self.passed == self.runs);
        gaps.iter_mut().for_each(|gap| gap.is_vacuous &= !self.expects);
        gaps.extend(self.warnings());
        gaps
    }

    /// One example of each warning that single runs got. They may explain a failure.
    pub fn warnings(&self) -> impl Iterator<Item = Gap> {
        self.coverage.exercised.iter().flat_map(Exercised::warnings)
    }

    /// Whether one of the [gaps](Tally::gaps) fails the runs.
    #[must_use]
    pub fn is_vacuous(&self) -> bool {
        self.gaps().iter().any(|gap| gap.is_vacuous)
    }

    /// The part of [`Tally::gaps`] that the scenario names.
    #[doc(hidden)]
    #[must_use]
    pub fn vacuous(&self) -> Vec<Missing> {
        if self.expects { Vec::new() } else { self.coverage.vacuous() }
    }

    /// Whether a violation was expected and no run brought it.
    #[must_use]
    pub fn not_come(&self) -> bool {
        self.expects && self.as_expected == 0
    }
}
