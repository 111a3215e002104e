//! Formats the calls of an experiment as a tree, for the terminal and for Markdown.

use crate::comparison::{detail_of, wrap};
use squall_engine::sim::{CallRow, Comparison};
use squall_explore::text::{to_single_line, truncate_end};

/// From this width on, the calls that only one run makes are in two columns.
const TWO_COLUMNS_MIN: usize = 110;
/// Deeper calls are not indented further.
const DEPTH_MAX: usize = 5;
/// How many lines a colliding call gets, unless it is shown whole.
const COLLIDING_LINES_MAX: usize = 3;
/// A word with a digit counts as an id from this length on, and a short row shows only its prefix.
const ID_LENGTH_MIN: usize = 20;
const ID_PREFIX: usize = 6;
/// The width of the marks that begin each line.
const MARGIN: usize = 4;

/// Returns the rows of the tree. The trace of an earlier release has only steps, without callers.
#[must_use]
pub fn list_rows(comparison: &Comparison) -> Vec<CallRow> {
    if !comparison.calls.is_empty() {
        return comparison.calls.clone();
    }
    let to_row = |(index, (request, text)): (usize, &(Option<usize>, String))| {
        let mut row = CallRow::default();
        (row.request, row.text, row.detail) =
            (*request, text.clone(), detail_of(comparison, index));
        row
    };
    comparison.steps.iter().enumerate().map(to_row).collect()
}

/// Returns true for a row that explains the finding: it collides, or differs without the fault.
pub(crate) fn is_marked(row: &CallRow) -> bool {
    row.detail.collides || row.only_in.is_some()
}

/// Says what the marks of `rows` mean.
#[must_use]
pub fn describe_marks(comparison: &Comparison, rows: &[CallRow]) -> String {
    let mut marks = Vec::new();
    if rows.iter().any(|row| row.only_in.is_some()) {
        marks.push("+ only with the fault, - only without it");
    }
    if rows.iter().any(|row| row.detail.collides) {
        let is_outage = comparison.requests.is_empty();
        marks.push(if is_outage { "* silent afterwards" } else { "* part of the race" });
    }
    marks.join(", ")
}

pub(crate) fn to_mark(row: &CallRow) -> char {
    match row.only_in {
        Some(CallRow::WITH_FAULT) => '+',
        Some(_) => '-',
        None if row.detail.collides => '*',
        None => ' ',
    }
}

pub(crate) fn to_letter(row: &CallRow) -> char {
    row.request.map_or(' ', |request| if request == 0 { 'A' } else { 'B' })
}

/// Returns who calls whom, or the node of a file operation.
pub(crate) fn describe_ends(CallRow { caller, callee, .. }: &CallRow) -> String {
    if caller.is_empty() { callee.clone() } else { format!("{caller} → {callee}") }
}

fn join_call(row: &CallRow, text: &str) -> String {
    let ends = describe_ends(row);
    let separator = if ends.is_empty() || text.is_empty() { "" } else { ": " };
    to_single_line(&format!("{ends}{separator}{text}"))
}

/// Keeps only the start of each long id, such as a UUID.
fn abbreviate_ids(text: &str) -> String {
    let is_part = |character: char| character.is_ascii_alphanumeric() || character == '-';
    let abbreviate = |piece: &str| {
        let (word, separator) =
            piece.split_at(piece.find(|character| !is_part(character)).unwrap_or(piece.len()));
        if word.len() < ID_LENGTH_MIN
            || !word.contains(|character: char| character.is_ascii_digit())
        {
            return piece.to_string();
        }
        format!("{}…{separator}", &word[..ID_PREFIX])
    };
    text.split_inclusive(|character| !is_part(character)).map(abbreviate).collect()
}

/// Fits a call and its response into one line. The response gets at least a third of it.
fn format_in_one_line(row: &CallRow, width: usize) -> String {
    let call = join_call(row, &abbreviate_ids(&row.text));
    if row.response.is_empty() {
        return truncate_end(&call, width);
    }
    let room = width.saturating_sub(call.chars().count()).max(width / 3);
    let response =
        truncate_end(&to_single_line(&format!(" ⇒ {}", abbreviate_ids(&row.response))), room);
    truncate_end(&call, width.saturating_sub(response.chars().count())) + &response
}

/// Formats a call with its response and its source line. A whole one also has the callers' lines.
fn format_in_lines(row: &CallRow, width: usize, is_whole: bool) -> Vec<String> {
    let text = row.detail.whole.as_ref().filter(|_| is_whole).unwrap_or(&row.text);
    let room = width.saturating_sub(2);
    let mut lines = wrap(&join_call(row, text), room);
    if !is_whole && lines.len() > COLLIDING_LINES_MAX {
        let rest = lines.split_off(COLLIDING_LINES_MAX - 1);
        lines.push(truncate_end(&rest.join(" "), room));
    }
    if !row.response.is_empty() {
        let response = wrap(&format!("⇒ {}", row.response), room);
        lines.extend(response.into_iter().take(if is_whole { usize::MAX } else { 1 }));
    }
    let sources = row.detail.lines.iter().take(if is_whole { usize::MAX } else { 1 });
    for (depth, line) in sources.enumerate() {
        lines.extend(wrap(&format!("{} {line}", if depth == 0 { "at" } else { "from" }), room));
    }
    lines.iter_mut().skip(1).for_each(|line| line.insert_str(0, "  "));
    lines
}

/// Formats a row in at most `width` columns.
#[must_use]
pub fn format_row(row: &CallRow, width: usize, is_whole: bool) -> Vec<String> {
    let half = (width - MARGIN.min(width)) / 2;
    let (offset, room) = match row.only_in.filter(|_| width >= TWO_COLUMNS_MIN) {
        Some(side) => (side.min(1) * (half + MARGIN), half - MARGIN),
        None => (0, width.saturating_sub(MARGIN)),
    };
    let indent = 2 * row.depth.min(DEPTH_MAX);
    let room = room.saturating_sub(indent).max(1);
    // The call at a fault and those of a race need their whole text.
    let lines = if is_whole || row.detail.collides || row.is_fault {
        format_in_lines(row, room, is_whole)
    } else {
        vec![format_in_one_line(row, room)]
    };
    let format_line = |(number, line): (usize, String)| {
        let mark = if number == 0 { to_mark(row) } else { ' ' };
        let text = format!("{:offset$}{mark} {} {:indent$}{line}", "", to_letter(row), "");
        text.trim_end().to_string()
    };
    lines.into_iter().enumerate().map(format_line).collect()
}

/// Formats all rows, after a line that explains any marks.
#[must_use]
pub fn format_tree(comparison: &Comparison, width: usize) -> Vec<String> {
    let rows = list_rows(comparison);
    let legend = Some(describe_marks(comparison, &rows)).filter(|text| !text.is_empty());
    let lines = rows.iter().flat_map(|row| format_row(row, width, false));
    legend.map(|text| truncate_end(&format!("({text})"), width)).into_iter().chain(lines).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn row_fits_any_width_and_gets_the_column_of_its_run() {
        let mut row = CallRow::default();
        (row.caller, row.callee, row.response) = ("api".into(), "db".into(), "200 é".into());
        (row.text, row.depth) = ("GET /items/123e4567-e89b-12d3-a456-426614174000/é".into(), 1);
        (row.request, row.only_in) = (Some(0), Some(CallRow::WITHOUT_FAULT));
        let line = "- A   api → db: GET /items/123e45…/é ⇒ 200 é";
        assert_eq!(format_row(&row, 80, false), [line]);
        assert_eq!(format_row(&row, 120, false), [format!("{:62}{line}", "")]);
        for (width, is_whole) in (30..130).flat_map(|width| [(width, false), (width, true)]) {
            let lines = format_row(&row, width, is_whole);
            assert!(lines.iter().all(|line| line.chars().count() <= width), "{lines:?}");
        }
    }
}
