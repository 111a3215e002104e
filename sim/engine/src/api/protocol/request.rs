//! Client requests and their replies, which a protocol carries in its messages.

use crate::base::ids::NodeId;
use crate::base::readable::is_for_people;
use serde::{Deserialize, Serialize};
use squall_check::{Model, Process};
use std::fmt::{Debug, Display};

/// A request for an operation of the model `M`.
pub type Request<M> = RequestOf<<M as Model>::Operation>;

/// The reply to an operation of the model `M`.
pub type Reply<M> = ReplyOf<<M as Model>::Answer>;

/// A client request for one operation. A protocol may store it in a log.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RequestOf<O> {
    /// The sequential client process that issued the request. Protocols with sessions can use it as
    /// the session id.
    pub process: Process,
    /// The operation's sequence number within its process, starting at 1. Retries reuse the number.
    pub number: u64,
    operation: O,
}

impl<O: Debug> Debug for RequestOf<O> {
    /// Formats the request compactly, as in `c2#24 Write(7)`, because it appears in many events.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}#{} {:?}", self.process, self.number, self.operation)
    }
}

impl<O> RequestOf<O> {
    /// Creates a request, for a node that acts as a client of other nodes. Its `process` should use
    /// lane 0, because the lanes (concurrency slots) of real clients are numbered from 1.
    #[must_use]
    pub fn new(process: Process, number: u64, operation: O) -> RequestOf<O> {
        RequestOf { process, number, operation }
    }

    /// Returns the requested operation.
    #[must_use]
    pub fn operation(&self) -> &O {
        &self.operation
    }

    /// Creates a reply that reports success with the given result.
    #[must_use]
    pub fn reply<A>(&self, answer: A) -> ReplyOf<A> {
        self.reply_with(ReplyStatus::Ok(answer))
    }

    /// Creates a reply that reports that the operation did not take effect and never will.
    #[must_use]
    pub fn failed<A>(&self) -> ReplyOf<A> {
        self.reply_with(ReplyStatus::Failed)
    }

    /// Creates a reply that reports that the operation may or may not have taken effect.
    #[must_use]
    pub fn unknown<A>(&self) -> ReplyOf<A> {
        self.reply_with(ReplyStatus::Unknown)
    }

    /// Creates a reply that redirects the client to the node `to`, or to any node if `to` is
    /// `None`.
    #[must_use]
    pub fn redirect<A>(&self, to: Option<NodeId>) -> ReplyOf<A> {
        self.reply_with(ReplyStatus::Redirect(to))
    }

    fn reply_with<A>(&self, status: ReplyStatus<A>) -> ReplyOf<A> {
        ReplyOf { process: self.process, number: self.number, status }
    }
}

/// The reply to a client request.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReplyOf<A> {
    /// The client process that issued the request.
    pub process: Process,
    /// The operation's sequence number within its process.
    pub number: u64,
    pub(crate) status: ReplyStatus<A>,
}

impl<A> ReplyOf<A> {
    /// Returns the result if the operation succeeded.
    #[must_use]
    pub fn answer(&self) -> Option<&A> {
        match &self.status {
            ReplyStatus::Ok(answer) => Some(answer),
            ReplyStatus::Failed | ReplyStatus::Unknown | ReplyStatus::Redirect(_) => None,
        }
    }
}

impl<A: Debug> Debug for ReplyOf<A> {
    /// Formats the reply with its process and sequence number, as in `c2#24 Value(7)`.
    ///
    /// The length of this text is part of a message's default size, so rewording it would change
    /// stored runs with limited bandwidth.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}#{} ", self.process, self.number)?;
        match &self.status {
            ReplyStatus::Ok(answer) => answer.fmt(f),
            ReplyStatus::Failed => f.write_str("failed"),
            ReplyStatus::Unknown => f.write_str("unknown"),
            ReplyStatus::Redirect(Some(node)) => write!(f, "ask {node}"),
            ReplyStatus::Redirect(None) if is_for_people() => f.write_str("redirect"),
            ReplyStatus::Redirect(None) => f.write_str("ask somebody else"),
        }
    }
}

impl<A: Display> Display for ReplyOf<A> {
    /// Formats only the result, without the process and sequence number.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.status {
            ReplyStatus::Ok(answer) => answer.fmt(f),
            ReplyStatus::Failed => f.write_str("failed"),
            ReplyStatus::Unknown => f.write_str("unknown"),
            ReplyStatus::Redirect(Some(node)) => write!(f, "ask {node}"),
            ReplyStatus::Redirect(None) if is_for_people() => f.write_str("redirect"),
            ReplyStatus::Redirect(None) => f.write_str("ask somebody else"),
        }
    }
}

/// The outcome of a request, as reported in its reply.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ReplyStatus<A> {
    /// The operation took effect.
    Ok(A),
    /// The operation never takes effect.
    Failed,
    /// The operation may take effect.
    Unknown,
    /// The client should ask another node.
    Redirect(Option<NodeId>),
}
