//! Quantities with units, as written in scenario files: durations, ranges, ratios, rates and clock
//! drifts.
//!
//! Invariant: every quantity is stored as an integer (nanoseconds, parts per million or parts per
//! billion), and its [`Display`](fmt::Display) output parses back to the same value.

mod date;
pub(crate) mod drift_limits;
mod factor;
mod limits;

pub use date::Date;
pub(crate) use factor::unscale_span;
pub use factor::{FACTOR_ONE, FactorRange, scale_span};
pub use limits::NonZeroSpan;
pub(crate) use limits::not_zero;

use crate::base::misuse::blame_caller;
use crate::base::readable::{Value, format_span, intercept};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::borrow::Cow;
use std::fmt;
use std::ops::{Add, AddAssign, Div, Mul, Sub};
use std::str::FromStr;

#[doc(hidden)]
pub use crate::compat::units::*;

/// A duration in nanoseconds, written as `"150ms"`.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Span(u64);

impl Span {
    /// A span of zero length.
    pub const ZERO: Span = Span(0);
    /// The longest span, about 584 years.
    pub const MAX: Span = Span(u64::MAX);

    /// Creates a span of `count` nanoseconds.
    #[must_use]
    pub const fn nanos(count: u64) -> Span {
        Span(count)
    }

    /// Creates a span of `count` microseconds.
    #[must_use]
    pub const fn micros(count: u64) -> Span {
        Span(count * 1_000)
    }

    /// Creates a span of `count` milliseconds.
    #[must_use]
    pub const fn millis(count: u64) -> Span {
        Span(count * 1_000_000)
    }

    /// Creates a span of `count` seconds.
    #[must_use]
    pub const fn secs(count: u64) -> Span {
        Span(count * 1_000_000_000)
    }

    /// Returns the span in nanoseconds.
    #[must_use]
    pub const fn as_nanos(self) -> u64 {
        self.0
    }

    /// Returns `self - other`, or zero if `other` is longer.
    #[must_use]
    pub const fn saturating_sub(self, other: Span) -> Span {
        Span(self.0.saturating_sub(other.0))
    }

    /// Formats the span for people, with about three significant digits. `Display` is exact.
    ///
    /// ```
    /// use squall_engine::units::Span;
    ///
    /// assert_eq!(Span::nanos(645_922_815).to_rounded_string(), "646ms");
    /// ```
    #[must_use]
    pub fn to_rounded_string(self) -> String {
        format_span(self)
    }

    /// Formats the span as a whole number of the largest possible unit.
    pub(crate) fn exact_text(self) -> String {
        if self.0 == 0 {
            return "0s".to_string();
        }
        let (unit, size) =
            UNITS.into_iter().find(|(_, size)| self.0.is_multiple_of(*size)).unwrap_or(("ns", 1));
        format!("{}{unit}", self.0 / size)
    }
}

impl Add for Span {
    type Output = Span;
    #[inline]
    fn add(self, other: Span) -> Span {
        Span(self.0.saturating_add(other.0))
    }
}

impl AddAssign for Span {
    #[inline]
    fn add_assign(&mut self, other: Span) {
        *self = *self + other;
    }
}

impl Sub for Span {
    type Output = Span;
    #[inline]
    #[track_caller]
    fn sub(self, other: Span) -> Span {
        blame_caller(|| Span(self.0 - other.0))
    }
}

impl Mul<u64> for Span {
    type Output = Span;
    fn mul(self, factor: u64) -> Span {
        Span(self.0.saturating_mul(factor))
    }
}

impl Div<u64> for Span {
    type Output = Span;
    #[track_caller]
    fn div(self, divisor: u64) -> Span {
        blame_caller(|| Span(self.0 / divisor))
    }
}

impl From<std::time::Duration> for Span {
    fn from(duration: std::time::Duration) -> Span {
        Span(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX))
    }
}

const UNITS: [(&str, u64); 6] = [
    ("h", 3_600_000_000_000),
    ("m", 60_000_000_000),
    ("s", 1_000_000_000),
    ("ms", 1_000_000),
    ("us", 1_000),
    ("ns", 1),
];

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        intercept(Value::Span(*self), f).unwrap_or_else(|| f.pad(&self.exact_text()))
    }
}

impl fmt::Debug for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        intercept(Value::SpanDebug(*self), f)
            .unwrap_or_else(|| f.debug_tuple("Span").field(&self.0).finish())
    }
}

impl FromStr for Span {
    type Err = String;

    /// Parses a number with at most nine decimal places followed by a unit, such as `150ms`, `1.5s`
    /// or `2m`.
    fn from_str(text: &str) -> Result<Span, String> {
        let bad = || format!("`{text}` is not a duration such as `150ms`, `2s` or `5m`");
        if text.starts_with('-') {
            return Err(format!("`{text}` is negative; a duration must be 0s or more"));
        }
        let (number, unit) = split_quantity(text);
        if unit.is_empty() && number == "0" {
            return Ok(Span::ZERO);
        }
        let size = UNITS.iter().find(|(name, _)| *name == unit).ok_or_else(bad)?.1;
        let nanos = parse_decimal(number, 9).ok_or_else(bad)?;
        let nanos = nanos * u128::from(size) / 1_000_000_000;
        u64::try_from(nanos).map(Span).map_err(|_| format!("`{text}` is longer than 584 years"))
    }
}

/// Splits a quantity into its number and its unit, which may be separated by whitespace.
fn split_quantity(text: &str) -> (&str, &str) {
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, unit) = text.split_at(end);
    (number, unit.trim_start())
}

/// Parses an unsigned decimal number and returns it multiplied by `10^digits`.
fn parse_decimal(text: &str, digits: u32) -> Option<u128> {
    let (whole, part) = text.split_once('.').unwrap_or((text, ""));
    let part_digits = u32::try_from(part.len()).ok()?;
    let is_digits = |s: &str| s.chars().all(|c| c.is_ascii_digit());
    if whole.is_empty() || !is_digits(whole) || !is_digits(part) || part_digits > digits {
        return None;
    }
    if text.ends_with('.') || whole.len() > 20 {
        return None;
    }
    let scale = 10u128.pow(digits);
    let fraction = if part.is_empty() { 0 } else { part.parse::<u128>().ok()? };
    Some(whole.parse::<u128>().ok()? * scale + fraction * 10u128.pow(digits - part_digits))
}

/// An inclusive range of durations, written as `"150ms..300ms"` or as a single duration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SpanRange {
    /// The lower bound, inclusive.
    pub low: Span,
    /// The upper bound, inclusive.
    pub high: Span,
}

impl SpanRange {
    /// Creates the inclusive range from `low` to `high`.
    #[must_use]
    pub const fn new(low: Span, high: Span) -> SpanRange {
        SpanRange { low, high }
    }

    /// Maps 32 random bits to a span in this range, including both ends.
    #[must_use]
    #[track_caller]
    pub fn at(self, random_bits: u32) -> Span {
        let width = u128::from(blame_caller(|| self.high.0 - self.low.0)) + 1;
        Span(self.low.0 + ((u128::from(random_bits) * width) >> 32) as u64)
    }

    /// Creates a range that contains only `span`.
    #[must_use]
    pub const fn exactly(span: Span) -> SpanRange {
        SpanRange { low: span, high: span }
    }
}

impl fmt::Display for SpanRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.low == self.high {
            return self.low.fmt(f);
        }
        f.pad(&format!("{}..{}", self.low, self.high))
    }
}

impl FromStr for SpanRange {
    type Err = String;

    fn from_str(text: &str) -> Result<SpanRange, String> {
        let Some((low, high)) = text.split_once("..") else {
            return Ok(SpanRange::exactly(text.parse()?));
        };
        let range = SpanRange { low: low.trim().parse()?, high: high.trim().parse()? };
        if range.low > range.high {
            return Err(format!("`{text}` ends before it begins"));
        }
        Ok(range)
    }
}

/// A range of signed offsets in nanoseconds, written as `"-50ms..50ms"` or as a single offset.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OffsetRange {
    /// The lower bound, in nanoseconds.
    pub low: i64,
    /// The upper bound, in nanoseconds.
    pub high: i64,
}

fn parse_signed<T>(
    text: &str,
    read: impl Fn(&str) -> Result<T, String>,
) -> Result<(bool, T), String> {
    match text.strip_prefix('-') {
        Some(rest) => Ok((true, read(rest)?)),
        None => Ok((false, read(text.strip_prefix('+').unwrap_or(text))?)),
    }
}

fn parse_offset(text: &str) -> Result<i64, String> {
    let (negative, span) = parse_signed(text.trim(), Span::from_str)?;
    let nanos = i64::try_from(span.0).map_err(|_| format!("`{text}` is too long"))?;
    Ok(if negative { -nanos } else { nanos })
}

fn format_offset(nanos: i64) -> String {
    let sign = if nanos < 0 { "-" } else { "" };
    format!("{sign}{}", Span(nanos.unsigned_abs()))
}

impl fmt::Display for OffsetRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.low == self.high {
            return f.pad(&format_offset(self.low));
        }
        f.pad(&format!("{}..{}", format_offset(self.low), format_offset(self.high)))
    }
}

impl FromStr for OffsetRange {
    type Err = String;

    fn from_str(text: &str) -> Result<OffsetRange, String> {
        let (low, high) = text.split_once("..").unwrap_or((text, text));
        let range = OffsetRange { low: parse_offset(low)?, high: parse_offset(high)? };
        if range.low > range.high {
            return Err(format!("`{text}` ends before it begins"));
        }
        Ok(range)
    }
}

/// A fraction in parts per million, written as `"1%"` or `"5ppm"`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ratio(u32);

impl Ratio {
    /// A ratio of 0%.
    pub const ZERO: Ratio = Ratio(0);
    /// A ratio of 100%.
    pub const ONE: Ratio = Ratio(1_000_000);

    /// Creates a ratio of `parts` per million, capped at 100%.
    #[must_use]
    pub const fn ppm(parts: u32) -> Ratio {
        Ratio(if parts > 1_000_000 { 1_000_000 } else { parts })
    }

    /// Returns the ratio in parts per million.
    #[must_use]
    pub const fn as_ppm(self) -> u32 {
        self.0
    }

    /// Maps 32 random bits to a boolean that is true with this probability.
    #[inline]
    #[must_use]
    pub fn sample_bool(self, random_bits: u32) -> bool {
        u64::from(random_bits) * 1_000_000 < u64::from(self.0) << 32
    }
}

impl fmt::Display for Ratio {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0 > 0 && self.0 < 100 {
            return f.pad(&format!("{}ppm", self.0));
        }
        f.pad(&format!("{}%", format_decimal(u64::from(self.0), 10_000, 4)))
    }
}

/// Formats `value / scale` as a decimal without trailing zeros.
fn format_decimal(value: u64, scale: u64, digits: usize) -> String {
    let text = format!("{}.{:0digits$}", value / scale, value % scale);
    text.trim_end_matches('0').trim_end_matches('.').to_string()
}

fn parse_ratio(text: &str, denominator: u128) -> Result<u64, String> {
    let bad = || format!("`{text}` is not a ratio such as `1%` or `5ppm`");
    let (number, percent) = match text.strip_suffix('%') {
        Some(number) => (number, true),
        None => (text.strip_suffix("ppm").ok_or_else(bad)?, false),
    };
    let scaled = parse_decimal(number.trim(), 9).ok_or_else(bad)?;
    let unit = if percent { denominator / 100 } else { denominator / 1_000_000 };
    u64::try_from(scaled * unit / 1_000_000_000).map_err(|_| bad())
}

impl FromStr for Ratio {
    type Err = String;

    fn from_str(text: &str) -> Result<Ratio, String> {
        let ppm = parse_ratio(text, 1_000_000)?;
        if ppm > 1_000_000 {
            return Err(format!("`{text}` is more than `100%`"));
        }
        if ppm == 0 && text.contains(|digit| ('1'..='9').contains(&digit)) {
            return Err(format!("`{text}` is less than `1ppm`"));
        }
        Ok(Ratio(u32::try_from(ppm).unwrap_or(1_000_000)))
    }
}

/// A range of clock drifts in parts per billion, written as `"-100ppm..100ppm"` or `"-10%"`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DriftRange {
    /// The lower bound (the slowest clock), in parts per billion.
    pub low: i64,
    /// The upper bound (the fastest clock), in parts per billion.
    pub high: i64,
}

fn parse_drift(text: &str) -> Result<i64, String> {
    let (negative, ppb) = parse_signed(text.trim(), |text| parse_ratio(text, 1_000_000_000))?;
    let limit = if negative { drift_limits::MIN_DRIFT } else { drift_limits::MAX_DRIFT };
    let bad = || format!("`{text}` is a drift beyond {}", format_drift(limit));
    let ppb = i64::try_from(ppb).ok().filter(|ppb| *ppb <= limit.abs()).ok_or_else(bad)?;
    Ok(if negative { -ppb } else { ppb })
}

fn format_drift(ppb: i64) -> String {
    let sign = if ppb < 0 { "-" } else { "" };
    let size = ppb.unsigned_abs();
    if size >= 1_000_000 {
        return format!("{sign}{}%", format_decimal(size, 10_000_000, 7));
    }
    format!("{sign}{}ppm", format_decimal(size, 1_000, 3))
}

impl fmt::Display for DriftRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.low == self.high {
            return f.pad(&format_drift(self.low));
        }
        f.pad(&format!("{}..{}", format_drift(self.low), format_drift(self.high)))
    }
}

impl FromStr for DriftRange {
    type Err = String;

    fn from_str(text: &str) -> Result<DriftRange, String> {
        let (low, high) = text.split_once("..").unwrap_or((text, text));
        let range = DriftRange { low: parse_drift(low)?, high: parse_drift(high)? };
        if range.low > range.high {
            return Err(format!("`{text}` ends before it begins"));
        }
        Ok(range)
    }
}

/// A rate in thousandths of an event per second, written as `"800/s"`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Rate(u64);

impl Rate {
    /// Returns the rate in thousandths of an event per second. The result is never zero.
    #[must_use]
    pub const fn as_millis_per_second(self) -> u64 {
        self.0
    }

    /// Returns the mean interval between two events.
    #[must_use]
    pub const fn mean_interval(self) -> Span {
        Span(1_000_000_000_000 / self.0)
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{}/s", format_decimal(self.0, 1_000, 3)))
    }
}

impl FromStr for Rate {
    type Err = String;

    fn from_str(text: &str) -> Result<Rate, String> {
        let bad = || format!("`{text}` is not a rate such as `800/s` or `30/m`");
        let (number, unit) = text.split_once('/').ok_or_else(bad)?;
        let seconds = match unit.trim() {
            "s" => 1,
            "m" => 60,
            "h" => 3600,
            _ => return Err(bad()),
        };
        let millis = parse_decimal(number.trim(), 3).ok_or_else(bad)? / seconds;
        match u64::try_from(millis) {
            Ok(millis) if millis > 0 && millis <= 1_000_000_000_000 => Ok(Rate(millis)),
            _ => Err(format!("`{text}` is out of range: from `0.001/s` to `1000000000/s`")),
        }
    }
}

macro_rules! number {
    () => {
        r"[0-9]+(\.[0-9]+)?"
    };
}

macro_rules! span {
    () => {
        concat!("(0|", number!(), " *(ns|us|ms|s|m|h))")
    };
}

macro_rules! ratio {
    () => {
        concat!(number!(), " *(%|ppm)")
    };
}

/// Builds a regular expression that matches a single value or a `low..high` range.
macro_rules! range {
    ($sign:literal, $part:expr) => {
        concat!("^", $sign, $part, r"( *\.\. *", $sign, $part, ")?$")
    };
}

macro_rules! text {
    ($type:ty, $what:literal, $pattern:expr) => {
        impl Serialize for $type {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> Deserialize<'de> for $type {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<$type, D::Error> {
                struct Text;
                impl de::Visitor<'_> for Text {
                    type Value = $type;
                    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                        f.write_str($what)
                    }
                    fn visit_str<E: de::Error>(self, text: &str) -> Result<$type, E> {
                        text.parse().map_err(E::custom)
                    }
                }
                deserializer.deserialize_str(Text)
            }
        }

        impl JsonSchema for $type {
            fn schema_name() -> Cow<'static, str> {
                stringify!($type).into()
            }
            fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
                schemars::json_schema!({"type": "string", "description": $what,
                    "pattern": $pattern})
            }
        }
    };
}

text!(Span, "a duration such as \"150ms\"", concat!("^", span!(), "$"));
text!(NonZeroSpan, "a duration longer than 0s, such as \"150ms\"", concat!("^", span!(), "$"));
text!(SpanRange, "a duration or a range such as \"150ms..300ms\"", range!("", span!()));
text!(OffsetRange, "an offset or a range such as \"-50ms..50ms\"", range!("[-+]?", span!()));
text!(Date, "a date such as \"2026-03-01\"", "^[0-9]{4}-[0-9]{2}-[0-9]{2}$");
text!(Ratio, "a ratio such as \"1%\" or \"5ppm\"", concat!("^", ratio!(), "$"));
text!(DriftRange, "a drift or a range such as \"-100ppm..100ppm\"", range!("[-+]?", ratio!()));
text!(Rate, "a rate such as \"800/s\"", concat!("^", number!(), " */ *(s|m|h)$"));
text!(
    FactorRange,
    "a factor or a range such as \"2x..20x\"",
    range!("", concat!(number!(), " *x"))
);

mod data;
pub use data::{Bytes, DataRate};
