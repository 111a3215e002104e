//! Slowdown factors, as written in scenario files.
//!
//! Invariant: a factor is at least 1, and is stored in thousandths.

use super::{Span, format_decimal, parse_decimal};
use std::fmt;
use std::str::FromStr;

/// A range of slowdown factors, written as `"20x"` or `"2x..20x"`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FactorRange {
    /// The lower bound, in thousandths.
    pub low: u32,
    /// The upper bound, in thousandths.
    pub high: u32,
}

/// The factor `1x` (no slowdown), in thousandths.
#[doc(hidden)]
pub const FACTOR_ONE: u32 = 1_000;

/// The largest factor, in thousandths.
const MAX_FACTOR: u32 = 1_000_000_000;

impl FactorRange {
    /// Creates a range that contains only `factor`, given in thousandths.
    #[must_use]
    pub const fn exactly(factor: u32) -> FactorRange {
        FactorRange { low: factor, high: factor }
    }
}

/// Multiplies `span` by `factor`, given in thousandths.
#[must_use]
#[doc(hidden)]
pub fn scale_span(span: Span, factor: u32) -> Span {
    if factor == FACTOR_ONE {
        return span;
    }
    let nanos = u128::from(span.as_nanos()) * u128::from(factor) / u128::from(FACTOR_ONE);
    Span::nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
}

/// Divides `span` by `factor`, given in thousandths. This is the inverse of [`scale_span`].
pub(crate) fn unscale_span(span: Span, factor: u32) -> Span {
    let nanos = u128::from(span.as_nanos()) * u128::from(FACTOR_ONE) / u128::from(factor);
    Span::nanos(nanos as u64) // Cannot overflow, because the factor is at least 1.
}

fn parse_factor(text: &str) -> Result<u32, String> {
    let bad = || format!("`{text}` is not a factor such as `20x` or `1.5x`");
    let number = text.trim().strip_suffix('x').ok_or_else(bad)?;
    let thousandths = parse_decimal(number.trim_end(), 3).ok_or_else(bad)?;
    let in_range =
        u32::try_from(thousandths).ok().filter(|factor| (FACTOR_ONE..=MAX_FACTOR).contains(factor));
    in_range.ok_or_else(|| format!("`{text}` is out of range: from `1x` to `1000000x`"))
}

fn format_factor(factor: u32) -> String {
    format!("{}x", format_decimal(u64::from(factor), u64::from(FACTOR_ONE), 3))
}

impl fmt::Display for FactorRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.low == self.high {
            return f.pad(&format_factor(self.low));
        }
        f.pad(&format!("{}..{}", format_factor(self.low), format_factor(self.high)))
    }
}

impl FromStr for FactorRange {
    type Err = String;

    fn from_str(text: &str) -> Result<FactorRange, String> {
        let (low, high) = text.split_once("..").unwrap_or((text, text));
        let range = FactorRange { low: parse_factor(low)?, high: parse_factor(high)? };
        if range.low > range.high {
            return Err(format!("`{text}` ends before it begins"));
        }
        Ok(range)
    }
}
