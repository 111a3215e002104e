//! Renders the sweep browser: a list above the preview of its selected entry.

use super::canvas::{Canvas, Row, TextStyle, plain_span};
use super::diagram::{fit_row, is_fault};
use super::{Theme, render_screen};
use crate::Recording;
use crate::tui::browser::sweep::{FAILURE_HEADINGS, Failure, GROUP_HEADINGS, Group};
use crate::tui::browser::{Browser, Preview};
use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use squall_engine::event::{Event, EventKind};
use squall_explore::text::{to_single_line, truncate_end, truncate_middle, wrap_words};

const MESSAGE_LINES_MAX: usize = 4;

pub(crate) fn render_browser(browser: &Browser<'_>, size: (u16, u16), theme: Theme) -> Buffer {
    render_screen(size, theme, &|canvas| {
        canvas.draw_text(1, 0, &browser.sweep.title, TextStyle::Bold);
        if let Some((group, failure)) = browser.selected() {
            let top = draw_list(canvas, browser, group);
            draw_preview(canvas, browser, (group, failure), top);
        }
        let other = if browser.failure.is_some() { "h groups" } else { "l its runs" };
        let hints =
            format!("j/k  Enter replay  {other}  s shrink  v verify  p pack  b baseline  q quit");
        let (text, tone) = match (&browser.input, &browser.remark) {
            (Some(path), _) => {
                (format!("add this group to the baseline: {path}▌"), TextStyle::Bold)
            }
            (_, Some(remark)) => (to_single_line(remark), TextStyle::Bold),
            _ if browser.is_opening && matches!(browser.preview, Preview::Loading(_)) => {
                ("the replay opens once the run is loaded".to_string(), TextStyle::Bold)
            }
            _ => (hints, TextStyle::Dim),
        };
        canvas.draw_text(1, size.1 - 1, &text, tone);
    })
}

/// Draws the groups, or the failures of `group`. Returns the first row below them.
fn draw_list(canvas: &mut Canvas<'_>, browser: &Browser<'_>, group: &Group) -> u16 {
    let (width, groups) = (canvas.width(), &browser.sweep.groups);
    let (name, headings, at, count) = match browser.failure {
        Some(at) => ("Repro", FAILURE_HEADINGS, at, group.failures.len()),
        None => ("Group", GROUP_HEADINGS, browser.group, groups.len()),
    };
    canvas.draw_rule(1, 0, width, &format!("{name} {} of {count}", at + 1));
    canvas.draw_text(2, 2, headings, TextStyle::Dim);
    let height = count.min(usize::from(canvas.height()) / 4);
    let room = usize::from(width) - 3;
    let first = at.saturating_sub(height / 2).min(count - height);
    for (y, index) in (3..).zip(first..first + height) {
        let (line, tone) = match browser.failure {
            Some(_) => (truncate_end(&group.failures[index].line, room), TextStyle::Plain),
            None if groups[index].is_new() => (groups[index].line(), TextStyle::Plain),
            None => (groups[index].line(), TextStyle::Dim),
        };
        let (mark, tone) = if index == at { ('▌', TextStyle::Cursor) } else { (' ', tone) };
        canvas.draw_glyph(0, y, mark, TextStyle::Bold);
        canvas.draw_text(2, y, &truncate_middle(&line, room), tone);
    }
    3 + height as u16
}

fn draw_preview(
    canvas: &mut Canvas<'_>,
    browser: &Browser<'_>,
    (group, failure): (&Group, &Failure),
    top: u16,
) {
    let area = Rect::new(1, top + 1, canvas.width() - 2, canvas.height() - top - 2);
    let (width, own) = (usize::from(area.width), &group.findings[0]);
    let (heading, rows) = match &browser.command {
        Some(command) => {
            let progress = break_line(&command.progress(), width, TextStyle::Bold);
            let rows =
                command.lines.iter().flat_map(|line| break_line(line, width, TextStyle::Plain));
            (command.describe(), progress.into_iter().chain(rows).collect())
        }
        None => {
            let heading = format!("{} · {}", own.signature, own.scenario);
            (heading, preview_rows(browser, group, failure, width))
        }
    };
    let hidden = rows.len().saturating_sub(area.height.into());
    browser.scroll.set(browser.scroll.get().min(hidden));
    canvas.draw_rule(top, 0, canvas.width(), &to_single_line(&heading));
    if hidden > 0 {
        canvas.draw_text(area.right() - 12, top, " J/K scroll ", TextStyle::Bold);
    }
    canvas.draw_rows(area, &rows[browser.scroll.get()..]);
}

/// Wraps a line at exactly `width` characters, so that no text or column spacing is lost.
fn break_line(line: &str, width: usize, tone: TextStyle) -> Vec<Row> {
    let characters: Vec<char> = to_single_line(line).chars().collect();
    characters.chunks(width).map(|part| vec![(part.iter().collect(), tone)]).collect()
}

fn preview_rows(browser: &Browser<'_>, group: &Group, failure: &Failure, width: usize) -> Vec<Row> {
    let preview = &browser.preview;
    let heading = |text: &str| vec![(text.to_string(), TextStyle::Bold)];
    let message = match preview {
        Preview::Ready(run) => run.0.recording.violation().map_or_else(
            || format!("The run ends {}.", run.0.recording.describe_ending()),
            |violation| violation.sentence.clone(),
        ),
        _ => failure.sentence.clone(),
    };
    let message = wrap_words(&to_single_line(&message), width).into_iter().take(MESSAGE_LINES_MAX);
    let mut rows: Vec<Row> = message.map(|line| vec![(line, TextStyle::Violation)]).collect();
    rows.extend(group.common.first().map(|_| heading("In common")));
    for common in &group.common {
        let room = width.saturating_sub(common.counts.len() + 3);
        let text = truncate_middle(&to_single_line(&common.description), room);
        rows.push(vec![plain_span(format!(" {text}: ")), (common.counts.clone(), TextStyle::Dim)]);
    }
    let overlaps = browser.sweep.describe_overlaps(group).join("; ");
    rows.extend(break_line(&overlaps, width, TextStyle::Dim));
    rows.push(match preview {
        Preview::Ready(run) => {
            heading(&format!("Story of seed {}", run.0.recording.header.plan.seed))
        }
        _ => heading("Story"),
    });
    let mut notes = vec![failure.repro().display().to_string()];
    match preview {
        Preview::Loading(task) => rows.push(vec![plain_span(task.describe(" loading"))]),
        Preview::Missing(reason) => rows.extend(break_line(reason, width, TextStyle::Fault)),
        Preview::Ready(run) => {
            rows.extend(story_rows(&run.0.recording, width));
            let varied = run.0.recording.header.plan.varied.iter();
            notes.extend(varied.map(|(key, value)| format!("{key} = {value}")));
            notes.extend(run.0.notes.iter().cloned());
        }
    }
    rows.push(heading("Repro"));
    rows.extend(notes.iter().flat_map(|it| break_line(&format!(" {it}"), width, TextStyle::Dim)));
    rows
}

fn story_rows(recording: &Recording, width: usize) -> Vec<Row> {
    let Some(story) = recording.story() else { return Vec::new() };
    let ids = if recording.has_programs() { &story.outline } else { &story.events };
    let events: Vec<Event> = ids.iter().filter_map(|id| recording.event(*id)).collect();
    let place =
        |event: &Event| truncate_end(&recording.locate_row(recording.row_ends(event), "→"), 20);
    let places = events.iter().map(|event| place(event).chars().count()).max().unwrap_or(0);
    let row = |event: &Event| {
        let (mark, tone) = match event.kind {
            _ if recording.is_evidence(event.id) => ('‼', TextStyle::Bold),
            kind if is_fault(kind) => (' ', TextStyle::Fault),
            _ if recording.has_novel_line(event.id) => ('*', TextStyle::Changed),
            _ => (' ', TextStyle::Plain),
        };
        let front = format!("{mark}{:>9} {:<places$} ", event.at.to_string(), place(event));
        let room = width.saturating_sub(front.chars().count());
        let (text, role) = (recording.describe_row(event), recording.new_role(event));
        // Wrap a crash's lost writes and a batch of requests, which rarely fit on one line.
        let is_list = event.kind == EventKind::Crash || recording.request_count(event.id) > 1;
        let lines = if is_list && role.is_none() {
            wrap_words(&truncate_end(&text, room * 5 / 2), room)
        } else {
            vec![fit_row(recording, &text, role, room)]
        };
        let fronts = std::iter::once(front).chain(std::iter::repeat(" ".repeat(width - room)));
        fronts.zip(lines).map(move |(front, line)| vec![(front, TextStyle::Dim), (line, tone)])
    };
    events.iter().flat_map(row).collect()
}
