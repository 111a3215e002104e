//! Connects the storm (the fault injector) to the simulator: notifies the storm of events, and
//! implements `System` so that faults can act on nodes.

use super::core::Core;
use super::{Sim, Travelling, What};
use crate::chance::Armed;
use crate::clock::Clock;
use crate::decider::Decider;
use crate::disk::{Disk, Trouble};
use crate::effect::{Effect, PlainEffect};
use crate::event::EventKind;
use crate::host::{Host, Input, MessageOf, TimerOf};
use crate::ids::{EventId, NodeId, Time};
use crate::misuse::blame_protocol;
use crate::monitor::Moment;
use crate::network::Network;
use crate::node::{Node, Session};
use crate::protocol::{Change, Protocol};
use crate::pulse::Outside;
use crate::scenario::fault::{self, Fault, Unsynced};
use crate::scenario::roster::Roster;
use crate::storm::{Alarm, HandlerInput, Slowness, Step, Storm, System};
use crate::stream::{Stream, StreamKind, name_id};
use crate::units::{Ratio, Span};
use crate::view::View;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

/// Base for sequence numbers that sort after all other events with the same timestamp.
const LAST: u64 = u64::MAX / 2;

/// Returns the name of the random stream that a node's disk uses while a disk fault is active.
pub(super) fn held_disk(fault: &str, node: &str) -> String {
    format!("{fault} {node}")
}

/// Converts a handler's input to the type-erased form that triggers match against.
#[cold]
pub(super) fn handler_input<P: Protocol>(input: &Input<MessageOf<P>, TimerOf<P>>) -> HandlerInput {
    let event = match input {
        Input::Start => "start",
        Input::Message { .. } => "message",
        Input::Timer(_) => "timer",
        Input::Disk { .. } => "synced",
        Input::Session { session: Session::Up, .. } => "up",
        Input::Session { session: Session::Down, .. } => "down",
    };
    let message = match input {
        Input::Message { message, .. } => Some(P::Node::kind(message).into_owned()),
        _ => None,
    };
    let ticket = if let Input::Disk { ticket, .. } = input { Some(*ticket) } else { None };
    HandlerInput { event, message, ticket }
}

/// Converts an effect to a [`Step`], or returns `None` if triggers cannot wait for this kind of
/// effect.
fn step_of<P: Protocol>(effect: &Effect<MessageOf<P>, TimerOf<P>>) -> Option<Step> {
    match effect {
        Effect::Send { message, .. } | Effect::Broadcast { message } => {
            Some(Step::Send(P::Node::kind(message).into_owned()))
        }
        Effect::Plain(PlainEffect::Synced(_)) => Some(Step::Sync(None)),
        Effect::Plain(PlainEffect::FileSynced(file, _)) => Some(Step::Sync(Some(file.clone()))),
        Effect::Plain(PlainEffect::SyncBegun { ticket, .. }) => Some(Step::SyncBegun(*ticket)),
        _ => None,
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Calls `action` with the storm and the simulator. The storm is moved out of `self` during the
    /// call, so it is never re-entered.
    #[cold]
    pub(super) fn with_storm<R>(
        &mut self,
        act: impl FnOnce(&mut Storm, &mut dyn System) -> R,
    ) -> R {
        let (mut act, mut acted) = (Some(act), None);
        self.lend_storm(&mut |storm, sim| acted = act.take().map(|act| act(storm, sim)));
        acted.expect("the callback runs exactly once")
    }

    fn lend_storm(&mut self, act: &mut dyn FnMut(&mut Storm, &mut dyn System)) {
        let mut storm = std::mem::replace(&mut self.storm, Storm::lent());
        // Put the storm back even if a monitor or the protocol panics, so that the fault records
        // survive.
        let acted = catch_unwind(AssertUnwindSafe(|| act(&mut storm, self)));
        self.storm = storm;
        self.track_faults();
        acted.unwrap_or_else(|panic| resume_unwind(panic))
    }

    /// Starts the faults that were waiting for this handler to return, before its effects are
    /// performed.
    #[cold]
    pub(super) fn handler_returned(&mut self, node: usize, event: EventId) {
        let Some(input) = self.told.take() else { return };
        let mut marks = Vec::new();
        for timed in self.staged.iter() {
            if let Effect::Plain(PlainEffect::Mark(name)) = timed.effect {
                marks.push(name);
            }
        }
        let node = NodeId::node(node as u32);
        self.with_storm(|storm, sim| storm.handler_returned(sim, node, event, &input, &marks));
    }

    /// Returns the step that an effect represents, or `None` if it is not a step or no trigger is
    /// armed.
    #[inline]
    pub(super) fn passed(&self, effect: &Effect<MessageOf<P>, TimerOf<P>>) -> Option<Step> {
        if self.storm.waits_for_steps() { step_of::<P>(effect) } else { None }
    }

    /// Evaluates the triggers that wait for the point just before or just after `step`.
    pub(super) fn pass(&mut self, node: usize, step: &Step, after: bool) {
        let (id, steps) = (NodeId::node(node as u32), self.core.nodes[node].steps);
        self.with_storm(|storm, sim| storm.at_step(sim, id, step, after, steps));
    }

    /// Crashes the node if it is running, and replaces its disk.
    fn lose_disk(&mut self, node: NodeId, cause: EventId, replace: impl FnOnce(&mut Disk)) {
        let event = self.core.nodes[node.index()].up.then(|| self.take_down(node, cause));
        let disk = &mut self.core.nodes[node.index()].seat.disk;
        disk.note_time(self.core.now);
        replace(disk);
        if let Some(event) = event {
            self.look(Moment::Down(node), event);
        }
    }

    /// Starts the calm phase, which ends the active faults.
    pub(super) fn calm(&mut self) {
        self.core.emit(None, EventKind::Calm, EventId::BEGINNING, (), None);
        self.with_storm(|storm, sim| storm.calm(sim));
        self.look_for_eventually();
    }

    /// Returns the stream id and the next message sequence number of a client or the operator.
    #[inline(never)]
    pub(super) fn next_message_outside(&mut self, from: NodeId) -> (u64, u64) {
        if from == self.core.roster.operator() {
            return self.core.next_message_of_operator();
        }
        self.core.clients.next_message(from)
    }

    /// Delivers a message to a client or the operator.
    #[inline(never)]
    pub(super) fn deliver_outside(&mut self, envelope: u32, to: NodeId) {
        if to != self.core.roster.operator() {
            return self.deliver_to_client(envelope);
        }
        let message = self.take_message(envelope);
        let event = self.deliver_event(&message);
        let Travelling { from, message, .. } = message;
        self.core.running = Some(to);
        let answer = P::reconfigured(&message);
        self.core.running = None;
        if let Some(answer) = answer {
            self.with_storm(|storm, sim| storm.operator_answered(sim, answer, from, event));
        }
    }

    /// Returns the faults injected so far, with their times and targets resolved, in start order.
    #[must_use]
    pub fn pinned_faults(&self) -> &[Fault] {
        self.storm.pinned()
    }

    /// Returns the names of the faults whose trigger has not fired.
    #[must_use]
    pub fn unfired(&self) -> Vec<String> {
        self.storm.untriggered()
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> System for Sim<P, D, H> {
    fn roster(&self) -> &Roster {
        &self.core.roster
    }

    fn roles(&self) -> &[&'static str] {
        self.core.declared.roles
    }

    fn points(&self) -> &[&'static str] {
        self.core.declared.chances
    }

    fn now(&self) -> Time {
        self.core.now
    }

    fn last_event(&self) -> EventId {
        self.core.last
    }

    fn tied_with(&self) -> Option<EventId> {
        let tied = self.core.stepped_from == self.core.now && self.core.last != EventId::BEGINNING;
        tied.then_some(self.core.last)
    }

    fn schedule(&mut self, at: Time, alarm: Alarm) -> u64 {
        self.core.schedule(at, What::Storm(alarm))
    }

    fn schedule_last(&mut self, fault: u32) {
        let what = What::Storm(Alarm::BeginLast { fault });
        self.core.schedule_as(self.core.now, LAST + u64::from(fault), what);
    }

    fn stream(&mut self, name: &str) -> Stream {
        self.decider.stream(StreamKind::Fault, name_id(name))
    }

    fn emit(
        &mut self,
        kind: EventKind,
        cause: EventId,
        id: u64,
        words: fmt::Arguments<'_>,
    ) -> EventId {
        let text = self.core.watched.then(|| words.to_string().into_boxed_str());
        self.core.emit(None, kind, cause, id, text)
    }

    fn remark(&mut self, kind: EventKind, words: fmt::Arguments<'_>) -> EventId {
        let text = self.core.watched.then(|| words.to_string().into_boxed_str());
        self.core.remark(kind, text)
    }

    fn fault_ended(&mut self, name: &str) {
        self.core.ledger.ended(name, self.core.now);
    }

    fn network(&self) -> &Network {
        &self.core.network
    }

    fn network_mut(&mut self) -> &mut Network {
        &mut self.core.network
    }

    fn last_asked(&self, client: NodeId) -> Option<NodeId> {
        if client.is_client() {
            self.core.clients.last_asked(client.index())
        } else {
            self.core.last_server.get(&client).copied()
        }
    }

    fn is_member(&self, node: NodeId) -> bool {
        self.core.nodes[node.index()].joined
    }

    fn is_up(&self, node: NodeId) -> bool {
        self.core.nodes[node.index()].up
    }

    fn is_lost(&self, node: NodeId) -> bool {
        let state = &self.core.nodes[node.index()];
        state.lost || !state.seat.disk.is_intact()
    }

    fn view(&self, node: NodeId) -> View {
        let state = &self.core.nodes[node.index()];
        if !state.up || state.booting {
            return View::default();
        }
        self.core.enters(Outside::View);
        let view = self.host.view(node);
        self.core.leaves();
        view
    }

    fn has_unsynced(&self, node: NodeId, file: &str) -> bool {
        self.core.nodes[node.index()].seat.disk.has_unsynced(file)
    }

    fn join(&mut self, node: NodeId, cause: EventId) {
        self.core.join(node, cause);
    }

    fn leave(&mut self, node: NodeId, cause: EventId) {
        let state = &mut self.core.nodes[node.index()];
        (state.joined, state.founder) = (false, false);
        self.stop_process(node, cause);
    }

    fn crash(&mut self, node: NodeId, unsynced: Unsynced, draws: &mut Stream, cause: EventId) {
        if self.core.nodes[node.index()].up {
            let event = self.take_down(node, cause);
            let disk = &mut self.core.nodes[node.index()].seat.disk;
            disk.note_time(self.core.now);
            let lost = disk.crash(unsynced, draws);
            self.core.stats.writes_lost += lost;
            self.look(Moment::Down(node), event);
        }
    }

    fn wipe(&mut self, node: NodeId, cause: EventId) {
        self.lose_disk(node, cause, Disk::wipe);
    }

    fn restore(&mut self, node: NodeId, age: Span, cause: EventId) {
        let now = self.core.now.since(Time::ZERO);
        let instant = Time::ZERO + now.saturating_sub(age);
        self.lose_disk(node, cause, |disk| disk.restore(instant));
    }

    fn stop(&mut self, node: NodeId, cause: EventId) {
        self.stop_process(node, cause);
    }

    fn pause(&mut self, node: NodeId, cause: EventId) {
        self.core.pause(node, cause);
    }

    fn hold(&mut self, node: NodeId, fault: u32) {
        self.core.nodes[node.index()].held_by.push(fault);
    }

    fn release(&mut self, node: NodeId, fault: u32, cause: EventId) {
        self.core.release(node.index(), fault, cause);
    }

    fn bury(&mut self, node: NodeId) {
        self.core.nodes[node.index()].lost = true;
    }

    fn configure(&mut self, node: NodeId, keys: &BTreeMap<String, Value>) {
        if keys.is_empty() {
            return;
        }
        let known = self.core.nodes[node.index()].config.map(|at| &self.configs[at as usize].0);
        let config = overlaid(known.unwrap_or(&self.core.plan.config), keys);
        let typed = serde::Deserialize::deserialize(&config);
        let typed = typed.expect("the configurations of restarts were checked with the scenario");
        self.core.nodes[node.index()].config = Some(self.configs.len() as u32);
        self.configs.push((config, typed));
    }

    fn begin_at_step(&mut self, node: NodeId, place: u64, fault: u32) {
        self.core.nodes[node.index()].strike_at(place, fault);
    }

    fn set_speed(&mut self, node: NodeId, cpu: u32, disk: u32) {
        self.set_slowness(node, &[Slowness { cpu, disk, until: Time::MAX }]);
    }

    fn set_slowness(&mut self, node: NodeId, slowness: &[Slowness]) {
        self.core.nodes[node.index()].seat.slowness = slowness.to_vec();
    }

    fn clock(&mut self, node: NodeId) -> &mut Clock {
        match node.is_client() {
            true => self.core.clients.clock(node.index()),
            false => &mut self.core.nodes[node.index()].seat.clock,
        }
    }

    fn drift(&mut self, node: NodeId, by: i64) {
        if node.is_client() {
            let now = self.core.now;
            self.core.clients.clock(node.index()).drift_by(now, by, None);
        } else if by != 0 {
            self.core.drift(node, by);
            self.retime(node.index());
        }
    }

    fn trouble_disk(&mut self, node: NodeId, fault: u32, kind: &fault::Disk, draws: &mut Stream) {
        let name = &self.core.plan.faults[fault as usize].name;
        let name = held_disk(name, &self.core.roster.name(node));
        let stream = self.decider.stream(StreamKind::Fault, name_id(&name));
        let disk = &mut self.core.nodes[node.index()].seat.disk;
        disk.rot(kind.rot, draws);
        disk.trouble(Trouble { fault, kind: kind.clone(), stream, until: Time::MAX });
    }

    fn expect_relief(&mut self, node: NodeId, fault: u32, until: Time) {
        self.core.nodes[node.index()].seat.disk.expect_relief(fault, until);
    }

    fn relieve_disk(&mut self, node: NodeId, fault: u32) {
        self.core.nodes[node.index()].seat.disk.relieve(fault);
    }

    fn enable_point(&mut self, node: NodeId, fault: u32, point: u32, taken: Ratio) {
        self.core.nodes[node.index()].seat.armed.push(Armed { fault, point, taken });
    }

    fn disable_points(&mut self, node: NodeId, fault: u32) {
        self.core.nodes[node.index()].seat.armed.retain(|armed| armed.fault != fault);
    }

    fn request_change(&mut self, change: Change, to: NodeId, cause: EventId) {
        let id = self.core.roster.operator();
        self.core.running = Some(id);
        let message = P::reconfigure(change);
        self.core.running = None;
        let message = blame_protocol(|| {
            message.expect("a protocol with MEMBERSHIP has a message for every change")
        });
        let event = self.core.request_event(change, to, cause);
        self.post(id, to, message, event);
    }
}

impl Core {
    /// Returns the operator's stream id and the sequence number of its next message.
    fn next_message_of_operator(&mut self) -> (u64, u64) {
        self.sent_by_operator += 1;
        (self.roster.stream_id(self.roster.operator()), self.sent_by_operator - 1)
    }

    /// Speeds up a node's clocks by `by` parts per billion.
    fn drift(&mut self, node: NodeId, by: i64) {
        let state = &mut self.nodes[node.index()];
        // A blocking handler has already read the clock up to the time of its last effect.
        let seen = state.later.back().map(|later| later.at);
        state.seat.clock.drift_by(self.now, by, seen);
    }

    /// Records the event in which the operator requests a membership change from a node.
    fn request_event(&mut self, change: Change, to: NodeId, cause: EventId) -> EventId {
        let text = self.watched.then(|| {
            let verb = if let Change::Add(_) = change { "add" } else { "remove" };
            let (whom, node) = (self.roster.name(to), self.roster.name(change.node()));
            format!("asks {whom} to {verb} {node}").into_boxed_str()
        });
        let payload = (change, to.raw());
        self.emit(Some(self.roster.operator()), EventKind::Operate, cause, payload, text)
    }
}

/// Returns a copy of `config` with `keys` overridden. Nested tables are merged recursively.
fn overlaid(config: &Value, keys: &BTreeMap<String, Value>) -> Value {
    fn overlay(config: &mut Value, over: &Value) {
        match (config, over) {
            (Value::Object(table), Value::Object(over)) => {
                for (key, value) in over {
                    overlay(table.entry(key.clone()).or_insert(Value::Null), value);
                }
            }
            (config, over) => *config = over.clone(),
        }
    }
    let mut config = config.clone();
    overlay(&mut config, &Value::from_iter(keys.clone()));
    config
}
