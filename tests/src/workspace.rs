//! Helpers for locating the workspace, listing its files and running cargo in it.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

/// The commits of all releases, oldest first. Each has a directory in `tests/released`.
pub const RELEASES: [&str; 7] =
    ["d686107", "7ece5b9", "b5eac9a", "01cbaad", "f44fb4f", "1c2b9be", "eb97948"];

/// Returns the root directory of the workspace.
pub fn root() -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent();
    root.expect("the tests crate is inside the workspace").to_path_buf()
}

/// Returns cargo's target directory, assuming that the test binary is `target/debug/deps/TEST`.
fn target_dir() -> PathBuf {
    let test = std::env::current_exe().expect("path of the test binary");
    test.ancestors().nth(3).expect("test binary is in the target directory").to_path_buf()
}

/// Reads a text file, given its path relative to the workspace root.
pub fn read(path: &str) -> String {
    fs::read_to_string(root().join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// Returns the sorted paths of all project files, relative to the workspace root.
pub fn files() -> Vec<String> {
    let mut files = Vec::new();
    collect_files(&root(), "", &mut files);
    files.sort();
    files
}

fn collect_files(dir: &Path, prefix: &str, files: &mut Vec<String>) {
    let entries = fs::read_dir(dir).expect("workspace directory is readable");
    for entry in entries {
        let entry = entry.expect("workspace directory is readable");
        let name = entry.file_name().to_string_lossy().into_owned();
        let path = format!("{prefix}{name}");
        let is_dir = entry.file_type().expect("a file has a type").is_dir();
        match name.as_str() {
            ".git" | "target" => {}
            _ if is_dir => collect_files(&entry.path(), &format!("{path}/"), files),
            _ => files.push(path),
        }
    }
}

/// Runs cargo in the workspace root, using the cargo binary that built this test.
pub fn cargo(arguments: &[&str]) -> Output {
    cargo_in(&root(), arguments)
}

/// Runs cargo in `dir`, using the same cargo binary and target directory as this test.
pub fn cargo_in(dir: &Path, arguments: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO"));
    command.args(arguments).current_dir(dir).env("CARGO_TARGET_DIR", target_dir());
    // These variables describe this test's package and must not reach the nested cargo.
    command.env_remove("CARGO_MANIFEST_DIR").env_remove("CARGO_PKG_NAME");
    command.output().expect("cargo runs")
}

/// Runs cargo and returns its standard output. Panics if cargo fails.
pub fn cargo_stdout(arguments: &[&str]) -> String {
    let output = cargo(arguments);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "cargo {} failed:\n{stderr}", arguments.join(" "));
    String::from_utf8(output.stdout).expect("cargo prints UTF-8")
}
