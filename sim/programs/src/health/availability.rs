//! Judges and summarises the routes of the external client.

use super::suspects::{Suspect, Topic};
use super::{Moment, Timeline, replicas_of};
use crate::assertions::LateFailure;
use crate::config::{Config, kind_of};
use crate::external::{Origin, Route, short_name};
use crate::host::Run;
use crate::requests::{Round, Sample, Status, Table, count_samples};
use squall::engine::plan::Plan;
use squall::engine::run::Outcome;
use squall::engine::scenario::Waiver;
use squall::engine::scenario::fault::{ConnectionAction, KindSpec};
use squall::engine::sim::{Outage, ProtocolWarning, RouteAvailability, RouteStats};
use squall::engine::storm::Injection;
use squall::prelude::*;
use std::ops::Range;

pub(super) struct Availability<'a> {
    run: &'a Run,
    plan: &'a Plan,
    table: &'a Table,
    pub(super) routes: Vec<Route>,
    /// The faults that had an effect.
    faults: Vec<Injection>,
    end: Time,
}

impl<'a> Availability<'a> {
    pub(super) fn new(
        run: &'a Run,
        plan: &'a Plan,
        table: &'a Table,
        outcome: &Outcome,
    ) -> Availability<'a> {
        let faults = outcome.strikes.iter().filter(|it| outcome.why_not_injected(it).is_none());
        let routes = run.external().finish(run);
        Availability {
            run,
            plan,
            table,
            routes,
            faults: faults.cloned().collect(),
            end: outcome.simulated,
        }
    }

    pub(super) fn name(&self, route: &Route) -> String {
        route.name(&short_name(route.node, &self.run.roster))
    }

    pub(super) fn stats(&self) -> Vec<RouteStats> {
        let summarize = |route: &Route| RouteStats {
            client: "outside".to_string(),
            server: self.run.roster.name(route.node),
            port: route.port,
            route: route.line(),
            is_load: true,
            availability: Some(self.measure(route)),
            ..count_samples(&route.samples)
        };
        self.routes.iter().filter(|it| !it.samples.is_empty()).map(summarize).collect()
    }

    /// Measures a route's outages. Each lasts until the next request that succeeds.
    fn measure(&self, route: &Route) -> RouteAvailability {
        let (samples, mut first) = (&route.samples, 0);
        let (name, observed) = (self.name(route), self.end.since(samples[0].sent));
        let mut result = RouteAvailability { name, observed, ..RouteAvailability::default() };
        for alike in samples.chunk_by(|a, b| a.has_succeeded() == b.has_succeeded()) {
            let (start, next) = (alike[0].sent, first + alike.len());
            if !alike[0].has_succeeded() {
                let length = samples.get(next).map_or(self.end, |it| it.sent).since(start);
                let fault = self.preceding_fault(route, first).map(|it| self.describe(it));
                result.unavailable += length;
                let outage = Some(Outage { length, seed: self.plan.seed, start, fault });
                result.longest_outage = result.longest_outage.max(outage);
            }
            first = next;
        }
        result
    }

    /// Returns the faults that can affect `route`. Omits faults on nodes that it never reaches.
    fn faults_of(&self, route: &Route) -> std::vec::IntoIter<&Injection> {
        let (nodes, roster) = (self.table.downstream_of(route.node), &self.run.roster);
        let mut faults = Vec::from_iter(&self.faults);
        faults.retain(|it| roster.find(&it.whom).is_none_or(|id| nodes.contains(&id)));
        faults.into_iter()
    }

    fn kind(&self, fault: &Injection) -> Option<KindSpec> {
        self.plan.faults.get(fault.number as usize).map(|it| it.spec().kind)
    }

    fn is_silent_drop(&self, fault: &Injection) -> bool {
        let kind = self.kind(fault);
        matches!(kind, Some(KindSpec::Connection(it)) if it.action == ConnectionAction::Drop)
    }

    /// Returns the fault that most likely made request `index` fail. In order of priority, prefers
    /// a fault that is more than a delay, was still active, began before the request, has just hit
    /// the server itself, and is closest in time.
    fn preceding_fault(&self, route: &Route, index: usize) -> Option<&Injection> {
        let (previous, failed) = (&route.samples[index.checked_sub(1)?], &route.samples[index]);
        self.faults_of(route).filter(|it| Some(it.at) <= failed.ended).max_by_key(|it| {
            let is_active = it.until.is_none_or(|end| previous.sent <= end);
            let is_delay = matches!(it.kind.as_str(), "stall" | "dns");
            let distance = it.at.as_nanos().abs_diff(failed.sent.as_nanos());
            let is_own =
                previous.sent <= it.at && self.run.roster.find(&it.whom) == Some(route.node);
            (!is_delay, is_active, it.at <= failed.sent, is_own, std::cmp::Reverse(distance))
        })
    }

    fn describe(&self, fault: &Injection) -> String {
        let roster = &self.run.roster;
        let target = roster.find(&fault.whom).filter(|it| !it.is_client());
        let whom = target.map_or_else(|| fault.whom.clone(), |node| short_name(node, roster));
        let text = match self.kind(fault) {
            Some(KindSpec::Address(_)) => format!("{whom} got a new address"),
            Some(KindSpec::Crash(_)) => format!("{whom} crashed"),
            Some(KindSpec::Restart(_))
                if self.plan.faults[fault.number as usize].spec().rollout.is_some() =>
            {
                format!("the rollout to {whom} began")
            }
            Some(KindSpec::Restart(_)) => format!("{whom} was restarted"),
            Some(KindSpec::Pause(_)) => format!("{whom} was paused"),
            _ if self.is_silent_drop(fault) => {
                format!("connections of {whom} were silently dropped")
            }
            Some(KindSpec::Connection(_)) => format!("connections of {whom} were reset"),
            _ => format!("the fault \"{} {whom}\"", fault.kind),
        };
        format!("{text} at {}", format_seconds(fault.at))
    }

    /// Returns the routes that once worked, but kept failing for `limit` after the faults ended.
    pub(super) fn suspects(
        &self,
        config: &Config,
        timeline: &Timeline,
        limit: Span,
    ) -> Vec<Suspect> {
        let (roster, mut suspects) = (&self.run.roster, Vec::new());
        let outage_of = |it: &Route| self.find_outage(it, timeline, limit);
        for route in self.checked_routes() {
            let Some(outage) = outage_of(route) else { continue };
            let replicas = replicas_of(route.node, config, roster);
            let has_taken_over = |other: &Route| {
                replicas.contains(&other.node)
                    && other.node != route.node
                    && other.name("") == route.name("")
                    && outage_of(other).is_none()
            };
            if !self.checked_routes().any(has_taken_over) {
                suspects.push(self.report(route, outage, timeline, limit));
            }
        }
        suspects
    }

    /// Returns the sample indices of an outage, with the round that shows it. One round begins at
    /// `limit` after the faults. If the calm is longer than that, another begins at its end.
    fn find_outage(
        &self,
        route: &Route,
        times: &Timeline,
        limit: Span,
    ) -> Option<(Range<usize>, Option<Round>)> {
        if !self.run.rules.compares_recovery {
            return Some((route.find_lasting_outage(times.faults_end, limit)?, None));
        }
        let deadline = route.judged? + limit;
        [deadline, deadline.max(Time::ZERO + self.plan.scenario.duration)].iter().find_map(
            |start| {
                let tries = route.tries_since(*start);
                let round = Round::first_of(&tries).filter(|it| it.is_suspicious())?;
                let first = route.samples.len() - tries.len();
                Some((first..first + round.tries(), Some(round)))
            },
        )
    }

    fn checked_routes(&self) -> impl Iterator<Item = &Route> {
        self.routes.iter().filter(|it| it.has_worked() && !self.run.cluster().is_lost(it.node))
    }

    fn report(
        &self,
        route: &Route,
        (outage, round): (Range<usize>, Option<Round>),
        times: &Timeline,
        limit: Span,
    ) -> Suspect {
        let (roster, name) = (&self.run.roster, self.name(route));
        let tries = &route.tries_since(Time::ZERO)[..outage.end];
        let unbroken = tries.iter().rposition(|it| it.error.is_none()).map_or(0, |it| it + 1);
        let is_partial = match round {
            Some(round) => round.successes() > 0,
            None => tries[outage.end - 1].sent < tries[unbroken].sent + limit,
        };
        let failed: Vec<usize> = outage.clone().filter(|it| tries[*it].error.is_some()).collect();
        let first = if is_partial { failed[0] } else { unbroken };
        let error = tries.iter().rev().find_map(|it| it.error.as_deref()).unwrap_or_default();
        let problem = if is_partial {
            format!("has failed {} of {} times ({error})", failed.len(), outage.len())
        } else if is_http_status(error) {
            format!("has returned {error}")
        } else {
            format!("has failed ({error})")
        };
        let summary = format!("`{name}` {problem} since {}", format_seconds(tries[first].sent));
        let downstream = self.table.downstream_of(route.node);
        let stale = downstream.iter().find_map(|node| {
            let stale = self.run.health().requests.stale_addresses.get(node).copied();
            stale.filter(|it| times.faults_end + limit / 2 <= it.used_at)
        });
        let mut sentence = summary.clone();
        if let Some(stale) = stale {
            let [client, owner] = [stale.client, stale.owner].map(|it| short_name(it, roster));
            sentence += &format!("; {client} still connects to the old address of {owner}");
        }
        let mut failure = PropertyFailure::new("outage", sentence + &times.describe_limit(limit));
        // The excerpt shows the fault before the outage, and a later one that dropped connections,
        // since those stay broken after the storm.
        let moved = self.faults.iter().find(|it| {
            it.kind == "address"
                && stale.is_some_and(|stale| roster.find(&it.whom) == Some(stale.owner))
                && (is_partial || it.until >= Some(tries[first.saturating_sub(1)].sent))
        });
        let fault = moved.or_else(|| self.preceding_fault(route, first));
        let is_later =
            |it: &Injection| stale.is_none() && fault.is_some_and(|first| first.at < it.at);
        let later = self.faults_of(route).rfind(|it| is_later(it) && self.is_silent_drop(it));
        failure.witnesses.extend(fault.into_iter().chain(later).map(|it| it.event));
        // Use a change of result as the witness, because the trace has a note at each change.
        let change = (first.max(1)..outage.end).rfind(|it| tries[it - 1].error != tries[*it].error);
        failure
            .witnesses
            .push(tries[if is_partial { first } else { change.unwrap_or(first) }].event);
        let topic = match round {
            Some(round) => {
                Topic::Request(name, round, tries[outage.start].sent..tries[outage.end - 1].ended)
            }
            None if is_partial => Topic::FlawlessRoute(name),
            None => Topic::Route(name),
        };
        let cause = route.name(kind_of(route.node, roster));
        let services = downstream.iter().map(|it| kind_of(*it, roster).to_string()).collect();
        let failure = LateFailure { property: "serves", cause, failure };
        Suspect { services, ..Suspect::new(topic, failure, summary) }
    }

    /// Returns the checks that the routes passed. Only a fault-free control run uses the result.
    pub(super) fn passed(&self, timeline: &Timeline, limit: Span) -> Vec<Topic> {
        let mut topics = Vec::new();
        for route in self.checked_routes() {
            if route.find_lasting_outage(timeline.faults_end, limit).is_none() {
                topics.push(Topic::Route(self.name(route)));
            }
            if route.samples.iter().all(|it| it.failure().is_none()) {
                topics.push(Topic::FlawlessRoute(self.name(route)));
            }
        }
        topics
    }

    /// Returns the name of a route that cannot be judged: it had too few requests after the faults.
    pub(super) fn find_unjudged(&self) -> Option<String> {
        self.checked_routes().find(|it| it.judged.is_none()).map(|it| self.name(it))
    }

    /// Returns true if a request succeeded. A bare connection counts only if no route sends data.
    pub(super) fn has_success(&self) -> bool {
        let has_requests = self.routes.iter().any(|it| !it.is_bare_connection());
        self.routes.iter().any(|it| it.is_bare_connection() != has_requests && has_succeeded(it))
    }

    /// Returns a route that has never succeeded. On an undeclared route, a 4xx counts as a success
    /// if some other route has succeeded.
    fn find_unserved(&self, config: &Config) -> Option<&Route> {
        let roster = &self.run.roster;
        let is_served = |it: &Route| {
            has_succeeded(it)
                || it.has_worked() && it.origin != Origin::Declared && self.has_success()
        };
        let is_unserved = |route: &&Route| {
            let replicas = replicas_of(route.node, config, roster);
            let mut alike = self.routes.iter().filter(|it| it.name("") == route.name(""));
            !alike.any(|it| replicas.contains(&it.node) && is_served(it))
        };
        let unserved = self.routes.iter().filter(is_unserved);
        unserved.min_by_key(|it| (!is_required(it), it.has_worked()))
    }

    pub(super) fn describe_unserved(&self, config: &Config) -> Option<String> {
        let (route, roster) = (self.find_unserved(config)?, &self.run.roster);
        let rejection = route.samples.iter().rfind(|it| it.failure().is_none());
        let result = match rejection.or(route.samples.last()).map(|it| &it.status) {
            Some(Status::Rejected(error) | Status::Failed(error)) => error,
            _ => "no response",
        };
        let hint = if route.has_worked() && route.origin != Origin::Declared {
            let kind = kind_of(route.node, roster);
            format!("; name one that does, as in --request 'GET {kind}:{}/PATH'", route.port)
        } else {
            String::new()
        };
        Some(format!("`{}` never succeeded ({result}){hint}", self.name(route)))
    }

    /// Warns about a route that never succeeded. If the run has other load, a 4xx on an undeclared
    /// route is acceptable.
    pub(super) fn warning(&self, config: &Config, has_other_load: bool) -> Option<ProtocolWarning> {
        let is_fine = |it: &Route| it.has_worked() && it.origin != Origin::Declared;
        if has_other_load && self.routes.iter().all(is_fine) {
            return None;
        }
        let is_vacuous = is_required(self.find_unserved(config)?);
        let code = if is_vacuous { Waiver::NoSuccessfulRequests } else { Waiver::UnservedRoute };
        Some(Moment::START.warning(code.name(), self.describe_unserved(config)?, 1))
    }
}

/// Returns true if a run is vacuous unless this route succeeds. That applies to declared routes,
/// and to those that have returned only server errors.
fn is_required(route: &Route) -> bool {
    let mut errors = route.samples.iter().filter_map(Sample::failure);
    route.origin == Origin::Declared || !route.has_worked() && errors.any(is_http_status)
}

/// Returns true if `error` is a status line, and not the description of a connection failure.
fn is_http_status(error: &str) -> bool {
    error.starts_with(['4', '5'])
}

fn has_succeeded(route: &Route) -> bool {
    route.samples.iter().any(Sample::has_succeeded)
}

pub(super) fn format_seconds(time: Time) -> String {
    let tenths = time.as_nanos() / 100_000_000;
    format!("{}.{} s", tenths / 10, tenths % 10)
}
