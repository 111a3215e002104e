//! Keeps what a test learns during its search, so that no later run is needed for the result.
//! It passes each new finding to the live view.

use super::budget::Budget;
use super::live::{LiveView, Status};
use super::tried::TriedFile;
use super::write_warning;
use crate::commands::sweep::experiments::{Dispatcher, Warning};
use crate::commands::sweep::host::Observer;
use crate::commands::sweep::same_lines::{self, Lines};
use crate::host::console::Console;
use crate::ops::test_result::{Heading, TestResult};
use squall_config::programs::build::ReadFiles;
use squall_experiments::{Search, write_caption};
use squall_explore::FinishedRun;
use squall_explore::repro::{Repro, StoredRepro};
use squall_explore::sweep::{Finding, KnownFailures, OutputDir, Progress, Sweep};
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

pub(super) struct Recorder<'a> {
    scenario: &'a str,
    tried: &'a TriedFile,
    dispatcher: &'a Dispatcher<'a>,
    budget: &'a Budget,
    known: &'a KnownFailures,
    recorded: Mutex<Recorded>,
    view: Mutex<LiveView>,
}

#[derive(Default)]
struct Recorded {
    /// The source lines of each failure's shortest run, which its repro has.
    lines: Lines,
    /// The number of events in that run, by the failure's stem.
    events: BTreeMap<String, u64>,
    /// The heading of each failure, by its stem.
    headings: BTreeMap<String, Heading>,
    /// How many of the dispatcher's warnings have a repro.
    written_warnings: usize,
}

impl<'a> Recorder<'a> {
    pub(super) fn new(
        scenario: &'a str,
        tried: &'a TriedFile,
        dispatcher: &'a Dispatcher<'a>,
        budget: &'a Budget,
        known: &'a KnownFailures,
        view: LiveView,
    ) -> Recorder<'a> {
        let (recorded, view) = (Mutex::default(), Mutex::new(view));
        Recorder { scenario, tried, dispatcher, budget, known, recorded, view }
    }

    fn recorded(&self) -> MutexGuard<'_, Recorded> {
        self.recorded.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn view(&self) -> MutexGuard<'_, LiveView> {
        self.view.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds the source lines and the headings of the findings to `result`.
    pub(super) fn complete(&self, result: &mut TestResult) {
        result.lines.append(&mut self.recorded().lines);
        result.headings = self.view().list_headings();
        result.printed = result.headings.len();
    }

    /// Prints the findings that are new, and whose repros exist.
    fn print_findings(&self, progress: &Progress, dir: &OutputDir, console: &mut Console<'_>) {
        let (mut view, mut new) = (self.view(), Vec::new());
        let is_new = |finding: &Finding| !self.known.covers(finding) && !view.has_printed(finding);
        for finding in progress.findings.sorted_by_severity().into_iter().filter(is_new) {
            let has_repro = dir.file_path(&format!("{}.json", finding.stem)).is_file();
            let heading = self.recorded().headings.get(&finding.stem).cloned();
            new.extend(heading.filter(|_| has_repro).map(|heading| (heading, finding)));
        }
        let (written, mut lines) = {
            let recorded = self.recorded();
            (recorded.written_warnings, recorded.lines.clone())
        };
        let state = self.dispatcher.state();
        for Warning { finding, plan, .. } in &state.warnings[..written] {
            if is_new(finding) {
                let heading =
                    Heading { caption: write_caption(plan), ..Heading::new(finding, true) };
                new.push((heading, finding.clone()));
            }
        }
        lines.extend(state.lines.clone());
        drop(state);
        new.into_iter().for_each(|finding| view.print(finding, &lines, console));
    }
}

impl Observer for Recorder<'_> {
    fn record_run(&self, run: &FinishedRun) {
        let finding = Finding::from_run(self.scenario, run);
        self.budget.record_run(run, finding.as_ref());
        self.dispatcher.state().search_end = self.budget.search_end();
        let Recorded { lines, events, headings, .. } = &mut *self.recorded();
        if let Some(finding) = finding
            && events.get(&finding.stem).is_none_or(|shortest| finding.events < *shortest)
        {
            lines.remove(&finding.stem);
            same_lines::record(lines, &finding, &run.report.outcome);
            let mut heading = Heading::new(&finding, false);
            let comparison = run.report.outcome.stats.observations().comparison;
            heading.title =
                comparison.and_then(|comparison| comparison.title).unwrap_or(heading.title);
            heading.caption = write_caption(&run.plan);
            headings.insert(finding.stem.clone(), heading);
            events.insert(finding.stem, finding.events);
        }
    }

    fn save_progress(&self, sweep: &Sweep<'_>, dir: &OutputDir) {
        let (mut file, state) = (self.tried.clone(), self.dispatcher.state());
        let written =
            std::mem::replace(&mut self.recorded().written_warnings, state.warnings.len());
        for Warning { finding, plan, .. } in &state.warnings[written..] {
            let origin = sweep.lanes[0].origin(finding.seed, &sweep.sets);
            let repro =
                Repro::from_violation(plan.clone(), origin, &finding.signature, &finding.sentence);
            let mut stored = StoredRepro::new(repro, false);
            stored.cause.clone_from(&finding.cause);
            write_warning(dir, finding, &stored.to_json());
        }
        let tried = file.scenarios.entry(self.scenario.to_string()).or_default();
        if let Some(search) = &state.search {
            tried.experiments = search.history();
        }
        if let Some(seeds) = &state.seeds {
            tried.seeds = seeds.to_stored();
        }
        drop(state);
        tried.files = Some(ReadFiles::current());
        dir.record_error(file.write(dir));
    }

    fn show_progress(&self, progress: &Progress, dir: &OutputDir, console: &mut Console<'_>) {
        self.print_findings(progress, dir, console);
        let time_left = self.budget.deadline.saturating_sub((console.clock)());
        let find_status = || {
            let state = self.dispatcher.state();
            Status {
                coverage: state.search.as_ref().map(Search::covered).unwrap_or_default(),
                seeds: state.seeds.as_ref().map_or(0, |seeds| seeds.history.count),
                running: state.captions.values().cloned().collect(),
                time_left,
            }
        };
        self.view().update(&find_status, console);
    }

    fn end_progress(&self, progress: &Progress, dir: &OutputDir, console: &mut Console<'_>) {
        self.view().clear();
        self.print_findings(progress, dir, console);
    }
}
