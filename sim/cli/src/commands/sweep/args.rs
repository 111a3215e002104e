//! Command-line arguments of `squall sweep` and `squall merge`.

use crate::host::exit::CliError;
use crate::ops::finding_numbers::DEFAULT_OUT_DIR;
use crate::ops::inputs;
use crate::options::{LimitArgs, RequestArgs, heading};
use crate::output::formatting::shell_quote;
use clap::ValueEnum;
use clap::builder::PossibleValue;
use squall_explore::sweep::{BOUND_MAX, StrategyKind};
use std::time::Duration;

/// Arguments of `squall sweep`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(crate) struct SweepArgs {
    /// Scenario names, patterns (`raft/*`) or scenario files.
    #[arg(value_name = "NAME|GLOB|FILE", required = true)]
    pub(super) scenarios: Vec<String>,
    /// The seeds to run: 100 means 0..100, and 5..=9 includes 9; by default 0..1000, or unlimited
    /// with --for, or only seed 0 with --strategy exhaustive or pairs.
    #[arg(long, value_name = "N|A..B|A..=B", allow_hyphen_values = true)]
    #[arg(help_heading = heading::SELECTION)]
    pub(super) seeds: Option<String>,
    /// Override a scenario key, such as network.loss=5%, even if [vary] sets it.
    #[arg(long = "set", value_name = "KEY=VALUE", help_heading = heading::SELECTION)]
    pub(crate) sets: Vec<String>,
    #[command(flatten)]
    pub(crate) requests: RequestArgs,
    /// Run only one shard of the sweep: 2/8 is the second of eight. `auto` reads the shard from the
    /// job scheduler's environment. A shard leaves shrinking to `squall merge`.
    #[arg(long, value_name = "I/N|auto", help_heading = heading::SELECTION)]
    pub(super) shard: Option<String>,
    /// Run every combination of the [vary] values with every seed, instead of one random
    /// combination.
    #[arg(long, help_heading = heading::SELECTION)]
    pub(super) grid: bool,
    /// The search strategy; see below.
    #[arg(long, value_name = "NAME", default_value = "uniform", hide_possible_values = true)]
    #[arg(help_heading = heading::SEARCH)]
    pub(super) strategy: SweepStrategy,
    /// With --strategy exhaustive: the largest number of deviations in a run. A deviation is a
    /// dropped, duplicated or delayed message, a partition or a crash; for real programs, a crash.
    #[arg(long, value_name = "K")]
    #[arg(value_parser = clap::value_parser!(u32).range(..=i64::from(BOUND_MAX)))]
    #[arg(help_heading = heading::SEARCH)]
    pub(super) bound: Option<u32>,
    /// Search exhaustively, with crashes as the only fault. Crashes these nodes (n1,n3, a node
    /// kind, or all) before each disk operation and each send, and lists the result at each point.
    #[arg(long, value_name = "NODES", conflicts_with = "strategy")]
    #[arg(help_heading = heading::SEARCH)]
    pub(super) crash_points: Option<String>,
    /// In an exhaustive search of real programs: the most power losses to try at one crash point;
    /// by default 64. With 0, only kills are tried.
    #[arg(long, value_name = "N", help_heading = heading::SEARCH)]
    pub(super) crash_states: Option<u32>,
    /// In an exhaustive search of real programs: also try duplicate crash states. A duplicate has
    /// the same disk and the same acknowledged operations as an earlier state.
    #[arg(long, help_heading = heading::SEARCH)]
    pub(super) keep_duplicates: bool,
    /// In an exhaustive search of Rust nodes: also vary fault points, random choices and timers.
    #[arg(long, requires = "bound", conflicts_with = "crash_points")]
    #[arg(help_heading = heading::SEARCH)]
    pub(super) node_deviations: bool,
    /// Exit with 1 on any warning that checks.allow does not list.
    #[arg(long, help_heading = heading::FAILURES)]
    pub(super) deny_warnings: bool,
    /// A file of known failures, which are reported but do not fail the sweep.
    #[arg(long, value_name = "FILE", help_heading = heading::FAILURES)]
    pub(super) baseline: Option<String>,
    /// Add newly found failures to the baseline file.
    #[arg(long, requires = "baseline", help_heading = heading::FAILURES)]
    pub(super) write_baseline: bool,
    #[command(flatten)]
    pub(super) shrinking: ShrinkingArgs,
    /// Stop starting runs after this long, such as 10m.
    #[arg(long = "for", value_name = "TIME", help_heading = heading::EXECUTION)]
    pub(super) time_limit: Option<String>,
    /// The number of parallel runs; by default one per core.
    #[arg(long, value_name = "N", help_heading = heading::EXECUTION)]
    pub(super) jobs: Option<usize>,
    /// Stop starting runs after finding this many groups of failures.
    #[arg(long, value_name = "K", value_parser = clap::value_parser!(u64).range(1..))]
    #[arg(help_heading = heading::EXECUTION)]
    pub(super) stop_after: Option<u64>,
    #[command(flatten)]
    pub(crate) limit: LimitArgs,
    /// The output directory.
    #[arg(long, value_name = "DIR", default_value = DEFAULT_OUT_DIR)]
    #[arg(help_heading = heading::OUTPUT)]
    pub(super) out: String,
    /// Print JSON: one object per line for each group of failures, and a summary.
    #[arg(long, help_heading = heading::OUTPUT)]
    pub(crate) json: bool,
}

/// A value of `--strategy`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SweepStrategy {
    Random(StrategyKind),
    Exhaustive,
    Pairs,
    /// `squall test`, which `--strategy` does not offer.
    Test,
}

impl SweepStrategy {
    pub(super) fn name(self) -> &'static str {
        match self {
            SweepStrategy::Random(kind) => kind.name(),
            SweepStrategy::Exhaustive => "exhaustive",
            SweepStrategy::Pairs => "pairs",
            SweepStrategy::Test => "test",
        }
    }
}

impl ValueEnum for SweepStrategy {
    fn value_variants<'a>() -> &'a [SweepStrategy] {
        const ALL: [SweepStrategy; StrategyKind::ALL.len() + 2] = {
            let mut all = [SweepStrategy::Exhaustive; StrategyKind::ALL.len() + 2];
            let mut index = 0;
            while index < StrategyKind::ALL.len() {
                all[index] = SweepStrategy::Random(StrategyKind::ALL[index]);
                index += 1;
            }
            all[index + 1] = SweepStrategy::Pairs;
            all
        };
        &ALL
    }

    fn to_possible_value(&self) -> Option<PossibleValue> {
        Some(PossibleValue::new(self.name()))
    }
}

/// Options that control the shrinking of failing runs.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct ShrinkingArgs {
    /// Do not shrink failing runs.
    #[arg(long, help_heading = heading::FAILURES)]
    pub(super) no_shrink: bool,
    /// Stop shrinking failing runs after this long.
    #[arg(long, value_name = "TIME", default_value = DEFAULT_SHRINK_TIME)]
    #[arg(conflicts_with = "no_shrink", help_heading = heading::FAILURES)]
    pub(super) shrink_for: String,
}

impl Default for ShrinkingArgs {
    fn default() -> ShrinkingArgs {
        ShrinkingArgs { no_shrink: false, shrink_for: DEFAULT_SHRINK_TIME.to_string() }
    }
}

impl ShrinkingArgs {
    /// Returns the time limit for shrinking, or `None` if shrinking is disabled.
    pub(super) fn time_limit(&self) -> Result<Option<Duration>, CliError> {
        let limit = inputs::parse_duration("--shrink-for", &self.shrink_for)?;
        Ok((!self.no_shrink).then_some(limit))
    }
}

const DEFAULT_SHRINK_TIME: &str = "1m";

const AFTER: &str = "\
Strategies:
  uniform     independent random seeds; the best first choice for real programs
  portfolio   the best choice for Rust protocols. It mixes these, which also work alone:
    guided    more frequent faults, aimed at marks, role changes and messages
    swarm     each seed enables a random subset of the [chaos] faults
    pct       links get random priorities, some of which change at a random message
  exhaustive  every run within --bound deviations of each seed's run
  pairs       requests that race or meet a fault, compared with the program's sequential runs

Runs that violate the same property for the same reason form a group. When all runs have ended, the
three shortest of each group are shrunk. Runs that turn out to have different causes are split into
groups of their own.

For each group, the output directory holds a repro (a .json file for `run`) and its trace. It
also has summary.json, coverage.json and junit.xml. Failures are written as soon as they are found:
if a sweep is killed, the next one of that scenario there resumes them. Ctrl-C stops cleanly.

With --crash-points, the directory has crash-points.csv with the outcome of each crash.

--shard auto works with Kubernetes, Slurm, AWS Batch, GitLab, Buildkite and CircleCI. If the
scheduler does not give the shard count, use auto/N; see `squall help guide containers`.
`squall merge` merges the output of all shards. In GitHub Actions, every new group is annotated and
added to the step summary.

`squall help guide exit-codes` lists the exit codes and the fields of --json.";

impl SweepArgs {
    /// Returns the `--set` assignments, plus the equivalent of `--deny-warnings` if it is given.
    pub(super) fn settings(&self) -> Vec<String> {
        crate::options::with_denied_warnings(&self.sets, self.deny_warnings)
    }

    /// Formats the command that repeats this sweep.
    pub(super) fn format_rerun_command(&self, program: &str) -> String {
        let names: String =
            self.scenarios.iter().map(|name| format!(" {}", shell_quote(name))).collect();
        format!("{program} sweep{names}{}", self.format_flags())
    }

    /// Formats the options that are not at their defaults, each with a leading space.
    pub(super) fn format_flags(&self) -> String {
        let mut command = String::new();
        let mut add = |option: &str, value: Option<String>| {
            if let Some(value) = value {
                command.push_str(&format!(" {option} {}", shell_quote(&value)));
            }
        };
        let non_default = |value: &String, default: &str| (value != default).then(|| value.clone());
        add("--seeds", self.seeds.clone());
        add("--for", self.time_limit.clone());
        add("--jobs", self.jobs.map(|jobs| jobs.to_string()));
        add("--stop-after", self.stop_after.map(|limit| limit.to_string()));
        add("--out", non_default(&self.out, DEFAULT_OUT_DIR));
        add("--shard", self.shard.clone());
        let strategy = self.strategy.name().to_string();
        if self.strategy != SweepStrategy::Test {
            add("--strategy", non_default(&strategy, StrategyKind::Uniform.name()));
        }
        add("--bound", self.bound.map(|bound| bound.to_string()));
        add("--crash-points", self.crash_points.clone());
        add("--crash-states", self.crash_states.map(|limit| limit.to_string()));
        add("--baseline", self.baseline.clone());
        self.settings().iter().for_each(|set| add("--set", Some(set.clone())));
        add(
            "--handler-timeout",
            non_default(&self.limit.handler_timeout, LimitArgs::DEFAULT_TIMEOUT),
        );
        add("--shrink-for", non_default(&self.shrinking.shrink_for, DEFAULT_SHRINK_TIME));
        let switches = [
            ("--grid", self.grid),
            ("--keep-duplicates", self.keep_duplicates),
            ("--node-deviations", self.node_deviations),
            ("--isolate", self.limit.isolation.isolate),
            ("--no-shrink", self.shrinking.no_shrink),
        ];
        for (option, is_set) in switches {
            if is_set {
                command.push_str(&format!(" {option}"));
            }
        }
        command
    }
}

/// Arguments of `squall merge`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = AFTER_MERGE)]
pub(crate) struct MergeArgs {
    /// The output directories of all shards.
    #[arg(value_name = "DIR", required = true)]
    pub(super) dirs: Vec<String>,
    /// The output directory for the merged results.
    #[arg(long, value_name = "DIR", default_value = DEFAULT_OUT_DIR)]
    #[arg(help_heading = heading::OUTPUT)]
    pub(super) out: String,
    #[command(flatten)]
    pub(super) shrinking: ShrinkingArgs,
    /// The number of parallel runs for shrinking; by default one per core.
    #[arg(long, value_name = "N", help_heading = heading::EXECUTION)]
    pub(super) jobs: Option<usize>,
    /// Print JSON, like `sweep`.
    #[arg(long, help_heading = heading::OUTPUT)]
    pub(super) json: bool,
}

const AFTER_MERGE: &str = "\
A missing or interrupted shard is reported, and makes the result undecided (exit code 4)
unless a failure was found.";
