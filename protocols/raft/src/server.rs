//! A server as a part of a larger node: whichever server is asked, the leader answers.

use super::config::Config;
use super::message::Message;
use super::replica::{Replica, Timer};
use super::service::Service;
use squall::prelude::*;
use std::ops::Deref;

/// A node that has a [`Server`] of the service `S`, and how it wraps what that says.
pub trait Host<S: Service>: Node {
    /// Somebody asks.
    const ASK: fn(RequestOf<S::Operation>) -> Self::Message;
    /// Somebody is told.
    const TELL: fn(ReplyOf<S::Answer>) -> Self::Message;
    /// A server hands a question on to the leader, which answers whoever has asked.
    const FORWARD: fn(NodeId, RequestOf<S::Operation>) -> Self::Message;
    /// Between the servers.
    const RAFT: fn(Box<Message<S>>) -> Self::Message;
    /// A timer of the consensus.
    const TIMER: fn(Timer) -> Self::Timer;
}

/// A [`Replica`], and the questions that wait until somebody leads. It can be read like the
/// replica.
#[derive(Debug)]
pub struct Server<S: Service> {
    replica: Replica<S>,
    waiting: Vec<(NodeId, RequestOf<S::Operation>)>,
}

impl<S: Service> Server<S> {
    /// A server that boots, where these servers have founded the cluster.
    #[must_use]
    pub fn among(founders: &[NodeId], config: &Config, boot: &Boot) -> Server<S> {
        let replica = Replica::among(founders.to_vec(), config, boot);
        Server { replica, waiting: Vec::new() }
    }

    /// The same server, which shortens its log only when it can drop `keep_entries` at once.
    /// For services that take snapshots much more often than that.
    #[must_use]
    pub fn dropping_in_batches(mut self) -> Server<S> {
        self.replica.storage.drops_in_batches = true;
        self
    }

    fn part<H: Host<S>>(
        &mut self,
        cx: &mut Context<'_, H>,
        handle: impl FnOnce(&mut Replica<S>, &mut Context<'_, Replica<S>>),
    ) {
        let replica = &mut self.replica;
        cx.part(wrap::<S, H>, H::TIMER, |cx| handle(replica, cx));
    }

    /// Hands a question on to the leader, or keeps it until there is one. Returns it if this server
    /// leads.
    pub fn route<H: Host<S>>(
        &mut self,
        cx: &mut Context<'_, H>,
        caller: NodeId,
        request: RequestOf<S::Operation>,
    ) -> Option<RequestOf<S::Operation>> {
        match self.replica.leader() {
            Some(leader) if leader == cx.id() => return Some(request),
            Some(leader) => cx.send(leader, H::FORWARD(caller, request)),
            None => self.waiting.push((caller, request)),
        }
        None
    }

    /// The questions that have waited for a leader, with who has asked, once there is one: they are
    /// to be routed again.
    #[must_use]
    pub fn take_waiting(&mut self) -> Vec<(NodeId, RequestOf<S::Operation>)> {
        match self.replica.leader() {
            Some(_) => std::mem::take(&mut self.waiting),
            None => Vec::new(),
        }
    }

    /// Has an operation carried out, whose answer goes to `caller`.
    pub fn serve<H: Host<S>>(
        &mut self,
        cx: &mut Context<'_, H>,
        caller: NodeId,
        request: RequestOf<S::Operation>,
    ) {
        self.part(cx, |replica, cx| replica.on_message(cx, caller, Message::Request(request)));
    }

    /// The node has booted.
    pub fn on_start<H: Host<S>>(&mut self, cx: &mut Context<'_, H>) {
        self.part(cx, |replica, cx| replica.on_start(cx));
    }

    /// Another server speaks.
    pub fn on_message<H: Host<S>>(
        &mut self,
        cx: &mut Context<'_, H>,
        from: NodeId,
        message: Message<S>,
    ) {
        self.part(cx, |replica, cx| replica.on_message(cx, from, message));
    }

    /// A timer of the consensus has fired.
    pub fn on_timer<H: Host<S>>(&mut self, cx: &mut Context<'_, H>, timer: Timer) {
        self.part(cx, |replica, cx| replica.on_timer(cx, timer));
    }

    /// A sync is complete.
    pub fn on_disk<H: Host<S>>(
        &mut self,
        cx: &mut Context<'_, H>,
        ticket: Ticket,
        result: Result<(), DiskError>,
    ) {
        self.part(cx, |replica, cx| replica.on_disk(cx, ticket, result));
    }
}

impl<S: Service> Deref for Server<S> {
    type Target = Replica<S>;

    fn deref(&self) -> &Replica<S> {
        &self.replica
    }
}

/// The requests and answers of the consensus are those of the whole protocol.
fn wrap<S: Service, H: Host<S>>(message: Message<S>) -> H::Message {
    match message {
        Message::Request(request) => H::ASK(request),
        Message::Reply(reply) => H::TELL(reply),
        message => H::RAFT(Box::new(message)),
    }
}
