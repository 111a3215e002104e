//! Renders the panels for properties, faults, in-flight messages and the current event.

use super::Scene;
use super::canvas::{Row, Tone, span};
use super::{history, state};
use crate::findings::Need;
use crate::recording::Recording;
use crate::view::Panel;
use squall_engine::event::{Event, EventKind};
use squall_engine::ids::{EventId, Time};
use squall_engine::monitor::Form;
use squall_engine::sim::{Progress, Standing};
use squall_explore::text::{cut, wrapped};

/// Maximum number of events after the cursor to scan for in-flight messages.
const AHEAD: u64 = 20_000;

pub(crate) fn panel(scene: &Scene<'_>, panel: Panel, width: u16, height: u16) -> Vec<Row> {
    let (width, height) = (usize::from(width), usize::from(height));
    match panel {
        Panel::State => state::state(scene, width, height),
        Panel::Invariants => invariants(scene, width, height),
        Panel::History => history::history(scene, width, height),
        Panel::Faults => faults(scene, width, height),
        Panel::Net => net(scene, width, height),
        Panel::Event => event(scene, width, height),
    }
}

/// Renders the status of every property, with violated properties first.
fn invariants(scene: &Scene<'_>, width: usize, height: usize) -> Vec<Row> {
    let outcome = &scene.recording.outcome;
    let mut rows: Vec<(u8, Row)> = Vec::new();
    let violation = scene.recording.violation();
    let known = |name: &str| outcome.standings.iter().any(|standing| standing.name == name);
    if let Some(violation) = violation.filter(|violation| !known(&violation.property)) {
        rows.push((0, broken(&violation.property, violation.event)));
    }
    for standing in &outcome.standings {
        let row = match (&standing.progress, violation) {
            (Progress::Failed, Some(violation)) => (0, broken(&standing.name, violation.event)),
            _ => promise(standing),
        };
        rows.push(row);
    }
    rows.sort_by_key(|(rank, _)| *rank);
    let mut rows: Vec<Row> = rows.into_iter().map(|(_, row)| row).collect();
    // A narrow panel omits the violation message, because the adjacent history panel shows it.
    if let Some(violation) = violation.filter(|_| width >= 60) {
        let told = wrapped(&violation.sentence, width);
        let told =
            told.into_iter().take(height.saturating_sub(1)).map(|line| vec![(line, Tone::Bad)]);
        rows.splice(1..1, told);
    }
    rows
}

fn broken(name: &str, event: EventId) -> Row {
    vec![(format!("‼ {name:<20} at {event}"), Tone::Bad)]
}

fn promise(standing: &Standing) -> (u8, Row) {
    let form = match standing.form {
        Form::Always => "always",
        Form::Sometimes => "some",
        Form::Eventually => "event.",
    };
    let (rank, mark, told) = match standing.progress {
        Progress::Failed => (0, '‼', "failed".to_string()),
        Progress::Held(looks) => (1, '✓', looks.to_string()),
        Progress::Reached(event) => (2, '✓', event.to_string()),
        Progress::NotDue => (3, '·', "not due".to_string()),
        Progress::NotReached => (3, '·', "not reached".to_string()),
    };
    (rank, vec![span(format!("{mark} {form:<7} {:<20} {told}", standing.name))])
}

/// Renders the faults around the cursor, highlighting the active ones.
fn faults(scene: &Scene<'_>, width: usize, height: usize) -> Vec<Row> {
    let now = scene.recording.event(scene.view.cursor).map(|event| event.at);
    let now = now.unwrap_or_default();
    let strikes = &scene.recording.outcome.strikes;
    if strikes.is_empty() {
        return vec![vec![span("no faults occurred")]];
    }
    let begun = strikes.iter().filter(|strike| strike.at <= now).count();
    let first = begun.saturating_sub(height * 2 / 3).min(strikes.len().saturating_sub(height));
    let row = |strike: &squall_engine::sim::Strike| {
        let over = strike.until.is_some_and(|until| until <= now);
        let (mark, tone) = match (strike.skipped.is_some(), strike.at <= now, over) {
            (true, _, _) => ("skipped", Tone::Dim),
            (_, false, _) => ("later", Tone::Dim),
            (_, true, true) => ("ended", Tone::Plain),
            (_, true, false) => ("active", Tone::Fault),
        };
        let until = strike.until.map(|until| format!("..{until}")).unwrap_or_default();
        let why = strike.skipped.as_deref().unwrap_or(&strike.whom);
        let text = format!(
            "{:>6} {mark:<8} {} {} {why}  {}{until} ms",
            strike.event, strike.fault, strike.kind, strike.at
        );
        vec![(cut(&text, width), tone)]
    };
    strikes.iter().skip(first).take(height).map(row).collect()
}

/// Renders the messages that are in flight at the cursor.
fn net(scene: &Scene<'_>, width: usize, height: usize) -> Vec<Row> {
    let recording = scene.recording;
    let here = scene.view.cursor;
    let now = recording.event(here).map(|event| event.at).unwrap_or_default();
    let ahead = recording.between(EventId(here.0 + 1), EventId(here.0 + AHEAD));
    let flying = |event: &Event| match event.kind {
        EventKind::Deliver { sent, .. } => sent <= now && event.cause <= here,
        EventKind::Lost { .. } => event.cause <= here,
        _ => false,
    };
    let row = |event: Event| {
        let fate = match event.kind {
            EventKind::Lost { .. } => ("will be lost", Tone::Fault),
            _ => ("arrives", Tone::Plain),
        };
        let text = format!(
            "{:<12} {} ms  {} {}  {}",
            recording.place(&event),
            event.at,
            fate.0,
            event.id,
            recording.words(&event)
        );
        vec![(cut(&text, width), fate.1)]
    };
    let rows: Vec<Row> = ahead.filter(flying).take(height).map(row).collect();
    if rows.is_empty() { vec![vec![span("no messages in flight")]] } else { rows }
}

/// Renders the full description of the current event, followed by its cause and effects.
fn event(scene: &Scene<'_>, width: usize, height: usize) -> Vec<Row> {
    let recording = scene.recording;
    let Some(event) = recording.event(scene.view.cursor) else { return Vec::new() };
    let what = crate::query::kind_of(event.kind);
    let sent = match event.kind {
        EventKind::Deliver { sent, .. } => {
            let way = Time::from_nanos(event.at.since(sent).as_nanos());
            format!(", sent {sent} +{way} ms")
        }
        _ => String::new(),
    };
    let place = recording.place(&event);
    let words = recording.words(&event);
    let text = format!("{} {} ms {what} {place}{sent}: {words}", event.id, event.at);
    let text = wrapped(&text, width).into_iter().map(|line| vec![(line, Tone::Bold)]);
    let mut rows: Vec<Row> = text.collect();
    if let Some(told) = scene.view.findings.as_ref().and_then(|found| found.told(event.id)) {
        let need = match told.need {
            Need::Needed => " · needed",
            Need::Spare => " · not needed",
            Need::Untried => "",
        };
        let lines = wrapped(&format!("{}{need}", told.sentence), width);
        rows.extend(lines.into_iter().map(|line| vec![span(line)]));
    }
    rows.push(vec![span(cut(&around(recording, &event, width / 2), width))]);
    if let Some(operation) = recording.operation(event.id) {
        let answer = operation.answer.as_deref().unwrap_or(&operation.ended);
        let began = operation.invoked;
        let told = format!(
            "operation of {}: {} = {answer}, from {began}{}",
            operation.process,
            operation.operation,
            operation.completed.map(|id| format!(" to {id}")).unwrap_or_default()
        );
        rows.extend(wrapped(&told, width).into_iter().map(|line| vec![span(line)]));
    }
    // Use the remaining rows to describe each effect.
    let effects = recording.effects(event.id).filter_map(|id| recording.event(id));
    rows.extend(effects.take(height).map(|effect| {
        let (place, words) = (recording.place(&effect), recording.words(&effect));
        vec![(cut(&format!("  {} {place}: {words}", effect.id), width), Tone::Dim)]
    }));
    rows
}

fn around(recording: &Recording, event: &Event, room: usize) -> String {
    let effects: Vec<String> = recording.effects(event.id).map(|id| id.to_string()).collect();
    let cause = match recording.event(event.cause) {
        None => "none".to_string(),
        Some(cause) => format!("{} {}", cause.id, cut(&recording.words(&cause), room)),
    };
    let effects = match effects.len() {
        0 => "none".to_string(),
        1..=6 => effects.join(" "),
        more => format!("{} and {} more", effects[..6].join(" "), more - 6),
    };
    format!("cause {cause} (h)   effects {effects} (l)")
}
