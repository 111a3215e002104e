//! Records the course of a bounded measure, as evidence in case the bound is violated.
//!
//! Invariant: a run is divided into at most 51 intervals, and each keeps a fixed number of events.

use super::Totals;
use super::bound_series::{BoundKey, MeasureKind};
use super::windows::part_name;
use crate::api::protocol::Measure;
use crate::base::ids::{EventId, NodeId, Time};
use crate::base::measure::Distribution;
use crate::base::sorted::VecMap;
use crate::base::units::Span;
use crate::config::derived::Formula;
use crate::config::scenario::bound::Unit;
use crate::config::scenario::roster::Roster;
use crate::config::scenario::tables::Bounds;
use std::collections::VecDeque;

/// Number of equal intervals in a run. One of them is split where the bound begins to apply.
const INTERVALS: u64 = 50;

/// Number of increments that are kept as witnesses, in addition to the first.
const RECENT_INCREMENTS: usize = 3;

/// When a count or sample was reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stamp {
    pub(crate) event: EventId,
    pub(crate) at: Time,
    /// Whether an end-of-run monitor reported it, in which case the event is unrelated.
    pub(crate) at_end: bool,
}

/// The start of an interval.
#[derive(Debug)]
pub(crate) struct Interval {
    pub(crate) from: Time,
    /// The last event before the interval.
    pub(crate) previous_event: EventId,
    /// The counters at the start. Empty unless the measure is derived.
    pub(crate) totals: Totals,
    /// The first operation that ended without adding to a rate of operations.
    pub(crate) first_miss: Option<Stamp>,
}

/// What one track recorded in one interval.
#[derive(Debug, Default)]
pub(crate) struct Cell {
    pub(crate) count: u64,
    pub(crate) first_increment: Option<Stamp>,
    pub(crate) samples: Distribution,
    /// For each [`BoundKey`], the first sample beyond that bound and the number of such samples.
    offenders: [Option<(Stamp, u64)>; BoundKey::ALL.len()],
}

impl Cell {
    pub(crate) fn offenders(&self, key: BoundKey) -> Option<(Stamp, u64)> {
        self.offenders[key as usize]
    }
}

/// The data of the whole cluster or, with `by`, of one node or node kind.
#[derive(Debug, Default)]
pub(crate) struct Track {
    part: Option<String>,
    /// The cell of each interval, up to the last one with data.
    pub(crate) cells: Vec<Cell>,
    /// Whether anything was reported before the end of the run.
    pub(crate) has_course: bool,
    /// The count since the bound began to apply. The fields below cover the same period.
    count: u64,
    pub(crate) first_increment: Option<Stamp>,
    /// The latest increments, up to the one that exceeded `max`.
    pub(crate) recent_increments: VecDeque<Stamp>,
    /// The latest increment, even if it came after `max` was exceeded.
    pub(crate) last_increment: Option<Stamp>,
    pub(crate) least: Option<(u64, Stamp)>,
    pub(crate) greatest: Option<(u64, Stamp)>,
}

impl Track {
    fn cell_mut(&mut self, interval: usize, stamp: Stamp) -> &mut Cell {
        self.has_course |= !stamp.at_end;
        if self.cells.len() <= interval {
            self.cells.resize_with(interval + 1, Cell::default);
        }
        &mut self.cells[interval]
    }
}

/// Records one bounded measure.
#[derive(Debug)]
pub(crate) struct BoundRecorder {
    pub(super) measure: String,
    /// The name under which the data is reported: the measure, or the numerator of its formula.
    source: String,
    /// Whether `source` is counted by the kernel rather than by the protocol.
    is_built_in: bool,
    is_derived: bool,
    bounds: Bounds,
    /// The factor that makes a sample comparable with a bound.
    sample_scale: i128,
    length: Span,
    end: Time,
    /// The start of the next regular interval, if there is one.
    pub(super) next: Option<Time>,
    pub(crate) intervals: Vec<Interval>,
    /// The index of the first interval to which the bound applies.
    pub(crate) first_checked: Option<usize>,
    tracks: Vec<Track>,
    /// The index of each node's track. Empty unless the measure is checked by node or kind.
    track_of: VecMap<NodeId, usize>,
}

impl BoundRecorder {
    pub(super) fn new(
        (measure, bounds): (&str, &Bounds),
        formula: Option<Formula>,
        declared: &[Measure],
        roster: &Roster,
        duration: Span,
    ) -> BoundRecorder {
        let source = match formula {
            None => measure,
            Some(Formula::Ratio { part, .. } | Formula::Each { part, .. }) => part,
            Some(Formula::PerSecond(count) | Formula::PerNodeSecond(count)) => count,
        };
        let own = declared.iter().find(|declared| declared.name == source);
        let (mut tracks, mut track_of) = (vec![Track::default()], VecMap::new());
        if bounds.by.is_some() && formula.is_none() {
            for node in roster.nodes() {
                let part = Some(part_name(bounds.by, roster, node));
                if tracks.last().is_none_or(|track| track.part != part) {
                    tracks.push(Track { part, ..Track::default() });
                }
                track_of.insert(node, tracks.len() - 1);
            }
        }
        BoundRecorder {
            measure: measure.to_string(),
            source: source.to_string(),
            is_built_in: own.is_none(),
            is_derived: formula.is_some(),
            bounds: bounds.clone(),
            sample_scale: MeasureKind::Distribution.scale(own.map_or(Unit::Span, |own| own.unit)),
            length: Span::nanos(duration.as_nanos().div_ceil(INTERVALS).max(1)),
            end: Time::ZERO + duration,
            next: Some(Time::ZERO),
            intervals: Vec::new(),
            first_checked: None,
            tracks,
            track_of,
        }
    }

    /// Starts the intervals that are due by `now`. `opens` is the time from which the bound
    /// applies, if it is known.
    pub(super) fn advance_to(
        &mut self,
        now: Time,
        opens: Option<Time>,
        totals: &Totals,
        last_event: EventId,
    ) {
        loop {
            let opens = opens.filter(|_| self.first_checked.is_none());
            let next = opens.into_iter().chain(self.next).min();
            let Some(from) = next.filter(|from| *from <= now) else { return };
            if opens == Some(from) {
                self.first_checked = Some(self.intervals.len());
            }
            if self.next == Some(from) {
                self.next = Some(from + self.length).filter(|next| *next < self.end);
            }
            let totals = if self.is_derived { totals.clone() } else { Totals::default() };
            let interval = Interval { from, previous_event: last_event, totals, first_miss: None };
            self.intervals.push(interval);
            debug_assert!(self.intervals.len() as u64 <= INTERVALS + 1, "too many intervals");
        }
    }

    /// Returns the track of a node or node kind, or of the whole cluster.
    pub(crate) fn track(&self, part: Option<&str>) -> &Track {
        self.tracks.iter().find(|track| track.part.as_deref() == part).unwrap_or(&self.tracks[0])
    }

    fn track_index(&self, node: Option<NodeId>) -> usize {
        node.and_then(|node| self.track_of.get(&node)).copied().unwrap_or(0)
    }

    /// Records an increment of one of the protocol's counters.
    pub(super) fn record_count(&mut self, node: Option<NodeId>, name: &str, by: u64, stamp: Stamp) {
        if by > 0 && self.source == name {
            self.add_increment(self.track_index(node), by, stamp);
        }
    }

    /// Records a client's `retries`, or an operation that ended as `failed` or `unknown`.
    pub(super) fn record_client_setback(&mut self, name: &str, stamp: Stamp) {
        if !self.is_built_in {
            return;
        }
        let is_miss = matches!(
            (self.source.as_str(), name),
            ("good", "failed" | "unknown") | ("answered", "unknown")
        );
        if self.source == name {
            self.add_increment(0, 1, stamp);
        } else if is_miss && let Some(interval) = self.intervals.last_mut() {
            interval.first_miss.get_or_insert(stamp);
        }
    }

    fn add_increment(&mut self, track: usize, by: u64, stamp: Stamp) {
        let track = &mut self.tracks[track];
        let cell = track.cell_mut(self.intervals.len() - 1, stamp);
        cell.count += by;
        cell.first_increment.get_or_insert(stamp);
        if self.first_checked.is_none() {
            return;
        }
        let before = i128::from(track.count) * MeasureKind::Count.scale(Unit::Number);
        if self.bounds.max.is_none_or(|max| before <= max.raw()) {
            if track.recent_increments.len() == RECENT_INCREMENTS {
                track.recent_increments.pop_front();
            }
            track.recent_increments.push_back(stamp);
        }
        track.count += by;
        track.first_increment.get_or_insert(stamp);
        track.last_increment = Some(stamp);
    }

    pub(super) fn record_sample(
        &mut self,
        node: Option<NodeId>,
        name: &str,
        value: u64,
        stamp: Stamp,
    ) {
        if self.source != name {
            return;
        }
        let track = self.track_index(node);
        let track = &mut self.tracks[track];
        let cell = track.cell_mut(self.intervals.len() - 1, stamp);
        cell.samples.add(value);
        let scaled = i128::from(value) * self.sample_scale;
        for key in BoundKey::ALL {
            if key.bound(&self.bounds).is_some_and(|bound| key.excess(scaled, bound) > 0) {
                cell.offenders[key as usize].get_or_insert((stamp, 0)).1 += 1;
            }
        }
        if self.first_checked.is_none() {
            return;
        }
        if track.least.is_none_or(|(least, _)| value < least) {
            track.least = Some((value, stamp));
        }
        if track.greatest.is_none_or(|(greatest, _)| value > greatest) {
            track.greatest = Some((value, stamp));
        }
    }
}
