//! The status of a node (up, paused or down), derived from its events.

use squall_engine::event::EventKind;

/// Whether a node is up, paused or down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeStatus {
    /// The node is running.
    Up,
    /// The node is paused.
    Paused,
    /// The node has crashed or has not booted yet.
    Down,
}

impl NodeStatus {
    /// Returns a node's status after an event of the given kind, or `None` if the event does not
    /// affect the status.
    #[must_use]
    pub fn after_event(kind: EventKind) -> Option<NodeStatus> {
        match kind {
            EventKind::Start { .. } | EventKind::Resume => Some(NodeStatus::Up),
            EventKind::Crash => Some(NodeStatus::Down),
            EventKind::Pause => Some(NodeStatus::Paused),
            EventKind::Deliver { .. }
            | EventKind::Timer
            | EventKind::Synced
            | EventKind::Effect
            | EventKind::Idle
            | EventKind::Lost { .. }
            | EventKind::Session { .. }
            | EventKind::Resend { .. }
            | EventKind::Invoke
            | EventKind::TimedOut
            | EventKind::Retry
            | EventKind::Begin { .. }
            | EventKind::Turn { .. }
            | EventKind::End { .. }
            | EventKind::Skip { .. }
            | EventKind::Calm
            | EventKind::Operate => None,
        }
    }
}
