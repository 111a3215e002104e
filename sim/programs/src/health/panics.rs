//! Finds the panics and uncaught exceptions that end a thread or a task, but not its process.

use super::tracebacks::TracebackReader;
use super::{MAX_WARNINGS, Moment};
use crate::assertions::log_patterns::{ANY_PANIC, LogPatterns};
use crate::assertions::sanitizers;
use crate::config::kind_of;
use crate::preview;
use crate::process::{GoTrace, normalize};
use squall::engine::scenario::{Roster, Waiver};
use squall::engine::sim::ProtocolWarning;
use squall::prelude::*;
use squall::sorted::VecMap;
use squall_tracer::ipc::UncaughtException;

/// A program that fails this soon after a panic has not survived it. The margin allows shutdown
/// hooks to run.
const EXIT_MARGIN: Span = Span::secs(1);
/// Begins the report of Go's HTTP server.
const GO_MARKER: &str = "http: panic serving ";
const MAX_QUOTE_CHARS: usize = 300;
/// How many panics of a run are kept.
const MAX_PANICS: usize = 1000;

/// How a panic was noticed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Origin {
    Output,
    /// In redirected standard error. A pipe may later copy the same text to the output.
    Redirected,
    /// The tracer saw the main thread of the process with this id end.
    MainThread {
        pid: i32,
        is_certain: bool,
    },
}

struct Panic {
    origin: Origin,
    node: NodeId,
    /// The name of the command that printed the panic, which is empty for the node's program.
    source: String,
    moment: Moment,
    quote: String,
    /// The lines after a panic of Go's HTTP server.
    go_trace: Option<GoTrace>,
    /// A suffix of the message that names the requests in progress.
    requests: String,
    /// Whether the panic's message is still to come, on a later line.
    is_incomplete: bool,
    /// Whether the program's `fail_on` forbids panics.
    is_fatal: bool,
}

#[derive(Default)]
pub(crate) struct Panics {
    seen: Vec<Panic>,
    tracebacks: VecMap<(NodeId, Origin, String), TracebackReader>,
}

impl Panics {
    /// Reads a line of a node's command. `describe_requests` is called if it begins a panic.
    pub(crate) fn scan(
        &mut self,
        (node, source, origin): (NodeId, &str, Origin),
        line: &str,
        is_fatal: bool,
        describe_requests: &dyn Fn() -> String,
    ) {
        let latest = self.seen.iter_mut().rfind(|own| (own.node, own.origin) == (node, origin));
        if let Some(trace) = latest.and_then(|panic| panic.go_trace.as_mut()) {
            trace.push(line);
        }
        let is_memory_error = sanitizers::is_memory_error(line);
        let report = self.tracebacks.entry((node, origin, source.into())).or_default().read(line);
        let is_whole = is_memory_error || report.is_some();
        if let Some(is_incomplete) = parse_header(line).or(is_whole.then_some(false)) {
            let line = report.as_deref().unwrap_or(line);
            let quote = preview::truncate(preview::without_timestamp(line).trim(), MAX_QUOTE_CHARS);
            let (source, moment) = (source.to_string(), Moment::now());
            let is_copy = self.seen.iter().any(|it| {
                (it.node, it.origin, origin) == (node, Origin::Redirected, Origin::Output)
                    && moment.at <= it.moment.at + EXIT_MARGIN
                    && it.quote.starts_with(&quote)
            });
            let is_fatal = is_fatal || is_memory_error;
            if !is_copy {
                let go_trace = line.contains(GO_MARKER).then(GoTrace::default);
                let requests = describe_requests();
                self.push(Panic {
                    origin,
                    node,
                    source,
                    moment,
                    quote,
                    go_trace,
                    requests,
                    is_incomplete,
                    is_fatal,
                });
            }
        } else if let Some(panic) =
            self.seen.iter_mut().rfind(|it| (it.node, it.origin) == (node, origin))
            && panic.is_incomplete
            && panic.source == source
            && is_message(line)
        {
            panic.quote = preview::truncate(&format!("{} {line}", panic.quote), MAX_QUOTE_CHARS);
            panic.is_incomplete = false;
        }
    }

    fn push(&mut self, panic: Panic) {
        if self.seen.len() < MAX_PANICS {
            self.seen.push(panic);
        }
    }

    pub(crate) fn record_uncaught(
        &mut self,
        node: NodeId,
        seen: &UncaughtException,
        is_fatal: bool,
    ) {
        let UncaughtException { pid, is_certain, ref line, .. } = *seen;
        let line = preview::truncate(&preview::without_escapes(line), MAX_QUOTE_CHARS);
        self.push(Panic {
            origin: Origin::MainThread { pid, is_certain },
            node,
            source: String::new(),
            moment: Moment::now(),
            quote: format!("Exception in the main thread: {line}"),
            go_trace: None,
            requests: String::new(),
            is_incomplete: false,
            is_fatal: is_fatal && is_certain,
        });
    }

    /// Discards the uncaught exception that has just ended process `exited` on `node`.
    pub(crate) fn discard_uncaught(&mut self, node: NodeId, exited: i32) {
        let now = Moment::now().at;
        self.seen.retain(|it| {
            let is_own = matches!(it.origin, Origin::MainThread { pid, .. } if pid == exited);
            it.node != node || !is_own || it.moment.at + EXIT_MARGIN < now
        });
    }

    /// Discards the recent panics of `node`'s program, because the program did not survive them.
    /// With `of_commands`, discards the recent panics of the node's other commands instead.
    pub(crate) fn discard_recent(&mut self, node: NodeId, of_commands: bool) {
        let now = Moment::now().at;
        self.seen.retain(|panic| {
            let is_own = panic.node == node && panic.source.is_empty() != of_commands;
            !is_own || panic.moment.at + EXIT_MARGIN < now
        });
    }

    /// Reports the first forbidden panic that `node` has survived. If `node` is `None`, the run is
    /// over, and every remaining panic counts as survived.
    pub(super) fn report_fatal(&self, node: Option<NodeId>, roster: &Roster, logs: &LogPatterns) {
        let is_candidate = |it: &&Panic| it.is_fatal && node.is_none_or(|node| node == it.node);
        let Some(panic) = self.seen.iter().find(is_candidate) else { return };
        if node.is_none() || panic.moment.at + EXIT_MARGIN < Moment::now().at {
            let message = panic.describe(roster, "");
            logs.record_panic(&normalize(&panic.quote), message, panic.moment.event);
        }
    }

    /// Lists the panics that are certain, with their times.
    pub(super) fn list(
        &self,
        roster: &Roster,
    ) -> impl Iterator<Item = (Time, squall_experiments::Panic)> {
        let is_certain =
            |panic: &&Panic| !matches!(panic.origin, Origin::MainThread { is_certain: false, .. });
        self.seen.iter().filter(is_certain).map(|panic| {
            let mut cause = format!("{}: {}", kind_of(panic.node, roster), normalize(&panic.quote));
            let function = panic.go_trace.as_ref().and_then(|trace| trace.function.as_ref());
            cause.extend(function.map(|function| format!(", in function {function}")));
            let sentence = panic.describe(roster, "");
            (
                panic.moment.at,
                squall_experiments::Panic { cause, sentence, waiver: Waiver::ThreadPanic },
            )
        })
    }

    /// Returns one warning per distinct panic, up to `MAX_WARNINGS`.
    pub(super) fn warnings(&self, roster: &Roster) -> Vec<ProtocolWarning> {
        let keys: Vec<String> = self.seen.iter().map(|panic| normalize(&panic.quote)).collect();
        let mut warnings = Vec::new();
        for (index, (panic, key)) in self.seen.iter().zip(&keys).enumerate() {
            if warnings.len() == MAX_WARNINGS || keys[..index].contains(key) {
                continue;
            }
            let count = keys.iter().filter(|other| *other == key).count();
            let others =
                if count > 1 { format!(" ({count} alike in this run)") } else { String::new() };
            let mut sentence = panic.describe(roster, &others);
            if !panic.is_fatal
                && !matches!(panic.origin, Origin::MainThread { is_certain: false, .. })
            {
                sentence += &format!("; `fail_on = [\"{ANY_PANIC}\"]` makes this a violation");
            }
            warnings.push(panic.moment.warning(Waiver::ThreadPanic.name(), sentence, count));
        }
        warnings
    }
}

impl Panic {
    fn describe(&self, roster: &Roster, remark: &str) -> String {
        let Panic { node, source, quote, go_trace, requests, .. } = self;
        let line = go_trace.as_ref().and_then(GoTrace::line).map(|line| format!(", at {line}"));
        let (name, line) = (roster.name(*node), line.unwrap_or_default());
        let command = if source.is_empty() { String::new() } else { format!("`{source}` on ") };
        format!("{command}{name} kept running after a panic{remark}: {quote}{line}{requests}")
    }
}

/// Parses the first line of a panic or uncaught-exception report. Returns whether the message
/// follows on a later line, or `None` if `line` does not start a report.
fn parse_header(line: &str) -> Option<bool> {
    const MARKERS: [&str; 9] = [
        // Rust, including tokio tasks
        "panicked at ",
        // The JVM's default handler, and those of Cassandra and Kafka
        "Exception in thread \"",
        "Exception in thread Thread[",
        "Uncaught exception in thread ",
        GO_MARKER,
        // The middleware of Gin and of Echo
        " panic recovered:",
        "[PANIC RECOVER] ",
        // Python's `_thread`
        "Exception ignored in thread started by",
        // Ruby
        "terminated with exception (report_on_exception is true)",
    ];
    if line.contains("Task exception was never retrieved") {
        // Python's asyncio
        return Some(true);
    }
    let continues = line.ends_with(':') || line.starts_with("Exception ignored");
    // The report may start mid-line, after other output. Python names threads like `Thread-1 (f)`.
    let is_python_thread = continues
        && line.split_once("Exception in thread ").is_some_and(|(before, name)| {
            before.is_empty() || name.starts_with("Thread-") || !has_log_level(before)
        });
    (is_python_thread || MARKERS.iter().any(|marker| line.contains(marker))).then_some(continues)
}

fn has_log_level(prefix: &str) -> bool {
    let lower = prefix.to_lowercase();
    ["debug", "info", "warn", "error"].iter().any(|level| lower.contains(level))
}

/// Returns false for the blank lines and stack frames between a header and its message.
fn is_message(line: &str) -> bool {
    !line.is_empty() && !line.starts_with([' ', '\t']) && !line.starts_with("Traceback (")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn quotes(output: &str) -> Vec<String> {
        let mut panics = Panics::default();
        output.lines().for_each(|line| {
            panics.scan((NodeId::node(0), "", Origin::Output), line, false, &String::new)
        });
        panics.seen.into_iter().map(|panic| panic.quote).collect()
    }

    #[test]
    fn reports_of_runtimes_are_quoted_with_their_message() {
        for (output, expected) in [
            (
                "\nthread 'tokio-runtime-worker' (7) panicked at src/a.rs:4:9:\nfull\nnote: run",
                "thread 'tokio-runtime-worker' (7) panicked at src/a.rs:4:9: full",
            ),
            (
                "Exception in thread \"w\" java.lang.Error: no\n\tat A.b(A.java:3)\nserving",
                "Exception in thread \"w\" java.lang.Error: no",
            ),
            (
                "Exception in thread Thread-1 (f):\nTraceback (most recent call last):\n  File \
                 \"a.py\", line 1\n    f()\nKeyError: 1\nserving",
                "Exception in thread Thread-1 (f): KeyError: 1",
            ),
            (
                "loading... Exception in thread flush:\nKeyError: 1",
                "loading... Exception in thread flush: KeyError: 1",
            ),
            (
                "Process Process-1:\nTraceback (most recent call last):\nKeyError: 1",
                "Process Process-1: KeyError: 1",
            ),
            (
                "Task exception was never retrieved\nfuture: <Task exception=KeyError(1)>\nup",
                "Task exception was never retrieved future: <Task exception=KeyError(1)>",
            ),
            (
                "2025/01/01 00:00:01 http: panic serving 10.1.0.1:4: nil map\ngoroutine 7",
                "http: panic serving 10.1.0.1:4: nil map",
            ),
            (
                "[Recovery] now panic recovered:\nnil map\n/src/a.go:3 (0x1)",
                "[Recovery] now panic recovered: nil map",
            ),
        ] {
            assert_eq!(quotes(output), [expected]);
        }
    }

    #[test]
    fn handled_exceptions_are_not_panics() {
        let output = "WARN Exception in thread pool is retried\njava.io.IOException: reset\n\
                      Traceback (most recent call last):\nConnectionResetError: reset\npanics: 0";
        assert_eq!(quotes(output), [""; 0]);
    }
}
