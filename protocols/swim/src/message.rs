//! The messages that SWIM nodes exchange.
//!
//! Every claim about a member includes that member's incarnation number.

use squall::prelude::*;
use std::fmt;
use std::rc::Rc;

/// A member's incarnation number, which increases each time the member has to reassert that it is
/// alive. Only the member itself increments the number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Incarnation(pub u32);

impl Incarnation {
    pub(super) fn next(self) -> Incarnation {
        Incarnation(self.0 + 1)
    }
}

/// A probe's sequence number, used to match an ack to its ping.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Sequence(pub u32);

/// A membership update: a claim about the status of one member.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Update {
    /// The member that the update is about.
    pub node: NodeId,
    /// The incarnation of the member that the claim applies to.
    pub incarnation: Incarnation,
    /// The claimed status of the member.
    pub claim: Claim,
}

/// The status that an update claims for one incarnation of a member.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub enum Claim {
    /// The member is alive.
    Alive {
        /// The member's restart count. Stands in for the metadata that memberlist nodes publish;
        /// the protocol does not interpret it.
        boot: u32,
    },
    /// The member is suspected because it did not respond to a probe.
    Suspect {
        /// The node that suspects the member.
        by: NodeId,
    },
    /// The member was declared dead. If `by` is the member itself, the member has left voluntarily.
    Dead {
        /// The node that declared the member dead.
        by: NodeId,
    },
}

/// The status of a member in a node's member list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Status {
    /// The member is considered alive.
    Alive,
    /// The member is suspected to have failed.
    Suspect,
    /// The member has been declared dead.
    Dead,
    /// The member has left the cluster gracefully.
    Left,
}

/// One member's entry in a push/pull state exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Record {
    /// The member's node id.
    pub node: NodeId,
    /// The member's latest known incarnation.
    pub incarnation: Incarnation,
    /// The member's restart count in that incarnation.
    pub boot: u32,
    /// The member's status according to the sender.
    pub status: Status,
}

/// The type of a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PacketKind {
    /// A probe that asks the receiver for an ack.
    Ping(Sequence),
    /// The response to a ping.
    Ack(Sequence),
    /// Asks the receiver to ping the given node on the sender's behalf.
    IndirectPing(Sequence, NodeId),
    /// Reports that the target of an indirect ping has not responded yet (Lifeguard §IV-A).
    Nack(Sequence),
    /// A packet that carries only updates.
    Gossip,
}

/// A message sent or received by a SWIM agent.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Message {
    /// A datagram with piggybacked updates.
    Packet(PacketKind, Vec<Update>),
    /// The sender's full state, which also requests the receiver's full state.
    Push(Rc<[Record]>),
    /// The sender's full state, in response to a `Push`.
    Pull(Rc<[Record]>),
    /// An operator's request to add or remove a node.
    Reconfigure(Change),
    /// The response to an operator's request.
    Reconfigured(Reconfigured),
}

/// Approximate sizes in bytes of an empty packet and of one update, in memberlist's encoding.
const ENCODED_SIZES: (u64, u64) = (30, 60);

impl Message {
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Message::Packet(PacketKind::Ping(_), _) => "Ping",
            Message::Packet(PacketKind::Ack(_), _) => "Ack",
            Message::Packet(PacketKind::IndirectPing(..), _) => "IndirectPing",
            Message::Packet(PacketKind::Nack(_), _) => "Nack",
            Message::Packet(PacketKind::Gossip, _) => "Gossip",
            Message::Push(_) => "Push",
            Message::Pull(_) => "Pull",
            Message::Reconfigure(_) => "Reconfigure",
            Message::Reconfigured(_) => "Reconfigured",
        }
    }

    pub(super) fn size(&self) -> u64 {
        let claims = match self {
            Message::Packet(_, updates) => updates.len(),
            Message::Push(state) | Message::Pull(state) => state.len(),
            Message::Reconfigure(_) | Message::Reconfigured(_) => 0,
        };
        ENCODED_SIZES.0 + ENCODED_SIZES.1 * claims as u64
    }
}

impl fmt::Debug for Update {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (node, incarnation) = (self.node, self.incarnation.0);
        match self.claim {
            Claim::Alive { .. } => write!(f, "{node}.{incarnation} alive"),
            Claim::Suspect { by } => write!(f, "{node}.{incarnation} suspect by {by}"),
            Claim::Dead { by } if by == node => write!(f, "{node}.{incarnation} left"),
            Claim::Dead { by } => write!(f, "{node}.{incarnation} dead by {by}"),
        }
    }
}

impl fmt::Debug for Message {
    /// Formats the message as one short line for failure stories.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind())?;
        match self {
            Message::Packet(kind, updates) => {
                match kind {
                    PacketKind::Ping(number)
                    | PacketKind::Ack(number)
                    | PacketKind::Nack(number) => {
                        write!(f, " {}", number.0)?;
                    }
                    PacketKind::IndirectPing(number, node) => write!(f, " {} to {node}", number.0)?,
                    PacketKind::Gossip => {}
                }
                match updates.as_slice() {
                    [] => Ok(()),
                    few @ ([_] | [_, _] | [_, _, _]) => write!(f, " {few:?}"),
                    many => write!(f, " {} updates", many.len()),
                }
            }
            Message::Push(state) | Message::Pull(state) => match state.len() {
                1 => f.write_str(" 1 member"),
                count => write!(f, " {count} members"),
            },
            Message::Reconfigure(change) => write!(f, " {change:?}"),
            Message::Reconfigured(response) => write!(f, " {response:?}"),
        }
    }
}
