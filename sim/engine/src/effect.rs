//! Effects: the actions that a handler requests, each with a time offset from the start of the
//! handler.
//!
//! Invariant: effects are performed in the order in which they were requested, and their offsets
//! never decrease.

use crate::disk::{SyncFate, Ticket};
use crate::ids::NodeId;
use crate::units::Span;
use std::mem::ManuallyDrop;

/// An effect with its time offset from the start of the handler.
#[derive(Debug)]
pub struct Timed<M, T> {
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
    Synced(SyncFate),
    /// Completes a blocking sync of one file.
    FileSynced(Box<str>, SyncFate),
    /// Starts an asynchronous sync.
    SyncBegun {
        /// The ticket that identifies the sync.
        ticket: Ticket,
        /// The time until the sync completes.
        after: Span,
        /// The outcome of the sync.
        fate: SyncFate,
    },
    /// Terminates the node's process with the given reason.
    Halt(&'static str),
    /// Records that the node reached the named mark.
    Mark(&'static str),
    /// Increments a counter measure.
    Count {
        /// The name of the measure.
        measure: &'static str,
        /// The amount to add.
        by: u64,
    },
    /// Records a sample of a measure.
    Sample {
        /// The name of the measure.
        measure: &'static str,
        /// The value to record.
        value: u64,
    },
    /// Reports that the node's named claim (an assertion) is false.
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

    /// Returns true if the effect is a step, before which a crash can be injected.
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

impl PlainEffect {
    /// Returns a short description for the trace, or `None` if the effect needs none.
    pub(crate) fn described(&self) -> Option<String> {
        let synced = |fate: &SyncFate| match fate {
            SyncFate::Durable => "synced",
            SyncFate::Lie => "believes to have synced",
            SyncFate::Failed => "could not sync",
        };
        match self {
            PlainEffect::Change => Some("writes".to_string()),
            PlainEffect::Synced(fate) => Some(synced(fate).to_string()),
            PlainEffect::FileSynced(file, fate) => Some(format!("{} {file}", synced(fate))),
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
    /// Returns true if the effect is a step (a disk effect or a send), before which a crash can be
    /// injected.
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
pub struct Staged<M, T> {
    said: Vec<ManuallyDrop<Timed<M, T>>>,
    /// The number of effects already removed from the front. Their slots own no resources.
    taken: usize,
}

impl<M, T> Staged<M, T> {
    pub(crate) const fn new() -> Staged<M, T> {
        Staged { said: Vec::new(), taken: 0 }
    }

    /// Iterates over the remaining effects in order.
    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = &Timed<M, T>> {
        self.said[self.taken..].iter().map(|timed| &**timed)
    }

    /// Returns the first remaining effect without removing it.
    #[inline(always)]
    pub(crate) fn first(&self) -> Option<&Timed<M, T>> {
        self.said.get(self.taken).map(|timed| &**timed)
    }

    /// Removes and returns the first effect. Panics if there is none.
    #[inline(always)]
    pub(crate) fn take(&mut self) -> Effect<M, T> {
        let at = self.taken;
        let first = std::mem::replace(&mut self.said[at].effect, Effect::Plain(PlainEffect::Done));
        self.taken = at + 1;
        first
    }

    /// Removes the first effect if it is an [`Effect::Send`], and returns its recipient and
    /// message.
    #[inline(always)]
    pub(crate) fn take_send(&mut self) -> Option<(NodeId, M)> {
        let Effect::Send { to, .. } = self.first()?.effect else { return None };
        match self.take() {
            Effect::Send { message, .. } => Some((to, message)),
            other => never(other),
        }
    }

    /// Removes the first effect if it is an [`Effect::SetTimer`], and returns its timer and delay.
    #[inline(always)]
    pub(crate) fn take_timer(&mut self) -> Option<(T, Span)> {
        let Effect::SetTimer { .. } = self.first()?.effect else { return None };
        match self.take() {
            Effect::SetTimer { timer, after } => Some((timer, after)),
            other => never(other),
        }
    }

    /// Removes the first effect if it is a [`PlainEffect::Change`], and returns true if it was.
    #[inline(always)]
    pub(crate) fn take_change(&mut self) -> bool {
        let is =
            matches!(self.first(), Some(Timed { effect: Effect::Plain(PlainEffect::Change), .. }));
        self.taken += usize::from(is);
        is
    }

    /// Inserts an effect at the front, with offset zero.
    #[cold]
    pub(crate) fn put_back(&mut self, effect: Effect<M, T>) {
        self.said.insert(self.taken, ManuallyDrop::new(Timed { offset: Span::ZERO, effect }));
    }

    /// Drops all remaining effects.
    #[inline]
    pub(crate) fn clear(&mut self) {
        if self.taken < self.said.len() {
            self.drop_rest();
        }
        self.said.clear();
        self.taken = 0;
    }

    #[cold]
    fn drop_rest(&mut self) {
        while self.first().is_some() {
            self.take();
        }
    }

    #[inline(always)]
    fn push(&mut self, effect: Timed<M, T>) {
        self.said.push(ManuallyDrop::new(effect));
    }
}

/// Panics because an effect is not the variant that was just matched. The effect is leaked, because
/// dropping it during the panic would make the compiler copy every effect to the stack.
#[inline(always)]
fn never<E>(effect: E) -> ! {
    std::mem::forget(effect);
    unreachable!("the effect's variant was just checked")
}

impl<M, T> Drop for Staged<M, T> {
    fn drop(&mut self) {
        self.drop_rest();
    }
}

impl<M, T> PlainOutbox for Staged<M, T> {
    fn push_plain(&mut self, offset: Span, effect: PlainEffect) {
        let timed = |effect| Timed { offset, effect: Effect::Plain(effect) };
        // Reconstruct the frequent variants, because copying a value that was just written stalls
        // on memory.
        match effect {
            PlainEffect::Change => self.push(timed(PlainEffect::Change)),
            PlainEffect::Synced(fate) => self.push(timed(PlainEffect::Synced(fate))),
            _ => self.push(timed(effect)),
        }
    }
}

impl<M, T> Outbox<M, T> for Staged<M, T> {
    #[inline]
    fn send(&mut self, offset: Span, to: NodeId, message: M) {
        self.push(Timed { offset, effect: Effect::Send { to, message } });
    }

    fn broadcast(&mut self, offset: Span, message: M) {
        self.push(Timed { offset, effect: Effect::Broadcast { message } });
    }

    #[inline]
    fn set_timer(&mut self, offset: Span, timer: T, after: Span) {
        self.push(Timed { offset, effect: Effect::SetTimer { timer, after } });
    }

    fn cancel_timer(&mut self, offset: Span, timer: T) {
        self.push(Timed { offset, effect: Effect::CancelTimer { timer } });
    }
}
