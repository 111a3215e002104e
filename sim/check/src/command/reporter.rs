//! Emits the report while a file is being checked, so that the verdict appears before the evidence
//! is computed.

use super::CheckError;
use super::screen::{Detail, RankedLine, Screen};
use std::io::Write;

/// Accumulates the report text and, if output streams are attached, prints it immediately.
pub(super) struct Reporter<'o> {
    /// The report text emitted so far.
    pub(super) text: String,
    /// One or more lines that describe how the file was parsed.
    pub(super) read_as: String,
    streams: Option<OutputStreams<'o>>,
    screen: Screen,
    /// The lines since the last verdict that wait to be fitted to the screen.
    details: Vec<RankedLine>,
    /// The waiting lines about keys that were checked before the last verdict.
    earlier: Vec<RankedLine>,
}

/// The streams that a report is printed to: `out` for results and `diagnostics` for notes.
pub(super) struct OutputStreams<'o> {
    pub(super) out: &'o mut dyn Write,
    pub(super) diagnostics: &'o mut dyn Write,
    /// Whether `out` is reserved for JSON, which suppresses the text report.
    pub(super) is_json: bool,
    pub(super) detail: Detail,
}

impl<'o> Reporter<'o> {
    pub(super) fn new(streams: Option<OutputStreams<'o>>) -> Self {
        let (text, read_as, screen) = (String::new(), String::new(), Screen::default());
        Reporter { text, read_as, streams, screen, details: Vec::new(), earlier: Vec::new() }
    }

    /// Prints a verdict at once.
    pub(super) fn emit_verdict(&mut self, text: &str) -> Result<(), CheckError> {
        if text.is_empty() {
            return Ok(());
        }
        self.record(text)?;
        if !self.is_limited() {
            return self.print(text);
        }
        self.earlier.append(&mut self.details);
        let fitted = self.screen.fit_verdict(text);
        self.print(&fitted)
    }

    /// Emits lines that are omitted only after all others.
    pub(super) fn emit(&mut self, text: &str) -> Result<(), CheckError> {
        self.emit_lines(RankedLine::essential(text).collect())
    }

    /// Emits lines of evidence. If the report must fit on a screen, [`Self::finish`] prints them.
    pub(super) fn emit_lines(&mut self, lines: Vec<RankedLine>) -> Result<(), CheckError> {
        if lines.is_empty() {
            return Ok(());
        }
        let text: String = lines.iter().map(|line| format!("{}\n", line.text)).collect();
        self.record(&text)?;
        if !self.is_limited() {
            return self.print(&text);
        }
        self.details.extend(lines);
        Ok(())
    }

    /// Prints as many of the waiting lines as fit on the screen.
    pub(super) fn finish(mut self) -> Result<(), CheckError> {
        let mut lines = std::mem::take(&mut self.details);
        let rank = lines.len();
        lines.extend(self.earlier.drain(..).map(|line| RankedLine { rank, ..line }));
        // With `--verify`, every key reports the same proof.
        lines.dedup_by(|line, previous| line.text == previous.text && !line.text.starts_with(' '));
        let rest = self.screen.fit_rest(&lines);
        self.print(&rest)
    }

    fn is_limited(&self) -> bool {
        self.streams.as_ref().is_some_and(|it| it.detail == Detail::OneScreen && !it.is_json)
    }

    /// Appends to the full report. Before its first line, prints how the file was parsed.
    fn record(&mut self, text: &str) -> Result<(), CheckError> {
        if let Some(streams) = &mut self.streams
            && self.text.is_empty()
        {
            writeln!(streams.diagnostics, "{}", self.read_as)?;
            self.screen.reserve(&self.read_as);
        }
        self.text += text;
        Ok(())
    }

    fn print(&mut self, text: &str) -> Result<(), CheckError> {
        if let Some(OutputStreams { out, is_json: false, .. }) = &mut self.streams {
            out.write_all(text.as_bytes())?;
            out.flush()?;
        }
        Ok(())
    }
}
