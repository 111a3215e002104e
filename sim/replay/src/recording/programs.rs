//! Decides which events and fields of real programs are hidden by default.

use super::Recording;
use squall_engine::event::{Event, EventKind};

/// The log target of the lines that programs print.
pub(crate) const OUTPUT_TARGET: &str = "stdio";
/// A field that the view of every real program has.
const OUTPUT_FIELD: &str = "prints";
/// The fields that change all the time and explain little. Older traces have `said so far`.
const INTERNAL_FIELDS: [&str; 3] = ["connections", "hash of sent bytes", "said so far"];

impl Recording {
    /// Returns true if the nodes are real programs.
    pub(crate) fn has_programs(&self) -> bool {
        (0..self.header.nodes.len()).any(|node| self.is_program(node))
    }

    /// Returns true for a program's wake-up or bare TCP acknowledgement that has no output. Notes
    /// are appended to an event's text, so an event with output has a longer one.
    pub(crate) fn is_internal_event(&self, event: &Event) -> bool {
        matches!(
            (event.kind, self.text(event.id)),
            (EventKind::Timer, Some("Wake"))
                | (EventKind::Deliver { .. } | EventKind::Lost { .. }, Some("acknowledges"))
        )
    }

    /// Returns true for a field of a program that is hidden by default.
    pub(crate) fn is_internal_field(&self, node: usize, name: &str) -> bool {
        INTERNAL_FIELDS.contains(&name) && self.is_program(node)
    }

    /// Returns the names of a node's fields, without the internal ones of a program.
    pub(crate) fn main_field_names(&self, node: usize) -> impl Iterator<Item = &str> {
        self.field_names(node).filter(move |name| !self.is_internal_field(node, name))
    }

    fn is_program(&self, node: usize) -> bool {
        self.field_names(node).any(|name| name == OUTPUT_FIELD)
    }
}
