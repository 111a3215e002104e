//! The command lines of Go's and Rust's test binaries: how to list their tests and select one.

use std::path::{Path, PathBuf};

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

impl Harness {
    /// Recognises a test binary by a string that its harness contains.
    pub(crate) fn detect(program: &Path) -> Option<Harness> {
        let bytes = std::fs::read(program).ok().filter(|bytes| bytes.starts_with(b"\x7fELF"))?;
        let markers =
            [(Harness::Go, "\0testing.MainStart\0"), (Harness::Rust, "RUST_TEST_NOCAPTURE")];
        let contains = |marker: &str| memchr::memmem::find(&bytes, marker.as_bytes()).is_some();
        Some(markers.into_iter().find(|(_, marker)| contains(marker))?.0)
    }

    /// Returns the command that lists the tests of `command`, or `None` if they cannot run
    /// separately.
    pub(crate) fn list_command(self, command: &[String]) -> Option<Vec<String>> {
        let mut words = command.to_vec();
        if self == Harness::Rust {
            let runs_tests = !words.iter().any(|word| word == "--list" || word == "--bench");
            words.insert(1, "--list".to_string());
            return runs_tests.then_some(words);
        }
        if ["list", "bench", "fuzz"].iter().any(|name| take_go_flag(&mut words, name).is_some()) {
            return None;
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

    /// Returns true if the verbose output of a successful command shows that `test` ran. If `test`
    /// is `None`, any test counts.
    pub(crate) fn has_passed(self, test: Option<&str>, output: &str) -> bool {
        match self {
            // A parent test passes even if the pattern selects none of its subtests.
            Harness::Go => {
                let name = test.map(|name| format!("{name} (")).unwrap_or_default();
                let has_no_tests = output.contains("testing: warning: no tests to run");
                output.contains(&format!("--- PASS: {name}")) && !has_no_tests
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
