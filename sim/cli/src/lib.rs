//! The squall command line, as a library that works with any catalogue of protocols and scenarios.
//!
//! Commands access the clock, entropy, environment and I/O streams only through [`Console`], so
//! tests can run them in-process.

#![allow(clippy::disallowed_methods, reason = "a command line reads clock and environment")]

mod args;
mod bench;
mod catalogue;
mod check;
mod completions;
mod console;
mod describe;
mod determinism;
mod doctor;
mod exit;
mod explain;
mod export;
mod guide;
mod inputs;
mod json;
mod list;
mod log;
mod maelstrom;
mod manual;
mod many;
mod new;
mod new_program;
mod program;
mod replay;
mod report;
mod repro_file;
mod run;
mod shrink;
mod signals;
mod slow;
mod space_time;
mod strayed;
mod sweep;
mod tally;
mod verdict;
mod what_if;
mod words;
mod worker;

pub use catalogue::{Catalogue, Measure};
pub use console::Console;
pub use exit::Exit;

use args::{Command, Parsed};
use console::Paint;
use exit::Stop;
use squall_explore::panics::{catch_internal, caught};
use std::ffi::OsString;

/// Runs one command. The first element of `args` is the program name.
///
/// Writes only the output and files that the command requests. Errors are printed as one line to
/// `console.err`.
pub fn run_command(
    catalogue: &Catalogue,
    args: impl IntoIterator<Item = OsString>,
    console: &mut Console<'_>,
) -> Exit {
    let done = match args::parse(args) {
        Parsed::Command(color, command) => {
            console.paint = Paint::new(color, console);
            catch_internal(|| dispatch(catalogue, &command, console)).unwrap_or_else(|error| {
                console.progress("");
                console.remark(&format!("squall: {error}"));
                Ok(Exit::Internal)
            })
        }
        Parsed::Words(words) => console.say(&words).map(|()| Exit::Fine),
        Parsed::Guide(page) => guide::guide(page.as_deref(), console),
        Parsed::Nothing(help) => {
            console.remark(help.trim_end());
            Ok(Exit::Usage)
        }
        Parsed::Wrong(message) => Err(Stop::Words(message)),
    };
    let done = done.and_then(|exit| console.flush().map(|()| exit));
    match done {
        Ok(exit) => exit,
        Err(stop) => stop.tell(console),
    }
}

fn dispatch(
    catalogue: &Catalogue,
    command: &Command,
    console: &mut Console<'_>,
) -> Result<Exit, Stop> {
    if let Some(problem) = catalogue.problem() {
        return Err(Stop::Words(problem.to_string()));
    }
    let isolated = command.isolates()?.map(|patience| catalogue.isolated(patience));
    let catalogue = isolated.as_ref().unwrap_or(catalogue);
    match command {
        Command::List { pattern, json } => {
            list::list(catalogue, pattern.as_deref(), *json, console)
        }
        Command::Describe { name, toml: true } => describe::file(catalogue, name, console),
        Command::Describe { name, .. } => describe::describe(catalogue, name, console),
        Command::Maelstrom(options) => maelstrom::maelstrom(catalogue, options, console),
        Command::Doctor => doctor::doctor(catalogue, console),
        Command::Run(options) => run::run(catalogue, options, console),
        Command::Shrink(options) => shrink::shrink(catalogue, options, console),
        Command::Explain(options) => explain::explain(catalogue, options, console),
        Command::Sweep(options) => sweep::sweep(catalogue, options, console),
        Command::Merge(options) => sweep::merge(catalogue, options, console),
        Command::Replay(options) => replay::replay(catalogue, options, console),
        Command::Bench(options) => bench::bench(catalogue, options, console),
        Command::Report(options) => report::report(catalogue, options, console),
        Command::Export(options) => export::export(catalogue, options, console),
        Command::Worker { compare } => worker::work(catalogue, *compare, console),
        Command::Check(options) => check::check(options, console),
        Command::New(options) => new::new(options, console),
        Command::Schema { protocol, repro } => {
            manual::schema(catalogue, protocol.as_deref(), *repro, console)
        }
        Command::Completions { shell } => completions::completions(catalogue, *shell, console),
        Command::Man { command } => manual::man(command.as_deref(), console),
    }
}

/// Runs the command line with the real arguments, streams, clock and entropy of the process.
pub fn main(catalogue: &Catalogue) -> std::process::ExitCode {
    let run =
        || console::of_process(|console| run_command(catalogue, std::env::args_os(), console));
    match caught(|| catch_internal(run)) {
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
