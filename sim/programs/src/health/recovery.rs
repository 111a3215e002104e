//! Implements `checks.responds_within`. Once `recovers_within` has passed after the faults, each
//! route that succeeded earlier must respond in time, and not only with failures.

use super::Timeline;
use super::probes::Probe;
use crate::assertions::LateFailure;
use crate::config::kind_of;
use crate::host::{Epilogue, Run};
use crate::requests::{Route, Sample, Source, Table};
use squall::engine::plan::Plan;
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};
use std::ops::Range;

const DEFAULT_RECOVERY: Span = Span::secs(30);

#[derive(Clone, Copy)]
pub(crate) struct ResponseLimits {
    responds_within: Span,
    recovers_within: Option<Span>,
}

/// A route of one kind of server. Nodes of a kind are judged together, because clients fail over.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct RouteKey<'t> {
    /// False for one literal path of a route that stands for several.
    is_whole: bool,
    /// Whether the requests come from programs, rather than from drivers.
    is_internal: bool,
    kind: &'t str,
    port: u16,
    /// The route. [`Route::Connect`] represents the whole port, and succeeds with any response.
    route: &'t Route,
}

/// A request to a route.
#[derive(Clone)]
struct Attempt {
    sent: Time,
    /// Whether the request took longer than `responds_within`.
    is_late: bool,
    failure: Option<String>,
}

impl Attempt {
    fn is_good(&self) -> bool {
        !self.is_late && self.failure.is_none()
    }
}

/// The requests to a route since its first success, in the order in which they were sent.
#[derive(Default)]
struct History<'t> {
    attempts: Vec<Attempt>,
    first_success: Option<Time>,
    /// A request that squall can repeat.
    get: Option<&'t [u8]>,
}

impl<'t> History<'t> {
    fn add(&mut self, attempt: Attempt, sample: &Sample, source: Source, get: Option<&'t [u8]>) {
        if source == Source::FinalCheck && attempt.is_late {
            return;
        }
        if sample.has_succeeded() && source != Source::FinalCheck {
            self.first_success = Some(self.first_success.unwrap_or(sample.sent).min(sample.sent));
            self.get = get.or(self.get);
        }
        self.attempts.push(attempt);
    }

    fn since(&self, time: Time) -> &[Attempt] {
        &self.attempts[self.attempts.partition_point(|it| it.sent < time)..]
    }

    fn works_since(&self, time: Time) -> bool {
        self.since(time).last().is_some_and(Attempt::is_good)
    }
}

/// Why the drivers must keep sending requests. Later variants need the drivers to run for longer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Demand {
    #[default]
    None,
    /// A route has had no request since the faults.
    Request,
    /// A route is failing, or has been slow since the faults.
    Recovery,
}

impl ResponseLimits {
    pub(crate) fn of(plan: &Plan) -> Option<ResponseLimits> {
        let recovers_within = plan.checks.recovers_within.and_then(|it| it.span(&plan.workload));
        Some(ResponseLimits { responds_within: plan.checks.responds_within()?, recovers_within })
    }

    /// Returns how long after the faults a failing route must be observed before it is judged.
    pub(crate) fn total(self) -> Span {
        self.recovers_within.unwrap_or(DEFAULT_RECOVERY) + self.responds_within
    }

    pub(crate) fn demand(self, run: &Run, faults_end: Time) -> Demand {
        let health = run.health();
        let demand = |history: &History<'_>| match history.since(faults_end) {
            [] => Demand::Request,
            all @ [.., last] if last.is_good() && !all.iter().any(|it| it.is_late) => Demand::None,
            _ => Demand::Recovery,
        };
        let histories = self.histories(run, &health.requests.table, faults_end..faults_end);
        histories.values().map(demand).max().unwrap_or_default()
    }

    /// Judges every route. If a route is not known to work, sends its `GET` again before judging
    /// it. Returns a description of the first route that has no verdict.
    pub(super) fn check(
        self,
        epilogue: &mut Epilogue<'_>,
        table: &Table,
        timeline: &Timeline,
    ) -> Result<Option<String>, LateFailure> {
        let (run, faults_end) = (epilogue.run, timeline.faults_end);
        let after_faults = |span| timeline.first_fault.map_or(faults_end, |_| faults_end + span);
        let due = after_faults(self.recovers_within.unwrap_or(DEFAULT_RECOVERY));
        let mut unchecked = None;
        let mut histories: Vec<_> =
            self.histories(run, table, faults_end..timeline.end).into_iter().collect();
        if histories.iter().all(|(key, _)| *key.route == Route::Connect) {
            unchecked =
                Some("no request that it covers succeeded; squall does not decode TLS".to_string());
        }
        // Go in reverse order, to report a named route rather than just its port.
        while let Some((key, mut history)) = histories.pop() {
            if !history.works_since(faults_end) {
                self.repeat_get(epilogue, key, &mut history, due);
            }
            if !key.is_whole && history.since(faults_end).len() < 2 {
                continue;
            }
            let has_stopped = !history.works_since(faults_end) && history.since(due).is_empty();
            let is_shortened = has_stopped && self.recovers_within.is_none();
            let due = if is_shortened { after_faults(self.responds_within) } else { due };
            if let Some((reason, problem)) = self.judge(&history, faults_end, due) {
                let faults = match timeline.first_fault {
                    Some(_) => format!(
                        "faults ended at {faults_end} ms, and `checks.recovers_within` is {}",
                        due.since(faults_end)
                    ),
                    None => "the run had no fault".to_string(),
                };
                let failure = PropertyFailure::new(reason, format!("{key} {problem}; {faults}"));
                return Err(LateFailure { property: "serves", cause: key.to_string(), failure });
            }
            if timeline.first_fault.is_some()
                && key.is_whole
                && !history.since(faults_end).iter().any(Attempt::is_good)
            {
                unchecked.get_or_insert(format!("{key} had too few requests after the faults"));
            }
        }
        Ok(unchecked)
    }

    fn repeat_get(
        self,
        epilogue: &mut Epilogue<'_>,
        key: RouteKey<'_>,
        history: &mut History<'_>,
        due: Time,
    ) {
        let run = epilogue.run;
        let is_server = |node: &NodeId| {
            kind_of(*node, &run.roster) == key.kind
                && !run.health().network.is_loopback_only(*node, key.port)
        };
        let nodes: Vec<NodeId> = run.roster.nodes().filter(is_server).collect();
        if history.get.is_none() || nodes.is_empty() {
            return;
        }
        let probe = Probe { port: key.port, request: history.get, timeout: self.responds_within };
        let start = epilogue.now();
        let result = probe.retry(epilogue, &nodes, due.max(start) + self.responds_within);
        let failure =
            result.err().map(|it| format!("{it}, when squall repeated the GET after the run"));
        for sent in [start, epilogue.now()] {
            history.attempts.push(Attempt { sent, is_late: false, failure: failure.clone() });
        }
    }

    /// Checks a route's requests from `due` on. On failure, returns a reason code and verb phrase.
    fn judge(
        self,
        history: &History<'_>,
        faults_end: Time,
        due: Time,
    ) -> Option<(&'static str, String)> {
        let (limit, recent) = (self.responds_within, history.since(due));
        if let Some(Attempt { sent, .. }) = recent.iter().find(|it| it.is_late) {
            return Some((
                "slow-route",
                format!(
                    "did not respond within {limit} (`responds_within`) to a request at {sent} ms"
                ),
            ));
        }
        let is_lasting = |failures: &&[Attempt]| match failures {
            [first, .., last] => first.sent + limit <= last.sent,
            _ => false,
        };
        let last_failures = history.since(faults_end).rsplit(Attempt::is_good).next()?;
        let has_never_recovered = last_failures.len() == history.since(faults_end).len();
        let failures = if !recent.is_empty() && (has_never_recovered || is_lasting(&last_failures))
        {
            history.attempts.rsplit(Attempt::is_good).next()?
        } else {
            recent.split(Attempt::is_good).find(is_lasting)?
        };
        let (first, last) = (failures.first()?, failures.last()?);
        let (from, until, failure) = (first.sent, last.sent, last.failure.as_ref()?);
        Some((
            "failing-route",
            format!("failed every request from {from} to {until} ms ({failure})"),
        ))
    }

    /// Returns each route's history. An unanswered request counts if it was overdue at `end`.
    /// A literal path has its own history while it fails after the faults, so that the other paths
    /// of its route cannot hide that.
    fn histories<'t>(
        self,
        run: &'t Run,
        table: &'t Table,
        Range { start: faults_end, end }: Range<Time>,
    ) -> VecMap<RouteKey<'t>, History<'t>> {
        let mut histories: VecMap<RouteKey<'t>, History<'t>> = VecMap::new();
        let samples = table.rows.values().flat_map(|row| &row.samples);
        let failures = samples.filter(|it| faults_end <= it.sent && it.failure().is_some());
        let failing: VecSet<_> =
            failures.filter_map(|it| Some(&it.literal.as_ref()?.route)).collect();
        for ((peers, route), row) in &table.rows {
            let Some(server) = peers.server.ok().filter(|it| !run.cluster().is_lost(*it)) else {
                continue;
            };
            let (kind, is_internal) =
                (kind_of(server, &run.roster), peers.source == Source::Program);
            let key = RouteKey { is_whole: true, is_internal, kind, port: peers.port, route };
            let counts = |sample: &&Sample| match peers.source {
                Source::Driver => true,
                Source::Program => sample.is_named || *route == Route::Connect,
                // A final check can show that a route of the drivers has recovered.
                Source::FinalCheck => sample.has_succeeded(),
                Source::Test | Source::Client => false,
            };
            for sample in row.samples.iter().filter(counts) {
                let Sample { sent, ended, .. } = *sample;
                let mut add = |key, get: &'t Option<Vec<u8>>, is_late, failure: Option<&str>| {
                    let attempt = Attempt { sent, is_late, failure: failure.map(String::from) };
                    let history = histories.entry(key).or_default();
                    history.add(attempt, sample, peers.source, get.as_deref());
                };
                let is_late = sent + self.responds_within < ended.unwrap_or(end);
                if *route == Route::Connect {
                    add(key, &row.get, false, sample.failure());
                } else if sample.is_served || ended.is_some() && sample.failure().is_none() {
                    add(RouteKey { route: &Route::Connect, ..key }, &row.get, false, None);
                }
                if matches!(route, Route::Named(_))
                    && !sample.is_long_poll
                    && (is_late || ended.is_some())
                {
                    add(key, &row.get, is_late, sample.failure());
                    if let Some(it) =
                        sample.literal.as_ref().filter(|it| failing.contains(&&it.route))
                    {
                        let path = RouteKey { is_whole: false, route: &it.route, ..key };
                        add(path, &it.get, is_late, sample.failure());
                    }
                }
            }
        }
        histories.retain(|_, History { attempts, first_success, .. }| {
            let Some(first) = *first_success else { return false };
            attempts.retain(|it| first < it.sent || first == it.sent && it.is_good());
            attempts.sort_by_key(|it| it.sent);
            true
        });
        histories.retain(|key, it| {
            key.is_whole || it.since(faults_end).last().is_some_and(|it| !it.is_good())
        });
        histories
    }
}

impl std::fmt::Display for RouteKey<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if let Route::Named(name) = self.route {
            write!(f, "`{name}` on ")?;
        }
        write!(f, "{}:{}", self.kind, self.port)
    }
}
