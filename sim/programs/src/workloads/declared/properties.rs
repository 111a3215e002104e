//! The property `workload` for declared operations: acknowledged writes can be read back, and a
//! repeated request takes effect once.

use super::DeclaredWorkload;
use super::attempts::Record;
use crate::workloads::history::violation;
use crate::workloads::judge::{self, WorkloadHistory};
use crate::workloads::model::Operation;
use squall::check_histories::GrowingSetOp;
use squall::engine::monitor::HistoryVerdict;
use squall::prelude::PropertyFailure;
use std::collections::BTreeSet;

impl DeclaredWorkload {
    /// Returns the final reads: one for each call that has `read_back`, began before the calm, and
    /// was acknowledged.
    pub(crate) fn read_backs(&self, history: &WorkloadHistory) -> Vec<Operation> {
        let journal = self.journal.borrow();
        let acknowledged = history.operations.iter().filter(|entry| entry.answer().is_some());
        let mut due: BTreeSet<u64> =
            acknowledged.filter_map(|entry| Some(entry.operation.call()?.id)).collect();
        // Skip calls whose result was passed to a later write, which may have deleted the object.
        for record in journal.records.iter().filter(|it| !self.is_reader(&it.call.name)) {
            for id in &record.sources {
                due.remove(id);
            }
        }
        let records = journal.records.iter().filter(|it| !self.is_awaited(&it.call.name));
        let records = records.filter(|it| it.start < self.calm_start && due.contains(&it.call.id));
        records.filter_map(|record| Some(self.read_back(record)?.into())).collect()
    }

    pub(super) fn is_reader(&self, name: &str) -> bool {
        self.readers.iter().any(|it| it == name)
    }

    /// Returns true if a script has made all calls. An experiment is judged only by its references.
    pub(crate) fn is_experiment(&self) -> bool {
        self.is_scripted.get()
            && self.journal.borrow().records.iter().all(|it| it.call.replica.is_some())
    }

    pub(crate) fn check(&self, history: &WorkloadHistory) -> HistoryVerdict {
        let journal = self.journal.borrow();
        if self.is_experiment() {
            return HistoryVerdict::Holds;
        }
        if let Some(broken) = journal.records.iter().find_map(|it| self.check_call(it, history)) {
            return broken;
        }
        if let Some(loss) = self.read_backs.borrow().losses.iter().find(|it| !it.needs_control) {
            let failure = PropertyFailure::new(loss.reason, format!("{}.", loss.message));
            return HistoryVerdict::Broken(failure.with_witnesses(loss.witnesses.clone()));
        }
        let verdict = self.workload.map_or(HistoryVerdict::Holds, |it| judge::check(it, history));
        let is_checked_write = |record: &&Record| {
            record.call.model.as_ref().is_some_and(Operation::writes)
                || self.declarations[&record.call.name].read_back.is_some()
        };
        let mut writes = journal.records.iter().filter(is_checked_write);
        if let (HistoryVerdict::Holds, Some(first)) = (&verdict, writes.clone().next())
            && writes.all(|record| record.result.is_none())
        {
            let reason = format!("no `{}` succeeded, so no write was checked", first.call.name);
            return HistoryVerdict::Undecided(reason);
        }
        verdict
    }

    /// Returns true if the repetition of a call has returned something else.
    pub(super) fn has_changed_result(&self, record: &Record) -> bool {
        let declaration = &self.declarations[&record.call.name];
        // Do not compare whole responses: a timestamp or a count can differ between attempts.
        let has_stable_result = !declaration.has_request() || declaration.result.is_some();
        record.other_result.is_some() && record.call.model.is_none() && has_stable_result
    }

    pub(super) fn has_found_nothing(&self, read: &Record) -> bool {
        let Some(result) = &read.result else { return false };
        result.is_empty() || !self.rules.compares_recovery && result.value == false
    }

    fn check_call(&self, record: &Record, history: &WorkloadHistory) -> Option<HistoryVerdict> {
        let (call, result, entries) = (&record.call, record.result.as_ref()?, &history.operations);
        let find =
            |id| entries.iter().position(|it| it.operation.call().is_some_and(|it| it.id == id));
        let (reason, problem, cause) = if let Some(element) = result.duplicate {
            let add = Operation::Set(GrowingSetOp::Add(element));
            let cause = entries.iter().position(|entry| *entry.operation.modelled() == add);
            ("applied-twice", format!("returned {element} more than once"), cause)
        } else if let Some(other) = &record.other_result
            && self.has_changed_result(record)
        {
            let other = super::results::describe(other);
            ("applied-twice", format!("returned {result}, and {other} when it was repeated"), None)
        } else if self.has_found_nothing(record) {
            // A read in an explicit session is awaited, and judged when its time has run out.
            let index = find(call.reads_back.filter(|_| call.session.is_none())?)?;
            let write = &entries[index];
            let (client, operation, result) = (write.process, &write.operation, write.answer()?);
            let problem =
                format!("found nothing, but {client}'s {operation} had returned {result}");
            ("write-lost", problem, Some(index))
        } else {
            return None;
        };
        let index = find(call.id)?;
        let message = format!("{}'s {call} {problem}.", entries[index].process);
        Some(violation(history, reason, &message, &[cause.as_slice(), &[index]].concat()))
    }
}
