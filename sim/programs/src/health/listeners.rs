//! Tracks the ports on which programs should accept connections, and judges their probes.

use super::probes::{self, Finding, Probe, VIOLATION_TIMEOUT};
use super::service::PASSIVE_ROLES;
use super::{Health, Moment, Timeline, allow_hint};
use crate::assertions::FirstFailure;
use crate::client;
use crate::config::{Config, kind_of};
use crate::host::{Epilogue, Run};
use crate::server::Operation;
use squall::engine::handler_tracker::HandlerTracker;
use squall::engine::plan::Plan;
use squall::engine::run::{Ending, Outcome};
use squall::engine::scenario::tables::TimeLimit;
use squall::engine::scenario::{Roster, Waiver};
use squall::engine::sim::ProtocolWarning;
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};
use squall_tracer::ipc::{Input, JobId, ProcessEvent, Request, Response};

/// A program that is running and ready.
#[derive(Clone, Copy)]
pub(crate) struct ReadyProgram {
    pub(crate) job: JobId,
    pub(crate) role: &'static str,
    pub(crate) ready_port: Option<u16>,
}

#[derive(Default)]
struct NodePorts {
    program: Option<ReadyProgram>,
    /// The TCP ports on which the node has listened since its boot.
    listened: VecSet<u16>,
    /// The commands whose living processes have bound each TCP port.
    owners: VecMap<u16, JobId>,
}

#[derive(Default)]
pub(crate) struct Listeners {
    nodes: VecMap<NodeId, NodePorts>,
    /// The last read of a built-in client that succeeded.
    pub(crate) last_read: Option<Operation>,
}

impl Listeners {
    pub(crate) fn set_program(&mut self, node: NodeId, program: Option<ReadyProgram>) {
        self.nodes.entry(node).or_default().program = program;
    }

    pub(super) fn observe(&mut self, node: NodeId, request: &Request, response: &Response) {
        let ports = self.nodes.entry(node).or_default();
        if request.inputs.iter().any(|input| matches!(input, Input::Boot(_))) {
            *ports = NodePorts::default();
        }
        ports.listened.extend(&response.listening);
        for (job, event) in &response.processes {
            match event {
                ProcessEvent::Bound(bound) if bound.is_tcp => {
                    ports.owners.insert(bound.address.port(), *job);
                }
                ProcessEvent::Exited(exit) => ports.owners.retain(|port, _| {
                    !exit.ports.contains(port) || exit.remaining_ports.contains(port)
                }),
                _ => {}
            }
        }
    }
}

/// Returns the probes for the ports that the scenario names for `node`, and for its other ports.
fn probes_of(run: &Run, health: &Health, node: NodeId) -> Vec<Probe> {
    let mut probes = Vec::new();
    let Some(ports) = health.listeners.nodes.get(&node) else { return probes };
    let Some(ReadyProgram { job, role, ready_port }) = ports.program else { return probes };
    let machine = run.machine(node);
    if !machine.is_booted() || machine.has_halted || machine.unfinished.has_fault() {
        return probes;
    }
    let client_port = run.client_port(node);
    let others = ports.listened.iter().copied().filter(|port| {
        let is_own = ports.owners.get(port) == Some(&job);
        Some(*port) != client_port && (is_own || Some(*port) == ready_port)
    });
    for port in client_port.into_iter().chain(others) {
        if !health.network.is_loopback_only(node, port) {
            let mut probe = Probe::new(node, port, role);
            probe.is_for_clients = Some(port) == client_port;
            probe.is_named = probe.is_for_clients || Some(port) == ready_port;
            probes.push(probe);
        }
    }
    probes
}

/// Probes the servers of a run that has passed. If the clients could not connect to any of them,
/// the run violates `serves`. Otherwise returns a warning for each probe that failed.
pub(super) fn check(
    run: &Run,
    (plan, config): (&Plan, &Config),
    timeline: &Timeline,
    tracker: Option<&dyn HandlerTracker>,
    outcome: &mut Outcome,
) -> Vec<(NodeId, ProtocolWarning)> {
    let (mut health, roster) = (run.health(), &run.roster);
    let mut probes: Vec<Probe> =
        roster.nodes().flat_map(|node| probes_of(run, &health, node)).collect();
    let is_calm = timeline.quiet_since() < outcome.simulated
        && !run.cluster().is_incomplete()
        && roster.nodes().all(|node| !run.machine(node).unfinished.has_fault());
    let servers = roster.nodes().filter(|node| run.client_port(*node).is_some()).count();
    let can_violate = is_calm
        && plan.checks.recovers_within.is_some_and(|limit| limit != TimeLimit::Off)
        && probes.iter().filter(|probe| probe.is_for_clients).count() == servers;
    let can_warn = !plan.checks.allow.contains(&Waiver::IdleNodes);
    probes.retain(|probe| can_warn || can_violate && probe.is_for_clients);
    if outcome.ending != Ending::Passed || probes.is_empty() {
        return Vec::new();
    }
    if is_calm && can_warn {
        let traffic = &mut health.traffic;
        traffic.consumers.judge(run, &traffic.unanswered.routes, timeline);
        for probe in &mut probes {
            let endpoint = probe.endpoint();
            if !PASSIVE_ROLES.contains(&probe.role) {
                health.traffic.unanswered.watch(endpoint, timeline);
            }
            if probe.is_for_clients {
                probe.read = client::for_kind(config.client).zip(health.listeners.last_read);
            } else {
                probe.failed_get = health.traffic.service.request_to_repeat(endpoint);
            }
        }
    }
    drop(health);
    probes::run(run, Epilogue::new(run, outcome, tracker), &mut probes);
    if can_violate && probes::is_unreachable(&probes) {
        record_violation(run, &probes, outcome);
        return Vec::new();
    }
    retain_failed(&mut probes, &mut run.health(), roster);
    let end = Moment { event: EventId(outcome.events), at: outcome.simulated };
    probes.iter().map(|probe| (probe.node, warning(run, probe, end))).collect()
}

/// Records in `health` which silent ports the probes excuse, and keeps the probes that failed.
fn retain_failed(probes: &mut Vec<Probe>, health: &mut Health, roster: &Roster) {
    for probe in &*probes {
        let has_late_response = match probe.failed_get {
            Some(_) => probe.finding == Finding::Healthy,
            None => health.traffic.unanswered.has_late_response(probe.endpoint()),
        };
        if has_late_response {
            health.traffic.service.record_late_response(probe.endpoint());
        }
    }
    // A port may have nothing but long polls, so `ambiguous-request` reports its silence.
    probes.retain(|probe| {
        let is_ambiguous = probe.read.is_none()
            && matches!(probe.finding, Finding::Healthy | Finding::Unanswered | Finding::Error(_))
            && health.traffic.unanswered.is_ambiguous(probe.endpoint());
        if is_ambiguous {
            health.traffic.service.excuse_silence(probe.endpoint());
        }
        !is_ambiguous
    });
    let is_standby = |probe: &Probe| {
        let services = [&health.clients, &health.traffic.service];
        services.iter().any(|service| service.is_standby(probe.node, probe.role, roster))
    };
    probes.retain(|probe| !(probe.is_satisfied() || probe.is_rejected() && is_standby(probe)));
}

fn warning(run: &Run, probe: &Probe, end: Moment) -> ProtocolWarning {
    let standby = if probe.is_rejected() { "declare a standby with `roles`, or " } else { "" };
    let sentence = format!(
        "{} {} in the {} after the run; if that is intended, {standby}{}",
        run.roster.name(probe.node),
        probe.describe(),
        probe.timeout(),
        allow_hint(Waiver::IdleNodes)
    );
    end.warning(Waiver::IdleNodes.name(), sentence, 1)
}

fn record_violation(run: &Run, probes: &[Probe], outcome: &mut Outcome) {
    let Some(probe) = probes.iter().find(|probe| probe.is_for_clients) else { return };
    let message = format!(
        "no server accepted a new connection in the {VIOLATION_TIMEOUT} after the run: {} {}; \
         `checks.recovers_within = false` turns this check off",
        run.roster.name(probe.node),
        probe.describe()
    );
    let failure = FirstFailure::default();
    failure
        .record(kind_of(probe.node, &run.roster), PropertyFailure::new("not-accepting", message));
    failure.update_outcome("serves", outcome);
    outcome.detected_late |= outcome.violation().is_some();
}
