//! Runs each plan of a check in a separate process, by re-executing the test binary for the current
//! test only.
//!
//! Invariant: a worker process executes the test up to the check, runs one plan and exits.

use super::environment;
use squall_engine::subject::Subject;
use squall_explore::isolated::{Asked, Isolated, answered};
use squall_explore::watch::PATIENCE;
use squall_explore::worker::{Lost, answer, asked, watchdog};
use std::io::Write;
use std::process::Command;

/// Environment variable that marks a test process as a worker. Its value is the protocol's name.
const WORKER: &str = "SQUALL_WORKER";

/// Wraps a protocol so that each run executes in a separate process. In a worker process for that
/// protocol, runs the requested plan and exits instead.
///
/// # Panics
/// Panics if the name of the current test cannot be determined.
#[track_caller]
pub(super) fn isolated(subject: &'static dyn Subject) -> &'static dyn Subject {
    let protocol = subject.facts().protocol;
    if environment::variable(WORKER).as_deref() == Some(protocol) {
        work(subject);
    }
    let Some(test) = environment::test() else {
        panic!("`isolate` cannot determine the name of this test: use at least two test threads");
    };
    let command = move || {
        let program = std::env::current_exe()
            .map_err(|error| Lost::Ended(format!("cannot locate the test executable: {error}")))?;
        let mut command = Command::new(program);
        command.args([&test, "--exact", "--nocapture", "--include-ignored"]);
        command.env(WORKER, protocol);
        Ok(command)
    };
    // The leak is small, because each test creates its check only once.
    Box::leak(Box::new(Isolated::new(subject, PATIENCE, command)))
}

/// Runs the request from stdin, prints the response and exits the process.
fn work(subject: &dyn Subject) -> ! {
    let asked: Asked = asked().expect("the parent process sends a valid request");
    let mut watchdog = watchdog(asked.patience);
    let said = answer(&answered(subject, asked, &mut watchdog));
    // Ignore write errors, because the parent process may have exited.
    let _ = writeln!(std::io::stdout().lock(), "{said}");
    std::process::exit(0);
}
