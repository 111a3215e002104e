//! Worker processes, each of which runs a single plan for its parent and exits.
//!
//! A worker reads a request from stdin and writes the response as the last line of stdout, after
//! any output from the protocol's own code. The parent survives any failure of the worker.

use crate::exec::watchdog::{Watchdog, cleanup, print_before_exit};
use crate::text::to_single_line;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::io::{self, Write};
use std::process::{Command, Stdio};
use std::time::Duration;

#[doc(hidden)]
pub use crate::compat::worker::*;

/// The exit code of a worker whose handler did not return.
const STUCK_EXIT_CODE: i32 = 4;

/// The report of a stuck worker. It goes to stderr, as the main thread may hold the stdout lock.
#[derive(Serialize, Deserialize)]
struct StuckResponse {
    hang_report: String,
}

/// The reason why a worker exited without a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WorkerFailure {
    /// A handler did not return. Contains the watchdog's message.
    Stuck(String),
    /// The worker failed to start or exited abnormally. Contains a message with the exit status and
    /// the last line of stderr.
    Ended(String),
}

/// Spawns a worker, sends it a request and waits for the response.
///
/// # Errors
/// Returns an error if the worker cannot be started or exits without a valid response.
pub fn call_worker<T: DeserializeOwned>(
    request: &impl Serialize,
    command: &mut Command,
) -> Result<T, WorkerFailure> {
    let failed =
        |error: io::Error| WorkerFailure::Ended(format!("cannot start a process: {error}"));
    let pipes = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = pipes.spawn().map_err(failed)?;
    let text = serde_json::to_vec(request).expect("a request is always serializable");
    if let Some(mut input) = child.stdin.take() {
        // Ignore write errors: a worker that exits early reports the reason on stderr.
        let _ = input.write_all(&text);
    }
    let output = child.wait_with_output().map_err(failed)?;
    let stdout = String::from_utf8_lossy(&output.stdout);
    let response = stdout.lines().last().and_then(|line| serde_json::from_str(line).ok());
    response.ok_or_else(|| {
        let stderr = String::from_utf8_lossy(&output.stderr);
        let last = stderr.lines().last().map_or("nothing".to_string(), to_single_line);
        if output.status.code() == Some(STUCK_EXIT_CODE) {
            return WorkerFailure::Stuck(find_hang_report(&stderr).unwrap_or(last));
        }
        WorkerFailure::Ended(format!("the process exited ({}); last output: {last}", output.status))
    })
}

/// Returns the report that a worker's watchdog wrote to stderr. The stuck code may have printed
/// more after it.
fn find_hang_report(stderr: &str) -> Option<String> {
    let StuckResponse { hang_report } =
        stderr.lines().rev().find_map(|line| serde_json::from_str(line).ok())?;
    Some(hang_report.lines().map(to_single_line).collect::<Vec<_>>().join("\n"))
}

/// Reads the parent's request from stdin. Called in the worker process.
///
/// # Errors
/// Returns an error if the input is not a valid request.
pub fn read_request<T: DeserializeOwned>() -> Result<T, String> {
    #[cfg(unix)]
    exit_with_parent();
    // `from_reader` would compile every deserializer a second time.
    let text = io::read_to_string(io::stdin()).map_err(|error| error.to_string())?;
    serde_json::from_str(&text).map_err(|error| error.to_string())
}

/// Spawns a thread that exits this worker shortly after its parent process exits.
#[cfg(unix)]
#[expect(clippy::disallowed_methods, reason = "this thread is not part of a run")]
fn exit_with_parent() {
    let parent = std::os::unix::process::parent_id();
    std::thread::spawn(move || {
        while std::os::unix::process::parent_id() == parent {
            std::thread::sleep(Duration::from_millis(100));
        }
        cleanup::run();
        std::process::exit(STUCK_EXIT_CODE);
    });
}

/// Creates a watchdog that reports a stuck handler to the parent and exits the worker.
#[must_use]
pub fn exit_on_hang_watchdog(timeout: Duration) -> Watchdog {
    Watchdog::for_worker(timeout, |stuck| {
        print_before_exit(format_response(&StuckResponse { hang_report: stuck.to_string() }));
        cleanup::run();
        std::process::exit(STUCK_EXIT_CODE);
    })
}

/// Formats the response that a worker prints to stdout.
#[must_use]
pub fn format_response(response: &impl Serialize) -> String {
    format!("\n{}", serde_json::to_string(response).expect("a response is always serializable"))
}
