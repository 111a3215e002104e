//! Starts this executable as a worker process, which runs a plan on behalf of its parent.

use crate::host::exit::CliError;
use squall_engine::subject::Subject;
use squall_explore::isolated::Isolated;
use squall_explore::worker::WorkerFailure;
use std::process::Command;
use std::time::Duration;

/// Name of the internal subcommand that starts a worker.
pub(crate) const WORKER_SUBCOMMAND: &str = "worker";

impl From<WorkerFailure> for CliError {
    fn from(error: WorkerFailure) -> CliError {
        match error {
            WorkerFailure::Stuck(message) | WorkerFailure::Ended(message) => {
                CliError::Usage(message)
            }
        }
    }
}

/// Builds the command that starts this executable as a worker.
pub(crate) fn worker_command() -> Result<Command, WorkerFailure> {
    let program = std::env::current_exe().map_err(|error| {
        WorkerFailure::Ended(format!("cannot locate the current executable: {error}"))
    })?;
    let mut command = Command::new(program);
    command.arg(WORKER_SUBCOMMAND);
    Ok(command)
}

/// Wraps a protocol so that each run executes in a separate worker process.
pub(crate) fn isolate_subject(
    subject: &'static dyn Subject,
    timeout: Duration,
) -> &'static dyn Subject {
    // Leaking the allocation is fine, because the wrapped protocol is needed until the process
    // exits.
    Box::leak(Box::new(Isolated::new(subject, timeout, worker_command)))
}
