//! Renders a history page as HTML with inline SVG. All text from the history is escaped.

use super::{Bar, BarStatus, PageContent, PartialLinearization};
use crate::markup::escape_markup;
use std::collections::BTreeMap;
use std::fmt::Write;

const BAR_HEIGHT: usize = 24;
const AXIS_HEIGHT: usize = 24;
const CHAR_WIDTH: usize = 7;

/// Column width and lane height of the chart of the full history.
const FULL_SCALE: Scale = Scale { column: 26, lane: 34 };

/// Column width and lane height of the chart of the violation window. This scale is larger to fit
/// the numbered dots.
const WINDOW_SCALE: Scale = Scale { column: 44, lane: 46 };

/// Pixels available for the chart on a phone screen, excluding lane labels. Columns shrink to fit
/// this width if possible.
const PHONE_WIDTH: usize = 330;

/// Number of columns between axis labels.
const AXIS_LABEL_INTERVAL: usize = 10;

/// Minimum width of a truncated label, in characters. Narrower bars get no label.
const MIN_TRUNCATED_LABEL: usize = 5;

const STYLE: &str = "\
:root { color-scheme: light dark; --ink: #1c2430; --dim: #5b6674; --bar: #c9def5; --edge: #3f73b3;\
 --bad: #f8c4bf; --bad-edge: #b8332a; --back: #ffffff; --line: #e3e7ed; }\
@media (prefers-color-scheme: dark) { :root { --ink: #e4e8ee; --dim: #9aa7b8; --bar: #26425f;\
 --edge: #6fa8e6; --bad: #5d2723; --bad-edge: #f0786d; --back: #14181f; --line: #2a313c; } }\
body { font: 16px/1.5 system-ui, sans-serif; margin: 0 auto; padding: 1rem; max-width: 75rem;\
 color: var(--ink); background: var(--back); overflow-wrap: anywhere; }\
h1 { font-size: 1.3rem; margin: 0 0 .3rem; } h2 { font-size: 1.05rem; margin: 1.6rem 0 .2rem; }\
p { margin: .2rem 0; } .dim { color: var(--dim); font-size: .9rem; }\
ol.window { list-style: none; margin: .6rem 0; padding: 0; }\
ol.window li { display: flex; flex-wrap: wrap; gap: 0 .8rem; padding: .15rem 0;\
 border-top: 1px solid var(--line); } ol.window a { min-width: 1.2rem; }\
code { font: 14px/1.5 ui-monospace, monospace; } a { color: var(--edge); }\
.orders input { position: absolute; opacity: 0; } .orders label { display: block; cursor: pointer;\
 padding: .35rem .6rem; margin: .2rem 0; border: 1px solid var(--line); border-radius: 6px; }\
.orders input:checked + label { border-color: var(--edge); background: var(--bar); }\
.orders input:focus-visible + label { outline: 2px solid var(--edge); }\
.scroll { display: flex; overflow-x: auto; margin-top: .6rem; padding-bottom: .5rem; }\
.scroll svg { flex: none; } .names { position: sticky; left: 0; background: var(--back); }\
svg text { font: 12px ui-monospace, monospace; fill: var(--ink); }\
svg .lane { stroke: var(--line); } svg .name { fill: var(--dim); }\
svg .mark { fill: var(--dim); font-size: 11px; } svg rect { fill: var(--bar);\
 stroke: var(--edge); } svg rect.open { stroke-dasharray: 4 3; } svg .bad rect {\
 fill: var(--bad); stroke: var(--bad-edge); stroke-width: 2; } svg rect.failed { fill: none;\
 stroke: var(--dim); } svg circle { fill: var(--edge); stroke: var(--back); }\
svg .order { display: none; } svg .order polyline { fill: none; stroke: var(--edge);\
 stroke-width: 2; } svg .order text { fill: var(--back); font-size: 11px; text-anchor: middle; }\
svg .order .refused { fill: var(--bad-edge); font-size: 18px; font-weight: 700; }";

/// Column width and lane height, in pixels.
#[derive(Clone, Copy)]
struct Scale {
    column: usize,
    lane: usize,
}

struct Chart<'b> {
    scale: Scale,
    bars: Vec<&'b Bar>,
    /// Maps each displayed history position to its column.
    columns: BTreeMap<u64, usize>,
    lanes: BTreeMap<&'b str, usize>,
    width: usize,
    height: usize,
}

/// Renders a page with only a title, for results that have no chart.
pub(crate) fn render_text_page(title: &str) -> String {
    render_header(title, &[], "") + "</body></html>\n"
}

/// Renders the start of the page: the HTML head, the title and the summary paragraphs.
fn render_header(title: &str, paragraphs: &[String], extra_style: &str) -> String {
    let title = escape_markup(title);
    let mut html = format!(
        "<!doctype html>\n<html lang=\"en\">\n<head><meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <title>{title}</title>\n<style>{STYLE}{extra_style}</style></head>\n<body>\n\
         <h1>{title}</h1>\n"
    );
    for paragraph in paragraphs {
        let _ = writeln!(html, "<p>{}</p>", escape_markup(paragraph));
    }
    html
}

impl PageContent {
    pub(super) fn render_html(&self) -> String {
        let order_style: String = (1..=self.orders.len())
            .map(|order| format!("#o{order}:checked ~ .scroll .o{order} {{ display: inline; }}"))
            .collect();
        let mut html = render_header(&self.title, &self.paragraphs, &order_style);
        if self.bars.iter().any(|bar| bar.in_window) {
            self.draw_violation_window(&mut html);
            let _ = writeln!(html, "<h2>Surrounding history</h2>");
        }
        html += &self.render_legend();
        Chart::new(FULL_SCALE, self.bars.iter().collect()).draw(&mut html, self.item_noun, &[]);
        html + "</body></html>\n"
    }

    /// Renders the operations that demonstrate the violation, followed by their longest valid
    /// partial linearizations.
    fn draw_violation_window(&self, html: &mut String) {
        html.push_str("<ol class=\"window\">\n");
        for (number, bar) in (1..).zip(self.bars.iter().filter(|bar| bar.in_window)) {
            let Bar { process, location, label, .. } = bar;
            let _ = writeln!(
                html,
                "<li><a href=\"#w{number}\">{number}</a><span>{}</span><code>{}</code>\
                 <span class=\"dim\">{}</span></li>",
                escape_markup(process),
                escape_markup(label),
                escape_markup(location)
            );
        }
        html.push_str("</ol>\n<div class=\"orders\">\n");
        if !self.orders.is_empty() {
            let heading =
                if self.orders.len() == 1 { "Longest valid order" } else { "Longest valid orders" };
            let _ = writeln!(html, "<p>{heading} before the violation:</p>");
        }
        for (number, order) in (1..).zip(&self.orders) {
            let checked = if number == 1 { " checked" } else { "" };
            let _ = writeln!(
                html,
                "<input type=\"radio\" name=\"order\" id=\"o{number}\"{checked}>\
                 <label for=\"o{number}\">{}</label>",
                escape_markup(&self.describe_linearization(order))
            );
        }
        let is_relevant = |bar: &&Bar| {
            bar.in_window || self.orders.iter().any(|order| order.steps.contains(&bar.id))
        };
        let bars = self.bars.iter().filter(is_relevant).collect();
        Chart::new(WINDOW_SCALE, bars).draw(html, self.item_noun, &self.orders);
        html.push_str("</div>\n");
    }

    fn describe_linearization(&self, order: &PartialLinearization) -> String {
        let format_operations = |ids: &[usize]| {
            let bars = ids.iter().filter_map(|id| self.bars.iter().find(|bar| bar.id == *id));
            bars.map(|bar| format!("{} {}", bar.process, bar.label)).collect::<Vec<_>>().join(", ")
        };
        let steps = match order.steps.is_empty() {
            true => String::from("At the start,"),
            false => format!("{}; then", format_operations(&order.steps)),
        };
        let state = match order.state.is_empty() {
            true => String::new(),
            false => format!(" the state is {}, and", order.state),
        };
        format!("{steps}{state} the model rejects {}.", format_operations(&order.rejected))
    }

    fn render_legend(&self) -> String {
        let PageContent { item_noun: what, red_legend: red, total: all, .. } = self;
        let any_bar = |predicate: &dyn Fn(&Bar) -> bool| self.bars.iter().any(predicate);
        let summary = match self.bars.len() == *all {
            true => format!("{all} {what}"),
            false => format!("{} of {all} {what}", self.bars.len()),
        };
        let mut html = format!(
            "<p class=\"dim\">{summary}, one lane per process, with time running from left to \
             right."
        );
        if any_bar(&|bar| bar.ending == BarStatus::Pending) {
            html += " A dashed bar never completed.";
        }
        if any_bar(&|bar| bar.ending == BarStatus::Failed) {
            html += " An unfilled bar failed.";
        }
        if let Some(dots) = self.dot_legend {
            let _ = write!(html, " A dot marks {dots}.");
        }
        if any_bar(&|bar| bar.in_window) {
            let _ = write!(html, " The red {what} {red}.");
        }
        html + "</p>\n"
    }
}

impl<'b> Chart<'b> {
    fn new(scale: Scale, bars: Vec<&'b Bar>) -> Self {
        let mut columns = BTreeMap::new();
        for bar in &bars {
            columns.insert(bar.from, 0);
            columns.extend(bar.to.map(|to| (to, 0)));
        }
        let mut processes: Vec<&str> = bars.iter().map(|bar| bar.process.as_str()).collect();
        // Sort by length first, so that c10 follows c9.
        processes.sort_by_key(|process| (process.len(), *process));
        processes.dedup();
        let lanes: BTreeMap<&str, usize> = processes.into_iter().zip(0..).collect();
        for (column, slot) in columns.values_mut().enumerate() {
            *slot = column;
        }
        let column = (PHONE_WIDTH / (columns.len() + 1)).clamp(FULL_SCALE.column, scale.column);
        let scale = Scale { column, ..scale };
        let width = (columns.len() + 1) * scale.column;
        let height = AXIS_HEIGHT + lanes.len() * scale.lane;
        Chart { scale, bars, columns, lanes, width, height }
    }

    fn draw(&self, html: &mut String, item_noun: &str, orders: &[PartialLinearization]) {
        html.push_str("<div class=\"scroll\">\n");
        self.draw_lane_labels(html);
        let Chart { width, height, .. } = self;
        let _ = writeln!(
            html,
            "<svg width=\"{width}\" height=\"{height}\" role=\"img\" \
             aria-label=\"{item_noun} over time\">"
        );
        self.draw_lanes_and_axis(html);
        let mut number = 0;
        for bar in &self.bars {
            number += usize::from(bar.in_window);
            self.draw_bar(html, bar, number);
        }
        for (number, order) in (1..).zip(orders) {
            self.draw_linearization(html, order, number);
        }
        html.push_str("</svg></div>\n");
    }

    /// Returns the x coordinate of a history position, or of the closest earlier position that is
    /// displayed.
    fn position_x(&self, position: u64) -> usize {
        let column = self.columns.range(..=position).next_back().map_or(0, |column| *column.1);
        self.scale.column / 2 + column * self.scale.column
    }

    fn bar_end_x(&self, bar: &Bar) -> usize {
        bar.to.map_or(self.width - self.scale.column / 4, |to| self.position_x(to))
    }

    /// Returns the y coordinate of the centre of the process's lane.
    fn lane_y(&self, process: &str) -> usize {
        AXIS_HEIGHT + self.lanes[process] * self.scale.lane + self.scale.lane / 2
    }

    /// Draws the lane labels, which stay fixed while the chart scrolls.
    fn draw_lane_labels(&self, html: &mut String) {
        let longest = self.lanes.keys().map(|process| process.chars().count()).max();
        let width = (longest.unwrap_or(0) + 2) * CHAR_WIDTH;
        let height = self.height;
        let _ = writeln!(
            html,
            "<svg class=\"names\" width=\"{width}\" height=\"{height}\" aria-hidden=\"true\">"
        );
        for process in self.lanes.keys() {
            let (y, process) = (self.lane_y(process) + 4, escape_markup(process));
            let _ = writeln!(html, "<text class=\"name\" x=\"2\" y=\"{y}\">{process}</text>");
        }
        html.push_str("</svg>\n");
    }

    fn draw_lanes_and_axis(&self, html: &mut String) {
        let width = self.width;
        for process in self.lanes.keys() {
            let y = self.lane_y(process);
            let _ = writeln!(
                html,
                "<line class=\"lane\" x1=\"0\" x2=\"{width}\" y1=\"{y}\" y2=\"{y}\"/>"
            );
        }
        let labelled_bars = self
            .bars
            .iter()
            .filter(|bar| self.columns[&bar.from].is_multiple_of(AXIS_LABEL_INTERVAL));
        for bar in labelled_bars {
            let (x, location) = (self.position_x(bar.from), bar.location.split(['–', ',']).next());
            let location = escape_markup(location.unwrap_or_default()).replace("lines", "line");
            let _ = writeln!(html, "<text class=\"mark\" x=\"{x}\" y=\"15\">{location}</text>");
        }
    }

    /// Draws one bar, truncating its label to fit. A bar in the violation window shows its number
    /// instead of a truncated label.
    fn draw_bar(&self, html: &mut String, bar: &Bar, number: usize) {
        let (x, end) = (self.position_x(bar.from), self.bar_end_x(bar));
        let width = end.saturating_sub(x).max(6);
        let middle = self.lane_y(&bar.process);
        let y = middle - BAR_HEIGHT / 2;
        let class = match bar.ending {
            BarStatus::Completed => "",
            BarStatus::Failed => " class=\"failed\"",
            BarStatus::Pending => " class=\"open\"",
        };
        // Bars in the violation window appear in both charts. Links point to the chart of the full
        // history.
        let is_link = self.scale.lane == FULL_SCALE.lane;
        let bad = match (bar.in_window, is_link) {
            (true, true) => format!(" class=\"bad\" id=\"w{number}\""),
            (true, false) => String::from(" class=\"bad\""),
            (false, _) => String::new(),
        };
        let label = escape_markup(&bar.label);
        let _ = write!(
            html,
            "<g{bad}><title>{} {label}, {}</title><rect{class} x=\"{x}\" y=\"{y}\" \
             width=\"{width}\" height=\"{BAR_HEIGHT}\" rx=\"4\"/>",
            escape_markup(&bar.process),
            escape_markup(&bar.location)
        );
        let max_chars = width.saturating_sub(6) / CHAR_WIDTH;
        let number = number.to_string();
        let visible_label = if bar.label.chars().count() <= max_chars {
            Some(label)
        } else if bar.in_window {
            Some(number).filter(|number| number.len() <= max_chars)
        } else {
            let truncated: String = bar.label.chars().take(max_chars.saturating_sub(1)).collect();
            (max_chars >= MIN_TRUNCATED_LABEL).then(|| format!("{}…", escape_markup(&truncated)))
        };
        if let Some(visible_label) = visible_label {
            let _ =
                write!(html, "<text x=\"{}\" y=\"{}\">{visible_label}</text>", x + 4, middle + 4);
        }
        if let Some((position, before)) = bar.point {
            // Offset linearization points that share a column, so that their order is visible.
            let step = (3 + 5 * before as usize).min(self.scale.column - 4);
            let x = (self.position_x(position) + step).min(end);
            let y = y + BAR_HEIGHT;
            let _ = write!(html, "<circle cx=\"{x}\" cy=\"{y}\" r=\"4\"/>");
        }
        html.push_str("</g>\n");
    }

    /// Draws a partial linearization as numbered dots, with a cross on each operation that cannot
    /// come next.
    fn draw_linearization(&self, html: &mut String, order: &PartialLinearization, number: usize) {
        let find_bar = |id: &usize| self.bars.iter().find(|bar| bar.id == *id);
        let (mut line, mut dots, mut min_x) = (String::new(), String::new(), 0);
        for (rank, bar) in (1..).zip(order.steps.iter().filter_map(find_bar)) {
            let x = min_x.max(self.position_x(bar.from) + 10);
            let y = self.lane_y(&bar.process) + BAR_HEIGHT / 2 + 2;
            min_x = x + 14;
            let _ = write!(line, "{x},{y} ");
            let _ = write!(
                dots,
                "<circle cx=\"{x}\" cy=\"{y}\" r=\"8\"/><text x=\"{x}\" y=\"{}\">{rank}</text>",
                y + 4
            );
        }
        let _ = write!(html, "<g class=\"order o{number}\"><polyline points=\"{line}\"/>{dots}");
        for bar in order.rejected.iter().filter_map(find_bar) {
            let x = self.bar_end_x(bar).saturating_sub(2);
            let y = self.lane_y(&bar.process) + BAR_HEIGHT / 2 + 8;
            let _ = write!(html, "<text class=\"refused\" x=\"{x}\" y=\"{y}\">✗</text>");
        }
        html.push_str("</g>\n");
    }
}
