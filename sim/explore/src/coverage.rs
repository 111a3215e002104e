//! Tracks what the runs of a scenario covered. A test that covered nothing must not count as a
//! pass.
//!
//! Coverage is evaluated over several seeds, never for a single seed. The result does not depend on
//! the order in which runs are added or partial results are merged.

use crate::Ran;
use crate::vacuity::Exercised;
use serde::{Deserialize, Serialize};
use squall_engine::monitor::Form;
use squall_engine::plan::Intent;
use squall_engine::scenario::fault::Fault;
use squall_engine::sim::Progress;
use std::collections::BTreeMap;
use std::fmt;

/// Coverage counters accumulated over the runs of one scenario.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Coverage {
    /// Total number of runs.
    pub runs: u64,
    /// For each `sometimes` property, the number of runs that reached it.
    pub reached: BTreeMap<String, Seen>,
    /// For each `always` property, the number of runs that checked it at least once.
    pub looked: BTreeMap<String, u64>,
    /// For each bounded measure, the number of runs that recorded a sample.
    pub sampled: BTreeMap<String, u64>,
    /// For each fault with a trigger, the number of runs in which the trigger fired.
    pub triggers: BTreeMap<String, Seen>,
    /// Number of injections for each kind of fault.
    pub kinds: BTreeMap<String, u64>,
    /// Number of injections for each named fault. Excludes chaos faults generated for a single run.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub faults: BTreeMap<String, u64>,
    /// The reason for skipping each fault or kind of fault. If there were several reasons, the
    /// alphabetically first is stored.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub skipped: BTreeMap<String, String>,
    /// For each fault point, the number of runs that reached it and the number that took it.
    pub chances: BTreeMap<String, [u64; 2]>,
    /// Number of client operations that succeeded, or `None` if there are no clients.
    pub answered: Option<u64>,
    /// What the scenario is meant to exercise, and how much of it the runs exercised. `None` unless
    /// the coverage was created by [`Coverage::from_intent`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exercised: Option<Exercised>,
}

/// The number of runs that covered an item, and whether the scenario requires the item.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Seen {
    /// Number of runs that covered the item.
    pub runs: u64,
    /// Whether the scenario requires the item to be covered.
    pub asked: bool,
}

/// An item that no run covered.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Missing {
    /// A `sometimes` property that was never reached.
    Point(String),
    /// An `always` property that was never checked.
    Look(String),
    /// A bounded measure that has no samples.
    Sample(String),
    /// A kind of fault that was planned but never injected, with the reason if it was skipped.
    Strike(String, Option<String>),
    /// A fault that was skipped in every run, with the reason.
    Fault(String, String),
    /// A fault point that was never reached.
    Chance(String),
    /// A fault point that was reached but never taken.
    Taken(String),
    /// A trigger that never fired.
    Trigger(String),
    /// No client operation succeeded.
    Operation,
}

impl Missing {
    /// Returns a message that describes the missing coverage.
    #[must_use]
    pub fn sentence(&self) -> String {
        match self {
            Missing::Point(name) => format!("`{name}` was never reached"),
            Missing::Look(name) => format!("`{name}` was never checked"),
            Missing::Sample(name) => format!("`{name}` has a bound but no samples"),
            Missing::Strike(kind, None) => format!("no {kind} fault was injected"),
            Missing::Strike(kind, Some(why)) => format!("no {kind} fault was injected: {why}"),
            Missing::Fault(name, why) => format!("the fault `{name}` was never injected: {why}"),
            Missing::Chance(name) => format!("the fault point `{name}` was never reached"),
            Missing::Taken(name) => format!("the fault point `{name}` was never taken"),
            Missing::Trigger(name) => format!("`{name}` was never triggered"),
            Missing::Operation => "no operation succeeded".to_string(),
        }
    }
}

impl fmt::Display for Missing {
    /// Formats the item as a short list entry.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Missing::Point(name) => f.write_str(name),
            Missing::Look(name) => write!(f, "{name} checked"),
            Missing::Sample(name) => write!(f, "{name} sampled"),
            Missing::Strike(kind, None) => write!(f, "{kind} injected"),
            Missing::Strike(kind, Some(why)) => write!(f, "{kind} injected ({why})"),
            Missing::Fault(name, why) => write!(f, "{name} injected ({why})"),
            Missing::Chance(name) => write!(f, "{name} reached"),
            Missing::Taken(name) => write!(f, "{name} taken"),
            Missing::Trigger(name) => write!(f, "{name} triggered"),
            Missing::Operation => f.write_str("an operation succeeded"),
        }
    }
}

impl Coverage {
    /// Creates empty coverage for a scenario with the given intent.
    #[must_use]
    pub fn of(intent: Intent) -> Coverage {
        Coverage { exercised: Some(Exercised::new(intent)), ..Coverage::default() }
    }

    /// Adds a finished run to the counters.
    pub fn add(&mut self, ran: &Ran) {
        let (plan, outcome) = (&ran.plan, &ran.report.outcome);
        self.runs += 1;
        if let Some(exercised) = &mut self.exercised {
            exercised.add(ran);
        }
        for standing in &outcome.standings {
            let name = || standing.name.clone();
            match standing.form {
                Form::Sometimes => {
                    let reached = matches!(standing.progress, Progress::Reached(_));
                    let asked = plan.checks.sometimes.contains(&standing.name);
                    self.reached.entry(name()).or_default().see(reached, asked);
                }
                Form::Always => {
                    let looked = !matches!(standing.progress, Progress::Held(0));
                    *self.looked.entry(name()).or_default() += u64::from(looked);
                }
                Form::Eventually => {}
            }
        }
        for (name, _) in plan.measures.iter().filter(|(_, bounds)| !bounds.report) {
            let sampled = !outcome.unsampled.contains(name);
            *self.sampled.entry(name.clone()).or_default() += u64::from(sampled);
        }
        for strike in &outcome.strikes {
            let why_not = outcome.why_not_injected(strike);
            let struck = self.kinds.entry(strike.kind.clone()).or_default();
            *struck += u64::from(why_not.is_none());
            if let Some(why) = why_not {
                note(&mut self.skipped, &strike.kind, why);
            }
            if !is_numbered(&strike.fault) {
                let struck = self.faults.entry(strike.fault.clone()).or_default();
                *struck += u64::from(why_not.is_none());
                if let Some(why) = why_not {
                    note(&mut self.skipped, &strike.fault, why);
                }
            }
        }
        for chance in &outcome.chances {
            let [reached, taken] = self.chances.entry(chance.name.clone()).or_default();
            *reached += u64::from(chance.reached > 0);
            *taken += u64::from(chance.taken > 0);
        }
        for fault in &plan.faults {
            self.add_fault(fault, !outcome.unfired.contains(&fault.name));
        }
        if plan.cluster.clients > 0 {
            *self.answered.get_or_insert_default() += outcome.stats.ok;
        }
    }

    fn add_fault(&mut self, fault: &Fault, fired: bool) {
        // Create the entry, so that a kind that is planned but never injected is reported with a
        // count of zero.
        self.kinds.entry(fault.kind().name().to_string()).or_default();
        if let Some(when) = &fault.when {
            self.triggers.entry(fault.name.clone()).or_default().see(fired, when.required);
        }
    }

    /// Merges in the counters from other runs of the same scenario.
    pub fn merge(&mut self, other: &Coverage) {
        self.runs += other.runs;
        match (&mut self.exercised, &other.exercised) {
            (Some(mine), Some(others)) => mine.merge(others),
            // Older versions did not record `exercised`. Drop it rather than evaluate all runs by
            // the counts of only some.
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
            note(&mut self.skipped, kind, why);
        }
        for (name, [reached, taken]) in &other.chances {
            let entry = self.chances.entry(name.clone()).or_default();
            *entry = [entry[0] + reached, entry[1] + taken];
        }
        if let Some(answered) = other.answered {
            *self.answered.get_or_insert_default() += answered;
        }
    }

    /// Returns every item that no run covered, whether or not the scenario requires it.
    #[must_use]
    pub fn never(&self) -> Vec<Missing> {
        let mut never = self.points(|_| true);
        let kinds = self.kinds.iter().filter(|(_, struck)| **struck == 0);
        let kinds: Vec<_> = kinds.map(|(kind, _)| (kind, self.skipped.get(kind))).collect();
        let faults = self.faults.iter().filter(|(_, struck)| **struck == 0);
        let faults = faults.filter_map(|(name, _)| Some((name, self.skipped.get(name)?)));
        // Omit a fault if the same skip reason is already reported for a whole kind of fault.
        let faults = faults.filter(|(_, why)| kinds.iter().all(|(_, told)| *told != Some(*why)));
        never.extend(faults.map(|(name, why)| Missing::Fault(name.clone(), why.clone())));
        never
            .extend(kinds.iter().map(|(kind, why)| Missing::Strike((*kind).clone(), why.cloned())));
        for (name, [reached, taken]) in &self.chances {
            match (reached, taken) {
                (0, _) => never.push(Missing::Chance(name.clone())),
                (_, 0) => never.push(Missing::Taken(name.clone())),
                _ => {}
            }
        }
        never.extend(self.pulls(|_| true));
        never.extend(self.unseen());
        never
    }

    /// Returns the required items that no run covered, or nothing if there were fewer than two
    /// runs. [`Coverage::gaps`] also reports other gaps, and omits waived ones.
    #[must_use]
    pub fn vacuous(&self) -> Vec<Missing> {
        if self.runs < 2 {
            return Vec::new();
        }
        let mut vacuous = self.points(|seen| seen.asked);
        vacuous.extend(self.pulls(|seen| seen.asked));
        vacuous.extend(self.unseen());
        vacuous
    }

    fn points(&self, counts: impl Fn(&Seen) -> bool) -> Vec<Missing> {
        let unseen = self.reached.iter().filter(|(_, seen)| seen.runs == 0 && counts(seen));
        unseen.map(|(name, _)| Missing::Point(name.clone())).collect()
    }

    fn pulls(&self, counts: impl Fn(&Seen) -> bool) -> Vec<Missing> {
        let unseen = self.triggers.iter().filter(|(_, seen)| seen.runs == 0 && counts(seen));
        unseen.map(|(name, _)| Missing::Trigger(name.clone())).collect()
    }

    /// Returns the uncovered items that every scenario requires: property checks, measure samples
    /// and a successful operation.
    fn unseen(&self) -> Vec<Missing> {
        let none = |(name, runs): (&String, &u64)| (*runs == 0).then(|| name.clone());
        let looks = self.looked.iter().filter_map(none).map(Missing::Look);
        let samples = self.sampled.iter().filter_map(none).map(Missing::Sample);
        let answers = (self.answered == Some(0)).then_some(Missing::Operation);
        looks.chain(samples).chain(answers).collect()
    }
}

/// Returns true if the fault was generated for a single run, such as `chaos-crash-3`.
fn is_numbered(name: &str) -> bool {
    let number = name.strip_prefix("chaos-").and_then(|name| name.rsplit('-').next());
    number.is_some_and(|number| number.bytes().all(|byte| byte.is_ascii_digit()))
}

/// Records why a fault or kind of fault was skipped, keeping the alphabetically first reason.
pub(crate) fn note(skipped: &mut BTreeMap<String, String>, name: &str, why: &str) {
    let known = skipped.entry(name.to_string()).or_insert_with(|| why.to_string());
    if why < known.as_str() {
        *known = why.to_string();
    }
}

impl Seen {
    fn see(&mut self, seen: bool, asked: bool) {
        self.runs += u64::from(seen);
        self.asked |= asked;
    }
}
