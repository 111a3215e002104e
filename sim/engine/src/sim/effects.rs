//! Performs the effects that a handler emitted.
//!
//! Invariant: a handler behaves like a blocking thread. Effects at offset 0 are performed when the
//! handler returns, and each later effect is performed by its own event. The node processes no
//! other input until the last effect is done, and a crash drops the remaining effects.

use super::core::Core;
use super::nodes::DeferredEffect;
use super::{Scheduled, Sim};
use crate::api::assertion::FailedAssertion;
use crate::api::decider::Decider;
use crate::api::effect::{Effect, PlainEffect, PlainOutbox, StagedEffects, TimedEffect};
use crate::api::event::EventKind;
use crate::api::host::{Host, MessageOf, TimerOf};
use crate::api::monitor::{Moment, PropertyFailure};
use crate::api::node::{Node, Peers};
use crate::api::protocol::Protocol;
use crate::api::side_channel::{Remark, SideChannel};
use crate::base::ids::{EventId, NodeId};
use crate::base::readable::{self, Names};
use crate::base::units::Span;
use std::rc::Rc;

impl Core {
    /// Performs a [`PlainEffect::Change`].
    #[inline]
    fn apply_disk_change(&mut self, node: usize) {
        self.record_write(node);
        let state = &mut self.nodes[node];
        state.steps += 1;
        state.env.disk.set_history_time(self.now);
        state.env.disk.perform_next_change();
    }

    /// Handles what the handler of `event` requested besides its effects.
    #[cold]
    fn handle_side_channel(&mut self, node: usize, side_channel: &SideChannel, event: EventId) {
        for Remark { text, warning } in &side_channel.remarks {
            self.annotate(event, text);
            if let Some(reason) = warning {
                let name = self.roster.name(NodeId::node(node as u32));
                let message = format!("{name} {text}");
                self.advise(reason, name, event, message);
            }
        }
        for peer in &side_channel.writable_requests {
            self.enqueue_writable(node, *peer, event);
        }
    }

    /// Performs an effect that involves neither messages nor timers. The caller handles marks and
    /// halts.
    fn perform_plain_effect(&mut self, node: usize, effect: PlainEffect, event: EventId) {
        let id = NodeId::node(node as u32);
        let state = &mut self.nodes[node];
        state.steps += u64::from(effect.is_step());
        let disk = &mut state.env.disk;
        disk.set_history_time(self.now);
        match effect {
            PlainEffect::Change => {
                self.record_write(node);
                self.nodes[node].env.disk.perform_next_change();
            }
            PlainEffect::Synced(outcome) => disk.complete_blocking_sync(outcome),
            PlainEffect::FileSynced(ref file, outcome) => disk.complete_file_sync(file, outcome),
            PlainEffect::SyncBegun { ticket, after, fate: outcome } => {
                disk.begin_async_sync(ticket, outcome, (event, self.now));
                let item = Scheduled::Synced { node: node as u32, boot: state.boots };
                self.schedule(self.now + after, item);
            }
            PlainEffect::Count { measure, by } => self.record_count(Some(id), measure, by, event),
            PlainEffect::Sample { measure, value } => {
                self.record_sample(Some(id), measure, value, event)
            }
            PlainEffect::Broken(name) => {
                let details = FailedAssertion::take_suffix(&mut state.env.failed_assertion);
                let reporter = self.roster.name(id);
                let message =
                    format!("{reporter} reported that the property does not hold{details}");
                self.record_violation(name, PropertyFailure::new("claim", message), event);
            }
            PlainEffect::Note(ref text) => self.add_note(event, text),
            PlainEffect::Unhandled(ref timer) => self.warn_unhandled_timer(id, timer, event),
            PlainEffect::Halt(_) | PlainEffect::Mark(_) | PlainEffect::Done => {}
        }
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Like [`Sim::perform_staged`], with a fast path for a handler that only sends one message.
    #[inline(always)]
    pub(super) fn perform_staged_inline(&mut self, node: usize, event: EventId, total: Span) {
        if total == Span::ZERO
            && self.staged.has_only_one()
            && !self.has_step_faults(node)
            && self.core.nodes[node].is_running()
            && let Some((to, message)) = self.staged.pop_send()
        {
            self.staged.clear();
            self.record_declared_kind(&message, event);
            self.core.nodes[node].steps += 1;
            self.send_message_inline(NodeId::node(node as u32), to, message, event);
            return self.become_idle(node, event);
        }
        self.perform_staged(node, event, total);
    }

    /// Performs a handler's effects at offset 0 and defers the rest. `total` is the handler's
    /// simulated duration.
    #[inline(never)]
    pub(super) fn perform_staged(&mut self, node: usize, event: EventId, total: Span) {
        if let Some(side_channel) = &self.staged.side_channel {
            self.core.handle_side_channel(node, side_channel, event);
            self.staged.side_channel = None;
        }
        if !P::SEND_AFTER_SYNC.is_empty() {
            self.check_sends_before_write(node, event);
        }
        while let Some(TimedEffect { offset, effect }) = self.staged.first() {
            if *offset > Span::ZERO || !self.core.nodes[node].is_running() {
                return self.defer_effects(node, total);
            }
            if self.has_step_faults(node) && effect.is_step() {
                self.perform_with_fault_check(node, event);
            } else {
                self.perform_first_effect(node, event, |sim| &mut sim.staged);
            }
            if self.core.overflow.is_some() {
                break;
            }
        }
        self.staged.clear();
        if total > Span::ZERO || !self.core.nodes[node].up {
            return self.defer_effects(node, total);
        }
        self.become_idle(node, event);
    }

    /// Performs the first staged effect, unless a fault scheduled for that step preempts it.
    #[cold]
    fn perform_with_fault_check(&mut self, node: usize, event: EventId) {
        let effect = self.staged.pop_front();
        match self.before_step(node, &effect) {
            true => self.perform_with_step_faults(node, effect, event),
            false => self.staged.push_front(effect),
        }
    }

    /// Schedules a handler's remaining effects at their offsets, or drops them if the node is down.
    #[inline(never)]
    fn defer_effects(&mut self, node: usize, total: Span) {
        let Core { nodes, now, sequence, .. } = &mut self.core;
        let state = &mut nodes[node];
        if !state.up {
            return self.staged.clear();
        }
        if self.staged.iter().next_back().is_none_or(|last| last.offset < total) {
            self.staged.push_plain(total, PlainEffect::Done);
        }
        assert!(state.deferred.is_empty(), "a busy node runs no handler");
        for TimedEffect { offset, effect } in self.staged.iter() {
            let syncs = matches!(effect, Effect::Plain(plain) if plain.is_sync());
            *sequence += 1;
            state.deferred.push_back(DeferredEffect {
                at: *now + *offset,
                sequence: *sequence,
                is_sync: syncs,
            });
        }
        state.update_fast_path();
        std::mem::swap(&mut self.staged, &mut self.deferred_effects[node]);
        self.staged.clear();
        self.core.schedule_deferred(node);
    }

    /// Performs the node's first deferred effect, which has become due.
    #[inline]
    pub(super) fn perform_deferred(&mut self, node: usize, entry: u64) {
        let state = &self.core.nodes[node];
        if state.deferred_entry != entry || state.paused_at.is_some() {
            return;
        }
        let Some(TimedEffect { effect, .. }) = self.deferred_effects[node].first() else { return };
        let done = matches!(effect, Effect::Plain(PlainEffect::Done));
        let kind = if done { EventKind::Idle } else { EventKind::Effect };
        let event = if self.core.events_enabled || self.has_step_faults(node) {
            let Some(event) = self.perform_deferred_observed(node, kind) else { return };
            event
        } else {
            let event = self.core.emit_unrecorded(NodeId::node(node as u32), kind, ());
            self.core.nodes[node].pop_deferred();
            self.perform_first_effect(node, event, |sim| &mut sim.deferred_effects[node]);
            event
        };
        let state = &self.core.nodes[node];
        if !state.deferred.is_empty() {
            self.core.schedule_deferred(node);
        } else if state.up {
            self.become_idle(node, event);
            self.core.mark_ready(node);
        }
    }

    /// Performs a deferred effect when events are recorded or a fault is waiting for a step.
    /// Returns the effect's event, or `None` if a fault preempts the effect.
    #[inline(never)]
    fn perform_deferred_observed(&mut self, node: usize, kind: EventKind) -> Option<EventId> {
        let (later, effect) =
            (self.core.nodes[node].pop_deferred()?, self.deferred_effects[node].pop_front());
        let cause = self.core.nodes[node].current_event;
        if effect.is_step() && !self.before_step(node, &effect) {
            let state = &mut self.core.nodes[node];
            if state.up {
                self.deferred_effects[node].push_front(effect);
                state.deferred.push_front(later);
                state.update_fast_path();
            }
            return None;
        }
        let describe = || describe_effect::<P>(&effect, self.core.names());
        let text = self.core.format_if_enabled(describe).flatten();
        let event = self.core.emit(Some(NodeId::node(node as u32)), kind, cause, (), text);
        if self.core.text_enabled {
            self.classify_effect(event, &effect);
        }
        self.perform_with_step_faults(node, effect, event);
        Some(event)
    }

    /// Performs the first effect in a list. Common effects are read one field at a time for speed.
    /// Their fields were just written separately, so copying the whole value would cause a
    /// store-forwarding stall in the CPU.
    #[inline(always)]
    fn perform_first_effect(
        &mut self,
        node: usize,
        event: EventId,
        list: impl FnOnce(&mut Self) -> &mut StagedEffects<MessageOf<P>, TimerOf<P>>,
    ) {
        let list = list(self);
        if let Some((to, message)) = list.pop_send() {
            self.send(node, to, message, event);
        } else if let Some((timer, after)) = list.pop_set_timer() {
            self.arm_timer(node, timer, after, event);
        } else if list.pop_disk_change() {
            self.core.apply_disk_change(node);
        } else {
            let effect = list.pop_front();
            self.perform_effect(node, effect, event);
        }
    }

    /// Performs an effect and, if it counts as a step, increments the node's step count.
    #[inline(never)]
    pub(super) fn perform_effect(
        &mut self,
        node: usize,
        effect: Effect<MessageOf<P>, TimerOf<P>>,
        event: EventId,
    ) {
        let id = NodeId::node(node as u32);
        match effect {
            Effect::Send { to, message } => self.send(node, to, message, event),
            Effect::Broadcast { message } => {
                self.check_send(node, &message, event);
                self.core.nodes[node].steps += 1;
                for to in Peers::new(self.core.membership.node_count(), id) {
                    self.send_message(id, to, message.clone(), event);
                }
            }
            Effect::SetTimer { timer, after } => self.arm_timer(node, timer, after, event),
            Effect::CancelTimer { timer } => self.cancel_timer(node, &timer),
            Effect::Plain(PlainEffect::Halt(reason)) => self.halt_node(id, reason, event),
            Effect::Plain(PlainEffect::Mark(name)) => {
                self.core.annotate(event, name);
                self.run_monitors(Moment::Mark(id, name), event);
            }
            Effect::Plain(plain) => self.core.perform_plain_effect(node, plain, event),
        }
    }

    #[inline(always)]
    fn send(&mut self, node: usize, to: NodeId, message: MessageOf<P>, event: EventId) {
        self.check_send(node, &message, event);
        self.core.nodes[node].steps += 1;
        self.send_message(NodeId::node(node as u32), to, message, event);
    }

    /// Marks the node as idle after its last effect, and runs the monitors.
    #[inline(always)]
    fn become_idle(&mut self, node: usize, event: EventId) {
        self.core.nodes[node].busy = false;
        if self.monitors.any {
            self.run_monitors_on_idle(NodeId::node(node as u32), event);
        }
    }
}

/// Returns a short description of a deferred effect, or `None` if the effect is of no interest to
/// users.
fn describe_effect<P: Protocol>(
    effect: &Effect<MessageOf<P>, TimerOf<P>>,
    names: &Rc<dyn Names>,
) -> Option<Box<str>> {
    let kind = |message| readable::substitute(&**names, P::Node::kind(message).into_owned());
    let key = |timer: &TimerOf<P>| readable::with_names(names, || format!("{timer:?}"));
    let text = match effect {
        Effect::Send { to, message } => format!("sends {} to {}", kind(message), names.name(*to)),
        Effect::Broadcast { message } => format!("sends {} to all", kind(message)),
        Effect::SetTimer { timer, .. } => format!("sets timer {}", key(timer)),
        Effect::CancelTimer { timer } => format!("cancels timer {}", key(timer)),
        Effect::Plain(plain) => plain.describe()?,
    };
    Some(text.into_boxed_str())
}
