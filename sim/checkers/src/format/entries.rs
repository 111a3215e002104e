//! Streams the entries of a history file without loading the whole file into memory.

use super::event::{EntryFields, Event, Field, ProcessAllocator};
use super::{
    CheckSettings, ClientNames, Entry, Format, FormatError, awdit, detect, edn, jepsen_log,
};
use flate2::bufread::MultiGzDecoder;
use std::collections::VecDeque;
use std::io::{BufRead, BufReader, Cursor, Read};

/// The number of bytes inspected to detect the file format.
const HEAD_BYTES: u64 = 1 << 16;

/// The byte order marks that Windows editors prepend to UTF-8 and UTF-16 text.
const UTF_8_BOM: &[u8] = b"\xef\xbb\xbf";
const UTF_16_BOMS: [&[u8]; 2] = [b"\xff\xfe", b"\xfe\xff"];

/// An iterator that lazily parses the entries of a history file.
pub struct Entries<'s> {
    format: Format,
    parser: FormatParser<'s>,
    /// Entries that have been parsed but not yet returned.
    ready: VecDeque<Event>,
    /// Assigns processes to entries that do not fully identify their own.
    processes: ProcessAllocator,
    settings: Option<CheckSettings>,
    ended: bool,
}

/// The parser for each family of file formats.
enum FormatParser<'s> {
    /// Jepsen's log format, with at most one entry per line.
    Log(LineReader<'s>),
    /// AWDIT's formats, with several lines per transaction.
    Awdit(LineReader<'s>, awdit::AwditParser),
    /// EDN or JSON, where an entry may span several lines.
    Forms(edn::EdnParser<Source<'s>>),
}

/// Opens a history, decompressing it if it is gzipped. If `format` is `None`, the format is
/// detected; an empty file is treated as [`Format::Squall`].
///
/// # Errors
/// Returns an error if the file cannot be read or its format is not recognised.
pub fn read<'s>(
    source: impl Read + 's,
    format: Option<Format>,
) -> Result<Entries<'s>, FormatError> {
    let (head, source) = decode_to_utf8(Box::new(source))?;
    let head = String::from_utf8_lossy(&head);
    let format = match format {
        Some(format) => format,
        None if head.trim().is_empty() => Format::Squall,
        None => Format::detect(&head).ok_or(FormatError::Unrecognised)?,
    };
    let lines = |source| LineReader { source, line: 0, bytes: Vec::new() };
    let parser = match format {
        Format::JepsenLog => FormatParser::Log(lines(source)),
        Format::Awdit => FormatParser::Awdit(lines(source), awdit::AwditParser::default()),
        Format::Squall | Format::Elle | Format::Edn | Format::PorcupineKv => {
            FormatParser::Forms(edn::EdnParser::new(source, detect::is_json(&head)))
        }
    };
    let (ready, processes) = (VecDeque::new(), ProcessAllocator::default());
    Ok(Entries { format, parser, ready, processes, settings: None, ended: false })
}

type Source<'s> = Box<dyn BufRead + 's>;

/// Decodes `source` to UTF-8: decompresses gzip, strips a byte order mark and transcodes UTF-16.
/// Returns the first bytes and a reader for the whole text.
pub fn decode_to_utf8<'s>(
    source: Box<dyn Read + 's>,
) -> Result<(Vec<u8>, Source<'s>), FormatError> {
    let (mut head, mut source) = peek_head(source)?;
    if head.starts_with(&[0x1f, 0x8b]) {
        (head, source) = peek_head(Box::new(MultiGzDecoder::new(source)))?;
    }
    if let Some(order) = UTF_16_BOMS.iter().position(|bom| head.starts_with(bom)) {
        let mut bytes = Vec::new();
        source.read_to_end(&mut bytes).map_err(FormatError::Unreadable)?;
        let unit = |pair: &[u8]| {
            let pair = [pair[0], pair[1]];
            if order == 0 { u16::from_le_bytes(pair) } else { u16::from_be_bytes(pair) }
        };
        let units = bytes[2..].chunks_exact(2).map(unit);
        let text: Result<String, _> = char::decode_utf16(units).collect();
        let text =
            text.map_err(|_| FormatError::at_line(1, "invalid UTF-16 text; save it as UTF-8"))?;
        return peek_head(Box::new(Cursor::new(text)));
    }
    if head.starts_with(UTF_8_BOM) {
        source.consume(UTF_8_BOM.len());
        head.drain(..UTF_8_BOM.len());
    }
    // Some spreadsheets end lines with a bare carriage return, as on classic Mac OS.
    if head.contains(&b'\r') && !head.contains(&b'\n') {
        let mut bytes = Vec::new();
        source.read_to_end(&mut bytes).map_err(FormatError::Unreadable)?;
        bytes.iter_mut().filter(|byte| **byte == b'\r').for_each(|byte| *byte = b'\n');
        return peek_head(Box::new(Cursor::new(bytes)));
    }
    Ok((head, source))
}

/// Returns the first bytes of `source` and a reader that still yields all of it.
fn peek_head<'s>(source: Box<dyn Read + 's>) -> Result<(Vec<u8>, Source<'s>), FormatError> {
    let (mut head, mut source) = (Vec::new(), source);
    source.by_ref().take(HEAD_BYTES).read_to_end(&mut head).map_err(FormatError::Unreadable)?;
    let rest = BufReader::with_capacity(HEAD_BYTES as usize, source);
    Ok((head.clone(), Box::new(Cursor::new(head).chain(rest))))
}

impl Entries<'_> {
    /// Returns the file's format.
    #[must_use]
    pub fn format(&self) -> Format {
        self.format
    }

    /// Returns the next entry without consuming it, or `None` at the end of the file.
    ///
    /// # Errors
    /// Returns an error if reading or parsing fails before the next entry.
    pub fn peek(&mut self) -> Result<Option<&Entry>, FormatError> {
        self.fill_buffer()?;
        Ok(self.ready.front().map(|event| &event.entry))
    }

    /// Returns the check settings found in the entries read so far.
    #[doc(hidden)]
    pub fn settings(&self) -> Option<&CheckSettings> {
        self.settings.as_ref()
    }

    /// Returns the client names found in the entries read so far.
    #[doc(hidden)]
    pub fn client_names(&self) -> &ClientNames {
        &self.processes.names
    }

    /// Returns true if the entries so far are in Porcupine's format. Its outputs never echo inputs.
    pub(super) fn is_porcupine(&self) -> bool {
        self.processes.is_porcupine
    }

    /// Returns the next entry along with its index and timestamp.
    pub(crate) fn next_event(&mut self) -> Option<Result<Event, FormatError>> {
        if let Err(error) = self.fill_buffer() {
            self.ended = true;
            return Some(Err(error));
        }
        self.ready.pop_front().map(Ok)
    }

    /// Parses input until an entry is buffered or the file ends.
    fn fill_buffer(&mut self) -> Result<(), FormatError> {
        while self.ready.is_empty() && !self.ended {
            self.parse_next()?;
        }
        Ok(())
    }

    /// Parses the next line or top-level form.
    fn parse_next(&mut self) -> Result<(), FormatError> {
        let ready = &mut self.ready;
        match &mut self.parser {
            FormatParser::Log(lines) => match lines.next()? {
                Some((line, text)) => ready.extend(jepsen_log::parse_log_line(text, line)?),
                None => self.ended = true,
            },
            FormatParser::Awdit(lines, parser) => match lines.next()? {
                Some((line, text)) => parser.parse_line(text, line, ready)?,
                None => {
                    parser.finish(ready);
                    self.ended = true;
                }
            },
            FormatParser::Forms(forms) => {
                let mut fields = EntryFields::default();
                let Some(line) = forms.next_entry(&mut fields)? else {
                    self.ended = true;
                    return Ok(());
                };
                if let Some(settings) = fields.take(Field::Settings) {
                    if self.settings.is_some() {
                        let problem =
                            "a second exported run begins here; check each run separately";
                        return Err(FormatError::at_line(line, problem));
                    }
                    self.settings = Some(CheckSettings::parse(&settings, line)?);
                }
                fields.push_events(line, &mut self.processes, ready)?;
            }
        }
        Ok(())
    }
}

impl Iterator for Entries<'_> {
    type Item = Result<Entry, FormatError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.next_event().map(|event| event.map(|event| event.entry))
    }
}

/// A line reader that tracks line numbers.
struct LineReader<'s> {
    source: Source<'s>,
    line: u64,
    bytes: Vec<u8>,
}

impl LineReader<'_> {
    fn next(&mut self) -> Result<Option<(u64, &str)>, FormatError> {
        self.bytes.clear();
        let read = self.source.read_until(b'\n', &mut self.bytes);
        if read.map_err(FormatError::Unreadable)? == 0 {
            return Ok(None);
        }
        self.line += 1;
        let text = std::str::from_utf8(&self.bytes)
            .map_err(|_| FormatError::at_line(self.line, "not UTF-8: save the file as UTF-8"))?;
        Ok(Some((self.line, text.trim_end_matches(['\r', '\n']))))
    }
}
