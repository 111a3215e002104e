//! Orders the ways to interleave two requests, by the data that their steps use.
//!
//! A race needs a statement of one request between two of the other's that it conflicts with. The
//! order discards no point, because state in memory has no statements.

use crate::data::{Access, Hold, Point, Request, Schedule, Survey, hash, identify};
use crate::kinds::work::Pass;

/// How many holds of a request come before the last pass.
const EARLY_HOLDS_MAX: usize = 8;

/// How likely a hold is to show a race, from the most to the least.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Promise {
    /// The other request overwrites what this one has read, before this one writes.
    StaleRead,
    /// The other request conflicts with an earlier statement, and with the held write or commit.
    BeforeWrite,
    /// The same, but the held statement only reads.
    BeforeRead,
    /// No statement says what the step uses.
    Unknown,
    /// The statements show no race here.
    Unlikely,
    /// Another hold is equivalent, or the step is a ping, a prepare or a `BEGIN`.
    Redundant,
}

pub(crate) struct RankedHold<'a> {
    pub(crate) access: &'a Access,
    pub(crate) promise: Promise,
    /// Whether this hold stands for its transaction. A later one would block the other request.
    pub(crate) is_first_write: bool,
}

/// One way to send two requests.
pub(super) struct Interleaving<'a> {
    /// The index of the request that is sent first.
    pub(super) first: usize,
    /// The step before which that request is held, or `None` if both are sent at once.
    pub(super) held: Option<&'a Access>,
    pub(super) pass: Pass,
}

impl Interleaving<'_> {
    /// Identifies this interleaving of a pair both in a screen and in a separate run.
    pub(super) fn key(&self, pair: &[Request]) -> u64 {
        let step = self.held.map(|access| access.key);
        hash(&format!("{} {} {step:?}", identify(pair, &Schedule::Survey), self.first))
    }

    /// `by_shape` applies only to SQL, since the shape of a route can contain an argument.
    pub(super) fn to_schedule(&self, by_shape: bool) -> Schedule {
        let Some(access) = self.held else { return Schedule::Simultaneous };
        let point =
            if by_shape && access.has_tables() { access.stable_point() } else { &access.point };
        Schedule::Hold(Hold(point.clone()))
    }
}

/// Returns all interleavings of a pair, the most promising first. Of twins, only the first is held.
pub(super) fn list_interleavings(surveys: [&Survey; 2], are_twins: bool) -> Vec<Interleaving<'_>> {
    let mut ranked = Vec::new();
    for first in 0..if are_twins { 1 } else { 2 } {
        for (rank, hold) in surveys[first].rank_holds(surveys[1 - first]).into_iter().enumerate() {
            let pass = if rank >= EARLY_HOLDS_MAX || hold.promise > Promise::Unknown {
                Pass::Last
            } else if hold.is_first_write {
                Pass::First
            } else {
                Pass::Second
            };
            ranked.push((
                (hold.promise, rank),
                Interleaving { first, held: Some(hold.access), pass },
            ));
        }
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    let mut all = Vec::from_iter(ranked.into_iter().map(|(_, hold)| hold));
    // The holds between conflicting statements cover what two statements at once can do.
    let is_covered = surveys[0].has_statements() && all.iter().any(|hold| hold.pass == Pass::First);
    all.insert(
        0,
        Interleaving {
            first: 0,
            held: None,
            pass: if is_covered { Pass::Second } else { Pass::First },
        },
    );
    all.sort_by_key(|interleaving| interleaving.pass);
    all
}

/// Chooses the hold that stands for a transaction. An insertion locks no row that the other request
/// can see, so the hold moves past it if a further check and its write follow.
fn mark_first_write(transaction: &mut [RankedHold<'_>]) {
    let mut chosen = None;
    for (index, RankedHold { access, promise, .. }) in transaction.iter().enumerate() {
        let is_better = match promise {
            Promise::StaleRead => chosen.is_none() || !access.commits,
            Promise::BeforeWrite => chosen.is_none(),
            Promise::Unknown => chosen.is_none() && access.commits,
            Promise::BeforeRead | Promise::Unlikely | Promise::Redundant => false,
        };
        if is_better {
            chosen = Some(index);
        }
        if chosen.is_some() && access.locks_rows() {
            break;
        }
    }
    if let Some(index) = chosen {
        transaction[index].is_first_write = true;
    }
}

impl Survey {
    /// Returns the holds of this request beside `other`, the most promising first.
    pub(crate) fn rank_holds(&self, other: &Survey) -> Vec<RankedHold<'_>> {
        let promises = if self.has_statements() {
            self.assess_holds(other)
        } else {
            vec![Promise::Unknown; self.accesses.len()]
        };
        let to_hold = |(access, promise)| RankedHold { access, promise, is_first_write: false };
        let mut holds = Vec::from_iter(self.accesses.iter().zip(promises).map(to_hold));
        holds.split_inclusive_mut(|hold| hold.access.commits).for_each(mark_first_write);
        holds.retain(|hold| {
            hold.promise < Promise::Unknown || self.holds.contains(&hold.access.point)
        });
        holds.sort_by_cached_key(|hold| {
            let position = self.holds.iter().position(|point| *point == hold.access.point);
            (!hold.is_first_write, hold.promise, position.unwrap_or(usize::MAX))
        });
        holds
    }

    /// Returns the promise of a hold before each access.
    fn assess_holds(&self, other: &Survey) -> Vec<Promise> {
        let conflicts =
            |access: &Access| other.accesses.iter().any(|their| access.conflicts_with(their));
        let conflicting = Vec::from_iter(self.accesses.iter().map(conflicts));
        let (first, last) = (
            conflicting.iter().position(|conflicts| *conflicts),
            conflicting.iter().rposition(|conflicts| *conflicts),
        );
        let (mut promises, mut follows_read) = (Vec::new(), false);
        for (index, access) in self.accesses.iter().enumerate() {
            let is_between = first.is_some_and(|first| first < index) && Some(index) <= last;
            let is_file = matches!(access.point, Point::File { .. });
            promises.push(match (is_between, conflicting[index]) {
                _ if is_file && access.commits => Promise::Unknown,
                _ if is_file => Promise::Unlikely,
                (true, true) if access.writes.is_empty() => Promise::BeforeRead,
                (true, true) if follows_read => Promise::StaleRead,
                (true, true) => Promise::BeforeWrite,
                (false, _) if access.uses_data() => Promise::Unlikely,
                _ => Promise::Redundant,
            });
            if conflicting[index] {
                follows_read = access.writes.is_empty();
            }
        }
        promises
    }
}
