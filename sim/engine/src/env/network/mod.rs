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
pub use links::{Degradation, LinkSet};
pub use profile::LinkOverrides;

#[doc(hidden)]
pub use crate::compat::network::*;

use crate::base::ids::{NodeId, Time};
use crate::base::stream::philox_hash;
use crate::base::units::Ratio;
use crate::config::scenario::roster::Roster;
use crate::config::scenario::tables;
use links::{LinkFault, ProfileTable};
use priorities::Priorities;
use profile::LinkProfile;
use std::collections::BTreeMap;

/// The decision on whether, when and in what form a message is delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeliveryDecision<M> {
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
/// so that a run remains a function of its plan. Use [`philox_hash`] to derive more values.
pub trait NetworkModel<M> {
    /// Returns the final delivery decision for a message, given the built-in network's `decision`.
    fn fate(
        &mut self,
        envelope: Envelope<'_, M>,
        random: [u32; 4],
        decision: DeliveryDecision<M>,
    ) -> DeliveryDecision<M>;
}

/// The outcome of sending a message over a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LinkOutcome {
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
            Loss::Down => "lost: recipient is down",
            Loss::Full => "lost: inbox is full",
            Loss::Nobody => "lost: no such recipient",
            Loss::Corrupted => "lost: corrupted",
            Loss::Reset => "lost: the session is down",
            Loss::Overflow => "lost: the send buffer is full",
            Loss::Congested => "lost: the link's queue is full",
        }
    }
}

/// The sender and recipient of a message in transit.
#[derive(Clone, Copy, Debug)]
pub struct Transit {
    /// The sender of the message.
    pub from: NodeId,
    /// The recipient of the message.
    pub to: NodeId,
}

/// The key for hashing a message's random bits to decide whether it is corrupted.
const CORRUPTION_KEY: u64 = 0x636f_7272_7570_7431;

/// The state of all links: their `[network]` settings and the active faults.
#[derive(Clone, Debug)]
pub struct Network {
    base: LinkProfile,
    overrides: Option<Box<ProfileTable>>,
    cuts: Vec<(u32, Cut)>,
    has_new_cut: bool,
    link_faults: Vec<LinkFault>,
    priorities: Option<Box<Priorities>>,
    /// The time until which each bandwidth-limited link is busy. Unused links have no entry.
    busy_until: BTreeMap<(u32, u32), Time>,
    nodes: usize,
    /// Whether the fast path applies: all links are identical and use only latency, loss,
    /// duplication and reordering.
    fast_path: bool,
}

impl Network {
    /// Creates a fault-free network from the `[network]` table.
    #[must_use]
    pub fn new(table: &tables::Network, roster: &Roster) -> Network {
        let base = LinkProfile::new(table);
        let mut network = Network {
            overrides: ProfileTable::new(table, roster, &base).map(Box::new),
            base,
            cuts: Vec::new(),
            has_new_cut: false,
            link_faults: Vec::new(),
            priorities: table.priorities.as_ref().map(Priorities::new).map(Box::new),
            busy_until: BTreeMap::new(),
            nodes: roster.node_count() as usize,
            fast_path: false,
        };
        network.update_fast_path();
        network
    }

    /// Replaces the link profiles with those of `other`, keeping the active faults.
    pub(crate) fn replace_profiles(&mut self, other: Network) {
        (self.base, self.overrides) = (other.base, other.overrides);
        self.update_fast_path();
    }

    fn update_fast_path(&mut self) {
        self.fast_path = self.cuts.is_empty()
            && self.link_faults.is_empty()
            && self.overrides.is_none()
            && self.priorities.is_none()
            && self.base.supports_fast_path();
    }

    /// Returns a participant's index among all participants, with nodes first and then clients.
    #[must_use]
    pub fn participant_index(&self, id: NodeId) -> usize {
        if id.is_client() { self.nodes + id.index() } else { id.index() }
    }

    /// Activates a cut on behalf of the fault `fault_index`.
    pub fn partition(&mut self, fault_index: u32, partition: Cut) {
        self.cuts.push((fault_index, partition));
        self.has_new_cut = true;
        self.update_fast_path();
    }

    /// Returns true if a cut was activated since the last call.
    pub(crate) fn take_new_cut(&mut self) -> bool {
        std::mem::take(&mut self.has_new_cut)
    }

    /// Degrades a set of links on behalf of the fault `fault_index`.
    pub fn degrade(&mut self, fault_index: u32, links: LinkSet, degradation: Degradation) {
        self.degrade_kind(fault_index, links, None, degradation);
    }

    /// Like [`Network::degrade`]. With a `kind`, all other messages are unaffected.
    pub(crate) fn degrade_kind(
        &mut self,
        fault_index: u32,
        links: LinkSet,
        kind: Option<String>,
        degradation: Degradation,
    ) {
        self.link_faults.push(LinkFault {
            fault_index,
            links,
            degradation,
            kind,
            has_matched: false,
        });
        self.update_fast_path();
    }

    /// Returns true if an active fault affects only one kind of message.
    pub(crate) fn selects_kinds(&self) -> bool {
        self.link_faults.iter().any(|fault| fault.kind.is_some())
    }

    /// Returns the message kind that a fault is limited to, if no message has matched it yet.
    pub(crate) fn unmatched_kind(&self, fault_index: u32) -> Option<&str> {
        let fault = self.link_faults.iter().find(|fault| fault.fault_index == fault_index)?;
        if fault.has_matched { None } else { fault.kind.as_deref() }
    }

    /// Removes the cuts and link degradations of the fault `fault_index`.
    pub fn heal(&mut self, fault_index: u32) {
        self.cuts.retain(|(other, _)| *other != fault_index);
        self.link_faults.retain(|other| other.fault_index != fault_index);
        self.update_fast_path();
    }

    /// Disables link priorities.
    pub fn clear_priorities(&mut self) {
        self.priorities = None;
        self.update_fast_path();
    }

    /// Returns the active cuts, oldest first.
    pub fn cuts(&self) -> impl Iterator<Item = &Cut> {
        self.cuts.iter().map(|(_, cut)| cut)
    }

    /// Returns true if an active cut blocks messages from the sender to the recipient.
    #[must_use]
    pub fn is_blocked(&self, transit: Transit) -> bool {
        let (from, to) = (self.participant_index(transit.from), self.participant_index(transit.to));
        self.cuts.iter().any(|(_, cut)| cut.blocks(from, to))
    }

    /// Decides the outcome of a message sent at `now`.
    ///
    /// The four `random` values determine, in order: loss; latency; duplication (high half) and
    /// reordering (low half); and the duplicate's latency or the reordering delay. `size` is called
    /// only if the link is bandwidth-limited.
    #[inline]
    #[must_use]
    pub fn transmit(
        &mut self,
        transit: Transit,
        now: Time,
        random: [u32; 4],
        size: impl FnOnce() -> u64,
    ) -> LinkOutcome {
        self.transmit_kind(transit, None, now, random, size)
    }

    /// Like [`Network::transmit`], but also applies the faults that select `kind`.
    #[inline]
    pub(crate) fn transmit_kind(
        &mut self,
        transit: Transit,
        kind: Option<&str>,
        now: Time,
        random: [u32; 4],
        size: impl FnOnce() -> u64,
    ) -> LinkOutcome {
        if transit.from == transit.to {
            return LinkOutcome { arrival: Ok(0), copy: None, corrupted: false };
        }
        if self.fast_path {
            return self.base.effective_link().decide_outcome(random);
        }
        let mut size = Some(size);
        self.transmit_slow_path(transit, kind, now, random, &mut || {
            size.take().map_or(0, |size| size())
        })
    }

    /// Fast path for [`Network::transmit`], which covers most messages. Returns the delay in
    /// nanoseconds if the message is simply delivered once and the link's state does not change.
    #[inline(always)]
    pub(crate) fn fast_path_delay(&self, transit: Transit, random: [u32; 4]) -> Option<u64> {
        if transit.from == transit.to {
            return Some(0);
        }
        let profile = if self.fast_path { &self.base } else { self.stateless_profile(transit)? };
        profile.fast_path_delay(random)
    }

    /// Returns the link's profile if outcomes on the link depend only on a message's random values.
    #[inline]
    fn stateless_profile(&self, transit: Transit) -> Option<&LinkProfile> {
        let (from, to) = (self.participant_index(transit.from), self.participant_index(transit.to));
        let faults = !self.cuts.is_empty() || !self.link_faults.is_empty();
        if self.priorities.is_some() || (faults && self.has_active_fault(from, to)) {
            return None;
        }
        let profile = self.overrides.as_ref().and_then(|overrides| overrides.profile(from, to));
        Some(profile.unwrap_or(&self.base)).filter(|profile| profile.supports_fast_path())
    }

    /// Returns true if a cut or a link fault affects the link between the given participant
    /// indices.
    fn has_active_fault(&self, from: usize, to: usize) -> bool {
        self.cuts.iter().any(|(_, cut)| cut.blocks(from, to))
            || self.link_faults.iter().any(|fault| fault.links.covers(from, to))
    }

    /// Slow path for [`Network::transmit`], which handles faults, per-link profiles, priorities,
    /// bandwidth limits and corruption.
    fn transmit_slow_path(
        &mut self,
        transit: Transit,
        kind: Option<&str>,
        now: Time,
        random: [u32; 4],
        size: &mut dyn FnMut() -> u64,
    ) -> LinkOutcome {
        let lost = |loss| LinkOutcome { arrival: Err(loss), copy: None, corrupted: false };
        if !self.cuts.is_empty() && self.is_blocked(transit) {
            return lost(Loss::Cut);
        }
        let (from, to) = (self.participant_index(transit.from), self.participant_index(transit.to));
        if kind.is_some() {
            for fault in &mut self.link_faults {
                fault.has_matched |= fault.affects(from, to, kind);
            }
        }
        let priority_delay =
            self.priorities.as_mut().map_or(0, |priorities| priorities.next_delay(from, to));
        let profile = self.overrides.as_ref().and_then(|overrides| overrides.profile(from, to));
        let mut link = profile.unwrap_or(&self.base).effective_link();
        let matching = || self.link_faults.iter().filter(|fault| fault.affects(from, to, kind));
        matching().for_each(|fault| fault.degradation.apply_to_link(&mut link));
        let mut queued = 0;
        if let Some(bandwidth) = link.bandwidth {
            let key = (transit.from.raw(), transit.to.raw());
            let busy_until = self.busy_until.get(&key).copied().unwrap_or(Time::ZERO);
            match bandwidth.enqueue(busy_until, now, size()) {
                Ok(until) => {
                    queued = until.since(now).as_nanos();
                    self.busy_until.insert(key, until);
                }
                Err(loss) => return lost(loss),
            }
        }
        let mut outcome = link.decide_outcome(random);
        outcome.corrupted = link.corruption != Ratio::ZERO
            && link.corruption.sample_bool(philox_hash(random, CORRUPTION_KEY)[0]);
        let add_delays = |delay: u64| {
            let start = delay.saturating_add(queued).saturating_add(priority_delay);
            self.link_faults
                .iter()
                .filter(|fault| fault.affects(from, to, kind))
                .fold(start, |delay, fault| fault.degradation.adjust_delay(delay, now, random))
        };
        outcome.arrival = outcome.arrival.map(add_delays);
        outcome.copy = outcome.copy.map(add_delays);
        outcome
    }
}
