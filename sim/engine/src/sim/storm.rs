//! The simulator's calls into the fault injector, [`Storm`], which calls back through [`System`].

use super::Sim;
use crate::api::decider::Decider;
use crate::api::event::EventKind;
use crate::api::host::Host;
use crate::api::protocol::Protocol;
use crate::base::ids::EventId;
use crate::config::scenario::fault::Fault;
use crate::config::scenario::tables::InFlightRule;
use crate::faults::storm::{Storm, System};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Calls `action` with the fault injector and the simulator. The injector is moved out of
    /// `self` during the call, so it is never re-entered.
    #[cold]
    pub(super) fn with_storm<R>(
        &mut self,
        action: impl FnOnce(&mut Storm, &mut dyn System) -> R,
    ) -> R {
        let (mut action, mut result) = (Some(action), None);
        self.with_storm_dyn(&mut |storm, sim| {
            result = action.take().map(|action| action(storm, sim))
        });
        result.expect("the callback runs exactly once")
    }

    fn with_storm_dyn(&mut self, action: &mut dyn FnMut(&mut Storm, &mut dyn System)) {
        let mut storm = std::mem::replace(&mut self.storm, Storm::placeholder());
        // Put the fault injector back even if a monitor or the protocol panics, so that its fault
        // records survive.
        let result = catch_unwind(AssertUnwindSafe(|| action(&mut storm, self)));
        self.storm = storm;
        self.update_fault_clocks();
        if self.core.network.take_new_cut()
            && self.core.plan.network.in_flight == InFlightRule::Drop
        {
            self.drop_blocked_messages();
        }
        result.unwrap_or_else(|panic| resume_unwind(panic))
    }

    /// Starts the fault-free final phase and ends the active faults.
    pub(super) fn begin_calm(&mut self) {
        self.record_last_crash_points();
        self.core.emit(None, EventKind::Calm, EventId::BEGINNING, (), None);
        self.with_storm(|storm, sim| storm.begin_calm(sim));
        self.poll_eventually_properties();
    }

    /// Returns the faults injected so far, with their times and targets resolved, in start order.
    #[must_use]
    pub fn pinned_faults(&self) -> &[Fault] {
        self.storm.pinned_faults()
    }

    /// Returns an error if a trigger compares a field that was always missing or not a number.
    pub(crate) fn comparison_error(&self) -> Option<String> {
        self.storm.comparison_error(&self.core.plan.name)
    }

    /// Returns the names of the faults whose trigger has not fired.
    #[must_use]
    pub fn untriggered_faults(&self) -> Vec<String> {
        self.storm.untriggered_faults()
    }
}
