//! Names the comparisons that the checks of declared operations have made, for `squall verify`.

use super::DeclaredWorkload;
use super::attempts::Record;
use super::read_backs::Loss;
use crate::health::Topic;
use squall::annex::Comparisons;
use squall::prelude::Time;

/// The times of a run's faults.
#[derive(Clone, Copy)]
pub(crate) struct FaultTimes {
    pub(crate) last_start: Option<Time>,
    /// The time by which all faults had ended and all booted nodes were ready.
    pub(crate) end: Time,
}

/// Reading back a write that no fault has followed says nothing about one that a fault did follow.
fn name_read_back(operation: &str, field: &str, spans_fault: bool) -> String {
    let suffix = if spans_fault { " across a fault" } else { "" };
    format!("read-back of {operation}{field}{suffix}")
}

fn name_repetition(operation: &str) -> String {
    format!("repetition of {operation}")
}

fn name_ids(operation: &str) -> String {
    format!("ids of {operation}")
}

pub(crate) fn name_recovery(request: &str) -> String {
    format!("recovery of {request}")
}

impl FaultTimes {
    fn follow(self, start: Time) -> bool {
        Some(start) <= self.last_start
    }
}

impl DeclaredWorkload {
    /// Adds the comparisons that have held, and that of a violation which needs no control.
    pub(crate) fn list_comparisons(&self, faults: FaultTimes, comparisons: &mut Comparisons) {
        let (journal, read_backs) = (self.journal.borrow(), self.read_backs.borrow());
        let mut add_read_back = |operation: &str, field: &str, start| {
            comparisons.held.insert(name_read_back(operation, field, false));
            comparisons.held.insert(name_read_back(operation, field, faults.follow(start)));
        };
        for ((operation, field), start) in &read_backs.checked {
            add_read_back(operation, field, *start);
        }
        let write_of = |read: &Record| journal.find(read.call.reads_back?);
        for read in journal.records.iter().filter(|record| record.is_plain_read_back()) {
            if let Some(write) = write_of(read).filter(|_| !self.has_found_nothing(read)) {
                add_read_back(&write.call.name, "", write.start);
            }
        }
        for record in journal.records.iter().filter(|record| record.result.is_some()) {
            let name = &record.call.name;
            comparisons.held.extend(record.was_repeated.then(|| name_repetition(name)));
            comparisons.held.extend((faults.end <= record.start).then(|| name_recovery(name)));
        }
        comparisons.held.extend(self.list_compared_ids().into_iter().map(name_ids));

        let broken = journal.records.iter().find_map(|record| {
            if self.has_changed_result(record) {
                return Some(name_repetition(&record.call.name));
            }
            let is_lost = record.is_plain_read_back() && self.has_found_nothing(record);
            let write = write_of(record).filter(|_| is_lost)?;
            Some(name_read_back(&write.call.name, "", faults.follow(write.start)))
        });
        let loss = read_backs.losses.iter().find(|loss| !loss.needs_control);
        comparisons.violated.extend(broken.or(loss.map(|loss| name_loss(loss, faults))));
    }

    /// Returns the comparison behind a suspect, if it is one of declared operations.
    pub(crate) fn name_suspect(&self, topic: &Topic, faults: FaultTimes) -> Option<String> {
        match topic {
            // An operation whose usual response is a listed 4xx cannot be required to succeed.
            Topic::Operation(name, ..) => self.has_success(name).then(|| name_recovery(name)),
            Topic::UniqueIds(name) => Some(name_ids(name)),
            Topic::Durable(operation, field) => {
                let read_backs = self.read_backs.borrow();
                let is_own = |loss: &&Loss| loss.operation == *operation && loss.field == *field;
                Some(name_loss(read_backs.losses.iter().find(is_own)?, faults))
            }
            _ => None,
        }
    }
}

fn name_loss(loss: &Loss, faults: FaultTimes) -> String {
    name_read_back(&loss.operation, &loss.field, faults.follow(loss.written))
}
