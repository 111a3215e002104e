//! What the kernel keeps for a node beside the node itself: identity, clock, stream, disk, and
//! the offset of the handler that is running.
//!
//! The invariant: between handlers the offset is zero.

use crate::chance::{Armed, Points};
use crate::clock::Clock;
use crate::decider::Decider;
use crate::disk::Disk;
use crate::effect::{PlainEffect, PlainOutbox};
use crate::faults::{Slowness, slowed};
use crate::ids::{NodeId, Time};
use crate::scenario::roster::Roster;
use crate::scenario::tables::{self, Clocks};
use crate::stream::{Stream, StreamKind};
use crate::units::{Span, SpanRange};
use std::collections::BTreeSet;
use std::rc::Rc;

/// Who is in the cluster, by kind.
#[derive(Debug, Default)]
pub(crate) struct Membership {
    kinds: Vec<(String, Vec<NodeId>)>,
}

impl Membership {
    /// The nodes of a roster.
    #[must_use]
    pub(crate) fn new(roster: &Roster) -> Membership {
        let members =
            |(index, kind): (usize, &str)| (kind.to_string(), roster.members(index).collect());
        Membership { kinds: roster.kinds().enumerate().map(members).collect() }
    }

    /// How many nodes there are.
    #[must_use]
    pub(crate) fn nodes(&self) -> u32 {
        self.kinds.iter().map(|(_, members)| members.len() as u32).sum()
    }

    /// The members of a kind, in order; none of an unknown one.
    #[must_use]
    pub(crate) fn members(&self, kind: &str) -> &[NodeId] {
        let found = self.kinds.iter().find(|(name, _)| name == kind);
        found.map_or(&[], |(_, members)| members)
    }

    /// The kind of a node: members of a kind have consecutive numbers.
    #[must_use]
    pub(crate) fn kind(&self, node: NodeId) -> &str {
        let holds =
            |members: &[NodeId]| members.first() <= Some(&node) && members.last() >= Some(&node);
        let found = self.kinds.iter().find(|(_, members)| holds(members));
        found.map_or("", |(name, _)| name)
    }
}

/// The panic with which a handler that says too much is stopped.
pub(crate) struct TooManyEffects;

/// The panic with which a handler whose process has ended is left.
pub(crate) struct Halted;

/// Ends a node's process at this offset, for this reason: nothing of its handler runs any more.
pub(crate) fn halt(offset: Span, out: &mut dyn PlainOutbox, reason: &'static str) -> ! {
    out.push_plain(offset, PlainEffect::Halt(reason));
    std::panic::resume_unwind(Box::new(Halted))
}

/// A stopwatch that runs while any fault is in force.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FaultClock {
    total: Span,
    running_since: Option<Time>,
}

impl FaultClock {
    pub(crate) fn set(&mut self, running: bool, now: Time) {
        *self = FaultClock { total: self.read(now), running_since: running.then_some(now) };
    }

    pub(crate) fn read(&self, now: Time) -> Span {
        self.total + self.running_since.map_or(Span::ZERO, |since| now.since(since))
    }
}

/// What the kernel keeps for one node.
///
/// In the order written here: what every handler touches comes first, where the cache lines of
/// what the kernel keeps for the node begin and end.
#[derive(Debug)]
#[repr(C)]
pub struct Seat {
    pub(crate) id: NodeId,
    pub(crate) effects_left: u32,
    /// The true instant at which the running handler started.
    pub(crate) started: Time,
    /// How far the running handler has got since.
    pub(crate) offset: Span,
    pub(crate) stream: Stream,
    pub(crate) clock: Clock,
    /// Whether somebody reads notes.
    pub(crate) watched: bool,
    pub(crate) membership: Rc<Membership>,
    pub(crate) disk: Box<Disk>,
    /// How long a sync takes.
    pub(crate) sync: SpanRange,
    /// The fault points of the run, and those that are enabled for this node.
    pub(crate) points: Rc<Points>,
    pub(crate) armed: Vec<Armed>,
    /// What makes its work and its disk slow.
    pub(crate) slowness: Vec<Slowness>,
    /// With whom its process has had a session.
    pub(crate) met: BTreeSet<NodeId>,
    pub(crate) faults: FaultClock,
}

impl Seat {
    /// A node's seat at the beginning of a run, with its own streams.
    pub(crate) fn new(
        id: NodeId,
        stream_id: u64,
        (membership, points): (&Rc<Membership>, &Rc<Points>),
        (clocks, disk): (&Clocks, &tables::Disk),
        decider: &mut dyn Decider,
    ) -> Seat {
        Seat {
            id,
            membership: membership.clone(),
            clock: Clock::drawn(decider.stream(StreamKind::Clock, stream_id), clocks),
            stream: decider.stream(StreamKind::Node, stream_id),
            disk: Box::new(Disk::new(decider.stream(StreamKind::Disk, stream_id), disk.verified)),
            sync: disk.sync,
            started: Time::ZERO,
            offset: Span::ZERO,
            effects_left: 0,
            points: points.clone(),
            armed: Vec::new(),
            slowness: Vec::new(),
            met: BTreeSet::new(),
            faults: FaultClock::default(),
            watched: false,
        }
    }

    /// The true instant that the running handler has reached.
    #[inline]
    pub(crate) fn instant(&self) -> Time {
        self.started + self.offset
    }

    /// How long work takes that begins now, on a processor that the storm may have slowed.
    #[inline]
    pub(crate) fn work(&self, time: Span) -> Span {
        if self.slowness.is_empty() {
            return time;
        }
        slowed(&self.slowness, |slow| slow.cpu, self.instant(), time)
    }

    /// Counts an effect against the limit of one handler, and unwinds out of a handler that is
    /// over it: nothing else ends one that speaks for ever.
    #[inline]
    pub(crate) fn count_effect(&mut self) {
        match self.effects_left.checked_sub(1) {
            Some(left) => self.effects_left = left,
            None => std::panic::resume_unwind(Box::new(TooManyEffects)),
        }
    }
}
