//! Charts a measure that violated its bound, above the faults and workload phases of the run.
//!
//! ```text
//!  p99 of latency in each interval, 0 s to 8 s
//!       690 ms │              ▃▆██▇▅▂
//!   max 400 ms ┤╌╌╌╌╌╌╌╌╌╌╌╌╌▅███████▆╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌
//!            0 │▂▂▂▂▂▂▂▂▂▂▂▂▅█████████▅▂▂▂▂▂▂▂▂▂▂▂▂▂▂▂▂▂▂▂▂▂▂▂▂▂▂▂
//!      crossed │             ▲──────── about 2.2 s to 3.52 s
//!         down │      ├─────┤ crash backend1, 1 s to 2 s
//! ```
//!
//! The bound is always the middle row, so the scales below and above it differ.

use crate::text::{to_single_line, truncate_end};
use squall_check::markup::format_count;
use squall_engine::ids::Time;
use squall_engine::plan::Plan;
use squall_engine::run::Outcome;
use squall_engine::sim::{BoundKey, BoundSeries, Injection, MeasureKind};

/// Number of columns in the plot: one for each regular interval of a [`BoundSeries`].
const COLUMNS: usize = 50;
const LABEL_WIDTH: usize = 12;
/// The width of the labels, the axis and the plot.
const MIN_WIDTH: usize = LABEL_WIDTH + 2 + COLUMNS;
/// The width with notes to the right of the plot. Two columns remain for indentation.
const MAX_WIDTH: usize = 78;
/// Maximum number of lanes for faults, and for phases.
const LANES_MAX: usize = 3;
/// The height of the smallest chart: two rows of the plot, the crossing and one lane.
const MIN_HEIGHT: usize = 4;
const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

/// One or more faults or workload phases, as a row below the plot.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Lane {
    /// The name of the fault or phase, or of the group.
    pub name: String,
    /// What happened and when.
    pub note: String,
    /// The start and end of each fault or phase.
    pub spans: Vec<(Time, Time)>,
}

/// The contents of the chart of a violated bound.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct BoundChart<'a> {
    /// The measure over time.
    pub series: &'a BoundSeries,
    /// The faults, followed by the workload's phases.
    pub lanes: Vec<Lane>,
}

/// Formats the chart of a run's violated bound, indented and after an empty line. Returns no lines
/// if there is nothing to chart, or if `width` is too small.
#[must_use]
pub fn format_bound_chart(plan: &Plan, outcome: &Outcome, width: usize) -> Vec<String> {
    let Some(chart) = BoundChart::new(plan, outcome) else { return Vec::new() };
    let lines = chart.lines(width.saturating_sub(2), usize::MAX);
    let gap = lines.first().map(|_| String::new());
    gap.into_iter().chain(lines.iter().map(|line| format!("  {line}"))).collect()
}

impl<'a> BoundChart<'a> {
    /// Returns the chart of a run, or `None` if it violated no bound or the measure was taken only
    /// at the end.
    #[must_use]
    pub fn new(plan: &Plan, outcome: &'a Outcome) -> Option<BoundChart<'a>> {
        let series = outcome.bound_series.as_deref().filter(|series| !series.measured_at_end)?;
        let mut lanes = fault_lanes(outcome, series.until);
        let phases = plan.workload.phases.iter().map(|phase| {
            let from = Time::ZERO + phase.at;
            Lane::single(&phase.name, "workload phase", from, from + phase.lasts)
        });
        let phases: Vec<Lane> = phases.filter(|lane| lane.spans[0].0 < series.until).collect();
        lanes.extend(fold_lanes(phases, LANES_MAX, "other phases"));
        Some(BoundChart { series, lanes })
    }

    /// Says what is plotted, such as `p99 of latency in each interval, 0 s to 8 s`.
    #[must_use]
    pub fn title(&self) -> String {
        let series = self.series;
        let how = if series.kind == MeasureKind::Count { "so far" } else { "in each interval" };
        format!("{} {how}, 0 s to {}", series.title(), BoundSeries::format_time(series.until))
    }

    /// Labels the bound, such as `max 400 ms`.
    #[must_use]
    pub fn bound_label(&self) -> String {
        let side = if self.series.key == BoundKey::Min { "min" } else { "max" };
        format!("{side} {}", self.series.format_bound())
    }

    /// Says when the bound was crossed, such as `at 5.2 s`.
    #[must_use]
    pub fn crossing_note(&self) -> String {
        let Some(crossing) = self.series.crossing else { return "never within bounds".to_string() };
        match crossing.until {
            None => format!("at {}", BoundSeries::format_time(crossing.at)),
            Some(until) if crossing.at == Time::ZERO => {
                format!("from the start to {}", BoundSeries::format_time(until))
            }
            Some(until) => format!("about {}", format_span(crossing.at, until)),
        }
    }

    /// Returns the greatest value, rounded up to two significant digits.
    #[must_use]
    pub fn top(&self) -> u64 {
        let peak = self.series.points.iter().filter_map(|point| point.value).max().unwrap_or(0);
        let step = 10u64.pow(peak.checked_ilog10().unwrap_or(0).saturating_sub(1));
        peak.div_ceil(step).saturating_mul(step)
    }

    /// Draws the chart in at most `width` columns and `height` lines, leaving out the least
    /// important rows if necessary. Returns no lines if it does not fit at all.
    #[must_use]
    pub fn lines(&self, width: usize, height: usize) -> Vec<String> {
        if width < MIN_WIDTH || height < MIN_HEIGHT {
            return Vec::new();
        }
        let (series, width) = (self.series, width.min(MAX_WIDTH));
        let lanes = fold_lanes(self.lanes.clone(), height - (MIN_HEIGHT - 1), "others");
        let mut spare = height - (MIN_HEIGHT - 1) - lanes.len();
        let mut take_spare_row = || spare.checked_sub(1).map(|rest| spare = rest).is_some();
        let top = self.top();
        let has_top = series.scaled(top) > series.bound.raw() && take_spare_row();
        let mut lines = Vec::new();
        if take_spare_row() {
            lines.push(self.title());
        }
        let [below, bound, above] = self.plot(has_top);
        if has_top {
            lines.push(format_row(&series.format_value(top), '│', &above));
        }
        lines.push(format_row(&self.bound_label(), '┤', &bound));
        lines.push(format_row("0", '│', &below));
        let room = width - LABEL_WIDTH - 2;
        lines.push(self.crossing_row(room));
        lines.extend(lanes.iter().map(|lane| self.lane_row(lane, room)));
        if series.checked_from > Time::ZERO && take_spare_row() {
            let checked = Lane::single("checked", "", series.checked_from, series.until);
            lines.push(self.lane_row(&checked, room));
        }
        lines.iter().map(|line| truncate_end(to_single_line(line).trim_end(), width)).collect()
    }

    fn column(&self, time: Time) -> usize {
        let end = u128::from(self.series.until.as_nanos().max(1));
        (u128::from(time.as_nanos()) * COLUMNS as u128 / end).min(COLUMNS as u128 - 1) as usize
    }

    /// Returns the first and last column of a span of time.
    fn columns(&self, from: Time, until: Time) -> (usize, usize) {
        let last = Time::from_nanos(until.as_nanos().saturating_sub(1));
        (self.column(from), self.column(last.max(from)))
    }

    /// Returns the rows below, at and above the bound. A bar reaches the row of the bound only if
    /// its value is above a maximum, or not below a minimum.
    fn plot(&self, has_top: bool) -> [String; 3] {
        let series = self.series;
        let is_lower = series.key == BoundKey::Min;
        let (bound, top) = (series.bound.raw(), series.scaled(self.top()));
        let mut rows = [const { String::new() }; 3];
        for column in 0..COLUMNS {
            let points = series.points.iter().filter(|point| self.column(point.from) == column);
            let values = points.filter_map(|point| point.value);
            let worst = if is_lower { values.min() } else { values.max() };
            let cells = match worst {
                None => [' ', '╌', ' '],
                Some(value) if series.is_out_of_bounds(value) != is_lower => {
                    // The line of the bound is at half the height of its row.
                    let steps = if has_top { 12 } else { 4 };
                    let height = 3 + scale(series.scaled(value) - bound, top - bound, steps);
                    let above = height.checked_sub(8).map_or(' ', |height| BARS[height]);
                    ['█', BARS[height.min(7)], above]
                }
                Some(0) => ['·', '╌', ' '],
                Some(value) => [BARS[scale(series.scaled(value), bound, 8).max(1) - 1], '╌', ' '],
            };
            rows.iter_mut().zip(cells).for_each(|(row, cell)| row.push(cell));
        }
        rows
    }

    fn crossing_row(&self, room: usize) -> String {
        let Some(crossing) = self.series.crossing else {
            return format_row("", '│', &self.crossing_note());
        };
        let mut cells = vec![' '; room];
        let (first, last) = self.columns(crossing.at, crossing.until.unwrap_or(crossing.at));
        cells[first..=last].fill('─');
        cells[first] = '▲';
        format_row("crossed", '│', &place_note(cells, &self.crossing_note()))
    }

    fn lane_row(&self, lane: &Lane, room: usize) -> String {
        let mut active = vec![false; room];
        for (from, until) in &lane.spans {
            let (first, last) = self.columns(*from, *until);
            active[first..=last].fill(true);
        }
        let mut cells = Vec::new();
        for run in active.chunk_by(|left, right| left == right) {
            match run {
                [true] => cells.push('┃'),
                [true, inner @ .., _] => {
                    cells.extend(format!("├{}┤", "─".repeat(inner.len())).chars());
                }
                _ => cells.extend(run.iter().map(|_| ' ')),
            }
        }
        // A name that is too long for its column is repeated in full in the note.
        let note = if lane.name.chars().count() > LABEL_WIDTH {
            format!("{}: {}", lane.name, lane.note)
        } else {
            lane.note.clone()
        };
        format_row(&lane.name, '│', &place_note(cells, &note))
    }
}

impl Lane {
    fn single(name: &str, what: &str, from: Time, until: Time) -> Lane {
        let separator = if what.is_empty() { "" } else { ", " };
        let note = format!("{what}{separator}{}", format_span(from, until));
        Lane { name: name.to_string(), note, spans: vec![(from, until)] }
    }
}

/// Returns a lane for each fault that took effect or, if there are many, for each kind of fault.
fn fault_lanes(outcome: &Outcome, end: Time) -> Vec<Lane> {
    let is_shown = |fault: &&Injection| outcome.why_not_injected(fault).is_none() && fault.at < end;
    let faults: Vec<&Injection> = outcome.strikes.iter().filter(is_shown).collect();
    let mut lanes: Vec<Lane> = Vec::new();
    for fault in &faults {
        let until = fault.until.unwrap_or(end);
        let what = format!("{} {}", fault.kind, fault.whom);
        let mut lane = Lane::single(&fault.fault, what.trim_end(), fault.at, until);
        if faults.len() > LANES_MAX {
            lane.name.clone_from(&fault.kind);
        }
        match lanes.iter_mut().find(|other| other.name == lane.name) {
            Some(other) => {
                other.spans.extend(lane.spans);
                other.note = format_count(other.spans.len() as u64, "time");
            }
            None => lanes.push(lane),
        }
    }
    fold_lanes(lanes, LANES_MAX, "other faults")
}

/// Reduces the lanes to at most `max`, by merging the last ones into a lane with the given name.
fn fold_lanes(mut lanes: Vec<Lane>, max: usize, name: &str) -> Vec<Lane> {
    if lanes.len() > max {
        let rest = lanes.split_off(max - 1);
        let names: Vec<&str> = rest.iter().map(|lane| lane.name.as_str()).collect();
        let spans = rest.iter().flat_map(|lane| lane.spans.iter().copied()).collect();
        let name = if lanes.is_empty() { "during" } else { name };
        lanes.push(Lane { name: name.to_string(), note: names.join(", "), spans });
    }
    lanes
}

/// Returns `steps * part / whole`, rounded up and at most `steps`.
fn scale(part: i128, whole: i128, steps: usize) -> usize {
    let whole = whole.max(1).unsigned_abs();
    (part.max(0).unsigned_abs() * steps as u128).div_ceil(whole).min(steps as u128) as usize
}

fn format_span(from: Time, until: Time) -> String {
    let (from, until) = (BoundSeries::format_time(from), BoundSeries::format_time(until));
    if from == until { from } else { format!("{from} to {until}") }
}

fn format_row(label: &str, axis: char, cells: &str) -> String {
    format!("{:>LABEL_WIDTH$} {axis}{cells}", truncate_end(label, LABEL_WIDTH))
}

/// Writes a note after the marks of a row, before them, or inside the first span. Uses the first of
/// these places that is wide enough, or else the widest.
fn place_note(mut cells: Vec<char>, note: &str) -> String {
    let first = cells.iter().position(|cell| *cell != ' ').unwrap_or(0);
    let last = cells.iter().rposition(|cell| *cell != ' ').unwrap_or(0);
    let line = cells.iter().skip(first + 1).take_while(|cell| **cell == '─').count();
    let length = note.chars().count();
    let after = (last + 2, cells.len().saturating_sub(last + 2));
    let before = (first.saturating_sub(length + 1), first.saturating_sub(1));
    let inside = (first + 3, line.saturating_sub(4));
    let places = [after, before, inside];
    let widest = places.into_iter().max_by_key(|(_, room)| *room).unwrap_or(after);
    let place = places.into_iter().find(|(_, room)| *room >= length).unwrap_or(widest);
    let note = truncate_end(note, place.1);
    let (start, note) = if place == inside && place.1 > 0 {
        (place.0 - 1, format!(" {note} "))
    } else {
        (place.0, note)
    };
    cells.iter_mut().skip(start).zip(note.chars()).for_each(|(cell, ch)| *cell = ch);
    cells.into_iter().collect()
}
