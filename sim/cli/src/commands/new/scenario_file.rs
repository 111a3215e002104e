//! Writes a generated scenario.

use crate::host::console::tomorrow;
use crate::host::exit::CliError;
use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::path::Path;

const EXAMPLES: &str = include_str!("../../../template/commands.toml.txt");

/// Returns commented examples of drivers and final checks that talk to `address`.
pub(super) fn command_examples(address: &str) -> String {
    EXAMPLES.replace("@address@", address)
}

/// Returns the `[clocks]` table of a new scenario.
pub(super) fn clocks_table() -> String {
    let comment = "# Every run begins on this date. Certificates must be valid then.";
    format!("[clocks]\n{comment}\nstart = \"{}\"\n", tomorrow())
}

/// Creates the file. It never replaces a file, and leaves none behind if writing fails.
pub(super) fn create(path: &Path, text: &str) -> Result<(), CliError> {
    let written = File::create_new(path).and_then(|mut file| {
        file.write_all(text.as_bytes()).inspect_err(|_| drop(fs::remove_file(path)))
    });
    let path = path.display();
    written.map_err(|error| match error.kind() {
        ErrorKind::AlreadyExists => CliError::Usage(format!("{path} already exists")),
        _ => CliError::Usage(format!("cannot create {path}: {error}")),
    })
}
