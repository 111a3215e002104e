//! Reads input files, and describes positions and problems in them.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::fmt;
use std::fs;
use std::path::Path;
use std::rc::Rc;

const MAX_EXPANSION_BYTES: usize = 32 << 20;

/// The message for an invalid Compose project. It begins with the file and line, if there is one.
#[derive(Debug)]
pub struct ComposeError(pub String);

/// A line of an input file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Location {
    file: Rc<str>,
    /// From 1.
    pub(crate) line: usize,
}

impl Location {
    pub(crate) fn start_of(file: &Path) -> Location {
        Location { file: file.display().to_string().into(), line: 1 }
    }

    pub(crate) fn with_line(&self, line: usize) -> Location {
        Location { file: Rc::clone(&self.file), line }
    }

    pub fn error(&self, message: impl fmt::Display) -> ComposeError {
        ComposeError(format!("{self}: {message}"))
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.file, self.line)
    }
}

/// Counts the bytes copied to expand references. The total can be exponential in the file's size.
#[derive(Default)]
pub(crate) struct Expansion(Cell<usize>);

impl Expansion {
    /// Counts `bytes` copied at `at`. `references` is the plural noun that the error message uses.
    pub(crate) fn add(
        &self,
        bytes: usize,
        references: &str,
        at: &Location,
    ) -> Result<(), ComposeError> {
        self.0.set(self.0.get() + bytes);
        if self.0.get() > MAX_EXPANSION_BYTES {
            let limit = MAX_EXPANSION_BYTES >> 20;
            return Err(at.error(format!("{references} expand to more than {limit} MiB")));
        }
        Ok(())
    }
}

/// The differences between the Compose file and the scenario.
#[derive(Debug, Default)]
pub struct Remarks {
    /// Keys that have no effect on the scenario.
    pub untranslated: Vec<(Location, String)>,
    /// Translations that the user should check.
    pub notes: Vec<(Location, String)>,
    /// The variables whose values come from the shell.
    pub shell_variables: Vec<(Location, String)>,
    /// The value of `config.from_host`.
    pub from_host: BTreeSet<String>,
}

impl Remarks {
    pub(crate) fn skip(&mut self, at: &Location, key: impl Into<String>) {
        self.untranslated.push((at.clone(), key.into()));
    }

    pub(crate) fn note(&mut self, at: &Location, text: impl Into<String>) {
        self.notes.push((at.clone(), text.into()));
    }

    /// Sorts by line and removes repetitions.
    pub(crate) fn sort(&mut self) {
        for list in [&mut self.untranslated, &mut self.notes, &mut self.shell_variables] {
            list.sort();
            list.dedup();
        }
    }
}

/// Reads UTF-8, or UTF-16 with a byte order mark, and converts line endings to LF.
pub fn read_text(path: &Path) -> Result<String, ComposeError> {
    let bytes = fs::read(path)
        .map_err(|error| ComposeError(format!("cannot read {}: {error}", path.display())))?;
    let start = Location::start_of(path);
    let utf16 = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let (pairs, rest) = bytes.as_chunks();
        let text = String::from_utf16(&pairs.iter().copied().map(unit).collect::<Vec<_>>());
        text.ok().filter(|_| rest.is_empty()).ok_or_else(|| start.error("invalid UTF-16"))
    };
    let text = match bytes.as_slice() {
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes)?,
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes)?,
        _ => String::from_utf8_lossy(&bytes).into_owned(),
    };
    let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n").replace('\r', "\n");
    match text.lines().position(|line| line.contains(['\0', char::REPLACEMENT_CHARACTER])) {
        Some(index) => Err(start.with_line(index + 1).error("invalid text; save it as UTF-8")),
        None => Ok(text),
    }
}
