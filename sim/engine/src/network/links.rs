//! Sets of links, used for permanent per-link settings and for link faults.
//!
//! A set stores one label per participant rather than a list of pairs, so its memory use is linear
//! in the number of participants.

use super::profile::{Link, Partial, Profile};
use super::zones;
use crate::ids::{NodeId, Time};
use crate::scenario::fault::Target;
use crate::scenario::roster::Roster;
use crate::scenario::tables;
use crate::scenario::target::Word;
use crate::stream::hashed;
use crate::units::SpanRange;
use std::collections::BTreeMap;

/// The links from one group of participants to another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkSet {
    /// For each participant, a bitmask of the groups (`FIRST`, `SECOND`) that it belongs to.
    labels: Vec<u8>,
    /// Whether the set also includes the links from the second group to the first.
    both: bool,
}

const FIRST: u8 = 1;
const SECOND: u8 = 2;

impl LinkSet {
    /// Creates the set of links from the participant indices in `first` to those in `second`, out
    /// of `count` participants. If `bidirectional` is true, the reverse links are included.
    #[must_use]
    pub fn new(count: usize, first: &[usize], second: &[usize], both: bool) -> LinkSet {
        let mut labels = vec![0; count];
        first.iter().for_each(|place| labels[*place] |= FIRST);
        second.iter().for_each(|place| labels[*place] |= SECOND);
        LinkSet { labels, both }
    }

    /// Returns true if the set contains the link between the given participant indices.
    #[must_use]
    pub fn covers(&self, from: usize, to: usize) -> bool {
        let label = |place: usize| self.labels.get(place).copied().unwrap_or_default();
        let (from, to) = (label(from), label(to));
        let forth = from & FIRST != 0 && to & SECOND != 0;
        forth || (self.both && from & SECOND != 0 && to & FIRST != 0)
    }
}

/// The effect of a fault on a set of links.
#[derive(Clone, Debug)]
pub enum Worsening {
    /// Overrides link settings such as loss or latency.
    Degrade(Partial),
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

impl Worsening {
    pub(super) fn change<'a>(&'a self, link: &mut Link<'a>) {
        if let Worsening::Degrade(partial) = self {
            partial.change(link);
        }
    }

    /// Returns a message's delay in nanoseconds with this fault applied, given its delay without
    /// it.
    pub(super) fn put_off(&self, after: u64, now: Time, words: [u32; 4]) -> u64 {
        match self {
            Worsening::Degrade(_) => after,
            Worsening::Lag { by, key } => {
                after.saturating_add(by.at(hashed(words, *key)[0]).as_nanos())
            }
            Worsening::Clog { until } => after.saturating_add(until.since(now).as_nanos()),
            Worsening::Hold { until } => after.max(until.since(now).as_nanos()),
        }
    }
}

/// An active fault on a set of links.
#[derive(Clone, Debug)]
pub(super) struct Worse {
    pub(super) number: u32,
    pub(super) links: LinkSet,
    pub(super) worsening: Worsening,
}

/// The profiles of links that permanently differ from `[network]`. Participants that match the same
/// entries form a class, and a table maps each pair of classes to a link profile.
#[derive(Clone, Debug)]
pub(super) struct Overrides {
    classes: Vec<u32>,
    count: usize,
    /// The one-based index into `profiles` for each pair of classes, or 0 for the base profile.
    table: Vec<u32>,
    profiles: Vec<Profile>,
}

impl Overrides {
    /// Builds the table from the zones and `[[network.links]]`. Returns `None` if all links use the
    /// base profile.
    pub(super) fn new(
        table: &tables::Network,
        roster: &Roster,
        base: &Profile,
    ) -> Option<Overrides> {
        let mut entries = zones::entries(table, roster);
        entries.extend(table.links.iter().map(|link| {
            let (first, second, both) = ends(link);
            let set = LinkSet::new(
                roster.everybody().count(),
                &members(first, roster),
                &members(second, roster),
                both,
            );
            (set, Partial::of_link(link))
        }));
        if entries.is_empty() {
            return None;
        }
        let mut known: BTreeMap<Vec<u8>, u32> = BTreeMap::new();
        let mut samples = Vec::new();
        let classes = (0..roster.everybody().count()).map(|place| {
            let labels: Vec<u8> = entries.iter().map(|(set, _)| set.labels[place]).collect();
            let next = known.len() as u32;
            let class = *known.entry(labels).or_insert(next);
            if class == next {
                samples.push(place);
            }
            class
        });
        let classes: Vec<u32> = classes.collect();
        let mut overrides =
            Overrides { classes, count: samples.len(), table: Vec::new(), profiles: Vec::new() };
        let mut merged: BTreeMap<Vec<usize>, u32> = BTreeMap::new();
        for from in &samples {
            for to in &samples {
                let covering = (0..entries.len()).filter(|at| entries[*at].0.covers(*from, *to));
                let covering: Vec<usize> = covering.collect();
                let number = overrides.number(&mut merged, covering, &entries, base);
                overrides.table.push(number);
            }
        }
        Some(overrides)
    }

    /// Returns the one-based index of the profile that results from applying the `covering` entries
    /// to `base` in order, or 0 if there are none. Creates the profile if needed.
    fn number(
        &mut self,
        merged: &mut BTreeMap<Vec<usize>, u32>,
        covering: Vec<usize>,
        entries: &[(LinkSet, Partial)],
        base: &Profile,
    ) -> u32 {
        if covering.is_empty() {
            return 0;
        }
        let profiles = &mut self.profiles;
        *merged.entry(covering).or_insert_with_key(|covering| {
            let laid =
                covering.iter().fold(base.clone(), |profile, at| entries[*at].1.over(&profile));
            profiles.push(laid);
            profiles.len() as u32
        })
    }

    /// Returns the profile of a link, or `None` if the link uses the base profile.
    #[inline]
    pub(super) fn profile(&self, from: usize, to: usize) -> Option<&Profile> {
        let class = |place: usize| self.classes.get(place).map(|class| *class as usize);
        let number = self.table[class(from)? * self.count + class(to)?];
        self.profiles.get((number as usize).wrapping_sub(1))
    }
}

/// Returns the two endpoints of a link entry and whether the entry applies to both directions.
fn ends(link: &tables::Link) -> (&Target, &Target, bool) {
    match (link.between.as_deref(), &link.from, &link.to) {
        (Some([first, second]), _, _) => (first, second, true),
        (_, Some(from), Some(to)) => (from, to, false),
        _ => unreachable!("validation ensures that a link has both endpoints"),
    }
}

/// Returns the indices of the participants that `target` selects.
fn members(target: &Target, roster: &Roster) -> Vec<usize> {
    let members = |word: &String| -> Vec<NodeId> {
        match Word::parse(word, roster, &[]) {
            Some(Word::All) => roster.everybody().collect(),
            Some(Word::Name(id)) => vec![id],
            Some(Word::Kind(kind)) => roster.members_of(kind).into_iter().flatten().collect(),
            Some(Word::Zone(zone)) => roster.in_zone(zone),
            _ => unreachable!("validation rejects all other selectors"),
        }
    };
    target.words().iter().flat_map(members).map(|id| roster.place(id)).collect()
}
