//! The storm: schedules, injects and ends the faults of a run.
//!
//! The storm is independent of protocols and message types, and acts on the cluster through the
//! [`System`] trait. Each fault has its own random streams, so randomising its start time, targets
//! or duration affects nothing else. Faults end when the calm phase begins.

mod aim;
mod budget;
mod effect;
mod operator;
#[cfg(test)]
mod paper;
mod pin;
mod system;
mod trigger;

pub(crate) use aim::{Aim, Search, describe_cut};
pub(crate) use operator::{Operator, Wanted};
#[cfg(test)]
pub(crate) use paper::storm_on_paper;
pub use system::{Alarm, Slowness, System};
pub use trigger::{HandlerInput, Step};

use crate::decider::Decider;
use crate::event::EventKind;
use crate::faults::{InForce, Scene, Speeds};
use crate::ids::{EventId, NodeId, Time};
use crate::plan::Plan;
use crate::protocol::Reconfigured;
use crate::scenario::budget::Budget;
use crate::scenario::fault::Fault;
use crate::scenario::roster::Roster;
use crate::stream::{Stream, StreamKind, name_id};
use crate::units::{Span, SpanRange};
use pin::Place;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::rc::Rc;

/// The fault injector, which holds the state of every fault in a run.
#[derive(Default)]
pub struct Storm {
    faults: Vec<FaultState>,
    /// Start time of the calm phase, if the run has one.
    calm: Option<Time>,
    /// Time at which even the faults that continue through the calm phase end. Only set if the run
    /// is extended.
    last_end: Option<Time>,
    budget: Budget,
    /// Faults that are waiting for a node to take their target role.
    waiting: Vec<u32>,
    /// The nodes selected by faults, keyed by their `bind` name.
    bound: BTreeMap<String, Vec<NodeId>>,
    strikes: Vec<Strike>,
    /// Triggers that have not fired.
    armed: Vec<trigger::Armed>,
    /// Faults that start when a given event's handler returns, as (event, fault) pairs in
    /// descending order.
    handlers: Vec<(u64, u32)>,
    /// Faults deferred until a given event with the same timestamp has happened, as (event, fault)
    /// pairs in descending order.
    late: Vec<(u64, u32)>,
    /// The events that record skipped faults.
    skips: Vec<EventId>,
    /// The injected faults, with their times and targets resolved.
    pinned: Vec<Fault>,
    operator: Operator,
    speeds: Speeds,
}

/// The runtime state of one fault.
struct FaultState {
    fault: Rc<Fault>,
    /// Hash of the fault's name, which identifies the fault in the digest.
    id: u64,
    /// Random stream for the fault's start time and duration.
    timing: Stream,
    /// Random stream for choosing the fault's targets.
    whom: Stream,
    /// Random stream for the fault's effects on its targets.
    effect: Stream,
    /// The node that fired the fault's trigger.
    it: Option<NodeId>,
    place: Place,
    /// Sequence number of the queue entry that starts the fault, if the fault is scheduled by time.
    entry: u64,
    phase: Phase,
    /// The event that started the fault.
    begun: EventId,
    /// Latest time at which the fault ends.
    until: Time,
    /// Whether the calm phase ends the fault early.
    cut_short: bool,
    /// Index of the fault's record in `Storm::injections`.
    strike: usize,
    /// The state needed to undo the fault. Present while the fault is active.
    in_force: Option<Box<dyn InForce>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Planned,
    /// The fault is due, but is waiting for a node to take its target role.
    Waiting,
    /// The fault has been injected or skipped.
    Settled,
}

/// A record of a fault that was injected or skipped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Strike {
    /// The fault's name.
    pub fault: String,
    /// Index of the fault in the plan.
    pub number: u32,
    /// The fault's kind, as its key in the scenario file (such as `crash`).
    pub kind: String,
    /// The event at which the fault started or was skipped.
    pub event: EventId,
    /// Time at which the fault started or was skipped.
    pub at: Time,
    /// Time at which the fault ended, if it has ended.
    pub until: Option<Time>,
    /// Description of the fault's targets. Empty if the fault was skipped.
    pub whom: String,
    /// The reason why the fault was skipped, if it was.
    pub skipped: Option<String>,
    /// The reason why the fault had no effect even though it started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub no_effect: Option<String>,
}

impl FaultState {
    fn new(fault: &Fault, stream: &mut dyn FnMut(&str) -> Stream) -> FaultState {
        FaultState {
            id: name_id(&fault.name),
            timing: stream(&fault.name),
            whom: stream(&format!("{} whom", fault.name)),
            effect: stream(&format!("{} what", fault.name)),
            fault: Rc::new(fault.clone()),
            it: None,
            place: Place::Between,
            entry: 0,
            phase: Phase::Planned,
            begun: EventId::BEGINNING,
            until: Time::MAX,
            cut_short: false,
            strike: 0,
            in_force: None,
        }
    }
}

impl Storm {
    /// Returns an empty storm that replaces the real one while that is moved out of the simulator.
    pub(crate) fn lent() -> Storm {
        Storm::default()
    }

    /// Creates the storm for a plan, in its state before the run starts.
    #[must_use]
    pub fn new(plan: &Plan, roster: &Roster, decider: &mut dyn Decider) -> Storm {
        let mut stream = |name: &str| decider.stream(StreamKind::Fault, name_id(name));
        let handler = |(number, fault): (usize, &Fault)| Some((fault.handler?, number as u32));
        let mut handlers: Vec<_> = plan.faults.iter().enumerate().filter_map(handler).collect();
        handlers.sort_by_key(|handler| Reverse(*handler));
        let heading = &plan.scenario;
        let calm = Time::ZERO + heading.duration.saturating_sub(heading.calm);
        Storm {
            faults: plan.faults.iter().map(|fault| FaultState::new(fault, &mut stream)).collect(),
            calm: (heading.calm > Span::ZERO).then_some(calm),
            last_end: plan.checks.extend_the_run().then_some(Time::ZERO + heading.duration),
            budget: plan.budget.clone(),
            armed: trigger::armed(plan),
            handlers,
            operator: Operator::new(roster),
            ..Storm::default()
        }
    }

    /// Returns a record of each fault that has been injected or skipped.
    #[must_use]
    pub fn strikes(&self) -> &[Strike] {
        &self.strikes
    }

    /// Returns the faults injected so far, with their times and targets resolved, in start order.
    #[must_use]
    pub fn pinned(&self) -> &[Fault] {
        &self.pinned
    }

    /// Returns the names of the faults whose trigger has not fired.
    #[must_use]
    pub fn untriggered(&self) -> Vec<String> {
        let waits = |state: &&FaultState| state.fault.when.is_some() && state.it.is_none();
        self.faults.iter().filter(waits).map(|state| state.fault.name.clone()).collect()
    }

    /// Returns, for each node, whether the operator believes it to be a cluster member.
    #[must_use]
    pub fn members(&self) -> &[bool] {
        self.operator.members()
    }

    /// Returns true if any trigger is armed, and so may need to be notified of a handler's steps.
    #[inline]
    #[must_use]
    pub fn waits_for_steps(&self) -> bool {
        !self.armed.is_empty()
    }

    /// Returns true if any fault or trigger needs to be notified when a handler returns.
    #[inline]
    #[must_use]
    pub fn waits_for_handlers(&self) -> bool {
        !(self.waiting.is_empty() && self.armed.is_empty() && self.handlers.is_empty())
    }

    /// Returns true if a fault is deferred until another event with the same timestamp has
    /// happened.
    #[inline]
    #[must_use]
    pub fn is_late(&self) -> bool {
        !self.late.is_empty()
    }

    /// Schedules the faults that start at a given time or step.
    pub fn schedule(&mut self, system: &mut dyn System) {
        for number in 0..self.faults.len() as u32 {
            let state = &mut self.faults[number as usize];
            let fault = state.fault.clone();
            let before = fault.step.map(|step| (Place::BeforeStep(step), 2 * step));
            let after = fault.after_step.map(|step| (Place::AfterStep(step), 2 * step + 1));
            if let Some(at) = fault.at {
                let at = Time::ZERO + state.timing.span(at);
                self.schedule_fault(system, number, at);
            } else if let Some((place, step)) = before.or(after) {
                let counted = fault.counted().and_then(|name| system.roster().find(name));
                if let Some(node) = counted.filter(|node| !node.is_client()) {
                    state.place = place;
                    system.begin_at_step(node, step, number);
                }
            } else if let Some(event) = fault.handler {
                state.place = Place::Handler(EventId(event));
            }
        }
    }

    fn schedule_fault(&mut self, system: &mut dyn System, fault: u32, at: Time) {
        self.faults[fault as usize].entry = system.schedule(at, Alarm::Begin { fault });
    }

    /// Restarts the random streams of every fault, and resamples the start times of faults that
    /// have not started. Fixed start times are unchanged, and no fault is scheduled in the past.
    pub fn draw_anew(&mut self, system: &mut dyn System) {
        let now = system.now().since(Time::ZERO);
        for number in 0..self.faults.len() as u32 {
            let state = &mut self.faults[number as usize];
            let fault = state.fault.clone();
            state.timing = system.stream(&fault.name);
            state.whom = system.stream(&format!("{} whom", fault.name));
            state.effect = system.stream(&format!("{} what", fault.name));
            let drawn = fault.at.filter(|at| at.low < at.high && at.high > now);
            if let Some(at) = drawn
                && state.phase == Phase::Planned
            {
                let at = state.timing.span(SpanRange::new(at.low.max(now), at.high));
                self.schedule_fault(system, number, Time::ZERO + at);
            }
        }
    }

    /// Handles an alarm. `entry` is the sequence number of the alarm's queue entry.
    pub fn wake(&mut self, system: &mut dyn System, alarm: Alarm, entry: u64) {
        match alarm {
            // Ignore a stale entry: the fault's start time was resampled and a newer entry replaced
            // it.
            Alarm::Begin { fault } if entry != self.faults[fault as usize].entry => {}
            Alarm::Begin { fault } => self.begin_on_time(system, fault),
            Alarm::BeginLast { fault } => self.begin(system, fault),
            Alarm::GiveUp { fault } => self.give_up(system, fault),
            Alarm::GoOn { fault, alarm } => self.go_on(system, fault, alarm),
            Alarm::End { fault } => self.end(system, fault),
            Alarm::Operator { turn } => self.operator.waited(system, turn),
        }
    }

    /// Returns the number of the last event, not counting skip events, because a pinned plan omits
    /// skipped faults and their events.
    fn counted_events(&self, system: &dyn System) -> u64 {
        system.last_event().0 - self.skips.len() as u64
    }

    /// Starts a fault, or defers it if an event that must precede it at the same timestamp has not
    /// happened yet.
    fn begin_on_time(&mut self, system: &mut dyn System, fault: u32) {
        let past = self.faults[fault as usize].fault.past.unwrap_or(0);
        if self.counted_events(system) >= past {
            return self.begin(system, fault);
        }
        self.late.push((past, fault));
        self.late.sort_by_key(|late| Reverse(*late));
        // As a fallback, start the fault before time advances, even if that event never happens.
        system.schedule_last(fault);
    }

    /// Starts the next deferred fault whose preceding event has happened. Returns true if this
    /// produced an event.
    pub fn begin_late(&mut self, system: &mut dyn System) -> bool {
        let events = self.counted_events(system);
        let Some((_, fault)) = self.late.pop_if(|(past, _)| *past <= events) else {
            return false;
        };
        let before = system.last_event();
        self.begin(system, fault);
        system.last_event() > before
    }

    /// Starts the faults that were waiting for this handler to return, before its effects are
    /// performed. `marks` lists the marks that the handler reached.
    pub fn handler_returned(
        &mut self,
        system: &mut dyn System,
        node: NodeId,
        event: EventId,
        input: &HandlerInput,
        marks: &[&str],
    ) {
        let number = event.0 - self.skips.len() as u64;
        while let Some((_, fault)) = self.handlers.pop_if(|(event, _)| *event <= number) {
            self.begin(system, fault);
        }
        if !self.armed.is_empty() {
            self.pull_triggers(system, node, event, input, marks);
        }
        if !self.waiting.is_empty() {
            self.retry_waiting(system, node, event);
        }
    }

    /// Starts a fault that is due. If the fault cannot be injected, it is skipped or waits for its
    /// target role.
    pub fn begin(&mut self, system: &mut dyn System, number: u32) {
        if self.faults[number as usize].phase != Phase::Planned {
            return;
        }
        if self.calm.is_some_and(|calm| system.now() >= calm) {
            return self.skip(system, number, "the storm is over");
        }
        if self.strike(system, number) {
            return;
        }
        let fault = &self.faults[number as usize].fault;
        if let Some(within) = fault.within {
            self.faults[number as usize].phase = Phase::Waiting;
            self.waiting.push(number);
            system.schedule(system.now() + within, Alarm::GiveUp { fault: number });
        } else {
            let why = fault.behaviour().why_nobody(fault, system, &self.operator);
            self.skip(system, number, why);
        }
    }

    fn give_up(&mut self, system: &mut dyn System, number: u32) {
        if self.faults[number as usize].phase == Phase::Waiting {
            self.waiting.retain(|other| *other != number);
            self.skip(system, number, "no node took that role in time");
        }
    }

    /// Retries the faults that are waiting for a role, after a handler of `node` has returned.
    fn retry_waiting(&mut self, system: &mut dyn System, node: NodeId, event: EventId) {
        let view = system.view(node);
        if view.shown_role().is_empty() {
            return;
        }
        for number in self.waiting.clone() {
            let state = &mut self.faults[number as usize];
            state.place = Place::Handler(event);
            let wanted = state.fault.words().any(|word| word == view.shown_role());
            if wanted && self.strike(system, number) {
                self.waiting.retain(|other| *other != number);
            }
        }
    }

    /// Injects a fault, or skips it if it would exceed the budget. Returns false if its targets
    /// cannot be resolved.
    fn strike(&mut self, system: &mut dyn System, number: u32) -> bool {
        let state = &mut self.faults[number as usize];
        let fault = state.fault.clone();
        let aim = fault.behaviour().aim(
            &fault,
            &mut Search {
                system,
                operator: &self.operator,
                draws: &mut state.whom,
                bound: &self.bound,
                it: state.it,
            },
        );
        let Some(aim) = aim else { return false };
        if let Some(why) = budget::excess(&self.budget, system, &fault, &aim) {
            self.skip(system, number, &why);
            return true;
        }
        if let Some(name) = &fault.bind {
            self.bound.insert(name.clone(), aim.chosen().to_vec());
        }
        let mut pinned = self.pin(system, number, &aim);
        let whom = aim.describe(system);
        let begun = self.note_beginning(system, number, whom);
        let state = &mut self.faults[number as usize];
        // Sample the duration first, because the random values that the injection consumes depend
        // on the nodes' disks.
        let lasts = fault.length().map(|range| state.timing.span(range));
        self.strikes[state.strike].no_effect =
            effect::why_none(&fault, &aim, lasts, system).map(String::from);
        pinned.set_length(lasts.map(SpanRange::exactly));
        self.pinned.push(pinned);
        let end = lasts.map(|lasts| system.now() + lasts);
        let calm = self.calm.filter(|_| !fault.through_calm);
        state.until = end.unwrap_or(Time::MAX).min(calm.or(self.last_end).unwrap_or(Time::MAX));
        state.cut_short = end.zip(calm).is_some_and(|(end, calm)| end > calm);
        state.phase = Phase::Settled;
        state.begun = begun;
        let in_force = fault.behaviour().strike(aim, &mut self.scene(system, number, begun));
        self.faults[number as usize].in_force = in_force;
        if let Some(end) = end {
            system.schedule(end, Alarm::End { fault: number });
        }
        true
    }

    /// Builds the context through which a fault acts on the cluster. `cause` is the event that its
    /// actions are attributed to.
    fn scene<'a>(
        &'a mut self,
        system: &'a mut dyn System,
        number: u32,
        cause: EventId,
    ) -> Scene<'a> {
        let state = &mut self.faults[number as usize];
        Scene {
            system,
            operator: &mut self.operator,
            speeds: &mut self.speeds,
            number,
            name: &state.fault.name,
            id: state.id,
            cause,
            until: state.until,
            whom: &mut state.whom,
            effect: &mut state.effect,
        }
    }

    fn note_beginning(&mut self, system: &mut dyn System, number: u32, whom: String) -> EventId {
        let FaultState { fault, id, place, .. } = &self.faults[number as usize];
        let cause = match place {
            Place::Handler(_) | Place::BeforeStep(_) | Place::AfterStep(_) => system.last_event(),
            Place::Between => EventId::BEGINNING,
        };
        let kind = fault.kind().name();
        let words = format_args!("{} {kind} {whom}", fault.name);
        let event = system.emit(EventKind::Begin { fault: number }, cause, *id, words);
        self.note_strike(system, number, event, whom, None);
        event
    }

    fn skip(&mut self, system: &mut dyn System, number: u32, why: &str) {
        let state = &mut self.faults[number as usize];
        state.phase = Phase::Settled;
        let words = format_args!("{} skipped: {why}", state.fault.name);
        let event = system.remark(EventKind::Skip { fault: number }, words);
        self.skips.push(event);
        self.note_strike(system, number, event, String::new(), Some(why.to_string()));
        self.schedule_followers(system, number);
    }

    fn note_strike(
        &mut self,
        system: &dyn System,
        number: u32,
        event: EventId,
        whom: String,
        skipped: Option<String>,
    ) {
        let state = &mut self.faults[number as usize];
        state.strike = self.strikes.len();
        self.strikes.push(Strike {
            fault: state.fault.name.clone(),
            number,
            kind: state.fault.kind().name().to_string(),
            event,
            at: system.now(),
            until: None,
            whom,
            skipped,
            no_effect: None,
        });
    }

    /// Passes an alarm to the active fault that scheduled it, and ends the fault if it has
    /// finished.
    fn go_on(&mut self, system: &mut dyn System, number: u32, alarm: u32) {
        let state = &mut self.faults[number as usize];
        let (begun, in_force) = (state.begun, state.in_force.take());
        let Some(mut in_force) = in_force else { return };
        let over = in_force.go_on(alarm, &mut self.scene(system, number, begun));
        self.faults[number as usize].in_force = Some(in_force);
        if over {
            self.end(system, number);
        }
    }

    /// Ends a fault and undoes its effects.
    fn end(&mut self, system: &mut dyn System, number: u32) {
        let state = &mut self.faults[number as usize];
        let Some(mut in_force) = state.in_force.take() else { return };
        self.strikes[state.strike].until = Some(system.now());
        let name = &state.fault.name;
        system.fault_ended(name);
        let kind = EventKind::End { fault: number };
        let why = if state.cut_short { ", cut short by the calm" } else { "" };
        let event = system.emit(kind, state.begun, state.id, format_args!("{name} ends{why}"));
        in_force.end(&mut self.scene(system, number, event));
        self.schedule_followers(system, number);
    }

    /// Schedules the faults whose `after` key names this fault.
    fn schedule_followers(&mut self, system: &mut dyn System, number: u32) {
        let name = self.faults[number as usize].fault.name.clone();
        for other in 0..self.faults.len() as u32 {
            let state = &mut self.faults[other as usize];
            if state.fault.after.as_ref() == Some(&name) {
                let delay = state.timing.span(state.fault.delay.unwrap_or_default());
                let at = system.now() + delay;
                self.schedule_fault(system, other, at);
            }
        }
    }

    /// Handles a node's response to the operator's membership change request.
    pub fn operator_answered(
        &mut self,
        system: &mut dyn System,
        answer: Reconfigured,
        from: NodeId,
        event: EventId,
    ) {
        let Some(done) = self.operator.answered(system, answer, from) else { return };
        if done.stop {
            system.leave(done.change.node(), event);
        }
        if !self.operator.wants(done.fault) {
            self.end(system, done.fault);
        }
        self.operator.ask_next(system);
    }

    /// Returns true if any fault is active.
    pub(crate) fn any_in_force(&self) -> bool {
        self.faults.iter().any(|state| state.in_force.is_some())
    }

    /// Ends every fault and prevents new faults from starting. Called when the run is extended.
    pub(crate) fn end_all(&mut self, system: &mut dyn System) {
        if self.calm.is_none() {
            self.calm = Some(system.now());
            self.calm(system);
        }
        for strike in 0..self.strikes.len() {
            self.end(system, self.strikes[strike].number);
        }
    }

    /// Starts the calm phase, which ends all faults except those marked `through_calm`.
    pub fn calm(&mut self, system: &mut dyn System) {
        self.operator.dismiss();
        self.armed.clear();
        system.network_mut().level();
        // End the faults in start order, regardless of their order in the plan.
        for strike in 0..self.strikes.len() {
            let number = self.strikes[strike].number;
            if !self.faults[number as usize].fault.through_calm {
                self.end(system, number);
            }
        }
        for number in self.waiting.clone() {
            self.give_up(system, number);
        }
    }
}
