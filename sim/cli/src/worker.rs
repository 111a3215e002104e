//! Implements the worker mode, in which this executable runs a plan on behalf of a parent squall
//! process.

use crate::catalogue::Catalogue;
use crate::console::Console;
use crate::determinism::{self, Compared};
use crate::exit::{Exit, Stop};
use serde::de::DeserializeOwned;
use squall_engine::plan::Plan;
use squall_engine::subject::Subject;
use squall_explore::isolated::{Asked, Isolated, answered};
use squall_explore::worker::{self, Lost, answer, watchdog};
use std::process::Command;
use std::time::Duration;

/// Name of the internal subcommand that starts a worker.
const WORKER: &str = "worker";

impl From<Lost> for Stop {
    fn from(lost: Lost) -> Stop {
        match lost {
            Lost::Stuck(words) | Lost::Ended(words) => Stop::Words(words),
        }
    }
}

/// Builds the command that starts this executable as a worker.
pub(crate) fn command() -> Result<Command, Lost> {
    let program = std::env::current_exe()
        .map_err(|error| Lost::Ended(format!("cannot locate the current executable: {error}")))?;
    let mut command = Command::new(program);
    command.arg(WORKER);
    Ok(command)
}

/// Wraps a protocol so that each run executes in a separate worker process.
pub(crate) fn isolated(subject: &'static dyn Subject, patience: Duration) -> &'static dyn Subject {
    // Leaking is fine, because the subject lives as long as the process, like the catalogue.
    Box::leak(Box::new(Isolated::new(subject, patience, command)))
}

/// Reads one request from stdin, runs it and prints the response.
pub(crate) fn work(
    catalogue: &Catalogue,
    compare: bool,
    console: &mut Console<'_>,
) -> Result<Exit, Stop> {
    let said = match compare {
        false => {
            let asked: Asked = asked()?;
            let mut watchdog = watchdog(asked.patience);
            answer(&answered(subject(catalogue, &asked.plan)?, asked, &mut watchdog))
        }
        true => {
            let asked: Compared = asked()?;
            answer(&determinism::elsewhere(subject(catalogue, &asked.plan)?, &asked)?)
        }
    };
    console.line(&said)?;
    Ok(Exit::Fine)
}

fn asked<T: DeserializeOwned>() -> Result<T, Stop> {
    worker::asked()
        .map_err(|error| Stop::Words(format!("`{WORKER}` is for squall's internal use: {error}")))
}

fn subject<'a>(catalogue: &'a Catalogue, plan: &Plan) -> Result<&'a dyn Subject, Stop> {
    let protocol = &plan.scenario.protocol;
    let subject = catalogue.subject(protocol);
    subject.ok_or_else(|| Stop::Words(format!("no protocol named `{protocol}`")))
}
