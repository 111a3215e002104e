//! Accounts between which money moves, and audits of all of them, as transactions.
//!
//! The invariant: no account goes below zero, the total never changes, and each balance says which
//! transfer left it, so that two balances are told apart even if they are equal.

use crate::format::Datum;
use crate::model::{Draws, Generate, Kind, Model, Serve, step_by_serving};
use crate::txn::TxnOp;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A bank with `ACCOUNTS` accounts, two or more, that hold `EACH` at first. Each account is a
/// register whose value is the number of the transfer that wrote it last: isolation is judged by
/// those numbers, the amounts are only by linearizability.
#[derive(Clone, Copy, Debug)]
pub struct AuditedBank<const ACCOUNTS: u32, const EACH: u64>;

/// What is asked of an [`AuditedBank`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AuditedBankOp {
    /// Move money.
    Transfer {
        /// The number of the transfer, which no other has.
        number: u64,
        /// The account that pays.
        from: u32,
        /// The account that is paid, another one.
        to: u32,
        /// How much.
        amount: u64,
    },
    /// What is in every account?
    Audit,
}

/// What is in an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Balance {
    /// How much.
    pub amount: u64,
    /// The number of the transfer that left it so; `None` before the first.
    pub by: Option<u64>,
}

/// What an [`AuditedBank`] answers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AuditedBankAnswer {
    /// Moved.
    Moved {
        /// What the account that paid held before.
        from: Balance,
        /// What the account that was paid held before.
        to: Balance,
    },
    /// There is not enough.
    Refused {
        /// What the account holds that was to pay.
        from: Balance,
    },
    /// What is in the accounts, in order.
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
                let shown: Vec<String> = balances.iter().map(Balance::to_string).collect();
                f.write_str(&shown.join(", "))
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
        let (paying, paid) = match answer {
            Some(AuditedBankAnswer::Refused { from: balance }) => {
                return vec![read(from, Some(balance))];
            }
            Some(AuditedBankAnswer::Moved { from, to }) => (Some(from), Some(to)),
            Some(AuditedBankAnswer::Balances(_)) | None => (None, None),
        };
        vec![read(from, paying), read(to, paid), write(from), write(to)]
    }
}

impl<const ACCOUNTS: u32, const EACH: u64> Generate for AuditedBank<ACCOUNTS, EACH> {
    const KINDS: &'static [Kind] =
        &[Kind { name: "transfer", weight: 80 }, Kind { name: "audit", weight: 20 }];
    const FINAL_READS: bool = true;

    fn generate(kind: usize, draws: &mut Draws<'_>) -> AuditedBankOp {
        match kind {
            0 => {
                let from = draws.below(ACCOUNTS);
                let to = (from + 1 + draws.below(ACCOUNTS - 1)) % ACCOUNTS;
                let amount = u64::from(draws.below(5)) + 1;
                AuditedBankOp::Transfer { number: draws.unique_value(), from, to, amount }
            }
            1 => AuditedBankOp::Audit,
            _ => panic!("an audited bank has kinds 0 and 1, not {kind}"),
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
        let (paying, paid) = (state[from as usize], state[to as usize]);
        if paying.amount < amount {
            return AuditedBankAnswer::Refused { from: paying };
        }
        let by = Some(number);
        state[from as usize] = Balance { amount: paying.amount - amount, by };
        state[to as usize] = Balance { amount: paid.amount + amount, by };
        AuditedBankAnswer::Moved { from: paying, to: paid }
    }
}
