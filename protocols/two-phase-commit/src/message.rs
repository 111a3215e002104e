//! Messages between clients, coordinators and managers. Transactions are identified by unique ids.

use super::locks::{Age, Mode};
use super::termination::{AcceptedProposal, Ballot};
use squall::prelude::*;
use squall_shared::accounts::{Accounts, Balances};
use std::fmt;

/// A transaction id, displayed as `t1.0.7`: the coordinator, its restart count, and a sequence
/// number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TxnId {
    /// The coordinator that runs the transaction.
    pub coordinator: NodeId,
    /// The coordinator's restart count.
    pub boot: u32,
    /// The transaction's sequence number since the coordinator's last restart.
    pub number: u32,
}

impl fmt::Display for TxnId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "t{}.{}.{}", self.coordinator.index() + 1, self.boot, self.number)
    }
}

impl fmt::Debug for TxnId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Identifies one execution of a transaction at a manager, so that the manager votes on the same
/// reads that the coordinator used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Stamp {
    /// The manager's restart count.
    pub boot: u32,
    /// Number of earlier executions since the manager's last restart.
    pub count: u64,
}

/// A manager's response to a `Prepare` message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Vote {
    /// The manager is prepared and guarantees that it can commit, even after a crash.
    Yes,
    /// The manager only read, so the outcome does not affect it.
    ReadOnly,
    /// The manager cannot commit.
    No,
}

/// A message between clients, coordinators and managers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Message {
    /// A client's request to a coordinator.
    Ask(Request<Accounts>),
    /// A coordinator's reply to a client.
    Tell(Reply<Accounts>),
    /// Asks a manager to lock and read accounts.
    Execute {
        /// The transaction id.
        txn: TxnId,
        /// The transaction's age, for wait-die.
        age: Age,
        /// The lock mode for all the accounts.
        mode: Mode,
        /// The accounts to lock and read.
        accounts: Vec<u32>,
        /// The transfer number, or `None` for an audit.
        transfer: Option<u64>,
    },
    /// Reports that the accounts are locked, and returns their balances.
    Executed {
        /// The transaction id.
        txn: TxnId,
        /// Identifies this execution of the transaction at the manager.
        stamp: Stamp,
        /// The balances that the manager read.
        found: Balances,
    },
    /// Reports that the transaction lost a lock conflict with an older transaction.
    GaveWay(TxnId),
    /// Reports that the transfer has already been applied.
    Repeated(TxnId),
    /// Asks a manager to vote on committing the given writes.
    Prepare {
        /// The transaction id.
        txn: TxnId,
        /// Identifies the execution whose reads the writes are based on.
        stamp: Stamp,
        /// The new balances to write. Empty if the manager only read.
        writes: Balances,
        /// All managers that write in this transaction.
        writers: Vec<NodeId>,
    },
    /// A manager's vote, in response to `Prepare`.
    Voted {
        /// The transaction id.
        txn: TxnId,
        /// The manager's vote.
        vote: Vote,
    },
    /// Announces the decision to commit the transaction.
    Commit(TxnId),
    /// Announces the decision to abort the transaction.
    Abort(TxnId),
    /// Confirms that the manager has durably committed the transaction.
    Acknowledge(TxnId),
    /// Asks for the outcome of a transaction.
    Inquire(TxnId),
    /// Asks a node to reject earlier ballots and to report the outcome it has accepted (three-phase
    /// commit only).
    Gather(TxnId, Ballot),
    /// The promise in response to `Gather`, with the outcome that the sender has accepted.
    Gathered(TxnId, Ballot, AcceptedProposal),
    /// Asks a node to accept a commit (`true`) or an abort (three-phase commit only).
    Propose(TxnId, Ballot, bool),
    /// Confirms that the sender has accepted the proposal of this ballot.
    Accepted(TxnId, Ballot),
}
