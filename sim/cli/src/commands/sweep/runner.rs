//! The stages that `squall sweep` and `squall test` share: resuming, searching, and saving the
//! findings. A command gives each stage a host with its limits, and the last one its report.

use super::code_coverage::{self, CoverageSummary};
use super::experiments::Dispatcher;
use super::host::SweepHost;
use super::progress::ProgressReporter;
use super::report::{Report, ReportOptions, print_report};
use super::shrinking::{self, FinalGroups, Finalizer, ShrinkMode};
use super::{
    SweepArgs, SweepSettings, boots, crash_points, exhaustive, github, measuring, output, resume,
    shard,
};
use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::ops::baseline;
use crate::output::formatting::{format_count, shell_quote};
use squall_explore::code_coverage::Collector;
use squall_explore::controls::Controls;
use squall_explore::sweep::failures::FailureStore;
use squall_explore::sweep::{
    CrashPointResult, ExhaustiveOptions, Findings, KnownFailures, OutputDir, OutputDirError,
    Progress, RecoveredSweep, RunSpace, Shard, Strategy, Sweep, SweepParams, SweepStatus, Variant,
    VariantSummary, search_exhaustively, sweep as run_all,
};
use std::mem::take;
use std::path::Path;
use std::time::Duration;

/// How often the summary file is updated during a sweep.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(1);

/// How a sweep chooses its runs.
pub(super) enum Search<'a> {
    Planned(Box<dyn Strategy + 'a>),
    Experiments(&'a Dispatcher<'a>),
    Exhaustive { options: ExhaustiveOptions, estimate: Option<u64> },
}

/// A sweep whose runs have ended.
pub(super) struct EndedSweep<'a> {
    sweep: &'a Sweep<'a>,
    pub(super) progress: Progress,
    points: Vec<CrashPointResult>,
    coverage: Option<CoverageSummary>,
    store: FailureStore,
}

pub(super) struct Runner<'a> {
    catalogue: &'a Catalogue,
    pub(super) options: &'a SweepArgs,
    pub(super) settings: &'a SweepSettings,
    pub(super) shard: Shard,
    pub(super) known: KnownFailures,
    swept: SweepParams,
    dir: OutputDir,
    leftovers: RecoveredSweep,
    controls: Controls,
}

impl<'a> Runner<'a> {
    /// Creates and locks the output directory, unless it is `locked` already.
    pub(super) fn open(
        catalogue: &'a Catalogue,
        options: &'a SweepArgs,
        settings: &'a SweepSettings,
        locked: Option<OutputDir>,
        console: &Console<'_>,
    ) -> Result<Runner<'a>, CliError> {
        let shard = shard::resolve_shard(options.shard.as_deref(), console.environment)?;
        let known = read_known_failures(options)?;
        let dir = locked.map_or_else(|| OutputDir::open(Path::new(&options.out)), Ok)?;
        let leftovers = dir.recover()?;
        let (swept, controls) = (sweep_params(options, settings), Controls::default());
        Ok(Runner { catalogue, options, settings, shard, known, swept, dir, leftovers, controls })
    }

    /// Returns a host whose time limit starts now.
    pub(super) fn host<'h, 'c: 'h>(&'h self, console: &Console<'c>) -> SweepHost<'h> {
        SweepHost::new(&self.dir, &self.controls, self.settings, console)
    }

    /// Formats the line that precedes the first run. It begins with `runs`.
    pub(super) fn format_heading(&self, runs: &str) -> String {
        let mut parts = vec![runs.to_string()];
        if self.shard != Shard::WHOLE {
            parts.push(format!("shard {}", self.shard));
        }
        parts.push(format_count(self.settings.jobs as u64, "job"));
        parts.extend(self.options.time_limit.iter().map(|limit| format!("for {limit}")));
        parts.push(format!("results in {}", shell_quote(&self.options.out)));
        parts.join(" · ")
    }

    fn summary_builder<'s>(&'s self, variants: &'s [Variant<'s>]) -> output::SummaryBuilder<'s> {
        let shards = std::slice::from_ref(&self.shard);
        output::SummaryBuilder { swept: &self.swept, shards, variants }
    }

    /// Returns the sweep of `lanes`, with the findings that a killed one has left.
    pub(super) fn prepare<'v>(
        &self,
        lanes: Vec<Variant<'v>>,
        search: &Search<'_>,
        host: &SweepHost<'_>,
        console: &mut Console<'_>,
    ) -> Result<Sweep<'v>, CliError> {
        let seeds = match search {
            Search::Experiments(_) => 0..=u64::MAX,
            Search::Planned(_) | Search::Exhaustive { .. } => self.settings.seeds.clone(),
        };
        let mut sweep = Sweep {
            space: RunSpace { lanes: lanes.len(), seeds, shard: self.shard },
            lanes,
            jobs: self.settings.jobs,
            sets: self.options.settings(),
            stop_after: self.options.stop_after,
            findings: Findings::with_baseline(self.known.clone()),
        };
        resume::resume_killed_sweep(self.catalogue, &self.leftovers, &mut sweep, host, console)?;
        Ok(sweep)
    }

    pub(super) fn search<'s>(
        &self,
        sweep: &'s Sweep<'s>,
        search: &mut Search<'_>,
        host: &SweepHost<'_>,
        console: &mut Console<'_>,
    ) -> Result<EndedSweep<'s>, CliError> {
        let SweepArgs { out, baseline, .. } = self.options;
        let store =
            FailureStore::create(Path::new(out), baseline.clone()).map_err(CliError::Usage)?;
        let dispatcher = match search {
            Search::Experiments(dispatcher) => Some(*dispatcher),
            Search::Planned(_) | Search::Exhaustive { .. } => None,
        };
        let host = SweepHost { failures: Some((&store, sweep)), dispatcher, ..*host };
        let builder = self.summary_builder(&sweep.lanes);
        let (progress, points, coverage) =
            run_with_progress(sweep, search, &host, &builder, self.settings, console)?;
        Ok(EndedSweep { sweep, progress, points, coverage, store })
    }

    /// Shrinks the failures, writes the files and prints the report, in which `command` repeats the
    /// sweep. Then measures the failures until the host's deadline, if it has one.
    pub(super) fn finish(
        &self,
        EndedSweep { sweep, progress, points, coverage, store }: EndedSweep<'_>,
        host: &SweepHost<'_>,
        mode: ShrinkMode,
        report: &mut dyn Report,
        command: String,
        console: &mut Console<'_>,
    ) -> Result<Exit, CliError> {
        let Runner { catalogue, options, dir, .. } = self;
        let state = final_state(console);
        let finalizer = Finalizer { catalogue, host, jobs: sweep.jobs, mode };
        let mut finished = finalizer.finalize(&progress.findings, console)?;
        let mut details = ReportOptions::new(options, command);
        details.obstacles = take(&mut finished.obstacles);
        details.faults = take(&mut finished.faults);
        details.variants = take(&mut finished.variants);
        dir.record_message(store.save(details.variants.clone().into_iter().collect()));
        let mut summary =
            self.summary_builder(&sweep.lanes).build_summary(&progress, finished, state);
        let failures = shrinking::with_variants(&summary.groups, &details.variants);
        let paths = output::host_paths(&summary, &options.out, console);
        let findings = [&failures, report.warnings()].concat();
        output::note_secrets(&sweep.lanes, &findings, console);
        output::store_causes(catalogue, &failures, dir);
        let traced = output::write_traces(catalogue, &failures, host, &mut details.lines, console);
        let exit = report.conclude(&mut summary, &mut details.lines);
        let written = traced.and_then(|divergence| {
            output::write_results(&summary, report, dir, &paths)?;
            if let Some(path) = options.baseline.as_ref().filter(|_| options.write_baseline) {
                baseline::write_baseline(path, self.known.clone(), &findings)?;
            }
            dir.mark_reported(&|repro| resume::is_from_swept_scenario(sweep, repro))?;
            Ok(divergence)
        });
        print_report(&summary, report, coverage.as_ref(), &details, console)?;
        if options.crash_points.is_some() {
            crash_points::report_crash_points(&points, dir, options.json, console)?;
        }
        if !options.write_baseline
            && findings.iter().any(|finding| self.known.has_outdated_entry(finding))
        {
            console.eprint_line(
                "squall: warning: the baseline names only the first field of a finding, which can \
                 hide a new bug; write it again with --write-baseline",
            );
        }
        output::warn_about_earlier_repros(&failures, dir, &options.out, console)?;
        github::report_to_github(&summary, report, &details, &paths, console)?;
        // Check for write errors only now, so that the findings are printed even if writing failed.
        if let Some(cause) = written? {
            console.flush()?;
            cause.report_divergence(console);
            return Ok(Exit::Nondeterministic);
        }
        let limit = (host, host.deadline);
        measuring::measure_failures(catalogue, &summary, &failures, limit, exit, console)
    }

    /// Like [`Runner::finish`], for a command that ends before the first run of `scenario`.
    pub(super) fn finish_without_runs(
        &self,
        scenario: String,
        report: &mut dyn Report,
        command: String,
        console: &mut Console<'_>,
    ) -> Result<Exit, CliError> {
        let (builder, state) = (self.summary_builder(&[]), final_state(console));
        let mut summary =
            builder.build_summary(&Progress::default(), FinalGroups::default(), state);
        summary.lanes =
            vec![VariantSummary { scenario, cell: Vec::new(), tally: Default::default() }];
        let mut details = ReportOptions::new(self.options, command);
        let exit = report.conclude(&mut summary, &mut details.lines);
        let paths = output::host_paths(&summary, &self.options.out, console);
        output::write_results(&summary, report, &self.dir, &paths)?;
        print_report(&summary, report, None, &details, console)?;
        github::report_to_github(&summary, report, &details, &paths, console)?;
        Ok(if state == SweepStatus::Interrupted { Exit::Interrupted } else { exit })
    }
}

fn final_state(console: &Console<'_>) -> SweepStatus {
    if (console.interrupted)() { SweepStatus::Interrupted } else { SweepStatus::Finished }
}

pub(super) fn read_known_failures(options: &SweepArgs) -> Result<KnownFailures, CliError> {
    match &options.baseline {
        Some(path) => baseline::read_baseline(path, options.write_baseline),
        None => Ok(KnownFailures::default()),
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

/// Saves what a sweep that is still running has found.
fn save_checkpoint(
    sweep: &Sweep<'_>,
    progress: &Progress,
    host: &SweepHost<'_>,
    summary_builder: &output::SummaryBuilder<'_>,
) -> Result<(), OutputDirError> {
    if let Some(observer) = host.observer {
        observer.save_progress(sweep, host.dir);
    }
    if let Some((store, _)) = host.failures {
        host.dir.record_message(store.save(Default::default()));
    }
    let found =
        FinalGroups { groups: progress.findings.sorted_by_severity(), ..FinalGroups::default() };
    host.dir.write_summary(&summary_builder.build_summary(progress, found, SweepStatus::Running))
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
    let save_summary =
        |progress: &Progress| save_checkpoint(sweep, progress, host, summary_builder);
    save_summary(&Progress::initial(sweep))?;
    let runs = match search {
        Search::Planned(_) => Some(sweep.space.run_count()).filter(|runs| *runs < u64::MAX),
        Search::Exhaustive { .. } | Search::Experiments(..) => None,
    };
    let mut reporter =
        host.observer.is_none().then(|| ProgressReporter::new(console, runs, settings.time_limit));
    let mut last_saved = (console.clock)();
    let mut on_progress = |progress: &dyn Fn() -> Progress| {
        let now = (console.clock)();
        let due = now.saturating_sub(last_saved) >= CHECKPOINT_INTERVAL;
        let reporter = reporter.as_mut().filter(|reporter| reporter.is_due(console));
        if !due && reporter.is_none() {
            return;
        }
        let progress = progress();
        if due {
            last_saved = now;
            host.dir.record_error(save_summary(&progress));
            host.observer.inspect(|observer| observer.show_progress(&progress, host.dir, console));
        }
        if let Some(reporter) = reporter {
            reporter.update(&progress, console);
        }
    };
    let progress = match search {
        Search::Experiments(dispatcher) => {
            run_all(sweep, dispatcher, host, &mut on_progress).map(|done| (done, Vec::new()))
        }
        Search::Planned(strategy) => {
            run_all(sweep, &mut **strategy, host, &mut on_progress).map(|done| (done, Vec::new()))
        }
        Search::Exhaustive { options, .. } => {
            search_exhaustively(sweep, settings.seeds.clone(), options, host, &mut on_progress)
        }
    };
    reporter.inspect(ProgressReporter::finish);
    let (progress, points) = progress?;
    host.dir.record_error(save_summary(&progress));
    host.observer.inspect(|observer| observer.end_progress(&progress, host.dir, console));
    if let Some(note) = boots.describe() {
        console.eprint_line(&format!("squall: {note}"));
    }
    Ok((progress, points, code_coverage::write_files(&collector.take(), host.dir)))
}
