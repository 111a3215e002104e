//! A log record and its level.

use super::EscapeControls;
use crate::api::current::Position;
use crate::base::ids::{EventId, NodeId, Time};
use serde::{Deserialize, Serialize};
use squall_check::markup::format_count;
use std::fmt;

/// The severity of a log record. As in `log` and `tracing`, a more verbose level is greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Level {
    /// An operation failed.
    Error,
    /// Something unexpected happened.
    Warn,
    /// Ordinary progress.
    Info,
    /// Detail for debugging.
    Debug,
    /// The finest detail.
    Trace,
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Level::Error => "ERROR",
            Level::Warn => "WARN",
            Level::Info => "INFO",
            Level::Debug => "DEBUG",
            Level::Trace => "TRACE",
        })
    }
}

/// A line that a node logged while it handled an event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LogRecord {
    /// The event that the node was handling.
    pub event: EventId,
    /// The node, or the client for a record from `ask` or `answer`.
    pub node: NodeId,
    /// True simulated time, including the time that the handler had spent so far.
    pub time: Time,
    /// The severity.
    pub level: Level,
    /// The target, which is usually the path of the module that logged the record.
    pub target: String,
    /// The enclosing spans, the message and the fields. It may contain control characters, which
    /// the record's `Display` escapes.
    pub message: String,
    /// If this is squall's notice that records were dropped, their number. Filters do not apply to
    /// such a notice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dropped: Option<u64>,
}

impl LogRecord {
    pub(super) fn new(at: Position, level: Level, target: String, message: String) -> LogRecord {
        let Position { node, time, event } = at;
        LogRecord { event, node, time, level, target, message, dropped: None }
    }

    /// Creates the record that stands in for `count` dropped ones.
    pub(super) fn notice(at: Position, count: u64, reason: &str) -> LogRecord {
        let message = format!("dropped {}: {reason}", format_count(count, "log record"));
        let record = LogRecord::new(at, Level::Warn, "squall".to_string(), message);
        LogRecord { dropped: Some(count), ..record }
    }

    pub(super) fn position(&self) -> Position {
        Position { node: self.node, time: self.time, event: self.event }
    }
}

impl fmt::Display for LogRecord {
    /// Formats the record on one line, such as `WARN wal::segment: torn tail offset=512`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (target, message) = (EscapeControls(&self.target), EscapeControls(&self.message));
        write!(f, "{} {target}: {message}", self.level)
    }
}
