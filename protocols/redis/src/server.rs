//! A Redis server: its state, client requests and timers.
//!
//! Invariant: a write updates the data, the replication stream and the backlog together. With
//! `append_fsync = "always"`, a write is durable before it is acknowledged.

use super::config::{Bug, Config};
use super::data::{Backlog, Command, Data, History, Name, Offset, Position, ReplicationId};
use super::disk::{self, AppendOnly, Following, Snapshots};
use super::message::{Connection, Epoch, Info, Link, Message};
use super::replication::{Downstream, Upstream};
use super::store::{Store, StoreAnswer, StoreOp};
use super::{REDIS, SENTINEL, Timer};
use squall::prelude::*;
use std::borrow::Cow;
use std::collections::BTreeMap;

pub(super) type Cx<'a> = Context<'a, Server>;

/// The interval of a server's periodic tasks (`hz` = 10).
const CRON: Span = Span::millis(100);
/// The number of cron runs between replication and persistence checks.
const CRONS_A_SECOND: u64 = 10;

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
    pub(super) replicas: BTreeMap<NodeId, Downstream>,
    /// The last time at which this primary had a connected replica.
    pub(super) alone_since: LocalTime,
    pub(super) spoke_at: LocalTime,
    pub(super) append_only: AppendOnly,
    pub(super) snapshots: Snapshots,
    pub(super) connections: u32,
    /// The writes that are blocked in WAIT, keyed by wait id.
    waiting: BTreeMap<u64, Waiting>,
    waits: u64,
    crons: u64,
    /// The run id, generated randomly at boot.
    run: u64,
    /// The positions of the writes that the last handler acknowledged.
    acknowledged: Vec<Position>,
}

/// A write whose client is blocked in WAIT.
#[derive(Debug)]
struct Waiting {
    client: NodeId,
    request: Request<Store>,
    position: Position,
}

impl Server {
    pub(super) fn new(config: &Config) -> Server {
        let history = History::begin(ReplicationId(0), Data::new(), None);
        Server {
            config: config.clone(),
            upstream: None,
            epoch: Epoch::default(),
            backlog: Backlog::new(config.repl_backlog_size.get(), history.offset),
            history,
            replicas: BTreeMap::new(),
            alone_since: LocalTime::ZERO,
            spoke_at: LocalTime::ZERO,
            append_only: AppendOnly::new(config),
            snapshots: Snapshots::new(config),
            connections: 0,
            waiting: BTreeMap::new(),
            waits: 0,
            crons: 0,
            run: 0,
            acknowledged: Vec::new(),
        }
    }

    /// Returns true if this server considers itself a primary.
    pub(super) fn is_primary(&self) -> bool {
        self.upstream.is_none()
    }

    /// Returns the positions of the writes that the last handler acknowledged.
    pub(super) fn acknowledged(&self) -> &[Position] {
        &self.acknowledged
    }

    fn on_request(&mut self, cx: &mut Cx<'_>, client: NodeId, request: Request<Store>) {
        let now = cx.wall_clock();
        let name = match *request.operation() {
            StoreOp::Get { key } => Name::Key(key),
            StoreOp::GetSession { client } => Name::Session(client),
            StoreOp::Set { .. } | StoreOp::SetSession { .. } => {
                return self.on_write(cx, client, request, now);
            }
        };
        let value = self.history.find(name, now);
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
            let referral = request.redirect(Some(upstream.primary));
            return cx.send(client, Message::Tell(referral));
        }
        if self.replicas_at_hand(cx.now()) < self.config.min_replicas_to_write as usize {
            cx.mark("too-few-replicas");
            return cx.send(client, Message::Tell(request.failed()));
        }
        if self.refuses_writes() {
            cx.mark("disk-refused");
            return cx.send(client, Message::Tell(request.failed()));
        }
        let Some(command) = Command::of(*request.operation(), now) else { return };
        self.write(cx, command);
        self.append_only.before_answer(cx);
        let waiting = Waiting { client, request, position: self.history.position() };
        if self.config.wait_replicas == 0 {
            return self.acknowledge(cx, &waiting);
        }
        self.waits += 1;
        cx.set_timer(Timer::Wait(self.waits), self.config.wait_timeout);
        self.waiting.insert(self.waits, waiting);
        self.tell_replicas(cx, &Link::AskAck);
    }

    /// Returns true if this primary rejects writes because of a disk error
    /// (`writeCommandsDeniedByDiskError`).
    fn refuses_writes(&self) -> bool {
        let no_snapshot = self.config.stop_writes_on_bgsave_error && self.snapshots.fail();
        self.is_primary() && (no_snapshot || self.append_only.fails())
    }

    /// Executes a command on a primary and sends it to the replicas.
    pub(super) fn write(&mut self, cx: &mut Cx<'_>, command: Command) {
        let from = self.history.offset;
        self.take(cx, command);
        self.tell_replicas(cx, &Link::Stream(from, vec![command]));
    }

    /// Applies a command to the data, the backlog and the append-only file.
    pub(super) fn take(&mut self, cx: &mut Cx<'_>, command: Command) {
        let end = self.history.apply(command);
        self.backlog.push(end, command);
        self.append_only.append(cx, command, self.history.position(), self.is_primary());
        if command != Command::Ping {
            self.snapshots.changed();
        }
    }

    fn acknowledge(&mut self, cx: &mut Cx<'_>, waiting: &Waiting) {
        self.acknowledged.push(waiting.position);
        let reply = waiting.request.reply(StoreAnswer::Done);
        cx.send(waiting.client, Message::Tell(reply));
    }

    /// Replies to the clients whose writes have reached enough replicas.
    pub(super) fn answer_waiting(&mut self, cx: &mut Cx<'_>) {
        let needed = self.config.wait_replicas as usize;
        let id = self.history.id;
        let reached = |at: Offset| {
            let acked = self.replicas.values().filter(|one| one.acked >= Some(at));
            acked.count() >= needed
        };
        let due = self.waiting.iter().filter(|(_, one)| one.position.id == id);
        let due = due.filter(|(_, one)| reached(one.position.offset));
        let due: Vec<u64> = due.map(|(number, _)| *number).collect();
        for number in due {
            cx.cancel_timer(Timer::Wait(number));
            if let Some(waiting) = self.waiting.remove(&number) {
                self.acknowledge(cx, &waiting);
            }
        }
    }

    /// Ends a WAIT that too few replicas acknowledged. The write is not rolled back.
    fn give_up_waiting(&mut self, cx: &mut Cx<'_>, number: u64) {
        if let Some(Waiting { client, request, .. }) = self.waiting.remove(&number) {
            cx.mark("wait-timed-out");
            cx.send(client, Message::Tell(request.unknown()));
        }
    }

    /// Unblocks all waiting clients with an unknown outcome when the server becomes a replica.
    pub(super) fn release_waiting(&mut self, cx: &mut Cx<'_>) {
        let numbers: Vec<u64> = self.waiting.keys().copied().collect();
        for number in numbers {
            cx.cancel_timer(Timer::Wait(number));
            self.give_up_waiting(cx, number);
        }
    }

    fn cron(&mut self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Cron, CRON);
        if self.is_primary() {
            self.expire(cx);
        }
        self.crons += 1;
        if self.crons.is_multiple_of(CRONS_A_SECOND) {
            self.append_only.every_second(cx);
            self.snapshots.every_second(cx, &self.history, self.is_primary());
            if self.is_primary() {
                self.look_after_replicas(cx);
            } else {
                self.look_after_link(cx);
            }
        }
    }

    /// Deletes the keys that have expired by the primary's wall clock, and replicates the
    /// deletions. Replicas never delete expired keys themselves.
    fn expire(&mut self, cx: &mut Cx<'_>) {
        let now = cx.wall_clock();
        let over = self
            .history
            .data
            .iter()
            .filter(|(_, held)| held.until.is_some_and(|until| until <= now));
        let over: Vec<Name> = over.map(|(name, _)| *name).collect();
        for name in over {
            cx.mark("expired");
            self.write(cx, Command::Delete(name));
        }
    }

    fn info(&self, cx: &Cx<'_>) -> Info {
        let now = cx.now();
        Info {
            primary: self.upstream.as_ref().map(|upstream| upstream.primary),
            offset: self.history.offset,
            link_down_for: self.upstream.as_ref().and_then(|upstream| upstream.down_for(now)),
            run: self.run,
        }
    }
}

impl Node for Server {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Cx<'_>) {
        let first = cx.members(REDIS).first().copied();
        let by_default = first.filter(|first| *first != cx.id());
        let Following { primary, epoch } = disk::following(cx)
            .unwrap_or(Following { primary: by_default, epoch: Epoch::default() });
        self.epoch = epoch;
        self.run = cx.random().long();
        let id = ReplicationId(cx.random().long());
        self.history = self.append_only.load(cx, id);
        self.snapshots.load(cx, &mut self.history, primary.is_none());
        self.backlog.restart(self.history.offset);
        (self.alone_since, self.spoke_at) = (cx.now(), cx.now());
        if let Some(primary) = primary {
            self.upstream = Some(Upstream::new(primary, cx.now()));
            self.connect(cx);
        }
        cx.set_timer(Timer::Cron, CRON);
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        self.acknowledged.clear();
        match message {
            Message::Ask(request) => self.on_request(cx, from, request),
            Message::Link(connection, link) => self.on_link(cx, from, connection, link),
            Message::ReplicaOf(primary, epoch) => self.replica_of(cx, primary, epoch),
            Message::Ping if self.refuses_writes() => cx.send(from, Message::Misconf),
            Message::Ping => cx.send(from, Message::Pong),
            Message::AskInfo => {
                let info = self.info(cx);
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
            Timer::Cron => self.cron(cx),
            Timer::Wait(number) => self.give_up_waiting(cx, number),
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
            self.lose(cx, peer);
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
    pub(super) fn reply(&self, cx: &mut Cx<'_>, to: NodeId, connection: Connection, link: Link) {
        cx.send(to, Message::Link(connection, link));
    }

    pub(super) fn has(&self, bug: Bug) -> bool {
        self.config.bug == bug
    }
}
