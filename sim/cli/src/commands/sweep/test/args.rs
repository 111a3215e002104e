//! Command-line arguments of `squall test`.

use crate::commands::sweep::args::{ShrinkingArgs, SweepArgs, SweepStrategy};
use crate::ops::finding_numbers::DEFAULT_OUT_DIR;
use crate::options::{LimitArgs, RequestArgs, heading};
use crate::output::formatting::shell_quote;

/// Arguments of `squall test`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(crate) struct TestArgs {
    /// A Compose file, or a scenario of real programs.
    #[arg(value_name = "FILE|NAME")]
    pub(super) scenario: String,
    #[command(flatten)]
    pub(crate) requests: RequestArgs,
    /// Test only these operations, and those that create their data: a name such as createOrder, a
    /// path such as /orders, or a pattern with `*`.
    #[arg(long, value_name = "NAME|PATH", help_heading = heading::SELECTION)]
    pub(super) only: Vec<String>,
    /// Override a scenario key, such as config.compare.wait=10s.
    #[arg(long = "set", value_name = "KEY=VALUE", help_heading = heading::SELECTION)]
    pub(crate) sets: Vec<String>,
    /// Run only one shard of the test, such as 2/8 or auto; `squall merge` combines them.
    #[arg(long, value_name = "I/N|auto", help_heading = heading::SELECTION)]
    shard: Option<String>,
    /// Exit with 1 on any warning that checks.allow does not list.
    #[arg(long, help_heading = heading::FAILURES)]
    deny_warnings: bool,
    /// A file of known findings, which are reported but do not fail the test.
    #[arg(long, value_name = "FILE", help_heading = heading::FAILURES)]
    baseline: Option<String>,
    /// Add new findings to the baseline file.
    #[arg(long, requires = "baseline", help_heading = heading::FAILURES)]
    write_baseline: bool,
    /// End after this long, which includes the trial of --api. Runs in progress are abandoned.
    #[arg(long = "for", value_name = "TIME", default_value = "10m")]
    #[arg(help_heading = heading::EXECUTION)]
    time_limit: String,
    /// The number of parallel runs; by default one per core.
    #[arg(long, value_name = "N", help_heading = heading::EXECUTION)]
    jobs: Option<usize>,
    #[command(flatten)]
    pub(crate) limit: LimitArgs,
    /// The output directory, from which the next test continues.
    #[arg(long, value_name = "DIR", default_value = DEFAULT_OUT_DIR)]
    #[arg(help_heading = heading::OUTPUT)]
    out: String,
    /// Also print the details of the API trial, the notes, and the differences that were ignored.
    #[arg(long, help_heading = heading::OUTPUT)]
    pub(super) verbose: bool,
    /// Print JSON: one object per line for each group of failures, the coverage and a summary.
    #[arg(long, help_heading = heading::OUTPUT)]
    pub(crate) json: bool,
}

const AFTER: &str = "\
The test sends requests that race or meet a fault, and compares the results with the service's own
sequential runs. Ordinary seeds get up to a fifth of the time, but wait for the first pass of those
experiments. Each finding is printed when it is confirmed, and `squall replay 1` shows the first.
The summary says how much was covered.

The next test with the same output directory repeats the findings, and then continues with what has
not been tried. `squall help guide test` has the details.";

impl TestArgs {
    /// Returns the sweep that this test is.
    pub(super) fn to_sweep(&self) -> SweepArgs {
        let own = self.clone();
        SweepArgs {
            scenarios: vec![own.scenario],
            seeds: None,
            sets: own.sets,
            requests: own.requests,
            shard: own.shard,
            grid: false,
            strategy: SweepStrategy::Test,
            bound: None,
            crash_points: None,
            crash_states: None,
            keep_duplicates: false,
            node_deviations: false,
            deny_warnings: own.deny_warnings,
            baseline: own.baseline,
            write_baseline: own.write_baseline,
            shrinking: ShrinkingArgs::default(),
            time_limit: Some(own.time_limit),
            jobs: own.jobs,
            stop_after: None,
            limit: own.limit,
            out: own.out,
            json: own.json,
        }
    }

    /// Formats the command that continues this test.
    pub(super) fn format_command(&self, program: &str) -> String {
        let flags = self.to_sweep().format_flags();
        let only = self.only.iter().map(|pattern| format!(" --only {}", shell_quote(pattern)));
        format!("{program} test {}{flags}{}", shell_quote(&self.scenario), only.collect::<String>())
    }
}
