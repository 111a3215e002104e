//! Finds the reports of Go's race detector in the output of all commands.
//!
//! The detector prints a report in many writes, and virtual time can pass between them. A report
//! only fails the run once it is complete, so that its stack traces are logged.

use crate::preview;
use squall::prelude::NodeId;
use squall::sorted::VecMap;
use squall_tracer::ipc::{JobId, Output, Stream};

const HEADER: &str = "WARNING: DATA RACE\n";
const FOOTER: &str = "==================\n";
/// A report that has no footer after this many bytes counts as complete.
const MAX_REPORT: usize = 64 << 10;
const MAX_FRAME_CHARS: usize = 200;

/// The first race report in each output stream of a run.
#[derive(Default)]
pub(crate) struct RaceReports {
    /// The last bytes of each stream in which no report has been found. They are kept to detect a
    /// [`HEADER`] that is split across writes.
    tails: VecMap<(JobId, Stream), Vec<u8>>,
    reports: VecMap<(JobId, Stream), Report>,
}

pub(crate) struct Report {
    pub(crate) node: NodeId,
    /// The text of the report after its header line.
    text: String,
}

/// One of the two memory accesses that race.
struct Access<'r> {
    /// The kind of access, such as `read` or `previous write`.
    kind: String,
    function: &'r str,
    location: &'r str,
}

impl RaceReports {
    pub(crate) fn read(&mut self, node: NodeId, output: &[Output]) {
        for chunk in output {
            let key = (chunk.job, chunk.stream);
            if let Some(report) = self.reports.get_mut(&key) {
                if !report.is_complete() {
                    report.text += &String::from_utf8_lossy(&chunk.bytes);
                }
                continue;
            }
            let tail = self.tails.entry(key).or_default();
            tail.extend_from_slice(&chunk.bytes);
            if let Some((_, text)) = String::from_utf8_lossy(tail).split_once(HEADER) {
                self.reports.insert(key, Report { node, text: text.to_string() });
            }
            tail.drain(..tail.len().saturating_sub(HEADER.len()));
        }
    }

    /// Iterates over all race reports, including incomplete ones.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Report> {
        self.reports.values()
    }
}

impl Report {
    pub(crate) fn is_complete(&self) -> bool {
        self.text.len() > MAX_REPORT || self.text.contains(FOOTER)
    }

    /// Returns the names of the racing functions in sorted order, so that a sweep groups runs with
    /// the same race.
    pub(crate) fn cause(&self) -> String {
        let mut functions: Vec<&str> = self.accesses().iter().map(|it| it.function).collect();
        functions.sort();
        functions.dedup();
        if functions.is_empty() {
            return "data race".to_string();
        }
        format!("data race in {}", functions.join(" and "))
    }

    pub(crate) fn message(&self, node_name: &str) -> String {
        let describe = |Access { kind, function, location }: &Access<'_>| {
            preview::truncate(&format!("{kind} in {function} at {location}"), MAX_FRAME_CHARS)
        };
        let accesses: Vec<String> = self.accesses().iter().map(describe).collect();
        let separator = if accesses.is_empty() { "" } else { ": " };
        format!("{node_name} reported a data race{separator}{}", accesses.join("; "))
    }

    /// Parses the two racing accesses. Each is attributed to its innermost frame outside the Go
    /// runtime, so that a race on a map points to the program's code.
    fn accesses(&self) -> Vec<Access<'_>> {
        let body = self.text.split(FOOTER).next().unwrap_or_default();
        let mut accesses = Vec::new();
        for paragraph in body.split("\n\n").take(2) {
            let lines: Vec<&str> = paragraph.lines().map(str::trim).collect();
            let Some((title, stack)) = lines.split_first() else { continue };
            let Some((kind, _)) = title.split_once(" at 0x") else { continue };
            let is_own = |frame: &&[&str]| {
                !["runtime.", "internal/", "sync/atomic."].iter().any(|it| frame[0].starts_with(it))
            };
            let Some(frame) = stack.chunks_exact(2).find(is_own) else { continue };
            let path = frame[1].split(" +0x").next().unwrap_or_default();
            accesses.push(Access {
                kind: kind.to_lowercase(),
                function: frame[0].trim_end_matches("()"),
                location: path.rsplit('/').next().unwrap_or_default(),
            });
        }
        accesses
    }
}
