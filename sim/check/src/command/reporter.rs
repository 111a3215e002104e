//! Emits the report while a file is being checked, so that the verdict appears before the evidence
//! is computed.

use super::CheckError;
use std::io::Write;

/// Accumulates the report text and, if output streams are attached, prints it immediately.
pub(super) struct Reporter<'o> {
    /// The report text emitted so far.
    pub(super) text: String,
    /// One or more lines that describe how the file was parsed.
    pub(super) read_as: String,
    streams: Option<OutputStreams<'o>>,
}

/// The streams that a report is printed to: `out` for results and `diagnostics` for notes.
pub(super) struct OutputStreams<'o> {
    pub(super) out: &'o mut dyn Write,
    pub(super) diagnostics: &'o mut dyn Write,
    /// Whether `out` is reserved for JSON, which suppresses the text report.
    pub(super) is_json: bool,
}

impl<'o> Reporter<'o> {
    pub(super) fn new(streams: Option<OutputStreams<'o>>) -> Self {
        Reporter { text: String::new(), read_as: String::new(), streams }
    }

    pub(super) fn emit(&mut self, text: &str) -> Result<(), CheckError> {
        if text.is_empty() {
            return Ok(());
        }
        if let Some(OutputStreams { out, diagnostics, is_json }) = &mut self.streams {
            if self.text.is_empty() {
                writeln!(diagnostics, "{}", self.read_as)?;
            }
            if !*is_json {
                out.write_all(text.as_bytes())?;
                out.flush()?;
            }
        }
        self.text += text;
        Ok(())
    }
}
