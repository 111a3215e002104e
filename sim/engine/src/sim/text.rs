//! Formats event text and violation messages for people, with node names and rounded durations.

use super::Sim;
use super::core::Core;
use crate::api::decider::Decider;
use crate::api::host::Host;
use crate::api::monitor::PropertyFailure;
use crate::api::protocol::Protocol;
use crate::base::handler_tracker::Callback;
use crate::base::ids::EventId;
use crate::base::misuse::blame_protocol;
use crate::base::readable::{self, Names};
use std::fmt::{self, Write};
use std::rc::Rc;

impl Core {
    pub(super) fn names(&self) -> &Rc<dyn Names> {
        self.membership.names()
    }

    /// Formats the message, timer or operation of the next event, if event text is enabled.
    #[inline]
    pub(super) fn next_event_text(&mut self, value: &dyn fmt::Debug) -> Option<Box<str>> {
        if self.text_enabled { Some(self.format_payload(value)) } else { None }
    }

    #[cold]
    fn format_payload(&mut self, value: &dyn fmt::Debug) -> Box<str> {
        self.enter_callback(Callback::Text);
        let (text, has_names) = readable::with_names_tracked(self.names(), || format_debug(value));
        if has_names {
            let plain = readable::unlogged(|| format_debug(value));
            self.keep_plain_text(plain);
        }
        self.exit_callback();
        text
    }

    /// Keeps the plain text of the next event until the readers have seen the current step.
    fn keep_plain_text(&mut self, plain: Box<str>) {
        let next = EventId(self.last_event.0 + 1);
        let first_of_step = self.events.first().map_or(next, |event| event.id);
        self.plain_texts.retain(|(event, _)| *event >= first_of_step);
        self.plain_texts.push((next, plain));
    }

    /// Returns the failure of the monitor that has just returned, with a readable message.
    #[cold]
    pub(super) fn readable_failure(names: &dyn Names, failure: PropertyFailure) -> PropertyFailure {
        PropertyFailure { sentence: readable::substitute(names, failure.sentence), ..failure }
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Runs a check, and makes the message of the violation that it records readable.
    pub(super) fn check_readably<T>(&mut self, check: impl FnOnce(&mut Self) -> T) -> T {
        let was_violated = self.core.violation.is_some();
        readable::begin_callback();
        let result = check(self);
        if !was_violated && let Some(violation) = &mut self.core.violation {
            let message = std::mem::take(&mut violation.sentence);
            violation.sentence = readable::substitute(&self.core.roster, message);
        }
        result
    }

    /// Returns the names with which text for people is formatted.
    pub(crate) fn names(&self) -> &Rc<dyn Names> {
        self.core.names()
    }

    /// Returns the plain text of an event of the last step, if it differs from the event's text.
    pub(crate) fn plain_text(&self, event: EventId) -> Option<&str> {
        self.core.plain_texts.iter().find(|(other, _)| *other == event).map(|(_, text)| &**text)
    }
}

/// Formats a value with its `Debug` implementation.
fn format_debug(value: &dyn fmt::Debug) -> Box<str> {
    let mut text = String::with_capacity(96); // Avoids repeated reallocation.
    let written = write!(text, "{value:?}");
    blame_protocol(|| written.expect("writing to a string succeeds"));
    text.as_str().into() // Copy, because shrinking in place would fragment the heap.
}
