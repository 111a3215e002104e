//! Notifies an external watchdog when a handler starts and when it returns.

use crate::ids::{EventId, NodeId};

/// A kind of protocol code that runs outside the node handlers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outside {
    /// `properties` and `network`, which are called at the start of a run.
    Beginning,
    /// `node`, which constructs a booting node.
    Node,
    /// `ask` and `answer`, which convert between client operations and messages.
    Ask,
    /// `view`, which reports a node's state.
    View,
    /// The `Debug` or `Display` implementation of a message, timer or operation, called to format
    /// events.
    Text,
    /// A property, or any other code that inspects nodes and messages between handlers.
    Property,
    /// The `Drop` implementation of a crashed node, or of the whole run.
    Drop,
}

impl Outside {
    /// All variants.
    pub const ALL: [Outside; 7] = [
        Outside::Beginning,
        Outside::Node,
        Outside::Ask,
        Outside::View,
        Outside::Text,
        Outside::Property,
        Outside::Drop,
    ];
}

impl std::fmt::Display for Outside {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Outside::Beginning => "`properties`",
            Outside::Node => "`node`",
            Outside::Ask => "`ask` or `answer`",
            Outside::View => "`view`",
            Outside::Text => "`Debug` or `Display`",
            Outside::Property => "a property",
            Outside::Drop => "`Drop`",
        })
    }
}

/// Tracks which protocol code is running, so that a watchdog can identify a handler that hangs.
pub trait Pulse {
    /// Called before the handler of `node` runs for `event`.
    fn begins(&self, node: NodeId, event: EventId);
    /// Called after a handler or callback returns. Code that runs afterwards is attributed to
    /// [`Callback::Property`].
    fn ends(&self);
    /// Called before a protocol callback other than a handler runs.
    fn enters(&self, code: Outside) {
        let _ = code;
    }
    /// Called after the last event, before the client history is checked, which may take a long
    /// time.
    fn checks_history(&self) {}
    /// Called when the run is handed off to another process, which has its own watchdog.
    fn leaves(&self) {}
}
