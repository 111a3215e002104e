//! Describes the events of real programs, hiding the internal timers that squall uses to run them.

use squall_engine::event::{Event, EventKind};

/// Like [`Event::describe`], for a run of real programs.
#[must_use]
pub fn describe_program_event(event: &Event) -> String {
    let text = event.describe();
    let (input, notes) = text.split_at(text.find(" · ").unwrap_or(text.len()));
    let action = match event.kind {
        EventKind::Timer => input.strip_prefix("timer ").map(describe_program_timer),
        EventKind::Effect => describe_timer_effect(input),
        _ => None,
    };
    match action {
        Some(action) => format!("{action}{notes}"),
        None => text,
    }
}

/// Returns what a program does when the timer with this `Debug` text fires.
pub(crate) fn describe_program_timer(timer: &str) -> &'static str {
    match timer.split(['(', ' ']).next() {
        Some("Patience") => "reaches a deadline",
        Some("Ended") => "stops",
        Some("Service") => "gets a response from a service",
        _ => "wakes up",
    }
}

/// Rewords a deferred effect that sets or cancels a timer.
pub(crate) fn describe_timer_effect(effect: &str) -> Option<&'static str> {
    match effect {
        "sets timer Ended" => Some("exits"),
        _ if effect.starts_with("sets timer ") => Some("sets a timeout"),
        _ if effect.starts_with("cancels timer ") => Some("cancels a timeout"),
        _ => None,
    }
}
