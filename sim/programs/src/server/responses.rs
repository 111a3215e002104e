//! Sends the outcomes of operations to clients, and records server errors to quote in violations.

use super::Program;
use crate::client::Outcome;
use crate::preview;
use crate::process::Process;
use crate::server::lines::LineModel;
use squall::prelude::*;
use std::cell::{Cell, OnceCell, RefCell};

/// The errors that servers returned to clients during a run.
#[derive(Default)]
pub(super) struct ClientErrors {
    /// The first response that refused an operation, or was a Redis error.
    first_refusal: OnceCell<String>,
    /// The server's name and the bytes of the last response that was not a success.
    last: RefCell<Option<(String, Vec<u8>)>>,
    /// Whether any response was well-formed. If so, the client speaks the server's protocol.
    pub(super) has_valid_response: Cell<bool>,
}

impl ClientErrors {
    pub(super) fn record<A>(&self, process: &Process, outcome: &Outcome<A>, response: &[u8]) {
        let server = &process.name;
        if !matches!(outcome, Outcome::Malformed(_)) {
            self.has_valid_response.set(true);
        }
        let is_resp_error = matches!(outcome, Outcome::Unknown) && response.starts_with(b"-");
        if is_resp_error || matches!(outcome, Outcome::Refused) {
            self.first_refusal.get_or_init(|| describe(server, response));
        }
        if !matches!(outcome, Outcome::Done(_)) {
            process.run.health().client_errors.record(&preview::log_client_error(response));
            self.last.replace(Some((server.to_string(), response.to_vec())));
        }
    }

    pub(super) fn first_refusal(&self) -> Option<&String> {
        self.first_refusal.get()
    }

    pub(super) fn take_last(&self) -> Option<String> {
        let (server, response) = self.last.take()?;
        Some(describe(&server, &response).replace(['\r', '\n'], " "))
    }
}

fn describe(server: &str, response: &[u8]) -> String {
    format!("{server} answers `{}`", preview::describe(response))
}

/// Returns the client that sent a request.
fn sender<M: Model>(request: &Request<M>) -> NodeId {
    NodeId::client(request.process.client - 1)
}

pub(super) fn respond<M: LineModel>(
    cx: &mut Context<'_, Program>,
    request: &Request<M>,
    outcome: Outcome<M::Answer>,
) {
    let reply = match outcome {
        Outcome::Done(answer) => request.reply(answer),
        Outcome::Refused => request.failed(),
        Outcome::RetryElsewhere => request.redirect(None),
        Outcome::Unknown | Outcome::Malformed(_) => request.unknown(),
    };
    cx.send(sender::<M>(request), M::message(reply));
}
