//! Checks that a bank's total balance is conserved, without knowing the number of accounts or their
//! initial balances.

use crate::history::History;
use crate::models::{Bank, BankAnswer, BankOp};
use crate::said::spoken;
use crate::sentence::Sentence;
use crate::verdict::{Evidence, OperationIndex, Order, PartOrder, Verdict};

/// Checks a bank history like Jepsen's `bank` workload: every read must return the same number of
/// accounts, the same total and no negative balance. The order of transfers is not checked, because
/// that requires the initial balances (see [`crate::Linearizability::first`]).
#[must_use]
pub fn same_total(history: &History<BankOp, BankAnswer>) -> Verdict {
    let reads = (0..).map(OperationIndex).zip(&history.operations).filter_map(|(index, one)| {
        match one.answer() {
            Some(BankAnswer::Balances(balances)) => Some((index, balances)),
            _ => None,
        }
    });
    let mut operations: Vec<OperationIndex> = Vec::new();
    let mut known: Option<(usize, u64)> = None;
    for (index, balances) in reads {
        let total = balances.iter().copied().fold(0, u64::wrapping_add);
        // Operations are formatted the same way for every bank size, so any type parameters will
        // do.
        let name = |index| spoken::<Bank<0, 0>>(history, index);
        let overdrawn = balances.iter().position(|held| held.cast_signed() < 0);
        let (accounts, wanted) = *known.get_or_insert((balances.len(), total));
        let (reason, contradicted_by, sentence) = match (overdrawn, operations.first()) {
            (Some(account), _) => {
                let held = balances[account].cast_signed();
                let sentence = format!("{} has {held} in account {account}.", name(index));
                ("negative-balance", None, sentence)
            }
            (None, Some(&first)) if (balances.len(), total) != (accounts, wanted) => {
                let sentence = format!(
                    "{} shows {} accounts totalling {}, but {} showed {accounts} totalling {}.",
                    name(index),
                    balances.len(),
                    total.cast_signed(),
                    name(first),
                    wanted.cast_signed()
                );
                ("wrong-total", Some(first), sentence)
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
            sentence: Sentence::new(sentence),
        });
    }
    match operations.is_empty() {
        true => Verdict::Undecided,
        false => Verdict::Ok(Order { parts: vec![PartOrder { part: None, operations }] }),
    }
}
