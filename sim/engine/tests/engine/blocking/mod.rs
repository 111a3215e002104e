//! Tests of the execution model: blocking handlers, the state that monitors can observe, and
//! crashes, restarts and pauses.

use crate::script::{assert_transcript, run};
use expect_test::expect;

mod crash;
mod handler;
mod visibility;

/// Runs the script and returns the transcript lines that contain `pattern`.
fn filter_transcript(script: &str, pattern: &str) -> String {
    let transcript = run(script).transcript;
    transcript
        .lines()
        .filter(|line| line.contains(pattern))
        .map(|line| format!("{line}\n"))
        .collect()
}

/// Runs the script without an observer and returns the digest.
fn unobserved_digest(script: &str) -> squall_engine::digest::Digest {
    let (mut sim, _) = crate::script::new_sim(crate::script::plan(script, 1));
    squall_engine::run::run(&mut sim, &mut squall_engine::run::NullObserver).digest
}
