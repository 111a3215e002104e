//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

use crate::{Agent, Incarnation, Status};
use squall::engine::ids::NodeId;

pub(crate) mod root {
    #[doc(hidden)]
    pub use crate::PacketKind as Say;
}

impl Agent {
    #[doc(hidden)]
    #[must_use]
    pub fn belief(&self, node: NodeId) -> Option<(Incarnation, Status)> {
        self.member_state(node)
    }
}
