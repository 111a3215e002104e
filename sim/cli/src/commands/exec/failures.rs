//! Saves and prints the failures and the progress of `squall exec`.

use super::files::Store;
use super::unit::{Failure, Rerun, Role, Unit};
use crate::host::console::{Console, write_line};
use crate::host::exit::CliError;
use crate::ops::measuring::format_measure_command;
use crate::ops::test_harness::{Harness, failed_tests};
use crate::ops::{exec_repro, repro_file, secrets};
use crate::output::formatting::{format_count, shell_quote};
use squall_config::programs::{ExecRecord, RecordedHost};
use squall_engine::run::Ending;
use squall_explore::repro::{FailureRate, Family, Repro, StoredRepro};
use squall_explore::symptom::UNDECIDED_SIGNATURE;
use squall_explore::verify::needs_measuring;
use std::fs::File;
use std::path::Path;
use std::time::Duration;

const RATE_RUNS_MAX: u64 = 2_000;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// What the failures of one command share.
pub(super) struct Reporter<'a> {
    pub(super) store: &'a Store,
    pub(super) program: &'a Path,
    pub(super) harness: Option<Harness>,
    /// Whether the user chose the seeds, perhaps because they fail. Such seeds give no rate.
    pub(super) has_chosen_seeds: bool,
    pub(super) has_many_seeds: bool,
    /// The user's terminal, if `go test` holds back standard error.
    pub(super) terminal: Option<File>,
    pub(super) last_progress: Duration,
    /// The [`Failure::key`] of each failure that has been saved.
    pub(super) saved: Vec<(String, bool)>,
}

impl Reporter<'_> {
    /// Returns true for a test binary, and for a binary in the working directory. Any other
    /// program, such as an interpreter, does not contain the code under test.
    fn is_under_test(&self) -> bool {
        let paths = self.program.canonicalize().ok().zip(std::env::current_dir().ok());
        self.harness.is_some()
            || paths.is_some_and(|(program, directory)| program.starts_with(directory))
                && exec_repro::is_binary(self.program)
    }

    /// Adds what `squall verify` needs to a failure's repro.
    fn prepare_verification(
        &self,
        Failure { name, count, first, .. }: &Failure,
        runs: Option<u64>,
        stored: &mut StoredRepro,
        console: &Console<'_>,
    ) -> Result<(), CliError> {
        stored.cause.clone_from(&first.outcome.cause);
        if let Some(runs) = runs
            && !self.has_chosen_seeds
        {
            // A rate covers at most `RATE_RUNS_MAX` runs, so scale both counts down. That is safe,
            // because it can only reduce the rate's lower bound.
            let scale = runs.div_ceil(RATE_RUNS_MAX);
            let (failing, runs) = (count / scale, runs.div_ceil(scale));
            stored.variants = FailureRate::new(Family::Reseeded, failing as u32, runs as u32);
        }
        let copy = self.is_under_test().then(|| self.store.keep_failing(self.program));
        let (failing_binary, (reports, tests)) =
            (copy.transpose()?, self.store.find_reports(first.plan.seed));
        let variables = exec_repro::checksum_variables(&stored.plan, console);
        let is_test = self.harness.is_some() && !self.program.ends_with(name);
        RecordedHost::edit(&mut stored.repro.plan.config, |host| {
            host.failed_test = is_test.then(|| name.clone());
            host.exec = Some(ExecRecord {
                failing_binary,
                exit_code: first.status,
                variables,
                reports,
                tests,
            });
        });
        Ok(())
    }

    /// Prints a line that the user must see even if `go test` buffers or discards the output.
    pub(super) fn announce(&mut self, line: &str, console: &mut Console<'_>) {
        console.show_progress("");
        console.eprint_line(line);
        self.terminal.iter_mut().for_each(|terminal| write_line(terminal, line));
    }

    pub(super) fn show_progress(&mut self, units: &[Unit<'_>], console: &mut Console<'_>) {
        // Packages run in parallel under `go test`, so each prints whole lines, and few of them.
        let interval =
            if self.terminal.is_some() { PROGRESS_INTERVAL } else { Duration::from_secs(1) };
        let now = (console.clock)();
        if now < self.last_progress + interval {
            return;
        }
        self.last_progress = now;
        let name = self.program.file_name().unwrap_or_default().display();
        let counted = units.iter().filter(|it| it.role == Role::Test || units.len() == 1);
        let runs = format_count(counted.map(|unit| unit.runs).sum(), "run");
        let failed = format_count(self.saved.iter().filter(|it| it.1).count() as u64, "failure");
        let line = format!("squall: {name} · {} s · {runs} · {failed}", now.as_secs());
        console.show_progress(&line);
        self.terminal.iter_mut().for_each(|terminal| write_line(terminal, &line));
    }

    /// Saves and announces each test's first failure, in case the search is killed. Such a repro
    /// has no rate, because runs that are counted up to a failure overstate it.
    pub(super) fn save_new_failures(
        &mut self,
        unit: &Unit<'_>,
        console: &mut Console<'_>,
    ) -> Result<(), CliError> {
        for failure @ Failure { name, first, .. } in &unit.failures {
            let key = (name.clone(), first.has_verdict());
            if self.saved.contains(&key) {
                continue;
            }
            self.saved.push(key);
            let path = shell_quote(&self.save(failure, None, console)?.0);
            if self.has_many_seeds || unit.role == Role::Test {
                let (verb, seed, program) = (failure.verb(), first.plan.seed, &console.program);
                let line = format!("squall: {name} {verb} with seed {seed}: {program} run {path}");
                self.announce(&line, console);
            }
        }
        Ok(())
    }

    /// Writes the repro of a failure, with its rate in `runs`. Also returns the path.
    fn save(
        &self,
        failure: &Failure,
        runs: Option<u64>,
        console: &Console<'_>,
    ) -> Result<(String, StoredRepro), CliError> {
        let first = &failure.first;
        let repro = failure.confirmed_repro().cloned().unwrap_or_else(|| {
            let signature = first.outcome.violation().map(|violation| violation.signature());
            let signature = signature.as_deref().unwrap_or(UNDECIDED_SIGNATURE);
            let (plan, origin) = (first.plan.clone(), first.origin.clone());
            let mut repro = Repro::from_violation(plan, origin, signature, first.message());
            if first.has_verdict() && matches!(failure.rerun, Rerun::Missing) {
                repro.digest = Some(first.outcome.digest.to_string());
            }
            repro
        });
        let mut stored = StoredRepro::new(repro, false);
        if first.has_verdict() {
            self.prepare_verification(failure, runs, &mut stored, console)?;
        }
        let suffix = if first.has_verdict() { "" } else { ".undecided" };
        let path = self.store.repro_path(&format!("{}{suffix}", failure.name), first.plan.seed)?;
        repro_file::write(&path, &stored)?;
        Ok((path, stored))
    }

    /// Saves the repro of a failure, and prints its rate and the command that replays it.
    pub(super) fn report(
        &self,
        failure: &Failure,
        runs: u64,
        console: &mut Console<'_>,
    ) -> Result<(), CliError> {
        let Failure { name, count, first, rerun } = failure;
        let (path, stored) = self.save(failure, Some(runs), console)?;
        secrets::note_stored(&stored.plan, console);
        let (verb, seed, runs) = (failure.verb(), first.plan.seed, format_count(runs, "run"));
        console.eprint_line(&format!(
            "squall: {name} {verb} in {count} of {runs}, first with seed {seed}"
        ));
        // A run's message quotes its last lines, which belong to only one of several failed tests.
        let message = match failed_tests(&first.stdout()).len() {
            failed @ 2.. if first.has_verdict() => format!("{failed} tests failed in that run"),
            _ => first.message().replace("; ", "\n"),
        };
        for line in message.lines() {
            console.eprint_line(&format!("    {line}"));
        }
        if !matches!(rerun, Rerun::Missing) && failure.confirmed_repro().is_none() {
            console.eprint_line("  warning: a second run differed, so this failure may not replay");
        }
        let measure = format_measure_command(&path, console);
        let (program, path) = (console.program.clone(), shell_quote(&path));
        console.eprint_line(&format!("  replay: {program} run {path}"));
        if first.has_verdict() {
            console.eprint_line(&format!("  why:    {program} explain {path}"));
            if needs_measuring(&stored) && !self.is_under_test() {
                console.eprint_line(&format!(
                    "  to verify a fix later, run this before it: {measure}"
                ));
            }
        } else if matches!(first.outcome.ending, Ending::Undecided(_)) {
            console.eprint_line(
                "  next:   try --no-stalls or a longer --handler-timeout; if `limits.yield_at` is \
                 suggested above, pass its value to --yield-at",
            );
        }
        Ok(())
    }
}
