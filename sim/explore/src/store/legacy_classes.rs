//! Recovers classes from the text that squall 0.1.4 and earlier wrote. This is only for their
//! traces, and for the released functions that get nothing but the text of a program's event.

use squall_engine::class::{EventClass, FieldClass, Topic};
use squall_engine::event::{Event, EventKind};
use squall_engine::plan::Plan;

/// Returns true if the plan of an old trace ran real programs.
#[must_use]
pub fn has_programs(plan: &Plan) -> bool {
    matches!(plan.scenario.protocol.as_str(), "programs" | "maelstrom")
}

/// Returns the class of a real program's field.
#[must_use]
pub fn classify_field(name: &str) -> FieldClass {
    match name {
        "prints" => FieldClass::Output,
        "connections" | "hash of sent bytes" | "syncs across blocks" => FieldClass::Internal,
        "said so far" | "printed before" | "printed earlier" => FieldClass::Internal,
        "clients" | "printed last" => FieldClass::Detail,
        "ready" => FieldClass::Readiness,
        "reached" => FieldClass::Reached,
        "violated" => FieldClass::Violated,
        _ => FieldClass::State,
    }
}

/// Returns the class of an event.
#[must_use]
pub fn classify_event(event: &Event, has_programs: bool) -> EventClass {
    let text = event.text.as_deref().unwrap_or_default();
    let input = text.split(" · ").next().unwrap_or_default();
    let mut class = match event.kind {
        EventKind::Effect => effect_topic(input, has_programs).into(),
        EventKind::Timer if has_programs => timer_topic(input).into(),
        EventKind::Deliver { .. } | EventKind::Lost { .. } if has_programs => {
            input.split("; ").map(classify_packet).fold(Topic::Ack.into(), EventClass::followed_by)
        }
        _ => EventClass::default(),
    };
    for (index, part) in text.split(" · ").enumerate() {
        class.sends_delayed_message |= part.starts_with("network delays ");
        if has_programs && output_preview(part).is_some() {
            class.mark_output(index);
        }
    }
    class
}

pub(crate) fn output_preview(note: &str) -> Option<&str> {
    note.strip_prefix("prints ")
}

pub(crate) fn timer_topic(timer: &str) -> Topic {
    match timer.split(['(', ' ']).next() {
        Some("Patience") => Topic::Deadline,
        Some("Ended") => Topic::Stop,
        Some("Service") => Topic::ServiceResponse,
        _ => Topic::Wake,
    }
}

pub(crate) fn effect_topic(effect: &str, has_programs: bool) -> Topic {
    match effect.split(' ').next().unwrap_or_default() {
        _ if has_programs && effect == "sets timer Ended" => Topic::Exit,
        _ if has_programs && effect.starts_with("sets timer ") => Topic::SetTimeout,
        _ if has_programs && effect.starts_with("cancels timer ") => Topic::CancelTimeout,
        "" | "sends" | "sets" | "cancels" | "writes" | "synced" | "begins" | "reports" => {
            Topic::Other
        }
        _ => Topic::NotableEffect,
    }
}

fn classify_packet(text: &str) -> EventClass {
    match text {
        "acknowledges" => Topic::Ack.into(),
        "accepts" | "closes" => Topic::Handshake.into(),
        "resets" => Topic::Reset.into(),
        _ if text.starts_with("connects to port ") => Topic::Connect.into(),
        _ => {
            let repeated = text.strip_prefix("retransmits ");
            EventClass::of_payload(!is_opaque(repeated.unwrap_or(text)), repeated.is_some())
        }
    }
}

fn is_opaque(text: &str) -> bool {
    text == "… end of body"
        || text.trim_start_matches(|it: char| it.is_ascii_digit()).starts_with(" bytes")
        || text.starts_with("PostgreSQL ")
        || text.strip_prefix("HTTP/2 ").is_some_and(|name| name.starts_with(char::is_alphabetic))
}
