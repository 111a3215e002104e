//! The human-readable event log of `--events`, which prints one line per event as the run proceeds.

use crate::host::console::{OutputStyle, sanitize};
use squall_engine::event::Event;
use squall_engine::ids::EventId;
use squall_engine::trace::{Reader, RunState};
use squall_explore::story::format_event_location;
use squall_explore::text::truncate_middle;
use std::io::{self, Write};

/// A trace reader that prints every event.
pub(crate) struct EventLog<'a> {
    pub(crate) out: &'a mut dyn Write,
    pub(crate) paint: OutputStyle,
    /// Whether to flush every line, so that none is lost if the run hangs.
    pub(crate) flush: bool,
    /// The first write error. Nothing more is written once it is set.
    pub(crate) error: Option<io::Error>,
}

impl Reader for EventLog<'_> {
    fn event(&mut self, event: &Event, state: &dyn RunState) {
        if self.error.is_some() {
            return;
        }
        let cause = match event.cause {
            EventId::BEGINNING => String::new(),
            cause => format!("  <- {cause}"),
        };
        let prefix = format!(
            "{:>8} {:>12}  {:<12}  ",
            event.id,
            event.at,
            format_event_location(event, state)
        );
        let used_width = prefix.chars().count() + cause.chars().count();
        let text =
            truncate_middle(&event.words(), self.paint.max_width().saturating_sub(used_width));
        let cause = if cause.is_empty() { cause } else { self.paint.dim(&cause) };
        let line = format!("{prefix}{text}{cause}");
        self.error = writeln!(self.out, "{}", sanitize(line.trim_end(), self.paint)).err();
        if self.flush && self.error.is_none() {
            self.error = self.out.flush().err();
        }
    }
}
