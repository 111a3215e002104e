//! Saves and prints the failures that `squall exec` has found.

use super::files::Store;
use super::runner::{Failure, Runner};
use crate::host::console::Console;
use crate::host::exit::CliError;
use crate::ops::measuring::format_measure_command;
use crate::ops::test_harness::Harness;
use crate::ops::{exec_repro, repro_file, secrets};
use crate::output::formatting::{format_count, shell_quote};
use squall_config::programs::{ExecRecord, RecordedHost};
use squall_engine::run::Ending;
use squall_explore::repro::{FailureRate, Family, StoredRepro};
use squall_explore::verify::needs_measuring;
use std::path::Path;

const RATE_RUNS_MAX: u64 = 2_000;

/// What the failures of one command share.
pub(super) struct Reporter<'a> {
    pub(super) store: &'a Store,
    pub(super) program: &'a Path,
    pub(super) harness: Option<Harness>,
    /// Whether the user chose the seeds, perhaps because they fail. Such seeds give no rate.
    pub(super) has_chosen_seeds: bool,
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
        (Failure { name, seeds, first }, runs): &(Failure, u64),
        stored: &mut StoredRepro,
        console: &Console<'_>,
    ) -> Result<(), CliError> {
        stored.cause.clone_from(&first.outcome.cause);
        if !self.has_chosen_seeds {
            // A rate covers at most `RATE_RUNS_MAX` runs, so scale both counts down. That is safe,
            // because it can only reduce the rate's lower bound.
            let scale = runs.div_ceil(RATE_RUNS_MAX);
            let (failing, runs) = (seeds.len() as u64 / scale, runs.div_ceil(scale));
            stored.variants = FailureRate::new(Family::Reseeded, failing as u32, runs as u32);
        }
        let copy = self.is_under_test().then(|| self.store.keep_failing(self.program));
        let (failing_binary, (reports, tests)) = (copy.transpose()?, self.store.find_reports());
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

    /// Saves the repro of a failure, and prints its rate and the command that replays it.
    pub(super) fn report(
        &self,
        failure @ (Failure { name, seeds, first }, runs): &(Failure, u64),
        runner: &mut Runner<'_>,
        console: &mut Console<'_>,
    ) -> Result<(), CliError> {
        let (count, seed, runs) = (seeds.len(), first.plan.seed, format_count(*runs, "run"));
        let (repro, is_repeated) = runner.record_repro(first);
        let path = self.store.repro_path(name, seed)?;
        let mut stored = StoredRepro::new(repro, false);
        if first.has_verdict() {
            self.prepare_verification(failure, &mut stored, console)?;
        }
        repro_file::write(&path, &stored)?;
        secrets::note_stored(&stored.plan, console);
        let verb = if first.has_verdict() { "failed" } else { "had no verdict" };
        console.eprint_line(&format!(
            "squall: {name} {verb} in {count} of {runs}, first with seed {seed}"
        ));
        for line in first.message().replace("; ", "\n").lines() {
            console.eprint_line(&format!("    {line}"));
        }
        if !is_repeated {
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
            console.eprint_line("  next:   pass --yield-at POINT, or a longer --handler-timeout");
        }
        Ok(())
    }
}
