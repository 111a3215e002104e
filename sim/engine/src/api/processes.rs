//! Hooks for protocols whose nodes are real programs. The hooks wake a node, report whether it is
//! still starting, and probe whether the cluster serves clients again.

use crate::api::host::TimerOf;
use crate::api::protocol::Protocol;
use squall_check::Model;

type OperationOf<P> = <<P as Protocol>::Model as Model>::Operation;

/// The class of operations that even a healthy cluster may refuse. The recovery check ignores this
/// class if the history has other classes. If this is the only class, the check sends probes before
/// it reports an outage.
#[doc(hidden)]
pub const REFUSABLE_CLASS: &str = "operation";

/// The hooks that implement `checks.wait_for_ready` and `checks.recovers_within`.
pub struct Processes<P: Protocol> {
    pub(crate) is_starting: fn(&P::Node) -> bool,
    pub(crate) wake_timer: fn() -> TimerOf<P>,
    pub(crate) probes: Option<RecoveryProbes<P>>,
}

/// The hooks that implement `checks.recovers_within`.
pub(crate) struct RecoveryProbes<P: Protocol> {
    pub(crate) class: fn(&OperationOf<P>) -> &'static str,
    pub(crate) probe: fn(&OperationOf<P>, u32, u64) -> OperationOf<P>,
}

impl<P: Protocol> Processes<P> {
    /// Creates the hooks. `is_starting` returns true while a node is not ready. The run waits until
    /// it returns false or a property is violated, so the node must enforce its own readiness
    /// timeout. The kernel fires `wake_timer` when the node resumes, when its clock is changed, and
    /// when it is asked to shut down.
    #[must_use]
    pub const fn new(
        is_starting: fn(&P::Node) -> bool,
        wake_timer: fn() -> TimerOf<P>,
    ) -> Processes<P> {
        Processes { is_starting, wake_timer, probes: None }
    }

    /// Adds support for `checks.recovers_within`.
    ///
    /// * `class` returns the class of an operation, such as `write`. One operation of each class
    ///   must succeed after the faults end.
    /// * `probe` creates an operation similar to the given one, for a client (numbered from 1). Its
    ///   value is one that no other operation writes.
    #[must_use]
    pub const fn with_probes(
        mut self,
        class: fn(&OperationOf<P>) -> &'static str,
        probe: fn(&OperationOf<P>, u32, u64) -> OperationOf<P>,
    ) -> Processes<P> {
        self.probes = Some(RecoveryProbes { class, probe });
        self
    }
}

impl<P: Protocol> std::fmt::Debug for Processes<P> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Processes").finish_non_exhaustive()
    }
}
