//! The key `until`: a trigger that ends its fault. It is armed while the fault is active.

use super::trigger::ArmedTrigger;
use super::{Alarm, HandlerInput, Storm, System};
use crate::base::ids::NodeId;
use crate::base::view::View;

impl Storm {
    /// Arms the `until` of a fault that is about to be injected.
    pub(super) fn arm_end_trigger(&mut self, system: &dyn System, index: u32) {
        let Some(trigger) = &self.faults[index as usize].fault.until else { return };
        let mut armed = ArmedTrigger::new(index, trigger.clone());
        if trigger.changed {
            for node in system.roster().nodes() {
                let view = system.view(node);
                if view != View::default() {
                    armed.set_baseline(node, &view);
                }
            }
        }
        self.ending.push(armed);
    }

    /// Schedules the end of each fault whose `until` matches the handler that has just returned.
    pub(super) fn check_end_triggers(
        &mut self,
        system: &mut dyn System,
        node: NodeId,
        input: &HandlerInput,
        marks: &[&str],
    ) {
        if self.ending.is_empty() {
            return;
        }
        let (view, now) = (system.view(node), system.now());
        let mut triggers = std::mem::take(&mut self.ending);
        triggers.retain_mut(|armed| {
            let fires = armed.matches_handler(node, &view, input, marks)
                && self.trigger_applies_to(system, &armed.trigger, node, &view)
                && armed.is_within_deadline(now)
                && armed.record_match();
            if fires {
                let state = &mut self.faults[armed.fault as usize];
                (state.has_until_fired, state.cut_short) = (true, false);
                system.schedule(now, Alarm::End { fault: armed.fault });
            }
            !fires
        });
        self.ending = triggers;
    }

    /// Returns the name of each `until` that has not fired.
    pub(crate) fn unfired_end_triggers(&self) -> Vec<String> {
        let unfired =
            self.faults.iter().filter(|it| it.fault.until.is_some() && !it.has_until_fired);
        unfired.map(|state| state.fault.until_name()).collect()
    }
}
