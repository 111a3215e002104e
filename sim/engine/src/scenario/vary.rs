//! `[vary]`: scenario keys whose value is chosen at random for each seed.
//!
//! The chosen value depends only on the seed, the key and that key's entry in `[vary]`.

use super::path;
use super::tree::{Node, Place, Table, Value};
use crate::stream::{Stream, StreamKind};
use crate::units::{Span, SpanRange};

/// An error at a source location in the document.
#[derive(Debug)]
pub(crate) struct Wrong {
    pub(crate) place: Place,
    pub(crate) message: String,
    /// A suggestion for fixing the error.
    pub(crate) help: Option<String>,
}

impl Wrong {
    /// Creates an error without a suggestion.
    pub(crate) fn at(place: Place, message: impl Into<String>) -> Wrong {
        Wrong { place, message: message.into(), help: None }
    }
}

/// A single entry in the `[vary]` table.
#[derive(Clone, Debug)]
pub(crate) struct Variation {
    /// The varied key as a dotted path.
    pub(crate) key: String,
    /// The segments of the key's path.
    pub(crate) names: Vec<String>,
    /// Source location of the key.
    pub(crate) place: Place,
    from: Value,
}

enum Choice<'a> {
    List(&'a [Value]),
    Integers { low: i64, high: i64 },
    Spans(SpanRange),
}

/// Returns all entries of `[vary]` in file order.
///
/// # Errors
/// Returns an error if `vary` is not a table, or if a key is not a valid path or overlaps another
/// key.
pub(crate) fn all(root: &Value) -> Result<Vec<Variation>, Wrong> {
    let mut variations = Vec::new();
    match root.as_table().and_then(|table| table.get("vary")) {
        None => {}
        Some(Value { node: Node::Table(table), .. }) => collect(table, &[], &mut variations)?,
        Some(value) => {
            let message = format!("expected a table, found {}", value.described());
            return Err(Wrong::at(value.place, message));
        }
    }
    for (index, later) in variations.iter().enumerate() {
        let same = |earlier: &&Variation| related(&earlier.names, &later.names);
        if let Some(earlier) = variations[..index].iter().find(same) {
            let message = format!("`{}` is already varied by `{}`", later.key, earlier.key);
            return Err(Wrong::at(later.place, message));
        }
    }
    Ok(variations)
}

/// Removes every `[vary]` entry whose key equals, contains or is nested in the given path.
pub(crate) fn forget(root: &mut Value, names: &[String]) {
    let Node::Table(table) = &mut root.node else { return };
    let vary = table.entries.iter_mut().find(|entry| entry.key == "vary");
    if let Some(Node::Table(vary)) = vary.map(|entry| &mut entry.value.node) {
        drop_related(vary, &[], names);
    }
}

fn drop_related(table: &mut Table, above: &[String], names: &[String]) {
    for entry in &mut table.entries {
        if let (Node::Table(inner), Ok(keys)) = (&mut entry.value.node, path::names(&entry.key)) {
            drop_related(inner, &[above, &keys].concat(), names);
        }
    }
    table.entries.retain(|entry| {
        let Ok(keys) = path::names(&entry.key) else { return true };
        let keys = [above, &keys].concat();
        let group = entry.value.as_table().is_some();
        group || !related(&keys, names)
    });
}

/// Returns true if two paths are equal or one is a prefix of the other.
fn related(one: &[String], other: &[String]) -> bool {
    one.starts_with(other) || other.starts_with(one)
}

fn collect(table: &Table, above: &[String], found: &mut Vec<Variation>) -> Result<(), Wrong> {
    for entry in &table.entries {
        let keys = path::names(&entry.key).map_err(|message| Wrong::at(entry.place, message))?;
        let names = [above, &keys].concat();
        match &entry.value.node {
            Node::Table(inner) => collect(inner, &names, found)?,
            _ => found.push(Variation {
                key: path::joined(&names),
                names,
                place: entry.place,
                from: entry.value.clone(),
            }),
        }
    }
    Ok(())
}

impl Variation {
    /// Samples the value for `seed`.
    ///
    /// # Errors
    /// Returns an error if the entry is neither a list nor a range.
    pub(crate) fn draw(&self, seed: u64) -> Result<Value, Wrong> {
        let mut stream = Stream::named(seed, StreamKind::Vary, &self.key);
        Ok(match self.choice()? {
            Choice::List(items) => items[stream.below(items.len() as u64) as usize].clone(),
            Choice::Integers { low, high } => {
                let width = high.abs_diff(low).saturating_add(1);
                let number = low.wrapping_add_unsigned(stream.below(width));
                self.value(Node::Integer(number.into()))
            }
            Choice::Spans(range) => self.value(Node::Text(legible(range, &mut stream).to_string())),
        })
    }

    /// Returns every value of a list, or both endpoints of a range.
    ///
    /// # Errors
    /// Returns an error if the entry is neither a list nor a range.
    pub(crate) fn ends(&self) -> Result<Vec<Value>, Wrong> {
        Ok(match self.choice()? {
            Choice::List(items) => items.to_vec(),
            Choice::Integers { low, high } => {
                [low, high].map(|end| self.value(Node::Integer(end.into()))).to_vec()
            }
            Choice::Spans(SpanRange { low, high }) => {
                [low, high].map(|end| self.value(Node::Text(end.to_string()))).to_vec()
            }
        })
    }

    /// Returns every value of a list.
    ///
    /// # Errors
    /// Returns an error if the entry is not a list. Ranges are too large to enumerate.
    pub(crate) fn items(&self) -> Result<&[Value], Wrong> {
        match self.choice()? {
            Choice::List(items) => Ok(items),
            Choice::Integers { .. } | Choice::Spans(_) => {
                let message = format!("a grid does not support ranges: list the values of `{}`", self.key);
                Err(Wrong::at(self.from.place, message))
            }
        }
    }

    fn value(&self, node: Node) -> Value {
        Value { place: self.from.place, node }
    }

    fn choice(&self) -> Result<Choice<'_>, Wrong> {
        let wrong = |message: String| Wrong::at(self.from.place, message);
        let wanted = "a list to choose from, or a range such as \"1..20\" or \"100ms..2s\"";
        match &self.from.node {
            Node::List(items) if items.is_empty() => {
                Err(wrong(format!("expected {wanted}, found an empty list")))
            }
            Node::List(items) => Ok(Choice::List(items)),
            Node::Text(text) => range(text)
                .unwrap_or_else(|| Err(format!("expected {wanted}, found the text `{text}`")))
                .map_err(wrong),
            _ => Err(wrong(format!("expected {wanted}, found {}", self.from.described()))),
        }
    }
}

/// Parses a range of integers or durations. Returns `None` if the text does not contain `..`.
fn range(text: &str) -> Option<Result<Choice<'static>, String>> {
    let (low, high) = text.split_once("..")?;
    let ends = (low.trim().parse::<i64>(), high.trim().parse::<i64>());
    Some(match ends {
        (Ok(low), Ok(high)) if low > high => Err(format!("`{text}` ends before it begins")),
        (Ok(low), Ok(high)) => Ok(Choice::Integers { low, high }),
        _ => text.parse().map(Choice::Spans),
    })
}

/// Samples a duration from `range`. For readability, the result is a multiple of the largest unit
/// that divides both endpoints and still leaves at least 1,000 values. Consumes two random values
/// from `stream`.
fn legible(range: SpanRange, stream: &mut Stream) -> Span {
    let (low, high) = (range.low.as_nanos(), range.high.as_nanos());
    let fits = |unit: &u64| {
        low.is_multiple_of(*unit) && high.is_multiple_of(*unit) && (high - low) / unit >= 1000
    };
    let unit = [1_000_000_000, 1_000_000, 1_000].into_iter().find(fits).unwrap_or(1);
    let units = SpanRange::new(Span::nanos(low / unit), Span::nanos(high / unit));
    stream.span(units) * unit
}
