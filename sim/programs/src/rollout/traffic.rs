//! Counts the requests of clients from the start of a rollout on, by phase and result.

use super::Rollouts;
use super::steps::{Phase, Step};
use crate::assertions::LateFailure;
use crate::external::Route;
use crate::host::Run;
use crate::requests::{FailureKind, Sample, Source, Table};
use squall::engine::plan::Plan;
use squall::engine::run::{Ending, Outcome};
use squall::engine::scenario::Waiver;
use squall::engine::subject::PlanError;
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};

const NEW_REQUESTS: &str = "answered by the new version, in any phase";

#[derive(Default)]
pub(crate) struct Traffic {
    /// How many requests of each phase got a response other than a server error.
    served: VecMap<&'static str, u64>,
    failures: Vec<Failure>,
    /// The route and the error of each failed request, at any time.
    errors: VecSet<(String, String)>,
    /// How many requests, from clients or from other services, have reached the new version.
    new_requests: Option<u64>,
    has_begun: bool,
    is_unfinished: bool,
}

struct Failure {
    sent: Time,
    phase: Phase,
    kind: String,
    /// The route and the error.
    key: (String, String),
    event: Option<EventId>,
}

impl Traffic {
    pub(crate) fn collect(run: &Run, table: &Table, routes: &[Route]) -> Traffic {
        let rollouts = run.rollouts.borrow();
        let is_unfinished = rollouts
            .steps
            .values()
            .flatten()
            .any(|it| !matches!(it, Step::Wait(_) | Step::Enter(_)));
        let mut traffic =
            Traffic { has_begun: !rollouts.phases.is_empty(), is_unfinished, ..Traffic::default() };
        let mut add = |server: NodeId, route: &str, sample: &Sample, event| {
            let service = rollouts.service_of(server, &run.roster);
            let key =
                sample.failure().map(|it| (format!("`{route}` to {service}"), it.to_string()));
            traffic.errors.extend(key.clone());
            let latest = rollouts.phases.iter().rfind(|it| Some(it.0) <= sample.ended);
            let Some(&(_, phase)) = latest else { return };
            // A client of the service would have been sent to a replica that is in service.
            let serves = |it| {
                rollouts.service_of(it, &run.roster) == service
                    && !rollouts.is_absent(it, sample.sent)
            };
            if sample.is_long_poll || !serves(server) && run.roster.nodes().any(serves) {
                return;
            }
            match key {
                None => *traffic.served.entry(phase.name()).or_default() += 1,
                Some(key) => {
                    let kind = rollouts.classify(run, table, server, sample);
                    traffic.failures.push(Failure { sent: sample.sent, phase, kind, key, event });
                }
            }
        };
        for route in routes.iter().filter(|it| it.has_worked()) {
            for (sample, event) in route.samples.iter().zip(&route.events) {
                add(route.node, &route.line(), sample, Some(*event));
            }
        }
        for ((peers, route), row) in table.rows.iter() {
            let is_load = matches!(peers.source, Source::Client | Source::Driver | Source::Test)
                || run.roster.is_client_program(peers.client);
            if is_load && let Ok(server) = peers.server {
                row.samples.iter().for_each(|it| add(server, route.name(), it, None));
            }
        }
        traffic.new_requests = rollouts.count_new_requests(run, table, routes);
        traffic.failures.sort_by_key(|it| it.sent);
        traffic
    }

    /// Reports the failures that the control does not have, and applies `checks.rollout_failures`.
    pub(crate) fn judge(
        &mut self,
        plan: &Plan,
        outcome: &mut Outcome,
        run_control: &dyn Fn() -> Result<Traffic, PlanError>,
    ) -> Result<(), PlanError> {
        if !self.has_begun {
            return Ok(());
        }
        let usual = if self.failures.is_empty() { VecSet::new() } else { run_control()?.errors };
        let mut counts: VecMap<(&str, &str), u64> =
            self.served.iter().map(|it| ((*it.0, "served"), *it.1)).collect();
        for Failure { phase, kind, key, .. } in &self.failures {
            let kind = if usual.contains(key) { "fails without a rollout too" } else { kind };
            *counts.entry((phase.name(), kind)).or_default() += 1;
        }
        counts.extend(self.new_requests.map(|it| ((Phase::Rollout.name(), NEW_REQUESTS), it)));
        let mut observations = outcome.stats.observations();
        observations.rollout_requests =
            counts.iter().map(|(it, count)| (it.0.to_string(), it.1.to_string(), *count)).collect();
        outcome.stats.set_observations(&observations);
        self.failures.retain(|it| !usual.contains(&it.key));
        if outcome.ending != Ending::Passed {
            return Ok(());
        }
        if let Some(limit) = plan.checks.rollout_failures()
            && self.failures.len() as u64 > limit
        {
            let Failure { sent, phase, kind, key: (route, error), event } = &self.failures[0];
            let (count, phase, sent) =
                (self.failures.len(), phase.name(), sent.as_nanos() as f64 / 1e9);
            let sentence = format!(
                "{route} failed at {sent:.1} s ({phase}: {kind}) with `{error}`, which it never \
                 does without the rollout; failed requests: {count}, where \
                 `checks.rollout_failures` allows {limit}"
            );
            let failure = PropertyFailure::new("rollout-failures", sentence).with_witnesses(*event);
            LateFailure { property: "serves", cause: kind.clone(), failure }.apply(outcome);
        } else if self.is_unfinished {
            let reason =
                "the calm began before the rollout had finished; raise `scenario.duration`";
            outcome.ending = Ending::Undecided(reason.to_string());
        } else if self.new_requests == Some(0) {
            let sentence = "the new version has answered no request".to_string();
            outcome
                .oversights
                .push(crate::assertions::warning(Waiver::UnreachedServices.name(), sentence));
        } else if self.served.is_empty() && plan.checks.rollout_failures().is_some() {
            let sentence =
                "`checks.rollout_failures` saw no request succeed; add `--request` or `--api`";
            outcome.oversights.push(crate::assertions::warning(
                Waiver::NoSuccessfulRequests.name(),
                sentence.to_string(),
            ));
        }
        Ok(())
    }
}

impl Rollouts {
    /// Returns `None` if no server has been replaced.
    fn count_new_requests(&self, run: &Run, table: &Table, routes: &[Route]) -> Option<u64> {
        let rows =
            table.rows.iter().filter_map(|(key, row)| Some((key.0.server.ok()?, &row.samples)));
        let counts =
            rows.chain(routes.iter().map(|it| (it.node, &it.samples))).map(|(node, samples)| {
                let answered =
                    samples.iter().filter(|it| it.ended.is_some() && it.failure().is_none());
                answered.filter(|it| self.version(node, it.sent) == "new").count() as u64
            });
        run.roster.nodes().any(|it| self.replaces_server(run, it)).then(|| counts.sum())
    }

    /// Names the kind of a failure. If a proxy has responded, and a request to a replaced service
    /// has failed meanwhile, that one decides.
    fn classify(&self, run: &Run, table: &Table, server: NodeId, sample: &Sample) -> String {
        let service = |node| self.service_of(node, &run.roster);
        let is_replaced = |node| self.versions.iter().any(|it| service(it.0) == service(node));
        let is_nested = |it: &&Sample| {
            it.failure().is_some() && sample.sent <= it.sent && it.ended <= sample.ended
        };
        let rows = table
            .rows
            .iter()
            .filter(|((peers, _), _)| peers.source == Source::Program && !is_replaced(server));
        let nested = rows.filter_map(|((peers, _), row)| {
            peers.server.ok().filter(|it| is_replaced(*it)).zip(row.samples.iter().rfind(is_nested))
        });
        let (node, cause) = nested.max_by_key(|it| it.1.ended).unwrap_or((server, sample));
        match FailureKind::of(cause.failure().unwrap_or_default()) {
            FailureKind::Refused => "refused".to_string(),
            FailureKind::Cut => "cut in flight".to_string(),
            FailureKind::Timeout => "timed out".to_string(),
            FailureKind::Response if is_replaced(node) => {
                format!("5xx from the {} version", self.version(node, cause.sent))
            }
            FailureKind::Response => format!("5xx from {}", service(node)),
        }
    }
}
