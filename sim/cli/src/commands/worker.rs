//! `squall worker`: a hidden command that runs a plan on behalf of a parent squall process.

use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::ops::determinism::{self, CompareRequest};
use crate::ops::worker::WORKER_SUBCOMMAND;
use serde::de::DeserializeOwned;
use squall_engine::plan::Plan;
use squall_engine::subject::Subject;
use squall_explore::isolated::{RunRequest, handle_request};
use squall_explore::worker::{self, exit_on_hang_watchdog, format_response};

/// Arguments of `squall worker`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct WorkerArgs {
    /// Run the plan in a different environment, for a determinism check.
    #[arg(long)]
    compare: bool,
}

/// Reads one request from stdin, runs it and prints the response.
pub(crate) fn run_worker(
    catalogue: &Catalogue,
    options: &WorkerArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let response = match options.compare {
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
