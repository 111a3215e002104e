//! Finds two acknowledged writes that got the same id. Reading them back finds something for both,
//! although one is lost.

use super::DeclaredWorkload;
use super::attempts::{Journal, Record};
use super::read_backs::Due;
use crate::config::Declaration;
use serde_json::Value;
use squall::prelude::PropertyFailure;
use std::collections::{BTreeMap, VecDeque};

impl DeclaredWorkload {
    /// Returns each operation that got several ids, with the first reuse of an id if there is one.
    pub(crate) fn check_ids(&self) -> Vec<(String, Option<PropertyFailure>)> {
        let (journal, mut results) = (self.journal.borrow(), Vec::new());
        let due = self.list_due(&journal);
        let is_passed_on = |write: &Record| self.is_passed_on(&journal, &due, write);
        for (name, declaration) in &self.declarations {
            let Some(reader) = &declaration.read_back else { continue };
            let mut writes: BTreeMap<String, Vec<&Record>> = BTreeMap::new();
            for write in journal.successes(name).iter().map(|index| &journal.records[*index]) {
                if let Some(request) = read_back_arguments(write, &self.declarations[reader]) {
                    writes.entry(request).or_default().push(write);
                }
            }
            let repeated = writes.values().filter(|same| same.len() > 1);
            let reused = repeated.filter(|same| !same.iter().any(|it| is_passed_on(it)));
            if let Some(same) = reused.min_by_key(|same| same[1].event) {
                results.push((
                    name.clone(),
                    Some(describe_reuse(
                        same[0],
                        same[1],
                        reader,
                        &self.address_of(same[0]).0.join(", "),
                    )),
                ));
            } else if writes.len() > 1 {
                results.push((name.clone(), None));
            }
        }
        results
    }

    /// Returns the operations that have two writes whose ids must differ.
    pub(super) fn list_compared_ids(&self) -> Vec<&str> {
        let journal = self.journal.borrow();
        let due = self.list_due(&journal);
        let has_two_writes = |name: &str| {
            let writes = journal.successes(name).iter().map(|index| &journal.records[*index]);
            writes.filter(|write| !self.is_passed_on(&journal, &due, write)).nth(1).is_some()
        };
        let checked = self.declarations.iter().filter(|(_, declared)| declared.read_back.is_some());
        checked.map(|(name, _)| name.as_str()).filter(|name| has_two_writes(name)).collect()
    }

    /// An operation that received an id may have deleted its object, and so freed the id.
    fn is_passed_on(&self, journal: &Journal, due: &VecDeque<Due>, write: &Record) -> bool {
        if self.is_awaited(&write.call.name) {
            return !due.iter().any(|due| journal.records[due.record].call.id == write.call.id);
        }
        let mut users = journal.records.iter().filter(|user| user.sources.contains(&write.call.id));
        users.any(|user| !self.is_reader(&user.call.name))
    }
}

/// Returns the arguments with which `reader` reads a write back, if one comes from its result.
fn read_back_arguments(write: &Record, reader: &Declaration) -> Option<String> {
    let (args, mut values, mut has_id) = (write.args(), vec![write.session.into()], false);
    for (name, argument) in &reader.args {
        if let Some((_, pointer)) = argument.source().filter(|it| it.0 == write.call.name) {
            values.push(write.select(pointer)?);
            has_id = true;
        } else {
            values.extend(args.get(name).cloned());
        }
    }
    // A derived reader can have other names for the ancestors of a resource.
    values
        .extend(write.inputs.values().filter(|_| reader.derived && reader.args.len() > 1).cloned());
    has_id.then(|| Value::from(values).to_string())
}

fn describe_reuse(first: &Record, second: &Record, reader: &str, id: &str) -> PropertyFailure {
    let [one, other] = [first, second].map(|it| {
        let result = it.result.as_ref().map(ToString::to_string).unwrap_or_default();
        format!("{}'s {} returned {result}", it.process, it.call)
    });
    let sentence = format!(
        "{one}, and later {other}, so `{reader}` can read back only one of these acknowledged \
         writes, which share the id {id}; without faults, no id repeats."
    );
    PropertyFailure::new("id-reused", sentence).with_witnesses([first.event, second.event])
}
