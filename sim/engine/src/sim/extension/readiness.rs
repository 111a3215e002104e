//! `checks.wait_for_ready`: keeps a run going while a node is still starting. Time during which
//! faults are active does not count against a node's readiness limit.

use super::StepObserver;
use crate::api::decider::Decider;
use crate::api::host::Host;
use crate::api::protocol::Protocol;
use crate::base::ids::{NodeId, Time};
use crate::sim::Sim;

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Starts or stops each node's fault clock, which measures the time spent with faults active.
    /// Called after faults have started or ended.
    pub(in crate::sim) fn update_fault_clocks(&mut self) {
        if self.core.plan.checks.wait_for_ready != Some(true) {
            return;
        }
        let faults_active = self.storm.has_active_faults() || self.core.has_lost_quorum();
        let now = self.core.now;
        self.core
            .nodes
            .iter_mut()
            .for_each(|node| node.env.fault_clock.set_running(faults_active, now));
    }

    /// Returns the nodes that the run must wait for, each with its current boot number.
    pub(super) fn starting_nodes(&self) -> Vec<(NodeId, u32)> {
        if self.core.plan.checks.wait_for_ready != Some(true) {
            return Vec::new();
        }
        let starting = self.core.roster.nodes().filter(|node| self.is_starting(*node));
        starting.map(|node| (node, self.boot_number(node))).collect()
    }

    /// Runs until every node is ready or a node exceeds its readiness limit.
    pub(super) fn wait_for_ready(&mut self, observe: StepObserver<'_, Self>) {
        let mut starting = self.starting_nodes();
        if !starting.is_empty() && self.core.has_lost_quorum() {
            let name = self.core.roster.name(starting[0].0);
            let message =
                format!("{name} was not ready at the end{}", self.core.format_lost_nodes());
            return self.core.warn("readiness-unchecked", message);
        }
        while !starting.is_empty() && self.can_continue() && self.step_or_wait(Time::MAX, observe) {
            // A node that keeps failing and restarting is waited for only once.
            starting
                .retain(|(node, boot)| self.is_starting(*node) && self.boot_number(*node) == *boot);
        }
    }

    fn is_starting(&self, node: NodeId) -> bool {
        let Some(processes) = P::PROCESSES else { return false };
        let state = &self.core.nodes[node.index()];
        if state.is_restarting {
            // Its shutdown has outlasted the fault. It boots again unless something keeps it down.
            return state.joined && !state.lost && state.held_by.is_empty();
        }
        state.up && (state.booting || self.host.node(node).is_some_and(processes.is_starting))
    }

    fn boot_number(&self, node: NodeId) -> u32 {
        let state = &self.core.nodes[node.index()];
        state.boots + u32::from(state.booting || state.is_restarting)
    }
}
