//! What a bounded exhaustive search covered.

use crate::CrashCoverage;
use serde::{Deserialize, Serialize};
use squall_check::markup::{format_count, format_number};
use std::collections::BTreeMap;

const NEVER_VARIED: &str = "task order, clocks, disk faults, one-way cuts";

/// The runs that a bounded exhaustive search tried, and those that it left out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct BoundedCoverage {
    /// The largest number of deviations that was requested.
    pub bound: u32,
    /// Number of runs, indexed by their number of deviations.
    pub runs: Vec<u64>,
    /// Number of those runs that violated a property, indexed like `runs`.
    pub failed: Vec<u64>,
    /// Number of those runs that were undecided or reached a limit, indexed like `runs`.
    pub undecided: Vec<u64>,
    /// Every run with fewer deviations than this was tried.
    pub complete_below: u32,
    /// Whether a run had a violation that is not in the baseline. The search then tries no runs
    /// with more deviations.
    pub found_violation: bool,
    /// The most operations that a base run begins only in the calm, where nothing deviates.
    pub operations_in_calm: u64,
    /// Number of runs whose last deviation would have exceeded `[budget]`, keyed by the reason.
    pub excluded: BTreeMap<String, u64>,
    /// The crash points, if crashes were the only deviations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub crashes: Option<CrashCoverage>,
    /// Whether fault points, small random choices and late timers were requested as deviations.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub node_deviations: bool,
}

impl BoundedCoverage {
    pub(crate) fn new(bound: u32) -> BoundedCoverage {
        let zeros = vec![0; bound as usize + 1];
        let (runs, failed, undecided) = (zeros.clone(), zeros.clone(), zeros);
        BoundedCoverage { bound, runs, failed, undecided, ..BoundedCoverage::default() }
    }

    /// Adds the coverage of another shard.
    pub(crate) fn merge(&mut self, other: &BoundedCoverage) {
        for (sums, more) in [
            (&mut self.runs, &other.runs),
            (&mut self.failed, &other.failed),
            (&mut self.undecided, &other.undecided),
        ] {
            sums.iter_mut().zip(more).for_each(|(sum, more)| *sum += more);
        }
        self.complete_below = self.complete_below.min(other.complete_below);
        self.operations_in_calm = self.operations_in_calm.max(other.operations_in_calm);
        self.found_violation |= other.found_violation;
        if let Some((own, more)) = self.crashes.as_mut().zip(other.crashes.as_ref()) {
            own.merge(more);
        }
        for (reason, count) in &other.excluded {
            *self.excluded.entry(reason.clone()).or_default() += count;
        }
    }

    /// Returns true if the search was stopped before it reached its bound or a violation.
    #[must_use]
    pub fn is_cut_short(&self) -> bool {
        self.complete_below <= self.bound && !self.found_violation
    }

    /// States what was covered, in lines of text. `has_all_shards` is false if these are the runs
    /// of only some shards.
    #[must_use]
    pub fn describe(&self, has_all_shards: bool) -> Vec<String> {
        let noun = if self.crashes.is_some() { "added crash" } else { "deviation" };
        let deviations = |count: u32| format_count(count.into(), noun);
        let sum = |counts: &[u64]| counts.iter().take(self.complete_below as usize).sum::<u64>();
        let mut lines = Vec::new();
        // A shard can complete a level without running anything, if other shards own all its runs.
        let is_empty = !has_all_shards && sum(&self.runs) == 0;
        if is_empty && !self.is_cut_short() {
            lines.push("other shards have all runs".to_string());
        }
        if let Some(largest) = self.complete_below.checked_sub(1).filter(|_| !is_empty) {
            let undecided = |count| format_count(count, "undecided run");
            let head = match (sum(&self.failed), sum(&self.undecided)) {
                (0, 0) => "no violation".to_string(),
                (0, count) => undecided(count),
                (failed, 0) => format_count(failed, "failure"),
                (failed, count) => {
                    format!("{} and {}", format_count(failed, "failure"), undecided(count))
                }
            };
            let (runs, limit) = (format_count(sum(&self.runs), "run"), deviations(largest));
            lines.push(match sum(&self.runs) {
                _ if !has_all_shards => {
                    format!("{head} in {runs} with at most {limit}; other shards have the rest")
                }
                1 => format!("{head} in the only run with at most {limit}"),
                _ => format!("{head} in all {runs} with at most {limit}"),
            });
        }
        if let Some(fewest) = self.failed.iter().position(|failed| *failed > 0) {
            let scope = if has_all_shards { "" } else { " among these" };
            lines.push(format!("the first failure{scope} has {}", deviations(fewest as u32)));
        }
        if self.complete_below <= self.bound {
            let (next, prefix) =
                (self.complete_below, if self.found_violation { "" } else { "undecided: " });
            lines.push(match self.runs.get(next as usize) {
                None | Some(0) => format!("{prefix}no run with {} was tried", deviations(next)),
                Some(tried) => format!(
                    "{prefix}stopped after {} of the runs with {}",
                    format_number(*tried),
                    deviations(next)
                ),
            });
            // A shard that was stopped earlier than the others hides their progress otherwise.
            let beyond: u64 = self.runs.iter().skip(next as usize + 1).sum();
            if beyond > 0 {
                lines.push(format!("also tried {} with more", format_count(beyond, "run")));
            }
        }
        lines.extend(self.crashes.iter().flat_map(CrashCoverage::describe));
        if self.operations_in_calm > 0 {
            let operations = format_count(self.operations_in_calm, "operation");
            lines.push(format!("not searched: {operations} that a base run begins in the calm"));
        }
        for (reason, count) in &self.excluded {
            lines.push(format!("[budget] excluded {}: {reason}", format_count(*count, "run")));
        }
        if self.crashes.is_none() {
            let optional = if self.node_deviations {
                "random values other than a choice of up to 16"
            } else {
                "cx.chance, late timers, cx.random"
            };
            lines.push(format!("not varied: {optional}, {NEVER_VARIED}"));
        }
        lines
    }
}
