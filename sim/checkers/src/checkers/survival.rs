//! Checks that elements added to a set are never lost, however late they become visible. This
//! corresponds to Jepsen's `set-full` checker.

use crate::checkers::erased_history::describe_operation;
use crate::hashing::{FixedMap, sort_by_u64_key};
use crate::history::{Completion, History};
use crate::message::MessageTemplate;
use crate::model::{Growth, Model};
use crate::verdict::{Evidence, OperationIndex, Order, PartitionOrder, Verdict};
use serde::Serialize;

/// The final classification of a set element.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ElementOutcome {
    /// From some point on, every read contained the element.
    Stable,
    /// The element was confirmed to be in the set, but from some point on no read contained it.
    Lost,
    /// The element was never confirmed to be in the set, or no read started after the confirmation.
    NeverRead,
}

/// The result of the check for one set element.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ElementStatus {
    /// The value of the element.
    pub element: u64,
    /// Whether the element is stable, lost or never read.
    pub outcome: ElementOutcome,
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
pub struct SurvivalReport {
    /// The status of each element, sorted by element.
    pub fates: Vec<ElementStatus>,
}

impl SurvivalReport {
    /// Returns the elements that have the given outcome.
    pub fn with_outcome(&self, outcome: ElementOutcome) -> impl Iterator<Item = &ElementStatus> {
        self.fates.iter().filter(move |status| status.outcome == outcome)
    }

    /// Returns the stable elements that at least one read missed after they were confirmed.
    pub fn stale(&self) -> impl Iterator<Item = &ElementStatus> {
        self.with_outcome(ElementOutcome::Stable).filter(|status| status.latency > Some(0))
    }

    /// Returns a latency quantile of the elements with the given outcome. `thousandths` ranges from
    /// 0 (the minimum) to 1000 (the maximum).
    #[must_use]
    pub fn latency(&self, outcome: ElementOutcome, thousandths: u32) -> Option<u64> {
        let mut latencies: Vec<u64> =
            self.with_outcome(outcome).filter_map(|status| status.latency).collect();
        latencies.sort_unstable();
        let index = latencies.len() * thousandths as usize / 1000;
        latencies.get(index.min(latencies.len().checked_sub(1)?)).copied()
    }

    /// Returns a violation if any element is lost. Otherwise the verdict is undecided if no element
    /// is stable, and OK if at least one is.
    #[must_use]
    pub fn verdict<M: Model>(&self, history: &History<M::Operation, M::Answer>) -> Verdict {
        let Some(lost) = self.with_outcome(ElementOutcome::Lost).next() else {
            let operations: Vec<OperationIndex> =
                self.with_outcome(ElementOutcome::Stable).map(|status| status.added_by).collect();
            if operations.is_empty() {
                return Verdict::Undecided;
            }
            return Verdict::Ok(Order { parts: vec![PartitionOrder { part: None, operations }] });
        };
        let ElementStatus { element, added_by, missed_by, .. } = *lost;
        let reader = missed_by.unwrap_or(added_by);
        let (added, missed) =
            (describe_operation::<M>(history, added_by), describe_operation::<M>(history, reader));
        let count = self.with_outcome(ElementOutcome::Lost).count();
        let others =
            if count > 1 { format!(" {} more are lost.", count - 1) } else { String::new() };
        let message =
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
            sentence: MessageTemplate::new(message),
        })
    }
}

/// The observations of one element collected so far.
struct ElementObservations {
    added_by: OperationIndex,
    invoked: u64,
    /// The earliest position at which an add or a read confirmed the element.
    confirmed_at: Option<u64>,
    /// The invocation position of the last read that contained the element.
    last_present: Option<u64>,
    /// The invocation position and index of the last read that missed the element.
    last_absent: Option<(u64, OperationIndex)>,
}

/// Classifies every element of a set as stable, lost or never read. Returns `None` unless
/// [`Model::growth`] describes every operation as a set addition or a whole-set read.
#[must_use]
pub fn check_survival<M: Model>(
    history: &History<M::Operation, M::Answer>,
) -> Option<SurvivalReport> {
    let mut observations: FixedMap<u64, ElementObservations> = FixedMap::default();
    let mut reads = Vec::new();
    for (index, operation) in (0..).map(OperationIndex).zip(&history.operations) {
        match M::growth(&operation.operation, operation.answer())? {
            Growth::Element(element) | Growth::NewElement(element) => {
                let confirmed_at = operation.completed();
                let invoked = operation.invoked;
                let fresh = ElementObservations {
                    added_by: index,
                    invoked,
                    confirmed_at: None,
                    last_present: None,
                    last_absent: None,
                };
                let observed = observations.entry(element).or_insert(fresh);
                observed.confirmed_at = observed.confirmed_at.into_iter().chain(confirmed_at).min();
            }
            Growth::Elements(members) => {
                let Completion::Ok { at, .. } = operation.completion else { continue };
                reads.push((operation.invoked, at, index, members));
            }
            Growth::Nothing => {}
            _ => return None,
        }
    }
    sort_by_u64_key(&mut reads, &|read| u64::MAX - read.0);
    for &(invoked, at, _, members) in &reads {
        for element in members {
            if let Some(observed) = observations.get_mut(element) {
                observed.confirmed_at = observed.confirmed_at.into_iter().chain([at]).min();
                observed.last_present = observed.last_present.or(Some(invoked));
            }
        }
    }
    // Reads are scanned from newest to oldest. An element is dropped from this list once a read
    // misses it, or when all remaining reads completed before it was added.
    let mut remaining: Vec<u64> = observations.keys().copied().collect();
    remaining.sort_unstable();
    let elements = remaining.clone();
    let mut latest = 0;
    let mut ends: Vec<u64> = reads.iter().rev().map(|read| read.1.max(latest)).collect();
    for end in &mut ends {
        latest = latest.max(*end);
        *end = latest;
    }
    for (&(invoked, at, index, members), latest) in reads.iter().zip(ends.into_iter().rev()) {
        remaining.retain(|element| {
            let observed =
                observations.get_mut(element).expect("every remaining element has observations");
            let missed = at > observed.invoked && !members.contains(element);
            if missed {
                observed.last_absent = Some((invoked, index));
            }
            !missed && latest > observed.invoked
        });
    }
    let statuses = elements.into_iter().map(|element| observations[&element].status(element));
    Some(SurvivalReport { fates: statuses.collect() })
}

impl ElementObservations {
    fn status(&self, element: u64) -> ElementStatus {
        let last_absent = self.last_absent.map(|last_absent| last_absent.0);
        let since = |at: Option<u64>| {
            Some(at.map_or(0, |at| (at + 1).saturating_sub(self.confirmed_at.unwrap_or(at + 1))))
        };
        let lost = last_absent > self.last_present
            && self.confirmed_at.is_some()
            && last_absent > self.confirmed_at;
        let (outcome, latency) = match self.last_present {
            Some(_) if last_absent < self.last_present => {
                (ElementOutcome::Stable, since(last_absent))
            }
            _ if lost => (ElementOutcome::Lost, since(self.last_present)),
            _ => (ElementOutcome::NeverRead, None),
        };
        let missed_by = self.last_absent.map(|last_absent| last_absent.1);
        ElementStatus { element, outcome, latency, added_by: self.added_by, missed_by }
    }
}
