//! A bank model with transfers between accounts.
//!
//! Invariants: no balance is negative, and the total never changes.

use crate::model::{
    Generate, Kind, Model, OperationSource, Serve, describe_expected_result, step_by_serving,
};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A bank with `ACCOUNTS` accounts, each with an initial balance of `EACH`.
#[derive(Clone, Copy, Debug)]
pub struct Bank<const ACCOUNTS: u32, const EACH: u64>;

/// An operation on a [`Bank`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BankOp {
    /// Transfers money between two accounts.
    Transfer {
        /// The account to debit.
        from: u32,
        /// The account to credit.
        to: u32,
        /// The amount to transfer.
        amount: u64,
    },
    /// Reads all balances.
    Balances,
}

/// The result of a [`Bank`] operation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BankAnswer {
    /// The transfer succeeded.
    Moved,
    /// The source account has insufficient funds, or one of the accounts does not exist.
    Refused,
    /// All balances, in account order. A negative balance in a recorded history is stored in two's
    /// complement and printed with its sign.
    Balances(Vec<u64>),
}

impl fmt::Display for BankOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            BankOp::Transfer { from, to, amount } => write!(f, "Transfer {amount} {from}->{to}"),
            BankOp::Balances => f.write_str("Balances"),
        }
    }
}

impl fmt::Display for BankAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            BankAnswer::Moved => f.write_str("ok"),
            BankAnswer::Refused => f.write_str("refused"),
            BankAnswer::Balances(balances) => f
                .debug_list()
                .entries(balances.iter().map(|balance| balance.cast_signed()))
                .finish(),
        }
    }
}

impl<const ACCOUNTS: u32, const EACH: u64> Model for Bank<ACCOUNTS, EACH> {
    type Operation = BankOp;
    type Answer = BankAnswer;
    type State = Vec<u64>;

    fn initial() -> Vec<u64> {
        vec![EACH; ACCOUNTS as usize]
    }

    fn step(state: &Vec<u64>, operation: &BankOp, answer: Option<&BankAnswer>) -> Option<Vec<u64>> {
        step_by_serving::<Self>(state, operation, answer)
    }

    fn refusal(state: &Vec<u64>, operation: &BankOp, _: &BankAnswer) -> Option<String> {
        describe_expected_result::<Self>(state, operation)
    }

    fn read_only(operation: &BankOp, answer: &BankAnswer) -> bool {
        *operation == BankOp::Balances || *answer == BankAnswer::Refused
    }
}

impl<const ACCOUNTS: u32, const EACH: u64> Generate for Bank<ACCOUNTS, EACH> {
    const KINDS: &'static [Kind] =
        &[Kind { name: "transfer", weight: 60 }, Kind { name: "balances", weight: 40 }];
    const READS: &'static [&'static str] = &["balances"];
    const FINAL_READS: bool = true;

    fn generate(kind: usize, draws: &mut OperationSource<'_>) -> BankOp {
        match kind {
            0 => BankOp::Transfer {
                from: draws.below(ACCOUNTS),
                to: draws.below(ACCOUNTS),
                amount: u64::from(draws.below(5)) + 1,
            },
            1 => BankOp::Balances,
            _ => panic!("invalid operation kind {kind} for a bank: expected 0 or 1"),
        }
    }

    fn final_reads(operation: &BankOp) -> Vec<BankOp> {
        match operation {
            BankOp::Transfer { .. } => vec![BankOp::Balances],
            BankOp::Balances => Vec::new(),
        }
    }
}

impl<const ACCOUNTS: u32, const EACH: u64> Serve for Bank<ACCOUNTS, EACH> {
    fn serve(state: &mut Vec<u64>, operation: &BankOp) -> BankAnswer {
        match *operation {
            BankOp::Transfer { from, to, amount } => {
                let (from, to) = (from as usize, to as usize);
                let enough = state.get(from).is_some_and(|&balance| balance >= amount);
                if !enough || to >= state.len() {
                    return BankAnswer::Refused;
                }
                state[from] -= amount;
                state[to] += amount;
                BankAnswer::Moved
            }
            BankOp::Balances => BankAnswer::Balances(state.clone()),
        }
    }
}
