//! Checks that a bank's total balance is conserved, without knowing the number of accounts or their
//! initial balances.

use crate::checkers::erased_history::describe_operation;
use crate::history::History;
use crate::markup::format_count;
use crate::message::MessageTemplate;
use crate::models::{Bank, BankAnswer, BankOp};
use crate::verdict::{Evidence, OperationIndex, Order, PartitionOrder, Verdict};

/// Checks a bank history like Jepsen's `bank` workload: every read must return the same number of
/// accounts, the same total and no negative balance. The order of transfers is not checked, because
/// that requires the initial balances (see [`crate::Linearizability::first`]).
#[must_use]
pub fn check_total_balance(history: &History<BankOp, BankAnswer>) -> Verdict {
    let reads =
        (0..).map(OperationIndex).zip(&history.operations).filter_map(|(index, operation)| {
            match operation.answer() {
                Some(BankAnswer::Balances(balances)) => Some((index, balances)),
                _ => None,
            }
        });
    let mut operations: Vec<OperationIndex> = Vec::new();
    let mut baseline: Option<(usize, u64)> = None;
    for (index, balances) in reads {
        let total = balances.iter().copied().fold(0, u64::wrapping_add);
        // Operations are formatted the same way for every bank size, so any type parameters will
        // do.
        let describe = |index| describe_operation::<Bank<0, 0>>(history, index);
        let overdrawn = balances.iter().position(|balance| balance.cast_signed() < 0);
        let (accounts, expected_total) = *baseline.get_or_insert((balances.len(), total));
        let (reason, contradicted_by, message) = match (overdrawn, operations.first()) {
            (Some(account), _) => {
                let balance = balances[account].cast_signed();
                let message = format!("{} has {balance} in account {account}.", describe(index));
                ("negative-balance", None, message)
            }
            (None, Some(&first)) if (balances.len(), total) != (accounts, expected_total) => {
                let message = format!(
                    "{} shows {} totalling {}, but {} showed {accounts} totalling {}.",
                    describe(index),
                    format_count(balances.len() as u64, "account"),
                    total.cast_signed(),
                    describe(first),
                    expected_total.cast_signed()
                );
                ("wrong-total", Some(first), message)
            }
            _ => {
                operations.push(index);
                continue;
            }
        };
        return Verdict::Violated(Evidence {
            reason,
            part: None,
            window: contradicted_by.into_iter().chain([index]).collect(),
            unexplained: index,
            contradicted_by,
            links: Vec::new(),
            refusals: Vec::new(),
            cut_short: false,
            sentence: MessageTemplate::new(message),
        });
    }
    match operations.is_empty() {
        true => Verdict::Undecided,
        false => Verdict::Ok(Order { parts: vec![PartitionOrder { part: None, operations }] }),
    }
}
