//! The squall command line, as a library that works with any catalogue of protocols and scenarios.
//!
//! Commands access the clock, entropy, environment and I/O streams only through [`Console`], so
//! tests can run them in-process.

#![allow(clippy::disallowed_methods, reason = "a command line reads clock and environment")]

mod args;
mod catalogue;
mod commands;
mod compat;
mod host;
mod ops;
mod options;
mod output;

pub use catalogue::{BenchmarkFn, Catalogue};
pub use host::console::Console;
pub use host::exit::Exit;

#[doc(hidden)]
pub use crate::compat::root::*;

use args::{Command, ParsedArgs};
use host::console::OutputStyle;
use host::exit::CliError;
use squall_explore::log_filter;
use squall_explore::panics::{catch_internal, catch_panic};
use std::ffi::OsString;

/// Runs one command. The first element of `args` is the program name.
///
/// Writes only the output and files that the command requests. Errors are printed as one line to
/// `console.err`. If the command of `inspect … -- COMMAND` fails, the result is
/// [`Exit::Violated`]; only [`main`] passes on the exact code.
pub fn run_command(
    catalogue: &Catalogue,
    args: impl IntoIterator<Item = OsString>,
    console: &mut Console<'_>,
) -> Exit {
    try_command(catalogue, args, console).unwrap_or_else(|error| error.report(console))
}

fn try_command(
    catalogue: &Catalogue,
    args: impl IntoIterator<Item = OsString>,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let result = match args::parse(args) {
        ParsedArgs::Command(color, mut command) => {
            let prefers_trace = !matches!(*command, Command::Verify(_));
            for argument in command.list_repros() {
                ops::finding_numbers::resolve(catalogue, argument, prefers_trace)?;
            }
            console.paint = OutputStyle::new(color, console);
            host::node_names::begin_command(command.describes_runs_as_text());
            let run = || {
                let filter = command.log_filter(console.environment)?;
                log_filter::with_filter(filter, || dispatch(catalogue, &command, console))
            };
            catch_internal(run).unwrap_or_else(|error| {
                console.show_progress("");
                console.eprint_line(&format!("squall: {error}"));
                Ok(Exit::Internal)
            })
        }
        ParsedArgs::HelpOrVersion(text) => console.print(&text).map(|()| Exit::Fine),
        ParsedArgs::Guide(page) => commands::guide::print_guide(page.as_deref(), console),
        ParsedArgs::MissingCommand(help) => {
            console.eprint_line(help.trim_end());
            Ok(Exit::Usage)
        }
        ParsedArgs::Invalid(message) => Err(CliError::Usage(message)),
    };
    result.and_then(|exit| console.flush().map(|()| exit))
}

fn dispatch(
    catalogue: &Catalogue,
    command: &Command,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    if let Some(error) = catalogue.load_error() {
        return Err(CliError::Usage(error.to_string()));
    }
    let isolated = command.isolation_timeout()?.map(|timeout| catalogue.with_isolation(timeout));
    let catalogue = isolated.as_ref().unwrap_or(catalogue);
    if matches!(
        command,
        Command::Sweep(_)
            | Command::Test(_)
            | Command::Exec(_)
            | Command::Maelstrom(_)
            | Command::Bench(_)
            | Command::Verify(_)
            | Command::Inspect(_)
    ) {
        host::slow_build::note(console);
    }
    match command {
        Command::List(options) => commands::list::list(catalogue, options, console),
        Command::Describe(options) => commands::describe::describe(catalogue, options, console),
        Command::Maelstrom(options) => {
            commands::maelstrom::run_maelstrom_test(catalogue, options, console)
        }
        Command::Doctor(options) => commands::doctor::run_doctor(catalogue, options, console),
        Command::Run(options) => commands::run::run(catalogue, options, console),
        Command::Exec(options) => commands::exec::exec(catalogue, options, console),
        Command::Shrink(options) => commands::shrink::shrink(catalogue, options, console),
        Command::Explain(options) => commands::explain::explain(catalogue, options, console),
        Command::Verify(options) => commands::verify::verify(catalogue, options, console),
        Command::Sweep(options) | Command::Pairs(options) => {
            commands::sweep::sweep(catalogue, options, console)
        }
        Command::Test(options) => commands::sweep::test(catalogue, options, console),
        Command::Merge(options) => commands::sweep::merge(catalogue, options, console),
        Command::Replay(options) => commands::replay::replay(catalogue, options, console),
        Command::Inspect(options) => commands::inspect::inspect(catalogue, options, console),
        Command::Pack(options) => commands::pack::pack(catalogue, options, console),
        Command::Bench(options) => commands::bench::run_benchmark(catalogue, options, console),
        Command::Report(options) => commands::report::write_report(catalogue, options, console),
        Command::Export(options) => commands::export::export(catalogue, options, console),
        Command::Worker(options) => commands::worker::run_worker(catalogue, options, console),
        Command::Check(options) => commands::check::check(options, console),
        Command::New(options) => commands::new::create_project(options, console),
        Command::Schema(options) => commands::schema::print_schema(catalogue, options, console),
        Command::Completions(options) => {
            commands::completions::print_completions(catalogue, options, console)
        }
        Command::Man(options) => commands::man::print_man_page(options, console),
    }
}

/// Runs the command line with the real arguments, streams, clock and entropy of the process.
pub fn main(catalogue: &Catalogue) -> std::process::ExitCode {
    host::slow_build::enable_note();
    let run = || {
        host::console::with_process_console(|console| {
            match try_command(catalogue, std::env::args_os(), console) {
                Ok(exit) => exit.code(),
                Err(CliError::CommandFailed(code)) => code,
                Err(error) => error.report(console).code(),
            }
        })
    };
    match catch_panic(|| catch_internal(run)) {
        Ok(Ok(exit)) => exit.into(),
        Ok(Err(error)) => {
            eprintln!("squall: {error}");
            Exit::Internal.into()
        }
        Err(panicked) => {
            eprintln!("squall: the code at {} panicked outside a run", panicked.place);
            Exit::Usage.into()
        }
    }
}
