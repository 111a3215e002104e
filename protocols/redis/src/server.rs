//! A Redis server: its state, client requests and timers.
//!
//! Invariant: a write updates the data, the replication stream and the backlog together. With
//! `append_fsync = "always"`, a write is durable before it is acknowledged.

use super::config::{Bug, Config};
use super::data::{Backlog, Command, Data, History, KeyName, Offset, Position, ReplicationId};
use super::disk::{self, AppendOnlyFile, ReplicationConfig, SnapshotWriter};
use super::message::{Connection, Epoch, Info, Link, Message};
use super::replication::{Downstream, Upstream};
use super::store::{Store, StoreAnswer, StoreOp};
use super::{REDIS, SENTINEL, Timer};
use squall::prelude::*;
use squall::sorted::VecMap;
use std::borrow::Cow;

pub(super) type Cx<'a> = Context<'a, Server>;

/// The interval of a server's periodic tasks (`hz` = 10).
const CRON_INTERVAL: Span = Span::millis(100);
/// The number of cron runs between replication and persistence checks.
const CRONS_PER_SECOND: u64 = 10;

/// A Redis server.
#[derive(Debug)]
pub struct Server {
    pub(super) config: Config,
    /// The link to the primary, or `None` if this server is a primary.
    pub(super) upstream: Option<Upstream>,
    /// The epoch of the last REPLICAOF command.
    pub(super) epoch: Epoch,
    pub(super) history: History,
    pub(super) backlog: Backlog,
    /// The connected replicas.
    pub(super) replicas: VecMap<NodeId, Downstream>,
    /// The last time at which this primary had a connected replica.
    pub(super) no_replicas_since: LocalTime,
    pub(super) last_ping_at: LocalTime,
    pub(super) append_only: AppendOnlyFile,
    pub(super) snapshots: SnapshotWriter,
    pub(super) connections: u32,
    /// The writes that are blocked in WAIT, keyed by wait id.
    waiting: VecMap<u64, BlockedWrite>,
    last_wait_id: u64,
    cron_count: u64,
    /// The run id, generated randomly at boot.
    run_id: u64,
    /// The writes that the last handler acknowledged.
    acknowledged: Vec<(Position, StoreOp)>,
}

/// A write whose client is blocked in WAIT.
#[derive(Debug)]
struct BlockedWrite {
    client: NodeId,
    request: Request<Store>,
    position: Position,
}

impl Server {
    pub(super) fn new(config: &Config) -> Server {
        let history = History::new(ReplicationId(0), Data::new(), None);
        Server {
            config: config.clone(),
            upstream: None,
            epoch: Epoch::default(),
            backlog: Backlog::new(config.repl_backlog_size.get(), history.offset),
            history,
            replicas: VecMap::new(),
            no_replicas_since: LocalTime::ZERO,
            last_ping_at: LocalTime::ZERO,
            append_only: AppendOnlyFile::new(config),
            snapshots: SnapshotWriter::new(config),
            connections: 0,
            waiting: VecMap::new(),
            last_wait_id: 0,
            cron_count: 0,
            run_id: 0,
            acknowledged: Vec::new(),
        }
    }

    /// Returns true if this server considers itself a primary.
    pub(super) fn is_primary(&self) -> bool {
        self.upstream.is_none()
    }

    /// Returns the writes that the last handler acknowledged.
    pub(super) fn acknowledged_writes(&self) -> &[(Position, StoreOp)] {
        &self.acknowledged
    }

    fn on_request(&mut self, cx: &mut Cx<'_>, client: NodeId, request: Request<Store>) {
        let now = cx.wall_clock();
        let name = match *request.operation() {
            StoreOp::Get { key } => KeyName::Key(key),
            StoreOp::GetSession { client } => KeyName::Session(client),
            StoreOp::Set { .. } | StoreOp::SetSession { .. } => {
                return self.on_write(cx, client, request, now);
            }
        };
        let value = self.history.lookup(name, now);
        cx.send(client, Message::Tell(request.reply(StoreAnswer::Value(value))));
    }

    fn on_write(
        &mut self,
        cx: &mut Cx<'_>,
        client: NodeId,
        request: Request<Store>,
        now: WallTime,
    ) {
        if let Some(upstream) = &self.upstream {
            let redirect = request.redirect(Some(upstream.primary));
            return cx.send(client, Message::Tell(redirect));
        }
        if self.count_good_replicas(cx.now()) < self.config.min_replicas_to_write as usize {
            cx.mark("too-few-replicas");
            return cx.send(client, Message::Tell(request.failed()));
        }
        if self.refuses_writes() {
            cx.mark("disk-refused");
            return cx.send(client, Message::Tell(request.failed()));
        }
        let Some(command) = Command::from_operation(*request.operation(), now) else { return };
        self.apply_and_replicate(cx, command);
        self.append_only.sync_before_reply(cx);
        let waiting = BlockedWrite { client, request, position: self.history.position() };
        if self.config.wait_replicas == 0 {
            return self.acknowledge_write(cx, &waiting);
        }
        self.last_wait_id += 1;
        cx.set_timer(Timer::Wait(self.last_wait_id), self.config.wait_timeout);
        self.waiting.insert(self.last_wait_id, waiting);
        self.send_to_replicas(cx, &Link::AskAck);
    }

    /// Returns true if this primary rejects writes because of a disk error
    /// (`writeCommandsDeniedByDiskError`).
    fn refuses_writes(&self) -> bool {
        let no_snapshot = self.config.stop_writes_on_bgsave_error && self.snapshots.has_error();
        self.is_primary() && (no_snapshot || self.append_only.has_error())
    }

    /// Executes a command on a primary and sends it to the replicas.
    pub(super) fn apply_and_replicate(&mut self, cx: &mut Cx<'_>, command: Command) {
        let from = self.history.offset;
        self.apply_command(cx, command);
        self.send_to_replicas(cx, &Link::Stream(from, vec![command]));
    }

    /// Applies a command to the data, the backlog and the append-only file.
    pub(super) fn apply_command(&mut self, cx: &mut Cx<'_>, command: Command) {
        let end = self.history.apply(command);
        self.backlog.push(end, command);
        self.append_only.append(cx, command, self.history.position(), self.is_primary());
        if command != Command::Ping {
            self.snapshots.record_change();
        }
    }

    fn acknowledge_write(&mut self, cx: &mut Cx<'_>, waiting: &BlockedWrite) {
        self.acknowledged.push((waiting.position, *waiting.request.operation()));
        let reply = waiting.request.reply(StoreAnswer::Done);
        cx.send(waiting.client, Message::Tell(reply));
    }

    /// Replies to the clients whose writes have reached enough replicas.
    pub(super) fn complete_waits(&mut self, cx: &mut Cx<'_>) {
        let needed = self.config.wait_replicas as usize;
        let id = self.history.id;
        let reached = |at: Offset| {
            let acked = self.replicas.values().filter(|replica| replica.acked >= Some(at));
            acked.count() >= needed
        };
        let due = self.waiting.iter().filter(|(_, write)| write.position.id == id);
        let due = due.filter(|(_, write)| reached(write.position.offset));
        let due: Vec<u64> = due.map(|(number, _)| *number).collect();
        for number in due {
            cx.cancel_timer(Timer::Wait(number));
            if let Some(waiting) = self.waiting.remove(&number) {
                self.acknowledge_write(cx, &waiting);
            }
        }
    }

    /// Ends a WAIT that too few replicas acknowledged. The write is not rolled back.
    fn on_wait_timeout(&mut self, cx: &mut Cx<'_>, number: u64) {
        if let Some(BlockedWrite { client, request, .. }) = self.waiting.remove(&number) {
            cx.mark("wait-timed-out");
            cx.send(client, Message::Tell(request.unknown()));
        }
    }

    /// Unblocks all waiting clients with an unknown outcome when the server becomes a replica.
    pub(super) fn abort_waits(&mut self, cx: &mut Cx<'_>) {
        let numbers: Vec<u64> = self.waiting.keys().copied().collect();
        for number in numbers {
            cx.cancel_timer(Timer::Wait(number));
            self.on_wait_timeout(cx, number);
        }
    }

    fn run_cron(&mut self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Cron, CRON_INTERVAL);
        if self.is_primary() {
            self.delete_expired_keys(cx);
        }
        self.cron_count += 1;
        if self.cron_count.is_multiple_of(CRONS_PER_SECOND) {
            self.append_only.flush_periodically(cx);
            self.snapshots.save_if_due(cx, &self.history, self.is_primary());
            if self.is_primary() {
                self.run_primary_cron(cx);
            } else {
                self.run_replica_cron(cx);
            }
        }
    }

    /// Deletes the keys that have expired by the primary's wall clock, and replicates the
    /// deletions. Replicas never delete expired keys themselves.
    fn delete_expired_keys(&mut self, cx: &mut Cx<'_>) {
        let now = cx.wall_clock();
        let expired = self
            .history
            .data
            .iter()
            .filter(|(_, stored)| stored.until.is_some_and(|until| until <= now));
        let expired: Vec<KeyName> = expired.map(|(name, _)| *name).collect();
        for name in expired {
            cx.mark("expired");
            self.apply_and_replicate(cx, Command::Delete(name));
        }
    }

    fn build_info(&self, cx: &Cx<'_>) -> Info {
        let now = cx.now();
        Info {
            primary: self.upstream.as_ref().map(|upstream| upstream.primary),
            offset: self.history.offset,
            link_down_for: self.upstream.as_ref().and_then(|upstream| upstream.down_for(now)),
            run: self.run_id,
        }
    }
}

impl Node for Server {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Cx<'_>) {
        let first = cx.members(REDIS).first().copied();
        let default_primary = first.filter(|first| *first != cx.id());
        let ReplicationConfig { primary, epoch } = disk::read_config(cx)
            .unwrap_or(ReplicationConfig { primary: default_primary, epoch: Epoch::default() });
        self.epoch = epoch;
        self.run_id = cx.random().next_u64();
        let id = ReplicationId(cx.random().next_u64());
        self.history = self.append_only.load(cx, id);
        self.snapshots.load(cx, &mut self.history, primary.is_none());
        self.backlog.reset(self.history.offset);
        (self.no_replicas_since, self.last_ping_at) = (cx.now(), cx.now());
        if let Some(primary) = primary {
            self.upstream = Some(Upstream::new(primary, cx.now()));
            self.connect(cx);
        }
        cx.set_timer(Timer::Cron, CRON_INTERVAL);
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        self.acknowledged.clear();
        match message {
            Message::Ask(request) => self.on_request(cx, from, request),
            Message::Link(connection, link) => {
                self.on_replication_message(cx, from, connection, link)
            }
            Message::ReplicaOf(primary, epoch) => self.on_replica_of(cx, primary, epoch),
            Message::Ping if self.refuses_writes() => cx.send(from, Message::Misconf),
            Message::Ping => cx.send(from, Message::Pong),
            Message::AskInfo => {
                let info = self.build_info(cx);
                cx.send(from, Message::Info(info));
            }
            Message::Hello(hello) => {
                let others: Vec<NodeId> = cx.members(SENTINEL).to_vec();
                for other in others.into_iter().filter(|other| *other != hello.sentinel) {
                    cx.send(other, Message::Hello(hello));
                }
            }
            Message::Tell(_)
            | Message::Pong
            | Message::Misconf
            | Message::Info(_)
            | Message::AskDown(_)
            | Message::Down(_) => {}
        }
    }

    fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        self.acknowledged.clear();
        match timer {
            Timer::Cron => self.run_cron(cx),
            Timer::Wait(number) => self.on_wait_timeout(cx, number),
            Timer::Tick => {}
        }
    }

    fn on_disk(&mut self, _: &mut Cx<'_>, ticket: Ticket, result: Result<(), DiskError>) {
        self.acknowledged.clear();
        self.append_only.on_disk(ticket, result);
    }

    fn on_session(&mut self, cx: &mut Cx<'_>, peer: NodeId, session: Session) {
        self.acknowledged.clear();
        if session == Session::Down {
            self.on_disconnect(cx, peer);
        }
    }

    /// Makes the data durable and exits. If the snapshot fails, the server keeps running
    /// (`finishShutdown`).
    fn on_shutdown(&mut self, cx: &mut Cx<'_>) {
        self.acknowledged.clear();
        self.append_only.flush_at_shutdown(cx);
        if self.snapshots.save_at_shutdown(cx, &self.history).is_ok() {
            cx.exit();
        }
    }

    fn view(&self, view: &mut View) {
        view.role(if self.is_primary() { "primary" } else { "replica" });
        view.field("epoch", self.epoch);
        view.field("history", self.history.position());
        match &self.upstream {
            Some(upstream) => {
                view.field("follows", upstream.primary);
                view.field("link", if upstream.is_up() { "up" } else { "down" });
            }
            None => view.field("replicas", self.replicas.len()),
        }
        view.field("keys", self.history.data.len());
    }

    fn kind(message: &Message) -> Cow<'static, str> {
        Cow::Borrowed(message.kind())
    }

    fn size(message: &Message) -> u64 {
        message.size()
    }
}

impl Server {
    /// Sends a message on a replication connection.
    pub(super) fn send_on_link(
        &self,
        cx: &mut Cx<'_>,
        to: NodeId,
        connection: Connection,
        link: Link,
    ) {
        cx.send(to, Message::Link(connection, link));
    }

    pub(super) fn has_bug(&self, bug: Bug) -> bool {
        self.config.bug == bug
    }
}
