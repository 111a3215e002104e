//! A node that drives TiKV's `RawNode`: it passes in messages and ticks, and processes each
//! `Ready`.
//!
//! The node follows the library's documented contract. A leader sends messages before persisting,
//! other roles send afterwards, and committed entries are applied once, in order.

use super::adapter::{StorageAdapter, decode_entry, to_bytes, to_index, to_node_id, to_peer_id};
use super::packet::Message;
use super::{library_config, tick_interval};
use crate::config::{Config, Reads};
use crate::log::{Command, Index, Log, Position, Term};
use crate::monitors::ObservedServer;
use crate::service::Service;
use crate::snapshot::Snapshot;
use crate::state_machine::{self, StateMachine};
use crate::storage::Storage;
use raft::eraftpb::{self, HardState};
use raft::{RawNode, SnapshotStatus, StateRole};
use squall::prelude::*;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;

type Cx<'a> = Context<'a, Host>;

/// The timer that advances the library's logical clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Tick;

/// A Raft server backed by TiKV's library.
pub struct Host {
    id: NodeId,
    config: Config,
    /// The storage, until `on_start` moves it into `raw`.
    store: Option<StorageAdapter>,
    raw: Option<RawNode<StorageAdapter>>,
    machine: StateMachine,
    applied: Index,
    /// The seed from which election timeouts are derived.
    timeout_seed: u64,
    role: StateRole,
    /// Clients waiting for a command to be applied, keyed by session and sequence number.
    writes: BTreeMap<(Process, u64), (NodeId, Request<Kv>)>,
    /// Reads waiting for their read index, keyed by read id.
    pending_reads: BTreeMap<u64, (NodeId, Request<Kv>)>,
    /// Reads waiting for their read index to be applied.
    reads: Vec<(Index, NodeId, Request<Kv>)>,
    last_read_id: u64,
}

impl fmt::Debug for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Host")
            .field("id", &self.id)
            .field("role", &self.role)
            .finish_non_exhaustive()
    }
}

impl Host {
    pub(super) fn new(config: &Config, boot: &Boot) -> Host {
        let mut initial_members: Vec<NodeId> = boot.peers().chain([boot.id]).collect();
        initial_members.sort_unstable();
        let storage = Storage::new(config, initial_members.clone()).with_boot(boot);
        Host {
            id: boot.id,
            config: config.clone(),
            store: Some(StorageAdapter { storage, initial_members }),
            raw: None,
            machine: StateMachine::default(),
            applied: Index::ZERO,
            timeout_seed: 0,
            role: StateRole::Follower,
            writes: BTreeMap::new(),
            pending_reads: BTreeMap::new(),
            reads: Vec::new(),
            last_read_id: 0,
        }
    }

    fn raw_node(&self) -> &RawNode<StorageAdapter> {
        self.raw.as_ref().expect("a server that has booted runs the library")
    }

    fn raw_node_mut(&mut self) -> &mut RawNode<StorageAdapter> {
        self.raw.as_mut().expect("a server that has booted runs the library")
    }

    fn storage(&mut self) -> &mut Storage {
        &mut self.raw_node_mut().mut_store().storage
    }

    /// Calls the library, then overwrites its randomized election timeout with a deterministic one.
    fn with_raw_node<R>(&mut self, work: impl FnOnce(&mut RawNode<StorageAdapter>) -> R) -> R {
        let (config, timeout_seed) = (&self.config, self.timeout_seed);
        let raw = self.raw.as_mut().expect("a server that has booted runs the library");
        let result = work(raw);
        let bounds = library_config(config, 1, 0);
        let (min, max) = (bounds.min_election_tick, bounds.max_election_tick);
        let (term, role) = (raw.raft.term, raw.raft.state as u32);
        let bits = philox_hash([term as u32, (term >> 32) as u32, role, 0], timeout_seed);
        let timeout = min + bits[0] as usize % (max - min);
        raw.raft.set_randomized_election_timeout(timeout);
        result
    }

    fn leader(&self) -> Option<NodeId> {
        to_node_id(self.raw_node().raft.leader_id).filter(|leader| *leader != self.id)
    }

    fn on_request(&mut self, cx: &mut Cx<'_>, client: NodeId, request: Request<Kv>) {
        if !self.is_leader() {
            return cx.send(client, Message::Reply(request.redirect(self.leader())));
        }
        let read = matches!(request.operation(), KvOp::Read { .. });
        if read && self.config.reads != Reads::Log {
            self.last_read_id += 1;
            let read_id = self.last_read_id;
            self.pending_reads.insert(read_id, (client, request));
            return self.with_raw_node(|raw| raw.read_index(read_id.to_be_bytes().to_vec()));
        }
        let (session, number, operation) = (request.process, request.number, *request.operation());
        let command = to_bytes(&Command::Operate { session, number, operation });
        self.writes.insert((session, number), (client, request));
        // The library rejects proposals while too many are in flight. The client then retries.
        let _ = self.with_raw_node(|raw| raw.propose(Vec::new(), command));
    }

    /// Processes the library's `Ready` batches until none is left.
    fn process_ready(&mut self, cx: &mut Cx<'_>) {
        while self.raw_node().has_ready() {
            let mut ready = self.with_raw_node(RawNode::ready);
            self.send_messages(cx, ready.take_messages());
            if !ready.snapshot().is_empty() {
                self.install_snapshot(cx, ready.snapshot());
            }
            for read in ready.take_read_states() {
                self.on_read_state(&read);
            }
            self.apply_entries(cx, ready.take_committed_entries());
            self.persist(cx, ready.take_entries(), ready.hs());
            self.storage().flush(cx);
            self.send_messages(cx, ready.take_persisted_messages());
            let mut light = self.with_raw_node(|raw| raw.advance(ready));
            self.send_messages(cx, light.take_messages());
            self.apply_entries(cx, light.take_committed_entries());
            self.with_raw_node(RawNode::advance_apply);
        }
        self.serve_reads(cx);
        self.handle_role_change(cx);
        self.maybe_take_snapshot(cx);
    }

    fn send_messages(&mut self, cx: &mut Cx<'_>, messages: Vec<eraftpb::Message>) {
        for message in messages {
            if let Some(to) = to_node_id(message.to) {
                cx.send(to, Message::encode(&message));
            }
        }
    }

    /// Persists the term, the vote and `entries`, overwriting any existing entries at those
    /// indices.
    fn persist(&mut self, cx: &mut Cx<'_>, entries: Vec<eraftpb::Entry>, hard: Option<&HardState>) {
        let storage = self.storage();
        if let Some(first) = entries.first()
            && to_index(first.index) <= storage.log().last().index
        {
            storage.truncate(cx, to_index(first.index));
            cx.mark("log-truncated");
        }
        entries.iter().for_each(|entry| storage.append(cx, decode_entry(entry)));
        let Some(hard) = hard else { return };
        let (term, vote) = (Term::new(hard.term), to_node_id(hard.vote));
        if term > storage.term() {
            storage.enter_term(cx, term, vote);
        } else if let Some(vote) = vote {
            storage.cast_vote(cx, vote);
        }
    }

    fn install_snapshot(&mut self, cx: &mut Cx<'_>, snapshot: &eraftpb::Snapshot) {
        let snapshot: Snapshot =
            postcard::from_bytes(&snapshot.data).expect("a snapshot is what its sender made it");
        self.machine = snapshot.machine.clone();
        self.applied = snapshot.last.index;
        self.storage().compact(cx, Rc::new(snapshot));
        cx.mark("snapshot-installed");
    }

    fn apply_entries(&mut self, cx: &mut Cx<'_>, entries: Vec<eraftpb::Entry>) {
        for entry in &entries {
            self.applied = to_index(entry.index);
            let command = decode_entry(entry).command;
            let applied = self.machine.apply(&command, true);
            let Command::Operate { session, number, .. } = command else { continue };
            let waiting = self.writes.remove(&(session, number));
            let result = match applied {
                state_machine::ApplyResult::Done(result) => result,
                state_machine::ApplyResult::Again(result) => {
                    cx.mark("duplicate-suppressed");
                    result
                }
                state_machine::ApplyResult::Nothing => continue,
            };
            if let Some((client, request)) = waiting {
                cx.send(client, Message::Reply(request.reply(result)));
            }
        }
    }

    fn on_read_state(&mut self, read: &raft::ReadState) {
        let Ok(read_id) = read.request_ctx.as_slice().try_into().map(u64::from_be_bytes) else {
            return;
        };
        if let Some((client, request)) = self.pending_reads.remove(&read_id) {
            self.reads.push((to_index(read.index), client, request));
        }
    }

    fn serve_reads(&mut self, cx: &mut Cx<'_>) {
        let applied = self.applied;
        for (_, client, request) in self.reads.extract_if(.., |(at, ..)| *at <= applied) {
            let result = self.machine.service.read(request.operation());
            cx.mark("read-index");
            cx.send(client, Message::Reply(request.reply(result)));
        }
    }

    /// Detects role changes. When the leader steps down, its waiting clients are redirected.
    fn handle_role_change(&mut self, cx: &mut Cx<'_>) {
        let now = self.raw_node().raft.state;
        let before = std::mem::replace(&mut self.role, now);
        match (before == StateRole::Leader, self.is_leader()) {
            (false, true) => cx.mark("leader-elected"),
            (true, false) => {
                cx.mark("leader-stepped-down");
                let leader = self.leader();
                let writes = std::mem::take(&mut self.writes).into_values();
                let pending_reads = std::mem::take(&mut self.pending_reads).into_values();
                for (client, request) in writes.chain(pending_reads) {
                    cx.send(client, Message::Reply(request.redirect(leader)));
                }
            }
            (true, true) | (false, false) => {}
        }
    }

    /// Takes a snapshot once enough entries have been applied since the last one.
    fn maybe_take_snapshot(&mut self, cx: &mut Cx<'_>) {
        let (applied, snapshot_index) =
            (self.applied, self.raw_node().store().storage.snapshot().last.index);
        if applied.count() - snapshot_index.count() < self.config.snapshot_every.get() {
            return;
        }
        let last: Position = self.log().position(applied);
        let members = self.raw_node().store().initial_members.clone();
        let snapshot = Snapshot { last, machine: self.machine.clone(), members };
        self.storage().compact(cx, Rc::new(snapshot));
        cx.mark("snapshot-taken");
    }

    fn on_packet(&mut self, cx: &mut Cx<'_>, bytes: &[u8]) {
        // Ignore corrupted messages and messages from unknown peers.
        if let Some(message) = Message::decode(bytes) {
            let _ = self.with_raw_node(|raw| raw.step(message));
            self.process_ready(cx);
        }
    }
}

impl Node for Host {
    type Message = Message;
    type Timer = Tick;

    fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.timeout_seed = cx.random().next_u64();
        let mut store = self.store.take().expect("a server boots once");
        store.storage.load(cx);
        let snapshot = store.storage.snapshot().clone();
        self.machine = snapshot.machine.clone();
        self.applied = snapshot.last.index;
        let settings = library_config(&self.config, to_peer_id(self.id), self.applied.count());
        let logger = slog::Logger::root(super::drain::SquallDrain, slog::o!());
        let raw = RawNode::new(&settings, store, &logger);
        self.raw = Some(raw.expect("a configuration that was checked is one"));
        self.with_raw_node(|_| ());
        self.process_ready(cx);
        let first = cx.random_span(SpanRange::new(Span::ZERO, tick_interval(&self.config)));
        cx.set_timer(Tick, first);
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Request(request) => {
                self.on_request(cx, from, request);
                self.process_ready(cx);
            }
            Message::Packet(bytes) => self.on_packet(cx, &bytes),
            Message::Reply(_) => {}
        }
    }

    fn on_timer(&mut self, cx: &mut Cx<'_>, Tick: Tick) {
        cx.set_timer(Tick, tick_interval(&self.config));
        self.with_raw_node(RawNode::tick);
        self.process_ready(cx);
    }

    fn on_session(&mut self, cx: &mut Cx<'_>, peer: NodeId, session: Session) {
        if session == Session::Down && !peer.is_client() {
            self.with_raw_node(|raw| {
                raw.report_unreachable(to_peer_id(peer));
                raw.report_snapshot(to_peer_id(peer), SnapshotStatus::Failure);
            });
            self.process_ready(cx);
        }
    }

    fn view(&self, view: &mut View) {
        let Some(raw) = &self.raw else { return };
        view.role(match raw.raft.state {
            StateRole::Leader => "leader",
            StateRole::Follower => "follower",
            StateRole::Candidate => "candidate",
            StateRole::PreCandidate => "pre-candidate",
        });
        view.field("term", raw.raft.term);
        view.field("commit", self.commit());
        view.field("applied", self.applied);
        view.field("last", format_args!("{:?}", self.log().last()));
    }

    fn kind(message: &Message) -> Cow<'static, str> {
        Cow::Owned(message.kind())
    }

    fn size(message: &Message) -> u64 {
        match message {
            Message::Packet(bytes) => bytes.len() as u64,
            Message::Request(_) | Message::Reply(_) => format!("{message:?}").len() as u64,
        }
    }
}

impl ObservedServer for Host {
    fn term(&self) -> Term {
        Term::new(self.raw_node().raft.term)
    }

    fn vote(&self) -> Option<NodeId> {
        to_node_id(self.raw_node().raft.vote)
    }

    fn is_leader(&self) -> bool {
        self.raw_node().raft.state == StateRole::Leader
    }

    fn log(&self) -> &Log {
        self.raw_node().store().storage.log()
    }

    fn commit(&self) -> Index {
        to_index(self.raw_node().raft.raft_log.committed)
    }

    fn applied(&self) -> Index {
        self.applied
    }

    fn members(&self) -> Cow<'_, [NodeId]> {
        Cow::Borrowed(&self.raw_node().store().initial_members)
    }

    fn latest_members(&self) -> &[NodeId] {
        &self.raw_node().store().initial_members
    }

    fn fingerprint(&self) -> u64 {
        self.machine.fingerprint()
    }
}
