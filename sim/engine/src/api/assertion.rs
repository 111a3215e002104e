//! The details of a failed [`Context::always`](crate::node::Context::always).

use crate::api::logs::{EscapeControls, format_guarded};
use std::fmt::{self, Display};
use std::panic::Location;

/// Where an assertion failed, and the values that the handler attached to it.
#[derive(Debug)]
pub(crate) struct FailedAssertion {
    location: &'static Location<'static>,
    values: String,
}

impl FailedAssertion {
    pub(crate) fn new(location: &'static Location<'static>, values: &dyn Display) -> Self {
        FailedAssertion { location, values: format_guarded(values) }
    }

    /// Removes the failure from `slot`, and formats it as the end of a message, such as
    /// ` at src/lib.rs:41:9: len=7`.
    pub(crate) fn take_suffix(slot: &mut Option<Box<FailedAssertion>>) -> String {
        slot.take().map(|failure| format!(" at {failure}")).unwrap_or_default()
    }
}

impl Display for FailedAssertion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.location)?;
        if !self.values.is_empty() {
            write!(f, ": {}", EscapeControls(&self.values))?;
        }
        Ok(())
    }
}
