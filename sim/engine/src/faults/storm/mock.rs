//! A mock cluster for tests, which logs each fault action with its time.

use super::{Alarm, Storm, System};
use crate::api::decider::{Decider, SeededDecider};
use crate::api::event::EventKind;
use crate::api::protocol::Change;
use crate::base::ids::{EventId, LocalTime, NodeId, Time};
use crate::base::stream::{Stream, StreamKind, name_id};
use crate::base::units::Ratio;
use crate::base::view::View;
use crate::config::plan::Plan;
use crate::config::scenario::Document;
use crate::config::scenario::fault::{Disk, Unsynced};
use crate::config::scenario::roster::Roster;
use crate::env::clock::{Clock, WALL_EPOCH};
use crate::env::network::Network;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Write};

/// Runs the given `[[faults]]` against a mock cluster and returns the log, one line per action. The
/// cluster has three nodes and a spare, and `n1` is the leader. The run lasts 30 s, and its last 10
/// s are the fault-free final phase.
pub(crate) fn run_faults_on_mock(faults: &str) -> String {
    let text = format!("[cluster]\nnodes = 3\nspares = 1\nclients = 1\n{faults}");
    let document =
        Document::parse_in_test("paper", &text, "paper").expect("the text is valid TOML");
    let scenario = document.scenario().expect("the scenario is valid");
    let plan = Plan::new("paper", 1, scenario, Value::Null, Vec::new(), Vec::new());
    let roster = Roster::new(&plan.cluster, &[]);
    let mut decider = SeededDecider::from_plan(&plan);
    let mut storm = Storm::new(&plan, &roster, &mut decider);
    let mut cluster = MockCluster::new(&plan, roster, decider);
    storm.schedule(&mut cluster);
    let calm = Time::ZERO + plan.scenario.duration.saturating_sub(plan.scenario.calm);
    while let Some(((at, entry), alarm)) = cluster.alarms.pop_first() {
        if at >= calm {
            break;
        }
        cluster.now = at;
        storm.handle_alarm(&mut cluster, alarm, entry);
    }
    cluster.now = calm;
    storm.begin_calm(&mut cluster);
    cluster.lines
}

struct MockCluster {
    roster: Roster,
    network: Network,
    decider: SeededDecider,
    clocks: Vec<Clock>,
    members: BTreeSet<NodeId>,
    down: BTreeSet<NodeId>,
    now: Time,
    events: u64,
    alarms: BTreeMap<(Time, u64), Alarm>,
    entries: u64,
    lines: String,
}

impl MockCluster {
    fn new(plan: &Plan, roster: Roster, decider: SeededDecider) -> MockCluster {
        MockCluster {
            network: Network::new(&plan.network, &roster),
            clocks: roster.nodes().map(|_| Clock::new(LocalTime::ZERO, 0, 0)).collect(),
            members: roster.nodes().filter(|node| !roster.is_spare(*node)).collect(),
            down: BTreeSet::new(),
            roster,
            decider,
            now: Time::ZERO,
            events: 0,
            alarms: BTreeMap::new(),
            entries: 0,
            lines: String::new(),
        }
    }

    fn log(&mut self, text: fmt::Arguments<'_>) {
        let now = self.now.since(Time::ZERO);
        writeln!(self.lines, "{now}: {text}").expect("writing to a string succeeds");
    }
}

impl System for MockCluster {
    fn roster(&self) -> &Roster {
        &self.roster
    }

    fn roles(&self) -> &[&'static str] {
        &["leader", "follower"]
    }

    fn points(&self) -> &[&'static str] {
        &["slow-path", "fast-path"]
    }

    fn now(&self) -> Time {
        self.now
    }

    fn last_event(&self) -> EventId {
        EventId(self.events)
    }

    fn tied_with(&self) -> Option<EventId> {
        None
    }

    fn schedule(&mut self, at: Time, alarm: Alarm) -> u64 {
        self.entries += 1;
        self.alarms.insert((at, self.entries), alarm);
        self.entries
    }

    fn schedule_last(&mut self, fault: u32) {
        self.alarms.insert((self.now, u64::MAX - u64::from(fault)), Alarm::BeginLast { fault });
    }

    fn stream(&mut self, name: &str) -> Stream {
        self.decider.stream(StreamKind::Fault, name_id(name))
    }

    fn emit(&mut self, _: EventKind, _: EventId, _: u64, text: fmt::Arguments<'_>) -> EventId {
        self.events += 1;
        self.log(format_args!("{text}"));
        EventId(self.events)
    }

    fn remark(&mut self, kind: EventKind, text: fmt::Arguments<'_>) -> EventId {
        self.emit(kind, EventId::BEGINNING, 0, text)
    }

    fn fault_ended(&mut self, _: &str) {}

    fn network(&self) -> &Network {
        &self.network
    }

    fn network_mut(&mut self) -> &mut Network {
        &mut self.network
    }

    fn last_asked(&self, _: NodeId) -> Option<NodeId> {
        None
    }

    fn is_member(&self, node: NodeId) -> bool {
        self.members.contains(&node)
    }

    fn is_up(&self, node: NodeId) -> bool {
        self.is_member(node) && !self.down.contains(&node)
    }

    fn is_lost(&self, _: NodeId) -> bool {
        false
    }

    fn view(&self, node: NodeId) -> View {
        let mut view = View::default();
        if self.is_up(node) {
            view.role(if node.index() == 0 { "leader" } else { "follower" });
        }
        view
    }

    fn has_unsynced(&self, _: NodeId, _: &str) -> bool {
        true
    }

    fn join(&mut self, node: NodeId, _: EventId) {
        self.members.insert(node);
        self.log(format_args!("{node} joins"));
    }

    fn leave(&mut self, node: NodeId, _: EventId) {
        self.members.remove(&node);
        self.log(format_args!("{node} leaves"));
    }

    fn crash(&mut self, node: NodeId, unsynced: Unsynced, _: &mut Stream, _: EventId) {
        self.down.insert(node);
        self.log(format_args!("{node} crashes, unsynced writes: {unsynced:?}"));
    }

    fn wipe(&mut self, node: NodeId, _: EventId) {
        self.down.insert(node);
        self.log(format_args!("{node} crashes and loses its disk"));
    }

    fn stop(&mut self, node: NodeId, _: EventId) {
        self.down.insert(node);
        self.log(format_args!("{node} stops"));
    }

    fn pause(&mut self, node: NodeId, _: EventId) {
        self.log(format_args!("{node} pauses"));
    }

    fn hold(&mut self, node: NodeId, fault: u32) {
        self.log(format_args!("{node} is held by {fault}"));
    }

    fn release(&mut self, node: NodeId, fault: u32, _: EventId) {
        self.down.remove(&node);
        self.log(format_args!("{node} is released by {fault}"));
    }

    fn bury(&mut self, node: NodeId) {
        self.log(format_args!("{node} never boots again"));
    }

    fn configure(&mut self, node: NodeId, keys: &BTreeMap<String, Value>) {
        self.log(format_args!("{node} gets {}", Value::from_iter(keys.clone())));
    }

    fn begin_at_step(&mut self, node: NodeId, position: u64, fault: u32) {
        self.log(format_args!("{fault} waits for place {position} of {node}"));
    }

    fn set_speed(&mut self, node: NodeId, cpu: u32, disk: u32) {
        self.log(format_args!("{node} takes {cpu}/1000 of its time, its disk {disk}/1000"));
    }

    fn clock(&mut self, node: NodeId) -> &mut Clock {
        let wall_time = self.clocks[node.index()].wall(self.now).since(WALL_EPOCH);
        let ahead = wall_time.saturating_sub(self.now.since(Time::ZERO));
        self.log(format_args!("the clock of {node}, {ahead} ahead, is set"));
        &mut self.clocks[node.index()]
    }

    fn drift(&mut self, node: NodeId, by: i64) {
        self.log(format_args!("the clock of {node} drifts by {by} ppb more"));
    }

    fn trouble_disk(&mut self, node: NodeId, fault: u32, _: &Disk, _: &mut Stream) {
        self.log(format_args!("the disk of {node} is in trouble by {fault}"));
    }

    fn relieve_disk(&mut self, node: NodeId, fault: u32) {
        self.log(format_args!("the disk of {node} is relieved by {fault}"));
    }

    fn enable_point(&mut self, node: NodeId, _: u32, point: u32, taken: Ratio) {
        self.log(format_args!("{node} takes point {point} in {taken}"));
    }

    fn disable_points(&mut self, node: NodeId, _: u32) {
        self.log(format_args!("{node} takes no points"));
    }

    fn request_change(&mut self, change: Change, to: NodeId, _: EventId) {
        self.log(format_args!("the operator asks {to}: {change:?}"));
    }
}
