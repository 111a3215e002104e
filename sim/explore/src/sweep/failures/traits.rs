//! Finds the traits that a group's failing runs share and that most passing runs lack.

use crate::FinishedRun;
use serde::{Deserialize, Serialize};
use squall_check::markup::format_number;
use squall_engine::sorted::{VecMap, VecSet, sort_small_by_key};
use std::fmt;

/// The maximum number of distinct traits that are counted for one set of runs.
const TRAITS_MAX: usize = 20_000;
const FAILURES_MIN: u64 = 3;
/// The largest p-value at which a difference counts as significant.
const SIGNIFICANCE: f64 = 0.005;
/// The accepted probability that a sweep lists any trait by chance (the family-wise error rate).
const SWEEP_RISK: f64 = 0.05;
/// The maximum number of traits to list. Log templates and other traits each get this many.
const LISTED_MAX: usize = 4;

/// A fact about a run.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Trait {
    Fault(String),
    /// The name of a client's operation, or the route of a request.
    Operation(String),
    Setting(String, String),
    /// An operation began before a fault did.
    Before(String, String),
    /// An operation was in progress when a fault began.
    During(String, String),
    Template(String),
}

impl fmt::Display for Trait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Trait::Fault(kind) => write!(f, "fault: {kind}"),
            Trait::Operation(name) => write!(f, "operation: {name}"),
            Trait::Setting(key, value) => write!(f, "{key} = {value}"),
            Trait::Before(operation, fault) => write!(f, "{operation}, then a {fault} fault"),
            Trait::During(operation, fault) => write!(f, "a {fault} fault during {operation}"),
            Trait::Template(text) => write!(f, "prints `{text}`"),
        }
    }
}

/// The number of runs that have each trait.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct TraitCounts {
    runs: u64,
    /// Sorted by trait.
    counts: Vec<(Trait, u64)>,
    /// Whether some traits were not counted. If so, a missing trait may still have occurred.
    is_partial: bool,
    /// Whether a run had operations, but no history that lists them.
    lacks_history: bool,
}

/// A trait that is much more frequent in a group than in passing runs.
#[derive(Clone, Debug)]
pub struct CommonTrait {
    /// The trait as text, such as `Defragment, then a crash fault`.
    pub description: String,
    /// How often the trait occurred, such as `9 of 9 failures, 6 of 129 passes`.
    pub counts: String,
}

impl TraitCounts {
    /// Collects a run's traits. Uses the run's history only if `has_history` is set, which means
    /// that passing runs also record a history to compare with.
    pub(super) fn of_run(run: &FinishedRun, has_history: bool) -> TraitCounts {
        let outcome = &run.report.outcome;
        let faults = || outcome.strikes.iter().filter(|fault| fault.skipped.is_none());
        let mut all: VecSet<Trait> = faults().map(|it| Trait::Fault(it.kind.clone())).collect();
        let losses = outcome.stats.crash_losses().unwrap_or_default();
        for (count, name) in [(losses.lossy, "loses unsynced data"), (losses.torn, "tears a write")]
        {
            all.extend((count > 0).then(|| Trait::Fault(format!("a crash that {name}"))));
        }
        all.extend(run.plan.varied.iter().cloned().map(|(key, value)| Trait::Setting(key, value)));
        let observations = outcome.stats.observations();
        all.extend(observations.requests.into_iter().map(|it| Trait::Operation(it.route)));
        let mut orders = observations.routes_before_faults;
        if has_history {
            // An operation without a result ends when its client invokes the next one.
            let mut next_calls = VecMap::new();
            for call in run.report.history.iter().rev() {
                let name = call.operation.split([' ', '(']).next().unwrap_or_default();
                let client = call.process.split('.').next();
                let end = call.completed.or(next_calls.insert(client, call.invoked));
                all.insert(Trait::Operation(name.to_string()));
                for fault in faults().filter(|fault| call.invoked < fault.event) {
                    let is_open = end.is_none_or(|end| fault.event < end);
                    orders.insert((name.to_string(), fault.kind.clone(), is_open));
                }
            }
        }
        for (name, fault, is_open) in orders {
            all.extend(is_open.then(|| Trait::During(name.clone(), fault.clone())));
            all.insert(Trait::Before(name, fault));
        }
        all.extend(observations.templates.into_iter().map(Trait::Template));
        let lacks_history = outcome.stats.called > 0 && run.report.history.is_empty();
        let counts = all.into_iter().map(|it| (it, 1)).collect();
        TraitCounts { runs: 1, counts, is_partial: observations.has_more_templates, lacks_history }
    }

    pub(super) fn merge(&mut self, other: TraitCounts) {
        self.runs = self.runs.saturating_add(other.runs);
        self.is_partial |= other.is_partial;
        self.lacks_history |= other.lacks_history;
        for (key, count) in other.counts {
            match self.position(&key) {
                Ok(at) => self.counts[at].1 = self.counts[at].1.saturating_add(count),
                Err(at) if self.counts.len() < TRAITS_MAX => self.counts.insert(at, (key, count)),
                Err(_) => self.is_partial = true,
            }
        }
    }

    fn position(&self, key: &Trait) -> Result<usize, usize> {
        self.counts.binary_search_by(|(other, _)| other.cmp(key))
    }

    fn count(&self, key: &Trait) -> u64 {
        self.position(key).map_or(0, |at| self.counts[at].1)
    }

    /// Returns true if there are runs, and it is certain that none has printed this template.
    #[must_use]
    pub fn lacks_template(&self, template: &str) -> bool {
        self.runs > 0 && !self.is_partial && self.count(&Trait::Template(template.into())) == 0
    }

    /// Returns how many of these failing runs a listed trait must occur in.
    fn least_count(&self) -> u64 {
        FAILURES_MIN.max(self.runs.div_ceil(2))
    }

    /// Counts the traits that could be listed if other runs had been the failing ones.
    fn count_candidates(&self, passes: &TraitCounts) -> usize {
        let own = self.counts.iter().map(|(key, count)| count.saturating_add(passes.count(key)));
        let others = passes.counts.iter().filter(|it| self.count(&it.0) == 0).map(|it| it.1);
        let informative = self.least_count()..self.runs.saturating_add(passes.runs);
        own.chain(others).filter(|total| informative.contains(total)).count()
    }

    /// Returns the traits that occur in at least half of these runs but are much rarer in `passes`,
    /// most significant first. Omits log lines that only repeat the failure's `cause`.
    /// `groups` is the number of failure groups in the sweep.
    pub(super) fn compare(
        &self,
        passes: &TraitCounts,
        cause: &str,
        groups: usize,
    ) -> Vec<CommonTrait> {
        // Bonferroni's correction.
        let comparisons = self.count_candidates(passes) * groups;
        let threshold = SIGNIFICANCE.min(SWEEP_RISK / comparisons as f64);
        let mut found = Vec::new();
        for (key, failing) in &self.counts {
            let own = (*failing, passes.count(key));
            let is_unknown = match key {
                Trait::Template(text) if cause.contains(text) || is_go_frame(text) => continue,
                Trait::Template(_) => passes.is_partial,
                _ if own.1 == 0 && passes.counts.len() == TRAITS_MAX => true,
                Trait::Fault(_) | Trait::Setting(..) => false,
                Trait::Operation(_) | Trait::Before(..) | Trait::During(..) => passes.lacks_history,
            };
            if is_unknown || *failing < self.least_count() {
                continue;
            }
            // An (operation, fault) trait must predict failure better than either part alone.
            if let Trait::Before(operation, fault) | Trait::During(operation, fault) = key {
                let parts = [Trait::Operation(operation.clone()), Trait::Fault(fault.clone())];
                let mut totals = parts.iter().map(|part| (self.count(part), passes.count(part)));
                if !totals.all(|totals| is_much_more_frequent(own, totals)) {
                    continue;
                }
            }
            let totals = (self.runs, passes.runs);
            if is_much_more_frequent(own, totals) {
                let chance = fisher_exact(own, totals);
                found.extend((chance <= threshold).then_some((chance, key, own)));
            }
        }
        // Positive floats sort in the same order as their bit patterns.
        sort_small_by_key(&mut found, |it| it.0.to_bits());
        let listed = [false, true].into_iter().flat_map(|is_template| {
            let kind =
                found.iter().filter(move |it| matches!(it.1, Trait::Template(_)) == is_template);
            kind.take(LISTED_MAX)
        });
        let describe = |(_, key, own): &(f64, &Trait, (u64, u64))| {
            let [failing, failures, passing, passes] =
                [own.0, self.runs, own.1, passes.runs].map(format_number);
            let counts = format!("{failing} of {failures} failures, {passing} of {passes} passes");
            CommonTrait { description: key.to_string(), counts }
        };
        listed.map(describe).collect()
    }
}

/// Recognises a line of a Go stack trace. These become log templates because they are not indented.
fn is_go_frame(template: &str) -> bool {
    let function = template.split_once('(').map(|(function, _)| function);
    function.is_some_and(|it| it.contains('.') && !it.contains(' '))
        && template.ends_with([')', '…'])
        || template.starts_with("goroutine … [")
        || template.starts_with("created by ")
}

/// Returns true if `part` is at least 1.5 times as frequent among failures as among passes. Both
/// `part` and the totals in `all` are counts of (failures, passes).
fn is_much_more_frequent(part: (u64, u64), all: (u64, u64)) -> bool {
    let share = |part: u64, all: u64| part as f64 / all as f64;
    part.0 <= all.0 && share(part.0, all.0) >= 1.5 * share(part.1, all.1)
}

/// Returns the one-sided p-value of Fisher's exact test. Each pair is (failures, passes).
fn fisher_exact(part: (u64, u64), all: (u64, u64)) -> f64 {
    let ln_choose =
        |n: u64, k: u64| (0..k).map(|i| ((n - i) as f64 / (i + 1) as f64).ln()).sum::<f64>();
    let ways = ln_choose(all.0, part.0) + ln_choose(all.1, part.1);
    let mut term = (ways - ln_choose(all.0 + all.1, part.0 + part.1)).exp();
    let mut sum = term;
    for (failing, passing) in (part.0..all.0).zip((1..=part.1).rev()) {
        term *= (all.0 - failing) as f64 / (failing + 1) as f64;
        term *= passing as f64 / (all.1 - passing + 1) as f64;
        sum += term;
    }
    sum
}

#[cfg(test)]
mod tests {
    use super::*;
    use squall_engine::stream::{Stream, StreamKind};

    /// Returns the traits of 100 runs with 36 settings of 4 values. An eighth of the runs fail.
    fn sweep(seed: u64, has_cause: bool) -> Vec<CommonTrait> {
        let mut random = Stream::named(seed, StreamKind::Vary, "traits");
        let (mut failures, mut passes) = (TraitCounts::default(), TraitCounts::default());
        for _ in 0..100 {
            let values: Vec<u64> = (0..36).map(|_| random.below(4)).collect();
            let cause = if has_cause { values[0] } else { random.below(4) };
            let settings = values.iter().enumerate();
            let counts =
                settings.map(|(key, it)| (Trait::Setting(key.to_string(), it.to_string()), 1));
            let set = if cause == 0 && random.below(2) == 0 { &mut failures } else { &mut passes };
            set.merge(TraitCounts { runs: 1, counts: counts.collect(), ..TraitCounts::default() });
        }
        failures.compare(&passes, "", 1)
    }

    #[test]
    fn unused_settings_are_rarely_listed_and_a_cause_is() {
        let wrong = (0..100).filter(|seed| !sweep(*seed, false).is_empty()).count();
        let is_found =
            |seed: &u64| sweep(*seed, true).first().is_some_and(|it| it.description == "0 = 0");
        let found = (0..20).filter(is_found).count();
        assert!(wrong <= 5 && found >= 19, "{wrong} of 100 are wrong, {found} of 20 found");
    }
}
