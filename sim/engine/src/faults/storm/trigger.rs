//! Triggers: conditions on node activity that start or end a fault.
//!
//! A trigger fires at most once, at a time and node that depend on the run. In a run without
//! triggers, the overhead is one branch per handler and per step.

use super::pin::StartPoint;
use super::{Storm, System};
use crate::base::ids::{EventId, NodeId, Time};
use crate::base::sorted::{VecMap, VecSet};
use crate::base::view::View;
use crate::config::plan::Plan;
use crate::config::scenario::fault::{Point, Target, Trigger};
use crate::config::scenario::target::Selector;
use crate::env::disk::{Ticket, matches_file_pattern};

/// A trigger that has not fired.
#[derive(Debug)]
pub(super) struct ArmedTrigger {
    pub(super) fault: u32,
    pub(super) trigger: Trigger,
    /// The nodes whose membership in `matching_nodes` no later handler can change.
    settled_nodes: VecSet<NodeId>,
    /// Number of times that the trigger's condition has matched.
    count: u64,
    /// The watched role or field value of each node when its last handler returned.
    last_values: VecMap<NodeId, String>,
    /// The nodes whose current handler matches the trigger.
    matching_nodes: VecSet<NodeId>,
    /// Whether the sync in progress matches the trigger.
    sync_matches: bool,
    /// Asynchronous syncs that will count as a match when their node is notified of completion.
    pending_syncs: VecSet<(NodeId, Ticket)>,
}

/// Creates an armed trigger for each fault in the plan that has a `when` condition.
pub(super) fn arm_triggers(plan: &Plan) -> Vec<ArmedTrigger> {
    let mut armed = Vec::new();
    for (index, fault) in plan.faults.iter().enumerate() {
        if let Some(trigger) = &fault.when {
            armed.push(ArmedTrigger::new(index as u32, trigger.clone()));
        }
    }
    armed
}

/// The input of a handler, in the type-erased form that triggers match against.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HandlerInput {
    /// The kind of event, which is one of
    /// [`HANDLER_EVENTS`](crate::scenario::fault::HANDLER_EVENTS).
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

impl ArmedTrigger {
    pub(super) fn new(fault: u32, trigger: Trigger) -> ArmedTrigger {
        ArmedTrigger {
            fault,
            trigger,
            settled_nodes: VecSet::new(),
            count: 0,
            last_values: VecMap::new(),
            matching_nodes: VecSet::new(),
            sync_matches: false,
            pending_syncs: VecSet::new(),
        }
    }

    /// Returns the role or field value that the trigger's `changed` key watches.
    fn watched_value<'v>(&self, view: &'v View) -> Option<&'v str> {
        if self.trigger.role.is_some() {
            Some(view.shown_role())
        } else {
            self.trigger.field_test()?.value(view)
        }
    }

    /// Stores `view` as the baseline against which `changed` compares the node's next view.
    pub(super) fn set_baseline(&mut self, node: NodeId, view: &View) {
        let value = self.watched_value(view).unwrap_or_default();
        self.last_values.insert(node, value.to_string());
    }

    /// Returns true if a handler's input and marks and the node's view match the trigger.
    pub(super) fn matches_handler(
        &mut self,
        node: NodeId,
        view: &View,
        input: &HandlerInput,
        marks: &[&str],
    ) -> bool {
        let Trigger { event, role, message, prints, changed, point, .. } = &self.trigger;
        let value = self.watched_value(view).unwrap_or_default().to_string();
        let before = self.last_values.insert(node, value.clone());
        let is_new = before.as_ref() != Some(&value) && (before.is_some() || role.is_some());
        let sends = point.is_some_and(Point::is_send);
        let is_event = |event: &String| *event == input.event || marks.contains(&event.as_str());
        event.as_ref().is_none_or(is_event)
            && role.as_ref().is_none_or(|role| *role == view.shown_role())
            && self.trigger.field_test().is_none_or(|test| test.evaluate(view) == Some(true))
            && prints.as_ref().is_none_or(|text| view.prints().contains(text))
            && self.trigger.assertion.as_ref().is_none_or(|id| view.has_reached(id))
            && (sends || message.is_none() || *message == input.message)
            && (!changed || is_new)
    }

    /// Returns true if a handler neither fires the trigger nor changes its state. May return false
    /// in doubt. `has_role` tests the node's current role.
    fn ignores_handler(
        &self,
        node: NodeId,
        input: &HandlerInput,
        marks: &[&str],
        has_role: &mut dyn FnMut(&str) -> bool,
    ) -> bool {
        let trigger = &self.trigger;
        if trigger.changed {
            let last = self.last_values.get(&node).filter(|_| trigger.role.is_some());
            return trigger.point.is_none() && last.is_some_and(|last| has_role(last));
        }
        if trigger.point.is_none() {
            let is_other = |event: &String| *event != input.event && !marks.contains(&&**event);
            return trigger.event.as_ref().is_some_and(is_other);
        }
        input.ticket.is_none() && self.settled_nodes.contains(&node)
    }

    /// Returns true if a step is at the point that the trigger waits for. Which files a sync covers
    /// is determined before the sync runs, because their writes are still unsynced then.
    fn matches_step(
        &mut self,
        system: &dyn System,
        node: NodeId,
        step: &Step,
        after: bool,
    ) -> bool {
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
            // Starting an asynchronous sync makes nothing durable. A trigger that waits for the
            // point after the sync therefore matches only when the node is notified of completion.
            Step::SyncBegun(_) => !point.is_send() && !after && covers(),
            Step::Sync(_) if after => point.is_after() && std::mem::take(&mut self.sync_matches),
            Step::Sync(synced) => {
                let is_match = !point.is_send()
                    && match (synced, file) {
                        (Some(synced), Some(file)) => {
                            matches_file_pattern(file, synced) && system.has_unsynced(node, synced)
                        }
                        _ => covers(),
                    };
                if point.is_after() {
                    self.sync_matches = is_match;
                    return false;
                }
                is_match
            }
        }
    }

    /// Records a match. Returns true if this is the `nth` match, which fires the trigger.
    pub(super) fn record_match(&mut self) -> bool {
        self.count += 1;
        self.count == self.trigger.nth.unwrap_or(1)
    }

    pub(super) fn is_within_deadline(&self, now: Time) -> bool {
        self.trigger.within.is_none_or(|within| now <= Time::ZERO + within)
    }
}

/// Returns true if a trigger waits for a step, and matches either all handlers of a node or none.
fn depends_only_on_node(trigger: &Trigger, system: &dyn System) -> bool {
    let Trigger { event, role, field, message, prints, assertion, point, .. } = trigger;
    point.is_some_and(|point| point.is_send() || message.is_none())
        && [event, role, field, prints, assertion].iter().all(|condition| condition.is_none())
        && watches_fixed_nodes(trigger, system)
}

/// Returns true if the set of nodes that a trigger watches is known before the run.
pub(super) fn watches_fixed_nodes(trigger: &Trigger, system: &dyn System) -> bool {
    let is_fixed = |selector: &String| {
        let selector = Selector::parse(selector, system.roster(), system.roles());
        matches!(selector, Some(Selector::Name(_) | Selector::Kind(_)))
    };
    trigger.nodes.iter().flat_map(Target::selectors).all(is_fixed)
}

impl Storm {
    /// Returns true if [`Storm::on_handler_returned`] would do nothing. This is much cheaper than
    /// that call, which builds the node's view.
    pub(crate) fn ignores_handler(
        &self,
        node: NodeId,
        input: &HandlerInput,
        marks: &[&str],
        has_role: &mut dyn FnMut(&str) -> bool,
    ) -> bool {
        self.waiting.is_empty()
            && self.after_handler.is_empty()
            && self.untested.is_empty()
            && self
                .armed
                .iter()
                .chain(&self.ending)
                .all(|armed| armed.ignores_handler(node, input, marks, has_role))
    }

    /// Returns true if a trigger waits for a received message of some kind.
    pub(crate) fn waits_for_received_kind(&self) -> bool {
        self.armed_triggers()
            .chain(self.ending.iter().map(|armed| &armed.trigger))
            .any(|it| it.message.is_some() && !it.point.is_some_and(Point::is_send))
    }

    /// Returns true if a trigger waits for a send of `node` whose kind `is_kind` accepts.
    pub(crate) fn waits_for_send(&self, node: NodeId, is_kind: &dyn Fn(&str) -> bool) -> bool {
        let mut sends = self.step_triggers(node).filter(|it| it.point.is_some_and(Point::is_send));
        sends.any(|trigger| trigger.message.as_deref().is_none_or(is_kind))
    }

    /// Returns true if a trigger waits for a sync of `node`.
    pub(crate) fn waits_for_sync(&self, node: NodeId) -> bool {
        self.step_triggers(node).any(|trigger| trigger.point.is_some_and(|point| !point.is_send()))
    }

    fn step_triggers(&self, node: NodeId) -> impl Iterator<Item = &Trigger> {
        let matching = self.armed.iter().filter(move |armed| armed.matching_nodes.contains(&node));
        matching.map(|armed| &armed.trigger)
    }

    #[inline]
    pub(super) fn armed_triggers(&self) -> impl Iterator<Item = &Trigger> {
        self.armed.iter().map(|armed| &armed.trigger)
    }

    /// Evaluates the armed triggers after a handler has returned, and fires those that match.
    pub(super) fn check_handler_triggers(
        &mut self,
        system: &mut dyn System,
        node: NodeId,
        event: EventId,
        input: &HandlerInput,
        marks: &[&str],
    ) {
        let view = system.view(node);
        let now = system.now();
        let mut fired = Vec::new();
        let mut triggers = std::mem::take(&mut self.armed);
        for armed in &mut triggers {
            let is_match = armed.matches_handler(node, &view, input, marks)
                && self.trigger_applies_to(&*system, &armed.trigger, node, &view)
                && armed.is_within_deadline(now);
            let synced =
                input.ticket.is_some_and(|ticket| armed.pending_syncs.remove(&(node, ticket)));
            if is_match {
                armed.matching_nodes.insert(node);
            } else {
                armed.matching_nodes.remove(&node);
            }
            if depends_only_on_node(&armed.trigger, &*system) {
                armed.settled_nodes.insert(node);
            }
            let at_trigger_point = if armed.trigger.point.is_none() { is_match } else { synced };
            if at_trigger_point && armed.record_match() {
                fired.push(armed.fault);
            }
        }
        self.armed = triggers;
        self.fire_triggers(system, &fired, node, StartPoint::Handler(event));
    }

    /// Returns true if the trigger's node selectors include `node`.
    pub(super) fn trigger_applies_to(
        &self,
        system: &dyn System,
        trigger: &Trigger,
        node: NodeId,
        view: &View,
    ) -> bool {
        let roster = system.roster();
        let selectors = trigger.nodes.as_ref().map_or(&[][..], Target::selectors);
        let selects_node =
            |selector: &String| match Selector::parse(selector, roster, system.roles()) {
                Some(Selector::All) => true,
                Some(Selector::Name(name)) => name == node,
                Some(Selector::Kind(kind)) => {
                    roster.members_of(kind).into_iter().flatten().any(|member| member == node)
                }
                Some(Selector::Role(role)) => view.shown_role() == role,
                Some(Selector::Zone(zone)) => roster.zone_of(node) == Some(zone),
                Some(Selector::Bound(name)) => {
                    self.bound.get(name).is_some_and(|bound| bound.contains(&node))
                }
                Some(Selector::Random(_) | Selector::Others | Selector::It | Selector::Spare)
                | None => false,
            };
        selectors.is_empty() || selectors.iter().any(selects_node)
    }

    /// Evaluates the armed triggers just before or just after a node's step. `steps` is the number
    /// of steps that the node has performed.
    pub fn on_step(
        &mut self,
        system: &mut dyn System,
        node: NodeId,
        step: &Step,
        after: bool,
        steps: u64,
    ) {
        let now = system.now();
        let mut fired = Vec::new();
        for armed in self.armed.iter_mut().filter(|armed| armed.matching_nodes.contains(&node)) {
            if !armed.is_within_deadline(now) || !armed.matches_step(&*system, node, step, after) {
                continue;
            }
            let point = armed.trigger.point;
            if let Step::SyncBegun(ticket) = step
                && point.is_some_and(Point::is_after)
            {
                armed.pending_syncs.insert((node, *ticket));
            } else if armed.record_match() {
                fired.push(armed.fault);
            }
        }
        let start_point =
            if after { StartPoint::AfterStep(steps) } else { StartPoint::BeforeStep(steps + 1) };
        self.fire_triggers(system, &fired, node, start_point);
    }

    fn fire_triggers(
        &mut self,
        system: &mut dyn System,
        fired: &[u32],
        trigger_node: NodeId,
        start_point: StartPoint,
    ) {
        for index in fired.iter().copied() {
            self.armed.retain(|armed| armed.fault != index);
            let state = &mut self.faults[index as usize];
            state.trigger_node = Some(trigger_node);
            if let Some(delay) = state.fault.delay.filter(|_| !state.has_waited) {
                let at = system.now() + state.timing.span(delay);
                self.schedule_fault(system, index, at);
            } else if state.has_waited && state.fault.at_site.is_some() {
                // Queue the fault, so that what the program sent before it stalled goes out first.
                let now = system.now();
                self.schedule_fault(system, index, now);
            } else {
                state.start_point = start_point;
                self.begin_fault(system, index);
            }
        }
    }
}
