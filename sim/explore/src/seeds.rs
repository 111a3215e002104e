//! Parses seeds and seed ranges from user input.

use std::ops::RangeInclusive;

#[doc(hidden)]
pub use crate::compat::seeds::*;

/// Parses a seed in decimal, or in hexadecimal with a `0x` prefix.
///
/// # Errors
/// Returns an error message if `text` is not a number or does not fit in a `u64`.
pub fn parse_seed(text: &str) -> Result<u64, String> {
    let hex = text.strip_prefix("0x").or_else(|| text.strip_prefix("0X"));
    let (digits, radix) = hex.map_or((text, 10), |hex| (hex, 16));
    let is_number = !digits.is_empty() && digits.chars().all(|digit| digit.is_digit(radix));
    if !is_number {
        return Err(format!("invalid seed `{text}`; expected a number such as 42 or 0x2a"));
    }
    let max = u64::MAX;
    u64::from_str_radix(digits, radix)
        .map_err(|_| format!("seed `{text}` is too large; the maximum is {max}"))
}

/// Parses a seed range: `N` (short for `0..N`), `A..B` (exclusive) or `A..=B` (inclusive).
///
/// # Errors
/// Returns an error message if a bound is invalid, or if the range is empty or reversed.
pub fn parse_range(text: &str) -> Result<RangeInclusive<u64>, String> {
    let backwards = || "the range ends before it starts".to_string();
    let empty = || "the range is empty".to_string();
    if let Some((low, high)) = text.split_once("..=") {
        let (low, high) = (parse_seed(low)?, parse_seed(high)?);
        return if low <= high { Ok(low..=high) } else { Err(backwards()) };
    }
    if let Some((low, high)) = text.split_once(['-', ':'])
        && parse_seed(low).and(parse_seed(high)).is_ok()
    {
        return Err(format!("invalid range; did you mean `{low}..={high}`?"));
    }
    let (low, high) = match text.split_once("..") {
        Some((low, high)) => (parse_seed(low)?, parse_seed(high)?),
        None => (0, parse_seed(text)?),
    };
    match high.checked_sub(1) {
        _ if low > high => Err(backwards()),
        Some(last) if low <= last => Ok(low..=last),
        _ => Err(empty()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_parse_result(text: &str, want: &str) {
        let actual = match parse_range(text) {
            Ok(range) => format!("{range:?}"),
            Err(message) => message,
        };
        assert_eq!(actual, want);
    }

    #[test]
    fn parse_range_accepts_valid_ranges() {
        assert_parse_result("500", "0..=499");
        assert_parse_result("3..5", "3..=4");
        assert_parse_result("3..=5", "3..=5");
        assert_parse_result("0x10..0x12", "16..=17");
        assert_parse_result(
            "18446744073709551615..=18446744073709551615",
            "18446744073709551615..=18446744073709551615",
        );
    }

    #[test]
    fn parse_range_rejects_invalid_ranges() {
        assert_parse_result("10..5", "the range ends before it starts");
        assert_parse_result("10..=5", "the range ends before it starts");
        assert_parse_result("5..5", "the range is empty");
        assert_parse_result("0", "the range is empty");
        assert_parse_result("x", "invalid seed `x`; expected a number such as 42 or 0x2a");
        assert_parse_result("1..+2", "invalid seed `+2`; expected a number such as 42 or 0x2a");
        assert_parse_result("0x", "invalid seed `0x`; expected a number such as 42 or 0x2a");
        assert_parse_result(
            "18446744073709551616",
            "seed `18446744073709551616` is too large; the maximum is 18446744073709551615",
        );
    }
}
