//! The preemptions and stalls of the threads of real programs, which a run can report and replay.

use crate::base::ids::{EventId, Time};
use serde::{Deserialize, Serialize};

/// One preemption or stall of a thread.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ThreadDelay {
    /// The name of the thread's node.
    pub node: String,
    /// The number of the node's current boot, starting at 1.
    pub boot: u32,
    /// The thread's id on its node.
    pub thread: i32,
    /// The thread's name, if stacks were requested.
    pub thread_name: String,
    /// Where the thread was delayed, such as `before write` or `at main.flush`.
    pub place: String,
    /// The number of visits to `place` by all threads since the boot, including this visit.
    pub nth_in_node: u64,
    /// The number of visits to `place` by this thread since the boot, including this visit.
    pub nth_in_thread: u64,
    /// When the delay began, or `None` if that was before time 0.
    pub at: Option<Time>,
    /// The event in which the delay began, or `None` if that was before time 0.
    pub event: Option<EventId>,
    /// The length of a stall in nanoseconds, or `None` for a preemption, which takes no time.
    pub stall_ns: Option<u64>,
    /// The plan index of the fault that stalls the thread, or `None` for a random delay.
    pub fault: Option<u32>,
    /// The thread's stack, innermost frame first, if stacks were requested.
    pub stack: Vec<String>,
    /// The innermost frame of `stack` that is outside the language's standard library.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub own_frame: Option<String>,
    /// The node's threads that ran during the delay, if stacks were requested. Each has the first
    /// few places that it passed, in the form of `own_frame`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub meanwhile: Vec<(String, Vec<String>)>,
}

/// The value of [`DelayScript::KEY`] in the `plan.config` of real programs. It makes the run report
/// its delays in [`RunOutput::thread_delays`](super::RunOutput::thread_delays).
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct DelayScript {
    /// The delays that replace the random ones. `None` leaves the run unchanged.
    pub only: Option<Vec<ThreadDelay>>,
    /// Whether delays in `only` match by `thread` and `nth_in_thread`, not by `nth_in_node`.
    pub counts_per_thread: bool,
    /// Whether the reported delays have a thread name and a stack.
    pub has_stacks: bool,
}

impl DelayScript {
    /// The key in `plan.config`. Stored plans never have it.
    pub const KEY: &str = "delay_script";
}
