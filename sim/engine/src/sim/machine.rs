//! Runs the machine of a real program while the program is paused or down. See
//! [`MachineInput`]. Of the nodes that are Rust values, only those on tokio have a machine.
//!
//! Packets and timers then go to `Host::run_machine`, so that peers still see ACK, FIN and RST.

use super::core::Core;
use super::{InFlight, Scheduled, Sim};
use crate::api::decider::Decider;
use crate::api::event::EventKind;
use crate::api::host::{Host, MessageOf};
use crate::api::machine::{FaultNotice, FaultPhase, MachineClock, MachineInput};
use crate::api::protocol::{Protocol, ProtocolConstants};
use crate::base::class::Topic;
use crate::base::ids::{EventId, NodeId};
use crate::base::units::Span;

impl Core {
    /// Schedules a wake-up of the node's machine, after it was paused or resumed or its clock was
    /// changed.
    pub(super) fn wake_machine(&mut self, node: usize) {
        if self.declared.has_machines {
            let entry = self.schedule(self.now, Scheduled::Machine { node: node as u32 });
            self.nodes[node].machine_entry = Some(entry);
        }
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    pub(super) const HAS_MACHINES: bool = P::PROCESSES.is_some();
    /// Whether the machines also have the nodes' files.
    pub(super) const HAS_PROGRAMS: bool = ProtocolConstants::for_protocol::<P>().readiness;

    /// Delivers a message to the machine of a node that is not running. Returns false if the
    /// message is for the program, or if the machine has no power.
    pub(super) fn deliver_to_machine(&mut self, node: usize, envelope: u32) -> bool {
        let InFlight { to, ref message, .. } = *self.messages.get(envelope);
        if self.core.nodes[node].is_running() || !self.host.machine_receives(to, message) {
            return false;
        }
        let message = self.take_message(envelope);
        let event = self.emit_delivery(&message);
        self.run_machine(to, MachineInput::Message(message.message), event);
        true
    }

    pub(super) fn handle_machine_entry(&mut self, node: usize, entry: u64) {
        let state = &mut self.core.nodes[node];
        let Some(processes) = P::PROCESSES else { return };
        if state.machine_entry.take_if(|current| *current == entry).is_none() || state.booting {
            return;
        }
        if state.is_running() {
            return self.arm_timer(node, (processes.wake_timer)(), Span::ZERO, EventId::BEGINNING);
        }
        let id = state.env.id;
        let text = self.core.text_enabled.then(|| "Wake".into());
        let event = self.core.emit(Some(id), EventKind::Timer, EventId::BEGINNING, (), text);
        self.core.set_topic(event, Topic::Wake);
        self.run_machine(id, MachineInput::Wake, event);
    }

    /// Passes a fault to a machine. If the fault has had no effect there, returns the reason.
    pub(super) fn pass_fault_to_machine(
        &mut self,
        id: NodeId,
        notice: FaultNotice,
        cause: EventId,
    ) -> Option<String> {
        let (phase, input) = (notice.phase, MachineInput::Fault(Box::new(notice)));
        if phase == FaultPhase::Unfinished {
            return self.host.run_machine(id, self.machine_clock(id), input).no_effect;
        }
        let no_effect = self.run_machine(id, input, cause);
        if self.core.nodes[id.index()].is_running() {
            self.core.wake_machine(id.index());
        }
        no_effect
    }

    fn machine_clock(&self, id: NodeId) -> MachineClock {
        let clock = &self.core.nodes[id.index()].env.clock;
        MachineClock { now: clock.now(self.core.now), wall: clock.wall(self.core.now) }
    }

    /// Runs a node's machine on `input`. If that is a fault that had no effect, returns the reason.
    pub(super) fn run_machine(
        &mut self,
        id: NodeId,
        input: MachineInput<MessageOf<P>>,
        event: EventId,
    ) -> Option<String> {
        let (now, readings) = (self.core.now, self.machine_clock(id));
        let clock = &self.core.nodes[id.index()].env.clock;
        let output = self.host.run_machine(id, readings, input);
        let due = output.wake_after.map(|after| clock.due(readings.now + after).max(now));
        let entry = due.map(|at| self.core.schedule(at, Scheduled::Machine { node: id.raw() }));
        self.core.nodes[id.index()].machine_entry = entry;
        self.core.stats.writes_lost += output.writes_lost;
        if let Some(note) = &output.note {
            self.core.annotate(event, note);
        }
        for (to, message) in output.sends {
            self.send_message(id, to, message, event);
        }
        output.no_effect
    }
}
