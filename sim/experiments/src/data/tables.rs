//! The contents of the programs' SQL databases.

use super::child_field;
use serde_json::{Map, Value};
use squall_config::programs::Compare;
use std::collections::BTreeMap;

/// A row, by the names of its columns.
pub type Row = Map<String, Value>;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Table {
    /// The columns of the primary key, if the table has one.
    pub key: Vec<String>,
    pub rows: Vec<Row>,
}

/// The tables of all databases. Tables with the same name are merged, so that the name of a
/// database, which may be generated, is not compared.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Tables {
    pub by_name: BTreeMap<String, Table>,
    /// One sentence for each database or table that could not be read, and that `by_name` lacks.
    /// The sentence is the same in every run with that problem.
    pub problems: Vec<String>,
}

/// Returns the field by which plans, baselines and `compare.ignore` name a table.
pub(crate) fn table_field(table: &str) -> String {
    format!("{}{}", Compare::TABLE_PREFIX, &child_field("", table)[1..])
}
