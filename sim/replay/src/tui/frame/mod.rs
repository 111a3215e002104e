//! Renders one frame of the replay viewer, as a pure function of the recording, view, screen size
//! and theme.

mod bound;
mod browser;
mod canvas;
mod diagram;
mod experiment;
mod history;
mod lanes;
mod logs;
mod panels;
mod state;
mod svg;
mod theme;
mod timeline;

pub(crate) use browser::render_browser;
pub use lanes::abbreviate_name;
pub use svg::frame_to_svg;
pub use theme::{ColorDepth, Theme};

use crate::recording::Recording;
use crate::tui::keys::{format_count_hint, format_hints, help_lines};
use crate::tui::log_pane::LogPane;
use crate::tui::view::{Panel, Panes, Prompt, View};
use crate::what_if::available_changes;
use canvas::{Canvas, Row, TextStyle, plain_span};
use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use squall_engine::run::Ending;
use squall_explore::text::truncate_end;

/// The minimum screen size, as `(width, height)`.
pub const MIN_SCREEN_SIZE: (u16, u16) = (60, 16);

/// The recording and view state from which a frame is rendered.
pub(crate) struct RenderContext<'a> {
    pub(crate) recording: &'a Recording,
    pub(crate) view: &'a View,
    pub(crate) panes: &'a Panes,
}

/// Renders the viewer's screen into a cell buffer of the given size.
#[must_use]
pub fn render_frame(recording: &Recording, view: &View, size: (u16, u16), theme: Theme) -> Buffer {
    render_scene(&RenderContext { recording, view, panes: &Panes::default() }, size, theme)
}

pub(crate) fn render_scene(scene: &RenderContext<'_>, size: (u16, u16), theme: Theme) -> Buffer {
    render_screen(size, theme, &|canvas| {
        if scene.view.help.is_some() {
            draw_help_screen(canvas, scene);
        } else if let Some(pane) = &scene.panes.experiment {
            draw_title_bar(canvas, scene);
            experiment::draw_experiment(canvas, scene, pane);
            draw_status_line(canvas, scene);
        } else if let Some(pane) = &scene.panes.logs {
            draw_log_layout(canvas, scene, pane);
        } else if scene.view.alone {
            draw_maximized_panel(canvas, scene);
        } else if is_wide_screen(size) {
            draw_wide_layout(canvas, scene);
        } else if is_small_screen(size) {
            draw_narrow_layout(canvas, scene);
        } else {
            draw_medium_layout(canvas, scene);
        }
    })
}

/// Calls `draw` on an empty screen, unless the screen is too small.
fn render_screen(
    (width, height): (u16, u16),
    theme: Theme,
    draw: &dyn Fn(&mut Canvas<'_>),
) -> Buffer {
    let mut buffer = Buffer::empty(Rect::new(0, 0, width, height));
    let mut canvas = Canvas { buffer: &mut buffer, theme };
    if width < MIN_SCREEN_SIZE.0 || height < MIN_SCREEN_SIZE.1 {
        let (min_width, min_height) = MIN_SCREEN_SIZE;
        canvas.draw_text(
            0,
            0,
            &format!("the terminal is {width}x{height}, but needs {min_width}x{min_height}"),
            TextStyle::Plain,
        );
    } else {
        draw(&mut canvas);
    }
    theme.apply_ascii_fallback(&mut buffer);
    buffer
}

/// Renders a screen that has only a heading and lines of text.
pub(crate) fn render_text_page(
    heading: &str,
    lines: &[String],
    (width, height): (u16, u16),
    theme: Theme,
) -> Buffer {
    let mut buffer = Buffer::empty(Rect::new(0, 0, width, height));
    let mut canvas = Canvas { buffer: &mut buffer, theme };
    canvas.draw_rule(0, 0, width, heading);
    let rows: Vec<Row> = lines.iter().map(|line| vec![plain_span(line)]).collect();
    canvas.draw_rows(Rect::new(1, 1, width.saturating_sub(2), height.saturating_sub(1)), &rows);
    theme.apply_ascii_fallback(&mut buffer);
    buffer
}

/// Converts a rendered frame to plain text, with one line per row.
#[must_use]
pub fn frame_to_text(buffer: &Buffer) -> String {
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
pub fn is_small_screen((width, height): (u16, u16)) -> bool {
    width < 80 || height < 24
}

fn is_wide_screen((width, height): (u16, u16)) -> bool {
    width >= 120 && height >= 30
}

/// Handles a mouse click on a diagram row, the timeline or a panel tab. Returns true if the view
/// changed.
pub(crate) fn handle_click(
    recording: &Recording,
    view: &mut View,
    panes: &Panes,
    size: (u16, u16),
    (x, y): (u16, u16),
) -> bool {
    let (width, height) = size;
    let scene = RenderContext { recording, view, panes };
    if panes.experiment.is_some() {
        return false;
    } else if panes.logs.is_none()
        && let Some(panel) = panel_tab_at(&scene, size, (x, y))
    {
        view.panel = panel;
        return true;
    }
    let (bars, area) = if let Some(pane) = &panes.logs {
        (1..3, area_above_logs(size, pane))
    } else if is_wide_screen(size) {
        (1..5, Rect::new(0, 6, sidebar_column(width), height - 18))
    } else if is_small_screen(size) {
        (0..0, Rect::new(0, 2, width, height.saturating_sub(3)))
    } else {
        (1..3, Rect::new(0, 4, width, height - 12))
    };
    let to = match bars.contains(&y) {
        true => timeline::time_at_column(&scene, width, x).map(|at| recording.event_at_time(at)),
        false => diagram::event_at_row(&scene, area, y).filter(|_| x < area.right()),
    };
    crate::tui::navigation::jump_to(view, to);
    to.is_some()
}

/// Returns the panel whose tab is at the given screen position.
fn panel_tab_at(scene: &RenderContext<'_>, size: (u16, u16), (x, y): (u16, u16)) -> Option<Panel> {
    let (width, height) = size;
    let view = scene.view;
    let rows: Vec<(u16, u16, &[Panel])> = if view.alone {
        vec![(1, 2, &Panel::ALL)]
    } else if is_wide_screen(size) {
        let (left, history) = (sidebar_column(width), height - 12);
        vec![
            (5, left + 3, &SIDEBAR_PANELS),
            (history, 2, &[Panel::History]),
            (history, left + 3, &[Panel::Invariants]),
            (history + 7, 2, &[Panel::Event]),
        ]
    } else if is_small_screen(size) {
        Vec::new()
    } else {
        vec![(height - 8, 2, &Panel::ALL)]
    };
    let mut row = rows.iter().filter(|(at, ..)| *at == y);
    row.find_map(|(_, from, panels)| {
        let selected =
            if y == 5 && is_wide_screen(size) { sidebar_panel(view) } else { view.panel };
        let spans = layout_tabs(scene, *from, panels, selected);
        spans
            .into_iter()
            .find(|(_, from, text)| (*from..*from + text.chars().count() as u16).contains(&x))
    })
    .map(|(panel, ..)| panel)
}

fn draw_title_bar(canvas: &mut Canvas<'_>, scene: &RenderContext<'_>) {
    let RenderContext { recording, view, .. } = scene;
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
            recording.end_time()
        ),
        (None, false) => {
            let event = recording.event(view.cursor);
            let at = event.map(|event| event.at.to_string()).unwrap_or_default();
            format!("{}  seed {}  {} {at} ms", plan.name, plan.seed, view.cursor)
        }
    };
    let (right, tone) = match &outcome.ending {
        Ending::Passed => ("✓ passed".to_string(), TextStyle::Plain),
        Ending::Violated(violation) => {
            (format!("‼ FAIL {} {}", violation.property, violation.event), TextStyle::Violation)
        }
        Ending::Undecided(_) => ("· undecided".to_string(), TextStyle::Fault),
        Ending::OutOfSteps(_) => ("· out of steps".to_string(), TextStyle::Fault),
    };
    let at = usize::from(width).saturating_sub(right.chars().count() + 1);
    canvas.draw_text(1, 0, &truncate_end(&left, at.saturating_sub(3)), TextStyle::Bold);
    canvas.draw_text(at as u16, 0, &right, tone);
}

/// Draws the bottom line, which shows the open prompt, a status message or the key hints.
fn draw_status_line(canvas: &mut Canvas<'_>, scene: &RenderContext<'_>) {
    let view = scene.view;
    let (width, y) = (usize::from(canvas.width()), canvas.height() - 1);
    let (text, tone) = match (&view.input, format_count_hint(view), &view.remark) {
        (Some((prompt, text)), ..) => (format_prompt(scene, *prompt, text), TextStyle::Bold),
        (None, Some(count), _) => (count, TextStyle::Bold),
        (None, None, Some(remark)) => (remark.clone(), TextStyle::Bold),
        (None, None, None) => match &scene.panes.logs {
            _ if scene.panes.experiment.is_some() => {
                (experiment::HINTS.to_string(), TextStyle::Dim)
            }
            Some(pane) => logs::format_status(pane),
            None if scene.recording.has_programs() => {
                let own = "L logs  p packets  ";
                (own.to_string() + &format_hints(width - 2 - own.len()), TextStyle::Dim)
            }
            None => (format_hints(width - 2), TextStyle::Dim),
        },
    };
    canvas.draw_text(1, y, &truncate_end(&text, width.saturating_sub(2)), tone);
}

/// Formats a prompt followed by the text typed so far.
fn format_prompt(scene: &RenderContext<'_>, prompt: Prompt, text: &str) -> String {
    let front = match prompt {
        Prompt::Goto => ":",
        Prompt::Search | Prompt::Help => "/",
        Prompt::Filter => "filter: ",
        Prompt::SetMark => "name the bookmark (one letter): ",
        Prompt::GoMark => "bookmark: ",
        Prompt::Delay => "delay it by: ",
        Prompt::Export => "save:  t screen as text  s screen as SVG  m causal past as Mermaid ",
        Prompt::WhatIf => {
            let cursor = scene.view.cursor;
            let choice = |(key, what): &(char, String)| format!("{key} {what}");
            let choices: Vec<String> =
                available_changes(scene.recording, cursor).iter().map(choice).collect();
            return format!("what if, at {cursor}:  {}", choices.join("  "));
        }
    };
    format!("{front}{text}▌")
}

/// The panels that share the sidebar in the wide layout.
const SIDEBAR_PANELS: [Panel; 3] = [Panel::State, Panel::Faults, Panel::Net];

/// Returns the column of the line between the diagram and the sidebar.
fn sidebar_column(width: u16) -> u16 {
    width - width / 3 - 1
}

fn sidebar_panel(view: &View) -> Panel {
    if SIDEBAR_PANELS.contains(&view.panel) { view.panel } else { Panel::State }
}

fn draw_wide_layout(canvas: &mut Canvas<'_>, scene: &RenderContext<'_>) {
    let (width, height) = (canvas.width(), canvas.height());
    let left = sidebar_column(width);
    draw_title_bar(canvas, scene);
    timeline::draw_wide_timeline(canvas, scene, 1);
    let history = height - 12;
    let area = Rect::new(0, 5, left, history - 5);
    canvas.draw_rule(5, 0, width, &format_diagram_heading(scene));
    diagram::draw_diagram(canvas, scene, Rect { y: 6, height: area.height - 1, ..area });
    for y in 6..history + 7 {
        canvas.draw_text(left, y, "│", TextStyle::Dim);
    }
    let side = sidebar_panel(scene.view);
    canvas.draw_text(left, 5, "┬─ ", TextStyle::Dim);
    draw_tabs(canvas, scene, left + 3, 5, &SIDEBAR_PANELS, side);
    let panel_area = Rect::new(left + 2, 6, width - left - 2, history - 6);
    canvas.draw_rows(
        panel_area,
        &panels::render_panel(scene, side, panel_area.width, panel_area.height),
    );
    let panel_area = Rect::new(1, history + 1, left - 1, 6);
    let (title, rows) = bound::render_beside_properties(scene, panel_area).unwrap_or_else(|| {
        let rows = panels::render_panel(scene, Panel::History, panel_area.width, panel_area.height);
        (format_panel_title(scene, Panel::History), rows)
    });
    canvas.draw_rule(history, 0, width, &title);
    canvas.draw_text(left, history, "┼─ ", TextStyle::Dim);
    draw_tabs(canvas, scene, left + 3, history, &[Panel::Invariants], scene.view.panel);
    canvas.draw_rows(panel_area, &rows);
    let panel_area = Rect::new(left + 2, history + 1, width - left - 2, 6);
    canvas.draw_rows(
        panel_area,
        &panels::render_panel(scene, Panel::Invariants, panel_area.width, panel_area.height),
    );
    canvas.draw_rule(history + 7, 0, width, &format_panel_title(scene, Panel::Event));
    canvas.draw_text(left, history + 7, "┴", TextStyle::Dim);
    let panel_area = Rect::new(1, history + 8, width - 2, 3);
    canvas.draw_rows(
        panel_area,
        &panels::render_panel(scene, Panel::Event, panel_area.width, panel_area.height),
    );
    draw_status_line(canvas, scene);
}

fn draw_medium_layout(canvas: &mut Canvas<'_>, scene: &RenderContext<'_>) {
    let (width, height) = (canvas.width(), canvas.height());
    draw_title_bar(canvas, scene);
    timeline::draw_compact_timeline(canvas, scene, 1);
    canvas.draw_rule(3, 0, width, &format_diagram_heading(scene));
    let panel = height - 8;
    diagram::draw_diagram(canvas, scene, Rect::new(0, 4, width, panel - 4));
    canvas.draw_rule(panel, 0, width, "");
    draw_tabs(canvas, scene, 2, panel, &Panel::ALL, scene.view.panel);
    let panel_area = Rect::new(1, panel + 1, width - 2, 6);
    canvas.draw_rows(
        panel_area,
        &panels::render_panel(scene, scene.view.panel, panel_area.width, panel_area.height),
    );
    draw_status_line(canvas, scene);
}

fn draw_narrow_layout(canvas: &mut Canvas<'_>, scene: &RenderContext<'_>) {
    let (width, height) = (canvas.width(), canvas.height());
    draw_title_bar(canvas, scene);
    canvas.draw_rule(1, 0, width, &format_diagram_heading(scene));
    let overlay_height = if scene.view.popup { (height - 3) / 2 } else { 0 };
    diagram::draw_diagram(canvas, scene, Rect::new(0, 2, width, height - 3 - overlay_height));
    if overlay_height > 0 {
        let y = height - 1 - overlay_height;
        canvas.draw_rule(y, 0, width, "");
        draw_tabs(canvas, scene, 2, y, &Panel::ALL, scene.view.panel);
        let panel_area = Rect::new(1, y + 1, width - 2, overlay_height - 1);
        canvas.draw_rows(
            panel_area,
            &panels::render_panel(scene, scene.view.panel, panel_area.width, panel_area.height),
        );
    }
    draw_status_line(canvas, scene);
}

fn area_above_logs((width, height): (u16, u16), pane: &LogPane) -> Rect {
    if pane.is_maximized { Rect::new(0, 3, width, 0) } else { Rect::new(0, 4, width, height / 3) }
}

fn draw_log_layout(canvas: &mut Canvas<'_>, scene: &RenderContext<'_>, pane: &LogPane) {
    let area = area_above_logs((canvas.width(), canvas.height()), pane);
    draw_title_bar(canvas, scene);
    timeline::draw_compact_timeline(canvas, scene, 1);
    if !pane.is_maximized {
        canvas.draw_rule(3, 0, area.width, &format_diagram_heading(scene));
        diagram::draw_diagram(canvas, scene, area);
    }
    logs::draw_log_pane(canvas, scene, pane, area.bottom());
    draw_status_line(canvas, scene);
}

fn draw_maximized_panel(canvas: &mut Canvas<'_>, scene: &RenderContext<'_>) {
    let (width, height) = (canvas.width(), canvas.height());
    draw_title_bar(canvas, scene);
    canvas.draw_rule(1, 0, width, "");
    draw_tabs(canvas, scene, 2, 1, &Panel::ALL, scene.view.panel);
    let panel_area = Rect::new(1, 2, width - 2, height - 3);
    canvas.draw_rows(
        panel_area,
        &panels::render_panel(scene, scene.view.panel, panel_area.width, panel_area.height),
    );
    draw_status_line(canvas, scene);
}

fn draw_help_screen(canvas: &mut Canvas<'_>, scene: &RenderContext<'_>) {
    let (width, height) = (canvas.width(), canvas.height());
    draw_title_bar(canvas, scene);
    canvas.draw_rule(1, 0, width, "Keys  Esc closes, j and k scroll, / finds");
    let skip = usize::from(scene.view.help.unwrap_or(0));
    let all = help_lines(scene.view.panel).into_iter();
    let rows: Vec<Row> = all.skip(skip).map(|line| vec![plain_span(line)]).collect();
    canvas.draw_rows(Rect::new(1, 2, width - 2, height - 3), &rows);
    draw_status_line(canvas, scene);
}

/// Formats the diagram's heading, with the legend and the active filters.
fn format_diagram_heading(scene: &RenderContext<'_>) -> String {
    let view = scene.view;
    let mut text = "Space-time  < before  > after".to_string();
    if let Some(filter) = &view.filter {
        text += &format!("  filter: {}", filter.text());
    }
    if let Some((keep, at)) = view.keep {
        text += &format!("  {} of {at}", keep.name());
    }
    if scene.panes.is_unfolded {
        text += "  packets";
    }
    if scene.panes.is_outline {
        text += "  outline (s whole story, Esc all rows)";
    } else if view.story {
        let unnecessary =
            view.findings.as_ref().map_or(0, |findings| findings.unnecessary_step_count());
        text += &match (&view.findings, unnecessary) {
            (Some(_), 0) => "  story".to_string(),
            (Some(_), 1) => "  story, without 1 step that is not needed".to_string(),
            (Some(_), unnecessary) => {
                format!("  story, without {unnecessary} steps that are not needed")
            }
            (None, _) => "  what led to it".to_string(),
        };
    }
    if let Some(search) = &view.search {
        text += &format!("  /{}", search.text());
    }
    text
}

fn format_panel_title(scene: &RenderContext<'_>, panel: Panel) -> String {
    let number = Panel::ALL.iter().position(|other| *other == panel).unwrap_or(0) + 1;
    match scene.view.panel == panel {
        true => format!("[{number} {}]", panel.name()),
        false => format!("{number} {}", panel.name()),
    }
}

/// Returns the column and label of each panel tab. The selected tab's label is in brackets.
fn layout_tabs(
    scene: &RenderContext<'_>,
    mut x: u16,
    all: &[Panel],
    selected: Panel,
) -> Vec<(Panel, u16, String)> {
    let mut spans = Vec::new();
    for panel in all {
        let number = Panel::ALL.iter().position(|other| other == panel).unwrap_or(0) + 1;
        let panel_name = if scene.view.small { panel.short_name() } else { panel.name() };
        let mut name = format!("{number} {panel_name}");
        if *panel == Panel::Invariants && scene.recording.violation().is_some() {
            name += " ‼1";
        }
        let text = if *panel == selected { format!("[{name}]") } else { name };
        let from = x;
        x += text.chars().count() as u16 + 2;
        spans.push((*panel, from, text));
    }
    spans
}

fn draw_tabs(
    canvas: &mut Canvas<'_>,
    scene: &RenderContext<'_>,
    x: u16,
    y: u16,
    all: &[Panel],
    selected: Panel,
) {
    for (panel, x, text) in layout_tabs(scene, x, all, selected) {
        let tone = if panel == selected { TextStyle::Bold } else { TextStyle::Plain };
        canvas.draw_text(x, y, &format!("{text}  "), tone);
    }
}
