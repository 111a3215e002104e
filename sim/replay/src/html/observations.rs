//! Renders the report's tables about real programs: requests, ended processes, repeated log lines.

use super::push_section;
use super::table::{Row, render_table};
use crate::call_tree::{describe_ends, describe_marks, list_rows, to_letter, to_mark};
use squall_check::markup::{escape_markup, format_number};
use squall_engine::ids::Time;
use squall_engine::sim::{CallRow, Comparison, Observations, RouteStats};
use squall_engine::units::Span;

const ROUTE_HEADINGS: [&str; 13] = [
    "client",
    "server",
    "route",
    "load",
    "sent",
    "succeeded",
    "rejected",
    "failed",
    "open",
    "p50 (ms)",
    "max (ms)",
    "last success (ms)",
    "last error",
];

/// Adds a section for each list that is not empty.
pub(super) fn push_sections(page: &mut String, observations: &Observations) {
    let routes = observations.requests.iter().map(route_row);
    let processes = observations.ended_processes.iter().map(|it| {
        let (count, last_at) = (format_number(it.count), it.last_at.to_string());
        text_row(&[&it.node, &it.command, &it.status, &count, &last_at])
    });
    let lines = observations.repeated_lines.iter().map(|it| {
        text_row(&[&it.node, &it.line, &format_number(it.count), &it.last_at.to_string()])
    });
    let mut push = |name: &str, headings: &[&str], rows: Vec<Row>| {
        if !rows.is_empty() {
            push_section(page, name, &render_table(headings, &rows));
        }
    };
    push(
        "Availability",
        &["route", "available", "longest outage (ms)", "after", "errors"],
        observations.requests.iter().filter_map(availability_row).collect(),
    );
    let stuck = observations.stuck_links.iter().map(|it| text_row(&[&it.sentence]));
    push("Stuck links", &["link"], stuck.collect());
    push("Requests", &ROUTE_HEADINGS, routes.collect());
    push(
        "Ended processes",
        &["node", "command", "status", "count", "last (ms)"],
        processes.collect(),
    );
    push("Repeated lines", &["node", "line", "count", "last (ms)"], lines.collect());
    let names = observations.unresolved_names.iter();
    let names = names.map(|it| text_row(&[&it.node, &it.name, &format_number(it.count)]));
    push("Unresolved names", &["node", "name", "count"], names.collect());
    let failures = observations.failures.iter().map(|it| {
        text_row(&[&it.property, &it.sentence, if it.is_allowed { "yes" } else { "no" }])
    });
    push("Failures", &["property", "message", "allowed"], failures.collect());
}

/// Renders a call with its response. A click on a shortened statement shows it whole.
fn render_call(row: &CallRow) -> String {
    let mut text =
        format!("<b>{}</b> {}", escape_markup(&describe_ends(row)), escape_markup(&row.text));
    if let Some(whole) = &row.detail.whole {
        text = format!("<details><summary>{text}</summary>{}</details>", escape_markup(whole));
    }
    if !row.response.is_empty() {
        text += &format!("<div class=\"quiet\">⇒ {}</div>", escape_markup(&row.response));
    }
    if !row.detail.lines.is_empty() {
        let lines = escape_markup(&row.detail.lines.join(", from "));
        text += &format!("<div class=\"quiet\">at {lines}</div>");
    }
    let class = if row.detail.collides || row.is_fault { "call bad" } else { "call" };
    format!("<div class=\"{class}\" style=\"margin-left:{}rem\">{text}</div>", row.depth.min(8))
}

/// Renders the tree of calls. Those that only one run makes are in its column.
fn render_tree(comparison: &Comparison, rows: &[CallRow]) -> String {
    let mut table = format!("<p class=\"quiet\">{}</p>\n", describe_marks(comparison, rows));
    table += "<table class=\"steps\">\n<colgroup><col class=\"marks\"><col><col></colgroup>\n";
    if rows.iter().any(|row| row.only_in.is_some()) {
        table += "<tr><th></th><th>with the fault</th><th>without the fault</th></tr>\n";
    }
    for row in rows {
        let call = render_call(row);
        let cells = match row.only_in {
            None => format!("<td colspan=\"2\">{call}</td>"),
            Some(CallRow::WITH_FAULT) => format!("<td>{call}</td><td></td>"),
            Some(_) => format!("<td></td><td>{call}</td>"),
        };
        table += &format!("<tr><td>{} {}</td>{cells}</tr>\n", to_mark(row), to_letter(row));
    }
    table + "</table>\n"
}

/// Adds the calls of an experiment, the fields that differ, and the masked ones.
pub(super) fn push_comparison(page: &mut String, observations: &Observations) {
    let Some(comparison) = &observations.comparison else { return };
    let rows = list_rows(comparison);
    if !rows.is_empty() {
        push_section(page, "Experiment", &render_tree(comparison, &rows));
    }
    let mut push = |name: &str, headings: Vec<&str>, rows: Vec<Row>| {
        if !rows.is_empty() {
            let headings = text_row(&headings).cells;
            let headings = Vec::from_iter(headings.iter().map(String::as_str));
            push_section(page, name, &render_table(&headings, &rows));
        }
    };
    let [own, other] = &comparison.sides;
    let fields =
        comparison.differences.iter().map(|it| text_row(&it.each_ref().map(String::as_str)));
    push("Differences", vec!["field", own, other], fields.collect());
    let requests = observations.rollout_requests.iter();
    let rows =
        requests.map(|(phase, result, count)| text_row(&[phase, result, &count.to_string()]));
    push("Requests during the rollout", Vec::new(), rows.collect());
    push(
        "Masked fields",
        Vec::new(),
        observations.masked_fields.iter().map(|it| text_row(&[it])).collect(),
    );
}

fn availability_row(stats: &RouteStats) -> Option<Row> {
    let route = stats.availability.as_ref()?;
    let outage = route.longest_outage.as_ref();
    Some(text_row(&[
        &route.name,
        &stats.format_availability(),
        &outage.map(|it| (Time::ZERO + it.length).to_string()).unwrap_or_default(),
        outage.and_then(|it| it.fault.as_deref()).unwrap_or_default(),
        &stats.format_errors(),
    ]))
}

fn route_row(route: &RouteStats) -> Row {
    let time = |time: Option<Time>| time.map(|time| time.to_string()).unwrap_or_default();
    let latency = |span: Option<Span>| time(span.map(|span| Time::ZERO + span));
    text_row(&[
        &route.client,
        &format!("{}:{}", route.server, route.port),
        &route.route,
        if route.is_load { "yes" } else { "no" },
        &format_number(route.sent),
        &format_number(route.succeeded),
        &format_number(route.rejected),
        &format_number(route.failed),
        &format_number(route.open),
        &latency(route.latency_p50),
        &latency(route.latency_max),
        &time(route.last_success),
        route.last_error.as_deref().unwrap_or_default(),
    ])
}

fn text_row(cells: &[&str]) -> Row {
    Row { class: None, cells: cells.iter().map(|text| escape_markup(text)).collect() }
}
