//! Warns about programs that are running but are not healthy: they exit without a fault, lose a
//! thread, serve nothing, cannot be reached, or are stuck in a loop.
//!
//! The modules here collect evidence during a run, which they never influence. Most of it is judged
//! at the end, when the times of all faults are known.

mod cadence;
mod consumers;
mod exchange;
mod exits;
mod listeners;
mod network;
mod outage;
mod panics;
mod polls;
mod probes;
mod redirected;
mod repeats;
mod repetition;
mod response;
mod routes;
mod service;
mod suspects;
mod timeline;
mod tracebacks;
mod traffic;
mod unanswered;
mod workers;

pub(crate) use exits::UnexpectedExit;
pub(crate) use listeners::ReadyProgram;
pub(crate) use panics::Origin;
pub(crate) use service::{Endpoint, Reply};

use crate::config::{Config, kind_of};
use crate::host::{CommandPurpose, Run};
use crate::log_patterns::{self, ANY_PANIC};
use crate::process::StdoutUse;
use repeats::Load;
use routes::FindingKind;
use squall::engine::handler_tracker::HandlerTracker;
use squall::engine::plan::Plan;
use squall::engine::run::{Ending, Outcome};
use squall::engine::scenario::protocol_info::ASSERTIONS;
use squall::engine::scenario::{Roster, Waiver};
use squall::engine::sim::{ErrorCounts, Progress, ProtocolWarning};
use squall::prelude::*;
use squall_tracer::ipc::{Request, Response};
use timeline::{Moment, Timeline};

/// How many warnings with the same reason a run reports.
const MAX_WARNINGS: usize = 3;
/// The properties that an unreachable server can violate.
const AVAILABILITY: [&str; 6] =
    ["progress", "serves", "final-reads", "runs", "drivers", "final-checks"];

/// The evidence of a run.
#[derive(Default)]
pub(crate) struct Health {
    pub(crate) exits: exits::Exits,
    pub(crate) suspects: suspects::Suspects,
    pub(crate) redirected: redirected::Redirected,
    pub(crate) panics: panics::Panics,
    pub(crate) network: network::Network,
    pub(crate) repeats: repeats::Repeats,
    pub(crate) listeners: listeners::Listeners,
    pub(crate) client_errors: ErrorCounts,
    /// How each node answered the scenario's clients.
    pub(crate) clients: service::Service,
    /// How each node answered the requests of other nodes, such as a proxy.
    pub(crate) traffic: traffic::Traffic,
}

impl Health {
    pub(crate) fn new(config: &Config, roster: &Roster) -> Health {
        let mut health = Health::default();
        for node in roster.nodes() {
            health.traffic.unanswered.kinds.insert(node, roster.kind_of(node));
            if let Some(program) = config.programs.get(kind_of(node, roster))
                && let Some(targets) = &program.long_polls
            {
                health.traffic.unanswered.routes.long_polls.insert(node, targets.clone());
            }
        }
        health
    }

    pub(crate) fn record_ready(&mut self, node: NodeId) {
        self.repeats.record_ready(node);
        self.traffic.unanswered.routes.ready_at.entry(node).or_insert(Moment::now().at);
    }

    /// Records that the program of `node` restarts.
    pub(crate) fn record_start(&mut self, node: NodeId) {
        self.clients.record_start(node);
        self.traffic.service.record_start(node);
        self.traffic.unanswered.record_start(node);
        self.traffic.consumers.record_start(node);
        self.suspects.record_stop(node);
        self.exits.workers.record_restart(node);
    }

    /// Observes a tracer request for `node`, and takes the redirected output from its response.
    pub(crate) fn observe(&mut self, node: NodeId, request: &Request, response: &mut Response) {
        self.network.observe(node, request, response);
        self.listeners.observe(node, request, response);
        self.traffic.observe(node, response);
        self.redirected.extract(node, &mut response.output);
    }
}

/// Returns the instruction that silences the warnings of `rule`.
pub(crate) fn allow_hint(rule: Waiver) -> String {
    format!("add \"{}\" to `checks.allow`", rule.name())
}

/// Records a violation of `logs` if the program of `node` has survived a panic that its `fail_on`
/// forbids.
pub(crate) fn check_panics(run: &Run, node: NodeId) {
    run.health().panics.report_fatal(Some(node), &run.roster, &run.log_patterns);
}

/// Like [`check_panics`], for the panics that were too recent to judge when the run ended.
pub(crate) fn check_remaining_panics(run: &Run) {
    run.health().panics.report_fatal(None, &run.roster, &run.log_patterns);
}

/// Probes the servers of a finished run, and adds the run's warnings to its outcome.
pub(crate) fn update_outcome(
    run: &Run,
    plan: &Plan,
    config: &Config,
    stdout: StdoutUse,
    tracker: Option<&dyn HandlerTracker>,
    outcome: &mut Outcome,
) {
    let is_incomplete = run.cluster().is_incomplete();
    let mut timeline = Timeline::new(plan, outcome, is_incomplete);
    if config.programs.values().any(|program| program.limits.stall_even.is_some()) {
        timeline.add_storm(run.calm_start);
    }
    let probed = listeners::check(run, (plan, config), &timeline, tracker, outcome);
    let (health, roster) = (run.health(), &run.roster);
    outcome.stats.set_client_errors(&health.client_errors);
    let is_unchecked = outcome.ending == Ending::Passed && !has_checks(run, config, outcome);
    let load = Load {
        has_clients: plan.cluster.clients > 0,
        has_drivers: run.cluster().has_commands(CommandPurpose::Driver),
    };
    let is_enabled = |rule| !plan.checks.allow.contains(&rule);
    let mut warnings = Vec::new();
    warnings.extend(diagnose_loopback(&health, roster, outcome));
    if is_enabled(Waiver::NoPackets)
        && is_unchecked
        && !load.has_drivers
        && is_silent(run, config, &health)
    {
        let sentence = "no node sent a packet, and no client, command or assertion checked them";
        warnings.push(Moment::START.warning(Waiver::NoPackets.name(), sentence.to_string(), 1));
    }
    let violation = outcome.violation();
    let is_panic =
        violation.is_some_and(|it| it.property == log_patterns::PROPERTY && it.reason == "panic");
    if is_enabled(Waiver::ThreadPanic) && !is_panic {
        warnings.extend(health.panics.warnings(roster));
    }
    if is_enabled(Waiver::UnexpectedExit) && violation.is_none_or(|it| it.reason != "crash-loop") {
        warnings.extend(health.exits.warnings(roster, &timeline, &health.suspects));
        warnings.extend(health.suspects.loop_note(roster, &timeline));
    }
    if is_enabled(Waiver::IdleNodes) {
        let idle = idle_warnings(run, &health, &timeline, &probed, outcome, is_unchecked);
        if is_unchecked && idle.iter().all(ProtocolWarning::is_note) {
            let unread = health.traffic.unread_warning(roster, load.has_drivers);
            warnings.extend(unread.or_else(|| health.traffic.unmatched_note(roster)));
        }
        warnings.extend(idle);
    }
    if is_enabled(Waiver::LongPolls) {
        warnings.extend(health.traffic.unanswered.routes.poll_note(roster, &timeline));
    }
    // Nodes rightly keep trying to reach a missing peer, and Maelstrom nodes log every message.
    if is_enabled(Waiver::RepeatedLines) && !is_incomplete && stdout == StdoutUse::Log {
        let is_restarting = |node| health.exits.count(node) > 1;
        let stuck = health.repeats.warnings(roster, &timeline, load, &is_restarting);
        if stuck.is_empty() {
            warnings.extend(health.repeats.periodic_note(roster, &timeline, is_unchecked));
        }
        warnings.extend(stuck);
    }
    warnings.retain(|it| outcome.ending == Ending::Passed || !it.is_note());
    outcome.oversights.extend(warnings);
}

/// Warns about a server that listens only on loopback, also in a violation that this explains.
fn diagnose_loopback(
    health: &Health,
    roster: &Roster,
    outcome: &mut Outcome,
) -> Option<ProtocolWarning> {
    let problem = health.network.describe_loopback(roster)?;
    if let Ending::Violated(violation) = &mut outcome.ending
        && AVAILABILITY.contains(&violation.property.as_str())
    {
        violation.sentence = format!("{problem}; {}", violation.sentence);
    }
    let sentence = format!("{problem}; bind to 0.0.0.0 or to `{{ip}}`");
    Some(Moment::START.warning("loopback-only", sentence, 1))
}

/// Returns one warning for each of the first nodes that failed their requests or their probe,
/// and reports the routes of the other nodes whose last requests were not served.
fn idle_warnings(
    run: &Run,
    health: &Health,
    timeline: &Timeline,
    probed: &[(NodeId, ProtocolWarning)],
    outcome: &Outcome,
    is_unchecked: bool,
) -> Vec<ProtocolWarning> {
    let (roster, services) = (&run.roster, [&health.clients, &health.traffic.service]);
    // A violation says more than the failed requests before it.
    let has_passed = outcome.ending == Ending::Passed;
    let describe = |node: NodeId| {
        let idle = services.iter().find_map(|it| it.idle_warning(node, roster, timeline));
        let outage = || {
            services.iter().find_map(|it| it.outage_warning(node, roster, timeline, is_unchecked))
        };
        let probe = || probed.iter().find(|(other, _)| *other == node).map(|(_, it)| it.clone());
        let partial =
            || health.traffic.partial_outage_warning(node, roster, timeline, is_unchecked);
        let hang = || health.traffic.unanswered.warning(node, roster);
        if has_passed {
            idle.or_else(outage).or_else(probe).or_else(partial).or_else(hang)
        } else {
            idle.or_else(probe)
        }
    };
    let mut findings = health.traffic.unanswered.findings(timeline, is_unchecked);
    let mut warnings = Vec::new();
    for node in roster.nodes() {
        if let Some(warning) = describe(node) {
            warnings.push(warning);
            findings.retain(|it| it.endpoint.node != node);
        }
    }
    warnings.truncate(MAX_WARNINGS);
    if has_passed {
        let report =
            |kind: FindingKind| kind.report(&findings, roster, &health.traffic.unanswered.routes);
        warnings.extend(report(FindingKind::Hanging).or_else(|| report(FindingKind::Open)));
        warnings.extend(report(FindingKind::Failed));
        warnings.extend(health.traffic.consumers.reports(roster));
    }
    warnings
}

/// Returns true if a run has checked more than that no program exits or panics. A driver does not
/// count: a load generator succeeds whatever the responses were.
fn has_checks(run: &Run, config: &Config, outcome: &Outcome) -> bool {
    let mut patterns = config.programs.values().flat_map(|program| &program.fail_on);
    let has_assertions = outcome.standings.iter().any(|status| {
        status.name == ASSERTIONS.name && !matches!(status.progress, Progress::Held(0))
    });
    run.roster.client_count() > 0
        || run.cluster().has_commands(CommandPurpose::FinalCheck)
        || has_assertions
        || patterns.any(|pattern| pattern != ANY_PANIC)
}

/// Returns true if several programs ran without any packet.
fn is_silent(run: &Run, config: &Config, health: &Health) -> bool {
    let has_program = |node: &NodeId| {
        let program = config.programs.get(kind_of(*node, &run.roster));
        !run.roster.is_spare(*node) && program.is_some_and(|it| !it.command.is_empty())
    };
    run.roster.nodes().filter(has_program).count() > 1 && !health.network.has_packets
}
