//! A Cassandra node, which stores replicas of some rows and coordinates the requests that it
//! receives.
//!
//! Invariant: for each row, a replica retains the greatest cell that it has received, until a
//! tombstone expires and is purged.

use super::Timer;
use super::config::{CommitLogSync, Config, Level};
use super::coordinator::{PendingRead, PendingWrite};
use super::gossip::Gossip;
use super::hints::Hint;
use super::join::JoinState;
use super::message::{Call, Message};
use super::paxos::{Ballot, Paxos};
use super::read_latencies::ReadLatencies;
use super::ring::Ring;
use super::round::PaxosRound;
use super::table::{Cell, Stamp, Table, TableOp, digest};
use squall::engine::disk::Replay;
use squall::prelude::*;
use squall::sorted::VecMap;
use std::borrow::Cow;

pub(super) type Cx<'a> = Context<'a, Server>;

/// Name of the commit log file.
const COMMIT_LOG: &str = "commitlog";
/// Name of the file that stores the Paxos state of lightweight transactions (`system.paxos`).
const PAXOS: &str = "paxos";
/// How long a node keeps running after it has announced its shutdown
/// (`cassandra.shutdown_announce_in_ms`).
const SHUTDOWN_DELAY: Span = Span::secs(2);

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
    pub(super) join_state: JoinState,
    pub(super) rows: VecMap<Key, Cell>,
    pub(super) paxos: VecMap<Key, Paxos>,
    pub(super) gossip: Gossip,
    /// Writes that other nodes have missed, stored for hinted handoff.
    pub(super) hints: VecMap<NodeId, VecMap<Key, Hint>>,
    /// The operations that this node is coordinating.
    pub(super) calls: VecMap<Call, PendingCall>,
    last_call_id: u64,
    pub(super) read_latencies: ReadLatencies,
    /// Whether the node has announced its shutdown. It then refuses client requests.
    is_draining: bool,
    /// The highest timestamp that this node has issued or seen in a ballot.
    pub(super) latest_timestamp: Stamp,
    pub(super) observed: HandlerRecord,
    /// The write that this coordinator last acknowledged or decided, for the view.
    pub(super) last_completed: Option<(Key, Cell)>,
}

/// An operation for which the coordinator is awaiting replica responses.
#[derive(Debug)]
pub(super) enum PendingCall {
    Write(PendingWrite),
    Read(PendingRead),
    Round(PaxosRound),
}

/// A record of the last handler's actions, for monitors.
#[derive(Debug, Default)]
pub(super) struct HandlerRecord {
    /// Writes that this node started to coordinate.
    pub(super) started_writes: Vec<(Key, Cell)>,
    /// The process and number of the request that started them.
    pub(super) request: Option<(Process, u64)>,
    pub(super) acknowledged_writes: Vec<(Key, Cell)>,
    /// The serial reads and failed conditions that this node completed.
    pub(super) final_reads: Vec<FinalRead>,
    /// The row and original ballot of the update that this replica accepted.
    pub(super) accepted: Option<(Key, Ballot)>,
    /// Rows whose cell on this replica changed.
    pub(super) changed_rows: Vec<Key>,
    /// The row and original ballot of each decided proposal.
    pub(super) decided: Vec<(Key, Ballot)>,
    /// Number of conditional writes acknowledged as applied.
    pub(super) applied: u64,
}

/// A completed serial read or failed condition.
#[derive(Clone, Copy, Debug)]
pub(super) struct FinalRead {
    pub(super) key: Key,
    pub(super) ballot: Ballot,
    /// Whether the round went through the propose phase.
    pub(super) proposed: bool,
}

/// The rows that result from replaying the commit log.
#[derive(Clone, Default, PartialEq)]
struct Memtable(VecMap<Key, Cell>);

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
            join_state: if boot.founder { JoinState::Member } else { JoinState::New },
            rows: VecMap::new(),
            paxos: VecMap::new(),
            gossip: Gossip::default(),
            hints: VecMap::new(),
            calls: VecMap::new(),
            last_call_id: u64::from(boot.restarts) << 32,
            read_latencies: ReadLatencies::new(config.read_request_timeout),
            is_draining: false,
            latest_timestamp: Stamp::default(),
            observed: HandlerRecord::default(),
            last_completed: None,
        }
    }

    /// Returns this replica's cell for a row.
    pub(super) fn row(&self, key: Key) -> Option<Cell> {
        self.rows.get(&key).copied()
    }

    pub(super) fn next_call_id(&mut self) -> Call {
        self.last_call_id += 1;
        Call(self.last_call_id)
    }

    /// Returns a timestamp that is greater than any this node has issued before.
    pub(super) fn next_timestamp(&mut self, cx: &Cx<'_>) -> Stamp {
        self.latest_timestamp =
            Stamp::from_wall_time(cx.wall_clock()).max(Stamp(self.latest_timestamp.0 + 1));
        self.latest_timestamp
    }

    /// Stores and logs a cell if it is greater than the row's current cell.
    pub(super) fn apply_mutation(&mut self, cx: &mut Cx<'_>, key: Key, cell: Cell) {
        if self.rows.get(&key).is_some_and(|held| *held >= cell) {
            return;
        }
        self.rows.insert(key, cell);
        self.observed.changed_rows.push(key);
        cx.disk().log(COMMIT_LOG).append(&Record::Mutation(key, cell));
        if self.config.commitlog_sync == CommitLogSync::Batch {
            cx.disk().sync_file(COMMIT_LOG);
        }
    }

    /// Syncs a `periodic` commit log before its time. A `batch` one is always synced.
    pub(super) fn make_rows_durable(&self, cx: &mut Cx<'_>) {
        if self.config.commitlog_sync == CommitLogSync::Periodic {
            cx.disk().sync_file(COMMIT_LOG);
        }
    }

    /// Drops tombstones older than `gc_grace`, as compaction would.
    pub(super) fn purge_tombstones(&mut self, cx: &mut Cx<'_>) {
        let now = Stamp::from_wall_time(cx.wall_clock());
        let is_expired = |cell: &Cell| cell.deleted && cell.stamp.after(self.config.gc_grace) < now;
        let expired = self.rows.iter().filter(|(_, cell)| is_expired(cell)).map(|(key, _)| *key);
        for key in expired.collect::<Vec<_>>() {
            cx.mark("tombstone-dropped");
            self.rows.remove(&key);
            self.observed.changed_rows.push(key);
            cx.disk().log(COMMIT_LOG).append(&Record::Purged(key));
        }
    }

    /// Syncs a row's Paxos state to disk. A replica must do this before it responds.
    pub(super) fn persist_paxos(&mut self, cx: &mut Cx<'_>, key: Key) {
        cx.disk().log(PAXOS).append(&(key, self.paxos.get(&key).copied().unwrap_or_default()));
        cx.disk().sync_file(PAXOS);
    }

    fn load_from_disk(&mut self, cx: &mut Cx<'_>) {
        self.rows = cx.disk().log(COMMIT_LOG).replay(Memtable::default()).0;
        self.paxos = cx.disk().log(PAXOS).replay(VecMap::new());
        self.load_hints(cx);
        self.load_ring(cx);
    }

    /// Makes the rows and hints durable, and exits.
    fn flush_and_exit(&self, cx: &mut Cx<'_>) -> ! {
        self.write_hints(cx);
        cx.disk().sync();
        cx.exit()
    }

    /// Handles a client request. `stamp` is the client-assigned write timestamp, if any.
    fn on_request(
        &mut self,
        cx: &mut Cx<'_>,
        client: NodeId,
        request: Request<Table>,
        stamp: Option<Stamp>,
    ) {
        if self.join_state != JoinState::Member || self.is_draining {
            return reply_to_client(cx, client, request.redirect(None));
        }
        let serial = self.config.read_level(request.process.client) == Level::Serial;
        match *request.operation() {
            TableOp::Read { .. } if !serial => self.coordinate_read(cx, client, request),
            TableOp::Write { .. } | TableOp::Delete { .. } => {
                self.coordinate_write(cx, client, request, stamp);
            }
            TableOp::Read { .. } | TableOp::Cas { .. } => self.begin_round(cx, client, request),
        }
    }

    /// Handles a coordinator's request in this node's role as a replica.
    fn on_replica_request(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        let response = match message {
            Message::Mutate(call, key, cell) => {
                self.apply_mutation(cx, key, cell);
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
        cx.send(from, response);
    }
}

pub(super) fn reply_to_client(cx: &mut Cx<'_>, client: NodeId, reply: Reply<Table>) {
    cx.send(client, Message::Tell(reply));
}

impl Node for Server {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.load_from_disk(cx);
        self.read_latencies.start(cx.now());
        self.start_gossip(cx, self.restarts);
        cx.set_timer(Timer::Hints, self.config.hints_flush_period);
        cx.set_timer(Timer::Sync, self.config.commitlog_sync_period);
        if let Some(every) = self.config.repair_every {
            cx.set_timer(Timer::Repair, every);
        }
    }

    fn on_shutdown(&mut self, cx: &mut Cx<'_>) {
        self.observed = HandlerRecord::default();
        if self.join_state != JoinState::Member {
            self.flush_and_exit(cx);
        }
        self.is_draining = true;
        self.announce_shutdown(cx, self.restarts);
        cx.set_timer(Timer::Gossip, SHUTDOWN_DELAY);
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        self.observed = HandlerRecord::default();
        match message {
            Message::Ask(request) => self.on_request(cx, from, request, None),
            Message::AskAt(request, stamp) => self.on_request(cx, from, request, Some(stamp)),
            Message::Mutated(call) => self.on_mutated(cx, from, call),
            Message::Row(call, row) => self.on_row(cx, from, call, row),
            Message::Digest(call, digest) => self.on_digest(cx, from, call, digest),
            Message::Promise(call, promise) => self.on_promise(cx, from, call, promise),
            Message::Accepted(call, accepted) => self.on_accepted(cx, call, accepted),
            Message::Gossip(states, wants_reply) => self.on_gossip(cx, from, &states, wants_reply),
            Message::Hints(rows) => {
                rows.iter().for_each(|(key, cell)| self.apply_mutation(cx, *key, *cell));
                cx.send(from, Message::HintsTaken(rows));
            }
            Message::HintsTaken(rows) => self.drop_hints(from, &rows),
            Message::Tree(leaves) => self.on_tree(cx, from, &leaves),
            Message::Stream(leaves, rows, wants_reply) => {
                self.on_stream(cx, from, leaves, rows, wants_reply)
            }
            Message::Fetch => self.hand_over_rows(cx, from),
            Message::HandOver(rows, paxos) => self.on_handover(cx, from, rows, paxos),
            Message::Tell(_) => {}
            request => self.on_replica_request(cx, from, request),
        }
    }

    fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        self.observed = HandlerRecord::default();
        match timer {
            Timer::Call(call) => self.on_call_timeout(cx, call),
            Timer::Again(call) => self.on_retry_timer(cx, call),
            Timer::Gossip if self.is_draining => self.flush_and_exit(cx),
            Timer::Gossip => self.run_gossip_round(cx, self.id, self.restarts),
            Timer::Hints => self.flush_hints(cx),
            Timer::Repair => self.start_repair(cx),
            Timer::Join => self.request_rows(cx),
            Timer::Sync => {
                cx.disk().begin_sync();
                cx.set_timer(Timer::Sync, self.config.commitlog_sync_period);
            }
        }
    }

    fn on_disk(&mut self, _: &mut Cx<'_>, _: Ticket, _: Result<(), DiskError>) {
        self.observed = HandlerRecord::default();
    }

    fn on_session(&mut self, cx: &mut Cx<'_>, peer: NodeId, session: Session) {
        self.observed = HandlerRecord::default();
        if session == Session::Down {
            self.retry_row_request(cx, peer);
        }
    }

    fn kind(message: &Message) -> Cow<'static, str> {
        Cow::Borrowed(message.kind())
    }

    fn view(&self, view: &mut View) {
        view.role(if self.join_state == JoinState::Member { "node" } else { "joining" });
        let format_row = |key: Key, cell: Cell| match cell.live_value() {
            Some(value) => format!("{key}={value}"),
            None => format!("{key} deleted"),
        };
        let rows = self.rows.iter().map(|(key, cell)| format_row(*key, *cell));
        view.field("rows", rows.collect::<Vec<_>>().join(" "));
        for node in self.ring.joining() {
            view.field("awaits", node);
        }
        view.field("hints", self.hints.values().map(VecMap::len).sum::<usize>());
        view.field("calls", self.calls.len());
        view.field("ring", self.ring.members().len());
        if !self.paxos.is_empty() {
            let accepted = self
                .paxos
                .iter()
                .filter_map(|(key, paxos)| Some(format_row(*key, paxos.undecided_cell()?)));
            view.field("accepted", accepted.collect::<Vec<_>>().join(" "));
        }
        if let Some((key, cell)) = self.last_completed {
            view.field("completed", format_row(key, cell));
        }
    }
}
