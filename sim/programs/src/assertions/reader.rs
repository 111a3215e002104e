//! Assembles the bytes that a node's commands write to the SDKs' file into records.

use super::record::{Record, parse_line};
use crate::preview;
use serde::de::IgnoredAny;
use serde_json::Deserializer;
use squall_tracer::ipc::JobId;
use std::collections::BTreeMap;

const MAX_LINE_BYTES: usize = 4 << 20;

/// The reader of one boot of a node.
#[derive(Default)]
pub(super) struct Reader {
    /// The bytes of each command's incomplete record.
    partial: BTreeMap<JobId, Vec<u8>>,
    complete_lines: u64,
}

impl Reader {
    /// Returns the records that `bytes` complete. An error begins with the line number.
    pub(super) fn read(&mut self, job: JobId, bytes: &[u8]) -> Result<Vec<Record>, String> {
        let mut line = self.partial.remove(&job).unwrap_or_default();
        let mut records = Vec::new();
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            line.extend_from_slice(piece);
            if line.len() > MAX_LINE_BYTES {
                return Err(self.error(&format!("it exceeds {} MiB", MAX_LINE_BYTES >> 20), &line));
            }
            // A program may be killed before it ends the line, so a complete record counts at once.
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

    /// Rejects an incomplete record of a command that has exited successfully.
    pub(super) fn finish(&mut self, job: JobId) -> Result<(), String> {
        self.partial.remove(&job).map_or(Ok(()), |line| self.parse(&line).map(drop))
    }

    fn parse(&self, line: &[u8]) -> Result<Vec<Record>, String> {
        parse_line(&String::from_utf8_lossy(line)).map_err(|problem| self.error(&problem, line))
    }

    fn error(&self, problem: &str, line: &[u8]) -> String {
        let excerpt = preview::short(String::from_utf8_lossy(line).trim_end());
        format!("line {} of sdk.jsonl is malformed: {problem}: {excerpt}", self.complete_lines + 1)
    }
}

fn is_complete(line: &[u8]) -> bool {
    line.ends_with(b"}")
        && Deserializer::from_slice(line).into_iter::<IgnoredAny>().all(|value| value.is_ok())
}
