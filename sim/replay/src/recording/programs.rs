//! Decides how the names and fields of real programs are shown.

use super::Recording;
use super::tracks::NodeHistory;
use squall_engine::class::FieldClass;
use squall_engine::run::Ending;
use squall_explore::short_names::ShortNames;
use squall_explore::sweep::failures::TraitCounts;

/// The log target of the lines that programs print.
pub(crate) const OUTPUT_TARGET: &str = "stdio";

impl Recording {
    /// Switches to the short names of real programs. Use this only for output that people read.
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
        texts.extend(self.outcome.oversights.iter_mut().map(|warning| &mut warning.sentence));
        let mut seen = self.outcome.stats.observations();
        for route in &mut seen.requests {
            texts.extend([&mut route.client, &mut route.server]);
            if let Some(availability) = &mut route.availability {
                texts.push(&mut availability.name);
                texts.extend(availability.longest_outage.as_mut().and_then(|it| it.fault.as_mut()));
            }
        }
        texts.extend(seen.ended_processes.iter_mut().map(|it| &mut it.node));
        texts.extend(seen.repeated_lines.iter_mut().map(|it| &mut it.node));
        texts.extend(seen.unresolved_names.iter_mut().map(|it| &mut it.node));
        texts.extend(seen.failures.iter_mut().map(|it| &mut it.sentence));
        for text in texts {
            *text = shorten(text);
        }
        self.outcome.stats.set_observations(&seen);
    }

    /// Returns true if the nodes are real programs.
    pub(crate) fn has_programs(&self) -> bool {
        self.has_programs
    }

    /// Sets the passing runs to compare with. A log line is highlighted if no passing run printed a
    /// line with the same template.
    #[doc(hidden)]
    pub fn compare_with(&mut self, passes: TraitCounts) {
        (self.passes, self.log_lines, self.story) =
            (Some(passes), Default::default(), Default::default());
    }

    /// Returns true for a field of a program that is hidden by default.
    pub(crate) fn is_internal_field(&self, node: usize, name: &str) -> bool {
        matches!(self.field_class(node, name), FieldClass::Output | FieldClass::Internal)
    }

    pub(crate) fn field_class(&self, node: usize, name: &str) -> FieldClass {
        self.nodes[node].field_class(name)
    }

    /// Returns the names of a node's fields, without the internal ones of a program.
    pub(crate) fn main_field_names(&self, node: usize) -> impl Iterator<Item = &str> {
        self.field_names(node).filter(move |name| !self.is_internal_field(node, name))
    }
}

pub(super) fn is_program(node: &NodeHistory) -> bool {
    node.classes.contains(&FieldClass::Output)
}
