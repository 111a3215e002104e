//! Asks a node to shut down for the fault `restart`, and kills it if it takes too long.

use super::nodes::QueuedInput;
use super::{Scheduled, Sim};
use crate::api::decider::Decider;
use crate::api::event::EventKind;
use crate::api::host::{Host, Input};
use crate::api::protocol::Protocol;
use crate::base::class::Topic;
use crate::base::ids::{EventId, NodeId};
use crate::base::units::Span;
use crate::faults::storm::HandlerInput;

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Returns false if the node cannot shut down by itself. `waiter` is the fault that waits for
    /// the node, with the alarm that notifies it.
    pub(super) fn begin_shutdown(
        &mut self,
        id: NodeId,
        waiter: (u32, u32),
        cause: EventId,
    ) -> bool {
        let state = &mut self.core.nodes[id.index()];
        if !state.up || state.booting {
            return false;
        }
        let (is_paused, is_stopping) = (!state.is_running(), !state.stopping_for.is_empty());
        if let Some(processes) = P::PROCESSES.filter(|processes| processes.are_programs) {
            state.stopping_for.push(waiter);
            state.is_restarting = true;
            let expiry = Scheduled::StopTimeout { node: id.raw(), boot: state.boots };
            self.host.request_stop(id);
            if is_paused {
                // A paused program gets SIGTERM only when it resumes, and its timers do not fire.
                // Schedule the stop timeout directly.
                self.core.schedule(self.core.now + self.host.stop_timeout(id), expiry);
            } else {
                self.arm_timer(id.index(), (processes.wake_timer)(), Span::ZERO, cause);
            }
            return true;
        }
        let Some(timeout) = P::STOP_TIMEOUT else { return false };
        if (is_paused || is_stopping) && self.core.plan.faults[waiter.0 as usize].revision() == 0 {
            return false;
        }
        state.stopping_for.push(waiter);
        if is_stopping {
            return true;
        }
        let expiry = Scheduled::StopTimeout { node: id.raw(), boot: state.boots };
        self.core.enqueue_input(id.index(), QueuedInput::Shutdown { cause });
        self.core.schedule(self.core.now + timeout, expiry);
        true
    }

    #[cold]
    pub(super) fn handle_shutdown(&mut self, node: usize, cause: EventId) {
        let id = NodeId::node(node as u32);
        if self.core.progress.is_recording() {
            self.record_action(id, "begins to shut down", false);
        }
        let text = self.core.text_enabled.then(|| "Shutdown".into());
        let event = self.core.emit(Some(id), EventKind::Timer, cause, (), text);
        if self.storm.waits_for_handlers() {
            let input = HandlerInput { event: "shutdown", message: None, ticket: None };
            self.handler_input = Some(input);
        }
        self.core.nodes[node].env.is_shutdown_input = true;
        self.run_handler::<false>(node, Input::Start, event);
        self.core.nodes[node].env.is_shutdown_input = false;
    }

    #[cold]
    pub(super) fn on_stop_timeout(&mut self, node: usize, boot: u32) {
        let state = &self.core.nodes[node];
        if state.up && !state.booting && state.boots == boot {
            let id = state.env.id;
            let text = self.core.text_enabled.then(|| "StopTimeout".into());
            let event = self.core.emit(Some(id), EventKind::Timer, EventId::BEGINNING, (), text);
            if Self::HAS_MACHINES {
                self.core.set_topic(event, Topic::Wake);
            }
            self.halt_node(id, "killed, because it did not exit in time", event);
        }
    }
}
