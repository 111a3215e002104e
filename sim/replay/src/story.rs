//! Selects the events that explain a recorded violation, with the rules of the failure excerpt.

use crate::NodeStatus;
use crate::recording::Recording;
use squall_engine::class::EventClass;
use squall_engine::digest::Digest;
use squall_engine::event::{Event, EventKind};
use squall_engine::ids::{EventId, NodeId};
use squall_engine::logs::LogRecord;
use squall_engine::trace::{Reader, RunState};
use squall_engine::view::View;
use squall_explore::story::{Selection, StoryBuilder};

/// Returns the events that explain the run's violation, in order. The list is empty if there is no
/// violation.
#[must_use]
pub fn build_story(recording: &Recording) -> Vec<EventId> {
    recording.story().map(|story| story.events.clone()).unwrap_or_default()
}

pub(crate) fn select_story(recording: &Recording) -> Option<Selection> {
    let mut builder = StoryBuilder::new(recording.violation()?).detailed();
    for event in recording.events() {
        if builder.wants(&event) {
            let state = RecordedState { recording, at: event.id };
            builder.event(&recording.event_with_text(&event), &state);
        }
    }
    let mut story =
        builder.select(&recording.outcome, &recording.operations, &novel_events(recording));
    if recording.has_programs() {
        add_operations(recording, &mut story);
    }
    Some(story)
}

/// Adds the violation's witnesses to the outline, and the latest operations of a shrunk plan.
fn add_operations(recording: &Recording, story: &mut Selection) {
    const SCREEN_ROWS: usize = 20;
    let witnesses = recording.violation().into_iter().flat_map(|it| it.witnesses.iter().copied());
    let count = if recording.header.plan.operations.is_some() { SCREEN_ROWS } else { 0 };
    let remaining = recording.operations.iter().rev().take(count).map(|call| call.invoked);
    for id in witnesses.chain(remaining) {
        let (start, end) = recording
            .operation(id)
            .map_or((id, id), |call| (call.invoked, call.completed.unwrap_or(call.invoked)));
        if story.outline.contains(&start) || recording.event(end).is_none() {
            continue;
        }
        for events in [&mut story.outline, &mut story.events] {
            if let Err(index) = events.binary_search(&end) {
                events.insert(index, end);
            }
        }
    }
}

/// Returns the last few events that print a novel log line, meaning one that no passing run
/// printed. Events after the violation are ignored.
fn novel_events(recording: &Recording) -> Vec<EventId> {
    const EVENTS_MAX: usize = 4;
    let (Some(violation), true) = (recording.violation(), recording.has_programs()) else {
        return Vec::new();
    };
    let lines = recording.log_lines().iter().rev().filter(|it| it.is_novel && it.is_unusual);
    let mut events: Vec<EventId> =
        lines.map(|it| it.event).filter(|id| *id <= violation.event).collect();
    events.dedup();
    events.truncate(EVENTS_MAX);
    events
}

/// Returns the starts of the story's faults that precede its focus, latest first.
pub(crate) fn faults_before_focus(recording: &Recording) -> Vec<Event> {
    let Some(story) = recording.story() else { return Vec::new() };
    let before = story.events.iter().rev().filter(|id| **id <= story.focus);
    let events = before.filter_map(|id| recording.event(*id));
    events.filter(|event| matches!(event.kind, EventKind::Begin { .. })).collect()
}

/// The state of a recorded run after one of its events.
struct RecordedState<'a> {
    recording: &'a Recording,
    at: EventId,
}

impl RunState for RecordedState<'_> {
    fn name(&self, id: NodeId) -> String {
        self.recording.name(id).to_string()
    }

    fn show(&self, node: NodeId, view: &mut View) -> bool {
        let (RecordedState { recording, at }, node) = (self, node.index());
        if node >= recording.header.nodes.len() || recording.status(node, *at) == NodeStatus::Down {
            return false;
        }
        let field = |name| Some((name, recording.field(node, name, *at)?));
        let fields = recording.field_names(node).filter_map(field);
        *view = View::from_fields(recording.role(node, *at), fields);
        if recording.has_programs() {
            view.classify(&|name| recording.field_class(node, name));
        }
        *view != View::default()
    }

    fn class(&self, event: EventId) -> EventClass {
        self.recording.class(event)
    }

    fn logs(&self, event: EventId) -> Vec<LogRecord> {
        self.recording.logs_and_requests(event)
    }

    fn sides(&self, id: NodeId) -> String {
        self.recording.partition_side(id, self.at).to_string()
    }

    fn everybody(&self) -> Vec<NodeId> {
        self.recording.lanes.iter().map(|lane| lane.id).collect()
    }

    fn digest(&self) -> Digest {
        self.recording.outcome.digest
    }
}
