//! Writes a run to a trace file: gzip-compressed JSON Lines, with the header first and the outcome
//! last.
//!
//! Invariant: the file is written atomically, through a temporary file in the same directory.

use crate::store::files::{Temporary, format_write_error};
use flate2::Compression;
use flate2::write::GzEncoder;
use serde::Serialize;
use squall_engine::class::EventClass;
use squall_engine::event::Event;
use squall_engine::plan::Plan;
use squall_engine::subject::Report;
use squall_engine::trace::{Header, Line, LogRecord, Reader, Recorder, RunState};
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::PathBuf;

/// An error writing a trace, with the path and the reason. No partial file is left behind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TraceError(pub String);

impl std::fmt::Display for TraceError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for TraceError {}

/// A [`Line`] with additional keys, which older versions ignore.
#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum ExtendedLine<'a> {
    Header {
        #[serde(flatten)]
        header: &'a Header,
        /// Tells the loader that a missing class is the default, and must not be inferred.
        has_classes: bool,
    },
    Event {
        #[serde(flatten)]
        event: &'a Event,
        #[serde(skip_serializing_if = "EventClass::is_default")]
        class: EventClass,
        #[serde(skip_serializing_if = "<[_]>::is_empty")]
        logs: &'a [LogRecord],
    },
}

/// A trace file being written.
#[derive(Debug)]
pub struct TraceFile {
    path: PathBuf,
    partial: Temporary,
    encoder: Option<GzEncoder<BufWriter<File>>>,
    recorder: Recorder,
    write_error: Option<io::Error>,
}

impl TraceFile {
    /// Starts writing a trace of `plan`. `kinds` lists the protocol's node kinds.
    ///
    /// # Errors
    /// Returns an error if `path` is a directory or the temporary file cannot be created.
    pub fn create(path: &str, plan: &Plan, kinds: &[&str]) -> Result<TraceFile, TraceError> {
        let path = PathBuf::from(path);
        let to_error = |error: &io::Error| TraceError(format_write_error(&path, error));
        if path.is_dir() {
            return Err(to_error(&io::ErrorKind::IsADirectory.into()));
        }
        let partial = Temporary::beside(&path);
        let file = File::create(&partial.path).map_err(|error| to_error(&error))?;
        let encoder = Some(GzEncoder::new(BufWriter::new(file), Compression::fast()));
        let recorder = Recorder::new(usize::MAX);
        let mut trace = TraceFile { path, partial, encoder, recorder, write_error: None };
        trace.write(&ExtendedLine::Header { header: &Header::new(plan, kinds), has_classes: true });
        Ok(trace)
    }

    /// Writes the history and the outcome, and renames the temporary file to its final path.
    ///
    /// # Errors
    /// Returns an error if any write failed. The partial file is removed.
    pub fn finish(mut self, report: &Report) -> Result<(), TraceError> {
        for operation in &report.history {
            self.write(&Line::Operation(operation.clone()));
        }
        self.write(&Line::Outcome(Box::new(report.outcome.clone())));
        let written = match self.write_error.take() {
            Some(error) => Err(error),
            None => self.sync_and_rename(),
        };
        written.map_err(|error| TraceError(format_write_error(&self.path, &error)))
    }

    fn sync_and_rename(&mut self) -> io::Result<()> {
        if let Some(encoder) = self.encoder.take() {
            encoder.finish()?.into_inner()?.sync_all()?;
        }
        fs::rename(&self.partial.path, &self.path)
    }

    fn write(&mut self, line: &impl Serialize) {
        let Some(encoder) = self.encoder.as_mut().filter(|_| self.write_error.is_none()) else {
            return;
        };
        // Write each line in a single call, because the encoder is slow with many small writes.
        let text = serde_json::to_string(line).expect("a trace line is always serializable") + "\n";
        self.write_error = encoder.write_all(text.as_bytes()).err();
    }
}

impl Reader for TraceFile {
    fn event(&mut self, event: &Event, scene: &dyn RunState) {
        self.recorder.event(event, scene);
        let (class, logs) = (scene.class(event.id), &scene.logs(event.id));
        for line in std::mem::take(&mut self.recorder.lines) {
            match &line {
                Line::Event(event) => self.write(&ExtendedLine::Event { event, class, logs }),
                _ => self.write(&line),
            }
        }
    }
}
