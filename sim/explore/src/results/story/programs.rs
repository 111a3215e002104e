//! Describes the events of real programs, hiding the internal timers that squall uses to run them.

use crate::store::legacy_classes::classify_event;
use squall_engine::class::{EventClass, Topic};
use squall_engine::event::Event;

/// Like [`Event::describe`], for a run of real programs.
#[must_use]
pub fn describe_program_event(event: &Event) -> String {
    describe_event(event, classify_event(event, true))
}

/// Like [`Event::describe`], but says what a real program does in place of naming its timer.
#[doc(hidden)]
#[must_use]
pub fn describe_event(event: &Event, class: EventClass) -> String {
    let text = event.describe();
    let Some(action) = describe_topic(class.topic) else { return text };
    let notes = &text[text.find(" · ").unwrap_or(text.len())..];
    format!("{action}{notes}")
}

/// Returns what a program does when one of its timers is set, is cancelled or fires.
pub(crate) fn describe_topic(topic: Topic) -> Option<&'static str> {
    match topic {
        Topic::Wake => Some("wakes up"),
        Topic::Deadline => Some("reaches a deadline"),
        Topic::Stop => Some("stops"),
        Topic::ServiceResponse => Some("gets a response from a service"),
        Topic::Exit => Some("exits"),
        Topic::SetTimeout => Some("sets a timeout"),
        Topic::CancelTimeout => Some("cancels a timeout"),
        _ => None,
    }
}
