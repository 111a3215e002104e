//! Checks convergence of grow-only sets and counters. Final reads must include every acknowledged
//! addition and nothing that was never added.

use crate::checkers::erased_history::ErasedHistory;
use crate::history::Process;
use crate::message::MessageTemplate;
use crate::model::Growth;
use crate::verdict::{Evidence, OperationIndex, Order, PartitionOrder, Verdict};
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of distinct sums to track for additions with unknown outcomes. Beyond this
/// limit, only the range of possible sums is checked.
const SUMS_MAX: usize = 1 << 16;

/// The acknowledged and indeterminate additions to a set or counter.
#[derive(Default)]
struct Additions {
    /// Acknowledged elements, each with the operation that added it.
    elements: BTreeMap<u64, OperationIndex>,
    /// Elements whose addition has an unknown outcome.
    uncertain_elements: BTreeSet<u64>,
    sum: i64,
    /// Increments whose outcome is unknown.
    uncertain_amounts: Vec<i64>,
    /// The completion time of the last acknowledged addition.
    last_completion: u64,
}

/// Checks each process's last read if it was invoked after all acknowledged additions, or at or
/// after `settled` if that is given. Returns `None` if the model is neither a set nor a counter.
pub(super) fn check_final_reads(
    history: &dyn ErasedHistory<'_>,
    settled: Option<u64>,
) -> Option<Verdict> {
    let mut added = Additions::default();
    let mut has_operations = false;
    let mut last: BTreeMap<Process, OperationIndex> = BTreeMap::new();
    for index in (0..history.len() as u32).map(OperationIndex) {
        let call = history.call_info(index.get());
        if call.failed {
            continue;
        }
        let completed = call.completed;
        let growth = history.growth(index.get())?;
        has_operations = true;
        match growth {
            Growth::Nothing => continue,
            Growth::Elements(_) | Growth::Sum(_) => {
                last.insert(call.process, index);
                continue;
            }
            Growth::Entry { .. } | Growth::Entries { .. } => return None,
            Growth::Element(element) | Growth::NewElement(element) => match completed {
                Some(_) => {
                    added.elements.entry(element).or_insert(index);
                }
                None => {
                    added.uncertain_elements.insert(element);
                }
            },
            Growth::Amount(amount) => match completed {
                Some(_) => added.sum = added.sum.wrapping_add(amount),
                None => added.uncertain_amounts.push(amount),
            },
        }
        added.last_completion = added.last_completion.max(completed.unwrap_or(0));
    }
    if !has_operations {
        return None;
    }
    let is_late = |index: &OperationIndex| {
        let began = history.call_info(index.get()).invoked;
        settled.map_or(began > added.last_completion, |settled| began >= settled)
    };
    let operations: Vec<OperationIndex> = last.into_values().filter(is_late).collect();
    if operations.is_empty() {
        return Some(Verdict::Undecided);
    }
    for &reader in &operations {
        let growth = history.growth(reader.get())?;
        if let Some((reason, other, problem)) = added.find_violation(history, growth) {
            let message = format!("{} {problem}.", history.describe_operation(reader));
            let window = other.into_iter().chain([reader]).collect();
            return Some(Verdict::Violated(Evidence {
                reason,
                part: None,
                window,
                unexplained: reader,
                contradicted_by: other,
                links: Vec::new(),
                refusals: Vec::new(),
                cut_short: false,
                sentence: MessageTemplate::new(message),
            }));
        }
    }
    Some(Verdict::Ok(Order { parts: vec![PartitionOrder { part: None, operations }] }))
}

impl Additions {
    /// Returns the reason code, contradicting operation and message if a final read is invalid.
    fn find_violation(
        &self,
        history: &dyn ErasedHistory<'_>,
        observed: Growth<'_>,
    ) -> Option<(&'static str, Option<OperationIndex>, String)> {
        match observed {
            Growth::Elements(members) => {
                let lost = self.elements.iter().find(|(element, _)| !members.contains(element));
                if let Some((element, &by)) = lost {
                    let writer = history.describe_operation(by);
                    let problem = format!("lacks {element}, which {writer} had added");
                    return Some(("write-lost", Some(by), problem));
                }
                let known = |element: &&u64| {
                    self.elements.contains_key(element) || self.uncertain_elements.contains(element)
                };
                let unexpected = members.iter().find(|element| !known(element))?;
                Some(("unwritten-value", None, format!("has {unexpected}, which was never added")))
            }
            Growth::Sum(sum) if !self.is_possible_sum(sum) => {
                let unknown = match self.uncertain_amounts.len() {
                    0 => String::new(),
                    count => format!(", and {count} operations with unknown outcomes"),
                };
                let problem =
                    format!("does not match the sum of the additions: {}{unknown}", self.sum);
                Some(("wrong-sum", None, problem))
            }
            _ => None,
        }
    }

    /// Returns true if the acknowledged total plus some subset of the uncertain increments equals
    /// `sum`.
    fn is_possible_sum(&self, sum: i64) -> bool {
        let mut sums = BTreeSet::from([self.sum]);
        for &amount in &self.uncertain_amounts {
            if sums.len() > SUMS_MAX {
                let range =
                    |sign: i64| self.uncertain_amounts.iter().filter(move |it| it.signum() == sign);
                let least = self.sum.saturating_add(range(-1).sum());
                let most = self.sum.saturating_add(range(1).sum());
                return (least..=most).contains(&sum);
            }
            let more: Vec<i64> = sums.iter().map(|sum| sum.wrapping_add(amount)).collect();
            sums.extend(more);
        }
        sums.contains(&sum)
    }
}
