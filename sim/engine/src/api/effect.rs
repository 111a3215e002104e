//! Effects: the actions that a handler requests, each with a time offset from the start of the
//! handler.
//!
//! Invariant: effects are performed in the order in which they were requested, and their offsets
//! never decrease.

use crate::api::side_channel::SideChannel;
use crate::base::class::Topic;
use crate::base::ids::NodeId;
use crate::base::units::Span;
use crate::env::disk::{SyncOutcome, Ticket};
use std::mem::ManuallyDrop;

#[doc(hidden)]
pub use crate::compat::effect::*;

/// An effect with its time offset from the start of the handler.
#[derive(Debug)]
pub struct TimedEffect<M, T> {
    /// The time between the start of the handler and the effect.
    pub offset: Span,
    /// The effect to perform.
    pub effect: Effect<M, T>,
}

/// An action that a handler requests from the kernel.
#[derive(Debug)]
pub enum Effect<M, T> {
    /// Sends a message to one node or client.
    Send {
        /// The recipient.
        to: NodeId,
        /// The message to send.
        message: M,
    },
    /// Sends a message to every other node.
    Broadcast {
        /// The message to send.
        message: M,
    },
    /// Sets a timer, or resets it if it is already set.
    SetTimer {
        /// The key of the timer.
        timer: T,
        /// The delay on the node's monotonic clock, measured from when the effect is performed.
        after: Span,
    },
    /// Cancels a timer.
    CancelTimer {
        /// The key of the timer.
        timer: T,
    },
    /// An effect that involves no message or timer.
    Plain(PlainEffect),
}

/// An effect that does not depend on the protocol's message and timer types.
#[derive(Debug)]
pub enum PlainEffect {
    /// Submits the next staged change to the disk.
    Change,
    /// Completes a blocking sync of all earlier changes.
    Synced(SyncOutcome),
    /// Completes a blocking sync of one file.
    FileSynced(Box<str>, SyncOutcome),
    /// Starts an asynchronous sync.
    SyncBegun {
        /// The ticket that identifies the sync.
        ticket: Ticket,
        /// The time until the sync completes.
        after: Span,
        /// The outcome of the sync.
        fate: SyncOutcome,
    },
    /// Terminates the node's process with the given reason.
    Halt(&'static str),
    /// Records that the node reached the named mark.
    Mark(&'static str),
    /// Increments a counter metric.
    Count {
        /// The name of the metric.
        measure: &'static str,
        /// The amount to add.
        by: u64,
    },
    /// Records a sample of a metric.
    Sample {
        /// The name of the metric.
        measure: &'static str,
        /// The value to record.
        value: u64,
    },
    /// Reports that an assertion in the node failed. Holds the name of the assertion.
    Broken(&'static str),
    /// Adds a note to the trace. The text is empty if the run is not traced.
    Note(Box<str>),
    /// Reports that the given timer fired on a node that has no timer handler.
    Unhandled(Box<str>),
    /// Marks the end of the handler's busy time, and does nothing else.
    Done,
}

impl PlainEffect {
    /// Returns true if the effect starts or completes a sync.
    #[inline]
    pub(crate) fn is_sync(&self) -> bool {
        self.is_step() && !matches!(self, PlainEffect::Change)
    }

    /// Returns true if the effect is a step, which means that a crash can be injected just before
    /// it.
    #[inline]
    pub(crate) fn is_step(&self) -> bool {
        match self {
            PlainEffect::Change
            | PlainEffect::Synced(_)
            | PlainEffect::FileSynced(..)
            | PlainEffect::SyncBegun { .. } => true,
            PlainEffect::Halt(_)
            | PlainEffect::Mark(_)
            | PlainEffect::Count { .. }
            | PlainEffect::Sample { .. }
            | PlainEffect::Broken(_)
            | PlainEffect::Note(_)
            | PlainEffect::Unhandled(_)
            | PlainEffect::Done => false,
        }
    }
}

/// Precedes the text of a [`PlainEffect::Note`] that previews a program's output, because that enum
/// cannot gain a variant. The kernel replaces the tag with a class.
pub(crate) const OUTPUT_TAG: char = '\0';

impl PlainEffect {
    /// Returns the topic of the event that performs this effect, if it is deferred.
    pub(crate) fn topic(&self) -> Topic {
        match self {
            PlainEffect::Note(text) if text.is_empty() => Topic::Other,
            PlainEffect::Change
            | PlainEffect::Synced(SyncOutcome::Durable)
            | PlainEffect::FileSynced(_, SyncOutcome::Durable)
            | PlainEffect::SyncBegun { .. }
            | PlainEffect::Count { .. }
            | PlainEffect::Sample { .. }
            | PlainEffect::Unhandled(_)
            | PlainEffect::Done => Topic::Other,
            PlainEffect::Synced(_)
            | PlainEffect::FileSynced(..)
            | PlainEffect::Broken(_)
            | PlainEffect::Mark(_)
            | PlainEffect::Note(_)
            | PlainEffect::Halt(_) => Topic::NotableEffect,
        }
    }

    /// Returns a short description for the trace, or `None` if the effect needs none.
    pub(crate) fn describe(&self) -> Option<String> {
        let synced = |outcome: &SyncOutcome| match outcome {
            SyncOutcome::Durable => "synced",
            SyncOutcome::Lie => "believes to have synced",
            SyncOutcome::Failed => "could not sync",
        };
        match self {
            PlainEffect::Change => Some("writes".to_string()),
            PlainEffect::Synced(outcome) => Some(synced(outcome).to_string()),
            PlainEffect::FileSynced(file, outcome) => Some(format!("{} {file}", synced(outcome))),
            PlainEffect::SyncBegun { .. } => Some("begins to sync".to_string()),
            PlainEffect::Count { measure, .. } | PlainEffect::Sample { measure, .. } => {
                Some(format!("reports {measure}"))
            }
            PlainEffect::Broken(name) => Some(format!("claim {name} does not hold")),
            PlainEffect::Mark(_)
            | PlainEffect::Note(_)
            | PlainEffect::Unhandled(_)
            | PlainEffect::Halt(_)
            | PlainEffect::Done => None,
        }
    }
}

impl<M, T> Effect<M, T> {
    /// Returns true if the effect is a step: a disk effect or a send. A crash can be injected just
    /// before any step.
    #[inline]
    pub(crate) fn is_step(&self) -> bool {
        match self {
            Effect::Send { .. } | Effect::Broadcast { .. } => true,
            Effect::SetTimer { .. } | Effect::CancelTimer { .. } => false,
            Effect::Plain(plain) => plain.is_step(),
        }
    }
}

/// A sink for the effects that do not depend on the protocol's types.
pub trait PlainOutbox {
    /// Appends `effect` with the given time offset.
    fn push_plain(&mut self, offset: Span, effect: PlainEffect);

    /// Returns the handler's side channel, or `None` if this sink takes only effects.
    #[doc(hidden)]
    fn side_channel(&mut self) -> Option<&mut SideChannel> {
        None
    }

    /// Returns the number of messages that the handler has sent to `peer` so far.
    #[doc(hidden)]
    fn staged_sends(&mut self, peer: NodeId) -> usize {
        let _ = peer;
        0
    }
}

/// A sink that collects a handler's effects in order, each with its time offset.
///
/// Each kind of effect has its own method that takes the fields separately, because passing a whole
/// [`Effect`] would cost an extra copy.
pub trait Outbox<M, T>: PlainOutbox {
    /// Adds an [`Effect::Send`].
    fn send(&mut self, offset: Span, to: NodeId, message: M);
    /// Adds an [`Effect::Broadcast`].
    fn broadcast(&mut self, offset: Span, message: M);
    /// Adds an [`Effect::SetTimer`].
    fn set_timer(&mut self, offset: Span, timer: T, after: Span);
    /// Adds an [`Effect::CancelTimer`].
    fn cancel_timer(&mut self, offset: Span, timer: T);
}

/// The default outbox, which stores effects in a vector.
///
/// The elements are wrapped in `ManuallyDrop` so that `push` writes them directly into the vector.
/// Otherwise `push` would first copy its argument to the stack, in order to drop it if growing the
/// vector panics.
#[derive(Debug)]
pub struct StagedEffects<M, T> {
    effects: Vec<ManuallyDrop<TimedEffect<M, T>>>,
    /// The number of effects already removed from the front. Their slots own no resources.
    taken: usize,
    /// Allocated only if the running handler uses it.
    pub(crate) side_channel: Option<Box<SideChannel>>,
}

impl<M, T> StagedEffects<M, T> {
    pub(crate) const fn new() -> StagedEffects<M, T> {
        StagedEffects { effects: Vec::new(), taken: 0, side_channel: None }
    }

    /// Iterates over the remaining effects in order.
    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = &TimedEffect<M, T>> {
        self.effects[self.taken..].iter().map(|timed| &**timed)
    }

    /// Returns true if a handler has staged one effect, and nothing on the side channel.
    #[inline(always)]
    pub(crate) fn has_only_one(&self) -> bool {
        self.effects.len() == 1 && self.taken == 0 && self.side_channel.is_none()
    }

    /// Returns the first remaining effect without removing it.
    #[inline(always)]
    pub(crate) fn first(&self) -> Option<&TimedEffect<M, T>> {
        self.effects.get(self.taken).map(|timed| &**timed)
    }

    /// Removes and returns the first effect. Panics if there is none.
    #[inline(always)]
    pub(crate) fn pop_front(&mut self) -> Effect<M, T> {
        let at = self.taken;
        let first =
            std::mem::replace(&mut self.effects[at].effect, Effect::Plain(PlainEffect::Done));
        self.taken = at + 1;
        first
    }

    /// Removes the first effect if it is an [`Effect::Send`], and returns its recipient and
    /// message.
    #[inline(always)]
    pub(crate) fn pop_send(&mut self) -> Option<(NodeId, M)> {
        let Effect::Send { to, .. } = self.first()?.effect else { return None };
        match self.pop_front() {
            Effect::Send { message, .. } => Some((to, message)),
            other => unreachable_variant(other),
        }
    }

    /// Removes the first effect if it is an [`Effect::SetTimer`], and returns its timer and delay.
    #[inline(always)]
    pub(crate) fn pop_set_timer(&mut self) -> Option<(T, Span)> {
        let Effect::SetTimer { .. } = self.first()?.effect else { return None };
        match self.pop_front() {
            Effect::SetTimer { timer, after } => Some((timer, after)),
            other => unreachable_variant(other),
        }
    }

    /// Removes the first effect if it is a [`PlainEffect::Change`], and returns true if it was.
    #[inline(always)]
    pub(crate) fn pop_disk_change(&mut self) -> bool {
        let is_change = matches!(
            self.first(),
            Some(TimedEffect { effect: Effect::Plain(PlainEffect::Change), .. })
        );
        self.taken += usize::from(is_change);
        is_change
    }

    /// Inserts an effect at the front, with offset zero.
    #[cold]
    pub(crate) fn push_front(&mut self, effect: Effect<M, T>) {
        self.effects
            .insert(self.taken, ManuallyDrop::new(TimedEffect { offset: Span::ZERO, effect }));
    }

    /// Drops all remaining effects.
    #[inline]
    pub(crate) fn clear(&mut self) {
        if self.taken < self.effects.len() {
            self.drop_remaining();
        }
        self.effects.clear();
        self.taken = 0;
    }

    #[cold]
    fn drop_remaining(&mut self) {
        while self.first().is_some() {
            self.pop_front();
        }
    }

    #[inline(always)]
    fn push(&mut self, effect: TimedEffect<M, T>) {
        self.effects.push(ManuallyDrop::new(effect));
    }
}

/// Panics when an effect unexpectedly has a different variant from the one just matched. The effect
/// is deliberately never dropped: dropping it during the panic would make the compiler copy every
/// effect to the stack.
#[inline(always)]
fn unreachable_variant<E>(effect: E) -> ! {
    std::mem::forget(effect);
    unreachable!("the effect's variant was just checked")
}

impl<M, T> Drop for StagedEffects<M, T> {
    fn drop(&mut self) {
        self.drop_remaining();
    }
}

impl<M, T> PlainOutbox for StagedEffects<M, T> {
    fn push_plain(&mut self, offset: Span, effect: PlainEffect) {
        let timed = |effect| TimedEffect { offset, effect: Effect::Plain(effect) };
        // Rebuild the common variants instead of copying them. Copying a value that was just
        // written to memory stalls the CPU.
        match effect {
            PlainEffect::Change => self.push(timed(PlainEffect::Change)),
            PlainEffect::Synced(outcome) => self.push(timed(PlainEffect::Synced(outcome))),
            _ => self.push(timed(effect)),
        }
    }

    fn side_channel(&mut self) -> Option<&mut SideChannel> {
        Some(self.side_channel.get_or_insert_default())
    }

    // Sends are counted on demand, so that a handler that never asks pays nothing.
    fn staged_sends(&mut self, peer: NodeId) -> usize {
        let counts = &mut self.side_channel.get_or_insert_default().sends;
        for timed in &self.effects[counts.counted_effects..] {
            match timed.effect {
                Effect::Send { to, .. } => *counts.by_peer.entry(to).or_default() += 1,
                Effect::Broadcast { .. } => counts.broadcasts += 1,
                Effect::SetTimer { .. } | Effect::CancelTimer { .. } | Effect::Plain(_) => {}
            }
        }
        counts.counted_effects = self.effects.len();
        let broadcasts = if peer.is_client() { 0 } else { counts.broadcasts };
        counts.by_peer.get(&peer).copied().unwrap_or(0) + broadcasts
    }
}

impl<M, T> Outbox<M, T> for StagedEffects<M, T> {
    #[inline]
    fn send(&mut self, offset: Span, to: NodeId, message: M) {
        self.push(TimedEffect { offset, effect: Effect::Send { to, message } });
    }

    fn broadcast(&mut self, offset: Span, message: M) {
        self.push(TimedEffect { offset, effect: Effect::Broadcast { message } });
    }

    #[inline]
    fn set_timer(&mut self, offset: Span, timer: T, after: Span) {
        self.push(TimedEffect { offset, effect: Effect::SetTimer { timer, after } });
    }

    fn cancel_timer(&mut self, offset: Span, timer: T) {
        self.push(TimedEffect { offset, effect: Effect::CancelTimer { timer } });
    }
}
