//! Runs each plan of a check in a separate process, by re-executing the test binary for the current
//! test only.
//!
//! Invariant: a worker process executes the test up to the check, runs one plan and exits.

use super::environment;
use squall_engine::subject::Subject;
use squall_explore::isolated::{Isolated, answer_request_from_stdin};
use squall_explore::watchdog::DEFAULT_TIMEOUT;
use squall_explore::worker::WorkerFailure;
use std::ffi::OsString;
use std::io::Write;
use std::process::Command;

/// Environment variable that marks a test process as a worker. Its value is the protocol's name.
const WORKER_VAR: &str = "SQUALL_WORKER";

/// Wraps a protocol so that each run executes in a separate process. In a worker process for that
/// protocol, runs the requested plan and exits instead.
///
/// # Panics
/// Panics if the name of the current test cannot be determined.
#[track_caller]
pub(super) fn isolate_subject(subject: &'static dyn Subject) -> &'static dyn Subject {
    let protocol = subject.facts().protocol;
    if environment::read_var(WORKER_VAR).as_deref() == Some(protocol) {
        run_worker(subject);
    }
    let arguments: Vec<OsString> = match environment::test_name() {
        Some(test) => [&test, "--exact", "--nocapture", "--include-ignored"].map(Into::into).into(),
        // A doctest or an ordinary program has no test harness.
        None if std::thread::current().name() == Some("main") => {
            std::env::args_os().skip(1).collect()
        }
        None => panic!("`isolate` cannot determine the name of this test: call it on its thread"),
    };
    let command = move || {
        let program = std::env::current_exe().map_err(|error| {
            WorkerFailure::Ended(format!("cannot locate the test executable: {error}"))
        })?;
        let mut command = Command::new(program);
        command.args(&arguments);
        command.env(WORKER_VAR, protocol);
        Ok(command)
    };
    // The leak is small, because each test creates its check only once.
    Box::leak(Box::new(Isolated::new(subject, DEFAULT_TIMEOUT, command)))
}

/// Runs the request from stdin, prints the response and exits the process.
fn run_worker(subject: &dyn Subject) -> ! {
    let response = answer_request_from_stdin(subject);
    // Ignore write errors, because the parent process may have exited.
    let _ = writeln!(std::io::stdout().lock(), "{response}");
    std::process::exit(0);
}
