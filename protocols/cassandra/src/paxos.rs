//! The replica's side of lightweight transactions: one Paxos instance per row (service/paxos).
//!
//! Invariant: a replica records a commit only after the committed row is on disk.

use super::node::{Cx, Server};
use super::table::{Cell, Stamp};
use squall::prelude::*;
use std::fmt;

/// A Paxos ballot: a timestamp and the id of the coordinator that issued it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Ballot(pub Stamp, pub NodeId);

/// A Paxos proposal to update a row.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Proposal {
    /// The ballot under which the update is proposed.
    pub ballot: Ballot,
    /// The ballot under which the update was first proposed. A later ballot may complete it.
    pub born: Ballot,
    /// The new cell, or `None` if the proposal leaves the row unchanged.
    pub cell: Option<Cell>,
}

/// A replica's Paxos state for one row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Paxos {
    promised: Option<Ballot>,
    accepted: Option<Proposal>,
    committed: Option<Proposal>,
}

impl Paxos {
    /// Returns the cell of the proposal that this replica has accepted but not seen committed.
    pub(super) fn undecided_cell(&self) -> Option<Cell> {
        self.accepted?.cell
    }

    /// Combines this state with the state handed over by the replica that this node replaces.
    pub(super) fn merge(self, other: Paxos) -> Paxos {
        let later = |first: Option<Proposal>, second: Option<Proposal>| {
            first.into_iter().chain(second).max_by_key(|proposal| proposal.ballot)
        };
        let committed = later(self.committed, other.committed);
        let is_open =
            |accepted: &Proposal| committed.is_none_or(|last| accepted.ballot > last.ballot);
        Paxos {
            promised: self.promised.max(other.promised),
            accepted: later(self.accepted, other.accepted).filter(is_open),
            committed,
        }
    }
}

/// A replica's response to a Paxos prepare request.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Promise {
    /// The highest ballot that the replica has promised: the requested ballot or a later one.
    pub promised: Ballot,
    /// The replica's most recently accepted proposal, unless it is known to be decided.
    pub accepted: Option<Proposal>,
    /// The replica's most recently committed proposal.
    pub committed: Option<Proposal>,
    /// The replica's current cell for the row.
    pub row: Option<Cell>,
}

impl Server {
    /// Promises to reject ballots lower than `ballot`, unless a higher ballot was already promised.
    pub(super) fn on_prepare(&mut self, cx: &mut Cx<'_>, key: Key, ballot: Ballot) -> Promise {
        let row = self.rows.get(&key).copied();
        let paxos = self.paxos.entry(key).or_default();
        paxos.promised = paxos.promised.max(Some(ballot));
        let Paxos { promised, accepted, committed } = *paxos;
        self.persist_paxos(cx, key);
        Promise { promised: promised.unwrap_or(ballot), accepted, committed, row }
    }

    /// Accepts a proposal, unless this replica has promised a higher ballot.
    pub(super) fn on_propose(
        &mut self,
        cx: &mut Cx<'_>,
        key: Key,
        proposal: Proposal,
    ) -> Result<(), Ballot> {
        let paxos = self.paxos.entry(key).or_default();
        if let Some(promised) = paxos.promised.filter(|promised| *promised > proposal.ballot) {
            return Err(promised);
        }
        (paxos.promised, paxos.accepted) = (Some(proposal.ballot), Some(proposal));
        self.observed.accepted = proposal.cell.map(|_| (key, proposal.born));
        self.persist_paxos(cx, key);
        Ok(())
    }

    /// Applies a decided proposal to the row, and then records it. Coordinators never resend a
    /// commit to a replica that has recorded it.
    pub(super) fn on_commit(&mut self, cx: &mut Cx<'_>, key: Key, proposal: Proposal) {
        if let Some(cell) = proposal.cell {
            self.apply_mutation(cx, key, cell);
            self.make_rows_durable(cx);
        }
        let paxos = self.paxos.entry(key).or_default();
        if paxos.committed.is_none_or(|committed| committed.ballot < proposal.ballot) {
            paxos.committed = Some(proposal);
        }
        paxos.accepted = paxos.accepted.filter(|accepted| accepted.ballot > proposal.ballot);
        self.persist_paxos(cx, key);
    }
}

impl fmt::Display for Ballot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.0, self.1)
    }
}

impl fmt::Debug for Promise {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "to {}", self.promised)?;
        match self.accepted {
            Some(accepted) => write!(f, ", accepted {accepted:?}"),
            None => Ok(()),
        }
    }
}

impl fmt::Debug for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.cell {
            Some(cell) => write!(f, "{cell}, ballot {}", self.ballot),
            None => write!(f, "no change, ballot {}", self.ballot),
        }
    }
}
