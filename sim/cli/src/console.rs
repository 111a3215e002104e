//! A command's access to the host: I/O streams, clock, entropy and environment.
//!
//! Results go to `out` and diagnostics go to `err`. No other module of this crate reads the host's
//! clock, entropy or environment directly.

use crate::args::Color;
use crate::exit::{Exit, Stop};
use crate::program::program;
use crate::signals;
use crate::words::{WIDTH, shortened, wrapped};
use squall_check::markup::is_command;
use squall_explore::watch::{Stuck, Watchdog, cleanup};
use std::borrow::Cow;
use std::io::{self, ErrorKind, IsTerminal, Read, Write};
use std::time::{Duration, Instant};

/// The I/O streams, clock, entropy source and environment available to a command.
pub struct Console<'a> {
    /// Standard input, which is read when a path argument is `-`.
    pub input: &'a mut dyn Read,
    /// Standard output, for results.
    pub out: &'a mut dyn Write,
    /// Standard error, for diagnostics and progress.
    pub err: &'a mut dyn Write,
    /// Whether `out` is a terminal.
    pub out_is_terminal: bool,
    /// Whether `err` is a terminal.
    pub err_is_terminal: bool,
    /// Whether the `NO_COLOR` environment variable disables colours.
    pub no_color: bool,
    /// The command that started this program, used as the prefix of suggested commands.
    pub program: String,
    /// Returns the time elapsed since an arbitrary start, for timing runs.
    pub clock: &'a (dyn Fn() -> Duration + Sync),
    /// Returns true if the user has interrupted the command. After the first call, an interrupt no
    /// longer terminates the process automatically.
    pub interrupted: &'a (dyn Fn() -> bool + Sync),
    /// Returns a random seed, for use when the user specifies none.
    pub entropy: &'a dyn Fn() -> u64,
    /// Looks up an environment variable.
    pub environment: &'a dyn Fn(&str) -> Option<String>,
    /// The colour and width settings of `out`.
    pub paint: Paint,
}

impl std::fmt::Debug for Console<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Console").field("program", &self.program).finish_non_exhaustive()
    }
}

impl Console<'_> {
    /// Writes `text` to `out` unchanged. A broken pipe (as after `| head`) is ignored, so that the
    /// command still finishes with the correct exit code.
    pub(crate) fn say(&mut self, text: &str) -> Result<(), Stop> {
        unless_closed(self.out.write_all(text.as_bytes()))
    }

    /// Writes a line to `out`, replacing control characters so that untrusted text cannot move the
    /// cursor.
    pub(crate) fn line(&mut self, text: &str) -> Result<(), Stop> {
        unless_closed(writeln!(self.out, "{}", harmless(text, self.paint)))
    }

    /// Writes a heading to `out` and flushes it.
    pub(crate) fn title(&mut self, text: &str) -> Result<(), Stop> {
        for line in self.paint.folded(text) {
            self.line(&self.paint.name(&line))?;
        }
        self.flush()
    }

    pub(crate) fn flush(&mut self) -> Result<(), Stop> {
        unless_closed(self.out.flush())
    }

    /// Returns true if `out` is a pipe that its reader has closed.
    pub(crate) fn is_closed(&mut self) -> bool {
        self.out.flush().is_err_and(|error| error.kind() == ErrorKind::BrokenPipe)
    }

    /// Writes a diagnostic line to `err`, ignoring write errors.
    pub(crate) fn remark(&mut self, text: &str) {
        let _ = writeln!(self.err, "{}", harmless(text, Paint::default()));
    }

    /// Overwrites the progress line. An empty string clears the line.
    pub(crate) fn progress(&mut self, text: &str) {
        if self.err_is_terminal {
            let _ = write!(self.err, "\r\x1b[2K{text}");
            let _ = self.err.flush();
        }
    }
}

/// A writer that wraps lines to the width of the terminal.
pub(crate) struct Folding<'a> {
    out: &'a mut dyn Write,
    paint: Paint,
    /// The bytes written since the last newline.
    begun: Vec<u8>,
}

impl<'a> Folding<'a> {
    pub(crate) fn new(out: &'a mut dyn Write, paint: Paint) -> Folding<'a> {
        Folding { out, paint, begun: Vec::new() }
    }
}

impl Write for Folding<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.begun.extend(part);
            if part.ends_with(b"\n") {
                let line = std::mem::take(&mut self.begun);
                let line = String::from_utf8_lossy(&line[..line.len() - 1]);
                self.paint
                    .folded(&line)
                    .iter()
                    .try_for_each(|line| writeln!(self.out, "{line}"))?;
            }
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.write_all(&std::mem::take(&mut self.begun))?;
        self.out.flush()
    }
}

/// Discards output once the pipe is closed, so that a command still exits with its verdict.
pub(crate) struct IgnoreClosed<'a>(pub(crate) &'a mut dyn Write);

impl Write for IgnoreClosed<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self.0.write(bytes) {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(bytes.len()),
            written => written,
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self.0.flush() {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
            flushed => flushed,
        }
    }
}

/// Converts the result of a write, treating a broken pipe as success.
pub(crate) fn unless_closed(written: io::Result<()>) -> Result<(), Stop> {
    match written {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        written => Ok(written?),
    }
}

/// The colour and line width settings for output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Paint {
    colors: bool,
    /// The terminal width, or `None` if the output is not a terminal and must not be truncated.
    columns: Option<u16>,
}

/// Narrower terminals are treated as having this many columns.
const NARROWEST: u16 = 40;
/// The maximum number of lines that one message may occupy on a terminal.
const SENTENCE: usize = 6;

impl Paint {
    pub(crate) fn new(color: Color, console: &Console<'_>) -> Paint {
        let colors = match color {
            Color::Auto => console.out_is_terminal && !console.no_color,
            Color::Always => true,
            Color::Never => false,
        };
        let wanted = (console.environment)("COLUMNS").and_then(|columns| columns.parse().ok());
        let wanted = wanted.filter(|columns| *columns > 0).or_else(squall_replay::columns);
        let columns = wanted.filter(|_| console.out_is_terminal);
        Paint { colors, columns: columns.map(|columns| columns.max(NARROWEST)) }
    }

    /// Returns the style for a terminal of the given width, without colours.
    #[cfg(test)]
    pub(crate) fn of_width(columns: u16) -> Paint {
        Paint { colors: false, columns: Some(columns) }
    }

    pub(crate) fn is_on(self) -> bool {
        self.colors
    }

    /// Returns the width at which prose is wrapped.
    pub(crate) fn width(self) -> usize {
        self.columns.map_or(WIDTH, |columns| WIDTH.min(columns.into()))
    }

    /// Returns the maximum width of a line that cannot be wrapped.
    pub(crate) fn room(self) -> usize {
        self.columns.map_or(usize::MAX, usize::from)
    }

    /// Wraps a message and indents each line by `indent` spaces. On a terminal, long messages are
    /// truncated.
    pub(crate) fn sentence(self, text: &str, indent: usize) -> Vec<String> {
        let width = self.width() - indent;
        let text = match self.columns {
            Some(_) => shortened(text, width * SENTENCE),
            None => text.to_string(),
        };
        let indent = " ".repeat(indent);
        wrapped(&text, width).iter().map(|line| format!("{indent}{line}")).collect()
    }

    /// Wraps a line that is wider than the terminal, without truncating it.
    pub(crate) fn folded(self, text: &str) -> Vec<String> {
        if text.chars().count() <= self.room() {
            return vec![text.to_string()];
        }
        let indent = text.chars().take_while(|letter| *letter == ' ').count();
        let mut lines = wrapped(text, self.room().saturating_sub(indent + 2));
        for (number, line) in lines.iter_mut().enumerate() {
            line.insert_str(0, &" ".repeat(indent + 2 * number.min(1)));
        }
        lines
    }

    pub(crate) fn good(self, text: &str) -> String {
        self.with("1;32", text)
    }

    pub(crate) fn bad(self, text: &str) -> String {
        self.with("1;31", text)
    }

    pub(crate) fn odd(self, text: &str) -> String {
        self.with("1;35", text)
    }

    pub(crate) fn name(self, text: &str) -> String {
        self.with("1", text)
    }

    pub(crate) fn faint(self, text: &str) -> String {
        self.with("2", text)
    }

    fn with(self, code: &str, text: &str) -> String {
        debug_assert!(CODES.contains(&code));
        if self.colors { format!("\x1b[{code}m{text}\x1b[0m") } else { text.to_string() }
    }
}

/// The ANSI SGR codes that squall emits, including the reset code.
const CODES: [&str; 6] = ["1;32", "1;31", "1;35", "1", "2", "0"];

/// Replaces terminal control characters with spaces, except in squall's own colour sequences.
pub(crate) fn harmless(text: &str, paint: Paint) -> Cow<'_, str> {
    if !text.contains(is_command) {
        return Cow::Borrowed(text);
    }
    let is_color = |rest: &str| {
        let code = rest.strip_prefix("\x1b[").and_then(|rest| rest.split_once('m'));
        paint.is_on() && code.is_some_and(|(code, _)| CODES.contains(&code))
    };
    let shown = |(place, letter): (usize, char)| match is_command(letter) {
        true if !is_color(&text[place..]) => ' ',
        _ => letter,
    };
    Cow::Owned(text.char_indices().map(shown).collect())
}

/// Creates a watchdog that exits the process if a handler hangs, since a thread cannot be killed.
pub(crate) fn watchdog(patience: Duration) -> Watchdog {
    Watchdog::new(patience, give_up)
}

/// Restores the terminal, reports the stuck handler, and exits the process.
pub(crate) fn give_up(stuck: Stuck) {
    squall_replay::restore();
    eprintln!("{}", harmless(&format!("squall: {stuck}"), Paint::default()));
    cleanup::run();
    std::process::exit(i32::from(Exit::Undecided.code()));
}

/// Calls `f` with a console backed by this process's real streams, clock and environment.
pub(crate) fn of_process(use_it: impl FnOnce(&mut Console<'_>) -> Exit) -> Exit {
    signals::listen();
    let started = Instant::now();
    let (stdout, stderr) = (std::io::stdout(), std::io::stderr());
    let (out_is_terminal, err_is_terminal) = (stdout.is_terminal(), stderr.is_terminal());
    let mut out = std::io::BufWriter::with_capacity(1 << 16, stdout.lock());
    let mut console = Console {
        input: &mut std::io::stdin(),
        out: &mut out,
        // Leave stderr unlocked, because the watchdog thread also writes to it.
        err: &mut &stderr,
        out_is_terminal,
        err_is_terminal,
        no_color: std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty()),
        program: program(),
        clock: &|| started.elapsed(),
        interrupted: &signals::interrupted,
        entropy: &entropy,
        environment: &|name| std::env::var(name).ok(),
        paint: Paint::default(),
    };
    let exit = use_it(&mut console);
    // Discard unwritten output: the write error was already reported, or the pipe is closed.
    let _ = out.into_parts();
    exit
}

/// Returns a random seed, using the host entropy behind `RandomState`. The seed has only 32 bits,
/// so it is easy to read and type.
#[expect(clippy::disallowed_types, reason = "generates a default seed, printed before the run")]
fn entropy() -> u64 {
    use std::hash::{BuildHasher, Hasher};
    std::collections::hash_map::RandomState::new().build_hasher().finish() >> 32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_but_our_own_colors_reaches_a_terminal() {
        let [on, off] = [true, false].map(|colors| Paint { colors, columns: None });
        let painted = on.bad("a\u{1b}]0;title\u{7}b\u{202e}c");
        assert_eq!(harmless(&painted, on), "\u{1b}[1;31ma ]0;title b c\u{1b}[0m");
        assert_eq!(harmless("\u{1b}[1mx\ty\r", off), " [1mx\ty ");
        assert_eq!(harmless("\u{1b}[5mx", on), " [5mx");
    }

    #[test]
    fn what_is_piped_is_whole_and_what_is_shown_fits() {
        let text = "word ".repeat(400);
        let lines = |columns| Paint { colors: false, columns }.sentence(&text, 2);
        assert_eq!(lines(None).join("").matches("word").count(), 400);
        let shown = lines(Some(60));
        assert!(shown.len() <= 7 && shown.iter().all(|line| line.chars().count() <= 60));
        let folded = |columns| Paint { colors: false, columns }.folded("  one two three four");
        assert_eq!(folded(None), ["  one two three four"]);
        assert_eq!(folded(Some(12)), ["  one two", "    three", "    four"]);
    }
}
