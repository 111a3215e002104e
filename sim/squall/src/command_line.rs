//! The entry points of the command line, with the log libraries connected.

use squall_cli::{Catalogue, Console, Exit};
use std::ffi::OsString;
use std::process::ExitCode;

/// Runs the command line with the real arguments, streams, clock and entropy of the process.
pub fn main(catalogue: &Catalogue) -> ExitCode {
    crate::logs::init();
    squall_cli::main(catalogue)
}

/// Runs one command. The first element of `args` is the program name.
///
/// Writes only the output and files that the command requests. Errors are printed as one line to
/// `console.err`.
pub fn run_command(
    catalogue: &Catalogue,
    args: impl IntoIterator<Item = OsString>,
    console: &mut Console<'_>,
) -> Exit {
    crate::logs::init();
    squall_cli::run_command(catalogue, args, console)
}
