//! Splits the output of a running command into lines, and enforces the output size limit.

use squall_tracer::ipc::{ExitStatus, JobId, Output, Response, Stream};
use std::borrow::Cow;

/// How much a command may print, in bytes.
const MAX_OUTPUT: usize = 64 << 20;
/// How many lines a command may print. A line takes about 64 bytes of memory, however short it is.
const MAX_LINES: usize = 4_000_000;
/// How many trailing bytes of output are kept once a command exceeds [`MAX_OUTPUT`].
const OVERFLOW_TAIL_BYTES: usize = 4096;

/// How a program uses its standard output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StdoutUse {
    /// Standard output carries log lines, possibly mixed with responses to clients.
    Log,
    /// Standard output carries only protocol messages. Their total size grows with the run's
    /// length, so [`MAX_OUTPUT`] limits the output of each event instead of the total.
    Messages,
}

/// A line of output, without its line ending.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OutputLine {
    pub(crate) stream: Stream,
    pub(crate) text: String,
}

pub(super) struct Job {
    pub(super) id: JobId,
    /// The bytes after the last line ending on each stream.
    partial: [(Stream, Vec<u8>); 2],
    /// The number of bytes that count towards [`MAX_OUTPUT`].
    output_size: usize,
    /// The number of lines that count towards [`MAX_LINES`].
    line_count: usize,
}

impl Job {
    pub(super) fn new(id: JobId) -> Job {
        let partial = [(Stream::Stdout, Vec::new()), (Stream::Stderr, Vec::new())];
        Job { id, partial, output_size: 0, line_count: 0 }
    }

    pub(super) fn exceeds_output_limit(&self) -> bool {
        self.output_size > MAX_OUTPUT || self.line_count > MAX_LINES
    }

    pub(super) fn exit_status<'r>(&self, response: &'r Response) -> Option<&'r ExitStatus> {
        response.exits.iter().find(|(job, _)| *job == self.id).map(|(_, status)| status)
    }

    /// Resets the counters for the output limit. The bytes of unterminated lines still count.
    pub(super) fn reset_output_size(&mut self) {
        self.output_size = self.partial.iter().map(|(_, bytes)| bytes.len()).sum();
        self.line_count = 0;
    }

    /// Appends this job's chunks of `output`, and returns the lines that are now complete.
    pub(super) fn assemble_lines(&mut self, output: &[Output]) -> Vec<OutputLine> {
        let id = self.id;
        let mut own = output.iter().filter(|chunk| chunk.job == id);
        for Output { bytes, .. } in own.clone() {
            self.output_size += bytes.len();
            if !self.exceeds_output_limit() {
                self.line_count += bytes.iter().filter(|byte| **byte == b'\n').count();
            }
        }
        let mut lines = Vec::new();
        if !self.exceeds_output_limit() {
            own.for_each(|chunk| self.push(chunk.stream, &chunk.bytes, &mut lines));
        } else if let Some(Output { stream, bytes, .. }) = own.next_back() {
            self.push(
                *stream,
                &bytes[bytes.len().saturating_sub(OVERFLOW_TAIL_BYTES)..],
                &mut lines,
            );
        }
        lines
    }

    fn push(&mut self, stream: Stream, bytes: &[u8], lines: &mut Vec<OutputLine>) {
        let (_, partial) = &mut self.partial[usize::from(stream != Stream::Stdout)];
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            partial.extend_from_slice(piece);
            if piece.ends_with(b"\n") {
                lines.push(take_line(stream, partial));
            }
        }
    }

    pub(super) fn partial_line_contains(&self, text: &str) -> bool {
        self.partial.iter().any(|(_, bytes)| String::from_utf8_lossy(bytes).contains(text))
    }

    /// Returns the unterminated lines. Skips a line on standard output that looks like JSON.
    pub(super) fn partial_log_lines(&self) -> impl Iterator<Item = Cow<'_, str>> {
        let is_log = |(stream, bytes): &&(Stream, Vec<u8>)| {
            bytes.first().is_some_and(|first| *first != b'{' || *stream != Stream::Stdout)
        };
        self.partial.iter().filter(is_log).map(|(_, bytes)| String::from_utf8_lossy(bytes))
    }

    /// Removes and returns each unterminated line for which `is_complete` returns true.
    pub(super) fn flush(&mut self, is_complete: impl Fn(&[u8]) -> bool) -> Vec<OutputLine> {
        let mut lines = Vec::new();
        for (stream, partial) in &mut self.partial {
            if !partial.is_empty() && is_complete(partial) {
                lines.push(take_line(*stream, partial));
            }
        }
        lines
    }
}

/// Describes a command that exceeds the output limit, as a verb phrase.
pub(super) fn describe_overflow() -> String {
    format!("prints more than {} MiB or {} million lines", MAX_OUTPUT >> 20, MAX_LINES / 1_000_000)
}

/// Describes an exit status as a verb phrase, such as `ended with status 1`.
pub(crate) fn describe_exit(status: &ExitStatus) -> String {
    match status {
        ExitStatus::Code(code) => format!("ended with status {code}"),
        ExitStatus::Signal(signal) => format!("was ended by {signal}"),
        _ => "ended".to_string(),
    }
}

fn take_line(stream: Stream, buffer: &mut Vec<u8>) -> OutputLine {
    let line = buffer.strip_suffix(b"\n").unwrap_or(buffer);
    let text = String::from_utf8_lossy(line.strip_suffix(b"\r").unwrap_or(line)).into_owned();
    buffer.clear();
    OutputLine { stream, text }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_assembled_per_stream_across_writes() {
        let (mut job, mut lines) = (Job::new(JobId(0)), Vec::new());
        job.push(Stream::Stdout, b"caf\xc3", &mut lines);
        job.push(Stream::Stderr, b"warning\r\n", &mut lines);
        job.push(Stream::Stdout, b"\xa9\nready", &mut lines);
        assert!(job.partial_line_contains("ready"));
        lines.extend(job.flush(|_| true));
        let texts: Vec<&str> = lines.iter().map(|line| line.text.as_str()).collect();
        assert_eq!(texts, ["warning", "café", "ready"]);
        assert!(!job.partial_line_contains("ready"));
    }
}
