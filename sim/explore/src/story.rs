//! Builds the story of a violation: a short list of events with the violation, its witnesses, their
//! causes, and the preceding faults and role changes. A short run is shown in full.
//!
//! Invariant: the story contains only real events, in the order of the run. Only a window of recent
//! events is buffered, regardless of the length of the run.

use crate::text::shortened;
use squall_engine::event::{Event, EventKind};
use squall_engine::ids::{EventId, NodeId, Time};
use squall_engine::sim::Violation;
use squall_engine::subject::Report;
use squall_engine::trace::{Reader, Recorded, Scene};
use std::collections::{BTreeMap, BTreeSet};

/// Number of events before the violation that are considered for the story.
const WINDOW: u64 = 5_000;
/// Maximum number of events in a story, unless the violation has many witnesses.
const MOST: usize = 8;
/// Number of context events to show in addition to the violation and its witnesses.
const BESIDE: usize = 4;
/// Runs that fail within this many events are shown in full. Also the maximum number of witnesses
/// shown.
const WHOLE: usize = 20;
/// Number of events shown from the start of a run.
const BEGINNING: usize = 12;
/// Default width of a story line, in columns.
pub const WIDTH: usize = 110;
/// Minimum number of events in a story, if the run has that many.
const FEWEST: usize = 5;

/// A trace reader that collects the events for the [`Story`] of a violation.
#[derive(Debug)]
pub struct Teller {
    violation: EventId,
    witnesses: Vec<EventId>,
    last: EventId,
    seen: BTreeMap<EventId, Seen>,
    /// Nodes that had an event before the start of the window.
    nodes: BTreeSet<NodeId>,
    roles: BTreeMap<NodeId, Role>,
    changed: Vec<EventId>,
    struck: Vec<EventId>,
}

#[derive(Debug)]
struct Seen {
    at: Time,
    cause: EventId,
    node: Option<NodeId>,
    place: String,
    text: String,
    /// Description of the role change caused by this event, if any.
    turn: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Role {
    name: String,
    role: String,
    term: u64,
}

impl Role {
    fn of(node: NodeId, scene: &dyn Scene) -> Option<Role> {
        let view = scene.view(node)?;
        let role = view.shown_role().to_string();
        (!role.is_empty()).then(|| Role { name: scene.name(node), role, term: view.term() })
    }

    /// Formats the role, for example `n4 is leader, term 4`.
    fn told(&self) -> String {
        let Role { name, role, term } = self;
        match term {
            0 => format!("{name} is {role}"),
            _ => format!("{name} is {role}, term {term}"),
        }
    }
}

impl Teller {
    /// Creates a builder for the story of `violation`.
    #[must_use]
    pub fn new(violation: &Violation) -> Teller {
        let last = violation.witnesses.iter().copied().fold(violation.event, EventId::max);
        Teller {
            violation: violation.event,
            witnesses: violation.witnesses.clone(),
            last,
            seen: BTreeMap::new(),
            nodes: BTreeSet::new(),
            roles: BTreeMap::new(),
            changed: Vec::new(),
            struck: Vec::new(),
        }
    }

    /// Builds the story. The reports of the original run and the rerun are compared to detect
    /// nondeterminism.
    #[must_use]
    pub fn story(self, first: &Report, second: &Report) -> Story {
        let chosen = self.choose(&first.history);
        let line = |(id, seen): (&EventId, &Seen)| StoryLine {
            id: *id,
            at: seen.at,
            place: seen.place.clone(),
            text: seen.text.clone(),
            aside: seen.turn.clone().or_else(|| answered(&first.history, *id)),
        };
        let told = self.seen.iter().filter(|(id, _)| chosen.contains(id)).map(line).collect();
        let roles = roles_in_words(&self.roles);
        let same = first.outcome.digest == second.outcome.digest;
        Story { violation: self.violation, told, roles, same }
    }

    fn choose(&self, history: &[Recorded]) -> BTreeSet<EventId> {
        if self.last.0 <= WHOLE as u64 {
            return self.seen.keys().copied().collect();
        }
        let named = self.witnesses.iter().take(WHOLE).chain([&self.violation]).copied();
        let mut chosen: BTreeSet<EventId> = named.collect();
        let most = MOST.max(chosen.len() + BESIDE);
        let wanted = self.by_importance().into_iter().filter(|id| self.seen.contains_key(id));
        for id in wanted {
            if chosen.len() < most {
                chosen.insert(id);
            }
        }
        // If a response has no conflicting witness, it contradicts earlier responses, so show the
        // most recent of them.
        let answers = || history.iter().filter_map(|operation| operation.completed);
        if self.witnesses.len() < 2 && answers().any(|answer| answer == self.violation) {
            let told: BTreeSet<EventId> = answers().filter(|at| *at < self.violation).collect();
            let seen = told.into_iter().rev().filter(|at| self.seen.contains_key(at));
            let room = most.saturating_sub(chosen.len());
            chosen.extend(seen.take(room));
        }
        let place = self.seen.get(&self.violation).and_then(|seen| seen.node);
        let before = self.seen.range(..self.violation).rev();
        let nearby = before.filter(|(_, seen)| place.is_none() || seen.node == place);
        for (id, _) in nearby.take(FEWEST) {
            if chosen.len() < FEWEST {
                chosen.insert(*id);
            }
        }
        chosen
    }

    /// Returns the candidate context events for the story, most important first.
    fn by_importance(&self) -> Vec<EventId> {
        let causes = self.causes(self.violation);
        let mut wanted: Vec<EventId> = causes.iter().take(2).copied().collect();
        wanted.extend(self.latest(&self.changed, 1));
        wanted.extend(self.latest(&self.struck, 1));
        wanted.extend(self.latest(&self.changed, 2));
        wanted.extend(self.latest(&self.struck, 2));
        wanted.extend(causes.iter().skip(2).take(2));
        wanted.extend(self.witnesses.iter().flat_map(|witness| self.causes(*witness)).take(2));
        wanted
    }

    /// Returns the chain of causes of an event, starting with the direct cause.
    fn causes(&self, of: EventId) -> Vec<EventId> {
        let cause = |id: &EventId| self.seen.get(id).map(|seen| seen.cause);
        std::iter::successors(cause(&of), cause)
            .take_while(|id| *id != EventId::BEGINNING)
            .collect()
    }

    fn latest(&self, events: &[EventId], count: usize) -> Vec<EventId> {
        let before = events.iter().rev().filter(|id| **id <= self.violation);
        before.take(count).copied().collect()
    }

    /// Updates the role of the event's node. Returns a description if the role changed.
    fn note_role(&mut self, event: &Event, scene: &dyn Scene) -> Option<String> {
        let node = event.place.filter(|place| !place.is_client())?;
        let Some(role) = Role::of(node, scene) else {
            if matches!(event.kind, EventKind::Crash) {
                self.roles.remove(&node);
            }
            return None;
        };
        let old = self.roles.insert(node, role.clone());
        let boots = matches!(event.kind, EventKind::Start { .. });
        let turned = !boots && old.is_none_or(|old| old.role != role.role);
        turned.then(|| {
            self.changed.push(event.id);
            role.told()
        })
    }
}

impl Reader for Teller {
    fn event(&mut self, event: &Event, scene: &dyn Scene) {
        if event.id > self.last {
            return;
        }
        let in_window = event.id.0 + WINDOW > self.violation.0;
        let strikes = matches!(event.kind, EventKind::Begin { .. });
        if strikes {
            self.struck.push(event.id);
        }
        if !in_window {
            self.nodes.extend(event.place.filter(|place| !place.is_client()));
        } else if !self.nodes.is_empty() {
            let roles = std::mem::take(&mut self.nodes);
            let known = roles.into_iter().filter_map(|node| Some((node, Role::of(node, scene)?)));
            self.roles = known.collect();
        }
        let turn = if in_window && event.id <= self.violation {
            self.note_role(event, scene)
        } else {
            None
        };
        if in_window || strikes || self.witnesses.contains(&event.id) {
            let (place, text) = (place(event, scene), event.words());
            let (at, cause, node) = (event.at, event.cause, event.place);
            self.seen.insert(event.id, Seen { at, cause, node, place, text, turn });
        }
    }
}

/// Formats the client operation that completed at `event`, if any, for example `c5: Read x = nil`.
fn answered(history: &[Recorded], event: EventId) -> Option<String> {
    let done = history.iter().find(|operation| operation.completed == Some(event))?;
    let Recorded { process, operation, .. } = done;
    match &done.answer {
        Some(answer) => Some(format!("{process}: {operation} = {answer}")),
        None => Some(format!("{process}: {operation} {}", done.ended)),
    }
}

/// Returns one string per role that lists its nodes, for example `leader n1 (term 3) n4 (term 4)`
/// or `follower n2 n3`.
fn roles_in_words(roles: &BTreeMap<NodeId, Role>) -> Vec<String> {
    let mut by_role: BTreeMap<&str, Vec<&Role>> = BTreeMap::new();
    for role in roles.values() {
        by_role.entry(&role.role).or_default().push(role);
    }
    let one = |role: &&Role| match role.term {
        0 => role.name.clone(),
        term => format!("{} (term {term})", role.name),
    };
    let mut items: Vec<(usize, String)> = Vec::new();
    for (role, holders) in by_role {
        let told = match holders.len() {
            0..=6 => holders.iter().map(one).collect::<Vec<_>>().join(" "),
            many => format!("{many} nodes"),
        };
        items.push((holders.len(), format!("{role} {told}")));
    }
    items.sort_by_key(|(holders, _)| *holders);
    items.into_iter().map(|(_, item)| item).collect()
}

/// A short account of the events that led to a violation.
#[derive(Clone, Debug)]
pub struct Story {
    violation: EventId,
    told: Vec<StoryLine>,
    /// The nodes in each role at the time of the violation, one string per role.
    pub roles: Vec<String>,
    /// Whether the rerun had the same digest as the original run.
    pub same: bool,
}

#[derive(Clone, Debug)]
struct StoryLine {
    id: EventId,
    at: Time,
    place: String,
    text: String,
    /// Description of the role change or the operation that completed at this event.
    aside: Option<String>,
}

impl Story {
    /// Formats one event per line, in aligned columns, truncated to `width`. The line of the
    /// violation is marked with `>` and passed through `highlight`.
    #[must_use]
    pub fn lines(&self, width: usize, stressed: impl Fn(&str) -> String) -> Vec<String> {
        aligned(&self.told, Some(self.violation), width, stressed)
    }
}

fn aligned(
    told: &[StoryLine],
    violation: Option<EventId>,
    room: usize,
    stressed: impl Fn(&str) -> String,
) -> Vec<String> {
    let width = |of: fn(&StoryLine) -> usize| told.iter().map(of).max().unwrap_or(0);
    let ids = width(|line| line.id.to_string().len());
    let times = width(|line| line.at.to_string().len());
    let places = width(|line| line.place.chars().count());
    let line = |line: &StoryLine| {
        let StoryLine { id, at, place, .. } = line;
        let here = Some(*id) == violation;
        let mark = if here { ">" } else { " " };
        let front = format!("  {mark} {id:>ids$}  {at:>times$}  {place:<places$}  ");
        let aside = line.aside.as_ref().map(|aside| format!("  <- {aside}")).unwrap_or_default();
        let taken = front.chars().count() + aside.chars().count();
        let text = shortened(&line.text, room.saturating_sub(taken).max(20));
        let whole = format!("{front}{text}{aside}");
        if here { stressed(whole.trim_end()) } else { whole.trim_end().to_string() }
    };
    told.iter().map(line).collect()
}

/// A trace reader that records the first events of a run.
#[derive(Debug, Default)]
pub struct Beginning(Vec<StoryLine>);

impl Beginning {
    /// Formats one event per line, in aligned columns.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        aligned(&self.0, None, WIDTH, str::to_string)
    }
}

impl Reader for Beginning {
    fn event(&mut self, event: &Event, scene: &dyn Scene) {
        if self.0.len() < BEGINNING {
            let (id, at, text) = (event.id, event.at, event.words());
            self.0.push(StoryLine { id, at, place: place(event, scene), text, aside: None });
        }
    }
}

/// Formats the location of an event: a participant's name, `n1 -> c1` for a message, or `storm` for
/// a cluster-wide event.
#[must_use]
pub fn place(event: &Event, scene: &dyn Scene) -> String {
    match (event.kind, event.place) {
        (EventKind::Deliver { from, .. }, Some(place)) => {
            format!("{} -> {}", scene.name(from), scene.name(place))
        }
        (EventKind::Lost { from, to, .. }, _) => {
            format!("{} -> {}", scene.name(from), scene.name(to))
        }
        (_, Some(place)) => scene.name(place),
        (_, None) => "storm".to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;

    /// A non-linearizable response has no conflicting witness, so the story shows the preceding
    /// responses.
    #[test]
    fn an_answer_that_nothing_contradicts_is_told_with_those_before_it() {
        let violation = Violation {
            property: "linearizable".to_string(),
            reason: "no-order".to_string(),
            sentence: String::new(),
            event: EventId(100),
            at: Time::ZERO,
            witnesses: vec![EventId(90)],
        };
        let mut teller = Teller::new(&violation);
        teller.seen = (1..=100).map(|id| (EventId(id), nothing())).collect();
        let answered = |id: u64| Recorded {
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
        let chosen = |history: &[Recorded]| -> Vec<u64> {
            teller.choose(history).into_iter().map(|id| id.0).collect()
        };
        let history: Vec<Recorded> = (1..=10).map(|number| answered(10 * number)).collect();
        assert_eq!(chosen(&history), [40, 50, 60, 70, 80, 90, 100]);
        assert_eq!(chosen(&[]), [90, 97, 98, 99, 100], "expected the preceding events if the history is empty");
    }

    fn nothing() -> Seen {
        let (at, cause, place, text) =
            (Time::ZERO, EventId::BEGINNING, String::new(), String::new());
        Seen { at, cause, node: None, place, text, turn: None }
    }
}
