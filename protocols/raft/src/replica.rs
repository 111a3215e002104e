//! The state of a Raft server, and the dispatch of its messages and timers.
//!
//! Invariant: every handler ends by flushing its writes or starting to, so everything that a server
//! has acknowledged is on disk. The commit and applied indices are volatile, and decrease only on
//! restart.

use super::config::{Bug, Config, Reads};
use super::election::Votes;
use super::following::PendingAck;
use super::leadership::LeaderState;
use super::log::{Index, Log, Term};
use super::message::Message;
use super::monitors::ObservedServer;
use super::service::Service;
use super::state_machine::{ApplyResult, StateMachine};
use super::storage::Storage;
use super::store::Store;
use squall::prelude::*;
use std::borrow::Cow;
use std::fmt;

pub(super) type Cx<'a, S> = Context<'a, Replica<S>>;

/// The time that applying entries takes when the `apply-slowly` fault point fires.
const SLOW_APPLY_DELAY: Span = Span::millis(20);

/// A Raft server.
#[derive(Debug)]
pub struct Replica<S: Service = Store> {
    pub(super) id: NodeId,
    pub(super) config: Config,
    pub(super) storage: Storage<S>,
    pub(super) role: Role<S>,
    /// The leader of the current term, if known.
    pub(super) leader: Option<NodeId>,
    /// The time of the last message from a leader. Initialised to the boot time, because a message
    /// may have arrived just before a restart.
    pub(super) last_leader_contact: LocalTime,
    /// Whether a follower withholds its vote until its own election timeout has expired.
    pub(super) votes_after_own_timeout: bool,
    /// The acknowledgement to send to the leader once the log is durable.
    pub(super) pending_ack: Option<PendingAck>,
    pub(super) commit: Index,
    pub(super) applied: Index,
    pub(super) machine: StateMachine<S>,
}

/// A server's role in the current term.
#[derive(Debug)]
pub(super) enum Role<S: Service> {
    Follower,
    PreCandidate(Votes),
    Candidate(Votes),
    Leader(Box<LeaderState<S>>),
}

/// A server's timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Timer {
    /// The election timeout of a follower or candidate.
    Election,
    /// Triggers the leader's next heartbeat.
    Heartbeat,
    /// Triggers the leader's check that a majority is still reachable.
    Quorum,
    /// Triggers a snapshot.
    Compact,
}

/// A request, and the client to reply to.
#[derive(Debug)]
pub(super) struct ClientRequest<S: Service> {
    pub(super) client: NodeId,
    pub(super) request: RequestOf<S::Operation>,
}

impl<S: Service> Replica<S> {
    /// Creates a server for a cluster in which all nodes are Raft servers.
    #[must_use]
    pub fn new(config: &Config, boot: &Boot) -> Replica<S> {
        let mut initial_members: Vec<NodeId> = boot.peers().collect();
        if boot.founder {
            initial_members.push(boot.id);
            initial_members.sort_unstable();
        }
        Replica::with_members(initial_members, config, boot)
    }

    /// Creates a server for a cluster with the given initial members.
    #[must_use]
    pub fn with_members(initial_members: Vec<NodeId>, config: &Config, boot: &Boot) -> Replica<S> {
        let fresh = Replica::empty(config, boot.id, initial_members);
        Replica { storage: fresh.storage.with_boot(boot), ..fresh }
    }

    /// Creates a server without peers, for testing monitors.
    #[cfg(test)]
    pub(super) fn without_peers(id: NodeId) -> Replica<S> {
        Replica::empty(&Config::default(), id, vec![id])
    }

    fn empty(config: &Config, id: NodeId, initial_members: Vec<NodeId>) -> Replica<S> {
        Replica {
            id,
            storage: Storage::new(config, initial_members),
            config: config.clone(),
            role: Role::Follower,
            leader: None,
            last_leader_contact: LocalTime::default(),
            votes_after_own_timeout: false,
            pending_ack: None,
            commit: Index::ZERO,
            applied: Index::ZERO,
            machine: StateMachine::default(),
        }
    }

    /// Returns the current term.
    #[must_use]
    pub fn term(&self) -> Term {
        self.storage.term()
    }

    /// Returns true if this server is the leader of its current term.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// Returns the leader of the current term, if known.
    #[must_use]
    pub fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    /// Returns the replicated service, with the entries applied so far.
    #[must_use]
    pub fn service(&self) -> &S {
        &self.machine.service
    }

    /// Returns the log.
    pub fn log(&self) -> &Log<S::Operation> {
        self.storage.log()
    }

    /// Returns the commit index.
    #[must_use]
    pub fn commit(&self) -> Index {
        self.commit
    }

    /// Returns the index of the last applied entry.
    #[must_use]
    pub fn applied(&self) -> Index {
        self.applied
    }

    /// Returns the members according to the committed entries.
    #[must_use]
    pub fn members(&self) -> Vec<NodeId> {
        self.storage.configuration().members_at(self.commit).into_owned()
    }

    /// Returns the members according to the whole log, including uncommitted entries.
    #[must_use]
    pub fn latest_members(&self) -> &[NodeId] {
        self.storage.configuration().members()
    }

    /// Returns a hash of the applied state.
    #[must_use]
    pub fn fingerprint(&self) -> u64 {
        self.machine.fingerprint()
    }

    pub(super) fn has_bug(&self, bug: Bug) -> bool {
        self.config.bug == bug
    }

    /// Returns the number of servers that form a majority.
    pub(super) fn majority(&self) -> usize {
        self.storage.configuration().majority()
    }

    pub(super) fn reset_election_timer(&self, cx: &mut Cx<'_, S>) {
        let after = cx.random_span(self.config.election_timeout);
        cx.set_timer(Timer::Election, after);
    }

    fn on_request(&mut self, cx: &mut Cx<'_, S>, client: NodeId, request: RequestOf<S::Operation>) {
        if !self.is_leader() {
            return cx.send(client, Message::Reply(request.redirect(self.leader)));
        }
        let read = S::is_read(request.operation());
        let client_request = ClientRequest { client, request };
        match self.config.reads {
            Reads::ReadIndex | Reads::Lease if read => self.handle_read(cx, client_request),
            Reads::ReadIndex | Reads::Lease | Reads::Log => self.propose(cx, client_request),
        }
    }

    /// Applies the entries that are committed and locally durable, and replies to waiting clients.
    #[inline]
    pub(super) fn apply_committed(&mut self, cx: &mut Cx<'_, S>) {
        let until = self.commit.min(self.storage.durable_index());
        if self.applied < until {
            self.apply_entries(cx, until);
        }
    }

    #[inline(never)]
    fn apply_entries(&mut self, cx: &mut Cx<'_, S>, until: Index) {
        if cx.chance("apply-slowly") {
            cx.work(SLOW_APPLY_DELAY);
        }
        let deduplicate = !self.has_bug(Bug::NoSessionDedup);
        while self.applied < until {
            let index = self.applied.next();
            let entry = self.storage.log().entry(index).expect("what is committed is in the log");
            let applied = self.machine.apply(&entry.command, deduplicate);
            self.applied = index;
            if let ApplyResult::Again(_) = applied {
                cx.mark("duplicate-suppressed");
            }
            self.reply_to_proposal(cx, index, applied);
        }
        self.storage.save_applied_state(cx, self.applied, &self.machine);
        self.maybe_schedule_snapshot(cx);
    }

    fn role_name(&self) -> &'static str {
        match self.role {
            Role::Follower => "follower",
            Role::PreCandidate(_) => "pre-candidate",
            Role::Candidate(_) => "candidate",
            Role::Leader(_) => "leader",
        }
    }
}

impl ObservedServer for Replica {
    fn term(&self) -> Term {
        self.term()
    }
    fn vote(&self) -> Option<NodeId> {
        self.storage.vote()
    }
    fn is_leader(&self) -> bool {
        self.is_leader()
    }
    fn log(&self) -> &Log {
        self.log()
    }
    fn commit(&self) -> Index {
        self.commit()
    }
    fn applied(&self) -> Index {
        self.applied()
    }
    fn members(&self) -> Cow<'_, [NodeId]> {
        self.storage.configuration().members_at(self.commit)
    }
    fn latest_members(&self) -> &[NodeId] {
        self.latest_members()
    }
    fn fingerprint(&self) -> u64 {
        self.fingerprint()
    }
}

impl<S: Service> Node for Replica<S> {
    type Message = Message<S>;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Cx<'_, S>) {
        self.storage.load(cx);
        self.restore_state(cx);
        self.last_leader_contact = cx.now();
        self.reset_election_timer(cx);
        self.storage.flush(cx);
    }

    fn on_message(&mut self, cx: &mut Cx<'_, S>, from: NodeId, message: Message<S>) {
        match message {
            Message::Request(request) => self.on_request(cx, from, request),
            Message::PreVote(ballot) => self.on_pre_vote(cx, from, ballot),
            Message::PreVoteReply(vote) => self.on_pre_vote_reply(cx, from, vote),
            Message::RequestVote(ballot) => self.on_request_vote(cx, from, ballot),
            Message::VoteReply(vote) => self.on_vote_reply(cx, from, vote),
            Message::AppendEntries(append) => self.on_append_entries(cx, from, append),
            Message::InstallSnapshot(install) => self.on_install_snapshot(cx, from, install),
            Message::AppendReply(appended) => self.on_append_reply(cx, from, appended),
            Message::Reconfigure(change) => self.on_reconfigure(cx, from, change),
            Message::Reply(_) | Message::Reconfigured(_) => {
                unreachable!("an answer is sent to who asks from outside")
            }
        }
        self.storage.flush(cx);
    }

    fn on_disk(&mut self, cx: &mut Cx<'_, S>, ticket: Ticket, result: Result<(), DiskError>) {
        self.storage.on_sync_done(cx, ticket, result);
        self.send_pending_ack(cx);
        self.on_leader_log_written(cx);
        self.apply_committed(cx);
        self.serve_reads(cx);
        self.storage.flush(cx);
    }

    fn on_timer(&mut self, cx: &mut Cx<'_, S>, timer: Timer) {
        match timer {
            Timer::Election => self.start_pre_vote(cx),
            Timer::Heartbeat => self.on_heartbeat(cx),
            Timer::Quorum => self.on_quorum_check(cx),
            Timer::Compact => self.take_snapshot(cx),
        }
        self.storage.flush(cx);
    }

    fn view(&self, view: &mut View) {
        view.role(self.role_name());
        view.field("term", self.term());
        view.field("vote", NodeList(self.storage.vote().as_slice()));
        view.field("commit", self.commit);
        view.field("applied", self.applied);
        view.field("snapshot", format_args!("{:?}", self.storage.snapshot().last));
        view.field("last", format_args!("{:?}", self.log().last()));
        view.field("leader", NodeList(self.leader.as_slice()));
        view.field("members", NodeList(self.storage.configuration().members()));
    }

    fn kind(message: &Message<S>) -> Cow<'static, str> {
        Cow::Borrowed(message.kind())
    }
}

/// Displays a list of servers as `n1 n3`, or as `none` if it is empty.
struct NodeList<'a>(&'a [NodeId]);

impl fmt::Display for NodeList<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some((first, others)) = self.0.split_first() else { return f.write_str("none") };
        first.fmt(f)?;
        others.iter().try_for_each(|other| write!(f, " {other}"))
    }
}
