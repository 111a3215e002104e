//! A Raft server that is embedded in a larger node and forwards requests to the leader.

use super::config::Config;
use super::log::Position;
use super::message::Message;
use super::replica::{Replica, Timer};
use super::service::Service;
use squall::prelude::*;
use std::ops::Deref;

/// A node that embeds a [`Server`] for the service `S`. The constants wrap Raft's messages and
/// timers in the node's own types.
pub trait Host<S: Service>: Node {
    /// Wraps a client request.
    const ASK: fn(RequestOf<S::Operation>) -> Self::Message;
    /// Wraps a reply to a client.
    const TELL: fn(ReplyOf<S::Answer>) -> Self::Message;
    /// Wraps a request that is forwarded to the leader, which replies directly to the caller.
    const FORWARD: fn(NodeId, RequestOf<S::Operation>) -> Self::Message;
    /// Wraps a message between Raft servers.
    const RAFT: fn(Box<Message<S>>) -> Self::Message;
    /// Wraps a Raft timer.
    const TIMER: fn(Timer) -> Self::Timer;
}

/// A [`Replica`] with a queue of requests that are waiting for a leader. Dereferences to the
/// replica.
#[derive(Debug)]
pub struct Server<S: Service> {
    replica: Replica<S>,
    waiting: Vec<(NodeId, RequestOf<S::Operation>)>,
    accepts_transfers: bool,
    /// The end of the log at boot, or `None` once [`Server::has_recovered`] is true.
    recovery_target: Option<Position>,
}

impl<S: Service> Server<S> {
    /// Creates a server for a cluster with the given initial members.
    #[must_use]
    pub fn with_members(initial_members: &[NodeId], config: &Config, boot: &Boot) -> Server<S> {
        let replica = Replica::with_members(initial_members.to_vec(), config, boot);
        let recovery_target = Some(Position::default());
        Server { replica, waiting: Vec::new(), accepts_transfers: false, recovery_target }
    }

    /// Makes the server compact its log only when it can drop `keep_entries` entries at a time.
    /// This suits services that take snapshots much more often than that.
    #[must_use]
    pub fn with_batched_compaction(mut self) -> Server<S> {
        self.replica.storage.batched_compaction = true;
        self
    }

    /// Makes a follower withhold its vote until its own election timeout has expired, as
    /// hashicorp/raft does. A failover then waits for the timeouts of a majority, not the first.
    #[must_use]
    pub fn with_votes_after_own_timeout(mut self) -> Server<S> {
        self.replica.votes_after_own_timeout = true;
        self
    }

    /// Makes the server take part when its leader calls [`Server::transfer_leadership`].
    #[must_use]
    pub fn with_leadership_transfer(mut self) -> Server<S> {
        self.accepts_transfers = true;
        self
    }

    /// Hands the leadership to a follower that has the whole log and satisfies `is_eligible`. Does
    /// nothing until there is one and every entry is applied, so stop serving requests and call
    /// this after each handler. All servers need [`Server::with_leadership_transfer`].
    pub fn transfer_leadership<H: Host<S>>(
        &mut self,
        cx: &mut Context<'_, H>,
        is_eligible: impl Fn(NodeId) -> bool,
    ) {
        self.with_replica(cx, |replica, cx| replica.transfer_leadership(cx, is_eligible));
    }

    fn with_replica<H: Host<S>>(
        &mut self,
        cx: &mut Context<'_, H>,
        handle: impl FnOnce(&mut Replica<S>, &mut Context<'_, Replica<S>>),
    ) {
        let replica = &mut self.replica;
        cx.part(wrap_message::<S, H>, H::TIMER, |cx| handle(replica, cx));
        let index = replica.applied();
        if let Some(target) = self.recovery_target
            && replica.leader().is_some()
            && replica.log().term(index).is_some_and(|term| Position { term, index } >= target)
        {
            self.recovery_target = None;
        }
    }

    /// Returns true once the server has learned of a leader since boot, and has reapplied all
    /// entries that it had applied before the restart. Until then, its state may be empty or old.
    #[must_use]
    pub fn has_recovered(&self) -> bool {
        self.recovery_target.is_none()
    }

    /// Forwards a request to the leader, or queues it if no leader is known. Returns the request if
    /// this server is the leader.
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

    /// Removes and returns the queued requests and their callers, if a leader is known. Pass each
    /// of them to `route` again.
    #[must_use]
    pub fn take_waiting(&mut self) -> Vec<(NodeId, RequestOf<S::Operation>)> {
        match self.replica.leader() {
            Some(_) => std::mem::take(&mut self.waiting),
            None => Vec::new(),
        }
    }

    /// Submits a request to the replica, which sends the reply to `caller`.
    pub fn serve<H: Host<S>>(
        &mut self,
        cx: &mut Context<'_, H>,
        caller: NodeId,
        request: RequestOf<S::Operation>,
    ) {
        self.with_replica(cx, |replica, cx| {
            replica.on_message(cx, caller, Message::Request(request))
        });
    }

    /// Answers a read from this server's applied state, without contacting the leader. The result
    /// may be stale. Call this only if [`Server::has_recovered`] is true.
    pub fn serve_stale_read<H: Host<S>>(
        &self,
        cx: &mut Context<'_, H>,
        caller: NodeId,
        request: &RequestOf<S::Operation>,
    ) {
        let result = self.replica.service().read(request.operation());
        cx.send(caller, H::TELL(request.reply(result)));
    }

    /// Starts the replica when the node boots.
    pub fn on_start<H: Host<S>>(&mut self, cx: &mut Context<'_, H>) {
        self.with_replica(cx, |replica, cx| replica.on_start(cx));
        self.recovery_target = Some(self.replica.log().last());
    }

    /// Handles a message from another Raft server.
    pub fn on_message<H: Host<S>>(
        &mut self,
        cx: &mut Context<'_, H>,
        from: NodeId,
        message: Message<S>,
    ) {
        if self.accepts_transfers
            && let Message::VoteReply(vote) = message
        {
            self.with_replica(cx, |replica, cx| replica.detect_transfer(cx, from, vote));
        }
        self.with_replica(cx, |replica, cx| replica.on_message(cx, from, message));
    }

    /// Handles a Raft timer.
    pub fn on_timer<H: Host<S>>(&mut self, cx: &mut Context<'_, H>, timer: Timer) {
        self.with_replica(cx, |replica, cx| replica.on_timer(cx, timer));
    }

    /// Handles the completion of a disk sync.
    pub fn on_disk<H: Host<S>>(
        &mut self,
        cx: &mut Context<'_, H>,
        ticket: Ticket,
        result: Result<(), DiskError>,
    ) {
        self.with_replica(cx, |replica, cx| replica.on_disk(cx, ticket, result));
    }
}

impl<S: Service> Deref for Server<S> {
    type Target = Replica<S>;

    fn deref(&self) -> &Replica<S> {
        &self.replica
    }
}

/// Converts a Raft message to the host's message type. Client requests and replies map to the
/// host's own variants.
fn wrap_message<S: Service, H: Host<S>>(message: Message<S>) -> H::Message {
    match message {
        Message::Request(request) => H::ASK(request),
        Message::Reply(reply) => H::TELL(reply),
        message => H::RAFT(Box::new(message)),
    }
}
