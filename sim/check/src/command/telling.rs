//! Emits the report while a file is being checked, so that the verdict appears before the evidence
//! is computed.

use super::CheckError;
use std::io::Write;

/// Accumulates the report text and, if output streams are attached, prints it immediately.
pub(super) struct Telling<'o> {
    /// The report text emitted so far.
    pub(super) text: String,
    /// One or more lines that describe how the file was parsed.
    pub(super) read_as: String,
    listener: Option<Listener<'o>>,
}

/// The streams that a report is printed to: `out` for results and `diagnostics` for notes.
pub(super) struct Listener<'o> {
    pub(super) out: &'o mut dyn Write,
    pub(super) words: &'o mut dyn Write,
    /// Whether `out` is reserved for JSON, which suppresses the text report.
    pub(super) is_json: bool,
}

impl<'o> Telling<'o> {
    pub(super) fn new(listener: Option<Listener<'o>>) -> Self {
        Telling { text: String::new(), read_as: String::new(), listener }
    }

    pub(super) fn say(&mut self, text: &str) -> Result<(), CheckError> {
        if text.is_empty() {
            return Ok(());
        }
        if let Some(Listener { out, words, is_json }) = &mut self.listener {
            if self.text.is_empty() {
                writeln!(words, "{}", self.read_as)?;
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
