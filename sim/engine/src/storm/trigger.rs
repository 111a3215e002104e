//! Triggers: conditions on node activity that start a fault.
//!
//! A trigger fires at most once, at a time and node that depend on the run. In a run without
//! triggers, the overhead is one branch per handler and per step.

use super::pin::Place;
use super::{Storm, System};
use crate::disk::Ticket;
use crate::ids::{EventId, NodeId, Time};
use crate::plan::Plan;
use crate::scenario::fault::{Point, Target, Trigger};
use crate::scenario::target::Word;
use crate::view::View;
use std::collections::{BTreeMap, BTreeSet};

/// A trigger that has not fired.
#[derive(Debug)]
pub(super) struct Armed {
    fault: u32,
    trigger: Trigger,
    /// Number of times that the trigger's condition has matched.
    count: u64,
    /// The watched role or field value of each node when its last handler returned.
    shown: BTreeMap<NodeId, String>,
    /// The nodes whose current handler matches the trigger.
    open: BTreeSet<NodeId>,
    /// Whether the sync in progress matches the trigger.
    covered: bool,
    /// Asynchronous syncs that will count as a match when their node is notified of completion.
    begun: BTreeSet<(NodeId, Ticket)>,
}

/// Creates an armed trigger for each fault in the plan that has a `when` condition.
pub(super) fn armed(plan: &Plan) -> Vec<Armed> {
    let mut armed = Vec::new();
    for (number, fault) in plan.faults.iter().enumerate() {
        if let Some(trigger) = &fault.when {
            armed.push(Armed {
                fault: number as u32,
                trigger: trigger.clone(),
                count: 0,
                shown: BTreeMap::new(),
                open: BTreeSet::new(),
                covered: false,
                begun: BTreeSet::new(),
            });
        }
    }
    armed
}

/// The input of a handler, in the type-erased form that triggers match against.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HandlerInput {
    /// The kind of event, which is one of [`TOLD`](crate::scenario::fault::TOLD).
    pub event: &'static str,
    /// The kind of the received message, if the input is a message.
    pub message: Option<String>,
    /// The ticket of the completed asynchronous sync, if the input is a sync completion.
    pub ticket: Option<Ticket>,
}

/// A send or sync performed by a node, in the form that triggers match against.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// The node sends a message of the given kind.
    Send(String),
    /// A sync completes, for one file or (if `None`) for the whole disk.
    Sync(Option<Box<str>>),
    /// An asynchronous sync starts. It covers all earlier writes.
    SyncBegun(Ticket),
}

impl Armed {
    /// Returns true if a handler's input and marks and the node's view match the trigger.
    fn counts_handler(
        &mut self,
        node: NodeId,
        view: &View,
        input: &HandlerInput,
        marks: &[&str],
    ) -> bool {
        let Trigger { event, role, field, message, prints, changed, point, .. } = &self.trigger;
        let shown = match (role, field) {
            (Some(_), _) => view.shown_role().to_string(),
            (None, Some(field)) => value_of(view, field).unwrap_or_default(),
            (None, None) => String::new(),
        };
        let before = self.shown.insert(node, shown.clone());
        let is_new = before.as_ref() != Some(&shown) && (before.is_some() || role.is_some());
        let sends = point.is_some_and(Point::is_send);
        let is_event = |event: &String| *event == input.event || marks.contains(&event.as_str());
        event.as_ref().is_none_or(is_event)
            && role.as_ref().is_none_or(|role| *role == view.shown_role())
            && field.as_ref().is_none_or(|field| shows(view, field))
            && prints.as_ref().is_none_or(|text| view.prints().contains(text))
            && (sends || message.is_none() || *message == input.message)
            && (!changed || is_new)
    }

    /// Returns true if a step is at the point that the trigger waits for. The files that a sync
    /// covers are checked before the sync, while their writes are still unsynced.
    fn counts_step(&mut self, system: &dyn System, node: NodeId, step: &Step, after: bool) -> bool {
        let Trigger { point: Some(point), file, message, .. } = &self.trigger else {
            return false;
        };
        let covers = || file.as_ref().is_none_or(|file| system.has_unsynced(node, file));
        match step {
            Step::Send(kind) => {
                point.is_send()
                    && point.is_after() == after
                    && message.as_ref().is_none_or(|message| message == kind)
            }
            // Starting an asynchronous sync makes nothing durable. Its "after" point is when the
            // node is notified of completion.
            Step::SyncBegun(_) => !point.is_send() && !after && covers(),
            Step::Sync(_) if after => point.is_after() && std::mem::take(&mut self.covered),
            Step::Sync(synced) => {
                let named = match (synced, file) {
                    (Some(synced), Some(file)) => **synced == **file,
                    _ => true,
                };
                let counts = !point.is_send() && named && covers();
                if point.is_after() {
                    self.covered = counts;
                    return false;
                }
                counts
            }
        }
    }

    /// Records a match. Returns true if this is the `nth` match, which fires the trigger.
    fn pull(&mut self) -> bool {
        self.count += 1;
        self.count == self.trigger.nth.unwrap_or(1)
    }

    fn is_in_time(&self, now: Time) -> bool {
        self.trigger.within.is_none_or(|within| now <= Time::ZERO + within)
    }
}

/// Returns the value of the view field named by a pattern such as `term` or `term=5`.
fn value_of(view: &View, field: &str) -> Option<String> {
    let name = field.split_once('=').map_or(field, |(name, _)| name).trim();
    view.fields().find(|(other, _)| *other == name).map(|(_, value)| value.to_string())
}

/// Returns true if the view has the field and, for a `name=value` pattern, the given value.
fn shows(view: &View, field: &str) -> bool {
    let wanted = field.split_once('=').map(|(_, value)| value.trim());
    value_of(view, field).is_some_and(|value| wanted.is_none_or(|wanted| wanted == value))
}

impl Storm {
    /// Evaluates the armed triggers after a handler has returned, and fires those that match.
    pub(super) fn pull_triggers(
        &mut self,
        system: &mut dyn System,
        node: NodeId,
        event: EventId,
        input: &HandlerInput,
        marks: &[&str],
    ) {
        let view = system.view(node);
        let now = system.now();
        let mut pulled = Vec::new();
        let mut triggers = std::mem::take(&mut self.armed);
        for armed in &mut triggers {
            let counts = armed.counts_handler(node, &view, input, marks)
                && self.is_watched(&*system, &armed.trigger, node, &view)
                && armed.is_in_time(now);
            let synced = input.ticket.is_some_and(|ticket| armed.begun.remove(&(node, ticket)));
            if counts {
                armed.open.insert(node);
            } else {
                armed.open.remove(&node);
            }
            let here = if armed.trigger.point.is_none() { counts } else { synced };
            if here && armed.pull() {
                pulled.push(armed.fault);
            }
        }
        self.armed = triggers;
        self.fire(system, &pulled, node, Place::Handler(event));
    }

    /// Returns true if the trigger's node selectors include `node`.
    fn is_watched(
        &self,
        system: &dyn System,
        trigger: &Trigger,
        node: NodeId,
        view: &View,
    ) -> bool {
        let roster = system.roster();
        let words = trigger.nodes.as_ref().map_or(&[][..], Target::words);
        let is_meant = |word: &String| match Word::parse(word, roster, system.roles()) {
            Some(Word::All) => true,
            Some(Word::Name(name)) => name == node,
            Some(Word::Kind(kind)) => {
                roster.members_of(kind).into_iter().flatten().any(|member| member == node)
            }
            Some(Word::Role(role)) => view.shown_role() == role,
            Some(Word::Zone(zone)) => roster.zone_of(node) == Some(zone),
            Some(Word::Bound(name)) => {
                self.bound.get(name).is_some_and(|bound| bound.contains(&node))
            }
            Some(Word::Random(_) | Word::Others | Word::It | Word::Spare) | None => false,
        };
        words.is_empty() || words.iter().any(is_meant)
    }

    /// Evaluates the armed triggers just before or just after a node's step. `steps` is the number
    /// of steps that the node has performed.
    pub fn at_step(
        &mut self,
        system: &mut dyn System,
        node: NodeId,
        step: &Step,
        after: bool,
        steps: u64,
    ) {
        let now = system.now();
        let mut pulled = Vec::new();
        for armed in self.armed.iter_mut().filter(|armed| armed.open.contains(&node)) {
            if !armed.is_in_time(now) || !armed.counts_step(&*system, node, step, after) {
                continue;
            }
            let point = armed.trigger.point;
            if let Step::SyncBegun(ticket) = step
                && point.is_some_and(Point::is_after)
            {
                armed.begun.insert((node, *ticket));
            } else if armed.pull() {
                pulled.push(armed.fault);
            }
        }
        let place = if after { Place::AfterStep(steps) } else { Place::BeforeStep(steps + 1) };
        self.fire(system, &pulled, node, place);
    }

    fn fire(&mut self, system: &mut dyn System, pulled: &[u32], it: NodeId, place: Place) {
        for number in pulled.iter().copied() {
            self.armed.retain(|armed| armed.fault != number);
            let state = &mut self.faults[number as usize];
            state.it = Some(it);
            if let Some(delay) = state.fault.delay {
                let at = system.now() + state.timing.span(delay);
                self.schedule_fault(system, number, at);
            } else {
                state.place = place;
                self.begin(system, number);
            }
        }
    }
}
