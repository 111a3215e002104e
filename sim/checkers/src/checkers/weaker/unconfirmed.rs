//! Finds acknowledged writes that were lost or never read back. A convergence check misses these.

use crate::checkers::erased_history::{ErasedHistory, ModelHistory};
use crate::hashing::FixedMap;
use crate::history::History;
use crate::model::{Access, Model};

/// The history indices of acknowledged writes that no read confirms once all writes have stopped.
#[derive(Debug, Default)]
pub struct UnconfirmedWrites {
    /// The last write of each partition, if no read followed it. Sorted in history order.
    pub unread: Vec<usize>,
    /// A write and a later read, where the read returned a value from before the write.
    pub lost: Option<(usize, usize)>,
}

/// Compares the last acknowledged write of each partition with the reads invoked after that write.
/// Reads invoked before the position `settled` are ignored.
#[must_use]
pub fn find_unconfirmed_writes<M: Model>(
    history: &History<M::Operation, M::Answer>,
    settled: u64,
) -> UnconfirmedWrites {
    find_unconfirmed_erased(&ModelHistory::<M>(history), settled)
}

fn find_unconfirmed_erased(history: &dyn ErasedHistory<'_>, settled: u64) -> UnconfirmedWrites {
    // For each value, when its last write completed. An indeterminate write never completes.
    let mut written_by = FixedMap::default();
    let mut last_writes: FixedMap<u64, usize> = FixedMap::default();
    let mut last_reads = FixedMap::default();
    for index in 0..history.len() {
        let (call, part) = (history.call_info(index), history.partition(index));
        match history.access(index) {
            Access::Write(value) | Access::Swap { new: value, .. } if !call.failed => {
                let end: &mut u64 = written_by.entry((part, value)).or_default();
                *end = call.completed.unwrap_or(u64::MAX).max(*end);
                if call.completed.is_some() {
                    last_writes.insert(part, index);
                }
            }
            Access::Read(value) if call.completed.is_some() && call.invoked >= settled => {
                last_reads.insert(part, (index, value));
            }
            _ => {}
        }
    }
    let mut found = UnconfirmedWrites::default();
    for write in 0..history.len() {
        let (call, part) = (history.call_info(write), history.partition(write));
        if last_writes.get(&part) != Some(&write) {
            continue;
        }
        match last_reads.get(&part) {
            Some(&(read, value)) if Some(history.call_info(read).invoked) > call.completed => {
                if written_by.get(&(part, value)).is_some_and(|end| *end < call.invoked) {
                    found.lost.get_or_insert((write, read));
                }
            }
            _ => found.unread.push(write),
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Completion, Operation, Process};
    use crate::models::{Register, RegisterAnswer, RegisterOp};

    /// Checks a history of three calls: write 1 during `first`, write 2 at times 5 to 6, and a read
    /// that returns `value` at times 9 to 10.
    fn find(first: (u64, u64), value: u64, settled: u64) -> (Vec<usize>, Option<(usize, usize)>) {
        let calls = [
            (first, RegisterOp::Write(1), RegisterAnswer::Ok),
            ((5, 6), RegisterOp::Write(2), RegisterAnswer::Ok),
            ((9, 10), RegisterOp::Read, RegisterAnswer::Value(value)),
        ];
        let operations = (1..).zip(calls).map(|(client, ((invoked, at), operation, answer))| {
            let (process, completion) =
                (Process::for_client(client), Completion::Ok { at, answer });
            Operation { process, invoked, operation, completion }
        });
        let history = History { operations: operations.collect() };
        let found = find_unconfirmed_writes::<Register>(&history, settled);
        (found.unread, found.lost)
    }

    #[test]
    fn write_is_lost_only_if_a_settled_read_returns_an_earlier_value() {
        assert_eq!(find((1, 2), 2, 9), (vec![], None));
        assert_eq!(find((1, 2), 1, 9), (vec![], Some((1, 2))));
        assert_eq!(find((1, 7), 1, 9), (vec![], None));
        assert_eq!(find((1, 2), 1, 11), (vec![1], None));
    }
}
