//! Keeps what a test learns during its search, so that no later run is needed for the result.

use super::budget::Budget;
use super::tried::TriedFile;
use super::write_warning;
use crate::commands::sweep::experiments::{Dispatcher, Warning};
use crate::commands::sweep::host::Observer;
use crate::commands::sweep::same_lines::{self, Lines};
use squall_config::programs::build::ReadFiles;
use squall_explore::FinishedRun;
use squall_explore::repro::{Repro, StoredRepro};
use squall_explore::sweep::{Finding, OutputDir, Sweep};
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

pub(super) struct Recorder<'a> {
    scenario: &'a str,
    tried: &'a TriedFile,
    dispatcher: &'a Dispatcher<'a>,
    budget: &'a Budget,
    recorded: Mutex<Recorded>,
}

#[derive(Default)]
struct Recorded {
    /// The source lines of each failure's shortest run, which its repro has.
    lines: Lines,
    /// The number of events in that run, by the failure's stem.
    events: BTreeMap<String, u64>,
    /// How many of the dispatcher's warnings have a repro.
    written_warnings: usize,
}

impl<'a> Recorder<'a> {
    pub(super) fn new(
        scenario: &'a str,
        tried: &'a TriedFile,
        dispatcher: &'a Dispatcher<'a>,
        budget: &'a Budget,
    ) -> Recorder<'a> {
        Recorder { scenario, tried, dispatcher, budget, recorded: Mutex::default() }
    }

    fn recorded(&self) -> MutexGuard<'_, Recorded> {
        self.recorded.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn into_lines(self) -> Lines {
        std::mem::take(&mut self.recorded().lines)
    }
}

impl Observer for Recorder<'_> {
    fn record_run(&self, run: &FinishedRun) {
        let finding = Finding::from_run(self.scenario, run);
        self.budget.record_run(run, finding.as_ref());
        self.dispatcher.state().search_end = self.budget.search_end();
        let Recorded { lines, events, .. } = &mut *self.recorded();
        if let Some(finding) = finding
            && events.get(&finding.stem).is_none_or(|shortest| finding.events < *shortest)
        {
            lines.remove(&finding.stem);
            same_lines::record(lines, &finding, &run.report.outcome);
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
}
