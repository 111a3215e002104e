//! The clap definition of the command line, used for parsing, help, completions and the man page.

use crate::commands::bench::BenchArgs;
use crate::commands::new::NewArgs;
use crate::commands::sweep::{MergeArgs, SweepArgs};
use crate::host::exit::CliError;
use crate::ops::inputs;
use crate::output::formatting::shell_quote;
use clap::builder::PossibleValuesParser;
use clap::error::ErrorKind;
use clap::{CommandFactory, Parser, Subcommand, ValueEnum};
use std::ffi::OsString;
use std::time::Duration;

/// Test distributed protocols in a deterministic simulator.
///
/// squall runs the nodes and clients of a protocol in one thread, injects faults, and checks that
/// every property holds. The same seed always gives the same run.
#[derive(Debug, Parser)]
#[command(name = "squall", version, arg_required_else_help = true, after_help = AFTER)]
pub(crate) struct Cli {
    /// The subcommand to run.
    #[command(subcommand)]
    pub(crate) command: Command,
    /// When to use colors.
    #[arg(long, global = true, value_name = "WHEN", default_value = "auto")]
    pub(crate) color: Color,
}

const AFTER: &str = "\
`squall help guide` has the guide: a first protocol, choosing checks, reading a failure and more.

Scenarios are given by name, and `raft/*` or `all` match several. An argument that ends in .toml or
.json, or starts with ./, ../ or /, is a file.

Exit codes:
  0    passed, or failed as the scenario expects
  1    a property was violated, an expected violation did not occur, or no run covered something
       that the scenario requires
  2    bad usage, or an invalid scenario
  3    not deterministic: two runs of the same seed differ
  4    undecided: a checker or a run reached its limit
  70   internal error
  130  interrupted";

/// When to use colors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Color {
    /// Use colors on a terminal, unless NO_COLOR is set.
    Auto,
    /// Always use colors.
    Always,
    /// Never use colors.
    Never,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// List the scenarios.
    List {
        /// List only scenarios whose names match this pattern.
        #[arg(value_name = "GLOB")]
        pattern: Option<String>,
        /// Print JSON: one object per line for each scenario.
        #[arg(long)]
        json: bool,
    },
    /// Describe a scenario, a protocol, a model or a topic.
    Describe {
        /// A scenario, protocol or model, or a topic: faults, checks, models, format.
        #[arg(value_name = "NAME")]
        name: String,
        /// Print only the scenario's TOML file, to use as a template.
        #[arg(long)]
        toml: bool,
    },
    /// Run scenarios and check their properties.
    Run(RunArgs),
    /// Run many seeds in parallel and group the failures.
    Sweep(SweepArgs),
    /// Merge the results of a sharded sweep.
    Merge(MergeArgs),
    /// Step through a run in the terminal, starting at its violation.
    Replay(ReplayArgs),
    /// Write an HTML report of a run.
    Report(ReportArgs),
    /// Export a run for another tool.
    Export(ExportArgs),
    /// Benchmark the search strategies or the simulation kernel.
    Bench(BenchArgs),
    /// Check a recorded history for linearizability or another consistency level.
    Check(CheckArgs),
    /// Create a crate with a protocol, a scenario and a test.
    New(NewArgs),
    /// Reduce a failing run to a small one that fails in the same way.
    Shrink(crate::commands::shrink::ShrinkArgs),
    /// Explain what caused a violation and when it became inevitable.
    Explain(crate::commands::explain::ExplainArgs),
    /// Run a program written for Maelstrom, with Maelstrom's options.
    Maelstrom(Box<crate::commands::maelstrom::MaelstromArgs>),
    /// Check whether this machine can run real programs, and suggest fixes.
    Doctor,
    /// Print the JSON schema of scenario files, for editors.
    Schema {
        /// Include this protocol's [config] table; by default, [config] accepts any keys.
        #[arg(conflicts_with = "repro")]
        protocol: Option<String>,
        /// Print the schema of repro files instead.
        #[arg(long)]
        repro: bool,
    },
    /// Run a plan on behalf of another squall process.
    #[command(hide = true)]
    Worker {
        /// Run the plan in a different environment, for a determinism check.
        #[arg(long)]
        compare: bool,
    },
    /// Print shell completions.
    Completions {
        /// The shell to generate completions for.
        shell: clap_complete::Shell,
    },
    /// Print the man page.
    Man {
        /// Print the man page of this subcommand.
        command: Option<String>,
    },
}

impl Command {
    /// Returns the handler timeout if `--isolate` was given, or `None` if runs share this process.
    pub(crate) fn isolation_timeout(&self) -> Result<Option<Duration>, CliError> {
        let default_timeout = || Ok(squall_explore::watchdog::DEFAULT_TIMEOUT);
        let (isolation, timeout) = match self {
            Command::Run(RunArgs { limit, .. })
            | Command::Sweep(SweepArgs { limit, .. })
            | Command::Shrink(crate::commands::shrink::ShrinkArgs { limit, .. })
            | Command::Explain(crate::commands::explain::ExplainArgs { limit, .. }) => {
                (&limit.isolation, limit.parse_handler_timeout())
            }
            Command::Replay(ReplayArgs { source, .. })
            | Command::Report(ReportArgs { source, .. })
            | Command::Export(ExportArgs { source, .. }) => (&source.isolation, default_timeout()),
            _ => return Ok(None),
        };
        isolation.isolate.then_some(timeout).transpose()
    }
}

/// Arguments of `squall run`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = AFTER_RUN)]
pub(crate) struct RunArgs {
    /// Scenario names, patterns (`raft/*`), scenario files or repro files.
    #[arg(value_name = "NAME|GLOB|FILE", required = true)]
    pub(crate) scenarios: Vec<String>,
    /// The seed, in decimal or hex (0x…); by default a random seed is chosen and printed.
    #[arg(long, value_name = "N", conflicts_with = "seeds", allow_hyphen_values = true)]
    pub(crate) seed: Option<String>,
    /// Run several seeds sequentially: 100 means 0..100, and 5..=9 includes 9.
    #[arg(long, value_name = "N|A..B|A..=B", allow_hyphen_values = true)]
    pub(crate) seeds: Option<String>,
    /// Override a scenario key, such as network.loss=5%, even if [vary] sets it.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub(crate) sets: Vec<String>,
    /// Record the run in this file, for `replay`, `report` and `export`.
    #[arg(long, value_name = "FILE")]
    pub(crate) trace: Option<String>,
    /// Save the files and output of real programs in this directory.
    #[arg(long, value_name = "DIR")]
    pub(crate) keep: Option<String>,
    /// Save the run as a repro: a .json file that `run` can repeat even if the scenario changes.
    #[arg(long, value_name = "FILE")]
    pub(crate) pin: Option<String>,
    /// Repeat the run in a second process and compare the two event by event.
    #[arg(long, conflicts_with_all = ["json", "seeds"])]
    pub(crate) check_determinism: bool,
    #[command(flatten)]
    pub(crate) limit: LimitArgs,
    /// Print every event as it happens.
    #[arg(long, conflicts_with = "json")]
    pub(crate) events: bool,
    /// Print JSON: one line per run, plus a summary if there are several runs.
    #[arg(long)]
    pub(crate) json: bool,
}

impl RunArgs {
    pub(crate) fn handler_timeout(&self) -> Result<Duration, CliError> {
        self.limit.parse_handler_timeout()
    }
}

/// Options that guard against protocols that hang or abort, shared by long-running commands.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct LimitArgs {
    #[command(flatten)]
    pub(crate) isolation: IsolationArgs,
    /// Abort if one handler runs longer than this.
    #[arg(long, alias = "patience", value_name = "TIME", default_value = LimitArgs::DEFAULT_TIMEOUT)]
    pub(crate) handler_timeout: String,
}

impl LimitArgs {
    /// The default value of `--handler-timeout`.
    pub(crate) const DEFAULT_TIMEOUT: &str = "60s";

    pub(crate) fn parse_handler_timeout(&self) -> Result<Duration, CliError> {
        inputs::parse_duration("--handler-timeout", &self.handler_timeout)
    }

    /// Formats the non-default options for a printed command line, each with a leading space.
    pub(crate) fn format_flags(&self) -> String {
        let isolate = self.isolation.format_flag();
        if self.handler_timeout == LimitArgs::DEFAULT_TIMEOUT {
            return isolate.to_string();
        }
        format!("{isolate} --handler-timeout {}", shell_quote(&self.handler_timeout))
    }
}

/// Time and parallelism limits for commands that run many plans.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct SearchArgs {
    /// Stop after this long and report the results so far.
    #[arg(long = "for", value_name = "TIME")]
    pub(crate) lasts: Option<String>,
    /// The number of parallel runs; by default one per core. Does not affect the result.
    #[arg(long, value_name = "N")]
    pub(crate) jobs: Option<usize>,
}

/// The `--isolate` option, which gives each run its own process.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct IsolationArgs {
    /// Use a new process for each run, for protocols that have global state or may abort.
    #[arg(long)]
    pub(crate) isolate: bool,
}

impl IsolationArgs {
    /// Returns `--isolate` with a leading space if the option is set, or an empty string.
    pub(crate) fn format_flag(&self) -> &'static str {
        if self.isolate { " --isolate" } else { "" }
    }
}

/// Arguments that select a failing run: a repro, or a scenario and a seed.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct FailureArgs {
    /// A repro file, or a scenario name or file together with --seed.
    #[arg(value_name = "REPRO|NAME|FILE")]
    pub(crate) what: String,
    /// The seed of the failing run, in decimal or hex (0x…).
    #[arg(long, value_name = "N", allow_hyphen_values = true)]
    pub(crate) seed: Option<String>,
    /// Override a scenario key, such as network.loss=5%.
    #[arg(long = "set", value_name = "KEY=VALUE", requires = "seed")]
    pub(crate) sets: Vec<String>,
}

const AFTER_RUN: &str = "\
With --json, every line is an object with \"version\": 1. A line with \"kind\": \"run\" has
scenario, protocol, seed, outcome (passed, violated, undecided, out_of_steps), expected, exit,
violation, reason, events, simulated_ns, wall_ns, digest, operations, messages, faults, chances,
properties, varied, measures, phases, unfired, unsampled, again and, for a single run, over_time.
After several runs, the last line has \"kind\": \"summary\". Seeds and digests are strings.

If a repro passes but no longer matches the recorded run, `original` holds the run it was created
from, or null if that run cannot be regenerated. `exit` is then the exit code of the original run.";

/// Arguments that select the run to replay, report on or export.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct SourceArgs {
    /// A trace file, a repro file, or a scenario name or file together with --seed.
    #[arg(value_name = "TRACE|REPRO|NAME|FILE")]
    pub(crate) source: String,
    /// The seed, in decimal or hex (0x…).
    #[arg(long, value_name = "N", allow_hyphen_values = true)]
    pub(crate) seed: Option<String>,
    /// Override a scenario key, such as network.loss=5%, even if [vary] sets it.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub(crate) sets: Vec<String>,
    #[command(flatten)]
    pub(crate) isolation: IsolationArgs,
}

/// Arguments of `squall replay`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ReplayArgs {
    #[command(flatten)]
    pub(crate) source: SourceArgs,
    /// Start at this event instead of at the violation.
    #[arg(long, value_name = "N")]
    pub(crate) at: Option<u64>,
    /// Send these keystrokes at startup, such as `]]<Enter>` or `<C-d>`.
    #[arg(long, value_name = "KEYS", default_value = "", hide_default_value = true)]
    pub(crate) keys: String,
    /// Print one screen as text and exit.
    #[arg(long)]
    pub(crate) headless: bool,
    /// The size of the screen that --headless prints.
    #[arg(long, value_name = "COLUMNSxROWS", default_value = "120x36", requires = "headless")]
    pub(crate) size: String,
    /// Draw with ASCII characters only.
    #[arg(long)]
    pub(crate) ascii: bool,
    /// Enable mouse support: scrolling, and clicking on rows, the timeline and panel names.
    #[arg(long)]
    pub(crate) mouse: bool,
}

/// Arguments of `squall report`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ReportArgs {
    #[command(flatten)]
    pub(crate) source: SourceArgs,
    /// Skip the analyses that need many extra runs: shrinking, finding the necessary faults and
    /// operations, and finding when the violation became inevitable.
    #[arg(long)]
    pub(crate) quick: bool,
    /// Report the run as is; by default, an unshrunk run is shrunk first.
    #[arg(long)]
    pub(crate) no_shrink: bool,
    #[command(flatten)]
    pub(crate) search: SearchArgs,
    /// Write the report to this file; by default it is named after the run.
    #[arg(long, value_name = "FILE")]
    pub(crate) html: Option<String>,
}

/// Arguments of `squall export`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ExportArgs {
    #[command(flatten)]
    pub(crate) source: SourceArgs,
    /// The format to write.
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: ExportFormat,
    /// Export the causal history of this event (mermaid, dot, and shiviz for long runs); by
    /// default, the violation or the last event is used.
    #[arg(long, value_name = "N")]
    pub(crate) at: Option<u64>,
    /// Write the history (jepsen-edn) even if `squall check` would reach a different verdict than
    /// the run did.
    #[arg(long)]
    pub(crate) unchecked: bool,
}

/// The output formats of `squall export`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ExportFormat {
    /// JSON Lines: one object per event.
    Jsonl,
    /// ShiViz: a log with vector clocks.
    Shiviz,
    /// Perfetto: a track per node and client, with arrows for messages.
    Perfetto,
    /// Jepsen: the client history, in the format that `squall check` reads.
    JepsenEdn,
    /// Mermaid: a sequence diagram of one event's causal history.
    Mermaid,
    /// Graphviz: a graph of one event's causal history.
    Dot,
}

/// Arguments of `squall check`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = check_help_footer())]
pub(crate) struct CheckArgs {
    /// A history file, a directory of histories, or - for standard input; may be gzipped.
    #[arg(value_name = "FILE|DIR|-", required_unless_present = "verdicts")]
    pub(crate) path: Option<String>,
    /// The model to check against; by default it is inferred from the operations.
    #[arg(long, value_name = "MODEL")]
    pub(crate) model: Option<String>,
    /// The consistency level to check; by default `linearizable`, or for transactions the strongest
    /// level that holds.
    #[arg(long, value_name = "LEVEL", alias = "consistency-models")]
    pub(crate) level: Option<String>,
    /// The file format; detected by default.
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
    /// How to interpret a failed compare-and-set; by default, it did not happen.
    #[arg(long, value_name = "MEANING")]
    pub(crate) fail: Option<FailMeaningArg>,
    /// The initial state: a value, a list such as '[1 2]', or a map of keys to values such as '{x
    /// 1}'.
    #[arg(long, value_name = "VALUE")]
    pub(crate) initial: Option<String>,
    /// How to interpret a read of nil after a write; `unknown` by default for Jepsen files.
    #[arg(long, value_name = "MEANING")]
    pub(crate) nil: Option<NilMeaningArg>,
    /// The maximum clock error of the `at` or `time` fields, in the file's time unit (seconds for
    /// timestamps).
    #[arg(long, value_name = "NUMBER", default_value_t = 0.0)]
    pub(crate) clock_error: f64,
    /// An assumption about the registers that transactions access.
    #[arg(long, value_name = "WHAT")]
    pub(crate) assume: Vec<AssumptionArg>,
    /// A file with the version order of each register that transactions access, such as {x [1 2], y
    /// [3]}.
    #[arg(long, value_name = "FILE")]
    pub(crate) versions: Option<String>,
    /// Give up a search after this many steps.
    #[arg(long, value_name = "STEPS", default_value_t = squall_check::Budget::default().0)]
    pub(crate) budget: u64,
    /// Verify the result with a second, independent implementation.
    #[arg(long)]
    pub(crate) verify: bool,
    /// Also render the history as an HTML page and write it to this file.
    #[arg(long, value_name = "FILE", conflicts_with = "verdicts")]
    pub(crate) html: Option<String>,
    /// Check the files listed in this CSV table and compare with its expected verdicts.
    #[arg(long, value_name = "FILE.csv")]
    pub(crate) verdicts: Option<String>,
    /// The base directory for paths in the table; by default DIR, or the table's directory.
    #[arg(long, value_name = "DIR", requires = "verdicts")]
    pub(crate) root: Option<String>,
    /// Print JSON: one object per line for each verdict.
    #[arg(long)]
    pub(crate) json: bool,
}

/// How to interpret a failed compare-and-set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum FailMeaningArg {
    /// The operation did not happen and implies nothing about the state.
    DidNotHappen,
    /// The operation found a value other than the expected value.
    Mismatch,
}

/// How to interpret a read that returns nil after a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum NilMeaningArg {
    /// The read returned an unknown value.
    Unknown,
    /// The read found no value.
    Absent,
}

/// An assumption about the registers that transactions access.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum AssumptionArg {
    /// Each individual register is sequentially consistent.
    SequentialKeys,
    /// Each individual register is linearizable.
    LinearizableKeys,
    /// Reads may return values written by transactions that are not in the file.
    UnseenWrites,
}

fn check_help_footer() -> String {
    use squall_check::command::{LEVELS, MODELS, ORDERS};
    let list = |names: Vec<&str>| names.join(", ");
    let models = MODELS.iter().map(|(name, about)| format!("  {name}: {about}\n"));
    let formats = squall_check::format::Format::ALL.iter().map(|format| format.name());
    format!(
        "Models, and the names of their operations in files:\n{}\n\
         Levels for single operations: {}.\n\n\
         Levels for transactions: {}. Elle's names are also accepted, as is a comma-separated \
         list of levels.\n\n\
         Formats: {}.\n\n\
         The table for --verdicts is a CSV file with the columns `file` and `verdict` (or \
         `valid`), and optionally `model` and `level` (or `consistency_model`). Without a header, \
         its columns are file, level, verdict.\n\n\
         Exit codes: 0 the level holds, or every verdict is as expected; 1 it does not, or a \
         verdict differs; 2 bad usage, or an unreadable file; 4 undecided.",
        models.collect::<String>(),
        list(ORDERS.to_vec()),
        list(LEVELS.to_vec()),
        list(formats.collect()),
    )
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

/// Parses the command line. The first argument is the program name.
pub(crate) fn parse(args: impl IntoIterator<Item = OsString>) -> ParsedArgs {
    let args: Vec<OsString> = args.into_iter().collect();
    let rest = args.get(1..).unwrap_or_default();
    let rest = rest.strip_prefix(&[OsString::from("help")]).unwrap_or(rest);
    if let [guide, page @ ..] = rest
        && (guide == "guide" && page.len() < 2)
    {
        let page = page.first().map(|page| page.to_string_lossy().into_owned());
        return ParsedArgs::Guide(page.filter(|page| !page.starts_with('-')));
    }
    let error = match Cli::try_parse_from(args) {
        Ok(cli) => return ParsedArgs::Command(cli.color, Box::new(cli.command)),
        Err(error) => error,
    };
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => {
            ParsedArgs::HelpOrVersion(error.to_string())
        }
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            ParsedArgs::MissingCommand(error.to_string())
        }
        _ => ParsedArgs::Invalid(condense_error(&error.to_string())),
    }
}

pub(crate) fn clap_command() -> clap::Command {
    Cli::command()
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
