//! Renders a run as a single-page HTML report with the verdict, story, diagram, node state,
//! history, plan and commands.
//!
//! The report loads no external resources. Everything except the state inspector works without
//! JavaScript.

mod drawing;
mod found;
mod over_time;

use crate::findings::{Findings, Need};
use crate::picture::{Depth, Look, as_text, picture};
use crate::recording::Recording;
use crate::story::story;
use crate::view::View;
use serde_json::{Value, json};
use squall_check::markup::{escaped, is_command};
use squall_engine::ids::EventId;
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_engine::sim::Progress;
use squall_explore::repro::Origin;
use std::fmt::Write;

/// Maximum number of events in the diagram, in addition to the story events.
const DRAWN: usize = 300;
const STYLE: &str = include_str!("page.css");
const SCRIPT: &str = include_str!("page.js");

/// Renders the HTML report for a run. `origin` is the original run if this run was shrunk,
/// `commands` are shell commands that reproduce the run, and `findings` is the analysis of the
/// violation.
#[must_use]
pub fn page(
    recording: &Recording,
    origin: Option<&Origin>,
    commands: &[String],
    findings: Option<&Findings>,
) -> String {
    let view = View::open(recording, "");
    let told = match findings {
        Some(findings) => findings.steps.iter().map(|step| step.event).collect(),
        None => story(recording),
    };
    let events = drawn(&view, &told);
    let plan = &recording.header.plan;
    let title = title(plan, origin);
    let mut page = String::from("<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n");
    page += "<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n";
    page += &format!(
        "<title>{}</title>\n<style>\n{STYLE}{}</style>\n",
        escaped(&title),
        over_time::STYLE
    );
    page += &format!("<header><h1>{}</h1>\n", escaped(&title));
    let about = Some(plan.scenario.about.as_str()).filter(|about| !about.is_empty());
    let shrunk_from = origin.map(shrunk_from);
    for line in about.into_iter().chain(shrunk_from.as_deref()) {
        page += &format!("<p class=\"quiet\">{}</p>\n", escaped(line));
    }
    page += &format!("{}</header>\n<main>\n", verdict(recording));
    section(&mut page, "Story", &story_table(recording, &told, findings));
    section(&mut page, "Space-time", &space_time(recording, &events, view.cursor));
    if let Some(findings) = findings {
        if !findings.curve.is_empty() {
            section(&mut page, "When it became inevitable", &found::curve(findings));
        }
        section(&mut page, "What it needs", &found::parts(findings));
    }
    section(&mut page, "History", &drawing::history(recording, view.cursor));
    section(&mut page, "Over time", &over_time::charts(recording));
    if !recording.outcome.standings.is_empty() {
        section(&mut page, "Properties", &properties(recording));
    }
    if !recording.outcome.strikes.is_empty() {
        section(&mut page, "Faults", &faults(recording));
    }
    let look = Look { depth: Depth::None, ascii: false };
    let screen = as_text(&picture(recording, &view, (120, 36), look));
    let screen = format!(
        "<details><summary>as shown in the terminal</summary><pre>{}</pre></details>\n",
        escaped(&screen)
    );
    let lines: Vec<String> = commands.iter().map(|line| escaped(line)).collect();
    section(&mut page, "Commands", &format!("<pre>{}</pre>\n{screen}", lines.join("\n")));
    let plan = squall_explore::pretty(plan);
    let plan = format!("<details><summary>plan</summary><pre>{}</pre></details>", escaped(&plan));
    section(&mut page, "Plan", &plan);
    let data = data(recording, &events, view.cursor).to_string();
    let data = data.replace(is_command, " ").replace("</", "<\\/");
    page += &format!("</main>\n<script type=\"application/json\" id=\"data\">{data}</script>\n");
    page += &format!("<script>\n{SCRIPT}</script>\n</html>\n");
    page
}

/// Formats the report title with the original seed, and the seed of the shrunk run if it differs.
fn title(plan: &Plan, origin: Option<&Origin>) -> String {
    let (name, seed) = (&plan.name, plan.seed.to_string());
    match origin {
        Some(origin) if origin.seed != seed => {
            format!("{name} · seed {} · shrunk to seed {seed}", origin.seed)
        }
        _ => format!("{name} · seed {seed}"),
    }
}

fn shrunk_from(origin: &Origin) -> String {
    let Origin { scenario, seed, sets, .. } = origin;
    let with = if sets.is_empty() { "" } else { " with " };
    format!("shrunk from {scenario}, seed {seed}{with}{}", sets.join(", "))
}

/// Renders the space-time diagram next to the state of the nodes at the cursor.
fn space_time(recording: &Recording, events: &[EventId], cursor: EventId) -> String {
    let left_out = recording.events().len() - events.len();
    let mut diagram = format!(
        "<p class=\"quiet\">{} of {} events, {left_out} left out. Click an event, or j and k; \
         h goes to its cause, v to the violation. \
         <button id=\"out\" title=\"zoom out (-)\">−</button> \
         <button id=\"in\" title=\"zoom in (+)\">+</button></p>\n",
        events.len(),
        recording.events().len()
    );
    diagram += "<div class=\"two\"><div id=\"scroll\">\n";
    diagram += &drawing::diagram(recording, events, cursor);
    diagram += "</div>\n<aside id=\"state\" aria-live=\"polite\">\n";
    diagram += &state_table(recording, cursor);
    diagram += "</aside></div>\n";
    diagram
}

/// Returns the events around the cursor together with the story events, in event order.
fn drawn(view: &View, told: &[EventId]) -> Vec<EventId> {
    let here = view.row();
    let from = here.saturating_sub(DRAWN * 3 / 4);
    let until = (from + DRAWN).min(view.rows.len());
    let mut events: Vec<EventId> = view.rows[from..until].iter().chain(told).copied().collect();
    events.push(view.cursor);
    events.sort();
    events.dedup();
    events
}

fn section(page: &mut String, name: &str, body: &str) {
    let _ = writeln!(page, "<section><h2>{name}</h2>\n{body}</section>");
}

fn verdict(recording: &Recording) -> String {
    let outcome = &recording.outcome;
    let count = |names: &[String], what: &str| match names.len() {
        1 => format!("1 {what}"),
        many => format!("{many} {what}s"),
    };
    let facts = format!(
        "<p class=\"quiet\">{} events · {} ms simulated · digest {} · {}, {}</p>\n",
        outcome.events,
        outcome.simulated,
        outcome.digest,
        count(&recording.header.nodes, "node"),
        count(&recording.header.clients, "client")
    );
    let told = match recording.violation() {
        Some(violation) => format!(
            "<p class=\"bad\">VIOLATED: {} at {}, {} ms</p>\n<p>{}</p>\n",
            escaped(&violation.property),
            violation.event,
            violation.at,
            escaped(&violation.sentence)
        ),
        None if matches!(outcome.ending, Ending::Passed) => {
            "<p class=\"good\">every property held</p>\n".to_string()
        }
        None => format!("<p>The run ended {}</p>\n", escaped(&recording.ending())),
    };
    told + &facts
}

fn story_table(recording: &Recording, told: &[EventId], findings: Option<&Findings>) -> String {
    if told.is_empty() {
        return "<p>no property was violated</p>\n".to_string();
    }
    let violation = recording.violation().map(|violation| violation.event);
    let mut table = String::from("<div class=\"wide\"><table class=\"story\">\n");
    for event in told.iter().filter_map(|id| recording.event(*id)) {
        let step = findings.and_then(|findings| findings.told(event.id));
        let class = match step.map(|step| step.need) {
            _ if Some(event.id) == violation => " class=\"bad\"",
            Some(Need::Spare) => " class=\"spare\" title=\"not needed\"",
            Some(Need::Needed | Need::Untried) | None => "",
        };
        let (place, words) = match step {
            Some(step) => (String::new(), escaped(&step.sentence)),
            None => {
                let place = format!("<td>{}</td>", escaped(&recording.place(&event)));
                (place, escaped(&recording.words(&event)))
            }
        };
        let _ = writeln!(
            table,
            "<tr{class}><td><a href=\"#e{}\">{}</a></td><td>{}</td>{place}<td>{words}</td></tr>",
            event.id.0, event.id, event.at,
        );
    }
    table += "</table></div>\n";
    if findings.is_some_and(|findings| findings.spare() > 0) {
        table += "<p class=\"quiet\">pale steps are not needed: without them, the run fails in the \
                  same way</p>\n";
    }
    table
}

/// Renders the view of every node after event `at`.
fn state_table(recording: &Recording, at: EventId) -> String {
    let mut text = format!("<h3>after {at}</h3>\n");
    for (node, name) in recording.header.nodes.iter().enumerate() {
        let role = recording.role(node, at);
        let _ =
            writeln!(text, "<h4>{} <small>{}</small></h4><table>", escaped(name), escaped(role));
        for field in recording.field_names(node) {
            let value = escaped(recording.field(node, field, at).unwrap_or("-"));
            let _ = writeln!(text, "<tr><td>{}</td><td>{value}</td></tr>", escaped(field));
        }
        text += "</table>\n";
    }
    text
}

fn properties(recording: &Recording) -> String {
    let mut table = String::from("<div class=\"wide\"><table>\n");
    for standing in &recording.outcome.standings {
        let told = match standing.progress {
            Progress::Held(looks) => format!("✓ held in {looks} checks"),
            Progress::Reached(event) => format!("✓ reached at {event}"),
            Progress::NotReached => "not reached".to_string(),
            Progress::NotDue => "not due".to_string(),
            Progress::Failed => "‼ failed".to_string(),
        };
        let _ = writeln!(table, "<tr><td>{}</td><td>{told}</td></tr>", escaped(&standing.name));
    }
    table + "</table></div>\n"
}

fn faults(recording: &Recording) -> String {
    let mut table = String::from("<div class=\"wide\"><table>\n");
    for strike in &recording.outcome.strikes {
        let until = strike.until.map(|until| format!(" to {until}")).unwrap_or_default();
        let why = strike.skipped.as_deref().unwrap_or(&strike.whom);
        let _ = writeln!(
            table,
            "<tr><td>{}</td><td>{}</td><td>{}</td><td>{}{until} ms</td><td>{}</td></tr>",
            strike.event,
            escaped(&strike.fault),
            escaped(&strike.kind),
            strike.at,
            escaped(why)
        );
    }
    table + "</table></div>\n"
}

/// Builds the JSON for the state inspector. Each event includes the state of only those nodes that
/// changed.
fn data(recording: &Recording, events: &[EventId], cursor: EventId) -> Value {
    let nodes = 0..recording.header.nodes.len();
    let state = |node: usize, at: EventId| {
        let fields = recording.field_names(node);
        let fields = fields.map(|name| (name, recording.field(node, name, at)));
        let fields = fields.filter_map(|(name, value)| Some((name.to_string(), value?.into())));
        let role = Some(recording.role(node, at)).filter(|role| !role.is_empty());
        let role = role.map(|role| ("role".to_string(), Value::from(role)));
        role.into_iter().chain(fields).collect::<serde_json::Map<String, Value>>()
    };
    let mut last: Vec<serde_json::Map<String, Value>> = vec![Default::default(); nodes.len()];
    let told = events.iter().filter_map(|id| recording.event(*id)).map(|event| {
        let mut news = serde_json::Map::new();
        for node in nodes.clone() {
            let state = state(node, event.id);
            if state != last[node] {
                news.insert(node.to_string(), Value::Object(state.clone()));
                last[node] = state;
            }
        }
        json!({
            "id": event.id.0,
            "at": event.at.to_string(),
            "place": recording.place(&event),
            "words": recording.words(&event),
            "cause": event.cause.0,
            "news": news,
        })
    });
    json!({
        "nodes": recording.header.nodes,
        "cursor": cursor.0,
        "violation": recording.violation().map(|violation| violation.event.0),
        "events": told.collect::<Vec<Value>>(),
    })
}
