//! Renders one frame of the replay viewer, as a pure function of the recording, view, screen size
//! and theme.

mod bars;
mod canvas;
mod diagram;
mod history;
mod lanes;
mod look;
mod panels;
mod state;
mod svg;

pub use lanes::short_name;
pub use look::{Depth, Look};
pub use svg::as_svg;

use crate::keys::{counting, help, hints};
use crate::recording::Recording;
use crate::view::{Asks, Panel, View};
use crate::what_if::choices;
use canvas::{Canvas, Row, Tone, span};
use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use squall_engine::run::Ending;
use squall_explore::text::cut;

/// The minimum screen size, as `(width, height)`.
pub const SMALLEST: (u16, u16) = (60, 16);

/// The recording and view state from which a frame is rendered.
pub(crate) struct Scene<'a> {
    pub(crate) recording: &'a Recording,
    pub(crate) view: &'a View,
}

/// Renders the viewer's screen into a cell buffer of the given size.
#[must_use]
pub fn picture(
    recording: &Recording,
    view: &View,
    (width, height): (u16, u16),
    look: Look,
) -> Buffer {
    let mut buffer = Buffer::empty(Rect::new(0, 0, width, height));
    let mut canvas = Canvas { buffer: &mut buffer, look };
    let scene = Scene { recording, view };
    if width < SMALLEST.0 || height < SMALLEST.1 {
        let (least, most) = SMALLEST;
        canvas.put(
            0,
            0,
            &format!("the terminal is {width}x{height}, but needs {least}x{most}"),
            Tone::Plain,
        );
    } else if view.help.is_some() {
        helped(&mut canvas, &scene);
    } else if view.alone {
        alone(&mut canvas, &scene);
    } else if is_wide((width, height)) {
        wide(&mut canvas, &scene);
    } else if is_small((width, height)) {
        narrow(&mut canvas, &scene);
    } else {
        middle(&mut canvas, &scene);
    }
    look.finish(&mut buffer);
    buffer
}

/// Converts a rendered frame to plain text, with one line per row.
#[must_use]
pub fn as_text(buffer: &Buffer) -> String {
    let width = usize::from(buffer.area.width).max(1);
    let rows = buffer.content.chunks(width);
    let line = |row: &[ratatui::buffer::Cell]| {
        let line: String = row.iter().map(|cell| cell.symbol()).collect();
        format!("{}\n", line.trim_end())
    };
    rows.map(line).collect()
}

/// Returns true if the screen is so small that panels must overlay the diagram.
#[must_use]
pub fn is_small((width, height): (u16, u16)) -> bool {
    width < 80 || height < 24
}

fn is_wide((width, height): (u16, u16)) -> bool {
    width >= 120 && height >= 30
}

/// Handles a mouse click on a diagram row, the timeline or a panel tab. Returns true if the view
/// changed.
pub(crate) fn click(
    recording: &Recording,
    view: &mut View,
    size: (u16, u16),
    (x, y): (u16, u16),
) -> bool {
    let (width, height) = size;
    let scene = Scene { recording, view };
    if let Some(panel) = clicked(&scene, size, (x, y)) {
        view.panel = panel;
        return true;
    }
    let (bars, area) = if is_wide(size) {
        (1..5, Rect::new(0, 6, width - 41, height - 18))
    } else if is_small(size) {
        (0..0, Rect::new(0, 2, width, height.saturating_sub(3)))
    } else {
        (1..3, Rect::new(0, 4, width, height - 12))
    };
    let to = match bars.contains(&y) {
        true => bars::at(&scene, width, x).map(|at| recording.at_time(at)),
        false => diagram::at(&scene, area, y).filter(|_| x < area.right()),
    };
    crate::moves::jump(view, to);
    to.is_some()
}

/// Returns the panel whose tab is at the given screen position.
fn clicked(scene: &Scene<'_>, size: (u16, u16), (x, y): (u16, u16)) -> Option<Panel> {
    let (width, height) = size;
    let view = scene.view;
    let rows: Vec<(u16, u16, &[Panel])> = if view.alone {
        vec![(1, 2, &Panel::ALL)]
    } else if is_wide(size) {
        let (left, history) = (width - 41, height - 12);
        vec![
            (5, left + 3, &BESIDE),
            (history, 2, &[Panel::History]),
            (history, left + 3, &[Panel::Invariants]),
            (history + 7, 2, &[Panel::Event]),
        ]
    } else if is_small(size) {
        Vec::new()
    } else {
        vec![(height - 8, 2, &Panel::ALL)]
    };
    let mut row = rows.iter().filter(|(at, ..)| *at == y);
    row.find_map(|(_, from, panels)| {
        let shown = if y == 5 && is_wide(size) { beside(view) } else { view.panel };
        let spans = spans(scene, *from, panels, shown);
        spans
            .into_iter()
            .find(|(_, from, text)| (*from..*from + text.chars().count() as u16).contains(&x))
    })
    .map(|(panel, ..)| panel)
}

fn title(canvas: &mut Canvas<'_>, scene: &Scene<'_>) {
    let Scene { recording, view } = scene;
    let (plan, outcome) = (&recording.header.plan, &recording.outcome);
    let width = canvas.width();
    let wide = width >= 120;
    let digest = &outcome.digest.to_string();
    let left = match (&view.what_if, wide) {
        (Some(what), true) => format!("squall replay  what if {what}  (b back)"),
        (Some(what), false) => format!("what if {what}"),
        (None, true) => format!(
            "squall replay  {} · seed {} · {} events in {} ms · digest {digest}",
            plan.name,
            plan.seed,
            outcome.events,
            recording.end()
        ),
        (None, false) => {
            let event = recording.event(view.cursor);
            let at = event.map(|event| event.at.to_string()).unwrap_or_default();
            format!("{}  seed {}  {} {at} ms", plan.name, plan.seed, view.cursor)
        }
    };
    let (right, tone) = match &outcome.ending {
        Ending::Passed => ("✓ passed".to_string(), Tone::Plain),
        Ending::Violated(violation) => {
            (format!("‼ FAIL {} {}", violation.property, violation.event), Tone::Bad)
        }
        Ending::Undecided(_) => ("· undecided".to_string(), Tone::Fault),
        Ending::OutOfSteps(_) => ("· out of steps".to_string(), Tone::Fault),
    };
    let at = usize::from(width).saturating_sub(right.chars().count() + 1);
    canvas.put(1, 0, &cut(&left, at.saturating_sub(3)), Tone::Bold);
    canvas.put(at as u16, 0, &right, tone);
}

/// Draws the bottom line, which shows the open prompt, a status message or the key hints.
fn bottom(canvas: &mut Canvas<'_>, scene: &Scene<'_>) {
    let view = scene.view;
    let (width, y) = (usize::from(canvas.width()), canvas.height() - 1);
    let (text, tone) = match (&view.input, counting(view), &view.remark) {
        (Some((asks, text)), ..) => (asked(scene, *asks, text), Tone::Bold),
        (None, Some(count), _) => (count, Tone::Bold),
        (None, None, Some(remark)) => (remark.clone(), Tone::Bold),
        (None, None, None) => (hints(width.saturating_sub(2)), Tone::Dim),
    };
    canvas.put(1, y, &cut(&text, width.saturating_sub(2)), tone);
}

/// Formats a prompt followed by the text typed so far.
fn asked(scene: &Scene<'_>, asks: Asks, text: &str) -> String {
    let front = match asks {
        Asks::Goto => ":",
        Asks::Search | Asks::Help => "/",
        Asks::Filter => "filter: ",
        Asks::SetMark => "name the bookmark (one letter): ",
        Asks::GoMark => "bookmark: ",
        Asks::Delay => "delay it by: ",
        Asks::Export => "save:  t screen as text  s screen as SVG  m causal past as Mermaid ",
        Asks::WhatIf => {
            let cursor = scene.view.cursor;
            let choice = |(key, what): &(char, String)| format!("{key} {what}");
            let choices: Vec<String> =
                choices(scene.recording, cursor).iter().map(choice).collect();
            return format!("what if, at {cursor}:  {}", choices.join("  "));
        }
    };
    format!("{front}{text}▌")
}

/// The panels that share the sidebar in the wide layout.
const BESIDE: [Panel; 3] = [Panel::State, Panel::Faults, Panel::Net];

fn beside(view: &View) -> Panel {
    if BESIDE.contains(&view.panel) { view.panel } else { Panel::State }
}

fn wide(canvas: &mut Canvas<'_>, scene: &Scene<'_>) {
    let (width, height) = (canvas.width(), canvas.height());
    let left = width - 41;
    title(canvas, scene);
    bars::wide(canvas, scene, 1);
    let history = height - 12;
    let area = Rect::new(0, 5, left, history - 5);
    canvas.rule(5, 0, width, &heading(scene));
    diagram::diagram(canvas, scene, Rect { y: 6, height: area.height - 1, ..area });
    for y in 6..history + 7 {
        canvas.put(left, y, "│", Tone::Dim);
    }
    let side = beside(scene.view);
    canvas.put(left, 5, "┬─ ", Tone::Dim);
    tabs(canvas, scene, left + 3, 5, &BESIDE, side);
    let room = Rect::new(left + 2, 6, width - left - 2, history - 6);
    canvas.rows(room, &panels::panel(scene, side, room.width, room.height));
    canvas.rule(history, 0, width, &titled(scene, Panel::History));
    canvas.put(left, history, "┼─ ", Tone::Dim);
    tabs(canvas, scene, left + 3, history, &[Panel::Invariants], scene.view.panel);
    let room = Rect::new(1, history + 1, left - 1, 6);
    canvas.rows(room, &panels::panel(scene, Panel::History, room.width, room.height));
    let room = Rect::new(left + 2, history + 1, width - left - 2, 6);
    canvas.rows(room, &panels::panel(scene, Panel::Invariants, room.width, room.height));
    canvas.rule(history + 7, 0, width, &titled(scene, Panel::Event));
    canvas.put(left, history + 7, "┴", Tone::Dim);
    let room = Rect::new(1, history + 8, width - 2, 3);
    canvas.rows(room, &panels::panel(scene, Panel::Event, room.width, room.height));
    bottom(canvas, scene);
}

fn middle(canvas: &mut Canvas<'_>, scene: &Scene<'_>) {
    let (width, height) = (canvas.width(), canvas.height());
    title(canvas, scene);
    bars::middle(canvas, scene, 1);
    canvas.rule(3, 0, width, &heading(scene));
    let panel = height - 8;
    diagram::diagram(canvas, scene, Rect::new(0, 4, width, panel - 4));
    canvas.rule(panel, 0, width, "");
    tabs(canvas, scene, 2, panel, &Panel::ALL, scene.view.panel);
    let room = Rect::new(1, panel + 1, width - 2, 6);
    canvas.rows(room, &panels::panel(scene, scene.view.panel, room.width, room.height));
    bottom(canvas, scene);
}

fn narrow(canvas: &mut Canvas<'_>, scene: &Scene<'_>) {
    let (width, height) = (canvas.width(), canvas.height());
    title(canvas, scene);
    canvas.rule(1, 0, width, &heading(scene));
    let over = if scene.view.popup { (height - 3) / 2 } else { 0 };
    diagram::diagram(canvas, scene, Rect::new(0, 2, width, height - 3 - over));
    if over > 0 {
        let y = height - 1 - over;
        canvas.rule(y, 0, width, "");
        tabs(canvas, scene, 2, y, &Panel::ALL, scene.view.panel);
        let room = Rect::new(1, y + 1, width - 2, over - 1);
        canvas.rows(room, &panels::panel(scene, scene.view.panel, room.width, room.height));
    }
    bottom(canvas, scene);
}

fn alone(canvas: &mut Canvas<'_>, scene: &Scene<'_>) {
    let (width, height) = (canvas.width(), canvas.height());
    title(canvas, scene);
    canvas.rule(1, 0, width, "");
    tabs(canvas, scene, 2, 1, &Panel::ALL, scene.view.panel);
    let room = Rect::new(1, 2, width - 2, height - 3);
    canvas.rows(room, &panels::panel(scene, scene.view.panel, room.width, room.height));
    bottom(canvas, scene);
}

fn helped(canvas: &mut Canvas<'_>, scene: &Scene<'_>) {
    let (width, height) = (canvas.width(), canvas.height());
    title(canvas, scene);
    canvas.rule(1, 0, width, "Keys  Esc closes, j and k scroll, / finds");
    let skip = usize::from(scene.view.help.unwrap_or(0));
    let all = help(scene.view.panel).into_iter();
    let rows: Vec<Row> = all.skip(skip).map(|line| vec![span(line)]).collect();
    canvas.rows(Rect::new(1, 2, width - 2, height - 3), &rows);
    bottom(canvas, scene);
}

/// Formats the diagram's heading, with the legend and the active filters.
fn heading(scene: &Scene<'_>) -> String {
    let view = scene.view;
    let mut text = "Space-time  < before  > after".to_string();
    if let Some(filter) = &view.filter {
        text += &format!("  filter: {}", filter.text());
    }
    if let Some((keep, at)) = view.keep {
        text += &format!("  {} of {at}", keep.name());
    }
    if view.story {
        let spare = view.findings.as_ref().map_or(0, |found| found.spare());
        text += &match (&view.findings, spare) {
            (Some(_), 0) => "  story".to_string(),
            (Some(_), spare) => format!("  story, without {spare} steps that are not needed"),
            (None, _) => "  what led to it".to_string(),
        };
    }
    if let Some(search) = &view.search {
        text += &format!("  /{}", search.text());
    }
    text
}

fn titled(scene: &Scene<'_>, panel: Panel) -> String {
    let number = Panel::ALL.iter().position(|other| *other == panel).unwrap_or(0) + 1;
    match scene.view.panel == panel {
        true => format!("[{number} {}]", panel.name()),
        false => format!("{number} {}", panel.name()),
    }
}

/// Returns the column and label of each panel tab. The selected tab's label is in brackets.
fn spans(scene: &Scene<'_>, mut x: u16, all: &[Panel], shown: Panel) -> Vec<(Panel, u16, String)> {
    let mut spans = Vec::new();
    for panel in all {
        let number = Panel::ALL.iter().position(|other| other == panel).unwrap_or(0) + 1;
        let called = if scene.view.small { panel.short() } else { panel.name() };
        let mut name = format!("{number} {called}");
        if *panel == Panel::Invariants && scene.recording.violation().is_some() {
            name += " ‼1";
        }
        let text = if *panel == shown { format!("[{name}]") } else { name };
        let from = x;
        x += text.chars().count() as u16 + 2;
        spans.push((*panel, from, text));
    }
    spans
}

fn tabs(canvas: &mut Canvas<'_>, scene: &Scene<'_>, x: u16, y: u16, all: &[Panel], shown: Panel) {
    for (panel, x, text) in spans(scene, x, all, shown) {
        let tone = if panel == shown { Tone::Bold } else { Tone::Plain };
        canvas.put(x, y, &format!("{text}  "), tone);
    }
}
