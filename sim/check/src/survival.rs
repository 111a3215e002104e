//! Checks that elements added to a set are never lost, however late they become visible. This
//! corresponds to Jepsen's `set-full` checker.

use crate::fixed::{FixedMap, sort_by_number};
use crate::history::{Completion, History};
use crate::model::{Growth, Model};
use crate::said::spoken;
use crate::sentence::Sentence;
use crate::verdict::{Evidence, OperationIndex, Order, PartOrder, Verdict};
use serde::Serialize;

/// The final classification of a set element.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// From some point on, every read contained the element.
    Stable,
    /// The element was confirmed to be in the set, but from some point on no read contained it.
    Lost,
    /// The element was never confirmed to be in the set, or no read started after the confirmation.
    NeverRead,
}

/// The result of the check for one set element.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Fate {
    /// The value of the element.
    pub element: u64,
    /// Whether the element is stable, lost or never read.
    pub outcome: Outcome,
    /// The distance, in history positions, from the element's confirmation to the start of the last
    /// read that missed it (for a stable element) or contained it (for a lost element). The latency
    /// is 0 if every read after the confirmation contained the element.
    pub latency: Option<u64>,
    /// The first operation that added the element.
    pub added_by: OperationIndex,
    /// The most recently invoked read that did not contain the element.
    pub missed_by: Option<OperationIndex>,
}

/// The results of the check for all elements of a set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Survival {
    /// The status of each element, sorted by element.
    pub fates: Vec<Fate>,
}

impl Survival {
    /// Returns the elements that have the given outcome.
    pub fn of(&self, outcome: Outcome) -> impl Iterator<Item = &Fate> {
        self.fates.iter().filter(move |fate| fate.outcome == outcome)
    }

    /// Returns the stable elements that at least one read missed after they were confirmed.
    pub fn stale(&self) -> impl Iterator<Item = &Fate> {
        self.of(Outcome::Stable).filter(|fate| fate.latency > Some(0))
    }

    /// Returns a latency quantile of the elements with the given outcome. `thousandths` ranges from
    /// 0 (the minimum) to 1000 (the maximum).
    #[must_use]
    pub fn latency(&self, outcome: Outcome, thousandths: u32) -> Option<u64> {
        let mut latencies: Vec<u64> = self.of(outcome).filter_map(|fate| fate.latency).collect();
        latencies.sort_unstable();
        let place = latencies.len() * thousandths as usize / 1000;
        latencies.get(place.min(latencies.len().checked_sub(1)?)).copied()
    }

    /// Returns a violation if any element is lost. Otherwise the verdict is undecided if no element
    /// is stable, and OK if at least one is.
    #[must_use]
    pub fn verdict<M: Model>(&self, history: &History<M::Operation, M::Answer>) -> Verdict {
        let Some(lost) = self.of(Outcome::Lost).next() else {
            let operations: Vec<OperationIndex> =
                self.of(Outcome::Stable).map(|fate| fate.added_by).collect();
            if operations.is_empty() {
                return Verdict::Undecided;
            }
            return Verdict::Ok(Order { parts: vec![PartOrder { part: None, operations }] });
        };
        let Fate { element, added_by, missed_by, .. } = *lost;
        let reader = missed_by.unwrap_or(added_by);
        let (added, missed) = (spoken::<M>(history, added_by), spoken::<M>(history, reader));
        let count = self.of(Outcome::Lost).count();
        let others =
            if count > 1 { format!(" {} more are lost.", count - 1) } else { String::new() };
        let sentence =
            format!("{element} was added by {added} and is lost: {missed} missed it.{others}");
        Verdict::Violated(Evidence {
            reason: "element-lost",
            part: None,
            window: vec![added_by, reader],
            unexplained: reader,
            contradicted_by: Some(added_by),
            links: Vec::new(),
            refusals: Vec::new(),
            cut_short: false,
            sentence: Sentence::new(sentence),
        })
    }
}

/// The observations of one element collected so far.
struct Trace {
    added_by: OperationIndex,
    invoked: u64,
    /// The earliest position at which an add or a read confirmed the element.
    known: Option<u64>,
    /// The invocation position of the last read that contained the element.
    present: Option<u64>,
    /// The invocation position and index of the last read that missed the element.
    absent: Option<(u64, OperationIndex)>,
}

/// Classifies every element of a set as stable, lost or never read. Returns `None` unless
/// [`Model::growth`] describes every operation as a set addition or a whole-set read.
#[must_use]
pub fn survival<M: Model>(history: &History<M::Operation, M::Answer>) -> Option<Survival> {
    let mut traces: FixedMap<u64, Trace> = FixedMap::default();
    let mut reads = Vec::new();
    for (index, operation) in (0..).map(OperationIndex).zip(&history.operations) {
        match M::growth(&operation.operation, operation.answer())? {
            Growth::Element(element) | Growth::NewElement(element) => {
                let known = operation.completed();
                let invoked = operation.invoked;
                let fresh =
                    Trace { added_by: index, invoked, known: None, present: None, absent: None };
                let trace = traces.entry(element).or_insert(fresh);
                trace.known = trace.known.into_iter().chain(known).min();
            }
            Growth::Elements(members) => {
                let Completion::Ok { at, .. } = operation.completion else { continue };
                reads.push((operation.invoked, at, index, members));
            }
            Growth::Nothing => {}
            _ => return None,
        }
    }
    sort_by_number(&mut reads, &|read| u64::MAX - read.0);
    for &(invoked, at, _, members) in &reads {
        for element in members {
            if let Some(trace) = traces.get_mut(element) {
                trace.known = trace.known.into_iter().chain([at]).min();
                trace.present = trace.present.or(Some(invoked));
            }
        }
    }
    // Reads are scanned from newest to oldest. An element is dropped from this list once a read
    // misses it, or when all remaining reads completed before it was added.
    let mut left: Vec<u64> = traces.keys().copied().collect();
    left.sort_unstable();
    let elements = left.clone();
    let mut latest = 0;
    let mut ends: Vec<u64> = reads.iter().rev().map(|read| read.1.max(latest)).collect();
    for end in &mut ends {
        latest = latest.max(*end);
        *end = latest;
    }
    for (&(invoked, at, index, members), latest) in reads.iter().zip(ends.into_iter().rev()) {
        left.retain(|element| {
            let trace = traces.get_mut(element).expect("every remaining element has observations");
            let missed = at > trace.invoked && !members.contains(element);
            if missed {
                trace.absent = Some((invoked, index));
            }
            !missed && latest > trace.invoked
        });
    }
    let fates = elements.into_iter().map(|element| traces[&element].fate(element));
    Some(Survival { fates: fates.collect() })
}

impl Trace {
    fn fate(&self, element: u64) -> Fate {
        let absent = self.absent.map(|absent| absent.0);
        let since = |at: Option<u64>| {
            Some(at.map_or(0, |at| (at + 1).saturating_sub(self.known.unwrap_or(at + 1))))
        };
        let lost = absent > self.present && self.known.is_some() && absent > self.known;
        let (outcome, latency) = match self.present {
            Some(_) if absent < self.present => (Outcome::Stable, since(absent)),
            _ if lost => (Outcome::Lost, since(self.present)),
            _ => (Outcome::NeverRead, None),
        };
        let missed_by = self.absent.map(|absent| absent.1);
        Fate { element, outcome, latency, added_by: self.added_by, missed_by }
    }
}
