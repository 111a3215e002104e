//! Shrinking passes that remove client operations.
//!
//! Remaining operations keep their start times.

use super::Shrinking;
use squall_engine::ids::EventId;
use squall_engine::plan::{Plan, PlannedOperation};
use squall_engine::units::Span;
use std::collections::BTreeSet;

/// Numbers of preceding operations to keep with each witness operation, tried in order.
const BEFORE: [usize; 4] = [0, 2, 8, 32];

impl Shrinking<'_, '_> {
    /// Tries keeping only the operations that witness the violation, plus a few that precede them
    /// in the history.
    pub(super) fn only_evidence(&mut self) {
        self.what = "evidence";
        let Some(violation) = self.violation() else { return };
        let shown: BTreeSet<EventId> =
            violation.witnesses.iter().copied().chain([violation.event]).collect();
        let history = &self.report.history;
        let told = history.iter().enumerate().filter(|(_, one)| {
            shown.contains(&one.invoked) || one.completed.is_some_and(|id| shown.contains(&id))
        });
        let told: Vec<usize> = told.map(|(place, _)| place).collect();
        let places = self.places();
        if told.is_empty() || places.len() != history.len() {
            return;
        }
        for before in BEFORE {
            let kept: BTreeSet<(usize, usize)> = told
                .iter()
                .flat_map(|place| place.saturating_sub(before)..=*place)
                .map(|place| places[place])
                .collect();
            let mut candidate = self.best.clone();
            retain(&mut candidate, |client, place| kept.contains(&(client, place)));
            if self.take(candidate) {
                return;
            }
        }
    }

    /// Returns the client index and start time of each operation that witnesses the violation or
    /// whose value appears in the violation message.
    pub(super) fn evidence(&self) -> Vec<(usize, Span)> {
        let Some(violation) = self.violation() else { return Vec::new() };
        let shown: BTreeSet<EventId> =
            violation.witnesses.iter().copied().chain([violation.event]).collect();
        let places = self.places();
        if places.len() != self.report.history.len() {
            return Vec::new();
        }
        let values = numbers(&violation.sentence);
        let told = self.report.history.iter().zip(places).filter(|(one, _)| {
            let names = numbers(&one.operation);
            shown.contains(&one.invoked)
                || one.completed.is_some_and(|id| shown.contains(&id))
                || names.iter().any(|number| values.contains(number))
        });
        let lists = self.best.operations.as_deref().unwrap_or_default();
        let began = |(client, place): (usize, usize)| {
            let one = lists.get(client)?.get(place)?;
            Some((client, one.at.or(one.not_before)?))
        };
        told.filter_map(|(_, place)| began(place)).collect()
    }

    /// Maps each operation in the history to its client index and its position in that client's
    /// list.
    fn places(&self) -> Vec<(usize, usize)> {
        let mut next = vec![0; self.best.cluster.clients as usize];
        let client = |process: &str| {
            let number = process.strip_prefix('c')?.split('.').next()?;
            number.parse::<usize>().ok()?.checked_sub(1)
        };
        let place = |process: &str| {
            let client = client(process)?;
            let place = next.get_mut(client)?;
            *place += 1;
            Some((client, *place - 1))
        };
        self.report.history.iter().map(|one| one.process.as_str()).filter_map(place).collect()
    }
}

/// Extracts the numbers with three or more digits, which are likely to be values written by a
/// single operation.
fn numbers(text: &str) -> BTreeSet<&str> {
    let words = text.split(|letter: char| !letter.is_alphanumeric());
    let long = |word: &&str| word.len() > 2 && word.bytes().all(|byte| byte.is_ascii_digit());
    words.filter(long).collect()
}

/// Retains the operations for which `keep(client_index, position)` returns true.
pub(super) fn retain(plan: &mut Plan, mut keep: impl FnMut(usize, usize) -> bool) {
    let Some(lists) = &mut plan.operations else { return };
    for (client, list) in lists.iter_mut().enumerate() {
        let mut places = 0..;
        list.retain(|_| places.next().is_some_and(|place| keep(client, place)));
    }
    while lists.pop_if(|list| list.is_empty()).is_some() {}
}

/// Retains the operations for which `keep` returns true.
pub(super) fn retain_by(plan: &mut Plan, keep: impl Fn(&PlannedOperation) -> bool) {
    let Some(lists) = &mut plan.operations else { return };
    for list in &mut *lists {
        list.retain(&keep);
    }
    while lists.pop_if(|list| list.is_empty()).is_some() {}
}

pub(super) fn start(operation: &PlannedOperation) -> Span {
    operation.at.or(operation.not_before).unwrap_or_default()
}

/// Returns all operations of the plan, each paired with its client index.
pub(super) fn listed(plan: &Plan) -> Vec<(usize, PlannedOperation)> {
    let lists = plan.operations.iter().flatten().enumerate();
    lists.flat_map(|(client, list)| list.iter().map(move |one| (client, one.clone()))).collect()
}

/// Replaces the plan's operations with the given `(client index, operation)` pairs.
pub(super) fn relist(plan: &mut Plan, all: impl Iterator<Item = (usize, PlannedOperation)>) {
    let lists = plan.operations.insert(Vec::new());
    for (client, one) in all {
        lists.resize(lists.len().max(client + 1), Vec::new());
        lists[client].push(one);
    }
}
