//! Runs a plan up to an event, and lets the caller examine or continue the run from there.

use super::{Overflow, Sim};
use crate::api::decider::Decider;
use crate::api::host::Host;
use crate::api::inspection::{InspectionRequest, StoppedRun};
use crate::api::machine::MachineClock;
use crate::api::protocol::Protocol;
use crate::base::digest::Digest;
use crate::base::ids::{EventId, NodeId, Time};

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Runs like [`run`](crate::run::run) until `event` has happened, advances the clock to `time`,
    /// and calls `visit`. If the run ends before the event, `visit` is not called.
    pub(crate) fn stop_at(
        &mut self,
        mut event: EventId,
        time: Option<Time>,
        visit: &mut dyn FnMut(&mut dyn StoppedRun),
    ) {
        let _scope = self.enter_scope();
        let end = Time::ZERO + self.core.plan.scenario.duration;
        if let (InspectionRequest::LAST_EVENT_BY_TIME, Some(time)) = (event, time) {
            self.advance_through(time.min(end));
            if !self.can_continue() {
                return;
            }
            event = self.core.last_event;
        }
        let mut is_due = true;
        let mut after_step = |sim: &mut Self| {
            if sim.core.last_event >= event && std::mem::take(&mut is_due) {
                sim.core.now = sim.core.now.max(time.unwrap_or_default());
                visit(sim);
                // Pretend to hit the event limit, which stops this run and its extension.
                sim.core.overflow = Some(Overflow::Events);
            }
        };
        after_step(self);
        while self.can_continue() && self.advance(end) {
            after_step(self);
        }
        if self.can_continue() {
            self.flush_statistics(end);
            self.extend_run(&mut after_step);
        }
        after_step(self);
    }

    /// Runs all steps that are due by `time`. Only the last step's events stay in `core.events`.
    fn advance_through(&mut self, time: Time) {
        while self.can_continue() {
            let last_step = std::mem::take(&mut self.core.events);
            if !self.advance(time) {
                self.core.events = last_step;
                return;
            }
        }
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> StoppedRun for Sim<P, D, H> {
    fn last_event(&self) -> EventId {
        self.core.last_event
    }

    fn last_place(&self) -> Option<NodeId> {
        self.core.events.iter().find_map(|event| event.place)
    }

    fn now(&self) -> Time {
        self.core.now
    }

    fn digest(&self) -> Digest {
        Sim::digest(self)
    }

    fn clock(&self, node: NodeId) -> MachineClock {
        let clock = &self.core.nodes[node.index()].env.clock;
        MachineClock { now: clock.now(self.core.now), wall: clock.wall(self.core.now) }
    }

    fn is_up(&self, node: NodeId) -> bool {
        Sim::is_up(self, node)
    }

    fn is_paused(&self, node: NodeId) -> bool {
        Sim::is_paused(self, node)
    }

    fn stop_faults(&mut self) {
        self.storm.stop_new_faults();
    }

    fn wake(&mut self, node: NodeId) {
        self.core.wake_machine(node.index());
    }

    fn step(&mut self, until: Time) -> bool {
        self.advance(until)
    }
}
