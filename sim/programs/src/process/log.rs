//! The tail of a program's log, and the role that the log announces.

use super::crash::CrashLog;
use crate::config::Role;
use crate::{preview, role_names};
use squall::prelude::View;
use std::collections::{BTreeMap, VecDeque};
use std::fmt::{self, Display};

/// The view's fields for the last lines, newest first.
const TAIL_FIELDS: [&str; 3] = ["printed last", "printed before", "printed earlier"];
/// Separates lines that are shown on one line.
const SEPARATOR: &str = " / ";

#[derive(Default)]
pub(super) struct Log {
    /// The last lines, oldest first.
    tail: VecDeque<String>,
    /// The lines of the current event, joined by [`SEPARATOR`]. `when.prints` matches these.
    current: String,
    pub(super) role: &'static str,
    pub(super) crash: CrashLog,
}

impl Log {
    pub(super) fn begin_event(&mut self) {
        self.current.clear();
    }

    /// Appends a line without escape sequences that was printed at `now`, in nanoseconds.
    pub(super) fn push(&mut self, line: &str, now: u64, roles: &BTreeMap<String, Role>) {
        self.crash.push(line, now);
        if self.tail.len() == TAIL_FIELDS.len() {
            self.tail.pop_front();
        }
        self.tail.push_back(preview::short(preview::without_timestamp(line)));
        self.push_current(line);
        for (name, role) in roles {
            if line.contains(&role.since) {
                self.role = role_names::intern(name);
            } else if self.role == name && role.until.as_ref().is_some_and(|it| line.contains(it)) {
                self.role = "";
            }
        }
    }

    /// Adds a line to those of the current event only.
    pub(super) fn push_current(&mut self, line: &str) {
        if !self.current.is_empty() {
            self.current += SEPARATOR;
        }
        self.current += line;
    }

    /// Returns the position at which the current event's next line will be stored.
    pub(super) fn position(&self) -> usize {
        self.current.len()
    }

    /// Returns the current event's lines after `position` for a note, or `None` if they are empty.
    pub(super) fn excerpt_since(&self, position: usize) -> Option<impl Display> {
        let lines = &self.current[position..];
        (!lines.is_empty()).then(|| Excerpt(lines.strip_prefix(SEPARATOR).unwrap_or(lines)))
    }

    pub(super) fn last_line(&self) -> &str {
        self.tail.back().map_or("", String::as_str)
    }

    /// Quotes the line that explains an exit at `now`, or else the last lines.
    pub(super) fn describe_output(&self, now: u64) -> String {
        match self.crash.headline(now) {
            Some(headline) => format!("it printed: {headline}"),
            None => self.describe_tail(),
        }
    }

    pub(super) fn describe_tail(&self) -> String {
        if self.tail.is_empty() {
            return "it printed nothing".to_string();
        }
        let lines: Vec<&str> = self.tail.iter().map(String::as_str).collect();
        format!("its last lines: {}", lines.join(SEPARATOR))
    }

    pub(super) fn view(&self, view: &mut View) {
        view.field("prints", &self.current);
        for (line, field) in self.tail.iter().rev().zip(TAIL_FIELDS) {
            view.field(field, line);
        }
    }
}

/// Shortens joined lines only when they are formatted, which happens only in an observed run.
struct Excerpt<'l>(&'l str);

impl Display for Excerpt<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines: Vec<&str> = self.0.split(SEPARATOR).map(preview::without_timestamp).collect();
        f.write_str(&preview::short(&lines.join(SEPARATOR)))
    }
}
