//! Assumptions: conditions that a protocol's guarantees depend on. A run in which an assumption is
//! false is discarded.

use crate::api::monitor::{Moment, Properties, World};
use crate::api::node::{Context, Node};
use crate::api::protocol::Protocol;
use std::panic::resume_unwind;

/// The unwind payload that ends a run, with the name of the false assumption.
pub(crate) struct FalseAssumption(pub(crate) &'static str);

#[cold]
fn discard_run(name: &'static str) -> ! {
    resume_unwind(Box::new(FalseAssumption(name)))
}

impl<N: Node> Context<'_, N> {
    /// Discards the run unless `condition` is true: it ends here, and is not checked further.
    /// A test that discards more than half of its runs fails as vacuous.
    ///
    /// ```
    /// # use squall_engine::node::{Context, Node};
    /// fn on_vote<N: Node>(cx: &mut Context<'_, N>, rounds_late: u64) {
    ///     cx.assume("bounded-delay", rounds_late <= 1);
    /// }
    /// ```
    pub fn assume(&mut self, name: &'static str, condition: bool) {
        // Do not discard the run if an `always` has failed in this handler: that would hide it.
        if !condition && !self.has_failed_assertion() {
            discard_run(name);
        }
    }
}

impl<P: Protocol> Properties<P> {
    /// Like [`Context::assume`], for a condition on the whole cluster. `holds` is called for every
    /// [`Moment`], before the monitors of properties.
    #[must_use]
    pub fn assume(
        mut self,
        name: &'static str,
        mut holds: impl FnMut(&dyn World<P>, Moment) -> bool + 'static,
    ) -> Properties<P> {
        self.assumptions.push(Box::new(move |world, moment| {
            if !holds(world, moment) {
                discard_run(name);
            }
        }));
        self
    }
}
