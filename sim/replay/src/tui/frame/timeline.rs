//! The timeline at the top of the screen, which shows event density and injected faults over time.

use super::RenderContext;
use super::canvas::{Canvas, TextStyle};
use squall_engine::ids::Time;
use squall_engine::sim::Injection;
use squall_explore::text::truncate_end;

const BLOCKS: [char; 9] = [' ', '▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
const LABEL_WIDTH: u16 = 8;
/// Fault kinds that target nodes. All other kinds target links.
const NODE_FAULT_KINDS: [&str; 10] =
    ["crash", "restart", "wipe", "pause", "slow", "disk", "clock", "damage", "exhaust", "stall"];

/// Draws the timeline with a heading and three rows: event density, link faults and node faults.
pub(crate) fn draw_wide_timeline(canvas: &mut Canvas<'_>, scene: &RenderContext<'_>, y: u16) {
    let width = canvas.width();
    let (start, span) = window(scene);
    let range =
        format!("Timeline  {} to {} ms", Time::from_nanos(start), Time::from_nanos(start + span));
    canvas.draw_rule(y, 0, width, if scene.panes.zoom > 0 { &range } else { "Timeline" });
    if scene.view.playing > 0 {
        let label = format!(" playing, {} per tick ", scene.view.playing);
        canvas.draw_text(width.saturating_sub(label.len() as u16 + 3), y, &label, TextStyle::Plain);
    }
    draw_event_density(canvas, scene, y + 1);
    canvas.draw_text(1, y + 2, "links", TextStyle::Plain);
    canvas.draw_text(1, y + 3, "nodes", TextStyle::Plain);
    let is_node_fault =
        |injection: &&Injection| NODE_FAULT_KINDS.contains(&injection.kind.as_str());
    let (nodes, links): (Vec<&Injection>, Vec<&Injection>) =
        injected_faults(scene).partition(is_node_fault);
    draw_fault_intervals(canvas, scene, y + 2, &links);
    draw_fault_intervals(canvas, scene, y + 3, &nodes);
    draw_markers(canvas, scene, y);
}

/// Draws the timeline with two rows: event density and faults.
pub(crate) fn draw_compact_timeline(canvas: &mut Canvas<'_>, scene: &RenderContext<'_>, y: u16) {
    draw_event_density(canvas, scene, y);
    canvas.draw_text(1, y + 1, "faults", TextStyle::Plain);
    draw_fault_intervals(
        canvas,
        scene,
        y + 1,
        &injected_faults(scene).collect::<Vec<&Injection>>(),
    );
    draw_markers(canvas, scene, y + 1);
}

/// Returns the simulated time that corresponds to screen column `x`.
pub(crate) fn time_at_column(scene: &RenderContext<'_>, width: u16, x: u16) -> Option<Time> {
    let column_count = u128::from(width - LABEL_WIDTH - 1).max(2);
    let column = u128::from(x.checked_sub(LABEL_WIDTH)?).min(column_count - 1);
    let (start, span) = window(scene);
    let nanos = u128::from(start) + column * u128::from(span) / (column_count - 1);
    Some(Time::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX)))
}

fn injected_faults<'a>(scene: &RenderContext<'a>) -> impl Iterator<Item = &'a Injection> {
    let ((start, span), is_zoomed) = (window(scene), scene.panes.zoom > 0);
    let is_outside = move |it: &Injection| {
        is_zoomed
            && (start + span < it.at.as_nanos() || it.until.unwrap_or(it.at).as_nanos() < start)
    };
    scene.recording.outcome.strikes.iter().filter(move |it| it.skipped.is_none() && !is_outside(it))
}

/// Returns the start and length of the time window shown around the cursor, in nanoseconds.
fn window(scene: &RenderContext<'_>) -> (u64, u64) {
    let end = scene.recording.end_time().as_nanos();
    let now = scene.recording.event(scene.view.cursor).map_or(0, |event| event.at.as_nanos());
    let span = end >> scene.panes.zoom;
    (now.saturating_sub(span / 2).min(end - span), span)
}

fn timeline_width(canvas: &Canvas<'_>) -> u16 {
    canvas.width() - LABEL_WIDTH - 1
}

fn column_at_time(canvas: &Canvas<'_>, scene: &RenderContext<'_>, at: Time) -> u16 {
    let (start, span) = window(scene);
    let column_count = u128::from(timeline_width(canvas));
    let column = u128::from(at.as_nanos().saturating_sub(start)) * column_count.saturating_sub(1)
        / u128::from(span.max(1));
    LABEL_WIDTH + column.min(column_count.saturating_sub(1)) as u16
}

fn draw_event_density(canvas: &mut Canvas<'_>, scene: &RenderContext<'_>, y: u16) {
    let factor = format!("{}x", 1 << scene.panes.zoom);
    canvas.draw_text(1, y, if scene.panes.zoom > 0 { &factor } else { "events" }, TextStyle::Plain);
    let (column_count, (start, span)) = (u64::from(timeline_width(canvas)), window(scene));
    let until = |column: u64| {
        let at = u128::from(start)
            + u128::from(span + 1) * u128::from(column) / u128::from(column_count);
        scene.recording.count_events_before(Time::from_nanos(at as u64))
    };
    let counts: Vec<usize> = (0..column_count).map(|at| until(at + 1) - until(at)).collect();
    let max_count = counts.iter().copied().max().unwrap_or(0).max(1);
    for (x, count) in (LABEL_WIDTH..).zip(counts) {
        let level = (count * 8).div_ceil(max_count);
        canvas.draw_glyph(x, y, BLOCKS[level.min(8)], TextStyle::Plain);
    }
}

/// Draws faults as intervals on one row, with a label where there is enough space.
fn draw_fault_intervals(
    canvas: &mut Canvas<'_>,
    scene: &RenderContext<'_>,
    y: u16,
    injections: &[&Injection],
) {
    let ends = injections.iter().map(|injection| {
        let from = column_at_time(canvas, scene, injection.at);
        (from, column_at_time(canvas, scene, injection.until.unwrap_or(injection.at)))
    });
    let mut all: Vec<((u16, u16), &Injection)> = ends.zip(injections.iter().copied()).collect();
    all.sort_by_key(|((from, until), _)| (*from, *until));
    for ((from, until), _) in &all {
        for x in from + 1..*until {
            canvas.draw_glyph(x, y, '─', TextStyle::Fault);
        }
    }
    for ((from, until), injection) in &all {
        let (first, last) = match injection.kind.as_str() {
            "crash" | "wipe" => ('✕', '↻'),
            _ => ('├', '┤'),
        };
        canvas.draw_glyph(*until, y, if until > from { last } else { first }, TextStyle::Fault);
        canvas.draw_glyph(*from, y, first, TextStyle::Fault);
    }
    for (index, ((from, until), injection)) in all.iter().enumerate() {
        let marks = all.iter().flat_map(|((from, until), _)| [*from, *until]);
        let next = marks.filter(|x| x > from).min().unwrap_or(*until).min(*until);
        let label_width = usize::from(next.saturating_sub(*from)).saturating_sub(4);
        let starts_alone = all.get(index + 1).is_none_or(|((other, _), _)| other > from);
        if label_width >= 3 && starts_alone {
            let text = truncate_end(&format!("{} {}", injection.kind, injection.whom), label_width);
            canvas.draw_text(from + 2, y, &format!(" {text} "), TextStyle::Fault);
        }
    }
}

/// Draws the markers for the cursor, the violation and the bookmarks.
fn draw_markers(canvas: &mut Canvas<'_>, scene: &RenderContext<'_>, y: u16) {
    let at = |id| scene.recording.event(id).map(|event| event.at);
    for (name, id) in &scene.view.marks {
        if let Some(at) = at(*id) {
            canvas.draw_glyph(column_at_time(canvas, scene, at), y, *name, TextStyle::Bold);
        }
    }
    if let Some(violation) = scene.recording.violation() {
        canvas.draw_glyph(
            column_at_time(canvas, scene, violation.at),
            y,
            '‼',
            TextStyle::Violation,
        );
    }
    if let Some(at) = at(scene.view.cursor) {
        canvas.draw_glyph(column_at_time(canvas, scene, at), y, '▼', TextStyle::Bold);
    }
}
