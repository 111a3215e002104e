//! Sends an unanswered HTTP request again in the epilogue, without a timeout.

use super::exchange::{Class, Exchange, route_of};
use super::response::HttpResponse;
use super::routes::Routes;
use super::service::{Endpoint, RESOLUTION, RESPONSE_TIME};
use crate::address::{PROBE_ADDRESS, probe_id};
use crate::host::{Epilogue, Run};
use squall::prelude::{Span, Time};
use squall_tracer::ipc::{ClientAction, ClientEvent, ClientId, Input, Response};

/// After a fault, a server's first attempts can time out on dead connections of its own.
const ATTEMPTS: u32 = 5;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Answer {
    Pending,
    Prompt,
    /// A success that took as long as a long poll or a slow handler does.
    Slow,
    /// Each attempt has ended in a late error, as a hang does behind the server's own timeout.
    TimedOut,
}

pub(super) struct Repetition {
    pub(super) endpoint: Endpoint,
    request: Exchange,
    response: HttpResponse,
    /// The current attempt's connection and start.
    attempt: Option<(ClientId, Time)>,
    attempts: u32,
    pub(super) answer: Answer,
}

impl Repetition {
    pub(super) fn new(endpoint: Endpoint, request: Exchange) -> Repetition {
        let response = HttpResponse::default();
        Repetition {
            endpoint,
            request,
            response,
            attempt: None,
            attempts: 0,
            answer: Answer::Pending,
        }
    }

    pub(super) fn covers(&self, endpoint: Endpoint, route: &Class) -> bool {
        self.endpoint == endpoint && self.request.classes[1..].contains(route)
    }

    /// Sends the request after the probes, which a hang could otherwise block.
    pub(super) fn send(&mut self, run: &Run, epilogue: &mut Epilogue<'_>) {
        let (id, Some(port)) = (probe_id(run.next_job_id()), self.endpoint.port) else { return };
        let inputs = vec![
            Input::Client(id, ClientAction::Connect { from: PROBE_ADDRESS, port }),
            Input::Client(id, ClientAction::Send(self.request.bytes.clone())),
        ];
        epilogue.send(self.endpoint.node, RESOLUTION, inputs);
        self.response = self.request.response.clone();
        self.attempt = Some((id, epilogue.now() + RESOLUTION));
        self.attempts += 1;
    }

    pub(super) fn observe(
        &mut self,
        run: &Run,
        epilogue: &mut Epilogue<'_>,
        seen: &Response,
        routes: &mut Routes,
    ) {
        let Some((id, start)) = self.attempt else { return };
        let (now, mut is_closed) = (epilogue.now(), false);
        for (_, event) in seen.clients.iter().filter(|(other, _)| *other == id) {
            match event {
                ClientEvent::Connected => {}
                ClientEvent::Data(bytes) => self.response.append(bytes, false, now),
                _ => is_closed = true,
            }
        }
        self.response.append(&[], is_closed, now);
        if !self.response.is_complete && !is_closed {
            return;
        }
        self.attempt = None;
        epilogue.send(self.endpoint.node, Span::ZERO, vec![Input::Client(id, ClientAction::Reset)]);
        let is_success = self.response.is_complete && self.response.is_success();
        if is_success {
            let latency = if self.response.has_ended { now.since(start) } else { Span::ZERO };
            routes.record_success(self.endpoint, route_of(&self.request.line), latency);
        }
        if is_success && start + RESOLUTION <= now {
            self.answer = Answer::Slow;
        } else if now < start + RESPONSE_TIME {
            self.answer = Answer::Prompt;
        } else if self.attempts < ATTEMPTS {
            self.send(run, epilogue);
        } else {
            self.answer = Answer::TimedOut;
        }
    }
}
