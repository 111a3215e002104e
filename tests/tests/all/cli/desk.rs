//! Test harness that runs the command line in-process and captures its output.

use super::office::catalogue;
use expect_test::ExpectFile;
use squall::{Catalogue, Console, run_command};
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Path of a repro with long messages, relative to the tests' working directory.
pub(crate) const WORDY: &str =
    "../scenarios/regressions/two-phase-commit-read-locks-released-early.json";

/// The captured stdout, stderr and exit code of a command.
pub(crate) struct Said {
    pub(crate) out: String,
    pub(crate) err: String,
    pub(crate) exit: u8,
}

/// Runs a command with the given catalogue. `arguments` is split on whitespace.
pub(crate) fn say(catalogue: &Catalogue, arguments: &str) -> Said {
    say_to(catalogue, arguments, "")
}

/// Runs a command with `input` on stdin.
pub(crate) fn say_to(catalogue: &Catalogue, arguments: &str, input: &str) -> Said {
    say_in(catalogue, arguments, &World { input, ..World::default() })
}

/// The simulated process environment of a command.
#[derive(Clone, Copy)]
pub(crate) struct World<'a> {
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

impl Default for World<'_> {
    fn default() -> Self {
        World {
            input: "",
            interrupted: false,
            variables: &[],
            columns: None,
            clock: &|| Duration::ZERO,
        }
    }
}

/// Runs a command in the given environment.
pub(crate) fn say_in(catalogue: &Catalogue, arguments: &str, world: &World<'_>) -> Said {
    let World { input, interrupted, variables, columns, clock } = *world;
    let words = std::iter::once("squall").chain(arguments.split_whitespace());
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
    let exit = run_command(catalogue, words.map(OsString::from), &mut console).code();
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("all output is UTF-8");
    Said { out: text(out), err: text(err), exit }
}

/// Runs a command with the catalogue of the `office` test protocol.
pub(crate) fn squall(arguments: &str) -> Said {
    say(&catalogue(), arguments)
}

/// Runs a command and compares stdout, stderr (each line prefixed with `!`) and the exit code with
/// a snapshot file.
pub(crate) fn check(arguments: &str, want: ExpectFile) {
    let said = squall(arguments);
    let words: String = said.err.lines().map(|line| format!("! {line}\n")).collect();
    want.assert_eq(&masked(&format!("{}{words}exit {}\n", said.out, said.exit)));
}

/// Replaces every digest in `text` with an ellipsis.
pub(crate) fn masked(text: &str) -> String {
    let mut parts = text.split("digest ");
    let mut whole = parts.next().unwrap_or_default().to_string();
    for part in parts {
        whole.push_str("digest …");
        // The replay screen may truncate a digest with an ellipsis.
        let digest = |letter: char| letter.is_ascii_hexdigit() || letter == '…';
        whole.push_str(part.trim_start_matches(digest));
    }
    whole
}

/// A temporary directory that is removed on drop.
pub(crate) struct Folder(PathBuf);

impl Folder {
    pub(crate) fn new(name: &str) -> Folder {
        let path = std::env::temp_dir().join(format!("squall-{}-{name}", std::process::id()));
        fs::create_dir_all(&path).expect("temp directory is writable");
        Folder(path)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    /// Writes a file and returns its path.
    pub(crate) fn with(&self, name: &str, text: impl AsRef<[u8]>) -> String {
        let path = self.0.join(name);
        fs::write(&path, text).expect("directory is writable");
        path.display().to_string()
    }

    /// Returns the sorted names of the files in the directory.
    pub(crate) fn names(&self) -> Vec<String> {
        let entries = fs::read_dir(&self.0).expect("directory is readable");
        let name = |entry: fs::DirEntry| entry.file_name().to_string_lossy().into_owned();
        let mut names: Vec<String> = entries.filter_map(Result::ok).map(name).collect();
        names.sort();
        names
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        // Cleanup is best-effort, so errors are ignored.
        let _ = fs::remove_dir_all(&self.0);
    }
}
