//! Reads and writes history files in the commonly used formats.
//!
//! Every parse error names the line and the field. The only lines that are skipped silently are
//! those that the format does not treat as history entries, such as unrelated log lines and nemesis
//! entries.

mod awdit;
pub(crate) mod clients;
mod datum;
mod detect;
mod edn;
pub(crate) mod entries;
mod event;
mod instant;
mod jepsen_log;
pub(crate) mod pair;
mod settings;
mod timestamp;
mod write;

use clients::ClientNames;
pub use datum::Datum;
pub use detect::Format;
pub use entries::{Entries, read};
pub use pair::{Call, Outcome, Recording, pair};
pub use settings::CheckSettings;
pub use write::{write_edn, write_edn_with_settings, write_json_lines};

use crate::history::Process;
use crate::markup::escape_for_terminal;
use std::fmt;

/// The name of Jepsen's fault-injecting process. Its entries are not client operations.
const NEMESIS: &str = "nemesis";

/// The type of a history entry, as in Jepsen's `:type` field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryKind {
    /// The operation was invoked.
    Invoke,
    /// The operation completed successfully.
    Ok,
    /// The operation failed. The exact meaning depends on the tool that recorded the history (see
    /// `FailMeans` in `squall-check`).
    Fail,
    /// The outcome of the operation is unknown.
    Info,
}

/// One entry of a history file: an invocation or a completion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The line number in the file, starting at 1.
    pub line: u64,
    /// The process that performed the operation.
    pub process: Process,
    /// The entry type: an invocation or a kind of completion.
    pub kind: EntryKind,
    /// The name of the operation.
    pub function: String,
    /// The operation's key, if the file stores the key separately from the value.
    pub key: Option<Datum>,
    /// The argument of an invocation, or the result of a completion.
    pub value: Datum,
}

/// An error from reading or parsing a history file.
#[derive(Debug)]
pub enum FormatError {
    /// Reading the file failed with an I/O error.
    Unreadable(std::io::Error),
    /// The file does not match any supported format.
    Unrecognised,
    /// A line is invalid in the file's format.
    Line {
        /// The line number, starting at 1.
        line: u64,
        /// The invalid field, if the error concerns a single field.
        field: Option<&'static str>,
        /// A description of the error.
        problem: String,
    },
}

impl FormatError {
    #[doc(hidden)]
    pub fn at_line(line: u64, problem: impl AsRef<str>) -> FormatError {
        FormatError::Line {
            line,
            field: None,
            problem: escape_for_terminal(problem.as_ref()).into_owned(),
        }
    }

    #[doc(hidden)]
    pub fn in_field(line: u64, field: &'static str, problem: impl AsRef<str>) -> FormatError {
        let problem = escape_for_terminal(problem.as_ref()).into_owned();
        FormatError::Line { line, field: Some(field), problem }
    }
}

impl fmt::Display for FormatError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FormatError::Unreadable(error) => write!(f, "cannot read: {error}"),
            FormatError::Unrecognised => {
                let names: Vec<&str> = Format::ALL.iter().map(|format| format.name()).collect();
                write!(f, "not a history in a known format ({})", names.join(", "))
            }
            FormatError::Line { line, field: Some(field), problem } => {
                write!(f, "line {line}: field `{field}`: {problem}")
            }
            FormatError::Line { line, field: None, problem } => write!(f, "line {line}: {problem}"),
        }
    }
}

impl std::error::Error for FormatError {}
