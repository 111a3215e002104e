//! Buffers the events of a run from which a failure excerpt is selected.

use super::folding::{Folding, RequestRecord};
use super::format::Story;
use super::format_event_location;
use super::index::EventIndex;
use super::programs::describe_event;
use super::roles::{NodeRole, format_roles};
use super::select::{Selection, Selector};
use crate::results::causal_history::{ViewChange, diff_views};
use squall_engine::class::{EventClass, FieldClass, Topic};
use squall_engine::event::{Event, EventKind};
use squall_engine::ids::{EventId, NodeId, Time};
use squall_engine::logs::LogRecord;
use squall_engine::run::Outcome;
use squall_engine::sim::Violation;
use squall_engine::sorted::VecMap;
use squall_engine::subject::Report;
use squall_engine::trace::{OperationRecord, Reader, RunState};
use squall_engine::view::View;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// Number of events buffered before the violation and before its last witness.
const MAIN_WINDOW: u64 = 30_000;
/// Number of events buffered on each side of a witness.
const WITNESS_WINDOW: u64 = 2_000;
/// Maximum number of witnesses in an excerpt.
const WITNESSES_MAX: usize = 20;
/// The log target of the lines that real programs print.
pub(super) const PROGRAM_OUTPUT: &str = "stdio";

/// A trace reader that collects the events for a failure excerpt ([`Story`]).
#[derive(Debug)]
pub struct StoryBuilder {
    violation: Violation,
    is_shrunk: bool,
    windows: Vec<RangeInclusive<u64>>,
    events: BTreeMap<EventId, BufferedEvent>,
    /// The latest view of each node that was seen inside the current window.
    views: VecMap<NodeId, View>,
    /// Whether events were skipped since `views` was last up to date.
    has_gap: bool,
    roles: VecMap<NodeId, NodeRole>,
    names: VecMap<NodeId, String>,
    /// Whether the view of a real program has been seen.
    has_programs: bool,
    folding: Folding,
}

/// An event with its consequences. Those of a deferred effect are stored with the event that ran
/// the handler, which is where a reader looks for them.
#[derive(Debug)]
pub(super) struct BufferedEvent {
    pub(super) at: Time,
    pub(super) kind: EventKind,
    pub(super) class: EventClass,
    pub(super) place: Option<NodeId>,
    pub(super) cause: EventId,
    pub(super) location: String,
    pub(super) text: String,
    /// The marks and notes of the handler's deferred effects.
    pub(super) notes: Vec<String>,
    /// Those of `notes`, and the parts of `text`, that preview a program's output.
    pub(super) output_notes: Vec<String>,
    pub(super) role_change: Option<NodeRole>,
    pub(super) changes: Vec<ViewChange>,
    pub(super) logs: Vec<LogRecord>,
    /// Whether a real program only woke up or got an acknowledgement.
    pub(super) is_idle: bool,
    /// Whether the nodes are real programs.
    pub(super) has_programs: bool,
}

impl BufferedEvent {
    pub(super) fn delivers_retransmission(&self) -> bool {
        self.class.is_retransmission && matches!(self.kind, EventKind::Deliver { .. })
    }

    pub(super) fn changes_state(&self) -> bool {
        self.role_change.is_some() || !self.changes.is_empty()
    }
}

impl StoryBuilder {
    /// Creates a builder for the failure excerpt of `violation`.
    #[must_use]
    pub fn new(violation: &Violation) -> StoryBuilder {
        let mut violation = violation.clone();
        // The first and the last witnesses are the most informative.
        let excess = violation.witnesses.len().saturating_sub(WITNESSES_MAX);
        if excess > 0 {
            violation.witnesses.drain(WITNESSES_MAX / 2..WITNESSES_MAX / 2 + excess);
        }
        let last = violation.witnesses.iter().copied().fold(violation.event, EventId::max).0;
        let around = |id: &EventId, before: u64| {
            id.0.saturating_sub(before)..=last.min(id.0.saturating_add(WITNESS_WINDOW))
        };
        let main = violation.witnesses.last().into_iter().chain([&violation.event]);
        let windows = main
            .map(|id| around(id, MAIN_WINDOW))
            .chain(violation.witnesses.iter().map(|id| around(id, WITNESS_WINDOW)))
            .collect();
        StoryBuilder {
            violation,
            is_shrunk: false,
            windows,
            events: BTreeMap::new(),
            views: VecMap::new(),
            has_gap: false,
            roles: VecMap::new(),
            names: VecMap::new(),
            has_programs: false,
            folding: Folding::default(),
        }
    }

    /// Selects a longer excerpt that includes every fault. Use this for a shrunk run, in which most
    /// of what happens is relevant.
    #[must_use]
    pub fn detailed(self) -> StoryBuilder {
        StoryBuilder { is_shrunk: true, ..self }
    }

    /// Builds the failure excerpt. The reports of the original run and the rerun are compared to
    /// detect nondeterminism.
    #[must_use]
    pub fn build(self, first: &Report, second: &Report) -> Story {
        let index = self.index(&first.outcome, &first.history);
        let selection = Selector::new(&index, self.is_shrunk).select(&[]);
        let same = first.outcome.digest == second.outcome.digest;
        Story::new(&index, &selection, format_roles(&self.roles), same)
    }

    /// Selects the events of the excerpt, including those in `required`.
    #[must_use]
    pub fn select(
        &self,
        outcome: &Outcome,
        history: &[OperationRecord],
        required: &[EventId],
    ) -> Selection {
        Selector::new(&self.index(outcome, history), self.is_shrunk).select(required)
    }

    /// Returns true if [`Reader::event`] would keep this event. Others need not be passed to it.
    #[must_use]
    pub fn wants(&self, event: &Event) -> bool {
        self.is_in_window(event.id) || (is_fault(event.kind) && event.id <= self.violation.event)
    }

    fn index<'a>(&'a self, outcome: &'a Outcome, history: &'a [OperationRecord]) -> EventIndex<'a> {
        EventIndex::new(&self.events, &self.folding, &self.names, &self.violation, outcome, history)
    }

    fn is_in_window(&self, event: EventId) -> bool {
        self.windows.iter().any(|window| window.contains(&event.0))
    }

    /// Starts tracking views again after a gap, so that the changes made during the gap are not
    /// attributed to the next event of each node.
    fn refresh_views(&mut self, state: &dyn RunState) {
        self.views.clear();
        for node in state.everybody().into_iter().filter(|id| !id.is_client()) {
            let view = state.view(node);
            match view.as_ref().and_then(|view| NodeRole::from_view(state.name(node), view)) {
                Some(role) => self.roles.insert(node, role),
                None => self.roles.remove(&node),
            };
            self.views.extend(view.map(|view| (node, view)));
        }
    }

    /// Returns the role change and the other view changes that became visible at `event`.
    fn track_view(
        &mut self,
        event: &Event,
        state: &dyn RunState,
    ) -> Option<(Option<NodeRole>, Vec<ViewChange>)> {
        let node = event.place.filter(|participant| !participant.is_client())?;
        let is_before_violation = event.id <= self.violation.event;
        if event.kind == EventKind::Crash && is_before_violation {
            self.roles.remove(&node);
        }
        let view = state.view(node)?;
        if self.views.get(&node) == Some(&view) && self.roles.contains_key(&node) {
            return None;
        }
        let role = NodeRole::from_view(state.name(node), &view);
        if is_before_violation {
            self.roles.extend(role.clone().map(|role| (node, role)));
        }
        // After a restart, the view is compared with the view before the crash.
        let old = self.views.insert(node, view)?;
        let new = &self.views[&node];
        Some((role.filter(|_| old.shown_role() != new.shown_role()), diff_views(&old, new)))
    }
}

impl Reader for StoryBuilder {
    fn event(&mut self, event: &Event, state: &dyn RunState) {
        if !self.wants(event) {
            return;
        }
        let previous = self.events.last_key_value().map_or(0, |(id, _)| id.0);
        debug_assert!(previous <= event.id.0, "events arrive in the order of the run");
        self.has_gap |= previous + 1 != event.id.0;
        let is_in_window = self.is_in_window(event.id);
        if is_in_window && std::mem::take(&mut self.has_gap) {
            self.refresh_views(state);
        }
        self.has_gap |= !is_in_window;
        if let Some(id) = event.place {
            self.names.entry(id).or_insert_with(|| state.name(id));
        }
        let is_program = |view: &View| view.classes().any(|class| class == FieldClass::Output);
        self.has_programs |= self.views.values().next().is_some_and(is_program);
        let (has_programs, class) = (self.has_programs, state.class(event.id));
        let mut logs = state.logs(event.id);
        if has_programs {
            self.folding.add(event, class, &logs);
        }
        logs.retain(|record| record.target != RequestRecord::TARGET);
        let buffered = BufferedEvent {
            at: event.at,
            kind: event.kind,
            class,
            place: event.place,
            cause: event.cause,
            location: format_event_location(event, state),
            text: describe_event(event, class),
            notes: Vec::new(),
            output_notes: event.output_notes(class),
            role_change: None,
            changes: Vec::new(),
            logs,
            is_idle: matches!(class.topic, Topic::Wake | Topic::Ack)
                && event.part_count() == 1
                && self.folding.requests(event.id).is_empty(),
            has_programs,
        };
        let note = (class.topic == Topic::NotableEffect).then(|| buffered.text.clone());
        self.events.insert(event.id, buffered);
        let changed = if is_in_window { self.track_view(event, state) } else { None };
        let has_handler = is_deferred_effect(event.kind) && self.events.contains_key(&event.cause);
        let handler = if has_handler { event.cause } else { event.id };
        let handler = self.events.get_mut(&handler).expect("the event was just buffered");
        if has_handler {
            handler.notes.extend(note);
            handler.output_notes.extend(event.output_notes(class));
        }
        if let Some((role_change, changes)) = changed {
            handler.role_change = role_change.or(handler.role_change.take());
            handler.changes.extend(changes);
        }
    }
}

/// Returns true if the event continues the handler that its cause started.
pub(crate) fn is_deferred_effect(kind: EventKind) -> bool {
    matches!(kind, EventKind::Effect | EventKind::Idle)
}

fn is_fault(kind: EventKind) -> bool {
    matches!(
        kind,
        EventKind::Begin { .. } | EventKind::Turn { .. } | EventKind::End { .. } | EventKind::Crash
    )
}
