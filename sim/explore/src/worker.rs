//! Worker processes, each of which runs a single plan for its parent and exits.
//!
//! A worker reads a request from stdin and writes the response as the last line of stdout, after
//! any output from the protocol's own code. The parent survives any failure of the worker.

use crate::text::one_line;
use crate::watch::{Watchdog, cleanup};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io::{self, Write};
use std::process::{Command, Stdio};
use std::time::Duration;

/// The exit code of a worker whose handler did not return.
const STUCK: i32 = 4;

/// The reason why a worker exited without a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lost {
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
pub fn ask<T: DeserializeOwned>(asked: &impl Serialize, command: &mut Command) -> Result<T, Lost> {
    let failed = |error: io::Error| Lost::Ended(format!("cannot start a process: {error}"));
    let pipes = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = pipes.spawn().map_err(failed)?;
    let text = serde_json::to_vec(asked).expect("a request is always serializable");
    if let Some(mut input) = child.stdin.take() {
        // Ignore write errors: a worker that exits early reports the reason on stderr.
        let _ = input.write_all(&text);
    }
    let output = child.wait_with_output().map_err(failed)?;
    let said = String::from_utf8_lossy(&output.stdout);
    let answer = said.lines().last().and_then(|line| serde_json::from_str(line).ok());
    answer.ok_or_else(|| {
        let words = String::from_utf8_lossy(&output.stderr);
        let last = words.lines().last().map_or("nothing".to_string(), one_line);
        match output.status.code() == Some(STUCK) {
            true => Lost::Stuck(last),
            false => Lost::Ended(format!(
                "the process exited ({}); last output: {last}",
                output.status
            )),
        }
    })
}

/// Reads the parent's request from stdin. Called in the worker process.
///
/// # Errors
/// Returns an error if the input is not a valid request.
pub fn asked<T: DeserializeOwned>() -> Result<T, String> {
    #[cfg(unix)]
    exit_with_parent();
    serde_json::from_reader(io::stdin().lock()).map_err(|error| error.to_string())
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
        std::process::exit(STUCK);
    });
}

/// Creates a watchdog that reports a stuck handler to the parent and exits the worker.
#[must_use]
pub fn watchdog(patience: Duration) -> Watchdog {
    Watchdog::of_worker(patience, |stuck| {
        eprintln!("{stuck}");
        cleanup::run();
        std::process::exit(STUCK);
    })
}

/// Formats the response that a worker prints to stdout.
#[must_use]
pub fn answer(answer: &impl Serialize) -> String {
    format!("\n{}", serde_json::to_string(answer).expect("a response is always serializable"))
}
