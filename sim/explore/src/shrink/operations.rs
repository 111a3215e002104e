//! Shrinking passes that remove client operations.
//!
//! Remaining operations keep their start times.

use super::Shrinker;
use squall_engine::ids::EventId;
use squall_engine::plan::{Plan, PlannedOperation};
use squall_engine::sim::Violation;
use squall_engine::sorted::VecSet;
use squall_engine::units::Span;

/// Numbers of preceding operations to keep with each witness operation, tried in order.
const PRECEDING_COUNTS: [usize; 4] = [0, 2, 8, 32];

impl Shrinker<'_, '_> {
    /// Tries keeping only the operations that witness the violation, plus a few that precede them
    /// in the history.
    pub(super) fn keep_witness_operations(&mut self) {
        self.current_pass = "evidence";
        let Some(violation) = self.violation() else { return };
        let witness_events = self.witness_events(violation);
        let history = &self.report.history;
        let witnesses = history.iter().enumerate().filter(|(_, operation)| {
            witness_events.contains(&operation.invoked)
                || operation.completed.is_some_and(|id| witness_events.contains(&id))
        });
        let witnesses: Vec<usize> = witnesses.map(|(index, _)| index).collect();
        let positions = self.operation_positions();
        if witnesses.is_empty() || positions.len() != history.len() {
            return;
        }
        for before in PRECEDING_COUNTS {
            let kept: VecSet<(usize, usize)> = witnesses
                .iter()
                .flat_map(|index| index.saturating_sub(before)..=*index)
                .map(|index| positions[index])
                .collect();
            let mut candidate = self.best.clone();
            retain_by_position(&mut candidate, |client, position| {
                kept.contains(&(client, position))
            });
            if self.try_candidate(candidate) {
                return;
            }
        }
    }

    /// Returns the client index and start time of each operation that witnesses the violation or
    /// whose value appears in the violation message.
    pub(super) fn witness_operations(&self) -> Vec<(usize, Span)> {
        let Some(violation) = self.violation() else { return Vec::new() };
        let witness_events = self.witness_events(violation);
        let positions = self.operation_positions();
        if positions.len() != self.report.history.len() {
            return Vec::new();
        }
        // A failed assertion's message has a line number, on which the result must not depend.
        let is_assertion = violation.reason == "claim" && violation.witnesses.is_empty();
        let values = extract_long_numbers(if is_assertion { "" } else { &violation.sentence });
        let witnesses = self.report.history.iter().zip(positions).filter(|(operation, _)| {
            let operation_values = extract_long_numbers(&operation.operation);
            witness_events.contains(&operation.invoked)
                || operation.completed.is_some_and(|id| witness_events.contains(&id))
                || operation_values.iter().any(|number| values.contains(number))
        });
        let lists = self.best.operations.as_deref().unwrap_or_default();
        let start_of = |(client, position): (usize, usize)| {
            let operation = lists.get(client)?.get(position)?;
            Some((client, operation.at.or(operation.not_before)?))
        };
        witnesses.filter_map(|(_, position)| start_of(position)).collect()
    }

    /// Returns the violation's event and its witnesses. The witnesses of a violated bound are left
    /// out: they are only examples of the many events that make up the measure.
    fn witness_events(&self, violation: &Violation) -> VecSet<EventId> {
        if self.report.outcome.bound_series.is_some() {
            return VecSet::from([violation.event]);
        }
        violation.witnesses.iter().copied().chain([violation.event]).collect()
    }

    /// Maps each operation in the history to its client index and its position in that client's
    /// list.
    fn operation_positions(&self) -> Vec<(usize, usize)> {
        let mut next = vec![0; self.best.cluster.clients as usize];
        let client = |process: &str| {
            let number = process.strip_prefix('c')?.split('.').next()?;
            number.parse::<usize>().ok()?.checked_sub(1)
        };
        let next_position = |process: &str| {
            let client = client(process)?;
            let position = next.get_mut(client)?;
            *position += 1;
            Some((client, *position - 1))
        };
        self.report
            .history
            .iter()
            .map(|entry| entry.process.as_str())
            .filter_map(next_position)
            .collect()
    }
}

/// Extracts the numbers with three or more digits, which are likely to be values written by a
/// single operation.
fn extract_long_numbers(text: &str) -> VecSet<&str> {
    let tokens = text.split(|ch: char| !ch.is_alphanumeric());
    let is_long_number =
        |token: &&str| token.len() > 2 && token.bytes().all(|byte| byte.is_ascii_digit());
    tokens.filter(is_long_number).collect()
}

/// Retains the operations for which `keep(client_index, position)` returns true.
pub(super) fn retain_by_position(plan: &mut Plan, mut keep: impl FnMut(usize, usize) -> bool) {
    let Some(lists) = &mut plan.operations else { return };
    for (client, list) in lists.iter_mut().enumerate() {
        let mut positions = 0..;
        list.retain(|_| positions.next().is_some_and(|position| keep(client, position)));
    }
    while lists.pop_if(|list| list.is_empty()).is_some() {}
}

/// Retains the operations for which `keep` returns true.
pub(super) fn retain_operations(plan: &mut Plan, keep: impl Fn(&PlannedOperation) -> bool) {
    let Some(lists) = &mut plan.operations else { return };
    for list in &mut *lists {
        list.retain(&keep);
    }
    while lists.pop_if(|list| list.is_empty()).is_some() {}
}

pub(super) fn earliest_start(operation: &PlannedOperation) -> Span {
    operation.at.or(operation.not_before).unwrap_or_default()
}

/// Returns all operations of the plan, each paired with its client index.
pub(super) fn flatten_operations(plan: &Plan) -> Vec<(usize, PlannedOperation)> {
    let lists = plan.operations.iter().flatten().enumerate();
    lists
        .flat_map(|(client, list)| list.iter().map(move |operation| (client, operation.clone())))
        .collect()
}

/// Replaces the plan's operations with the given `(client index, operation)` pairs.
pub(super) fn set_operations(
    plan: &mut Plan,
    all: impl Iterator<Item = (usize, PlannedOperation)>,
) {
    let lists = plan.operations.insert(Vec::new());
    for (client, operation) in all {
        lists.resize(lists.len().max(client + 1), Vec::new());
        lists[client].push(operation);
    }
}
