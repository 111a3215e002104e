//! Chooses the earlier results that a call uses, and reserves some resources from later writes.

use super::DeclaredWorkload;
use super::attempts::{Journal, Record};
use super::call::{Arg, Call};
use crate::config::{ETAG, select_result};
use serde_json::Value;

impl Record {
    /// Returns the part of a successful call that the pointer of a `result` argument selects.
    pub(super) fn select(&self, pointer: &str) -> Option<Value> {
        select_result(pointer, &self.result.as_ref()?.value, self.location.as_deref(), &|name| {
            let etag = self.etag.as_deref().filter(|_| name == ETAG).map(Value::from);
            self.args().remove(name).or(etag)
        })
    }
}

impl DeclaredWorkload {
    pub(super) fn is_read(&self, name: &str) -> bool {
        self.declarations[name].reads() || self.is_reader(name)
    }

    /// Returns true for an operation that may delete the resources whose ids it gets.
    pub(super) fn may_delete(&self, name: &str) -> bool {
        self.declarations[name].read_back.is_none() && !self.is_read(name)
    }

    /// Returns the record indices of the calls of `source` that `user` may take a result from,
    /// latest first.
    pub(super) fn usable<'j>(
        &self,
        journal: &'j Journal,
        source: &str,
        user: &str,
        session: u32,
    ) -> impl Iterator<Item = usize> + Clone + use<'j> {
        let is_derived = self.declarations[user].derived;
        let is_lookup = self.declarations[source].lookup().is_some();
        let avoids_reserved = is_derived && self.may_delete(user);
        journal.successes(source).iter().rev().copied().filter(move |index| {
            let record = &journal.records[*index];
            let is_gone =
                || record.is_gone || record.ancestors.iter().any(|it| journal.records[*it].is_gone);
            // A lookup of a row stands for the call that has created the row.
            let is_reserved = record.is_reserved
                || is_lookup
                    && record.targets.iter().any(|target| journal.records[*target].is_reserved);
            record.session == session
                && !(avoids_reserved && is_reserved || is_derived && is_gone())
        })
    }

    /// Returns the length of the longest chain of results that leads to an operation.
    fn depth_of(&self, name: &str, limit: usize) -> usize {
        let sources = self.declarations[name].sources().filter(|_| limit > 0);
        sources.map(|it| 1 + self.depth_of(it, limit - 1)).max().unwrap_or(0)
    }

    /// Returns the arguments of a call that are results, with children before their ancestors.
    pub(super) fn result_arguments<'c>(
        &self,
        call: &'c Call,
    ) -> Vec<(&'c String, &'c String, u64)> {
        const DEPTH_MAX: usize = 5;
        let mut all = Vec::new();
        for (name, arg) in &call.args {
            if let Arg::Result { of, id } = arg {
                all.push((name, of, *id));
            }
        }
        if self.rules.compares_recovery {
            squall::sorted::sort_small_by_key(&mut all, |it| {
                (call.reads_back != Some(it.2), DEPTH_MAX - self.depth_of(it.1, DEPTH_MAX))
            });
        }
        all
    }

    /// Sets the `inputs` of a new record, or returns the result that is missing.
    ///
    /// Arguments that belong together come from one call: different pointers into a result, and a
    /// resource with its ancestors. Two arguments with the same pointer are chosen independently.
    pub(super) fn resolve_inputs(
        &self,
        journal: &Journal,
        record: &mut Record,
    ) -> Result<(), String> {
        let (call, mut seen) = (&record.call, Vec::new());
        for (name, of, id) in self.result_arguments(call) {
            let (_, pointer) =
                self.declarations[&call.name].args[name].source().unwrap_or_default();
            let value_at = |index: usize| Some((index, journal.records[index].select(pointer)?));
            let is_independent = !self.rules.compares_recovery || seen.contains(&(of, pointer));
            seen.push((of, pointer));
            let related = record
                .ancestors
                .iter()
                .copied()
                .find(|it| !is_independent && journal.records[*it].call.name == *of);
            let has_id = |index: &usize| journal.records[*index].call.id == id;
            let mut usable = self.usable(journal, of, &call.name, record.session);
            let found = match related {
                Some(index) => value_at(index),
                None if call.reads_back == Some(id) => {
                    journal.successes(of).iter().copied().find(has_id).and_then(value_at)
                }
                None => usable
                    .clone()
                    .find(has_id)
                    .and_then(value_at)
                    .or_else(|| usable.find_map(value_at)),
            };
            let (index, value) = found.ok_or_else(|| format!("{of}{pointer}"))?;
            record.inputs.insert(name.clone(), value);
            record.sources.push(journal.records[index].call.id);
            if related.is_none() {
                record.targets.push(index);
                // Operations that use each other's results would make this list grow for ever.
                let inherited =
                    journal.records[index].ancestors.iter().take(self.declarations.len());
                record.ancestors.extend(std::iter::once(&index).chain(inherited));
            }
        }
        Ok(())
    }

    /// Reserves every other resource of a derived operation with `read_back`, and its ancestors.
    pub(super) fn reserve(&self, journal: &mut Journal, index: usize) {
        let Record { call, ancestors, .. } = &journal.records[index];
        let declaration = &self.declarations[&call.name];
        // The call's id decides, so that removing other calls from the plan changes nothing.
        if declaration.derived
            && declaration.read_back.is_some()
            && !call.is_final()
            && call.id.count_ones() % 2 == 0
        {
            for index in ancestors.clone().into_iter().chain([index]) {
                journal.records[index].is_reserved = true;
            }
        }
    }
}
