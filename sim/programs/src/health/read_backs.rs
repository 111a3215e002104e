//! Warns if a run that has passed did not read its writes back.

use super::Moment;
use crate::host::Run;
use squall::engine::plan::Plan;
use squall::engine::run::{Ending, Outcome};
use squall::engine::scenario::Waiver;
use squall::engine::sim::ProtocolWarning;

pub(super) fn warning(run: &Run, plan: &Plan, outcome: &Outcome) -> Option<ProtocolWarning> {
    if outcome.ending != Ending::Passed {
        return None;
    }
    let declared = run.cluster().declared.clone()?;
    let counts = declared.count_read_backs()?;
    let warn = |code: Waiver, sentence| Some(Moment::START.warning(code.name(), sentence, 1));
    for (count, reason) in [
        (counts.untried, "nodes were not up at the end"),
        (counts.rate_limited, "the server kept responding with 429"),
    ] {
        if count > 0 {
            let sentence = format!("{count} writes were not read back: {reason}");
            return warn(Waiver::FinalReadsUnanswered, sentence);
        }
    }
    // The few operations of a shrunk plan say nothing about the scenario.
    if counts.checked > 0 || plan.operations.is_some() {
        return None;
    }
    let writes = declared.list_unchecked_writes();
    let sentence = format!(
        "writes such as `{}` succeeded, but none was read back, so a loss would go unnoticed",
        writes.first()?
    );
    warn(Waiver::NothingReadBack, sentence)
}
