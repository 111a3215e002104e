//! The messages that clients, Redis servers and Sentinels exchange.
//!
//! Every replication message carries its connection id, so that messages from an old connection are
//! ignored.

use super::data::{Command, Data, Offset, Position, ReplicationId};
use super::store::Store;
use squall::prelude::*;
use std::fmt;
use std::rc::Rc;

/// The id of a replica's connection to its primary, assigned sequentially by the replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Connection(pub u32);

/// A configuration epoch. Each failover attempt increments the epoch.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Epoch(pub u64);

/// A message between clients, servers and Sentinels.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Message {
    /// A client request. A Sentinel responds by redirecting the client to the primary.
    Ask(Request<Store>),
    /// A reply to a client.
    Tell(Reply<Store>),
    /// A message on the replication link between a replica and its primary.
    Link(Connection, Link),
    /// REPLICAOF: replicate the given server, or become a primary if `None`. The epoch is included
    /// only for monitors; Redis does not send it.
    ReplicaOf(Option<NodeId>, Epoch),
    /// A Sentinel's liveness probe.
    Ping,
    /// The reply to a ping.
    Pong,
    /// A Sentinel's INFO request to a server.
    AskInfo,
    /// A server's reply to INFO.
    Info(Info),
    /// A Sentinel's announcement of itself and its configuration. Servers relay it to other
    /// Sentinels.
    Hello(Hello),
    /// SENTINEL IS-MASTER-DOWN-BY-ADDR: asks whether the primary is down, and may request a vote.
    AskDown(DownQuery),
    /// The reply to `AskDown`.
    Down(DownReply),
    /// The `-MISCONF` reply to a ping, from a server that cannot write to disk. Sentinels do not
    /// count it as a valid reply.
    Misconf,
}

/// A replication message between a replica and its primary.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Link {
    /// PSYNC: requests the replication stream from the given position.
    Sync(Position),
    /// FULLRESYNC: the primary's position, complete data set and command hash.
    Full(Position, Rc<Data>, u64),
    /// CONTINUE: a partial resynchronisation, with the current replication id and the missed
    /// commands.
    Continue(ReplicationId, Vec<Command>),
    /// The next commands in the replication stream, starting at the given offset.
    Stream(Offset, Vec<Command>),
    /// REPLCONF GETACK: requests the replica's offset.
    AskAck,
    /// REPLCONF ACK: reports the replica's offset.
    Ack(Offset),
    /// Closes or refuses the connection.
    End,
}

/// A server's reply to INFO.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Info {
    /// The server's primary, or `None` if the server is itself a primary.
    pub primary: Option<NodeId>,
    /// The server's replication offset.
    pub offset: Offset,
    /// How long the link to the primary has been down, or `None` if it is up.
    pub link_down_for: Option<Span>,
    /// The run id, generated randomly at boot.
    pub run: u64,
}

/// The hello message that a Sentinel publishes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Hello {
    /// The Sentinel that published the message.
    pub sentinel: NodeId,
    /// The highest epoch that the Sentinel has seen.
    pub epoch: Epoch,
    /// The primary according to the Sentinel.
    pub primary: NodeId,
    /// The epoch of the configuration that names `primary`.
    pub config_epoch: Epoch,
}

/// The arguments of SENTINEL IS-MASTER-DOWN-BY-ADDR.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct DownQuery {
    /// The primary that the sender considers down.
    pub primary: NodeId,
    /// The epoch of the sender or of its failover attempt.
    pub epoch: Epoch,
    /// The Sentinel to vote for, if a vote is requested.
    pub candidate: Option<NodeId>,
}

/// A Sentinel's vote for a failover leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Vote {
    /// The Sentinel that receives the vote.
    pub leader: NodeId,
    /// The epoch in which the vote is cast.
    pub epoch: Epoch,
}

/// The reply to SENTINEL IS-MASTER-DOWN-BY-ADDR.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct DownReply {
    /// The primary named in the query.
    pub primary: NodeId,
    /// Whether the sender considers the primary down.
    pub down: bool,
    /// The sender's latest vote, if a vote was requested.
    pub vote: Option<Vote>,
}

impl Message {
    /// Returns the name of the message type.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Message::Ask(_) => "Ask",
            Message::Tell(_) => "Tell",
            Message::Link(_, Link::Sync(_)) => "Psync",
            Message::Link(_, Link::Full(..)) => "FullResync",
            Message::Link(_, Link::Continue(..)) => "Continue",
            Message::Link(_, Link::Stream(..)) => "Stream",
            Message::Link(_, Link::AskAck) => "GetAck",
            Message::Link(_, Link::Ack(_)) => "Ack",
            Message::Link(_, Link::End) => "End",
            Message::ReplicaOf(..) => "ReplicaOf",
            Message::Ping => "Ping",
            Message::Pong => "Pong",
            Message::Misconf => "Misconf",
            Message::AskInfo => "AskInfo",
            Message::Info(_) => "Info",
            Message::Hello(_) => "Hello",
            Message::AskDown(_) => "AskDown",
            Message::Down(_) => "Down",
        }
    }

    /// Returns the approximate size of the message in bytes.
    pub(super) fn size(&self) -> u64 {
        let bytes =
            |commands: &[Command]| commands.iter().map(|command| command.encoded_len()).sum();
        match self {
            Message::Link(_, Link::Full(_, data, _)) => 50 + 50 * data.len() as u64,
            Message::Link(_, Link::Continue(_, commands) | Link::Stream(_, commands)) => {
                bytes(commands)
            }
            Message::Info(_) => 2_000,
            _ => 50,
        }
    }
}

impl fmt::Debug for Message {
    /// Formats the message as one short line for traces and stories.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind())?;
        match self {
            Message::Ask(request) => {
                write!(f, " {}#{} {}", request.process, request.number, request.operation())
            }
            Message::Tell(reply) => write!(f, " {}#{} {reply}", reply.process, reply.number),
            Message::Link(_, link) => link.fmt(f),
            Message::ReplicaOf(Some(node), epoch) => write!(f, " {node}, epoch {epoch}"),
            Message::ReplicaOf(None, epoch) => write!(f, " nobody, epoch {epoch}"),
            Message::Ping | Message::Pong | Message::Misconf | Message::AskInfo => Ok(()),
            Message::Info(info) => info.fmt(f),
            Message::Hello(hello) => write!(
                f,
                " of {}: {} is primary by epoch {}, now {}",
                hello.sentinel, hello.primary, hello.config_epoch, hello.epoch
            ),
            Message::AskDown(DownQuery { primary, epoch, candidate: None }) => {
                write!(f, " {primary}, epoch {epoch}")
            }
            Message::AskDown(DownQuery { primary, epoch, candidate: Some(candidate) }) => {
                write!(f, " {primary}, vote for {candidate} in epoch {epoch}")
            }
            Message::Down(DownReply { primary, down, vote }) => {
                write!(f, " {primary} {}", if *down { "is down" } else { "is not down" })?;
                match vote {
                    Some(vote) => write!(f, ", vote for {} in epoch {}", vote.leader, vote.epoch),
                    None => Ok(()),
                }
            }
        }
    }
}

impl fmt::Debug for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Link::Sync(position) => write!(f, " {position}"),
            Link::Full(position, data, _) => write!(f, " {position}, {} keys", data.len()),
            Link::Continue(id, commands) => write!(f, " {id}, {} commands", commands.len()),
            Link::Stream(from, commands) => match commands.as_slice() {
                [command] => write!(f, " at {}: {command:?}", from.0),
                many => write!(f, " at {}: {} commands", from.0, many.len()),
            },
            Link::AskAck | Link::End => Ok(()),
            Link::Ack(offset) => write!(f, " {}", offset.0),
        }
    }
}

impl fmt::Debug for Info {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.primary, self.link_down_for) {
            (None, _) => write!(f, " primary at {}", self.offset.0),
            (Some(primary), None) => write!(f, " replica of {primary} at {}", self.offset.0),
            (Some(primary), Some(span)) => {
                write!(f, " replica of {primary} at {}, link down for {span}", self.offset.0)
            }
        }
    }
}

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}
