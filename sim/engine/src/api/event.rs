//! The events of a run, each with its time, participant and cause.
//!
//! Invariant: events are numbered from 1 in the order in which they occur, so the cause of an event
//! always has a smaller id.

use crate::api::node::Session;
use crate::base::class::EventClass;
use crate::base::ids::{EventId, NodeId, Time};
use crate::env::network::Loss;
use serde::{Deserialize, Serialize};
use squall_check::markup::is_unsafe_char;

/// A single event in a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// The sequence number of the event.
    pub id: EventId,
    /// The true simulated time of the event.
    pub at: Time,
    /// The node or client at which the event occurred, or `None` for a global event.
    pub place: Option<NodeId>,
    /// The kind of event.
    pub kind: EventKind,
    /// The event that caused this one, such as the send of a delivered message or the setting of a
    /// timer.
    pub cause: EventId,
    /// The formatted message, timer or operation. Present only if an observer needs the text.
    pub text: Option<Box<str>>,
}

/// The kind of an [`Event`], with the data specific to that kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "what")]
pub enum EventKind {
    /// A node booted.
    Start {
        /// The number of earlier boots of the node.
        restarts: u32,
    },
    /// A message was delivered to its recipient's handler.
    Deliver {
        /// The sender of the message.
        from: NodeId,
        /// The time at which the message was sent.
        sent: Time,
    },
    /// A timer fired.
    Timer,
    /// A node was notified that an asynchronous sync completed.
    Synced,
    /// A delayed effect of an earlier handler was performed.
    Effect,
    /// A handler's busy time ended.
    Idle,
    /// A message was lost.
    Lost {
        /// The sender of the message.
        from: NodeId,
        /// The intended recipient of the message.
        to: NodeId,
        /// The reason for the loss.
        loss: Loss,
    },
    /// A node or client was notified that a session is up or down.
    Session {
        /// The other end of the session.
        peer: NodeId,
        /// The new state of the session.
        session: Session,
    },
    /// A node or client retransmitted data that was not acknowledged in time.
    Resend {
        /// The recipient of the retransmission.
        to: NodeId,
    },
    /// A client invoked an operation.
    Invoke,
    /// A client's attempt timed out.
    TimedOut,
    /// A client retried an operation.
    Retry,
    /// A fault began.
    Begin {
        /// The index of the fault in the plan.
        fault: u32,
    },
    /// An active fault changed, such as a partition that switched to different groups.
    Turn {
        /// The index of the fault in the plan.
        fault: u32,
    },
    /// A fault ended.
    End {
        /// The index of the fault in the plan.
        fault: u32,
    },
    /// A fault was skipped because it could not be injected.
    Skip {
        /// The index of the fault in the plan.
        fault: u32,
    },
    /// A node crashed.
    Crash,
    /// A node was paused.
    Pause,
    /// A paused node resumed.
    Resume,
    /// The fault phase ended and the fault-free final phase began.
    Calm,
    /// The operator requested a membership change.
    Operate,
}

impl Event {
    /// Returns the number of parts in the event's text: its input, if any, and its notes.
    #[must_use]
    #[doc(hidden)]
    pub fn part_count(&self) -> usize {
        self.text.as_deref().filter(|text| !text.is_empty()).map_or(0, |it| it.split(" · ").count())
    }

    /// Returns the parts of [`Event::describe`] that preview a program's output.
    #[must_use]
    #[doc(hidden)]
    pub fn output_notes(&self, class: EventClass) -> Vec<String> {
        let is_output = (0..self.part_count()).rev().map(|part| class.is_output(part));
        if !is_output.clone().any(|it| it) {
            return Vec::new();
        }
        // Count from the end, because the description may begin with an additional part.
        let text = self.describe();
        text.rsplit(" · ").zip(is_output).filter(|it| it.1).map(|it| it.0.to_string()).collect()
    }

    /// Returns a one-line description of the event.
    #[must_use]
    pub fn describe(&self) -> String {
        let text = self.text.as_deref().unwrap_or_default();
        let with_text = |verb: &str| match text {
            "" => verb.to_string(),
            _ => format!("{verb} · {text}"),
        };
        let line = match self.kind {
            EventKind::Start { restarts: 0 } => with_text("boots"),
            EventKind::Start { restarts } => with_text(&format!("boots again ({restarts})")),
            EventKind::Timer => format!("timer {text}"),
            EventKind::Synced => with_text("its sync is complete"),
            EventKind::Idle => with_text("is done"),
            EventKind::Lost { loss, .. } => format!("{}: {text}", loss.describe()),
            EventKind::Invoke => format!("invokes {text}"),
            EventKind::TimedOut => with_text("times out"),
            EventKind::Retry => with_text("retries"),
            EventKind::Deliver { .. }
            | EventKind::Effect
            | EventKind::Operate
            | EventKind::Session { .. }
            | EventKind::Resend { .. }
            | EventKind::Begin { .. }
            | EventKind::Turn { .. }
            | EventKind::End { .. }
            | EventKind::Skip { .. } => text.to_string(),
            EventKind::Crash => with_text("crashes"),
            EventKind::Pause => with_text("pauses"),
            EventKind::Resume => with_text("resumes"),
            EventKind::Calm => with_text("the calm begins"),
        };
        let is_unprintable = |character: char| character.is_control() || is_unsafe_char(character);
        match line.contains(is_unprintable) {
            false => line,
            true => line.replace(is_unprintable, " "),
        }
    }
}

impl EventKind {
    /// Returns the stable tag that represents this kind of event in the digest.
    #[inline]
    pub(crate) fn digest_tag(self) -> u8 {
        match self {
            EventKind::Start { .. } => 1,
            EventKind::Deliver { .. } => 2,
            EventKind::Timer => 3,
            EventKind::Synced => 4,
            EventKind::Effect => 5,
            EventKind::Idle => 6,
            EventKind::Lost { .. } => 7,
            EventKind::Invoke => 8,
            EventKind::TimedOut => 9,
            EventKind::Retry => 10,
            EventKind::Begin { .. } => 11,
            EventKind::End { .. } => 12,
            EventKind::Skip { .. } => 13,
            EventKind::Crash => 14,
            EventKind::Pause => 15,
            EventKind::Resume => 16,
            EventKind::Calm => 17,
            EventKind::Turn { .. } => 18,
            EventKind::Session { .. } => 19,
            EventKind::Resend { .. } => 20,
            EventKind::Operate => 30,
        }
    }
}
