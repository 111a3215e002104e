//! A Consul server. It replicates the catalogue and takes part in gossip. The leader also expires
//! sessions and holds blocking queries.
//!
//! Invariant: a leader expires sessions by its own clock, but appends each expiry to its own log,
//! so the expiry takes effect only if the server is still the leader.

use super::catalogue::Catalogue;
use super::config::{Bug, Config, ReadMode};
use super::operation::{Operation, Outcome, SessionId};
use super::{AGENT, Message, Participant, SERVER, Timer};
use squall::prelude::*;
use squall_raft::Service;
use squall_shared::caller::Caller;
use squall_shared::deadlines::Deadlines;
use squall_shared::watches::Revision;
use squall_swim::Status;
use std::collections::BTreeMap;

type Cx<'a> = Context<'a, Participant>;

/// How often the leader checks for expired sessions.
const SESSIONS_EVERY: Span = Span::millis(100);

/// A Consul server.
#[derive(Debug)]
pub struct Server {
    config: Config,
    pub(super) raft: squall_raft::Server<Catalogue>,
    gossip: squall_swim::Agent,
    caller: Caller<Operation>,
    /// The expiry time of each session.
    deadlines: Deadlines<SessionId>,
    /// The most recent index at which a session ended while holding the lock. Lock requests are
    /// then refused until `delayed_until`.
    lost: Revision,
    delayed_until: LocalTime,
    /// Number of lock requests that passed the lock delay check on this server.
    pub(super) let_through: u64,
    /// Node health updates that this leader has proposed and that may not be applied yet.
    told: BTreeMap<NodeId, bool>,
    blocked: Vec<Blocked>,
}

/// A blocking query that waits for a change or for its deadline.
#[derive(Debug)]
struct Blocked {
    caller: NodeId,
    request: RequestOf<Operation>,
    until: LocalTime,
}

impl Server {
    pub(super) fn new(config: &Config, boot: &Boot) -> Server {
        Server {
            config: config.clone(),
            raft: squall_raft::Server::among(boot.members(SERVER), &config.raft(), boot)
                .dropping_in_batches(),
            gossip: squall_swim::Agent::new(&config.gossip, boot),
            caller: Caller::new(boot),
            deadlines: Deadlines::default(),
            lost: Revision::default(),
            delayed_until: LocalTime::default(),
            let_through: 0,
            told: BTreeMap::new(),
            blocked: Vec::new(),
        }
    }

    /// Returns the catalogue as applied on this server.
    #[must_use]
    pub fn catalogue(&self) -> &Catalogue {
        self.raft.service()
    }

    /// Submits an operation that originates on this server to Raft.
    fn act(&mut self, cx: &mut Cx<'_>, operation: Operation) {
        let request = self.caller.request(operation);
        self.raft.serve(cx, cx.id(), request);
    }

    /// Handles a direct or forwarded request. Stale reads are served locally, and all other
    /// requests are routed to the leader.
    fn take(&mut self, cx: &mut Cx<'_>, caller: NodeId, request: RequestOf<Operation>) {
        let operation = request.operation();
        let stale = self.config.consistency == ReadMode::Stale && caller.is_client();
        if stale && Catalogue::is_read(operation) {
            let answer = self.catalogue().read(operation);
            return cx.send(caller, Message::Tell(request.reply(answer)));
        }
        if let Some(request) = self.raft.route(cx, caller, request) {
            self.lead(cx, caller, request);
        }
    }

    fn lead(&mut self, cx: &mut Cx<'_>, caller: NodeId, request: RequestOf<Operation>) {
        let (now, operation) = (cx.now(), request.operation());
        if self.is_blocked(operation) {
            let wait = self.config.default_query_time;
            let wait = wait + cx.random_span(SpanRange::new(Span::ZERO, wait / 16));
            self.blocked.push(Blocked { caller, request, until: now + wait });
            return cx.set_timer(Timer::Query, wait);
        }
        match *operation {
            Operation::Lock(_) if now < self.delayed_until => {
                cx.mark("lock-delayed");
                let index = self.catalogue().lock().modified;
                let answer = super::Answer { index, result: Outcome::Refused };
                return cx.send(caller, Message::Tell(request.reply(answer)));
            }
            Operation::Lock(_) => self.let_through += 1,
            Operation::Renew(session) => {
                self.deadlines.renew(session, now + self.config.session_ttl * 2);
            }
            _ => {}
        }
        self.raft.serve(cx, caller, request);
    }

    /// Returns true if `operation` is a blocking query whose result has not changed since the
    /// query's index.
    fn is_blocked(&self, operation: &Operation) -> bool {
        let changed = self.catalogue().index_of(operation);
        operation.blocks_until().is_some_and(|known| known > Revision(0) && changed <= known)
    }

    /// Serves the blocking queries whose result has changed or whose deadline has passed. A server
    /// that is no longer the leader reroutes all its queries.
    fn answer_blocked(&mut self, cx: &mut Cx<'_>) {
        let (now, leads) = (cx.now(), self.raft.is_leader());
        for query in std::mem::take(&mut self.blocked) {
            if !leads {
                self.take(cx, query.caller, query.request);
            } else if now >= query.until || !self.is_blocked(query.request.operation()) {
                self.raft.serve(cx, query.caller, query.request);
            } else {
                self.blocked.push(query);
            }
        }
    }

    /// Proposes a catalogue update for each agent whose gossip status has changed. Only the leader
    /// reconciles.
    fn reconcile(&mut self, cx: &mut Cx<'_>) {
        if !self.raft.is_leader() {
            return self.told.clear();
        }
        for node in cx.members(AGENT).to_vec() {
            let Some((_, status)) = self.gossip.belief(node) else { continue };
            let alive = status != Status::Dead;
            let known = self.told.get(&node).copied().or(self.catalogue().is_alive(node));
            if known != Some(alive) {
                self.told.insert(node, alive);
                self.act(cx, Operation::SerfHealth(node, alive));
            }
        }
    }

    fn on_sessions(&mut self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Sessions, SESSIONS_EVERY);
        if self.raft.is_leader() {
            for session in self.deadlines.due(cx.now()) {
                cx.mark("session-ended");
                self.act(cx, Operation::Close(session));
            }
        }
    }

    /// Updates session deadlines, the lock delay and waiting requests after Raft has processed an
    /// input.
    fn settle(&mut self, cx: &mut Cx<'_>) {
        let (now, lasts) = (cx.now(), self.config.session_ttl * 2);
        let resets = self.config.bug != Bug::SessionTimerNotResetOnNewLeader;
        let sessions = self.raft.service().sessions().map(|session| (session, lasts));
        let keeps = self.raft.is_leader() || !resets;
        self.deadlines.update(now, keeps, Span::ZERO, sessions);
        let lost = self.catalogue().lock().lost;
        if lost > self.lost {
            (self.lost, self.delayed_until) = (lost, now + self.config.lock_delay);
        }
        for (caller, request) in self.raft.take_waiting() {
            self.take(cx, caller, request);
        }
        if !self.blocked.is_empty() {
            self.answer_blocked(cx);
        }
    }

    pub(super) fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.raft.on_start(cx);
        let gossip = &mut self.gossip;
        cx.part(Message::Gossip, Timer::Gossip, |cx| gossip.on_start(cx));
        self.lost = self.catalogue().lock().lost;
        cx.set_timer(Timer::Sessions, SESSIONS_EVERY);
        cx.set_timer(Timer::Reconcile, self.config.reconcile_interval);
    }

    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Ask(request) => self.take(cx, from, request),
            Message::Forward(caller, request) => self.take(cx, caller, request),
            Message::Raft(message) => self.raft.on_message(cx, from, *message),
            Message::Gossip(message) => {
                let gossip = &mut self.gossip;
                cx.part(Message::Gossip, Timer::Gossip, |cx| gossip.on_message(cx, from, message));
            }
            Message::Tell(_) => {}
        }
        self.settle(cx);
        self.reconcile(cx);
    }

    pub(super) fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::Raft(timer) => self.raft.on_timer(cx, timer),
            Timer::Gossip(timer) => {
                let gossip = &mut self.gossip;
                cx.part(Message::Gossip, Timer::Gossip, |cx| gossip.on_timer(cx, timer));
            }
            Timer::Sessions => self.on_sessions(cx),
            Timer::Reconcile => {
                cx.set_timer(Timer::Reconcile, self.config.reconcile_interval);
                self.told.clear();
            }
            _ => {}
        }
        self.settle(cx);
        self.reconcile(cx);
    }

    pub(super) fn on_disk(
        &mut self,
        cx: &mut Cx<'_>,
        ticket: Ticket,
        result: Result<(), DiskError>,
    ) {
        self.raft.on_disk(cx, ticket, result);
        self.settle(cx);
    }

    pub(super) fn view(&self, view: &mut View) {
        self.raft.view(view);
        view.field("sessions", self.catalogue().sessions().count());
    }
}
