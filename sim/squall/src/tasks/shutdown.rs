//! Drops the tasks of a node that has crashed, or whose run has ended.
//!
//! Invariant: destructors run in their node's context, but nothing that they request is performed.

use super::runtime::EnterGuard;
use super::{Message, TaskExecutor};
use squall_engine::teardown::{self, Teardown};
use std::mem::take;

/// How often destructors may leave new values to drop, for example by spawning. What is left after
/// that is leaked, because a guard that respawns itself would never stop.
const ROUNDS_MAX: usize = 16;

impl<M: Message> Drop for TaskExecutor<M> {
    fn drop(&mut self) {
        if let Some(now) = teardown::local_time() {
            // The last handler may have read the clock beyond the time of the crash.
            let mut state = self.state.borrow_mut();
            state.now = state.now.max(now);
        }
        let entered = EnterGuard::enter(self.state.clone());
        let mut teardown = Teardown::default();
        take(&mut self.tasks).into_values().for_each(|task| teardown.drop_value(task));
        teardown.drop_value(self.exposed.take());
        if !(0..ROUNDS_MAX).any(|_| self.drop_queued_values(&mut teardown) == 0) {
            std::mem::forget(self.state.clone());
        }
        drop(entered);
        teardown.finish();
    }
}

impl<M: Message> TaskExecutor<M> {
    /// Drops the protocol's values in the shared state, and returns their number. The state is not
    /// borrowed while a destructor runs.
    fn drop_queued_values(&self, teardown: &mut Teardown) -> usize {
        fn drop_each(values: impl IntoIterator, teardown: &mut Teardown) -> usize {
            let mut count = 0;
            for value in values {
                teardown.drop_value(value);
                count += 1;
            }
            count
        }
        let mut state = self.state.borrow_mut();
        let (spawned, commands) = (take(&mut state.spawned), take(&mut state.commands));
        let (messages, requests) = (take(&mut state.inbox.messages), take(&mut state.requests));
        let (blocked_sends, exposed) = (take(&mut state.blocked_sends), state.exposed.take());
        drop(state);
        drop_each(spawned, teardown)
            + drop_each(commands, teardown)
            + drop_each(messages, teardown)
            + drop_each(requests, teardown)
            + drop_each(blocked_sends.into_values().flatten(), teardown)
            + drop_each(exposed, teardown)
    }
}
