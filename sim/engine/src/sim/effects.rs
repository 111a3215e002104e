//! Performing what a handler said.
//!
//! The invariant: a handler is a blocking thread. Effects without offset are performed when it
//! returns; later ones one by one, each by an event of its own; until the last is performed the
//! node takes nothing else in hand, and a crash drops those not yet performed.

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

    /// Performs an effect of a node that has to do with neither messages nor timers, but for those
    /// that monitors see and that end its process.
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
                let sentence = format!("{} says that it does not hold", self.roster.name(id));
                self.violated(name, Breach::new("claim", sentence), event);
            }
            PlainEffect::Note(ref text) => self.annotate(event, text),
            PlainEffect::Unhandled(ref timer) => self.timer_unhandled(id, timer, event),
            PlainEffect::Halt(_) | PlainEffect::Mark(_) | PlainEffect::Done => {}
        }
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Performs what a handler said without offset, and keeps the rest for later. The handler took
    /// `total`.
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

    /// Takes the first step that is staged, unless a fault that waits for it comes first.
    #[cold]
    fn perform_watched(&mut self, node: usize, event: EventId) {
        let effect = self.staged.take();
        match self.before_step(node, &effect) {
            true => self.take_watched_step(node, effect, event),
            false => self.staged.put_back(effect),
        }
    }

    /// Lets what is left of the effects of a handler wait for their instants, if its node is up.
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

    /// The first of the effects that wait has come to its instant.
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

    /// Performs an effect that has waited, while a reader or a fault looks on. Returns its event,
    /// unless a fault comes first.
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

    /// Performs the first effect of a list. Of the frequent ones only the parts are taken out: a
    /// copy of the whole, which was just written in parts, would wait for memory.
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

    /// Performs an effect, and counts it if it is a step.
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

    /// The node has come to rest.
    #[inline(always)]
    fn rest(&mut self, node: usize, event: EventId) {
        self.core.nodes[node].busy = false;
        if self.monitors.any {
            self.look_at_rest(NodeId::node(node as u32), event);
        }
    }
}

/// An effect that was kept for later, in a few words; `None` if it says nothing to a reader.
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
