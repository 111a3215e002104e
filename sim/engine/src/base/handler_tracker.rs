//! Notifies an external watchdog when a handler starts and when it returns.

use crate::base::ids::{EventId, NodeId};

#[doc(hidden)]
pub use crate::compat::handler_tracker::*;

/// A kind of protocol code that runs outside the node handlers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Callback {
    /// `properties` and `network`, which are called at the start of a run.
    Beginning,
    /// The `node` callback, which constructs a node at boot.
    Node,
    /// `ask` and `answer`, which convert between client operations and messages.
    Ask,
    /// The `view` callback, which reports a node's state.
    View,
    /// The `Debug` or `Display` implementation of a message, timer or operation, called to format
    /// events.
    Text,
    /// A property, or any other code that inspects nodes and messages between handlers.
    Property,
    /// The `Drop` implementation of a crashed node, or of the whole run.
    Drop,
}

impl Callback {
    /// All variants.
    pub const ALL: [Callback; 7] = [
        Callback::Beginning,
        Callback::Node,
        Callback::Ask,
        Callback::View,
        Callback::Text,
        Callback::Property,
        Callback::Drop,
    ];
}

impl std::fmt::Display for Callback {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Callback::Beginning => "`properties`",
            Callback::Node => "`node`",
            Callback::Ask => "`ask` or `answer`",
            Callback::View => "`view`",
            Callback::Text => "`Debug` or `Display`",
            Callback::Property => "a property",
            Callback::Drop => "`Drop`",
        })
    }
}

/// Tracks which protocol code is running, so that a watchdog can identify a handler that hangs.
pub trait HandlerTracker {
    /// Called before the handler of `node` runs for `event`.
    fn begins(&self, node: NodeId, event: EventId);
    /// Called after a handler or callback returns. Code that runs afterwards is attributed to
    /// [`Callback::Property`].
    fn ends(&self);
    /// Called before a protocol callback other than a handler runs.
    fn enters(&self, code: Callback) {
        let _ = code;
    }
    /// Called after the last event, before the client history is checked, which may take a long
    /// time.
    fn checks_history(&self) {}
    /// Called when the run is handed off to another process, which has its own watchdog.
    fn leaves(&self) {}
    /// Called when the running handler has finished a part of its work, which restarts its timeout.
    #[doc(hidden)]
    fn makes_progress(&self) {}

    /// Registers a function that describes what the run's real programs are doing. It is called on
    /// another thread if a handler hangs.
    fn set_diagnosis(&self, diagnose: Box<dyn Fn() -> String + Send>) {
        let _ = diagnose;
    }
}
