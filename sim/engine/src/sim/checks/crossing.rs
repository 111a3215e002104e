//! Finds when a measure crossed its bound, and the events that show it.
//!
//! One increment takes a count over its `max`, and one sample breaks the `min` or `max` of a
//! distribution. A quantile, rate or ratio is a property of many events. Its crossing is the start
//! of the stretch of intervals that contributed most to the violation.

use crate::base::ids::{EventId, Time};
use crate::config::derived::Formula;
use crate::sim::core::Core;
use crate::sim::stats::{
    BoundKey, BoundRecorder, BoundSeries, Crossing, MeasureKind, SeriesPoint, Stamp, Totals, Track,
};

/// A stretch out of bounds ends after this many consecutive intervals within bounds.
const RECOVERY_INTERVALS: usize = 3;

/// How one interval contributes to the violation of a quantile, rate or ratio.
struct Contribution {
    value: Option<u64>,
    /// Positive if the interval is out of bounds, in proportion to its effect on the whole.
    excess: i128,
    /// The event that best shows what went wrong in the interval.
    evidence: Option<Stamp>,
}

/// Fills in the points and the crossing of `series`. Returns the witnesses, of which the last shows
/// the crossing.
pub(super) fn trace_crossing(run: &Core, series: &mut BoundSeries) -> Vec<EventId> {
    let Some(recorder) = run.ledger.recorder(&series.measure) else { return Vec::new() };
    let track = recorder.track(series.part.as_deref());
    let first_checked = recorder.first_checked.unwrap_or(0);
    let ends = recorder.intervals.iter().skip(1).map(|next| next.from).chain([series.until]);
    let points = recorder.intervals.iter().zip(ends);
    series.points =
        points.map(|(start, until)| SeriesPoint { from: start.from, until, value: None }).collect();
    series.measured_at_end = !track.has_course && !track.cells.is_empty();
    let stamps = match (series.kind, run.ledger.formula(&series.measure)) {
        (MeasureKind::Count, _) => trace_count(series, track, first_checked),
        (_, None) => trace_distribution(series, track, first_checked),
        (_, Some(formula)) => trace_derived(run, series, recorder, formula),
    };
    // The bound may begin to apply at the very start of a regular interval.
    series.points.retain(|point| point.from < point.until || point.value.is_some());
    let exists = |event: &EventId| *event != EventId::BEGINNING && *event <= run.last_event;
    if let Some(crossing) = &mut series.crossing {
        crossing.event = crossing.event.filter(exists);
    }
    let last = series.crossing.and_then(|crossing| crossing.event);
    let others = stamps.iter().filter(|stamp| !stamp.at_end).map(|stamp| stamp.event);
    let mut witnesses: Vec<EventId> =
        others.filter(|event| exists(event) && Some(*event) != last).collect();
    witnesses.sort_unstable();
    witnesses.dedup();
    witnesses.extend(last);
    witnesses
}

/// Returns the crossing that `stamp` shows, in a run that ends at `end`.
fn crossing_at(stamp: Stamp, until: Option<Time>, end: Time) -> Crossing {
    if stamp.at_end {
        return Crossing { at: end, until: None, event: None, at_end: true };
    }
    Crossing { at: stamp.at, until, event: Some(stamp.event), at_end: false }
}

fn trace_count(series: &mut BoundSeries, track: &Track, first_checked: usize) -> Vec<Stamp> {
    let mut total = 0;
    for (index, point) in series.points.iter_mut().enumerate().skip(first_checked) {
        total += track.cells.get(index).map_or(0, |cell| cell.count);
        point.value = Some(total);
    }
    let mut stamps: Vec<Stamp> = track.recent_increments.iter().copied().collect();
    if series.key == BoundKey::Max {
        series.crossing = stamps.last().map(|stamp| crossing_at(*stamp, None, series.until));
    } else {
        stamps.extend(track.last_increment);
    }
    stamps.extend(track.first_increment);
    stamps
}

fn trace_distribution(series: &mut BoundSeries, track: &Track, first_checked: usize) -> Vec<Stamp> {
    let key = series.key;
    let mut contributions = Vec::new();
    for (index, cell) in track.cells.iter().enumerate() {
        let value = key.statistic(&cell.samples);
        series.points[index].value = value;
        let (evidence, offenders) = cell.offenders(key).unzip();
        let allowed = cell.samples.count() * (1000 - key.per_mille().unwrap_or(1000));
        let mut excess = i128::from(offenders.unwrap_or(0)) * 1000 - i128::from(allowed);
        // A histogram rounds quantiles up, so fewer offenders than allowed can violate the bound.
        if value.is_some_and(|value| series.is_out_of_bounds(value)) {
            excess = excess.max(1);
        }
        contributions.push(Contribution { value, excess, evidence });
    }
    let stretch = key.per_mille().and_then(|_| find_stretch(&contributions, first_checked));
    let first = stretch.map_or(first_checked, |(first, _)| first);
    let until = stretch.map(|(_, last)| series.points[last].until);
    let offender = contributions.iter().skip(first).find_map(|interval| interval.evidence);
    series.crossing = offender.map(|stamp| crossing_at(stamp, until, series.until));
    let worst = if key == BoundKey::Min { track.least } else { track.greatest };
    worst.map(|(_, stamp)| stamp).into_iter().collect()
}

fn trace_derived(
    run: &Core,
    series: &mut BoundSeries,
    recorder: &BoundRecorder,
    formula: Formula,
) -> Vec<Stamp> {
    let (track, at_end) = (recorder.track(None), Totals::from_stats(&run.stats));
    let mut contributions = Vec::new();
    for (index, interval) in recorder.intervals.iter().enumerate() {
        let mut totals = recorder.intervals.get(index + 1).map_or(&at_end, |it| &it.totals).clone();
        totals.subtract(&interval.totals);
        let SeriesPoint { from, until, .. } = series.points[index];
        let value = run.ledger.evaluate_formula(formula, &totals, [from, until.max(from)]);
        let value = value.map(|value| value.raw);
        series.points[index].value = value;
        let count = |name| totals.count_by_name(name, run.declared.measures).unwrap_or(0);
        let excess = match formula {
            // The numerator can grow in an interval in which the denominator does not.
            Formula::Ratio { part, whole } | Formula::Each { part, whole } => {
                let allowed = series.bound.raw().saturating_mul(count(whole).into());
                let above = (i128::from(count(part)) * 1_000_000).saturating_sub(allowed);
                if series.key == BoundKey::Min { above.saturating_neg() } else { above }
            }
            Formula::PerSecond(_) | Formula::PerNodeSecond(_) => value.map_or(0, |value| {
                let nanos = until.since(from).as_nanos();
                series.key.excess(value.into(), series.bound).saturating_mul(nanos.into())
            }),
        };
        let evidence = match series.key {
            BoundKey::Min => interval.first_miss,
            _ => track.cells.get(index).and_then(|cell| cell.first_increment),
        };
        contributions.push(Contribution { value, excess, evidence });
    }
    if series.measured_at_end {
        series.crossing = track.last_increment.map(|stamp| crossing_at(stamp, None, series.until));
        return Vec::new();
    }
    let first_checked = recorder.first_checked.unwrap_or(0);
    let whole_window = (first_checked, contributions.len() - 1);
    let (first, last) = find_stretch(&contributions, first_checked).unwrap_or(whole_window);
    let (start, until) = (&recorder.intervals[first], Some(series.points[last].until));
    let first_event = EventId(start.previous_event.0 + 1);
    let stamp = Stamp { event: first_event, at: start.from, at_end: false };
    let evidence = contributions[first].evidence;
    let mut crossing = crossing_at(evidence.unwrap_or(stamp), until, series.until);
    // The first event of a run says nothing about a measure that was out of bounds from the start.
    if first == 0 && evidence.is_none() {
        crossing.event = None;
    }
    series.crossing = Some(crossing);
    let worst = contributions[first..=last].iter().rev().max_by_key(|interval| interval.excess);
    worst.and_then(|interval| interval.evidence).into_iter().collect()
}

/// Returns the first and last interval of the stretch with the greatest excess from `first_checked`
/// on. The stretch is extended backwards if the measure was out of bounds before it was checked.
fn find_stretch(intervals: &[Contribution], first_checked: usize) -> Option<(usize, usize)> {
    let mut best = None;
    for last in first_checked..intervals.len() {
        let (excess, _) = max_excess_suffix(&intervals[first_checked..=last]);
        if excess > best.map_or(0, |(excess, _)| excess) {
            best = Some((excess, last));
        }
    }
    let (_, last) = best?;
    Some((max_excess_suffix(&intervals[..=last]).1, last))
}

/// Finds the suffix of `intervals` with the greatest sum of [`Contribution::excess`], and returns
/// that sum and the index at which the suffix starts. The suffix never contains
/// [`RECOVERY_INTERVALS`] consecutive intervals within bounds. If no sum is positive, returns 0 and
/// the last index.
fn max_excess_suffix(intervals: &[Contribution]) -> (i128, usize) {
    let (mut sum, mut within_bounds) = (0i128, 0);
    let mut best = (0, intervals.len() - 1);
    for (index, interval) in intervals.iter().enumerate().rev() {
        if interval.excess > 0 {
            within_bounds = 0;
        } else if interval.value.is_some() {
            within_bounds += 1;
        }
        if within_bounds == RECOVERY_INTERVALS {
            break;
        }
        sum = sum.saturating_add(interval.excess);
        if sum > best.0 {
            best = (sum, index);
        }
    }
    best
}
