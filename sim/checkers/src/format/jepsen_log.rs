//! Parses the log lines that Jepsen writes to the console, `jepsen.log` and `history.txt`. Each
//! entry has a process, type, function and value, separated by spaces or tabs.

use super::edn::parse_first_form;
use super::event::{Event, parse_entry_kind};
use super::{Entry, FormatError};
use crate::history::Process;

/// The names of the loggers that print operations in older and newer versions of Jepsen.
const LOGGERS: [&str; 2] = ["jepsen.util", "jepsen.print"];

/// Parses a log line. Returns `None` if the line is not an entry or its process is not a client.
pub(super) fn parse_log_line(text: &str, line: u64) -> Result<Option<Event>, FormatError> {
    let Some((process, rest)) = split_entry(text) else { return Ok(None) };
    let Ok(client) = process.parse() else { return Ok(None) };
    let (token, rest) = next_token(rest);
    let kind = parse_entry_kind(token.trim_start_matches(':'), line)?;
    let (function, rest) = next_token(rest);
    if function.is_empty() {
        return Err(FormatError::at_line(line, "expected `process :type :f value`"));
    }
    let value = parse_first_form(rest, line)?;
    let function = function.trim_start_matches(':').to_owned();
    let process = Process::for_client(client);
    Ok(Some(Entry { line, process, kind, function, key: None, value }.into()))
}

/// Returns true if a line is a client or nemesis entry.
pub(super) fn is_entry(text: &str) -> bool {
    split_entry(text).is_some()
}

/// Returns true if Jepsen logged the line. Cluster setup can log thousands of lines before the
/// first entry.
pub(super) fn is_logged_by_jepsen(text: &str) -> bool {
    text.contains("INFO") && text.contains("jepsen.")
}

/// Splits an entry into its process (a number or keyword) and the remainder, which must start with
/// a keyword.
fn split_entry(text: &str) -> Option<(&str, &str)> {
    let after_logger = LOGGERS.iter().find_map(|logger| Some(text.split_once(logger)?.1));
    // The logger name is followed by a colon in `jepsen.log`, a dash in logs from 2014, and nothing
    // on the console.
    let entry = after_logger.map(|rest| rest.strip_prefix(':').unwrap_or(rest).trim_start());
    let entry = entry.map(|rest| rest.strip_prefix('-').unwrap_or(rest));
    let (process, rest) = next_token(entry.unwrap_or(text));
    let is_process = process.starts_with(|first: char| first == ':' || first.is_ascii_digit());
    (is_process && rest.trim_start().starts_with(':')).then_some((process, rest))
}

fn next_token(text: &str) -> (&str, &str) {
    let text = text.trim_start();
    text.split_at(text.find(char::is_whitespace).unwrap_or(text.len()))
}
