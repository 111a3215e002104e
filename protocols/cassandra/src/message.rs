//! Messages exchanged by Cassandra clients and nodes.
//!
//! Invariant: every response to a coordinator carries the id of its call, and call ids are unique
//! across the coordinator's restarts.

use super::gossip::States;
use super::paxos::{Ballot, Paxos, Promise, Proposal};
use super::table::{Cell, Stamp, Table};
use squall::prelude::*;
use std::fmt;

/// The id of a coordinator's pending read, write or Paxos round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Call(pub u64);

/// A list of rows, each as a key and its cell.
pub type Rows = Vec<(Key, Cell)>;

/// A message of the Cassandra protocol.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Message {
    /// A client request to a coordinator.
    Ask(Request<Table>),
    /// The response to a client request.
    Tell(Reply<Table>),
    /// Writes a cell to a replica.
    Mutate(Call, Key, Cell),
    /// A replica's acknowledgement of a `Mutate` or `Commit`.
    Mutated(Call),
    /// Reads a row from a replica: the full row if the flag is true, otherwise only its digest.
    Read(Call, Key, bool),
    /// A replica's response with the full row.
    Row(Call, Option<Cell>),
    /// A replica's response with the row's digest.
    Digest(Call, u64),
    /// Hinted handoff: the writes that a node missed while it was down.
    Hints(Rows),
    /// Acknowledges the hints that a node has applied.
    HintsTaken(Rows),
    /// The sender's gossip state. If the flag is true, the receiver replies with its own.
    Gossip(States, bool),
    /// The leaves of the Merkle tree over the rows that both nodes replicate.
    Tree(Vec<u64>),
    /// The rows in the given Merkle tree leaves. If the flag is true, the receiver replies with its
    /// own rows.
    Stream(Vec<usize>, Rows, bool),
    /// The Paxos prepare request of a lightweight transaction.
    Prepare(Call, Key, Ballot),
    /// A replica's response to `Prepare`.
    Promise(Call, Promise),
    /// The Paxos propose (accept) request.
    Propose(Call, Key, Proposal),
    /// A replica's response to `Propose`. A rejection contains the higher ballot that it promised.
    Accepted(Call, Result<(), Ballot>),
    /// Notifies a replica that a proposal was decided.
    Commit(Call, Key, Proposal),
    /// A joining node's request for the rows that it takes over from the receiver.
    Fetch,
    /// The response to `Fetch`: the rows and their Paxos state.
    HandOver(Rows, Vec<(Key, Paxos)>),
    /// A client request with a client-assigned write timestamp.
    AskAt(Request<Table>, Stamp),
}

impl Message {
    /// Returns the name of the message type.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Message::Ask(_) | Message::AskAt(..) => "Ask",
            Message::Tell(_) => "Tell",
            Message::Mutate(..) => "Mutation",
            Message::Mutated(_) => "Mutated",
            Message::Read(_, _, true) => "Read",
            Message::Read(_, _, false) => "ReadDigest",
            Message::Row(..) => "Row",
            Message::Digest(..) => "Digest",
            Message::Hints(_) => "Hints",
            Message::HintsTaken(_) => "HintsTaken",
            Message::Gossip(..) => "Gossip",
            Message::Tree(_) => "Tree",
            Message::Stream(..) => "Stream",
            Message::Prepare(..) => "Prepare",
            Message::Promise(..) => "Promise",
            Message::Propose(..) => "Propose",
            Message::Accepted(..) => "Accepted",
            Message::Commit(..) => "Commit",
            Message::Fetch => "Fetch",
            Message::HandOver(..) => "HandOver",
        }
    }
}

impl fmt::Debug for Message {
    /// Formats the message as one short line for stories.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind())?;
        match self {
            Message::Ask(request) => {
                write!(f, " {}#{} {}", request.process, request.number, request.operation())
            }
            Message::AskAt(request, stamp) => {
                let (process, operation) = (request.process, request.operation());
                write!(f, " {process}#{} {operation} at {stamp}", request.number)
            }
            Message::Tell(reply) => write!(f, " {}#{} {reply}", reply.process, reply.number),
            Message::Mutate(_, key, cell) => write!(f, " {key}={cell}"),
            Message::Read(_, key, _) => write!(f, " {key}"),
            Message::Row(_, Some(cell)) => write!(f, " {cell}"),
            Message::Row(_, None) => f.write_str(" nothing"),
            Message::Digest(_, digest) => write!(f, " {:04x}", digest >> 48),
            Message::Hints(rows) | Message::Stream(_, rows, _) | Message::HandOver(rows, _) => {
                rows.iter().try_for_each(|(key, cell)| write!(f, " {key}={cell}"))
            }
            Message::Prepare(_, key, ballot) => write!(f, " {key}, ballot {ballot}"),
            Message::Promise(_, promise) => write!(f, " {promise:?}"),
            Message::Propose(_, key, proposal) | Message::Commit(_, key, proposal) => {
                write!(f, " {key} {proposal:?}")
            }
            Message::Accepted(_, Ok(())) => f.write_str(" yes"),
            Message::Accepted(_, Err(ballot)) => write!(f, " no: {ballot} is promised"),
            Message::Mutated(_)
            | Message::HintsTaken(_)
            | Message::Gossip(..)
            | Message::Tree(_)
            | Message::Fetch => Ok(()),
        }
    }
}

impl fmt::Display for Cell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.live_value() {
            Some(value) => write!(f, "{value} at {}", self.stamp),
            None => write!(f, "deleted at {}", self.stamp),
        }
    }
}

impl fmt::Display for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:06}", self.0 / 1_000_000 % 1_000_000, self.0 % 1_000_000)
    }
}
