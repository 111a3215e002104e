//! The keys `before_sync` and `at_site`, which delay a fault until one of its nodes is about to
//! sync, or stalls at a rare site.

use super::pin::StartPoint;
use super::trigger::ArmedTrigger;
use super::{Alarm, Storm, System};
use crate::base::ids::Time;
use crate::base::units::Span;
use crate::config::scenario::fault::{AtSite, BeforeSync, Point, Target, Trigger};
use crate::config::scenario::target::Selector;

impl Storm {
    /// Applies `before_sync` or `at_site` to a due fault, and returns true if the fault must wait.
    /// A second call ends the wait. However, if no sync has matched `across_blocks` by then, the
    /// fault waits again, for any sync.
    pub(super) fn waits_first(&mut self, system: &mut dyn System, index: u32) -> bool {
        let state = &mut self.faults[index as usize];
        let has_waited = std::mem::replace(&mut state.has_waited, true);
        let is_selective =
            |armed: &ArmedTrigger| armed.fault == index && armed.trigger.field.is_some();
        let falls_back = has_waited && self.armed.iter().any(is_selective);
        if has_waited {
            self.armed.retain(|armed| armed.fault != index);
        }
        if let Some(wait) = state.fault.at_site {
            return !has_waited && self.wait_for_site(system, index, wait);
        }
        let Some(wait) = state.fault.before_sync.filter(|_| !has_waited || falls_back) else {
            return false;
        };
        let (within, nth, field) = if falls_back {
            (wait.within / 4, wait.nth, None)
        } else if wait.across_blocks {
            (wait.within / 4 * 3, None, Some(BeforeSync::ACROSS_BLOCKS_FIELD.to_string()))
        } else {
            (wait.within, wait.nth, None)
        };
        let (nodes, point) = (state.fault.nodes.clone(), Some(Point::BeforeSync));
        self.wait_for(
            system,
            index,
            Trigger { nodes, point, nth, field, ..Trigger::default() },
            within,
        )
    }

    /// Makes a fault wait for a stall at a rare site on one of the nodes that it names. If it names
    /// none, or selects them at random, a stall on any node counts.
    fn wait_for_site(&mut self, system: &mut dyn System, index: u32, wait: AtSite) -> bool {
        let state = &self.faults[index as usize];
        let mut names = Vec::new();
        for selector in state.fault.selectors() {
            match Selector::parse(selector, system.roster(), system.roles()) {
                Some(Selector::It) => {
                    names.extend(state.trigger_node.map(|it| system.roster().name(it)))
                }
                Some(Selector::Random(_) | Selector::Others | Selector::Spare) | None => {}
                Some(_) => names.push(selector.to_string()),
            }
        }
        let (nodes, field) = (Some(Target::Many(names)), Some(AtSite::FIELD.to_string()));
        let trigger = Trigger { nodes, field, nth: wait.nth, ..Trigger::default() };
        self.wait_for(system, index, trigger, wait.within)
    }

    /// Schedules a fault to begin when `trigger` fires, or after `within` at the latest. Returns
    /// false if there is no time left to wait.
    fn wait_for(
        &mut self,
        system: &mut dyn System,
        index: u32,
        trigger: Trigger,
        within: Span,
    ) -> bool {
        // The event loop cannot run an alarm after the end of the run.
        let last = Time::ZERO + self.storm_length.saturating_sub(Span::nanos(1));
        let deadline = (system.now() + within).min(last);
        if deadline <= system.now() {
            return false;
        }
        self.faults[index as usize].start_point = StartPoint::Between;
        self.armed.push(ArmedTrigger::new(index, trigger));
        system.schedule(deadline, Alarm::BeginLast { fault: index });
        true
    }
}
