//! Failures that count only if they do not occur in the control: the same run without faults.

use super::availability::{Availability, format_seconds};
use super::{Links, Moment, Timeline};
use crate::assertions::LateFailure;
use crate::base::recovery_limit;
use crate::config::{Config, kind_of};
use crate::host::Run;
use crate::requests::{Comparison, Round, Table, Try};
use crate::workloads::DeclaredWorkload;
use crate::workloads::declared::Loss;
use squall::engine::plan::Plan;
use squall::engine::run::Outcome;
use squall::engine::scenario::Waiver;
use squall::engine::sim::StuckLink;
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};
use std::ops::Range;

/// A check whose result is compared between a run and its control.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Topic {
    /// A route of the external client succeeds. The round took place in this period.
    Request(String, Round, Range<Time>),
    /// A declared operation succeeds. The round began at this time.
    Operation(String, Round, Time),
    /// No two writes of a declared operation get the same id.
    UniqueIds(String),
    /// The writes of a declared operation can be read back, with this field unless it is empty.
    Durable(String, String),
    /// In a plan from before release 0.1.5, a route has no lasting outage.
    Route(String),
    /// In such a plan, no request of a route fails.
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
    /// The services on which a failed request depends. Their stuck links may explain the failure.
    pub(super) services: Vec<String>,
    /// Whether a warning is due if the control fails too.
    pub(super) warns: bool,
}

/// Which `Topic`s failed and which passed, in a run without any other violation.
#[derive(Default)]
pub(crate) struct Findings {
    pub(crate) suspects: Vec<Suspect>,
    pub(crate) passed: Vec<Topic>,
    pub(crate) has_faults: bool,
    /// By name, all requests of each route, and the last round of each declared operation.
    tries: VecMap<String, Vec<Try>>,
    /// The declared operations that got a server error or no response at any time.
    unreliable: Vec<String>,
    /// See [`DeclaredWorkload::list_rejections`].
    rejections: VecMap<String, (VecSet<u16>, Option<u16>)>,
    pub(crate) links: Links,
    /// The clients and servers whose links the rounds of new work have shown to work.
    pub(crate) working_links: Vec<[String; 2]>,
    pub(crate) rollout: crate::rollout::Traffic,
    pub(crate) trial: Option<squall_experiments::Trial>,
    pub(crate) read_back_end: Time,
    pub(crate) memory_excess: Option<crate::base::memory::MemoryExcess>,
    pub(crate) annex: super::PendingAnnex,
    /// The JSON pointers that matched no successful response, each with its error message.
    pub(crate) unmatched_pointers: Vec<(String, String)>,
}

impl Findings {
    /// Returns a run's findings, and the name of a route or test without a verdict, if any.
    pub(super) fn collect(
        run: &Run,
        (plan, config): (&Plan, &Config),
        table: &Table,
        routes: &Availability<'_>,
        timeline: &Timeline,
    ) -> (Findings, Option<String>) {
        let mut findings =
            Findings { has_faults: timeline.first_fault.is_some(), ..Findings::default() };
        findings.add_jobs(run, timeline);
        let declared =
            if run.rules.compares_recovery { run.cluster().declared.clone() } else { None };
        declared.iter().for_each(|it| findings.add_results(it));
        let Some(limit) = recovery_limit(plan) else { return (findings, None) };
        let mut unjudged = routes.find_unjudged().map(|name| format!("`{name}`"));
        if run.cluster().has_lost_quorum() {
            let route = routes.routes.first().map(|it| format!("`{}`", routes.name(it)));
            let test = run.cluster().suites().next().map(|(it, _)| it.title.clone());
            return (findings, route.or(test));
        }
        findings.suspects.extend(routes.suspects(config, timeline, limit));
        findings.passed.extend(routes.passed(timeline, limit));
        if run.rules.compares_recovery {
            let tries =
                routes.routes.iter().map(|it| (routes.name(it), it.tries_since(Time::ZERO)));
            findings.tries.extend(tries);
            findings.links =
                Links::new(run, table, final_window(run, plan, timeline), timeline.end);
        }
        declared
            .iter()
            .for_each(|it| findings.add_rounds(it, config, &timeline.describe_limit(limit)));
        declared.iter().for_each(|it| findings.add_losses(it, run));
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
                let summary = format!("when it is repeated, {title} {problem}");
                let failure =
                    LateFailure { property: "drivers", cause: command.title.clone(), failure };
                findings.suspects.push(Suspect::new(Topic::Test(title), failure, summary));
            }
        }
        (findings, unjudged)
    }

    /// Returns the findings of an experiment, or of a run that has ended with an error.
    pub(crate) fn without_verdict(run: &Run) -> Findings {
        Findings { annex: super::PendingAnnex::new(run), ..Findings::default() }
    }

    /// Returns what this control run says about a suspect of the run with faults.
    pub(crate) fn judge(&self, topic: &Topic) -> Comparison {
        let tries = |name| self.tries.get(name).map_or(&[][..], Vec::as_slice);
        match topic {
            Topic::Request(name, round, period) => {
                let index = |time| tries(name).partition_point(|it| it.ended < time);
                let control = Round::of_all(&tries(name)[index(period.start)..index(period.end)]);
                let mut since_success = tries(name).iter().skip_while(|it| it.error.is_some());
                round.compare(control, since_success.all(|it| it.error.is_none()))
            }
            Topic::Operation(name, round, _) => {
                round.compare(Round::of_all(tries(name)), !self.unreliable.contains(name))
            }
            _ if self.passed.contains(topic) => Comparison::Confirmed,
            _ => Comparison::AlsoWithoutFaults,
        }
    }

    /// Returns true if a suspect of `run` is a derived operation whose 4xx also occurs in this
    /// control. Nobody has listed its statuses, and the two runs end with different data.
    pub(crate) fn has_rejection_of(&self, topic: &Topic, run: &Findings) -> bool {
        let Topic::Operation(name, ..) = topic else { return false };
        let status = run.rejections.get(name).and_then(|it| it.1);
        status.zip(self.rejections.get(name)).is_some_and(|(status, own)| own.0.contains(&status))
    }

    /// Returns the routes and operations with a successful try that was sent from `start` on.
    pub(super) fn list_recovered(&self, start: Time) -> impl Iterator<Item = &str> {
        let has_success = move |tries: &[Try]| {
            tries.iter().any(|attempt| start <= attempt.sent && attempt.error.is_none())
        };
        self.tries.iter().filter(move |(_, tries)| has_success(tries)).map(|(name, _)| &**name)
    }

    /// Adds what the results of the declared operations show.
    fn add_results(&mut self, declared: &DeclaredWorkload) {
        self.unmatched_pointers = declared.unmatched_pointers();
        for (name, reuse) in declared.check_ids() {
            let topic = Topic::UniqueIds(name.clone());
            let Some(mut failure) = reuse else {
                self.passed.push(topic);
                continue;
            };
            failure.sentence += &format!(" {}", describe_waiver(&name));
            let failure = LateFailure { property: "workload", cause: String::new(), failure };
            self.suspects
                .push(Suspect { warns: false, ..Suspect::new(topic, failure, String::new()) });
        }
    }

    /// Adds what the awaited read-backs show. An outage explains a failed read, so it comes first.
    fn add_losses(&mut self, declared: &DeclaredWorkload, run: &Run) {
        let state = declared.read_backs.borrow();
        self.read_back_end = state.time;
        for (name, field) in state.checked.keys() {
            if !state
                .losses
                .iter()
                .any(|it| it.operation == *name && (it.field.is_empty() || it.field == *field))
            {
                self.passed.push(Topic::Durable(name.clone(), field.clone()));
            }
        }
        if let Some((outage, loss)) = self.suspects.first_mut().zip(state.losses.first())
            && matches!(outage.topic, Topic::Operation(..))
        {
            outage.failure.failure.sentence += &format!("; data may be lost too: {}", loss.message);
        }
        let lossy = run.roster.nodes().find(|node| run.machine(*node).crash_losses.lossy > 0);
        let power_loss = lossy.map_or(String::new(), |node| {
            format!(" A power loss of {} has undone unsynced writes.", run.roster.name(node))
        });
        for Loss { operation, field, reason, message, witnesses, .. } in state.losses.clone() {
            // An expected value without a placeholder is one that the server sets.
            let expected = declared.declarations[&operation].expect.get(&field);
            let advice = if expected.is_some_and(|value| !value.contains('{')) {
                "The work on this write is stuck, or has failed.".to_string()
            } else {
                describe_waiver(&operation)
            };
            let sentence = format!(
                "{message}; without faults, all such writes are read back.{power_loss} {advice}"
            );
            let failure = PropertyFailure::new(reason, sentence).with_witnesses(witnesses);
            let failure = LateFailure { property: "workload", cause: operation.clone(), failure };
            self.suspects.push(Suspect::new(Topic::Durable(operation, field), failure, message));
        }
    }

    /// Adds the last rounds of the declared operations. `suffix` ends the message of an outage.
    fn add_rounds(&mut self, declared: &DeclaredWorkload, config: &Config, suffix: &str) {
        for (name, tries) in declared.take_rounds() {
            if let Some(round) = Round::first_of(&tries).filter(|it| it.is_suspicious())
                && let Some((event, error)) =
                    tries.iter().rev().find_map(|it| Some((it.event, it.error.as_ref()?)))
            {
                let (failed, all, start) =
                    (round.failures(), round.tries(), format_seconds(tries[0].sent));
                let summary =
                    format!("`{name}` has failed {failed} of {all} times ({error}) since {start}");
                let failure = PropertyFailure::new("not-recovered", format!("{summary}{suffix}"))
                    .with_witnesses([event]);
                let failure = LateFailure { property: "serves", cause: String::new(), failure };
                let topic = Topic::Operation(name.clone(), round, tries[0].sent);
                self.suspects.push(Suspect {
                    services: config.programs.keys().cloned().collect(),
                    // `failing-operations` reports an operation that never succeeds.
                    warns: declared.has_success(&name) && !declared.has_used_up_data(&name),
                    ..Suspect::new(topic, failure, summary)
                });
            }
            if declared.has_server_failure(&name) {
                self.unreliable.push(name.clone());
            }
            self.rejections.insert(name.clone(), declared.list_rejections(&name));
            self.tries.insert(name, tries);
        }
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
            self.suspects.push(Suspect {
                warns: false,
                ..Suspect::new(Topic::Service(*node), failure, summary)
            });
        }
    }
}

fn describe_waiver(operation: &str) -> String {
    format!(
        "If this data is meant to be volatile, set `config.operations.{operation}.read_back = \
         \"\"`."
    )
}

/// Returns how long the run has been calm at its end, with all nodes up.
fn final_window(run: &Run, plan: &Plan, timeline: &Timeline) -> Span {
    let is_impaired = |node| {
        run.machine(node).unfinished.has_fault()
            || run.cluster().is_lost(node)
                && !run.roster.is_spare(node)
                && !run.rollouts.borrow().is_standby(node)
    };
    if plan.scenario.calm == Span::ZERO || run.roster.nodes().any(is_impaired) {
        return Span::ZERO;
    }
    timeline.end.since(timeline.faults_end.max(run.calm_start).min(timeline.end))
}

impl Suspect {
    pub(super) fn new(topic: Topic, failure: LateFailure, summary: String) -> Suspect {
        Suspect { topic, failure, summary, services: Vec::new(), warns: true }
    }

    /// Makes this failure the run's violation, and removes the warnings that it explains.
    pub(crate) fn confirm(mut self, stuck: &[StuckLink], outcome: &mut Outcome) {
        let symptoms = [Waiver::IdleNodes, Waiver::RecoveryUnchecked, Waiver::UnreachedServices]
            .map(Waiver::name);
        outcome.oversights.retain(|it| !symptoms.contains(&it.reason.as_str()));
        let link_of = |service: &String| stuck.iter().find(|it| it.client == *service);
        if let Some(link) = self.services.iter().find_map(link_of) {
            // The message of an outage begins with its summary.
            self.failure
                .failure
                .sentence
                .insert_str(self.summary.len(), &format!("; {}", link.sentence));
        }
        self.failure.apply(outcome);
    }

    /// Warns about a loss that asynchronous replication allows.
    pub(crate) fn excuse_loss(self, outcome: &mut Outcome) {
        let code = Waiver::UnreplicatedWrite.name();
        outcome.oversights.push(Moment::START.warning(code, self.summary, 1));
    }

    /// Warns about a failure that has ended within `wait`.
    pub(crate) fn excuse_delay(self, wait: Span, outcome: &mut Outcome) {
        let sentence = format!("{}; that ends within another {wait}", self.summary);
        outcome.oversights.push(Moment::START.warning(Waiver::SlowRecovery.name(), sentence, 1));
    }

    /// Warns about a failure that also occurs without faults.
    pub(crate) fn dismiss(self, outcome: &mut Outcome) {
        let (code, suffix) = match self.topic {
            _ if !self.warns => return,
            Topic::Request(..) | Topic::Operation(..) => {
                (Waiver::StopsSucceeding, ", also without faults")
            }
            Topic::Durable(..) => {
                (Waiver::VolatileWrites, "; the run without faults does no better")
            }
            _ => (Waiver::FailsWithoutFaults, "; the run fails without faults too"),
        };
        outcome.oversights.push(Moment::START.warning(code.name(), self.summary + suffix, 1));
    }
}
