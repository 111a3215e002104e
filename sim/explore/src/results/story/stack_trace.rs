//! Finds the stack traces in the output of real programs, so that an excerpt shows each in one
//! piece, even if its lines were printed during several events.

use super::record::{BufferedEvent, PROGRAM_OUTPUT};
use squall_check::markup::format_count;
use squall_engine::ids::{EventId, NodeId};
use squall_engine::sorted::VecMap;
use std::collections::BTreeMap;
use std::ops::Range;

/// How many lines of a long trace are shown from its start, and from its end. Go and Java print the
/// failing frame first, and Python prints it last.
const HEAD_AND_TAIL: (usize, usize) = (28, 12);
/// The maximum number of lines between the start of a trace and its first frame.
const HEADER_LINES_MAX: usize = 10;
/// Substrings that identify the first line of a trace.
const HEADERS: [&str; 9] = [
    "panic: ",
    "panic serving ",
    "fatal error: ",
    "panicked at ",
    "Exception in thread ",
    "Traceback (most recent call last)",
    "Fatal Python error: ",
    "Sanitizer: ",
    "WARNING: DATA RACE",
];
/// Prefixes of the unindented lines that connect the parts of one trace.
const CONNECTIVES: [&str; 9] = [
    "goroutine ",
    "Goroutine ",
    "Previous ",
    "Caused by",
    "During handling ",
    "The above exception ",
    "Traceback ",
    "stack backtrace:",
    "[signal ",
];

/// A panic or an exception, with its frames.
pub(super) struct StackTrace<'a> {
    /// The event under which the excerpt shows the trace.
    pub(super) anchor: EventId,
    /// Each line, with the event during which it was printed.
    pub(super) lines: Vec<(EventId, &'a str)>,
}

impl StackTrace<'_> {
    /// Returns the lines to show. Omits the middle of a long trace.
    pub(super) fn format(&self) -> Vec<String> {
        let (head, tail) = HEAD_AND_TAIL;
        let format = |(_, line): &(EventId, &str)| line.trim_end().replace('\t', "    ");
        let mut lines: Vec<String> = self.lines.iter().map(format).collect();
        let omitted = lines.len().saturating_sub(head + tail);
        if omitted > 1 {
            let notice = format!("({})", format_count(omitted as u64, "more line"));
            lines.splice(head..head + omitted, [notice]);
        }
        lines
    }
}

/// Returns the traces in chronological order. A trace's anchor is `violation` if any of its lines
/// was printed during that event. Otherwise it is the event of the trace's first line.
pub(super) fn find_stack_traces(
    events: &BTreeMap<EventId, BufferedEvent>,
    violation: EventId,
) -> Vec<StackTrace<'_>> {
    let mut outputs: VecMap<NodeId, Vec<(EventId, &str)>> = VecMap::new();
    for (id, event) in events {
        for record in event.logs.iter().filter(|record| record.target == PROGRAM_OUTPUT) {
            outputs.entry(record.node).or_default().push((*id, &record.message));
        }
    }
    let mut traces = Vec::new();
    for output in outputs.values() {
        let texts: Vec<&str> = output.iter().map(|(_, line)| without_source(line)).collect();
        for range in find_ranges(&texts) {
            let lines = output[range].to_vec();
            let has_violation = lines.iter().any(|(id, _)| *id == violation);
            let anchor = if has_violation { violation } else { lines[0].0 };
            traces.push(StackTrace { anchor, lines });
        }
    }
    traces.sort_by_key(|trace| trace.anchor);
    traces
}

/// Removes the prefix that marks a line of a driver or a script, such as `[load] `.
pub(super) fn without_source(line: &str) -> &str {
    let source = line.strip_prefix('[').and_then(|rest| rest.split_once("] "));
    source.filter(|(name, _)| !name.contains(' ')).map_or(line, |(_, text)| text)
}

/// Returns the indices of the lines of each trace in one node's output.
fn find_ranges(lines: &[&str]) -> Vec<Range<usize>> {
    let (mut ranges, mut from) = (Vec::new(), 0);
    while let Some(frame) = (from..lines.len()).find(|at| is_frame(lines[*at])) {
        let mut before = (from.max(frame.saturating_sub(HEADER_LINES_MAX))..frame).rev();
        let is_message = |at: &usize| !is_joining_line(lines, *at);
        let header = before.clone().find(|at| is_header(lines[*at]));
        let mut start = header.or_else(|| before.find(is_message)).unwrap_or(frame);
        // Python names the thread on a line of its own.
        if start > from && lines[start - 1].starts_with("Exception in thread ") {
            start -= 1;
        }
        from = find_end(lines, frame);
        ranges.push(start..from);
    }
    ranges
}

/// Returns the exclusive end index of the trace whose first frame is at `first_frame`.
fn find_end(lines: &[&str], first_frame: usize) -> usize {
    let (mut end, mut expects_message) = (first_frame, false);
    for (at, line) in lines.iter().enumerate().skip(first_frame) {
        // Python prints the exception after its frames.
        let is_message = !is_indented(line) && std::mem::take(&mut expects_message);
        expects_message |= line.trim_start().starts_with("File \"");
        // A header right after the trace's last line starts a new trace. A chained Python traceback
        // does not, because a line such as "During handling ..." precedes its header.
        let is_next_trace = is_header(line) && !is_indented(line) && at == end;
        if !is_message && (is_next_trace || !is_joining_line(lines, at)) {
            break;
        }
        if is_message || is_frame(line) || is_indented(line) && at == end {
            end = at + 1;
        }
    }
    end
}

/// Returns true if line `at` can continue a trace: a frame, a connective or a blank line.
fn is_joining_line(lines: &[&str], at: usize) -> bool {
    let line = lines[at];
    // Go prints a function's name unindented, above its location.
    let is_function = lines.get(at + 1).is_some_and(|next| is_go_location(next));
    line.trim().is_empty()
        || is_indented(line)
        || is_function
        || CONNECTIVES.iter().any(|start| line.starts_with(start))
}

fn is_header(line: &str) -> bool {
    !is_indented(line) && HEADERS.iter().any(|header| line.contains(header))
}

fn is_indented(line: &str) -> bool {
    line.starts_with([' ', '\t']) && !line.trim().is_empty()
}

fn is_go_location(line: &str) -> bool {
    is_indented(line) && (line.contains(".go:") || line.contains(".s:"))
}

/// Recognises the frames of Go, the JVM, Node.js, .NET, Rust, Python, Ruby and the sanitizers.
fn is_frame(line: &str) -> bool {
    let text = line.trim_start();
    let is_numbered = |rest: &str| rest.starts_with(|first: char| first.is_ascii_digit());
    let has_location = text.contains([':', '(']);
    is_go_location(line)
        || is_indented(line)
            && (text.starts_with("File \"")
                || has_location && (text.starts_with("at ") || text.starts_with("from "))
                || text.strip_prefix('#').is_some_and(is_numbered))
}

#[cfg(test)]
mod tests {
    use super::*;

    const GO: &str = "panic: a message\nof two lines [recovered]\n\tpanic: again\n\n\
        goroutine 7 [running]:\nmain.f(0x1)\n\t/a.go:9 +0x1d\ncreated by main.main in goroutine 1\n\
        \t/a.go:4 +0x2\n\ngoroutine 1 [sleep]:\nmain.main()\n\t/a.go:5";
    const JAVA: &str = "Exception in thread \"main\" java.lang.IllegalStateException: no\n\
        \tat A.b(A.java:3)\n\tSuppressed: X\nCaused by: java.io.IOException: x\n\
        \tat A.c(A.java:9)\n\t... 2 more";
    const LOGGED_JAVA: &str = "java.io.IOException: closed\n\tat A.b(A.java:3)";
    const PYTHON: &str = "Exception in thread Thread-1:\nTraceback (most recent call last):\n  \
        File \"a.py\", line 3, in f\n    d[1]\n    ~^^^\nKeyError: 1\n\n\
        During handling of the above exception, another exception occurred:\n\n\
        Traceback (most recent call last):\n  File \"a.py\", line 5, in f\n    raise A()\nA";
    const RUST: &str = "thread 'main' panicked at src/a.rs:4:9:\nfull\nstack backtrace:\n   \
        0: a::push\n             at ./src/a.rs:4:9\n   1: main";
    const NODE: &str = "Error: boom\n    at f (a.js:1:1)\n    at a.js:2:1";

    fn find_texts(output: &str) -> Vec<String> {
        let lines: Vec<&str> = output.lines().collect();
        find_ranges(&lines).into_iter().map(|range| lines[range].join("\n")).collect()
    }

    #[test]
    fn trace_is_found_whole_between_other_lines() {
        for trace in [GO, JAVA, LOGGED_JAVA, PYTHON, RUST, NODE] {
            assert_eq!(find_texts(&format!("up\nready\n{trace}\nrestarting\n\nup")), [trace]);
            assert_eq!(find_texts(&format!("{trace}\n{trace}")), [trace, trace]);
        }
    }

    #[test]
    fn indented_banner_is_no_trace() {
        assert_eq!(find_texts("settings\n  port: 80\n  at most 3 peers\n  # none"), [""; 0]);
    }

    #[test]
    fn long_trace_keeps_both_ends() {
        let texts: Vec<String> = (0..100).map(|number| number.to_string()).collect();
        let lines = texts.iter().map(|text| (EventId(1), text.as_str())).collect();
        let shown = StackTrace { anchor: EventId(1), lines }.format();
        assert_eq!(shown[27..30], ["27", "(60 more lines)", "88"]);
        assert_eq!(shown.len(), 41);
    }
}
