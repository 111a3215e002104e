//! A value as a file has it.

use super::FormatError;
use super::forms::first_form;
use crate::text::quoted;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A value of a file, before a model gives it a meaning. Where it is serialised as a value of
/// another format, words become texts and pairs lists.
///
/// What means the same is read as the same, so that values can be compared whoever wrote them:
/// keywords, symbols and strings are texts, and a whole number is a number whether it is written
/// `1`, `1.0`, `1N` or `"1"`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Datum {
    /// Nothing.
    Nil,
    /// A truth value.
    Bool(bool),
    /// A whole number.
    Number(i64),
    /// Text.
    Text(String),
    /// What is written without quotes: the name of an operation, or a number that is not whole or
    /// too large.
    Word(String),
    /// A list, vector or set.
    List(Vec<Datum>),
    /// Pairs.
    Map(Vec<(Datum, Datum)>),
}

impl Datum {
    /// The value that is written in EDN or JSON.
    ///
    /// ```
    /// use squall_check::format::Datum;
    ///
    /// assert_eq!(Datum::parse("{:a 1}").unwrap().get("a"), Some(&Datum::Number(1)));
    /// assert_eq!(Datum::parse("[1, 2.0]").unwrap(), Datum::parse("(1 2)").unwrap());
    /// ```
    ///
    /// # Errors
    /// If it is neither.
    pub fn parse(text: &str) -> Result<Datum, FormatError> {
        first_form(text, 1)
    }

    /// What a file means by a word without quotes.
    pub(super) fn of_word(word: &str) -> Datum {
        match word {
            "nil" | "null" => Datum::Nil,
            "true" => Datum::Bool(true),
            "false" => Datum::Bool(false),
            _ => number(word).unwrap_or_else(|| Datum::Text(word.to_owned())),
        }
    }

    /// What a file means by a string or a keyword: a number if that is written in the same way.
    pub(super) fn of_text(text: &str) -> Datum {
        match number(text) {
            Some(number) if number.to_string() == text => number,
            _ => Datum::Text(text.to_owned()),
        }
    }

    /// The list, if it is one.
    #[must_use]
    pub fn list(&self) -> Option<&[Datum]> {
        match self {
            Datum::List(list) => Some(list),
            _ => None,
        }
    }

    /// What the first step is called, if this is a transaction: `r`, `w`, `append`, or for Kafka
    /// `send` or `poll`.
    pub(crate) fn first_step(&self) -> Option<&str> {
        self.list()?.first()?.list()?.first()?.text()
    }

    /// The number, if it is one and not negative.
    #[must_use]
    pub fn number(&self) -> Option<u64> {
        match self {
            Datum::Number(number) => u64::try_from(*number).ok(),
            _ => None,
        }
    }

    /// The text or word, if it is one.
    #[must_use]
    pub fn text(&self) -> Option<&str> {
        match self {
            Datum::Text(text) | Datum::Word(text) => Some(text),
            _ => None,
        }
    }

    /// What stands under `key`, if it is a map that has it.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<&Datum> {
        match self {
            Datum::Map(pairs) => {
                pairs.iter().find(|(name, _)| name.text() == Some(key)).map(|pair| &pair.1)
            }
            _ => None,
        }
    }

    /// The value as a register holds it: `None` for nil, else as text.
    #[must_use]
    pub fn held(&self) -> Option<String> {
        match self {
            Datum::Nil => None,
            Datum::Text(text) | Datum::Word(text) => Some(text.clone()),
            Datum::Number(number) => Some(number.to_string()),
            other => Some(other.to_string()),
        }
    }
}

/// The number that `word` is, if it is one.
fn number(word: &str) -> Option<Datum> {
    if !is_like_number(word) {
        return None;
    }
    let digits = word.trim_end_matches(['N', 'M']);
    if let Ok(number) = digits.parse() {
        return Some(Datum::Number(number));
    }
    // Whole numbers beyond those of a file keep all their digits.
    if digits.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-') {
        return Some(Datum::Word(digits.to_owned()));
    }
    const EXACT_MAX: f64 = 9_007_199_254_740_992.0;
    let number: f64 = digits.parse().ok().filter(|number: &f64| number.is_finite())?;
    let is_whole = number.fract() == 0.0 && number.abs() < EXACT_MAX;
    Some(if is_whole { Datum::Number(number as i64) } else { Datum::Word(number.to_string()) })
}

/// Whether a word begins as numbers do, so that EDN has it without a colon.
fn is_like_number(word: &str) -> bool {
    let digits = word.strip_prefix(['-', '+']).unwrap_or(word);
    digits.starts_with(|first: char| first.is_ascii_digit())
}

impl From<u64> for Datum {
    /// The number; as text if it is beyond what a file's numbers are.
    fn from(number: u64) -> Datum {
        i64::try_from(number).map_or_else(|_| Datum::Text(number.to_string()), Datum::Number)
    }
}

/// As EDN.
impl fmt::Display for Datum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Datum::Nil => f.write_str("nil"),
            Datum::Bool(truth) => write!(f, "{truth}"),
            Datum::Number(number) => write!(f, "{number}"),
            Datum::Text(text) => f.write_str(&quoted(text)),
            Datum::Word(word) if is_like_number(word) => f.write_str(word),
            Datum::Word(word) => write!(f, ":{word}"),
            Datum::List(list) => {
                f.write_str("[")?;
                for (place, item) in list.iter().enumerate() {
                    write!(f, "{}{item}", if place > 0 { " " } else { "" })?;
                }
                f.write_str("]")
            }
            Datum::Map(pairs) => {
                f.write_str("{")?;
                for (place, (key, value)) in pairs.iter().enumerate() {
                    write!(f, "{}{key} {value}", if place > 0 { ", " } else { "" })?;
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
    fn numbers_are_equal_as_numbers() {
        let same = ["1", "1.0", "1N", "+1", "1e0", "1.00M"].map(Datum::of_word);
        assert!(same.iter().all(|one| *one == Datum::Number(1)), "{same:?}");
        assert_eq!(Datum::of_text("1"), Datum::Number(1));
        assert_eq!(Datum::of_text("-7"), Datum::Number(-7));
        assert_eq!(Datum::of_word("2.50"), Datum::of_text("2.5"));
        for text in ["01", "1.0", "1N", "+1", "1a", "-", ""] {
            assert_eq!(Datum::of_text(text), Datum::Text(text.to_owned()));
        }
        let large = Datum::of_word("99999999999999999999999");
        assert_eq!(large.to_string(), "99999999999999999999999");
        assert_ne!(large, Datum::of_word("99999999999999999999998"));
    }
}
