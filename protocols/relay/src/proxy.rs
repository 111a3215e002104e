//! A proxy, which forwards each request to the next backend and relays the response.

use super::{Bug, Config, Echo, Heard, Job, Message};
use squall::prelude::*;
use std::collections::BTreeMap;

/// A proxy's identifier for a request. The identifier includes the restart count, so that the
/// result of a job sent before a crash never matches a request received after the crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket {
    boot: u32,
    number: u64,
}

/// A request that is waiting for a response from the backend at index `backend`.
#[derive(Debug)]
struct PendingRequest {
    client: NodeId,
    backend: u32,
    request: Request<Echo>,
}

/// A node that forwards client requests to backends.
#[derive(Debug)]
pub struct Proxy {
    timeout: Span,
    bug: Option<Bug>,
    boot: u32,
    pub(super) requests_received: u64,
    pub(super) replies_sent: u64,
    pending: BTreeMap<Ticket, PendingRequest>,
    /// Number of outstanding jobs at each backend.
    jobs: Vec<u64>,
    /// The request whose result was forwarded last. Used only by monitors.
    last_answered: Option<Ticket>,
}

impl Node for Proxy {
    type Message = Message;
    type Timer = Ticket;

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        match message {
            Message::Ask(request) => self.forward_request(cx, from, request),
            Message::Job(Job::Done { ticket, heard: response }) => {
                self.forward_response(cx, ticket, response)
            }
            Message::Job(Job::Do { .. }) | Message::Tell(_) => {}
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, ticket: Ticket) {
        if let Some(pending) = self.remove_pending(ticket) {
            cx.mark("gave-up");
            self.send_reply(cx, pending.client, pending.request.unknown());
        }
    }

    fn view(&self, view: &mut View) {
        view.field("asked", self.requests_received);
        view.field("answered", self.replies_sent);
        view.field("waiting", self.pending_count());
    }
}

impl Proxy {
    pub(super) fn new(config: &Config, boot: &Boot) -> Proxy {
        Proxy {
            timeout: config.patience,
            bug: config.bug,
            boot: boot.restarts,
            requests_received: 0,
            replies_sent: 0,
            pending: BTreeMap::new(),
            jobs: vec![0; boot.members("backend").len()],
            last_answered: None,
        }
    }

    pub(super) fn pending_count(&self) -> u64 {
        self.pending.len() as u64
    }

    /// Returns the number of the request that was answered last, if it is still pending.
    pub(super) fn answered_but_pending(&self) -> Option<u64> {
        let ticket = self.last_answered?;
        self.pending.contains_key(&ticket).then_some(ticket.number)
    }

    /// Returns the difference in outstanding jobs between the busiest and the least busy backend.
    pub(super) fn load_spread(&self) -> u64 {
        let max = self.jobs.iter().max().copied().unwrap_or(0);
        max - self.jobs.iter().min().copied().unwrap_or(0)
    }

    fn forward_request(
        &mut self,
        cx: &mut Context<'_, Self>,
        client: NodeId,
        request: Request<Echo>,
    ) {
        let ticket = Ticket { boot: self.boot, number: self.requests_received };
        let backend = (self.requests_received % self.jobs.len() as u64) as u32;
        let jobs = &mut self.jobs[backend as usize];
        cx.sample("outstanding", *jobs);
        *jobs += 1;
        self.requests_received += 1;
        cx.sample("spread", self.load_spread());
        let to = cx.members("backend")[backend as usize];
        cx.send(to, Message::Job(Job::Do { ticket, say: *request.operation() }));
        cx.set_timer(ticket, self.timeout);
        self.pending.insert(ticket, PendingRequest { client, backend, request });
    }

    fn forward_response(&mut self, cx: &mut Context<'_, Self>, ticket: Ticket, response: Heard) {
        let ticket = match (self.bug, self.pending.first_key_value()) {
            (Some(Bug::AnswersInOrder), Some((first, _))) => *first,
            (Some(Bug::AnswersInOrder | Bug::AnswersTwice) | None, _) => ticket,
        };
        self.last_answered = Some(ticket);
        if self.bug == Some(Bug::AnswersTwice) {
            let Some(PendingRequest { client, request, .. }) = self.pending.get(&ticket) else {
                return;
            };
            let (client, reply) = (*client, request.reply(response));
            return self.send_reply(cx, client, reply);
        }
        if let Some(pending) = self.remove_pending(ticket) {
            cx.cancel_timer(ticket);
            self.send_reply(cx, pending.client, pending.request.reply(response));
        }
    }

    fn remove_pending(&mut self, ticket: Ticket) -> Option<PendingRequest> {
        let pending = self.pending.remove(&ticket)?;
        self.jobs[pending.backend as usize] -= 1;
        Some(pending)
    }

    fn send_reply(&mut self, cx: &mut Context<'_, Self>, client: NodeId, reply: Reply<Echo>) {
        self.replies_sent += 1;
        cx.send(client, Message::Tell(reply));
    }
}
