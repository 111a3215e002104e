//! Detects the format of a history file from its first bytes, before the rest is read.

use super::jepsen_log;
use std::fmt;

/// A history file format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Format {
    /// squall's own JSON format.
    Squall,
    /// Jepsen's EDN history format.
    Edn,
    /// Jepsen's log lines, as written to the console, `jepsen.log` and `history.txt`.
    JepsenLog,
    /// Porcupine's operations or events as JSON, or the key-value format of its tests.
    PorcupineKv,
    /// Elle's transactions as JSON.
    Elle,
    /// AWDIT's text formats.
    Awdit,
}

/// The maximum number of lines searched for a Jepsen log line.
const LINES_MAX: usize = 1000;

/// The maximum number of characters of the first entry that are inspected.
const ENTRY_MAX: usize = 1000;

impl Format {
    /// All supported formats.
    pub const ALL: [Format; 6] = [
        Format::Squall,
        Format::Edn,
        Format::JepsenLog,
        Format::PorcupineKv,
        Format::Elle,
        Format::Awdit,
    ];

    /// Returns the name used on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Format::Squall => "squall",
            Format::Edn => "edn",
            Format::JepsenLog => "jepsen-log",
            Format::PorcupineKv => "porcupine-kv",
            Format::Elle => "elle",
            Format::Awdit => "awdit",
        }
    }

    /// Returns the format with the given command-line name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Format> {
        Format::ALL.into_iter().find(|format| format.name() == name)
    }

    /// Returns true if the format records the real-time order of events.
    #[must_use]
    pub fn has_realtime(self) -> bool {
        self != Format::Awdit
    }

    /// Returns true if this is one of Jepsen's formats, to which Knossos' conventions apply.
    #[doc(hidden)]
    pub fn is_jepsen(self) -> bool {
        matches!(self, Format::Edn | Format::JepsenLog)
    }

    /// Detects the format of a file that starts with `text`.
    pub(super) fn detect(text: &str) -> Option<Format> {
        let is_content = |line: &&str| !line.is_empty() && !line.starts_with(';');
        let first = text.lines().map(str::trim).find(is_content)?;
        if first.starts_with(['{', '[', '(', '#']) && !jepsen_log::is_entry(first) {
            let entry: String = text.chars().take(ENTRY_MAX).collect();
            let has = |name: &str| entry.contains(name);
            return Some(match is_json(text) {
                true if has("\"Call\"") || has("\"call\"") => Format::PorcupineKv,
                true if has("\"Kind\"") && has("\"Id\"") => Format::PorcupineKv,
                true if has("\"index\"") && !has("\"at\"") => Format::Elle,
                true => Format::Squall,
                false if has(":key \"") => Format::PorcupineKv,
                false => Format::Edn,
            });
        }
        let is_jepsen_line =
            |line: &str| jepsen_log::is_entry(line) || jepsen_log::is_logged_by_jepsen(line);
        if text.lines().take(LINES_MAX).any(is_jepsen_line) {
            return Some(Format::JepsenLog);
        }
        let token = first.split([' ', '\t', '(']).next()?;
        let is_awdit =
            ["r", "w"].contains(&token) || token.starts_with("---") || token.starts_with("===");
        is_awdit.then_some(Format::Awdit)
    }
}

/// Returns true if `text` starts like JSON, that is, its first object has a quoted key.
pub(super) fn is_json(text: &str) -> bool {
    let inside = text.trim_start().trim_start_matches(['[', ' ', '\t', '\r', '\n']);
    inside.strip_prefix('{').is_some_and(|inside| inside.trim_start().starts_with('"'))
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Format::Squall => "squall JSON",
            Format::Edn => "Jepsen EDN",
            Format::JepsenLog => "Jepsen log lines",
            Format::PorcupineKv => "Porcupine operations",
            Format::Elle => "Elle JSON",
            Format::Awdit => "AWDIT text",
        })
    }
}
