//! Delivers messages, timers and sync completions to nodes and runs their handlers.

use super::core::Core;
use super::nodes::QueuedInput;
use super::triggers::handler_input;
use super::{InFlight, Sim};
use crate::api::current::{self, RunScope};
use crate::api::decider::Decider;
use crate::api::event::EventKind;
use crate::api::host::{Host, Input, MessageOf, TimerOf};
use crate::api::monitor::PropertyFailure;
use crate::api::node::Node;
use crate::api::node_env::HaltSignal;
use crate::api::protocol::{Boot, Protocol};
use crate::base::handler_tracker::Callback;
use crate::base::ids::{EventId, NodeId};
use crate::base::readable;
use crate::base::units::Span;
use crate::env::disk::CompletedSync;
use crate::env::network::Loss;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

/// The outcome of a message arriving at its destination node.
enum ArrivalOutcome {
    /// The node handles the message immediately.
    Immediate,
    /// The message was queued in the node's inbox.
    Queued,
    Lost(Loss),
}

impl Core {
    /// Decides whether an arriving message is handled immediately, lost or queued. In the last
    /// case, adds it to the node's inbox.
    fn admit_message(&mut self, node: usize, envelope: u32) -> ArrivalOutcome {
        let state = &mut self.nodes[node];
        if !state.up {
            return ArrivalOutcome::Lost(Loss::Down);
        }
        if !state.must_queue_input() {
            return ArrivalOutcome::Immediate;
        }
        if state.queued_messages >= self.plan.limits.inbox {
            return ArrivalOutcome::Lost(Loss::Full);
        }
        state.queued_messages += 1;
        self.enqueue_input(node, QueuedInput::Message { envelope });
        ArrivalOutcome::Queued
    }

    /// Appends an input to a node's inbox.
    pub(super) fn enqueue_input(&mut self, node: usize, input: QueuedInput) {
        let state = &mut self.nodes[node];
        state.inbox.push_back(input);
        state.update_fast_path();
        self.mark_ready(node);
    }

    /// Returns the node's next input: a pending boot, or else the head of its inbox. A node that is
    /// down, paused or busy has no next input.
    fn next_input(&mut self, node: usize) -> NextInput {
        let state = &mut self.nodes[node];
        state.ready = false;
        debug_assert_eq!(
            state.busy,
            !state.deferred.is_empty(),
            "between events, a node is busy exactly while it has effects left"
        );
        debug_assert_eq!(state.env.offset, Span::ZERO, "a handler's offset outlived the handler");
        if !state.is_running() || !state.deferred.is_empty() {
            return NextInput::Nothing;
        }
        if state.booting {
            return NextInput::Boot;
        }
        let Some(input) = state.inbox.pop_front() else { return NextInput::Nothing };
        state.queued_messages -= u32::from(matches!(input, QueuedInput::Message { .. }));
        state.update_fast_path();
        NextInput::Queued(input)
    }

    /// Emits a node's start event. Returns the boot parameters and the event id.
    fn begin_boot(&mut self, node: usize) -> (Boot, EventId) {
        let state = &mut self.nodes[node];
        (state.booting, state.is_restarting) = (false, false);
        state.env.session_peers.clear();
        state.update_fast_path();
        let (id, restarts, cause) = (state.env.id, state.boots, state.booted_by);
        state.boots += 1;
        let (founder, disk_lost) = (state.is_initial_member, state.env.disk.is_replacement());
        let event = self.emit(Some(id), EventKind::Start { restarts }, cause, restarts, None);
        (Boot { id, restarts, founder, disk_lost, membership: self.membership.clone() }, event)
    }

    /// Completes an asynchronous sync. Returns the completion if the node can handle it
    /// immediately, and otherwise queues it.
    fn complete_sync(&mut self, node: usize, boot: u32) -> Option<CompletedSync> {
        let state = &mut self.nodes[node];
        if state.boots != boot || !state.up {
            return None;
        }
        state.env.disk.set_history_time(self.now);
        let synced = state.env.disk.complete_async_sync()?;
        if state.must_queue_input() {
            self.enqueue_input(node, QueuedInput::Synced(synced));
            return None;
        }
        Some(synced)
    }

    /// Emits the event that notifies a node of a completed sync.
    fn emit_synced(&mut self, node: usize, synced: CompletedSync) -> EventId {
        let CompletedSync { ticket, result, start_event: begun } = synced;
        let state = &mut self.nodes[node];
        state.env.disk.acknowledge_sync(ticket);
        let participant = Some(state.env.id);
        match result {
            Ok(()) => self.emit(participant, EventKind::Synced, begun, ticket, None),
            Err(error) => {
                let text = self.text_enabled.then(|| error.describe().into());
                self.emit(participant, EventKind::Synced, begun, (ticket, error), text)
            }
        }
    }

    /// Records a violation because the host failed to run a handler.
    fn report_host_failure(&mut self, node: usize, event: EventId, error: &str) {
        let message = format!("{}: {error}", self.roster.name(NodeId::node(node as u32)));
        self.record_violation("host", PropertyFailure::new("failed", message), event);
    }
}

/// The next input for a node to process.
enum NextInput {
    Nothing,
    Boot,
    Queued(QueuedInput),
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Handles the arrival of a message at its destination.
    #[inline(always)]
    pub(super) fn on_message_arrival(&mut self, envelope: u32, to: NodeId) {
        if to.is_client() {
            return self.deliver_to_external(envelope, to);
        }
        let node = to.index();
        if !self.core.nodes[node].can_use_fast_path() {
            return self.on_message_arrival_slow(node, envelope);
        }
        // Sessions and machines have other paths, so an inlined copy would only cost build time.
        if Self::HAS_SESSIONS {
            self.deliver_message(node, envelope);
        } else {
            self.deliver_message_inline::<true>(node, envelope);
        }
    }

    /// Like [`Sim::on_message_arrival`], but a node handles the message in a later step. The node
    /// must be up, with room in its inbox.
    pub(super) fn enqueue_arrival(&mut self, envelope: u32, to: NodeId) {
        if to.is_client() {
            return self.deliver_to_external(envelope, to);
        }
        self.core.nodes[to.index()].queued_messages += 1;
        self.core.enqueue_input(to.index(), QueuedInput::Message { envelope });
    }

    /// Slow path for a message that reaches a node that may be unable to handle it immediately.
    #[inline(never)]
    fn on_message_arrival_slow(&mut self, node: usize, envelope: u32) {
        if Self::HAS_MACHINES && self.deliver_to_machine(node, envelope) {
            return;
        }
        match self.core.admit_message(node, envelope) {
            ArrivalOutcome::Immediate => self.deliver_message(node, envelope),
            ArrivalOutcome::Queued => {}
            ArrivalOutcome::Lost(loss) => {
                let InFlight { from, to, sent_by, message, .. } = self.take_message(envelope);
                self.record_lost_message(to, (from, to), loss, sent_by, &message);
            }
        }
    }

    #[inline(never)]
    pub(super) fn record_lost_message(
        &mut self,
        participant: NodeId,
        (from, to): (NodeId, NodeId),
        loss: Loss,
        cause: EventId,
        message: &MessageOf<P>,
    ) {
        self.core.stats.lost += 1;
        let text = self.core.next_event_text(message);
        let kind = EventKind::Lost { from, to, loss };
        let event = self.core.emit(Some(participant), kind, cause, message, text);
        self.classify_message(event, message);
    }

    #[inline(never)]
    fn deliver_message(&mut self, node: usize, envelope: u32) {
        self.deliver_message_inline::<false>(node, envelope);
    }

    #[inline(always)]
    fn deliver_message_inline<const IS_HOT: bool>(&mut self, node: usize, envelope: u32) {
        if self.core.events_enabled
            || self.core.progress.is_recording()
            || self.storm.waits_for_handlers()
        {
            return self.deliver_observed_message(node, envelope);
        }
        let InFlight { from, to, sent_at, ref message, .. } = *self.messages.get(envelope);
        self.core.stats.delivered += 1;
        let kind = EventKind::Deliver { from, sent: sent_at };
        let event = self.core.emit_unrecorded(to, kind, (from.raw(), message));
        let message = self.take_message(envelope).message;
        self.run_handler::<IS_HOT>(node, Input::Message { from, message }, event);
    }

    /// Slow path for deliveries that are observed by an event consumer, the progress check or a
    /// fault trigger.
    #[inline(never)]
    fn deliver_observed_message(&mut self, node: usize, envelope: u32) {
        let message = self.take_message(envelope);
        if self.core.progress.is_recording() {
            let action = format!("gets {}", P::Node::kind(&message.message));
            self.record_action(message.to, &action, message.from.is_client());
        }
        let event = self.emit_delivery(&message);
        let InFlight { from, message, .. } = message;
        self.handle_input(node, Input::Message { from, message }, event);
    }

    /// Counts a delivery and emits its event.
    pub(super) fn emit_delivery(&mut self, message: &InFlight<MessageOf<P>>) -> EventId {
        let InFlight { from, to, sent_by, sent_at, message } = message;
        self.core.stats.delivered += 1;
        let text = self.core.next_event_text(message);
        let kind = EventKind::Deliver { from: *from, sent: *sent_at };
        let event = self.core.emit(Some(*to), kind, *sent_by, (from.raw(), message), text);
        self.classify_message(event, message);
        // Do not annotate real programs' packets: most are acknowledgements, which excerpts omit.
        if self.core.text_enabled && P::PROCESSES.is_none() {
            self.core.annotate_slow_delivery(event, *sent_at);
        }
        event
    }

    /// Boots the node, or processes the input at the head of its inbox.
    pub(super) fn process_next_input(&mut self, node: usize) {
        match self.core.next_input(node) {
            NextInput::Nothing => return,
            NextInput::Boot => {
                self.boot_node(node);
                return self.core.mark_ready(node);
            }
            NextInput::Queued(QueuedInput::Message { envelope }) => {
                self.deliver_message(node, envelope)
            }
            NextInput::Queued(QueuedInput::Timer { slot, sequence }) => {
                self.fire_timer(node, slot, sequence);
            }
            NextInput::Queued(QueuedInput::Synced(synced)) => self.handle_synced(node, synced),
            NextInput::Queued(QueuedInput::Writable { peer, cause }) => {
                self.handle_writable(node, peer, cause);
            }
            NextInput::Queued(QueuedInput::Shutdown { cause }) => self.handle_shutdown(node, cause),
            NextInput::Queued(QueuedInput::Session { peer, session, cause }) => {
                if Self::HAS_SESSIONS {
                    self.handle_session(node, peer, session, cause);
                }
            }
        }
        if Self::HAS_SESSIONS {
            self.resume_blocked_sessions(node);
        }
        self.core.mark_ready(node);
    }

    #[inline(never)]
    fn boot_node(&mut self, node: usize) {
        let (boot, event) = self.core.begin_boot(node);
        self.core.running = Some(boot.id);
        self.core.enter_callback(Callback::Node);
        let config = match self.core.nodes[node].config {
            None => &self.config,
            Some(at) => &self.configs[at as usize].1,
        };
        current::enter(boot.id, self.core.now, event);
        let booted = self.host.boot(config, boot);
        current::leave();
        self.core.running = None;
        match booted {
            Ok(()) => self.handle_input(node, Input::Start, event),
            Err(error) => self.core.report_host_failure(node, event, &error.0),
        }
    }

    /// Handles the completion of an asynchronous sync.
    pub(super) fn on_sync_complete(&mut self, node: usize, boot: u32) {
        if let Some(synced) = self.core.complete_sync(node, boot) {
            self.handle_synced(node, synced);
        }
    }

    fn handle_synced(&mut self, node: usize, synced: CompletedSync) {
        if self.core.progress.is_recording() {
            self.record_action(NodeId::node(node as u32), "completes a sync", false);
        }
        let event = self.core.emit_synced(node, synced);
        let CompletedSync { ticket, result, .. } = synced;
        self.handle_input(node, Input::Disk { ticket, result }, event);
    }

    /// Runs a node's handler for `input` and performs the resulting effects.
    #[inline(never)]
    pub(super) fn handle_input(
        &mut self,
        node: usize,
        input: Input<MessageOf<P>, TimerOf<P>>,
        event: EventId,
    ) {
        if self.storm.waits_for_handlers() {
            self.handler_input = Some(handler_input::<P>(&input, &self.storm));
        }
        self.run_handler::<false>(node, input, event);
    }

    /// Runs a handler. The caller must already have recorded the input for any fault trigger that
    /// inspects it. `IS_HOT` inlines a single send, and is for the event loop alone.
    #[inline(always)]
    pub(super) fn run_handler<const IS_HOT: bool>(
        &mut self,
        node: usize,
        input: Input<MessageOf<P>, TimerOf<P>>,
        event: EventId,
    ) {
        let state = &mut self.core.nodes[node];
        state.env.started = self.core.now;
        state.env.effects_left = self.core.plan.limits.effects;
        state.busy = true;
        state.current_event = event;
        current::enter(state.env.id, self.core.now, event);
        self.core.running = Some(state.env.id);
        if let Some(tracker) = &self.core.tracker {
            tracker.begins(state.env.id, event);
        }
        readable::begin_callback();
        let result = self.host.handle(input, &mut state.env, &mut self.staged);
        self.finish_handler::<IS_HOT>(node, event);
        if let Err(error) = result {
            self.core.report_host_failure(node, event, &error.0);
        }
    }

    /// Performs the effects that a handler staged before it returned or halted its process.
    #[inline(always)]
    fn finish_handler<const IS_HOT: bool>(&mut self, node: usize, event: EventId) {
        current::leave();
        self.core.running = None;
        self.core.exit_callback();
        let total = std::mem::replace(&mut self.core.nodes[node].env.offset, Span::ZERO);
        if self.handler_input.is_some() {
            self.on_handler_returned(node, event);
        }
        if IS_HOT {
            self.perform_staged_inline(node, event, total);
        } else {
            self.perform_staged(node, event, total);
        }
    }

    /// Runs `work`. A handler that halts its process unwinds the stack and skips the rest of
    /// `work`. This function then performs the handler's staged effects and returns `None`.
    ///
    /// Catching the unwind here instead of around every handler keeps deliveries fast.
    pub(super) fn catch_halt<R>(&mut self, work: impl FnOnce(&mut Self) -> R) -> Option<R> {
        let _scope = RunScope::enter(&self.core.context);
        match catch_unwind(AssertUnwindSafe(|| work(self))) {
            Ok(done) => Some(done),
            Err(panic) if panic.is::<HaltSignal>() => {
                let node = self.core.running.expect("only a handler ends its process").index();
                self.finish_handler::<false>(node, self.core.nodes[node].current_event);
                self.core.mark_ready(node);
                None
            }
            Err(panic) => resume_unwind(panic),
        }
    }
}
