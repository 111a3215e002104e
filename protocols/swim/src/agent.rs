//! A SWIM agent: the state of one cluster member, and the dispatch of its messages and timers.
//!
//! Invariant: only the agent itself changes its own member record. The agent refutes other nodes'
//! claims about it.

use super::config::Config;
use super::members::{Member, Members};
use super::message::{Claim, Incarnation, Message, Say, Sequence, Status, Update};
use super::probing::{Probe, Relay};
use super::rumours::Rumours;
use super::scale;
use super::suspicion::Suspicion;
use squall::prelude::*;
use std::borrow::Cow;
use std::collections::BTreeMap;

pub(super) type Cx<'a> = Context<'a, Agent>;

/// A SWIM node, which probes other members and gossips membership updates.
#[derive(Debug)]
pub struct Agent {
    pub(super) id: NodeId,
    pub(super) boot: u32,
    pub(super) config: Config,
    /// The seed nodes through which the agent joins the cluster.
    pub(super) seeds: Vec<NodeId>,
    pub(super) presence: Presence,
    pub(super) members: Members,
    pub(super) rumours: Rumours,
    pub(super) suspicions: BTreeMap<NodeId, Suspicion>,
    /// Local health score (memberlist's "awareness"). Zero is healthy, and higher is worse.
    pub(super) health: u32,
    /// Number of members that this node declared dead although they were alive.
    pub(super) false_deaths: u64,
    pub(super) sequence: Sequence,
    pub(super) probe: Option<Probe>,
    /// Pings sent on behalf of other nodes, keyed by local sequence number.
    pub(super) relays: BTreeMap<Sequence, Relay>,
    /// Members that are considered dead and that the agent tries to reconnect to, including members
    /// already removed from the member list.
    pub(super) failed: BTreeMap<NodeId, Member>,
    /// Members whose records were changed by the last handler.
    touched: Vec<NodeId>,
}

/// A node's progress in joining or leaving the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Presence {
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
const WORK: Span = Span::micros(100);

impl Agent {
    /// Creates the agent for a booting node.
    #[must_use]
    pub fn new(config: &Config, boot: &Boot) -> Agent {
        let seeds = (0..config.seeds.get()).map(NodeId::node);
        let seeds = seeds.filter(|seed| boot.peers().any(|peer| peer == *seed)).collect();
        Agent::of(config, boot.id, boot.restarts, seeds)
    }

    pub(super) fn of(config: &Config, id: NodeId, boot: u32, seeds: Vec<NodeId>) -> Agent {
        Agent {
            id,
            boot,
            config: config.clone(),
            seeds,
            presence: Presence::Joining,
            members: Members::default(),
            rumours: Rumours::default(),
            suspicions: BTreeMap::new(),
            health: 0,
            false_deaths: 0,
            sequence: Sequence::default(),
            probe: None,
            relays: BTreeMap::new(),
            failed: BTreeMap::new(),
            touched: Vec::new(),
        }
    }

    /// Returns true if the agent considers itself a cluster member.
    pub(super) fn is_present(&self) -> bool {
        match self.presence {
            Presence::Joining | Presence::Joined => true,
            Presence::Leaving | Presence::Left => false,
        }
    }

    /// Returns the incarnation and status of `node` in this agent's member list.
    #[must_use]
    pub fn belief(&self, node: NodeId) -> Option<(Incarnation, Status)> {
        self.members.get(node).map(|member| (member.incarnation, member.status))
    }

    /// Returns the incarnation in which this agent itself declared `node` dead, if the agent still
    /// considers the node dead.
    pub(super) fn condemned(&self, node: NodeId) -> Option<Incarnation> {
        let member = self.members.get(node)?;
        let condemned = member.condemned && member.status == Status::Dead;
        condemned.then_some(member.incarnation)
    }

    /// Returns the members whose records were changed by the last handler.
    pub(super) fn touched(&self) -> &[NodeId] {
        &self.touched
    }

    pub(super) fn touch(&mut self, node: NodeId) {
        self.touched.push(node);
    }

    /// Builds a packet and piggybacks as many updates as fit, starting with `first`.
    pub(super) fn packet(&mut self, say: Say, first: Option<Update>) -> Message {
        let mut news: Vec<Update> = first.into_iter().collect();
        let limit = scale::transmits(&self.config, self.members.len());
        self.rumours.fill(&mut news, self.config.packet_updates.get() as usize, limit);
        Message::Packet(say, news)
    }

    fn on_packet(&mut self, cx: &mut Cx<'_>, from: NodeId, say: Say, news: Vec<Update>) {
        news.into_iter().for_each(|update| self.hear(cx, update));
        match say {
            Say::Ping(sequence) => {
                let ack = self.packet(Say::Ack(sequence), None);
                cx.send(from, ack);
            }
            Say::Ack(sequence) => self.on_ack(cx, sequence),
            Say::IndirectPing(sequence, target) => self.relay(cx, (from, sequence), target),
            Say::Nack(sequence) => self.on_nack(sequence),
            Say::Gossip => {}
        }
    }
}

impl Node for Agent {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Cx<'_>) {
        let (incarnation, boot) = (Incarnation(1), self.boot);
        let (status, since) = (Status::Alive, cx.now());
        let own = Member { incarnation, boot, status, condemned: false, since };
        self.members.insert(self.id, own, cx.random());
        self.touch(self.id);
        self.rumours.push(Update { node: self.id, incarnation, claim: Claim::Alive { boot } });
        self.join(cx);
        let first = [
            (Timer::Period, self.config.probe_interval),
            (Timer::Gossip, self.config.gossip_interval),
            (Timer::PushPull, self.config.push_pull_interval),
            (Timer::Reconnect, self.config.reconnect_interval),
        ];
        for (timer, every) in first {
            let after = cx.random_span(SpanRange::new(Span::ZERO, every));
            cx.set_timer(timer, after);
        }
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        self.touched.clear();
        // The CPU time is negligible, so only simulate it when the processor is slowed down.
        if cx.work_time(WORK) > WORK {
            cx.work(WORK);
        }
        match message {
            Message::Packet(say, news) => self.on_packet(cx, from, say, news),
            Message::Push(state) => {
                let own = self.state();
                cx.send(from, Message::Pull(own));
                self.merge(cx, &state);
            }
            Message::Pull(state) => self.on_pull(cx, &state),
            Message::Reconfigure(change) => self.reconfigure(cx, from, change),
            Message::Reconfigured(_) => {}
        }
    }

    fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        self.touched.clear();
        match timer {
            Timer::Period => self.end_period(cx),
            Timer::Indirect => self.probe_indirectly(cx),
            Timer::Relay(sequence) => self.relay_unanswered(cx, sequence),
            Timer::Suspicion(node) => self.condemn(cx, node),
            Timer::Gossip => self.gossip(cx),
            Timer::PushPull => self.push_pull(cx),
            Timer::Join => self.join(cx),
            Timer::Reconnect => self.reconnect(cx),
            Timer::Leave => self.presence = Presence::Left,
        }
    }

    fn view(&self, view: &mut View) {
        view.role(match self.presence {
            Presence::Joining => "joining",
            Presence::Joined => "member",
            Presence::Leaving | Presence::Left => "left",
        });
        if let Some((incarnation, _)) = self.belief(self.id) {
            view.field("incarnation", incarnation.0);
        }
        view.field("alive", self.members.count(Status::Alive));
        view.field("suspect", self.members.count(Status::Suspect));
        view.field("dead", self.members.count(Status::Dead));
        view.field("health", self.health);
    }

    fn kind(message: &Message) -> Cow<'static, str> {
        Cow::Borrowed(message.kind())
    }

    fn size(message: &Message) -> u64 {
        message.size()
    }
}
