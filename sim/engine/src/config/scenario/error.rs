//! Scenario errors, with a location, a message and an optional suggestion.
//!
//! Invariant: an error always prints as exactly one line.

use squall_check::markup::escape_for_terminal;
use std::fmt;

#[doc(hidden)]
pub use crate::compat::scenario_error::*;

/// An error in a scenario, detected before any run starts.
///
/// Example: `raft/cut.toml:9:1: unknown key `latancy` in [network]; did you mean `latency`?`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScenarioError {
    /// The file name, or a command-line option such as `--set network.loss`.
    pub name: String,
    /// The position in the file, or `None` for a command-line option.
    pub position: Option<Position>,
    /// A description of the problem.
    pub message: String,
    /// A suggested fix, such as a similar key or the list of expected values.
    pub help: Option<String>,
}

/// A 1-based line and column. Columns count characters, not bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The line number, starting at 1.
    pub line: u32,
    /// The column number, starting at 1.
    pub column: u32,
}

impl Position {
    /// Returns the position of the byte at `offset` in `text`.
    #[must_use]
    pub fn from_offset(text: &str, offset: usize) -> Position {
        let offset = (0..=offset.min(text.len())).rev().find(|at| text.is_char_boundary(*at));
        let before = &text[..offset.expect("0 is a boundary")];
        let line_start = before.rfind('\n').map_or(0, |at| at + 1);
        let line = before.bytes().filter(|byte| *byte == b'\n').count() + 1;
        let column = before[line_start..].chars().count() + 1;
        let saturate = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
        Position { line: saturate(line), column: saturate(column) }
    }
}

impl fmt::Display for ScenarioError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&escape_for_terminal(&self.name))?;
        if let Some(Position { line, column }) = self.position {
            write!(f, ":{line}:{column}")?;
        }
        write!(f, ": {}", escape_for_terminal(&self.message))?;
        match &self.help {
            Some(help) => write!(f, "; {}", escape_for_terminal(help)),
            None => Ok(()),
        }
    }
}

impl std::error::Error for ScenarioError {}

/// Returns the entry of `known` that is closest to `input`, if `input` is a plausible typo of it.
#[must_use]
pub fn closest_match<'a>(input: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let normalize = |text: &str| text.to_lowercase().replace(['-', ' '], "_");
    let normalized = normalize(input);
    let max_distance = (normalized.chars().count() / 3).clamp(1, 3);
    let distance = |name: &str| strsim::damerau_levenshtein(&normalized, &normalize(name));
    let candidates = known.into_iter().map(|name| (distance(name), name));
    candidates
        .filter(|(edits, _)| *edits <= max_distance)
        .min_by_key(|(edits, _)| *edits)
        .map(|(_, name)| name)
}

/// Returns a "did you mean" suggestion, or lists the expected values if none is similar.
pub(crate) fn suggest_fix(input: &str, known: &[&str]) -> Option<String> {
    if let Some(name) = closest_match(input, known.iter().copied()) {
        return Some(format!("did you mean `{name}`?"));
    }
    match known {
        [] => None,
        _ => Some(format!("expected {}", format_alternatives(known))),
    }
}

/// Formats names as a list of alternatives, such as `` `a`, `b` or `c` ``.
pub(crate) fn format_alternatives(names: &[&str]) -> String {
    let quoted: Vec<String> = names.iter().map(|name| format!("`{name}`")).collect();
    match quoted.split_last() {
        None => "nothing".to_string(),
        Some((last, [])) => last.clone(),
        Some((last, rest)) => format!("{} or {last}", rest.join(", ")),
    }
}
