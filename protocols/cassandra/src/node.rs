//! A Cassandra node, which stores replicas of some rows and coordinates the requests that it
//! receives.
//!
//! Invariant: for each row, a replica retains the greatest cell that it has received, until a
//! tombstone expires and is purged.

use super::config::{CommitLogSync, Config, Level};
use super::coordinator::{Read, Write};
use super::gossip::Gossip;
use super::join::Standing;
use super::message::{Call, Message};
use super::paxos::{Ballot, Paxos, Round};
use super::ring::Ring;
use super::table::{Cell, Stamp, Table, TableOp, digest};
use super::{Timer, gossip};
use squall::engine::disk::Replay;
use squall::prelude::*;
use std::borrow::Cow;
use std::collections::BTreeMap;

pub(super) type Cx<'a> = Context<'a, Server>;

/// Name of the commit log file.
const COMMIT_LOG: &str = "commitlog";
/// Name of the file that stores the Paxos state of lightweight transactions (`system.paxos`).
const PAXOS: &str = "paxos";

/// An entry in the commit log.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
enum Record {
    Mutation(Key, Cell),
    /// The row's tombstone was purged.
    Purged(Key),
}

/// A Cassandra node, which acts as both replica and coordinator.
#[derive(Debug)]
pub struct Server {
    pub(super) config: Config,
    id: NodeId,
    restarts: u32,
    pub(super) ring: Ring,
    pub(super) standing: Standing,
    pub(super) rows: BTreeMap<Key, Cell>,
    pub(super) paxos: BTreeMap<Key, Paxos>,
    pub(super) gossip: Gossip,
    /// Writes that other nodes have missed, stored for hinted handoff.
    pub(super) hints: BTreeMap<NodeId, BTreeMap<Key, Cell>>,
    /// The operations that this node is coordinating.
    pub(super) calls: BTreeMap<Call, Pending>,
    called: u64,
    /// The highest timestamp that this node has issued or seen in a ballot.
    pub(super) latest: Stamp,
    pub(super) seen: Seen,
}

/// An operation for which the coordinator is awaiting replica responses.
#[derive(Debug)]
pub(super) enum Pending {
    Write(Write),
    Read(Read),
    Round(Round),
}

/// A record of the last handler's actions, for monitors.
#[derive(Debug, Default)]
pub(super) struct Seen {
    /// Writes that this node started to coordinate.
    pub(super) begun: Vec<(Key, Cell)>,
    pub(super) confirmed: Vec<(Key, Cell)>,
    /// The row and ballot of each completed serial read or failed condition.
    pub(super) final_reads: Vec<(Key, Ballot)>,
    /// The row and original ballot of each decided proposal.
    pub(super) decided: Vec<(Key, Ballot)>,
    /// Number of conditional writes acknowledged as applied.
    pub(super) applied: u64,
}

/// The rows that result from replaying the commit log.
#[derive(Clone, Default, PartialEq)]
struct Memtable(BTreeMap<Key, Cell>);

impl Replay for Memtable {
    type Record = Record;

    fn apply(&mut self, record: Record) {
        match record {
            Record::Mutation(key, cell) => self.0.insert(key, cell),
            Record::Purged(key) => self.0.remove(&key),
        };
    }
}

impl Server {
    pub(super) fn new(config: &Config, boot: &Boot) -> Server {
        let own = boot.founder.then_some(boot.id);
        let nodes: Vec<NodeId> = boot.peers().chain(own).collect();
        let (tokens, copies) = (config.num_tokens.get(), config.replication_factor.get());
        Server {
            config: config.clone(),
            id: boot.id,
            restarts: boot.restarts,
            ring: Ring::new(&nodes, tokens, copies),
            standing: if boot.founder { Standing::Member } else { Standing::New },
            rows: BTreeMap::new(),
            paxos: BTreeMap::new(),
            gossip: Gossip::default(),
            hints: BTreeMap::new(),
            calls: BTreeMap::new(),
            called: u64::from(boot.restarts) << 32,
            latest: Stamp::default(),
            seen: Seen::default(),
        }
    }

    /// Returns this replica's cell for a row.
    pub(super) fn row(&self, key: Key) -> Option<Cell> {
        self.rows.get(&key).copied()
    }

    pub(super) fn next_call(&mut self) -> Call {
        self.called += 1;
        Call(self.called)
    }

    /// Returns a timestamp that is greater than any this node has issued before.
    pub(super) fn stamp(&mut self, cx: &Cx<'_>) -> Stamp {
        self.latest = Stamp::at(cx.wall_clock()).max(Stamp(self.latest.0 + 1));
        self.latest
    }

    /// Stores and logs a cell if it is greater than the row's current cell.
    pub(super) fn take(&mut self, cx: &mut Cx<'_>, key: Key, cell: Cell) {
        if self.rows.get(&key).is_some_and(|held| *held >= cell) {
            return;
        }
        self.rows.insert(key, cell);
        cx.disk().log(COMMIT_LOG).append(&Record::Mutation(key, cell));
        if self.config.commitlog_sync == CommitLogSync::Batch {
            cx.disk().sync_file(COMMIT_LOG);
        }
    }

    /// Drops tombstones older than `gc_grace`, as compaction would.
    pub(super) fn purge(&mut self, cx: &mut Cx<'_>) {
        let now = Stamp::at(cx.wall_clock()).0;
        let grace = self.config.gc_grace.as_nanos() / 1000;
        let is_over = |cell: &Cell| cell.deleted && cell.stamp.0.saturating_add(grace) < now;
        let over = self.rows.iter().filter(|(_, cell)| is_over(cell)).map(|(key, _)| *key);
        for key in over.collect::<Vec<_>>() {
            cx.mark("tombstone-dropped");
            self.rows.remove(&key);
            cx.disk().log(COMMIT_LOG).append(&Record::Purged(key));
        }
    }

    /// Syncs a row's Paxos state to disk. A replica must do this before it responds.
    pub(super) fn keep_paxos(&mut self, cx: &mut Cx<'_>, key: Key) {
        cx.disk().log(PAXOS).append(&(key, self.paxos.get(&key).copied().unwrap_or_default()));
        cx.disk().sync_file(PAXOS);
    }

    fn load(&mut self, cx: &mut Cx<'_>) {
        self.rows = cx.disk().log(COMMIT_LOG).replay(Memtable::default()).0;
        self.paxos = cx.disk().log(PAXOS).replay(BTreeMap::new());
        self.load_hints(cx);
        self.load_ring(cx);
    }

    /// Handles a client request. `stamp` is the client-assigned write timestamp, if any.
    fn on_request(
        &mut self,
        cx: &mut Cx<'_>,
        client: NodeId,
        request: Request<Table>,
        stamp: Option<Stamp>,
    ) {
        if self.standing != Standing::Member {
            return tell(cx, client, request.redirect(None));
        }
        let serial = self.config.read_level(request.process.client) == Level::Serial;
        match *request.operation() {
            TableOp::Read { .. } if !serial => self.read(cx, client, request),
            TableOp::Write { .. } | TableOp::Delete { .. } => {
                self.write(cx, client, request, stamp);
            }
            TableOp::Read { .. } | TableOp::Cas { .. } => self.begin_round(cx, client, request),
        }
    }

    /// Handles a coordinator's request in this node's role as a replica.
    fn serve(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        let answer = match message {
            Message::Mutate(call, key, cell) => {
                self.take(cx, key, cell);
                Message::Mutated(call)
            }
            Message::Read(call, key, true) => Message::Row(call, self.row(key)),
            Message::Read(call, key, false) => Message::Digest(call, digest(key, self.row(key))),
            Message::Prepare(call, key, ballot) => {
                Message::Promise(call, self.on_prepare(cx, key, ballot))
            }
            Message::Propose(call, key, proposal) => {
                Message::Accepted(call, self.on_propose(cx, key, proposal))
            }
            Message::Commit(call, key, proposal) => {
                self.on_commit(cx, key, proposal);
                Message::Mutated(call)
            }
            _ => return,
        };
        cx.send(from, answer);
    }
}

pub(super) fn tell(cx: &mut Cx<'_>, client: NodeId, reply: Reply<Table>) {
    cx.send(client, Message::Tell(reply));
}

impl Node for Server {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.load(cx);
        self.gossip.begin(cx.now());
        cx.set_timer(Timer::Gossip, gossip::INTERVAL);
        cx.set_timer(Timer::Hints, self.config.hints_flush_period);
        cx.set_timer(Timer::Sync, self.config.commitlog_sync_period);
        if let Some(every) = self.config.repair_every {
            cx.set_timer(Timer::Repair, every);
        }
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        self.seen = Seen::default();
        match message {
            Message::Ask(request) => self.on_request(cx, from, request, None),
            Message::AskAt(request, stamp) => self.on_request(cx, from, request, Some(stamp)),
            Message::Mutated(call) => self.on_mutated(cx, from, call),
            Message::Row(call, row) => self.on_row(cx, from, call, row),
            Message::Digest(call, digest) => self.on_digest(cx, from, call, digest),
            Message::Promise(call, promise) => self.on_promise(cx, from, call, promise),
            Message::Accepted(call, accepted) => self.on_accepted(cx, call, accepted),
            Message::Gossip(states, wants) => self.on_gossip(cx, from, &states, wants),
            Message::Hints(rows) => {
                rows.iter().for_each(|(key, cell)| self.take(cx, *key, *cell));
                cx.send(from, Message::HintsTaken(rows));
            }
            Message::HintsTaken(rows) => self.drop_hints(from, &rows),
            Message::Tree(leaves) => self.on_tree(cx, from, &leaves),
            Message::Stream(leaves, rows, wants) => self.on_stream(cx, from, leaves, rows, wants),
            Message::Fetch => self.hand_over(cx, from),
            Message::HandOver(rows, paxos) => self.take_over(cx, from, rows, paxos),
            Message::Tell(_) => {}
            request => self.serve(cx, from, request),
        }
    }

    fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        self.seen = Seen::default();
        match timer {
            Timer::Call(call) => self.time_out(cx, call),
            Timer::Again(call) => self.prepare(cx, call),
            Timer::Gossip => self.spread(cx, self.id, self.restarts),
            Timer::Hints => self.flush_hints(cx),
            Timer::Repair => self.repair(cx),
            Timer::Join => self.fetch(cx),
            Timer::Sync => {
                cx.disk().begin_sync();
                cx.set_timer(Timer::Sync, self.config.commitlog_sync_period);
            }
        }
    }

    fn on_disk(&mut self, _: &mut Cx<'_>, _: Ticket, _: Result<(), DiskError>) {
        self.seen = Seen::default();
    }

    fn on_session(&mut self, cx: &mut Cx<'_>, peer: NodeId, session: Session) {
        self.seen = Seen::default();
        if session == Session::Down {
            self.fetch_again(cx, peer);
        }
    }

    fn kind(message: &Message) -> Cow<'static, str> {
        Cow::Borrowed(message.kind())
    }

    fn view(&self, view: &mut View) {
        view.role(if self.standing == Standing::Member { "node" } else { "joining" });
        let rows = self.rows.iter().map(|(key, cell)| match cell.seen() {
            Some(value) => format!("{key}={value}"),
            None => format!("{key} deleted"),
        });
        view.field("rows", rows.collect::<Vec<_>>().join(" "));
        for node in self.ring.joining() {
            view.field("awaits", node);
        }
        view.field("hints", self.hints.values().map(BTreeMap::len).sum::<usize>());
        view.field("calls", self.calls.len());
    }
}
