//! Decides which events have a row in the replay and the report, and what the row says.

use super::Recording;
use squall_engine::event::{Event, EventKind};
use squall_engine::ids::{EventId, NodeId};
use squall_explore::story::{Fold, Folding, has_notes};
use squall_explore::text::to_single_line;

impl Recording {
    fn folding(&self) -> &Folding {
        self.folding.get_or_init(|| {
            let mut folding = Folding::default();
            if self.has_programs() {
                for event in self.events() {
                    let (class, logs) = (self.class(event.id), self.logs.get(event.id));
                    folding.add(&self.event_with_text(&event), class, &logs);
                }
            }
            folding
        })
    }

    /// Returns true if an event gets a row in the default view, which hides most packets.
    pub(crate) fn has_row(&self, event: &Event) -> bool {
        if !self.has_programs() {
            return event.kind != EventKind::Idle;
        }
        if event.kind == EventKind::Invoke {
            return self.operation(event.id).is_none_or(|call| call.completed.is_none());
        }
        self.folding().fold(event.id) == Fold::Shown
            || self.new_role(event).is_some()
            || self.lines_at(event.id).iter().any(|line| line.is_unusual)
            || has_notes(&self.event_with_text(event), self.class(event.id))
    }

    /// Returns the node's new role if `event` has changed it. For a Rust node, taking the first
    /// role is part of booting and does not count as a change.
    pub(crate) fn new_role(&self, event: &Event) -> Option<&str> {
        let node = event.place.filter(|participant| !participant.is_client())?.index();
        let (old, new) = (self.role(node, EventId(event.id.0 - 1)), self.role(node, event.id));
        (old != new && !new.is_empty() && (self.has_programs() || !old.is_empty())).then_some(new)
    }

    /// Returns the source and destination of a row's arrow. With no arrow, the source is `None`.
    pub(crate) fn row_ends(&self, event: &Event) -> [Option<NodeId>; 2] {
        match (self.folding().requests(event.id), event.kind) {
            ([request, ..], _) if request.server.is_some() => {
                [Some(request.client), request.server]
            }
            (_, EventKind::Deliver { from, .. })
                if self.has_programs() && self.operation(event.id).is_some() =>
            {
                [event.place, Some(from)]
            }
            _ if self.hides_input(event) => [None, event.place],
            _ => packet_ends(event),
        }
    }

    pub(crate) fn request_count(&self, id: EventId) -> usize {
        self.folding().requests(id).len()
    }

    /// Returns the names of a row's sender and recipient, joined by `arrow`.
    pub(crate) fn locate_row(&self, ends: [Option<NodeId>; 2], arrow: &str) -> String {
        let names: Vec<&str> = ends.into_iter().flatten().map(|id| self.name(id)).collect();
        if names.is_empty() { "storm".to_string() } else { names.join(arrow) }
    }

    /// Returns true if an event's row shows only its log output, because its input is noise.
    fn hides_input(&self, event: &Event) -> bool {
        self.folding().fold(event.id) == Fold::Noise
            && self.folding().requests(event.id).is_empty()
            && !self.lines_at(event.id).is_empty()
    }

    /// Returns the text of a row, with the most unusual line that the program printed at the event.
    pub(crate) fn describe_row(&self, event: &Event) -> String {
        let mut parts = self.row_parts(event);
        if self.has_programs() {
            let (lines, is_boot) =
                (self.lines_at(event.id), matches!(event.kind, EventKind::Start { .. }));
            let shown = lines.iter().rev().filter(|line| line.is_novel || !is_boot);
            if let Some(line) = shown.max_by_key(|line| (line.is_novel, line.is_unusual)) {
                let more = (lines.len() > 1).then(|| format!(" (+{})", lines.len() - 1));
                parts.push(format!("| {}{}", line.text, more.unwrap_or_default()));
            }
        }
        parts.join(" · ")
    }

    /// Returns the input and the notes of a row, without a program's output.
    pub(crate) fn row_parts(&self, event: &Event) -> Vec<String> {
        let text = self.describe_event(event);
        if !self.has_programs() {
            return vec![text];
        }
        let mut parts: Vec<String> = text.split(" · ").map(String::from).collect();
        if let Some(requests) = self.folding().describe_requests(event.id) {
            parts[0] = requests;
        } else if let Some(call) =
            self.operation(event.id).filter(|it| it.invoked != event.id || it.completed.is_none())
        {
            let result =
                call.answer.as_ref().map_or(format!("→ {}", call.ended), |it| format!("= {it}"));
            parts[0] = to_single_line(&format!("{} {result}", call.operation));
        } else if self.hides_input(event) {
            parts.remove(0);
        } else if let Some(violation) = self.violation().filter(|it| it.event == event.id)
            && self.folding().fold(event.id) == Fold::Noise
            && parts.len() == 1
        {
            parts[0] = to_single_line(&violation.sentence);
        }
        if !self.lines_at(event.id).is_empty() {
            let output = self.event_with_text(event).output_notes(self.class(event.id));
            parts.retain(|part| !output.contains(part));
        }
        parts
    }

    /// Returns true if the violation names this event.
    pub(crate) fn is_evidence(&self, id: EventId) -> bool {
        self.focus() == Some(id) || self.violation().is_some_and(|it| it.witnesses.contains(&id))
    }

    /// Returns true if this event has a novel log line, meaning one that no passing run printed.
    pub(crate) fn has_novel_line(&self, id: EventId) -> bool {
        self.has_programs() && self.lines_at(id).iter().any(|line| line.is_novel)
    }
}

/// Returns the sender and recipient of an event's message. For an event without a message, returns
/// `None` and the event's node.
pub(crate) fn packet_ends(event: &Event) -> [Option<NodeId>; 2] {
    match event.kind {
        EventKind::Deliver { from, .. } => [Some(from), event.place],
        EventKind::Lost { from, to, .. } => [Some(from), Some(to)],
        _ => [None, event.place],
    }
}
