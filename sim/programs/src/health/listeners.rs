//! Tracks the ports on which programs listen, and probes them after a run.
//!
//! Clients keep their connections and stay with one node, so the run itself need not show that a
//! server has stopped accepting, or that a node without clients hangs.

use super::probes::{Finding, Probe, RETRY_INTERVAL};
use super::replicas_of;
use crate::assertions::LateFailure;
use crate::client;
use crate::client::Operation;
use crate::config::{Config, kind_of};
use crate::host::Epilogue;
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};
use squall_tracer::ipc::{Input, JobId, ProcessEvent, Request, Response};

/// How long a server may take to answer a probe before a warning is reported.
const WARNING_TIMEOUT: Span = Span::secs(10);

#[derive(Default)]
struct NodePorts {
    /// The TCP ports on which the node has listened since its boot.
    listened: VecSet<u16>,
    /// Maps each TCP port to the command whose live process has bound it.
    owners: VecMap<u16, JobId>,
}

#[derive(Default)]
pub(crate) struct Listeners {
    nodes: VecMap<NodeId, NodePorts>,
    /// The last successful read by a built-in client.
    pub(crate) last_read: Option<Operation>,
}

impl Listeners {
    /// Returns the TCP ports on which a node has listened since its boot.
    pub(crate) fn ports(&self, node: NodeId) -> Vec<u16> {
        self.nodes.get(&node).into_iter().flat_map(|it| it.listened.iter().copied()).collect()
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

/// Probes all ports after a run has passed.
pub(super) struct PortCheck<'a> {
    pub(super) config: &'a Config,
    /// Whether no fault is active and no node is missing, so that reads must succeed.
    pub(super) is_calm: bool,
    /// How soon a declared port must respond. If `None`, a failed probe is not a violation.
    pub(super) timeout: Option<Span>,
}

impl PortCheck<'_> {
    /// Checks that some server accepts a new connection on the port of the built-in clients.
    pub(super) fn check_clients_port(
        &self,
        epilogue: &mut Epilogue<'_>,
    ) -> Result<(), LateFailure> {
        let run = epilogue.run;
        let servers: Vec<NodeId> =
            run.roster.nodes().filter(|it| run.client_port(*it).is_some()).collect();
        let port = servers.first().and_then(|node| run.client_port(*node));
        let Some((port, timeout)) = port.zip(self.timeout) else { return Ok(()) };
        if !servers.iter().all(|node| epilogue.programs.contains_key(node)) {
            return Ok(());
        }
        let (read, deadline) = (self.read(epilogue), epilogue.now() + timeout);
        let probe = Probe { port, request: read.as_deref(), timeout: WARNING_TIMEOUT };
        let problem = loop {
            let is_unreachable =
                |it: &Finding| matches!(it, Finding::Refused | Finding::NotAccepted);
            let attempts = servers
                .iter()
                .map(|node| probe.attempt(epilogue, *node).err().filter(is_unreachable));
            let Some(findings) = attempts.collect::<Option<Vec<_>>>() else { return Ok(()) };
            if deadline <= epilogue.now() {
                break describe(&findings[0], port);
            }
            epilogue.wait(RETRY_INTERVAL);
        };
        let message = format!(
            "no server accepted a new connection in the {timeout} after the run: {} {problem}; \
             `checks.recovers_within = false` turns this check off",
            run.roster.name(servers[0])
        );
        let (cause, failure) = (
            kind_of(servers[0], &run.roster).to_string(),
            PropertyFailure::new("not-accepting", message),
        );
        Err(LateFailure { property: "serves", cause, failure })
    }

    /// Probes each port of a node. Returns a warning about the first that fails.
    pub(super) fn check_node(
        &self,
        epilogue: &mut Epilogue<'_>,
        node: NodeId,
    ) -> Result<Option<String>, LateFailure> {
        let (run, mut warning) = (epilogue.run, None);
        let Some(program) = epilogue.programs.get(&node) else { return Ok(None) };
        let ready_port = program.config().ready.as_ref().and_then(|ready| ready.port);
        let ready_port = ready_port.filter(|_| program.config().healthcheck != Some(false));
        let (job, client_port) = (program.job(), run.client_port(node));
        let mut ports: VecSet<u16> = client_port.into_iter().collect();
        if let Some(NodePorts { listened, owners }) = run.health().listeners.nodes.get(&node) {
            ports.extend(
                listened
                    .iter()
                    .filter(|it| owners.get(it).copied() == job || Some(**it) == ready_port),
            );
        }
        ports.retain(|port| !run.health().network.is_loopback_only(node, *port));
        let replicas = replicas_of(node, self.config, &run.roster);
        for port in ports {
            let read = if Some(port) == client_port { self.read(epilogue) } else { None };
            let probe = Probe { port, request: read.as_deref(), timeout: WARNING_TIMEOUT };
            let limit = if Some(port) == ready_port { self.timeout } else { None };
            let deadline = epilogue.now() + limit.unwrap_or(WARNING_TIMEOUT);
            let result = match probe.attempt(epilogue, node) {
                // A program may close a port that the scenario does not name.
                Err(Finding::Refused) if ![client_port, ready_port].contains(&Some(port)) => Ok(()),
                Err(Finding::Refused | Finding::Failed(_)) => {
                    probe.retry(epilogue, &replicas, deadline)
                }
                result => result,
            };
            let Err(finding) = result else { continue };
            let problem =
                format!("{} {} after the run", run.roster.name(node), describe(&finding, port));
            if let (Finding::Refused, Some(limit)) = (finding, limit) {
                let message = format!("{problem}, for {limit}, although that is its `ready.port`");
                let (cause, failure) = (
                    kind_of(node, &run.roster).to_string(),
                    PropertyFailure::new("unhealthy", message),
                );
                return Err(LateFailure { property: "runs", cause, failure });
            }
            warning.get_or_insert(problem);
        }
        Ok(warning)
    }

    /// Encodes a built-in client's last successful read as a probe, if the cluster is healthy.
    fn read(&self, epilogue: &Epilogue<'_>) -> Option<Vec<u8>> {
        let read = epilogue.run.health().listeners.last_read?;
        if self.is_calm { client::for_kind(self.config.client)?.encode(&read) } else { None }
    }
}

/// Describes a finding as a verb phrase.
fn describe(finding: &Finding, port: u16) -> String {
    match finding {
        Finding::Refused => format!("refused new connections on port {port}"),
        Finding::NotAccepted => format!("listened on port {port}, but accepted no connection"),
        _ => format!("failed a read on port {port} ({finding})"),
    }
}
