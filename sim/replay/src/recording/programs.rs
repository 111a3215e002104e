//! Decides which events and fields of real programs are hidden by default.

use super::Recording;
use squall_engine::event::{Event, EventKind};
use squall_engine::run::Ending;
use squall_explore::short_names::ShortNames;

/// The log target of the lines that programs print.
pub(crate) const OUTPUT_TARGET: &str = "stdio";
/// A field that the view of every real program has.
const OUTPUT_FIELD: &str = "prints";
/// The fields that change all the time and explain little. Older traces have `said so far`.
const INTERNAL_FIELDS: [&str; 3] = ["connections", "hash of sent bytes", "said so far"];

impl Recording {
    /// Gives real programs their short names, for a view that only people read.
    #[doc(hidden)]
    pub fn shorten_names(&mut self) {
        if !self.has_programs() {
            return;
        }
        let mut names = ShortNames::default();
        names.add(&self.header.plan.cluster);
        let shorten = |text: &str| names.apply(text).into_owned();
        self.texts.rewrite(&shorten);
        let mut texts: Vec<&mut String> = self.header.nodes.iter_mut().collect();
        texts.extend(self.lanes.iter_mut().map(|lane| &mut lane.name));
        texts.extend(self.outcome.strikes.iter_mut().map(|injection| &mut injection.whom));
        if let Ending::Violated(violation) = &mut self.outcome.ending {
            texts.push(&mut violation.sentence);
        }
        for text in texts {
            *text = shorten(text);
        }
    }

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
