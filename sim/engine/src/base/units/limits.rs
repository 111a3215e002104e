//! Non-zero constraints that are enforced during parsing, so that an invalid value is never
//! constructed.

use super::{Span, SpanRange};
use serde::{Deserialize, Deserializer, de};
use std::fmt;
use std::str::FromStr;

/// Error message for a zero duration where a positive duration is required.
const ZERO_SPAN_ERROR: &str = "must be longer than 0s";

/// A duration longer than 0s, such as a timeout or the period of a repeating action.
///
/// ```
/// use squall_engine::units::{NonZeroSpan, Span};
///
/// const TIMEOUT: NonZeroSpan = NonZeroSpan::new(Span::millis(150)).unwrap();
/// assert_eq!(TIMEOUT.get() * 2, Span::millis(300));
/// assert_eq!("0s".parse::<NonZeroSpan>().unwrap_err(), "must be longer than 0s");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NonZeroSpan(Span);

impl NonZeroSpan {
    /// Creates a non-zero span, or returns `None` if `span` is 0s.
    #[must_use]
    pub const fn new(span: Span) -> Option<NonZeroSpan> {
        if span.as_nanos() == 0 { None } else { Some(NonZeroSpan(span)) }
    }

    /// Returns the value as a [`Span`].
    #[inline]
    #[must_use]
    pub const fn get(self) -> Span {
        self.0
    }
}

impl From<NonZeroSpan> for Span {
    fn from(span: NonZeroSpan) -> Span {
        span.0
    }
}

impl fmt::Display for NonZeroSpan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl FromStr for NonZeroSpan {
    type Err = String;

    fn from_str(text: &str) -> Result<NonZeroSpan, String> {
        NonZeroSpan::new(text.parse()?).ok_or_else(|| ZERO_SPAN_ERROR.to_string())
    }
}

/// A value that [`not_zero`] can check for being zero.
pub(crate) trait ZeroCheck: Sized {
    /// Error message for a zero value.
    const LIMIT: &'static str;

    fn is_zero(&self) -> bool;
}

impl ZeroCheck for Span {
    const LIMIT: &'static str = ZERO_SPAN_ERROR;

    fn is_zero(&self) -> bool {
        *self == Span::ZERO
    }
}

impl ZeroCheck for SpanRange {
    const LIMIT: &'static str = ZERO_SPAN_ERROR;

    fn is_zero(&self) -> bool {
        self.low == Span::ZERO
    }
}

impl ZeroCheck for u32 {
    const LIMIT: &'static str = "must be at least 1";

    fn is_zero(&self) -> bool {
        *self == 0
    }
}

impl ZeroCheck for u64 {
    const LIMIT: &'static str = u32::LIMIT;

    fn is_zero(&self) -> bool {
        *self == 0
    }
}

impl<T: ZeroCheck> ZeroCheck for Option<T> {
    const LIMIT: &'static str = T::LIMIT;

    fn is_zero(&self) -> bool {
        self.as_ref().is_some_and(T::is_zero)
    }
}

/// Deserialises a field that must not be zero.
///
/// # Errors
/// Returns an error if the value cannot be deserialised or is zero.
pub(crate) fn not_zero<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de> + ZeroCheck,
{
    let value = T::deserialize(deserializer)?;
    if value.is_zero() { Err(de::Error::custom(T::LIMIT)) } else { Ok(value) }
}
