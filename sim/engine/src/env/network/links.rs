//! Sets of links, used for permanent per-link settings and for link faults.
//!
//! A set stores one label per participant rather than a list of pairs, so its memory use is linear
//! in the number of participants.

use super::profile::{EffectiveLink, LinkOverrides, LinkProfile};
use super::zones;
use crate::base::ids::{NodeId, Time};
use crate::base::sorted::VecMap;
use crate::base::stream::philox_hash;
use crate::base::units::SpanRange;
use crate::config::scenario::fault::Target;
use crate::config::scenario::roster::Roster;
use crate::config::scenario::tables;
use crate::config::scenario::target::Selector;

/// The links from one group of participants to another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkSet {
    /// For each participant, a bitmask of the groups (`FIRST`, `SECOND`) that it belongs to.
    labels: Vec<u8>,
    /// Whether the set also includes the links from the second group to the first.
    bidirectional: bool,
}

const FIRST: u8 = 1;
const SECOND: u8 = 2;

impl LinkSet {
    /// Creates the set of links from the participant indices in `first` to those in `second`, out
    /// of `count` participants. If `bidirectional` is true, the reverse links are included.
    #[must_use]
    pub fn new(count: usize, first: &[usize], second: &[usize], bidirectional: bool) -> LinkSet {
        let mut labels = vec![0; count];
        first.iter().for_each(|index| labels[*index] |= FIRST);
        second.iter().for_each(|index| labels[*index] |= SECOND);
        LinkSet { labels, bidirectional }
    }

    /// Returns true if the set contains the link between the given participant indices.
    #[must_use]
    pub fn covers(&self, from: usize, to: usize) -> bool {
        let label = |index: usize| self.labels.get(index).copied().unwrap_or_default();
        let (from, to) = (label(from), label(to));
        let forward = from & FIRST != 0 && to & SECOND != 0;
        forward || (self.bidirectional && from & SECOND != 0 && to & FIRST != 0)
    }
}

/// The effect of a fault on a set of links.
#[derive(Clone, Debug)]
pub enum Degradation {
    /// Overrides link settings such as loss or latency.
    Degrade(LinkOverrides),
    /// Adds latency to each message.
    Lag {
        /// The range of the additional latency.
        by: SpanRange,
        /// The key for hashing a message's random bits to sample its delay.
        key: u64,
    },
    /// Delays sending each message until the fault ends.
    Clog {
        /// The time at which the fault ends.
        until: Time,
    },
    /// Lets messages travel, but holds them at the receiving end until the fault ends.
    Hold {
        /// The time at which the fault ends.
        until: Time,
    },
}

impl Degradation {
    pub(super) fn apply_to_link<'a>(&'a self, link: &mut EffectiveLink<'a>) {
        if let Degradation::Degrade(overrides) = self {
            overrides.apply_to_link(link);
        }
    }

    /// Applies this fault to a message's `delay` and returns the new delay, in nanoseconds.
    pub(super) fn adjust_delay(&self, delay: u64, now: Time, random: [u32; 4]) -> u64 {
        match self {
            Degradation::Degrade(_) => delay,
            Degradation::Lag { by, key } => {
                delay.saturating_add(by.at(philox_hash(random, *key)[0]).as_nanos())
            }
            Degradation::Clog { until } => delay.saturating_add(until.since(now).as_nanos()),
            Degradation::Hold { until } => delay.max(until.since(now).as_nanos()),
        }
    }
}

/// An active fault on a set of links.
#[derive(Clone, Debug)]
pub(super) struct LinkFault {
    pub(super) fault_index: u32,
    pub(super) links: LinkSet,
    pub(super) degradation: Degradation,
    /// The only kind of message that the fault affects.
    pub(super) kind: Option<String>,
    /// Whether a message of this `kind` has been sent on any of `links`.
    pub(super) has_matched: bool,
}

impl LinkFault {
    pub(super) fn affects(&self, from: usize, to: usize, kind: Option<&str>) -> bool {
        self.links.covers(from, to) && (self.kind.is_none() || self.kind.as_deref() == kind)
    }
}

/// The profiles of links that permanently differ from `[network]`. Participants that match the same
/// entries form a class, and a table maps each pair of classes to a link profile.
#[derive(Clone, Debug)]
pub(super) struct ProfileTable {
    classes: Vec<u32>,
    count: usize,
    /// The one-based index into `profiles` for each pair of classes, or 0 for the base profile.
    table: Vec<u32>,
    profiles: Vec<LinkProfile>,
}

impl ProfileTable {
    /// Builds the table from the zones and `[[network.links]]`. Returns `None` if all links use the
    /// base profile.
    pub(super) fn new(
        table: &tables::Network,
        roster: &Roster,
        base: &LinkProfile,
    ) -> Option<ProfileTable> {
        let mut entries = zones::latency_overrides(table, roster);
        entries.extend(table.real_links().map(|link| {
            let (first, second, bidirectional) = link_endpoints(link);
            let set = LinkSet::new(
                roster.participants().count(),
                &participant_indices(first, roster),
                &participant_indices(second, roster),
                bidirectional,
            );
            (set, LinkOverrides::from_link(link))
        }));
        if entries.is_empty() {
            return None;
        }
        let mut class_ids: VecMap<Vec<u8>, u32> = VecMap::new();
        let mut representatives = Vec::new();
        let classes = (0..roster.participants().count()).map(|index| {
            let labels: Vec<u8> = entries.iter().map(|(set, _)| set.labels[index]).collect();
            let next = class_ids.len() as u32;
            let class = *class_ids.entry(labels).or_insert(next);
            if class == next {
                representatives.push(index);
            }
            class
        });
        let classes: Vec<u32> = classes.collect();
        let mut overrides = ProfileTable {
            classes,
            count: representatives.len(),
            table: Vec::new(),
            profiles: Vec::new(),
        };
        let mut merged: VecMap<Vec<usize>, u32> = VecMap::new();
        for from in &representatives {
            for to in &representatives {
                let covering = (0..entries.len()).filter(|at| entries[*at].0.covers(*from, *to));
                let covering: Vec<usize> = covering.collect();
                let profile_index = overrides.intern_profile(&mut merged, covering, &entries, base);
                overrides.table.push(profile_index);
            }
        }
        Some(overrides)
    }

    /// Applies the `covering` entries to `base` in order, and returns the one-based index of the
    /// resulting profile. Creates the profile if needed. Returns 0 if `covering` is empty.
    fn intern_profile(
        &mut self,
        merged: &mut VecMap<Vec<usize>, u32>,
        covering: Vec<usize>,
        entries: &[(LinkSet, LinkOverrides)],
        base: &LinkProfile,
    ) -> u32 {
        if covering.is_empty() {
            return 0;
        }
        let profiles = &mut self.profiles;
        *merged.entry(covering).or_insert_with_key(|covering| {
            let combined = covering
                .iter()
                .fold(base.clone(), |profile, at| entries[*at].1.merge_with_profile(&profile));
            profiles.push(combined);
            profiles.len() as u32
        })
    }

    /// Returns the profile of a link, or `None` if the link uses the base profile.
    #[inline]
    pub(super) fn profile(&self, from: usize, to: usize) -> Option<&LinkProfile> {
        let class = |index: usize| self.classes.get(index).map(|class| *class as usize);
        let profile_index = self.table[class(from)? * self.count + class(to)?];
        self.profiles.get((profile_index as usize).wrapping_sub(1))
    }
}

/// Returns the two endpoints of a link entry and whether the entry applies to both directions.
fn link_endpoints(link: &tables::Link) -> (&Target, &Target, bool) {
    match (link.between.as_deref(), &link.from, &link.to) {
        (Some([first, second]), _, _) => (first, second, true),
        (_, Some(from), Some(to)) => (from, to, false),
        _ => unreachable!("validation ensures that a link has both endpoints"),
    }
}

/// Returns the indices of the participants that `target` selects.
fn participant_indices(target: &Target, roster: &Roster) -> Vec<usize> {
    let members = |selector: &String| -> Vec<NodeId> {
        match Selector::parse(selector, roster, &[]) {
            Some(Selector::All) => roster.participants().collect(),
            Some(Selector::Name(id)) => vec![id],
            Some(Selector::Kind(kind)) => roster.members_of(kind).into_iter().flatten().collect(),
            Some(Selector::Zone(zone)) => roster.zone_members(zone),
            _ => unreachable!("validation rejects all other selectors"),
        }
    };
    target.selectors().iter().flat_map(members).map(|id| roster.participant_index(id)).collect()
}
