//! Warnings on standard error, for conditions that recur with every attempt to connect.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::time::{Duration, Instant};

const REPEAT_AFTER: Duration = Duration::from_secs(60);
/// The number of different warnings within `REPEAT_AFTER`. Remote processes choose their text.
const WARNINGS_MAX: usize = 256;

/// Prints a line with one write, so that nodes can share standard error. Never panics.
pub(crate) fn print_warning(text: &str) {
    _ = io::stderr().write_all(format!("warning: {text}\n").as_bytes());
}

#[derive(Default)]
pub(crate) struct Warnings {
    printed_at: BTreeMap<String, Instant>,
}

impl Warnings {
    /// Prints a warning, unless the same text was printed within `REPEAT_AFTER`.
    pub(crate) fn warn(&mut self, text: String) {
        self.printed_at.retain(|_, time| time.elapsed() < REPEAT_AFTER);
        if self.printed_at.len() < WARNINGS_MAX && !self.printed_at.contains_key(&text) {
            print_warning(&text);
            self.printed_at.insert(text, Instant::now());
        }
    }
}
