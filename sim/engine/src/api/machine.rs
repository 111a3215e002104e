//! The machine below a node that is a real program. Its kernel keeps sending and receiving packets
//! while the program is paused or after it was killed.

use crate::base::ids::{LocalTime, NodeId, WallTime};
use crate::base::units::Span;
use crate::config::scenario::fault::Unsynced;

/// The clocks of a machine.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct MachineClock {
    /// The monotonic clock.
    pub now: LocalTime,
    /// The wall clock.
    pub wall: WallTime,
}

/// Something that happens to a machine whose program is not running.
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
    /// The machine lost power, and its disk was replaced.
    Wipe {
        /// The age of the backup on the new disk, or `None` if the disk is empty.
        backup: Option<Span>,
    },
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
}

impl<M> Default for MachineOutput<M> {
    fn default() -> Self {
        MachineOutput { sends: Vec::new(), wake_after: None, note: None, writes_lost: 0 }
    }
}
