//! Makes the values readable in text that protocol code has already formatted.
//!
//! Invariant: a word is replaced only if a value's own formatter wrote that word during the current
//! callback. A key that happens to be called `n3` stays as it is.

use super::value::{DEFAULT_DIGITS, round_nanos};
use super::{Names, Value, logged_values};
use crate::base::sorted::{VecMap, VecSet};
use crate::base::units::Span;
use std::ops::Range;

/// Number of significant digits at which no duration is rounded.
const EXACT_DIGITS: u32 = 20;

/// Replaces the values that the current callback has formatted with their readable text.
pub(crate) fn substitute(names: &dyn Names, text: String) -> String {
    substitute_in_mixed(names, text, false)
}

/// Like [`substitute`], for a message from which causes and fingerprints are derived. Those ignore
/// every word that contains a digit, so a value is only replaced by one such word.
pub(crate) fn substitute_in_cause(names: &dyn Names, text: String) -> String {
    let is_ignored = |word: &str| {
        word.contains(|ch: char| ch.is_ascii_digit()) && !word.contains(char::is_whitespace)
    };
    let found = find_values(names, &text, false);
    replace_values(names, text, &found, is_ignored)
}

/// Like [`substitute`]. `has_names` is true if some values in `text` are readable already.
pub(super) fn substitute_in_mixed(names: &dyn Names, text: String, has_names: bool) -> String {
    let found = find_values(names, &text, has_names);
    replace_values(names, text, &found, |_| true)
}

/// Returns the positions of the logged values in `text`, in order.
fn find_values(names: &dyn Names, text: &str, has_names: bool) -> Vec<(Range<usize>, Value)> {
    let mut counts: VecMap<Value, usize> = VecMap::new();
    for value in logged_values() {
        *counts.entry(value).or_default() += 1;
    }
    let mut found = Vec::new();
    for (value, count) in counts {
        let plain = value.plain();
        let mut ranges = find_word(text, &plain);
        // If nodes are numbered from 0, the plain text of one node is the name of the next.
        let may_be_name = has_names || ranges.len() != count;
        if may_be_name && names.is_name(&plain) {
            continue;
        }
        // The formatter cannot have written all of these, and the quoted ones are strings.
        if ranges.len() > count {
            ranges.retain(|range| !is_quoted(text, range));
        }
        found.extend(ranges.into_iter().map(|range| (range, value)));
    }
    found.sort_by_key(|(range, _)| range.start);
    found
}

/// Returns the occurrences of `word` that are not part of a longer word.
fn find_word(text: &str, word: &str) -> Vec<Range<usize>> {
    let is_word_char = |ch: char| ch.is_alphanumeric() || ch == '_';
    let ranges = text.match_indices(word).map(|(start, _)| start..start + word.len());
    let stands_alone = |range: &Range<usize>| {
        !text[..range.start].ends_with(is_word_char) && !text[range.end..].starts_with(is_word_char)
    };
    ranges.filter(stands_alone).collect()
}

fn is_quoted(text: &str, range: &Range<usize>) -> bool {
    let (before, after) = (&text[..range.start], &text[range.end..]);
    ['"', '\'', '`'].iter().any(|quote| before.ends_with(*quote) && after.starts_with(*quote))
}

fn replace_values(
    names: &dyn Names,
    text: String,
    found: &[(Range<usize>, Value)],
    is_allowed: fn(&str) -> bool,
) -> String {
    if found.is_empty() {
        return text;
    }
    let digits = distinguishing_digits(found.iter().filter_map(|(_, value)| value.span()));
    let (mut result, mut copied) = (String::new(), 0);
    for (range, value) in found {
        let readable = value.readable(names, digits);
        if range.start >= copied && is_allowed(&readable) {
            result.push_str(&text[copied..range.start]);
            result.push_str(&readable);
            copied = range.end;
        }
    }
    result + &text[copied..]
}

/// Returns the number of significant digits at which different durations still look different, so
/// that a message never says "ended after 2s, but should last 2s".
fn distinguishing_digits(spans: impl Iterator<Item = Span>) -> u32 {
    let spans: VecSet<Span> = spans.collect();
    let distinguishes = |digits: &u32| {
        let round = |span: &Span| round_nanos(span.as_nanos(), *digits);
        spans.iter().map(round).collect::<VecSet<_>>().len() == spans.len()
    };
    (DEFAULT_DIGITS..EXACT_DIGITS).find(distinguishes).unwrap_or(EXACT_DIGITS)
}
