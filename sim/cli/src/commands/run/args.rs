//! Command-line arguments of `squall run`.

use crate::host::exit::CliError;
use crate::options::{LimitArgs, LogArgs};
use squall_engine::ids::EventId;
use squall_explore::breakpoint::parse_event;
use std::time::Duration;

/// Arguments of `squall run`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(crate) struct RunArgs {
    /// Scenario names, patterns (`raft/*`), scenario files or repro files.
    #[arg(value_name = "NAME|GLOB|FILE", required = true)]
    pub(super) scenarios: Vec<String>,
    /// The seed, in decimal or hex (0x…); by default a random seed is chosen and printed.
    #[arg(long, value_name = "N", conflicts_with = "seeds", allow_hyphen_values = true)]
    pub(super) seed: Option<String>,
    /// Run several seeds sequentially: 100 means 0..100, and 5..=9 includes 9.
    #[arg(long, value_name = "N|A..B|A..=B", allow_hyphen_values = true)]
    pub(super) seeds: Option<String>,
    /// Override a scenario key, such as network.loss=5%, even if [vary] sets it.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub(super) sets: Vec<String>,
    /// Record the run in this file, for `replay`, `report` and `export`.
    #[arg(long, value_name = "FILE")]
    pub(super) trace: Option<String>,
    /// Save the files and output of real programs in this directory.
    #[arg(long, value_name = "DIR")]
    pub(super) keep: Option<String>,
    /// Log every syscall of real programs to this file.
    #[arg(long, value_name = "FILE")]
    pub(super) strace: Option<String>,
    /// Save the run as a repro: a .json file that `run` can repeat even if the scenario changes.
    #[arg(long, value_name = "FILE")]
    pub(super) pin: Option<String>,
    /// Repeat each run in a second process and compare the two event by event.
    #[arg(long, conflicts_with = "json")]
    pub(super) check_determinism: bool,
    /// Execute the run exactly once, so that the protocol's own output appears once.
    #[arg(long, conflicts_with_all = ["check_determinism", "seeds"])]
    pub(super) once: bool,
    /// Stop in the attached debugger before the handler of this event. Implies --once.
    #[arg(long = "break", value_name = "EVENT", value_parser = parse_event)]
    #[arg(conflicts_with_all = ["check_determinism", "seeds", "isolate"])]
    pub(super) break_at: Option<EventId>,
    #[command(flatten)]
    pub(crate) limit: LimitArgs,
    /// Print every event as it happens.
    #[arg(long)]
    pub(super) events: bool,
    /// Print the output of all programs and the log records of all nodes, in simulated time.
    #[arg(long)]
    pub(super) logs: bool,
    #[command(flatten)]
    pub(crate) log: LogArgs,
    /// Print JSON: one line per run, plus a summary if there are several runs.
    #[arg(long)]
    pub(super) json: bool,
}

impl RunArgs {
    pub(super) fn runs_once(&self) -> bool {
        self.once || self.break_at.is_some()
    }

    pub(super) fn handler_timeout(&self) -> Result<Duration, CliError> {
        self.limit.parse_handler_timeout()
    }
}

const AFTER: &str = "\
With --json, every line is an object with \"version\": 1. A line with \"kind\": \"run\" has
scenario, protocol, seed, outcome (passed, violated, undecided, out_of_steps), expected, exit,
violation, reason, events, simulated_ns, wall_ns, digest, operations, messages, faults, chances,
properties, varied, measures, phases, unfired, unsampled, again and, for a single run, over_time.
After several runs, the last line has \"kind\": \"summary\". Seeds and digests are strings.

With --events, the run is preceded by lines with \"kind\": \"event\", which have id, at_ns, place,
cause, text and logs. Each log record has node, at_ns, level, target and message. With --logs
alone, each record is a line with \"kind\": \"log\", which also has the id of its event.

If a repro passes but no longer matches the recorded run, `original` holds the run it was created
from, or null if that run cannot be regenerated. `exit` is then the exit code of the original run.";
