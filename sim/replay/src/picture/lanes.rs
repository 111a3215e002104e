//! Lays out and draws the vertical lanes of the space-time diagram.

use super::Scene;
use super::canvas::{Canvas, Tone};
use crate::groups::Groups;
use crate::recording::Recording;
use crate::status::Status;
use crate::view::Group;
use ratatui::layout::Rect;
use squall_engine::event::{Event, EventKind};
use squall_engine::ids::{EventId, NodeId};
use squall_explore::text::cut;

/// The horizontal layout of a diagram row.
pub(crate) struct Columns {
    pub(crate) groups: Groups,
    pub(crate) numbers: usize,
    pub(crate) times: usize,
    /// The screen column at which the lanes start.
    pub(crate) lanes: u16,
    pitch: u16,
    /// Index of the first visible lane.
    pub(crate) first: usize,
    count: usize,
    pub(crate) text: u16,
    pub(crate) right: u16,
}

impl Columns {
    pub(crate) fn new(scene: &Scene<'_>, area: Rect) -> Columns {
        let Scene { recording, view } = scene;
        let groups = Groups::of(recording, view.group);
        let numbers = recording.last().to_string().len().max(4);
        let times = recording.end().to_string().len().max(5);
        let lanes = area.x + (numbers + times + 4) as u16;
        // Story steps are full sentences, so reserve more width for the text.
        let words = match (view.story && view.findings.is_some(), area.width >= 79) {
            (true, true) => 42,
            (false, true) => 33,
            (_, false) => 22,
        };
        let (all, room) = (groups.len(), area.right().saturating_sub(lanes));
        // Prefer showing all lanes over showing more text. If there are too many lanes, show a
        // subset.
        let words = words.min(room.saturating_sub(all as u16 * 3).max(26));
        let room = room.saturating_sub(words);
        let widest = match view.group {
            Group::Each if area.width >= 79 => 5,
            Group::Each => 4,
            Group::Kind | Group::Zone => 10,
        };
        let fits = |pitch: &u16| all as u16 * pitch <= room;
        let pitch = (3..=widest).rev().find(fits).unwrap_or(3);
        let count = usize::from(room / pitch).clamp(1, all.max(1)).min(all);
        // Scroll so that the lanes of the current event stay visible.
        let event = recording.event(view.cursor);
        let own = event.map(|event| ends(recording, &event)).unwrap_or_default();
        let own = own.iter().flatten().map(|lane| groups.lane(*lane));
        let (least, most) = (own.clone().min().unwrap_or(0), own.max().unwrap_or(0));
        let first = match most - least < count {
            // Centre the event's lanes, rounding to a multiple of four so that not every step
            // scrolls.
            true => ((least + most).saturating_sub(count) / 2 / 4 * 4)
                .clamp((most + 1).saturating_sub(count), least),
            false => (most + 1).saturating_sub(count),
        };
        let first = first.min(all - count);
        let text = lanes + count as u16 * pitch;
        Columns { groups, numbers, times, lanes, pitch, first, count, text, right: area.right() }
    }

    /// Returns the screen column of a lane, or `None` if the lane is scrolled out of view.
    pub(crate) fn of(&self, lane: usize) -> Option<u16> {
        let index = lane.checked_sub(self.first).filter(|index| *index < self.count)?;
        Some(self.lanes + 1 + index as u16 * self.pitch)
    }

    pub(crate) fn shown(&self) -> std::ops::Range<usize> {
        self.first..self.first + self.count
    }

    /// Returns true if a lane is drawn in screen column `x`.
    pub(crate) fn crosses(&self, x: u16) -> bool {
        let offset = x.checked_sub(self.lanes + 1);
        offset.is_some_and(|offset| offset % self.pitch == 0 && x < self.text)
    }
}

/// Returns the sender's and receiver's lanes for a message. Other events have no sender.
pub(crate) fn ends(recording: &Recording, event: &Event) -> [Option<usize>; 2] {
    let lane = |id: NodeId| recording.lane_of(id);
    match event.kind {
        EventKind::Deliver { from, .. } => [lane(from), event.place.and_then(lane)],
        EventKind::Lost { from, to, .. } => [lane(from), lane(to)],
        _ => [None, event.place.and_then(lane)],
    }
}

/// Draws the lane names, and the number of lanes scrolled out of view on each side.
pub(crate) fn heading(canvas: &mut Canvas<'_>, columns: &Columns, area: Rect) {
    let (left, right) = (columns.first, columns.groups.len() - columns.shown().end);
    let mark = if left > 0 { format!(" {left}+ ") } else { String::new() };
    // Only two cells are free before the first lane, so a longer overflow marker shifts the `ms`
    // label left.
    let times = (columns.times + 2).saturating_sub(mark.len()).min(columns.times);
    let numbers = columns.numbers;
    let front = format!(" {:>numbers$} {:>times$}", "seq", "ms");
    canvas.put(area.x, area.y, &front, Tone::Dim);
    canvas.put(area.x + front.len() as u16, area.y, &mark, Tone::Bold);
    for lane in columns.shown() {
        let Some(x) = columns.of(lane) else { continue };
        let name = short_name(&columns.groups.names[lane], usize::from(columns.pitch) - 1);
        canvas.put(x - u16::from(name.len() > 1), area.y, &name, Tone::Bold);
    }
    let words = if right > 0 { format!("+{right}  event") } else { "event".to_string() };
    canvas.put(columns.text, area.y, &words, Tone::Dim);
}

/// Abbreviates a name to `width` characters, keeping its number: `balancer1` becomes `ba1`, or just
/// `1`.
#[must_use]
pub fn short_name(name: &str, width: usize) -> String {
    if name.len() <= width {
        return name.to_string();
    }
    let number = name.trim_start_matches(|letter: char| !letter.is_ascii_digit() && letter != '*');
    if number.len() >= width {
        return number.to_string();
    }
    let letters: String = name.chars().take(width.saturating_sub(number.len()).max(1)).collect();
    format!("{letters}{number}")
}

pub(crate) fn sides(canvas: &mut Canvas<'_>, scene: &Scene<'_>, columns: &Columns, y: u16) {
    let width = columns.numbers + columns.times + 2;
    canvas.put(0, y, &format!("{:>width$}", "side"), Tone::Fault);
    let side =
        |lane: &usize| scene.recording.side(scene.recording.lanes[*lane].id, scene.view.cursor);
    for lane in columns.shown() {
        let Some(x) = columns.of(lane) else { continue };
        let mut letters: Vec<&str> = columns.groups.members[lane].iter().map(side).collect();
        letters.sort_unstable();
        letters.dedup();
        let letters = cut(&letters.concat(), usize::from(columns.pitch) - 1);
        canvas.put(x, y, &letters, Tone::Fault);
    }
}

/// Draws each lane's vertical line on one row.
pub(crate) fn gutter(
    canvas: &mut Canvas<'_>,
    recording: &Recording,
    columns: &Columns,
    y: u16,
    at: EventId,
    instead: Option<char>,
) {
    for lane in columns.shown() {
        let Some(x) = columns.of(lane) else { continue };
        let lines = columns.groups.members[lane].iter().map(|one| line(recording, *one, at));
        // For a grouped lane, show the highest-ranked member: leader, then follower, then down.
        let (_, glyph, tone) =
            lines.max_by_key(|(rank, ..)| *rank).unwrap_or((0, ' ', Tone::Plain));
        canvas.glyph(x, y, instead.filter(|_| glyph != ' ').unwrap_or(glyph), tone);
    }
}

/// Returns the rank, glyph and style of a participant's line: heavy for a leader, dashed for a
/// candidate, and blank for a node that is down.
fn line(recording: &Recording, lane: usize, at: EventId) -> (u8, char, Tone) {
    let Some(node) = lane.checked_sub(recording.header.clients.len()) else {
        return (2, '│', Tone::Dim);
    };
    match (recording.status(node, at), recording.role(node, at)) {
        (Status::Down, _) => (0, ' ', Tone::Plain),
        (Status::Paused, _) => (1, '┆', Tone::Fault),
        (Status::Up, role) if role.contains("candidate") => (3, '╎', Tone::Plain),
        (Status::Up, "leader" | "primary" | "master" | "coordinator" | "active" | "chief") => {
            (4, '┃', Tone::Lead)
        }
        (Status::Up, _) => (2, '│', Tone::Dim),
    }
}
