//! Records when backends, and the balancers' and registries' opinions of them, changed state.
//! Violations cite these events.

use super::balancer::Balancer;
use super::breaker::Breaker;
use super::message::Plan;
use super::rolling_update::Stage;
use super::upstream::Upstream;
use super::{Balancing, Member};
use squall::prelude::*;
use std::collections::BTreeMap;

/// The events that the balancing violations cite. A property sees them up to the previous moment.
#[derive(Default)]
pub(super) struct Evidence {
    nodes: Vec<NodeRecord>,
    /// For each post, the balancer that first retried it after an attempt with an unknown outcome.
    pub(super) retried_posts: BTreeMap<u64, (NodeId, EventId)>,
}

/// What is known of one node since its last crash.
#[derive(Default)]
pub(super) struct NodeRecord {
    pub(super) crashed: Option<EventId>,
    upstreams: Vec<UpstreamRecord>,
    /// The event at which a balancer's breaker for all backends last opened.
    pub(super) breaker_opened: Option<EventId>,
    was_breaker_open: bool,
    /// The stages that a backend has entered, in order.
    pub(super) stages: Vec<(Stage, EventId)>,
    /// The plans that a registry has created, in order.
    pub(super) plans: Vec<(Plan, EventId)>,
}

/// When a balancer's record of one backend entered each of its current states.
#[derive(Clone, Copy, Default)]
pub(super) struct UpstreamRecord {
    pub(super) left_rotation: Option<EventId>,
    /// The length of the backend's queue just after it left the rotation.
    pub(super) left_queued: usize,
    pub(super) ejected: Option<EventId>,
    pub(super) listed: Option<EventId>,
    pub(super) unlisted: Option<EventId>,
    pub(super) first_failure: Option<EventId>,
    pub(super) first_trial: Option<EventId>,
    /// The event at which the breaker last opened, even if it is no longer open.
    pub(super) breaker_opened: Option<EventId>,
    /// The event at which the backend's load last grew.
    pub(super) load_grew: Option<EventId>,
    load: u32,
    state: Option<UpstreamState>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct UpstreamState {
    is_out: bool,
    is_ejected: bool,
    is_listed: bool,
    has_failed: bool,
    is_on_trial: bool,
    is_breaker_open: bool,
}

/// Keeps `since` at the event at which `holds` last became true, or `None` while it is false.
fn track(since: &mut Option<EventId>, holds: bool, event: EventId) {
    *since = if holds { since.or(Some(event)) } else { None };
}

impl Evidence {
    pub(super) fn observe(&mut self, world: &dyn World<Balancing>, moment: Moment) {
        let (Moment::Rest(id) | Moment::Down(id)) = moment else { return };
        if self.nodes.len() <= id.index() {
            self.nodes.resize_with(id.index() + 1, NodeRecord::default);
        }
        let (record, event) = (&mut self.nodes[id.index()], world.event());
        if let Moment::Down(_) = moment {
            *record = NodeRecord { crashed: Some(event), ..NodeRecord::default() };
            return;
        }
        match world.node(id) {
            Some(Member::Balancer(balancer)) => {
                record.observe_balancer(balancer, event);
                if let Some(tag) = balancer.retried_post {
                    self.retried_posts.entry(tag).or_insert((id, event));
                }
            }
            Some(Member::Backend(backend)) => push_if_new(&mut record.stages, backend.stage, event),
            Some(Member::Registry(registry)) => {
                push_if_new(&mut record.plans, registry.newest_plan(), event);
            }
            Some(Member::Enactor(_)) | None => {}
        }
    }

    pub(super) fn node(&self, id: NodeId) -> Option<&NodeRecord> {
        self.nodes.get(id.index())
    }

    /// Returns a balancer's record of the backend with this index.
    pub(super) fn upstream(&self, balancer: NodeId, index: usize) -> UpstreamRecord {
        self.node(balancer).and_then(|node| node.upstreams.get(index)).copied().unwrap_or_default()
    }
}

fn push_if_new<T: PartialEq>(log: &mut Vec<(T, EventId)>, value: T, event: EventId) {
    if log.last().is_none_or(|(last, _)| *last != value) {
        log.push((value, event));
    }
}

impl NodeRecord {
    fn observe_balancer(&mut self, balancer: &Balancer, event: EventId) {
        self.upstreams.resize(balancer.upstreams.len(), UpstreamRecord::default());
        for (record, upstream) in self.upstreams.iter_mut().zip(&balancer.upstreams) {
            record.observe(upstream, event);
        }
        let is_open = balancer.shared_breaker.as_ref().is_some_and(Breaker::is_open);
        if !std::mem::replace(&mut self.was_breaker_open, is_open) && is_open {
            self.breaker_opened = Some(event);
        }
    }
}

impl UpstreamRecord {
    fn observe(&mut self, upstream: &Upstream, event: EventId) {
        let load = upstream.load();
        if std::mem::replace(&mut self.load, load) < load {
            self.load_grew = Some(event);
        }
        let state = UpstreamState {
            is_out: upstream.is_out_of_rotation(),
            is_ejected: upstream.is_ejected(),
            is_listed: upstream.is_listed(),
            has_failed: upstream.total_failures > 0,
            is_on_trial: upstream.trial_requests() > 0,
            is_breaker_open: upstream.breaker.as_ref().is_some_and(Breaker::is_open),
        };
        let before = self.state.replace(state);
        if before == Some(state) {
            return;
        }
        if self.left_rotation.is_none() {
            self.left_queued = upstream.waiting.len();
        }
        track(&mut self.left_rotation, state.is_out, event);
        track(&mut self.ejected, state.is_ejected, event);
        track(&mut self.listed, state.is_listed, event);
        track(&mut self.unlisted, !state.is_listed, event);
        track(&mut self.first_failure, state.has_failed, event);
        track(&mut self.first_trial, state.is_on_trial, event);
        if state.is_breaker_open && !before.is_some_and(|before| before.is_breaker_open) {
            self.breaker_opened = Some(event);
        }
    }
}
