//! Effects: what a handler asked for, as data, each with its offset from the handler's start.
//!
//! The invariant: effects are performed in the order in which they were asked for; their offsets
//! never decrease.

use crate::disk::{SyncFate, Ticket};
use crate::ids::NodeId;
use crate::units::Span;
use std::mem::ManuallyDrop;

/// An effect and when it happens, counted from the start of its handler.
#[derive(Debug)]
pub struct Timed<M, T> {
    /// How long after the handler's start.
    pub offset: Span,
    /// What happens.
    pub effect: Effect<M, T>,
}

/// What a handler said.
#[derive(Debug)]
pub enum Effect<M, T> {
    /// A message leaves for one participant.
    Send {
        /// The addressee.
        to: NodeId,
        /// The message.
        message: M,
    },
    /// A message leaves for every other node.
    Broadcast {
        /// The message.
        message: M,
    },
    /// A timer is armed, or armed anew.
    SetTimer {
        /// Its key.
        timer: T,
        /// After how long by the node's monotonic clock, from when the effect is performed.
        after: Span,
    },
    /// A timer is disarmed.
    CancelTimer {
        /// Its key.
        timer: T,
    },
    /// Something that has to do with neither messages nor timers.
    Plain(PlainEffect),
}

/// The effects that know neither message nor timer.
#[derive(Debug)]
pub enum PlainEffect {
    /// The next staged change of the disk is handed to it.
    Change,
    /// A blocking sync is complete: all changes before it are durable.
    Synced(SyncFate),
    /// A blocking sync of one file is complete.
    FileSynced(Box<str>, SyncFate),
    /// An asynchronous sync begins; it will be complete `after` this instant.
    SyncBegun {
        /// Its ticket.
        ticket: Ticket,
        /// How long it takes from here.
        after: Span,
        /// What becomes of it.
        fate: SyncFate,
    },
    /// The node's process ends, for this reason.
    Halt(&'static str),
    /// A named point was reached.
    Mark(&'static str),
    /// A measure that counts grows.
    Count {
        /// Its name.
        measure: &'static str,
        /// By how much.
        by: u64,
    },
    /// A measure gets a sample.
    Sample {
        /// Its name.
        measure: &'static str,
        /// The sample.
        value: u64,
    },
    /// A claim of the node does not hold.
    Broken(&'static str),
    /// A note for whoever reads the trace; empty if nobody does.
    Note(Box<str>),
    /// A timer fired, this one, and the node's type has no handler for timers.
    Unhandled(Box<str>),
    /// The handler's last busy moment ends, with nothing more to say.
    Done,
}

impl PlainEffect {
    /// Whether it ends or begins a sync.
    #[inline]
    pub(crate) fn is_sync(&self) -> bool {
        self.is_step() && !matches!(self, PlainEffect::Change)
    }

    /// Whether it is a step before which a crash can be placed.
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
    /// What it does, in a few words; `None` if it says nothing to a reader.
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
    /// Whether it is a step (a disk effect or a send) before which a crash can be placed.
    #[inline]
    pub(crate) fn is_step(&self) -> bool {
        match self {
            Effect::Send { .. } | Effect::Broadcast { .. } => true,
            Effect::SetTimer { .. } | Effect::CancelTimer { .. } => false,
            Effect::Plain(plain) => plain.is_step(),
        }
    }
}

/// Where plain effects are put.
pub trait PlainOutbox {
    /// Adds an effect at an offset.
    fn push_plain(&mut self, offset: Span, effect: PlainEffect);
}

/// Where the effects of a handler are put, in order, each at its offset.
///
/// One method for each kind of effect, with its parts by themselves: an [`Effect`] handed over as a
/// whole would be written twice.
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

/// The plain outbox: a list.
///
/// Its elements are dropped by hand, so that one is written once, where it stays: a push that had
/// to drop its argument if it failed to grow the list would write it to the stack first.
#[derive(Debug)]
pub struct Staged<M, T> {
    said: Vec<ManuallyDrop<Timed<M, T>>>,
    /// How many of them were taken out. What is left in their places owns nothing.
    taken: usize,
}

impl<M, T> Staged<M, T> {
    pub(crate) const fn new() -> Staged<M, T> {
        Staged { said: Vec::new(), taken: 0 }
    }

    /// What is in it, in order.
    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = &Timed<M, T>> {
        self.said[self.taken..].iter().map(|timed| &**timed)
    }

    /// The first effect.
    #[inline(always)]
    pub(crate) fn first(&self) -> Option<&Timed<M, T>> {
        self.said.get(self.taken).map(|timed| &**timed)
    }

    /// Takes the first effect out; there must be one.
    #[inline(always)]
    pub(crate) fn take(&mut self) -> Effect<M, T> {
        let at = self.taken;
        let first = std::mem::replace(&mut self.said[at].effect, Effect::Plain(PlainEffect::Done));
        self.taken = at + 1;
        first
    }

    /// Takes the first effect out if it is an [`Effect::Send`].
    #[inline(always)]
    pub(crate) fn take_send(&mut self) -> Option<(NodeId, M)> {
        let Effect::Send { to, .. } = self.first()?.effect else { return None };
        match self.take() {
            Effect::Send { message, .. } => Some((to, message)),
            other => never(other),
        }
    }

    /// Takes the first effect out if it is an [`Effect::SetTimer`].
    #[inline(always)]
    pub(crate) fn take_timer(&mut self) -> Option<(T, Span)> {
        let Effect::SetTimer { .. } = self.first()?.effect else { return None };
        match self.take() {
            Effect::SetTimer { timer, after } => Some((timer, after)),
            other => never(other),
        }
    }

    /// Takes the first effect out if it is a [`PlainEffect::Change`].
    #[inline(always)]
    pub(crate) fn take_change(&mut self) -> bool {
        let is =
            matches!(self.first(), Some(Timed { effect: Effect::Plain(PlainEffect::Change), .. }));
        self.taken += usize::from(is);
        is
    }

    /// Puts an effect that is due before all others.
    #[cold]
    pub(crate) fn put_back(&mut self, effect: Effect<M, T>) {
        self.said.insert(self.taken, ManuallyDrop::new(Timed { offset: Span::ZERO, effect }));
    }

    /// Drops what was not taken out.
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

/// An effect is not of the kind that it was just seen to be. If the panic had to drop it, every
/// effect would be copied to the stack first.
#[inline(always)]
fn never<E>(effect: E) -> ! {
    std::mem::forget(effect);
    unreachable!("an effect keeps its kind")
}

impl<M, T> Drop for Staged<M, T> {
    fn drop(&mut self) {
        self.drop_rest();
    }
}

impl<M, T> PlainOutbox for Staged<M, T> {
    fn push_plain(&mut self, offset: Span, effect: PlainEffect) {
        let timed = |effect| Timed { offset, effect: Effect::Plain(effect) };
        // The frequent ones are made anew: a copy of what was just written waits for memory.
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
