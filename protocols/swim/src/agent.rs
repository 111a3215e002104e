//! A SWIM agent: the state of one cluster member, and the dispatch of its messages and timers.
//!
//! Invariant: only the agent itself changes its own member record. The agent refutes other nodes'
//! claims about it.

use super::broadcast_queue::BroadcastQueue;
use super::config::Config;
use super::members::{Member, Members};
use super::message::{Claim, Incarnation, Message, PacketKind, Sequence, Status, Update};
use super::probing::{Probe, RelayedPing};
use super::scale;
use super::suspicion::Suspicion;
use squall::prelude::*;
use squall::sorted::VecMap;
use std::borrow::Cow;

pub(super) type Cx<'a> = Context<'a, Agent>;

/// A SWIM node, which probes other members and gossips membership updates.
#[derive(Debug)]
pub struct Agent {
    pub(super) id: NodeId,
    pub(super) boot: u32,
    pub(super) config: Config,
    /// The seed nodes through which the agent joins the cluster.
    pub(super) seeds: Vec<NodeId>,
    pub(super) join_state: JoinState,
    pub(super) members: Members,
    pub(super) broadcasts: BroadcastQueue,
    pub(super) suspicions: VecMap<NodeId, Suspicion>,
    /// Local health score (memberlist's "awareness"). Zero is healthy, and higher is worse.
    pub(super) health_score: u32,
    /// Number of members that this node declared dead although they were alive.
    pub(super) false_deaths: u64,
    pub(super) sequence: Sequence,
    pub(super) probe: Option<Probe>,
    /// Pings sent on behalf of other nodes, keyed by local sequence number.
    pub(super) relays: VecMap<Sequence, RelayedPing>,
    /// Members that are considered dead and that the agent tries to reconnect to, including members
    /// already removed from the member list.
    pub(super) failed: VecMap<NodeId, Member>,
    /// Members whose records were changed by the last handler.
    changed_members: Vec<NodeId>,
    /// For the view: the first few of the members that were changed most recently.
    last_changed: Vec<NodeId>,
}

/// A node's progress in joining or leaving the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum JoinState {
    /// No seed node has responded yet.
    Joining,
    Joined,
    /// The node has announced that it is leaving.
    Leaving,
    Left,
}

/// The timers of a SWIM agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Timer {
    /// Ends the current protocol period and starts the next.
    Period,
    /// Starts an indirect probe after a direct ping has timed out.
    Indirect,
    /// Timeout for a ping sent on behalf of another node.
    Relay(Sequence),
    /// Suspicion timeout, after which the suspected member is declared dead.
    Suspicion(NodeId),
    /// Gossips queued updates to random members.
    Gossip,
    /// Starts a full state exchange (push/pull) with a random member.
    PushPull,
    /// Retries the join request to the seed nodes.
    Join,
    /// Tries to reconnect to a member that is considered dead.
    Reconnect,
    /// Completes a leave once the announcement has had time to propagate.
    Leave,
}

/// CPU time needed to handle one message.
const MESSAGE_CPU_TIME: Span = Span::micros(100);
/// Maximum number of changed member records in the view.
const SHOWN_CHANGES_MAX: usize = 3;

impl Agent {
    /// Creates the agent for a booting node.
    #[must_use]
    pub fn new(config: &Config, boot: &Boot) -> Agent {
        let seeds = (0..config.seeds.get()).map(NodeId::node);
        let seeds = seeds.filter(|seed| boot.peers().any(|peer| peer == *seed)).collect();
        Agent::with_seeds(config, boot.id, boot.restarts, seeds)
    }

    pub(super) fn with_seeds(config: &Config, id: NodeId, boot: u32, seeds: Vec<NodeId>) -> Agent {
        Agent {
            id,
            boot,
            config: config.clone(),
            seeds,
            join_state: JoinState::Joining,
            members: Members::default(),
            broadcasts: BroadcastQueue::default(),
            suspicions: VecMap::new(),
            health_score: 0,
            false_deaths: 0,
            sequence: Sequence::default(),
            probe: None,
            relays: VecMap::new(),
            failed: VecMap::new(),
            changed_members: Vec::new(),
            last_changed: Vec::new(),
        }
    }

    /// Returns true if the agent considers itself a cluster member.
    pub(super) fn is_member(&self) -> bool {
        match self.join_state {
            JoinState::Joining | JoinState::Joined => true,
            JoinState::Leaving | JoinState::Left => false,
        }
    }

    /// Returns the incarnation and status of `node` in this agent's member list.
    #[must_use]
    pub fn member_state(&self, node: NodeId) -> Option<(Incarnation, Status)> {
        self.members.get(node).map(|member| (member.incarnation, member.status))
    }

    /// Returns the incarnation in which this agent itself declared `node` dead, if the agent still
    /// considers the node dead.
    pub(super) fn declared_dead_incarnation(&self, node: NodeId) -> Option<Incarnation> {
        let member = self.members.get(node)?;
        let declared_dead = member.declared_dead_locally && member.status == Status::Dead;
        declared_dead.then_some(member.incarnation)
    }

    /// Returns the members whose records were changed by the last handler.
    pub(super) fn changed_members(&self) -> &[NodeId] {
        &self.changed_members
    }

    pub(super) fn mark_changed(&mut self, node: NodeId) {
        if self.changed_members.is_empty() {
            self.last_changed.clear();
        }
        if self.last_changed.len() < SHOWN_CHANGES_MAX && !self.last_changed.contains(&node) {
            self.last_changed.push(node);
        }
        self.changed_members.push(node);
    }

    /// Builds a packet and piggybacks as many updates as fit, starting with `first`.
    pub(super) fn build_packet(&mut self, kind: PacketKind, first: Option<Update>) -> Message {
        let mut updates: Vec<Update> = first.into_iter().collect();
        let limit = scale::retransmit_limit(&self.config, self.members.len());
        self.broadcasts.fill_packet(&mut updates, self.config.packet_updates.get() as usize, limit);
        Message::Packet(kind, updates)
    }

    fn on_packet(&mut self, cx: &mut Cx<'_>, from: NodeId, kind: PacketKind, updates: Vec<Update>) {
        updates.into_iter().for_each(|update| self.apply_update(cx, update));
        match kind {
            PacketKind::Ping(sequence) => {
                let ack = self.build_packet(PacketKind::Ack(sequence), None);
                cx.send(from, ack);
            }
            PacketKind::Ack(sequence) => self.on_ack(cx, sequence),
            PacketKind::IndirectPing(sequence, target) => {
                self.relay_ping(cx, (from, sequence), target)
            }
            PacketKind::Nack(sequence) => self.on_nack(sequence),
            PacketKind::Gossip => {}
        }
    }
}

impl Node for Agent {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Cx<'_>) {
        let (incarnation, boot) = (Incarnation(1), self.boot);
        let (status, since) = (Status::Alive, cx.now());
        let own = Member { incarnation, boot, status, declared_dead_locally: false, since };
        self.members.insert(self.id, own, cx.random());
        self.mark_changed(self.id);
        self.broadcasts.push(Update { node: self.id, incarnation, claim: Claim::Alive { boot } });
        self.join(cx);
        let first = [
            (Timer::Period, self.config.probe_interval),
            (Timer::Gossip, self.config.gossip_interval),
            (Timer::PushPull, self.config.push_pull_interval),
            (Timer::Reconnect, self.config.reconnect_interval),
        ];
        for (timer, interval) in first {
            let after = cx.random_span(SpanRange::new(Span::ZERO, interval));
            cx.set_timer(timer, after);
        }
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        self.changed_members.clear();
        // The CPU time is negligible, so only simulate it when the processor is slowed down.
        if cx.work_time(MESSAGE_CPU_TIME) > MESSAGE_CPU_TIME {
            cx.work(MESSAGE_CPU_TIME);
        }
        match message {
            Message::Packet(kind, updates) => self.on_packet(cx, from, kind, updates),
            Message::Push(state) => {
                let local_state = self.local_state();
                cx.send(from, Message::Pull(local_state));
                self.merge_state(cx, &state);
            }
            Message::Pull(state) => self.on_pull(cx, &state),
            Message::Reconfigure(change) => self.reconfigure(cx, from, change),
            Message::Reconfigured(_) => {}
        }
    }

    fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        self.changed_members.clear();
        match timer {
            Timer::Period => self.end_period(cx),
            Timer::Indirect => self.probe_indirectly(cx),
            Timer::Relay(sequence) => self.on_relay_timeout(cx, sequence),
            Timer::Suspicion(node) => self.declare_dead(cx, node),
            Timer::Gossip => self.gossip(cx),
            Timer::PushPull => self.push_pull(cx),
            Timer::Join => self.join(cx),
            Timer::Reconnect => self.reconnect(cx),
            Timer::Leave => self.join_state = JoinState::Left,
        }
    }

    fn view(&self, view: &mut View) {
        view.role(match self.join_state {
            JoinState::Joining => "joining",
            JoinState::Joined => "member",
            JoinState::Leaving | JoinState::Left => "left",
        });
        if let Some((incarnation, _)) = self.member_state(self.id) {
            view.field("incarnation", incarnation.0);
        }
        view.field("alive", self.members.count(Status::Alive));
        view.field("suspect", self.members.count(Status::Suspect));
        view.field("dead", self.members.count(Status::Dead));
        view.field("health", self.health_score);
        let changes = self.last_changed.iter().map(|node| match self.member_state(*node) {
            Some((incarnation, status)) => format!("{node} {} ({})", status.name(), incarnation.0),
            None => format!("{node} forgotten"),
        });
        view.field("latest", changes.collect::<Vec<_>>().join(", "));
    }

    fn kind(message: &Message) -> Cow<'static, str> {
        Cow::Borrowed(message.kind())
    }

    fn size(message: &Message) -> u64 {
        message.size()
    }
}
