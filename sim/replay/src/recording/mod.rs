//! The in-memory form of a recorded run, indexed for looking up the state at any event.

pub(crate) mod captured;
mod event_store;
pub(crate) mod log_lines;
pub(crate) mod programs;
pub(crate) mod read;
pub(crate) mod rows;
pub(crate) mod status;
pub(crate) mod string_pool;
pub(crate) mod tracks;
pub(crate) mod validate;

use crate::recording::event_store::EventStore;
use crate::recording::status::NodeStatus;
use crate::recording::string_pool::StringPool;
use crate::recording::tracks::NodeHistory;
use squall_engine::class::EventClass;
use squall_engine::event::{Event, EventKind};
use squall_engine::ids::{EventId, NodeId, Time};
use squall_engine::logs::{LogFilter, LogRecord, LogStore};
use squall_engine::plan::Plan;
use squall_engine::run::{Ending, Outcome};
use squall_engine::scenario::Roster;
use squall_engine::sim::Violation;
use squall_engine::subject::Report;
use squall_engine::trace::{Header, Line, OperationRecord, Reader, Recorder, RunState, Sides};
use squall_engine::view::View;
use squall_explore::story::{Folding, RequestRecord, Selection, describe_event};
use squall_explore::sweep::failures::TraitCounts;
use std::sync::OnceLock;

/// A participant of the run, displayed as one column of the space-time diagram.
#[derive(Clone, Debug)]
pub struct Lane {
    /// The participant's id.
    pub id: NodeId,
    /// The participant's name.
    pub name: String,
    /// The participant's zone, if the cluster has zones.
    pub zone: Option<String>,
    /// The ids of the participant's events, in ascending order.
    events: Vec<u32>,
}

/// A recorded run with its events, node state, client history and outcome.
#[derive(Debug)]
pub struct Recording {
    /// The trace header, which contains the plan and the participant names.
    pub header: Header,
    /// One lane per participant, with clients before nodes.
    pub lanes: Vec<Lane>,
    /// The client operations and their results.
    pub operations: Vec<OperationRecord>,
    /// The outcome of the run.
    pub outcome: Outcome,
    events: EventStore,
    nodes: Vec<NodeHistory>,
    texts: StringPool,
    sides: Vec<Sides>,
    logs: LogStore,
    log_filter: Option<LogFilter>,
    fault_events: Vec<EventId>,
    /// For each event, the index in `effects` of its first effect. An extra entry marks the end.
    effect_starts: Vec<u32>,
    effects: Vec<u32>,
    story: OnceLock<Option<Selection>>,
    has_programs: bool,
    folding: OnceLock<Folding>,
    log_lines: OnceLock<Vec<log_lines::Line>>,
    /// Statistics of the passing runs from the same sweep, for comparison with this run.
    passes: Option<TraitCounts>,
    /// The invocations and completions in order, each with its index in `operations`.
    operation_events: OnceLock<Vec<(EventId, usize)>>,
}

impl Recording {
    /// Returns the events that explain the violation, if there is one.
    #[must_use]
    pub fn story(&self) -> Option<&Selection> {
        self.story.get_or_init(|| crate::story::select_story(self)).as_ref()
    }

    /// Returns the event at which a failing run opens. See [`Selection::focus`].
    #[must_use]
    pub fn focus(&self) -> Option<EventId> {
        self.story().map(|story| story.focus)
    }

    /// Returns a one-line description of `event`.
    #[must_use]
    pub fn describe_event(&self, event: &Event) -> String {
        describe_event(&self.event_with_text(event), self.class(event.id))
    }

    pub(crate) fn class(&self, id: EventId) -> EventClass {
        self.events.class(id)
    }

    /// Returns a copy of `event` with its text filled in.
    #[must_use]
    pub fn event_with_text(&self, event: &Event) -> Event {
        Event { text: self.text(event.id).map(Into::into), ..event.clone() }
    }

    /// Returns the text of an event, if it has any.
    #[must_use]
    pub fn text(&self, id: EventId) -> Option<&str> {
        self.events.text(id).map(|text| self.texts.get(text))
    }

    /// Returns the log records of an event, in order.
    #[must_use]
    pub fn logs(&self, event: EventId) -> Vec<LogRecord> {
        let mut records = self.logs_and_requests(event);
        records.retain(|record| record.target != RequestRecord::TARGET);
        records
    }

    pub(crate) fn logs_and_requests(&self, event: EventId) -> Vec<LogRecord> {
        let mut records = self.logs.get(event);
        if let Some(filter) = &self.log_filter {
            records.retain(|record| filter.keeps(record) || record.target == RequestRecord::TARGET);
        }
        records
    }

    /// Hides the log records that `filter` rejects. `None` shows all that were recorded.
    pub fn set_log_filter(&mut self, filter: Option<LogFilter>) {
        (self.log_filter, self.log_lines) = (filter, OnceLock::new());
    }

    /// Returns the event with the given id, without its text.
    #[must_use]
    pub fn event(&self, id: EventId) -> Option<Event> {
        self.events.get(id)
    }

    /// Returns all events in order, without their text.
    pub fn events(&self) -> impl DoubleEndedIterator<Item = Event> + ExactSizeIterator {
        self.events_between(EventId(1), self.last_event_id())
    }

    /// Returns the events in `first..=last`, without their text.
    pub fn events_between(
        &self,
        first: EventId,
        last: EventId,
    ) -> impl DoubleEndedIterator<Item = Event> + ExactSizeIterator {
        self.events.range(first, last)
    }

    /// Returns the id of the last event.
    #[must_use]
    pub fn last_event_id(&self) -> EventId {
        EventId(self.events.len() as u64)
    }

    /// Returns the violation, if the run violated a property.
    #[must_use]
    pub fn violation(&self) -> Option<&Violation> {
        match &self.outcome.ending {
            Ending::Violated(violation) => Some(violation),
            Ending::Passed | Ending::Undecided(_) | Ending::OutOfSteps(_) => None,
        }
    }

    /// Describes how the run ended, as a phrase that completes "the run ended ...".
    #[must_use]
    pub fn describe_ending(&self) -> String {
        match &self.outcome.ending {
            Ending::Passed => "with every property held".to_string(),
            Ending::Violated(violation) => format!("with {} violated", violation.property),
            Ending::Undecided(why) => format!("undecided: {why}"),
            Ending::OutOfSteps(why) => format!("out of steps: {why}"),
        }
    }

    /// Returns true if any participant is assigned to a zone.
    #[must_use]
    pub fn has_zones(&self) -> bool {
        self.lanes.iter().any(|lane| lane.zone.is_some())
    }

    /// Returns the lane index of a participant. The operator has no lane.
    #[must_use]
    pub fn lane_of(&self, id: NodeId) -> Option<usize> {
        let clients = self.header.clients.len();
        let (lane, count) = match id.is_client() {
            true => (id.index(), clients),
            false => (clients + id.index(), clients + self.header.nodes.len()),
        };
        (lane < count).then_some(lane)
    }

    /// Returns the index of the lane on which `event` occurred.
    #[must_use]
    pub fn event_lane(&self, event: &Event) -> Option<usize> {
        event.place.and_then(|participant| self.lane_of(participant))
    }

    /// Returns the name of a participant.
    #[must_use]
    pub fn name(&self, id: NodeId) -> &str {
        self.lane_of(id).map_or("operator", |lane| &self.lanes[lane].name)
    }

    /// Returns the name of the event's participant, or the sender and receiver of a message, such
    /// as `n1 -> c1`.
    #[must_use]
    pub fn describe_location(&self, event: &Event) -> String {
        match (event.kind, event.place) {
            (EventKind::Deliver { from, .. }, Some(to)) | (EventKind::Lost { from, to, .. }, _) => {
                format!("{} -> {}", self.name(from), self.name(to))
            }
            (_, Some(participant)) => self.name(participant).to_string(),
            (_, None) => "storm".to_string(),
        }
    }

    /// Returns the last event on `lane` before `event`.
    #[must_use]
    pub fn previous_on_lane(&self, lane: usize, event: EventId) -> Option<EventId> {
        let events = &self.lanes[lane].events;
        let before = events.partition_point(|other| u64::from(*other) < event.0);
        before.checked_sub(1).map(|index| EventId(u64::from(events[index])))
    }

    /// Returns the first event on `lane` after `event`.
    #[must_use]
    pub fn next_on_lane(&self, lane: usize, event: EventId) -> Option<EventId> {
        let events = &self.lanes[lane].events;
        let after = events.partition_point(|other| u64::from(*other) <= event.0);
        events.get(after).map(|other| EventId(u64::from(*other)))
    }

    /// Returns the events directly caused by `event`, in order.
    pub fn effects(&self, event: EventId) -> impl Iterator<Item = EventId> + use<'_> {
        let index = event.0 as usize;
        let range = match self.effect_starts.get(index..index + 2) {
            Some(bounds) => bounds[0] as usize..bounds[1] as usize,
            None => 0..0,
        };
        self.effects[range].iter().map(|effect| EventId(u64::from(*effect)))
    }

    /// Returns the fault-related events, such as the start and end of a fault, crashes, restarts
    /// and pauses.
    #[must_use]
    pub fn fault_events(&self) -> &[EventId] {
        &self.fault_events
    }

    /// Returns the last event at or before time `at`.
    #[must_use]
    pub fn event_at_time(&self, at: Time) -> EventId {
        let next = Time::from_nanos(at.as_nanos().saturating_add(1));
        EventId((self.count_events_before(next) as u64).max(1))
    }

    /// Returns the number of events before time `at`.
    #[must_use]
    pub fn count_events_before(&self, at: Time) -> usize {
        self.events.count_before(at)
    }

    /// Returns the time of the last event.
    #[must_use]
    pub fn end_time(&self) -> Time {
        self.event(self.last_event_id()).map_or(Time::ZERO, |event| event.at)
    }

    /// Returns whether a node is up, paused or down after event `at`.
    #[must_use]
    pub fn status(&self, node: usize, at: EventId) -> NodeStatus {
        self.nodes[node].status.value_at(at).copied().unwrap_or(NodeStatus::Down)
    }

    /// Returns a node's role after event `at`, or an empty string if the node has reported none.
    #[must_use]
    pub fn role(&self, node: usize, at: EventId) -> &str {
        self.nodes[node].role.value_at(at).map_or("", |role| role)
    }

    /// Returns the names of all fields that appear in a node's view during the run.
    pub fn field_names(&self, node: usize) -> impl Iterator<Item = &str> {
        self.nodes[node].fields.iter().map(|(name, _)| name.as_ref())
    }

    /// Returns the value of a node's field after event `at`.
    #[must_use]
    pub fn field(&self, node: usize, name: &str, at: EventId) -> Option<&str> {
        let (_, track) =
            self.nodes[node].fields.iter().find(|(field_name, _)| **field_name == *name)?;
        track.value_at(at).copied().flatten().map(|text| self.texts.get(text))
    }

    /// Returns the next or previous event at which a node's field changed. If `field` is `None`,
    /// looks for a role change.
    #[must_use]
    pub fn find_change(
        &self,
        node: usize,
        field: Option<&str>,
        from: EventId,
        forward: bool,
    ) -> Option<EventId> {
        let Some(field) = field else {
            let role = &self.nodes[node].role;
            return if forward { role.next_change(from) } else { role.previous_change(from) };
        };
        let (_, track) =
            self.nodes[node].fields.iter().find(|(field_name, _)| **field_name == *field)?;
        if forward { track.next_change(from) } else { track.previous_change(from) }
    }

    /// Returns the names of the fields that `event` changed on its node, including `role`.
    pub fn changed_fields(&self, event: &Event) -> impl Iterator<Item = &str> {
        let (id, participant) =
            (event.id, event.place.filter(|participant| !participant.is_client()));
        let node = participant.and_then(|participant| self.nodes.get(participant.index()));
        node.into_iter().flat_map(move |node| node.changed_fields(id))
    }

    /// Returns every role change of a node, as pairs of event and new role.
    pub fn role_changes(&self, node: usize) -> impl Iterator<Item = (EventId, &str)> {
        self.nodes[node].role.changes().map(|(event, role)| (event, role.as_ref()))
    }

    /// Returns every change of a node's field, as pairs of event and new value.
    pub fn field_changes(
        &self,
        node: usize,
        field: &str,
    ) -> impl Iterator<Item = (EventId, Option<&str>)> {
        let found = self.nodes[node].fields.iter().find(|(field_name, _)| **field_name == *field);
        let changes = found.into_iter().flat_map(|(_, track)| track.changes());
        changes.map(move |(event, value)| (event, value.map(|text| self.texts.get(text))))
    }

    /// Returns the labels of the partition sides that a participant is on after event `at`.
    #[must_use]
    pub fn partition_side(&self, id: NodeId, at: EventId) -> &str {
        let after = self.sides.partition_point(|sides| sides.event <= at);
        let Some(index) = after.checked_sub(1) else { return "" };
        let found = self.sides[index].sides.iter().find(|(other, _)| *other == id);
        found.map_or("", |(_, labels)| labels)
    }

    /// Returns true if the network is partitioned after event `at`.
    #[must_use]
    pub fn is_partitioned(&self, at: EventId) -> bool {
        let after = self.sides.partition_point(|sides| sides.event <= at);
        after.checked_sub(1).is_some_and(|index| !self.sides[index].sides.is_empty())
    }

    /// Returns the operation that was invoked or completed at `event`.
    #[must_use]
    pub fn operation(&self, event: EventId) -> Option<&OperationRecord> {
        let events = self.operation_events.get_or_init(|| {
            let mut events = Vec::new();
            for (index, call) in self.operations.iter().enumerate() {
                events
                    .extend(call.completed.into_iter().chain([call.invoked]).map(|id| (id, index)));
            }
            events.sort_unstable();
            events
        });
        let (id, index) = events.get(events.partition_point(|(id, _)| *id < event))?;
        if *id == event { self.operations.get(*index) } else { None }
    }
}

/// Assembles a [`Recording`] from the lines of a trace.
#[derive(Debug)]
pub(crate) struct TraceAssembler {
    header: Header,
    lanes: Vec<Lane>,
    events: EventStore,
    nodes: Vec<NodeHistory>,
    texts: StringPool,
    sides: Vec<Sides>,
    logs: LogStore,
    operations: Vec<OperationRecord>,
    outcome: Option<Outcome>,
}

impl TraceAssembler {
    pub(crate) fn new(header: Header) -> TraceAssembler {
        let zones = zone_roster(&header);
        let lane = |(id, name): (NodeId, &String)| {
            let zone = zones.as_ref().and_then(|roster| roster.zone_of(id));
            let zone = zone.and_then(|zone| Some(zones.as_ref()?.zones()[zone].clone()));
            Lane { id, name: name.clone(), zone, events: Vec::new() }
        };
        let clients = (0..).map(NodeId::client).zip(&header.clients);
        let nodes = (0..).map(NodeId::node).zip(&header.nodes);
        let lanes = clients.chain(nodes).map(lane).collect();
        let nodes = vec![NodeHistory::default(); header.nodes.len()];
        TraceAssembler {
            header,
            lanes,
            events: EventStore::default(),
            nodes,
            texts: StringPool::default(),
            sides: Vec::new(),
            logs: LogStore::default(),
            operations: Vec::new(),
            outcome: None,
        }
    }

    /// Adds the next line of the trace. Returns an error message if the line is invalid.
    pub(crate) fn push_line(&mut self, line: Line) -> Result<(), String> {
        if self.outcome.is_some() {
            return Err("nothing may follow the outcome".to_string());
        }
        match line {
            Line::Header(_) => return Err("a second header".to_string()),
            Line::Event(event) => return self.push_event(&event),
            Line::View(record) => {
                let node = self.nodes.get_mut(record.node.index());
                let node =
                    node.ok_or_else(|| format!("a view of {}, which is not a node", record.node))?;
                node.record_view(record.event, &record.view, &mut self.texts);
            }
            Line::Sides(sides) => self.sides.push(sides),
            Line::Operation(operation) => self.operations.push(operation),
            Line::Outcome(outcome) => self.outcome = Some(*outcome),
        }
        Ok(())
    }

    fn push_event(&mut self, event: &Event) -> Result<(), String> {
        let expected = EventId(self.events.len() as u64 + 1);
        if event.id != expected {
            return Err(format!("event {} where {expected} was expected", event.id));
        }
        if event.cause >= event.id {
            return Err(format!("event {} is caused by {}, which is later", event.id, event.cause));
        }
        if let Some(participant) = event.place {
            let clients = self.header.clients.len();
            let index = if participant.is_client() {
                participant.index()
            } else {
                clients + participant.index()
            };
            let inside = !participant.is_client() || participant.index() < clients;
            if let Some(lane) = self.lanes.get_mut(index).filter(|_| inside) {
                lane.events.push(event.id.0 as u32);
            }
            let node = self.nodes.get_mut(participant.index()).filter(|_| !participant.is_client());
            if let (Some(node), Some(status)) = (node, NodeStatus::after_event(event.kind)) {
                node.status.record_if_changed(event.id, status);
            }
        }
        let text = event.text.as_deref().map(|text| self.texts.intern(text));
        self.events.push(event, text);
        Ok(())
    }

    pub(crate) fn finish(self) -> Result<Recording, String> {
        let outcome = self.outcome.ok_or("it has no outcome: it was cut off")?;
        if self.events.len() == 0 {
            return Err("it has no events".to_string());
        }
        let (effect_starts, effects) = build_effect_index(&self.events);
        let all = self.events.range(EventId(1), EventId(self.events.len() as u64));
        let fault_events = all.filter(|event| is_fault_event(event.kind));
        Ok(Recording {
            fault_events: fault_events.map(|event| event.id).collect(),
            has_programs: self.nodes.iter().any(programs::is_program),
            folding: OnceLock::new(),
            log_lines: OnceLock::new(),
            passes: None,
            operation_events: OnceLock::new(),
            header: self.header,
            lanes: self.lanes,
            operations: self.operations,
            outcome,
            events: self.events,
            nodes: self.nodes,
            texts: self.texts,
            sides: self.sides,
            logs: self.logs,
            log_filter: None,
            effect_starts,
            effects,
            story: OnceLock::new(),
        })
    }
}

/// Returns the roster that maps participants to zones, or `None` if the cluster has no zones.
fn zone_roster(header: &Header) -> Option<Roster> {
    let kind_from_name =
        |name: &String| name.trim_end_matches(|ch: char| ch.is_ascii_digit()).to_string();
    let mut kinds: Vec<String> = header.nodes.iter().map(kind_from_name).collect();
    kinds.dedup();
    let kinds: Vec<&str> = kinds.iter().map(String::as_str).collect();
    let roster = Roster::new(&header.plan.cluster, &kinds);
    (!roster.zones().is_empty()).then_some(roster)
}

/// Builds the index from causes to effects. Returns each event's start offset and the flat list of
/// all effects.
fn build_effect_index(events: &EventStore) -> (Vec<u32>, Vec<u32>) {
    let mut starts = vec![0_u32; events.len() + 2];
    for cause in events.causes() {
        starts[cause as usize] += 1;
    }
    for index in 1..starts.len() {
        starts[index] += starts[index - 1];
    }
    // Fill the list in reverse, so that each offset ends up pointing at its event's first effect.
    let mut effects = vec![0_u32; events.len()];
    for (index, cause) in events.causes().enumerate().rev() {
        let position = &mut starts[cause as usize];
        *position -= 1;
        effects[*position as usize] = index as u32 + 1;
    }
    (starts, effects)
}

fn is_fault_event(kind: EventKind) -> bool {
    matches!(
        kind,
        EventKind::Begin { .. }
            | EventKind::Turn { .. }
            | EventKind::End { .. }
            | EventKind::Crash
            | EventKind::Pause
            | EventKind::Resume
            | EventKind::Start { restarts: 1.. }
            | EventKind::Calm
    )
}

/// Builds a [`Recording`] from a run while it executes.
#[derive(Debug)]
pub struct RecordingBuilder {
    /// Used only to track partition sides. Events and views go directly to the assembler.
    recorder: Recorder,
    assembler: TraceAssembler,
    /// Reusable buffer for the view of the current event's node.
    view_buffer: View,
}

impl RecordingBuilder {
    /// Creates a builder for a run of `plan`. `kinds` lists the protocol's node kinds.
    #[must_use]
    pub fn new(plan: &Plan, kinds: &[&str]) -> RecordingBuilder {
        let assembler = TraceAssembler::new(Header::new(plan, kinds));
        RecordingBuilder {
            recorder: Recorder::new(usize::MAX),
            assembler,
            view_buffer: View::default(),
        }
    }

    /// Returns the finished recording, with the history and outcome from `report`.
    ///
    /// # Errors
    /// Returns an error if the run had no events.
    pub fn finish(mut self, report: Report) -> Result<Recording, String> {
        self.assembler.operations = report.history;
        self.assembler.outcome = Some(report.outcome);
        self.assembler.finish()
    }
}

impl Reader for RecordingBuilder {
    fn event(&mut self, event: &Event, scene: &dyn RunState) {
        let expectation = "a live run produces a valid trace";
        self.assembler.push_event(event).expect(expectation);
        self.assembler.events.classify_last(scene.class(event.id));
        self.assembler.logs.append(scene.logs(event.id));
        self.recorder.record_sides(event, scene);
        for line in self.recorder.lines.drain(..) {
            self.assembler.push_line(line).expect(expectation);
        }
        let Some(participant) = event.place.filter(|participant| !participant.is_client()) else {
            return;
        };
        let TraceAssembler { nodes, texts, .. } = &mut self.assembler;
        if let Some(node) = nodes.get_mut(participant.index())
            && scene.show(participant, &mut self.view_buffer)
        {
            node.record_view(event.id, &self.view_buffer, texts);
        }
    }
}
