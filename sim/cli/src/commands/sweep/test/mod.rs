//! Implements `squall test`: a sweep of experiments and ordinary seeds, which continues from the
//! previous one in its output directory.

mod args;
mod budget;
mod error;
mod findings;
mod live;
mod operations;
mod port_probes;
mod printing;
mod recorder;
mod report;
mod titles;
mod tried;
mod verdict;

pub(crate) use args::TestArgs;
pub(super) use tried::SeedQueue;

use super::experiments::{Crash, Dispatcher, Warning};
use super::host::SweepHost;
use super::runner::{self, Runner, read_known_failures};
use super::shrinking::ShrinkMode;
use super::{SweepArgs, SweepSettings, output, pairs, shard};
use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::ops::api::{TrialLimit, print_trial};
use crate::ops::cancellation::cancel_when;
use crate::ops::inputs::{self, TriedScenario};
use crate::ops::test_result::{TestResult, WARNINGS_DIRECTORY, warning_file};
use budget::{Budget, GRACE};
use live::LiveView;
use operations::Inventory;
use recorder::Recorder;
use serde::Deserialize;
use squall_config::programs::Config;
use squall_engine::scenario::Waiver;
use squall_engine::subject::Planner;
use squall_experiments::{Lack, Outages, Search, Selection, TrialCrash, Unconfirmed, plan_crash};
use squall_explore::files;
use squall_explore::sweep::{Finding, KnownFailures, OutputDir, Shard, Variant};
use squall_explore::{RunVerdict, Tally};
use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;
use tried::{Tried, TriedFile};

/// What a test adds to its sweep.
struct Test {
    command: String,
    scenario: String,
    inventory: Inventory,
    tried: TriedFile,
    /// The result, as far as it is known before the first run.
    initial: TestResult,
}

/// Runs `squall test` and returns the exit code.
pub(crate) fn test(
    catalogue: &Catalogue,
    args: &TestArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let options = args.to_sweep();
    let locked = output::withdraw_pass(Path::new(&options.out))?;
    let result = run_test(catalogue, args, locked, console);
    if let Err(error) = &result {
        // The test's own error matters more than one in recording it.
        _ = error::record(&options, error, console);
    }
    result
}

fn run_test(
    catalogue: &Catalogue,
    args: &TestArgs,
    locked: Option<OutputDir>,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let mut options = args.to_sweep();
    let mut settings = SweepSettings::new(&options)?;
    let time_limit = settings.time_limit.unwrap_or_default();
    // Bad input is reported before the API trial, which can take minutes.
    let shard = shard::resolve_shard(options.shard.as_deref(), console.environment)?;
    let budget = Budget::new((console.clock)(), time_limit, settings.shrink_mode(shard));
    let tried = TriedFile::read(Path::new(&options.out))?;
    read_known_failures(&options)?;
    let TriedScenario { name, planner, derivation } =
        try_scenario(catalogue, &options, &budget, console)?;
    let mut test = Test {
        command: args.format_command(&console.program),
        scenario: name,
        initial: TestResult { is_trial_unfinished: derivation.was_stopped, ..Default::default() },
        inventory: Inventory { derivation, ..Inventory::default() },
        tried,
    };
    test.initial.is_verbose = args.verbose;
    if !test.initial.is_trial_unfinished {
        test.initial.trial.clone_from(&test.inventory.derivation.report);
    }
    test.initial.labels = test.inventory.list_labels();
    let Some(mut planner) = planner else {
        let runner = Runner::open(catalogue, &options, &settings, locked, console)?;
        return test.end_early(&runner, console);
    };
    let Inventory { config, only, .. } = &mut test.inventory;
    *config = Config::of_plan(&planner.plan(0)?).unwrap_or_default();
    *only = operations::select(&args.only, config)?;
    if !only.is_empty() {
        let (mix, mut document) = (operations::to_mix(only, config), planner.document().clone());
        document.set(&mix)?;
        planner = Planner::new(planner.subject(), document)?;
        options.sets.push(mix);
    }
    let checks = planner.plan(0)?.checks;
    for code in verdict::COVERAGE_CODES.map(Waiver::name) {
        test.initial.allowed.extend(checks.allows(code).then(|| code.to_string()));
        test.initial.denied.extend(checks.denies(code).then(|| code.to_string()));
    }
    if test.result_without_runs().has_only_failing_writes() && test.list_crashes().is_empty() {
        let runner = Runner::open(catalogue, &options, &settings, locked, console)?;
        return test.end_early(&runner, console);
    }

    let report = &test.initial.trial;
    print_trial(if args.verbose { report } else { &report[..report.len().min(1)] }, console);
    let (variants, dispatcher) = test.prepare(planner, shard, time_limit, console)?;
    settings.time_limit = Some(budget.deadline.saturating_sub((console.clock)()));
    let runner = Runner::open(catalogue, &options, &settings, locked, console)?;
    test.run(&runner, variants, &dispatcher, &budget, console)
}

/// Loads the scenario, and runs its API trial within the budget.
fn try_scenario<'a>(
    catalogue: &'a Catalogue,
    options: &SweepArgs,
    budget: &Budget,
    console: &mut Console<'_>,
) -> Result<TriedScenario<'a>, CliError> {
    let (clock, interrupted, interrupted_at) =
        (console.clock, console.interrupted, OnceLock::new());
    let end = budget.trial_end(clock());
    let is_overdue =
        || clock() >= end || interrupted() && clock() >= *interrupted_at.get_or_init(clock) + GRACE;
    cancel_when(&is_overdue, |job| {
        let is_due = &|| interrupted() || clock() >= budget.deadline;
        let limit = TrialLimit { is_due, postpones_at: budget.guesses_end(), job };
        let (out, sets) = (Path::new(&options.out), options.settings());
        inputs::select_programs(catalogue, &options.scenarios[0], &sets, limit, out, console)
    })
}

impl Test {
    /// Returns the variant of the experiments if there are any, and that of the seeds.
    fn prepare<'a, 'c>(
        &mut self,
        planner: Planner<'a>,
        shard: Shard,
        time_limit: Duration,
        console: &mut Console<'c>,
    ) -> Result<(Vec<Variant<'a>>, Dispatcher<'c>), CliError> {
        let tried = self.tried.scenarios.entry(self.scenario.clone()).or_default();
        tried.check_files();
        let Tried { experiments, seeds, .. } = tried.clone();
        let mut selection = Selection {
            only: self.inventory.only.clone(),
            shard: Some((shard.index() - 1, shard.count())),
            outages: Outages::Included,
            ..Selection::default()
        };
        let seeds = SeedQueue::new(seeds, planner.plan(0)?, shard);
        let lack = Search::find_lack(&planner.plan(0)?, selection.clone());
        if lack.is_some() {
            selection.outages = Outages::Only;
        }
        let with_probes =
            if lack == Some(Lack::Operations) { port_probes::add(&planner) } else { None };
        let (mut planners, mut search) = (Vec::new(), None);
        if let Ok((without_faults, planned)) =
            pairs::plan_search(with_probes.as_ref().unwrap_or(&planner), 0, selection, experiments)?
        {
            planners.push(without_faults);
            search = Some(planned);
        }
        planners.push(planner);
        self.initial.has_experiments = search.is_some();
        self.initial.has_only_outages = search.is_some() && lack.is_some();
        if let count @ 1.. = search.as_ref().map_or(0, Search::invalid_findings) {
            console.eprint_line(&format!(
                "squall: warning: {count} of the earlier findings cannot be repeated, because an \
                 operation no longer works or a node is missing"
            ));
        }
        let plan = planners[0].plan(0)?;
        let to_crash = |crash: TrialCrash| Crash {
            plans: plan_crash(&crash, &plan),
            sentence: crash.sentence,
            has_recurred: false,
        };
        let to_variant =
            |planner| Variant { called: self.scenario.clone(), cell: Vec::new(), planner };
        let variants = planners.into_iter().map(to_variant).collect();
        let dispatcher = Dispatcher::new(search, Some(seeds), time_limit, console.clock);
        dispatcher.state().crashes = self.list_crashes().into_iter().map(to_crash).collect();
        Ok((variants, dispatcher))
    }

    fn list_crashes(&self) -> Vec<TrialCrash> {
        self.inventory
            .derivation
            .crashes
            .iter()
            .filter_map(|crash| TrialCrash::deserialize(crash).ok())
            .collect()
    }

    fn run(
        &self,
        runner: &Runner<'_>,
        variants: Vec<Variant<'_>>,
        dispatcher: &Dispatcher<'_>,
        budget: &Budget,
        console: &mut Console<'_>,
    ) -> Result<Exit, CliError> {
        let (clock, interrupted, host) = (console.clock, console.interrupted, runner.host(console));
        console.eprint_line(&runner.format_heading(&format!("test · {}", self.scenario)));
        let mut search = runner::Search::Experiments(dispatcher);
        let sweep = cancel_when(interrupted, |job| {
            runner.prepare(variants, &search, &SweepHost { job: Some(job), ..host }, console)
        })?;
        let view = LiveView::new(&runner.options.out, runner.options.json, console);
        let recorder =
            Recorder::new(&self.scenario, &self.tried, dispatcher, budget, &runner.known, view);
        let is_search_over =
            || interrupted() || clock() >= budget.search_end() && !dispatcher.is_repeating();
        let ended = cancel_when(&is_search_over, |job| {
            let host = SweepHost { job: Some(job), observer: Some(&recorder), ..host };
            runner.search(&sweep, &mut search, &host, console)
        })?;
        let seeds = ended.progress.tallies.last().expect("a test has seeds");
        let mut result = self.result(dispatcher, seeds, &runner.known);
        recorder.complete(&mut result);
        let (mut mode, mut deadline) = (runner.settings.shrink_mode(runner.shard), None);
        if let ShrinkMode::Shrink(limit) = &mut mode {
            *limit = budget.shrink_time(clock());
            deadline = Some(budget.measuring_end());
        }
        cancel_when(&|| interrupted() || clock() >= budget.end(), |job| {
            let host = SweepHost { job: Some(job), deadline, ..host };
            runner.finish(ended, &host, mode, &mut result, self.command.clone(), console)
        })
    }

    /// Reports a test whose trial is unfinished, or whose operations are not worth any run.
    fn end_early(self, runner: &Runner<'_>, console: &mut Console<'_>) -> Result<Exit, CliError> {
        let mut result = self.result_without_runs();
        print_trial(&result.trial, console);
        runner.finish_without_runs(self.scenario, &mut result, self.command, console)
    }

    fn result_without_runs(&self) -> TestResult {
        let mut result = self.initial.clone();
        self.inventory.complete(&mut result.coverage, &Tally::default());
        result.unrepeated_crashes =
            self.list_crashes().into_iter().map(|crash| crash.sentence).collect();
        result
    }

    fn to_finding(&self, Unconfirmed { key, sentence, .. }: &Unconfirmed) -> Finding {
        Finding {
            scenario: self.scenario.clone(),
            signature: format!("workload/{}", key.reason),
            cause: Some(key.cause.clone()),
            judgement: RunVerdict::Undecided,
            known: false,
            runs: 1,
            seed: 0,
            varied: Vec::new(),
            events: 0,
            sentence: sentence.clone(),
            panicked_at: None,
            stem: String::new(),
            shrunk: None,
        }
    }

    /// Returns the coverage so far. `seeds` is the tally of the seeds.
    fn result(
        &self,
        dispatcher: &Dispatcher<'_>,
        seeds: &Tally,
        known: &KnownFailures,
    ) -> TestResult {
        let mut result = self.initial.clone();
        result.has_unrepeated_findings = dispatcher.is_repeating();
        let state = dispatcher.state();
        if let Some(search) = &state.search {
            result.coverage = search.covered();
            let summary = search.summary();
            (result.excused, result.failed) = (summary.excused, summary.failed);
            (result.notes, result.limits) = (summary.notes, summary.limits);
            for violation in search.unconfirmed() {
                let finding = self.to_finding(violation);
                result.unconfirmed.push(Finding { known: known.covers(&finding), ..finding });
            }
        }
        result.lines.clone_from(&state.lines);
        let unrepeated = state.crashes.iter().filter(|crash| !crash.has_recurred);
        result.unrepeated_crashes = unrepeated.map(|crash| crash.sentence.clone()).collect();
        self.inventory.complete(&mut result.coverage, seeds);
        result.seeds = state.seeds.as_ref().map_or(0, |seeds| seeds.history.count);
        for Warning { finding, .. } in &state.warnings {
            result.warnings.push(Finding { known: known.covers(finding), ..finding.clone() });
        }
        result.warnings.sort_by_key(|warning| (warning.known, warning.stem.clone()));
        result
    }
}

/// Writes the repro of a warning. A write error is recorded in `dir`.
pub(super) fn write_warning(dir: &OutputDir, warning: &Finding, text: &str) {
    let directory = dir.file_path(WARNINGS_DIRECTORY);
    let created = std::fs::create_dir_all(&directory);
    let created = created.map_err(|error| files::format_write_error(&directory, &error));
    let path = dir.file_path(&warning_file(warning));
    dir.record_message(created.and_then(|()| files::write(&path, text)));
}
