//! Probes a server after the run (in the epilogue), on new connections, with or without a request.

use crate::base::address::{PROBE_ADDRESS, probe_id};
use crate::host::Epilogue;
use crate::requests::{Exchange, Status};
use squall::prelude::*;
use squall_tracer::ipc::ClientAction;
use std::fmt::{self, Display};

pub(super) const RETRY_INTERVAL: Span = Span::millis(500);
/// A probe without a request sends a line break after this long, because a server that uses
/// `TCP_DEFER_ACCEPT` accepts a connection only when data arrives.
const DEFERRAL_WAIT: Span = Span::secs(1);

/// Why an attempt of a probe has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Finding {
    Refused,
    /// The connection is in the accept queue, or that queue is full.
    NotAccepted,
    NoResponse,
    /// The server's error, or how the connection ended.
    Failed(String),
}

impl Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Finding::Refused => "connection refused",
            Finding::NotAccepted => "connection not accepted",
            Finding::NoResponse => "no response",
            Finding::Failed(problem) => problem,
        })
    }
}

#[derive(Clone, Copy)]
pub(super) struct Probe<'a> {
    pub(super) port: u16,
    /// Without a request, the probe succeeds when a program accepts its connection.
    pub(super) request: Option<&'a [u8]>,
    /// The time limit of one attempt.
    pub(super) timeout: Span,
}

impl Probe<'_> {
    /// Tries `nodes` in turn until one attempt succeeds, or until a round ends after `deadline`.
    pub(super) fn retry(
        self,
        epilogue: &mut Epilogue<'_>,
        nodes: &[NodeId],
        deadline: Time,
    ) -> Result<(), Finding> {
        loop {
            let mut finding = Finding::Refused;
            for node in nodes {
                let Err(latest) = self.attempt(epilogue, *node) else { return Ok(()) };
                finding = latest;
            }
            if deadline <= epilogue.now() || epilogue.failure.is_some() {
                return Err(finding);
            }
            epilogue.wait(RETRY_INTERVAL);
        }
    }

    pub(super) fn attempt(self, epilogue: &mut Epilogue<'_>, node: NodeId) -> Result<(), Finding> {
        let id = probe_id(epilogue.run.next_job_id());
        let mut exchange = Exchange::new(id, self.request.unwrap_or_default());
        let connect = ClientAction::Connect { from: PROBE_ADDRESS, port: self.port };
        epilogue.send(node, Span::ZERO, vec![exchange.input(connect)]);
        let (delay, bytes) = match self.request {
            Some(request) => (Span::ZERO, request),
            None => (DEFERRAL_WAIT, &b"\r\n"[..]),
        };
        epilogue.send(node, delay, vec![exchange.input(ClientAction::Send(bytes.to_vec()))]);
        let result = self.await_response(epilogue, &mut exchange);
        epilogue.send(node, Span::ZERO, vec![exchange.input(ClientAction::Close)]);
        epilogue.wait(Span::ZERO);
        result
    }

    fn await_response(
        self,
        epilogue: &mut Epilogue<'_>,
        exchange: &mut Exchange,
    ) -> Result<(), Finding> {
        let deadline = epilogue.now() + self.timeout;
        let mut is_accepted = false;
        while let Some(response) = epilogue.step(deadline) {
            is_accepted |= exchange.is_accepted_in(&response);
            if is_accepted && self.request.is_none() {
                return Ok(());
            }
            exchange.receive(&response);
            if exchange.is_dropped {
                exchange.close();
            }
            match exchange.status() {
                _ if exchange.is_closed && !is_accepted => return Err(Finding::Refused),
                Some(Status::Failed(problem)) => return Err(Finding::Failed(problem.clone())),
                Some(_) => return Ok(()),
                None => {}
            }
        }
        Err(if is_accepted { Finding::NoResponse } else { Finding::NotAccepted })
    }
}
