//! The command line as types: help, completions, the man page and parsing come from them.

use crate::bench::BenchArgs;
use crate::exit::Stop;
use crate::inputs;
use crate::new::NewArgs;
use crate::sweep::{MergeArgs, SweepArgs};
use crate::words::quoted;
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
    /// What to do.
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
  1    a property was violated, an expected violation did not occur, or no run reached something
       that the scenario asks for
  2    bad usage, or an invalid scenario
  3    not deterministic: two runs of the same seed differ
  4    undecided: a checker or a run reached its limit
  70   internal error
  130  interrupted";

/// When to use colors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Color {
    /// On a terminal, unless NO_COLOR is set.
    Auto,
    /// Always.
    Always,
    /// Never.
    Never,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// List the scenarios.
    List {
        /// Only list names that match.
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
        /// Print only the file of a scenario, to start another from.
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
    /// Measure how soon known bugs are found.
    Bench(BenchArgs),
    /// Check a recorded history for linearizability and other levels.
    Check(CheckArgs),
    /// Create a crate with a protocol, a scenario and a test.
    New(NewArgs),
    /// Reduce a failing run to a small one that fails in the same way.
    Shrink(crate::shrink::ShrinkArgs),
    /// Explain a violation: what led to it, and when it became inevitable.
    Explain(crate::explain::ExplainArgs),
    /// Run a program written for Maelstrom, with Maelstrom's options.
    Maelstrom(Box<crate::maelstrom::MaelstromArgs>),
    /// Check whether this machine can run real programs, and say how to fix what is missing.
    Doctor,
    /// Print the JSON schema of scenario files, for editors.
    Schema {
        /// Cover the [config] table of this protocol; by default, [config] may hold anything.
        #[arg(conflicts_with = "repro")]
        protocol: Option<String>,
        /// Print the schema of repro files instead.
        #[arg(long)]
        repro: bool,
    },
    /// Run a plan for another squall process.
    #[command(hide = true)]
    Worker {
        /// Run it in other circumstances, to compare.
        #[arg(long)]
        compare: bool,
    },
    /// Print shell completions.
    Completions {
        /// The shell.
        shell: clap_complete::Shell,
    },
    /// Print the man page.
    Man {
        /// Print the page of this command.
        command: Option<String>,
    },
}

impl Command {
    /// How long a handler may take, if each run is to have a process of its own.
    pub(crate) fn isolates(&self) -> Result<Option<Duration>, Stop> {
        let usual = || Ok(squall_explore::watch::PATIENCE);
        let (isolation, patience) = match self {
            Command::Run(RunArgs { limit, .. })
            | Command::Sweep(SweepArgs { limit, .. })
            | Command::Shrink(crate::shrink::ShrinkArgs { limit, .. })
            | Command::Explain(crate::explain::ExplainArgs { limit, .. }) => {
                (&limit.isolation, limit.patience())
            }
            Command::Replay(ReplayArgs { source, .. })
            | Command::Report(ReportArgs { source, .. })
            | Command::Export(ExportArgs { source, .. }) => (&source.isolation, usual()),
            _ => return Ok(None),
        };
        isolation.isolate.then_some(patience).transpose()
    }
}

/// What `run` takes.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = AFTER_RUN)]
pub(crate) struct RunArgs {
    /// Scenarios, by name, pattern (`raft/*`) or file, or repros.
    #[arg(value_name = "NAME|GLOB|FILE", required = true)]
    pub(crate) scenarios: Vec<String>,
    /// The seed, decimal or 0x…; by default a random one, which is printed.
    #[arg(long, value_name = "N", conflicts_with = "seeds", allow_hyphen_values = true)]
    pub(crate) seed: Option<String>,
    /// Run many seeds, one after another: 100 means 0..100, and 5..=9 includes 9.
    #[arg(long, value_name = "N|A..B|A..=B", allow_hyphen_values = true)]
    pub(crate) seeds: Option<String>,
    /// Override a key of the scenario, such as network.loss=5%, also where [vary] sets it.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub(crate) sets: Vec<String>,
    /// Record the run in this file, for `replay`, `report` and `export`.
    #[arg(long, value_name = "FILE")]
    pub(crate) trace: Option<String>,
    /// Keep the files of real programs, and what they printed, in this folder.
    #[arg(long, value_name = "DIR")]
    pub(crate) keep: Option<String>,
    /// Save the run as a repro, a .json file that `run` repeats even if the scenario changes.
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
    /// Print JSON: one object per line for each run, and a summary after several.
    #[arg(long)]
    pub(crate) json: bool,
}

impl RunArgs {
    /// How long a handler may run.
    pub(crate) fn patience(&self) -> Result<Duration, Stop> {
        self.limit.patience()
    }
}

/// What is done about protocols that do not behave, as every command takes it that runs one for
/// long.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct LimitArgs {
    #[command(flatten)]
    pub(crate) isolation: IsolationArgs,
    /// Abort if one handler runs longer than this.
    #[arg(long, alias = "patience", value_name = "TIME", default_value = LimitArgs::USUAL)]
    pub(crate) handler_timeout: String,
}

impl LimitArgs {
    /// The limit if the user sets none.
    pub(crate) const USUAL: &str = "60s";

    /// How long a handler may run.
    pub(crate) fn patience(&self) -> Result<Duration, Stop> {
        inputs::duration("--handler-timeout", &self.handler_timeout)
    }

    /// These options for a printed command, each after a space.
    pub(crate) fn flags(&self) -> String {
        let isolate = self.isolation.flag();
        if self.handler_timeout == LimitArgs::USUAL {
            return isolate.to_string();
        }
        format!("{isolate} --handler-timeout {}", quoted(&self.handler_timeout))
    }
}

/// How much time and how many cores a command may use that runs many plans.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct SearchArgs {
    /// Stop after this long, with what has been found so far.
    #[arg(long = "for", value_name = "TIME")]
    pub(crate) lasts: Option<String>,
    /// The number of parallel runs; by default one per core. The result does not depend on it.
    #[arg(long, value_name = "N")]
    pub(crate) jobs: Option<usize>,
}

/// Whether runs share this process.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct IsolationArgs {
    /// Run the protocol in a new process each time, if it has global state or may abort.
    #[arg(long)]
    pub(crate) isolate: bool,
}

impl IsolationArgs {
    /// This option for a printed command, after a space.
    pub(crate) fn flag(&self) -> &'static str {
        if self.isolate { " --isolate" } else { "" }
    }
}

/// A failing run: a repro, or a scenario and a seed.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct FailureArgs {
    /// A repro, or a scenario by name or file with --seed.
    #[arg(value_name = "REPRO|NAME|FILE")]
    pub(crate) what: String,
    /// The seed of the failing run, decimal or 0x….
    #[arg(long, value_name = "N", allow_hyphen_values = true)]
    pub(crate) seed: Option<String>,
    /// Override a key of the scenario, such as network.loss=5%.
    #[arg(long = "set", value_name = "KEY=VALUE", requires = "seed")]
    pub(crate) sets: Vec<String>,
}

const AFTER_RUN: &str = "\
With --json, every line is an object with \"version\": 1. A line with \"kind\": \"run\" has
scenario, protocol, seed, outcome (passed, violated, undecided, out_of_steps), expected, exit,
violation, reason, events, simulated_ns, wall_ns, digest, operations, messages, faults, chances,
properties, varied, measures, phases, unfired, unsampled, again and, for a single run, over_time.
After several runs, the last line has \"kind\": \"summary\". Seeds and digests are strings.

If a repro passes, but its run is no longer the one that failed, `original` is the run that it was
made from, or null if there is none to run. `exit` is then the exit code of that run.";

/// Which run is meant.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct SourceArgs {
    /// A trace, a repro, or a scenario by name or file with --seed.
    #[arg(value_name = "TRACE|REPRO|NAME|FILE")]
    pub(crate) source: String,
    /// The seed, decimal or 0x….
    #[arg(long, value_name = "N", allow_hyphen_values = true)]
    pub(crate) seed: Option<String>,
    /// Override a key of the scenario, such as network.loss=5%, also where [vary] sets it.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub(crate) sets: Vec<String>,
    #[command(flatten)]
    pub(crate) isolation: IsolationArgs,
}

/// What `replay` takes.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ReplayArgs {
    #[command(flatten)]
    pub(crate) source: SourceArgs,
    /// Open at this event instead of the violation.
    #[arg(long, value_name = "N")]
    pub(crate) at: Option<u64>,
    /// Press these keys first, such as `]]<Enter>` or `<C-d>`.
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
    /// Enable the mouse: the wheel, and clicks on rows, the timeline and panel names.
    #[arg(long)]
    pub(crate) mouse: bool,
}

/// What `report` takes.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ReportArgs {
    #[command(flatten)]
    pub(crate) source: SourceArgs,
    /// Skip what takes many more runs: shrinking, what the violation needs, and when it became
    /// inevitable.
    #[arg(long)]
    pub(crate) quick: bool,
    /// Show the run as it is; by default, one that was not shrunk is shrunk first.
    #[arg(long)]
    pub(crate) no_shrink: bool,
    #[command(flatten)]
    pub(crate) search: SearchArgs,
    /// Write the report to this file; by default it is named after the run.
    #[arg(long, value_name = "FILE")]
    pub(crate) html: Option<String>,
}

/// What `export` takes.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ExportArgs {
    #[command(flatten)]
    pub(crate) source: SourceArgs,
    /// The format to write.
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: FormatWord,
    /// Draw what led to this event (mermaid, dot, and shiviz for long runs) instead of to the
    /// violation or the end.
    #[arg(long, value_name = "N")]
    pub(crate) at: Option<u64>,
    /// Write the history (jepsen-edn) even if `squall check` would not give the run's verdict on
    /// it.
    #[arg(long)]
    pub(crate) unchecked: bool,
}

/// The formats of other tools.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum FormatWord {
    /// JSON Lines: one object per event.
    Jsonl,
    /// ShiViz: a log with vector clocks.
    Shiviz,
    /// Perfetto: a track per node and client, with arrows for messages.
    Perfetto,
    /// Jepsen: the history of the clients, as `squall check` reads it.
    JepsenEdn,
    /// Mermaid: a sequence diagram of what led to one event.
    Mermaid,
    /// Graphviz: a graph of what led to one event.
    Dot,
}

/// What `check` takes.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = after_check())]
pub(crate) struct CheckArgs {
    /// A history, a folder of histories, or - for standard input; may be gzipped.
    #[arg(value_name = "FILE|DIR|-", required_unless_present = "verdicts")]
    pub(crate) path: Option<String>,
    /// The model to check against; by default, the one that the operations belong to.
    #[arg(long, value_name = "MODEL")]
    pub(crate) model: Option<String>,
    /// The consistency level to check; by default `linearizable`, or for transactions the strongest
    /// level that holds.
    #[arg(long, value_name = "LEVEL", alias = "consistency-models")]
    pub(crate) level: Option<String>,
    /// The file format; detected by default.
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
    /// What `fail` means for a compare-and-set; by default, that it did not happen.
    #[arg(long, value_name = "MEANING")]
    pub(crate) fail: Option<FailWord>,
    /// The data before the first operation: a value, a list such as '[1 2]', or values by key such
    /// as '{x 1}'.
    #[arg(long, value_name = "VALUE")]
    pub(crate) initial: Option<String>,
    /// What reading nil after a write means; `unknown` by default in Jepsen's files.
    #[arg(long, value_name = "MEANING")]
    pub(crate) nil: Option<NilWord>,
    /// The maximum error of the clocks that `at` or `time` come from, in the unit of the file;
    /// for timestamps, in seconds.
    #[arg(long, value_name = "NUMBER", default_value_t = 0.0)]
    pub(crate) clock_error: f64,
    /// What to assume about the registers of transactions.
    #[arg(long, value_name = "WHAT")]
    pub(crate) assume: Vec<AssumeWord>,
    /// A file with the values of each register of transactions, in the order in which they were
    /// installed: {x [1 2], y [3]}.
    #[arg(long, value_name = "FILE")]
    pub(crate) versions: Option<String>,
    /// Give up a search after this many steps.
    #[arg(long, value_name = "STEPS", default_value_t = squall_check::Budget::default().0)]
    pub(crate) budget: u64,
    /// Verify the result with a second, independent implementation.
    #[arg(long)]
    pub(crate) verify: bool,
    /// Also draw the history as an HTML page, in this file.
    #[arg(long, value_name = "FILE", conflicts_with = "verdicts")]
    pub(crate) html: Option<String>,
    /// Check the files that this table lists, and compare with the verdicts it expects.
    #[arg(long, value_name = "FILE.csv")]
    pub(crate) verdicts: Option<String>,
    /// The folder that paths in the table start from; by default DIR, or the folder of the table.
    #[arg(long, value_name = "DIR", requires = "verdicts")]
    pub(crate) root: Option<String>,
    /// Print JSON: one object per line for each verdict.
    #[arg(long)]
    pub(crate) json: bool,
}

/// What `fail` means for a compare-and-set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum FailWord {
    /// It did not happen, which says nothing about the state.
    DidNotHappen,
    /// It found a value other than the expected one.
    Mismatch,
}

/// What it means to read nil after a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum NilWord {
    /// The value is unknown.
    Unknown,
    /// There was no value.
    Absent,
}

/// What may be taken for granted about registers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum AssumeWord {
    /// Each register by itself is sequentially consistent.
    SequentialKeys,
    /// Each register by itself is linearizable.
    LinearizableKeys,
    /// Reads may return values of transactions that are not in the file.
    UnseenWrites,
}

fn after_check() -> String {
    use squall_check::command::{LEVELS, MODELS, ORDERS};
    let list = |names: Vec<&str>| names.join(", ");
    let models = MODELS.iter().map(|(name, about)| format!("  {name}: {about}\n"));
    let formats = squall_check::format::Format::ALL.iter().map(|format| format.name());
    format!(
        "Models, and the names of their operations in files:\n{}\n\
         Levels for single operations: {}.\n\n\
         Levels for transactions: {}. Elle's names work too, and several levels with commas \
         between them.\n\n\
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

/// What the arguments say.
pub(crate) enum Parsed {
    /// Do this.
    Command(Color, Box<Command>),
    /// Print this: help or version.
    Words(String),
    /// Print this page of the guide, or what there is.
    Guide(Option<String>),
    /// There is no command; this is the help.
    Nothing(String),
    /// They cannot be understood, for this reason.
    Wrong(String),
}

/// Reads the arguments, the name of the program first.
pub(crate) fn parse(args: impl IntoIterator<Item = OsString>) -> Parsed {
    let args: Vec<OsString> = args.into_iter().collect();
    let words = args.get(1..).unwrap_or_default();
    let words = words.strip_prefix(&[OsString::from("help")]).unwrap_or(words);
    if let [guide, page @ ..] = words
        && (guide == "guide" && page.len() < 2)
    {
        let page = page.first().map(|page| page.to_string_lossy().into_owned());
        return Parsed::Guide(page.filter(|page| !page.starts_with('-')));
    }
    let error = match Cli::try_parse_from(args) {
        Ok(cli) => return Parsed::Command(cli.color, Box::new(cli.command)),
        Err(error) => error,
    };
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => Parsed::Words(error.to_string()),
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => Parsed::Nothing(error.to_string()),
        _ => Parsed::Wrong(in_one_line(&error.to_string())),
    }
}

/// The definition of the command line.
pub(crate) fn definition() -> clap::Command {
    Cli::command()
}

/// An argument of a command, and the names that it may have.
pub(crate) type Named<'a> = (&'static str, &'static str, &'a [&'static str]);

/// The definition with the names that arguments may have, for completions.
pub(crate) fn definition_with(names: &[Named<'_>]) -> clap::Command {
    names.iter().fold(definition(), |whole, (command, argument, names)| {
        let names = PossibleValuesParser::new(names.iter().copied());
        whole.mut_subcommand(command, |command| {
            command.mut_arg(argument, |argument| argument.value_parser(names))
        })
    })
}

/// The message and the tips of an error, without the usage.
fn in_one_line(error: &str) -> String {
    let error = error.strip_prefix("error: ").unwrap_or(error);
    let told = error.split("\n\nUsage:").next().unwrap_or(error);
    let told = told.split("\n\nFor more information").next().unwrap_or(told);
    let parts = told.lines().map(str::trim).filter(|line| !line.is_empty());
    let parts: Vec<&str> = parts.map(|line| line.strip_prefix("tip: ").unwrap_or(line)).collect();
    parts.join("; ").replace(":; ", ": ")
}
