//! Time and parallelism limits for commands that run many plans.

use crate::host::console::{Console, create_hang_watchdog};
use crate::host::exit::{CliError, Exit};
use crate::ops::inputs;
use crate::options::SearchArgs;
use squall_engine::subject::Subject;
use squall_explore::RunHandles;
use squall_explore::shrink::RunMany;
use squall_explore::{Executor, WorkerPool};
use std::time::Duration;

/// The maximum number of plans that a search runs concurrently. Additional threads would be idle.
const MAX_JOBS: usize = 64;

/// Time and parallelism limits for a command that runs many plans.
#[derive(Clone, Copy)]
pub(crate) struct SearchLimits {
    pub(crate) handler_timeout: Duration,
    /// The time on the console's clock after which no new run is started.
    deadline: Option<Duration>,
    jobs: usize,
}

impl SearchLimits {
    /// Builds the limits from command-line options. The deadline is measured from now.
    pub(crate) fn from_args(
        search: &SearchArgs,
        handler_timeout: Duration,
        console: &Console<'_>,
    ) -> Result<SearchLimits, CliError> {
        let duration =
            search.time_limit.as_deref().map(|text| inputs::parse_duration("--for", text));
        let deadline =
            duration.transpose()?.map(|duration| (console.clock)().saturating_add(duration));
        let jobs = job_count(search.jobs)?.min(MAX_JOBS);
        Ok(SearchLimits { handler_timeout, deadline, jobs })
    }

    /// Returns a copy with this many quarters of the remaining time.
    pub(crate) fn with_quarters(self, quarters: u32, console: &Console<'_>) -> SearchLimits {
        let now = (console.clock)();
        SearchLimits {
            deadline: self.deadline.map(|end| now + end.saturating_sub(now) / 4 * quarters),
            ..self
        }
    }

    /// Returns a closure that is true once the deadline has passed or the user has interrupted the
    /// command.
    pub(crate) fn stop_condition<'c>(
        self,
        console: &Console<'c>,
    ) -> impl Fn() -> bool + Sync + use<'c> {
        let (clock, interrupted) = (console.clock, console.interrupted);
        move || interrupted() || self.deadline.is_some_and(|deadline| clock() >= deadline)
    }

    pub(crate) fn executor<'a, 'c: 'a>(
        self,
        subject: &'a dyn Subject,
        console: &Console<'c>,
    ) -> Executor<'a> {
        Executor::new(subject, console.clock, create_hang_watchdog(self.handler_timeout))
    }

    /// Returns a function that runs plans in parallel, or `None` if there is only one job.
    pub(crate) fn parallel_runner<'a, 'c: 'a>(
        self,
        subject: &'a dyn Subject,
        console: &Console<'c>,
        handles: &'a RunHandles,
    ) -> Option<Box<RunMany<'a>>> {
        if self.jobs == 1 {
            return None;
        }
        let watchdogs =
            (0..self.jobs).map(|_| create_hang_watchdog(self.handler_timeout)).collect();
        let (pool, stop) =
            (WorkerPool::new(subject, console.clock, watchdogs), self.stop_condition(console));
        Some(Box::new(move |plans| pool.run_with_handles(plans, &stop, handles)))
    }
}

/// Returns the value of `--jobs`, which is one per core by default.
pub(crate) fn job_count(jobs: Option<usize>) -> Result<usize, CliError> {
    if jobs == Some(0) {
        return Err(CliError::Usage("--jobs 0: must be at least 1".to_string()));
    }
    Ok(jobs.unwrap_or_else(available_cores))
}

/// Returns the number of CPU cores that this process can use.
pub(crate) fn available_cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Returns the exit status after a search, and prints a warning if the search timed out.
pub(crate) fn search_exit_status(timed_out: bool, console: &mut Console<'_>) -> Exit {
    if (console.interrupted)() {
        return Exit::Interrupted;
    }
    if timed_out {
        console.eprint_line("squall: time ran out before everything was tried");
    }
    Exit::Fine
}
