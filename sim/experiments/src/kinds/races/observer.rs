//! Observes what each round of a screen changes, in rows and in reads.

use super::changes::{Changes, Symbols};
use crate::compare::masks::Masks;
use crate::data::{Key, Row, Tables, has_key, table_field};
use crate::run::pages::Reader;
use crate::run::script::{REPETITION_NUMBERS, ScriptCaller};
use serde_json::Value;
use squall_config::programs::{Argument, plain_text};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub(super) struct Observer<'a> {
    /// The tables after the latest round.
    pub(super) tables: Tables,
    /// The tables that are read, if not all.
    pub(super) only: Option<BTreeSet<String>>,
    pub(super) reads: Vec<&'a String>,
    /// The latest responses to the reads that address no resource of a round.
    pub(super) lists: BTreeMap<Key, Value>,
}

impl Observer<'_> {
    /// Returns the changes since the previous call.
    pub(super) fn observe(&mut self, caller: &mut ScriptCaller<'_>) -> Changes {
        let mut changes = Changes::default();
        self.observe_tables(caller, &mut changes);
        self.observe_reads(caller, &mut changes);
        changes.finish(&list_symbols(caller), &Masks::new(&caller.config.compare.ignore))
    }

    fn observe_tables(&mut self, caller: &mut ScriptCaller<'_>, changes: &mut Changes) {
        if self.tables.by_name.is_empty() {
            return;
        }
        for (name, table) in caller.system.read_tables(self.only.as_ref()).by_name {
            let old = self.tables.by_name.entry(name.clone()).or_default();
            let (removed, added) = subtract(&old.rows, &table.rows);
            let field = table_field(&name);
            for (rows, sign) in [(removed, -1), (added, 1)] {
                rows.into_iter().for_each(|row| changes.add(&field, &row.clone().into(), sign));
            }
            *old = table;
        }
    }

    fn observe_reads(&mut self, caller: &mut ScriptCaller<'_>, changes: &mut Changes) {
        let mut reader = Reader::default();
        for read in &self.reads {
            let declaration = &caller.config.operations[*read];
            for (key, call) in caller.list_calls(read) {
                let is_new = !key.resource.is_empty() || has_key(declaration);
                if has_key(declaration) && call.key + 1 != caller.keys {
                    continue;
                }
                let reply = reader.read(caller, &call);
                let value =
                    if reply.is_success() { reply.value().clone() } else { reply.status.into() };
                if is_new {
                    changes.add(read, &value, 1);
                } else if self.lists.get(&key) != Some(&value) {
                    changes.add(read, &value, 1);
                    if let Some(earlier) = self.lists.insert(key, value) {
                        changes.add(read, &earlier, -1);
                    }
                }
            }
        }
    }
}

fn list_symbols(caller: &ScriptCaller<'_>) -> Symbols {
    let mut symbols = Symbols::new();
    let mut records =
        Vec::from_iter(caller.records.iter().filter(|record| !record.label.is_empty()));
    // The order of the requests differs between rounds.
    records.sort_by_key(|record| record.call.number);
    for record in records {
        let kinds = &record.call.declaration(caller.config).args;
        let number = record.call.number % REPETITION_NUMBERS;
        for (name, value) in &record.call.args {
            if matches!(kinds.get(name), Some(Argument::Unique | Argument::Text(_))) {
                symbols.push((plain_text(value).to_lowercase(), format!("<{name} {number}>")));
            }
        }
    }
    symbols.retain(|(value, _)| !value.is_empty());
    symbols
}

/// Returns the rows that only `old` has, and those that only `new` has.
fn subtract<'r>(old: &'r [Row], new: &'r [Row]) -> (Vec<&'r Row>, Vec<&'r Row>) {
    let shared = old.iter().zip(new).take_while(|(one, other)| one == other).count();
    let (mut removed, mut added) = (Vec::from_iter(&old[shared..]), Vec::new());
    for row in &new[shared..] {
        match removed.iter().position(|other| *other == row) {
            Some(index) => drop(removed.remove(index)),
            None => added.push(row),
        }
    }
    (removed, added)
}
