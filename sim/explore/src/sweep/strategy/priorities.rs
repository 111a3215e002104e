//! Random link priorities, modelled on the priorities that probabilistic concurrency testing (PCT)
//! gives to message chains (Ozkan, Majumdar, Niksic, Befrouei and Weissenbacher, OOPSLA 2018).
//!
//! All random choices are stored in the plan, so runs are reproducible. Here a chain is the traffic
//! on one link. A low-priority message cannot wait until the run is idle, because timers are always
//! pending, so it gets a long delay instead. The probability bound proved in the paper therefore
//! does not apply.

use super::{Strategy, Task};
use crate::sweep::Variant;
use squall_engine::plan::Plan;
use squall_engine::scenario::ScenarioError;
use squall_engine::scenario::tables::Priorities;
use squall_engine::stream::{Stream, StreamKind};
use squall_engine::units::Span;
use std::num::NonZeroU64;

/// Maximum number of messages that demote their link to the lowest priority.
const CHANGES_MAX: u64 = 4;
/// The messages that demote their link are chosen from the first `2^MESSAGES_LOG_MAX` messages.
const MESSAGES_LOG_MAX: u64 = 16;
/// The lowest priority delays messages by `2^k` ms, where `k` is less than this bound.
const HOLD_LOG_MAX: u64 = 10;

/// The PCT strategy, which adds random link priorities to the plan of each seed.
pub(super) struct PctStrategy;

impl Strategy for PctStrategy {
    fn plan(&self, variant: &Variant<'_>, task: Task) -> Result<Option<Plan>, ScenarioError> {
        let mut plan = variant.planner.plan(task.seed)?;
        plan.network.priorities = Some(random_priorities(task.seed));
        Ok(Some(plan))
    }
}

fn random_priorities(seed: u64) -> Priorities {
    let mut stream = Stream::named(seed, StreamKind::Chaos, "priorities");
    let hold = Span::millis(1 << stream.below(HOLD_LOG_MAX));
    let changes = stream.below(CHANGES_MAX + 1);
    let message = |stream: &mut Stream| {
        let bound = 1_u64 << (stream.below(MESSAGES_LOG_MAX) + 1);
        NonZeroU64::MIN.saturating_add(stream.below(bound))
    };
    let demote = (0..changes).map(|_| message(&mut stream)).collect();
    Priorities { hold, order: seed, demote }
}
