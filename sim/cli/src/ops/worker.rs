//! Implements the worker mode, in which this executable runs a plan on behalf of a parent squall
//! process.

use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::ops::determinism::{self, CompareRequest};
use serde::de::DeserializeOwned;
use squall_engine::plan::Plan;
use squall_engine::subject::Subject;
use squall_explore::isolated::{Isolated, RunRequest, handle_request};
use squall_explore::worker::{self, WorkerFailure, exit_on_hang_watchdog, format_response};
use std::process::Command;
use std::time::Duration;

/// Name of the internal subcommand that starts a worker.
const WORKER_SUBCOMMAND: &str = "worker";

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
    // Leaking is fine, because the subject lives as long as the process, like the catalogue.
    Box::leak(Box::new(Isolated::new(subject, timeout, worker_command)))
}

/// Reads one request from stdin, runs it and prints the response.
pub(crate) fn run_worker(
    catalogue: &Catalogue,
    compare: bool,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let response = match compare {
        false => {
            let request: RunRequest = read_request()?;
            let mut watchdog = exit_on_hang_watchdog(request.patience);
            format_response(&handle_request(
                find_subject(catalogue, &request.plan)?,
                request,
                &mut watchdog,
            ))
        }
        true => {
            let request: CompareRequest = read_request()?;
            format_response(&determinism::handle_compare_request(
                find_subject(catalogue, &request.plan)?,
                &request,
            )?)
        }
    };
    console.print_line(&response)?;
    Ok(Exit::Fine)
}

fn read_request<T: DeserializeOwned>() -> Result<T, CliError> {
    worker::read_request().map_err(|error| {
        CliError::Usage(format!("`{WORKER_SUBCOMMAND}` is for squall's internal use: {error}"))
    })
}

fn find_subject<'a>(catalogue: &'a Catalogue, plan: &Plan) -> Result<&'a dyn Subject, CliError> {
    let protocol = &plan.scenario.protocol;
    let subject = catalogue.subject(protocol);
    subject.ok_or_else(|| CliError::Usage(format!("no protocol named `{protocol}`")))
}
