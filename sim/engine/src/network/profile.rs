//! Link profiles: the settings of one link, with `[network]` supplying any that are not overridden.

use super::{Course, Loss};
use crate::ids::Time;
use crate::latency::LatencyTable;
use crate::scenario::tables::{self, Bandwidth, Latency, Reordering};
use crate::units::{Ratio, Span};
use std::rc::Rc;

/// The complete settings of a link.
#[derive(Clone, Debug)]
pub(super) struct Profile {
    latency: Rc<LatencyTable>,
    loss: Ratio,
    duplication: Ratio,
    reordering: Reordering,
    corruption: Ratio,
    bandwidth: Option<Bandwidth>,
}

/// Settings that override a link's profile, either permanently or during a fault.
#[derive(Clone, Debug, Default)]
pub struct Partial {
    latency: Option<Rc<LatencyTable>>,
    loss: Option<Ratio>,
    duplication: Option<Ratio>,
    reordering: Option<Reordering>,
    corruption: Option<Ratio>,
    bandwidth: Option<Bandwidth>,
}

impl Partial {
    /// Creates overrides that set only the latency.
    pub(super) fn latency(latency: &Latency) -> Partial {
        let latency = Some(Rc::new(LatencyTable::new(latency)));
        Partial { latency, ..Partial::default() }
    }

    /// Creates overrides from a `[[network.links]]` entry.
    pub(super) fn of_link(link: &tables::Link) -> Partial {
        Partial {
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
    pub fn of_fault(fault: &crate::scenario::fault::Degrade) -> Partial {
        Partial {
            latency: fault.latency.as_ref().map(|latency| Rc::new(LatencyTable::new(latency))),
            loss: fault.loss,
            duplication: fault.duplication,
            reordering: fault.reordering,
            corruption: fault.corruption,
            bandwidth: fault.bandwidth,
        }
    }

    /// Returns a copy of `profile` with these overrides applied.
    pub(super) fn over(&self, profile: &Profile) -> Profile {
        Profile {
            latency: self.latency.clone().unwrap_or_else(|| profile.latency.clone()),
            loss: self.loss.unwrap_or(profile.loss),
            duplication: self.duplication.unwrap_or(profile.duplication),
            reordering: self.reordering.unwrap_or(profile.reordering),
            corruption: self.corruption.unwrap_or(profile.corruption),
            bandwidth: self.bandwidth.or(profile.bandwidth),
        }
    }

    pub(super) fn change<'a>(&'a self, link: &mut Link<'a>) {
        link.latency = self.latency.as_deref().unwrap_or(link.latency);
        link.loss = self.loss.unwrap_or(link.loss);
        link.duplication = self.duplication.unwrap_or(link.duplication);
        link.reordering = self.reordering.unwrap_or(link.reordering);
        link.corruption = self.corruption.unwrap_or(link.corruption);
        link.bandwidth = self.bandwidth.or(link.bandwidth);
    }
}

impl Profile {
    pub(super) fn new(table: &tables::Network) -> Profile {
        Profile {
            latency: Rc::new(LatencyTable::new(&table.latency)),
            loss: table.loss,
            duplication: table.duplication,
            reordering: table.reordering,
            corruption: table.corruption,
            bandwidth: table.bandwidth,
        }
    }

    /// Returns true if the link has neither corruption nor a bandwidth limit.
    pub(super) fn is_plain(&self) -> bool {
        self.corruption == Ratio::ZERO && self.bandwidth.is_none()
    }

    /// Returns a message's latency, or `None` if the message is lost, reordered or duplicated.
    #[inline(always)]
    pub(super) fn plain_arrival(&self, words: [u32; 4]) -> Option<u64> {
        let link = self.link();
        let plain = !link.loses(words) && !link.holds_back(words) && !link.copies(words);
        if plain { Some(self.latency.sample(words[1])) } else { None }
    }

    #[inline(always)]
    pub(super) fn link(&self) -> Link<'_> {
        Link {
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
pub(super) struct Link<'a> {
    latency: &'a LatencyTable,
    loss: Ratio,
    duplication: Ratio,
    reordering: Reordering,
    pub(super) corruption: Ratio,
    pub(super) bandwidth: Option<Bandwidth>,
}

impl Link<'_> {
    #[inline]
    fn loses(&self, words: [u32; 4]) -> bool {
        self.loss.takes(words[0])
    }

    #[inline]
    fn holds_back(&self, words: [u32; 4]) -> bool {
        let share = self.reordering.share;
        share != Ratio::ZERO && share.takes(words[2] << 16 | words[3] & 0xffff)
    }

    #[inline]
    fn copies(&self, words: [u32; 4]) -> bool {
        self.duplication != Ratio::ZERO && self.duplication.takes(words[2])
    }

    /// Decides a message's loss, latency, duplication and reordering from its random values.
    pub(super) fn course(&self, words: [u32; 4]) -> Course {
        if self.loses(words) {
            return Course { arrival: Err(Loss::Dropped), copy: None, corrupted: false };
        }
        let latency = self.latency.sample(words[1]);
        let mut course = Course { arrival: Ok(latency), copy: None, corrupted: false };
        if self.holds_back(words) {
            let by = self.reordering.by;
            course.arrival = Ok(latency.saturating_add(by.at(words[3]).as_nanos()));
        }
        if self.copies(words) {
            course.copy = Some(self.latency.sample(words[3]));
        }
        course
    }
}

impl Bandwidth {
    /// Returns the time at which a message of `size` bytes has been transmitted if it starts at
    /// `start`.
    fn enqueue_until(&self, free: Time, size: u64) -> Time {
        let nanos = u128::from(size) * 1_000_000_000;
        let nanos = nanos.div_ceil(u128::from(self.rate.as_bytes_per_second()));
        free + Span::nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
    }

    /// Queues a message of `size` bytes on a link, and returns the new time until which the link is
    /// busy. An idle link accepts any message; a busy link rejects one that would overflow its
    /// queue.
    pub(super) fn enqueue(&self, busy: Time, now: Time, size: u64) -> Result<Time, Loss> {
        let waiting = u128::from(busy.since(now).as_nanos());
        let backlog = waiting * u128::from(self.rate.as_bytes_per_second()) / 1_000_000_000;
        if waiting > 0 && backlog + u128::from(size) > u128::from(self.queue.count()) {
            return Err(Loss::Congested);
        }
        Ok(self.enqueue_until(busy.max(now), size))
    }
}
