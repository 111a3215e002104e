//! Formats values that a protocol supplies, without letting them affect the run or the terminal.

use crate::base::misuse::blame_protocol;
use squall_check::markup::is_unsafe_in_line;
use std::cell::Cell;
use std::fmt::{self, Display, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// The length in bytes at which formatted text is truncated.
const TEXT_MAX: usize = 4_096;

thread_local! {
    static IS_MUTED: Cell<bool> = const { Cell::new(false) };
}

pub(super) fn is_muted() -> bool {
    IS_MUTED.get()
}

/// Runs `work` and ignores the log records that it produces.
pub fn muted<T>(work: impl FnOnce() -> T) -> T {
    struct Restore(bool);
    impl Drop for Restore {
        fn drop(&mut self) {
            IS_MUTED.set(self.0);
        }
    }
    let _restore = Restore(IS_MUTED.replace(true));
    work()
}

/// Formats `value` up to a bounded length. A panic in its formatting code is caught, because only
/// observed runs would have it.
#[must_use]
pub fn format_guarded(value: &dyn Display) -> String {
    let mut out = BoundedText::default();
    let write = || blame_protocol(|| muted(|| write!(out, "{value}")));
    let written = catch_unwind(AssertUnwindSafe(write));
    let BoundedText { mut text, omitted } = out;
    if omitted > 0 {
        text += &format!("… ({omitted} more bytes)");
    }
    match written {
        Ok(Ok(())) => text,
        Ok(Err(fmt::Error)) => text + "<formatting failed>",
        Err(_) => text + "<formatting panicked>",
    }
}

#[derive(Default)]
struct BoundedText {
    text: String,
    omitted: usize,
}

impl Write for BoundedText {
    fn write_str(&mut self, part: &str) -> fmt::Result {
        let room = if self.omitted > 0 { 0 } else { TEXT_MAX - self.text.len() };
        let (kept, rest) = part.split_at(part.floor_char_boundary(room));
        self.text.push_str(kept);
        self.omitted += rest.len();
        Ok(())
    }
}

/// Displays text on one line, with control characters as Rust escapes such as `\n` and `\u{1b}`.
pub(crate) struct EscapeControls<'a>(pub(crate) &'a str);

impl Display for EscapeControls<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for ch in self.0.chars() {
            if is_unsafe_in_line(ch) {
                write!(f, "{}", ch.escape_default())?;
            } else {
                f.write_char(ch)?;
            }
        }
        Ok(())
    }
}
