//! Requests to the Consul servers and their responses.

use squall::prelude::*;
use squall_shared::watches::Revision;
use std::fmt;

/// A session id. Ids are never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SessionId {
    /// The node that owns the session.
    pub node: NodeId,
    /// The session's sequence number on its node.
    pub number: u64,
}

/// A fencing token that identifies one acquisition of the lock. It holds part of the sequencer of
/// the client library's `Lock`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Sequencer {
    /// The session that acquired the lock.
    pub session: SessionId,
    /// Number of times the lock had been acquired, including this acquisition.
    pub lock_index: u64,
}

/// A request to the Consul servers.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Operation {
    /// A client's KVS get, set or cas.
    Kv(KvOp),
    /// Catalog.Register: an agent reports that its instance is running.
    Register(NodeId),
    /// Catalog.Deregister: an agent reports that it has no instance.
    Deregister(NodeId),
    /// The leader updates a node's `serfHealth` check with the liveness reported by gossip.
    SerfHealth(NodeId, bool),
    /// Health.ServiceNodes with `passing`: lists the instances on live nodes.
    Instances(Revision),
    /// Session.Apply create: creates a session for a live node.
    Open(SessionId),
    /// Session.Renew: resets the TTL of a session.
    Renew(SessionId),
    /// Session.Apply destroy: ends an expired session.
    Close(SessionId),
    /// KVS get: reads the lock.
    Look(Revision),
    /// KVS lock: acquires the lock for a session.
    Lock(SessionId),
    /// KVS unlock: releases the lock.
    Unlock(SessionId),
    /// KVS set: writes the protected value. With a sequencer, the write succeeds only if that
    /// session still holds the lock.
    Write(u64, Option<Sequencer>),
}

impl Operation {
    /// Returns the index of a blocking query, or `None` for other operations. The query blocks
    /// until its result changes after this index.
    #[must_use]
    pub fn min_query_index(&self) -> Option<Revision> {
        match self {
            Operation::Instances(index) | Operation::Look(index) => Some(*index),
            _ => None,
        }
    }
}

/// A server's response to an operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Answer {
    /// The index at which the requested data was last modified.
    pub index: Revision,
    /// The result of the operation.
    pub result: Outcome,
}

/// The result of an operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The result of a client's key-value operation.
    Kv(KvAnswer),
    /// The operation succeeded.
    Done,
    /// The operation was refused, for example because the session does not exist or another session
    /// holds the lock.
    Refused,
    /// The nodes whose instances are healthy.
    Instances(Vec<NodeId>),
    /// The current state of the lock.
    Lock {
        /// The session that holds the lock.
        holder: Option<SessionId>,
        /// Number of times the lock has been acquired.
        lock_index: u64,
        /// The value protected by the lock.
        value: u64,
    },
}

impl fmt::Display for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.node, self.number)
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Operation::Kv(operation) => operation.fmt(f),
            Operation::Register(node) => write!(f, "Register {node}"),
            Operation::Deregister(node) => write!(f, "Deregister {node}"),
            Operation::SerfHealth(node, true) => write!(f, "{node} is alive"),
            Operation::SerfHealth(node, false) => write!(f, "{node} has failed"),
            Operation::Instances(index) => write!(f, "Instances after {index}"),
            Operation::Open(session) => write!(f, "Open session {session}"),
            Operation::Renew(session) => write!(f, "Renew session {session}"),
            Operation::Close(session) => write!(f, "Close session {session}"),
            Operation::Look(index) => write!(f, "Look at the lock after {index}"),
            Operation::Lock(session) => write!(f, "Lock for session {session}"),
            Operation::Unlock(session) => write!(f, "Unlock for session {session}"),
            Operation::Write(value, None) => write!(f, "Write {value}"),
            Operation::Write(value, Some(Sequencer { session, .. })) => {
                write!(f, "Write {value} if session {session} has the lock")
            }
        }
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.result {
            Outcome::Kv(response) => response.fmt(f),
            Outcome::Done => f.write_str("ok"),
            Outcome::Refused => f.write_str("refused"),
            Outcome::Instances(nodes) => {
                nodes.iter().try_for_each(|node| write!(f, "{node} "))?;
                write!(f, "@{}", self.index)
            }
            Outcome::Lock { holder: Some(holder), value, .. } => {
                write!(f, "{value}, session {holder} has the lock")
            }
            Outcome::Lock { holder: None, value, .. } => write!(f, "{value}, the lock is free"),
        }
    }
}
