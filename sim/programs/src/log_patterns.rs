//! The property `logs`: no program prints a line with a text from its `fail_on`.

use crate::assertions::{FirstFailure, is_property};
use crate::preview;
use squall::engine::run::Outcome;
use squall::prelude::*;
use std::rc::Rc;

const PROPERTY: &str = "logs";
const MAX_QUOTED_CHARS: usize = 400;

#[derive(Default)]
pub(crate) struct LogPatterns {
    failure: FirstFailure,
}

impl LogPatterns {
    pub(crate) fn add_property<P: Protocol>(
        self: Rc<Self>,
        properties: Properties<P>,
    ) -> Properties<P> {
        let about = "no program prints a line with a text from its `fail_on`";
        properties.always(PROPERTY, about, move |_, _| self.failure.check())
    }

    /// Checks a line that the node `name` has printed.
    pub(crate) fn check(&self, name: &str, patterns: &[String], line: &str) {
        if let Some(pattern) = patterns.iter().find(|pattern| line.contains(*pattern)) {
            let line = preview::truncate(line, MAX_QUOTED_CHARS);
            let message = format!("{name} printed a line with `{pattern}`: {line}");
            self.failure.record(pattern, PropertyFailure::new("printed", message));
        }
    }

    /// Adds the cause of a violation to the outcome, or omits the property if it is not used.
    pub(crate) fn complete(&self, outcome: &mut Outcome, has_patterns: bool) {
        self.failure.complete(PROPERTY, outcome);
        if !has_patterns && !self.failure.is_recorded() {
            outcome.standings.retain(|status| !is_property(status, PROPERTY));
        }
    }
}
