//! The machine below a node that is a real program. Its kernel keeps sending and receiving packets
//! while the program is paused or after it was killed.

use crate::base::ids::{LocalTime, NodeId, Time, WallTime};
use crate::base::units::{Ratio, Span, SpanRange};
use crate::config::scenario::fault::{Fault, KindSpec, Unsynced};

/// The clocks of a machine.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct MachineClock {
    /// The monotonic clock.
    pub now: LocalTime,
    /// The wall clock.
    pub wall: WallTime,
}

/// The point in the life of a fault at which a machine is notified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FaultPhase {
    /// The fault takes effect.
    Begin,
    /// The fault is over.
    End,
    /// The run ended while the fault was still active. The machine must not change its state, and
    /// may only set [`MachineOutput::no_effect`].
    Unfinished,
}

/// A fault that the machine itself implements.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct FaultNotice {
    /// The index of the fault in the plan.
    pub index: u32,
    /// Whether the fault begins or ends.
    pub phase: FaultPhase,
    /// The fault as it is in the plan.
    pub fault: Fault,
    /// The decoded kind of `fault`.
    #[doc(hidden)]
    pub kind: KindSpec,
    /// All nodes that get this notice.
    pub targets: Vec<NodeId>,
    /// An upper bound on the fault's remaining duration, or `None` if it may never end.
    pub remaining: Option<Span>,
    /// The seed for all random choices that the machine makes for this notice.
    pub seed: u64,
}

/// Something that happens to a machine. Its program is not running, unless the input is `Fault`.
#[derive(Debug)]
#[non_exhaustive]
pub enum MachineInput<M> {
    /// The node crashed. The host decides from `unsynced` and `seed` whether it lost power.
    Crash {
        /// Which unsynced writes survive.
        unsynced: Unsynced,
        /// The seed for all random choices about the crash.
        seed: u64,
    },
    /// The node crashed, and its disk can end up in any possible state. A `Crash` with
    /// [`Unsynced::Random`] is narrower: it leaves only the states of `revision = 0` crash faults.
    RandomCrash {
        /// The choices that select a power loss, if the fault has them.
        outcome: Option<Vec<u64>>,
        /// The seed for all random choices about the crash.
        seed: u64,
    },
    /// The machine lost power, and its disk was replaced.
    Wipe {
        /// The age of the backup on the new disk, or `None` if the disk is empty.
        backup: Option<Span>,
    },
    /// A fault begins or ends. A running program is woken afterwards.
    Fault(Box<FaultNotice>),
    /// A message arrived.
    Message(M),
    /// The program was paused, or the time requested in [`MachineOutput::wake_after`] has passed.
    Wake,
}

/// What a machine does in response to a [`MachineInput`].
#[derive(Debug)]
#[non_exhaustive]
pub struct MachineOutput<M> {
    /// The messages to send, each with its destination.
    pub sends: Vec<(NodeId, M)>,
    /// When the machine needs the next [`MachineInput::Wake`], by its own clock.
    pub wake_after: Option<Span>,
    /// Text for the event.
    pub note: Option<String>,
    /// The number of unsynced changes that were lost.
    pub writes_lost: u64,
    /// After [`MachineInput::Fault`]: why the fault has had no effect on this machine.
    pub no_effect: Option<String>,
}

impl<M> Default for MachineOutput<M> {
    fn default() -> Self {
        MachineOutput {
            sends: Vec::new(),
            wake_after: None,
            note: None,
            writes_lost: 0,
            no_effect: None,
        }
    }
}

/// Asks the host for the next steps of a rollout.
#[doc(hidden)]
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct RolloutPoll {
    /// The index of the fault in the plan.
    pub fault: u32,
    pub nodes: Vec<NodeId>,
    pub back: Ratio,
    pub down: SpanRange,
    pub seed: u64,
    pub now: Time,
    /// Whether the fault has ended, which the calm can cause early.
    pub is_over: bool,
}

/// A step of a rollout. A list of steps without `Wait` completes the rollout.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RolloutStep {
    Announce(String),
    Wake(NodeId),
    /// Shuts a node down, and keeps it down until `Start`.
    Stop(NodeId),
    Start {
        node: NodeId,
        is_new: bool,
    },
    Wait(Span),
}
