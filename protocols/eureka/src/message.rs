//! Messages between registries, instances and consumers.

use squall::prelude::*;
use std::fmt;

/// The version of an instance's registration data, like Eureka's `lastDirtyTimestamp`. Each
/// instance increments its own counter, so a higher value is newer.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Dirty(pub u64);

/// A lifecycle event of an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Event {
    /// The instance registers.
    Register(Dirty),
    /// The instance renews its lease.
    Renew(Dirty),
    /// The instance cancels its lease because it is shutting down.
    Cancel,
}

/// A message between Eureka nodes.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Message {
    /// An instance reports an event to a registry.
    Instance(Event),
    /// A registry replicates an instance's event to a peer.
    Replicate(NodeId, Event),
    /// A registry acknowledges a registration or a renewal.
    Renewed,
    /// The registry has no entry for the instance, or only an older version, so the instance must
    /// be registered again. This also acknowledges a cancellation, and refuses a fetch.
    NotFound(NodeId),
    /// A request for the instance list.
    Fetch,
    /// The registered instances, each with its latest known version.
    List(Vec<(NodeId, Dirty)>),
    /// A consumer's call to an instance, with a sequence number.
    Call(u64),
    /// An instance's response to the call with the given sequence number.
    Answer(u64),
}

impl fmt::Debug for Message {
    /// Formats the message as one short line for failure stories.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Message::Instance(event) => event.fmt(f),
            Message::Replicate(node, event) => write!(f, "Replicate {event:?} of {node}"),
            Message::Renewed => f.write_str("Renewed"),
            Message::NotFound(node) => write!(f, "NotFound {node}"),
            Message::Fetch => f.write_str("Fetch"),
            Message::List(list) => {
                f.write_str("List")?;
                list.iter().try_for_each(|(node, _)| write!(f, " {node}"))
            }
            Message::Call(number) => write!(f, "Call {number}"),
            Message::Answer(number) => write!(f, "Answer {number}"),
        }
    }
}
