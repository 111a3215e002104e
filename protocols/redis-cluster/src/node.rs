//! A cluster node, either master or replica, which serves clients and replicates writes.
//!
//! Invariant: a node saves epochs and slot ownership to nodes.conf before it announces them.

use super::Timer;
use super::bus::Peer;
use super::config::{Bug, Config};
use super::data::{Change, Data, Offset, RecoveredState};
use super::election::FailoverAttempt;
use super::master_link::MasterLink;
use super::message::{Header, Message};
use super::migration::BlockedSetSlot;
use super::nodes_conf::{Move, Moves, NodesConf, Shard};
use super::slots::{Epoch, Slot};
use squall::prelude::*;
use squall::sorted::VecMap;
use std::borrow::Cow;
use std::rc::Rc;

pub(super) type Cx<'a> = Context<'a, Server>;

/// The interval of the periodic tasks (`clusterCron`).
const CRON_INTERVAL: Span = Span::millis(100);
/// The file that stores the cluster configuration.
const CONF_FILE: &str = "nodes.conf";
/// The append-only file.
const AOF_FILE: &str = "appendonly.aof";
/// How long a restarted master rejects requests (`CLUSTER_WRITABLE_DELAY`).
const WRITABLE_DELAY: Span = Span::secs(2);

/// A Redis Cluster node.
#[derive(Debug)]
pub struct Server {
    pub(super) config: Config,
    pub(super) id: NodeId,
    pub(super) conf: NodesConf,
    pub(super) data: Data,
    pub(super) offset: Offset,
    pub(super) peers: VecMap<NodeId, Peer>,
    pub(super) failover_attempt: Option<FailoverAttempt>,
    pub(super) master_link: MasterLink,
    /// The replicas that are connected to this master.
    pub(super) replicas: Vec<NodeId>,
    /// The SETSLOT commands that are waiting for acknowledgements from replicas.
    pub(super) blocked: VecMap<Slot, BlockedSetSlot>,
    /// The earliest time at which the node accepts requests.
    pub(super) ready_at: LocalTime,
    pub(super) cron_count: u64,
    pub(super) last_actions: HandlerActions,
    /// The candidate and epoch of the latest vote since the last boot. Used only by the view.
    pub(super) last_vote: Option<(NodeId, Epoch)>,
}

/// The actions of the last handler, recorded for the monitors.
#[derive(Debug, Default)]
pub(super) struct HandlerActions {
    /// The writes that were acknowledged to clients.
    pub(super) acknowledged: Vec<(Offset, KvOp)>,
    /// The candidate and epoch of the vote that was cast.
    pub(super) voted: Option<(NodeId, Epoch)>,
    /// Whether the node won an election.
    pub(super) promoted: bool,
    /// Whether the node replaced its data with that of its master.
    pub(super) resynchronised: bool,
    /// Whether the node became a replica in another shard.
    pub(super) left_shard: bool,
}

impl Server {
    pub(super) fn new(config: &Config, boot: &Boot) -> Server {
        let peers = boot.peers().map(|peer| (peer, Peer::default())).collect();
        Server {
            config: config.clone(),
            id: boot.id,
            conf: NodesConf::initial(config, boot),
            data: Data::default(),
            offset: Offset::default(),
            peers,
            failover_attempt: None,
            master_link: MasterLink::NeverUp,
            replicas: Vec::new(),
            blocked: VecMap::new(),
            ready_at: LocalTime::ZERO,
            cron_count: 0,
            last_actions: HandlerActions::default(),
            last_vote: None,
        }
    }

    pub(super) fn has_bug(&self, bug: Bug) -> bool {
        self.config.bug == bug
    }

    /// Builds the header for bus messages. A replica reports its master's slots.
    pub(super) fn build_header(&self) -> Header {
        let leader = self.conf.master.unwrap_or(self.id);
        let slots = self.conf.slots.owned_by(leader);
        let claimed = slots.iter().map(|slot| self.conf.slots.epoch(slot)).max();
        let config = match self.conf.master {
            None => self.conf.config,
            Some(_) => claimed.unwrap_or_default(),
        };
        let failing = self.peers.iter().filter(|(_, peer)| peer.is_suspected);
        Header {
            current: self.conf.current,
            config,
            slots,
            master: self.conf.master,
            shard: self.conf.shard,
            offset: self.offset,
            failing: failing.map(|(id, _)| *id).collect(),
        }
    }

    /// Writes nodes.conf and syncs it.
    pub(super) fn save_conf(&self, cx: &mut Cx<'_>) {
        cx.disk().slot(CONF_FILE).write(&self.conf);
        cx.disk().sync_file(CONF_FILE);
    }

    /// Applies a change on a master and sends it to the replicas.
    pub(super) fn apply_and_replicate(&mut self, cx: &mut Cx<'_>, change: Change) {
        self.apply_change(cx, change);
        for replica in &self.replicas {
            cx.send(*replica, Message::Feed(self.offset, change));
        }
    }

    fn apply_change(&mut self, cx: &mut Cx<'_>, change: Change) {
        self.offset.0 += 1;
        self.data.apply(change);
        cx.disk().log(AOF_FILE).append(&(self.offset, change));
    }

    /// Returns the reason why the node cannot serve requests, if any.
    fn refusal_reason(&self, now: LocalTime) -> Option<&'static str> {
        let is_covered = Slot::all().all(|slot| {
            let owner = self.conf.slots.owner(slot);
            owner.is_some_and(|owner| !self.conf.failed.contains(&owner))
        });
        match () {
            () if now < self.ready_at => Some("cluster-down"),
            () if self.config.require_full_coverage && !is_covered => Some("not-covered"),
            () => None,
        }
    }

    fn on_request(
        &mut self,
        cx: &mut Cx<'_>,
        client: NodeId,
        request: Request<Kv>,
        is_asking: bool,
    ) {
        if let Some(reason) = self.refusal_reason(cx.now()) {
            cx.mark(reason);
            return cx.send(client, Message::Tell(request.failed()));
        }
        let key = request.operation().key();
        let slot = Slot::for_key(key);
        let is_master = self.conf.master.is_none();
        let is_own = is_master && self.conf.slots.owner(slot) == Some(self.id);
        match self.conf.moves.get(&slot) {
            Some(Move::To(shard)) if is_own && !is_asking && self.data.get(key).is_none() => {
                match self.shard_master(*shard) {
                    Some(to) => {
                        cx.mark("ask");
                        cx.send(to, Message::Asking(client, request));
                    }
                    None => cx.send(client, Message::Tell(request.failed())),
                }
            }
            Some(Move::From(_)) if is_master && is_asking => {
                self.execute_request(cx, client, &request)
            }
            _ if is_own => self.execute_request(cx, client, &request),
            _ => {
                cx.mark("moved");
                let owner = self.conf.slots.owner(slot);
                cx.send(client, Message::Tell(request.redirect(owner)));
            }
        }
    }

    fn execute_request(&mut self, cx: &mut Cx<'_>, client: NodeId, request: &Request<Kv>) {
        let operation = *request.operation();
        let current = self.data.get(operation.key());
        let (result, written) = match operation {
            KvOp::Read { .. } => (KvAnswer::Value(current), None),
            KvOp::Write { value, .. } => (KvAnswer::Written, Some(value)),
            KvOp::Cas { expected, new, .. } if current == Some(expected) => {
                (KvAnswer::Swapped(true), Some(new))
            }
            KvOp::Cas { .. } => (KvAnswer::Swapped(false), None),
        };
        if let Some(value) = written {
            self.apply_and_replicate(cx, Change::Set(operation.key(), value));
            self.last_actions.acknowledged.push((self.offset, operation));
        }
        cx.send(client, Message::Tell(request.reply(result)));
    }

    /// Returns the shard of a peer, if the peer has announced it.
    pub(super) fn shard_of(&self, node: NodeId) -> Option<Shard> {
        self.peers.get(&node)?.shard
    }

    /// Returns the master of another shard. If there are several, the highest config epoch wins.
    pub(super) fn shard_master(&self, shard: Shard) -> Option<NodeId> {
        let masters = self.peers.iter().filter(|(_, peer)| peer.master.is_none());
        let masters = masters.filter(|(_, peer)| peer.shard == Some(shard));
        masters.max_by_key(|(_, peer)| peer.config).map(|(id, _)| *id)
    }

    /// Becomes a replica of `master` and requests a full resynchronisation.
    pub(super) fn become_replica(&mut self, cx: &mut Cx<'_>, master: NodeId) {
        cx.mark("follows");
        self.conf.master = Some(master);
        if let Some(shard) = self.shard_of(master).filter(|shard| *shard != self.conf.shard) {
            self.conf.shard = shard;
            self.master_link = MasterLink::NeverUp;
            self.last_actions.left_shard = true;
        }
        self.failover_attempt = None;
        self.replicas.clear();
        self.blocked.clear();
        self.master_link.disconnect(cx.now());
        self.save_conf(cx);
        cx.send(master, Message::Sync);
    }

    /// Handles a message on the replication link between a master and a replica.
    fn on_replication_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Sync if self.conf.master.is_none() => {
                if !self.replicas.contains(&from) {
                    self.replicas.push(from);
                }
                let moves = match self.has_bug(Bug::MigrationNotReplicated) {
                    true => Moves::new(),
                    false => self.conf.moves.clone(),
                };
                cx.send(from, Message::Full(self.offset, Rc::new(self.data.clone()), moves));
                self.resend_blocked_commands(cx, from);
            }
            Message::Full(offset, data, moves) if self.conf.master == Some(from) => {
                cx.mark("full-resync");
                self.data = (*data).clone();
                self.offset = offset;
                self.master_link = MasterLink::Up;
                self.last_actions.resynchronised = true;
                cx.disk().log::<(Offset, Change)>(AOF_FILE).truncate(0);
                for (key, value) in data.iter() {
                    cx.disk().log(AOF_FILE).append(&(offset, Change::Set(key, value)));
                }
                if self.conf.moves != moves {
                    self.conf.moves = moves;
                    self.save_conf(cx);
                }
            }
            Message::Feed(offset, change) if self.conf.master == Some(from) => {
                if self.master_link == MasterLink::Up && offset.0 == self.offset.0 + 1 {
                    self.apply_change(cx, change);
                } else {
                    self.master_link.disconnect(cx.now());
                }
            }
            _ => {}
        }
    }

    fn run_cron(&mut self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Cron, CRON_INTERVAL);
        self.cron_count += 1;
        self.check_peers(cx);
        self.handle_replica_failover(cx);
        if self.cron_count.is_multiple_of(10) {
            cx.disk().begin_sync();
            if let Some(master) = self.conf.master
                && self.master_link != MasterLink::Up
            {
                cx.send(master, Message::Sync);
            }
            self.retry_migrations(cx);
        }
    }
}

impl Node for Server {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Cx<'_>) {
        let now = cx.now();
        if let Some(conf) = cx.disk().slot(CONF_FILE).read() {
            self.conf = conf;
            if self.conf.master.is_none() {
                self.ready_at = now + WRITABLE_DELAY;
            }
        } else {
            self.save_conf(cx);
        }
        let loaded = cx.disk().log(AOF_FILE).replay(RecoveredState::default());
        (self.data, self.offset) = (loaded.data, loaded.offset);
        for peer in self.peers.values_mut() {
            peer.last_received_at = now;
        }
        for node in &self.conf.failed {
            if let Some(peer) = self.peers.get_mut(node) {
                (peer.is_suspected, peer.failed_at) = (true, Some(now));
            }
        }
        // Every new connection starts with a ping.
        cx.broadcast(Message::Ping(self.build_header()));
        cx.set_timer(Timer::Cron, CRON_INTERVAL);
        if let Some(every) = self.config.reshard_every {
            // Stagger the timers, because the operator reshards one master at a time.
            let stagger = every * self.id.index() as u64 / u64::from(self.config.masters.get());
            cx.set_timer(Timer::Reshard, every + stagger);
        }
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        self.last_actions = HandlerActions::default();
        match message {
            Message::Ask(request) => self.on_request(cx, from, request, false),
            Message::Asking(client, request) => self.on_request(cx, client, request, true),
            Message::Ping(header) => {
                self.on_header(cx, from, &header);
                cx.send(from, Message::Pong(self.build_header()));
            }
            Message::Pong(header) => {
                self.on_pong(from);
                self.on_header(cx, from, &header);
            }
            Message::Fail(node) => self.on_fail(cx, node),
            Message::Update(owner, epoch, slots) => self.on_claim(cx, owner, epoch, slots),
            Message::AskVote(header) => self.on_vote_request(cx, from, &header),
            Message::Vote(epoch) => self.on_vote(cx, from, epoch),
            Message::Sync | Message::Full(..) | Message::Feed(..) => {
                self.on_replication_message(cx, from, message);
            }
            Message::SetSlot(slot, migration) if self.conf.master == Some(from) => {
                self.on_set_slot(cx, from, slot, migration);
            }
            Message::SlotSet(slot) => self.on_set_slot_ack(cx, from, Some(slot)),
            Message::SetSlot(..) => {}
            Message::Tell(_) => {}
            other => self.on_migration_message(cx, from, other),
        }
    }

    fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        self.last_actions = HandlerActions::default();
        match timer {
            Timer::Cron => self.run_cron(cx),
            Timer::Reshard => self.reshard(cx),
        }
    }

    fn on_disk(&mut self, _: &mut Cx<'_>, _: Ticket, _: Result<(), DiskError>) {
        self.last_actions = HandlerActions::default();
    }

    fn on_session(&mut self, cx: &mut Cx<'_>, peer: NodeId, session: Session) {
        self.last_actions = HandlerActions::default();
        if session == Session::Up {
            return self.on_link_opened(cx, peer);
        }
        self.on_link_closed(cx.now(), peer);
        self.replicas.retain(|replica| *replica != peer);
        self.on_set_slot_ack(cx, peer, None);
        if self.conf.master == Some(peer) {
            self.master_link.disconnect(cx.now());
        }
    }

    fn kind(message: &Message) -> Cow<'static, str> {
        Cow::Borrowed(message.kind())
    }

    fn view(&self, view: &mut View) {
        view.role(if self.conf.master.is_none() { "master" } else { "replica" });
        match self.conf.master {
            Some(master) => view.field("follows", master),
            None => view.field("slots", format_args!("{:?}", self.conf.slots.owned_by(self.id))),
        }
        view.field("term", self.conf.config.0);
        view.field("epoch", self.conf.current.0);
        view.field("keys", self.data.iter().count());
        view.field("offset", self.offset.0);
        if let Some((candidate, epoch)) = self.last_vote {
            view.field("vote", format_args!("{candidate} in {}", epoch.0));
        }
        let moves = self.conf.moves.iter().map(|(slot, direction)| match direction {
            Move::To(_) => format!("{slot} out"),
            Move::From(_) => format!("{slot} in"),
        });
        if !self.conf.moves.is_empty() {
            view.field("migrating", moves.collect::<Vec<_>>().join(", "));
        }
    }
}
