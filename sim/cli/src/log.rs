//! The human-readable event log of `--events`, which prints one line per event as the run proceeds.

use crate::console::{Paint, harmless};
use squall_engine::event::Event;
use squall_engine::ids::EventId;
use squall_engine::trace::{Reader, Scene};
use squall_explore::story::place;
use squall_explore::text::shortened;
use std::io::{self, Write};

/// A trace reader that prints every event.
pub(crate) struct Log<'a> {
    pub(crate) out: &'a mut dyn Write,
    pub(crate) paint: Paint,
    /// Whether to flush every line, so that none is lost if the run hangs.
    pub(crate) flush: bool,
    /// The first write error. Nothing more is written once it is set.
    pub(crate) failed: Option<io::Error>,
}

impl Reader for Log<'_> {
    fn event(&mut self, event: &Event, scene: &dyn Scene) {
        if self.failed.is_some() {
            return;
        }
        let cause = match event.cause {
            EventId::BEGINNING => String::new(),
            cause => format!("  <- {cause}"),
        };
        let front = format!("{:>8} {:>12}  {:<12}  ", event.id, event.at, place(event, scene));
        let taken = front.chars().count() + cause.chars().count();
        let told = shortened(&event.words(), self.paint.room().saturating_sub(taken));
        let cause = if cause.is_empty() { cause } else { self.paint.faint(&cause) };
        let line = format!("{front}{told}{cause}");
        self.failed = writeln!(self.out, "{}", harmless(line.trim_end(), self.paint)).err();
        if self.flush && self.failed.is_none() {
            self.failed = self.out.flush().err();
        }
    }
}
