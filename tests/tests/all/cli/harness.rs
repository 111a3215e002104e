//! Test harness that runs the command line in-process and captures its output.

use super::fixture_protocol::catalogue;
use expect_test::ExpectFile;
use squall_cli::{Catalogue, Console, run_command};
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Path of a repro with long messages, relative to the tests' working directory.
pub(crate) const WIDE_REPRO: &str =
    "../scenarios/regressions/two-phase-commit-read-locks-released-early.json";

/// The captured stdout, stderr and exit code of a command.
pub(crate) struct CommandOutput {
    pub(crate) out: String,
    pub(crate) err: String,
    pub(crate) exit: u8,
}

/// Runs a command with the given catalogue. `arguments` is split on whitespace.
pub(crate) fn run_cli(catalogue: &Catalogue, arguments: &str) -> CommandOutput {
    run_cli_with_input(catalogue, arguments, "")
}

/// Runs a command with `input` on stdin.
pub(crate) fn run_cli_with_input(
    catalogue: &Catalogue,
    arguments: &str,
    input: &str,
) -> CommandOutput {
    run_cli_with_env(catalogue, arguments, &CliEnv { input, ..CliEnv::default() })
}

/// The simulated process environment of a command.
#[derive(Clone, Copy)]
pub(crate) struct CliEnv<'a> {
    /// The contents of stdin.
    pub(crate) input: &'a str,
    /// Whether the user has pressed Ctrl-C.
    pub(crate) interrupted: bool,
    /// Environment variables, as name-value pairs.
    pub(crate) variables: &'a [(&'a str, &'a str)],
    /// The terminal width, or `None` if stdout is a pipe. Colours are disabled in both cases.
    pub(crate) columns: Option<u16>,
    /// Returns the elapsed wall-clock time.
    pub(crate) clock: &'a (dyn Fn() -> Duration + Sync),
}

impl Default for CliEnv<'_> {
    fn default() -> Self {
        CliEnv {
            input: "",
            interrupted: false,
            variables: &[],
            columns: None,
            clock: &|| Duration::ZERO,
        }
    }
}

/// Runs a command in the given environment.
pub(crate) fn run_cli_with_env(
    catalogue: &Catalogue,
    arguments: &str,
    env: &CliEnv<'_>,
) -> CommandOutput {
    let CliEnv { input, interrupted, variables, columns, clock } = *env;
    let argv = std::iter::once("squall").chain(arguments.split_whitespace());
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let mut console = Console {
        input: &mut input.as_bytes(),
        out: &mut out,
        err: &mut err,
        out_is_terminal: columns.is_some(),
        err_is_terminal: false,
        no_color: columns.is_some(),
        program: "squall".to_string(),
        clock,
        interrupted: &|| interrupted,
        entropy: &|| 4,
        environment: &|name| {
            let found = variables.iter().find(|(other, _)| *other == name);
            let found = found.map(|(_, value)| (*value).to_string());
            found.or_else(|| columns.filter(|_| name == "COLUMNS").map(|it| it.to_string()))
        },
        paint: Default::default(),
    };
    squall::logs::init();
    let exit = run_command(catalogue, argv.map(OsString::from), &mut console).code();
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("all output is UTF-8");
    CommandOutput { out: text(out), err: text(err), exit }
}

/// Runs a command with the catalogue of the `office` test protocol.
pub(crate) fn run_squall(arguments: &str) -> CommandOutput {
    run_cli(&catalogue(), arguments)
}

/// Runs a command and compares its stdout, stderr and exit code with a snapshot file. In the
/// snapshot, stderr lines start with `!`.
pub(crate) fn assert_snapshot(arguments: &str, want: ExpectFile) {
    let output = run_squall(arguments);
    let stderr: String = output.err.lines().map(|line| format!("! {line}\n")).collect();
    want.assert_eq(&mask_digests(&format!("{}{stderr}exit {}\n", output.out, output.exit)));
}

/// Replaces every digest in `text` with an ellipsis.
pub(crate) fn mask_digests(text: &str) -> String {
    let mut parts = text.split("digest ");
    let mut result = parts.next().unwrap_or_default().to_string();
    for part in parts {
        result.push_str("digest …");
        // The replay screen may truncate a digest with an ellipsis.
        let is_digest_char = |character: char| character.is_ascii_hexdigit() || character == '…';
        result.push_str(part.trim_start_matches(is_digest_char));
    }
    result
}

/// A temporary directory that is removed on drop.
pub(crate) struct TempDir(PathBuf);

impl TempDir {
    pub(crate) fn new(name: &str) -> TempDir {
        let path = std::env::temp_dir().join(format!("squall-{}-{name}", std::process::id()));
        fs::create_dir_all(&path).expect("temp directory is writable");
        TempDir(path)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    /// Writes a file and returns its path.
    pub(crate) fn write_file(&self, name: &str, text: impl AsRef<[u8]>) -> String {
        let path = self.0.join(name);
        fs::write(&path, text).expect("directory is writable");
        path.display().to_string()
    }

    /// Returns the sorted names of the files in the directory.
    pub(crate) fn file_names(&self) -> Vec<String> {
        let entries = fs::read_dir(&self.0).expect("directory is readable");
        let name = |entry: fs::DirEntry| entry.file_name().to_string_lossy().into_owned();
        let mut names: Vec<String> = entries.filter_map(Result::ok).map(name).collect();
        names.sort();
        names
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        // Cleanup is best-effort, so errors are ignored.
        let _ = fs::remove_dir_all(&self.0);
    }
}
