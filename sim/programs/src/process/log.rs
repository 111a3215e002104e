//! Keeps the last lines of a program's log, and detects role changes in it.

use super::crash::CrashLog;
use crate::config::Role;
use crate::{preview, role_names};
use squall::engine::class::FieldClass;
use squall::prelude::View;
use std::collections::{BTreeMap, VecDeque};
use std::fmt::{self, Display};

/// The field names under which traces show a node's last three log lines, newest first.
const TAIL_FIELDS: [(&str, FieldClass); 3] = [
    ("printed last", FieldClass::Detail),
    ("printed before", FieldClass::Internal),
    ("printed earlier", FieldClass::Internal),
];
/// The separator between log lines that are joined into a single line.
const SEPARATOR: &str = " / ";

#[derive(Default)]
pub(super) struct Log {
    /// The last few log lines that are not blank, oldest first.
    tail: VecDeque<String>,
    /// The lines printed during the current event, joined by [`SEPARATOR`]. The fault trigger
    /// `when.prints` matches this text.
    current: String,
    pub(super) role: &'static str,
    pub(super) crash: CrashLog,
}

impl Log {
    pub(super) fn begin_event(&mut self) {
        self.current.clear();
    }

    /// Appends a log line, and updates the node's role if the line matches one of `roles`. `line`
    /// must be free of escape sequences, and `now` is in nanoseconds.
    pub(super) fn push(&mut self, line: &str, now: u64, roles: &BTreeMap<String, Role>) {
        self.crash.push(line, now);
        if !line.trim().is_empty() {
            if self.tail.len() == TAIL_FIELDS.len() {
                self.tail.pop_front();
            }
            self.tail.push_back(preview::shorten(preview::without_timestamp(line)));
        }
        self.push_current(line);
        for (name, role) in roles {
            if line.contains(&role.since) {
                self.role = role_names::intern(name);
            } else if self.role == name && role.until.as_ref().is_some_and(|it| line.contains(it)) {
                self.role = "";
            }
        }
    }

    /// Appends a line to the text that the fault trigger `when.prints` matches. Unlike
    /// [`Log::push`], it does not update `self.tail`, `self.role` or `self.crash`.
    pub(super) fn push_current(&mut self, line: &str) {
        if !self.current.is_empty() {
            self.current += SEPARATOR;
        }
        self.current += line;
    }

    /// Returns the current end of this event's output, to pass to [`Log::excerpt_since`] later.
    pub(super) fn position(&self) -> usize {
        self.current.len()
    }

    /// Returns a preview of the lines that the current event has printed since `position`, or
    /// `None` if there are none.
    pub(super) fn excerpt_since(&self, position: usize) -> Option<impl Display> {
        let lines = &self.current[position..];
        (!lines.is_empty()).then(|| Excerpt(lines.strip_prefix(SEPARATOR).unwrap_or(lines)))
    }

    pub(super) fn last_line(&self) -> &str {
        self.tail.back().map_or("", String::as_str)
    }

    /// Quotes the line that explains an exit at `now`, or else the last lines.
    pub(super) fn describe_output(&self, now: u64) -> String {
        let quoted = match self.crash.crash_line(now) {
            Some(crash_line) => format!("it printed: {crash_line}"),
            None => self.describe_tail(),
        };
        match self.crash.find_other_error(now, &quoted) {
            Some(error) => format!("{quoted}; its last error: {error}"),
            None => quoted,
        }
    }

    /// Like [`Log::describe_output`], but also quotes the last lines if they came later than the
    /// crash line. A test can recover from a panic on purpose, and then fail for another reason.
    pub(super) fn describe_command_output(&self, now: u64) -> String {
        let output = self.describe_output(now);
        if self.crash.crash_line(now).is_some() && self.crash.has_later_output() {
            return format!("{output}; {}", self.describe_tail());
        }
        output
    }

    pub(super) fn describe_tail(&self) -> String {
        if self.tail.is_empty() {
            return "it printed nothing".to_string();
        }
        let lines: Vec<&str> = self.tail.iter().map(String::as_str).collect();
        format!("its last lines: {}", lines.join(SEPARATOR))
    }

    pub(super) fn view(&self, view: &mut View) {
        view.classified_field("prints", FieldClass::Output, &self.current);
        for (line, (field, class)) in self.tail.iter().rev().zip(TAIL_FIELDS) {
            view.classified_field(field, class, line);
        }
    }
}

/// Formats joined log lines as a short preview. The work is deferred to `Display`, so that runs
/// without a trace skip it.
struct Excerpt<'l>(&'l str);

impl Display for Excerpt<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines: Vec<&str> = self.0.split(SEPARATOR).map(preview::without_timestamp).collect();
        f.write_str(&preview::shorten(&lines.join(SEPARATOR)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_survived_panic_does_not_hide_the_last_lines_of_a_command() {
        let mut log = Log::default();
        log.push("panic: on purpose", 0, &BTreeMap::new());
        assert_eq!(log.describe_command_output(0), "it printed: panic: on purpose");
        log.push("expected 17", 5, &BTreeMap::new());
        assert_eq!(
            log.describe_command_output(5),
            "it printed: panic: on purpose; its last lines: panic: on purpose / expected 17"
        );
    }

    #[test]
    fn error_before_the_lines_of_a_shutdown_is_quoted() {
        let mut log = Log::default();
        for line in ["level=error msg=no-key", "a", "b", "c"] {
            log.push(line, 0, &BTreeMap::new());
        }
        let tail = "its last lines: a / b / c";
        assert_eq!(
            log.describe_output(0),
            format!("{tail}; its last error: level=error msg=no-key")
        );
        assert_eq!(log.describe_output(2_000_000_000), tail);
    }

    #[test]
    fn fatal_record_of_glog_is_quoted_beside_its_stack_trace() {
        let mut log = Log::default();
        let fatal = "F0103 14:09:47.000000 1 migrate.go:57] no such directory";
        for line in [fatal, "Found 1 goroutine", "main.f()", "\t/a.go:9"] {
            log.push(line, 0, &BTreeMap::new());
        }
        let output = log.describe_output(0);
        assert!(output.ends_with("migrate.go:57] no such directory"), "{output}");
    }
}
