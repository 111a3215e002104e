//! Splits the bytes that a node's commands write to `sdk.jsonl` into Antithesis SDK records.

use super::json;
use super::record::{Record, parse_line};
use crate::preview;
use serde::de::IgnoredAny;
use serde_json::Deserializer;
use squall::sorted::VecMap;
use squall_tracer::ipc::JobId;

const MAX_LINE_BYTES: usize = 64 << 20;

/// Reads the SDK records of one node. Each boot gets a new reader.
#[derive(Default)]
pub(super) struct Reader {
    /// The bytes of each command's incomplete record.
    partial: VecMap<JobId, Vec<u8>>,
    complete_lines: u64,
}

impl Reader {
    /// Appends output of `job`, and returns the records that are now complete. An error message
    /// begins with the line number.
    pub(super) fn read(&mut self, job: JobId, bytes: &[u8]) -> Result<Vec<Record>, String> {
        let mut line = self.partial.remove(&job).unwrap_or_default();
        let mut records = Vec::new();
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            line.extend_from_slice(piece);
            if line.len() > MAX_LINE_BYTES {
                return Err(self.error(&format!("it exceeds {} MiB", MAX_LINE_BYTES >> 20), &line));
            }
            // A program may be killed before it writes the newline, so a complete JSON object is
            // parsed immediately.
            let has_ending = piece.ends_with(b"\n");
            if has_ending || is_complete(&line) {
                records.extend(self.parse(&std::mem::take(&mut line))?);
            }
            self.complete_lines += u64::from(has_ending);
        }
        if !line.is_empty() {
            self.partial.insert(job, line);
        }
        Ok(records)
    }

    /// Called when `job` has exited with status 0. Returns an error if its output ends with an
    /// incomplete record.
    pub(super) fn finish(&mut self, job: JobId) -> Result<(), String> {
        self.partial.remove(&job).map_or(Ok(()), |line| self.parse(&line).map(drop))
    }

    /// Returns true if a command has stopped in the middle of a record.
    pub(super) fn has_partial_record(&self) -> bool {
        self.partial.values().any(|line| !line.trim_ascii().is_empty())
    }

    fn parse(&self, line: &[u8]) -> Result<Vec<Record>, String> {
        parse_line(&String::from_utf8_lossy(line)).map_err(|problem| self.error(&problem, line))
    }

    fn error(&self, problem: &str, line: &[u8]) -> String {
        let excerpt = preview::shorten(String::from_utf8_lossy(line).trim_end());
        format!("line {} of sdk.jsonl is malformed: {problem}: {excerpt}", self.complete_lines + 1)
    }
}

fn is_complete(line: &[u8]) -> bool {
    line.ends_with(b"}")
        && Deserializer::from_str(&json::repair(&String::from_utf8_lossy(line)))
            .into_iter::<IgnoredAny>()
            .all(|value| value.is_ok())
}
