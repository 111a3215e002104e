//! Finds the reports of Go's race detector and of ThreadSanitizer in the output of all commands.
//!
//! The detector prints a report in many writes, and virtual time can pass between them. A report
//! only fails the run once it is complete, so that its stack traces are logged.

use crate::preview;
use squall::prelude::NodeId;
use squall::sorted::VecMap;
use squall_tracer::ipc::{JobId, Output, Stream};

const GO_HEADER: &str = "WARNING: DATA RACE\n";
/// The start of ThreadSanitizer's header line. It is longer than `GO_HEADER`.
const SANITIZER_HEADER: &str = "WARNING: ThreadSanitizer: data race (pid=";
const FOOTER: &str = "==================\n";
/// A report that has no footer after this many bytes counts as complete.
const MAX_REPORT: usize = 64 << 10;
const MAX_FRAME_CHARS: usize = 200;

/// The first race report in each output stream of a run.
#[derive(Default)]
pub(crate) struct RaceReports {
    /// The last bytes of each stream that has no report yet. They are kept to detect a header that
    /// is split across writes.
    tails: VecMap<(JobId, Stream), Vec<u8>>,
    reports: VecMap<(JobId, Stream), Report>,
}

pub(crate) struct Report {
    pub(crate) node: NodeId,
    is_from_go: bool,
    /// Whether the report went to a file or a pipe, so that it is not in the node's log.
    is_redirected: bool,
    /// The text of the report after its header.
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
            let recent = String::from_utf8_lossy(tail);
            for (header, is_from_go) in [(GO_HEADER, true), (SANITIZER_HEADER, false)] {
                if let Some((_, text)) = recent.split_once(header) {
                    let (is_redirected, text) = (chunk.stream == Stream::Redirected, text.into());
                    self.reports.insert(key, Report { node, is_from_go, is_redirected, text });
                }
            }
            tail.drain(..tail.len().saturating_sub(SANITIZER_HEADER.len()));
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

    /// Returns the report's lines if they were redirected, and so are missing from the node's log.
    pub(crate) fn unlogged_lines(&self) -> impl Iterator<Item = &str> {
        let text = if self.is_redirected { &self.text } else { "" };
        text.split(FOOTER).next().unwrap_or_default().lines()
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

    /// Parses the two racing accesses. Each is attributed to its innermost frame outside the
    /// runtime, so that a race on a map or in `memcpy` points to the program's code.
    fn accesses(&self) -> Vec<Access<'_>> {
        let mut body = self.text.split(FOOTER).next().unwrap_or_default();
        if !self.is_from_go {
            body = body.split_once('\n').unwrap_or_default().1;
        }
        let mut accesses = Vec::new();
        for paragraph in body.split("\n\n").take(2) {
            let lines: Vec<&str> = paragraph.lines().map(str::trim).collect();
            let Some((title, stack)) = lines.split_first() else { continue };
            let Some((kind, _)) = title.split_once(" at 0x") else { continue };
            let frame = if self.is_from_go { go_frame(stack) } else { sanitizer_frame(stack) };
            let Some((function, path)) = frame else { continue };
            accesses.push(Access {
                kind: kind.to_lowercase(),
                function,
                location: path.rsplit('/').next().unwrap_or_default(),
            });
        }
        accesses
    }
}

/// Returns the function and the source location of the innermost frame outside Go's runtime. A
/// frame has two lines.
fn go_frame<'r>(stack: &[&'r str]) -> Option<(&'r str, &'r str)> {
    let is_own = |frame: &&[&str]| {
        !["runtime.", "internal/", "sync/atomic."].iter().any(|it| frame[0].starts_with(it))
    };
    let frame = stack.chunks_exact(2).find(is_own)?;
    Some((frame[0].trim_end_matches("()"), frame[1].split(" +0x").next()?))
}

/// Like [`go_frame`], for ThreadSanitizer's lines `#0 FUNCTION LOCATION (MODULE+OFFSET)`.
fn sanitizer_frame<'r>(stack: &[&'r str]) -> Option<(&'r str, &'r str)> {
    let is_own = |line: &&&str| !line.contains("(libtsan.") && !line.contains("/compiler-rt/");
    let (_number, frame) = stack.iter().find(is_own)?.split_once(' ')?;
    // Clang appends `(BuildId: …)`.
    let frame = frame.split(" (BuildId: ").next()?;
    frame.rsplit_once(" (")?.0.rsplit_once(' ')
}
