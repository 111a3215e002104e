//! Time series charts of a run's counters and samples, for the HTML report.

use crate::recording::Recording;
use squall_check::markup::escape_markup;
use squall_engine::ids::Time;
use squall_engine::sim::{Injection, Stats, TimeSeries};
use squall_engine::units::Span;
use std::fmt::Write;

const WIDTH: usize = 560;
const HEIGHT: usize = 110;
const TOP: usize = 22;
/// Width of the y-axis labels, in pixels.
const LEFT: usize = 70;

/// CSS rules for the charts.
pub(super) const STYLE: &str = "\
svg.chart { display: inline-block; margin-right: 1rem; max-width: 100%; height: auto; }
svg.chart .fault { fill: #c6460030; }
svg.chart .phase { fill: #8882; }
svg.chart text { stroke: none; }
svg.chart polyline { fill: none; stroke-width: 1.5; }
svg.chart text.line { fill: #0072b2; } svg.chart polyline.line { stroke: #0072b2; }
svg.chart text.second { fill: #d55e00; } svg.chart polyline.second { stroke: #d55e00; }
svg.chart text.third { fill: #009e73; } svg.chart polyline.third { stroke: #009e73; }
";

/// CSS classes for the first, second and third line of a chart.
const CLASSES: [&str; 3] = ["line", "line second", "line third"];

/// A chart whose lines share one y axis.
struct Chart<'a> {
    title: &'a str,
    /// The name of each line and its value in every time window. `None` leaves a gap in the line.
    lines: Vec<(&'a str, Vec<Option<u64>>)>,
    /// Formats a value for the axis label.
    format_value: fn(u64) -> String,
}

/// Renders all charts of a run, or a short notice if the run has no statistics.
pub(super) fn render_charts(recording: &Recording) -> String {
    let stats = &recording.outcome.stats;
    let charts = build_charts(stats);
    if charts.is_empty() {
        return "<p>nothing was counted</p>\n".to_string();
    }
    let simulated = recording.outcome.simulated.as_nanos();
    let injections = &recording.outcome.strikes;
    charts.iter().map(|chart| render_chart(chart, stats, injections, simulated)).collect()
}

fn build_charts(stats: &Stats) -> Vec<Chart<'_>> {
    let over_time = &stats.over_time;
    let mut charts = Vec::new();
    if stats.called > 0 {
        let rate = |counts: &[u64]| -> Vec<Option<u64>> {
            counts.iter().map(|count| Some(rate_per_second(*count, over_time))).collect()
        };
        let completed: Vec<u64> =
            over_time.ok.iter().zip(&over_time.failed).map(|(ok, failed)| ok + failed).collect();
        charts.push(Chart {
            title: "operations per second",
            lines: vec![
                ("called", rate(&over_time.called)),
                ("answered", rate(&completed)),
                ("good", rate(&over_time.good)),
            ],
            format_value: format_count,
        });
        let latency = |index: usize| {
            let value = move |one: &[u64; 4]| (one[0] > 0).then_some(one[index]);
            over_time.latency.iter().map(value).collect()
        };
        charts.push(Chart {
            title: "latency",
            lines: vec![("p50", latency(1)), ("p99", latency(2))],
            format_value: format_short_duration,
        });
        charts.push(Chart {
            title: "operations in progress",
            lines: vec![("at the end of a window", count_in_flight_operations(over_time))],
            format_value: format_count,
        });
    }
    if stats.retries > 0 {
        let lines = vec![("retries", over_time.retries.iter().map(|n| Some(*n)).collect())];
        charts.push(Chart { title: "client retries", lines, format_value: format_count });
    }
    for track in &over_time.measures {
        if track.counts.iter().any(|count| *count > 0) {
            let lines = vec![("count", track.counts.iter().map(|count| Some(*count)).collect())];
            charts.push(Chart { title: &track.name, lines, format_value: format_count });
        }
        if track.samples.iter().any(|summary| summary.count > 0) {
            let mean = track.samples.iter().map(|summary| summary.sum.checked_div(summary.count));
            let max =
                track.samples.iter().map(|summary| (summary.count > 0).then_some(summary.max));
            let lines = vec![("mean", mean.collect()), ("max", max.collect())];
            let format_value = if track.time { format_short_duration } else { format_count };
            charts.push(Chart { title: &track.name, lines, format_value });
        }
    }
    charts
        .retain(|chart| chart.lines.iter().any(|(_, line)| line.iter().flatten().any(|n| *n > 0)));
    charts
}

fn rate_per_second(count: u64, over_time: &TimeSeries) -> u64 {
    let window = u128::from(over_time.window.as_nanos().max(1));
    u64::try_from(u128::from(count) * 1_000_000_000 / window).unwrap_or(u64::MAX)
}

fn format_count(value: u64) -> String {
    value.to_string()
}

/// Formats a duration, truncated to three significant digits.
fn format_short_duration(nanos: u64) -> String {
    let digits = nanos.checked_ilog10().unwrap_or(0);
    let unit = 10u64.pow(digits.saturating_sub(2));
    Span::nanos(nanos / unit * unit).to_string()
}

fn count_in_flight_operations(over_time: &TimeSeries) -> Vec<Option<u64>> {
    let mut open = 0u64;
    let ended = (0..over_time.called.len())
        .map(|at| over_time.ok[at] + over_time.failed[at] + over_time.unknown[at]);
    let windows = over_time.called.iter().zip(ended);
    let at_end = windows.map(|(called, ended)| {
        open = (open + called).saturating_sub(ended);
        Some(open)
    });
    at_end.collect()
}

fn render_chart(
    chart: &Chart<'_>,
    stats: &Stats,
    injections: &[Injection],
    simulated: u64,
) -> String {
    let max = chart.lines.iter().flat_map(|(_, line)| line.iter().flatten()).max().copied();
    let max = max.unwrap_or(0).max(1);
    let (width, height) = (LEFT + WIDTH + 10, TOP + HEIGHT + 18);
    let mut svg = format!(
        "<svg class=\"chart\" viewBox=\"0 0 {width} {height}\" width=\"{width}\" \
         height=\"{height}\" role=\"img\"><text x=\"4\" y=\"14\">{}</text>",
        escape_markup(chart.title)
    );
    let x = |nanos: u64| {
        let scaled = u128::from(nanos.min(simulated)) * WIDTH as u128;
        LEFT as u64 + (scaled / u128::from(simulated.max(1))) as u64
    };
    svg += &render_fault_areas(injections, &x);
    svg += &render_axes(stats, &x, &(chart.format_value)(max), simulated);
    let window = stats.over_time.window.as_nanos().max(1);
    let mut legend_x = LEFT + WIDTH;
    for ((name, line), class) in chart.lines.iter().zip(CLASSES).rev() {
        let _ = write!(
            svg,
            "<text class=\"{class}\" x=\"{legend_x}\" y=\"14\" text-anchor=\"end\">{}</text>",
            escape_markup(name)
        );
        legend_x -= 8 * name.len() + 16;
        for segment in split_at_gaps(line) {
            let point = |windows: usize, value: u64| {
                let up = u128::from(value) * HEIGHT as u128 / u128::from(max);
                format!(
                    "{},{}",
                    x(window.saturating_mul(windows as u64)),
                    (TOP + HEIGHT) as u128 - up
                )
            };
            let mut points: Vec<String> =
                segment.iter().map(|(at, value)| point(at + 1, *value)).collect();
            if let [(at, value)] = segment[..] {
                // A single point would be invisible, so draw a dash across its time window.
                points.insert(0, point(at, value));
            }
            let _ = write!(svg, "<polyline class=\"{class}\" points=\"{}\"/>", points.join(" "));
        }
    }
    svg + "</svg>\n"
}

/// Renders each injected fault as a shaded area.
fn render_fault_areas(injections: &[Injection], x: &dyn Fn(u64) -> u64) -> String {
    let mut svg = String::new();
    for injection in injections.iter().filter(|injection| injection.skipped.is_none()) {
        let (from, until) =
            (injection.at.as_nanos(), injection.until.map_or(u64::MAX, Time::as_nanos));
        let (from, until) = (x(from), x(until));
        let _ = write!(
            svg,
            "<rect class=\"fault\" x=\"{from}\" y=\"{TOP}\" width=\"{}\" height=\"{HEIGHT}\">\
             <title>{}</title></rect>",
            (until - from).max(2),
            escape_markup(&format!("{} {}", injection.kind, injection.whom))
        );
    }
    svg
}

/// Renders the shaded phases, the x axis and the axis labels.
fn render_axes(stats: &Stats, x: &dyn Fn(u64) -> u64, max: &str, simulated: u64) -> String {
    let (bottom, right) = (TOP + HEIGHT, LEFT + WIDTH);
    let mut svg = String::new();
    for phase in stats.phases.iter().filter(|phase| !phase.name.contains(' ')) {
        let (from, until) = (x(phase.from.as_nanos()), x(phase.until.as_nanos()));
        let _ = write!(
            svg,
            "<rect class=\"phase\" x=\"{from}\" y=\"{TOP}\" width=\"{}\" height=\"{HEIGHT}\">\
             <title>{}</title></rect>",
            until - from,
            escape_markup(&phase.name)
        );
    }
    let _ = write!(
        svg,
        "<line class=\"lane\" x1=\"{LEFT}\" y1=\"{bottom}\" x2=\"{right}\" y2=\"{bottom}\"/>\
         <text x=\"4\" y=\"{}\">{}</text><text x=\"4\" y=\"{bottom}\">0</text>\
         <text x=\"{right}\" y=\"{}\" text-anchor=\"end\">{}</text>",
        TOP + 10,
        escape_markup(max),
        bottom + 14,
        format_short_duration(simulated)
    );
    svg
}

/// Splits a line at its gaps into segments of `(window index, value)` points.
fn split_at_gaps(line: &[Option<u64>]) -> Vec<Vec<(usize, u64)>> {
    let mut segments: Vec<Vec<(usize, u64)>> = vec![Vec::new()];
    for (at, value) in line.iter().enumerate() {
        match value {
            Some(value) => {
                segments.last_mut().expect("the list starts with one segment").push((at, *value))
            }
            None => segments.push(Vec::new()),
        }
    }
    segments.retain(|segment| !segment.is_empty());
    segments
}
