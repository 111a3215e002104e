//! A command's access to the host: I/O streams, clock, entropy and environment.
//!
//! Results go to `out` and diagnostics go to `err`. No other module of this crate reads the host's
//! clock, entropy or environment directly.

use crate::host::color::Color;
use crate::host::exit::{CliError, Exit};
use crate::host::invocation::program_invocation;
use crate::host::node_names::shorten;
use crate::host::signals;
use crate::output::formatting::WIDTH;
use squall_check::markup::is_unsafe_char;
use squall_engine::units::Date;
use squall_explore::text::{truncate_middle, wrap_words};
use squall_explore::watchdog::{HangReport, Watchdog, cleanup, print_before_exit};
use std::borrow::Cow;
use std::io::{self, ErrorKind, IsTerminal, Read, Write};
use std::time::{Duration, Instant, SystemTime};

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
    /// Returns true if the user has interrupted the command. Once this has been called, an
    /// interrupt no longer terminates the process, so the command must keep polling.
    pub interrupted: &'a (dyn Fn() -> bool + Sync),
    /// Returns a random seed, for use when the user specifies none.
    pub entropy: &'a dyn Fn() -> u64,
    /// Looks up an environment variable.
    pub environment: &'a dyn Fn(&str) -> Option<String>,
    /// The colour and width settings of `out`.
    pub paint: OutputStyle,
}

impl std::fmt::Debug for Console<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Console").field("program", &self.program).finish_non_exhaustive()
    }
}

impl Console<'_> {
    /// Writes `text` to `out` unchanged. A broken pipe (as after `| head`) is ignored, so that the
    /// command still finishes with the correct exit code.
    pub(crate) fn print(&mut self, text: &str) -> Result<(), CliError> {
        ignore_broken_pipe(self.out.write_all(text.as_bytes()))
    }

    /// Writes a line to `out`, replacing control characters so that untrusted text cannot move the
    /// cursor.
    pub(crate) fn print_line(&mut self, text: &str) -> Result<(), CliError> {
        ignore_broken_pipe(writeln!(self.out, "{}", sanitize(&shorten(text), self.paint)))
    }

    /// Writes a heading to `out` and flushes it.
    pub(crate) fn print_title(&mut self, text: &str) -> Result<(), CliError> {
        for line in self.paint.wrap_line(text) {
            self.print_line(&self.paint.bold(&line))?;
        }
        self.flush()
    }

    pub(crate) fn flush(&mut self) -> Result<(), CliError> {
        ignore_broken_pipe(self.out.flush())
    }

    /// Returns true if `out` is a pipe that its reader has closed.
    pub(crate) fn is_closed(&mut self) -> bool {
        self.out.flush().is_err_and(|error| error.kind() == ErrorKind::BrokenPipe)
    }

    /// Writes a diagnostic line to `err`, ignoring write errors.
    pub(crate) fn eprint_line(&mut self, text: &str) {
        write_line(self.err, text);
    }

    /// Overwrites the progress line. An empty string clears the line.
    pub(crate) fn show_progress(&mut self, text: &str) {
        if self.err_is_terminal {
            write_progress(self.err, text);
        }
    }
}

/// Writes a diagnostic line in one piece, ignoring write errors.
pub(crate) fn write_line(stream: &mut dyn Write, text: &str) {
    let line = format!("{}\n", sanitize(&shorten(text), OutputStyle::default()));
    let _ = stream.write_all(line.as_bytes());
}

const CLEAR_LINE: &str = "\r\x1b[2K";

/// Overwrites the current line of a terminal, ignoring write errors.
pub(crate) fn write_progress(terminal: &mut dyn Write, text: &str) {
    let _ = write!(terminal, "{CLEAR_LINE}{text}");
    let _ = terminal.flush();
}

/// A writer that wraps lines to the width of the terminal.
pub(crate) struct WrappingWriter<'a> {
    out: &'a mut dyn Write,
    paint: OutputStyle,
    /// The bytes written since the last newline.
    partial_line: Vec<u8>,
}

impl<'a> WrappingWriter<'a> {
    pub(crate) fn new(out: &'a mut dyn Write, paint: OutputStyle) -> WrappingWriter<'a> {
        WrappingWriter { out, paint, partial_line: Vec::new() }
    }
}

impl Write for WrappingWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.partial_line.extend(part);
            if part.ends_with(b"\n") {
                let line = std::mem::take(&mut self.partial_line);
                let line = String::from_utf8_lossy(&line[..line.len() - 1]);
                self.paint
                    .wrap_line(&line)
                    .iter()
                    .try_for_each(|line| writeln!(self.out, "{line}"))?;
            }
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.write_all(&std::mem::take(&mut self.partial_line))?;
        self.out.flush()
    }
}

/// Discards output once the pipe is closed, so that a command still exits with its verdict.
pub(crate) struct IgnoreBrokenPipe<'a>(pub(crate) &'a mut dyn Write);

impl Write for IgnoreBrokenPipe<'_> {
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
pub(crate) fn ignore_broken_pipe(result: io::Result<()>) -> Result<(), CliError> {
    match result {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        result => Ok(result?),
    }
}

/// The colour and line width settings for output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OutputStyle {
    colors: bool,
    /// The terminal width, or `None` if the output is not a terminal and must not be truncated.
    columns: Option<u16>,
}

/// Narrower terminals are treated as having this many columns.
const MIN_COLUMNS: u16 = 40;
/// The maximum number of lines that one message may occupy on a terminal.
const MAX_MESSAGE_LINES: usize = 6;
const MAX_FINDING_LINES: usize = 16;

impl OutputStyle {
    pub(crate) fn new(color: Color, console: &Console<'_>) -> OutputStyle {
        let colors = match color {
            Color::Auto => console.out_is_terminal && !console.no_color,
            Color::Always => true,
            Color::Never => false,
        };
        let requested = (console.environment)("COLUMNS").and_then(|columns| columns.parse().ok());
        let requested =
            requested.filter(|columns| *columns > 0).or_else(squall_replay::terminal_width);
        let columns = requested.filter(|_| console.out_is_terminal);
        OutputStyle { colors, columns: columns.map(|columns| columns.max(MIN_COLUMNS)) }
    }

    /// Returns the style for a terminal of the given width, without colours.
    #[cfg(test)]
    pub(crate) fn with_width(columns: u16) -> OutputStyle {
        OutputStyle { colors: false, columns: Some(columns) }
    }

    pub(crate) fn colors_enabled(self) -> bool {
        self.colors
    }

    /// Returns the width at which prose is wrapped.
    pub(crate) fn wrap_width(self) -> usize {
        self.columns.map_or(WIDTH, |columns| WIDTH.min(columns.into()))
    }

    /// Returns the maximum width of a line that cannot be wrapped.
    pub(crate) fn max_width(self) -> usize {
        self.width_or(usize::MAX)
    }

    /// Returns the width of the terminal, or `default` without one.
    pub(crate) fn width_or(self, default: usize) -> usize {
        self.columns.map_or(default, usize::from)
    }

    /// Wraps a message and indents each line by `indent` spaces. On a terminal, long messages are
    /// truncated.
    pub(crate) fn wrap_message(self, text: &str, indent: usize) -> Vec<String> {
        self.wrap_within(text, indent, MAX_MESSAGE_LINES)
    }

    /// Like [`OutputStyle::wrap_message`], for the longer message of an experiment.
    pub(crate) fn wrap_finding(self, text: &str, indent: usize) -> Vec<String> {
        self.wrap_within(text, indent, MAX_FINDING_LINES)
    }

    fn wrap_within(self, text: &str, indent: usize, lines: usize) -> Vec<String> {
        let width = self.wrap_width() - indent;
        let text = match self.columns {
            Some(_) => truncate_middle(text, width * lines),
            None => text.to_string(),
        };
        let indent = " ".repeat(indent);
        wrap_words(&text, width).iter().map(|line| format!("{indent}{line}")).collect()
    }

    /// Wraps a line that is wider than the terminal, without truncating it.
    pub(crate) fn wrap_line(self, text: &str) -> Vec<String> {
        if text.chars().count() <= self.max_width() {
            return vec![text.to_string()];
        }
        let indent = text.chars().take_while(|c| *c == ' ').count();
        let mut lines = wrap_words(text, self.max_width().saturating_sub(indent + 2));
        for (index, line) in lines.iter_mut().enumerate() {
            line.insert_str(0, &" ".repeat(indent + 2 * index.min(1)));
        }
        lines
    }

    pub(crate) fn success(self, text: &str) -> String {
        self.apply_sgr("1;32", text)
    }

    pub(crate) fn failure(self, text: &str) -> String {
        self.apply_sgr("1;31", text)
    }

    pub(crate) fn warning(self, text: &str) -> String {
        self.apply_sgr("1;35", text)
    }

    pub(crate) fn bold(self, text: &str) -> String {
        self.apply_sgr("1", text)
    }

    pub(crate) fn dim(self, text: &str) -> String {
        self.apply_sgr("2", text)
    }

    fn apply_sgr(self, code: &str, text: &str) -> String {
        debug_assert!(SGR_CODES.contains(&code));
        if self.colors { format!("\x1b[{code}m{text}\x1b[0m") } else { text.to_string() }
    }
}

/// The ANSI SGR codes that squall emits, including the reset code.
const SGR_CODES: [&str; 6] = ["1;32", "1;31", "1;35", "1", "2", "0"];

/// Replaces terminal control characters with spaces, except in squall's own colour sequences.
pub(crate) fn sanitize(text: &str, paint: OutputStyle) -> Cow<'_, str> {
    if !text.contains(is_unsafe_char) {
        return Cow::Borrowed(text);
    }
    let is_color = |rest: &str| {
        let code = rest.strip_prefix("\x1b[").and_then(|rest| rest.split_once('m'));
        paint.colors_enabled() && code.is_some_and(|(code, _)| SGR_CODES.contains(&code))
    };
    let sanitize_char = |(index, c): (usize, char)| match is_unsafe_char(c) {
        true if !is_color(&text[index..]) => ' ',
        _ => c,
    };
    Cow::Owned(text.char_indices().map(sanitize_char).collect())
}

/// Creates a watchdog that exits the process if a handler hangs, since a thread cannot be killed.
pub(crate) fn create_hang_watchdog(timeout: Duration) -> Watchdog {
    Watchdog::new(timeout, exit_on_stuck_handler)
}

/// Restores the terminal, reports the stuck handler, and exits the process.
pub(crate) fn exit_on_stuck_handler(stuck: HangReport) {
    squall_replay::restore_terminal();
    let clear = if io::stderr().is_terminal() { CLEAR_LINE } else { "" };
    let report = stuck.to_string();
    print_before_exit(format!("{clear}squall: {}", sanitize(&report, OutputStyle::default())));
    cleanup::run();
    std::process::exit(i32::from(Exit::Undecided.code()));
}

/// Calls `f` with a console backed by this process's real streams, clock and environment.
pub(crate) fn with_process_console(f: impl FnOnce(&mut Console<'_>) -> u8) -> u8 {
    signals::install_handlers();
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
        err_is_terminal: err_is_terminal
            || std::env::var_os(squall_replay::PROGRESS_VARIABLE).is_some(),
        no_color: std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty()),
        program: program_invocation(),
        clock: &|| started.elapsed(),
        interrupted: &signals::was_interrupted,
        entropy: &random_seed,
        environment: &|name| std::env::var(name).ok(),
        paint: OutputStyle::default(),
    };
    let exit = f(&mut console);
    // Discard unwritten output: the write error was already reported, or the pipe is closed.
    let _ = out.into_parts();
    exit
}

/// Returns tomorrow's date on the host. A certificate issued today is valid by then.
#[expect(clippy::disallowed_methods, reason = "`squall new` writes the date into a scenario")]
pub(crate) fn tomorrow() -> Date {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    Date::after(now.as_secs() as i64).unwrap_or_default()
}

/// Returns a random seed, using the host entropy behind `RandomState`. The seed has only 32 bits,
/// so it is easy to read and type.
#[expect(clippy::disallowed_types, reason = "generates a default seed, printed before the run")]
fn random_seed() -> u64 {
    use std::hash::{BuildHasher, Hasher};
    std::collections::hash_map::RandomState::new().build_hasher().finish() >> 32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sanitize_removes_escapes_except_squall_colors() {
        let [on, off] = [true, false].map(|colors| OutputStyle { colors, columns: None });
        let painted = on.failure("a\u{1b}]0;title\u{7}b\u{202e}c");
        assert_eq!(sanitize(&painted, on), "\u{1b}[1;31ma ]0;title b c\u{1b}[0m");
        assert_eq!(sanitize("\u{1b}[1mx\ty\r", off), " [1mx\ty ");
        assert_eq!(sanitize("\u{1b}[5mx", on), " [5mx");
    }

    #[test]
    fn output_is_truncated_only_on_terminals() {
        let text = "word ".repeat(400);
        let lines = |columns| OutputStyle { colors: false, columns }.wrap_message(&text, 2);
        assert_eq!(lines(None).join("").matches("word").count(), 400);
        let sanitize_char = lines(Some(60));
        assert!(
            sanitize_char.len() <= 7 && sanitize_char.iter().all(|line| line.chars().count() <= 60)
        );
        let folded =
            |columns| OutputStyle { colors: false, columns }.wrap_line("  one two three four");
        assert_eq!(folded(None), ["  one two three four"]);
        assert_eq!(folded(Some(12)), ["  one two", "    three", "    four"]);
    }
}
