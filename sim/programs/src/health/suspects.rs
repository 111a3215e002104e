//! Failures that count only if they do not occur in the control: the same run without faults.

use super::availability::{Availability, format_seconds};
use super::{LateFailure, Moment, Timeline};
use crate::config::{Config, kind_of};
use crate::external::recovery_limit;
use crate::host::Run;
use squall::engine::plan::Plan;
use squall::engine::run::Outcome;
use squall::engine::scenario::Waiver;
use squall::prelude::*;

/// A check whose result is compared between a run and its control.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Topic {
    /// A route of the external client has no lasting outage.
    Route(String),
    /// No request of a route fails.
    FlawlessRoute(String),
    /// An ordinary test passes every time.
    Test(String),
    /// A program keeps running. An exit with 0 is suspect, but may only mean that a job is done.
    Service(NodeId),
}

pub(crate) struct Suspect {
    pub(crate) topic: Topic,
    pub(super) failure: LateFailure,
    /// A description of the failure that does not mention faults.
    pub(super) summary: String,
}

/// Which `Topic`s failed and which passed, in a run without any other violation.
#[derive(Default)]
pub(crate) struct Findings {
    pub(crate) suspects: Vec<Suspect>,
    pub(crate) passed: Vec<Topic>,
    pub(crate) has_faults: bool,
}

impl Findings {
    /// Returns a run's findings, and the name of a route or test without a verdict, if any.
    pub(super) fn collect(
        run: &Run,
        (plan, config): (&Plan, &Config),
        routes: &Availability<'_>,
        timeline: &Timeline,
    ) -> (Findings, Option<String>) {
        let mut findings =
            Findings { has_faults: timeline.first_fault.is_some(), ..Findings::default() };
        findings.add_jobs(run, timeline);
        let Some(limit) = recovery_limit(plan) else { return (findings, None) };
        let mut unjudged = routes.find_unjudged().map(|name| format!("`{name}`"));
        if run.cluster().has_lost_quorum() {
            let route = routes.routes.first().map(|it| format!("`{}`", routes.name(it)));
            let test = run.cluster().suites().next().map(|(it, _)| it.title.clone());
            return (findings, route.or(test));
        }
        findings.suspects.extend(routes.suspects(config, timeline, limit));
        findings.passed.extend(routes.passed(timeline, limit));
        let cluster = run.cluster();
        for (command, suite) in cluster.suites() {
            let title = format!("{} on {}", command.title, run.roster.name(command.node));
            if !suite.has_ever_failed {
                findings.passed.push(Topic::Test(title.clone()));
            }
            if !cluster.has_verdict(suite) {
                unjudged = Some(title);
            } else if let Some((event, problem)) = &suite.failure {
                let end = format_seconds(timeline.faults_end);
                let mut failure = PropertyFailure::new(
                    "not-recovered",
                    format!(
                        "{title} passed before the faults, but not in the {limit} after they \
                         ended at {end}: it {problem}"
                    ),
                );
                failure.witnesses.push(*event);
                findings.suspects.push(Suspect {
                    summary: format!("when it is repeated, {title} {problem}"),
                    topic: Topic::Test(title),
                    failure: LateFailure {
                        property: "drivers",
                        cause: command.title.clone(),
                        failure,
                    },
                });
            }
        }
        (findings, unjudged)
    }

    /// Adds a suspect for each program that exited with 0 after the first fault. Such a program may
    /// have finished its work, or may have given up.
    fn add_jobs(&mut self, run: &Run, timeline: &Timeline) {
        let exits = &run.health().exits;
        let running = run.roster.nodes().filter(|node| !exits.completed.contains(node));
        self.passed.extend(running.map(Topic::Service));
        for (node, Moment { event, at }, output) in &exits.late_jobs {
            if timeline.first_fault.is_none_or(|first| *at < first) {
                continue;
            }
            let (name, at) = (run.roster.name(*node), format_seconds(*at));
            let summary = format!("{name} ended with status 0 at {at}");
            let mut failure = PropertyFailure::new(
                "ended",
                format!("{summary}, but keeps running in the same run without faults; {output}"),
            );
            failure.witnesses.push(*event);
            let cause = format!("{} ended with status 0", kind_of(*node, &run.roster));
            let failure = LateFailure { property: "runs", cause, failure };
            self.suspects.push(Suspect { topic: Topic::Service(*node), failure, summary });
        }
    }
}

impl Suspect {
    /// Makes this failure the run's violation, and removes the warnings that it explains.
    pub(crate) fn confirm(self, outcome: &mut Outcome) {
        let symptoms = [Waiver::IdleNodes, Waiver::RecoveryUnchecked].map(Waiver::name);
        outcome.oversights.retain(|it| !symptoms.contains(&it.reason.as_str()));
        self.failure.apply(outcome);
    }

    /// Warns about a failure that also occurs without faults, unless it is just a job's exit.
    pub(crate) fn dismiss(self, outcome: &mut Outcome) {
        if !matches!(self.topic, Topic::Service(_)) {
            let sentence = format!("{}; the run fails without faults too", self.summary);
            let code = Waiver::FailsWithoutFaults.name();
            outcome.oversights.push(Moment::START.warning(code, sentence, 1));
        }
    }
}
