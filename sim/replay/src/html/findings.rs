//! Report sections that explain a violation: the failure rate of reseeded runs, and the parts of
//! the run that the violation depends on.

use super::table::{Row, render_table};
use crate::findings::{FailureRate, FailureRateJump, Findings, Necessity};
use squall_check::markup::{escape_markup, format_count};
use std::fmt::Write;

const WIDTH: u64 = 760;
const HEIGHT: u64 = 160;
const LEFT: u64 = 44;
const TOP: u64 = 12;

/// Renders a chart of the fraction of runs that still fail when reseeded after each event.
pub(super) fn render_failure_curve(findings: &Findings) -> String {
    let last = findings.curve.last().map_or(1, |rate| rate.event.0.max(1));
    let to_point = |rate: &FailureRate| {
        let x = LEFT + rate.event.0 * WIDTH / last;
        (x, TOP + HEIGHT - u64::from(rate.percent()) * HEIGHT / 100)
    };
    let runs = format_count(findings.curve.first().map_or(0, |rate| rate.runs.into()), "run");
    let (width, height) = (LEFT + WIDTH + 20, TOP + HEIGHT + 24);
    let mut svg = format!(
        "<p class=\"quiet\">out of {runs} randomized after each event, the fraction that \
         still fails</p>\n<div class=\"wide\"><svg class=\"curve\" role=\"img\" \
         viewBox=\"0 0 {width} {height}\" width=\"{width}\" height=\"{height}\">\n"
    );
    for percent in [0, 50, 100] {
        let y = TOP + HEIGHT - percent * HEIGHT / 100;
        let _ = writeln!(
            svg,
            "<line class=\"lane\" x1=\"{LEFT}\" y1=\"{y}\" x2=\"{}\" y2=\"{y}\"/>\
             <text x=\"{}\" y=\"{}\" text-anchor=\"end\">{percent}%</text>",
            LEFT + WIDTH,
            LEFT - 6,
            y + 4
        );
    }
    let points: Vec<String> =
        findings.curve.iter().map(to_point).map(|(x, y)| format!("{x},{y}")).collect();
    let _ = writeln!(svg, "<polyline class=\"line\" points=\"{}\"/>", points.join(" "));
    for rate in &findings.curve {
        let (x, y) = to_point(rate);
        let _ = writeln!(
            svg,
            "<circle class=\"dot\" cx=\"{x}\" cy=\"{y}\" r=\"4\"><title>after {}: {} of {} \
             fail</title></circle>",
            rate.event, rate.failing, rate.runs
        );
    }
    let y = TOP + HEIGHT + 18;
    let _ = writeln!(
        svg,
        "<text x=\"{LEFT}\" y=\"{y}\">start</text>\
         <text x=\"{}\" y=\"{y}\" text-anchor=\"end\">#{last}</text>\n</svg></div>",
        LEFT + WIDTH
    );
    svg + &render_rate_jumps(&findings.jumps)
}

/// Renders a table of the events at which the failure rate rises sharply.
fn render_rate_jumps(jumps: &[FailureRateJump]) -> String {
    if jumps.is_empty() {
        return "<p>no single event makes it much more likely</p>\n".to_string();
    }
    let mut table = String::from("<div class=\"wide\"><table>\n");
    for FailureRateJump { before, after, what } in jumps {
        let event_range = match after.event.0 == before.event.0 + 1 {
            true => after.event.to_string(),
            false => format!("{} to {}", before.event, after.event),
        };
        let _ = writeln!(
            table,
            "<tr><td>{event_range}</td><td>{}% → {}%</td><td>{}</td></tr>",
            before.percent(),
            after.percent(),
            escape_markup(what)
        );
    }
    table + "</table></div>\n"
}

/// Renders a table of the parts that were removed from the run, with the outcome of each removal.
pub(super) fn render_removal_trials(findings: &Findings) -> String {
    if findings.parts.is_empty() {
        return "<p>nothing could be left out</p>\n".to_string();
    }
    let (needed, others): (Vec<_>, Vec<_>) =
        findings.parts.iter().partition(|part| part.need == Necessity::Needed);
    let rows = needed.into_iter().chain(others).map(|part| Row {
        class: (part.need == Necessity::Spare).then_some("spare"),
        cells: vec![
            part.kind.to_string(),
            part.event.map(|event| event.to_string()).unwrap_or_default(),
            escape_markup(&part.what),
            escape_markup(&part.without),
        ],
    });
    render_table(&[], &rows.collect::<Vec<Row>>())
}
