//! What a handler passes to the kernel besides its effects.
//!
//! Invariant: nothing here is an effect. It takes no time, does not count against `limits.effects`,
//! and is not lost in a crash. A remark never changes the digest.

use crate::base::ids::NodeId;
use crate::base::sorted::VecMap;

/// The requests of one handler that are not effects.
#[derive(Debug, Default)]
pub struct SideChannel {
    pub(crate) remarks: Vec<Remark>,
    /// The peers for which the handler requested a call of `on_writable`.
    pub(crate) writable_requests: Vec<NodeId>,
    pub(crate) sends: SendCounts,
}

/// Text for the handler's own event.
#[derive(Debug)]
pub(crate) struct Remark {
    pub(crate) text: String,
    /// The reason code, if the remark is also an advisory warning.
    pub(crate) warning: Option<&'static str>,
}

/// The number of sends among the first `counted_effects` effects of a handler.
#[derive(Debug, Default)]
pub(crate) struct SendCounts {
    pub(crate) counted_effects: usize,
    pub(crate) by_peer: VecMap<NodeId, usize>,
    pub(crate) broadcasts: usize,
}
