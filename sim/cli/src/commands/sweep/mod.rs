//! Implements `squall sweep`, which runs many seeds in parallel and groups the failures.

mod args;
mod boots;
mod code_coverage;
mod crash_points;
mod exhaustive;
mod experiments;
mod github;
mod host;
mod junit;
mod measuring;
mod merge;
mod output;
mod pairs;
mod progress;
mod recheck;
mod report;
mod resume;
mod runner;
mod same_lines;
mod shard;
mod shrinking;
mod sweep_report;
mod test;

pub(crate) use args::{MergeArgs, SweepArgs, SweepStrategy};
pub(crate) use merge::merge;
pub(crate) use test::{TestArgs, test};

use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::ops::inputs::{self, SelectedScenario};
use crate::ops::limits::job_count;
use crate::ops::skipping::select_runnable_scenarios;
use crate::output::formatting::format_count;
use experiments::Dispatcher;
use host::SweepHost;
use runner::{Runner, Search};
use shrinking::ShrinkMode;
use squall_engine::scenario::GridCell;
use squall_engine::subject::Planner;
use squall_explore::sweep::{
    ExhaustiveOptions, OutputDirError, Shard, Strategy, StrategyKind, SweepError, Variant,
};
use std::ops::RangeInclusive;
use std::path::Path;
use std::time::Duration;
use sweep_report::SweepReport;

const DEFAULT_SEEDS: RangeInclusive<u64> = 0..=999;

impl From<OutputDirError> for CliError {
    fn from(error: OutputDirError) -> CliError {
        CliError::Usage(error.to_string())
    }
}

impl From<SweepError> for CliError {
    fn from(error: SweepError) -> CliError {
        match error {
            SweepError::Scenario(error) => CliError::Scenario(error),
            SweepError::Words(message) => CliError::Usage(message),
        }
    }
}

/// Runs `squall sweep` and returns the exit code.
pub(crate) fn sweep(
    catalogue: &Catalogue,
    options: &SweepArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let settings = SweepSettings::new(options)?;
    let locked = output::withdraw_pass(Path::new(&options.out))?;
    let sets = options.settings();
    let out = Some(Path::new(&options.out));
    let chosen = select_runnable_scenarios(catalogue, &options.scenarios, &sets, out, console)?;
    let mut variants = build_variants(chosen, options.grid)?;
    let dispatcher = pairs::prepare(options, &settings, &mut variants)?
        .map(|search| Dispatcher::new(Some(search), None, Duration::ZERO, console.clock));
    let runner = Runner::open(catalogue, options, &settings, locked, console)?;
    let exhaustive = exhaustive::parse_options(options, &settings, &variants)?;
    let (runs, host) = ((&variants[..], runner.shard), runner.host(console));
    let mut search = match &dispatcher {
        Some(dispatcher) => Search::Experiments(dispatcher),
        None => Search::new(exhaustive, options, &settings, runs, &host, console)?,
    };
    // Restart the deadline, so that estimating an exhaustive search does not use up `--for`.
    let host = runner.host(console);
    let heading = runner.format_heading(&describe_runs(&settings, &variants, options));
    if options.json {
        console.eprint_line(&heading);
    } else {
        console.print_title(&heading)?;
    }
    search.print_estimate(options.json, console)?;
    let sweep = runner.prepare(variants, &search, &host, console)?;
    let ended = runner.search(&sweep, &mut search, &host, console)?;
    if let Some(dispatcher) = &dispatcher
        && let Some(search) = &dispatcher.state().search
    {
        pairs::print_summary(&search.summary(), options.json, console)?;
    }
    let mode = settings.shrink_mode(runner.shard);
    let host = SweepHost { deadline: measuring::deadline(mode, console), ..host };
    let command = options.format_rerun_command(&console.program);
    runner.finish(ended, &host, mode, &mut SweepReport { is_merge: false }, command, console)
}

/// Creates a strategy, and warns if it has no faults to vary.
fn build_strategy<'a>(
    kind: StrategyKind,
    variants: &[Variant<'a>],
    console: &mut Console<'_>,
) -> Result<Box<dyn Strategy + 'a>, CliError> {
    if kind.lacks_chaos(variants)? {
        let name = kind.name();
        console.eprint_line(&format!("squall: --strategy {name} has no [chaos] to vary"));
    }
    Ok(kind.build_strategy(variants)?)
}

impl<'a> Search<'a> {
    fn new(
        exhaustive: Option<ExhaustiveOptions>,
        options: &SweepArgs,
        settings: &SweepSettings,
        runs: (&[Variant<'a>], Shard),
        host: &SweepHost<'_>,
        console: &mut Console<'_>,
    ) -> Result<Self, CliError> {
        match (exhaustive, options.strategy) {
            (Some(search), _) => Search::exhaustive(search, settings, runs, host),
            (None, SweepStrategy::Random(kind)) => {
                build_strategy(kind, runs.0, console).map(Search::Planned)
            }
            (None, _) => {
                unreachable!("an exhaustive search has a bound, and experiments a dispatcher")
            }
        }
    }

    fn exhaustive(
        options: ExhaustiveOptions,
        settings: &SweepSettings,
        runs: (&[Variant<'_>], Shard),
        host: &SweepHost<'_>,
    ) -> Result<Self, CliError> {
        let estimate = match options.crash_nodes {
            Some(_) => None,
            None => Some(exhaustive::estimate_runs(settings, &options, runs, host)?),
        };
        Ok(Search::Exhaustive { options, estimate })
    }

    fn print_estimate(&self, as_json: bool, console: &mut Console<'_>) -> Result<(), CliError> {
        let Search::Exhaustive { options, estimate: Some(runs) } = self else { return Ok(()) };
        exhaustive::print_estimate(*runs, options.bound, as_json, console)
    }
}

/// Parsed and validated command-line options of a sweep.
struct SweepSettings {
    seeds: RangeInclusive<u64>,
    /// The bound of an exhaustive search.
    bound: Option<u32>,
    /// Whether the seed range has an upper bound.
    is_bounded: bool,
    jobs: usize,
    time_limit: Option<Duration>,
    handler_timeout: Duration,
    /// Time limit for shrinking, or `None` if shrinking is disabled.
    shrink_limit: Option<Duration>,
}

impl SweepSettings {
    fn new(options: &SweepArgs) -> Result<SweepSettings, CliError> {
        let time_limit = options
            .time_limit
            .as_deref()
            .map(|text| inputs::parse_duration("--for", text))
            .transpose()?;
        let bound = exhaustive::parse_bound(options)?;
        let is_pairs = options.strategy == SweepStrategy::Pairs;
        let seeds = match &options.seeds {
            Some(text) => inputs::parse_seed_range(text)?,
            None if bound.is_some() || is_pairs => 0..=0,
            None if time_limit.is_some() => 0..=u64::MAX,
            None => DEFAULT_SEEDS,
        };
        let jobs = job_count(options.jobs)?;
        let is_bounded = options.seeds.is_some() || time_limit.is_none() || bound.is_some();
        let handler_timeout = options.limit.parse_handler_timeout()?;
        let shrink_limit = options.shrinking.time_limit()?;
        Ok(SweepSettings {
            seeds,
            bound,
            is_bounded,
            jobs,
            time_limit,
            handler_timeout,
            shrink_limit,
        })
    }

    /// Returns the shrink mode. A sharded sweep leaves shrinking to `squall merge`.
    fn shrink_mode(&self, shard: Shard) -> ShrinkMode {
        match self.shrink_limit {
            _ if shard != Shard::WHOLE => ShrinkMode::Deferred,
            Some(time_limit) => ShrinkMode::Shrink(time_limit),
            None => ShrinkMode::Disabled,
        }
    }
}

/// Returns one variant per scenario, or one per grid cell if `grid` is true.
fn build_variants<'a>(
    chosen: Vec<SelectedScenario<'a>>,
    grid: bool,
) -> Result<Vec<Variant<'a>>, CliError> {
    let mut variants = Vec::new();
    for SelectedScenario { name, planner } in chosen {
        if !grid {
            variants.push(Variant { called: name, cell: Vec::new(), planner });
            continue;
        }
        for GridCell { keys, document } in planner.document().grid_cells()? {
            let planner = Planner::new(planner.subject(), document)?;
            variants.push(Variant { called: name.clone(), cell: keys, planner });
        }
    }
    Ok(variants)
}

/// Names the seeds and the scenarios, for the heading.
fn describe_runs(
    settings: &SweepSettings,
    variants: &[Variant<'_>],
    options: &SweepArgs,
) -> String {
    let (first, last) = (settings.seeds.start(), settings.seeds.end());
    let seeds = match settings.is_bounded {
        _ if options.crash_points.is_some() => format!("seed {first}, every crash point"),
        _ if options.strategy == SweepStrategy::Pairs => format!("seed {first}, experiments"),
        _ if settings.bound.is_some() && first == last => format!("seed {first}"),
        true => format!("seeds {first} to {last}"),
        false => format!("seeds from {first}"),
    };
    let description = match variants {
        [variant] => variant.called.clone(),
        variants if options.grid => format_count(variants.len() as u64, "cell"),
        variants => format_count(variants.len() as u64, "scenario"),
    };
    format!("{seeds} · {description}")
}
