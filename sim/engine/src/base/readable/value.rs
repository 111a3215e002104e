//! The values that have a readable text, and that text.

use super::Names;
use crate::base::ids::{LocalTime, NodeId, Time, WallTime};
use crate::base::units::Span;

/// Number of significant digits to which a duration is normally rounded.
pub(super) const DEFAULT_DIGITS: u32 = 3;

const SECOND: u64 = 1_000_000_000;
const SECONDS_PER_DAY: u64 = 86_400;
/// The day on which wall clocks start, counted from 1970.
const FIRST_DAY: u64 = 20_089;

/// A value, and the trait with which it is formatted.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Value {
    Node(NodeId),
    Span(Span),
    SpanDebug(Span),
    TimeDebug(Time),
    LocalTimeDebug(LocalTime),
    WallTime(WallTime),
    WallTimeDebug(WallTime),
}

impl Value {
    /// Returns the text that protocol code gets for the value.
    pub(super) fn plain(self) -> String {
        super::unlogged(|| match self {
            Value::Node(id) => id.to_string(),
            Value::Span(span) => span.to_string(),
            Value::SpanDebug(span) => format!("{span:?}"),
            Value::TimeDebug(time) => format!("{time:?}"),
            Value::LocalTimeDebug(time) => format!("{time:?}"),
            Value::WallTime(time) => time.to_string(),
            Value::WallTimeDebug(time) => format!("{time:?}"),
        })
    }

    /// Returns the text for people, with durations rounded to `digits` significant digits.
    pub(super) fn readable(self, names: &dyn Names, digits: u32) -> String {
        match self {
            Value::Node(id) => names.name(id),
            Value::Span(span) | Value::SpanDebug(span) => round_span(span, digits),
            Value::TimeDebug(Time::MAX)
            | Value::LocalTimeDebug(LocalTime::MAX)
            | Value::WallTime(WallTime::MAX)
            | Value::WallTimeDebug(WallTime::MAX) => "never".to_string(),
            Value::TimeDebug(time) => format!("{time}ms"),
            Value::LocalTimeDebug(time) => format!("{time}ms"),
            Value::WallTime(time) | Value::WallTimeDebug(time) => format_wall_time(time),
        }
    }

    pub(super) fn span(self) -> Option<Span> {
        match self {
            Value::Span(span) | Value::SpanDebug(span) => Some(span),
            _ => None,
        }
    }
}

/// Formats a duration for people, such as `646ms` or `2.45s`.
pub(crate) fn format_span(span: Span) -> String {
    round_span(span, DEFAULT_DIGITS)
}

/// Returns true for a duration that a scenario would contain, such as `1500ms` or `2m`.
fn is_short(nanos: u64) -> bool {
    nanos.is_multiple_of(SECOND) || (nanos.is_multiple_of(1_000_000) && nanos < 10 * SECOND)
}

/// Rounds a duration to `digits` significant digits, but keeps all whole seconds.
pub(super) fn round_nanos(nanos: u64, digits: u32) -> u64 {
    if is_short(nanos) {
        return nanos;
    }
    let step = 10u64.pow((nanos.ilog10() + 1).saturating_sub(digits)).min(SECOND);
    nanos.saturating_add(step / 2) / step * step
}

fn round_span(span: Span, digits: u32) -> String {
    if span == Span::MAX {
        return "forever".to_string();
    }
    if is_short(span.as_nanos()) {
        return span.exact_text();
    }
    let rounded = round_nanos(span.as_nanos(), digits);
    let (unit, decimals) = match rounded {
        0..1_000 => ("ns", 0),
        1_000..1_000_000 => ("us", 3),
        1_000_000..SECOND => ("ms", 6),
        _ => ("s", 9),
    };
    let (size, decimals) = (10u64.pow(decimals), decimals as usize);
    let number = format!("{}.{:0decimals$}", rounded / size, rounded % size);
    format!("{}{unit}", number.trim_end_matches('0').trim_end_matches('.'))
}

/// Formats a time of day in UTC, such as `00:00:07.107836`. The date is included unless it is the
/// day on which wall clocks start.
fn format_wall_time(time: WallTime) -> String {
    let (seconds, micros) = (time.as_nanos() / SECOND, time.as_nanos() % SECOND / 1_000);
    let (day, second) = (seconds / SECONDS_PER_DAY, seconds % SECONDS_PER_DAY);
    let date = if day == FIRST_DAY { String::new() } else { format_date(day) + "T" };
    format!("{date}{:02}:{:02}:{:02}.{micros:06}", second / 3600, second / 60 % 60, second % 60)
}

/// Formats the date that is `days` days after 1970-01-01.
fn format_date(mut days: u64) -> String {
    let (mut year, mut month) = (1970_u64, 1);
    loop {
        let is_leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
        let length = match month {
            2 => 28 + u64::from(is_leap),
            4 | 6 | 9 | 11 => 30,
            _ => 31,
        };
        if days < length {
            return format!("{year}-{month:02}-{:02}", days + 1);
        }
        days -= length;
        (year, month) = if month == 12 { (year + 1, 1) } else { (year, month + 1) };
    }
}
