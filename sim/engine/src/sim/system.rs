//! Implements [`System`], through which faults act on nodes, disks, clocks and the network.

use super::core::Core;
use super::process::KillReason;
use super::{Scheduled, Sim};
use crate::api::decider::Decider;
use crate::api::event::EventKind;
use crate::api::fault_points::EnabledPoint;
use crate::api::host::{Host, MessageOf};
use crate::api::machine::{FaultNotice, MachineInput, RolloutPoll, RolloutStep};
use crate::api::monitor::Moment;
use crate::api::protocol::{Change, Protocol};
use crate::base::draws::DrawOverride;
use crate::base::ids::{EventId, NodeId, Time};
use crate::base::misuse::blame_protocol;
use crate::base::stream::{Stream, StreamKind, name_id};
use crate::base::units::{Ratio, Span};
use crate::base::view::View;
use crate::config::plan::merge_config;
use crate::config::scenario::fault::{self, Unsynced};
use crate::config::scenario::roster::Roster;
use crate::env::clock::Clock;
use crate::env::disk::ActiveDiskFault;
use crate::env::disk::RenameOrder;
use crate::env::network::Network;
use crate::faults::storm::{Alarm, Slowness, System};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt;

/// Base for sequence numbers that sort after all other events with the same timestamp.
const LAST_SEQUENCE_BASE: u64 = u64::MAX / 2;

/// Returns the name of the random stream that a node's disk uses while a disk fault is active.
pub(super) fn disk_fault_stream_name(fault: &str, node: &str) -> String {
    format!("{fault} {node}")
}

impl<P: Protocol, D: Decider, H: Host<P>> System for Sim<P, D, H> {
    fn roster(&self) -> &Roster {
        &self.core.roster
    }

    fn roles(&self) -> &[&'static str] {
        &self.core.role_names
    }

    fn points(&self) -> &[&'static str] {
        self.core.declared.chances
    }

    fn now(&self) -> Time {
        self.core.now
    }

    fn last_event(&self) -> EventId {
        self.core.last_event
    }

    fn tied_with(&self) -> Option<EventId> {
        let tied = self.core.previous_step_time == self.core.now
            && self.core.last_event != EventId::BEGINNING;
        tied.then_some(self.core.last_event)
    }

    fn silent_steps(&self) -> u64 {
        self.core.silent_steps().cast_unsigned()
    }

    fn schedule(&mut self, at: Time, alarm: Alarm) -> u64 {
        self.core.schedule(at, Scheduled::Storm(alarm))
    }

    fn schedule_last(&mut self, fault: u32) {
        let scheduled = Scheduled::Storm(Alarm::BeginLast { fault });
        self.core.schedule_with_sequence(
            self.core.now,
            LAST_SEQUENCE_BASE + u64::from(fault),
            scheduled,
        );
    }

    fn stream(&mut self, name: &str) -> Stream {
        self.decider.stream(StreamKind::Fault, name_id(name))
    }

    fn emit(
        &mut self,
        kind: EventKind,
        cause: EventId,
        id: u64,
        description: fmt::Arguments<'_>,
    ) -> EventId {
        let text = self.core.text_enabled.then(|| description.to_string().into_boxed_str());
        self.core.emit(None, kind, cause, id, text)
    }

    fn remark(&mut self, kind: EventKind, description: fmt::Arguments<'_>) -> EventId {
        let text = self.core.text_enabled.then(|| description.to_string().into_boxed_str());
        self.core.emit_informational(kind, text)
    }

    fn warn(&mut self, reason: &str, message: String) {
        self.core.warn(reason, message);
    }

    fn fault_ended(&mut self, name: &str) {
        self.core.ledger.on_fault_ended(name, self.core.now);
    }

    fn network(&self) -> &Network {
        &self.core.network
    }

    fn network_mut(&mut self) -> &mut Network {
        &mut self.core.network
    }

    fn last_asked(&self, client: NodeId) -> Option<NodeId> {
        if client.is_client() {
            self.core.clients.last_contacted_node(client.index())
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
        state.lost || !state.env.disk.is_intact()
    }

    fn view(&self, node: NodeId) -> View {
        self.show_into(node, View::default())
    }

    fn has_unsynced(&self, node: NodeId, file: &str) -> bool {
        self.core.nodes[node.index()].env.disk.has_unsynced(file)
    }

    fn join(&mut self, node: NodeId, cause: EventId) {
        self.core.join_cluster(node, cause);
    }

    fn leave(&mut self, node: NodeId, cause: EventId) {
        let state = &mut self.core.nodes[node.index()];
        (state.joined, state.is_initial_member) = (false, false);
        self.stop_process(node, KillReason::Fault, cause);
    }

    fn crash(&mut self, node: NodeId, unsynced: Unsynced, rng: &mut Stream, cause: EventId) {
        self.crash_node(node, (unsynced, RenameOrder::Causal), rng, cause);
    }

    fn crash_randomly(
        &mut self,
        node: NodeId,
        outcome: Option<Vec<u64>>,
        rng: &mut Stream,
        cause: EventId,
    ) {
        if Self::HAS_PROGRAMS {
            self.crash_machine(
                node,
                |seed| MachineInput::RandomCrash { outcome, seed },
                rng,
                cause,
            );
        } else {
            self.crash(node, Unsynced::Random, rng, cause);
        }
    }

    fn crash_revision_0(
        &mut self,
        node: NodeId,
        unsynced: Unsynced,
        rng: &mut Stream,
        cause: EventId,
    ) {
        self.crash_node(node, (unsynced, RenameOrder::PerFile), rng, cause);
    }

    fn has_machines(&self) -> bool {
        Self::HAS_PROGRAMS
    }

    fn mark_damaged(&mut self, node: NodeId) {
        self.core.nodes[node.index()].env.disk.mark_unreliable();
    }

    fn notify_machine(
        &mut self,
        node: NodeId,
        notice: FaultNotice,
        cause: EventId,
    ) -> Option<String> {
        if Self::HAS_SESSIONS && !Self::HAS_MACHINES {
            return self.break_sessions(node, &notice, cause);
        }
        self.pass_fault_to_machine(node, notice, cause)
    }

    fn wipe(&mut self, node: NodeId, cause: EventId) {
        self.crash_and_replace_disk(node, cause, None);
    }

    fn restore(&mut self, node: NodeId, age: Span, cause: EventId) {
        self.crash_and_replace_disk(node, cause, Some(age));
    }

    fn stop(&mut self, node: NodeId, cause: EventId) {
        self.stop_process(node, KillReason::Fault, cause);
    }

    fn request_stop(&mut self, node: NodeId, fault: u32, alarm: u32, cause: EventId) -> bool {
        self.begin_shutdown(node, (fault, alarm), cause)
    }

    fn pause(&mut self, node: NodeId, cause: EventId) {
        self.core.pause(node, cause);
    }

    fn hold(&mut self, node: NodeId, fault: u32) {
        self.core.nodes[node.index()].held_by.push(fault);
    }

    fn release(&mut self, node: NodeId, fault: u32, cause: EventId) {
        self.core.release_from_fault(node.index(), fault, cause);
    }

    fn bury(&mut self, node: NodeId) {
        self.core.nodes[node.index()].lost = true;
    }

    fn configure(&mut self, node: NodeId, keys: &BTreeMap<String, Value>) {
        if keys.is_empty() {
            return;
        }
        let current = self.core.nodes[node.index()].config.map(|at| &self.configs[at as usize].0);
        let config = merge_config(current.unwrap_or(&self.core.plan.config), keys);
        let typed = serde::Deserialize::deserialize(&config);
        let typed = typed.expect("the configurations of restarts were checked with the scenario");
        let previous = self.core.nodes[node.index()].config.replace(self.configs.len() as u32);
        self.configs.push((config, typed, previous));
    }

    fn undo_configure(&mut self, node: NodeId) {
        let config = &mut self.core.nodes[node.index()].config;
        *config = config.and_then(|index| self.configs[index as usize].2);
    }

    fn wake(&mut self, node: NodeId) {
        self.core.wake_machine(node.index());
    }

    fn poll_rollout(&mut self, poll: &RolloutPoll) -> Vec<RolloutStep> {
        self.host.poll_rollout(poll)
    }

    fn begin_at_step(&mut self, node: NodeId, position: u64, fault: u32) {
        self.core.nodes[node.index()].schedule_step_fault(position, fault);
    }

    fn set_speed(&mut self, node: NodeId, cpu: u32, disk: u32) {
        self.set_slowness(node, &[Slowness { cpu, disk, until: Time::MAX }]);
    }

    fn set_slowness(&mut self, node: NodeId, slowness: &[Slowness]) {
        self.core.nodes[node.index()].env.slowness = slowness.to_vec();
    }

    fn clock(&mut self, node: NodeId) -> &mut Clock {
        if node.is_client() {
            return self.core.clients.clock_mut(node.index());
        }
        // A program may be waiting for a wall-clock time.
        self.core.wake_machine(node.index());
        &mut self.core.nodes[node.index()].env.clock
    }

    fn drift(&mut self, node: NodeId, by: i64) {
        if node.is_client() {
            let now = self.core.now;
            self.core.clients.clock_mut(node.index()).drift_by(now, by, None);
        } else if by != 0 {
            self.core.add_clock_drift(node, by);
            self.reschedule_timers(node.index());
        }
    }

    fn trouble_disk(&mut self, node: NodeId, fault: u32, kind: &fault::Disk, rng: &mut Stream) {
        let name = &self.core.plan.faults[fault as usize].name;
        let name = disk_fault_stream_name(name, &self.core.roster.name(node));
        let stream = self.decider.stream(StreamKind::Fault, name_id(&name));
        let disk = &mut self.core.nodes[node.index()].env.disk;
        disk.flip_random_bits(kind.rot, rng);
        let (until, delays_until) = (Time::MAX, Time::MAX);
        disk.add_fault(ActiveDiskFault { fault, kind: kind.clone(), stream, until, delays_until });
    }

    fn limit_disk_delays(&mut self, node: NodeId, fault: u32, until: Time) {
        self.core.nodes[node.index()].env.disk.limit_delays(fault, until);
    }

    fn expect_relief(&mut self, node: NodeId, fault: u32, until: Time) {
        self.core.nodes[node.index()].env.disk.set_fault_end(fault, until);
    }

    fn relieve_disk(&mut self, node: NodeId, fault: u32) {
        self.core.nodes[node.index()].env.disk.remove_fault(fault);
    }

    fn enable_point(&mut self, node: NodeId, fault: u32, point: u32, taken: Ratio) {
        self.core.nodes[node.index()].env.armed.push(EnabledPoint { fault, point, taken });
    }

    fn override_draw(&mut self, node: NodeId, fault: u32, skip: u32, value: u64) {
        let draws = self.core.nodes[node.index()].env.stream.draws.get_or_insert_default();
        draws.overrides.push(DrawOverride { fault, skip: skip.into(), value });
    }

    fn disable_points(&mut self, node: NodeId, fault: u32) {
        if let Some(draws) = &mut self.core.nodes[node.index()].env.stream.draws {
            draws.overrides.retain(|it| it.fault != fault);
        }
        self.core.nodes[node.index()].env.armed.retain(|armed| armed.fault != fault);
    }

    fn request_change(&mut self, change: Change, to: NodeId, cause: EventId) {
        let id = self.core.roster.operator();
        self.core.running = Some(id);
        let message = P::reconfigure(change);
        self.core.running = None;
        let message = blame_protocol(|| {
            message.expect("a protocol with MEMBERSHIP has a message for every change")
        });
        let event = self.core.emit_request_event(change, to, cause);
        self.send_message(id, to, message, event);
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Crashes the node if it is running, and replaces its disk by an empty one or a backup.
    fn crash_and_replace_disk(&mut self, node: NodeId, cause: EventId, backup: Option<Span>) {
        self.record_power_loss(node);
        let event = self.core.nodes[node.index()]
            .up
            .then(|| self.kill_process(node, KillReason::Fault, cause));
        let disk = &mut self.core.nodes[node.index()].env.disk;
        disk.set_history_time(self.core.now);
        match backup {
            Some(age) => {
                disk.restore(Time::ZERO + self.core.now.since(Time::ZERO).saturating_sub(age))
            }
            None => disk.wipe(),
        }
        if Self::HAS_MACHINES {
            self.run_machine(node, MachineInput::Wipe { backup }, event.unwrap_or(cause));
        }
        if let Some(event) = event {
            self.run_monitors(Moment::Down(node), event);
        }
    }

    fn crash_node(
        &mut self,
        node: NodeId,
        (unsynced, order): (Unsynced, RenameOrder),
        rng: &mut Stream,
        cause: EventId,
    ) {
        if Self::HAS_PROGRAMS {
            let input = |seed| MachineInput::Crash { unsynced, seed };
            return self.crash_machine(node, input, rng, cause);
        }
        if unsynced == Unsynced::Keep {
            self.close_connections(node);
        } else {
            self.record_power_loss(node);
        }
        if self.core.nodes[node.index()].up {
            let event = self.kill_process(node, KillReason::Fault, cause);
            let sends = self.core.take_unsynced_sends(node);
            let disk = &mut self.core.nodes[node.index()].env.disk;
            disk.set_history_time(self.core.now);
            let mut losses = Vec::new();
            let wanted = self.core.text_enabled.then_some(&mut losses);
            self.core.stats.writes_lost += disk.crash_and_describe(unsynced, order, rng, wanted);
            if !losses.is_empty() {
                self.core.annotate(event, &format_lost_changes(losses));
                if let Some(sends) = sends {
                    self.core.annotate(event, &sends);
                    self.core.class_mut(event).follows_unsynced_send = true;
                }
            }
            self.run_monitors(Moment::Down(node), event);
        }
        if Self::HAS_MACHINES {
            let event = self.core.last_event;
            self.run_machine(node, MachineInput::Crash { unsynced, seed: 0 }, event);
        }
    }

    /// Crashes the machine of a real program, which can also lose power while the program is down.
    fn crash_machine(
        &mut self,
        node: NodeId,
        input: impl FnOnce(u64) -> MachineInput<MessageOf<P>>,
        rng: &mut Stream,
        cause: EventId,
    ) {
        let event = self.core.nodes[node.index()]
            .up
            .then(|| self.kill_process(node, KillReason::Fault, cause));
        // The simulated disk only decides how long syncs take and whether they fail.
        self.core.nodes[node.index()].env.disk.crash(Unsynced::Keep, rng);
        self.run_machine(node, input(rng.next_u64()), event.unwrap_or(cause));
        if let Some(event) = event {
            self.run_monitors(Moment::Down(node), event);
        }
    }
}

impl Core {
    /// Speeds up a node's clocks by `by` parts per billion.
    fn add_clock_drift(&mut self, node: NodeId, by: i64) {
        let state = &mut self.nodes[node.index()];
        // A blocking handler has already read the clock up to the time of its last effect.
        let read_until = state.deferred.back().map(|later| later.at);
        state.env.clock.drift_by(self.now, by, read_until);
    }
}

/// Formats the unsynced changes that a crash has lost or torn, naming the first few.
fn format_lost_changes(mut losses: Vec<String>) -> String {
    const NAMED_MAX: usize = 4;
    let count = squall_check::markup::format_count(losses.len() as u64, "unsynced change");
    losses.dedup();
    let more = if losses.len() > NAMED_MAX { " and more" } else { "" };
    losses.truncate(NAMED_MAX);
    format!("loses {count}: {}{more}", losses.join(", "))
}
