//! Shortens a report so that it fits on one screen of a terminal.
//!
//! Lines are not wrapped here. They are counted as the rows that they take once they are wrapped.

use super::format_count;
use std::collections::BTreeSet;

const COLUMNS: usize = 80;
/// The rows of a screen, less one for the prompt.
const ROWS: usize = 23;
/// The rows that a verdict may take.
const VERDICT_ROWS: usize = 6;
const FOOTER: &str = "shortened to fit one screen; add --full to see everything";

/// How much of a text report is printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Detail {
    /// The most important lines that fit in 24 rows of 80 columns.
    OneScreen,
    /// All lines.
    Full,
}

/// A line of a report, with the rules for shortening it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RankedLine {
    pub(super) text: String,
    /// Lines with a lower rank are kept first.
    pub(super) rank: usize,
    /// The rows that the line may take if the report is too long.
    pub(super) max_rows: usize,
}

impl RankedLine {
    pub(super) fn new(text: impl Into<String>, rank: usize, max_rows: usize) -> RankedLine {
        RankedLine { text: text.into(), rank, max_rows }
    }

    /// Splits `text` into lines that are kept before all others.
    pub(super) fn essential(text: &str) -> impl Iterator<Item = RankedLine> {
        text.lines().map(|line| RankedLine::new(line, 0, 3))
    }
}

/// Tracks how much of the screen a report has used.
#[derive(Debug, Default)]
pub(super) struct Screen {
    used_rows: usize,
    is_shortened: bool,
}

impl Screen {
    /// Counts text that is printed as it is.
    pub(super) fn reserve(&mut self, text: &str) {
        self.used_rows += text.lines().map(count_rows).sum::<usize>();
    }

    /// Returns the text to print for a verdict, of which no line is omitted.
    pub(super) fn fit_verdict(&mut self, text: &str) -> String {
        let fitted: String = text.lines().map(|line| clip(line, VERDICT_ROWS) + "\n").collect();
        self.is_shortened |= fitted != text;
        self.reserve(&fitted);
        fitted
    }

    /// Returns true if all of `lines` fit in the rest of the screen.
    pub(super) fn has_room_for(&self, lines: &[RankedLine]) -> bool {
        let rows: usize = lines.iter().map(|line| count_rows(&line.text)).sum();
        self.used_rows + rows + usize::from(self.is_shortened) <= ROWS
    }

    /// Returns the text to print in the rest of the screen. The lines keep their order, and each
    /// gap says how many are omitted.
    pub(super) fn fit_rest(&self, lines: &[RankedLine]) -> String {
        let mut shown: Vec<String>;
        if self.has_room_for(lines) {
            shown = lines.iter().map(|line| line.text.clone()).collect();
            shown.extend(self.is_shortened.then(|| FOOTER.to_string()));
        } else {
            shown = format_selection(lines, &self.select(lines));
            shown.push(FOOTER.to_string());
        }
        shown.iter().map(|line| format!("{line}\n")).collect()
    }

    /// Returns the indices of the lines to show.
    fn select(&self, lines: &[RankedLine]) -> BTreeSet<usize> {
        let mut by_rank: Vec<usize> = (0..lines.len()).collect();
        by_rank.sort_by_key(|index| lines[*index].rank);
        let mut selected = BTreeSet::new();
        // The gaps are only known at the end, so try ever fewer lines.
        for count in (1..=ROWS.min(lines.len())).rev() {
            selected = by_rank[..count].iter().copied().collect();
            let shown = format_selection(lines, &selected);
            if self.used_rows + shown.iter().map(|line| count_rows(line)).sum::<usize>() < ROWS {
                break;
            }
        }
        selected
    }
}

fn format_selection(lines: &[RankedLine], selected: &BTreeSet<usize>) -> Vec<String> {
    let (mut shown, mut next) = (Vec::new(), 0);
    for index in selected.iter().copied().chain([lines.len()]) {
        if index > next {
            shown.push(format!("  … {} omitted", format_count(index - next, "line")));
        }
        shown.extend(lines.get(index).map(|line| clip(&line.text, line.max_rows)));
        next = index + 1;
    }
    shown
}

/// Estimates the columns that `text` takes. East Asian scripts and emoji take two per character.
fn count_columns(text: &str) -> usize {
    text.chars().map(|ch| if ch >= '\u{2e80}' { 2 } else { 1 }).sum()
}

/// Returns the rows that a line takes, whether it is wrapped between words or at the margin.
fn count_rows(line: &str) -> usize {
    let columns = count_columns(line);
    if columns <= COLUMNS {
        return 1;
    }
    // Continuation rows are indented by two more columns than the first.
    let indent = line.len() - line.trim_start().len();
    let width = COLUMNS - (indent + 2).min(COLUMNS / 2);
    let (mut rows, mut used) = (0, width);
    for word in line.split_whitespace().map(count_columns) {
        if used + 1 + word <= width {
            used += 1 + word;
        } else {
            rows += word.div_ceil(width);
            used = word;
        }
    }
    rows.max(columns.div_ceil(COLUMNS))
}

/// Replaces the middle of a line with an ellipsis, so that it takes at most `max_rows` rows.
fn clip(line: &str, max_rows: usize) -> String {
    if count_rows(line) <= max_rows {
        return line.to_string();
    }
    let chars: Vec<char> = line.chars().collect();
    let keep = |count: usize| {
        let (start, end) = (&chars[..count - count / 3], &chars[chars.len() - count / 3..]);
        start.iter().chain(&['…']).chain(end).collect::<String>()
    };
    let mut candidates = (0..chars.len().min(max_rows * COLUMNS)).rev().map(keep);
    candidates.find(|text| count_rows(text) <= max_rows).unwrap_or_default()
}
