//! Selects log records by level and target, with the directive syntax of `RUST_LOG`.

use super::{EscapeControls, Level, LogRecord};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// Level names, at the index that is also accepted as their number.
const LEVELS: [(&str, Option<Level>); 6] = [
    ("off", None),
    ("error", Some(Level::Error)),
    ("warn", Some(Level::Warn)),
    ("info", Some(Level::Info)),
    ("debug", Some(Level::Debug)),
    ("trace", Some(Level::Trace)),
];

/// A list of directives, such as `info,my_crate::wal=trace,openraft=off`. The directive with the
/// longest prefix of a record's target decides, and a record without a directive is rejected.
///
/// ```
/// use squall_engine::logs::{Level, LogFilter};
///
/// let filter: LogFilter = "warn,wal=debug".parse().unwrap();
/// assert!(filter.enables(Level::Debug, "wal::segment"));
/// assert!(!filter.enables(Level::Info, "raft"));
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LogFilter {
    /// Sorted by the length of the prefix. No prefix occurs twice.
    directives: Vec<Directive>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Directive {
    prefix: String,
    /// The most verbose level that passes, or `None` for `off`.
    level: Option<Level>,
}

impl LogFilter {
    /// The filter that rejects every record.
    pub const OFF: LogFilter = LogFilter { directives: Vec::new() };

    /// Returns true if a record with this level and target passes the filter.
    #[must_use]
    pub fn enables(&self, level: Level, target: &str) -> bool {
        let directive = self.directives.iter().rfind(|other| target.starts_with(&other.prefix));
        directive.is_some_and(|directive| Some(level) <= directive.level)
    }

    /// Returns true if `record` passes the filter, or is a notice about dropped records.
    #[must_use]
    pub fn keeps(&self, record: &LogRecord) -> bool {
        record.dropped.is_some() || self.enables(record.level, &record.target)
    }

    /// Returns the most verbose level that passes for any target, or `None` if nothing passes.
    #[must_use]
    pub fn max_level(&self) -> Option<Level> {
        self.directives.iter().filter_map(|directive| directive.level).max()
    }
}

impl FromStr for LogFilter {
    type Err = LogFilterError;

    fn from_str(text: &str) -> Result<LogFilter, LogFilterError> {
        let mut directives: Vec<Directive> = Vec::new();
        for part in text.split(',').map(str::trim).filter(|part| !part.is_empty()) {
            let directive = parse_directive(part)?;
            directives.retain(|earlier| earlier.prefix != directive.prefix);
            directives.push(directive);
        }
        if directives.is_empty() {
            return Err(LogFilterError::Empty);
        }
        directives.sort_by_key(|directive| directive.prefix.len());
        Ok(LogFilter { directives })
    }
}

fn parse_directive(text: &str) -> Result<Directive, LogFilterError> {
    if text.contains(['[', ']', '{', '}', '/']) {
        return Err(LogFilterError::Unsupported(text.to_string()));
    }
    if let Ok(level) = parse_level(text) {
        return Ok(Directive { prefix: String::new(), level });
    }
    let (target, level) = text.split_once('=').unwrap_or((text, ""));
    let (target, level) = (target.trim(), level.trim());
    let is_target_char = |ch: char| ch.is_alphanumeric() || "_-:.".contains(ch);
    if target.is_empty() || !target.chars().all(is_target_char) || level.contains('=') {
        return Err(LogFilterError::Malformed(text.to_string()));
    }
    let level = if level.is_empty() { Some(Level::Trace) } else { parse_level(level)? };
    Ok(Directive { prefix: target.to_string(), level })
}

fn parse_level(text: &str) -> Result<Option<Level>, LogFilterError> {
    let by_name = LEVELS.iter().find(|(name, _)| name.eq_ignore_ascii_case(text));
    let found = by_name.or_else(|| LEVELS.get(text.parse::<usize>().ok()?));
    found.map(|(_, level)| *level).ok_or_else(|| LogFilterError::UnknownLevel(text.to_string()))
}

/// The reason why a text is not a [`LogFilter`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LogFilterError {
    /// The text has no directive.
    Empty,
    /// The given word follows `=`, but is not a level.
    UnknownLevel(String),
    /// The given directive selects by span, by field or by regular expression.
    Unsupported(String),
    /// The given directive has none of the valid forms.
    Malformed(String),
}

impl fmt::Display for LogFilterError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const FORMS: &str = "LEVEL, TARGET or TARGET=LEVEL, as in `info,my_crate::wal=trace`";
        match self {
            LogFilterError::Empty => write!(f, "the filter is empty; expected {FORMS}"),
            LogFilterError::UnknownLevel(word) => write!(
                f,
                "unknown level `{}`; the levels are off, error, warn, info, debug and trace",
                EscapeControls(word)
            ),
            LogFilterError::Unsupported(directive) => write!(
                f,
                "`{}`: filters on spans, fields and patterns are not supported; expected {FORMS}",
                EscapeControls(directive)
            ),
            LogFilterError::Malformed(directive) => {
                write!(f, "invalid directive `{}`; expected {FORMS}", EscapeControls(directive))
            }
        }
    }
}

impl std::error::Error for LogFilterError {}
