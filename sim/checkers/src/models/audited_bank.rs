//! A bank model whose transfers and audits are checked as transactions.
//!
//! Invariants: no balance is negative, and the total never changes. Each balance records the
//! transfer that last wrote it, so versions with equal amounts can be distinguished.

use crate::format::Datum;
use crate::model::{Generate, Kind, Model, OperationSource, Serve, step_by_serving};
use crate::txn::TxnOp;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A bank with `ACCOUNTS` accounts (at least two), each with an initial balance of `EACH`.
///
/// The isolation checker treats each account as a register that holds the id of the last transfer
/// to write it. The amounts are only verified by the linearizability checker.
#[derive(Clone, Copy, Debug)]
pub struct AuditedBank<const ACCOUNTS: u32, const EACH: u64>;

/// An operation on an [`AuditedBank`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AuditedBankOp {
    /// Transfers money between two accounts.
    Transfer {
        /// The unique id of the transfer.
        number: u64,
        /// The account to debit.
        from: u32,
        /// The account to credit. Must differ from `from`.
        to: u32,
        /// The amount to transfer.
        amount: u64,
    },
    /// Reads all balances.
    Audit,
}

/// An account balance, tagged with the transfer that last wrote it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Balance {
    /// The amount in the account.
    pub amount: u64,
    /// The id of the last transfer that wrote this account, or `None` for the initial balance.
    pub by: Option<u64>,
}

/// The result of an [`AuditedBank`] operation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AuditedBankAnswer {
    /// The transfer succeeded.
    Moved {
        /// The balance of the debited account before the transfer.
        from: Balance,
        /// The balance of the credited account before the transfer.
        to: Balance,
    },
    /// The transfer was refused because of insufficient funds.
    Refused {
        /// The current balance of the source account.
        from: Balance,
    },
    /// All balances, in account order.
    Balances(Vec<Balance>),
}

impl fmt::Display for AuditedBankOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AuditedBankOp::Transfer { number, from, to, amount } => {
                write!(f, "Transfer {number}: {amount} from a{from} to a{to}")
            }
            AuditedBankOp::Audit => f.write_str("Audit"),
        }
    }
}

impl fmt::Display for Balance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.by {
            Some(by) => write!(f, "{} by {by}", self.amount),
            None => write!(f, "{}", self.amount),
        }
    }
}

impl fmt::Display for AuditedBankAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AuditedBankAnswer::Moved { from, to } => write!(f, "moved ({from}, {to} before)"),
            AuditedBankAnswer::Refused { from } => write!(f, "refused ({from})"),
            AuditedBankAnswer::Balances(balances) => {
                let formatted: Vec<String> = balances.iter().map(Balance::to_string).collect();
                f.write_str(&formatted.join(", "))
            }
        }
    }
}

impl<const ACCOUNTS: u32, const EACH: u64> Model for AuditedBank<ACCOUNTS, EACH> {
    type Operation = AuditedBankOp;
    type Answer = AuditedBankAnswer;
    type State = Vec<Balance>;

    fn initial() -> Vec<Balance> {
        vec![Balance { amount: EACH, by: None }; ACCOUNTS as usize]
    }

    fn step(
        state: &Vec<Balance>,
        operation: &AuditedBankOp,
        answer: Option<&AuditedBankAnswer>,
    ) -> Option<Vec<Balance>> {
        step_by_serving::<Self>(state, operation, answer)
    }

    fn read_only(operation: &AuditedBankOp, answer: &AuditedBankAnswer) -> bool {
        let refused = matches!(answer, AuditedBankAnswer::Refused { .. });
        refused || *operation == AuditedBankOp::Audit
    }

    const TRANSACTIONS: bool = true;

    fn transaction(
        operation: &AuditedBankOp,
        answer: Option<&AuditedBankAnswer>,
    ) -> Vec<TxnOp<Datum>> {
        let key = |account: u32| Datum::Text(format!("a{account}"));
        let read = |account: u32, balance: Option<&Balance>| {
            let value = balance.map(|balance| balance.by.map(Datum::from));
            TxnOp::Read { key: key(account), value }
        };
        let AuditedBankOp::Transfer { number, from, to, .. } = *operation else {
            let found = |account| match answer {
                Some(AuditedBankAnswer::Balances(balances)) => balances.get(account as usize),
                _ => None,
            };
            return (0..ACCOUNTS).map(|account| read(account, found(account))).collect();
        };
        let write = |account| TxnOp::Write { key: key(account), value: Datum::from(number) };
        let (source, destination) = match answer {
            Some(AuditedBankAnswer::Refused { from: balance }) => {
                return vec![read(from, Some(balance))];
            }
            Some(AuditedBankAnswer::Moved { from, to }) => (Some(from), Some(to)),
            Some(AuditedBankAnswer::Balances(_)) | None => (None, None),
        };
        vec![read(from, source), read(to, destination), write(from), write(to)]
    }
}

impl<const ACCOUNTS: u32, const EACH: u64> Generate for AuditedBank<ACCOUNTS, EACH> {
    const KINDS: &'static [Kind] =
        &[Kind { name: "transfer", weight: 80 }, Kind { name: "audit", weight: 20 }];
    const FINAL_READS: bool = true;

    fn generate(kind: usize, draws: &mut OperationSource<'_>) -> AuditedBankOp {
        match kind {
            0 => {
                let from = draws.below(ACCOUNTS);
                let to = (from + 1 + draws.below(ACCOUNTS - 1)) % ACCOUNTS;
                let amount = u64::from(draws.below(5)) + 1;
                AuditedBankOp::Transfer { number: draws.unique_value(), from, to, amount }
            }
            1 => AuditedBankOp::Audit,
            _ => panic!("invalid operation kind {kind} for an audited bank: expected 0 or 1"),
        }
    }

    fn final_reads(operation: &AuditedBankOp) -> Vec<AuditedBankOp> {
        match operation {
            AuditedBankOp::Transfer { .. } => vec![AuditedBankOp::Audit],
            AuditedBankOp::Audit => Vec::new(),
        }
    }
}

impl<const ACCOUNTS: u32, const EACH: u64> Serve for AuditedBank<ACCOUNTS, EACH> {
    fn serve(state: &mut Vec<Balance>, operation: &AuditedBankOp) -> AuditedBankAnswer {
        let AuditedBankOp::Transfer { number, from, to, amount } = *operation else {
            return AuditedBankAnswer::Balances(state.clone());
        };
        let (source, destination) = (state[from as usize], state[to as usize]);
        if source.amount < amount {
            return AuditedBankAnswer::Refused { from: source };
        }
        let by = Some(number);
        state[from as usize] = Balance { amount: source.amount - amount, by };
        state[to as usize] = Balance { amount: destination.amount + amount, by };
        AuditedBankAnswer::Moved { from: source, to: destination }
    }
}
