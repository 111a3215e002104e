//! Compares the rows of the databases with those of the sequential runs.

use super::differences::{Difference, compare_values};
use super::judge::{Allowed, Judge, Nearest, list_unexpected};
use super::masks::{Masks, Relation};
use crate::data::{
    Class, Key, Order, Reply, Row, State, Table, Tables, Trial, Variation, child_field, shorten,
    table_field,
};
use serde_json::Value;
use squall_config::programs::plain_text;
use squall_engine::subject::PlanError;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Among how many of the other run's remaining rows a row looks for its closest match.
const CANDIDATES_MAX: usize = 8;

/// The entries of `compare.ignore` for one table.
#[derive(Default)]
struct Ignored {
    /// The entries for all rows, with the table's own name.
    fields: Vec<String>,
    /// The primary keys of single rows, each with the column if only that is ignored.
    rows: Vec<(String, Option<String>)>,
}

impl Ignored {
    fn new(entries: &[String], field: &str) -> Ignored {
        let mut ignored = Ignored::default();
        for entry in entries {
            let (table, rest) = entry.split_at(entry.find('/').unwrap_or(entry.len()));
            if table != field && table != table_field("*") {
                continue;
            }
            let mut parts = rest.split('/').skip(1);
            match parts.next() {
                None | Some("*") => ignored.fields.push(format!("{field}{rest}")),
                Some(key) => ignored.rows.push((key.into(), parts.next().map(String::from))),
            }
        }
        ignored
    }

    fn remove_from(&self, table: &Table) -> Vec<Row> {
        let mut rows = table.rows.clone();
        for (key, column) in &self.rows {
            rows.retain_mut(|row| {
                let is_named = format_key(table, row).is_some_and(|row_key| row_key == *key);
                if let (true, Some(column)) = (is_named, column) {
                    row.remove(column);
                }
                !is_named || column.is_some()
            });
        }
        rows
    }
}

/// Returns the values of a row's primary key, joined by commas.
fn format_key(table: &Table, row: &Row) -> Option<String> {
    let values = table.key.iter().map(|column| row.get(column).map(plain_text));
    let values: Vec<String> = values.collect::<Option<_>>()?;
    (!values.is_empty()).then(|| values.join(","))
}

/// Returns true if the table of a field has been read, and the field is not ignored.
pub(crate) fn is_compared(field: &str, tables: &Tables, ignored: &[String]) -> bool {
    let table = field.split('/').next().unwrap_or_default();
    tables.by_name.keys().any(|name| table_field(name) == table)
        && !Masks::new(&Ignored::new(ignored, table).fields).is_skipped(field)
}

/// Two sets of tables, from whose differences masks are learned.
struct Sample {
    relation: Relation,
    one: Arc<Tables>,
    other: Arc<Tables>,
}

/// Compares one table. It learns masks only once the table differs, since most never do.
struct TableJudge {
    name: String,
    field: String,
    ignored: Ignored,
    masks: Masks,
    /// How many samples `masks` has learned.
    learned: usize,
}

impl TableJudge {
    fn new(name: &str, entries: &[String]) -> TableJudge {
        let field = table_field(name);
        let ignored = Ignored::new(entries, &field);
        let masks = Masks::new(&ignored.fields);
        TableJudge { name: name.to_string(), field, ignored, masks, learned: 0 }
    }

    fn to_state(&self, tables: &Tables) -> Option<State> {
        let body = self.ignored.remove_from(tables.by_name.get(&self.name)?).into();
        let key = Key { operation: self.field.clone(), ..Key::default() };
        Some(State::from([(key, Reply { class: Class::Succeeded, body, ..Reply::default() })]))
    }

    fn learn(&mut self, samples: &[Sample]) {
        for Sample { relation, one, other } in &samples[self.learned..] {
            if let Some((one, other)) = self.to_state(one).zip(self.to_state(other)) {
                self.masks.learn(relation.clone(), &one, &other);
            }
        }
        self.learned = samples.len();
    }

    fn compare(&self, actual: &Table, expected: &Table) -> Vec<Difference> {
        let row_field = child_field(&self.field, "*");
        if self.masks.is_skipped(&row_field) {
            return Vec::new();
        }
        let [rows, other] = [actual, expected].map(|table| self.ignored.remove_from(table));
        let normalize = |row: &Row| self.masks.normalize(&row_field, &row.clone().into());
        let mut missing: BTreeMap<String, Vec<(&Row, Value)>> = BTreeMap::new();
        for row in &other {
            let value = normalize(row);
            missing.entry(value.to_string()).or_default().push((row, value));
        }
        let mut extra = Vec::from_iter(rows.iter().map(|row| (row, normalize(row))));
        extra.retain(|(_, value)| missing.get_mut(&value.to_string()).and_then(Vec::pop).is_none());
        let mut missing = Vec::from_iter(missing.into_values().flatten());
        let mut changed = Vec::new();
        while let Some((own_index, other_index, found)) = find_closest(&row_field, &extra, &missing)
        {
            let (row, _) = extra.remove(own_index);
            missing.remove(other_index);
            changed
                .extend(found.into_iter().map(|difference| self.locate(difference, actual, row)));
        }
        let show =
            |row: &Row| format!("the row {}", shorten(&Value::from(row.clone()).to_string()));
        let absent = || "no such row".to_string();
        let extra = extra
            .iter()
            .map(|(row, _)| Difference { is_extra: true, ..self.of_table(show(row), absent()) });
        let missing = missing.iter().map(|(row, _)| self.of_table("a row fewer".into(), show(row)));
        let mut all = Vec::from_iter(extra.chain(missing).chain(changed));
        if all.is_empty() {
            all = self.compare_distinct(rows, other);
        }
        all
    }

    /// Lists the generated columns in which more rows share a value than in the sequential run.
    fn compare_distinct(&self, rows: Vec<Row>, other: Vec<Row>) -> Vec<Difference> {
        let [rows, other] = [rows, other].map(|rows| {
            self.masks.count_distinct([(self.field.as_str(), &Value::from(rows))].into_iter())
        });
        let mut all = Vec::new();
        for (field, count) in rows {
            if let Some(expected) = other.get(&field).filter(|expected| count < **expected) {
                let difference = Difference::of_counts(&field, count, *expected);
                all.push(Difference { read: self.describe_table(), ..difference });
            }
        }
        all
    }

    fn describe_table(&self) -> String {
        format!("the table `{}`", self.name)
    }

    fn of_table(&self, actual: String, expected: String) -> Difference {
        Difference { read: self.describe_table(), ..Difference::new(&self.field, actual, expected) }
    }

    fn locate(&self, difference: Difference, table: &Table, row: &Row) -> Difference {
        let row = match format_key(table, row) {
            Some(key) => format!("the row `{}`", shorten(&key)),
            None => "a row".to_string(),
        };
        Difference { read: format!("{row} of {}", self.describe_table()), ..difference }
    }
}

/// Returns the indices of the two rows that differ least, and their differences.
fn find_closest(
    field: &str,
    extra: &[(&Row, Value)],
    missing: &[(&Row, Value)],
) -> Option<(usize, usize, Vec<Difference>)> {
    let mut pairs = Vec::new();
    for (own_index, (_, row)) in extra.iter().enumerate().take(CANDIDATES_MAX) {
        for (other_index, (_, other)) in missing.iter().enumerate().take(CANDIDATES_MAX) {
            pairs.push((own_index, other_index, compare_values(field, Some(row), Some(other))));
        }
    }
    pairs.into_iter().min_by_key(|(_, _, differences)| differences.len())
}

/// Compares all tables, with the masks that the references so far have shown.
#[derive(Default)]
pub(crate) struct RowJudge {
    samples: Vec<Sample>,
    tables: BTreeMap<String, TableJudge>,
}

impl RowJudge {
    /// Returns the columns that were found to vary.
    pub(crate) fn list_masks(&self) -> Vec<String> {
        self.tables.values().flat_map(|table| table.masks.list()).collect()
    }

    fn compare(&mut self, ignored: &[String], tables: &Tables, other: &Tables) -> Vec<Difference> {
        let mut all = Vec::new();
        for (name, actual) in &tables.by_name {
            if let Some(expected) = other.by_name.get(name).filter(|expected| *expected != actual) {
                let entry = self.tables.entry(name.clone());
                let table = entry.or_insert_with(|| TableJudge::new(name, ignored));
                table.learn(&self.samples);
                for difference in table.compare(actual, expected) {
                    all.push(Difference { table: Some(name.clone()), ..difference });
                }
            }
        }
        all
    }

    fn add_sample(
        &mut self,
        judge: &Judge<'_>,
        (order, variation): (&Order, &Variation),
        reference: &Trial,
    ) -> Result<(), PlanError> {
        let tables = reference.tables.clone();
        if let Some(other) = reference.extended_tables.clone() {
            let relation = Relation::Extension(reference.arguments.clone());
            self.samples.push(Sample { relation, one: tables, other });
        } else if let Some(plain) = judge.find_repeated(order, variation, reference)? {
            let relation = Relation::Repetition;
            self.samples.push(Sample { relation, one: plain.tables.clone(), other: tables });
        }
        Ok(())
    }

    /// Lists how the trial's rows differ from those of one reference, with the masks of all.
    pub(crate) fn list_differences(
        &mut self,
        judge: &Judge<'_>,
        allowed: &Allowed,
        trial: &Trial,
        nearest: &Trial,
    ) -> Result<Vec<Difference>, PlanError> {
        for (order, variation) in allowed.list_references() {
            if let Some(reference) = judge.reference(&order, &variation)? {
                self.add_sample(judge, (&order, &variation), &reference)?;
            }
        }
        Ok(self.compare(&judge.config.compare.ignore, &trial.tables, &nearest.tables))
    }

    /// Returns the nearest reference if the trial's rows equal those of none.
    pub(crate) fn find_difference(
        &mut self,
        judge: &Judge<'_>,
        allowed: &Allowed,
        trial: &Trial,
    ) -> Result<Option<Nearest>, PlanError> {
        let mut candidates = Vec::new();
        if trial.tables.by_name.is_empty() {
            return Ok(None);
        }
        for (order, variation) in allowed.list_references() {
            let reference = judge.reference(&order, &variation)?;
            // A table can be merged from several databases, of which one was not read.
            let Some(reference) =
                reference.filter(|run| run.tables.problems == trial.tables.problems)
            else {
                if variation == Variation::Plain {
                    return Ok(None);
                }
                continue;
            };
            self.add_sample(judge, (&order, &variation), &reference)?;
            if list_unexpected(allowed.errors, &trial.replies, &reference.replies).is_empty() {
                candidates.push(Nearest::new(order, reference));
            }
            for Nearest { reference, differences, .. } in &mut candidates {
                *differences =
                    self.compare(&judge.config.compare.ignore, &trial.tables, &reference.tables);
                if differences.is_empty() {
                    return Ok(None);
                }
            }
        }
        let distance = |nearest: &Nearest| {
            (!trial.has_same_classes(&nearest.reference), nearest.differences.len())
        };
        Ok(candidates.into_iter().min_by_key(distance))
    }
}
