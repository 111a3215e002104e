//! Finds the line of a log that explains why a program exited.

use super::go_trace::GoTrace;
use crate::preview;
use squall::log_line::normalize;
use squall::prelude::Span;

/// A log line can explain an exit only if it was printed at most this many nanoseconds earlier. The
/// margin allows shutdown hooks to run in between.
const MAX_LINE_AGE: u64 = Span::secs(1).as_nanos();
/// How many characters of a line are quoted.
const MAX_QUOTE_CHARS: usize = 200;
/// The marks of a structured log record of the level `error` or `fatal`.
const ERROR_LEVELS: [&str; 4] =
    [r#""level":"error""#, r#""level":"fatal""#, "level=error", "level=fatal"];

/// How strongly a line suggests a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Severity {
    /// A log record of level `fatal`.
    Fatal,
    /// An exception such as `KeyError: 'x'`. This is weaker evidence than a panic, because programs
    /// also log exceptions that they handle.
    Exception,
    /// A panic, an uncaught exception or a failed assertion.
    Panic,
}

#[derive(Debug)]
struct CrashLine {
    severity: Severity,
    at: u64,
    text: String,
    /// Whether the message continues on the next line, as after Rust's
    /// `panicked at src/main.rs:4:9:`.
    continues: bool,
    /// For a panic of Go, its stack trace. The message alone does not say where it happened.
    go_trace: GoTrace,
}

/// Tracks the log lines that could explain a crash of a program. Times are in nanoseconds on the
/// node's clock.
#[derive(Debug, Default)]
pub(crate) struct CrashLog {
    crash_line: Option<CrashLine>,
    /// The time and the text of the last record of the level `error` or `fatal`.
    last_error: Option<(u64, String)>,
    last_line: String,
    last_at: u64,
}

impl CrashLog {
    pub(crate) fn push(&mut self, line: &str, at: u64) {
        let text = preview::without_timestamp(line).trim();
        if text.is_empty() {
            return;
        }
        (self.last_line, self.last_at) = (preview::truncate(text, MAX_QUOTE_CHARS), at);
        if ERROR_LEVELS.iter().any(|level| text.contains(level)) || is_glog_error(line) {
            self.last_error = Some((at, preview::truncate(text, 3 * MAX_QUOTE_CHARS)));
        }
        if let Some(crash_line) = &mut self.crash_line
            && std::mem::take(&mut crash_line.continues)
        {
            crash_line.text =
                preview::truncate(&format!("{} {text}", crash_line.text), MAX_QUOTE_CHARS);
            return;
        }
        let is_indented = line.starts_with([' ', '\t']);
        if let Some(crash_line) = &mut self.crash_line {
            crash_line.go_trace.push(if is_indented { line } else { text });
        }
        // Indented lines are stack frames and quoted source code.
        if is_indented {
            return;
        }
        let Some(severity) = line_severity(&preview::truncate(line, 2 * MAX_QUOTE_CHARS)) else {
            return;
        };
        if self.crash_line.as_ref().is_none_or(|old| old.at < at || old.severity <= severity) {
            let continues = text.contains("panicked at ") && text.ends_with(':');
            let (text, go_trace) = (self.last_line.clone(), GoTrace::default());
            self.crash_line = Some(CrashLine { severity, at, text, continues, go_trace });
        }
    }

    /// Returns the logged panic, exception or failed assertion that explains an exit at `now`, if
    /// any.
    pub(crate) fn crash_line(&self, now: u64) -> Option<&str> {
        let crash_line = self.crash_line.as_ref()?;
        let explains = match crash_line.severity {
            Severity::Panic => self.last_at - crash_line.at <= MAX_LINE_AGE,
            Severity::Fatal => now - crash_line.at <= MAX_LINE_AGE,
            Severity::Exception => {
                self.last_at == crash_line.at && now - crash_line.at <= MAX_LINE_AGE
            }
        };
        explains.then_some(&crash_line.text)
    }

    /// Returns an error that was logged just before an exit at `now`, unless `quoted` has it whole.
    /// The fields of a structured record often push its message out of a short quote.
    pub(super) fn find_other_error(&self, now: u64, quoted: &str) -> Option<&str> {
        let (at, text) = self.last_error.as_ref()?;
        (now - at <= MAX_LINE_AGE && !quoted.contains(text)).then_some(text)
    }

    /// Returns true if the program printed more at a later time than its crash line. It may then
    /// have survived that crash.
    pub(super) fn has_later_output(&self) -> bool {
        self.crash_line.as_ref().is_some_and(|crash_line| crash_line.at < self.last_at)
    }

    /// If a Go runtime error explains an exit at `now`, returns the function in which it occurred.
    pub(crate) fn go_function(&self, now: u64) -> Option<&str> {
        self.crash_line(now).filter(|text| text.contains("panic: runtime error: "))?;
        self.crash_line.as_ref()?.go_trace.function.as_deref()
    }

    /// If a panic of Go explains an exit at `now`, returns its source line.
    pub(crate) fn go_line(&self, now: u64) -> Option<&str> {
        self.crash_line(now)?;
        self.crash_line.as_ref()?.go_trace.line()
    }

    /// Returns a crash message without run-specific numbers, so that sweeps can group equal
    /// crashes.
    ///
    /// The message comes from [`CrashLog::crash_line`]. If there is no such line, it is the last
    /// line printed at the instant of the exit, which stalls have put off by `delay`. Older lines
    /// are ignored: if a program crashes silently, its last output differs from run to run.
    pub(crate) fn normalized_message(&self, now: u64, delay: u64) -> Option<String> {
        let last = (self.last_at + delay >= now).then_some(self.last_line.as_str());
        self.crash_line(now).or(last).map(normalize).filter(|message| !message.is_empty())
    }
}

/// Whether a line starts like an error or a fatal record of glog or klog, as in `F0103 14:09:47`.
fn is_glog_error(line: &str) -> bool {
    let date = line.strip_prefix(['E', 'F']).and_then(|rest| rest.split_once(' '));
    date.is_some_and(|(date, _)| date.len() == 4 && date.bytes().all(|byte| byte.is_ascii_digit()))
}

fn line_severity(line: &str) -> Option<Severity> {
    const PANICS: [&str; 8] = [
        "panic: ",
        "fatal error: ",
        "panicked at ",
        "Fatal Python error: ",
        "terminate called ",
        "Exception in thread \"",
        "Unhandled exception",
        "ERROR: AddressSanitizer",
    ];
    const LEVELS: [&str; 6] = ["FATAL", "PANIC", "CRITICAL", "=fatal", ":\"fatal\"", " C | "];
    // Skip Java's `Caused by` lines, because the outermost exception is the most informative.
    if line.starts_with("Caused by") {
        return None;
    }
    let lower = line.to_lowercase();
    // Redis prints the banner `=== ASSERTION FAILED ===`, followed by a line such as
    // `==> x.c:9 'a' is not true`.
    let assertion =
        lower.contains("assertion") && lower.contains("failed") && !line.contains("AssertionError")
            || line.contains("==> ") && line.ends_with("is not true");
    if assertion || PANICS.iter().any(|marker| line.contains(marker)) {
        Some(Severity::Panic)
    } else if is_exception_line(line) {
        Some(Severity::Exception)
    } else {
        LEVELS.iter().any(|level| line.contains(level)).then_some(Severity::Fatal)
    }
}

/// Whether a line starts with an exception's class (Python, Java, Node) or ends with it (Ruby).
fn is_exception_line(line: &str) -> bool {
    let is_class = |word: &str| word.ends_with("Error") || word.ends_with("Exception");
    let first = line.split(':').next().unwrap_or_default();
    // Node.js appends an error code to the class, as in `AssertionError [ERR_ASSERTION]: `.
    let first = first.split(" [").next().unwrap_or_default();
    (is_class(first) && !first.contains(' ')) || line.strip_suffix(')').is_some_and(is_class)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(output: &str) -> CrashLog {
        let mut log = CrashLog::default();
        output.lines().for_each(|line| log.push(line, 0));
        log
    }

    #[test]
    fn the_crash_line_is_found_among_stack_frames() {
        for (before, expected, after) in [
            ("up\n", "panic: charged twice", "\n\ngoroutine 7 [running]:\nmain.f()\n\t/a.go:9"),
            ("", "fatal error: concurrent map writes", "\npanic({0x1, 0x2})\nexit status 2"),
            (
                "Exception in thread Thread-1:\nKeyError: 1\n\nDuring handling\n  raise A()\n",
                "json.decoder.JSONDecodeError: Expecting value",
                "\nbye",
            ),
            (
                "",
                "Exception in thread \"w\" java.lang.IllegalStateException: no",
                "\n\tat A.b(A.java:3)\nCaused by: java.io.IOException: x\n\t... 2 more",
            ),
            ("", "java.io.IOException: No snapshot found", "\n\tat A.b(A.java:3)\nExiting JVM"),
            ("", "a: a.c:4: main: Assertion `n > 0' failed.", "\nAborted"),
            ("", "AssertionError [ERR_ASSERTION]: no", "\n    at f (a.js:1:1)\n\nNode.js v18.0.0"),
            ("", "a.rb:3:in `f': boom (RuntimeError)", "\n\tfrom a.rb:5:in `<main>'"),
            ("=== ASSERTION FAILED ===\n", "==> db.c:9 'de != NULL' is not true", "\nstack"),
            ("", "FATAL: no such table", "\nshutting down"),
        ] {
            assert_eq!(log(&format!("{before}{expected}{after}")).crash_line(0), Some(expected));
        }
        let rust = log("thread 'main' panicked at src/a.rs:4:9:\nqueue full\nnote: run with …");
        assert_eq!(rust.crash_line(0), Some("thread 'main' panicked at src/a.rs:4:9: queue full"));
    }

    #[test]
    fn old_output_does_not_explain_an_exit() {
        let mut log = log("java.io.IOException: handled");
        log.push("served request 7", 5);
        assert_eq!(log.crash_line(5), None);
        assert_eq!(log.normalized_message(5, 0).as_deref(), Some("served request …"));
        assert_eq!(log.normalized_message(6, 0), None);
        assert_eq!(log.normalized_message(6, 1), log.normalized_message(5, 0));
    }

    #[test]
    fn numbers_addresses_and_names_are_normalized() {
        let message = |text| log(text).normalized_message(0, 0);
        let one = message("2025/01/01 00:00:18 panic: zk1 at 10.0.0.1:80 has [1 2] at 0xc000a");
        assert_eq!(one.as_deref(), Some("panic: … at … has […] at …"));
        assert_eq!(one, message("2025/01/02 10:00:00 panic: zk3 at 10.0.0.13:8 has [-7] at 0x1"));
        let json = message(r#"{"level":"fatal","ts":"2025-01-01T00:00:00.5Z","msg":"no wal"}"#);
        assert_eq!(json.as_deref(), Some(r#"{"level":"fatal","ts":"…","msg":"no wal"}"#));
    }
}
