//! Gossip and the phi accrual failure detector (gms/Gossiper.java, gms/FailureDetector.java).

use super::message::Message;
use super::node::Cx;
use squall::prelude::*;
use squall::sorted::VecMap;
use std::collections::{BTreeMap, VecDeque};
use std::hash::{Hash, Hasher};

/// Interval between gossip rounds.
pub(super) const INTERVAL: Span = Span::secs(1);
/// Number of heartbeat inter-arrival times retained per node.
const WINDOW: usize = 1000;
/// The inter-arrival time assumed for a node's first heartbeat. Longer ones are ignored.
const INITIAL_INTERVAL: Span = Span::secs(2);
/// A local pause longer than this suspends failure detection for the length of the pause.
const MAX_LOCAL_PAUSE: Span = Span::secs(5);
/// ln(10) in millionths, which converts the base-10 phi threshold to a natural logarithm.
const LN_10: u64 = 2_302_585;

/// The heartbeat version with which a node announces its shutdown, as in `markAsShutdown`.
const SHUTDOWN: u64 = u64::MAX;

/// A node's heartbeat state: its boot generation and a counter within that generation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Heartbeat {
    /// The number of times the node had restarted.
    pub generation: u32,
    /// The number of heartbeats since the node booted, or `u64::MAX` once it shuts down.
    pub version: u64,
    /// Whether the node is still joining, i.e. its status is `BOOT` rather than `NORMAL`.
    pub joining: bool,
}

impl Hash for Heartbeat {
    /// Hashes `joining` only if it is true, so the field does not affect the digests of runs in
    /// which no node joins.
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.generation, self.version).hash(state);
        if self.joining {
            self.joining.hash(state);
        }
    }
}

/// The latest known heartbeat of every node, including the local node.
pub type States = BTreeMap<NodeId, Heartbeat>;

/// A node's gossip state and failure detector.
#[derive(Debug, Default)]
pub(super) struct Gossip {
    pub(super) states: States,
    arrivals: VecMap<NodeId, ArrivalWindow>,
    /// The time at which the failure detector last ran.
    last_checked_at: LocalTime,
    suspended_until: LocalTime,
}

/// The recent heartbeat arrival times of one peer.
#[derive(Debug)]
struct ArrivalWindow {
    last: LocalTime,
    intervals: VecDeque<Span>,
    sum: Span,
    /// The time at which the peer was marked down, if it is down.
    down_since: Option<LocalTime>,
}

impl Gossip {
    /// Starts to monitor the peers that the local node knows when it boots.
    pub(super) fn start(&mut self, peers: &[NodeId], are_up: bool, now: LocalTime) {
        self.last_checked_at = now;
        let down_since = if are_up { None } else { Some(now) };
        for peer in peers {
            self.arrivals.insert(*peer, ArrivalWindow::new(now, down_since));
        }
    }

    /// Sets the last heartbeat of the local node's current generation.
    pub(super) fn record_shutdown(&mut self, own: NodeId, generation: u32) {
        self.states.insert(own, Heartbeat { generation, version: SHUTDOWN, joining: false });
    }

    /// Increments the local node's heartbeat.
    pub(super) fn increment_heartbeat(&mut self, own: NodeId, generation: u32, joining: bool) {
        let own = self.states.entry(own).or_default();
        *own = Heartbeat { generation, version: own.version + 1, joining };
    }

    /// Returns true if `heartbeat` is newer than the latest known heartbeat of `node`.
    pub(super) fn is_newer_heartbeat(&self, node: NodeId, heartbeat: &Heartbeat) -> bool {
        self.states.get(&node).is_none_or(|known| known < heartbeat)
    }

    /// Merges newer heartbeats from a peer and returns the nodes that are marked down but have a
    /// new heartbeat. Nodes that were unknown start as down.
    pub(super) fn merge_states(
        &mut self,
        own: NodeId,
        states: &States,
        now: LocalTime,
    ) -> Vec<NodeId> {
        let mut revived = Vec::new();
        for (node, heartbeat) in states.iter().filter(|(node, _)| **node != own) {
            if !self.is_newer_heartbeat(*node, heartbeat) {
                continue;
            }
            let previous = self.states.insert(*node, *heartbeat);
            let arrivals =
                self.arrivals.entry(*node).or_insert_with(|| ArrivalWindow::new(now, Some(now)));
            if previous.is_some_and(|previous| previous.generation == heartbeat.generation) {
                arrivals.record_arrival(now);
            } else {
                *arrivals = ArrivalWindow::new(now, arrivals.down_since);
            }
            if heartbeat.version == SHUTDOWN {
                arrivals.down_since.get_or_insert(now);
            } else if arrivals.down_since.is_some() {
                revived.push(*node);
            }
        }
        revived
    }

    /// Marks a node up that has replied, unless it is shutting down. Returns true if it was down.
    pub(super) fn mark_up(&mut self, node: NodeId) -> bool {
        if self.states.get(&node).is_some_and(|heartbeat| heartbeat.version == SHUTDOWN) {
            return false;
        }
        self.arrivals.get_mut(&node).is_some_and(|arrivals| arrivals.down_since.take().is_some())
    }

    /// Marks nodes whose phi exceeds `threshold` as down, and returns the newly marked nodes.
    pub(super) fn detect_failures(&mut self, threshold: u32, now: LocalTime) -> Vec<NodeId> {
        let since = now.since(std::mem::replace(&mut self.last_checked_at, now));
        if since > MAX_LOCAL_PAUSE {
            self.suspended_until = now + since;
        }
        if now < self.suspended_until {
            return Vec::new();
        }
        let up = self.arrivals.iter_mut().filter(|(_, arrivals)| arrivals.down_since.is_none());
        let silent = up.filter(|(_, arrivals)| arrivals.phi(now) > u64::from(threshold) * LN_10);
        silent
            .map(|(node, arrivals)| {
                arrivals.down_since = Some(now);
                *node
            })
            .collect()
    }

    /// Returns the time since the last heartbeat from `node`, or since the local boot if there was
    /// none.
    pub(super) fn time_since_heartbeat(&self, node: NodeId, now: LocalTime) -> Span {
        self.arrivals.get(&node).map_or(Span::ZERO, |arrivals| now.since(arrivals.last))
    }

    /// Sends `message` to each of `nodes` that is not marked down.
    pub(super) fn send_to_live_nodes(&self, cx: &mut Cx<'_>, nodes: &[NodeId], message: &Message) {
        let now = cx.now();
        for node in nodes {
            if self.downtime(*node, now).is_none() {
                cx.send(*node, message.clone());
            }
        }
    }

    /// Returns how long `node` has been marked down, or `None` if it is considered up.
    pub(super) fn downtime(&self, node: NodeId, now: LocalTime) -> Option<Span> {
        Some(now.since(self.arrivals.get(&node)?.down_since?))
    }
}

impl ArrivalWindow {
    fn new(now: LocalTime, down_since: Option<LocalTime>) -> ArrivalWindow {
        let intervals = VecDeque::from([INITIAL_INTERVAL]);
        ArrivalWindow { last: now, intervals, sum: INITIAL_INTERVAL, down_since }
    }

    fn record_arrival(&mut self, now: LocalTime) {
        let interval = now.since(std::mem::replace(&mut self.last, now));
        if interval == Span::ZERO || interval > INITIAL_INTERVAL {
            return;
        }
        self.intervals.push_back(interval);
        self.sum += interval;
        if self.intervals.len() > WINDOW
            && let Some(first) = self.intervals.pop_front()
        {
            self.sum = self.sum.saturating_sub(first);
        }
    }

    /// Returns the suspicion level phi as a natural logarithm, in millionths.
    fn phi(&self, now: LocalTime) -> u64 {
        let mean = self.sum.as_nanos() / self.intervals.len() as u64;
        let silence = u128::from(now.since(self.last).as_nanos());
        (silence * 1_000_000 / u128::from(mean.max(1))) as u64
    }
}
