//! Jepsen's own lines, as it writes them to the console, `jepsen.log` and `history.txt`: process,
//! type, function and value, with blanks or tabs between them.

use super::event::{Event, kind};
use super::forms::first_form;
use super::{Entry, FormatError};
use crate::history::Process;

/// The loggers of operations, in older and newer versions of Jepsen.
const LOGGERS: [&str; 2] = ["jepsen.util", "jepsen.print"];

/// The entry of a line; none for a line of somebody else, or about a process that is no client.
pub(super) fn event(text: &str, line: u64) -> Result<Option<Event>, FormatError> {
    let Some((process, rest)) = split_entry(text) else { return Ok(None) };
    let Ok(client) = process.parse() else { return Ok(None) };
    let (word, rest) = next_word(rest);
    let kind = kind(word.trim_start_matches(':'), line)?;
    let (function, rest) = next_word(rest);
    if function.is_empty() {
        return Err(FormatError::line(line, "expected `process :type :f value`"));
    }
    let value = first_form(rest, line)?;
    let function = function.trim_start_matches(':').to_owned();
    let process = Process::of_client(client);
    Ok(Some(Entry { line, process, kind, function, key: None, value }.into()))
}

/// Whether a line is an entry, or one about the nemesis.
pub(super) fn is_entry(text: &str) -> bool {
    split_entry(text).is_some()
}

/// Whether Jepsen logged a line. Setting up a cluster can take thousands before the first entry.
pub(super) fn is_logged_by_jepsen(text: &str) -> bool {
    text.contains("INFO") && text.contains("jepsen.")
}

/// The process of an entry, a number or a keyword, and what follows it, another keyword.
fn split_entry(text: &str) -> Option<(&str, &str)> {
    let after_logger = LOGGERS.iter().find_map(|logger| Some(text.split_once(logger)?.1));
    // A colon follows the logger in `jepsen.log`, a dash in logs of 2014, nothing on the console.
    let entry = after_logger.map(|rest| rest.strip_prefix(':').unwrap_or(rest).trim_start());
    let entry = entry.map(|rest| rest.strip_prefix('-').unwrap_or(rest));
    let (process, rest) = next_word(entry.unwrap_or(text));
    let is_process = process.starts_with(|first: char| first == ':' || first.is_ascii_digit());
    (is_process && rest.trim_start().starts_with(':')).then_some((process, rest))
}

fn next_word(text: &str) -> (&str, &str) {
    let text = text.trim_start();
    text.split_at(text.find(char::is_whitespace).unwrap_or(text.len()))
}
