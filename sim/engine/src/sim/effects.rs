//! Performs the effects that a handler emitted.
//!
//! Invariant: a handler behaves like a blocking thread. Effects at offset 0 are performed when the
//! handler returns, and each later effect is performed by its own event. The node processes no
//! other input until the last effect is done, and a crash drops the remaining effects.

use super::core::Core;
use super::nodes::Later;
use super::{Sim, What};
use crate::decider::Decider;
use crate::effect::{Effect, PlainEffect, PlainOutbox, Staged, Timed};
use crate::event::EventKind;
use crate::host::{Host, MessageOf, TimerOf};
use crate::ids::{EventId, NodeId};
use crate::monitor::{Breach, Moment};
use crate::node::{Node, Peers};
use crate::protocol::Protocol;
use crate::units::Span;

impl Core {
    /// Performs a [`PlainEffect::Change`].
    #[inline]
    fn change_disk(&mut self, node: usize) {
        let state = &mut self.nodes[node];
        state.steps += 1;
        state.seat.disk.note_time(self.now);
        state.seat.disk.perform();
    }

    /// Performs an effect that involves neither messages nor timers. The caller handles marks and
    /// halts.
    fn perform(&mut self, node: usize, effect: PlainEffect, event: EventId) {
        let id = NodeId::node(node as u32);
        let state = &mut self.nodes[node];
        state.steps += u64::from(effect.is_step());
        let disk = &mut state.seat.disk;
        disk.note_time(self.now);
        match effect {
            PlainEffect::Change => disk.perform(),
            PlainEffect::Synced(fate) => disk.synced(fate),
            PlainEffect::FileSynced(ref file, fate) => disk.file_synced(file, fate),
            PlainEffect::SyncBegun { ticket, after, fate } => {
                disk.begin(ticket, fate, (event, self.now));
                let what = What::Synced { node: node as u32, boot: state.boots };
                self.schedule(self.now + after, what);
            }
            PlainEffect::Count { measure, by } => self.count(Some(id), measure, by),
            PlainEffect::Sample { measure, value } => self.sample(Some(id), measure, value),
            PlainEffect::Broken(name) => {
                let sentence = format!("{} reported that the property does not hold", self.roster.name(id));
                self.violated(name, Breach::new("claim", sentence), event);
            }
            PlainEffect::Note(ref text) => self.annotate(event, text),
            PlainEffect::Unhandled(ref timer) => self.timer_unhandled(id, timer, event),
            PlainEffect::Halt(_) | PlainEffect::Mark(_) | PlainEffect::Done => {}
        }
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Performs a handler's effects at offset 0 and defers the rest. `total` is the handler's
    /// simulated duration.
    #[inline(never)]
    pub(super) fn perform_staged(&mut self, node: usize, event: EventId, total: Span) {
        while let Some(Timed { offset, effect }) = self.staged.first() {
            if *offset > Span::ZERO || !self.core.nodes[node].runs() {
                return self.keep(node, total);
            }
            if self.waits_for_steps(node) && effect.is_step() {
                self.perform_watched(node, event);
            } else {
                self.perform_first(node, event, |sim| &mut sim.staged);
            }
            if self.core.overflow.is_some() {
                break;
            }
        }
        self.staged.clear();
        if total > Span::ZERO || !self.core.nodes[node].up {
            return self.keep(node, total);
        }
        self.rest(node, event);
    }

    /// Performs the first staged effect, unless a fault scheduled for that step preempts it.
    #[cold]
    fn perform_watched(&mut self, node: usize, event: EventId) {
        let effect = self.staged.take();
        match self.before_step(node, &effect) {
            true => self.take_watched_step(node, effect, event),
            false => self.staged.put_back(effect),
        }
    }

    /// Schedules a handler's remaining effects at their offsets, or drops them if the node is down.
    #[inline(never)]
    fn keep(&mut self, node: usize, total: Span) {
        let Core { nodes, now, sequence, .. } = &mut self.core;
        let state = &mut nodes[node];
        if !state.up {
            return self.staged.clear();
        }
        if self.staged.iter().next_back().is_none_or(|last| last.offset < total) {
            self.staged.push_plain(total, PlainEffect::Done);
        }
        assert!(state.later.is_empty(), "a busy node runs no handler");
        for Timed { offset, effect } in self.staged.iter() {
            let syncs = matches!(effect, Effect::Plain(plain) if plain.is_sync());
            *sequence += 1;
            state.later.push_back(Later { at: *now + *offset, sequence: *sequence, syncs });
        }
        state.look_at_leisure();
        std::mem::swap(&mut self.staged, &mut self.later[node]);
        self.staged.clear();
        self.core.schedule_later(node);
    }

    /// Performs the node's first deferred effect, which has become due.
    #[inline]
    pub(super) fn perform_later(&mut self, node: usize, entry: u64) {
        let state = &self.core.nodes[node];
        if state.later_entry != entry || state.paused_at.is_some() {
            return;
        }
        let Some(Timed { effect, .. }) = self.later[node].first() else { return };
        let done = matches!(effect, Effect::Plain(PlainEffect::Done));
        let kind = if done { EventKind::Idle } else { EventKind::Effect };
        let event = if self.core.handed_out || self.waits_for_steps(node) {
            let Some(event) = self.perform_later_observed(node, kind) else { return };
            event
        } else {
            let event = self.core.emit_unseen(NodeId::node(node as u32), kind, ());
            self.core.nodes[node].pop_later();
            self.perform_first(node, event, |sim| &mut sim.later[node]);
            event
        };
        let state = &self.core.nodes[node];
        if !state.later.is_empty() {
            self.core.schedule_later(node);
        } else if state.up {
            self.rest(node, event);
            self.core.mark_ready(node);
        }
    }

    /// Performs a deferred effect when events are recorded or a fault is waiting for a step.
    /// Returns the effect's event, or `None` if a fault preempts the effect.
    #[inline(never)]
    fn perform_later_observed(&mut self, node: usize, kind: EventKind) -> Option<EventId> {
        let (later, effect) = (self.core.nodes[node].pop_later()?, self.later[node].take());
        let cause = self.core.nodes[node].handling;
        if effect.is_step() && !self.before_step(node, &effect) {
            let state = &mut self.core.nodes[node];
            if state.up {
                self.later[node].put_back(effect);
                state.later.push_front(later);
                state.look_at_leisure();
            }
            return None;
        }
        let text = self.core.text(|| described::<P>(&effect)).flatten();
        let event = self.core.emit(Some(NodeId::node(node as u32)), kind, cause, (), text);
        self.take_watched_step(node, effect, event);
        Some(event)
    }

    /// Performs the first effect in a list. Common effects are extracted field by field, because
    /// copying a whole value that was just written in parts would stall store forwarding.
    #[inline(always)]
    fn perform_first(
        &mut self,
        node: usize,
        event: EventId,
        list: impl FnOnce(&mut Self) -> &mut Staged<MessageOf<P>, TimerOf<P>>,
    ) {
        let list = list(self);
        if let Some((to, message)) = list.take_send() {
            self.send(node, to, message, event);
        } else if let Some((timer, after)) = list.take_timer() {
            self.arm_timer(node, timer, after, event);
        } else if list.take_change() {
            self.core.change_disk(node);
        } else {
            let effect = list.take();
            self.perform(node, effect, event);
        }
    }

    /// Performs an effect and, if it counts as a step, increments the node's step count.
    #[inline(never)]
    pub(super) fn perform(
        &mut self,
        node: usize,
        effect: Effect<MessageOf<P>, TimerOf<P>>,
        event: EventId,
    ) {
        let id = NodeId::node(node as u32);
        match effect {
            Effect::Send { to, message } => self.send(node, to, message, event),
            Effect::Broadcast { message } => {
                self.core.nodes[node].steps += 1;
                for to in Peers::new(self.core.membership.nodes(), id) {
                    self.post(id, to, message.clone(), event);
                }
            }
            Effect::SetTimer { timer, after } => self.arm_timer(node, timer, after, event),
            Effect::CancelTimer { timer } => self.cancel_timer(node, &timer),
            Effect::Plain(PlainEffect::Halt(reason)) => self.halt_node(id, reason, event),
            Effect::Plain(PlainEffect::Mark(name)) => {
                self.core.annotate(event, name);
                self.look(Moment::Mark(id, name), event);
            }
            Effect::Plain(plain) => self.core.perform(node, plain, event),
        }
    }

    #[inline(always)]
    fn send(&mut self, node: usize, to: NodeId, message: MessageOf<P>, event: EventId) {
        self.core.nodes[node].steps += 1;
        self.post(NodeId::node(node as u32), to, message, event);
    }

    /// Marks the node as idle after its last effect, and runs the monitors.
    #[inline(always)]
    fn rest(&mut self, node: usize, event: EventId) {
        self.core.nodes[node].busy = false;
        if self.monitors.any {
            self.look_at_rest(NodeId::node(node as u32), event);
        }
    }
}

/// Returns a short description of a deferred effect, or `None` if the effect is of no interest to
/// users.
fn described<P: Protocol>(effect: &Effect<MessageOf<P>, TimerOf<P>>) -> Option<Box<str>> {
    let text = match effect {
        Effect::Send { to, message } => format!("sends {} to {to}", P::Node::kind(message)),
        Effect::Broadcast { message } => format!("sends {} to all", P::Node::kind(message)),
        Effect::SetTimer { timer, .. } => format!("sets timer {timer:?}"),
        Effect::CancelTimer { timer } => format!("cancels timer {timer:?}"),
        Effect::Plain(plain) => plain.described()?,
    };
    Some(text.into_boxed_str())
}
