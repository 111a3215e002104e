//! The quorum-based termination protocol of three-phase commit. A transaction's acceptors are its
//! coordinator and the managers that write. A majority of them must accept the commit before any
//! node applies it, and any majority can finish the transaction without the others.
//!
//! Invariant: two majorities never accept different outcomes for a transaction, because each ballot
//! has one leader, which proposes the outcome of the highest earlier ballot that may have been
//! accepted.

use super::message::TxnId;
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};

/// Identifies one attempt to decide a transaction. The first ballot belongs to the coordinator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Ballot {
    /// The round number, which exceeds every round that the leader had seen when it started the
    /// ballot.
    pub round: u32,
    /// The node that leads the ballot.
    pub leader: NodeId,
}

/// The proposal that a node has accepted, if any: the ballot, and `true` for commit or `false` for
/// abort.
pub type AcceptedProposal = Option<(Ballot, bool)>;

/// Returns the nodes that take part in a transaction's ballots: the writing managers and the
/// coordinator. If only one manager writes, that manager decides alone.
pub(super) fn acceptors(txn: TxnId, writers: &[NodeId]) -> Vec<NodeId> {
    let coordinator = (writers.len() > 1).then_some(txn.coordinator);
    writers.iter().copied().chain(coordinator).collect()
}

/// A node's promised and accepted ballots for one transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Acceptor {
    promised: Option<Ballot>,
    pub(super) accepted: AcceptedProposal,
}

impl Acceptor {
    /// Promises to reject ballots lower than `ballot`. Returns false if a higher ballot has already
    /// been promised.
    pub(super) fn promise(&mut self, ballot: Ballot) -> bool {
        let allowed = self.promised.is_none_or(|promised| promised <= ballot);
        if allowed {
            self.promised = Some(ballot);
        }
        allowed
    }

    /// Accepts an outcome and returns true, unless a higher ballot has been promised.
    pub(super) fn accept(&mut self, ballot: Ballot, commit: bool) -> bool {
        let allowed = self.promise(ballot);
        if allowed {
            self.accepted = Some((ballot, commit));
        }
        allowed
    }

    /// Returns a ballot that is higher than any this acceptor has promised.
    pub(super) fn next_ballot(&self, leader: NodeId) -> Ballot {
        Ballot { round: self.promised.map_or(1, |promised| promised.round + 1), leader }
    }
}

/// The leader's state for one ballot.
#[derive(Debug)]
pub(super) struct BallotState {
    pub(super) ballot: Ballot,
    acceptor_count: usize,
    promises: VecMap<NodeId, AcceptedProposal>,
    accepted: VecSet<NodeId>,
    outcome: Option<bool>,
}

impl BallotState {
    /// Starts a ballot that must first collect promises to learn of previously accepted outcomes.
    pub(super) fn new(ballot: Ballot, acceptor_count: usize) -> BallotState {
        let (promises, accepted) = (VecMap::new(), VecSet::new());
        BallotState { ballot, acceptor_count, promises, accepted, outcome: None }
    }

    /// Starts the coordinator's initial ballot, which needs no promises because no earlier ballot
    /// exists.
    pub(super) fn initial(coordinator: NodeId, acceptor_count: usize) -> BallotState {
        let ballot = Ballot { round: 0, leader: coordinator };
        BallotState { outcome: Some(true), ..BallotState::new(ballot, acceptor_count) }
    }

    /// Records a promise. Once a majority has promised, returns the outcome to propose: the one
    /// accepted in the highest ballot, or abort if there is none.
    pub(super) fn record_promise(
        &mut self,
        from: NodeId,
        ballot: Ballot,
        accepted: AcceptedProposal,
    ) -> Option<bool> {
        if ballot != self.ballot || self.outcome.is_some() {
            return None;
        }
        self.promises.insert(from, accepted);
        if 2 * self.promises.len() <= self.acceptor_count {
            return None;
        }
        let highest = self.promises.values().flatten().max();
        self.outcome = Some(highest.is_some_and(|(_, commit)| *commit));
        self.outcome
    }

    /// Records an acceptance. Returns the outcome once a majority has accepted it.
    pub(super) fn record_acceptance(&mut self, from: NodeId, ballot: Ballot) -> Option<bool> {
        if ballot != self.ballot {
            return None;
        }
        self.accepted.insert(from);
        self.outcome.filter(|_| 2 * self.accepted.len() > self.acceptor_count)
    }
}
