//! One request of a route, from its connection to its result, with the redirects that it follows.

use super::request::{Request, resolve_host};
use crate::base::address::{PROBE_ADDRESS, probe_id};
use crate::config::{Config, LOCAL_HOSTS, kind_of};
use crate::host::Run;
use crate::requests::{Connection, FailureKind, Side, Status};
use crate::wire::http1::{Head, MAX_HOPS, Parser, Part, Redirect};
use squall::prelude::*;
use squall_tracer::ipc::{ClientAction, ClientEvent, ClientId, Input, Response, TapEnd};

/// How many bytes at the start of a response are kept.
const PREFIX_SIZE: usize = 1024;
/// A gRPC message with the `HealthCheckResponse` whose status is `NOT_SERVING`.
const NOT_SERVING: &[u8] = &[0, 0, 0, 0, 2, 8, 2];
pub(super) const REFUSED: &str = "connection refused";

/// A request with its destination.
pub(super) struct Hop {
    pub(super) node: NodeId,
    pub(super) port: u16,
    pub(super) request: Request,
}

pub(super) struct Attempt {
    id: ClientId,
    hop: Hop,
    redirects: u32,
    pub(super) sent: Span,
    pub(super) connection: Connection,
    prefix: Vec<u8>,
    /// Reads `head`, until it is complete or the response turns out not to be HTTP/1.
    parser: Option<Parser>,
    head: Option<Head>,
}

/// The result of a request.
pub(super) struct Ended {
    pub(super) sent: Span,
    pub(super) status: Status,
    pub(super) prefix: Vec<u8>,
    pub(super) is_established: bool,
    pub(super) is_timeout: bool,
    /// Where the response redirects, if that is another node.
    pub(super) elsewhere: Option<Hop>,
}

/// What an attempt needs to know of the run when a tracer response arrives.
pub(super) struct Context<'a> {
    pub(super) run: &'a Run,
    pub(super) config: &'a Config,
    pub(super) response: &'a Response,
    pub(super) now: Span,
    pub(super) timeout: Span,
}

impl Attempt {
    pub(super) fn start(hop: Hop, sent: Span, run: &Run, inputs: &mut Vec<Input>) -> Attempt {
        let (id, port) = (probe_id(run.next_job_id()), hop.port);
        let (mut connection, bytes) = (Connection::default(), hop.request.encode(port));
        connection.feed(Side::Client, &bytes, Time::ZERO);
        inputs.push(Input::Client(id, ClientAction::Connect { from: PROBE_ADDRESS, port }));
        if !bytes.is_empty() {
            inputs.push(Input::Client(id, ClientAction::Send(bytes)));
        }
        // Without a head, a plan of an earlier release sees neither redirects nor streams.
        let parser = run.rules.compares_recovery.then(Parser::for_responses);
        Attempt { id, hop, redirects: 0, sent, connection, prefix: Vec::new(), parser, head: None }
    }

    /// Returns the result if the request has ended, and then closes its connection. The route's
    /// first success sets `is_stream`, to true if that response had not ended at the timeout.
    pub(super) fn observe(
        &mut self,
        cx: &Context<'_>,
        is_stream: &mut Option<bool>,
        inputs: &mut Vec<Input>,
    ) -> Option<Ended> {
        let (is_closed, is_timeout) = (self.receive(cx), self.sent + cx.timeout <= cx.now);
        let is_established = self.connection.is_established;
        let has_begun = self.head.as_ref().is_some_and(|it| it.is_open_ended && it.status < 300);
        let mut status = match self.connection.ended.first() {
            None if has_begun && is_stream.unwrap_or(is_timeout) => Status::Succeeded,
            _ if is_closed && !is_established => Status::Failed(REFUSED.to_string()),
            _ if is_timeout => {
                Status::Failed(format!("{} within {}", FailureKind::NO_RESPONSE, cx.timeout))
            }
            _ if self.hop.request == Request::Connect
                && cx.response.accepted.contains(&self.id) =>
            {
                Status::Succeeded
            }
            Some(ended) if self.hop.request == Request::GrpcHealth => {
                health_status(&ended.status, &self.prefix)
            }
            Some(ended) => ended.status.clone(),
            None if is_closed => Status::Failed("connection closed".to_string()),
            None => return None,
        };
        if !is_closed {
            inputs.push(Input::Client(self.id, ClientAction::Close));
        }
        let (sent, prefix) = (self.sent, std::mem::take(&mut self.prefix));
        let mut elsewhere = if status == Status::Succeeded { self.next_hop(cx) } else { None };
        if let Some(hop) = elsewhere.take_if(|it| it.node == self.hop.node) {
            let redirects = self.redirects + 1;
            if redirects <= MAX_HOPS {
                *self = Attempt { redirects, prefix, ..Attempt::start(hop, sent, cx.run, inputs) };
                return None;
            }
            status = Status::Rejected("too many redirects".to_string());
        }
        if status == Status::Succeeded {
            is_stream.get_or_insert(is_timeout);
        }
        Some(Ended { sent, status, prefix, is_established, is_timeout, elsewhere })
    }

    /// Processes the events of the connection. Returns true if it has been closed.
    fn receive(&mut self, cx: &Context<'_>) -> bool {
        let mut is_closed = false;
        for (_, event) in cx.response.clients.iter().filter(|(id, _)| *id == self.id) {
            match event {
                ClientEvent::Connected => self.connection.is_established = true,
                ClientEvent::Data(bytes) => {
                    cx.run.check_response_size(self.hop.node, bytes.len());
                    self.prefix.extend(bytes.iter().take(PREFIX_SIZE - self.prefix.len()));
                    self.connection.feed(Side::Server, bytes, Time::ZERO);
                    if let Some(mut parser) = self.parser.take() {
                        match parser.next(&mut &bytes[..]) {
                            Ok(None) => self.parser = Some(parser),
                            Ok(Some(Part::Head(head))) => self.head = Some(head),
                            _ => {}
                        }
                    }
                }
                ClientEvent::Closed => is_closed = true,
                _ => {}
            }
        }
        if is_closed {
            self.connection.close(TapEnd::ServerClosed, Time::ZERO);
        }
        is_closed
    }

    /// Returns the request to which the response redirects, unless that leaves the project.
    fn next_hop(&self, cx: &Context<'_>) -> Option<Hop> {
        let (Hop { node, port, request }, roster) = (&self.hop, &cx.run.roster);
        let redirect = Redirect::of(self.head.as_ref()?, request.line().1)?;
        let request = request.redirected(&redirect);
        let (host, next_port) = redirect.server.unwrap_or((LOCAL_HOSTS[0].to_string(), *port));
        let serves = |it: &NodeId| {
            let program = cx.config.programs.get(kind_of(*it, roster));
            (it, next_port) == (node, *port)
                || program.is_some_and(|it| it.ports.iter().any(|it| it.get() == next_port))
        };
        let nodes = if LOCAL_HOSTS.contains(&host.as_str()) {
            roster.nodes().filter(serves).collect()
        } else {
            resolve_host(&host, cx.config, roster)
        };
        let node = if nodes.contains(node) { *node } else { *nodes.first()? };
        Some(Hop { node, port: next_port, request })
    }
}

/// Returns a gRPC health check's status. `UNIMPLEMENTED` is no failure, since the server responded.
fn health_status(call: &Status, received: &[u8]) -> Status {
    match call {
        Status::Failed(error) if error.starts_with("gRPC UNIMPLEMENTED") => {
            Status::Rejected(error.clone())
        }
        Status::Succeeded if received.windows(NOT_SERVING.len()).any(|it| it == NOT_SERVING) => {
            Status::Failed("NOT_SERVING".to_string())
        }
        other => other.clone(),
    }
}
