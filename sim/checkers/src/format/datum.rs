//! The untyped values that appear in history files.

use super::FormatError;
use super::edn::parse_first_form;
use crate::markup::quote_string;
use serde::{Deserialize, Serialize};
use std::fmt;

/// An untyped value from a history file, before a model decodes it. When serialised with serde, a
/// `Word` becomes a string and a `Map` becomes a list of pairs.
///
/// Parsing normalises equivalent notations so that values from different tools compare equal.
/// Keywords, symbols and strings all become `Text`, and `1`, `1.0`, `1N` and `"1"` all become the
/// same `Number`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Datum {
    /// EDN's `nil` or JSON's `null`.
    Nil,
    /// A boolean.
    Bool(bool),
    /// An integer.
    Number(i64),
    /// A string, keyword or symbol.
    Text(String),
    /// A token that is written without quotes: an operation name, a fractional number, or an
    /// integer too large for `i64`.
    Word(String),
    /// A list, vector or set.
    List(Vec<Datum>),
    /// A map, stored as key-value pairs.
    Map(Vec<(Datum, Datum)>),
}

impl Datum {
    /// Parses a value from EDN or JSON.
    ///
    /// ```
    /// # use squall_checkers as squall_check;
    /// use squall_check::format::Datum;
    ///
    /// assert_eq!(Datum::parse("{:a 1}").unwrap().get("a"), Some(&Datum::Number(1)));
    /// assert_eq!(Datum::parse("[1, 2.0]").unwrap(), Datum::parse("(1 2)").unwrap());
    /// ```
    ///
    /// # Errors
    /// Returns an error if `text` is neither valid EDN nor valid JSON.
    pub fn parse(text: &str) -> Result<Datum, FormatError> {
        parse_first_form(text, 1)
    }

    /// Parses an unquoted token as nil, a boolean, a number or a symbol.
    pub(super) fn from_token(token: &str) -> Datum {
        match token {
            "nil" | "null" => Datum::Nil,
            "true" => Datum::Bool(true),
            "false" => Datum::Bool(false),
            _ => parse_number(token).unwrap_or_else(|| Datum::Text(token.to_owned())),
        }
    }

    /// Converts a string or keyword to a datum. The result is a number if `text` is exactly that
    /// number's canonical form.
    pub(super) fn from_text(text: &str) -> Datum {
        match parse_number(text) {
            Some(number) if number.to_string() == text => number,
            _ => Datum::Text(text.to_owned()),
        }
    }

    /// Returns the elements if this is a list.
    #[must_use]
    pub fn list(&self) -> Option<&[Datum]> {
        match self {
            Datum::List(list) => Some(list),
            _ => None,
        }
    }

    /// Returns the name of the first micro-operation if this is a transaction: `r`, `w` or
    /// `append`, or `send` or `poll` for Kafka.
    #[doc(hidden)]
    pub fn first_step(&self) -> Option<&str> {
        self.list()?.first()?.list()?.first()?.text()
    }

    /// Returns the value if this is a non-negative integer.
    #[must_use]
    pub fn number(&self) -> Option<u64> {
        match self {
            Datum::Number(number) => u64::try_from(*number).ok(),
            _ => None,
        }
    }

    /// Returns the string if this is a `Text` or a `Word`.
    #[must_use]
    pub fn text(&self) -> Option<&str> {
        match self {
            Datum::Text(text) | Datum::Word(text) => Some(text),
            _ => None,
        }
    }

    /// Returns the value for `key` if this is a map that contains it.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<&Datum> {
        match self {
            Datum::Map(pairs) => {
                pairs.iter().find(|(name, _)| name.text() == Some(key)).map(|pair| &pair.1)
            }
            _ => None,
        }
    }

    /// Converts the datum to the string that a register would store, or `None` for nil.
    #[must_use]
    pub fn to_register_value(&self) -> Option<String> {
        match self {
            Datum::Nil => None,
            Datum::Text(text) | Datum::Word(text) => Some(text.clone()),
            Datum::Number(number) => Some(number.to_string()),
            other => Some(other.to_string()),
        }
    }
}

fn parse_number(token: &str) -> Option<Datum> {
    if !looks_like_number(token) {
        return None;
    }
    let digits = token.trim_end_matches(['N', 'M']);
    if let Ok(number) = digits.parse() {
        return Some(Datum::Number(number));
    }
    // Keep integers that overflow `i64` as digit strings, so that no precision is lost.
    if digits.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-') {
        return Some(Datum::Word(digits.to_owned()));
    }
    const EXACT_MAX: f64 = 9_007_199_254_740_992.0;
    let number: f64 = digits.parse().ok().filter(|number: &f64| number.is_finite())?;
    let is_integer = number.fract() == 0.0 && number.abs() < EXACT_MAX;
    Some(if is_integer { Datum::Number(number as i64) } else { Datum::Word(number.to_string()) })
}

/// Returns true if `token` starts like a number, in which case EDN prints it without a leading
/// colon.
fn looks_like_number(token: &str) -> bool {
    let digits = token.strip_prefix(['-', '+']).unwrap_or(token);
    digits.starts_with(|first: char| first.is_ascii_digit())
}

impl From<u64> for Datum {
    /// Converts to a `Number`, or to `Text` if the value exceeds `i64::MAX`.
    fn from(number: u64) -> Datum {
        i64::try_from(number).map_or_else(|_| Datum::Text(number.to_string()), Datum::Number)
    }
}

/// Formats the datum as EDN.
impl fmt::Display for Datum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Datum::Nil => f.write_str("nil"),
            Datum::Bool(value) => write!(f, "{value}"),
            Datum::Number(number) => write!(f, "{number}"),
            Datum::Text(text) => f.write_str(&quote_string(text)),
            Datum::Word(token) if looks_like_number(token) => f.write_str(token),
            Datum::Word(token) => write!(f, ":{token}"),
            Datum::List(list) => {
                f.write_str("[")?;
                for (index, item) in list.iter().enumerate() {
                    write!(f, "{}{item}", if index > 0 { " " } else { "" })?;
                }
                f.write_str("]")
            }
            Datum::Map(pairs) => {
                f.write_str("{")?;
                for (index, (key, value)) in pairs.iter().enumerate() {
                    write!(f, "{}{key} {value}", if index > 0 { ", " } else { "" })?;
                }
                f.write_str("}")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equivalent_number_notations_parse_equal() {
        let same = ["1", "1.0", "1N", "+1", "1e0", "1.00M"].map(Datum::from_token);
        assert!(same.iter().all(|datum| *datum == Datum::Number(1)), "{same:?}");
        assert_eq!(Datum::from_text("1"), Datum::Number(1));
        assert_eq!(Datum::from_text("-7"), Datum::Number(-7));
        assert_eq!(Datum::from_token("2.50"), Datum::from_text("2.5"));
        for text in ["01", "1.0", "1N", "+1", "1a", "-", ""] {
            assert_eq!(Datum::from_text(text), Datum::Text(text.to_owned()));
        }
        let large = Datum::from_token("99999999999999999999999");
        assert_eq!(large.to_string(), "99999999999999999999999");
        assert_ne!(large, Datum::from_token("99999999999999999999998"));
    }
}
