//! The TCP connections between built-in clients and one node.

use super::responses::respond;
use super::{Operation, Program, Service, Shared};
use crate::base::address::{address_of, connection_id, connection_owner};
use crate::client::{BuiltInClient, Outcome};
use crate::config::{LOCAL_HOSTS, kind_of};
use crate::preview;
use crate::process::Process;
use crate::wire::ParseError;
use crate::workloads::declared::Hop;
use crate::workloads::{DeclaredWorkload, WorkloadModel};
use squall::prelude::{Context, NodeId, Process as ClientProcess, Request};
use squall::sorted::VecMap;
use squall_tracer::ipc::{ClientAction, ClientEvent, ClientId, Input};
use std::collections::VecDeque;

/// The bytes of a declared request, after the redirects that led to it.
type Encoded = (Hop, Vec<u8>);

pub(super) struct Connections {
    pub(super) client: &'static dyn BuiltInClient,
    port: u16,
    /// The open connection of each client process, by port and by whether it is for gRPC.
    ids: VecMap<(ClientProcess, u16, bool), ClientId>,
    open: VecMap<ClientId, Connection>,
}

#[derive(Default)]
struct Connection {
    port: u16,
    /// Whether the client closes the connection now, since it will not use it again.
    is_finished: bool,
    is_established: bool,
    /// Requests without a response, oldest first.
    pending: VecDeque<Request<Service>>,
    /// The declared operation that awaits a response. Such operations are never pipelined.
    declared: Option<Request<WorkloadModel>>,
    hop: Hop,
    /// The request to which `declared` has been redirected, until it is sent.
    redirected: Option<Encoded>,
    /// The start of a response whose remaining bytes have not arrived yet.
    received: Vec<u8>,
    last_answered: Option<Operation>,
    /// Whether the server has announced that it closes the connection, so that the next request
    /// needs a new one.
    is_closing: bool,
    is_closed: bool,
    /// Whether a fault discards the connection's segments.
    is_dropped: bool,
}

impl Connections {
    pub(super) fn new(client: &'static dyn BuiltInClient, port: Option<u16>) -> Connections {
        let port = port.unwrap_or(client.port());
        Connections { client, port, ids: VecMap::new(), open: VecMap::new() }
    }

    pub(super) fn count(&self) -> usize {
        self.open.len()
    }

    /// Returns the tracer inputs that send `request`, connecting first if necessary. An unsupported
    /// operation fails immediately and needs no inputs.
    pub(super) fn send(
        &mut self,
        cx: &mut Context<'_, Program>,
        request: Request<Service>,
        shared: &Shared,
    ) -> Vec<Input> {
        let mut inputs = Vec::new();
        let Some(bytes) = self.client.encode(request.operation()) else {
            respond::<Service>(cx, &request, Outcome::Refused);
            return inputs;
        };
        let (id, connection) =
            self.connect((request.process, self.port, false), shared, &mut inputs);
        connection.pending.push_back(request);
        inputs.push(Input::Client(id, ClientAction::Send(bytes)));
        inputs
    }

    /// Like [`Connections::send`], for the encoded request of a declared operation.
    pub(super) fn send_declared(
        &mut self,
        request: &Request<WorkloadModel>,
        (hop, bytes): Encoded,
        shared: &Shared,
    ) -> Vec<Input> {
        let mut inputs = Vec::new();
        let declaration = shared.declared.as_ref().map(|it| it.declaration(request));
        let port = declaration.and_then(|it| it.destination()).map_or(self.port, |it| it.1);
        let port = request.operation().call().and_then(|call| call.port).unwrap_or(port);
        let key = (request.process, port, declaration.is_some_and(|it| it.grpc.is_some()));
        let (id, connection) = self.connect(key, shared, &mut inputs);
        (connection.declared, connection.hop) = (Some(request.clone()), hop);
        inputs.push(Input::Client(id, ClientAction::Send(bytes)));
        inputs
    }

    /// Returns the connection for the next request of `process`, and adds the inputs that open it.
    fn connect(
        &mut self,
        key @ (process, port, _): (ClientProcess, u16, bool),
        shared: &Shared,
        inputs: &mut Vec<Input>,
    ) -> (ClientId, &mut Connection) {
        // Abandon the connection if an earlier request timed out and is still unanswered, but only
        // if that request is a declared operation or a fault has dropped the connection.
        let is_abandoned =
            |it: &Connection| it.declared.is_some() || it.is_dropped && !it.pending.is_empty();
        if let Some(id) = self.ids.get(&key).copied()
            && self.open.get(&id).is_some_and(is_abandoned)
        {
            self.ids.remove(&key);
            self.open.remove(&id);
            inputs.push(Input::Client(id, ClientAction::Reset));
        }
        let id = *self.ids.entry(key).or_insert_with(|| {
            let client = NodeId::client(process.client - 1);
            let id = connection_id(client, shared.next_connection_number());
            let is_shared = shared.declared.as_ref().is_some_and(|it| it.shares_address());
            let from = address_of(if is_shared { NodeId::client(0) } else { client });
            inputs.push(Input::Client(id, ClientAction::Connect { from, port }));
            id
        });
        (id, self.open.entry(id).or_insert_with(|| Connection { port, ..Connection::default() }))
    }

    /// Removes the connections of `client`, and returns the tracer inputs that reset them.
    pub(super) fn reset(&mut self, client: NodeId) -> Vec<Input> {
        let mut inputs = Vec::new();
        self.ids.retain(|_, id| {
            let is_affected = connection_owner(*id) == client;
            if is_affected {
                self.open.remove(id);
                inputs.push(Input::Client(*id, ClientAction::Reset));
            }
            !is_affected
        });
        inputs
    }

    pub(super) fn on_event(
        &mut self,
        cx: &mut Context<'_, Program>,
        (id, event): &(ClientId, ClientEvent),
        process: &mut Process,
        shared: &Shared,
    ) {
        let Some(connection) = self.open.get_mut(id) else { return };
        let mut redirect = None;
        match event {
            ClientEvent::Connected => connection.is_established = true,
            ClientEvent::Dropped => connection.is_dropped = true,
            ClientEvent::Data(bytes) => {
                connection.received.extend_from_slice(bytes);
                process.run.check_response_size(process.id, connection.received.len());
                connection.deliver_responses(cx, self.client, process, shared);
                redirect = connection.take_redirect();
                connection.check_unsolicited(self.client, process);
                if connection.is_closing || connection.is_finished {
                    self.ids.retain(|_, other| other != id);
                }
                if connection.is_finished {
                    self.open.remove(id);
                    process.queue_inputs(vec![Input::Client(*id, ClientAction::Close)]);
                }
            }
            _ => {
                connection.is_closed = true;
                if !connection.is_established {
                    cx.note(format_args!("port {} refuses the connection", connection.port));
                }
                connection.deliver_responses(cx, self.client, process, shared);
                redirect = connection.take_redirect();
                // If the connection was never established, the server cannot have received the
                // requests, so they are safe to retry.
                let outcome = if connection.is_established {
                    Outcome::Unknown
                } else {
                    Outcome::RetryElsewhere
                };
                for request in &connection.pending {
                    respond::<Service>(cx, request, outcome);
                }
                self.open.remove(id);
                self.ids.retain(|_, other| other != id);
            }
        }
        if let Some((request, next)) = redirect {
            process.queue_inputs(self.send_declared(&request, next, shared));
        }
    }
}

impl Connection {
    fn take_redirect(&mut self) -> Option<(Request<WorkloadModel>, Encoded)> {
        let next = self.redirected.take()?;
        Some((self.declared.take()?, next))
    }

    fn deliver_responses(
        &mut self,
        cx: &mut Context<'_, Program>,
        client: &dyn BuiltInClient,
        process: &Process,
        shared: &Shared,
    ) {
        if let Some(declared) = &shared.declared {
            return self.deliver_declared(cx, client, declared, process, shared);
        }
        while let Some(request) = self.pending.front()
            && let Some((length, outcome)) = self.decode(client, request.operation())
        {
            let response = &self.received[..length];
            shared.errors.record(process, &outcome, response);
            if let Outcome::Malformed(expected) = outcome {
                let is_mismatch =
                    !shared.errors.has_valid_response.get() && client.is_foreign(response);
                let (operation, response) = (request.operation(), preview::describe(response));
                let problem =
                    format!("answered `{operation}` with `{response}`; expected {expected}");
                process.reject_response(problem, is_mismatch);
            } else if matches!(outcome, Outcome::Done(_)) && request.operation().is_read() {
                process.run.health().listeners.last_read = Some(*request.operation());
            }
            respond::<Service>(cx, request, outcome);
            self.is_closing |= !client.keeps_connection(response);
            self.last_answered = Some(*request.operation());
            self.received.drain(..length);
            self.pending.pop_front();
        }
    }

    fn deliver_declared(
        &mut self,
        cx: &mut Context<'_, Program>,
        client: &dyn BuiltInClient,
        declared: &DeclaredWorkload,
        process: &Process,
        shared: &Shared,
    ) {
        let Some(request) = &self.declared else {
            // These bytes are unsolicited. Stop using the connection, so that they are not mistaken
            // for the response to the next request.
            self.is_closing = true;
            return;
        };
        let received = declared.convert(request, &self.received);
        let mut outcome = match declared.decode(client, request, &received, self.is_closed) {
            Ok((outcome, is_reusable)) => {
                self.is_closing |= !is_reusable;
                outcome
            }
            // Another kind of node may use the same port for another protocol.
            Err(ParseError::Malformed(_)) if declared.is_for_other_kind(request) => {
                Outcome::Unknown
            }
            Err(ParseError::Malformed(expected)) => Outcome::Malformed(expected),
            Err(ParseError::Incomplete) if !self.is_closed => return,
            Err(ParseError::Incomplete) if self.is_established => Outcome::Unknown,
            Err(ParseError::Incomplete) => Outcome::RetryElsewhere,
        };
        let response = received.into_owned();
        self.received = Vec::new();
        if matches!(outcome, Outcome::Unknown) {
            // Requests name the host `localhost`, without a port.
            let is_own_server = |host: &str, port| {
                (LOCAL_HOSTS.contains(&host) || host == kind_of(process.id, &process.run.roster))
                    && [80, self.port].contains(&port)
            };
            self.redirected =
                declared.follow_redirect(request, &response, &self.hop, &is_own_server);
            if self.redirected.is_some() {
                return;
            }
        }
        if self.hop.is_see_other && matches!(outcome, Outcome::Refused | Outcome::RetryElsewhere) {
            outcome = Outcome::Unknown;
        }
        if !response.is_empty() {
            if !matches!(outcome, Outcome::Done(_)) {
                declared.record_error(request, &response);
            }
            shared.errors.record(process, &outcome, &response);
        }
        if let Outcome::Malformed(expected) = outcome {
            let (operation, response) = (request.operation(), preview::describe(&response));
            let expected = expected.replace("`ok`", "its `result`");
            let problem = format!("answered `{operation}` with `{response}`; expected {expected}");
            process.reject_response(problem, !declared.has_succeeded(request));
        }
        // After an unknown outcome, the client continues as a new process with a new connection.
        let is_replaced = matches!(outcome, Outcome::Unknown) && declared.rules.compares_recovery;
        self.is_finished = is_replaced || declared.declaration(request).grpc.is_some();
        respond::<WorkloadModel>(cx, request, declared.end_attempt(request, outcome));
        self.declared = None;
    }

    fn decode(
        &self,
        client: &dyn BuiltInClient,
        operation: &Operation,
    ) -> Option<(usize, Outcome)> {
        if self.is_closed {
            return Some((self.received.len(), client.decode_at_close(&self.received, operation)?));
        }
        client.decode(&self.received, operation)
    }

    /// Handles an unsolicited response, so that it is not taken as the answer to the next request.
    /// Only an error is valid, such as the `408` that an HTTP server sends on an idle connection.
    fn check_unsolicited(&mut self, client: &dyn BuiltInClient, process: &Process) {
        if self.pending.is_empty()
            && let Some(operation) = &self.last_answered
            && let Some((length, outcome)) = client.decode(&self.received, operation)
        {
            self.is_closing = true;
            if matches!(outcome, Outcome::Done(_) | Outcome::Malformed(_)) {
                let response = preview::describe(&self.received[..length]);
                let problem = format!(
                    "sent `{response}` after its response to `{operation}`; expected nothing more"
                );
                process.reject_response(problem, false);
            }
        }
    }
}
