//! What a protocol whose nodes are real programs adds to the end of a run: whether a node is still
//! starting, and how to find out whether the cluster serves clients again.

use crate::protocol::Protocol;
use squall_check::Model;

type OperationOf<P> = <<P as Protocol>::Model as Model>::Operation;

/// The hooks behind `checks.wait_for_ready` and `checks.recovers_within`.
pub struct Processes<P: Protocol> {
    pub(crate) is_starting: fn(&P::Node) -> bool,
    pub(crate) probes: Option<Probes<P>>,
}

/// The hooks behind `checks.recovers_within`.
pub(crate) struct Probes<P: Protocol> {
    pub(crate) class: fn(&OperationOf<P>) -> &'static str,
    pub(crate) probe: fn(&OperationOf<P>, u32, u64) -> OperationOf<P>,
    pub(crate) last_error: fn() -> Option<String>,
}

impl<P: Protocol> Processes<P> {
    /// `is_starting` tells whether a node is not ready yet. The node enforces its own readiness
    /// limit: the run waits until this is false, or a property is violated.
    #[must_use]
    pub const fn new(is_starting: fn(&P::Node) -> bool) -> Processes<P> {
        Processes { is_starting, probes: None }
    }

    /// Supports `checks.recovers_within`.
    ///
    /// * `class` names the group that an operation belongs to, such as `write`. One operation of
    ///   each group has to succeed after the faults.
    /// * `probe` makes an operation like the given one for a client (from 1), with a value that no
    ///   other operation writes.
    /// * `last_error` quotes the last error that a client got.
    #[must_use]
    pub const fn with_probes(
        mut self,
        class: fn(&OperationOf<P>) -> &'static str,
        probe: fn(&OperationOf<P>, u32, u64) -> OperationOf<P>,
        last_error: fn() -> Option<String>,
    ) -> Processes<P> {
        self.probes = Some(Probes { class, probe, last_error });
        self
    }
}

impl<P: Protocol> std::fmt::Debug for Processes<P> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Processes").finish_non_exhaustive()
    }
}
