//! Messages between clients, orchestrators and services. A step is identified by its saga id (the
//! transfer number) and its kind, so a retried request refers to the same step.

use squall::models::Balance;
use squall::prelude::*;
use squall_shared::accounts::{Accounts, AuditId, Balances};
use std::fmt;

/// The two steps of a transfer saga.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Step {
    /// Debits the source account.
    Withdraw,
    /// Credits the destination account.
    Deposit,
}

/// A withdrawal or deposit that a saga performs on one account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Deed {
    /// The saga id, which is the number of the transfer.
    pub saga: u64,
    /// Whether the step is the withdrawal or the deposit.
    pub step: Step,
    /// The account to debit or credit.
    pub account: u32,
    /// The amount to withdraw or deposit.
    pub amount: u64,
}

impl fmt::Display for Deed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Deed { saga, step, account, amount } = self;
        match step {
            Step::Withdraw => write!(f, "withdrawal of {amount} from a{account} in saga {saga}"),
            Step::Deposit => write!(f, "deposit of {amount} to a{account} in saga {saga}"),
        }
    }
}

/// A message between clients, orchestrators and services.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Message {
    /// A client's request to an orchestrator.
    Ask(Request<Accounts>),
    /// An orchestrator's reply to a client.
    Tell(Reply<Accounts>),
    /// Asks a service to execute a step.
    Do(Deed),
    /// Reports whether a step was executed (`true`) or refused, and the account's previous balance.
    Done(Deed, bool, Balance),
    /// Asks a service to compensate a step.
    Undo(Deed),
    /// Confirms that a step has been compensated or will never be executed.
    Undone(Deed),
    /// Asks a service for its account balances, for an audit.
    Look(AuditId),
    /// Returns a service's account balances for an audit.
    Seen(AuditId, Balances),
}
