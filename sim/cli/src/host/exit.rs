//! Exit codes and the error type of commands.

use crate::host::console::Console;
use squall_config::compose::ComposeError;
use squall_engine::scenario::ScenarioError;
use squall_engine::subject::PlanError;
use squall_explore::text::to_single_line;
use squall_explore::trace_file::TraceError;
use squall_explore::{FinishedRun, RunVerdict};
use std::io;
use std::process::ExitCode;

/// The exit status of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
#[repr(u8)]
pub enum Exit {
    /// The run passed, or produced the violation that the scenario expects.
    #[default]
    Fine = 0,
    /// A property was violated, the runs were vacuous or had a denied warning, or an expected
    /// violation did not occur.
    Violated = 1,
    /// The arguments or the scenario are invalid.
    Usage = 2,
    /// Two runs of one plan differ.
    Nondeterministic = 3,
    /// A checker could not decide, or a limit was reached.
    Undecided = 4,
    /// An internal error occurred, which indicates a bug in squall.
    Internal = 70,
    /// The user interrupted the command.
    Interrupted = 130,
}

impl Exit {
    /// Returns the numeric process exit code.
    #[must_use]
    pub const fn code(self) -> u8 {
        self as u8
    }

    /// Returns the status for the verdict and the denied warnings of a single run.
    pub(crate) fn of_run(run: &FinishedRun) -> Exit {
        if run.denied_warning().is_some() { Exit::Violated } else { run.judgement.into() }
    }

    /// Returns the more severe of two statuses. From most to least severe, the codes are 130, 2,
    /// 70, 3, 1, 4 and 0.
    #[must_use]
    pub fn max_severity(self, other: Exit) -> Exit {
        let rank = |exit: Exit| match exit {
            Exit::Fine => 0,
            Exit::Undecided => 1,
            Exit::Violated => 2,
            Exit::Nondeterministic => 3,
            Exit::Internal => 4,
            Exit::Usage => 5,
            Exit::Interrupted => 6,
        };
        if rank(other) > rank(self) { other } else { self }
    }
}

impl From<RunVerdict> for Exit {
    /// Returns the exit status for a single run with this verdict.
    fn from(verdict: RunVerdict) -> Exit {
        match verdict {
            RunVerdict::Passed | RunVerdict::AsExpected => Exit::Fine,
            RunVerdict::Violated | RunVerdict::Otherwise | RunVerdict::NotCome => Exit::Violated,
            RunVerdict::Undecided | RunVerdict::OutOfSteps => Exit::Undecided,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> ExitCode {
        ExitCode::from(exit.code())
    }
}

/// An error that ends a command early.
#[derive(Debug)]
pub(crate) enum CliError {
    /// The user's request is invalid or cannot be carried out. Holds the error message.
    Usage(String),
    /// A scenario is invalid.
    Scenario(ScenarioError),
    /// Standard output was closed by its reader.
    BrokenPipe,
    /// The command that `exec` or `inspect` ran on a node ended with this code, which is not 0.
    CommandFailed(u8),
    /// A run hung in a worker process, so there is nothing to show. Holds the watchdog's report.
    Hang(String),
}

impl From<ScenarioError> for CliError {
    fn from(error: ScenarioError) -> CliError {
        CliError::Scenario(error)
    }
}

impl From<ComposeError> for CliError {
    fn from(error: ComposeError) -> CliError {
        CliError::Usage(error.0)
    }
}

impl From<PlanError> for CliError {
    fn from(error: PlanError) -> CliError {
        CliError::Usage(error.to_string())
    }
}

impl From<TraceError> for CliError {
    fn from(error: TraceError) -> CliError {
        CliError::Usage(error.to_string())
    }
}

impl From<io::Error> for CliError {
    /// Converts an error from writing to an output stream.
    fn from(error: io::Error) -> CliError {
        match error.kind() {
            io::ErrorKind::BrokenPipe => CliError::BrokenPipe,
            _ => CliError::Usage(format!("cannot write the output: {error}")),
        }
    }
}

impl CliError {
    /// Returns the message, for a caller that shows the error and continues.
    pub(crate) fn into_message(self) -> String {
        match self {
            CliError::Usage(message) | CliError::Hang(message) => message,
            CliError::Scenario(error) => error.to_string(),
            CliError::BrokenPipe => "the output was closed".to_string(),
            CliError::CommandFailed(code) => format!("the command ended with status {code}"),
        }
    }

    /// Prints the error to standard error and returns the exit status.
    pub(crate) fn report(self, console: &mut Console<'_>) -> Exit {
        let line = match self {
            CliError::BrokenPipe => return Exit::Fine,
            CliError::CommandFailed(_) => return Exit::Violated,
            CliError::Hang(report) => {
                console.eprint_line(&format!("squall: {report}"));
                return Exit::Undecided;
            }
            CliError::Usage(message) => format!("squall: {}", to_single_line(&message)),
            CliError::Scenario(error) => error.to_string(),
        };
        // Suggested commands must use this binary's name, which may not be `squall`.
        let line = line.replace("`squall ", &format!("`{} ", console.program));
        // Flush stdout first so that earlier output precedes the error. Write errors are ignored.
        let _ = console.out.flush();
        console.eprint_line(&line);
        let _ = console.err.flush();
        Exit::Usage
    }
}
