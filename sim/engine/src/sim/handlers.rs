//! Delivers messages, timers and sync completions to nodes and runs their handlers.

use super::core::Core;
use super::nodes::Waiting;
use super::storm::handler_input;
use super::{Sim, Travelling};
use crate::decider::Decider;
use crate::disk::Synced;
use crate::event::EventKind;
use crate::host::{Host, Input, MessageOf, TimerOf};
use crate::ids::{EventId, NodeId};
use crate::misuse::blame_protocol;
use crate::monitor::Breach;
use crate::network::Loss;
use crate::node::Node;
use crate::protocol::{Boot, Protocol};
use crate::pulse::Outside;
use crate::seat::Halted;
use crate::units::Span;
use std::fmt::{Debug, Write};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

/// The outcome of a message arriving at its destination node.
enum Arrival {
    /// The node handles the message immediately.
    Taken,
    /// The message was queued in the node's inbox.
    Waits,
    Lost(Loss),
}

impl Core {
    /// Decides whether an arriving message is handled immediately or lost, and otherwise queues it
    /// in the node's inbox.
    fn receive(&mut self, node: usize, envelope: u32) -> Arrival {
        let state = &mut self.nodes[node];
        if !state.up {
            return Arrival::Lost(Loss::Down);
        }
        if !state.must_wait() {
            return Arrival::Taken;
        }
        if state.waiting_messages >= self.plan.limits.inbox {
            return Arrival::Lost(Loss::Full);
        }
        state.waiting_messages += 1;
        self.await_node(node, Waiting::Message { envelope });
        Arrival::Waits
    }

    /// Appends an input to a node's inbox.
    pub(super) fn await_node(&mut self, node: usize, waiting: Waiting) {
        let state = &mut self.nodes[node];
        state.inbox.push_back(waiting);
        state.look_at_leisure();
        self.mark_ready(node);
    }

    /// Returns the node's next input: a pending boot, or else the head of its inbox. A node that is
    /// down, paused or busy has no next input.
    fn next_in_hand(&mut self, node: usize) -> InHand {
        let state = &mut self.nodes[node];
        state.ready = false;
        if !state.runs() || !state.later.is_empty() {
            return InHand::Nothing;
        }
        if state.booting {
            return InHand::Boot;
        }
        let Some(waiting) = state.inbox.pop_front() else { return InHand::Nothing };
        state.waiting_messages -= u32::from(matches!(waiting, Waiting::Message { .. }));
        state.look_at_leisure();
        InHand::Waiting(waiting)
    }

    /// Emits a node's start event. Returns the boot parameters and the event id.
    fn begin_boot(&mut self, node: usize) -> (Boot, EventId) {
        let state = &mut self.nodes[node];
        state.booting = false;
        state.seat.met.clear();
        state.look_at_leisure();
        let (id, restarts, cause) = (state.seat.id, state.boots, state.booted_by);
        state.boots += 1;
        let (founder, disk_lost) = (state.founder, state.seat.disk.is_replacement());
        let event = self.emit(Some(id), EventKind::Start { restarts }, cause, restarts, None);
        (Boot { id, restarts, founder, disk_lost, membership: self.membership.clone() }, event)
    }

    /// Completes an asynchronous sync. Returns the completion if the node can handle it
    /// immediately, and otherwise queues it.
    fn complete_sync(&mut self, node: usize, boot: u32) -> Option<Synced> {
        let state = &mut self.nodes[node];
        if state.boots != boot || !state.up {
            return None;
        }
        state.seat.disk.note_time(self.now);
        let synced = state.seat.disk.complete()?;
        if state.must_wait() {
            self.await_node(node, Waiting::Synced(synced));
            return None;
        }
        Some(synced)
    }

    /// Emits the event that notifies a node of a completed sync.
    fn synced_event(&mut self, node: usize, synced: Synced) -> EventId {
        let Synced { ticket, result, begun } = synced;
        let state = &mut self.nodes[node];
        state.seat.disk.acknowledge(ticket);
        let place = Some(state.seat.id);
        match result {
            Ok(()) => self.emit(place, EventKind::Synced, begun, ticket, None),
            Err(error) => {
                let text = self.watched.then(|| error.describe().into());
                self.emit(place, EventKind::Synced, begun, (ticket, error), text)
            }
        }
    }

    /// Records a violation because the host failed to run a handler.
    fn host_failed(&mut self, node: usize, event: EventId, error: &str) {
        let sentence = format!("{}: {error}", self.roster.name(NodeId::node(node as u32)));
        self.violated("host", Breach::new("failed", sentence), event);
    }
}

/// The next input for a node to process.
enum InHand {
    Nothing,
    Boot,
    Waiting(Waiting),
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Handles the arrival of a message at its destination.
    #[inline(always)]
    pub(super) fn arrive(&mut self, envelope: u32, to: NodeId) {
        if to.is_client() {
            return self.deliver_outside(envelope, to);
        }
        let node = to.index();
        if !self.core.nodes[node].is_at_leisure() {
            return self.arrive_at_busy(node, envelope);
        }
        self.deliver(node, envelope);
    }

    /// Slow path for a message that reaches a node that may be unable to handle it immediately.
    #[inline(never)]
    fn arrive_at_busy(&mut self, node: usize, envelope: u32) {
        match self.core.receive(node, envelope) {
            Arrival::Taken => self.deliver(node, envelope),
            Arrival::Waits => {}
            Arrival::Lost(loss) => {
                let Travelling { from, to, sent_by, message, .. } = self.take_message(envelope);
                self.lose(to, (from, to), loss, sent_by, &message);
            }
        }
    }

    #[inline(never)]
    pub(super) fn lose(
        &mut self,
        place: NodeId,
        (from, to): (NodeId, NodeId),
        loss: Loss,
        cause: EventId,
        message: &MessageOf<P>,
    ) {
        self.core.stats.lost += 1;
        let text = self.text_of(message);
        self.core.emit(Some(place), EventKind::Lost { from, to, loss }, cause, message, text);
    }

    /// Formats a message, or returns `None` if event text is disabled.
    #[inline]
    pub(super) fn text_of(&self, message: &MessageOf<P>) -> Option<Box<str>> {
        self.core.text(|| debugged(message))
    }

    #[inline(never)]
    fn deliver(&mut self, node: usize, envelope: u32) {
        if self.core.handed_out || self.core.progress.records() || self.storm.waits_for_handlers() {
            return self.deliver_observed(node, envelope);
        }
        let Travelling { from, to, sent_at, ref message, .. } = *self.messages.get(envelope);
        self.core.stats.delivered += 1;
        let kind = EventKind::Deliver { from, sent: sent_at };
        let event = self.core.emit_unseen(to, kind, (from.raw(), message));
        let message = self.take_message(envelope).message;
        self.run_handler(node, Input::Message { from, message }, event);
    }

    /// Slow path for deliveries that are observed by an event consumer, the progress check or a
    /// fault trigger.
    #[inline(never)]
    fn deliver_observed(&mut self, node: usize, envelope: u32) {
        let message = self.take_message(envelope);
        if self.core.progress.records() {
            let what = format!("gets {}", P::Node::kind(&message.message));
            self.note_turn(message.to, &what, message.from.is_client());
        }
        let event = self.deliver_event(&message);
        let Travelling { from, message, .. } = message;
        self.handle(node, Input::Message { from, message }, event);
    }

    /// Counts a delivery and emits its event.
    pub(super) fn deliver_event(&mut self, message: &Travelling<MessageOf<P>>) -> EventId {
        let Travelling { from, to, sent_by, sent_at, message } = message;
        self.core.stats.delivered += 1;
        let text = self.text_of(message);
        let kind = EventKind::Deliver { from: *from, sent: *sent_at };
        self.core.emit(Some(*to), kind, *sent_by, (from.raw(), message), text)
    }

    /// Boots the node, or processes the input at the head of its inbox.
    pub(super) fn take_in_hand(&mut self, node: usize) {
        match self.core.next_in_hand(node) {
            InHand::Nothing => return,
            InHand::Boot => {
                self.boot(node);
                return self.core.mark_ready(node);
            }
            InHand::Waiting(Waiting::Message { envelope }) => self.deliver(node, envelope),
            InHand::Waiting(Waiting::Timer { slot, sequence }) => {
                self.fire_timer(node, slot, sequence);
            }
            InHand::Waiting(Waiting::Synced(synced)) => self.handle_synced(node, synced),
            InHand::Waiting(Waiting::Session { peer, session, cause }) => {
                if Self::HAS_SESSIONS {
                    self.handle_session(node, peer, session, cause);
                }
            }
        }
        if Self::HAS_SESSIONS {
            self.pull(node);
        }
        self.core.mark_ready(node);
    }

    #[inline(never)]
    fn boot(&mut self, node: usize) {
        let (boot, event) = self.core.begin_boot(node);
        self.core.running = Some(boot.id);
        self.core.enters(Outside::Node);
        let config = match self.core.nodes[node].config {
            None => &self.config,
            Some(at) => &self.configs[at as usize].1,
        };
        let booted = self.host.boot(config, boot);
        self.core.running = None;
        match booted {
            Ok(()) => self.handle(node, Input::Start, event),
            Err(error) => self.core.host_failed(node, event, &error.0),
        }
    }

    /// Handles the completion of an asynchronous sync.
    pub(super) fn sync_complete(&mut self, node: usize, boot: u32) {
        if let Some(synced) = self.core.complete_sync(node, boot) {
            self.handle_synced(node, synced);
        }
    }

    fn handle_synced(&mut self, node: usize, synced: Synced) {
        if self.core.progress.records() {
            self.note_turn(NodeId::node(node as u32), "completes a sync", false);
        }
        let event = self.core.synced_event(node, synced);
        let Synced { ticket, result, .. } = synced;
        self.handle(node, Input::Disk { ticket, result }, event);
    }

    /// Runs a node's handler for `input` and performs the resulting effects.
    #[inline(never)]
    pub(super) fn handle(
        &mut self,
        node: usize,
        input: Input<MessageOf<P>, TimerOf<P>>,
        event: EventId,
    ) {
        if self.storm.waits_for_handlers() {
            self.told = Some(handler_input::<P>(&input));
        }
        self.run_handler(node, input, event);
    }

    /// Runs a handler. The caller must already have recorded the input for any fault trigger that
    /// inspects it.
    #[inline(always)]
    fn run_handler(&mut self, node: usize, input: Input<MessageOf<P>, TimerOf<P>>, event: EventId) {
        let state = &mut self.core.nodes[node];
        state.seat.started = self.core.now;
        state.seat.effects_left = self.core.plan.limits.effects;
        state.busy = true;
        state.handling = event;
        self.core.running = Some(state.seat.id);
        if let Some(pulse) = &self.core.pulse {
            pulse.begins(state.seat.id, event);
        }
        let handled = self.host.handle(input, &mut state.seat, &mut self.staged);
        self.handled(node, event);
        if let Err(error) = handled {
            self.core.host_failed(node, event, &error.0);
        }
    }

    /// Performs the effects that a handler staged before it returned or halted its process.
    #[inline(always)]
    fn handled(&mut self, node: usize, event: EventId) {
        self.core.running = None;
        self.core.leaves();
        let total = std::mem::replace(&mut self.core.nodes[node].seat.offset, Span::ZERO);
        if self.told.is_some() {
            self.handler_returned(node, event);
        }
        self.perform_staged(node, event, total);
    }

    /// Runs `work`, and returns `None` if a handler unwinds out of it by halting its process. In
    /// that case the handler's staged effects are performed and the rest of `work` is skipped.
    ///
    /// Catching the unwind here instead of around every handler keeps deliveries fast.
    pub(super) fn through_halt<R>(&mut self, work: impl FnOnce(&mut Self) -> R) -> Option<R> {
        match catch_unwind(AssertUnwindSafe(|| work(self))) {
            Ok(done) => Some(done),
            Err(panic) if panic.is::<Halted>() => {
                let node = self.core.running.expect("only a handler ends its process").index();
                self.handled(node, self.core.nodes[node].handling);
                self.core.mark_ready(node);
                None
            }
            Err(panic) => resume_unwind(panic),
        }
    }
}

/// Formats a value with its `Debug` implementation.
#[cold]
fn debugged(value: &dyn Debug) -> Box<str> {
    let mut text = String::with_capacity(96); // Avoids repeated reallocation.
    let written = write!(text, "{value:?}");
    blame_protocol(|| written.expect("writing to a string succeeds"));
    text.as_str().into() // Copy, because shrinking in place would fragment the heap.
}
