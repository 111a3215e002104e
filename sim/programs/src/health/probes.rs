//! Probes a server after the run (in the epilogue), on new connections, with or without a request.

use crate::base::address::{PROBE_ADDRESS, probe_id};
use crate::host::Epilogue;
use crate::requests::{Connection, Side, Status};
use squall::prelude::*;
use squall_tracer::ipc::{ClientAction, ClientEvent, ClientId, Input, TapEnd};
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
        let connect = ClientAction::Connect { from: PROBE_ADDRESS, port: self.port };
        epilogue.send(node, Span::ZERO, vec![Input::Client(id, connect)]);
        let (delay, bytes) =
            self.request.map_or((DEFERRAL_WAIT, &b"\r\n"[..]), |it| (Span::ZERO, it));
        epilogue.send(node, delay, vec![Input::Client(id, ClientAction::Send(bytes.to_vec()))]);
        let result = self.await_response(epilogue, id);
        epilogue.send(node, Span::ZERO, vec![Input::Client(id, ClientAction::Close)]);
        epilogue.wait(Span::ZERO);
        result
    }

    fn await_response(self, epilogue: &mut Epilogue<'_>, id: ClientId) -> Result<(), Finding> {
        let start = epilogue.now();
        let (mut connection, mut is_accepted) = (Connection::new(start), false);
        connection.feed(Side::Client, self.request.unwrap_or_default(), start);
        while let Some(response) = epilogue.step(start + self.timeout) {
            is_accepted |= response.accepted.contains(&id);
            if is_accepted && self.request.is_none() {
                return Ok(());
            }
            for (_, event) in response.clients.iter().filter(|(other, _)| *other == id) {
                match event {
                    ClientEvent::Connected => {}
                    ClientEvent::Data(bytes) => {
                        connection.feed(Side::Server, bytes, epilogue.now())
                    }
                    _ if is_accepted => connection.close(TapEnd::ServerClosed, epilogue.now()),
                    _ => return Err(Finding::Refused),
                }
            }
            match connection.ended.pop().map(|exchange| exchange.status) {
                Some(Status::Failed(problem)) => return Err(Finding::Failed(problem)),
                Some(_) => return Ok(()),
                None => {}
            }
        }
        Err(if is_accepted { Finding::NoResponse } else { Finding::NotAccepted })
    }
}
