//! Jepsen's `total-queue` checker, for queues that guarantee no order and may deliver duplicates.

use crate::checkers::erased_history::describe_operation;
use crate::hashing::FixedMap;
use crate::history::{Completion, History};
use crate::message::MessageTemplate;
use crate::models::{ContainerAnswer, ContainerOp, Queue};
use crate::verdict::{Evidence, OperationIndex, Order, PartitionOrder, Verdict};
use std::collections::BTreeMap;
use std::fmt;

/// The delivery status of every element of a queue history.
///
/// ```
/// # use squall_checkers as squall_check;
/// use squall_check::{ContainerAnswer, ContainerOp, Delivery, History, Verdict};
///
/// let mut history = History::default();
/// history.complete(1, ContainerOp::Put(7), ContainerAnswer::Put, 1, 2);
/// history.complete(2, ContainerOp::Take, ContainerAnswer::Taken(None), 3, 4);
/// let delivery = Delivery::new(&history);
/// assert_eq!(delivery.lost.len(), 1);
/// assert!(matches!(delivery.verdict(&history), Verdict::Violated(_)));
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Delivery {
    /// Enqueues whose element was dequeued.
    pub delivered: Vec<OperationIndex>,
    /// Dequeues that returned a duplicate.
    pub repeated: Vec<OperationIndex>,
    /// Dequeues that returned an element that had not been enqueued.
    pub unexpected: Vec<OperationIndex>,
    /// Acknowledged enqueues whose element was never dequeued, although a later dequeue found the
    /// queue empty.
    pub lost: Vec<OperationIndex>,
    /// Enqueues whose element may still be in the queue, or that were never acknowledged.
    pub open: Vec<OperationIndex>,
    /// The last dequeue that found the queue empty.
    last_empty_dequeue: Option<OperationIndex>,
    /// The number of dequeues with an unknown outcome. Each may have removed an element.
    unknown_dequeues: usize,
}

impl Delivery {
    /// Classifies every enqueue and dequeue in `history`.
    #[must_use]
    pub fn new(history: &History<ContainerOp, ContainerAnswer>) -> Delivery {
        let mut delivery = Delivery::default();
        let mut puts: BTreeMap<u64, Vec<OperationIndex>> = BTreeMap::new();
        let mut takes: Vec<(u64, OperationIndex, u64)> = Vec::new();
        let mut emptied = None;
        for (index, operation) in (0..).map(OperationIndex).zip(&history.operations) {
            match (operation.operation, &operation.completion) {
                (_, Completion::Failed { .. }) => {}
                (ContainerOp::Put(value), _) => puts.entry(value).or_default().push(index),
                (ContainerOp::Take, Completion::Ok { at, answer }) => match answer {
                    ContainerAnswer::Taken(Some(value)) => takes.push((*at, index, *value)),
                    _ => emptied = emptied.max(Some((operation.invoked, index))),
                },
                (ContainerOp::Take, Completion::Unknown) => delivery.unknown_dequeues += 1,
            }
        }
        takes.sort_unstable();
        let mut taken: FixedMap<u64, usize> = FixedMap::default();
        for (at, index, value) in takes {
            let candidates = puts.get(&value).map_or(&[][..], Vec::as_slice);
            let was_invoked = |put: &&OperationIndex| history.operations[put.get()].invoked <= at;
            let count = taken.entry(value).or_default();
            match candidates.iter().filter(was_invoked).nth(*count) {
                Some(&put) => delivery.delivered.push(put),
                None if *count > 0 => delivery.repeated.push(index),
                None => {
                    delivery.unexpected.push(index);
                    continue;
                }
            }
            *count += 1;
        }
        for (value, puts) in puts {
            let count = taken.get(&value).copied().unwrap_or_default();
            for &put in puts.iter().skip(count) {
                let ended = history.operations[put.get()].completed();
                let is_gone = ended.zip(emptied).is_some_and(|(ended, (began, _))| ended < began);
                if is_gone { &mut delivery.lost } else { &mut delivery.open }.push(put);
            }
        }
        delivery.lost.sort_unstable();
        delivery.open.sort_unstable();
        delivery.last_empty_dequeue = emptied.map(|emptied| emptied.1);
        delivery
    }

    /// Returns the verdict. It is a violation if a dequeued element was never enqueued, or if more
    /// elements are lost than dequeues with an unknown outcome can account for. Otherwise, it is
    /// undecided if nothing was delivered.
    #[must_use]
    pub fn verdict(&self, history: &History<ContainerOp, ContainerAnswer>) -> Verdict {
        let describe = |index| describe_operation::<Queue>(history, index);
        let (reason, window, message) = match (self.unexpected.first(), self.lost.first()) {
            (Some(&take), _) => {
                let message =
                    format!("{} returned a value that was never enqueued.", describe(take));
                ("unexpected-value", vec![take], message)
            }
            (None, Some(&put)) if self.lost.len() > self.unknown_dequeues => {
                let others = match self.lost.len() {
                    1 => String::new(),
                    count => format!(" {} more are lost.", count - 1),
                };
                let last_empty_dequeue = self.last_empty_dequeue.unwrap_or(put);
                let message = format!(
                    "{} is lost: it was never dequeued, and the queue was empty at {}.{others}",
                    describe(put),
                    describe(last_empty_dequeue)
                );
                ("value-lost", vec![put, last_empty_dequeue], message)
            }
            _ if self.delivered.is_empty() => return Verdict::Undecided,
            _ => {
                let operations = self.delivered.clone();
                return Verdict::Ok(Order {
                    parts: vec![PartitionOrder { part: None, operations }],
                });
            }
        };
        Verdict::Violated(Evidence {
            reason,
            part: None,
            unexplained: window[0],
            contradicted_by: window.get(1).copied(),
            window,
            links: Vec::new(),
            refusals: Vec::new(),
            cut_short: false,
            sentence: MessageTemplate::new(message),
        })
    }
}

impl fmt::Display for Delivery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} delivered, {} more than once; {} unexpected, {} lost, {} still open",
            self.delivered.len(),
            self.repeated.len(),
            self.unexpected.len(),
            self.lost.len(),
            self.open.len()
        )
    }
}
