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
use squall::sorted::VecMap;
use squall_raft::Service;
use squall_shared::caller::Caller;
use squall_shared::deadlines::Deadlines;
use squall_shared::watches::Revision;
use squall_swim::Status;

type Cx<'a> = Context<'a, Participant>;

/// How often the leader checks for expired sessions.
const SESSION_CHECK_INTERVAL: Span = Span::millis(100);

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
    lock_lost_index: Revision,
    delayed_until: LocalTime,
    /// Number of lock requests that passed the lock delay check on this server.
    pub(super) admitted_lock_requests: u64,
    /// Node health updates that this leader has proposed and that may not be applied yet.
    proposed_health: VecMap<NodeId, bool>,
    blocked_queries: Vec<BlockedQuery>,
    /// The latest blocking query of each caller that this server has forwarded, and the leader
    /// that received it. The leader responds directly, so the query may have completed.
    forwarded_queries: VecMap<NodeId, (NodeId, RequestOf<Operation>)>,
    /// The sessions that this server has declared expired since it booted, for monitors.
    pub(super) expired_sessions: Vec<SessionId>,
}

/// A blocking query that waits for a change or for its deadline.
#[derive(Debug)]
struct BlockedQuery {
    caller: NodeId,
    request: RequestOf<Operation>,
    deadline: LocalTime,
}

impl Server {
    pub(super) fn new(config: &Config, boot: &Boot) -> Server {
        Server {
            config: config.clone(),
            raft: squall_raft::Server::with_members(
                boot.members(SERVER),
                &config.raft_config(),
                boot,
            )
            .with_batched_compaction()
            .with_votes_after_own_timeout(),
            gossip: squall_swim::Agent::new(&config.gossip, boot),
            caller: Caller::new(boot),
            deadlines: Deadlines::default(),
            lock_lost_index: Revision::default(),
            delayed_until: LocalTime::default(),
            admitted_lock_requests: 0,
            proposed_health: VecMap::new(),
            blocked_queries: Vec::new(),
            forwarded_queries: VecMap::new(),
            expired_sessions: Vec::new(),
        }
    }

    /// Returns the catalogue as applied on this server.
    #[must_use]
    pub fn catalogue(&self) -> &Catalogue {
        self.raft.service()
    }

    /// Submits an operation that originates on this server to Raft.
    fn propose(&mut self, cx: &mut Cx<'_>, operation: Operation) {
        let request = self.caller.request(operation);
        self.raft.serve(cx, cx.id(), request);
    }

    /// Handles a direct or forwarded request. Stale reads are served locally once the server has
    /// recovered and reached a leader since booting (`canServeReadRequest` in agent/consul/rpc.go).
    /// All other requests are routed to the leader.
    fn handle_request(&mut self, cx: &mut Cx<'_>, caller: NodeId, request: RequestOf<Operation>) {
        let operation = request.operation();
        let stale = self.config.consistency == ReadMode::Stale && caller.is_client();
        if stale && Catalogue::is_read(operation) && self.raft.has_recovered() {
            return self.raft.serve_stale_read(cx, caller, &request);
        }
        if let Some(leader) = self.raft.leader()
            && leader != cx.id()
            && self.config.wait_time(operation) > Span::ZERO
        {
            self.forwarded_queries.insert(caller, (leader, request.clone()));
        }
        if let Some(request) = self.raft.route(cx, caller, request) {
            self.handle_as_leader(cx, caller, request);
        }
    }

    /// Fails the blocking queries that were forwarded to a server for which `is_gone` is true.
    fn fail_forwarded_queries(&mut self, cx: &mut Cx<'_>, is_gone: impl Fn(NodeId) -> bool) {
        self.forwarded_queries.retain(|caller, (leader, request)| {
            if is_gone(*leader) {
                cx.send(*caller, Message::Tell(request.unknown()));
            }
            !is_gone(*leader)
        });
    }

    fn handle_as_leader(&mut self, cx: &mut Cx<'_>, caller: NodeId, request: RequestOf<Operation>) {
        let (now, operation) = (cx.now(), request.operation());
        if self.should_block(operation) {
            let is_same =
                |it: &BlockedQuery| it.caller == caller && it.request.number == request.number;
            if self.blocked_queries.iter().any(is_same) {
                return;
            }
            let wait = self.config.wait_time(operation);
            let wait = wait + cx.random_span(SpanRange::new(Span::ZERO, wait / 16));
            self.blocked_queries.push(BlockedQuery { caller, request, deadline: now + wait });
            return cx.set_timer(Timer::Query, wait);
        }
        match *operation {
            Operation::Lock(_) if now < self.delayed_until => {
                cx.mark("lock-delayed");
                let index = self.catalogue().lock().modified;
                let response = super::Answer { index, result: Outcome::Refused };
                return cx.send(caller, Message::Tell(request.reply(response)));
            }
            Operation::Lock(_) => self.admitted_lock_requests += 1,
            Operation::Renew(session) => {
                self.deadlines.renew(session, now + self.config.session_ttl * 2);
            }
            _ => {}
        }
        self.raft.serve(cx, caller, request);
    }

    /// Returns true if `operation` is a blocking query whose result has not changed since the
    /// query's index.
    fn should_block(&self, operation: &Operation) -> bool {
        let changed = self.catalogue().modify_index(operation);
        operation
            .min_query_index()
            .is_some_and(|min_index| min_index > Revision(0) && changed <= min_index)
    }

    /// Serves the blocking queries whose result has changed or whose deadline has passed. A server
    /// that is no longer the leader reroutes all its queries.
    fn process_blocked_queries(&mut self, cx: &mut Cx<'_>) {
        let (now, is_leader) = (cx.now(), self.raft.is_leader());
        for query in std::mem::take(&mut self.blocked_queries) {
            if !is_leader {
                self.handle_request(cx, query.caller, query.request);
            } else if now >= query.deadline || !self.should_block(query.request.operation()) {
                self.raft.serve(cx, query.caller, query.request);
            } else {
                self.blocked_queries.push(query);
            }
        }
    }

    /// Proposes a catalogue update for each agent whose gossip status has changed. Only the leader
    /// reconciles.
    fn reconcile(&mut self, cx: &mut Cx<'_>) {
        if !self.raft.is_leader() {
            return self.proposed_health.clear();
        }
        for node in cx.members(AGENT).to_vec() {
            let Some((_, status)) = self.gossip.member_state(node) else { continue };
            let alive = matches!(status, Status::Alive | Status::Suspect);
            let recorded =
                self.proposed_health.get(&node).copied().or(self.catalogue().is_alive(node));
            if recorded != Some(alive) {
                self.proposed_health.insert(node, alive);
                self.propose(cx, Operation::SerfHealth(node, alive));
            }
        }
    }

    fn expire_sessions(&mut self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Sessions, SESSION_CHECK_INTERVAL);
        if self.raft.is_leader() {
            for session in self.deadlines.expired_keys(cx.now()) {
                cx.mark("session-ended");
                self.expired_sessions.push(session);
                self.propose(cx, Operation::Close(session));
            }
        }
    }

    /// Updates session deadlines, the lock delay and waiting requests after Raft has processed an
    /// input.
    fn after_raft_step(&mut self, cx: &mut Cx<'_>) {
        let (now, lifetime) = (cx.now(), self.config.session_ttl * 2);
        let resets_timers = self.config.bug != Bug::SessionTimerNotResetOnNewLeader;
        let sessions = self.raft.service().sessions().map(|session| (session, lifetime));
        let tracks_deadlines = self.raft.is_leader() || !resets_timers;
        self.deadlines.update(now, tracks_deadlines, Span::ZERO, sessions);
        let lost = self.catalogue().lock().lost;
        if lost > self.lock_lost_index {
            (self.lock_lost_index, self.delayed_until) = (lost, now + self.config.lock_delay);
        }
        let leader = self.raft.leader();
        self.fail_forwarded_queries(cx, |server| Some(server) != leader);
        for (caller, request) in self.raft.take_waiting() {
            self.handle_request(cx, caller, request);
        }
        if !self.blocked_queries.is_empty() {
            self.process_blocked_queries(cx);
        }
    }

    pub(super) fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.raft.on_start(cx);
        let gossip = &mut self.gossip;
        cx.part(Message::Gossip, Timer::Gossip, |cx| gossip.on_start(cx));
        self.lock_lost_index = self.catalogue().lock().lost;
        cx.set_timer(Timer::Sessions, SESSION_CHECK_INTERVAL);
        cx.set_timer(Timer::Reconcile, self.config.reconcile_interval);
    }

    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Ask(request) => self.handle_request(cx, from, request),
            Message::Forward(caller, request) => self.handle_request(cx, caller, request),
            Message::Raft(message) => self.raft.on_message(cx, from, *message),
            Message::Gossip(message) => {
                let gossip = &mut self.gossip;
                cx.part(Message::Gossip, Timer::Gossip, |cx| gossip.on_message(cx, from, message));
            }
            Message::Tell(_) => {}
        }
        self.after_raft_step(cx);
        self.reconcile(cx);
    }

    pub(super) fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::Raft(timer) => self.raft.on_timer(cx, timer),
            Timer::Gossip(timer) => {
                let gossip = &mut self.gossip;
                cx.part(Message::Gossip, Timer::Gossip, |cx| gossip.on_timer(cx, timer));
            }
            Timer::Sessions => self.expire_sessions(cx),
            Timer::Reconcile => {
                cx.set_timer(Timer::Reconcile, self.config.reconcile_interval);
                self.proposed_health.clear();
            }
            _ => {}
        }
        self.after_raft_step(cx);
        self.reconcile(cx);
    }

    pub(super) fn on_disk(
        &mut self,
        cx: &mut Cx<'_>,
        ticket: Ticket,
        result: Result<(), DiskError>,
    ) {
        self.raft.on_disk(cx, ticket, result);
        self.after_raft_step(cx);
    }

    pub(super) fn on_connection_lost(&mut self, cx: &mut Cx<'_>, peer: NodeId) {
        self.forwarded_queries.remove(&peer);
        self.fail_forwarded_queries(cx, |server| server == peer);
    }

    pub(super) fn view(&self, view: &mut View) {
        self.raft.view(view);
        view.field("sessions", self.catalogue().sessions().count());
        let lock = self.catalogue().lock();
        match lock.holder {
            Some(session) => view.field("lock", session.node),
            None => view.field("lock", "free"),
        }
        view.field("value", lock.value);
        view.field("instances", self.catalogue().healthy_instances().count());
    }
}
