//! The entries of a file, one after another. No more of it is held than the entry at hand.

use super::event::{Askers, Event, Field, Fields};
use super::{CheckSettings, ClientNames, Entry, Format, FormatError, awdit, detect, forms, log};
use flate2::bufread::MultiGzDecoder;
use std::collections::VecDeque;
use std::io::{BufRead, BufReader, Cursor, Read};

/// How much of a file is looked at to find out its layout.
const HEAD: u64 = 1 << 16;

/// What editors on Windows put before UTF-8 text, and before UTF-16 of either order of bytes.
const UTF_8_MARK: &[u8] = b"\xef\xbb\xbf";
const UTF_16_MARKS: [&[u8]; 2] = [b"\xff\xfe", b"\xfe\xff"];

/// The entries of a file, read as they are asked for.
pub struct Entries<'s> {
    format: Format,
    layout: Layout<'s>,
    /// Entries that were read and not yet handed out.
    ready: VecDeque<Event>,
    /// Whose the entries were that did not say all of it.
    askers: Askers,
    settings: Option<CheckSettings>,
    ended: bool,
}

/// What reads the entries of a layout.
enum Layout<'s> {
    /// One entry a line at most.
    Log(Lines<'s>),
    /// Several lines a transaction.
    Awdit(Lines<'s>, awdit::Sessions),
    /// Forms that may span lines.
    Forms(forms::Forms<Source<'s>>),
}

/// Opens a file, unpacking it if it is gzip. Without `format` it is detected; the format of a file
/// that is empty is [`Format::Squall`].
///
/// # Errors
/// If the file cannot be read, or is of no format that we know.
pub fn read<'s>(
    source: impl Read + 's,
    format: Option<Format>,
) -> Result<Entries<'s>, FormatError> {
    let (head, source) = plain_text(Box::new(source))?;
    let head = String::from_utf8_lossy(&head);
    let format = match format {
        Some(format) => format,
        None if head.trim().is_empty() => Format::Squall,
        None => Format::detect(&head).ok_or(FormatError::Unrecognised)?,
    };
    let lines = |source| Lines { source, line: 0, bytes: Vec::new() };
    let layout = match format {
        Format::JepsenLog => Layout::Log(lines(source)),
        Format::Awdit => Layout::Awdit(lines(source), awdit::Sessions::default()),
        Format::Squall | Format::Elle | Format::Edn | Format::PorcupineKv => {
            Layout::Forms(forms::Forms::new(source, detect::is_json(&head)))
        }
    };
    let (ready, askers) = (VecDeque::new(), Askers::default());
    Ok(Entries { format, layout, ready, askers, settings: None, ended: false })
}

type Source<'s> = Box<dyn BufRead + 's>;

/// The beginning of a text and the whole of it, as UTF-8: unpacked if it is gzip, without the mark
/// of Windows, and out of UTF-16 if that is what the mark says.
pub(crate) fn plain_text<'s>(
    source: Box<dyn Read + 's>,
) -> Result<(Vec<u8>, Source<'s>), FormatError> {
    let (mut head, mut source) = look_ahead(source)?;
    if head.starts_with(&[0x1f, 0x8b]) {
        (head, source) = look_ahead(Box::new(MultiGzDecoder::new(source)))?;
    }
    if let Some(order) = UTF_16_MARKS.iter().position(|mark| head.starts_with(mark)) {
        let mut bytes = Vec::new();
        source.read_to_end(&mut bytes).map_err(FormatError::Unreadable)?;
        let unit = |pair: &[u8]| {
            let pair = [pair[0], pair[1]];
            if order == 0 { u16::from_le_bytes(pair) } else { u16::from_be_bytes(pair) }
        };
        let units = bytes[2..].chunks_exact(2).map(unit);
        let text: Result<String, _> = char::decode_utf16(units).collect();
        let text =
            text.map_err(|_| FormatError::line(1, "broken UTF-16 text; save it as UTF-8"))?;
        return look_ahead(Box::new(Cursor::new(text)));
    }
    if head.starts_with(UTF_8_MARK) {
        source.consume(UTF_8_MARK.len());
        head.drain(..UTF_8_MARK.len());
    }
    // Some spreadsheets end lines as old Macintoshes did.
    if head.contains(&b'\r') && !head.contains(&b'\n') {
        let mut bytes = Vec::new();
        source.read_to_end(&mut bytes).map_err(FormatError::Unreadable)?;
        bytes.iter_mut().filter(|byte| **byte == b'\r').for_each(|byte| *byte = b'\n');
        return look_ahead(Box::new(Cursor::new(bytes)));
    }
    Ok((head, source))
}

/// The beginning of a source, and the whole of it.
fn look_ahead<'s>(source: Box<dyn Read + 's>) -> Result<(Vec<u8>, Source<'s>), FormatError> {
    let (mut head, mut source) = (Vec::new(), source);
    source.by_ref().take(HEAD).read_to_end(&mut head).map_err(FormatError::Unreadable)?;
    let rest = BufReader::with_capacity(HEAD as usize, source);
    Ok((head.clone(), Box::new(Cursor::new(head).chain(rest))))
}

impl Entries<'_> {
    /// The layout that the file has.
    #[must_use]
    pub fn format(&self) -> Format {
        self.format
    }

    /// The first entry, which stays where it is; `None` at the end of the file.
    ///
    /// # Errors
    /// If the file goes wrong before it.
    pub fn peek(&mut self) -> Result<Option<&Entry>, FormatError> {
        self.fill()?;
        Ok(self.ready.front().map(|event| &event.entry))
    }

    /// The settings that the entries read so far have stated.
    pub(crate) fn settings(&self) -> Option<&CheckSettings> {
        self.settings.as_ref()
    }

    /// The names of the clients in the entries read so far.
    pub(crate) fn client_names(&self) -> &ClientNames {
        &self.askers.names
    }

    /// The next entry with its number and instant.
    pub(crate) fn next_event(&mut self) -> Option<Result<Event, FormatError>> {
        if let Err(error) = self.fill() {
            self.ended = true;
            return Some(Err(error));
        }
        self.ready.pop_front().map(Ok)
    }

    /// Reads on until there is an entry, or the end.
    fn fill(&mut self) -> Result<(), FormatError> {
        while self.ready.is_empty() && !self.ended {
            self.advance()?;
        }
        Ok(())
    }

    /// Reads on by a line or a form.
    fn advance(&mut self) -> Result<(), FormatError> {
        let ready = &mut self.ready;
        match &mut self.layout {
            Layout::Log(lines) => match lines.next()? {
                Some((line, text)) => ready.extend(log::event(text, line)?),
                None => self.ended = true,
            },
            Layout::Awdit(lines, sessions) => match lines.next()? {
                Some((line, text)) => sessions.take(text, line, ready)?,
                None => {
                    sessions.close(ready);
                    self.ended = true;
                }
            },
            Layout::Forms(forms) => {
                let mut fields = Fields::default();
                let Some(line) = forms.next(&mut fields)? else {
                    self.ended = true;
                    return Ok(());
                };
                if let Some(settings) = fields.take(Field::Settings) {
                    if self.settings.is_some() {
                        let problem = "a second exported run begins here; check each by itself";
                        return Err(FormatError::line(line, problem));
                    }
                    self.settings = Some(CheckSettings::parse(&settings, line)?);
                }
                fields.events(line, &mut self.askers, ready)?;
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

/// The lines of a source, each with its number.
struct Lines<'s> {
    source: Source<'s>,
    line: u64,
    bytes: Vec<u8>,
}

impl Lines<'_> {
    fn next(&mut self) -> Result<Option<(u64, &str)>, FormatError> {
        self.bytes.clear();
        let read = self.source.read_until(b'\n', &mut self.bytes);
        if read.map_err(FormatError::Unreadable)? == 0 {
            return Ok(None);
        }
        self.line += 1;
        let text = std::str::from_utf8(&self.bytes)
            .map_err(|_| FormatError::line(self.line, "not UTF-8: save the file as UTF-8"))?;
        Ok(Some((self.line, text.trim_end_matches(['\r', '\n']))))
    }
}
