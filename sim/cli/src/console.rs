//! The streams of a command, and what it knows of the host.
//!
//! Data goes to `out`, words go to `err`; nothing else in this crate asks the host for its clock,
//! its entropy or its environment.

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

/// Streams, clock, entropy and environment of a command.
pub struct Console<'a> {
    /// What `-` stands for.
    pub input: &'a mut dyn Read,
    /// Where data goes.
    pub out: &'a mut dyn Write,
    /// Where words go.
    pub err: &'a mut dyn Write,
    /// Whether `out` is a terminal.
    pub out_is_terminal: bool,
    /// Whether `err` is a terminal.
    pub err_is_terminal: bool,
    /// Whether the environment asks for no colour.
    pub no_color: bool,
    /// How the user started us, for the commands that we print.
    pub program: String,
    /// The time since some instant, for how long runs take.
    pub clock: &'a (dyn Fn() -> Duration + Sync),
    /// Whether the user wants an end; from the first time it is asked, that no longer ends the
    /// process by itself.
    pub interrupted: &'a (dyn Fn() -> bool + Sync),
    /// A seed that nobody chose.
    pub entropy: &'a dyn Fn() -> u64,
    /// A variable of the environment.
    pub environment: &'a dyn Fn(&str) -> Option<String>,
    /// The colours of `out`.
    pub paint: Paint,
}

impl std::fmt::Debug for Console<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Console").field("program", &self.program).finish_non_exhaustive()
    }
}

impl Console<'_> {
    /// Writes data as it is. If nobody reads it any more, as after `| head`, the command goes on
    /// without a word, so that it ends with the exit code that it has to.
    pub(crate) fn say(&mut self, text: &str) -> Result<(), Stop> {
        unless_closed(self.out.write_all(text.as_bytes()))
    }

    /// Writes a line of data. Whoever wrote the text, nothing in it moves the cursor.
    pub(crate) fn line(&mut self, text: &str) -> Result<(), Stop> {
        unless_closed(writeln!(self.out, "{}", harmless(text, self.paint)))
    }

    /// Writes the heading of what follows, and hands it on.
    pub(crate) fn title(&mut self, text: &str) -> Result<(), Stop> {
        for line in self.paint.folded(text) {
            self.line(&self.paint.name(&line))?;
        }
        self.flush()
    }

    /// Hands on what was written.
    pub(crate) fn flush(&mut self) -> Result<(), Stop> {
        unless_closed(self.out.flush())
    }

    /// Whether nobody reads the data any more.
    pub(crate) fn is_closed(&mut self) -> bool {
        self.out.flush().is_err_and(|error| error.kind() == ErrorKind::BrokenPipe)
    }

    /// Writes a line of words. Who does not listen does not stop us.
    pub(crate) fn remark(&mut self, text: &str) {
        let _ = writeln!(self.err, "{}", harmless(text, Paint::default()));
    }

    /// Writes over the last line of progress; an empty text clears it.
    pub(crate) fn progress(&mut self, text: &str) {
        if self.err_is_terminal {
            let _ = write!(self.err, "\r\x1b[2K{text}");
            let _ = self.err.flush();
        }
    }
}

/// Writes lines folded to the width of the terminal.
pub(crate) struct Folding<'a> {
    out: &'a mut dyn Write,
    paint: Paint,
    /// The line that has not ended yet.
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

/// What came of writing data: that nobody reads it is no error.
pub(crate) fn unless_closed(written: io::Result<()>) -> Result<(), Stop> {
    match written {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        written => Ok(written?),
    }
}

/// How data looks: its colours, and how much room a line has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Paint {
    colors: bool,
    /// The columns of the terminal; absent: whoever reads the output wants all of it.
    columns: Option<u16>,
}

/// The narrowest terminal that lines are made to fit.
const NARROWEST: u16 = 40;
/// How many lines a sentence may take on a terminal.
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

    /// As on a terminal of this width, without colours.
    #[cfg(test)]
    pub(crate) fn of_width(columns: u16) -> Paint {
        Paint { colors: false, columns: Some(columns) }
    }

    /// Whether there are colours at all.
    pub(crate) fn is_on(self) -> bool {
        self.colors
    }

    /// The width that prose is wrapped to.
    pub(crate) fn width(self) -> usize {
        self.columns.map_or(WIDTH, |columns| WIDTH.min(columns.into()))
    }

    /// The width that a line may have that cannot be wrapped.
    pub(crate) fn room(self) -> usize {
        self.columns.map_or(usize::MAX, usize::from)
    }

    /// A sentence in lines that are indented by so much.
    pub(crate) fn sentence(self, text: &str, indent: usize) -> Vec<String> {
        let width = self.width() - indent;
        let text = match self.columns {
            Some(_) => shortened(text, width * SENTENCE),
            None => text.to_string(),
        };
        let indent = " ".repeat(indent);
        wrapped(&text, width).iter().map(|line| format!("{indent}{line}")).collect()
    }

    /// A line of which nothing may be cut: whole, or in as many lines as the terminal needs for it.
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

/// What stands for the colours, and for their end.
const CODES: [&str; 6] = ["1;32", "1;31", "1;35", "1", "2", "0"];

/// A text with a space for every letter that a terminal would obey, but for our own colours.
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

/// Ends the process when a handler does not return: nothing else ends a thread.
pub(crate) fn watchdog(patience: Duration) -> Watchdog {
    Watchdog::new(patience, give_up)
}

/// Says which handler does not return, and ends the process. The replay's terminal is restored.
pub(crate) fn give_up(stuck: Stuck) {
    squall_replay::restore();
    eprintln!("{}", harmless(&format!("squall: {stuck}"), Paint::default()));
    cleanup::run();
    std::process::exit(i32::from(Exit::Undecided.code()));
}

/// Uses the console of this process.
pub(crate) fn of_process(use_it: impl FnOnce(&mut Console<'_>) -> Exit) -> Exit {
    signals::listen();
    let started = Instant::now();
    let (stdout, stderr) = (std::io::stdout(), std::io::stderr());
    let (out_is_terminal, err_is_terminal) = (stdout.is_terminal(), stderr.is_terminal());
    let mut out = std::io::BufWriter::with_capacity(1 << 16, stdout.lock());
    let mut console = Console {
        input: &mut std::io::stdin(),
        out: &mut out,
        // Not locked: a watchdog on another thread has its words as well.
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
    // What could not be written was told already, or nobody reads it.
    let _ = out.into_parts();
    exit
}

/// A seed from the host: the keys of a hash table are drawn from its entropy. It is small, so that
/// it can be read out and typed.
#[expect(clippy::disallowed_types, reason = "a seed that nobody gave, printed before the run")]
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
