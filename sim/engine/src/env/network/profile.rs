//! Link profiles: the settings of one link. Settings that are not overridden come from `[network]`.

use super::{LinkOutcome, Loss};
use crate::base::ids::Time;
use crate::base::units::{Ratio, Span};
use crate::config::scenario::tables::{self, Bandwidth, Latency, Reordering};
use crate::env::latency::LatencyTable;
use std::rc::Rc;

/// The complete settings of a link.
#[derive(Clone, Debug)]
pub(super) struct LinkProfile {
    latency: Rc<LatencyTable>,
    loss: Ratio,
    duplication: Ratio,
    reordering: Reordering,
    corruption: Ratio,
    bandwidth: Option<Bandwidth>,
}

/// Settings that override a link's profile, either permanently or during a fault.
#[derive(Clone, Debug, Default)]
pub struct LinkOverrides {
    latency: Option<Rc<LatencyTable>>,
    loss: Option<Ratio>,
    duplication: Option<Ratio>,
    reordering: Option<Reordering>,
    corruption: Option<Ratio>,
    bandwidth: Option<Bandwidth>,
}

impl LinkOverrides {
    /// Creates overrides that set only the latency.
    pub(super) fn link_latency(link_latency: &Latency) -> LinkOverrides {
        let latency = Some(Rc::new(LatencyTable::new(link_latency)));
        LinkOverrides { latency, ..LinkOverrides::default() }
    }

    /// Creates overrides from a `[[network.links]]` entry.
    pub(super) fn from_link(link: &tables::Link) -> LinkOverrides {
        LinkOverrides {
            latency: link.latency.as_ref().map(|latency| Rc::new(LatencyTable::new(latency))),
            loss: link.loss,
            duplication: link.duplication,
            reordering: link.reordering,
            corruption: link.corruption,
            bandwidth: link.bandwidth,
        }
    }

    /// Creates overrides from a `degrade` fault.
    #[must_use]
    pub fn from_fault(fault: &crate::config::scenario::fault::Degrade) -> LinkOverrides {
        LinkOverrides {
            latency: fault.latency.as_ref().map(|latency| Rc::new(LatencyTable::new(latency))),
            loss: fault.loss,
            duplication: fault.duplication,
            reordering: fault.reordering,
            corruption: fault.corruption,
            bandwidth: fault.bandwidth,
        }
    }

    /// Returns a copy of `profile` with these overrides applied.
    pub(super) fn merge_with_profile(&self, profile: &LinkProfile) -> LinkProfile {
        LinkProfile {
            latency: self.latency.clone().unwrap_or_else(|| profile.latency.clone()),
            loss: self.loss.unwrap_or(profile.loss),
            duplication: self.duplication.unwrap_or(profile.duplication),
            reordering: self.reordering.unwrap_or(profile.reordering),
            corruption: self.corruption.unwrap_or(profile.corruption),
            bandwidth: self.bandwidth.or(profile.bandwidth),
        }
    }

    pub(super) fn apply_to_link<'a>(&'a self, link: &mut EffectiveLink<'a>) {
        link.latency = self.latency.as_deref().unwrap_or(link.latency);
        link.loss = self.loss.unwrap_or(link.loss);
        link.duplication = self.duplication.unwrap_or(link.duplication);
        link.reordering = self.reordering.unwrap_or(link.reordering);
        link.corruption = self.corruption.unwrap_or(link.corruption);
        link.bandwidth = self.bandwidth.or(link.bandwidth);
    }
}

impl LinkProfile {
    pub(super) fn new(table: &tables::Network) -> LinkProfile {
        LinkProfile {
            latency: Rc::new(LatencyTable::new(&table.latency)),
            loss: table.loss,
            duplication: table.duplication,
            reordering: table.reordering,
            corruption: table.corruption,
            bandwidth: table.bandwidth,
        }
    }

    /// Returns true if the link has neither corruption nor a bandwidth limit.
    pub(super) fn supports_fast_path(&self) -> bool {
        self.corruption == Ratio::ZERO && self.bandwidth.is_none()
    }

    /// Returns a message's latency, or `None` if the message is lost, reordered or duplicated.
    #[inline(always)]
    pub(super) fn fast_path_delay(&self, random: [u32; 4]) -> Option<u64> {
        let link = self.effective_link();
        let is_simple = !link.should_drop(random)
            && !link.should_reorder(random)
            && !link.should_duplicate(random);
        if is_simple { Some(self.latency.sample(random[1])) } else { None }
    }

    #[inline(always)]
    pub(super) fn effective_link(&self) -> EffectiveLink<'_> {
        EffectiveLink {
            latency: &self.latency,
            loss: self.loss,
            duplication: self.duplication,
            reordering: self.reordering,
            corruption: self.corruption,
            bandwidth: self.bandwidth,
        }
    }
}

/// The effective settings of a link at one point in time.
#[derive(Clone, Copy, Debug)]
pub(super) struct EffectiveLink<'a> {
    latency: &'a LatencyTable,
    loss: Ratio,
    duplication: Ratio,
    reordering: Reordering,
    pub(super) corruption: Ratio,
    pub(super) bandwidth: Option<Bandwidth>,
}

impl EffectiveLink<'_> {
    #[inline]
    fn should_drop(&self, random: [u32; 4]) -> bool {
        self.loss.sample_bool(random[0])
    }

    #[inline]
    fn should_reorder(&self, random: [u32; 4]) -> bool {
        let share = self.reordering.share;
        share != Ratio::ZERO && share.sample_bool(random[2] << 16 | random[3] & 0xffff)
    }

    #[inline]
    fn should_duplicate(&self, random: [u32; 4]) -> bool {
        self.duplication != Ratio::ZERO && self.duplication.sample_bool(random[2])
    }

    /// Decides a message's loss, latency, duplication and reordering from its random values.
    pub(super) fn decide_outcome(&self, random: [u32; 4]) -> LinkOutcome {
        if self.should_drop(random) {
            return LinkOutcome { arrival: Err(Loss::Dropped), copy: None, corrupted: false };
        }
        let latency = self.latency.sample(random[1]);
        let mut outcome = LinkOutcome { arrival: Ok(latency), copy: None, corrupted: false };
        if self.should_reorder(random) {
            let by = self.reordering.by;
            outcome.arrival = Ok(latency.saturating_add(by.at(random[3]).as_nanos()));
        }
        if self.should_duplicate(random) {
            outcome.copy = Some(self.latency.sample(random[3]));
        }
        outcome
    }
}

impl Bandwidth {
    /// Returns the time at which the transmission of `size` bytes finishes if it begins at `start`.
    fn transmission_end(&self, start: Time, size: u64) -> Time {
        let nanos = u128::from(size) * 1_000_000_000;
        let nanos = nanos.div_ceil(u128::from(self.rate.as_bytes_per_second()));
        start + Span::nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
    }

    /// Queues a message of `size` bytes on a link, and returns the new time until which the link is
    /// busy. An idle link accepts any message; a busy link rejects one that would overflow its
    /// queue.
    pub(super) fn enqueue(&self, busy_until: Time, now: Time, size: u64) -> Result<Time, Loss> {
        let waiting = u128::from(busy_until.since(now).as_nanos());
        let backlog = waiting * u128::from(self.rate.as_bytes_per_second()) / 1_000_000_000;
        if waiting > 0 && backlog + u128::from(size) > u128::from(self.queue.count()) {
            return Err(Loss::Congested);
        }
        Ok(self.transmission_end(busy_until.max(now), size))
    }
}
