//! Renders the panels for properties, faults, in-flight messages and the current event.

use super::RenderContext;
use super::canvas::{Row, TextStyle, plain_span};
use super::{bound, history, logs, state};
use crate::findings::Necessity;
use crate::recording::Recording;
use crate::story::faults_before_focus;
use crate::tui::view::Panel;
use squall_engine::event::{Event, EventKind};
use squall_engine::ids::{EventId, Time};
use squall_engine::monitor::PropertyKind;
use squall_engine::sim::{Progress, PropertyStatus};
use squall_explore::text::{truncate_end, wrap_words};

/// Maximum number of events after the cursor to scan for in-flight messages.
const MAX_LOOKAHEAD: u64 = 20_000;

/// Maximum number of faults listed under a violated property.
const MAX_FAULT_ROWS: usize = 3;

pub(crate) fn render_panel(
    scene: &RenderContext<'_>,
    panel: Panel,
    width: u16,
    height: u16,
) -> Vec<Row> {
    let (width, height) = (usize::from(width), usize::from(height));
    match panel {
        Panel::State => state::render_state_panel(scene, width, height),
        Panel::Invariants => render_properties_panel(scene, width, height),
        Panel::History => history::render_history_panel(scene, width, height),
        Panel::Faults => render_faults_panel(scene, width, height),
        Panel::Net => render_network_panel(scene, width, height),
        Panel::Event => render_event_panel(scene, width, height),
    }
}

/// Renders the status of every property, with violated properties first.
fn render_properties_panel(scene: &RenderContext<'_>, width: usize, height: usize) -> Vec<Row> {
    let outcome = &scene.recording.outcome;
    let mut rows: Vec<(u8, Row)> = Vec::new();
    let violation = scene.recording.violation();
    let is_listed = |name: &str| outcome.standings.iter().any(|property| property.name == name);
    if let Some(violation) = violation.filter(|violation| !is_listed(&violation.property)) {
        rows.push((0, violated_property_row(&violation.property, violation.event)));
    }
    for property in &outcome.standings {
        let row = match (&property.progress, violation) {
            (Progress::Failed, Some(violation)) => {
                (0, violated_property_row(&property.name, violation.event))
            }
            _ => ranked_property_row(property),
        };
        rows.push(row);
    }
    rows.sort_by_key(|(rank, _)| *rank);
    let mut rows: Vec<Row> = rows.into_iter().map(|(_, row)| row).collect();
    let Some(violation) = violation else { return rows };
    let faults = fault_rows(scene.recording, width);
    if let Some(chart) = bound::render_violated_bound(scene, width, height) {
        // The title bar names the property too, so a low panel can do without its row.
        let first = usize::from(chart.len() < height);
        rows.splice(first..first, chart);
        return rows;
    }
    // A narrow panel omits the violation message, because the adjacent history panel shows it.
    let message = if width >= 60 { wrap_words(&violation.sentence, width) } else { Vec::new() };
    let message = message.into_iter().take(height.saturating_sub(1 + faults.len()).max(1));
    let message = message.map(|line| vec![(line, TextStyle::Violation)]);
    rows.splice(1..1, message.chain(faults));
    rows
}

/// Lists the faults behind the violation, latest first: on one row if the panel is wide.
fn fault_rows(recording: &Recording, width: usize) -> Vec<Row> {
    let describe = |event: &Event| format!("{} {}", event.id, recording.describe_event(event));
    let mut faults: Vec<String> = faults_before_focus(recording).iter().map(describe).collect();
    if width >= 60 && !faults.is_empty() {
        faults = vec![faults.join("; ")];
    }
    let row =
        |fault: &String| vec![(truncate_end(&format!("after {fault}"), width), TextStyle::Fault)];
    faults.iter().take(MAX_FAULT_ROWS).map(row).collect()
}

fn violated_property_row(name: &str, event: EventId) -> Row {
    vec![(format!("‼ {name:<20} at {event}"), TextStyle::Violation)]
}

fn ranked_property_row(property: &PropertyStatus) -> (u8, Row) {
    let kind = match property.form {
        PropertyKind::Always => "always",
        PropertyKind::Sometimes => "some",
        PropertyKind::Eventually => "event.",
    };
    let (rank, mark, status) = match property.progress {
        Progress::Failed => (0, '‼', "failed".to_string()),
        Progress::Held(checks) => (1, '✓', checks.to_string()),
        Progress::Reached(event) => (2, '✓', event.to_string()),
        Progress::NotDue => (3, '·', "not due".to_string()),
        Progress::NotReached => (3, '·', "not reached".to_string()),
    };
    (rank, vec![plain_span(format!("{mark} {kind:<7} {:<20} {status}", property.name))])
}

/// Renders the faults around the cursor, highlighting the active ones.
fn render_faults_panel(scene: &RenderContext<'_>, width: usize, height: usize) -> Vec<Row> {
    let now = scene.recording.event(scene.view.cursor).map(|event| event.at);
    let now = now.unwrap_or_default();
    let injections = &scene.recording.outcome.strikes;
    if injections.is_empty() {
        return vec![vec![plain_span("no faults occurred")]];
    }
    let started = injections.iter().filter(|injection| injection.at <= now).count();
    let first = started.saturating_sub(height * 2 / 3).min(injections.len().saturating_sub(height));
    let row = |injection: &squall_engine::sim::Injection| {
        let has_ended = injection.until.is_some_and(|until| until <= now);
        let (mark, tone) = match (injection.skipped.is_some(), injection.at <= now, has_ended) {
            (true, _, _) => ("skipped", TextStyle::Dim),
            (_, false, _) => ("later", TextStyle::Dim),
            (_, true, true) => ("ended", TextStyle::Plain),
            (_, true, false) => ("active", TextStyle::Fault),
        };
        let until = injection.until.map(|until| format!("..{until}")).unwrap_or_default();
        let text = format!(
            "{:>6} {mark:<8} {}  {}{until} ms",
            injection.event,
            injection.describe(),
            injection.at
        );
        vec![(truncate_end(&text, width), tone)]
    };
    injections.iter().skip(first).take(height).map(row).collect()
}

/// Renders the messages that are in flight at the cursor.
fn render_network_panel(scene: &RenderContext<'_>, width: usize, height: usize) -> Vec<Row> {
    let recording = scene.recording;
    let here = scene.view.cursor;
    let now = recording.event(here).map(|event| event.at).unwrap_or_default();
    let ahead = recording.events_between(EventId(here.0 + 1), EventId(here.0 + MAX_LOOKAHEAD));
    let is_in_flight = |event: &Event| match event.kind {
        EventKind::Deliver { sent, .. } => sent <= now && event.cause <= here,
        EventKind::Lost { .. } => event.cause <= here,
        _ => false,
    };
    let row = |event: Event| {
        let outcome = match event.kind {
            EventKind::Lost { .. } => ("will be lost", TextStyle::Fault),
            _ => ("arrives", TextStyle::Plain),
        };
        let text = format!(
            "{:<12} {} ms  {} {}  {}",
            recording.describe_location(&event),
            event.at,
            outcome.0,
            event.id,
            recording.describe_event(&event)
        );
        vec![(truncate_end(&text, width), outcome.1)]
    };
    let rows: Vec<Row> = ahead.filter(is_in_flight).take(height).map(row).collect();
    if rows.is_empty() { vec![vec![plain_span("no messages in flight")]] } else { rows }
}

/// Renders the full description of the current event, followed by its cause and effects.
fn render_event_panel(scene: &RenderContext<'_>, width: usize, height: usize) -> Vec<Row> {
    let recording = scene.recording;
    let Some(event) = recording.event(scene.view.cursor) else { return Vec::new() };
    let kind = crate::tui::query::event_kind_name(event.kind);
    let sent = match event.kind {
        EventKind::Deliver { sent, .. } => {
            let latency = Time::from_nanos(event.at.since(sent).as_nanos());
            format!(", sent {sent} +{latency} ms")
        }
        _ => String::new(),
    };
    let location = recording.describe_location(&event);
    let parts = recording.row_parts(&event);
    let is_raw = scene.panes.is_unfolded || parts.is_empty();
    let description = if is_raw { recording.describe_event(&event) } else { parts.join(" · ") };
    let text = format!("{} {} ms {kind} {location}{sent}: {description}", event.id, event.at);
    let text = wrap_words(&text, width).into_iter().map(|line| vec![(line, TextStyle::Bold)]);
    let mut rows: Vec<Row> = text.collect();
    rows.extend(logs::render_logs(scene, event.id, width, height.saturating_sub(rows.len())));
    if let Some(step) =
        scene.view.findings.as_ref().and_then(|findings| findings.find_step(event.id))
    {
        let need = match step.need {
            Necessity::Needed => " · needed",
            Necessity::Spare => " · not needed",
            Necessity::Untried => "",
        };
        let lines = wrap_words(&format!("{}{need}", step.sentence), width);
        rows.extend(lines.into_iter().map(|line| vec![plain_span(line)]));
    }
    rows.push(vec![plain_span(truncate_end(
        &format_cause_and_effects(recording, &event, width / 2),
        width,
    ))]);
    if let Some(operation) = recording.operation(event.id) {
        let result = operation.answer.as_deref().unwrap_or(&operation.ended);
        let began = operation.invoked;
        let summary = format!(
            "operation of {}: {} = {result}, from {began}{}",
            operation.process,
            operation.operation,
            operation.completed.map(|id| format!(" to {id}")).unwrap_or_default()
        );
        rows.extend(wrap_words(&summary, width).into_iter().map(|line| vec![plain_span(line)]));
    }
    // Use the remaining rows to describe each effect.
    let effects = recording.effects(event.id).filter_map(|id| recording.event(id));
    rows.extend(effects.take(height).map(|effect| {
        let (location, description) =
            (recording.describe_location(&effect), recording.describe_event(&effect));
        vec![(
            truncate_end(&format!("  {} {location}: {description}", effect.id), width),
            TextStyle::Dim,
        )]
    }));
    rows
}

fn format_cause_and_effects(recording: &Recording, event: &Event, max_width: usize) -> String {
    let effects: Vec<String> = recording.effects(event.id).map(|id| id.to_string()).collect();
    let cause = match recording.event(event.cause) {
        None => "none".to_string(),
        Some(cause) => {
            format!("{} {}", cause.id, truncate_end(&recording.describe_event(&cause), max_width))
        }
    };
    let effects = match effects.len() {
        0 => "none".to_string(),
        1..=6 => effects.join(" "),
        more => format!("{} and {} more", effects[..6].join(" "), more - 6),
    };
    format!("cause {cause} (h)   effects {effects} (l)")
}
