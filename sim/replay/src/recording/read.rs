//! Reads a trace file in JSON Lines format, optionally gzip-compressed.
//!
//! A file that is truncated, is not a trace, or has an unsupported version always produces an error
//! with the line number, never a shorter run. Memory use per line is bounded.

use crate::recording::validate::Validator;
use crate::recording::{Recording, TraceAssembler};
use flate2::read::MultiGzDecoder;
use serde_json::Value;
use squall_engine::class::EventClass;
use squall_engine::trace::{Line, LogRecord, TRACE_VERSION};
use squall_explore::files::BYTE_ORDER_MARK;
use squall_explore::legacy_classes;
use std::fmt;
use std::io::{self, BufRead, BufReader, Read};

/// Maximum line length in bytes. The limit is needed because a small gzip file can decompress to
/// any size.
const LINE_MAX: u64 = 1 << 26;

const NO_HEADER: &str = "expected a header with a version on line 1";

/// An error returned when a trace cannot be read.
#[derive(Debug)]
pub enum ReadError {
    /// An I/O error occurred, or the gzip data is corrupt.
    Unreadable(io::Error),
    /// The file is not a trace, or has an unsupported version.
    Foreign(String),
    /// A line of the trace is invalid.
    Line {
        /// The line number, starting at 1.
        line: u64,
        /// A description of the problem.
        problem: String,
    },
    /// The trace is truncated.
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

/// Reads and validates a trace.
///
/// # Errors
/// Returns the first I/O, syntax or validation error in the trace.
pub fn read_trace(source: impl Read) -> Result<Recording, ReadError> {
    let mut source = BufReader::with_capacity(1 << 16, source);
    let is_gzip = source.fill_buf().map_err(ReadError::Unreadable)?.starts_with(&[0x1f, 0x8b]);
    match is_gzip {
        true => parse_lines(BufReader::with_capacity(1 << 16, MultiGzDecoder::new(source))),
        false => parse_lines(source),
    }
}

fn parse_lines(mut source: impl BufRead) -> Result<Recording, ReadError> {
    let mut text = String::new();
    read_line(&mut source, &mut text).map_err(classify_header_error)?;
    let (header, has_classes) = match parse_header(text.trim_start_matches(BYTE_ORDER_MARK))? {
        (Line::Header(header), has_classes) => (*header, has_classes),
        _ => return Err(ReadError::Foreign(NO_HEADER.to_string())),
    };
    let mut validator =
        Validator::new(&header).map_err(|problem| ReadError::Line { line: 1, problem })?;
    let has_old_programs = !has_classes && legacy_classes::has_programs(&header.plan);
    let mut builder = TraceAssembler::new(header);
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
        let result = parse_line(&text).and_then(|mut parsed| {
            validator.check_line(&parsed)?;
            if has_old_programs && let Line::View(record) = &mut parsed {
                record.view.classify(&legacy_classes::classify_field);
            }
            let Line::Event(event) = &parsed else { return builder.push_line(parsed) };
            let (mut class, logs) = parse_class_and_logs(&text)?;
            if !has_classes {
                class = legacy_classes::classify_event(event, has_old_programs);
            }
            logs.iter().try_for_each(|record| validator.check_log(record))?;
            builder.logs.append(logs);
            builder.push_line(parsed)?;
            builder.events.classify_last(class);
            Ok(())
        });
        result.map_err(|problem| ReadError::Line { line, problem })?;
    }
    builder.finish().map_err(|why| ReadError::Cut(format!("{why} after line {line}")))
}

fn parse_line(text: &str) -> Result<Line, String> {
    serde_json::from_str(text).map_err(|error| {
        if error.is_eof() {
            return "it is cut off".to_string();
        }
        // Each line is parsed separately, so the line number in serde's message is always 1.
        error.to_string().replace(" at line 1 column ", " at column ")
    })
}

/// Parses the class and the log records in an event's line, which [`Line`] ignores.
fn parse_class_and_logs(text: &str) -> Result<(EventClass, Vec<LogRecord>), String> {
    let (mut class, mut logs) = Default::default();
    // Most lines have neither key, and are not parsed a second time.
    if !text.contains("\"logs\"") && !text.contains("\"class\"") {
        return Ok((class, logs));
    }
    let mut line: Value = serde_json::from_str(text).map_err(|error| error.to_string())?;
    if let Some(value) = line.pointer_mut("/event/class").map(Value::take) {
        class = serde_json::from_value(value).map_err(|error| format!("event.class: {error}"))?;
    }
    if let Some(value) = line.pointer_mut("/event/logs").map(Value::take) {
        logs = serde_json::from_value(value).map_err(|error| format!("event.logs: {error}"))?;
    }
    Ok((class, logs))
}

/// Reads one line, and fails if it reaches `LINE_MAX` bytes.
fn read_line(source: &mut impl BufRead, text: &mut String) -> io::Result<usize> {
    let length = source.by_ref().take(LINE_MAX).read_line(text)?;
    match length as u64 == LINE_MAX {
        true => Err(io::Error::other(format!("a line has more than {LINE_MAX} bytes"))),
        false => Ok(length),
    }
}

fn classify_header_error(error: io::Error) -> ReadError {
    match error.kind() {
        io::ErrorKind::InvalidData => ReadError::Foreign("it is not text".to_string()),
        _ => ReadError::Unreadable(error),
    }
}

/// Parses the first line of a trace. Checks the version before interpreting any other field.
/// Also returns whether the trace stores classes.
fn parse_header(text: &str) -> Result<(Line, bool), ReadError> {
    if text.is_empty() {
        return Err(ReadError::Foreign("the file is empty".to_string()));
    }
    let not_a_trace = |why: String| ReadError::Foreign(why);
    let value: Value = serde_json::from_str(text)
        .map_err(|error| not_a_trace(format!("its first line is not JSON: {error}")))?;
    let version = value.get("header").and_then(|header| header.get("version"));
    match version.and_then(Value::as_u64) {
        Some(version) if version == u64::from(TRACE_VERSION) => {}
        Some(version) => {
            let why = format!("unsupported version {version}; this squall reads {TRACE_VERSION}");
            return Err(not_a_trace(why));
        }
        None => return Err(not_a_trace(NO_HEADER.to_string())),
    }
    let header = parse_line(text).map_err(|problem| ReadError::Line { line: 1, problem })?;
    Ok((header, value["header"]["has_classes"] == true))
}

#[test]
fn overlong_line_is_rejected() {
    let error =
        read_trace(io::repeat(b' ')).expect_err("the line exceeds the length limit").to_string();
    assert_eq!(error, "cannot read: a line has more than 67108864 bytes");
}
