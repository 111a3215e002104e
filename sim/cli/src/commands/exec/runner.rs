//! Runs commands with many seeds, and counts their failures.

use super::harness::failed_go_tests;
use super::scenario::Template;
use crate::host::exit::{CliError, Exit};
use squall_engine::plan::Plan;
use squall_engine::run::{Ending, Outcome};
use squall_engine::subject::{OutputPaths, Planner};
use squall_explore::console_tap::{Chunk, ConsoleTap, run_jobs};
use squall_explore::prefix_cache::PrefixCache;
use squall_explore::repro::{Origin, Repro};
use squall_explore::symptom::UNDECIDED_SIGNATURE;
use squall_explore::watchdog::Watchdog;
use squall_explore::{Executor, FinishedRun};
use std::ops::RangeInclusive;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Mutex, OnceLock};
use std::time::Duration;

/// A command that runs with each seed: one test, or the user's whole command.
pub(super) struct Unit<'a> {
    pub(super) name: String,
    command: Vec<String>,
    scenario: (Planner<'a>, Origin),
    /// The scenario that replaces `scenario` once a run has spun without a syscall.
    yielding: OnceLock<(Planner<'a>, Origin)>,
    /// Whether a run has reached a limit. Such runs are slow, so no further seed is tried.
    is_abandoned: AtomicBool,
    pub(super) runs: AtomicU64,
    pub(super) failures: Mutex<Vec<Failure>>,
}

/// The failing runs of one test or subtest.
#[derive(Clone)]
pub(super) struct Failure {
    pub(super) name: String,
    pub(super) count: u64,
    /// The run with the lowest seed.
    pub(super) first: Trial,
}

/// One finished run of a [`Unit`].
#[derive(Clone)]
pub(super) struct Trial {
    pub(super) plan: Plan,
    origin: Origin,
    pub(super) outcome: Outcome,
    pub(super) output: Vec<Chunk>,
    /// The command's own exit code, or else squall's for the run's verdict.
    pub(super) exit_code: u8,
}

impl Trial {
    pub(super) fn stdout(&self) -> String {
        let chunks = self.output.iter().filter(|chunk| !chunk.is_stderr);
        String::from_utf8_lossy(&chunks.map(|it| &it.bytes[..]).collect::<Vec<_>>().concat()).into()
    }

    pub(super) fn has_verdict(&self) -> bool {
        matches!(self.outcome.ending, Ending::Passed | Ending::Violated(_))
    }

    pub(super) fn message(&self) -> &str {
        match &self.outcome.ending {
            Ending::Passed => "the run has a denied warning",
            Ending::Violated(violation) => &violation.sentence,
            Ending::Undecided(message) | Ending::OutOfSteps(message) => message,
        }
    }
}

impl<'a> Unit<'a> {
    pub(super) fn new(
        template: &Template<'a>,
        name: &str,
        command: Vec<String>,
    ) -> Result<Self, CliError> {
        Ok(Unit {
            name: name.to_string(),
            scenario: template.instantiate(name, &command, false)?,
            command,
            yielding: OnceLock::new(),
            is_abandoned: AtomicBool::new(false),
            runs: AtomicU64::new(0),
            failures: Mutex::default(),
        })
    }

    pub(super) fn count(&self, trial: &Trial) {
        self.runs.fetch_add(1, Relaxed);
        if trial.exit_code == 0 {
            return;
        }
        self.is_abandoned.fetch_or(!trial.has_verdict(), Relaxed);
        let stdout = trial.stdout();
        let mut names = failed_go_tests(&stdout);
        if names.is_empty() {
            names.push(&self.name);
        }
        let mut failures = self.failures.lock().expect("no job has panicked");
        for name in names {
            let is_same = |it: &&mut Failure| {
                it.name == name && it.first.has_verdict() == trial.has_verdict()
            };
            let Some(failure) = failures.iter_mut().find(is_same) else {
                failures.push(Failure { name: name.to_string(), count: 1, first: trial.clone() });
                continue;
            };
            failure.count += 1;
            if trial.plan.seed < failure.first.plan.seed {
                failure.first = trial.clone();
            }
        }
    }
}

/// Runs plans on one thread. A hang ends only its run.
pub(super) struct Runner<'t, 'a> {
    template: &'t Template<'a>,
    timeout: Duration,
    tap: ConsoleTap,
    executor: Executor<'a>,
}

impl<'t, 'a> Runner<'t, 'a> {
    pub(super) fn new(template: &'t Template<'a>, timeout: Duration) -> Self {
        let tap = ConsoleTap::default();
        let watched = tap.clone();
        let watchdog = Watchdog::for_worker(timeout, move |hang| watched.abort(hang.to_string()));
        Runner { template, timeout, tap, executor: Executor::untimed(template.subject, watchdog) }
    }

    /// Runs a unit, and copies the node's files to the directory `keep`.
    pub(super) fn run(
        &mut self,
        unit: &Unit<'a>,
        seed: u64,
        keep: Option<&str>,
    ) -> Result<Trial, CliError> {
        let yielding = unit.yielding.get();
        let (planner, origin) = yielding.unwrap_or(&unit.scenario);
        let (plan, mut paths) = (planner.plan(seed)?, OutputPaths::default());
        paths.keep = keep.map(String::from);
        self.executor.save_next_run(paths);
        let (result, tapped) =
            self.tap.record(|| self.executor.run_without_history(plan.clone(), None));
        let run = match tapped.hang {
            Some(_) if yielding.is_none() => {
                let scenario = self.template.instantiate(&unit.name, &unit.command, true)?;
                unit.yielding.get_or_init(|| scenario);
                return self.run(unit, seed, keep);
            }
            Some(diagnosis) => FinishedRun::from_ending(plan, Ending::Undecided(diagnosis)),
            None => result?,
        };
        let exit_code =
            tapped.exit_code.filter(|code| *code != 0).unwrap_or(Exit::of_run(&run).code());
        let origin = Origin { seed: seed.to_string(), ..origin.clone() };
        let (plan, outcome) = (run.plan, run.report.outcome);
        Ok(Trial { plan, origin, outcome, output: tapped.output, exit_code })
    }

    /// Runs every unit with each seed in turn, until `stop` returns true.
    pub(super) fn run_all(
        &self,
        units: &[Unit<'a>],
        seeds: RangeInclusive<u64>,
        jobs: usize,
        stop: &(dyn Fn() -> bool + Sync),
    ) -> Result<(), CliError> {
        let tasks = Mutex::new(seeds.flat_map(|seed| units.iter().map(move |unit| (unit, seed))));
        let next = || tasks.lock().ok()?.next();
        let (template, timeout, error) = (self.template, self.timeout, OnceLock::new());
        let is_active = |unit: &Unit<'_>| !unit.is_abandoned.load(Relaxed);
        run_jobs(jobs, &|| {
            let mut runner = Runner::new(template, timeout);
            while error.get().is_none()
                && !stop()
                && units.iter().any(is_active)
                && let Some((unit, seed)) = next()
            {
                if is_active(unit) {
                    match runner.run(unit, seed, None) {
                        Ok(trial) => unit.count(&trial),
                        Err(failure) => _ = error.set(failure),
                    }
                }
            }
        });
        error.into_inner().map_or(Ok(()), Err)
    }

    /// Returns the repro of a failed run, and false if a run in a new tracer has differed from it.
    pub(super) fn record_repro(&mut self, trial: &Trial) -> (Repro, bool) {
        let (plan, origin) = (&trial.plan, &trial.origin);
        if trial.has_verdict() {
            let _scope = PrefixCache::bypass();
            let record = || self.executor.record_repro(plan.clone(), origin.clone());
            if let (Ok(repro), _) = self.tap.record(record)
                && repro.digest == Some(trial.outcome.digest.to_string())
            {
                return (repro, true);
            }
        }
        let signature = trial.outcome.violation().map(|violation| violation.signature());
        let signature = signature.as_deref().unwrap_or(UNDECIDED_SIGNATURE);
        let repro = Repro::from_violation(plan.clone(), origin.clone(), signature, trial.message());
        (repro, !trial.has_verdict())
    }
}
