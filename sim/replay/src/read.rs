//! Reading a trace file: JSON Lines, packed or not.
//!
//! The invariant: a file that is cut off, foreign or of another version is an error with its line,
//! never a shorter run; and no line takes more memory than a line may have.

use crate::recording::{Gathering, Recording};
use crate::validate::Validator;
use flate2::read::MultiGzDecoder;
use serde_json::Value;
use squall_engine::trace::{Line, TRACE_VERSION};
use squall_explore::files::BYTE_ORDER_MARK;
use std::fmt;
use std::io::{self, BufRead, BufReader, Read};

/// How long a line may be: a small file can unpack to any length.
const LINE_MAX: u64 = 1 << 26;

const NO_HEADER: &str = "expected a header with a version on line 1";

/// Why a trace could not be read.
#[derive(Debug)]
pub enum ReadError {
    /// The file could not be read, or its packing is broken.
    Unreadable(io::Error),
    /// It is no trace.
    Foreign(String),
    /// A line says what a trace cannot say.
    Line {
        /// The line, from 1.
        line: u64,
        /// What is wrong.
        problem: String,
    },
    /// It ends too early.
    Cut(String),
}

impl fmt::Display for ReadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ReadError::Unreadable(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                f.write_str("the file is cut off")
            }
            ReadError::Unreadable(error) => write!(f, "cannot read: {error}"),
            ReadError::Foreign(why) => write!(f, "not a trace: {why}"),
            ReadError::Line { line, problem } => write!(f, "line {line}: {problem}"),
            ReadError::Cut(why) => write!(f, "not a whole trace: {why}"),
        }
    }
}

impl std::error::Error for ReadError {}

/// Reads a trace.
///
/// # Errors
/// The first thing that is wrong with it.
pub fn read(source: impl Read) -> Result<Recording, ReadError> {
    let mut source = BufReader::with_capacity(1 << 16, source);
    let packed = source.fill_buf().map_err(ReadError::Unreadable)?.starts_with(&[0x1f, 0x8b]);
    match packed {
        true => lines(BufReader::with_capacity(1 << 16, MultiGzDecoder::new(source))),
        false => lines(source),
    }
}

fn lines(mut source: impl BufRead) -> Result<Recording, ReadError> {
    let mut text = String::new();
    read_line(&mut source, &mut text).map_err(not_text)?;
    let header = match parse(text.trim_start_matches(BYTE_ORDER_MARK))? {
        Line::Header(header) => *header,
        _ => return Err(ReadError::Foreign(NO_HEADER.to_string())),
    };
    let mut validator =
        Validator::new(&header).map_err(|problem| ReadError::Line { line: 1, problem })?;
    let mut gathering = Gathering::new(header);
    let mut line = 1;
    loop {
        text.clear();
        match read_line(&mut source, &mut text) {
            Ok(0) => break,
            Ok(_) => line += 1,
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                let problem = "expected UTF-8 text".to_string();
                return Err(ReadError::Line { line: line + 1, problem });
            }
            Err(error) => return Err(ReadError::Unreadable(error)),
        }
        let taken = parse_line(&text).and_then(|parsed| {
            validator.check(&parsed)?;
            gathering.line(parsed)
        });
        taken.map_err(|problem| ReadError::Line { line, problem })?;
    }
    gathering.finish().map_err(|why| ReadError::Cut(format!("{why} after line {line}")))
}

fn parse_line(text: &str) -> Result<Line, String> {
    serde_json::from_str(text).map_err(|error| {
        if error.is_eof() {
            return "it is cut off".to_string();
        }
        // The parser saw this line alone, so the line number in its message is always 1.
        error.to_string().replace(" at line 1 column ", " at column ")
    })
}

/// Reads a line, if it is not too long.
fn read_line(source: &mut impl BufRead, text: &mut String) -> io::Result<usize> {
    let length = source.by_ref().take(LINE_MAX).read_line(text)?;
    match length as u64 == LINE_MAX {
        true => Err(io::Error::other(format!("a line has more than {LINE_MAX} bytes"))),
        false => Ok(length),
    }
}

fn not_text(error: io::Error) -> ReadError {
    match error.kind() {
        io::ErrorKind::InvalidData => ReadError::Foreign("it is not text".to_string()),
        _ => ReadError::Unreadable(error),
    }
}

/// The first line, which says the version before anything else is believed.
fn parse(text: &str) -> Result<Line, ReadError> {
    if text.is_empty() {
        return Err(ReadError::Foreign("the file is empty".to_string()));
    }
    let foreign = |why: String| ReadError::Foreign(why);
    let value: Value = serde_json::from_str(text)
        .map_err(|error| foreign(format!("its first line is not JSON: {error}")))?;
    let version = value.get("header").and_then(|header| header.get("version"));
    match version.and_then(Value::as_u64) {
        Some(version) if version == u64::from(TRACE_VERSION) => {}
        Some(version) => {
            let why = format!("unsupported version {version}; this squall reads {TRACE_VERSION}");
            return Err(foreign(why));
        }
        None => return Err(foreign(NO_HEADER.to_string())),
    }
    parse_line(text).map_err(|problem| ReadError::Line { line: 1, problem })
}

#[test]
fn a_line_without_end_is_refused() {
    let error = read(io::repeat(b' ')).expect_err("it never ends").to_string();
    assert_eq!(error, "cannot read: a line has more than 67108864 bytes");
}
