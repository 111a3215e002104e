//! Runs commands with many seeds, and counts their failures.

use super::scenario::Template;
use crate::host::exit::{CliError, Exit};
use crate::ops::test_harness::failed_tests;
use squall_engine::plan::Plan;
use squall_engine::run::{Ending, Outcome};
use squall_engine::sorted::sort_small_by_key;
use squall_engine::subject::{OutputPaths, Planner, Subject};
use squall_explore::console_tap::{Chunk, ConsoleTap};
use squall_explore::repro::{Origin, Repro};
use squall_explore::symptom::UNDECIDED_SIGNATURE;
use squall_explore::watchdog::Watchdog;
use squall_explore::{Executor, FinishedRun};
use squall_explore::{RunHandles, run_jobs};
use std::ops::RangeInclusive;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, OnceLock};
use std::time::Duration;

/// A command that runs with each seed: one test, or the user's whole command.
pub(super) struct Unit<'a> {
    pub(super) name: String,
    scenario: (Planner<'a>, Origin),
    /// The lowest seed whose run had no verdict. Such runs are slow, so higher seeds are skipped.
    /// If another job has already started a higher seed, its result is ignored.
    last_seed: AtomicU64,
    first_seed: AtomicU64,
    runs: AtomicU64,
    failures: Mutex<Vec<Failure>>,
}

/// The failing runs of one test or subtest.
#[derive(Clone)]
pub(super) struct Failure {
    pub(super) name: String,
    pub(super) seeds: Vec<u64>,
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
    /// The command's own exit code if it is not 0, and otherwise squall's code for the verdict.
    pub(super) exit_code: u8,
    /// The exit code of the command itself, if it has ended.
    pub(super) status: Option<u8>,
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
        command: &[String],
    ) -> Result<Self, CliError> {
        Ok(Unit {
            name: name.to_string(),
            scenario: template.instantiate(name, command)?,
            last_seed: AtomicU64::new(u64::MAX),
            first_seed: AtomicU64::new(u64::MAX),
            runs: AtomicU64::new(0),
            failures: Mutex::default(),
        })
    }

    pub(super) fn runs(&self) -> u64 {
        let span = self.last_seed.load(Relaxed) - self.first_seed.load(Relaxed);
        self.runs.load(Relaxed).min(span.saturating_add(1))
    }

    pub(super) fn failures(&self) -> Vec<Failure> {
        let mut failures = self.failures.lock().expect("no job has panicked").clone();
        failures.retain_mut(|failure| {
            failure.seeds.retain(|seed| self.wants(*seed));
            !failure.seeds.is_empty()
        });
        sort_small_by_key(&mut failures, |it| (it.name.clone(), it.first.plan.seed));
        failures
    }

    fn wants(&self, seed: u64) -> bool {
        seed <= self.last_seed.load(Relaxed)
    }

    pub(super) fn count(&self, trial: &Trial) {
        let seed = trial.plan.seed;
        self.first_seed.fetch_min(seed, Relaxed);
        self.runs.fetch_add(1, Relaxed);
        if trial.exit_code == 0 {
            return;
        }
        if !trial.has_verdict() {
            self.last_seed.fetch_min(seed, Relaxed);
        }
        let stdout = trial.stdout();
        let mut names = failed_tests(&stdout);
        if names.is_empty() {
            names.push(&self.name);
        }
        let mut failures = self.failures.lock().expect("no job has panicked");
        for name in names {
            let is_same = |it: &&mut Failure| {
                it.name == name && it.first.has_verdict() == trial.has_verdict()
            };
            let Some(failure) = failures.iter_mut().find(is_same) else {
                let (name, first) = (name.to_string(), trial.clone());
                failures.push(Failure { name, seeds: vec![seed], first });
                continue;
            };
            failure.seeds.push(seed);
            if seed < failure.first.plan.seed {
                failure.first = trial.clone();
            }
        }
    }
}

/// Runs plans on one thread. A hang ends only its run.
pub(super) struct Runner<'a> {
    subject: &'a dyn Subject,
    timeout: Duration,
    tap: ConsoleTap,
    executor: Executor<'a>,
}

impl<'a> Runner<'a> {
    pub(super) fn new(subject: &'a dyn Subject, timeout: Duration, handles: &RunHandles) -> Self {
        let tap = ConsoleTap::default();
        let watched = tap.clone();
        let watchdog = Watchdog::for_worker(timeout, move |hang| watched.abort(hang.to_string()));
        let executor = Executor::untimed(subject, watchdog).with_handles(handles);
        Runner { subject, timeout, tap, executor }
    }

    /// Runs a unit, and copies the node's files to the directory `keep`.
    pub(super) fn run(
        &mut self,
        unit: &Unit<'a>,
        seed: u64,
        keep: Option<&str>,
    ) -> Result<Trial, CliError> {
        let (planner, origin) = &unit.scenario;
        let (plan, mut paths) = (planner.plan(seed)?, OutputPaths::default());
        paths.keep = keep.map(String::from);
        self.executor.save_next_run(paths);
        let (result, tapped) =
            self.executor.with_tap(&self.tap, |it| it.run_without_history(plan.clone(), None));
        let run = match tapped.hang {
            Some(diagnosis) => FinishedRun::from_ending(plan, Ending::Undecided(diagnosis)),
            None => result?,
        };
        let exit_code =
            tapped.exit_code.filter(|code| *code != 0).unwrap_or(Exit::of_run(&run).code());
        let origin = Origin { seed: seed.to_string(), ..origin.clone() };
        let (plan, outcome) = (run.plan, run.report.outcome);
        Ok(Trial {
            plan,
            origin,
            outcome,
            output: tapped.output,
            exit_code,
            status: tapped.exit_code,
        })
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
        let (subject, timeout, error) = (self.subject, self.timeout, OnceLock::new());
        run_jobs(jobs, self.executor.handles(), &|handles| {
            let mut runner = Runner::new(subject, timeout, handles);
            while error.get().is_none()
                && !stop()
                && let Some((unit, seed)) = next()
                && units.iter().any(|unit| unit.wants(seed))
            {
                if unit.wants(seed) {
                    match runner.run(unit, seed, None) {
                        Ok(trial) => unit.count(&trial),
                        Err(failure) => _ = error.set(failure),
                    }
                }
            }
        });
        error.into_inner().map_or(Ok(()), Err)
    }

    /// Returns the repro of a failed run, and whether the run is repeatable. It counts as
    /// repeatable unless a rerun in a new tracer gave a different result.
    pub(super) fn record_repro(&mut self, trial: &Trial) -> (Repro, bool) {
        let (plan, origin) = (&trial.plan, &trial.origin);
        if trial.has_verdict() {
            let _bypass = self.executor.handles().bypass_cache();
            let record = |it: &mut Executor<'_>| it.record_repro(plan.clone(), origin.clone());
            if let (Ok(repro), _) = self.executor.with_tap(&self.tap, record)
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
