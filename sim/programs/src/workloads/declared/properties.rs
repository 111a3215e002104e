//! The property `workload` for declared operations: acknowledged writes can be read back, and a
//! repeated request takes effect once.

use super::DeclaredWorkload;
use super::attempts::Record;
use super::call::{Arg, Call};
use super::generator::FIRST_FINAL_ID;
use crate::history::violation;
use crate::workloads::judge::{self, WorkloadHistory};
use crate::workloads::model::Operation;
use squall::check_histories::GrowingSetOp;
use squall::engine::monitor::HistoryVerdict;
use squall::engine::stream::StreamKind;
use squall::prelude::Stream;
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
        let records = journal.records.iter();
        let records = records.filter(|it| it.start < self.calm_start && due.contains(&it.call.id));
        records.filter_map(|record| Some(self.read_back(record)?.into())).collect()
    }

    pub(super) fn is_reader(&self, name: &str) -> bool {
        self.declarations.values().any(|it| it.read_back.as_deref() == Some(name))
    }

    fn read_back(&self, record: &Record) -> Option<Call> {
        let write = &record.call;
        let reader = self.declarations[&write.name].read_back.as_ref()?;
        let mut random = Stream::named(write.id, StreamKind::Workload, "read back");
        let mut read = self.draw_arguments(reader, FIRST_FINAL_ID + write.id, &mut random);
        let model_args = write.model_args();
        for (name, arg) in &mut read.args {
            if let Arg::Result { of, id } = arg
                && *of == write.name
            {
                *id = write.id;
            } else if let Some(value) = record.inputs.get(name).or(model_args.get(name)) {
                *arg = Arg::Value(value.clone());
            } else if let Some(same) = write.args.get(name) {
                *arg = same.clone();
            }
        }
        Some(Call { reads_back: Some(write.id), ..read })
    }

    pub(crate) fn check(&self, history: &WorkloadHistory) -> HistoryVerdict {
        let journal = self.journal.borrow();
        if let Some(broken) = journal.records.iter().find_map(|it| self.check_call(it, history)) {
            return broken;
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

    fn check_call(&self, record: &Record, history: &WorkloadHistory) -> Option<HistoryVerdict> {
        let (call, result, entries) = (&record.call, record.result.as_ref()?, &history.operations);
        let find =
            |id| entries.iter().position(|it| it.operation.call().is_some_and(|it| it.id == id));
        let declaration = &self.declarations[&call.name];
        // Do not compare whole responses: a timestamp or a count can differ between attempts.
        let has_stable_result = !declaration.has_request() || declaration.result.is_some();
        let (reason, problem, cause) = if let Some(element) = result.duplicate {
            let add = Operation::Set(GrowingSetOp::Add(element));
            let cause = entries.iter().position(|entry| *entry.operation.modelled() == add);
            ("applied-twice", format!("returned {element} more than once"), cause)
        } else if let Some(other) = &record.other_result
            && call.model.is_none()
            && has_stable_result
        {
            let other = super::results::describe(other);
            ("applied-twice", format!("returned {result}, and {other} when it was repeated"), None)
        } else if result.is_empty() || self.has_old_rules.get() && result.value == false {
            let index = find(call.reads_back?)?;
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
