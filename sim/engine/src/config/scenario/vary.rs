//! `[vary]`: scenario keys whose value is chosen at random for each seed.
//!
//! The chosen value depends only on the seed, the key and that key's entry in `[vary]`.

use super::path;
use super::tree::{SourceLocation, Table, Value, ValueKind};
use crate::base::stream::{Stream, StreamKind};
use crate::base::units::{Span, SpanRange};

/// An error at a source location in the document.
#[derive(Debug)]
pub(crate) struct LocatedError {
    pub(crate) location: SourceLocation,
    pub(crate) message: String,
    /// A suggestion for fixing the error.
    pub(crate) help: Option<String>,
}

impl LocatedError {
    /// Creates an error without a suggestion.
    pub(crate) fn new(location: SourceLocation, message: impl Into<String>) -> LocatedError {
        LocatedError { location, message: message.into(), help: None }
    }
}

/// A single entry in the `[vary]` table.
#[derive(Clone, Debug)]
pub(crate) struct Variation {
    /// The varied key as a dotted path.
    pub(crate) key: String,
    /// The segments of the key's path.
    pub(crate) segments: Vec<String>,
    /// Source location of the key.
    pub(crate) location: SourceLocation,
    choices: Value,
}

enum Choices<'a> {
    List(&'a [Value]),
    Integers { low: i64, high: i64 },
    Spans(SpanRange),
}

impl Choices<'_> {
    /// Returns a random subrange whose upper end is at most about twice its lower end.
    fn narrow_to_one_doubling(self, stream: &mut Stream) -> Self {
        // Without a cap, a range that starts at 0 would mostly yield tiny values.
        const DOUBLINGS_MAX: u32 = 12;
        let mut narrow = |low: u64, high: u64| {
            let doublings = (high / low.max(1)).max(2).ilog2().min(DOUBLINGS_MAX);
            let shift = stream.below(doublings.into());
            let is_lowest = shift + 1 == u64::from(doublings);
            (if is_lowest { low } else { high >> (shift + 1) }, high >> shift)
        };
        match self {
            Choices::Integers { low: low @ 0.., high } => {
                let (low, high) = narrow(low.cast_unsigned(), high.cast_unsigned());
                Choices::Integers { low: low.cast_signed(), high: high.cast_signed() }
            }
            Choices::Spans(range) => {
                let (low, high) = narrow(range.low.as_nanos(), range.high.as_nanos());
                Choices::Spans(SpanRange::new(Span::nanos(low), Span::nanos(high)))
            }
            other => other,
        }
    }
}

/// Returns all entries of `[vary]` in file order.
///
/// # Errors
/// Returns an error if `vary` is not a table, or if a key is not a valid path or overlaps another
/// key.
pub(crate) fn parse_variations(root: &Value) -> Result<Vec<Variation>, LocatedError> {
    let mut variations = Vec::new();
    match root.as_table().and_then(|table| table.get("vary")) {
        None => {}
        Some(Value { node: ValueKind::Table(table), .. }) => {
            collect_variations(table, &[], &mut variations)?
        }
        Some(value) => {
            let message = format!("expected a table, found {}", value.describe());
            return Err(LocatedError::new(value.location, message));
        }
    }
    for (index, later) in variations.iter().enumerate() {
        let same = |earlier: &&Variation| paths_overlap(&earlier.segments, &later.segments);
        if let Some(earlier) = variations[..index].iter().find(same) {
            let message = format!("`{}` is already varied by `{}`", later.key, earlier.key);
            return Err(LocatedError::new(later.location, message));
        }
    }
    Ok(variations)
}

/// Removes every `[vary]` entry whose key equals, contains or is nested in the given path.
pub(crate) fn remove_variations(root: &mut Value, names: &[String]) {
    let ValueKind::Table(table) = &mut root.node else { return };
    let vary = table.entries.iter_mut().find(|entry| entry.key == "vary");
    if let Some(ValueKind::Table(vary)) = vary.map(|entry| &mut entry.value.node) {
        remove_overlapping(vary, &[], names);
    }
}

fn remove_overlapping(table: &mut Table, prefix: &[String], names: &[String]) {
    for entry in &mut table.entries {
        if let (ValueKind::Table(inner), Ok(keys)) =
            (&mut entry.value.node, path::split_segments(&entry.key))
        {
            remove_overlapping(inner, &[prefix, &keys].concat(), names);
        }
    }
    table.entries.retain(|entry| {
        let Ok(keys) = path::split_segments(&entry.key) else { return true };
        let keys = [prefix, &keys].concat();
        let group = entry.value.as_table().is_some();
        group || !paths_overlap(&keys, names)
    });
}

/// Returns true if two paths are equal or one is a prefix of the other.
fn paths_overlap(a: &[String], b: &[String]) -> bool {
    a.starts_with(b) || b.starts_with(a)
}

fn collect_variations(
    table: &Table,
    prefix: &[String],
    found: &mut Vec<Variation>,
) -> Result<(), LocatedError> {
    for entry in &table.entries {
        let keys = path::split_segments(&entry.key)
            .map_err(|message| LocatedError::new(entry.location, message))?;
        let names = [prefix, &keys].concat();
        match &entry.value.node {
            ValueKind::Table(inner) => collect_variations(inner, &names, found)?,
            _ => found.push(Variation {
                key: path::join_segments(&names),
                segments: names,
                location: entry.location,
                choices: entry.value.clone(),
            }),
        }
    }
    Ok(())
}

impl Variation {
    /// Samples the value for `seed`. On a log scale, each doubling in a range is equally likely.
    ///
    /// # Errors
    /// Returns an error if the entry is neither a list nor a range.
    pub(crate) fn sample(&self, seed: u64, is_log_scale: bool) -> Result<Value, LocatedError> {
        let mut stream = Stream::named(seed, StreamKind::Vary, &self.key);
        let mut choices = self.parse_choices()?;
        if is_log_scale {
            choices = choices.narrow_to_one_doubling(&mut stream);
        }
        Ok(match choices {
            Choices::List(items) => items[stream.below(items.len() as u64) as usize].clone(),
            Choices::Integers { low, high } => {
                let width = high.abs_diff(low).saturating_add(1);
                let number = low.wrapping_add_unsigned(stream.below(width));
                self.make_value(ValueKind::Integer(number.into()))
            }
            Choices::Spans(range) => self
                .make_value(ValueKind::Text(sample_round_duration(range, &mut stream).to_string())),
        })
    }

    /// Returns every value of a list, or both endpoints of a range.
    ///
    /// # Errors
    /// Returns an error if the entry is neither a list nor a range.
    pub(crate) fn boundary_values(&self) -> Result<Vec<Value>, LocatedError> {
        Ok(match self.parse_choices()? {
            Choices::List(items) => items.to_vec(),
            Choices::Integers { low, high } => {
                [low, high].map(|end| self.make_value(ValueKind::Integer(end.into()))).to_vec()
            }
            Choices::Spans(SpanRange { low, high }) => {
                [low, high].map(|end| self.make_value(ValueKind::Text(end.to_string()))).to_vec()
            }
        })
    }

    /// Returns every value of a list.
    ///
    /// # Errors
    /// Returns an error if the entry is not a list. Ranges are too large to enumerate.
    pub(crate) fn list_values(&self) -> Result<&[Value], LocatedError> {
        match self.parse_choices()? {
            Choices::List(items) => Ok(items),
            Choices::Integers { .. } | Choices::Spans(_) => {
                let message =
                    format!("a grid does not support ranges: list the values of `{}`", self.key);
                Err(LocatedError::new(self.choices.location, message))
            }
        }
    }

    fn make_value(&self, node: ValueKind) -> Value {
        Value { location: self.choices.location, node }
    }

    fn parse_choices(&self) -> Result<Choices<'_>, LocatedError> {
        let error = |message: String| LocatedError::new(self.choices.location, message);
        let expected = "a list to choose from, or a range such as \"1..20\" or \"100ms..2s\"";
        match &self.choices.node {
            ValueKind::List(items) if items.is_empty() => {
                Err(error(format!("expected {expected}, found an empty list")))
            }
            ValueKind::List(items) => Ok(Choices::List(items)),
            ValueKind::Text(text) => parse_range(text)
                .unwrap_or_else(|| Err(format!("expected {expected}, found the text `{text}`")))
                .map_err(error),
            _ => Err(error(format!("expected {expected}, found {}", self.choices.describe()))),
        }
    }
}

/// Parses a range of integers or durations. Returns `None` if the text does not contain `..`.
fn parse_range(text: &str) -> Option<Result<Choices<'static>, String>> {
    let (low, high) = text.split_once("..")?;
    let endpoints = (low.trim().parse::<i64>(), high.trim().parse::<i64>());
    Some(match endpoints {
        (Ok(low), Ok(high)) if low > high => Err(format!("`{text}` ends before it begins")),
        (Ok(low), Ok(high)) => Ok(Choices::Integers { low, high }),
        _ => text.parse().map(Choices::Spans),
    })
}

/// Samples a duration from `range`, consuming two random values from `stream`. For readability, the
/// result is a multiple of a time unit. That unit is the largest one that divides both endpoints
/// and still leaves at least 1,000 possible results.
fn sample_round_duration(range: SpanRange, stream: &mut Stream) -> Span {
    let (low, high) = (range.low.as_nanos(), range.high.as_nanos());
    let is_suitable = |unit: &u64| {
        low.is_multiple_of(*unit) && high.is_multiple_of(*unit) && (high - low) / unit >= 1000
    };
    let unit = [1_000_000_000, 1_000_000, 1_000].into_iter().find(is_suitable).unwrap_or(1);
    let units = SpanRange::new(Span::nanos(low / unit), Span::nanos(high / unit));
    stream.span(units) * unit
}
