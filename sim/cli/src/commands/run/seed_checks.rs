//! `squall run --seeds N --check-determinism`: reruns each seed in another process.

use super::multi_run::lock;
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::ops::determinism::{DeterminismResult, check_determinism};
use crate::output::formatting::format_count;
use squall_explore::determinism::Observer;
use squall_explore::{Executor, FinishedRun};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The determinism checks of one scenario's seeds. Only the lowest seed with a problem is reported,
/// regardless of the order in which seeds finish. Higher seeds are skipped once it is found.
#[derive(Default)]
pub(super) struct SeedChecks {
    checked: AtomicU64,
    problem: Mutex<Option<(u64, Result<DeterminismResult, CliError>)>>,
}

impl SeedChecks {
    /// Returns false if a lower seed has a problem.
    pub(super) fn wants(&self, seed: u64) -> bool {
        lock(&self.problem).as_ref().is_none_or(|(lowest, _)| seed < *lowest)
    }

    pub(super) fn check(
        &self,
        executor: &mut Executor<'_>,
        run: &FinishedRun,
        observer: Observer,
        handler_timeout: Duration,
    ) {
        self.checked.fetch_add(1, Ordering::Relaxed);
        let result = check_determinism(executor, run, &observer.finish(run), handler_timeout);
        if matches!(result, Ok(DeterminismResult::Same { .. })) {
            return;
        }
        let mut problem = lock(&self.problem);
        if problem.as_ref().is_none_or(|(lowest, _)| run.plan.seed < *lowest) {
            *problem = Some((run.plan.seed, result));
        }
    }

    /// Prints the result. `rerun_command` formats the command that runs one seed.
    pub(super) fn print(
        self,
        rerun_command: impl Fn(u64) -> String,
        console: &mut Console<'_>,
    ) -> Result<Exit, CliError> {
        let Some((seed, result)) = lock(&self.problem).take() else {
            let seeds = format_count(self.checked.load(Ordering::Relaxed), "seed");
            console.print_line("")?;
            console
                .print_line(&format!("deterministic: {seeds} ran the same in another process"))?;
            return Ok(Exit::Fine);
        };
        let exit = result?.print(false, console)?;
        let label = console.paint.bold("again");
        console.print_line(&format!("{label}   {} --check-determinism", rerun_command(seed)))?;
        Ok(exit)
    }
}
