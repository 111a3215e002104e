//! The untyped syntax tree of a scenario file, with the source location of every key and value.
//!
//! Invariant: entries are in file order, and each key and value keeps its original source location
//! even if `[vary]` or `--set` moves it.

use std::ops::Range;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// A byte offset in one of the document's sources.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SourceLocation {
    /// Index of the source: 0 is the scenario file, and higher indices are command-line options.
    pub(crate) source: u32,
    /// Byte offset from the start of the source.
    pub(crate) offset: u32,
}

/// A TOML value with its source location.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Value {
    pub(crate) location: SourceLocation,
    pub(crate) node: ValueKind,
}

/// The type and contents of a TOML value.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ValueKind {
    Text(String),
    Integer(i128),
    Float(f64),
    Bool(bool),
    Datetime(String),
    List(Vec<Value>),
    Table(Table),
}

/// A TOML table whose entries are in file order.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Table {
    pub(crate) entries: Vec<Entry>,
}

/// A key-value pair in a table.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Entry {
    pub(crate) key: String,
    pub(crate) location: SourceLocation,
    pub(crate) value: Value,
}

/// One segment of a path into the tree: a table key or a list index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PathSegment {
    Key(String),
    Index(usize),
}

impl From<&str> for PathSegment {
    fn from(key: &str) -> PathSegment {
        PathSegment::Key(key.to_string())
    }
}

impl From<&String> for PathSegment {
    fn from(key: &String) -> PathSegment {
        PathSegment::Key(key.clone())
    }
}

impl From<usize> for PathSegment {
    fn from(item: usize) -> PathSegment {
        PathSegment::Index(item)
    }
}

/// Builds an array of path segments from keys and list indices.
macro_rules! steps {
    ($($step:expr),* $(,)?) => { [$($crate::config::scenario::tree::PathSegment::from($step)),*] };
}
pub(crate) use steps;

impl Table {
    pub(crate) fn get(&self, key: &str) -> Option<&Value> {
        self.entry(key).map(|entry| &entry.value)
    }

    pub(crate) fn entry(&self, key: &str) -> Option<&Entry> {
        self.entries.iter().find(|entry| entry.key == key)
    }

    /// Returns the value of `key`. If the key is missing, first inserts the entry that `default`
    /// creates.
    pub(crate) fn get_or_insert_with(
        &mut self,
        key: &str,
        default: impl FnOnce() -> Entry,
    ) -> &mut Value {
        let found = self.entries.iter().position(|entry| entry.key == key);
        let index = found.unwrap_or_else(|| {
            self.entries.push(default());
            self.entries.len() - 1
        });
        &mut self.entries[index].value
    }

    /// Replaces the entry that has the same key, or appends the entry if the key is new.
    pub(crate) fn insert(&mut self, entry: Entry) {
        match self.entries.iter_mut().find(|old| old.key == entry.key) {
            Some(old) => *old = entry,
            None => self.entries.push(entry),
        }
    }
}

impl Value {
    pub(crate) fn as_table(&self) -> Option<&Table> {
        match &self.node {
            ValueKind::Table(table) => Some(table),
            _ => None,
        }
    }

    pub(crate) fn as_list(&self) -> Option<&[Value]> {
        match &self.node {
            ValueKind::List(items) => Some(items),
            _ => None,
        }
    }

    pub(crate) fn as_str(&self) -> Option<&str> {
        match &self.node {
            ValueKind::Text(text) => Some(text),
            _ => None,
        }
    }

    /// Describes the value for an error message, for example `the integer 5` or `a list`.
    pub(crate) fn describe(&self) -> String {
        match &self.node {
            ValueKind::Text(text) => format!("the text `{text}`"),
            ValueKind::Integer(number) => format!("the integer {number}"),
            ValueKind::Float(number) => format!("the number {number}"),
            ValueKind::Bool(flag) => format!("`{flag}`"),
            ValueKind::Datetime(_) => "a date".to_string(),
            ValueKind::List(_) => "a list".to_string(),
            ValueKind::Table(_) => "a table".to_string(),
        }
    }

    /// Formats the value as it would be typed on the command line, without quotes around a
    /// top-level string.
    pub(crate) fn to_cli_string(&self) -> String {
        match &self.node {
            ValueKind::Text(text) => text.clone(),
            _ => self.to_inline_toml(),
        }
    }

    fn to_inline_toml(&self) -> String {
        match &self.node {
            ValueKind::Text(text) => format!("{text:?}"),
            ValueKind::Integer(number) => number.to_string(),
            ValueKind::Float(number) => format!("{number:?}"),
            ValueKind::Bool(flag) => flag.to_string(),
            ValueKind::Datetime(text) => text.clone(),
            ValueKind::List(items) => {
                let items: Vec<String> = items.iter().map(Value::to_inline_toml).collect();
                format!("[{}]", items.join(", "))
            }
            ValueKind::Table(table) => {
                let pair =
                    |entry: &Entry| format!("{} = {}", entry.key, entry.value.to_inline_toml());
                let pairs: Vec<String> = table.entries.iter().map(pair).collect();
                format!("{{ {} }}", pairs.join(", "))
            }
        }
    }

    /// Recursively merges `overrides` into this value. Tables are merged key by key, and all other
    /// values are replaced.
    pub(crate) fn overlay(&mut self, overrides: &Value) {
        let (ValueKind::Table(table), ValueKind::Table(overrides)) =
            (&mut self.node, &overrides.node)
        else {
            *self = overrides.clone();
            return;
        };
        for entry in &overrides.entries {
            match table.entries.iter_mut().find(|existing| existing.key == entry.key) {
                Some(existing) => existing.value.overlay(&entry.value),
                None => table.entries.push(entry.clone()),
            }
        }
    }

    /// Returns the value at `path`, if it exists.
    pub(crate) fn get_path(&self, path: &[PathSegment]) -> Option<&Value> {
        path.iter().try_fold(self, |value, segment| match segment {
            PathSegment::Key(key) => value.as_table()?.get(key),
            PathSegment::Index(item) => value.as_list()?.get(*item),
        })
    }
}

/// Parses a TOML document. `source` is the source index to record in its locations.
///
/// # Errors
/// Returns an error message and its byte offset if `text` is not valid TOML.
pub(crate) fn parse(text: &str, source: u32) -> Result<Value, (String, usize)> {
    let table = DeTable::parse(text).map_err(|error| convert_syntax_error(text, &error))?;
    let start = source_location(source, &(0..0));
    Ok(Value { location: start, node: ValueKind::Table(convert_table(source, table.get_ref())?) })
}

/// Parses a single TOML value such as `["0%", "1%"]`.
///
/// # Errors
/// Returns an error message and its byte offset if `text` is not valid TOML.
pub(crate) fn parse_value(text: &str, source: u32) -> Result<Value, (String, usize)> {
    let value = DeValue::parse(text).map_err(|error| convert_syntax_error(text, &error))?;
    convert_value(source, &value)
}

fn convert_syntax_error(text: &str, error: &toml::de::Error) -> (String, usize) {
    let span = error.span().unwrap_or(text.len()..text.len());
    let message = error.message().replace('\n', " ");
    let message = match (message.as_str(), text.get(span.clone())) {
        ("duplicate key", Some(key)) => format!("duplicate key `{key}`"),
        (message, _) if message.starts_with("string values must be quoted") => {
            "invalid TOML: the value is missing or needs quotes".to_string()
        }
        _ => format!("invalid TOML: {message}"),
    };
    (message, span.start)
}

fn source_location(source: u32, span: &Range<usize>) -> SourceLocation {
    SourceLocation { source, offset: u32::try_from(span.start).unwrap_or(u32::MAX) }
}

fn convert_table(source: u32, table: &DeTable<'_>) -> Result<Table, (String, usize)> {
    let mut entries = Vec::with_capacity(table.len());
    for (key, value) in table {
        let value = convert_value(source, value)?;
        let location = source_location(source, &key.span());
        entries.push(Entry { key: key.get_ref().to_string(), location, value });
    }
    entries.sort_by_key(|entry| entry.location.offset);
    Ok(Table { entries })
}

fn convert_value(source: u32, value: &Spanned<DeValue<'_>>) -> Result<Value, (String, usize)> {
    let start = value.span().start;
    let node = match value.get_ref() {
        DeValue::String(text) => ValueKind::Text(text.to_string()),
        DeValue::Integer(integer) => i128::from_str_radix(integer.as_str(), integer.radix())
            .map(ValueKind::Integer)
            .map_err(|_| (format!("the integer {integer} is out of range"), start))?,
        DeValue::Float(float) => float
            .as_str()
            .parse()
            .map(ValueKind::Float)
            .map_err(|_| (format!("`{float}` is not a number"), start))?,
        DeValue::Boolean(flag) => ValueKind::Bool(*flag),
        DeValue::Datetime(datetime) => ValueKind::Datetime(datetime.to_string()),
        DeValue::Array(items) => {
            let items: Result<_, _> =
                items.iter().map(|item| convert_value(source, item)).collect();
            ValueKind::List(items?)
        }
        DeValue::Table(table) => ValueKind::Table(convert_table(source, table)?),
    };
    Ok(Value { location: source_location(source, &value.span()), node })
}
