//! Violation messages with placeholders for history positions. The caller chooses how to format
//! each position, for example as a line number.

use crate::verdict::OperationIndex;
use serde::{Serialize, Serializer};
use std::fmt::{self, Display};

/// Delimits a position placeholder in a message template.
const DELIMITER: char = '\u{1a}';

/// A reference to the invocation or completion of an operation. Displayed as its history position,
/// such as `#404`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistoryPoint {
    /// The index of the operation.
    pub operation: OperationIndex,
    /// Whether this is the operation's completion rather than its invocation.
    pub is_end: bool,
    /// The position in the history.
    pub position: u64,
}

impl Display for HistoryPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "#{}", self.position)
    }
}

impl HistoryPoint {
    /// Encodes this point as a placeholder for a message template.
    pub(crate) fn to_placeholder(self) -> String {
        let HistoryPoint { operation, is_end, position } = self;
        format!("{DELIMITER}{} {} {position}{DELIMITER}", operation.0, u8::from(is_end))
    }

    fn parse(text: &str) -> Option<HistoryPoint> {
        let mut fields = text.split(' ');
        let operation = OperationIndex(fields.next()?.parse().ok()?);
        let is_end = fields.next()? == "1";
        let position = fields.next()?.parse().ok()?;
        Some(HistoryPoint { operation, is_end, position })
    }
}

/// Formats untrusted text so that no part of it can be parsed as a placeholder.
pub(crate) fn escape_untrusted(text: impl Display) -> String {
    replace_delimiters(text.to_string())
}

fn replace_delimiters(text: String) -> String {
    if text.contains(DELIMITER) { text.replace(DELIMITER, "\u{fffd}") } else { text }
}

/// A message template, together with its default rendering.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MessageTemplate {
    template: String,
    text: String,
}

impl MessageTemplate {
    pub(crate) fn new(template: String) -> MessageTemplate {
        let text = expand_placeholders(&template, &|point| point.to_string());
        MessageTemplate { template, text }
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.text
    }

    pub(crate) fn render_with(&self, format_point: &dyn Fn(HistoryPoint) -> String) -> String {
        expand_placeholders(&self.template, format_point)
    }
}

impl Serialize for MessageTemplate {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text)
    }
}

fn expand_placeholders(template: &str, format_point: &dyn Fn(HistoryPoint) -> String) -> String {
    let mut text = String::with_capacity(template.len());
    for (index, piece) in template.split(DELIMITER).enumerate() {
        match HistoryPoint::parse(piece).filter(|_| index % 2 == 1) {
            Some(point) => text += &format_point(point),
            None => text += piece,
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn render_with_applies_custom_position_format() {
        let point = HistoryPoint { operation: OperationIndex(3), is_end: true, position: 404 };
        let text = format!(
            "it read {} by {}.",
            escape_untrusted("\u{1a}3 1 9\u{1a}"),
            point.to_placeholder()
        );
        let message = MessageTemplate::new(text);
        assert_eq!(message.as_str(), "it read \u{fffd}3 1 9\u{fffd} by #404.");
        let line = message.render_with(&|point| format!("line {}", point.operation.0 * 2 + 2));
        assert_eq!(line, "it read \u{fffd}3 1 9\u{fffd} by line 8.");
    }
}
