//! Violation messages with placeholders for history positions. The caller chooses how to format
//! each position, for example as a line number.

use crate::verdict::OperationIndex;
use serde::{Serialize, Serializer};
use std::fmt::{self, Display};

/// Delimits a position placeholder in a message template.
const MARK: char = '\u{1a}';

/// A reference to the invocation or completion of an operation. Displayed as its history position,
/// such as `#404`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Moment {
    /// The index of the operation.
    pub operation: OperationIndex,
    /// Whether this is the operation's completion rather than its invocation.
    pub is_end: bool,
    /// The position in the history.
    pub position: u64,
}

impl Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "#{}", self.position)
    }
}

impl Moment {
    /// Encodes this point as a placeholder for a message template.
    pub(crate) fn marked(self) -> String {
        let Moment { operation, is_end, position } = self;
        format!("{MARK}{} {} {position}{MARK}", operation.0, u8::from(is_end))
    }

    fn parse(text: &str) -> Option<Moment> {
        let mut words = text.split(' ');
        let operation = OperationIndex(words.next()?.parse().ok()?);
        let is_end = words.next()? == "1";
        let position = words.next()?.parse().ok()?;
        Some(Moment { operation, is_end, position })
    }
}

/// Formats untrusted text so that no part of it can be parsed as a placeholder.
pub(crate) fn foreign(text: impl Display) -> String {
    unmarked(text.to_string())
}

fn unmarked(text: String) -> String {
    if text.contains(MARK) { text.replace(MARK, "\u{fffd}") } else { text }
}

/// A message template, together with its default rendering.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Sentence {
    marked: String,
    spoken: String,
}

impl Sentence {
    pub(crate) fn new(marked: String) -> Sentence {
        let spoken = speak(&marked, &|moment| moment.to_string());
        Sentence { marked, spoken }
    }

    pub(crate) fn spoken(&self) -> &str {
        &self.spoken
    }

    pub(crate) fn speak(&self, name: &dyn Fn(Moment) -> String) -> String {
        speak(&self.marked, name)
    }
}

impl Serialize for Sentence {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.spoken)
    }
}

fn speak(marked: &str, name: &dyn Fn(Moment) -> String) -> String {
    let mut text = String::with_capacity(marked.len());
    for (place, piece) in marked.split(MARK).enumerate() {
        match Moment::parse(piece).filter(|_| place % 2 == 1) {
            Some(moment) => text += &name(moment),
            None => text += piece,
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moments_are_named_by_whoever_speaks() {
        let moment = Moment { operation: OperationIndex(3), is_end: true, position: 404 };
        let text = format!("it read {} by {}.", foreign("\u{1a}3 1 9\u{1a}"), moment.marked());
        let sentence = Sentence::new(text);
        assert_eq!(sentence.spoken(), "it read \u{fffd}3 1 9\u{fffd} by #404.");
        let line = sentence.speak(&|moment| format!("line {}", moment.operation.0 * 2 + 2));
        assert_eq!(line, "it read \u{fffd}3 1 9\u{fffd} by line 8.");
    }
}
