//! The messages that Redis Cluster nodes and clients exchange.

use super::data::{Change, Data, Offset};
use super::nodes_conf::{Move, Moves, Shard};
use super::slots::{Epoch, Slot, SlotSet};
use squall::prelude::*;
use std::fmt;
use std::rc::Rc;

/// The sender's state, included in every ping and pong.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Header {
    /// The highest epoch that the sender has seen.
    pub current: Epoch,
    /// The config epoch of the sender, or of its master if the sender is a replica.
    pub config: Epoch,
    /// The slots of the sender, or of its master if the sender is a replica.
    pub slots: SlotSet,
    /// The sender's master, or `None` if the sender is a master.
    pub master: Option<NodeId>,
    /// The shard that the sender belongs to.
    pub shard: Shard,
    /// The sender's replication offset.
    pub offset: Offset,
    /// The nodes that the sender has flagged PFAIL or FAIL.
    pub failing: Vec<NodeId>,
}

/// A Redis Cluster message.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Message {
    /// A request from a client.
    Ask(Request<Kv>),
    /// A reply to a client.
    Tell(Reply<Kv>),
    /// A client request forwarded to the importing master because its key has been migrated (ASK).
    Asking(NodeId, Request<Kv>),
    /// A liveness probe on the cluster bus.
    Ping(Header),
    /// The reply to a ping. Also broadcast to announce a configuration change.
    Pong(Header),
    /// Announces that a majority of masters cannot reach the given node (FAIL).
    Fail(NodeId),
    /// Corrects the receiver's outdated claim with the current owner and epoch of the slots
    /// (UPDATE).
    Update(NodeId, Epoch, SlotSet),
    /// A replica's request for a vote (FAILOVER_AUTH_REQUEST).
    AskVote(Header),
    /// A master's vote for the receiver (FAILOVER_AUTH_ACK).
    Vote(Epoch),
    /// A replica's request for a full resynchronisation (PSYNC).
    Sync,
    /// The master's offset, data and slot migrations in progress (FULLRESYNC).
    Full(Offset, Rc<Data>, Moves),
    /// The next change in the replication stream.
    Feed(Offset, Change),
    /// Replicates a slot state change before the master applies it (CLUSTER SETSLOT). `Some` starts
    /// a migration; `None` assigns the slot to the master.
    SetSlot(Slot, Option<Move>),
    /// A replica's acknowledgement of `SetSlot` (REPLCONF ACK).
    SlotSet(Slot),
    /// Asks the receiver to import a slot (CLUSTER SETSLOT IMPORTING).
    Import(Slot),
    /// Confirms that the sender is ready to import the slot.
    Importing(Slot),
    /// Transfers one key of a migrating slot (MIGRATE).
    Migrate(Slot, Key, u64),
    /// Confirms that the sender has stored the key with the given value.
    Migrated(Slot, Key, u64),
    /// Assigns a slot to the receiver after all its keys have been migrated (CLUSTER SETSLOT NODE).
    /// The epoch is that of the sender's claim.
    Own(Slot, Epoch),
    /// Tells the previous owner that the sender has claimed the slot in the given epoch (CLUSTER
    /// SETSLOT NODE).
    Owned(Slot, Epoch),
}

impl Message {
    /// Returns the name of the message type.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Message::Ask(_) => "Ask",
            Message::Tell(_) => "Tell",
            Message::Asking(..) => "Asking",
            Message::Ping(_) => "Ping",
            Message::Pong(_) => "Pong",
            Message::Fail(_) => "Fail",
            Message::Update(..) => "Update",
            Message::AskVote(_) => "AuthRequest",
            Message::Vote(_) => "AuthAck",
            Message::Sync => "Psync",
            Message::Full(..) => "FullResync",
            Message::Feed(..) => "Feed",
            Message::SetSlot(..) => "Setslot",
            Message::SlotSet(_) => "Ack",
            Message::Import(_) => "SetslotImporting",
            Message::Importing(_) => "Importing",
            Message::Migrate(..) => "Migrate",
            Message::Migrated(..) => "Migrated",
            Message::Own(..) => "SetslotNode",
            Message::Owned(..) => "Owned",
        }
    }
}

impl fmt::Debug for Message {
    /// Formats the message as one short line for traces and stories.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind())?;
        match self {
            Message::Ask(request) | Message::Asking(_, request) => {
                write!(f, " {}#{} {}", request.process, request.number, request.operation())
            }
            Message::Tell(reply) => write!(f, " {}#{} {reply}", reply.process, reply.number),
            Message::Ping(header) | Message::Pong(header) => write!(f, "{header}"),
            Message::AskVote(header) => {
                write!(f, " in epoch {} for {:?}", header.current.0, header.slots)
            }
            Message::Fail(node) => write!(f, " {node}"),
            Message::Update(owner, epoch, slots) => {
                write!(f, " {slots:?} of {owner} since epoch {}", epoch.0)
            }
            Message::Vote(epoch) => write!(f, " in epoch {}", epoch.0),
            Message::Full(offset, data, _) => {
                write!(f, " {} keys at {}", data.iter().count(), offset.0)
            }
            Message::Feed(offset, change) => write!(f, " {} {change:?}", offset.0),
            Message::Migrate(slot, key, value) | Message::Migrated(slot, key, value) => {
                write!(f, " {key}={value} of {slot}")
            }
            Message::SetSlot(slot, Some(migration)) => write!(f, " {slot} {migration:?}"),
            Message::SetSlot(slot, None) => write!(f, " {slot} NODE"),
            Message::SlotSet(slot) | Message::Import(slot) | Message::Importing(slot) => {
                write!(f, " {slot}")
            }
            Message::Own(slot, epoch) | Message::Owned(slot, epoch) => {
                write!(f, " {slot} since epoch {}", epoch.0)
            }
            Message::Sync => Ok(()),
        }
    }
}

impl fmt::Display for Header {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.master {
            Some(master) => write!(f, " replica of {master}")?,
            None => write!(f, " master of {:?} since epoch {}", self.slots, self.config.0)?,
        }
        write!(f, ", epoch {}", self.current.0)
    }
}
