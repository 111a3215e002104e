//! Implements `squall test`: a sweep of experiments and ordinary seeds, which continues from the
//! previous one in its output directory.

mod args;
mod operations;
mod printing;
mod tried;
mod verdict;

pub(crate) use args::TestArgs;
pub(super) use tried::SeedQueue;
pub(super) use verdict::sort_groups;

use super::experiments::{Dispatcher, Warning};
use super::{PreparedSweep, SweepSettings, pairs, read_known_failures, run_sweep, shard};
use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::ops::inputs::{self, TriedScenario};
use crate::ops::test_result::{TestResult, WARNINGS_DIRECTORY, warning_file};
use operations::Inventory;
use squall_config::programs::Config;
use squall_engine::scenario::Waiver;
use squall_engine::subject::Planner;
use squall_experiments::{Search, Selection};
use squall_explore::Tally;
use squall_explore::files;
use squall_explore::repro::{Repro, StoredRepro};
use squall_explore::sweep::{Finding, KnownFailures, OutputDir, Shard, Sweep, Variant};
use std::path::Path;
use std::time::Duration;
use tried::{Tried, TriedFile};

/// Experiments and seeds alternate about this often within `--for`.
const TURNS: u32 = 5;

/// What a test adds to its sweep.
pub(super) struct Test {
    pub(super) command: String,
    scenario: String,
    inventory: Inventory,
    tried: TriedFile,
    /// The result, as far as it is known before the first run.
    initial: TestResult,
}

/// Runs `squall test` and returns the exit code.
pub(crate) fn test(
    catalogue: &Catalogue,
    own: &TestArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let mut options = own.to_sweep();
    let mut settings = SweepSettings::new(&options)?;
    let time_limit = settings.time_limit.unwrap_or_default();
    let deadline = (console.clock)().saturating_add(time_limit);
    // Bad input is reported before the API trial, which can take minutes.
    let shard = shard::resolve_shard(options.shard.as_deref(), console.environment)?;
    let (out, sets) = (Path::new(&options.out), options.settings());
    let tried = TriedFile::read(out)?;
    read_known_failures(&options)?;
    let TriedScenario { name, planner, derivation } =
        inputs::select_programs(catalogue, &own.scenario, &sets, deadline, out, console)?;
    let mut test = Test {
        command: own.format_command(&console.program),
        scenario: name,
        initial: TestResult { is_trial_unfinished: derivation.was_stopped, ..Default::default() },
        inventory: Inventory { derivation, ..Inventory::default() },
        tried,
    };
    let Some(mut planner) = planner else {
        return super::report_without_runs(&options, &settings, shard, &test, console);
    };
    let Inventory { config, only, .. } = &mut test.inventory;
    *config = Config::of_plan(&planner.plan(0)?).unwrap_or_default();
    *only = operations::select(&own.only, config)?;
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
    if test.result_without_runs().has_only_failing_writes() {
        return super::report_without_runs(&options, &settings, shard, &test, console);
    }
    let turn = time_limit;
    let (variants, dispatcher) = test.prepare(planner, shard, turn, console)?;
    settings.time_limit = Some(deadline.saturating_sub((console.clock)()));
    let prepared =
        PreparedSweep { settings, variants, dispatcher: Some(dispatcher), test: Some(test) };
    run_sweep(catalogue, &options, prepared, console)
}

impl Test {
    /// Returns the variant of the experiments if there are any, and that of the seeds.
    fn prepare<'a, 'c>(
        &mut self,
        planner: Planner<'a>,
        shard: Shard,
        turn: Duration,
        console: &mut Console<'c>,
    ) -> Result<(Vec<Variant<'a>>, Dispatcher<'c>), CliError> {
        let Tried { experiments, seeds } =
            self.tried.scenarios.get(&self.scenario).cloned().unwrap_or_default();
        let selection = Selection {
            only: self.inventory.only.clone(),
            shard: Some((shard.index() - 1, shard.count())),
            ..Selection::default()
        };
        let seeds = SeedQueue::new(seeds, planner.plan(0)?, shard);
        let (mut planners, mut search) = (Vec::new(), None);
        if let Ok((without_faults, own)) = pairs::plan_search(&planner, 0, selection, experiments)?
        {
            planners.push(without_faults);
            search = Some(own);
        }
        planners.push(planner);
        self.initial.has_experiments = search.is_some();
        if let count @ 1.. = search.as_ref().map_or(0, Search::invalid_findings) {
            console.eprint_line(&format!(
                "squall: warning: {count} of the earlier findings cannot be repeated, because an \
                 operation no longer works or a node is missing"
            ));
        }
        let to_variant =
            |planner| Variant { called: self.scenario.clone(), cell: Vec::new(), planner };
        let variants = planners.into_iter().map(to_variant).collect();
        Ok((variants, Dispatcher::new(search, Some(seeds), turn, console.clock)))
    }

    pub(super) fn scenario(&self) -> &str {
        &self.scenario
    }

    pub(super) fn result_without_runs(&self) -> TestResult {
        let mut result = self.initial.clone();
        self.inventory.complete(&mut result.coverage, &Tally::default());
        result
    }

    /// Returns the coverage so far. `seeds` is the tally of the seeds.
    pub(super) fn result(
        &self,
        dispatcher: &Dispatcher<'_>,
        seeds: &Tally,
        known: &KnownFailures,
    ) -> TestResult {
        let (state, mut result) = (dispatcher.state(), self.initial.clone());
        if let Some(search) = &state.search {
            result.coverage = search.covered();
            let summary = search.summary();
            (result.excused, result.failed) = (summary.excused, summary.failed);
            result.notes = summary.notes;
        }
        result.lines.clone_from(&state.lines);
        self.inventory.complete(&mut result.coverage, seeds);
        result.seeds = state.seeds.as_ref().map_or(0, |seeds| seeds.history.count);
        for Warning { finding, .. } in &state.warnings {
            result.warnings.push(Finding { known: known.covers(finding), ..finding.clone() });
        }
        result.warnings.sort_by_key(|warning| (warning.known, warning.stem.clone()));
        result
    }

    /// Stores what has been tried. A write error is recorded in `dir`.
    pub(super) fn save_progress(&self, dispatcher: &Dispatcher<'_>, dir: &OutputDir) {
        let mut file = self.tried.clone();
        let (tried, state) =
            (file.scenarios.entry(self.scenario.clone()).or_default(), dispatcher.state());
        if let Some(search) = &state.search {
            tried.experiments = search.history();
        }
        if let Some(seeds) = &state.seeds {
            tried.seeds = seeds.history.clone();
        }
        drop(state);
        dir.record_error(file.write(dir));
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

pub(super) fn write_warnings(dispatcher: &Dispatcher<'_>, sweep: &Sweep<'_>, dir: &OutputDir) {
    for Warning { finding, plan, .. } in &dispatcher.state().warnings {
        let origin = sweep.lanes[0].origin(finding.seed, &sweep.sets);
        let repro =
            Repro::from_violation(plan.clone(), origin, &finding.signature, &finding.sentence);
        write_warning(dir, finding, &StoredRepro::new(repro, false).to_json());
    }
}
