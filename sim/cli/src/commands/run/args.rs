//! Command-line arguments of `squall run`.

use crate::host::exit::CliError;
use crate::ops::inspection::DEFAULT_DUMP_LIMIT;
use crate::ops::limits::job_count;
use crate::options::{LimitArgs, LogArgs, RequestArgs, heading};
use squall_engine::ids::EventId;
use squall_engine::scenario::tables::Denial;
use squall_engine::units::Bytes;
use squall_explore::breakpoint::parse_event;
use squall_explore::repro::Repro;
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
    #[arg(help_heading = heading::SELECTION)]
    pub(super) seed: Option<String>,
    /// Run several seeds: 100 means 0..100, and 5..=9 includes 9.
    #[arg(long, value_name = "N|A..B|A..=B", allow_hyphen_values = true)]
    #[arg(help_heading = heading::SELECTION)]
    pub(super) seeds: Option<String>,
    /// Override a scenario key, such as network.loss=5%, even if [vary] sets it.
    #[arg(long = "set", value_name = "KEY=VALUE", help_heading = heading::SELECTION)]
    pub(crate) sets: Vec<String>,
    #[command(flatten)]
    pub(crate) requests: RequestArgs,
    /// Exit with 1 on any warning that checks.allow does not list.
    #[arg(long, help_heading = heading::OUTPUT)]
    pub(super) deny_warnings: bool,
    /// Print every event as it happens.
    #[arg(long, help_heading = heading::OUTPUT)]
    pub(super) events: bool,
    /// Print the output of all programs and the log records of all nodes, in simulated time.
    #[arg(long, help_heading = heading::OUTPUT)]
    pub(super) logs: bool,
    #[command(flatten)]
    pub(crate) log: LogArgs,
    /// Print JSON: one line per run, plus a summary if there are several runs.
    #[arg(long, help_heading = heading::OUTPUT)]
    pub(crate) json: bool,
    /// Record the run in this file, for `replay`, `report` and `export`.
    #[arg(long, value_name = "FILE", help_heading = heading::FILES)]
    pub(super) trace: Option<String>,
    /// Save the files and output of real programs in this directory.
    #[arg(long, value_name = "DIR", help_heading = heading::FILES)]
    pub(super) keep: Option<String>,
    /// Log every syscall of real programs to this file.
    #[arg(long, value_name = "FILE", help_heading = heading::FILES)]
    pub(super) strace: Option<String>,
    /// The size limit for the core of a real program that crashes or hangs; 0B writes none.
    #[arg(long, value_name = "SIZE", default_value_t = DEFAULT_DUMP_LIMIT)]
    #[arg(help_heading = heading::FILES)]
    pub(super) dump_limit: Bytes,
    /// Save the run as a repro: a .json file that `run` can repeat even if the scenario changes.
    #[arg(long, value_name = "FILE", help_heading = heading::FILES)]
    pub(super) pin: Option<String>,
    /// Repeat each run in a second process and compare the two event by event.
    #[arg(long, conflicts_with = "json", help_heading = heading::DEBUGGING)]
    pub(super) check_determinism: bool,
    /// Execute the run exactly once, so that the protocol's own output appears once.
    #[arg(long, conflicts_with_all = ["check_determinism", "seeds"])]
    #[arg(help_heading = heading::DEBUGGING)]
    pub(super) once: bool,
    /// Stop in the attached debugger before the handler of this event. Implies --once.
    #[arg(long = "break", value_name = "EVENT", value_parser = parse_event)]
    #[arg(conflicts_with_all = ["check_determinism", "seeds", "isolate"])]
    #[arg(help_heading = heading::DEBUGGING)]
    pub(super) break_at: Option<EventId>,
    /// The number of parallel runs; by default one per core. Does not affect the result.
    #[arg(long, value_name = "N", help_heading = heading::EXECUTION)]
    pub(super) jobs: Option<usize>,
    #[command(flatten)]
    pub(crate) limit: LimitArgs,
}

impl RunArgs {
    /// Returns the `--set` assignments, plus the equivalent of `--deny-warnings` if it is given.
    pub(super) fn settings(&self) -> Vec<String> {
        crate::options::with_denied_warnings(&self.sets, self.deny_warnings)
    }

    /// Applies `--deny-warnings` directly to a repro's plan and origin, as repros take no `--set`.
    pub(super) fn apply_to_repro(&self, repro: &mut Repro) {
        if self.deny_warnings {
            repro.plan.checks.set_deny(vec![Denial::Warnings]);
            repro.origin.sets = crate::options::with_denied_warnings(&repro.origin.sets, true);
        }
    }

    pub(super) fn runs_once(&self) -> bool {
        self.once || self.break_at.is_some()
    }

    pub(super) fn job_count(&self) -> Result<usize, CliError> {
        job_count(self.jobs)
    }

    pub(super) fn handler_timeout(&self) -> Result<Duration, CliError> {
        self.limit.parse_handler_timeout()
    }
}

const AFTER: &str = "`squall help guide exit-codes` lists the exit codes and the fields of --json.";
