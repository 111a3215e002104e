//! Implements the property `workload`: the invariants of each workload that are checked regardless
//! of `checks.consistency`.

use super::Workload;
use super::model::{ACCOUNTS, Answer, INITIAL_BALANCE, Operation};
use squall::check_histories::{
    BankAnswer, Completion, ContainerAnswer, ContainerOp, Delivery, History, Operation as Entry,
    Verdict,
};
use squall::engine::monitor::HistoryVerdict;
use squall::prelude::{EventId, PropertyFailure};
use std::collections::BTreeMap;

type WorkloadHistory = History<Operation, Answer>;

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
    match entry.answer() {
        None => false,
        Some(Answer::Lists(answer)) => !answer.found.is_empty(),
        Some(Answer::Registers(answer)) => !answer.found.is_empty(),
        Some(Answer::Ids(_) | Answer::Log(_)) => true,
        Some(_) => !entry.operation.writes(),
    }
}

fn check_balances(history: &WorkloadHistory) -> HistoryVerdict {
    let expected = i128::from(ACCOUNTS) * i128::from(INITIAL_BALANCE);
    for entry in &history.operations {
        let Some(Answer::Bank(answer @ BankAnswer::Balances(balances))) = entry.answer() else {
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
        return violation(reason, &message, [entry]);
    }
    HistoryVerdict::Holds
}

/// Checks at-least-once delivery, in any order.
fn check_delivery(history: &WorkloadHistory) -> HistoryVerdict {
    let queue = History { operations: history.operations.iter().filter_map(queue_entry).collect() };
    let delivery = Delivery::new(&queue);
    // One acknowledged value may remain in the queue, because the recovery check can enqueue it
    // after the final drain.
    let open = delivery.open.iter().map(|index| &queue.operations[index.get()]);
    let is_drained = open.filter(|entry| entry.answer().is_some()).count() <= 1;
    match delivery.verdict(&queue) {
        Verdict::Violated(evidence) => {
            let entries = evidence.window.iter().map(|index| &queue.operations[index.get()]);
            violation(evidence.reason, evidence.message(), entries)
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

fn queue_entry(entry: &Entry<Operation, Answer>) -> Option<Entry<ContainerOp, ContainerAnswer>> {
    let Operation::Queue(operation) = entry.operation else { return None };
    let completion = match entry.completion {
        Completion::Ok { at, answer: Answer::Queue(answer) } => Completion::Ok { at, answer },
        Completion::Failed { at } => Completion::Failed { at },
        Completion::Ok { .. } | Completion::Unknown => Completion::Unknown,
    };
    Some(Entry { process: entry.process, invoked: entry.invoked, operation, completion })
}

fn check_ids(history: &WorkloadHistory) -> HistoryVerdict {
    let mut owners = BTreeMap::new();
    for entry in &history.operations {
        let Some(Answer::Ids(id)) = entry.answer() else { continue };
        if let Some(first) = owners.insert(id, entry) {
            let (one, other) = (first.process, entry.process);
            let message = format!("the id {id} was given to {one}, and again to {other}.");
            return violation("duplicate-id", &message, [first, entry]);
        }
    }
    HistoryVerdict::Holds
}

/// A violation whose witnesses are the invocations and completions of `entries`, in order.
fn violation<'h, O: 'h, A: 'h>(
    reason: &'static str,
    message: &str,
    entries: impl IntoIterator<Item = &'h Entry<O, A>>,
) -> HistoryVerdict {
    let ends = entries.into_iter().flat_map(|entry| [Some(entry.invoked), entry.completed()]);
    let mut ends: Vec<u64> = ends.flatten().collect();
    ends.sort_unstable();
    let witnesses = ends.into_iter().map(EventId);
    HistoryVerdict::Broken(PropertyFailure::new(reason, message).with_witnesses(witnesses))
}
