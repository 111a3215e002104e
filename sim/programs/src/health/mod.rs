//! Judges the programs of a finished run, by four rules:
//!
//! 1. Facts fail: [`crate::process`] supervises the programs, and [`listeners`] probes their ports.
//! 2. Declarations fail: [`crate::requests::Round`], [`recovery`] and [`panics`].
//! 3. Everything else is data: [`crate::requests`], [`links`], [`exits`] and [`repeats`].
//! 4. A run that tested nothing says so: [`vacuity`], [`reach`] and [`exec_faults`].

mod annex;
mod availability;
mod exec_faults;
mod exits;
mod links;
mod listeners;
mod network;
mod outages;
mod panics;
mod probes;
mod reach;
mod read_backs;
mod recovery;
mod redirected;
mod repeats;
mod suspects;
mod timeline;
mod tracebacks;
mod vacuity;

pub(crate) use annex::PendingAnnex;
pub(crate) use exec_faults::mark_missed_faults;
pub(crate) use exits::UnexpectedExit;
pub(crate) use links::Links;
pub(crate) use panics::Origin;
pub(crate) use recovery::{Demand, ResponseLimits};
pub(crate) use suspects::{Findings, Suspect, Topic};

use crate::assertions::{LateFailure, log_patterns};
use crate::config::{Config, kind_of};
use crate::host::{CommandPurpose, Epilogue, Run};
use crate::process::Survivor;
use crate::requests::{Requests, Table};
use availability::Availability;
use listeners::PortCheck;
use squall::engine::handler_tracker::HandlerTracker;
use squall::engine::plan::Plan;
use squall::engine::run::{Ending, Outcome};
use squall::engine::scenario::tables::TimeLimit;
use squall::engine::scenario::{Roster, Waiver};
use squall::engine::sim::{ErrorCounts, Observations, ProtocolWarning};
use squall::prelude::*;
use squall::sorted::VecSet;
use squall_tracer::ipc::{Input, Request, Response};
use timeline::{Moment, Timeline};

/// The maximum number of warnings with the same reason in one run.
const MAX_WARNINGS: usize = 3;
/// The properties that an unreachable server can violate.
const AVAILABILITY: [&str; 6] =
    ["progress", "serves", "final-reads", "runs", "drivers", "final-checks"];

const SYMPTOMS_OF_VACUITY: [Waiver; 6] = [
    Waiver::UnreachedServices,
    Waiver::NoSuccessfulRequests,
    Waiver::DriverInterrupted,
    Waiver::RecoveryUnchecked,
    Waiver::IdleNodes,
    Waiver::UnservedRoute,
];

/// The observations about a run's programs, collected during the run.
#[derive(Default)]
pub(crate) struct Health {
    pub(crate) exits: exits::Exits,
    pub(crate) redirected: redirected::Redirected,
    pub(crate) panics: panics::Panics,
    pub(crate) network: network::Network,
    pub(crate) repeats: repeats::Repeats,
    pub(crate) templates: repeats::Templates,
    pub(crate) listeners: listeners::Listeners,
    pub(crate) client_errors: ErrorCounts,
    pub(crate) requests: Requests,
    /// The node kinds that were observed to do nothing but generate load.
    pub(crate) load_generators: Vec<String>,
    /// Describes each container that was killed at the end of its grace period.
    pub(crate) forced_stops: VecSet<String>,
    /// The time of the latest tracer request.
    now: Time,
}

impl Health {
    pub(crate) fn new(config: &Config, roster: &Roster) -> Health {
        let mut health = Health::default();
        for node in roster.nodes() {
            let Some(program) = config.programs.get(kind_of(node, roster)) else { continue };
            let patterns = [program.long_polls.clone().unwrap_or_default(), program.routes.clone()];
            health.requests.table.patterns.insert(node, patterns);
            if let Some(service) = &program.sidecar_of {
                let nodes = crate::config::initial_nodes_of(service, roster).chain([node]);
                health.network.shares_loopback.extend(nodes);
            } else if program.host_network {
                health.network.shares_loopback.insert(node);
            }
        }
        health
    }

    /// Lists the panics and the crashes that the nodes have survived, in the order of their times.
    pub(crate) fn list_panics(&self, roster: &Roster) -> Vec<squall_experiments::Panic> {
        let mut all =
            Vec::from_iter(self.panics.list(roster).chain(self.exits.list_crashes(roster)));
        all.sort_by_key(|(time, _)| *time);
        all.into_iter().map(|(_, panic)| panic).collect()
    }

    fn warn_of_forced_stops(&self) -> impl Iterator<Item = ProtocolWarning> {
        let sentences = self.forced_stops.iter().take(MAX_WARNINGS).cloned();
        sentences.map(|it| Moment::START.warning(Waiver::StopTimeout.name(), it, 1))
    }

    /// Observes a tracer request for `node`, and takes the redirected output from its response.
    pub(crate) fn observe(
        &mut self,
        run: &Run,
        node: NodeId,
        request: &Request,
        response: &mut Response,
    ) {
        self.now = self.now.max(Moment::now().at);
        self.network.observe(run, node, request, response);
        self.listeners.observe(node, request, response);
        if request.inputs.iter().any(|input| matches!(input, Input::Boot(_))) {
            self.requests.reset(run, node, self.now);
        }
        for (socket, event) in response.taps.drain(..) {
            self.requests.observe(run, (node, socket), &event, self.now);
        }
        self.redirected.extract(node, &mut response.output);
    }
}

/// Returns the nodes that may serve requests in place of `node`. If its kind has roles, `node` may
/// be a standby, so the result is all nodes of the kind. Otherwise the result is just `node`.
fn replicas_of(node: NodeId, config: &Config, roster: &Roster) -> Vec<NodeId> {
    let kind = kind_of(node, roster);
    let has_roles = config.programs.get(kind).is_some_and(|it| !it.roles.is_empty());
    roster.nodes().filter(|it| *it == node || has_roles && kind_of(*it, roster) == kind).collect()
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

/// Probes the servers of a finished run, and adds its observations and warnings to its outcome.
pub(crate) fn update_outcome(
    run: &Run,
    plan: &Plan,
    config: &Config,
    tracker: Option<&dyn HandlerTracker>,
    outcome: &mut Outcome,
) -> Findings {
    let (timeline, roster) = (Timeline::new(run, config, outcome), &run.roster);
    let table = run.health().requests.finish();
    let external = Availability::new(run, plan, &table, outcome);
    let services = reach::list(run, config, &external.routes);
    store_observations(run, &table, &external, &services, outcome);
    // Collect panics before the epilogue. A later panic is reported with the exit that it causes.
    let panics = run.health().panics.warnings(roster);
    if run.is_experiment() {
        outcome.oversights.extend(panics);
        return Findings::without_verdict(run);
    }
    outcome.oversights.extend(read_backs::warning(run, plan, outcome));
    let mut warnings = Vec::new();
    let (mut findings, unjudged) =
        Findings::collect(run, (plan, config), &table, &external, &timeline);
    findings.rollout = crate::rollout::Traffic::collect(run, &table, &external.routes);
    if outcome.ending == Ending::Passed {
        let mut epilogue = Epilogue::new(run, outcome, tracker);
        let result = check_servers(&mut epilogue, plan, config, &table, &timeline);
        // If a program died, report that instead of the probe failures that it causes.
        match epilogue.failure.map_or(result, Err) {
            Ok(found) => warnings = found,
            Err(failure) => failure.apply(outcome),
        }
    }
    if outcome.ending == Ending::Passed {
        let doubts = run.cluster().warnings(roster).into_iter();
        warnings.extend(doubts.map(|(code, sentence)| Moment::START.warning(code, sentence, 1)));
        if let Some(name) = unjudged {
            let sentence = format!("{name} has no verdict: nodes were not up at the end");
            warnings.push(Moment::START.warning(Waiver::RecoveryUnchecked.name(), sentence, 1));
        }
        let has_load =
            roster.client_count() > 0 || run.cluster().has_commands(CommandPurpose::Driver);
        warnings.extend(external.warning(config, has_load));
        if run.rules.compares_recovery {
            warnings.extend(reach::warning(&services, &external.routes, has_load));
        }
        if let Some(vacuous) = vacuity::warning(run, config, &table, &external, outcome)
            && !plan.checks.allows(&vacuous.reason)
        {
            let symptoms = SYMPTOMS_OF_VACUITY.map(Waiver::name);
            let is_silent = vacuous.reason == Waiver::NoPackets.name();
            warnings.retain(|it| is_silent || !symptoms.contains(&it.reason.as_str()));
            warnings.push(vacuous);
        }
    }
    warnings.extend(warn_of_processes(run, panics, &timeline, outcome));
    outcome.oversights.extend(warnings);
    // An outage leaves many operations with unknown results, which a checker may give up on.
    if !matches!(outcome.ending, Ending::Passed | Ending::Undecided(_)) {
        (findings.suspects, findings.passed) = Default::default();
    }
    findings.annex = PendingAnnex::collect(run, &findings, &timeline, outcome);
    findings
}

/// Returns the warnings about stops, ports, panics and exits that no violation makes redundant.
fn warn_of_processes(
    run: &Run,
    panics: Vec<ProtocolWarning>,
    timeline: &Timeline,
    outcome: &mut Outcome,
) -> Vec<ProtocolWarning> {
    let health = run.health();
    let mut warnings = Vec::from_iter(health.warn_of_forced_stops());
    warnings.extend(diagnose_loopback(&health, &run.roster, outcome));
    let violation = outcome.violation();
    if violation.is_none_or(|it| it.property != log_patterns::PROPERTY || it.reason != "panic") {
        warnings.extend(panics);
    }
    if violation.is_none_or(|it| it.property != "runs") {
        warnings.extend(health.exits.warnings(&run.roster, timeline));
    }
    warnings
}

fn store_observations(
    run: &Run,
    table: &Table,
    external: &Availability<'_>,
    services: &[(String, bool)],
    outcome: &mut Outcome,
) {
    let roster = &run.roster;
    let requests = [external.stats(), table.stats(roster)].concat();
    let ended_processes = run.health().exits.list(roster);
    let repeated_lines = run.health().repeats.list(roster);
    outcome.stats.set_client_errors(&run.health().client_errors);
    let templates = std::mem::take(&mut run.health().templates);
    let declared = if run.is_experiment() { None } else { run.cluster().declared.clone() };
    let counts = declared.and_then(|declared| declared.count_read_backs());
    outcome.stats.set_observations(&Observations {
        succeeded_operations: run
            .cluster()
            .declared
            .iter()
            .flat_map(|it| it.list_succeeded())
            .collect(),
        checked_writes: counts.map(|counts| counts.checked),
        requests,
        reached_services: services.to_vec(),
        ended_processes,
        repeated_lines,
        has_more_templates: templates.is_full(),
        templates: templates.0,
        routes_before_faults: table.routes_before(&outcome.strikes),
        ..Observations::default()
    });
}

/// Checks the probes, ports and routes of a run that has passed so far. Returns their warnings.
fn check_servers(
    epilogue: &mut Epilogue<'_>,
    plan: &Plan,
    config: &Config,
    table: &Table,
    timeline: &Timeline,
) -> Result<Vec<ProtocolWarning>, LateFailure> {
    let (run, end) = (epilogue.run, Moment { event: epilogue.last_event(), at: timeline.end });
    let has_fault = |node| run.machine(node).unfinished.has_fault();
    let is_quiet = !run.roster.nodes().any(has_fault);
    let recovers_within = plan.checks.recovers_within.and_then(|it| it.span(&plan.workload));
    let timeouts = epilogue.programs.values().map(Survivor::recovery_timeout);
    let timeout = timeouts.chain(recovers_within).max().unwrap_or_default();
    let can_violate = is_quiet && plan.checks.recovers_within != Some(TimeLimit::Off);
    let mut warnings = Vec::new();
    if let Some(limits) = run.response_limits {
        let unchecked = if is_quiet && !run.cluster().has_lost_quorum() {
            limits.check(epilogue, table, timeline)?
        } else {
            Some("a fault has lasted to the end".to_string())
        };
        // Test templates stop their drivers at the calm, and have their own final commands.
        let is_expected = config.drivers.iter().any(|it| !it.test)
            || config.programs.values().any(|it| !it.routes.is_empty());
        if is_expected && let Some(problem) = unchecked {
            let sentence = format!("`responds_within` has no verdict: {problem}");
            warnings.push(end.warning(Waiver::RecoveryUnchecked.name(), sentence, 1));
        }
    }
    if can_violate {
        epilogue.repeat_probes(timeout);
    }
    let is_calm = is_quiet && !run.cluster().is_incomplete();
    let ports = PortCheck { config, is_calm, timeout: (can_violate && is_calm).then_some(timeout) };
    if recovers_within.is_some() {
        ports.check_clients_port(epilogue)?;
    }
    if !plan.checks.allow.contains(&Waiver::IdleNodes) {
        let mut idle = outages::warnings(run, config, table, timeline);
        for node in run.roster.nodes().filter(|node| !has_fault(*node)) {
            if let Some(sentence) = ports.check_node(epilogue, node)?
                && idle.iter().all(|(other, _)| *other != node)
            {
                idle.push((node, end.warning(Waiver::IdleNodes.name(), sentence, 1)));
            }
        }
        warnings.extend(idle.into_iter().map(|(_, warning)| warning).take(MAX_WARNINGS));
    }
    epilogue.settle(timeout);
    Ok(warnings)
}

/// Warns about a server that listens only on loopback. If an availability property was violated,
/// also adds this diagnosis to the violation's message.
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
