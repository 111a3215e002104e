//! The list of commands and the parsing of the command line. Each command defines its own
//! arguments in [`crate::commands`].

mod help;
mod mistakes;

use crate::commands::bench::BenchArgs;
use crate::commands::check::CheckArgs;
use crate::commands::completions::CompletionsArgs;
use crate::commands::describe::DescribeArgs;
use crate::commands::doctor::DoctorArgs;
use crate::commands::exec::ExecArgs;
use crate::commands::explain::ExplainArgs;
use crate::commands::export::ExportArgs;
use crate::commands::inspect::InspectArgs;
use crate::commands::list::ListArgs;
use crate::commands::maelstrom::MaelstromArgs;
use crate::commands::man::ManArgs;
use crate::commands::new::NewArgs;
use crate::commands::pack::PackArgs;
use crate::commands::replay::ReplayArgs;
use crate::commands::report::ReportArgs;
use crate::commands::run::RunArgs;
use crate::commands::schema::SchemaArgs;
use crate::commands::shrink::ShrinkArgs;
use crate::commands::sweep::{MergeArgs, SweepArgs, TestArgs};
use crate::commands::verify::VerifyArgs;
use crate::commands::worker::WorkerArgs;
use crate::host::color::Color;
use crate::host::exit::CliError;
use crate::output::program_logs::{CLIENT_ERROR_TARGET, OUTPUT_TARGET};
use clap::builder::PossibleValuesParser;
use clap::error::ErrorKind;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use squall_engine::logs::LogFilter;
use squall_explore::log_filter;
use std::ffi::OsString;
use std::time::Duration;

/// Test distributed systems in a deterministic simulator.
///
/// squall runs unmodified services, or a protocol in Rust, under faults in simulated time. The same
/// seed always gives the same run.
#[derive(Debug, Parser)]
#[command(name = "squall", version, arg_required_else_help = true, after_help = AFTER)]
struct Cli {
    /// The subcommand to run.
    #[command(subcommand)]
    command: Command,
    /// When to use colors: always, never, or auto (on a terminal, unless NO_COLOR is set).
    // A list of described values would switch every command's `--help` to clap's long layout.
    #[arg(long, global = true, value_name = "WHEN", default_value = "auto")]
    #[arg(hide_possible_values = true)]
    color: Color,
}

const AFTER: &str = "\
`squall help guide` prints the guide. Its pages `test` and `first-protocol` begin the two paths.

Scenarios are given by name, and `raft/*` or `all` match several. An argument that ends in .toml or
.json, or starts with ./, ../ or /, is a file.

Exit codes:
  0    passed, or failed as the scenario expects
  1    a property was violated, an expected violation did not occur, or no run covered something
       that the scenario requires
  2    bad usage, or an invalid scenario
  3    not deterministic: two runs of the same seed differ
  4    undecided: a checker, a run or an exhaustive search reached its limit
  70   internal error
  130  interrupted";

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Create a crate with a protocol and a test, or a scenario for --program or --compose.
    New(NewArgs),
    /// Test a service for races, lost writes and outages, and say how much was covered.
    Test(TestArgs),
    /// Run scenarios and check their properties.
    Run(RunArgs),
    /// Run a command or its tests under random thread schedules, and save repros of failures.
    Exec(ExecArgs),
    /// Reduce a failing run to a small one that fails in the same way.
    Shrink(ShrinkArgs),
    /// Explain what caused a violation and when it became inevitable.
    Explain(ExplainArgs),
    /// Step through a run in the terminal, or browse the failures of a sweep.
    Replay(ReplayArgs),
    /// Show the stacks, cores and files of real programs at any event, or run a command there.
    Inspect(InspectArgs),
    /// Write an archive of a repro and its programs, which runs on other machines.
    Pack(PackArgs),
    /// Decide from variants of a repro whether its failure is fixed.
    Verify(VerifyArgs),
    /// Run many seeds in parallel and group the failures.
    Sweep(SweepArgs),
    /// Run only the experiments of `test`; the same as `sweep --strategy pairs`.
    #[command(hide = true)]
    Pairs(SweepArgs),
    /// Merge the results of a sharded sweep.
    Merge(MergeArgs),
    /// Write an HTML report of a run.
    Report(ReportArgs),
    /// Export a finding as an issue or a script, or a run for another tool.
    Export(ExportArgs),
    /// List the scenarios.
    List(ListArgs),
    /// Describe a scenario, a protocol, a model or a topic.
    Describe(DescribeArgs),
    /// Check a recorded history for linearizability or another consistency level.
    Check(CheckArgs),
    /// Run a program written for Maelstrom, with Maelstrom's options.
    Maelstrom(Box<MaelstromArgs>),
    /// Check whether this machine can run real programs, and suggest fixes.
    Doctor(DoctorArgs),
    /// Benchmark the search strategies or the simulation kernel.
    #[command(hide = true)]
    Bench(BenchArgs),
    /// Print the JSON schema of scenario files, for editors.
    Schema(SchemaArgs),
    /// Run a plan on behalf of another squall process.
    #[command(hide = true)]
    Worker(WorkerArgs),
    /// Print shell completions.
    Completions(CompletionsArgs),
    /// Print the man page.
    Man(ManArgs),
}

impl Command {
    /// Converts each `--request` to a `--set`, so that repros and suggested commands include it.
    /// Also converts `pairs` to its `sweep`.
    fn lower_requests(mut self) -> Command {
        if let Command::Pairs(options) = self {
            self = Command::Sweep(options);
        }
        match &mut self {
            Command::Run(RunArgs { requests, sets, .. })
            | Command::Test(TestArgs { requests, sets, .. })
            | Command::Sweep(SweepArgs { requests, sets, .. }) => requests.append_to(sets),
            Command::Shrink(ShrinkArgs { failure, .. })
            | Command::Explain(ExplainArgs { failure, .. }) => {
                failure.requests.append_to(&mut failure.sets);
            }
            Command::Replay(ReplayArgs { source, .. })
            | Command::Inspect(InspectArgs { source, .. })
            | Command::Report(ReportArgs { source, .. })
            | Command::Export(ExportArgs { source, .. }) => {
                source.requests.append_to(&mut source.sets);
            }
            _ => {}
        }
        self
    }

    /// Returns the arguments that can be the number of a finding.
    pub(crate) fn list_repros(&mut self) -> &mut [String] {
        match self {
            Command::Replay(ReplayArgs { source, .. })
            | Command::Export(ExportArgs { source, .. }) => {
                std::slice::from_mut(&mut source.source)
            }
            Command::Verify(options) => &mut options.paths,
            _ => &mut [],
        }
    }

    pub(crate) fn describes_runs_as_text(&self) -> bool {
        match self {
            Command::Run(options) => !options.json,
            Command::Sweep(options) => !options.json,
            Command::Test(options) => !options.json,
            Command::Shrink(options) => !options.json,
            Command::Verify(options) => !options.json,
            Command::Explain(options) => !options.json,
            Command::Inspect(_) => true,
            _ => false,
        }
    }

    /// Returns the log filter from `--log` or the environment, if the command records runs.
    pub(crate) fn log_filter(
        &self,
        environment: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Option<LogFilter>, CliError> {
        let flag = match self {
            Command::Run(RunArgs { log, .. })
            | Command::Replay(ReplayArgs { log, .. })
            | Command::Report(ReportArgs { log, .. }) => log.parse_filter()?,
            Command::Sweep(_) | Command::Test(_) | Command::Shrink(_) | Command::Explain(_) => None,
            _ => return Ok(None),
        };
        if flag.is_some() {
            return Ok(flag);
        }
        let parse = |lookup: &dyn Fn(&str) -> Option<String>| {
            log_filter::from_environment(lookup).map_err(|error| CliError::Usage(error.to_string()))
        };
        if parse(environment)?.is_none() {
            return Ok(None);
        }
        // `RUST_LOG` is meant for Rust code, so it does not hide the output of real programs.
        let programs = format!("{OUTPUT_TARGET}=info,{CLIENT_ERROR_TARGET}=info");
        parse(&|name| match environment(name) {
            Some(filter) if name == "RUST_LOG" => Some(format!("{programs},{filter}")),
            other => other,
        })
    }

    /// Returns the handler timeout if `--isolate` was given, or `None` if runs share this process.
    pub(crate) fn isolation_timeout(&self) -> Result<Option<Duration>, CliError> {
        let limit = match self {
            Command::Run(RunArgs { limit, .. })
            | Command::Test(TestArgs { limit, .. })
            | Command::Sweep(SweepArgs { limit, .. })
            | Command::Shrink(ShrinkArgs { limit, .. })
            | Command::Verify(VerifyArgs { limit, .. })
            | Command::Explain(ExplainArgs { limit, .. }) => limit,
            Command::Replay(ReplayArgs { source, .. })
            | Command::Inspect(InspectArgs { source, .. })
            | Command::Report(ReportArgs { source, .. })
            | Command::Export(ExportArgs { source, .. }) => &source.limit,
            _ => return Ok(None),
        };
        limit.isolation.isolate.then(|| limit.parse_handler_timeout()).transpose()
    }
}

/// The result of parsing the command line.
pub(crate) enum ParsedArgs {
    /// A subcommand to run, with the colour setting.
    Command(Color, Box<Command>),
    /// Help or version text to print.
    HelpOrVersion(String),
    /// A request for one page of the guide, or for its index if `None`.
    Guide(Option<String>),
    /// No subcommand was given. Holds the help text.
    MissingCommand(String),
    /// The arguments are invalid. Holds the error message.
    Invalid(String),
}

/// The requests for the help of `squall maelstrom test` that clap rejects.
const MAELSTROM_HELP: [&[&str]; 3] =
    [&["help", "maelstrom", "test"], &["maelstrom", "help", "test"], &["maelstrom", "help"]];

/// Parses the command line. The first argument is the program name.
pub(crate) fn parse(args: impl IntoIterator<Item = OsString>) -> ParsedArgs {
    let args: Vec<OsString> = args.into_iter().collect();
    let rest = args.get(1..).unwrap_or_default();
    if rest.is_empty() {
        return ParsedArgs::MissingCommand(help::INTRODUCTION.to_string());
    }
    let rest = rest.strip_prefix(&[OsString::from("help")]).unwrap_or(rest);
    if let [guide, page @ ..] = rest
        && (guide == "guide" && page.len() < 2)
    {
        let page = page.first().map(|page| page.to_string_lossy().into_owned());
        return ParsedArgs::Guide(page.filter(|page| !page.starts_with('-')));
    }
    let matches = clap_command().try_get_matches_from(&args);
    let error = match matches.and_then(|mut it| Cli::from_arg_matches_mut(&mut it)) {
        Ok(cli) => return ParsedArgs::Command(cli.color, Box::new(cli.command.lower_requests())),
        Err(error) => error,
    };
    // `test` is a positional argument, as far as clap knows, but users take it for a subcommand.
    for words in MAELSTROM_HELP {
        if let Some(start) = args.len().checked_sub(words.len()).filter(|at| args[*at..] == *words)
        {
            let help = ["maelstrom", "--help"].map(OsString::from);
            return parse(args[..start].iter().cloned().chain(help).collect::<Vec<OsString>>());
        }
    }
    match error.kind() {
        ErrorKind::DisplayHelp if args.iter().any(|argument| argument == "-h") => {
            let short = build_command(help::shorten).try_get_matches_from(&args).err();
            ParsedArgs::HelpOrVersion(short.unwrap_or(error).to_string())
        }
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => {
            ParsedArgs::HelpOrVersion(error.to_string())
        }
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            ParsedArgs::MissingCommand(error.to_string())
        }
        _ => ParsedArgs::Invalid(
            mistakes::explain(&error, &args).unwrap_or_else(|| condense_error(&error.to_string())),
        ),
    }
}

fn build_command(add_help: fn(clap::Command) -> clap::Command) -> clap::Command {
    let root = Cli::command().mut_subcommand("pairs", help::restrict_to_pairs);
    help::group_commands(root.mut_subcommands(add_help))
}

pub(crate) fn clap_command() -> clap::Command {
    build_command(help::add_examples)
}

/// A subcommand name, an argument id, and the values to offer as completions for that argument.
pub(crate) type ArgValues<'a> = (&'static str, &'static str, &'a [&'static str]);

/// Returns the clap definition with the given possible values added, for shell completions.
pub(crate) fn clap_command_with_values(names: &[ArgValues<'_>]) -> clap::Command {
    names.iter().fold(clap_command(), |root, (command, argument, names)| {
        let names = PossibleValuesParser::new(names.iter().copied());
        root.mut_subcommand(command, |command| {
            command.mut_arg(argument, |argument| argument.value_parser(names))
        })
    })
}

/// Condenses a clap error into one line, keeping the message and tips and dropping the usage.
fn condense_error(error: &str) -> String {
    let error = error.strip_prefix("error: ").unwrap_or(error);
    let message = error.split("\n\nUsage:").next().unwrap_or(error);
    let message = message.split("\n\nFor more information").next().unwrap_or(message);
    let parts = message.lines().map(str::trim).filter(|line| !line.is_empty());
    let parts: Vec<&str> = parts.map(|line| line.strip_prefix("tip: ").unwrap_or(line)).collect();
    parts.join("; ").replace(":; ", ": ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn help_text(line: &str) -> String {
        match parse(line.split_whitespace().map(OsString::from)) {
            ParsedArgs::HelpOrVersion(text) => text,
            _ => panic!("`{line}` prints no help"),
        }
    }

    fn assert_help_works(command: &clap::Command, path: &str) {
        let want = help_text(&format!("squall {path} --help"));
        assert_eq!(help_text(&format!("squall help {path}")), want, "{path}");
        for subcommand in command.get_subcommands() {
            let name = subcommand.get_name();
            help_text(&format!("squall {path} help {name}"));
            assert_help_works(subcommand, &format!("{path} {name}"));
        }
    }

    #[test]
    fn examples_are_valid_and_shown() {
        for example in help::EXAMPLES {
            let line = format!("squall {example}");
            let parsed = parse(line.split(' ').map(OsString::from));
            assert!(matches!(parsed, ParsedArgs::Command(..)), "{line}");
            assert!(help_text(&format!("{line} --help")).contains(&line), "{line}");
        }
    }

    #[test]
    fn short_help_has_only_common_flags() {
        let [short, long] = ["-h", "--help"].map(|flag| help_text(&format!("squall sweep {flag}")));
        assert!(short.contains("--strategy") && !short.contains("--crash-points"), "{short}");
        assert!(long.contains("--crash-points"), "{long}");
    }

    #[test]
    fn every_nested_command_has_help() {
        assert_help_works(&clap_command(), "");
        for line in ["help maelstrom test", "--color never help maelstrom test", "maelstrom help"] {
            assert_eq!(help_text(&format!("squall {line}")), help_text("squall help maelstrom"));
        }
    }
}
