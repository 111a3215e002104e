//! The messages that Raft servers and clients exchange.
//!
//! Every message between servers carries the sender's term, except that a pre-vote carries the term
//! in which the sender would campaign.

use super::log::{Conflict, Entry, Index, Position, Term};
use super::service::Service;
use super::snapshot::Snapshot;
use super::store::Store;
use squall::prelude::*;
use std::fmt;
use std::rc::Rc;

/// The sequence number of a heartbeat round within a term. Replies echo the round of the request.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Round(pub u64);

/// A Raft message.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(bound = "")]
pub enum Message<S: Service = Store> {
    /// A request from a client.
    Request(RequestOf<S::Operation>),
    /// A reply to a client.
    Reply(ReplyOf<S::Answer>),
    /// An operator's request for a membership change (§4.1).
    Reconfigure(Change),
    /// The reply to a membership change request.
    Reconfigured(Reconfigured),
    /// Asks whether the sender could win an election (§9.6).
    PreVote(Ballot),
    /// The reply to `PreVote`.
    PreVoteReply(Vote),
    /// A candidate's request for a vote (§3.4).
    RequestVote(Ballot),
    /// The reply to `RequestVote`.
    VoteReply(Vote),
    /// Log entries from the leader, or a heartbeat if there are none (§3.5).
    AppendEntries(AppendRequest<S::Operation>),
    /// A snapshot from the leader, sent when the required entries have been compacted (§5.1).
    InstallSnapshot(SnapshotRequest<S>),
    /// The reply to `AppendEntries` or `InstallSnapshot`.
    AppendReply(AppendResponse),
}

/// The arguments of a vote or pre-vote request.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Ballot {
    /// The term of the election.
    pub term: Term,
    /// The position of the candidate's last log entry.
    pub last: Position,
}

/// The reply to a vote or pre-vote request.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Vote {
    /// The voter's term, or the requested term if a pre-vote is granted.
    pub term: Term,
    /// Whether the vote was granted.
    pub granted: bool,
}

/// The arguments of an AppendEntries request.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AppendRequest<O = KvOp> {
    /// The leader's term.
    pub term: Term,
    /// The position of the entry that precedes `entries` in the leader's log.
    pub previous: Position,
    /// The entries to append. Empty in a heartbeat.
    pub entries: Vec<Entry<O>>,
    /// The leader's commit index.
    pub commit: Index,
    /// The leader's latest heartbeat round.
    pub round: Round,
}

/// The arguments of an InstallSnapshot request. Snapshots are small here, so they are not split
/// into chunks as in figure 5.3.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(bound = "")]
pub struct SnapshotRequest<S: Service = Store> {
    /// The leader's term.
    pub term: Term,
    /// The leader's snapshot.
    #[serde(serialize_with = "Snapshot::serialize", deserialize_with = "deserialize_rc")]
    pub snapshot: Rc<Snapshot<S>>,
    /// The leader's latest heartbeat round.
    pub round: Round,
}

fn deserialize_rc<'de, T: Deserialize<'de>, D: serde::Deserializer<'de>>(
    reader: D,
) -> Result<Rc<T>, D::Error> {
    T::deserialize(reader).map(Rc::new)
}

/// A follower's reply to AppendEntries or InstallSnapshot.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AppendResponse {
    /// The follower's term.
    pub term: Term,
    /// The heartbeat round of the request, or zero if the request was from an earlier term.
    pub round: Round,
    /// Whether the request was accepted.
    pub outcome: Outcome,
}

/// The result of an AppendEntries or InstallSnapshot request.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Outcome {
    /// The follower's log durably matches the leader's up to `matched`.
    Accepted {
        /// The highest index known to match.
        matched: Index,
    },
    /// The follower's log does not contain the entry that precedes the new entries.
    Rejected {
        /// The index of the preceding entry in the rejected request.
        previous: Index,
        /// A hint that tells the leader how far to backtrack.
        conflict: Conflict,
    },
    /// The request came from an earlier term.
    Outdated,
}

impl<S: Service> Message<S> {
    /// Returns the name of the message type.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Message::Request(_) => "Request",
            Message::Reply(_) => "Reply",
            Message::Reconfigure(_) => "Reconfigure",
            Message::Reconfigured(_) => "Reconfigured",
            Message::PreVote(_) => "PreVote",
            Message::PreVoteReply(_) => "PreVoteReply",
            Message::RequestVote(_) => "RequestVote",
            Message::VoteReply(_) => "VoteReply",
            Message::AppendEntries(append) if append.entries.is_empty() => "Heartbeat",
            Message::AppendEntries(_) => "AppendEntries",
            Message::InstallSnapshot(_) => "InstallSnapshot",
            Message::AppendReply(_) => "AppendReply",
        }
    }
}

impl<S: Service> fmt::Debug for Message<S> {
    /// Formats the message as one short line for traces and stories.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind())?;
        match self {
            Message::Request(request) => {
                write!(f, " {}#{} {}", request.process, request.number, request.operation())
            }
            Message::Reply(reply) => write!(f, " {}#{} {reply}", reply.process, reply.number),
            Message::Reconfigure(change) => write!(f, ": {}", format_change(*change)),
            Message::Reconfigured(Reconfigured::Done(change)) => {
                write!(f, ": {} is done", format_change(*change))
            }
            Message::Reconfigured(Reconfigured::Refused(change)) => {
                write!(f, ": {} is refused", format_change(*change))
            }
            Message::Reconfigured(Reconfigured::Ask(node)) => write!(f, ": ask {node}"),
            Message::PreVote(ballot) | Message::RequestVote(ballot) => {
                write!(f, " term {}, log to {:?}", ballot.term, ballot.last)
            }
            Message::PreVoteReply(vote) | Message::VoteReply(vote) => {
                let result = if vote.granted { "granted" } else { "refused" };
                write!(f, " term {}, {result}", vote.term)
            }
            Message::AppendEntries(append) => append.fmt(f),
            Message::InstallSnapshot(install) => {
                write!(f, " term {}, log to {:?}", install.term, install.snapshot.last)
            }
            Message::AppendReply(appended) => appended.fmt(f),
        }
    }
}

/// Formats a membership change, such as `add n4`.
pub(super) fn format_change(change: Change) -> String {
    match change {
        Change::Add(node) => format!("add {node}"),
        Change::Remove(node) => format!("remove {node}"),
    }
}

impl<O: fmt::Display> fmt::Debug for AppendRequest<O> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, " term {}, after {:?}", self.term, self.previous)?;
        match self.entries.as_slice() {
            [] => (),
            [entry] => write!(f, ": {entry:?}")?,
            [.., last] => write!(f, ": {} entries to {last:?}", self.entries.len())?,
        }
        write!(f, ", commit {}", self.commit)
    }
}

impl fmt::Debug for AppendResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, " term {}, ", self.term)?;
        match self.outcome {
            Outcome::Accepted { matched } => write!(f, "matches to {matched}"),
            Outcome::Rejected { previous, conflict: Conflict { term: None, first } } => {
                write!(f, "has nothing at {previous}, log ends before {first}")
            }
            Outcome::Rejected { previous, conflict: Conflict { term: Some(term), first } } => {
                write!(f, "has term {term} at {previous}, since {first}")
            }
            Outcome::Outdated => f.write_str("outdated"),
        }
    }
}
