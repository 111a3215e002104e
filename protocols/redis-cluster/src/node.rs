//! A cluster node, either master or replica, which serves clients and replicates writes.
//!
//! Invariant: a node saves epochs and slot ownership to nodes.conf before it announces them.

use super::Timer;
use super::bus::Peer;
use super::conf::{Conf, Move, Moves, Shard};
use super::config::{Bug, Config};
use super::data::{Change, Data, Loaded, Offset};
use super::election::Candidacy;
use super::message::{Header, Message};
use super::moving::Blocked;
use super::slots::{Epoch, Slot};
use squall::prelude::*;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::rc::Rc;

pub(super) type Cx<'a> = Context<'a, Server>;

/// The interval of the periodic tasks (`clusterCron`).
const CRON: Span = Span::millis(100);
/// The file that stores the cluster configuration.
const CONF: &str = "nodes.conf";
/// The append-only file.
const APPENDONLY: &str = "appendonly.aof";
/// How long a restarted master rejects requests (`CLUSTER_WRITABLE_DELAY`).
const WRITABLE_DELAY: Span = Span::secs(2);

/// A Redis Cluster node.
#[derive(Debug)]
pub struct Server {
    pub(super) config: Config,
    pub(super) id: NodeId,
    pub(super) conf: Conf,
    pub(super) data: Data,
    pub(super) offset: Offset,
    pub(super) peers: BTreeMap<NodeId, Peer>,
    pub(super) candidacy: Option<Candidacy>,
    /// The time at which this replica's link to its master went down, or `None` while the link is
    /// up.
    pub(super) unlinked_since: Option<LocalTime>,
    /// The replicas that are connected to this master.
    pub(super) followers: Vec<NodeId>,
    /// The SETSLOT commands that are waiting for acknowledgements from replicas.
    pub(super) blocked: BTreeMap<Slot, Blocked>,
    /// The earliest time at which the node accepts requests.
    pub(super) ready_at: LocalTime,
    pub(super) crons: u64,
    pub(super) seen: Seen,
}

/// The actions of the last handler, recorded for the monitors.
#[derive(Debug, Default)]
pub(super) struct Seen {
    /// The offsets of the writes that were acknowledged to clients.
    pub(super) confirmed: Vec<Offset>,
    /// The candidate and epoch of the vote that was cast.
    pub(super) voted: Option<(NodeId, Epoch)>,
    /// The master that this node replaced by winning an election.
    pub(super) replaced: Option<NodeId>,
}

impl Server {
    pub(super) fn new(config: &Config, boot: &Boot) -> Server {
        let peers = boot.peers().map(|peer| (peer, Peer::default())).collect();
        Server {
            config: config.clone(),
            id: boot.id,
            conf: Conf::created(config, boot),
            data: Data::default(),
            offset: Offset::default(),
            peers,
            candidacy: None,
            unlinked_since: None,
            followers: Vec::new(),
            blocked: BTreeMap::new(),
            ready_at: LocalTime::ZERO,
            crons: 0,
            seen: Seen::default(),
        }
    }

    pub(super) fn has(&self, bug: Bug) -> bool {
        self.config.bug == bug
    }

    /// Builds the header for bus messages. A replica reports its master's slots.
    pub(super) fn header(&self) -> Header {
        let leader = self.conf.master.unwrap_or(self.id);
        let slots = self.conf.slots.of(leader);
        let claimed = slots.iter().map(|slot| self.conf.slots.epoch(slot)).max();
        let config = match self.conf.master {
            None => self.conf.config,
            Some(_) => claimed.unwrap_or_default(),
        };
        let failing = self.peers.iter().filter(|(_, peer)| peer.is_silent);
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
    pub(super) fn save(&self, cx: &mut Cx<'_>) {
        cx.disk().slot(CONF).write(&self.conf);
        cx.disk().sync_file(CONF);
    }

    /// Applies a change on a master and sends it to the replicas.
    pub(super) fn change(&mut self, cx: &mut Cx<'_>, change: Change) {
        self.apply(cx, change);
        for follower in &self.followers {
            cx.send(*follower, Message::Feed(self.offset, change));
        }
    }

    fn apply(&mut self, cx: &mut Cx<'_>, change: Change) {
        self.offset.0 += 1;
        self.data.apply(change);
        cx.disk().log(APPENDONLY).append(&(self.offset, change));
    }

    /// Returns the reason why the node cannot serve requests, if any.
    fn refusal(&self, now: LocalTime) -> Option<&'static str> {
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
        if let Some(why) = self.refusal(cx.now()) {
            cx.mark(why);
            return cx.send(client, Message::Tell(request.failed()));
        }
        let key = request.operation().key();
        let slot = Slot::of(key);
        let is_master = self.conf.master.is_none();
        let is_own = is_master && self.conf.slots.owner(slot) == Some(self.id);
        match self.conf.moves.get(&slot) {
            Some(Move::To(shard)) if is_own && !is_asking && self.data.get(key).is_none() => {
                match self.leader_of(*shard) {
                    Some(to) => {
                        cx.mark("ask");
                        cx.send(to, Message::Asking(client, request));
                    }
                    None => cx.send(client, Message::Tell(request.failed())),
                }
            }
            Some(Move::From(_)) if is_master && is_asking => self.serve(cx, client, &request),
            _ if is_own => self.serve(cx, client, &request),
            _ => {
                cx.mark("moved");
                let owner = self.conf.slots.owner(slot);
                cx.send(client, Message::Tell(request.redirect(owner)));
            }
        }
    }

    fn serve(&mut self, cx: &mut Cx<'_>, client: NodeId, request: &Request<Kv>) {
        let operation = *request.operation();
        let held = self.data.get(operation.key());
        let (answer, written) = match operation {
            KvOp::Read { .. } => (KvAnswer::Value(held), None),
            KvOp::Write { value, .. } => (KvAnswer::Written, Some(value)),
            KvOp::Cas { expected, new, .. } if held == Some(expected) => {
                (KvAnswer::Swapped(true), Some(new))
            }
            KvOp::Cas { .. } => (KvAnswer::Swapped(false), None),
        };
        if let Some(value) = written {
            self.change(cx, Change::Set(operation.key(), value));
            self.seen.confirmed.push(self.offset);
        }
        cx.send(client, Message::Tell(request.reply(answer)));
    }

    /// Returns the shard of a peer, if the peer has announced it.
    pub(super) fn shard_of(&self, node: NodeId) -> Option<Shard> {
        self.peers.get(&node)?.shard
    }

    /// Returns the master of another shard. If there are several, the highest config epoch wins.
    pub(super) fn leader_of(&self, shard: Shard) -> Option<NodeId> {
        let masters = self.peers.iter().filter(|(_, peer)| peer.master.is_none());
        let masters = masters.filter(|(_, peer)| peer.shard == Some(shard));
        masters.max_by_key(|(_, peer)| peer.config).map(|(id, _)| *id)
    }

    /// Becomes a replica of `master` and requests a full resynchronisation.
    pub(super) fn follow(&mut self, cx: &mut Cx<'_>, master: NodeId) {
        cx.mark("follows");
        self.conf.master = Some(master);
        self.conf.shard = self.shard_of(master).unwrap_or(self.conf.shard);
        self.candidacy = None;
        self.followers.clear();
        self.blocked.clear();
        self.unlinked_since = Some(cx.now());
        self.save(cx);
        cx.send(master, Message::Sync);
    }

    /// Handles a message on the replication link between a master and a replica.
    fn on_stream(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Sync if self.conf.master.is_none() => {
                if !self.followers.contains(&from) {
                    self.followers.push(from);
                }
                let moves = match self.has(Bug::MigrationNotReplicated) {
                    true => Moves::new(),
                    false => self.conf.moves.clone(),
                };
                cx.send(from, Message::Full(self.offset, Rc::new(self.data.clone()), moves));
                self.tell_blocked(cx, from);
            }
            Message::Full(offset, data, moves) if self.conf.master == Some(from) => {
                cx.mark("full-resync");
                self.data = (*data).clone();
                self.offset = offset;
                self.unlinked_since = None;
                cx.disk().log::<(Offset, Change)>(APPENDONLY).truncate(0);
                for (key, value) in data.iter() {
                    cx.disk().log(APPENDONLY).append(&(offset, Change::Set(key, value)));
                }
                if self.conf.moves != moves {
                    self.conf.moves = moves;
                    self.save(cx);
                }
            }
            Message::Feed(offset, change) if self.conf.master == Some(from) => {
                if self.unlinked_since.is_none() && offset.0 == self.offset.0 + 1 {
                    self.apply(cx, change);
                } else {
                    self.unlinked_since.get_or_insert(cx.now());
                }
            }
            _ => {}
        }
    }

    fn cron(&mut self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Cron, CRON);
        self.crons += 1;
        self.look_after_peers(cx);
        self.stand(cx);
        if self.crons.is_multiple_of(10) {
            cx.disk().begin_sync();
            if let (Some(master), Some(_)) = (self.conf.master, self.unlinked_since) {
                cx.send(master, Message::Sync);
            }
            self.go_on_moving(cx);
        }
    }
}

impl Node for Server {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Cx<'_>) {
        let now = cx.now();
        if let Some(conf) = cx.disk().slot(CONF).read() {
            self.conf = conf;
            self.ready_at = now + WRITABLE_DELAY;
        }
        let loaded = cx.disk().log(APPENDONLY).replay(Loaded::default());
        (self.data, self.offset) = (loaded.data, loaded.offset);
        for peer in self.peers.values_mut() {
            peer.heard_at = now;
        }
        for node in &self.conf.failed {
            if let Some(peer) = self.peers.get_mut(node) {
                (peer.is_silent, peer.failed_at) = (true, Some(now));
            }
        }
        self.unlinked_since = self.conf.master.map(|_| now);
        // Every new connection starts with a ping.
        cx.broadcast(Message::Ping(self.header()));
        cx.set_timer(Timer::Cron, CRON);
        if let Some(every) = self.config.reshard_every {
            // Stagger the timers, because the operator reshards one master at a time.
            let turn = every * self.id.index() as u64 / u64::from(self.config.masters.get());
            cx.set_timer(Timer::Reshard, every + turn);
        }
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        self.seen = Seen::default();
        match message {
            Message::Ask(request) => self.on_request(cx, from, request, false),
            Message::Asking(client, request) => self.on_request(cx, client, request, true),
            Message::Ping(header) => {
                self.on_header(cx, from, &header);
                cx.send(from, Message::Pong(self.header()));
            }
            Message::Pong(header) => {
                self.on_pong(from);
                self.on_header(cx, from, &header);
            }
            Message::Fail(node) => self.on_fail(cx, node),
            Message::Update(owner, epoch, slots) => self.on_claim(cx, owner, epoch, slots),
            Message::AskVote(header) => self.on_ask_vote(cx, from, &header),
            Message::Vote(epoch) => self.on_vote(cx, from, epoch),
            Message::Sync | Message::Full(..) | Message::Feed(..) => {
                self.on_stream(cx, from, message);
            }
            Message::SetSlot(slot, moving) if self.conf.master == Some(from) => {
                self.on_set_slot(cx, from, slot, moving);
            }
            Message::SlotSet(slot) => self.on_slot_set(cx, from, Some(slot)),
            Message::SetSlot(..) => {}
            Message::Tell(_) => {}
            moving => self.on_moving(cx, from, moving),
        }
    }

    fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        self.seen = Seen::default();
        match timer {
            Timer::Cron => self.cron(cx),
            Timer::Reshard => self.reshard(cx),
        }
    }

    fn on_disk(&mut self, _: &mut Cx<'_>, _: Ticket, _: Result<(), DiskError>) {
        self.seen = Seen::default();
    }

    fn on_session(&mut self, cx: &mut Cx<'_>, peer: NodeId, session: Session) {
        self.seen = Seen::default();
        if session == Session::Down {
            self.followers.retain(|follower| *follower != peer);
            self.on_slot_set(cx, peer, None);
            if self.conf.master == Some(peer) {
                self.unlinked_since.get_or_insert(cx.now());
            }
        }
    }

    fn kind(message: &Message) -> Cow<'static, str> {
        Cow::Borrowed(message.kind())
    }

    fn view(&self, view: &mut View) {
        view.role(if self.conf.master.is_none() { "master" } else { "replica" });
        match self.conf.master {
            Some(master) => view.field("follows", master),
            None => view.field("slots", format_args!("{:?}", self.conf.slots.of(self.id))),
        }
        view.field("term", self.conf.config.0);
        view.field("epoch", self.conf.current.0);
        view.field("keys", self.data.iter().count());
        view.field("offset", self.offset.0);
    }
}
