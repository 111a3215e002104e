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
mod same_lines;
mod shard;
mod shrinking;
mod test;

pub(crate) use args::{MergeArgs, SweepArgs, SweepStrategy};
pub(crate) use merge::merge;
pub(crate) use test::{TestArgs, test};

use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::ops::baseline;
use crate::ops::inputs::{self, SelectedScenario};
use crate::ops::limits::job_count;
use crate::ops::skipping::select_runnable_scenarios;
use crate::output::formatting::{format_count, shell_quote};
use code_coverage::CoverageSummary;
use experiments::Dispatcher;
use host::SweepHost;
use progress::ProgressReporter;
use report::{ReportOptions, print_sweep_report};
use shrinking::{FinalGroups, Finalizer, ShrinkMode};
use squall_engine::scenario::GridCell;
use squall_engine::subject::Planner;
use squall_explore::code_coverage::Collector;
use squall_explore::controls::Controls;
use squall_explore::sweep::failures::FailureStore;
use squall_explore::sweep::{
    CrashPointResult, ExhaustiveOptions, Findings, KnownFailures, OutputDir, OutputDirError,
    Progress, RunSpace, Shard, Strategy, StrategyKind, Summary, Sweep, SweepError, SweepParams,
    SweepStatus, Variant, VariantSummary, search_exhaustively, sweep as run_all,
};
use std::mem::take;
use std::ops::RangeInclusive;
use std::path::Path;
use std::time::Duration;
use test::Test;

const DEFAULT_SEEDS: RangeInclusive<u64> = 0..=999;
/// How often the summary file is updated during a sweep.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(1);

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
    let sets = options.settings();
    let out = Some(Path::new(&options.out));
    let chosen = select_runnable_scenarios(catalogue, &options.scenarios, &sets, out, console)?;
    let mut variants = build_variants(chosen, options.grid)?;
    let dispatcher = pairs::prepare(options, &settings, &mut variants)?
        .map(|search| Dispatcher::new(Some(search), None, Duration::ZERO, console.clock));
    let prepared = PreparedSweep { settings, variants, dispatcher, test: None };
    run_sweep(catalogue, options, prepared, console)
}

/// A sweep whose scenarios have been loaded.
struct PreparedSweep<'a, 'c> {
    settings: SweepSettings,
    variants: Vec<Variant<'a>>,
    /// The source of the runs, if they are experiments.
    dispatcher: Option<Dispatcher<'c>>,
    test: Option<Test>,
}

fn run_sweep(
    catalogue: &Catalogue,
    options: &SweepArgs,
    PreparedSweep { settings, variants, dispatcher, test }: PreparedSweep<'_, '_>,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let shard = shard::resolve_shard(options.shard.as_deref(), console.environment)?;
    let (known, dir) = (read_known_failures(options)?, OutputDir::open(Path::new(&options.out))?);
    let leftovers = dir.recover()?;
    let seeds = if dispatcher.is_some() { 0..=u64::MAX } else { settings.seeds.clone() };
    let exhaustive = exhaustive::parse_options(options, &settings, &variants)?;
    let space = RunSpace { lanes: variants.len(), seeds, shard };
    let (jobs, findings) = (settings.jobs, Findings::with_baseline(known.clone()));
    let controls = Controls::default();
    let host = SweepHost::new(&dir, &controls, &settings, console);
    let mut search = match &dispatcher {
        Some(dispatcher) => Search::Experiments(dispatcher, test.as_ref()),
        None => Search::new(exhaustive, options, &settings, (&variants, shard), &host, console)?,
    };
    // Restart the deadline, so that estimating an exhaustive search does not use up `--for`.
    let host = SweepHost::new(&dir, &controls, &settings, console);
    print_heading(&settings, (&variants, shard, jobs), options, console)?;
    search.print_estimate(options.json, console)?;
    let (sets, stop_after) = (options.settings(), options.stop_after);
    let mut sweep = Sweep { lanes: variants, space, jobs, sets, stop_after, findings };
    resume::resume_killed_sweep(catalogue, &leftovers, &mut sweep, &host, console)?;
    let (swept, shards) = (sweep_params(options, &settings), &[sweep.space.shard]);
    let summary_builder = output::SummaryBuilder { swept: &swept, shards, variants: &sweep.lanes };
    let store = FailureStore::create(Path::new(&options.out), options.baseline.clone());
    let store = store.map_err(CliError::Usage)?;
    let storing =
        SweepHost { failures: Some((&store, &sweep)), dispatcher: dispatcher.as_ref(), ..host };
    let (progress, points, coverage) =
        run_with_progress(&sweep, &mut search, &storing, &summary_builder, &settings, console)?;
    let mut report = ReportOptions::new(options, test.as_ref(), &console.program);
    if let Some((test, dispatcher)) = test.as_ref().zip(dispatcher.as_ref()) {
        test::write_warnings(dispatcher, &sweep, &dir);
        let seeds = progress.tallies.last().expect("a test has seeds");
        report.test = Some(test.result(dispatcher, seeds, &known));
    } else if let Some(dispatcher) = &dispatcher
        && let Some(search) = &dispatcher.state().search
    {
        pairs::print_summary(&search.summary(), options.json, console)?;
    }
    let mode = settings.shrink_mode(shard);
    let ended = EndedSweep { sweep: &sweep, progress, points, coverage, store: &store, known };
    ended.finish(
        options,
        &Finalizer { catalogue, host: &host, jobs, mode },
        &summary_builder,
        report,
        console,
    )
}

/// A sweep whose runs have ended.
struct EndedSweep<'a> {
    sweep: &'a Sweep<'a>,
    progress: Progress,
    points: Vec<CrashPointResult>,
    coverage: Option<CoverageSummary>,
    store: &'a FailureStore,
    known: KnownFailures,
}

impl EndedSweep<'_> {
    /// Shrinks the failures, writes the files and prints the report. Returns the exit code.
    fn finish(
        self,
        options: &SweepArgs,
        finalizer: &Finalizer<'_>,
        summary_builder: &output::SummaryBuilder<'_>,
        mut report: ReportOptions<'_>,
        console: &mut Console<'_>,
    ) -> Result<Exit, CliError> {
        let EndedSweep { sweep, progress, points, coverage, store, known } = self;
        let (catalogue, host, dir) = (finalizer.catalogue, finalizer.host, finalizer.host.dir);
        let state =
            if (host.interrupted)() { SweepStatus::Interrupted } else { SweepStatus::Finished };
        let deadline = measuring::deadline(finalizer.mode, console);
        let mut finished = finalizer.finalize(&progress.findings, console)?;
        report.obstacles = take(&mut finished.obstacles);
        report.faults = take(&mut finished.faults);
        report.variants = take(&mut finished.variants);
        dir.record_message(store.save(report.variants.clone().into_iter().collect()));
        let mut summary = summary_builder.build_summary(&progress, finished, state);
        let exit = output::conclude(&mut summary, report.test.as_mut());
        let failures = shrinking::with_variants(&summary.groups, &report.variants);
        let paths = output::host_paths(&summary, &options.out, console);
        let warnings = report.test.iter().flat_map(|result| result.warnings.clone());
        let findings = Vec::from_iter(failures.iter().cloned().chain(warnings));
        output::note_secrets(&sweep.lanes, &findings, console);
        let traced = output::write_traces(catalogue, &failures, host, &mut report.lines);
        report.gather_same_lines(&mut summary);
        let written = traced.and_then(|divergence| {
            output::write_results(&summary, report.test.as_ref(), dir, &paths)?;
            if let Some(path) = options.baseline.as_ref().filter(|_| options.write_baseline) {
                baseline::write_baseline(path, known, &findings)?;
            }
            dir.mark_reported(&|repro| resume::is_from_swept_scenario(sweep, repro))?;
            Ok(divergence)
        });
        print_sweep_report(&summary, coverage.as_ref(), &report, console)?;
        if options.crash_points.is_some() {
            crash_points::report_crash_points(&points, dir, options.json, console)?;
        }
        output::warn_about_earlier_repros(&failures, dir, &options.out, console)?;
        github::report_to_github(&summary, &report, &paths, console)?;
        // Check for write errors only now, so that the findings are printed even if writing failed.
        if let Some(cause) = written? {
            console.flush()?;
            cause.report_divergence(console);
            return Ok(Exit::Nondeterministic);
        }
        measuring::measure_failures(catalogue, &summary, &failures, (host, deadline), exit, console)
    }
}

/// Reports a test that ends before its first run, because its operations are not worth any.
fn report_without_runs(
    options: &SweepArgs,
    settings: &SweepSettings,
    shard: Shard,
    test: &Test,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let (swept, dir) = (sweep_params(options, settings), OutputDir::open(Path::new(&options.out))?);
    let builder = output::SummaryBuilder { swept: &swept, shards: &[shard], variants: &[] };
    let (scenario, state) = (test.scenario().to_string(), SweepStatus::Finished);
    let mut summary = Summary {
        lanes: vec![VariantSummary { scenario, cell: Vec::new(), tally: Default::default() }],
        ..builder.build_summary(&Progress::default(), FinalGroups::default(), state)
    };
    let mut report = ReportOptions::new(options, Some(test), &console.program);
    let exit = output::conclude(&mut summary, Some(report.test.insert(test.result_without_runs())));
    let paths = output::host_paths(&summary, &options.out, console);
    output::write_results(&summary, report.test.as_ref(), &dir, &paths)?;
    print_sweep_report(&summary, None, &report, console)?;
    github::report_to_github(&summary, &report, &paths, console)?;
    Ok(exit)
}

fn read_known_failures(options: &SweepArgs) -> Result<KnownFailures, CliError> {
    match &options.baseline {
        Some(path) => baseline::read_baseline(path, options.write_baseline),
        None => Ok(KnownFailures::default()),
    }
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

/// How a sweep chooses its runs.
enum Search<'a> {
    Planned(Box<dyn Strategy + 'a>),
    Experiments(&'a Dispatcher<'a>, Option<&'a Test>),
    Exhaustive { options: ExhaustiveOptions, estimate: Option<u64> },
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

/// Returns the parameters that identify this sweep in its summary.
fn sweep_params(options: &SweepArgs, settings: &SweepSettings) -> SweepParams {
    let strategy = match settings.bound {
        Some(bound) => exhaustive::describe_search(options, bound),
        None => options.strategy.name().to_string(),
    };
    SweepParams {
        first_seed: *settings.seeds.start(),
        last_seed: *settings.seeds.end(),
        strategy,
        sets: options.settings(),
    }
}

/// Runs all seeds, displaying progress and periodically saving the summary. Writes the code
/// coverage files. Returns the progress, the results of `--crash-points` and the code coverage.
fn run_with_progress(
    sweep: &Sweep<'_>,
    search: &mut Search<'_>,
    host: &SweepHost<'_>,
    summary_builder: &output::SummaryBuilder<'_>,
    settings: &SweepSettings,
    console: &mut Console<'_>,
) -> Result<(Progress, Vec<CrashPointResult>, Option<CoverageSummary>), CliError> {
    code_coverage::remove_files(host.dir)?;
    let (collector, boots) = (Collector::default(), boots::BootCosts::default());
    let host = &SweepHost { coverage: Some(&collector), boots: Some(&boots), ..*host };
    let test = if let Search::Experiments(_, test) = search { *test } else { None };
    let save_summary = |progress: &Progress| {
        if let Some((test, dispatcher)) = test.zip(host.dispatcher) {
            test.save_progress(dispatcher, host.dir);
        }
        if let Some((store, _)) = host.failures {
            host.dir.record_message(store.save(Default::default()));
        }
        let found = FinalGroups {
            groups: progress.findings.sorted_by_severity(),
            ..FinalGroups::default()
        };
        host.dir.write_summary(&summary_builder.build_summary(
            progress,
            found,
            SweepStatus::Running,
        ))
    };
    save_summary(&Progress::initial(sweep))?;
    let runs = match search {
        Search::Planned(_) => Some(sweep.space.run_count()).filter(|runs| *runs < u64::MAX),
        Search::Exhaustive { .. } | Search::Experiments(..) => None,
    };
    let mut reporter = ProgressReporter::new(console, runs, settings.time_limit);
    let mut last_saved = (console.clock)();
    let mut on_progress = |progress: &dyn Fn() -> Progress| {
        let now = (console.clock)();
        let due = now.saturating_sub(last_saved) >= CHECKPOINT_INTERVAL;
        if !due && !reporter.is_due(console) {
            return;
        }
        let progress = progress();
        if due {
            last_saved = now;
            host.dir.record_error(save_summary(&progress));
        }
        if reporter.is_due(console) {
            reporter.update(&progress, console);
        }
    };
    let progress = match search {
        Search::Experiments(dispatcher, _) => {
            run_all(sweep, dispatcher, host, &mut on_progress).map(|done| (done, Vec::new()))
        }
        Search::Planned(strategy) => {
            run_all(sweep, &mut **strategy, host, &mut on_progress).map(|done| (done, Vec::new()))
        }
        Search::Exhaustive { options, .. } => {
            search_exhaustively(sweep, settings.seeds.clone(), options, host, &mut on_progress)
        }
    };
    reporter.finish();
    let (progress, points) = progress?;
    if let Some(note) = boots.describe() {
        console.eprint_line(&format!("squall: {note}"));
    }
    host.dir.record_error(save_summary(&progress));
    Ok((progress, points, code_coverage::write_files(&collector.take(), host.dir)))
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

/// Prints the heading line before the first run starts.
fn print_heading(
    settings: &SweepSettings,
    (variants, shard, jobs): (&[Variant<'_>], Shard, usize),
    options: &SweepArgs,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let (first, last) = (settings.seeds.start(), settings.seeds.end());
    let seeds = match settings.is_bounded {
        _ if options.crash_points.is_some() => format!("seed {first}, every crash point"),
        _ if options.strategy == SweepStrategy::Pairs => format!("seed {first}, experiments"),
        _ if options.strategy == SweepStrategy::Test => "test".to_string(),
        _ if settings.bound.is_some() && first == last => format!("seed {first}"),
        true => format!("seeds {first} to {last}"),
        false => format!("seeds from {first}"),
    };
    let description = match variants {
        [variant] => variant.called.clone(),
        [variant, _] if options.strategy == SweepStrategy::Test => variant.called.clone(),
        variants if options.grid => format_count(variants.len() as u64, "cell"),
        variants => format_count(variants.len() as u64, "scenario"),
    };
    let time_limit = options
        .time_limit
        .as_ref()
        .map(|time_limit| format!(" · for {time_limit}"))
        .unwrap_or_default();
    let shard_label = match shard {
        Shard::WHOLE => String::new(),
        shard => format!(" · shard {shard}"),
    };
    let jobs = format_count(jobs as u64, "job");
    let line = format!(
        "{seeds} · {description}{shard_label} · {jobs}{time_limit} · results in {}",
        shell_quote(&options.out)
    );
    // The first line of a test's output is its result.
    if options.json || options.strategy == SweepStrategy::Test {
        console.eprint_line(&line);
    } else {
        console.print_title(&line)?;
    }
    Ok(())
}
