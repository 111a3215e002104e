//! Opens a new connection to each server once a run has passed, and repeats a client's read on it.
//!
//! Clients keep their connections and stay with one node, so the run itself need not show that a
//! server has stopped accepting, or that a node without clients hangs.

use super::service::{Endpoint, PASSIVE_ROLES, is_redirect};
use crate::address::{PROBE_ADDRESS, probe_id};
use crate::client::{BuiltInClient, Outcome};
use crate::host::{Epilogue, Run};
use crate::preview;
use crate::server::Operation;
use squall::engine::scenario::Roster;
use squall::prelude::*;
use squall_tracer::ipc::{ClientAction, ClientEvent, ClientId, Input, Response};

/// How long a server may take before it gets a warning.
const WARNING_TIMEOUT: Span = Span::secs(10);
/// The same for a request that a fault may have made fail. Circuit breakers stay open for long.
pub(super) const RECOVERY_TIMEOUT: Span = Span::secs(60);
/// The same for a request that may be a long poll. Consul's last up to 10 minutes and a sixteenth.
pub(super) const LONG_POLL_TIMEOUT: Span = Span::secs(660);
/// How long all servers of the clients may take to accept a connection before that is a violation.
pub(super) const VIOLATION_TIMEOUT: Span = Span::secs(30);
const RETRY_INTERVAL: Span = Span::millis(500);
/// How long a probe without a request waits before it sends a line break, for `TCP_DEFER_ACCEPT`.
const DEFERRAL_WAIT: Span = Span::secs(1);

/// The result of a probe's latest complete attempt, or else the state of its first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Finding {
    /// The connection is in the accept queue, or that queue is full.
    NotAccepted,
    Refused,
    Unanswered,
    /// The server closed the connection without a response.
    Closed,
    Error(String),
    /// The server works, or has referred the client to another one.
    Healthy,
}

pub(super) struct Probe {
    pub(super) node: NodeId,
    pub(super) port: u16,
    pub(super) role: &'static str,
    /// Whether the port is that of the built-in clients.
    pub(super) is_for_clients: bool,
    /// Whether the scenario names the port, for its clients or for readiness.
    pub(super) is_named: bool,
    /// Whether the program seems to have closed the port on purpose; see [`excuse_closed_ports`].
    is_excused: bool,
    pub(super) read: Option<(&'static dyn BuiltInClient, Operation)>,
    /// An HTTP request of another program that the port failed last, to send instead of `read`.
    pub(super) failed_get: Option<Vec<u8>>,
    pub(super) finding: Finding,
    pub(super) was_accepted: bool,
    /// The current connection, and the bytes that it has received.
    connection: Option<(ClientId, Vec<u8>)>,
    is_accepted: bool,
}

impl Probe {
    pub(super) fn new(node: NodeId, port: u16, role: &'static str) -> Probe {
        Probe {
            node,
            port,
            role,
            is_for_clients: false,
            is_named: false,
            is_excused: false,
            read: None,
            failed_get: None,
            finding: Finding::NotAccepted,
            was_accepted: false,
            connection: None,
            is_accepted: false,
        }
    }

    /// Returns true if the server has turned the probe away, as a standby may.
    pub(super) fn is_rejected(&self) -> bool {
        matches!(self.finding, Finding::Refused | Finding::Closed | Finding::Error(_))
    }

    pub(super) fn is_satisfied(&self) -> bool {
        self.finding == Finding::Healthy
            || self.is_excused
            || self.is_rejected() && PASSIVE_ROLES.contains(&self.role)
    }

    pub(super) fn timeout(&self) -> Span {
        match (&self.failed_get, &self.finding) {
            (None, _) => WARNING_TIMEOUT,
            (Some(_), Finding::Unanswered) => LONG_POLL_TIMEOUT,
            (Some(_), _) => RECOVERY_TIMEOUT,
        }
    }

    pub(super) fn endpoint(&self) -> Endpoint {
        Endpoint { node: self.node, port: Some(self.port) }
    }

    /// Describes the finding as a verb phrase.
    pub(super) fn describe(&self) -> String {
        let port = self.port;
        match &self.finding {
            Finding::Refused => format!("refused new connections on port {port}"),
            Finding::NotAccepted => format!("listened on port {port}, but accepted no connection"),
            Finding::Unanswered => format!("did not answer a read on port {port}"),
            Finding::Closed => format!("closed new connections on port {port} without a response"),
            Finding::Error(error) => format!("answered reads on port {port} with `{error}`"),
            Finding::Healthy => format!("served on port {port}"),
        }
    }

    fn connect(&mut self, run: &Run, epilogue: &mut Epilogue<'_>, delay: Span) {
        let id = probe_id(run.next_job_id());
        let connect = ClientAction::Connect { from: PROBE_ADDRESS, port: self.port };
        epilogue.send(self.node, delay, vec![Input::Client(id, connect)]);
        let read = self.read.and_then(|(client, read)| client.encode(&read));
        let (delay, bytes) = match read.or_else(|| self.failed_get.clone()) {
            Some(request) => (delay, request),
            None => (delay + DEFERRAL_WAIT, b"\r\n".to_vec()),
        };
        epilogue.send(self.node, delay, vec![Input::Client(id, ClientAction::Send(bytes))]);
        (self.connection, self.is_accepted) = (Some((id, Vec::new())), false);
    }

    /// Returns the result of the current attempt if `response` ends it.
    fn observe(&mut self, response: &Response) -> Option<Finding> {
        let (id, received) = self.connection.as_mut()?;
        let mut is_closed = false;
        for (_, event) in response.clients.iter().filter(|(other, _)| other == id) {
            match event {
                ClientEvent::Connected => {}
                ClientEvent::Data(bytes) => received.extend_from_slice(bytes),
                _ => is_closed = true,
            }
        }
        self.is_accepted |= response.accepted.contains(id);
        if !self.is_accepted {
            return is_closed.then_some(Finding::Refused);
        }
        if !std::mem::replace(&mut self.was_accepted, true) {
            self.finding = Finding::Unanswered;
        }
        if self.failed_get.is_some() {
            return match received.get("HTTP/1.1 ".len()) {
                Some(b'5') => Some(classify_error(received)),
                Some(_) => Some(Finding::Healthy),
                None => is_closed.then_some(Finding::Closed),
            };
        }
        let Some((client, read)) = &self.read else { return Some(Finding::Healthy) };
        let outcome = match client.decode(received, read) {
            Some((_, outcome)) => Some(outcome),
            None if is_closed => client.decode_at_close(received, read),
            None => return None,
        };
        Some(match outcome {
            None => Finding::Closed,
            Some(Outcome::Done(_)) => Finding::Healthy,
            Some(_) => classify_error(received),
        })
    }
}

fn classify_error(response: &[u8]) -> Finding {
    let text = preview::describe(response).replace(['\r', '\n'], " ");
    if is_redirect(&text) { Finding::Healthy } else { Finding::Error(text) }
}

/// Returns true if there are servers for the built-in clients, and none has accepted a connection.
pub(super) fn is_unreachable(probes: &[Probe]) -> bool {
    let mut servers = probes.iter().filter(|probe| probe.is_for_clients).peekable();
    servers.peek().is_some() && servers.all(|probe| !probe.was_accepted)
}

/// Excuses each closed port that the scenario does not name, if its node has another open port.
/// Only a leader may need such a port, so it has to be open only if it is on all of several peers.
fn excuse_closed_ports(probes: &mut [Probe], roster: &Roster) {
    for index in 0..probes.len() {
        let Probe { node, port, is_named, ref finding, .. } = probes[index];
        let open = || probes.iter().filter(|probe| probe.finding != Finding::Refused);
        let is_peer = |other| other != node && roster.kind_of(other) == roster.kind_of(node);
        let is_open_on_peers = || {
            let peers = roster.nodes().filter(|other| is_peer(*other)).count();
            peers > 1 && open().filter(|it| it.port == port && is_peer(it.node)).count() == peers
        };
        probes[index].is_excused = !is_named
            && *finding == Finding::Refused
            && open().any(|probe| probe.node == node)
            && !is_open_on_peers();
    }
}

/// Runs the epilogue until the probes are satisfied or have timed out.
pub(super) fn run(run: &Run, mut epilogue: Epilogue<'_>, probes: &mut [Probe]) {
    for probe in &mut *probes {
        probe.connect(run, &mut epilogue, Span::ZERO);
    }
    run.health().traffic.unanswered.send_repetitions(run, &mut epilogue);
    loop {
        let timeout = probes.iter().filter(|it| !it.is_satisfied()).map(Probe::timeout).max();
        let timeout = timeout.max(run.health().traffic.unanswered.deadline());
        let timeout = timeout.max(run.health().traffic.consumers.deadline());
        let limit = if is_unreachable(probes) {
            VIOLATION_TIMEOUT
        } else if let Some(timeout) = timeout {
            timeout
        } else {
            return;
        };
        let Some((node, response)) = epilogue.step(limit) else { return };
        run.health().traffic.unanswered.observe_epilogue(run, &mut epilogue, node, &response);
        for packets in &response.packets {
            let Some(to) = run.destination(packets) else { continue };
            let traffic = &mut run.health().traffic;
            for packet in packets {
                traffic.unanswered.record_received(to, node, packet);
                traffic.consumers.record_late_request(packet.payload());
            }
        }
        for probe in probes.iter_mut().filter(|probe| probe.node == node) {
            let Some(finding) = probe.observe(&response) else { continue };
            if let Some((id, _)) = probe.connection.take() {
                epilogue.send(node, Span::ZERO, vec![Input::Client(id, ClientAction::Reset)]);
            }
            probe.finding = finding;
            if probe.finding != Finding::Healthy {
                probe.connect(run, &mut epilogue, RETRY_INTERVAL);
            } else if let Some(get) = &probe.failed_get {
                run.health().traffic.unanswered.record_served_probe(probe.endpoint(), get);
            }
        }
        if !response.exits.is_empty() {
            // A program that ends may be restarted, so it counts as reachable.
            for probe in probes.iter_mut().filter(|probe| probe.node == node) {
                (probe.finding, probe.was_accepted) = (Finding::Healthy, true);
                probe.connection = None;
            }
        }
        excuse_closed_ports(probes, &run.roster);
    }
}
