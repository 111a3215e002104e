//! The result files of a test that has ended with an error.

use crate::commands::sweep::junit::{CaseStatus, TestCase, format_junit_report};
use crate::commands::sweep::output::{SummaryBuilder, host_paths};
use crate::commands::sweep::report::Report;
use crate::commands::sweep::{SweepArgs, shard};
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::ops::test_result::TestResult;
use squall_explore::sweep::{
    OutputDir, Shard, Summary, SweepParams, SweepStatus, VariantSummary, read_summary,
};
use std::path::Path;

/// The error's own message can quote the scenario, and so its secrets.
const HEADLINE: &str = "error: the test has no result; its standard error has the reason";

/// Writes the error to `junit.xml` and `summary.json`, if the output directory exists. A summary
/// keeps its findings, and one that cannot be read is left alone.
pub(super) fn record(
    options: &SweepArgs,
    error: &CliError,
    console: &Console<'_>,
) -> Result<(), CliError> {
    let out = Path::new(&options.out);
    if !out.is_dir() || matches!(error, CliError::BrokenPipe) {
        return Ok(());
    }
    let (dir, mut summary) = (OutputDir::open(out)?, build_empty_summary(options, console));
    let junit = format_junit_report(&[TestCase {
        name: format!("{}: coverage", options.scenarios[0]),
        seconds: 0.0,
        status: CaseStatus::Error,
        failure_text: ["error".to_string(), HEADLINE.to_string(), String::new()],
    }]);
    dir.write("junit.xml", host_paths(&summary, &options.out, console).redact(&junit).as_bytes())?;
    let mut result = TestResult::default();
    if dir.file_path("summary.json").exists() {
        summary = read_summary(out)?;
        result = TestResult::read(out)?.unwrap_or_default();
    }
    if summary.state == SweepStatus::Finished {
        summary.state = SweepStatus::Interrupted;
    }
    let exit = if matches!(error, CliError::Hang(_)) { Exit::Undecided } else { Exit::Usage };
    summary.exit = exit.code();
    result.headline = HEADLINE.to_string();
    Ok(result.write_summary(&summary, &dir)?)
}

fn build_empty_summary(options: &SweepArgs, console: &Console<'_>) -> Summary {
    let (strategy, sets) = (options.strategy.name().to_string(), options.settings());
    let swept = SweepParams { first_seed: 0, last_seed: u64::MAX, strategy, sets };
    let shard = shard::resolve_shard(options.shard.as_deref(), console.environment);
    let shards = [shard.unwrap_or(Shard::WHOLE)];
    let builder = SummaryBuilder { swept: &swept, shards: &shards, variants: &[] };
    let mut summary =
        builder.build_summary(&Default::default(), Default::default(), SweepStatus::Interrupted);
    let scenario = options.scenarios[0].clone();
    summary.lanes = vec![VariantSummary { scenario, cell: Vec::new(), tally: Default::default() }];
    summary
}
