//! Steps: the disk effects and sends of a node, counted since the run began, before and after which
//! faults may strike.
//!
//! The invariant: a step is counted when it is taken; one that a crash drops is not.

use super::Sim;
use crate::decider::Decider;
use crate::effect::Effect;
use crate::host::{Host, MessageOf, TimerOf};
use crate::ids::EventId;
use crate::protocol::Protocol;

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Whether a fault waits for a step of this node.
    #[inline(always)]
    pub(super) fn waits_for_steps(&self, node: usize) -> bool {
        let state = &self.core.nodes[node];
        self.storm.waits_for_steps() || !(state.is_at_leisure() || state.strikes.is_empty())
    }

    /// Lets the faults strike that wait for a node's next step. Returns whether it still runs.
    #[cold]
    pub(super) fn before_step(
        &mut self,
        node: usize,
        effect: &Effect<MessageOf<P>, TimerOf<P>>,
    ) -> bool {
        self.begin_faults_at(node, 2 * (self.core.nodes[node].steps + 1));
        if let Some(passed) = self.passed(effect) {
            self.pass(node, &passed, false);
        }
        self.core.nodes[node].runs()
    }

    /// Lets the faults begin that wait for this place among a node's steps.
    fn begin_faults_at(&mut self, node: usize, place: u64) {
        while let Some((_, fault)) = self.core.nodes[node].strikes.pop_if(|(at, _)| *at <= place) {
            self.core.nodes[node].look_at_leisure();
            self.with_storm(|storm, sim| storm.begin(sim, fault));
        }
    }

    /// Performs an effect; after a step the faults strike that wait for it.
    #[inline(never)]
    pub(super) fn take_watched_step(
        &mut self,
        node: usize,
        effect: Effect<MessageOf<P>, TimerOf<P>>,
        event: EventId,
    ) {
        let (is_step, passed) = (effect.is_step(), self.passed(&effect));
        self.perform(node, effect, event);
        if is_step {
            self.begin_faults_at(node, 2 * self.core.nodes[node].steps + 1);
        }
        if let Some(passed) = passed {
            self.pass(node, &passed, true);
        }
    }
}
