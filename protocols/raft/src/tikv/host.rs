//! A node that drives TiKV's `RawNode`: it passes in messages and ticks, and processes each
//! `Ready`.
//!
//! The node follows the library's documented contract. A leader sends messages before persisting,
//! other roles send afterwards, and committed entries are applied once, in order.

use super::packet::Message;
use super::shelf::{Shelf, bytes_of, decoded, index, node, number};
use super::{settings, tick};
use crate::config::{Config, Reads};
use crate::log::{Command, Index, Log, Position, Term};
use crate::machine::{self, Machine};
use crate::monitors::Server;
use crate::service::Service;
use crate::snapshot::Snapshot;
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
    shelf: Option<Shelf>,
    raw: Option<RawNode<Shelf>>,
    machine: Machine,
    applied: Index,
    /// The seed from which election timeouts are derived.
    drawn: u64,
    role: StateRole,
    /// Clients waiting for a command to be applied, keyed by session and sequence number.
    writes: BTreeMap<(Process, u64), (NodeId, Request<Kv>)>,
    /// Reads waiting for their read index, keyed by read id.
    asked: BTreeMap<u64, (NodeId, Request<Kv>)>,
    /// Reads waiting for their read index to be applied.
    reads: Vec<(Index, NodeId, Request<Kv>)>,
    reads_asked: u64,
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
        let mut founders: Vec<NodeId> = boot.peers().chain([boot.id]).collect();
        founders.sort_unstable();
        let storage = Storage::new(config, founders.clone()).of(boot);
        Host {
            id: boot.id,
            config: config.clone(),
            shelf: Some(Shelf { storage, founders }),
            raw: None,
            machine: Machine::default(),
            applied: Index::ZERO,
            drawn: 0,
            role: StateRole::Follower,
            writes: BTreeMap::new(),
            asked: BTreeMap::new(),
            reads: Vec::new(),
            reads_asked: 0,
        }
    }

    fn raw(&self) -> &RawNode<Shelf> {
        self.raw.as_ref().expect("a server that has booted runs the library")
    }

    fn raw_mut(&mut self) -> &mut RawNode<Shelf> {
        self.raw.as_mut().expect("a server that has booted runs the library")
    }

    fn storage(&mut self) -> &mut Storage {
        &mut self.raw_mut().mut_store().storage
    }

    /// Calls the library, then overwrites its randomized election timeout with a deterministic one.
    fn call<R>(&mut self, work: impl FnOnce(&mut RawNode<Shelf>) -> R) -> R {
        let (config, drawn) = (&self.config, self.drawn);
        let raw = self.raw.as_mut().expect("a server that has booted runs the library");
        let done = work(raw);
        let bounds = settings(config, 1, 0);
        let (least, most) = (bounds.min_election_tick, bounds.max_election_tick);
        let (term, role) = (raw.raft.term, raw.raft.state as u32);
        let words = hashed([term as u32, (term >> 32) as u32, role, 0], drawn);
        let timeout = least + words[0] as usize % (most - least);
        raw.raft.set_randomized_election_timeout(timeout);
        done
    }

    fn leader(&self) -> Option<NodeId> {
        node(self.raw().raft.leader_id).filter(|leader| *leader != self.id)
    }

    fn on_request(&mut self, cx: &mut Cx<'_>, client: NodeId, request: Request<Kv>) {
        if !self.is_leader() {
            return cx.send(client, Message::Reply(request.redirect(self.leader())));
        }
        let read = matches!(request.operation(), KvOp::Read { .. });
        if read && self.config.reads != Reads::Log {
            self.reads_asked += 1;
            let name = self.reads_asked;
            self.asked.insert(name, (client, request));
            return self.call(|raw| raw.read_index(name.to_be_bytes().to_vec()));
        }
        let (session, number, operation) = (request.process, request.number, *request.operation());
        let command = bytes_of(&Command::Operate { session, number, operation });
        self.writes.insert((session, number), (client, request));
        // The library rejects proposals while too many are in flight. The client then retries.
        let _ = self.call(|raw| raw.propose(Vec::new(), command));
    }

    /// Processes the library's `Ready` batches until none is left.
    fn settle(&mut self, cx: &mut Cx<'_>) {
        while self.raw().has_ready() {
            let mut ready = self.call(RawNode::ready);
            self.post(cx, ready.take_messages());
            if !ready.snapshot().is_empty() {
                self.install(cx, ready.snapshot());
            }
            for read in ready.take_read_states() {
                self.may_read(&read);
            }
            self.apply(cx, ready.take_committed_entries());
            self.keep(cx, ready.take_entries(), ready.hs());
            self.storage().flush(cx);
            self.post(cx, ready.take_persisted_messages());
            let mut light = self.call(|raw| raw.advance(ready));
            self.post(cx, light.take_messages());
            self.apply(cx, light.take_committed_entries());
            self.call(RawNode::advance_apply);
        }
        self.serve_reads(cx);
        self.change_role(cx);
        self.watch_log(cx);
    }

    fn post(&mut self, cx: &mut Cx<'_>, messages: Vec<eraftpb::Message>) {
        for message in messages {
            if let Some(to) = node(message.to) {
                cx.send(to, Message::of(&message));
            }
        }
    }

    /// Persists the term, the vote and `entries`, overwriting any existing entries at those
    /// indices.
    fn keep(&mut self, cx: &mut Cx<'_>, entries: Vec<eraftpb::Entry>, hard: Option<&HardState>) {
        let storage = self.storage();
        if let Some(first) = entries.first()
            && index(first.index) <= storage.log().last().index
        {
            storage.cut(cx, index(first.index));
            cx.mark("log-truncated");
        }
        entries.iter().for_each(|entry| storage.append(cx, decoded(entry)));
        let Some(hard) = hard else { return };
        let (term, vote) = (Term::of(hard.term), node(hard.vote));
        if term > storage.term() {
            storage.enter(cx, term, vote);
        } else if let Some(vote) = vote {
            storage.cast(cx, vote);
        }
    }

    fn install(&mut self, cx: &mut Cx<'_>, snapshot: &eraftpb::Snapshot) {
        let snapshot: Snapshot =
            postcard::from_bytes(&snapshot.data).expect("a snapshot is what its sender made it");
        self.machine = snapshot.machine.clone();
        self.applied = snapshot.last.index;
        self.storage().compact(cx, Rc::new(snapshot));
        cx.mark("snapshot-installed");
    }

    fn apply(&mut self, cx: &mut Cx<'_>, entries: Vec<eraftpb::Entry>) {
        for entry in &entries {
            self.applied = index(entry.index);
            let command = decoded(entry).command;
            let applied = self.machine.apply(&command, true);
            let Command::Operate { session, number, .. } = command else { continue };
            let waiting = self.writes.remove(&(session, number));
            let answer = match applied {
                machine::Applied::Done(answer) => answer,
                machine::Applied::Again(answer) => {
                    cx.mark("duplicate-suppressed");
                    answer
                }
                machine::Applied::Nothing => continue,
            };
            if let Some((client, request)) = waiting {
                cx.send(client, Message::Reply(request.reply(answer)));
            }
        }
    }

    fn may_read(&mut self, read: &raft::ReadState) {
        let Ok(name) = read.request_ctx.as_slice().try_into().map(u64::from_be_bytes) else {
            return;
        };
        if let Some((client, request)) = self.asked.remove(&name) {
            self.reads.push((index(read.index), client, request));
        }
    }

    fn serve_reads(&mut self, cx: &mut Cx<'_>) {
        let applied = self.applied;
        for (_, client, request) in self.reads.extract_if(.., |(at, ..)| *at <= applied) {
            let answer = self.machine.service.read(request.operation());
            cx.mark("read-index");
            cx.send(client, Message::Reply(request.reply(answer)));
        }
    }

    /// Detects role changes. When the leader steps down, its waiting clients are redirected.
    fn change_role(&mut self, cx: &mut Cx<'_>) {
        let now = self.raw().raft.state;
        let before = std::mem::replace(&mut self.role, now);
        match (before == StateRole::Leader, self.is_leader()) {
            (false, true) => cx.mark("leader-elected"),
            (true, false) => {
                cx.mark("leader-stepped-down");
                let leader = self.leader();
                let writes = std::mem::take(&mut self.writes).into_values();
                let asked = std::mem::take(&mut self.asked).into_values();
                for (client, request) in writes.chain(asked) {
                    cx.send(client, Message::Reply(request.redirect(leader)));
                }
            }
            (true, true) | (false, false) => {}
        }
    }

    /// Takes a snapshot once enough entries have been applied since the last one.
    fn watch_log(&mut self, cx: &mut Cx<'_>) {
        let (applied, held) = (self.applied, self.raw().store().storage.snapshot().last.index);
        if applied.count() - held.count() < self.config.snapshot_every.get() {
            return;
        }
        let last: Position = self.log().position(applied);
        let members = self.raw().store().founders.clone();
        let snapshot = Snapshot { last, machine: self.machine.clone(), members };
        self.storage().compact(cx, Rc::new(snapshot));
        cx.mark("snapshot-taken");
    }

    fn handle(&mut self, cx: &mut Cx<'_>, bytes: &[u8]) {
        // Ignore corrupted messages and messages from unknown peers.
        if let Some(message) = Message::decoded(bytes) {
            let _ = self.call(|raw| raw.step(message));
            self.settle(cx);
        }
    }
}

impl Node for Host {
    type Message = Message;
    type Timer = Tick;

    fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.drawn = cx.random().long();
        let mut shelf = self.shelf.take().expect("a server boots once");
        shelf.storage.load(cx);
        let snapshot = shelf.storage.snapshot().clone();
        self.machine = snapshot.machine.clone();
        self.applied = snapshot.last.index;
        let settings = settings(&self.config, number(self.id), self.applied.count());
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let raw = RawNode::new(&settings, shelf, &logger);
        self.raw = Some(raw.expect("a configuration that was checked is one"));
        self.call(|_| ());
        self.settle(cx);
        let first = cx.random_span(SpanRange::new(Span::ZERO, tick(&self.config)));
        cx.set_timer(Tick, first);
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Request(request) => {
                self.on_request(cx, from, request);
                self.settle(cx);
            }
            Message::Packet(bytes) => self.handle(cx, &bytes),
            Message::Reply(_) => {}
        }
    }

    fn on_timer(&mut self, cx: &mut Cx<'_>, Tick: Tick) {
        cx.set_timer(Tick, tick(&self.config));
        self.call(RawNode::tick);
        self.settle(cx);
    }

    fn on_session(&mut self, cx: &mut Cx<'_>, peer: NodeId, session: Session) {
        if session == Session::Down && !peer.is_client() {
            self.call(|raw| {
                raw.report_unreachable(number(peer));
                raw.report_snapshot(number(peer), SnapshotStatus::Failure);
            });
            self.settle(cx);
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

impl Server for Host {
    fn term(&self) -> Term {
        Term::of(self.raw().raft.term)
    }

    fn vote(&self) -> Option<NodeId> {
        node(self.raw().raft.vote)
    }

    fn is_leader(&self) -> bool {
        self.raw().raft.state == StateRole::Leader
    }

    fn log(&self) -> &Log {
        self.raw().store().storage.log()
    }

    fn commit(&self) -> Index {
        index(self.raw().raft.raft_log.committed)
    }

    fn applied(&self) -> Index {
        self.applied
    }

    fn members(&self) -> Cow<'_, [NodeId]> {
        Cow::Borrowed(&self.raw().store().founders)
    }

    fn latest_members(&self) -> &[NodeId] {
        &self.raw().store().founders
    }

    fn fingerprint(&self) -> u64 {
        self.machine.fingerprint()
    }
}
