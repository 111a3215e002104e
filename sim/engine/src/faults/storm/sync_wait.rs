//! The `before_sync` key, which delays a fault until one of its nodes is about to sync.

use super::pin::StartPoint;
use super::trigger::ArmedTrigger;
use super::{Alarm, Storm, System};
use crate::base::ids::Time;
use crate::base::units::Span;
use crate::config::scenario::fault::{Point, Trigger};

impl Storm {
    /// Returns true if a fault that is due starts to wait for a sync. The next call ends the wait.
    pub(super) fn waits_for_sync_first(&mut self, system: &mut dyn System, index: u32) -> bool {
        let state = &mut self.faults[index as usize];
        if std::mem::replace(&mut state.has_waited_for_sync, true) {
            self.armed.retain(|armed| armed.fault != index);
            return false;
        }
        let Some(wait) = state.fault.added_keys().before_sync else { return false };
        // The event loop cannot run an alarm after the end of the run.
        let last = Time::ZERO + self.storm_length.saturating_sub(Span::nanos(1));
        let deadline = (system.now() + wait.within).min(last);
        if deadline <= system.now() {
            return false;
        }
        state.start_point = StartPoint::Between;
        let (nodes, point) = (state.fault.nodes.clone(), Some(Point::BeforeSync));
        let trigger = Trigger { nodes, point, nth: wait.nth, ..Trigger::default() };
        self.armed.push(ArmedTrigger::new(index, trigger));
        system.schedule(deadline, Alarm::BeginLast { fault: index });
        true
    }
}
