//! The `before_sync` key, which delays a fault until one of its nodes is about to sync.

use super::pin::StartPoint;
use super::trigger::ArmedTrigger;
use super::{Alarm, Storm, System};
use crate::base::ids::Time;
use crate::base::units::Span;
use crate::config::scenario::fault::{BeforeSync, Point, Trigger};

impl Storm {
    /// Returns true if a fault that is due starts to wait for a sync. The next call ends the wait,
    /// or turns an unsuccessful wait for `across_blocks` into one for any sync.
    pub(super) fn waits_for_sync_first(&mut self, system: &mut dyn System, index: u32) -> bool {
        let state = &mut self.faults[index as usize];
        let has_waited = std::mem::replace(&mut state.has_waited_for_sync, true);
        let is_selective =
            |armed: &ArmedTrigger| armed.fault == index && armed.trigger.field.is_some();
        let falls_back = has_waited && self.armed.iter().any(is_selective);
        if has_waited {
            self.armed.retain(|armed| armed.fault != index);
        }
        let wait = state.fault.added_keys().before_sync;
        let Some(wait) = wait.filter(|_| !has_waited || falls_back) else { return false };
        let (within, nth, field) = if falls_back {
            (wait.within / 4, wait.nth, None)
        } else if wait.across_blocks {
            (wait.within / 4 * 3, None, Some(BeforeSync::ACROSS_BLOCKS_FIELD.to_string()))
        } else {
            (wait.within, wait.nth, None)
        };
        // The event loop cannot run an alarm after the end of the run.
        let last = Time::ZERO + self.storm_length.saturating_sub(Span::nanos(1));
        let deadline = (system.now() + within).min(last);
        if deadline <= system.now() {
            return false;
        }
        state.start_point = StartPoint::Between;
        let (nodes, point) = (state.fault.nodes.clone(), Some(Point::BeforeSync));
        let trigger = Trigger { nodes, point, nth, field, ..Trigger::default() };
        self.armed.push(ArmedTrigger::new(index, trigger));
        system.schedule(deadline, Alarm::BeginLast { fault: index });
        true
    }
}
