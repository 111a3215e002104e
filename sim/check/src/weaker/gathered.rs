//! Checks convergence of grow-only sets and counters. Final reads must include every acknowledged
//! addition and nothing that was never added.

use crate::history::Process;
use crate::model::Growth;
use crate::said::Said;
use crate::sentence::Sentence;
use crate::verdict::{Evidence, OperationIndex, Order, PartOrder, Verdict};
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of distinct sums to track for additions with unknown outcomes. Beyond this
/// limit, only the range of possible sums is checked.
const SUMS_MAX: usize = 1 << 16;

/// The acknowledged and indeterminate additions to a set or counter.
#[derive(Default)]
struct Added {
    /// Acknowledged elements, each with the operation that added it.
    elements: BTreeMap<u64, OperationIndex>,
    /// Elements whose addition has an unknown outcome.
    maybe: BTreeSet<u64>,
    sum: i64,
    /// Increments whose outcome is unknown.
    amounts: Vec<i64>,
    /// The completion time of the last acknowledged addition.
    quiet: u64,
}

/// Checks each process's last read if it was invoked after all acknowledged additions, or at or
/// after `settled` if that is given. Returns `None` if the model is neither a set nor a counter.
pub(super) fn last_reads(said: &dyn Said<'_>, settled: Option<u64>) -> Option<Verdict> {
    let mut added = Added::default();
    let mut told = false;
    let mut last: BTreeMap<Process, OperationIndex> = BTreeMap::new();
    for index in (0..said.len() as u32).map(OperationIndex) {
        let call = said.call(index.get());
        if call.failed {
            continue;
        }
        let certain = call.completed;
        let growth = said.growth(index.get())?;
        told = true;
        match growth {
            Growth::Nothing => continue,
            Growth::Elements(_) | Growth::Sum(_) => {
                last.insert(call.process, index);
                continue;
            }
            Growth::Entry { .. } | Growth::Entries { .. } => return None,
            Growth::Element(element) | Growth::NewElement(element) => match certain {
                Some(_) => {
                    added.elements.entry(element).or_insert(index);
                }
                None => {
                    added.maybe.insert(element);
                }
            },
            Growth::Amount(amount) => match certain {
                Some(_) => added.sum = added.sum.wrapping_add(amount),
                None => added.amounts.push(amount),
            },
        }
        added.quiet = added.quiet.max(certain.unwrap_or(0));
    }
    if !told {
        return None;
    }
    let is_late = |index: &OperationIndex| {
        let began = said.call(index.get()).invoked;
        settled.map_or(began > added.quiet, |settled| began >= settled)
    };
    let operations: Vec<OperationIndex> = last.into_values().filter(is_late).collect();
    if operations.is_empty() {
        return Some(Verdict::Undecided);
    }
    for &reader in &operations {
        let growth = said.growth(reader.get())?;
        if let Some((reason, other, problem)) = added.refuse(said, growth) {
            let sentence = format!("{} {problem}.", said.spoken(reader));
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
                sentence: Sentence::new(sentence),
            }));
        }
    }
    Some(Verdict::Ok(Order { parts: vec![PartOrder { part: None, operations }] }))
}

impl Added {
    /// Returns the reason code, contradicting operation and message if a final read is invalid.
    fn refuse(
        &self,
        said: &dyn Said<'_>,
        seen: Growth<'_>,
    ) -> Option<(&'static str, Option<OperationIndex>, String)> {
        match seen {
            Growth::Elements(members) => {
                let lost = self.elements.iter().find(|(element, _)| !members.contains(element));
                if let Some((element, &by)) = lost {
                    let by_whom = said.spoken(by);
                    let problem = format!("lacks {element}, which {by_whom} had added");
                    return Some(("write-lost", Some(by), problem));
                }
                let known = |element: &&u64| {
                    self.elements.contains_key(element) || self.maybe.contains(element)
                };
                let stranger = members.iter().find(|element| !known(element))?;
                Some(("unwritten-value", None, format!("has {stranger}, which was never added")))
            }
            Growth::Sum(sum) if !self.reaches(sum) => {
                let unknown = match self.amounts.len() {
                    0 => String::new(),
                    count => format!(", and {count} operations with unknown outcomes"),
                };
                let problem = format!("does not match the sum of the additions: {}{unknown}", self.sum);
                Some(("wrong-sum", None, problem))
            }
            _ => None,
        }
    }

    /// Returns true if the acknowledged total plus some subset of the uncertain increments equals
    /// `sum`.
    fn reaches(&self, sum: i64) -> bool {
        let mut sums = BTreeSet::from([self.sum]);
        for &amount in &self.amounts {
            if sums.len() > SUMS_MAX {
                let range = |sign: i64| self.amounts.iter().filter(move |it| it.signum() == sign);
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
