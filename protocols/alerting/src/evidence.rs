//! Follows each alert from Prometheus through Alertmanager to the pager, and describes how far it
//! got.

use super::alerts::State;
use super::prometheus::Prometheus;
use super::{Alerting, Participant};
use squall::prelude::*;
use squall::sorted::{VecMap, sort_small_by_key};

type Cluster<'a> = &'a dyn World<Alerting>;

/// The changes to all alerts, in order.
#[derive(Default)]
pub(super) struct Evidence {
    log: Vec<Entry>,
    nodes: VecMap<NodeId, NodeRecord>,
}

#[derive(Clone, Copy)]
struct Entry {
    node: NodeId,
    tier: Tier,
    /// `None` if the step concerns all targets.
    target: Option<NodeId>,
    step: Step,
    /// What Prometheus based the step on.
    basis: &'static str,
    event: EventId,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Tier {
    Prometheus,
    Alertmanager,
    Pager,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    Pending,
    Firing,
    Resolved,
    Dropped,
    Restored,
    Crashed,
}

/// A node's alerts when it was last observed.
struct NodeRecord {
    tier: Tier,
    evaluations: u64,
    alerts: VecMap<NodeId, Step>,
}

impl Entry {
    fn describe(&self) -> String {
        let Entry { event, basis, .. } = self;
        match (self.tier, self.step) {
            (_, Step::Crashed) => format!("crashed at {event}"),
            (_, Step::Restored) => format!("restored its timer at {event}"),
            (Tier::Prometheus, Step::Pending) => format!("started the `for` timer at {event}"),
            (Tier::Prometheus, Step::Firing) => format!("fired the alert at {event}"),
            (Tier::Prometheus, Step::Resolved) => format!("resolved the alert at {event} {basis}"),
            (Tier::Prometheus, Step::Dropped) => format!("dropped the alert at {event} {basis}"),
            (Tier::Alertmanager, Step::Firing) => format!("received the alert at {event}"),
            (Tier::Alertmanager, _) => format!("removed the alert at {event}"),
            (Tier::Pager, Step::Firing) => format!("was notified at {event}"),
            (Tier::Pager, _) => format!("got an all-clear at {event}"),
        }
    }

    fn is_setback(&self) -> bool {
        matches!(self.step, Step::Crashed | Step::Dropped | Step::Resolved)
    }
}

impl Evidence {
    /// Records the changes to a node's alerts. A second call for the same moment adds nothing.
    pub(super) fn observe(&mut self, world: Cluster<'_>, moment: Moment) {
        match moment {
            Moment::Rest(id) => match world.node(id) {
                Some(Participant::Prometheus(prometheus)) => {
                    self.observe_prometheus(world, id, prometheus);
                }
                Some(Participant::Alertmanager(alertmanager)) => {
                    self.observe_targets(world, id, Tier::Alertmanager, || alertmanager.targets());
                }
                Some(Participant::Pager(pager)) => {
                    let targets = || pager.last().firing.iter().copied();
                    self.observe_targets(world, id, Tier::Pager, targets);
                }
                Some(Participant::Target(_)) | None => {}
            },
            Moment::Down(node) => {
                if let Some(record) = self.nodes.remove(&node) {
                    self.push_for_all_targets(world, node, record.tier, Step::Crashed);
                }
            }
            Moment::Mark(node, "for-restored") => {
                self.push_for_all_targets(world, node, Tier::Prometheus, Step::Restored);
            }
            Moment::Mark(..) => {}
        }
    }

    fn push_for_all_targets(&mut self, world: Cluster<'_>, node: NodeId, tier: Tier, step: Step) {
        self.log.push(Entry { node, tier, target: None, step, basis: "", event: world.event() });
    }

    fn record_of(&mut self, node: NodeId, tier: Tier) -> &mut NodeRecord {
        let new = || NodeRecord { tier, evaluations: 0, alerts: VecMap::new() };
        self.nodes.entry(node).or_insert_with(new)
    }

    fn observe_prometheus(&mut self, world: Cluster<'_>, node: NodeId, prometheus: &Prometheus) {
        let record = self.record_of(node, Tier::Prometheus);
        if record.evaluations == prometheus.evaluations {
            return;
        }
        record.evaluations = prometheus.evaluations;
        let alerts = prometheus.alerts.states().map(|(target, state)| match state {
            State::Pending => (target, Step::Pending),
            State::Firing => (target, Step::Firing),
            State::Resolved(_) => (target, Step::Resolved),
        });
        let basis = |target| prometheus.describe_series(target);
        self.record_changes(world, (node, Tier::Prometheus), alerts.collect(), basis);
    }

    /// Observes an Alertmanager or the pager, which either has a target's alert or does not.
    fn observe_targets<I: Iterator<Item = NodeId>>(
        &mut self,
        world: Cluster<'_>,
        node: NodeId,
        tier: Tier,
        targets: impl Fn() -> I,
    ) {
        if !self.record_of(node, tier).alerts.keys().copied().eq(targets()) {
            let alerts = targets().map(|target| (target, Step::Firing)).collect();
            self.record_changes(world, (node, tier), alerts, |_| "");
        }
    }

    fn record_changes(
        &mut self,
        world: Cluster<'_>,
        (node, tier): (NodeId, Tier),
        alerts: VecMap<NodeId, Step>,
        basis: impl Fn(NodeId) -> &'static str,
    ) {
        let before = std::mem::take(&mut self.record_of(node, tier).alerts);
        let changed = alerts.iter().filter(|(target, step)| before.get(target) != Some(step));
        let dropped = before
            .iter()
            .filter(|(target, step)| **step != Step::Resolved && !alerts.contains_key(target))
            .map(|(target, _)| (target, &Step::Dropped));
        for (&target, &step) in changed.chain(dropped) {
            let (basis, event) = (basis(target), world.event());
            self.log.push(Entry { node, tier, target: Some(target), step, basis, event });
        }
        self.record_of(node, tier).alerts = alerts;
    }

    /// Returns the steps that one tier took for a target's alert since the event `since`.
    fn steps(&self, tier: Tier, target: NodeId, since: EventId) -> Vec<&Entry> {
        let is_relevant = |entry: &&Entry| {
            entry.tier == tier && entry.event >= since && entry.target.is_none_or(|it| it == target)
        };
        self.log.iter().filter(is_relevant).collect()
    }

    /// Describes the latest firing of a target's alert.
    pub(super) fn explain_firing(
        &self,
        world: Cluster<'_>,
        target: NodeId,
    ) -> Option<(String, EventId)> {
        let steps = self.steps(Tier::Prometheus, target, EventId(0));
        let fired = steps.into_iter().rfind(|entry| entry.step == Step::Firing)?;
        let text = format!("{} {} {}.", world.name(fired.node), fired.describe(), fired.basis);
        Some((text, fired.event))
    }

    /// Describes what became of a target's alert after the target failed or recovered at `since`.
    /// The last witness is the latest setback, if there was one.
    pub(super) fn explain_delay(
        &self,
        world: Cluster<'_>,
        target: NodeId,
        since: EventId,
    ) -> (String, Vec<EventId>) {
        let mut cited = self.furthest_prometheus_steps(target, since);
        let clauses: Vec<String> = cited.iter().map(|entry| entry.describe()).collect();
        let mut text = match cited.first() {
            Some(first) => format!("{} {}", world.name(first.node), clauses.join(", then ")),
            None => "No Prometheus has changed its alert since then".to_string(),
        };
        let last = cited.last().copied();
        let was_sent = last.is_some_and(|last| matches!(last.step, Step::Firing | Step::Resolved));
        let mut downstream = self.steps(Tier::Pager, target, since).pop();
        if downstream.is_none() && was_sent {
            downstream = self.steps(Tier::Alertmanager, target, since).pop();
        }
        if let Some(entry) = downstream {
            text += &format!("; {} {}", world.name(entry.node), entry.describe());
        }
        if was_sent && downstream.is_none_or(|entry| entry.tier != Tier::Pager) {
            text += &format!("; `group_interval` is {}", world.config().group_interval);
        }
        if last.is_some_and(|last| matches!(last.step, Step::Pending | Step::Restored)) {
            text += &format!("; `for` is {}", world.config().r#for);
        }
        cited.extend(downstream);
        // The pager's all-clear is a consequence of a setback, not one itself.
        sort_small_by_key(&mut cited, |entry| {
            (entry.is_setback() && entry.tier != Tier::Pager, entry.event)
        });
        let witnesses = cited.iter().map(|entry| entry.event);
        (text + ".", std::iter::once(since).chain(witnesses).collect())
    }

    /// Returns the last three steps of a Prometheus whose alert is firing, or else of the one that
    /// acted last.
    fn furthest_prometheus_steps(&self, target: NodeId, since: EventId) -> Vec<&Entry> {
        let mut steps = self.steps(Tier::Prometheus, target, since);
        let latest: VecMap<NodeId, &Entry> = steps.iter().map(|it| (it.node, *it)).collect();
        let furthest = latest.values().max_by_key(|it| (it.step == Step::Firing, it.event));
        steps.retain(|entry| furthest.is_some_and(|furthest| furthest.node == entry.node));
        // A second crash in a row loses nothing more.
        steps.dedup_by(|next, before| next.step == Step::Crashed && before.step == Step::Crashed);
        steps.split_off(steps.len().saturating_sub(3))
    }
}
