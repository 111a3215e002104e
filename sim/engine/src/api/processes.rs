//! Hooks for protocols whose nodes are real programs. The hooks wake a node, report whether it is
//! still starting, and probe whether the cluster serves clients again.

use crate::api::host::{MessageOf, TimerOf};
use crate::api::protocol::Protocol;
use crate::base::class::{EventClass, Topic};
use crate::base::ids::Time;
use squall_check::Model;

type OperationOf<P> = <<P as Protocol>::Model as Model>::Operation;

/// The class of operations that even a healthy cluster may refuse. The recovery check ignores this
/// class if the history has other classes. If this is the only class, the check sends probes before
/// it reports an outage.
#[doc(hidden)]
pub const REFUSABLE_CLASS: &str = "operation";

/// What a host needs to choose the next operation that tests recovery.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct TryContext {
    pub now: Time,
    /// When `checks.recovers_within` ends.
    pub deadline: Time,
    /// The history index of the first operation that was invoked after the faults ended.
    pub first_after_faults: usize,
    /// The client that invokes the operation, numbered from 1.
    pub client: u32,
}

/// The hooks that implement `checks.wait_for_ready` and `checks.recovers_within`.
pub struct Processes<P: Protocol> {
    pub(crate) is_starting: fn(&P::Node) -> bool,
    pub(crate) wake_timer: fn() -> TimerOf<P>,
    pub(crate) probes: Option<RecoveryProbes<P>>,
    pub(crate) message_class: fn(&MessageOf<P>) -> EventClass,
    pub(crate) timer_topic: fn(&TimerOf<P>) -> Topic,
    /// Whether the nodes are real programs, and not Rust code that has a network stack.
    pub(crate) are_programs: bool,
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
        Processes {
            is_starting,
            wake_timer,
            probes: None,
            message_class: |_| EventClass::default(),
            timer_topic: |_| Topic::Wake,
            are_programs: true,
        }
    }

    /// Declares that the nodes are Rust code whose machines have only a network stack. They use the
    /// simulated disk, and get no fault that needs a real program.
    #[doc(hidden)]
    #[must_use]
    pub const fn with_rust_nodes(mut self) -> Processes<P> {
        self.are_programs = false;
        self
    }

    /// Sets the functions that classify the events of messages and timers for observers.
    #[must_use]
    pub const fn with_classes(
        mut self,
        message_class: fn(&MessageOf<P>) -> EventClass,
        timer_topic: fn(&TimerOf<P>) -> Topic,
    ) -> Processes<P> {
        (self.message_class, self.timer_topic) = (message_class, timer_topic);
        self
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
