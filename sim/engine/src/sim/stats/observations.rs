//! Raw facts about what real programs did in a run. [`Stats`] cannot gain fields, so they are
//! stored as JSON in the name of a measure's only part.

use super::{ErrorCounts, MeasureStats, Stats, Tally};
use crate::base::ids::Time;
use crate::base::measure::Distribution;
use crate::base::sorted::{VecSet, sort_small_by_key};
use crate::base::units::Span;
use serde::{Deserialize, Serialize};

/// The name of the measure. No protocol's measure has a space in its name.
pub(super) const NAME: &str = "program observations";

/// The requests, ended processes and repeated output lines of real programs.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Observations {
    pub requests: Vec<RouteStats>,
    pub ended_processes: Vec<EndedProcess>,
    pub repeated_lines: Vec<RepeatedLine>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unresolved_names: Vec<UnresolvedName>,
    /// Each service that listens on a port, and whether traffic reached it after the boot.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub reached_services: Vec<(String, bool)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub stuck_links: Vec<StuckLink>,
    /// The declared operations that have succeeded: each one's request line, or else its name.
    #[serde(skip_serializing_if = "VecSet::is_empty")]
    pub succeeded_operations: VecSet<String>,
    /// How many acknowledged writes were read back, if operations are derived or have `read_back`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checked_writes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub comparison: Option<Comparison>,
    /// How many experiments were not vacuous, if the runs are experiments.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub effective_experiments: Option<u64>,
    /// The fields that comparisons have skipped, because they vary.
    #[serde(skip_serializing_if = "VecSet::is_empty")]
    pub masked_fields: VecSet<String>,
    /// How many requests of clients had each result in each phase of a rollout, as (phase, result,
    /// count) tuples.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rollout_requests: Vec<(String, String, u64)>,
    /// Empty unless an assertion failed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failures: Vec<ObservedFailure>,
    /// The templates of the lines that were printed.
    pub templates: VecSet<String>,
    /// Whether `templates` has reached its limit.
    pub has_more_templates: bool,
    /// (route, fault kind, open) tuples. A fault of that kind began after a request to the route.
    /// `open` is true if such a request was still in flight at that moment.
    pub routes_before_faults: VecSet<(String, String, bool)>,
}

/// An experiment compared with its sequential runs, or a replica compared with another.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Comparison {
    pub requests: Vec<String>,
    /// What the requests did, in order. Each step has the index of its request, if that is known.
    pub steps: Vec<(Option<usize>, String)>,
    /// One entry for each of `steps`, if the experiment has failed or warned.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub details: Vec<StepDetail>,
    /// If the experiment has failed or warned, its calls with their responses, in order of time.
    /// Those of an outage are its links.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub calls: Vec<CallRow>,
    /// A name for the harm, if it says more than the reason code.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub title: Option<String>,
    /// The names of the two sides.
    pub sides: [String; 2],
    /// Each field that differs, with its value on each side.
    pub differences: Vec<[String; 3]>,
    /// The differences that the rules allow, although they may be bugs.
    pub excused: Vec<String>,
    /// The experiment's operations, joined by `+`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub operations: String,
    /// The code of the warning that the differences cause, if they are no violation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
    /// Facts about the programs that are no findings, such as a database that cannot be read.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// The `notes` that name something which experiments cannot test.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub limits: Vec<String>,
    /// Why the experiment has tested nothing.
    pub vacuous: Option<String>,
    /// The message of a violation that still needs the wait for a recovery.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unconfirmed: Option<String>,
}

/// What explains a step of a [`Comparison`].
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct StepDetail {
    /// The whole statement or request, unless the step's own text has all of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub whole: Option<String>,
    /// The line of the program's own code that made the call, and then the lines of its callers.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lines: Vec<String>,
    /// Whether the message of the failure names this step as a part of the race.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub collides: bool,
}

/// A call, a message, a file operation or a remark in the tree of a [`Comparison`].
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct CallRow {
    /// The index of the request that has caused the call, if that is known.
    pub request: Option<usize>,
    /// How many calls wait for this one. It is 0 if its cause is unknown.
    pub depth: usize,
    /// A remark has neither of these, and a file operation has no caller.
    pub caller: String,
    pub callee: String,
    pub text: String,
    pub response: String,
    /// Whether the row is a fault or a hold, or the call at which that begins.
    pub is_fault: bool,
    /// [`CallRow::WITH_FAULT`] or [`CallRow::WITHOUT_FAULT`], if only that run has the row.
    pub only_in: Option<usize>,
    #[serde(flatten)]
    pub detail: StepDetail,
}

#[doc(hidden)]
impl CallRow {
    pub const WITH_FAULT: usize = 0;
    pub const WITHOUT_FAULT: usize = 1;
}

/// A service that no longer uses another after the faults, although it does without them.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StuckLink {
    pub client: String,
    pub server: String,
    pub runs: u64,
    /// The run that `sentence` describes.
    pub seed: u64,
    pub sentence: String,
}

/// A nonexistent host name that a node looked up.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnresolvedName {
    pub node: String,
    pub name: String,
    pub count: u64,
}

/// A failed assertion, or another failure that ended the run after an assertion had failed.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObservedFailure {
    pub property: String,
    /// For an assertion, its id.
    pub cause: String,
    pub sentence: String,
    /// Whether `checks.allow_assertions` lists the assertion.
    pub is_allowed: bool,
    pub runs: u64,
}

impl ObservedFailure {
    /// The key of `plan.config` that lets a run continue after a failed assertion.
    pub const CONTINUE_KEY: &str = "continues_after_assertions";
}

/// The requests of one client to one route of a server.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RouteStats {
    /// The name of the node that sent the requests.
    pub client: String,
    /// The name of the node that the requests were sent to.
    pub server: String,
    pub port: u16,
    /// Such as `GET /orders/*`, a gRPC method, a Redis command or `connect`.
    pub route: String,
    /// Whether a driver or a built-in client sent the requests.
    pub is_load: bool,
    /// The sum of `succeeded`, `rejected`, `failed` and `open`.
    pub sent: u64,
    pub succeeded: u64,
    /// Requests that got a client error, such as 404.
    pub rejected: u64,
    /// Requests that ended in a server error or a connection failure, or that the client abandoned.
    pub failed: u64,
    /// Requests that had no response at the end of the run.
    pub open: u64,
    pub latency_p50: Option<Span>,
    pub latency_max: Option<Span>,
    pub last_success: Option<Time>,
    pub last_error: Option<String>,
    #[serde(skip_serializing_if = "ErrorCounts::is_empty")]
    pub errors: ErrorCounts,
    /// Present for the routes of the external client.
    pub availability: Option<RouteAvailability>,
}

/// How long a route was observed, and for how much of that time it was unavailable.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RouteAvailability {
    /// The route with its server, such as `GET web:8080/`.
    pub name: String,
    pub observed: Span,
    pub unavailable: Span,
    pub longest_outage: Option<Outage>,
}

impl RouteStats {
    /// Formats the route's availability. A route that never succeeded has none.
    #[must_use]
    pub fn format_availability(&self) -> String {
        match self.availability.as_ref().map(RouteAvailability::per_mille) {
            Some(share) if self.succeeded > 0 => format!("{}.{}%", share / 10, share % 10),
            _ => "never".to_string(),
        }
    }

    /// Lists the route's errors by kind, as in `3 × 502 Bad Gateway, 1 × connection refused`.
    #[must_use]
    pub fn format_errors(&self) -> String {
        let mut kinds: Vec<(&str, u64)> = self.errors.iter().collect();
        sort_small_by_key(&mut kinds, |(_, count)| u64::MAX - count);
        Vec::from_iter(kinds.iter().map(|(text, count)| format!("{count} × {text}"))).join(", ")
    }
}

impl RouteAvailability {
    /// Returns the share of the time in which the route worked, rounded down.
    #[must_use]
    pub fn per_mille(&self) -> u64 {
        let lost = u128::from(self.unavailable.as_nanos()) * 1000;
        1000 - lost.div_ceil(self.observed.as_nanos().max(1).into()).min(1000) as u64
    }
}

/// A period in which all requests to a route failed. Outages are ordered by length.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Outage {
    pub length: Span,
    pub seed: u64,
    pub start: Time,
    /// The fault that preceded the outage, such as `db crashed at 7.2 s`.
    pub fault: Option<String>,
}

/// The processes of one node that ran the same command and ended in the same way.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct EndedProcess {
    pub node: String,
    pub command: String,
    /// Such as `status 1` or `SIGSEGV`.
    pub status: String,
    pub count: u64,
    pub last_at: Time,
}

/// A line that a node printed repeatedly.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RepeatedLine {
    pub node: String,
    pub line: String,
    pub count: u64,
    pub last_at: Time,
}

impl Stats {
    /// Returns what real programs did in the run.
    #[doc(hidden)]
    #[must_use]
    pub fn observations(&self) -> Observations {
        let measure = self.measures.iter().find(|measure| measure.name == NAME);
        let part = measure.and_then(|measure| measure.by.first());
        part.and_then(|(json, _)| serde_json::from_str(json).ok()).unwrap_or_default()
    }

    /// Stores the result of [`Stats::observations`] in the statistics of a finished run.
    #[doc(hidden)]
    pub fn set_observations(&mut self, observations: &Observations) {
        self.measures.retain(|measure| measure.name != NAME);
        if *observations == Observations::default() {
            return;
        }
        let json = serde_json::to_string(observations).expect("observations are plain data");
        let measure = MeasureStats {
            name: NAME.to_string(),
            time: false,
            count: 0,
            samples: Distribution::default(),
            by: vec![(json, Tally::default())],
        };
        self.measures.insert(self.declared_measures().len(), measure);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::CrashLosses;

    #[test]
    fn observations_share_the_measures_with_other_reserved_entries() {
        let (latency_p50, latency_max) = (Some(Span::ZERO), Some(Span::nanos(1_234_567_891)));
        let route = RouteStats { latency_p50, latency_max, ..RouteStats::default() };
        let observations = Observations { requests: vec![route], ..Observations::default() };
        let (mut stats, mut errors) = (Stats::default(), ErrorCounts::default());
        errors.record("503");
        stats.set_observations(&observations);
        stats.set_crash_losses(CrashLosses::default());
        stats.set_client_errors(&errors);
        assert_eq!((stats.observations(), stats.client_errors()), (observations, errors));
        assert_eq!(stats.crash_losses(), Some(CrashLosses::default()));
        assert_eq!(stats.declared_measures(), []);
        stats.set_observations(&Observations::default());
        assert_eq!(stats.observations(), Observations::default());
    }
}
