//! The timeline at the top of the screen, which shows event density and injected faults over time.

use super::Scene;
use super::canvas::{Canvas, Tone};
use squall_engine::ids::Time;
use squall_engine::sim::Strike;
use squall_explore::text::cut;

const BLOCKS: [char; 9] = [' ', '▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
const LABEL: u16 = 8;
/// Fault kinds that target nodes. All other kinds target links.
const OF_NODES: [&str; 7] = ["crash", "restart", "wipe", "pause", "slow", "disk", "clock"];

/// Draws the timeline with a heading and three rows: event density, link faults and node faults.
pub(crate) fn wide(canvas: &mut Canvas<'_>, scene: &Scene<'_>, y: u16) {
    let width = canvas.width();
    canvas.rule(y, 0, width, "Timeline");
    if scene.view.playing > 0 {
        let told = format!(" playing, {} per tick ", scene.view.playing);
        canvas.put(width.saturating_sub(told.len() as u16 + 3), y, &told, Tone::Plain);
    }
    density(canvas, scene, y + 1);
    canvas.put(1, y + 2, "links", Tone::Plain);
    canvas.put(1, y + 3, "nodes", Tone::Plain);
    let of_nodes = |strike: &&Strike| OF_NODES.contains(&strike.kind.as_str());
    let (nodes, links): (Vec<&Strike>, Vec<&Strike>) = struck(scene).partition(of_nodes);
    stretches(canvas, scene, y + 2, &links);
    stretches(canvas, scene, y + 3, &nodes);
    markers(canvas, scene, y);
}

/// Draws the timeline with two rows: event density and faults.
pub(crate) fn middle(canvas: &mut Canvas<'_>, scene: &Scene<'_>, y: u16) {
    density(canvas, scene, y);
    canvas.put(1, y + 1, "faults", Tone::Plain);
    stretches(canvas, scene, y + 1, &struck(scene).collect::<Vec<&Strike>>());
    markers(canvas, scene, y + 1);
}

/// Returns the simulated time that corresponds to screen column `x`.
pub(crate) fn at(scene: &Scene<'_>, width: u16, x: u16) -> Option<Time> {
    let room = u128::from(width - LABEL - 1).max(2);
    let column = u128::from(x.checked_sub(LABEL)?).min(room - 1);
    let nanos = column * u128::from(scene.recording.end().as_nanos()) / (room - 1);
    Some(Time::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX)))
}

fn struck<'a>(scene: &Scene<'a>) -> impl Iterator<Item = &'a Strike> {
    scene.recording.outcome.strikes.iter().filter(|strike| strike.skipped.is_none())
}

fn room(canvas: &Canvas<'_>) -> u16 {
    canvas.width() - LABEL - 1
}

fn column(canvas: &Canvas<'_>, scene: &Scene<'_>, at: Time) -> u16 {
    let end = u128::from(scene.recording.end().as_nanos().max(1));
    let room = u128::from(room(canvas));
    let column = u128::from(at.as_nanos()) * room.saturating_sub(1) / end;
    LABEL + column.min(room.saturating_sub(1)) as u16
}

fn density(canvas: &mut Canvas<'_>, scene: &Scene<'_>, y: u16) {
    canvas.put(1, y, "events", Tone::Plain);
    let (room, end) = (u64::from(room(canvas)), scene.recording.end().as_nanos());
    let until = |column: u64| {
        let at = u128::from(end + 1) * u128::from(column) / u128::from(room);
        scene.recording.before(Time::from_nanos(at as u64))
    };
    let counts: Vec<usize> = (0..room).map(|at| until(at + 1) - until(at)).collect();
    let most = counts.iter().copied().max().unwrap_or(0).max(1);
    for (x, count) in (LABEL..).zip(counts) {
        let level = (count * 8).div_ceil(most);
        canvas.glyph(x, y, BLOCKS[level.min(8)], Tone::Plain);
    }
}

/// Draws faults as intervals on one row, with a label where there is enough space.
fn stretches(canvas: &mut Canvas<'_>, scene: &Scene<'_>, y: u16, strikes: &[&Strike]) {
    let ends = strikes.iter().map(|strike| {
        let from = column(canvas, scene, strike.at);
        (from, column(canvas, scene, strike.until.unwrap_or(strike.at)))
    });
    let mut all: Vec<((u16, u16), &Strike)> = ends.zip(strikes.iter().copied()).collect();
    all.sort_by_key(|((from, until), _)| (*from, *until));
    for ((from, until), _) in &all {
        for x in from + 1..*until {
            canvas.glyph(x, y, '─', Tone::Fault);
        }
    }
    for ((from, until), strike) in &all {
        let (first, last) = match strike.kind.as_str() {
            "crash" | "wipe" => ('✕', '↻'),
            _ => ('├', '┤'),
        };
        canvas.glyph(*until, y, if until > from { last } else { first }, Tone::Fault);
        canvas.glyph(*from, y, first, Tone::Fault);
    }
    for (index, ((from, until), strike)) in all.iter().enumerate() {
        let marks = all.iter().flat_map(|((from, until), _)| [*from, *until]);
        let next = marks.filter(|x| x > from).min().unwrap_or(*until).min(*until);
        let room = usize::from(next.saturating_sub(*from)).saturating_sub(4);
        let alone = all.get(index + 1).is_none_or(|((other, _), _)| other > from);
        if room >= 3 && alone {
            let text = cut(&format!("{} {}", strike.kind, strike.whom), room);
            canvas.put(from + 2, y, &format!(" {text} "), Tone::Fault);
        }
    }
}

/// Draws the markers for the cursor, the violation and the bookmarks.
fn markers(canvas: &mut Canvas<'_>, scene: &Scene<'_>, y: u16) {
    let at = |id| scene.recording.event(id).map(|event| event.at);
    for (letter, id) in &scene.view.marks {
        if let Some(at) = at(*id) {
            canvas.glyph(column(canvas, scene, at), y, *letter, Tone::Bold);
        }
    }
    if let Some(violation) = scene.recording.violation() {
        canvas.glyph(column(canvas, scene, violation.at), y, '‼', Tone::Bad);
    }
    if let Some(at) = at(scene.view.cursor) {
        canvas.glyph(column(canvas, scene, at), y, '▼', Tone::Bold);
    }
}
