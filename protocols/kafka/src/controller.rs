//! The Kafka controller, which tracks live brokers, partition leaders and in-sync replicas (ISR).
//!
//! The topic is created as soon as all brokers are registered at the same time.
//!
//! Invariant: every metadata change is persisted before it is published, and every new leader gets
//! a new epoch.

use super::config::Config;
use super::log::{Epoch, Incarnation, Partition};
use super::message::{AlterIsr, Leadership, Message, Metadata};
use super::{BROKER, Timer};
use squall::prelude::*;
use squall::sorted::VecMap;
use std::rc::Rc;

type Cx<'a> = Context<'a, Controller>;

/// Name of the file that stores the cluster metadata.
const METADATA: &str = "__cluster_metadata";
/// Replication factor of the offsets partition: `offsets.topic.replication.factor`.
const OFFSETS_REPLICAS: usize = 3;

/// The Kafka controller, which manages the cluster metadata.
#[derive(Debug)]
pub struct Controller {
    config: Config,
    pub(super) metadata: Metadata,
    /// Time of the last heartbeat from each live broker.
    last_heartbeat: VecMap<NodeId, LocalTime>,
}

impl Controller {
    pub(super) fn new(config: &Config) -> Controller {
        Controller {
            config: config.clone(),
            metadata: Metadata::default(),
            last_heartbeat: VecMap::new(),
        }
    }

    /// Assigns replicas round-robin for the topic's partitions and the offsets partition.
    fn assign_replicas(&self, brokers: &[NodeId]) -> Vec<Leadership> {
        let assign = |(index, replication_factor): (usize, usize)| {
            let replicas = brokers.iter().cycle().skip(index % brokers.len());
            let replicas: Vec<NodeId> =
                replicas.take(replication_factor.min(brokers.len())).copied().collect();
            let (isr, epoch) = (replicas.clone(), Epoch::default());
            Leadership { leader: None, epoch, replicas, isr, version: 0 }
        };
        let replication_factor = self.config.replication_factor.get() as usize;
        let topic =
            (0..self.config.partitions.get() as usize).map(|index| (index, replication_factor));
        let offsets = (self.config.partitions.get() as usize, OFFSETS_REPLICAS);
        topic.chain([offsets]).map(assign).collect()
    }

    /// Handles a broker heartbeat. A restarted broker can register only after the session of its
    /// previous incarnation has expired.
    fn on_heartbeat(&mut self, cx: &mut Cx<'_>, broker: Incarnation, version: u64) {
        let live = self.metadata.live.get(&broker.node);
        if live.is_some_and(|live| *live != broker) {
            return;
        }
        let is_new = live.is_none();
        self.last_heartbeat.insert(broker.node, cx.now());
        if is_new {
            self.metadata.live.insert(broker.node, broker);
            let brokers = cx.members(BROKER);
            if self.metadata.partitions.is_empty() && self.metadata.live.len() == brokers.len() {
                self.metadata.partitions = self.assign_replicas(brokers);
            }
            self.elect_leaders(cx);
            self.publish_metadata(cx);
        } else if version < self.metadata.version {
            cx.send(broker.node, Message::Metadata(Rc::new(self.metadata.clone())));
        }
    }

    /// Moves a broker's leaderships to other replicas and ends its session, so that its next
    /// incarnation can register at once. Metadata without the broker permits it to exit.
    fn on_shutdown_request(&mut self, cx: &mut Cx<'_>, broker: Incarnation) {
        if self.metadata.live.get(&broker.node) == Some(&broker) {
            cx.mark("controlled-shutdown");
            self.fence(cx, &[broker.node]);
        }
        cx.send(broker.node, Message::Metadata(Rc::new(self.metadata.clone())));
    }

    /// Fences brokers whose session has expired.
    fn fence_expired_brokers(&mut self, cx: &mut Cx<'_>) {
        let (now, timeout) = (cx.now(), self.config.broker_session_timeout);
        let expired = self
            .last_heartbeat
            .iter()
            .filter(|(_, last_heartbeat)| now.since(**last_heartbeat) > timeout);
        let expired: Vec<NodeId> = expired.map(|(broker, _)| *broker).collect();
        if expired.is_empty() {
            return;
        }
        cx.mark("broker-fenced");
        self.fence(cx, &expired);
    }

    /// Removes brokers from the cluster and from every ISR of which they are not the last member.
    fn fence(&mut self, cx: &mut Cx<'_>, brokers: &[NodeId]) {
        for &broker in brokers {
            self.last_heartbeat.remove(&broker);
            self.metadata.live.remove(&broker);
            for state in &mut self.metadata.partitions {
                if state.isr.len() > 1 && state.isr.contains(&broker) {
                    state.isr.retain(|replica| *replica != broker);
                    state.version += 1;
                }
            }
        }
        self.elect_leaders(cx);
        self.publish_metadata(cx);
    }

    /// Elects a new leader for each partition without a live leader. Prefers the first live in-sync
    /// replica, and falls back to any live replica if unclean election is enabled.
    fn elect_leaders(&mut self, cx: &mut Cx<'_>) {
        let Metadata { live, partitions, .. } = &mut self.metadata;
        for (partition, state) in (0..).map(Partition).zip(partitions) {
            if state.leader.is_some_and(|leader| live.contains_key(&leader)) {
                continue;
            }
            let alive =
                || state.replicas.iter().copied().filter(|replica| live.contains_key(replica));
            let clean = alive().find(|replica| state.isr.contains(replica));
            let unclean = alive().next().filter(|_| self.config.unclean_leader_election);
            let leader = clean.or(unclean);
            if leader == state.leader {
                continue;
            }
            if let (None, Some(leader)) = (clean, leader) {
                cx.mark("unclean-election");
                cx.note(format_args!("{leader} leads {partition} though it was not in sync"));
                state.isr = vec![leader];
            }
            state.leader = leader;
            state.epoch.0 += 1;
            state.version += 1;
        }
    }

    /// Handles a leader's request to change the ISR.
    fn on_alter_isr(&mut self, cx: &mut Cx<'_>, from: NodeId, request: AlterIsr) {
        let AlterIsr { partition, epoch, version, isr } = request;
        let Metadata { live, partitions, .. } = &mut self.metadata;
        let Some(state) = partitions.get_mut(partition.0 as usize) else { return };
        let is_current = (state.leader, state.epoch, state.version) == (Some(from), epoch, version);
        if !is_current {
            return;
        }
        if isr.iter().all(|replica| live.contains_key(replica)) {
            cx.mark(if isr.len() < state.isr.len() { "isr-shrunk" } else { "isr-expanded" });
            state.isr = isr;
        }
        // A new version with the old ISR tells the leader of a rejection (`INELIGIBLE_REPLICA`).
        state.version += 1;
        self.publish_metadata(cx);
    }

    /// Persists the metadata and sends it to every live broker.
    fn publish_metadata(&mut self, cx: &mut Cx<'_>) {
        self.metadata.version += 1;
        cx.disk().slot(METADATA).write(&self.metadata);
        cx.disk().sync();
        let metadata = Rc::new(self.metadata.clone());
        for broker in self.metadata.live.keys() {
            cx.send(*broker, Message::Metadata(metadata.clone()));
        }
    }
}

impl Node for Controller {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.metadata = cx.disk().slot(METADATA).read().unwrap_or_default();
        let now = cx.now();
        self.last_heartbeat = self.metadata.live.keys().map(|broker| (*broker, now)).collect();
        cx.set_timer(Timer::Sessions, self.config.broker_heartbeat);
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Heartbeat(broker, Message::WANTS_SHUTDOWN) => {
                self.on_shutdown_request(cx, broker)
            }
            Message::Heartbeat(broker, version) => self.on_heartbeat(cx, broker, version),
            Message::AlterIsr(request) => self.on_alter_isr(cx, from, request),
            _ => {}
        }
    }

    fn on_timer(&mut self, cx: &mut Cx<'_>, _: Timer) {
        self.fence_expired_brokers(cx);
        cx.set_timer(Timer::Sessions, self.config.broker_heartbeat);
    }

    fn view(&self, view: &mut View) {
        view.role("controller");
        view.field("metadata", &self.metadata);
    }
}
