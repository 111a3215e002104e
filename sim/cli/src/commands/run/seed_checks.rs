//! `squall run --seeds N --check-determinism`: reruns each seed in another process.

use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::ops::determinism::{DeterminismResult, check_determinism};
use crate::output::formatting::format_count;
use squall_explore::determinism::Observer;
use squall_explore::{Executor, FinishedRun};
use std::time::Duration;

/// The determinism checks of one scenario's seeds. Checking stops at the first problem.
#[derive(Default)]
pub(super) struct SeedChecks {
    checked: u64,
    problem: Option<(u64, Result<DeterminismResult, CliError>)>,
}

impl SeedChecks {
    pub(super) fn has_problem(&self) -> bool {
        self.problem.is_some()
    }

    pub(super) fn check(
        &mut self,
        executor: &mut Executor<'_>,
        run: &FinishedRun,
        observer: Observer,
        handler_timeout: Duration,
    ) {
        self.checked += 1;
        let result = check_determinism(executor, run, &observer.finish(run), handler_timeout);
        if !matches!(result, Ok(DeterminismResult::Same { .. })) {
            self.problem = Some((run.plan.seed, result));
        }
    }

    /// Prints the result. `rerun_command` formats the command that runs one seed.
    pub(super) fn print(
        self,
        rerun_command: impl Fn(u64) -> String,
        console: &mut Console<'_>,
    ) -> Result<Exit, CliError> {
        let Some((seed, result)) = self.problem else {
            let seeds = format_count(self.checked, "seed");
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
