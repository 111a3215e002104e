//! Injects faults before or after a node's steps. A step is a disk effect or a send, and steps are
//! numbered from the start of the run.
//!
//! Invariant: a step is counted when it is performed, so a step dropped by a crash is not counted.

use super::Sim;
use crate::api::decider::Decider;
use crate::api::effect::Effect;
use crate::api::host::{Host, MessageOf, TimerOf};
use crate::api::protocol::Protocol;
use crate::base::ids::EventId;

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Returns true if a fault or trigger is waiting for a step of this node.
    #[inline(always)]
    pub(super) fn has_step_faults(&self, node: usize) -> bool {
        let state = &self.core.nodes[node];
        self.storm.waits_for_steps() || !(state.can_use_fast_path() || state.step_faults.is_empty())
    }

    /// Injects the faults that are due before the node's next step. Returns true if the node is
    /// still running afterwards.
    #[cold]
    pub(super) fn before_step(
        &mut self,
        node: usize,
        effect: &Effect<MessageOf<P>, TimerOf<P>>,
    ) -> bool {
        self.core.record_step(node);
        if Self::HAS_PROGRAMS {
            self.record_crash_point_before(node, effect);
        }
        self.begin_faults_at(node, 2 * (self.core.nodes[node].steps + 1));
        if let Some(step) = self.step_for_triggers(node, effect) {
            self.check_step_triggers(node, &step, false);
        }
        self.core.nodes[node].is_running()
    }

    /// Starts the faults scheduled at or before `position` in the node's step sequence.
    fn begin_faults_at(&mut self, node: usize, position: u64) {
        while let Some((_, fault)) =
            self.core.nodes[node].step_faults.pop_if(|(at, _)| *at <= position)
        {
            self.core.nodes[node].update_fast_path();
            self.with_storm(|storm, sim| storm.begin_fault(sim, fault));
        }
    }

    /// Performs an effect. If the effect is a step, also injects the faults that are due after that
    /// step.
    #[inline(never)]
    pub(super) fn perform_with_step_faults(
        &mut self,
        node: usize,
        effect: Effect<MessageOf<P>, TimerOf<P>>,
        event: EventId,
    ) {
        let (is_step, step) = (effect.is_step(), self.step_for_triggers(node, &effect));
        self.perform_effect(node, effect, event);
        if is_step {
            self.begin_faults_at(node, 2 * self.core.nodes[node].steps + 1);
        }
        if let Some(step) = step {
            self.check_step_triggers(node, &step, true);
        }
    }
}
