//! The command lines of Go's and Rust's test binaries: how to list their tests and select one.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The name of the scenarios that `squall exec` generates.
pub(crate) const EXEC_SCENARIO: &str = "exec";
/// The flags of Go's `testing` that name a file to write.
const GO_OUTPUT_FLAGS: [&str; 7] = [
    "coverprofile",
    "testlogfile",
    "cpuprofile",
    "memprofile",
    "blockprofile",
    "mutexprofile",
    "trace",
];
/// The options of libtest whose value can be the next argument.
const RUST_VALUE_OPTIONS: [&str; 7] =
    ["--skip", "--test-threads", "--color", "--format", "--logfile", "--shuffle-seed", "-Z"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Harness {
    Go,
    Rust,
}

/// The numbers of tests, or of their innermost subtests.
#[derive(Default)]
pub(crate) struct TestCounts {
    pub(crate) ran: u64,
    pub(crate) skipped: u64,
}

impl Harness {
    /// Recognises a test binary by a string that its harness contains.
    pub(crate) fn detect(program: &Path) -> Option<Harness> {
        let bytes = std::fs::read(program).ok().filter(|bytes| bytes.starts_with(b"\x7fELF"))?;
        let markers =
            [(Harness::Go, "\0testing.MainStart\0"), (Harness::Rust, "RUST_TEST_NOCAPTURE")];
        let contains = |marker: &str| memchr::memmem::find(&bytes, marker.as_bytes()).is_some();
        Some(markers.into_iter().find(|(_, marker)| contains(marker))?.0)
    }

    pub(crate) fn only_lists(self, command: &[String]) -> bool {
        self.has_flag(command, "list")
    }

    /// Returns false for a command that lists tests, measures benchmarks or fuzzes.
    pub(crate) fn runs_tests(self, command: &[String]) -> bool {
        !["list", "bench", "fuzz"].iter().any(|name| self.has_flag(command, name))
    }

    fn has_flag(self, command: &[String], name: &str) -> bool {
        match self {
            Harness::Go => take_go_flag(&mut command.to_vec(), name).is_some(),
            Harness::Rust => command.contains(&format!("--{name}")),
        }
    }

    /// Returns the command that lists the tests of `command`, or `None` if they cannot run
    /// separately.
    pub(crate) fn list_command(self, command: &[String]) -> Option<Vec<String>> {
        let mut words = command.to_vec();
        if !self.runs_tests(command) {
            return None;
        }
        if self == Harness::Rust {
            words.insert(1, "--list".to_string());
            return Some(words);
        }
        let pattern = take_go_flag(&mut words, "run").unwrap_or_default();
        let (top, _) = split_go_pattern(&pattern)?;
        words.insert(1, format!("-test.list=(?:{top})"));
        Some(words)
    }

    pub(crate) fn parse_list(self, output: &str) -> Vec<String> {
        let is_go_test = |line: &&str| {
            ["Test", "Example", "Fuzz"].iter().any(|prefix| line.starts_with(prefix))
                && line.chars().all(|it| it.is_alphanumeric() || it == '_')
        };
        let names = output.lines().filter_map(|line| match self {
            Harness::Go => Some(line).filter(is_go_test),
            Harness::Rust => line.strip_suffix(": test"),
        });
        names.map(String::from).collect()
    }

    /// Returns the flag that makes the harness print passing tests, if it needs one.
    pub(crate) fn verbose_flag(self) -> Option<&'static str> {
        (self == Harness::Go).then_some("-test.v")
    }

    /// Returns `command`, changed to report skipped tests, unless it already does.
    pub(crate) fn verbose_command(self, command: &[String]) -> Option<Vec<String>> {
        let (flag, mut words) = (self.verbose_flag()?, command.to_vec());
        words.retain(|word| word != "-test.v=false");
        let is_verbose = words.iter().any(|word| word.split('=').next() == Some(flag));
        words.insert(1, flag.to_string());
        (!is_verbose).then_some(words)
    }

    /// Counts the tests in a verbose output. Returns `None` if that has an unknown format.
    pub(crate) fn count_tests(self, output: &str) -> Option<TestCounts> {
        if self == Harness::Rust {
            let (_, totals) = output.rsplit_once("test result: ")?;
            let read = |label| totals.split_once(label)?.0.rsplit(' ').next()?.parse::<u64>().ok();
            let ran = read(" passed;")? + read(" failed;")?;
            return Some(TestCounts { ran, skipped: read(" ignored;")? });
        }
        let mut results = BTreeMap::new();
        for label in ["--- SKIP: ", "--- PASS: ", "--- FAIL: "] {
            let names = output.split(label).skip(1).filter_map(|rest| rest.split(' ').next());
            results.extend(names.map(|name| (name, label == "--- SKIP: ")));
        }
        for name in results.clone().into_keys() {
            name.match_indices('/').for_each(|(end, _)| _ = results.remove(&name[..end]));
        }
        let skipped = results.values().filter(|is_skipped| **is_skipped).count() as u64;
        let ran = if self.has_matched_nothing(output) { 0 } else { results.len() as u64 - skipped };
        Some(TestCounts { ran, skipped })
    }

    /// Returns true if the harness itself reports that it has no test to run.
    pub(crate) fn has_matched_nothing(self, output: &str) -> bool {
        match self {
            Harness::Go => output.contains("testing: warning: no tests to run"),
            Harness::Rust => output.trim_start().starts_with("running 0 tests"),
        }
    }

    /// Returns true if the verbose output of a successful command shows that `test` ran. If `test`
    /// is `None`, any test counts.
    pub(crate) fn has_passed(self, test: Option<&str>, output: &str) -> bool {
        match self {
            // A parent test passes even if the pattern selects none of its subtests.
            Harness::Go => {
                let name = test.map(|name| format!("{name} (")).unwrap_or_default();
                output.contains(&format!("--- PASS: {name}")) && !self.has_matched_nothing(output)
            }
            Harness::Rust => {
                output.contains("test result: ok.") && !output.contains("result: ok. 0 passed;")
            }
        }
    }

    /// Returns `command`, changed to run only `test`.
    pub(crate) fn select(self, command: &[String], test: &str) -> Vec<String> {
        if self == Harness::Go {
            let mut words = command.to_vec();
            let pattern = take_go_flag(&mut words, "run").unwrap_or_default();
            let (_, subtests) = split_go_pattern(&pattern).unwrap_or_default();
            words.insert(1, format!("-test.run=^{test}${subtests}"));
            return words;
        }
        let mut words = vec![command[0].clone(), "--exact".to_string(), test.to_string()];
        for (previous, word) in command.iter().zip(&command[1..]) {
            if word.starts_with('-') && word != "--exact"
                || RUST_VALUE_OPTIONS.contains(&&**previous)
            {
                words.push(word.clone());
            }
        }
        words
    }
}

/// Returns the innermost tests and subtests that the output of a test binary reports as failed.
pub(crate) fn failed_tests(output: &str) -> Vec<&str> {
    if let Some((_, end)) = output.rsplit_once("\nfailures:\n")
        && let Some((list, _)) = end.split_once("\n\ntest result: FAILED.")
    {
        return list.lines().map(str::trim).collect();
    }
    let mut names: Vec<&str> = Vec::new();
    for line in output.lines() {
        // `-test.v=test2json` marks the lines of the harness with this control character.
        let rest = line.trim_start_matches(['\x16', ' ']).strip_prefix("--- FAIL: ");
        let name = rest.and_then(|rest| rest.split(' ').next());
        names.extend(name.filter(|name| !names.contains(name)));
    }
    let is_parent = |name: &str| names.iter().any(|other| other.starts_with(&format!("{name}/")));
    names.iter().copied().filter(|name| !is_parent(name)).collect()
}

/// Makes a Go test write its profiles, artifacts and log to `/srv`. Returns each name there, and
/// its path on the host.
pub(crate) fn redirect_go_outputs(command: &mut Vec<String>) -> Vec<(PathBuf, PathBuf)> {
    let directory = PathBuf::from(take_go_flag(command, "outputdir").unwrap_or_default());
    // Without this flag, the test keeps its counters in a temporary directory.
    take_go_flag(command, "gocoverdir");
    let mut outputs = Vec::new();
    for name in GO_OUTPUT_FLAGS {
        if let Some(path) = take_go_flag(command, name).filter(|path| !path.is_empty()) {
            command.insert(1, format!("-test.{name}=/srv/{name}"));
            outputs.push((name.into(), directory.join(path)));
        }
    }
    let is_enabled = |word: &String| {
        matches!(word.trim_start_matches('-'), "test.artifacts" | "test.artifacts=true")
    };
    if command.iter().any(is_enabled) {
        command.insert(1, "-test.outputdir=/srv".to_string());
        outputs.push(("_artifacts".into(), directory.join("_artifacts")));
    }
    outputs
}

/// Returns true if `command` has the flag that `go test` passes to every test binary.
pub(crate) fn is_from_go_test(command: &[String]) -> bool {
    command.iter().any(|word| word == "-test.paniconexit0")
}

/// Returns the `-timeout` of `go test`, if that enforces one on `command`.
pub(crate) fn go_timeout(command: &[String]) -> Option<Duration> {
    if !is_from_go_test(command) || !Harness::Go.runs_tests(command) {
        return None;
    }
    let text = take_go_flag(&mut command.to_vec(), "timeout")?;
    let is_numeric = |char: char| char.is_ascii_digit() || char == '.';
    let numbers = text.split(|char| !is_numeric(char)).filter(|it| !it.is_empty());
    let mut seconds = 0.0;
    for (number, unit) in numbers.zip(text.split(is_numeric).filter(|it| !it.is_empty())) {
        let scale = match unit {
            "h" => 3600.0,
            "m" => 60.0,
            "s" => 1.0,
            "ms" => 1e-3,
            "us" | "µs" => 1e-6,
            "ns" => 1e-9,
            _ => return None,
        };
        seconds += scale * number.parse::<f64>().ok()?;
    }
    Duration::try_from_secs_f64(seconds).ok().filter(|timeout| !timeout.is_zero())
}

/// Removes every `-test.NAME` with its value, and returns the last value.
fn take_go_flag(words: &mut Vec<String>, name: &str) -> Option<String> {
    let flags = [format!("-test.{name}"), format!("--test.{name}")];
    let is_flag = |word: &String| flags.iter().any(|flag| word.split('=').next() == Some(flag));
    let mut value = None;
    while let Some(index) = words.iter().position(is_flag) {
        value = match words.remove(index).split_once('=') {
            Some((_, value)) => Some(value.to_string()),
            None => (index < words.len()).then(|| words.remove(index)),
        };
    }
    value
}

/// Splits the value of `-test.run` into its patterns for tests and for subtests. Returns `None` if
/// a top-level `|` is combined with subtests.
fn split_go_pattern(pattern: &str) -> Option<(&str, &str)> {
    let (mut depth, mut slash, mut has_alternatives) = (0, None, false);
    let mut chars = pattern.char_indices();
    while let Some((index, char)) = chars.next() {
        match char {
            '\\' => _ = chars.next(),
            '[' => _ = chars.find(|(_, char)| *char == ']'),
            '(' => depth += 1,
            ')' => depth -= 1,
            '|' if depth == 0 => has_alternatives = true,
            '/' if depth == 0 => slash = slash.or(Some(index)),
            _ => {}
        }
    }
    (slash.is_none() || !has_alternatives).then(|| pattern.split_at(slash.unwrap_or(pattern.len())))
}
