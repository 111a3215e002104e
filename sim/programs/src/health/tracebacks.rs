//! Parses the tracebacks that Python's standard library prints when a handler, a callback or a
//! child process fails. A header alone proves no bug: the cause may be a lost connection.

const HEADERS: [&str; 5] = [
    // socketserver: the wording before Python 3.9, then the current wording
    "Exception happened during processing of request",
    "Exception occurred during processing of request",
    // asyncio
    "Exception in callback ",
    "Fatal error: protocol.",
    "Unhandled exception in client_connected_cb",
];
/// The exceptions that indicate a lost connection or a request to stop, rather than a bug.
const ROUTINE: [&str; 13] = [
    "BrokenPipeError",
    "ConnectionAbortedError",
    "ConnectionResetError",
    "EOFError",
    "KeyboardInterrupt",
    "OSError: [Errno 101]",
    "OSError: [Errno 107]",
    "OSError: [Errno 113]",
    "TimeoutError",
    "asyncio.exceptions.CancelledError",
    "asyncio.exceptions.IncompleteReadError",
    "socket.timeout",
    "ssl.SSL",
];
/// How many lines of context asyncio may print between a header and its traceback.
const CONTEXT_LINES_MAX: u32 = 3;

/// The state of one output stream.
#[derive(Default)]
pub(super) struct TracebackReader {
    header: Option<String>,
    context_lines: u32,
    has_traceback: bool,
}

impl TracebackReader {
    /// Returns the report's header and exception if `line` ends a traceback that indicates a bug.
    pub(super) fn read(&mut self, line: &str) -> Option<String> {
        let is_multiprocessing = line.starts_with("Process ") && line.ends_with(':');
        if is_multiprocessing || HEADERS.iter().any(|header| line.contains(header)) {
            let context_lines = if is_multiprocessing { CONTEXT_LINES_MAX } else { 0 };
            let header = Some(line.to_string());
            *self = TracebackReader { header, context_lines, has_traceback: false };
            return None;
        }
        self.header.as_ref()?;
        self.has_traceback |= line.starts_with("Traceback (most recent call last)");
        if !self.has_traceback {
            self.context_lines += 1;
            self.header.take_if(|_| self.context_lines > CONTEXT_LINES_MAX);
            return None;
        }
        let header = self.header.take_if(|_| is_exception(line))?;
        (!ROUTINE.iter().any(|it| line.starts_with(it))).then(|| format!("{header} {line}"))
    }
}

/// Returns true if `line` begins with a class name, as the last line of a traceback does. This
/// tells it apart from lines that other threads log in the middle of the traceback.
fn is_exception(line: &str) -> bool {
    let name = line.split_once(": ").map_or(line, |(name, _)| name);
    name.chars().all(|it| it.is_alphanumeric() || "._<>".contains(it))
        && name.contains(char::is_lowercase)
        && (name.contains('.') || name.starts_with(char::is_uppercase))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_uncaught_bugs_are_reported() {
        let read = |header: &str, exception: &str| {
            let output = format!(
                "{header}\nTraceback (most recent call last):\n  File \"a.py\"\nINFO: up\n{exception}"
            );
            let mut reader = TracebackReader::default();
            output.lines().find_map(|line| reader.read(line))
        };
        for header in [HEADERS[1], "Process Process-1:", "Exception in callback f()\nhandle: <f>"] {
            assert!(read(header, "KeyError: 1").is_some_and(|it| it.ends_with(" KeyError: 1")));
            assert_eq!(read(header, "BrokenPipeError: [Errno 32] Broken pipe"), None);
        }
        assert_eq!(read("Process list:\nERROR handled", "KeyError: 1"), None);
    }
}
