//! Tracks what the runs of a scenario covered. A test that covered nothing must not count as a
//! pass.
//!
//! Coverage is evaluated over several seeds, never for a single seed. The result does not depend on
//! the order in which runs are added or partial results are merged.

use crate::FinishedRun;
use crate::results::vacuity::IntentCoverage;
use serde::{Deserialize, Serialize};
use squall_engine::monitor::PropertyKind;
use squall_engine::plan::Intent;
use squall_engine::scenario::fault::Fault;
use squall_engine::sim::Progress;
use std::collections::BTreeMap;
use std::fmt;

#[doc(hidden)]
pub use crate::compat::coverage::*;

/// The name prefix of the faults that a strategy adds to vary the network and the disk. They do not
/// count as faults that the scenario has requested.
pub(crate) const VARIED_PREFIX: &str = "chaos-varied-";

/// Coverage counters accumulated over the runs of one scenario.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Coverage {
    /// Total number of runs.
    pub runs: u64,
    /// For each `sometimes` property, the number of runs that reached it.
    pub reached: BTreeMap<String, CoverageCount>,
    /// For each `always` property, the number of runs that checked it at least once.
    pub looked: BTreeMap<String, u64>,
    /// For each metric that has bounds, the number of runs that recorded a sample.
    pub sampled: BTreeMap<String, u64>,
    /// For each fault with a trigger, the number of runs in which the trigger fired.
    pub triggers: BTreeMap<String, CoverageCount>,
    /// Number of injections for each kind of fault.
    pub kinds: BTreeMap<String, u64>,
    /// Number of injections for each named fault. Excludes chaos faults generated for a single run.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub faults: BTreeMap<String, u64>,
    /// The reason for skipping each fault or kind of fault. If there were several reasons, the
    /// alphabetically first is stored.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub skipped: BTreeMap<String, String>,
    /// For each fault point, the number of runs that reached it and the number of runs that
    /// injected its fault.
    pub chances: BTreeMap<String, [u64; 2]>,
    /// Number of client operations that succeeded, or `None` if there are no clients.
    pub answered: Option<u64>,
    /// What the scenario is meant to exercise, and how much of it the runs exercised. `None` unless
    /// the coverage was created by [`Coverage::from_intent`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exercised: Option<IntentCoverage>,
}

/// The number of runs that covered an item, and whether the scenario requires the item.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CoverageCount {
    /// Number of runs that covered the item.
    pub runs: u64,
    /// Whether the scenario requires the item to be covered.
    pub asked: bool,
}

/// An item that no run covered.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MissingCoverage {
    /// A `sometimes` property that was never reached.
    Point(String),
    /// An `always` property that was never checked.
    Look(String),
    /// A metric that has bounds but no samples.
    Sample(String),
    /// A kind of fault that was planned but never injected, with the reason if it was skipped.
    Strike(String, Option<String>),
    /// A fault that was skipped in every run, with the reason.
    Fault(String, String),
    /// A fault point that was never reached.
    Chance(String),
    /// A fault point that was reached but never injected its fault.
    Taken(String),
    /// A trigger that never fired.
    Trigger(String),
    /// No client operation succeeded.
    Operation,
}

impl MissingCoverage {
    /// Returns a message that describes the missing coverage.
    #[must_use]
    pub fn message(&self) -> String {
        match self {
            MissingCoverage::Point(name) => format!("`{name}` was never reached"),
            MissingCoverage::Look(name) => format!("`{name}` was never checked"),
            MissingCoverage::Sample(name) => format!("`{name}` has a bound but no samples"),
            MissingCoverage::Strike(kind, None) => format!("no {kind} fault was injected"),
            MissingCoverage::Strike(kind, Some(why)) => {
                format!("no {kind} fault was injected: {why}")
            }
            MissingCoverage::Fault(name, why) => {
                format!("the fault `{name}` was never injected: {why}")
            }
            MissingCoverage::Chance(name) => format!("the fault point `{name}` was never reached"),
            MissingCoverage::Taken(name) => format!("the fault point `{name}` was never taken"),
            MissingCoverage::Trigger(name) => format!("`{name}` was never triggered"),
            MissingCoverage::Operation => "no operation succeeded".to_string(),
        }
    }
}

impl fmt::Display for MissingCoverage {
    /// Formats the item as a short list entry.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MissingCoverage::Point(name) => f.write_str(name),
            MissingCoverage::Look(name) => write!(f, "{name} checked"),
            MissingCoverage::Sample(name) => write!(f, "{name} sampled"),
            MissingCoverage::Strike(kind, None) => write!(f, "{kind} injected"),
            MissingCoverage::Strike(kind, Some(why)) => write!(f, "{kind} injected ({why})"),
            MissingCoverage::Fault(name, why) => write!(f, "{name} injected ({why})"),
            MissingCoverage::Chance(name) => write!(f, "{name} reached"),
            MissingCoverage::Taken(name) => write!(f, "{name} taken"),
            MissingCoverage::Trigger(name) => write!(f, "{name} triggered"),
            MissingCoverage::Operation => f.write_str("an operation succeeded"),
        }
    }
}

impl Coverage {
    /// Creates empty coverage for a scenario with the given intent.
    #[must_use]
    pub fn from_intent(intent: Intent) -> Coverage {
        Coverage { exercised: Some(IntentCoverage::new(intent)), ..Coverage::default() }
    }

    /// Adds a finished run to the counters.
    pub fn add_run(&mut self, run: &FinishedRun) {
        let (plan, outcome) = (&run.plan, &run.report.outcome);
        self.runs += 1;
        if let Some(exercised) = &mut self.exercised {
            exercised.add(run);
        }
        for status in &outcome.standings {
            let name = || status.name.clone();
            match status.form {
                PropertyKind::Sometimes => {
                    let reached = matches!(status.progress, Progress::Reached(_));
                    let required = plan.checks.sometimes.contains(&status.name);
                    self.reached.entry(name()).or_default().record_run(reached, required);
                }
                PropertyKind::Always => {
                    let checked = !matches!(status.progress, Progress::Held(0));
                    *self.looked.entry(name()).or_default() += u64::from(checked);
                }
                PropertyKind::Eventually => {}
            }
        }
        for (name, _) in plan.measures.iter().filter(|(_, bounds)| !bounds.report) {
            let sampled = !outcome.unsampled.contains(name);
            *self.sampled.entry(name.clone()).or_default() += u64::from(sampled);
        }
        for injection in &outcome.strikes {
            let skip_reason = outcome.why_not_injected(injection);
            let injected = self.kinds.entry(injection.kind.clone()).or_default();
            *injected += u64::from(skip_reason.is_none());
            if let Some(why) = skip_reason {
                record_skip_reason(&mut self.skipped, &injection.kind, why);
            }
            if !is_generated_chaos_fault(&injection.fault) {
                let injected = self.faults.entry(injection.fault.clone()).or_default();
                *injected += u64::from(skip_reason.is_none());
                if let Some(why) = skip_reason {
                    record_skip_reason(&mut self.skipped, &injection.fault, why);
                }
            }
        }
        for fault_point in &outcome.chances {
            let [reached, taken] = self.chances.entry(fault_point.name.clone()).or_default();
            *reached += u64::from(fault_point.reached > 0);
            *taken += u64::from(fault_point.taken > 0);
        }
        for fault in &plan.faults {
            self.add_fault(fault, !outcome.unfired.contains(&fault.name));
            let spec = fault.spec();
            if let Some(until) = &spec.until
                && !is_generated_chaos_fault(&fault.name)
            {
                let name = spec.until_name();
                let fired = !outcome.unfired.contains(&name);
                self.triggers.entry(name).or_default().record_run(fired, until.required);
            }
        }
        if plan.cluster.clients > 0 {
            *self.answered.get_or_insert_default() += outcome.stats.ok;
        }
    }

    fn add_fault(&mut self, fault: &Fault, fired: bool) {
        // Create the entry, so that a kind that is planned but never injected is reported with a
        // count of zero.
        self.kinds.entry(fault.kind().name().to_string()).or_default();
        if let Some(when) = &fault.when
            && !is_generated_chaos_fault(&fault.name)
        {
            self.triggers.entry(fault.name.clone()).or_default().record_run(fired, when.required);
        }
    }

    /// Merges in the counters from other runs of the same scenario.
    pub fn merge(&mut self, other: &Coverage) {
        self.runs += other.runs;
        match (&mut self.exercised, &other.exercised) {
            (Some(mine), Some(others)) => mine.merge(others),
            // Older versions did not record `exercised`. Drop it, because its counts would cover
            // only some of the merged runs.
            (Some(_), None) if other.runs > 0 => self.exercised = None,
            (None, Some(others)) if self.runs == other.runs => {
                self.exercised = Some(others.clone())
            }
            _ => {}
        }
        for (mine, others) in
            [(&mut self.reached, &other.reached), (&mut self.triggers, &other.triggers)]
        {
            for (name, seen) in others {
                let entry = mine.entry(name.clone()).or_default();
                entry.runs += seen.runs;
                entry.asked |= seen.asked;
            }
        }
        for (mine, others) in [
            (&mut self.looked, &other.looked),
            (&mut self.sampled, &other.sampled),
            (&mut self.kinds, &other.kinds),
            (&mut self.faults, &other.faults),
        ] {
            for (name, count) in others {
                *mine.entry(name.clone()).or_default() += count;
            }
        }
        for (kind, why) in &other.skipped {
            record_skip_reason(&mut self.skipped, kind, why);
        }
        for (name, [reached, taken]) in &other.chances {
            let entry = self.chances.entry(name.clone()).or_default();
            *entry = [entry[0] + reached, entry[1] + taken];
        }
        if let Some(succeeded) = other.answered {
            *self.answered.get_or_insert_default() += succeeded;
        }
    }

    /// Returns every item that no run covered, whether or not the scenario requires it.
    #[must_use]
    pub fn uncovered(&self) -> Vec<MissingCoverage> {
        let mut missing = self.unreached_points(|_| true);
        let kinds = self.kinds.iter().filter(|(_, injected)| **injected == 0);
        let kinds: Vec<_> = kinds.map(|(kind, _)| (kind, self.skipped.get(kind))).collect();
        let faults = self.faults.iter().filter(|(_, injected)| **injected == 0);
        let faults = faults.filter_map(|(name, _)| Some((name, self.skipped.get(name)?)));
        // Omit a fault if the same skip reason is already reported for a whole kind of fault.
        let faults = faults
            .filter(|(_, why)| kinds.iter().all(|(_, kind_reason)| *kind_reason != Some(*why)));
        missing.extend(faults.map(|(name, why)| MissingCoverage::Fault(name.clone(), why.clone())));
        missing.extend(
            kinds.iter().map(|(kind, why)| MissingCoverage::Strike((*kind).clone(), why.cloned())),
        );
        for (name, [reached, taken]) in &self.chances {
            match (reached, taken) {
                (0, _) => missing.push(MissingCoverage::Chance(name.clone())),
                (_, 0) => missing.push(MissingCoverage::Taken(name.clone())),
                _ => {}
            }
        }
        missing.extend(self.unfired_triggers(|_| true));
        missing.extend(self.missing_implicit_requirements());
        missing
    }

    /// Returns the required items that no run covered, or nothing if there were fewer than two
    /// runs. [`Coverage::gaps`] also reports other gaps, and omits waived ones.
    #[must_use]
    pub fn uncovered_required(&self) -> Vec<MissingCoverage> {
        if self.runs < 2 {
            return Vec::new();
        }
        let mut missing = self.unreached_points(|seen| seen.asked);
        missing.extend(self.unfired_triggers(|seen| seen.asked));
        missing.extend(self.missing_implicit_requirements());
        missing
    }

    fn unreached_points(&self, include: impl Fn(&CoverageCount) -> bool) -> Vec<MissingCoverage> {
        let unseen = self.reached.iter().filter(|(_, seen)| seen.runs == 0 && include(seen));
        unseen.map(|(name, _)| MissingCoverage::Point(name.clone())).collect()
    }

    fn unfired_triggers(&self, include: impl Fn(&CoverageCount) -> bool) -> Vec<MissingCoverage> {
        let unseen = self.triggers.iter().filter(|(_, seen)| seen.runs == 0 && include(seen));
        unseen.map(|(name, _)| MissingCoverage::Trigger(name.clone())).collect()
    }

    /// Returns the uncovered items that every scenario requires: property checks, metric samples
    /// and a successful operation.
    fn missing_implicit_requirements(&self) -> Vec<MissingCoverage> {
        let none = |(name, runs): (&String, &u64)| (*runs == 0).then(|| name.clone());
        let unchecked = self.looked.iter().filter_map(none).map(MissingCoverage::Look);
        let samples = self.sampled.iter().filter_map(none).map(MissingCoverage::Sample);
        let no_success = (self.answered == Some(0)).then_some(MissingCoverage::Operation);
        unchecked.chain(samples).chain(no_success).collect()
    }
}

/// Returns true if the fault was generated for a single run, such as `chaos-crash-3`.
pub(crate) fn is_generated_chaos_fault(name: &str) -> bool {
    let number = name.strip_prefix("chaos-").and_then(|name| name.rsplit('-').next());
    number.is_some_and(|number| number.bytes().all(|byte| byte.is_ascii_digit()))
}

/// Records why a fault or kind of fault was skipped, keeping the alphabetically first reason.
pub(crate) fn record_skip_reason(skipped: &mut BTreeMap<String, String>, name: &str, why: &str) {
    let stored = skipped.entry(name.to_string()).or_insert_with(|| why.to_string());
    if why < stored.as_str() {
        *stored = why.to_string();
    }
}

impl CoverageCount {
    fn record_run(&mut self, seen: bool, required: bool) {
        self.runs += u64::from(seen);
        self.asked |= required;
    }
}
