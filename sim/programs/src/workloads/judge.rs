//! Implements the property `workload`: the invariants of each workload that are checked regardless
//! of `checks.consistency`.

use super::Workload;
use super::declared::Call;
use super::model::{ACCOUNTS, Answer, INITIAL_BALANCE, Operation};
use crate::workloads::history::{convert_history, find_duplicate_id, violation};
use squall::check_histories::{BankAnswer, Delivery, History, Operation as Entry, Verdict};
use squall::engine::monitor::HistoryVerdict;

pub(super) type WorkloadHistory = History<Operation, Answer>;

pub(super) fn check(workload: Workload, history: &WorkloadHistory) -> HistoryVerdict {
    if !history.operations.iter().any(has_checkable_result) {
        return HistoryVerdict::Undecided(format!(
            "no operation of the workload `{workload}` read anything, so nothing was checked"
        ));
    }
    match workload {
        Workload::Bank => check_balances(history),
        Workload::Queue => check_delivery(history),
        Workload::UniqueIds => check_ids(history),
        _ => HistoryVerdict::Holds,
    }
}

/// Returns true if the operation returned data that a checker can verify, rather than only an
/// acknowledgement.
fn has_checkable_result(entry: &Entry<Operation, Answer>) -> bool {
    match entry.answer().map(Answer::modelled) {
        None => false,
        Some(Answer::Lists(answer)) => !answer.found.is_empty(),
        Some(Answer::Registers(answer)) => !answer.found.is_empty(),
        Some(Answer::Ids(_) | Answer::Log(_)) => true,
        Some(_) => !entry.operation.writes(),
    }
}

fn check_balances(history: &WorkloadHistory) -> HistoryVerdict {
    let expected = i128::from(ACCOUNTS) * i128::from(INITIAL_BALANCE);
    for (index, entry) in history.operations.iter().enumerate() {
        let Some(Answer::Bank(answer @ BankAnswer::Balances(balances))) =
            entry.answer().map(Answer::modelled)
        else {
            continue;
        };
        let signed = || balances.iter().map(|balance| i128::from(balance.cast_signed()));
        let (count, total) = (balances.len(), signed().sum::<i128>());
        let (reason, problem) = if count != ACCOUNTS as usize {
            ("wrong-accounts", format!("there are {ACCOUNTS} accounts, not {count}"))
        } else if total != expected {
            ("wrong-total", format!("the total is {total} instead of {expected}"))
        } else if let Some(account) = signed().position(i128::is_negative) {
            ("negative-balance", format!("account {account} is overdrawn"))
        } else {
            continue;
        };
        let message = format!("{} read the balances {answer}: {problem}.", entry.process);
        return violation(history, reason, &message, &[index]);
    }
    HistoryVerdict::Holds
}

/// Checks at-least-once delivery, in any order.
fn check_delivery(history: &WorkloadHistory) -> HistoryVerdict {
    let queue = convert_history(
        history,
        |operation| match operation.modelled() {
            Operation::Queue(operation) => Some(*operation),
            _ => None,
        },
        |answer| match answer.modelled() {
            Answer::Queue(answer) => Some(*answer),
            _ => None,
        },
    );
    let delivery = Delivery::new(&queue);
    // Acknowledged values may remain in the queue, since `checks.recovers_within` enqueues after
    // the queue has been drained: once, or in each try of a declared operation.
    let is_final = |it: &&Entry<Operation, Answer>| it.operation.call().is_some_and(Call::is_final);
    let workload_end = history.operations.iter().find(is_final).map_or(u64::MAX, |it| it.invoked);
    let open = delivery.open.iter().map(|index| &queue.operations[index.get()]);
    let is_drained =
        open.filter(|entry| entry.answer().is_some() && entry.invoked < workload_end).count() <= 1;
    match delivery.verdict(&queue) {
        Verdict::Violated(evidence) => {
            let indices: Vec<usize> = evidence.window.iter().map(|index| index.get()).collect();
            violation(&queue, evidence.reason, evidence.message(), &indices)
        }
        Verdict::Undecided => {
            HistoryVerdict::Undecided("no value was dequeued, so nothing was checked".to_string())
        }
        Verdict::Ok(_) if !is_drained => {
            let reason = "the queue was not drained, so lost values would go unnoticed";
            HistoryVerdict::Undecided(reason.to_string())
        }
        Verdict::Ok(_) => HistoryVerdict::Holds,
    }
}

fn check_ids(history: &WorkloadHistory) -> HistoryVerdict {
    let duplicate = find_duplicate_id(history, |answer| match answer.modelled() {
        Answer::Ids(id) => Some(id.as_str()),
        _ => None,
    });
    let Some((id, indices)) = duplicate else { return HistoryVerdict::Holds };
    let [one, other] = indices.map(|index| history.operations[index].process);
    let message = format!("the id {id} was given to {one}, and again to {other}.");
    violation(history, "duplicate-id", &message, &indices)
}
