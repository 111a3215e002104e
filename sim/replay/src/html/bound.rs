//! The SVG chart of a violated bound: the measure over time, the bound and the crossing, above the
//! faults and workload phases.

use crate::recording::Recording;
use squall_check::markup::escape_markup;
use squall_engine::ids::Time;
use squall_engine::sim::BoundSeries;
use squall_explore::bound_chart::BoundChart;
use squall_explore::text::truncate_end;
use std::fmt::Write;

/// Width of the labels to the left of the plot, in pixels.
const LEFT: f64 = 130.0;
const WIDTH: f64 = 640.0;
/// Width of the notes to the right of the plot.
const RIGHT: f64 = 330.0;
const TOP: f64 = 42.0;
const HEIGHT: f64 = 120.0;
const BOTTOM: f64 = TOP + HEIGHT;
const ROW: f64 = 18.0;

/// Renders the section of the report that charts a violated bound, or nothing if there is none.
pub(super) fn render_bound_section(recording: &Recording) -> String {
    let Some(chart) = BoundChart::new(&recording.header.plan, &recording.outcome) else {
        return String::new();
    };
    let (width, height) = (LEFT + WIDTH + RIGHT, BOTTOM + ROW * (chart.lanes.len() + 2) as f64);
    let title = escape_markup(&chart.title());
    format!(
        "<section><h2>The violated bound</h2>\n<svg class=\"chart\" viewBox=\"0 0 {width} \
         {height}\" width=\"{width}\" height=\"{height}\" role=\"img\" aria-label=\"{title}\">\
         <text x=\"{LEFT}\" y=\"14\">{title}</text>{}{}{}</svg>\n</section>\n",
        render_plot(&chart),
        render_crossing(&chart),
        render_lanes(&chart)
    )
}

fn time_to_x(series: &BoundSeries, time: Time) -> f64 {
    let share = time.as_nanos() as f64 / series.until.as_nanos().max(1) as f64;
    LEFT + WIDTH * share.min(1.0)
}

/// Renders a bar for the span from `from` to `until`.
fn render_bar(
    series: &BoundSeries,
    class: &str,
    (from, until): (Time, Time),
    (y, height): (f64, f64),
    tooltip: &str,
) -> String {
    let x = time_to_x(series, from);
    let width = (time_to_x(series, until) - x).max(2.0);
    format!(
        "<rect class=\"{class}\" x=\"{x:.1}\" y=\"{y:.1}\" width=\"{width:.1}\" \
         height=\"{height:.1}\"><title>{}</title></rect>",
        escape_markup(tooltip)
    )
}

/// Renders a label that ends to the left of the plot.
fn render_label(y: f64, text: &str) -> String {
    let (x, text) = (LEFT - 6.0, escape_markup(&truncate_end(text, 17)));
    format!("<text x=\"{x}\" y=\"{y:.1}\" text-anchor=\"end\">{text}</text>")
}

fn render_plot(chart: &BoundChart<'_>) -> String {
    let series = chart.series;
    let top = series.scaled(chart.top()).max(series.bound.raw()).max(1);
    let y = |scaled: i128| BOTTOM - HEIGHT * scaled.max(0) as f64 / top as f64;
    let (right, bound_y) = (LEFT + WIDTH, y(series.bound.raw()));
    let mut svg = String::new();
    if series.checked_from > Time::ZERO {
        let unchecked = (Time::ZERO, series.checked_from);
        svg += &render_bar(series, "phase", unchecked, (TOP, HEIGHT), "not checked");
        let from = BoundSeries::format_time(series.checked_from);
        let _ = write!(
            svg,
            "<text x=\"{right}\" y=\"14\" text-anchor=\"end\">checked from {from} on</text>"
        );
    }
    for point in &series.points {
        let Some(value) = point.value else { continue };
        let class = if series.is_out_of_bounds(value) { "bar guilty" } else { "bar" };
        let y = y(series.scaled(value)).min(BOTTOM - 1.0);
        let tooltip =
            format!("{}: {}", BoundSeries::format_time(point.from), series.format_value(value));
        svg += &render_bar(series, class, (point.from, point.until), (y, BOTTOM - y), &tooltip);
    }
    if series.scaled(chart.top()) > series.bound.raw() {
        svg += &render_label(TOP + 4.0, &series.format_value(chart.top()));
    }
    svg += &render_label(BOTTOM, "0");
    let _ = write!(
        svg,
        "<line class=\"lane\" x1=\"{LEFT}\" y1=\"{BOTTOM}\" x2=\"{right}\" y2=\"{BOTTOM}\"/>\
         <line class=\"lost\" x1=\"{LEFT}\" y1=\"{bound_y:.1}\" x2=\"{right}\" \
         y2=\"{bound_y:.1}\"/><text x=\"{}\" y=\"{:.1}\">{}</text>",
        right + 6.0,
        bound_y + 4.0,
        escape_markup(&chart.bound_label())
    );
    for quarter in 0..=4 {
        let time = Time::from_nanos(series.until.as_nanos() / 4 * quarter);
        let (x, text) = (time_to_x(series, time), BoundSeries::format_time(time));
        let y = BOTTOM + 14.0;
        let _ = write!(svg, "<text x=\"{x:.1}\" y=\"{y}\" text-anchor=\"middle\">{text}</text>");
    }
    svg
}

fn render_crossing(chart: &BoundChart<'_>) -> String {
    let (note, y) = (chart.crossing_note(), TOP - 10.0);
    let Some(crossing) = chart.series.crossing else {
        return format!("<text x=\"{LEFT}\" y=\"{y}\">{note}</text>");
    };
    let x = time_to_x(chart.series, crossing.at);
    format!(
        "<g class=\"violation\"><line class=\"arrow\" x1=\"{x:.1}\" y1=\"{}\" x2=\"{x:.1}\" \
         y2=\"{BOTTOM}\"/><text x=\"{x:.1}\" y=\"{y}\">crossed: {note}</text></g>",
        y + 3.0
    )
}

fn render_lanes(chart: &BoundChart<'_>) -> String {
    let mut svg = String::new();
    for (index, lane) in chart.lanes.iter().enumerate() {
        let y = BOTTOM + ROW * (index + 2) as f64;
        svg += &render_label(y, &lane.name);
        for span in &lane.spans {
            svg += &render_bar(chart.series, "fault", *span, (y - 11.0, 13.0), &lane.note);
        }
        let (x, note) = (LEFT + WIDTH + 6.0, escape_markup(&truncate_end(&lane.note, 44)));
        let _ = write!(svg, "<text x=\"{x}\" y=\"{y}\">{note}</text>");
    }
    svg
}
