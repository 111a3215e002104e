//! One request of a route, from its connection to its result, with the redirects that it follows.

use super::request::{Request, resolve_host};
use crate::base::address::{PROBE_ADDRESS, probe_id};
use crate::config::{Config, LOCAL_HOSTS, kind_of};
use crate::host::Run;
use crate::requests::{Exchange, FailureKind, Status};
use crate::wire::http1::{Head, MAX_HOPS, Redirect};
use squall::prelude::*;
use squall_tracer::ipc::{ClientAction, Input, Response};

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
    hop: Hop,
    redirects: u32,
    pub(super) sent: Span,
    pub(super) exchange: Exchange,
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
        let bytes = hop.request.encode(hop.port);
        let exchange = Exchange::new(probe_id(run.next_job_id()), &bytes);
        inputs.push(exchange.input(ClientAction::Connect { from: PROBE_ADDRESS, port: hop.port }));
        if !bytes.is_empty() {
            inputs.push(exchange.input(ClientAction::Send(bytes)));
        }
        Attempt { hop, redirects: 0, sent, exchange }
    }

    /// Returns the result if the request has ended, and then closes its connection. The route's
    /// first success sets `is_stream`, to true if that response had not ended at the timeout.
    pub(super) fn observe(
        &mut self,
        cx: &Context<'_>,
        is_stream: &mut Option<bool>,
        inputs: &mut Vec<Input>,
    ) -> Option<Ended> {
        let size = self.exchange.receive(cx.response);
        cx.run.check_response_size(self.hop.node, size);
        let is_closed = self.exchange.is_closed;
        let is_established = self.exchange.is_established();
        let is_timeout = self.sent + cx.timeout <= cx.now;
        let has_begun = self.head(cx).is_some_and(|head| head.is_open_ended && head.status < 300);
        let mut status = match self.exchange.status() {
            None if has_begun && is_stream.unwrap_or(is_timeout) => Status::Succeeded,
            _ if is_closed && !is_established => Status::Failed(REFUSED.to_string()),
            _ if is_timeout => {
                Status::Failed(format!("{} within {}", FailureKind::NO_RESPONSE, cx.timeout))
            }
            _ if self.hop.request == Request::Connect
                && self.exchange.is_accepted_in(cx.response) =>
            {
                Status::Succeeded
            }
            Some(status) if self.hop.request == Request::GrpcHealth => {
                health_status(status, &self.exchange.prefix)
            }
            Some(status) => status.clone(),
            None if is_closed => Status::Failed("connection closed".to_string()),
            None => return None,
        };
        if !is_closed {
            inputs.push(self.exchange.input(ClientAction::Close));
        }
        let (sent, prefix) = (self.sent, std::mem::take(&mut self.exchange.prefix));
        let mut elsewhere = if status == Status::Succeeded { self.next_hop(cx) } else { None };
        if let Some(hop) = elsewhere.take_if(|hop| hop.node == self.hop.node) {
            let redirects = self.redirects + 1;
            if redirects <= MAX_HOPS {
                *self = Attempt { redirects, ..Attempt::start(hop, sent, cx.run, inputs) };
                self.exchange.prefix = prefix;
                return None;
            }
            status = Status::Rejected("too many redirects".to_string());
        }
        if status == Status::Succeeded {
            is_stream.get_or_insert(is_timeout);
        }
        Some(Ended { sent, status, prefix, is_established, is_timeout, elsewhere })
    }

    /// Returns the head of an HTTP/1 response. A plan of an earlier release never gets one, so that
    /// it sees neither redirects nor streams.
    fn head(&self, cx: &Context<'_>) -> Option<&Head> {
        if cx.run.rules.compares_recovery { self.exchange.head.as_ref() } else { None }
    }

    /// Returns the request to which the response redirects, unless that leaves the project.
    fn next_hop(&self, cx: &Context<'_>) -> Option<Hop> {
        let (Hop { node, port, request }, roster) = (&self.hop, &cx.run.roster);
        let redirect = Redirect::of(self.head(cx)?, request.line().1)?;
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
