//! Draws the space-time diagram, with one event per row and the lanes to the left of the event
//! text.
//!
//! A message is a horizontal arrow on the row of its delivery or loss, so arrows never cross.

use super::Scene;
use super::canvas::{Canvas, Tone};
use super::lanes::{self, Columns, ends, gutter};
use crate::causality::{Cone, Cones};
use crate::recording::Recording;
use crate::view::View;
use ratatui::layout::Rect;
use squall_engine::event::{Event, EventKind};
use squall_engine::ids::EventId;
use squall_explore::text::shortened;

enum Line {
    Event(EventId),
    /// A placeholder for the given number of hidden events before the given event.
    Hidden(u64, EventId),
    /// A spacer row that represents time passing before the given event.
    Apart(EventId),
}

pub(crate) fn diagram(canvas: &mut Canvas<'_>, scene: &Scene<'_>, area: Rect) {
    let Scene { recording, view } = scene;
    let columns = Columns::new(scene, area);
    let cut_off = recording.is_cut(view.cursor);
    let top = top(scene, area);
    lanes::heading(canvas, &columns, area);
    if cut_off {
        lanes::sides(canvas, scene, &columns, area.y + 1);
    }
    let lines = lines(recording, view, usize::from(area.bottom().saturating_sub(top)));
    let shown = lines.iter().filter_map(|line| match line {
        Line::Event(id) => Some(*id),
        Line::Hidden(..) | Line::Apart(_) => None,
    });
    let shown: Vec<EventId> = shown.collect();
    let (first, last) = (shown.first().copied(), shown.last().copied());
    let first = first.unwrap_or(view.cursor).min(view.cursor);
    let last = last.unwrap_or(view.cursor).max(view.cursor);
    let cones = Cones::of(recording, view.cursor, first, last);
    for (y, line) in (top..area.bottom()).zip(&lines) {
        match line {
            Line::Event(id) => {
                let event = recording.event(*id).expect("rows are events of the run");
                row(canvas, scene, &columns, y, &event, cones.stands(*id));
            }
            Line::Hidden(count, next) => {
                gutter(canvas, recording, &columns, y, *next, Some('⋮'));
                let plural = if *count == 1 { "" } else { "s" };
                let words = format!("{count} event{plural} hidden");
                canvas.put(columns.text, y, &words, Tone::Dim);
            }
            Line::Apart(next) => gutter(canvas, recording, &columns, y, *next, None),
        }
    }
}

/// Returns the screen row of the first line below the diagram's header.
fn top(scene: &Scene<'_>, area: Rect) -> u16 {
    area.y + 1 + u16::from(scene.recording.is_cut(scene.view.cursor))
}

/// Returns the event displayed on screen row `y`, if any.
pub(crate) fn at(scene: &Scene<'_>, area: Rect, y: u16) -> Option<EventId> {
    let top = top(scene, area);
    let height = usize::from(area.bottom().saturating_sub(top));
    let index = usize::from(y.checked_sub(top)?);
    match lines(scene.recording, scene.view, height).get(index)? {
        Line::Event(id) => Some(*id),
        Line::Hidden(..) | Line::Apart(_) => None,
    }
}

/// Returns the visible lines, with the cursor two thirds of the way down where possible.
fn lines(recording: &Recording, view: &View, height: usize) -> Vec<Line> {
    let rows = &view.rows;
    let here = view.row();
    let after = height / 3;
    let mut before = Vec::new();
    let mut index = here.min(rows.len());
    let has_cursor = rows.get(here) == Some(&view.cursor);
    if !has_cursor {
        before.push(Line::Event(view.cursor));
        push_gap(
            recording,
            view,
            index.checked_sub(1).map(|at| rows[at]),
            view.cursor,
            &mut before,
        );
    } else {
        index += 1;
    }
    while index > 0 && before.len() < height {
        index -= 1;
        before.push(Line::Event(rows[index]));
        let earlier = index.checked_sub(1).map(|at| rows[at]);
        push_gap(recording, view, earlier, rows[index], &mut before);
    }
    before.truncate(height);
    let mut later = Vec::new();
    let mut previous = view.cursor;
    for row in &rows[(here + usize::from(has_cursor)).min(rows.len())..] {
        if later.len() >= height {
            break;
        }
        let mut gap = Vec::new();
        push_gap(recording, view, Some(previous), *row, &mut gap);
        later.extend(gap.into_iter().rev());
        later.push(Line::Event(*row));
        previous = *row;
    }
    let keep = before.len().min(height - after.min(later.len()));
    before.truncate(keep);
    later.truncate(height - keep);
    before.into_iter().rev().chain(later).collect()
}

/// Pushes the lines that precede an event: spacers for elapsed time and a placeholder for hidden
/// events.
fn push_gap(
    recording: &Recording,
    view: &View,
    earlier: Option<EventId>,
    event: EventId,
    lines: &mut Vec<Line>,
) {
    let before = earlier.unwrap_or(EventId::BEGINNING);
    if view.spaced {
        let at = |id| recording.event(id).map_or(0, |event| event.at.as_nanos());
        let apart = at(event).saturating_sub(at(before));
        let rows = [1_000_000, 10_000_000, 100_000_000].iter().filter(|step| apart >= **step);
        lines.extend(rows.map(|_| Line::Apart(event)));
    }
    let hidden = event.0.saturating_sub(before.0 + 1);
    // Story mode hides nearly all events, so placeholders would fill the screen.
    if hidden > 0 && view.hides() && !view.story {
        lines.push(Line::Hidden(hidden, event));
    }
}

fn row(
    canvas: &mut Canvas<'_>,
    scene: &Scene<'_>,
    columns: &Columns,
    y: u16,
    event: &Event,
    cone: Cone,
) {
    let recording = scene.recording;
    let (mark, tone) = match cone {
        Cone::Before => ("<", Tone::Bold),
        Cone::Here => ("▌", Tone::Bold),
        Cone::After => (">", Tone::Bold),
        Cone::Concurrent => (" ", Tone::Dim),
    };
    let (numbers, times) = (columns.numbers, columns.times);
    let (id, at) = (event.id.to_string(), event.at.to_string());
    let front = format!("{mark}{id:>numbers$} {at:>times$}");
    canvas.put(0, y, &front, tone);
    gutter(canvas, recording, columns, y, event.id, None);
    draw(canvas, recording, columns, y, event);
    let violated = recording.violation().is_some_and(|violation| violation.event == event.id);
    let witness = recording.violation().filter(|found| found.witnesses.contains(&event.id));
    let (words, turn) = words(scene, event);
    let width = usize::from(columns.right.saturating_sub(columns.text + 1));
    let room = width.saturating_sub(if violated || witness.is_some() { 2 } else { 0 });
    let turn = turn.map(|role| format!("  → {role}")).unwrap_or_default();
    let words = fitted(&words, room.saturating_sub(turn.chars().count())) + &turn;
    let words = shortened(&words, room);
    let tone = match (cone, event.kind) {
        (Cone::Here, _) => Tone::Here,
        (_, kind) if is_fault(kind) => Tone::Fault,
        _ => tone,
    };
    canvas.put(columns.text, y, &words, tone);
    if violated || witness.is_some() {
        let x = columns.text + words.chars().count() as u16 + 1;
        canvas.glyph(x, y, '‼', Tone::Bad);
    }
}

/// Shortens an event description to `max_width`, truncating the details before the outcome.
fn fitted(words: &str, room: usize) -> String {
    let both = words.split_once(" · ").filter(|_| words.chars().count() > room);
    let Some((said, came)) = both else { return shortened(words, room) };
    let name = said.split(' ').next().unwrap_or(said).chars().count() + 1;
    let left = room.saturating_sub(came.chars().count() + 3).max(name);
    shortened(&format!("{} · {came}", shortened(said, left)), room)
}

fn is_fault(kind: EventKind) -> bool {
    matches!(
        kind,
        EventKind::Begin { .. }
            | EventKind::Turn { .. }
            | EventKind::End { .. }
            | EventKind::Skip { .. }
            | EventKind::Crash
            | EventKind::Pause
            | EventKind::Lost { .. }
    )
}

/// Returns the story step's description in story mode. Otherwise returns the event's description
/// and the node's new role, if the role changed.
fn words<'a>(scene: &Scene<'a>, event: &Event) -> (String, Option<&'a str>) {
    let found = scene.view.findings.as_ref().filter(|_| scene.view.story);
    if let Some(told) = found.and_then(|found| found.told(event.id)) {
        return (told.sentence.clone(), None);
    }
    (scene.recording.words(event), turn(scene.recording, event))
}

/// Returns the node's new role if `event` changed it.
fn turn<'a>(recording: &'a Recording, event: &Event) -> Option<&'a str> {
    let node = event.place.filter(|place| !place.is_client())?.index();
    let before = EventId(event.id.0 - 1);
    let changed = recording.change(node, None, before, true) == Some(event.id);
    let role = recording.role(node, event.id);
    let news = changed && !role.is_empty() && !recording.role(node, before).is_empty();
    news.then_some(role)
}

fn draw(canvas: &mut Canvas<'_>, recording: &Recording, columns: &Columns, y: u16, event: &Event) {
    let [from, to] = ends(recording, event);
    let lane = |end: usize| columns.groups.lane(end);
    let Some(to) = to.map(lane) else { return storm(canvas, columns, y) };
    let glyph = match event.kind {
        EventKind::Deliver { .. } => '●',
        EventKind::Lost { .. } => '╳',
        EventKind::Timer => '◆',
        EventKind::Crash => '✕',
        EventKind::Start { restarts: 1.. } | EventKind::Resume => '↻',
        _ => '◇',
    };
    let tone = match event.kind {
        EventKind::Crash | EventKind::Lost { .. } | EventKind::Pause => Tone::Fault,
        _ => Tone::Bold,
    };
    if let Some(from) = from.map(lane).filter(|from| *from != to) {
        arrow(canvas, columns, y, (from, to));
    }
    if let Some(x) = columns.of(to) {
        canvas.glyph(x, y, glyph, tone);
    }
}

/// Draws a horizontal arrow between two lanes. An endpoint that is scrolled out of view is clamped
/// to the edge.
fn arrow(canvas: &mut Canvas<'_>, columns: &Columns, y: u16, (from, to): (usize, usize)) {
    let edge = |lane: usize| match columns.of(lane) {
        Some(x) => x,
        None if lane < columns.first => columns.lanes,
        None => columns.text.saturating_sub(2),
    };
    let (start, end) = (edge(from), edge(to));
    let (low, high) = (start.min(end), start.max(end));
    for x in low + 1..high {
        canvas.glyph(x, y, if columns.crosses(x) { '┼' } else { '─' }, Tone::Plain);
    }
    if columns.of(from).is_some() {
        canvas.glyph(start, y, '○', Tone::Plain);
    }
    match high.checked_sub(low) {
        Some(apart) if apart > 1 && end > start => canvas.glyph(end - 1, y, '►', Tone::Plain),
        Some(apart) if apart > 1 => canvas.glyph(end + 1, y, '◄', Tone::Plain),
        _ => {}
    }
}

/// Draws a dashed line across all lanes, for an event that belongs to no single participant.
fn storm(canvas: &mut Canvas<'_>, columns: &Columns, y: u16) {
    for x in columns.lanes..columns.text.saturating_sub(1) {
        if !columns.crosses(x) {
            canvas.glyph(x, y, '╌', Tone::Fault);
        }
    }
}
