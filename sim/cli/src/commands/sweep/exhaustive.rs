//! The options and the output of `--strategy exhaustive`.

use super::args::{SweepArgs, SweepStrategy};
use super::host::SweepHost;
use super::{SweepSettings, crash_points};
use crate::host::console::Console;
use crate::host::exit::CliError;
use crate::output::formatting::format_count;
use squall_explore::sweep::{
    ExhaustiveOptions, Shard, Summary, Variant, VariantSummary, estimate_search_runs,
};

/// Returns the bound if the strategy is `exhaustive`, which `--crash-points` implies.
pub(super) fn parse_bound(options: &SweepArgs) -> Result<Option<u32>, CliError> {
    if options.crash_points.is_some() {
        return Ok(options.bound.or(Some(1)));
    }
    let message = match (options.strategy, options.bound) {
        (SweepStrategy::Exhaustive, Some(_))
        | (SweepStrategy::Random(_) | SweepStrategy::Pairs | SweepStrategy::Test, None) => {
            return Ok(options.bound);
        }
        (SweepStrategy::Exhaustive, None) => {
            "--strategy exhaustive needs --bound, such as --bound 2"
        }
        (SweepStrategy::Random(_) | SweepStrategy::Pairs | SweepStrategy::Test, Some(_)) => {
            "--bound needs --strategy exhaustive"
        }
    };
    Err(CliError::Usage(message.to_string()))
}

/// Returns the settings of the exhaustive search, if the sweep is one.
pub(super) fn parse_options(
    options: &SweepArgs,
    settings: &SweepSettings,
    variants: &[Variant<'_>],
) -> Result<Option<ExhaustiveOptions>, CliError> {
    let has_programs =
        variants.iter().any(|variant| variant.planner.subject().capabilities().external_processes);
    let flags = [
        ("--crash-states", options.crash_states.is_some()),
        ("--keep-duplicates", options.keep_duplicates),
    ];
    if let Some((flag, _)) = flags.into_iter().find(|(_, is_set)| *is_set)
        && !(has_programs && settings.bound.is_some())
    {
        return Err(CliError::Usage(format!("{flag} needs an exhaustive search of real programs")));
    }
    let Some(mut search) = settings.bound.map(ExhaustiveOptions::new) else { return Ok(None) };
    search.crash_nodes = crash_points::parse_nodes(options, settings, variants)?;
    search.crash_states = options.crash_states.unwrap_or(search.crash_states);
    search.keeps_duplicates = options.keep_duplicates;
    search.node_deviations = options.node_deviations;
    Ok(Some(search))
}

/// Describes a search, so that shards with different settings are not merged.
pub(super) fn describe_search(options: &SweepArgs, bound: u32) -> String {
    let mut text = format!("{} --bound {bound}", SweepStrategy::Exhaustive.name());
    text.extend(options.crash_points.iter().map(|nodes| format!(" --crash-points {nodes}")));
    text.extend(options.crash_states.map(|limit| format!(" --crash-states {limit}")));
    text.extend(options.keep_duplicates.then_some(" --keep-duplicates"));
    text.extend(options.node_deviations.then_some(" --node-deviations"));
    text
}

/// Estimates the number of runs in this shard, to two significant digits. The first seed stands for
/// all of them.
pub(super) fn estimate_runs(
    settings: &SweepSettings,
    search: &ExhaustiveOptions,
    (variants, shard): (&[Variant<'_>], Shard),
    host: &SweepHost<'_>,
) -> Result<u64, CliError> {
    let (first, last) = (*settings.seeds.start(), *settings.seeds.end());
    let mut runs: u64 = 0;
    for variant in variants {
        runs = runs.saturating_add(estimate_search_runs(variant, first, search, host)?);
    }
    let runs = runs.saturating_mul((last - first).saturating_add(1)).div_ceil(shard.count());
    let unit = 10_u64.pow(runs.max(1).ilog10().saturating_sub(1));
    Ok(runs - runs % unit)
}

pub(super) fn print_estimate(
    runs: u64,
    bound: u32,
    as_json: bool,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let deviations = format_count(bound.into(), "deviation");
    let line = format!("about {} with at most {deviations}", format_count(runs, "run"));
    if as_json {
        console.eprint_line(&line);
        return Ok(());
    }
    console.print_line(&line)?;
    console.flush()
}

pub(super) fn has_all_shards(summary: &Summary) -> bool {
    summary.shards.first().is_some_and(|shard| shard.count() == summary.shards.len() as u64)
}

/// States what the search of a variant covered. The result is empty for other strategies.
pub(super) fn describe_coverage(summary: &Summary, variant: &VariantSummary) -> Vec<String> {
    variant.tally.bounded().map(|it| it.describe(has_all_shards(summary))).unwrap_or_default()
}

/// Returns true if the search of some variant was stopped before its bound.
pub(super) fn is_cut_short(summary: &Summary) -> bool {
    summary.lanes.iter().any(|variant| variant.tally.is_cut_short())
}
