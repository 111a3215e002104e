//! Runs the `squall` binary, and the commands that it suggests, in a scratch directory.

use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Labels of the output lines that suggest a follow-up command.
const LABELS: [&str; 6] = ["again", "watch", "smaller", "why", "more", "report"];

pub(super) struct Shell {
    directory: PathBuf,
    binary: PathBuf,
}

impl Shell {
    /// Creates a shell in an empty scratch directory, which is retained if the test fails.
    pub(super) fn new(name: &str) -> Shell {
        let root = Path::new(env!("CARGO_TARGET_TMPDIR")).join("consistency");
        let directory = root.join(name.replace('/', "."));
        let _ = fs::remove_dir_all(&directory);
        fs::create_dir_all(directory.join("tmp")).expect("the target directory is writable");
        let binary = std::env::var("SQUALL_BINARY").unwrap_or(env!("CARGO_BIN_EXE_squall").into());
        let binary = fs::canonicalize(&binary).unwrap_or_else(|error| panic!("{binary}: {error}"));
        Shell { directory, binary }
    }

    pub(super) fn run_squall(&self, arguments: &[&str]) -> Output {
        self.run_command(Command::new(&self.binary).args(arguments), &arguments.join(" "))
    }

    /// Runs `line` with `sh`, as if a user had pasted it. `$SQUALL` expands to the path of the
    /// binary.
    pub(super) fn run_line(&self, line: &str) -> Output {
        self.run_command(Command::new("sh").args(["-c", line]).env("SQUALL", &self.binary), line)
    }

    fn run_command(&self, command: &mut Command, line: &str) -> Output {
        command.current_dir(&self.directory).env("TMPDIR", self.directory.join("tmp"));
        for variable in ["CARGO", "COLUMNS", "GITHUB_ACTIONS"] {
            command.env_remove(variable);
        }
        let output = command.output().expect("the command starts");
        let text = |bytes| String::from_utf8(bytes).expect("all output is UTF-8");
        let (stdout, stderr) = (text(output.stdout), text(output.stderr));
        let command = format!("{line} (in {})", self.directory.display());
        Output { command, code: output.status.code(), stdout, stderr }
    }

    pub(super) fn read(&self, file: &str) -> String {
        let path = self.directory.join(file);
        fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
    }

    pub(super) fn read_json(&self, file: &str) -> Value {
        serde_json::from_str(&self.read(file)).expect("the file is JSON")
    }

    /// Returns the absolute paths of the scratch directory and the binary.
    pub(super) fn host_paths(&self) -> [String; 2] {
        [&self.directory, &self.binary].map(|path| path.display().to_string())
    }

    pub(super) fn temporary_files(&self) -> Vec<String> {
        let entries = fs::read_dir(self.directory.join("tmp")).expect("the directory exists");
        entries.flatten().map(|entry| entry.path().display().to_string()).collect()
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            let _ = fs::remove_dir_all(&self.directory);
        }
    }
}

pub(super) struct Output {
    command: String,
    pub(super) code: Option<i32>,
    pub(super) stdout: String,
    pub(super) stderr: String,
}

impl Output {
    #[track_caller]
    pub(super) fn assert_success(self) -> Output {
        assert_eq!(self.code, Some(0), "{self}");
        self
    }

    #[track_caller]
    pub(super) fn assert_prints(self, text: &str) -> Output {
        assert!(self.stdout.contains(text), "expected `{text}` from {self}");
        self
    }

    /// Parses standard output as JSON Lines.
    #[track_caller]
    pub(super) fn json_objects(&self) -> Vec<Value> {
        let objects: Result<Vec<Value>, _> =
            self.stdout.lines().map(serde_json::from_str).collect();
        objects.unwrap_or_else(|error| panic!("{error}: {self}"))
    }

    /// Returns the first JSON object whose `kind` field equals `kind`.
    #[track_caller]
    pub(super) fn find_object(&self, kind: &str) -> Value {
        let found = self.json_objects().into_iter().find(|object| object["kind"] == kind);
        found.unwrap_or_else(|| panic!("no `{kind}` from {self}"))
    }

    /// Returns the label and command line of each follow-up command in the output.
    pub(super) fn suggested_commands(&self) -> impl Iterator<Item = (&str, &str)> {
        let lines = self.stdout.lines().filter_map(|line| line.split_once(' '));
        lines.filter(|(label, _)| LABELS.contains(label)).map(|(label, line)| (label, line.trim()))
    }

    #[track_caller]
    pub(super) fn suggested_command(&self, label: &str) -> &str {
        let found = self.suggested_commands().find(|(other, _)| *other == label);
        found.unwrap_or_else(|| panic!("no `{label}` from {self}")).1
    }
}

impl std::fmt::Display for Output {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Output { command, code, stdout, stderr } = self;
        let truncate = |text: &str| text.chars().take(3_000).collect::<String>();
        write!(f, "{command}: exit {code:?}\n{}{}", truncate(stdout), truncate(stderr))
    }
}
