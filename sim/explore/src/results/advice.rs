//! Advice for failures that come from code which does not fit into a simulation. It is only
//! printed, and no verdict depends on it.

use crate::FinishedRun;

/// The usual reasons why two runs of one plan differ for Rust nodes.
pub const NONDETERMINISM: &str = "\
    the protocol reads something that differs from run to run, such as the order of a HashMap, a \
    clock, an address or a static. `tokio::select!` picks a random branch unless it begins with \
    `biased;`, and `squall::runtime` replaces tokio's tasks and timers";

/// Part of the message with which tokio panics outside its runtime.
const NO_TOKIO_RUNTIME: &str = "must be called from the context of a Tokio";

const TOKIO_ADVICE: &str = "\
    tokio's tasks, timers and sockets need its runtime, which does not follow simulated time. Use \
    `spawn`, `sleep` and `timeout` of `squall::runtime`, or test the binary as a real program: \
    `squall help guide programs#tokio`";

/// Returns advice if the run ended in a panic whose cause is known.
#[must_use]
pub fn for_panic(run: &FinishedRun) -> Option<&'static str> {
    let violation = run.report.outcome.violation()?;
    let is_tokio = run.panicked_at.is_some() && violation.sentence.contains(NO_TOKIO_RUNTIME);
    is_tokio.then_some(TOKIO_ADVICE)
}
