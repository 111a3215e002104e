//! The simulated network. Each message's outcome is decided here, once, when the message is sent.
//!
//! The outcome depends only on the current state of the links, on the backlog of a
//! bandwidth-limited link, and on four random values that belong to the message. Every message
//! consumes all four values, whichever features are enabled. Any further randomness is derived from
//! them by hashing.

mod cut;
mod links;
mod priorities;
mod profile;
mod zones;

pub use cut::{ALL_SIDES, Cut, EVERYWHERE, GROUPS_MAX, Graph, Ring};
pub use links::{LinkSet, Worsening};
pub use profile::Partial;

use crate::ids::{NodeId, Time};
use crate::scenario::roster::Roster;
use crate::scenario::tables;
use crate::stream::hashed;
use crate::units::Ratio;
use links::{Overrides, Worse};
use priorities::Priorities;
use profile::Profile;
use std::collections::BTreeMap;

/// The decision on whether, when and in what form a message is delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fate<M> {
    /// The delivery delay in nanoseconds, or the reason why the message is lost.
    pub arrival: Result<u64, Loss>,
    /// The delay in nanoseconds of an unmodified duplicate, if there is one.
    pub copy: Option<u64>,
    /// A message to deliver instead of the original.
    pub replace: Option<M>,
}

/// A message that is about to be sent, with its sender, recipient and send time.
#[derive(Clone, Copy, Debug)]
pub struct Envelope<'a, M> {
    /// The sender of the message.
    pub from: NodeId,
    /// The recipient of the message.
    pub to: NodeId,
    /// The true simulated time at which the message is sent.
    pub at: Time,
    /// The message payload.
    pub message: &'a M,
}

/// A protocol's custom network model or Byzantine adversary, which can override the delivery
/// decision for any message.
///
/// An implementation may keep state, but must take all randomness from the message's random values,
/// so that a run remains a function of its plan. Use [`hashed`] to derive more values.
pub trait NetworkModel<M> {
    /// Returns the final delivery decision for a message, given the built-in network's `decision`.
    fn fate(&mut self, envelope: Envelope<'_, M>, words: [u32; 4], fate: Fate<M>) -> Fate<M>;
}

/// The outcome of sending a message over a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Course {
    /// The delivery delay in nanoseconds, or the reason why the message is lost.
    pub arrival: Result<u64, Loss>,
    /// The delay in nanoseconds of a duplicate, if there is one.
    pub copy: Option<u64>,
    /// Whether the message is corrupted in transit.
    pub corrupted: bool,
}

/// The reason why a message was not delivered.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize,
)]
#[serde(rename_all = "kebab-case")]
pub enum Loss {
    /// The network dropped the message at random.
    Dropped,
    /// A partition separates the sender from the recipient.
    Cut,
    /// The recipient was down when the message arrived.
    Down,
    /// The recipient was busy and its inbox was full.
    Full,
    /// The recipient does not exist.
    Nobody,
    /// The message was corrupted and failed its checksum.
    Corrupted,
    /// The link's queue was full.
    Congested,
    /// The session had ended, but the sender had not yet noticed.
    Reset,
    /// The sender had too much unacknowledged data.
    Overflow,
}

impl Loss {
    /// Returns a short description for display, such as `lost: cut off`.
    #[must_use]
    pub fn describe(self) -> &'static str {
        match self {
            Loss::Dropped => "lost",
            Loss::Cut => "lost: cut off",
            Loss::Down => "lost: addressee is down",
            Loss::Full => "lost: inbox is full",
            Loss::Nobody => "lost: no such addressee",
            Loss::Corrupted => "lost: corrupted",
            Loss::Reset => "lost: the session is down",
            Loss::Overflow => "lost: the send buffer is full",
            Loss::Congested => "lost: the link's queue is full",
        }
    }

    #[doc(hidden)]
    #[must_use]
    pub fn words(self) -> &'static str {
        self.describe()
    }
}

/// The sender and recipient of a message in transit.
#[derive(Clone, Copy, Debug)]
pub struct Passage {
    /// The sender of the message.
    pub from: NodeId,
    /// The recipient of the message.
    pub to: NodeId,
}

/// The key for hashing a message's random bits to decide whether it is corrupted.
const CORRUPTION: u64 = 0x636f_7272_7570_7431;

/// The state of all links: their `[network]` settings and the active faults.
#[derive(Clone, Debug)]
pub struct Network {
    base: Profile,
    overrides: Option<Box<Overrides>>,
    cuts: Vec<(u32, Cut)>,
    worse: Vec<Worse>,
    priorities: Option<Box<Priorities>>,
    /// The time until which each bandwidth-limited link is busy. Unused links have no entry.
    busy: BTreeMap<(u32, u32), Time>,
    nodes: usize,
    /// Whether the fast path applies: all links are identical and use only latency, loss,
    /// duplication and reordering.
    plain: bool,
}

impl Network {
    /// Creates a fault-free network from the `[network]` table.
    #[must_use]
    pub fn new(table: &tables::Network, roster: &Roster) -> Network {
        let base = Profile::new(table);
        let mut network = Network {
            overrides: Overrides::new(table, roster, &base).map(Box::new),
            base,
            cuts: Vec::new(),
            worse: Vec::new(),
            priorities: table.priorities.as_ref().map(Priorities::new).map(Box::new),
            busy: BTreeMap::new(),
            nodes: roster.node_count() as usize,
            plain: false,
        };
        network.refresh();
        network
    }

    /// Replaces the link profiles with those of `other`, keeping the active faults.
    pub(crate) fn become_like(&mut self, other: Network) {
        (self.base, self.overrides) = (other.base, other.overrides);
        self.refresh();
    }

    fn refresh(&mut self) {
        self.plain = self.cuts.is_empty()
            && self.worse.is_empty()
            && self.overrides.is_none()
            && self.priorities.is_none()
            && self.base.is_plain();
    }

    /// Returns a participant's index among all participants, with nodes first and then clients.
    #[must_use]
    pub fn place(&self, id: NodeId) -> usize {
        if id.is_client() { self.nodes + id.index() } else { id.index() }
    }

    /// Activates a cut on behalf of the fault `fault_index`.
    pub fn cut(&mut self, number: u32, cut: Cut) {
        self.cuts.push((number, cut));
        self.refresh();
    }

    /// Degrades a set of links on behalf of the fault `fault_index`.
    pub fn worsen(&mut self, number: u32, links: LinkSet, worsening: Worsening) {
        self.worse.push(Worse { number, links, worsening });
        self.refresh();
    }

    /// Removes the cuts and link degradations of the fault `fault_index`.
    pub fn heal(&mut self, number: u32) {
        self.cuts.retain(|(other, _)| *other != number);
        self.worse.retain(|other| other.number != number);
        self.refresh();
    }

    /// Disables link priorities.
    pub fn level(&mut self) {
        self.priorities = None;
        self.refresh();
    }

    /// Returns the active cuts, oldest first.
    pub fn cuts(&self) -> impl Iterator<Item = &Cut> {
        self.cuts.iter().map(|(_, cut)| cut)
    }

    /// Returns true if an active cut blocks messages from the sender to the recipient.
    #[must_use]
    pub fn blocked(&self, passage: Passage) -> bool {
        let (from, to) = (self.place(passage.from), self.place(passage.to));
        self.cuts.iter().any(|(_, cut)| cut.blocks(from, to))
    }

    /// Decides the outcome of a message sent at `now`.
    ///
    /// The four `random` values determine, in order: loss; latency; duplication (high half) and
    /// reordering (low half); and the duplicate's latency or the reordering delay. `size` is called
    /// only if the link is bandwidth-limited.
    #[inline]
    #[must_use]
    pub fn course(
        &mut self,
        passage: Passage,
        now: Time,
        words: [u32; 4],
        size: impl FnOnce() -> u64,
    ) -> Course {
        if passage.from == passage.to {
            return Course { arrival: Ok(0), copy: None, corrupted: false };
        }
        if self.plain {
            return self.base.link().course(words);
        }
        let mut size = Some(size);
        self.uneven(passage, now, words, &mut || size.take().map_or(0, |size| size()))
    }

    /// Fast path for [`Network::transmit`], which covers most messages. Returns the delay in
    /// nanoseconds if the message is simply delivered once and the link's state does not change.
    #[inline(always)]
    pub(crate) fn plain_arrival(&self, passage: Passage, words: [u32; 4]) -> Option<u64> {
        if passage.from == passage.to {
            return Some(0);
        }
        let profile = if self.plain { &self.base } else { self.plain_profile(passage)? };
        profile.plain_arrival(words)
    }

    /// Returns the link's profile if outcomes on the link depend only on a message's random values.
    #[inline]
    fn plain_profile(&self, passage: Passage) -> Option<&Profile> {
        let (from, to) = (self.place(passage.from), self.place(passage.to));
        let faults = !self.cuts.is_empty() || !self.worse.is_empty();
        if self.priorities.is_some() || (faults && self.is_held(from, to)) {
            return None;
        }
        let profile = self.overrides.as_ref().and_then(|overrides| overrides.profile(from, to));
        Some(profile.unwrap_or(&self.base)).filter(|profile| profile.is_plain())
    }

    /// Returns true if a cut or a link fault affects the link between the given participant
    /// indices.
    fn is_held(&self, from: usize, to: usize) -> bool {
        self.cuts.iter().any(|(_, cut)| cut.blocks(from, to))
            || self.worse.iter().any(|worse| worse.links.covers(from, to))
    }

    /// Slow path for [`Network::transmit`], which handles faults, per-link profiles, priorities,
    /// bandwidth limits and corruption.
    fn uneven(
        &mut self,
        passage: Passage,
        now: Time,
        words: [u32; 4],
        size: &mut dyn FnMut() -> u64,
    ) -> Course {
        let lost = |loss| Course { arrival: Err(loss), copy: None, corrupted: false };
        if !self.cuts.is_empty() && self.blocked(passage) {
            return lost(Loss::Cut);
        }
        let (from, to) = (self.place(passage.from), self.place(passage.to));
        let waits = self.priorities.as_mut().map_or(0, |priorities| priorities.wait(from, to));
        let profile = self.overrides.as_ref().and_then(|overrides| overrides.profile(from, to));
        let mut link = profile.unwrap_or(&self.base).link();
        let worse = || self.worse.iter().filter(|worse| worse.links.covers(from, to));
        worse().for_each(|worse| worse.worsening.change(&mut link));
        let mut queued = 0;
        if let Some(bandwidth) = link.bandwidth {
            let key = (passage.from.raw(), passage.to.raw());
            let busy = self.busy.get(&key).copied().unwrap_or(Time::ZERO);
            match bandwidth.enqueue(busy, now, size()) {
                Ok(until) => {
                    queued = until.since(now).as_nanos();
                    self.busy.insert(key, until);
                }
                Err(loss) => return lost(loss),
            }
        }
        let mut course = link.course(words);
        course.corrupted =
            link.corruption != Ratio::ZERO && link.corruption.takes(hashed(words, CORRUPTION)[0]);
        let later = |after: u64| {
            let start = after.saturating_add(queued).saturating_add(waits);
            self.worse
                .iter()
                .filter(|worse| worse.links.covers(from, to))
                .fold(start, |after, worse| worse.worsening.put_off(after, now, words))
        };
        course.arrival = course.arrival.map(later);
        course.copy = course.copy.map(later);
        course
    }
}
