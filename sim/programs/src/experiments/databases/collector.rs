//! Merges the tables of all databases, within the limits on their size.

use super::problem::{Problem, TableProblem};
use crate::config::Compare;
use squall_experiments::{Row, Table, Tables};
use std::collections::BTreeSet;

/// The limit on the rows of a table in one database.
pub(super) const MAX_ROWS: usize = 2000;
/// The limit on all rows of one read, in bytes of JSON.
pub(super) const MAX_TOTAL_SIZE: usize = 8 << 20;

pub(super) struct Collector<'a> {
    only: Option<&'a BTreeSet<String>>,
    /// The entries of `config.compare.ignore`.
    ignore: &'a [String],
    tables: Tables,
    size: usize,
    /// The tables that one of the databases could not provide.
    incomplete: Vec<String>,
}

pub(super) struct TableBuilder {
    table: Table,
    size: usize,
    max_size: usize,
}

impl TableBuilder {
    /// Adds a row that takes about `size` bytes as JSON.
    pub(super) fn push(&mut self, row: Row, size: usize) -> Result<(), TableProblem> {
        self.size += size;
        if self.table.rows.len() == MAX_ROWS {
            return Err(TableProblem::TooManyRows);
        } else if self.size > self.max_size {
            return Err(TableProblem::TooLarge);
        }
        self.table.rows.push(row);
        Ok(())
    }
}

impl<'a> Collector<'a> {
    pub(super) fn new(only: Option<&'a BTreeSet<String>>, ignore: &'a [String]) -> Collector<'a> {
        Collector { only, ignore, tables: Tables::default(), size: 0, incomplete: Vec::new() }
    }

    pub(super) fn wants_all(&self) -> bool {
        self.only.is_none()
    }

    /// A table that is ignored as a whole is not read.
    pub(super) fn wants(&self, table: &str) -> bool {
        let mut ignored =
            self.ignore.iter().filter_map(|entry| entry.strip_prefix(Compare::TABLE_PREFIX));
        self.only.is_none_or(|names| names.contains(table))
            && !ignored.any(|name| name == table || name == "*")
    }

    pub(super) fn begin_table(&self, key: Vec<String>) -> TableBuilder {
        let table = Table { key, rows: Vec::new() };
        TableBuilder { table, size: 0, max_size: MAX_TOTAL_SIZE - self.size }
    }

    pub(super) fn add(&mut self, name: &str, result: Result<TableBuilder, TableProblem>) {
        let TableBuilder { table, size, .. } = match result {
            Ok(builder) => builder,
            Err(problem) => {
                self.incomplete.push(name.to_string());
                return self.report(&Problem::Table(name.to_string(), problem));
            }
        };
        self.size += size;
        match self.tables.by_name.get_mut(name) {
            Some(merged) => {
                if merged.key != table.key {
                    merged.key.clear();
                }
                merged.rows.extend(table.rows);
            }
            None => _ = self.tables.by_name.insert(name.to_string(), table),
        }
    }

    pub(super) fn report(&mut self, problem: &Problem) {
        let sentence = problem.to_string();
        if !self.tables.problems.contains(&sentence) {
            self.tables.problems.push(sentence);
        }
    }

    pub(super) fn finish(mut self) -> Tables {
        for name in &self.incomplete {
            self.tables.by_name.remove(name);
        }
        self.tables
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(collector: &mut Collector<'_>, name: &str, rows: usize, row_size: usize) {
        let mut builder = collector.begin_table(vec!["id".to_string()]);
        let result = (0..rows).try_for_each(|_| builder.push(Row::new(), row_size));
        collector.add(name, result.map(|()| builder));
    }

    #[test]
    fn tables_are_merged_unless_a_part_exceeds_a_limit() {
        let mut collector = Collector::new(None, &[]);
        add(&mut collector, "users", MAX_ROWS, 1);
        add(&mut collector, "users", 1, 1);
        add(&mut collector, "log", 1, 1);
        add(&mut collector, "log", MAX_ROWS + 1, 1);
        add(&mut collector, "files", 1, MAX_TOTAL_SIZE);
        let tables = collector.finish();
        assert_eq!(Vec::from_iter(tables.by_name.keys()), ["users"]);
        assert_eq!(tables.by_name["users"].rows.len(), MAX_ROWS + 1);
        let problems = [
            "table `log` has more than 2000 rows; to skip it, add `table:log` to \
             `config.compare.ignore`",
            "table `files` exceeds the limit of 8 MiB for all tables; to skip it, add \
             `table:files` to `config.compare.ignore`",
        ];
        assert_eq!(tables.problems, problems);
    }

    #[test]
    fn only_selected_tables_that_are_not_wholly_ignored_are_wanted() {
        let only = BTreeSet::from(["log", "users"].map(String::from));
        let ignore = ["table:log", "table:users/*/seen"].map(String::from);
        let collector = Collector::new(Some(&only), &ignore);
        assert_eq!(
            ["log", "users", "jobs"].map(|name| collector.wants(name)),
            [false, true, false]
        );
    }
}
