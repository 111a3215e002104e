//! Builds the failure excerpt ([`Story`]) of a violation. This short list of events holds the
//! violation, its witnesses, their causes, and the preceding faults and role changes. A short run
//! is shown in full.
//!
//! Invariant: the excerpt contains only real events, in the order of the run. Only a window of
//! recent events is buffered, regardless of the length of the run.

use crate::text::truncate_middle;
use squall_engine::event::{Event, EventKind};
use squall_engine::ids::{EventId, NodeId, Time};
use squall_engine::sim::Violation;
use squall_engine::subject::Report;
use squall_engine::trace::{OperationRecord, Reader, RunState};
use std::collections::{BTreeMap, BTreeSet};

#[doc(hidden)]
pub use crate::compat::story::*;

/// Number of events before the violation that are considered for the failure excerpt.
const WINDOW: u64 = 5_000;
/// Maximum number of events in a failure excerpt, unless the violation has many witnesses.
const EVENTS_MAX: usize = 8;
/// Number of context events to show in addition to the violation and its witnesses.
const CONTEXT_EVENTS: usize = 4;
/// Runs that fail within this many events are shown in full. Also the maximum number of witnesses
/// shown.
const SHORT_RUN_EVENTS: usize = 20;
/// Number of events shown from the start of a run.
const FIRST_EVENTS: usize = 12;
/// Default width of a line in a failure excerpt, in columns.
pub const WIDTH: usize = 110;
/// Minimum number of events in a failure excerpt, if the run has that many.
const EVENTS_MIN: usize = 5;

/// A trace reader that collects the events for a failure excerpt ([`Story`]).
#[derive(Debug)]
pub struct StoryBuilder {
    violation: EventId,
    witnesses: Vec<EventId>,
    last: EventId,
    events: BTreeMap<EventId, BufferedEvent>,
    /// Nodes that had an event before the start of the window.
    nodes: BTreeSet<NodeId>,
    roles: BTreeMap<NodeId, NodeRole>,
    role_changes: Vec<EventId>,
    injections: Vec<EventId>,
}

#[derive(Debug)]
struct BufferedEvent {
    at: Time,
    cause: EventId,
    node: Option<NodeId>,
    location: String,
    text: String,
    /// Description of the role change caused by this event, if any.
    role_change: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct NodeRole {
    name: String,
    role: String,
    term: u64,
}

impl NodeRole {
    fn from_view(node: NodeId, scene: &dyn RunState) -> Option<NodeRole> {
        let view = scene.view(node)?;
        let role = view.shown_role().to_string();
        (!role.is_empty()).then(|| NodeRole { name: scene.name(node), role, term: view.term() })
    }

    /// Formats the role, for example `n4 is leader, term 4`.
    fn describe(&self) -> String {
        let NodeRole { name, role, term } = self;
        match term {
            0 => format!("{name} is {role}"),
            _ => format!("{name} is {role}, term {term}"),
        }
    }
}

impl StoryBuilder {
    /// Creates a builder for the failure excerpt of `violation`.
    #[must_use]
    pub fn new(violation: &Violation) -> StoryBuilder {
        let last = violation.witnesses.iter().copied().fold(violation.event, EventId::max);
        StoryBuilder {
            violation: violation.event,
            witnesses: violation.witnesses.clone(),
            last,
            events: BTreeMap::new(),
            nodes: BTreeSet::new(),
            roles: BTreeMap::new(),
            role_changes: Vec::new(),
            injections: Vec::new(),
        }
    }

    /// Builds the failure excerpt. The reports of the original run and the rerun are compared to
    /// detect nondeterminism.
    #[must_use]
    pub fn build(self, first: &Report, second: &Report) -> Story {
        let chosen = self.select_events(&first.history);
        let line = |(id, seen): (&EventId, &BufferedEvent)| StoryLine {
            id: *id,
            at: seen.at,
            location: seen.location.clone(),
            text: seen.text.clone(),
            annotation: seen
                .role_change
                .clone()
                .or_else(|| format_completed_operation(&first.history, *id)),
        };
        let lines = self.events.iter().filter(|(id, _)| chosen.contains(id)).map(line).collect();
        let roles = format_roles(&self.roles);
        let same = first.outcome.digest == second.outcome.digest;
        Story { violation: self.violation, lines, roles, same }
    }

    fn select_events(&self, history: &[OperationRecord]) -> BTreeSet<EventId> {
        if self.last.0 <= SHORT_RUN_EVENTS as u64 {
            return self.events.keys().copied().collect();
        }
        let required =
            self.witnesses.iter().take(SHORT_RUN_EVENTS).chain([&self.violation]).copied();
        let mut chosen: BTreeSet<EventId> = required.collect();
        let limit = EVENTS_MAX.max(chosen.len() + CONTEXT_EVENTS);
        let wanted =
            self.rank_context_events().into_iter().filter(|id| self.events.contains_key(id));
        for id in wanted {
            if chosen.len() < limit {
                chosen.insert(id);
            }
        }
        // The violation may be a response that conflicts with the earlier responses as a whole,
        // with no single witness. In that case, show the most recent of those responses.
        let responses = || history.iter().filter_map(|operation| operation.completed);
        if self.witnesses.len() < 2 && responses().any(|response| response == self.violation) {
            let earlier: BTreeSet<EventId> =
                responses().filter(|at| *at < self.violation).collect();
            let seen = earlier.into_iter().rev().filter(|at| self.events.contains_key(at));
            let remaining = limit.saturating_sub(chosen.len());
            chosen.extend(seen.take(remaining));
        }
        let violation_node = self.events.get(&self.violation).and_then(|seen| seen.node);
        let before = self.events.range(..self.violation).rev();
        let nearby =
            before.filter(|(_, seen)| violation_node.is_none() || seen.node == violation_node);
        for (id, _) in nearby.take(EVENTS_MIN) {
            if chosen.len() < EVENTS_MIN {
                chosen.insert(*id);
            }
        }
        chosen
    }

    /// Returns the candidate context events for the failure excerpt, most important first.
    fn rank_context_events(&self) -> Vec<EventId> {
        let causes = self.cause_chain(self.violation);
        let mut wanted: Vec<EventId> = causes.iter().take(2).copied().collect();
        wanted.extend(self.latest_before_violation(&self.role_changes, 1));
        wanted.extend(self.latest_before_violation(&self.injections, 1));
        wanted.extend(self.latest_before_violation(&self.role_changes, 2));
        wanted.extend(self.latest_before_violation(&self.injections, 2));
        wanted.extend(causes.iter().skip(2).take(2));
        wanted.extend(self.witnesses.iter().flat_map(|witness| self.cause_chain(*witness)).take(2));
        wanted
    }

    /// Returns the chain of causes of an event, starting with the direct cause.
    fn cause_chain(&self, event: EventId) -> Vec<EventId> {
        let cause = |id: &EventId| self.events.get(id).map(|seen| seen.cause);
        std::iter::successors(cause(&event), cause)
            .take_while(|id| *id != EventId::BEGINNING)
            .collect()
    }

    fn latest_before_violation(&self, events: &[EventId], count: usize) -> Vec<EventId> {
        let before = events.iter().rev().filter(|id| **id <= self.violation);
        before.take(count).copied().collect()
    }

    /// Updates the role of the event's node. Returns a description if the role changed.
    fn update_role(&mut self, event: &Event, scene: &dyn RunState) -> Option<String> {
        let node = event.place.filter(|participant| !participant.is_client())?;
        let Some(role) = NodeRole::from_view(node, scene) else {
            if matches!(event.kind, EventKind::Crash) {
                self.roles.remove(&node);
            }
            return None;
        };
        let old = self.roles.insert(node, role.clone());
        let boots = matches!(event.kind, EventKind::Start { .. });
        let has_changed = !boots && old.is_none_or(|old| old.role != role.role);
        has_changed.then(|| {
            self.role_changes.push(event.id);
            role.describe()
        })
    }
}

impl Reader for StoryBuilder {
    fn event(&mut self, event: &Event, scene: &dyn RunState) {
        if event.id > self.last {
            return;
        }
        let in_window = event.id.0 + WINDOW > self.violation.0;
        let is_injection = matches!(event.kind, EventKind::Begin { .. });
        if is_injection {
            self.injections.push(event.id);
        }
        if !in_window {
            self.nodes.extend(event.place.filter(|participant| !participant.is_client()));
        } else if !self.nodes.is_empty() {
            let roles = std::mem::take(&mut self.nodes);
            let known = roles
                .into_iter()
                .filter_map(|node| Some((node, NodeRole::from_view(node, scene)?)));
            self.roles = known.collect();
        }
        let role_change = if in_window && event.id <= self.violation {
            self.update_role(event, scene)
        } else {
            None
        };
        if in_window || is_injection || self.witnesses.contains(&event.id) {
            let (location, text) = (format_event_location(event, scene), event.words());
            let (at, cause, node) = (event.at, event.cause, event.place);
            self.events
                .insert(event.id, BufferedEvent { at, cause, node, location, text, role_change });
        }
    }
}

/// Formats the client operation that completed at `event`, if any, for example `c5: Read x = nil`.
fn format_completed_operation(history: &[OperationRecord], event: EventId) -> Option<String> {
    let done = history.iter().find(|operation| operation.completed == Some(event))?;
    let OperationRecord { process, operation, .. } = done;
    match &done.answer {
        Some(response) => Some(format!("{process}: {operation} = {response}")),
        None => Some(format!("{process}: {operation} {}", done.ended)),
    }
}

/// Returns one string per role that lists its nodes, for example `leader n1 (term 3) n4 (term 4)`
/// or `follower n2 n3`.
fn format_roles(roles: &BTreeMap<NodeId, NodeRole>) -> Vec<String> {
    let mut by_role: BTreeMap<&str, Vec<&NodeRole>> = BTreeMap::new();
    for role in roles.values() {
        by_role.entry(&role.role).or_default().push(role);
    }
    let format_holder = |role: &&NodeRole| match role.term {
        0 => role.name.clone(),
        term => format!("{} (term {term})", role.name),
    };
    let mut items: Vec<(usize, String)> = Vec::new();
    for (role, holders) in by_role {
        let nodes = match holders.len() {
            0..=6 => holders.iter().map(format_holder).collect::<Vec<_>>().join(" "),
            many => format!("{many} nodes"),
        };
        items.push((holders.len(), format!("{role} {nodes}")));
    }
    items.sort_by_key(|(holders, _)| *holders);
    items.into_iter().map(|(_, item)| item).collect()
}

/// A failure excerpt: a short list of the events that led to a violation.
#[derive(Clone, Debug)]
pub struct Story {
    violation: EventId,
    lines: Vec<StoryLine>,
    /// The nodes in each role at the time of the violation, one string per role.
    pub roles: Vec<String>,
    /// Whether the rerun had the same digest as the original run.
    pub same: bool,
}

#[derive(Clone, Debug)]
struct StoryLine {
    id: EventId,
    at: Time,
    location: String,
    text: String,
    /// Description of the role change or the operation that completed at this event.
    annotation: Option<String>,
}

impl Story {
    /// Formats one event per line, in aligned columns, truncated to `width`. The line of the
    /// violation is marked with `>` and passed through `highlight`.
    #[must_use]
    pub fn lines(&self, width: usize, highlight: impl Fn(&str) -> String) -> Vec<String> {
        format_aligned(&self.lines, Some(self.violation), width, highlight)
    }
}

fn format_aligned(
    lines: &[StoryLine],
    violation: Option<EventId>,
    max_width: usize,
    highlight: impl Fn(&str) -> String,
) -> Vec<String> {
    let width = |measure: fn(&StoryLine) -> usize| lines.iter().map(measure).max().unwrap_or(0);
    let ids = width(|line| line.id.to_string().len());
    let times = width(|line| line.at.to_string().len());
    let location_width = width(|line| line.location.chars().count());
    let line = |line: &StoryLine| {
        let StoryLine { id, at, location, .. } = line;
        let is_violation = Some(*id) == violation;
        let mark = if is_violation { ">" } else { " " };
        let prefix = format!("  {mark} {id:>ids$}  {at:>times$}  {location:<location_width$}  ");
        let annotation = line
            .annotation
            .as_ref()
            .map(|annotation| format!("  <- {annotation}"))
            .unwrap_or_default();
        let used = prefix.chars().count() + annotation.chars().count();
        let text = truncate_middle(&line.text, max_width.saturating_sub(used).max(20));
        let text_line = format!("{prefix}{text}{annotation}");
        if is_violation {
            highlight(text_line.trim_end())
        } else {
            text_line.trim_end().to_string()
        }
    };
    lines.iter().map(line).collect()
}

/// A trace reader that records the first events of a run.
#[derive(Debug, Default)]
pub struct FirstEvents(Vec<StoryLine>);

impl FirstEvents {
    /// Formats one event per line, in aligned columns.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        format_aligned(&self.0, None, WIDTH, str::to_string)
    }
}

impl Reader for FirstEvents {
    fn event(&mut self, event: &Event, scene: &dyn RunState) {
        if self.0.len() < FIRST_EVENTS {
            let (id, at, text) = (event.id, event.at, event.words());
            self.0.push(StoryLine {
                id,
                at,
                location: format_event_location(event, scene),
                text,
                annotation: None,
            });
        }
    }
}

/// Formats the location of an event: a participant's name, `n1 -> c1` for a message, or `storm` for
/// a cluster-wide event.
#[must_use]
pub fn format_event_location(event: &Event, scene: &dyn RunState) -> String {
    match (event.kind, event.place) {
        (EventKind::Deliver { from, .. }, Some(participant)) => {
            format!("{} -> {}", scene.name(from), scene.name(participant))
        }
        (EventKind::Lost { from, to, .. }, _) => {
            format!("{} -> {}", scene.name(from), scene.name(to))
        }
        (_, Some(participant)) => scene.name(participant),
        (_, None) => "storm".to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;

    /// When a non-linearizable response has no conflicting witness, the failure excerpt shows the
    /// preceding responses instead.
    #[test]
    fn excerpt_shows_earlier_responses_when_violation_has_no_witness() {
        let violation = Violation {
            property: "linearizable".to_string(),
            reason: "no-order".to_string(),
            sentence: String::new(),
            event: EventId(100),
            at: Time::ZERO,
            witnesses: vec![EventId(90)],
        };
        let mut builder = StoryBuilder::new(&violation);
        builder.events = (1..=100).map(|id| (EventId(id), blank_event())).collect();
        let completed_at = |id: u64| OperationRecord {
            process: "c1".to_string(),
            operation: "Use epoch 1".to_string(),
            invoked: EventId(id - 5),
            completed: Some(EventId(id)),
            ended: "ok".to_string(),
            answer: Some("refused".to_string()),
            call: Value::Null.into(),
            told: None,
            transaction: Vec::new(),
        };
        let chosen = |history: &[OperationRecord]| -> Vec<u64> {
            builder.select_events(history).into_iter().map(|id| id.0).collect()
        };
        let history: Vec<OperationRecord> =
            (1..=10).map(|number| completed_at(10 * number)).collect();
        assert_eq!(chosen(&history), [40, 50, 60, 70, 80, 90, 100]);
        assert_eq!(
            chosen(&[]),
            [90, 97, 98, 99, 100],
            "expected the preceding events if the history is empty"
        );
    }

    fn blank_event() -> BufferedEvent {
        let (at, cause, location, text) =
            (Time::ZERO, EventId::BEGINNING, String::new(), String::new());
        BufferedEvent { at, cause, node: None, location, text, role_change: None }
    }
}
