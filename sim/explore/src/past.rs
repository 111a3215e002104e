//! Computes the causal history of a violation: the events that led to it, filtered down to the
//! relevant steps.
//!
//! Every step is an event from the run, and is listed after all of its causes.

use crate::text::one_line;
use serde::{Deserialize, Serialize};
use squall_engine::event::{Event, EventKind};
use squall_engine::ids::{EventId, NodeId, Time};
use squall_engine::network::Loss;
use squall_engine::sim::Violation;
use squall_engine::trace::{Reader, Scene};
use squall_engine::view::View;
use std::collections::{BTreeMap, BTreeSet};

/// The category of a step in a causal history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StepKind {
    /// A node processed a message.
    Delivery,
    /// A message was lost.
    Loss,
    /// A timer fired.
    Timer,
    /// A client invoked or retried an operation.
    Call,
    /// A client received a response.
    Answer,
    /// A fault began.
    Fault,
    /// A fault ended.
    FaultEnd,
    /// A node booted.
    Boot,
    /// A node crashed.
    Crash,
    /// A node was paused.
    Pause,
    /// A paused node resumed.
    Resume,
    /// Any other event.
    Other,
}

/// A change to one field of a node's view.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// The name of the field.
    pub field: String,
    /// The previous value, or an empty string if the field is new.
    pub before: String,
    /// The new value.
    pub after: String,
}

/// An event that led to the violation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// The id of the event.
    pub event: EventId,
    /// The simulated time of the event, in nanoseconds.
    pub at: Time,
    /// The participant at which the event occurred, or `None` for an event of the fault injector.
    pub place: Option<String>,
    /// The sender of a delivered message, or the recipient of a lost message.
    pub peer: Option<String>,
    /// The category of the step.
    pub kind: StepKind,
    /// A description of the message, timer, operation or fault.
    pub text: String,
    /// The node's new role, if the step changed it.
    pub role: Option<String>,
    /// The term or epoch in the node's view, or 0 if there is none.
    pub term: u64,
    /// If a message caused the role change, the kind of that message and the nodes that sent that
    /// kind since the previous role change.
    pub with: Option<(String, Vec<String>)>,
    /// The fields of the node's view that the step changed.
    pub changes: Vec<Change>,
    /// The step's immediate causal predecessors among the other steps.
    pub causes: Vec<EventId>,
    /// For a delivered or lost message, the event that sent it.
    pub sent_by: Option<EventId>,
}

/// A reader that records a run's events in order to compute the causal history of a violation.
#[derive(Debug, Default)]
pub struct PastReader {
    noted: Vec<Noted>,
    latest: BTreeMap<NodeId, usize>,
    views: BTreeMap<NodeId, View>,
    names: BTreeMap<NodeId, String>,
}

/// An event, together with the resulting changes to its node's view.
#[derive(Debug)]
struct Noted {
    event: Event,
    /// Index of the previous event at the same participant.
    before: Option<usize>,
    changes: Vec<Change>,
    role: Option<String>,
    term: u64,
}

/// Maximum number of causes listed for a step.
const CAUSES_MAX: usize = 8;

impl Reader for PastReader {
    fn event(&mut self, event: &Event, scene: &dyn Scene) {
        let index = self.noted.len();
        let (mut before, mut changes, mut role, mut term) = (None, Vec::new(), None, 0);
        let peer = match event.kind {
            EventKind::Deliver { from, .. } => Some(from),
            EventKind::Lost { from, to, .. } => {
                self.names.entry(from).or_insert_with(|| scene.name(from));
                Some(to)
            }
            _ => None,
        };
        for id in event.place.into_iter().chain(peer) {
            self.names.entry(id).or_insert_with(|| scene.name(id));
        }
        // A lost message does not affect any participant.
        let touched = event.place.filter(|_| !matches!(event.kind, EventKind::Lost { .. }));
        if let Some(place) = touched {
            before = self.latest.insert(place, index);
            let is_node = !place.is_client() && !matches!(event.kind, EventKind::Crash);
            if let Some(view) = scene.view(place).filter(|_| is_node) {
                // After a restart, the node's view is compared with its view before the crash.
                let old = self.views.insert(place, view.clone()).unwrap_or_default();
                changes = differences(&old, &view);
                let boots = matches!(event.kind, EventKind::Start { .. });
                let turned = boots || old.shown_role() != view.shown_role();
                role = turned.then(|| view.shown_role().to_string());
                term = view.term();
            }
        }
        self.noted.push(Noted { event: event.clone(), before, changes, role, term });
    }
}

fn differences(old: &View, new: &View) -> Vec<Change> {
    let before: BTreeMap<&str, &str> = old.fields().collect();
    // Skip fields that hold program output, since the event's own text already includes it.
    let is_output = |name: &str| name.starts_with("print") || name == "said so far";
    let changed =
        new.fields().filter(|(name, value)| before.get(name) != Some(value) && !is_output(name));
    let change = |(field, after): (&str, &str)| Change {
        field: field.to_string(),
        before: before.get(field).map(|value| (*value).to_string()).unwrap_or_default(),
        after: after.to_string(),
    };
    changed.map(change).collect()
}

impl PastReader {
    /// Returns the steps that led to a violation, in chronological order. The violation and its
    /// witnesses are always included.
    #[must_use]
    pub fn past(&self, violation: &Violation) -> Vec<Step> {
        self.past_with(violation, &[])
    }

    /// Like [`CausalHistoryReader::causal_history`], but always includes `events` among the steps.
    #[must_use]
    pub fn past_with(&self, violation: &Violation, events: &[EventId]) -> Vec<Step> {
        let shown: BTreeSet<usize> = std::iter::once(violation.event)
            .chain(violation.witnesses.iter().copied())
            .chain(events.iter().copied())
            .filter_map(|id| self.index(id))
            .chain(self.told_of(violation))
            .collect();
        let last = shown.iter().next_back().map_or(0, |last| last + 1);
        let led = self.led_to(&shown);
        let kept: Vec<bool> = (0..last)
            .map(|index| shown.contains(&index) || self.matters(index, led[index]))
            .collect();
        let nearest = self.nearest(&kept);
        let kept = (0..last).filter(|index| kept[*index]);
        kept.map(|index| self.step(index, &nearest[index])).collect()
    }

    /// For each node named in the violation message, returns the index of the last event that
    /// changed its view, up to the violation.
    fn told_of(&self, violation: &Violation) -> Vec<usize> {
        let named: BTreeSet<&str> =
            violation.sentence.split(|letter: char| !letter.is_alphanumeric()).collect();
        let nodes =
            self.names.iter().filter(|(id, name)| !id.is_client() && named.contains(name.as_str()));
        let last = self.index(violation.event).map_or(0, |index| index + 1);
        let new = |noted: &Noted| noted.role.is_some() || !noted.changes.is_empty();
        let latest = |id: NodeId| {
            (0..last).rev().find(|index| {
                let noted = &self.noted[*index];
                noted.event.place == Some(id) && new(noted)
            })
        };
        nodes.filter_map(|(id, _)| latest(*id)).collect()
    }

    /// Returns the time of an event and a one-line description that includes its participants.
    #[must_use]
    pub fn line(&self, event: EventId) -> Option<(Time, String)> {
        let noted = &self.noted[self.index(event)?];
        Some((noted.event.at, self.words(&noted.event)))
    }

    /// Returns the id and time of every event.
    pub fn events(&self) -> impl Iterator<Item = (EventId, Time)> {
        self.noted.iter().map(|noted| (noted.event.id, noted.event.at))
    }

    /// Returns every event, paired with its node's new role, or with `""` if the role did not
    /// change.
    pub(crate) fn events_and_roles(&self) -> impl Iterator<Item = (&Event, &str)> {
        self.noted.iter().map(|noted| (&noted.event, noted.role.as_deref().unwrap_or_default()))
    }

    /// Returns the entry of [`CausalHistoryReader::events_and_roles`] for the event `id`.
    pub(crate) fn event_and_role(&self, id: EventId) -> Option<(&Event, &str)> {
        self.events_and_roles().nth(self.index(id)?)
    }

    /// Returns the event that delivered the message sent from `from` to `to` during the event
    /// `sent`, if any.
    #[must_use]
    pub fn arrival(&self, sent: EventId, from: NodeId, to: NodeId) -> Option<EventId> {
        let arrives = |noted: &&Noted| {
            let here = noted.event.place == Some(to) && noted.event.cause == sent;
            here && matches!(noted.event.kind, EventKind::Deliver { from: by, .. } if by == from)
        };
        self.noted.iter().find(arrives).map(|noted| noted.event.id)
    }

    fn index(&self, id: EventId) -> Option<usize> {
        let index = id.0.checked_sub(1)? as usize;
        (index < self.noted.len()).then_some(index)
    }

    fn parents(&self, index: usize) -> impl Iterator<Item = usize> {
        let noted = &self.noted[index];
        self.index(noted.event.cause).into_iter().chain(noted.before)
    }

    /// Marks the `required` events and all events that happened before them, following causes and
    /// the order of events at each participant (Lamport, CACM 1978).
    fn led_to(&self, shown: &BTreeSet<usize>) -> Vec<bool> {
        let mut led = vec![false; self.noted.len()];
        shown.iter().for_each(|index| led[*index] = true);
        for index in (0..self.noted.len()).rev() {
            if led[index] {
                self.parents(index).for_each(|parent| led[parent] = true);
            }
        }
        led
    }

    /// Returns true if an event belongs in the story. Faults, client requests and responses, and
    /// changes to a node's view are relevant.
    fn matters(&self, index: usize, led: bool) -> bool {
        let noted = &self.noted[index];
        match noted.event.kind {
            EventKind::Begin { .. } | EventKind::Turn { .. } | EventKind::End { .. } => true,
            EventKind::Crash | EventKind::Pause | EventKind::Resume => true,
            EventKind::Lost { loss, .. } => loss == Loss::Dropped,
            EventKind::Start { restarts } => led && restarts > 0,
            EventKind::Invoke => led,
            EventKind::Deliver { .. } if noted.event.place.is_some_and(NodeId::is_client) => led,
            EventKind::Deliver { .. }
            | EventKind::Timer
            | EventKind::Synced
            | EventKind::Effect
            | EventKind::Idle
            | EventKind::Session { .. } => {
                led && (noted.role.is_some() || !noted.changes.is_empty())
            }
            EventKind::Resend { .. }
            | EventKind::TimedOut
            | EventKind::Retry
            | EventKind::Skip { .. }
            | EventKind::Operate
            | EventKind::Calm => false,
        }
    }

    /// Returns the nearest kept causal ancestors of each event, skipping over events that are not
    /// kept.
    fn nearest(&self, kept: &[bool]) -> Vec<Vec<usize>> {
        let mut nearest: Vec<Vec<usize>> = Vec::with_capacity(kept.len());
        for index in 0..kept.len() {
            let mut found = BTreeSet::new();
            for parent in self.parents(index) {
                match kept[parent] {
                    true => {
                        found.insert(parent);
                    }
                    false => found.extend(nearest[parent].iter().copied()),
                }
            }
            nearest.push(found.into_iter().rev().take(CAUSES_MAX).collect());
        }
        nearest
    }

    fn step(&self, index: usize, causes: &[usize]) -> Step {
        let Noted { event, changes, role, term, .. } = &self.noted[index];
        let name = |id: NodeId| self.names[&id].clone();
        let (place, peer) = match event.kind {
            EventKind::Deliver { from, .. } => (event.place.map(name), Some(name(from))),
            EventKind::Lost { from, to, .. } => (Some(name(from)), Some(name(to))),
            _ => (event.place.map(name), None),
        };
        let of_message = matches!(event.kind, EventKind::Deliver { .. } | EventKind::Lost { .. });
        let mut causes: Vec<EventId> =
            causes.iter().map(|cause| self.noted[*cause].event.id).collect();
        causes.sort_unstable();
        Step {
            event: event.id,
            at: event.at,
            place,
            peer,
            kind: step_kind(event),
            text: match event.kind {
                EventKind::TimedOut => "times out".to_string(),
                EventKind::Retry => "again".to_string(),
                EventKind::Start { restarts: 0 } => "boots".to_string(),
                EventKind::Start { .. } => "restarts".to_string(),
                _ => one_line(event.text.as_deref().unwrap_or_default()),
            },
            role: role.clone(),
            term: *term,
            with: self.with(index),
            changes: changes.clone(),
            causes,
            sent_by: of_message.then_some(event.cause),
        }
    }

    /// If a message caused a role change at `index`, returns the kind of that message and the nodes
    /// that sent that kind since the previous role change.
    fn with(&self, index: usize) -> Option<(String, Vec<String>)> {
        let noted = &self.noted[index];
        noted.role.as_ref()?;
        // A new role becomes visible only with the handler's last effect, so go back to the event
        // that ran the handler.
        let handler = match noted.event.kind {
            EventKind::Effect | EventKind::Idle => self.index(noted.event.cause)?,
            _ => index,
        };
        let EventKind::Deliver { .. } = self.noted[handler].event.kind else { return None };
        let word =
            |noted: &Noted| word(noted.event.text.as_deref().unwrap_or_default()).to_string();
        let wanted = word(&self.noted[handler]);
        let mut senders = Vec::new();
        let mut at = Some(handler);
        while let Some(noted) = at.map(|at| &self.noted[at]) {
            if noted.role.is_some() && noted.event.id != self.noted[index].event.id {
                break;
            }
            if let EventKind::Deliver { from, .. } = noted.event.kind
                && word(noted) == wanted
            {
                senders.push(from);
            }
            at = noted.before;
        }
        senders.sort_unstable();
        senders.dedup();
        Some((wanted, senders.into_iter().map(|id| self.names[&id].clone()).collect()))
    }

    fn words(&self, event: &Event) -> String {
        let name = |id: NodeId| self.names.get(&id).map_or("", String::as_str);
        let place = match (event.kind, event.place) {
            (EventKind::Deliver { from, .. }, Some(to)) | (EventKind::Lost { from, to, .. }, _) => {
                format!("{} -> {}", name(from), name(to))
            }
            (_, Some(place)) => name(place).to_string(),
            (_, None) => "storm".to_string(),
        };
        format!("{place}  {}", event.words())
    }
}

pub(crate) fn step_kind(event: &Event) -> StepKind {
    match event.kind {
        EventKind::Deliver { .. } if event.place.is_some_and(NodeId::is_client) => StepKind::Answer,
        EventKind::Deliver { .. } => StepKind::Delivery,
        EventKind::Lost { .. } => StepKind::Loss,
        EventKind::Timer => StepKind::Timer,
        EventKind::Invoke | EventKind::Retry => StepKind::Call,
        EventKind::Begin { .. } | EventKind::Turn { .. } => StepKind::Fault,
        EventKind::End { .. } => StepKind::FaultEnd,
        EventKind::Start { .. } => StepKind::Boot,
        EventKind::Crash => StepKind::Crash,
        EventKind::Pause => StepKind::Pause,
        EventKind::Resume => StepKind::Resume,
        EventKind::Synced
        | EventKind::Effect
        | EventKind::Idle
        | EventKind::Session { .. }
        | EventKind::Resend { .. }
        | EventKind::TimedOut
        | EventKind::Skip { .. }
        | EventKind::Operate
        | EventKind::Calm => StepKind::Other,
    }
}

impl Step {
    /// Describes the step, for example `n4 becomes leader, term 4 after Vote from n3, n5`.
    #[must_use]
    pub fn sentence(&self) -> String {
        let place = self.place.as_deref().unwrap_or("the storm");
        let peer = self.peer.as_deref().unwrap_or("nobody");
        let word = self.word();
        let because = match (&self.with, self.kind) {
            (Some((message, senders)), _) => {
                format!(" after {message} from {}", senders.join(", "))
            }
            (None, StepKind::Timer) => format!(" when its {word} timer fires"),
            (None, _) => String::new(),
        };
        let role = self.role.as_ref().filter(|_| self.kind != StepKind::Boot);
        if let Some(role) = role.filter(|role| !role.is_empty()) {
            let term = if self.term > 0 { format!(", term {}", self.term) } else { String::new() };
            return format!("{place} becomes {role}{term}{because}");
        }
        let changed = self.changed();
        match self.kind {
            StepKind::Fault | StepKind::FaultEnd => self.text.clone(),
            StepKind::Delivery => format!("{place} receives {word} from {peer}{changed}"),
            StepKind::Loss => format!("{word} from {place} to {peer} is lost"),
            StepKind::Timer => format!("{place}'s {word} timer fires{changed}"),
            StepKind::Call => format!("{place} invokes {}", self.text),
            StepKind::Answer => format!("{peer} replies to {place}: {}", self.text),
            StepKind::Boot => format!("{place} {}{changed}", self.text),
            StepKind::Crash => format!("{place} crashes"),
            StepKind::Pause => format!("{place} pauses"),
            StepKind::Resume => format!("{place} resumes"),
            StepKind::Other if self.text.is_empty() => {
                format!("{place} updates its state{changed}")
            }
            StepKind::Other => format!("{place} {}{changed}", self.text),
        }
    }

    /// Returns true if this step is a fault whose description already covers the crash step
    /// `other`.
    #[must_use]
    pub fn tells(&self, other: &Step) -> bool {
        if (self.kind, other.kind) != (StepKind::Fault, StepKind::Crash) || self.at != other.at {
            return false;
        }
        let mut words = self.text.split(|letter: char| !letter.is_alphanumeric());
        words.any(|word| Some(word) == other.place.as_deref())
    }

    /// Returns the first word of the step's text, which is the message kind or timer name.
    #[must_use]
    pub fn word(&self) -> &str {
        word(&self.text)
    }

    /// Formats up to four view changes, for example `: term 3 -> 4, vote n1 -> n4`.
    fn changed(&self) -> String {
        let one = |change: &Change| match change.before.as_str() {
            "" => format!("{} {}", change.field, change.after),
            before => format!("{} {before} -> {}", change.field, change.after),
        };
        let all: Vec<String> = self.changes.iter().take(4).map(one).collect();
        if all.is_empty() { String::new() } else { format!(": {}", all.join(", ")) }
    }
}

fn word(text: &str) -> &str {
    let end = text.find(|letter: char| !letter.is_alphanumeric() && letter != '_');
    &text[..end.unwrap_or(text.len())]
}
