//! Processes that run one plan for this one, and end.
//!
//! A worker is asked on its standard input and answers with the last line of its standard output:
//! what the protocol's own code prints comes before. However it ends, who asked goes on.

use crate::text::one_line;
use crate::watch::{Watchdog, cleanup};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io::{self, Write};
use std::process::{Command, Stdio};
use std::time::Duration;

/// The exit code of a worker that was ended because a handler did not return.
const STUCK: i32 = 4;

/// How a worker ended that did not answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lost {
    /// A handler did not return, in these words.
    Stuck(String),
    /// It ended like this, with these last words.
    Ended(String),
}

/// Asks a worker.
///
/// # Errors
/// It did not answer.
pub fn ask<T: DeserializeOwned>(asked: &impl Serialize, command: &mut Command) -> Result<T, Lost> {
    let failed = |error: io::Error| Lost::Ended(format!("cannot start a process: {error}"));
    let pipes = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = pipes.spawn().map_err(failed)?;
    let text = serde_json::to_vec(asked).expect("a plan is plain data");
    if let Some(mut input) = child.stdin.take() {
        // Who does not listen says why on its way out.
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
                "the process ended ({}); it printed last: {last}",
                output.status
            )),
        }
    })
}

/// What a worker is asked.
///
/// # Errors
/// In words, why that is not to be understood.
pub fn asked<T: DeserializeOwned>() -> Result<T, String> {
    #[cfg(unix)]
    exit_with_parent();
    serde_json::from_reader(io::stdin().lock()).map_err(|error| error.to_string())
}

/// Ends this worker soon after the process that started it has ended.
#[cfg(unix)]
#[expect(clippy::disallowed_methods, reason = "the thread is no part of a run")]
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

/// Ends a worker when a handler does not return, and tells whoever asked it.
#[must_use]
pub fn watchdog(patience: Duration) -> Watchdog {
    Watchdog::of_worker(patience, |stuck| {
        eprintln!("{stuck}");
        cleanup::run();
        std::process::exit(STUCK);
    })
}

/// What a worker prints to answer.
#[must_use]
pub fn answer(answer: &impl Serialize) -> String {
    format!("\n{}", serde_json::to_string(answer).expect("an answer is plain data"))
}
