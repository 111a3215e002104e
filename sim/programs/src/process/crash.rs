//! Finds the line of a log that explains why a program exited.

use crate::preview;
use squall::prelude::Span;

/// How long before an exit a line may explain it, in nanoseconds. Shutdown hooks take some time.
const RECENT: u64 = Span::secs(1).as_nanos();
/// How many characters of a line are quoted.
const MAX_QUOTE_CHARS: usize = 200;

/// How strongly a line suggests a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Severity {
    /// A log record of level `fatal`.
    Fatal,
    /// `KeyError: 'x'`. Programs also log exceptions that they have handled.
    Exception,
    /// A panic, an uncaught exception or a failed assertion.
    Panic,
}

#[derive(Debug)]
struct Headline {
    severity: Severity,
    at: u64,
    text: String,
    /// The message follows on the next line, as after Rust's `panicked at src/main.rs:4:9:`.
    continues: bool,
}

/// What a program's latest output says about a crash. Times are nanoseconds of its node's clock.
#[derive(Debug, Default)]
pub(crate) struct CrashLog {
    headline: Option<Headline>,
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
        if let Some(headline) = &mut self.headline
            && std::mem::take(&mut headline.continues)
        {
            headline.text =
                preview::truncate(&format!("{} {text}", headline.text), MAX_QUOTE_CHARS);
            return;
        }
        // Indented lines are stack frames and quoted source code.
        if line.starts_with([' ', '\t']) {
            return;
        }
        let Some(severity) = severity(&preview::truncate(line, 2 * MAX_QUOTE_CHARS)) else {
            return;
        };
        if self.headline.as_ref().is_none_or(|old| old.at < at || old.severity <= severity) {
            let continues = text.contains("panicked at ") && text.ends_with(':');
            self.headline =
                Some(Headline { severity, at, text: self.last_line.clone(), continues });
        }
    }

    /// The panic, exception or assertion that explains an exit at `now`.
    pub(crate) fn headline(&self, now: u64) -> Option<&str> {
        let headline = self.headline.as_ref()?;
        let explains = match headline.severity {
            Severity::Panic => self.last_at - headline.at <= RECENT,
            Severity::Fatal => now - headline.at <= RECENT,
            Severity::Exception => self.last_at == headline.at && now - headline.at <= RECENT,
        };
        explains.then_some(&headline.text)
    }

    /// The headline or else the last line, without what differs between runs of the same crash.
    /// Older output is left out, as it would split one silent crash into many.
    pub(crate) fn normalized_message(&self, now: u64) -> Option<String> {
        let last = (self.last_at == now).then_some(self.last_line.as_str());
        self.headline(now).or(last).map(normalize).filter(|message| !message.is_empty())
    }
}

fn severity(line: &str) -> Option<Severity> {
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
    // The exception that was thrown says more than its causes.
    if line.starts_with("Caused by") {
        return None;
    }
    let lower = line.to_lowercase();
    // Redis has a banner, `=== ASSERTION FAILED ===`, and then `==> x.c:9 'a' is not true`.
    let assertion =
        lower.contains("assertion") && lower.contains("failed") && !line.contains("AssertionError")
            || line.contains("==> ") && line.ends_with("is not true");
    if assertion || PANICS.iter().any(|marker| line.contains(marker)) {
        Some(Severity::Panic)
    } else if names_exception(line) {
        Some(Severity::Exception)
    } else {
        LEVELS.iter().any(|level| line.contains(level)).then_some(Severity::Fatal)
    }
}

/// Whether a line starts with an exception's class (Python, Java, Node) or ends with it (Ruby).
fn names_exception(line: &str) -> bool {
    let is_class = |word: &str| word.ends_with("Error") || word.ends_with("Exception");
    let first = line.split(':').next().unwrap_or_default();
    // Node adds a code: `AssertionError [ERR_ASSERTION]: `.
    let first = first.split(" [").next().unwrap_or_default();
    (is_class(first) && !first.contains(' ')) || line.strip_suffix(')').is_some_and(is_class)
}

/// Replaces each word with a digit (numbers, addresses, times, node names) by `…`, and merges those
/// that only punctuation separates.
fn normalize(message: &str) -> String {
    let is_word = |c: char| c.is_alphanumeric() || c == '-' || c == '_';
    let mut normalized = String::new();
    for piece in message.split_inclusive(|character| !is_word(character)) {
        let word = piece.trim_end_matches(|character| !is_word(character));
        if !word.contains(|character: char| character.is_ascii_digit()) {
            normalized += piece;
            continue;
        }
        let before = normalized.trim_end_matches(['.', ':', ',', '/', '+', ' ']);
        if before.ends_with('…') {
            normalized.truncate(before.len());
        } else {
            normalized.push('…');
        }
        normalized += &piece[word.len()..];
    }
    // Where a long line was truncated depends on the length of its numbers.
    let words: Vec<&str> = normalized.split_whitespace().collect();
    preview::truncate(&words.join(" "), MAX_QUOTE_CHARS / 2)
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
    fn the_headline_is_found_among_stack_frames() {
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
            assert_eq!(log(&format!("{before}{expected}{after}")).headline(0), Some(expected));
        }
        let rust = log("thread 'main' panicked at src/a.rs:4:9:\nqueue full\nnote: run with …");
        assert_eq!(rust.headline(0), Some("thread 'main' panicked at src/a.rs:4:9: queue full"));
    }

    #[test]
    fn old_output_does_not_explain_an_exit() {
        let mut log = log("java.io.IOException: handled");
        log.push("served request 7", 5);
        assert_eq!(log.headline(5), None);
        assert_eq!(log.normalized_message(5).as_deref(), Some("served request …"));
        assert_eq!(log.normalized_message(6), None);
    }

    #[test]
    fn numbers_addresses_and_names_are_normalized() {
        let message = |text| log(text).normalized_message(0);
        let one = message("2025/01/01 00:00:18 panic: zk1 at 10.0.0.1:80 has [1 2] at 0xc000a");
        assert_eq!(one.as_deref(), Some("panic: … at … has […] at …"));
        assert_eq!(one, message("2025/01/02 10:00:00 panic: zk3 at 10.0.0.13:8 has [-7] at 0x1"));
        let json = message(r#"{"level":"fatal","ts":"2025-01-01T00:00:00.5Z","msg":"no wal"}"#);
        assert_eq!(json.as_deref(), Some(r#"{"level":"fatal","ts":"…","msg":"no wal"}"#));
    }
}
