//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

use crate::api::decider::{Decider, SeededDecider};
use crate::api::event::Event;
use crate::api::fault_points::FaultPointStats;
use crate::api::harness::Harness;
use crate::api::host::{Host, MessageOf};
use crate::api::monitor::{
    Gauge, HistoryOf, HistoryVerdict, Moment, Properties, PropertyFailure, PropertyKind,
    RunHistory, World,
};
use crate::api::node::Session;
use crate::api::protocol::{Cluster, Protocol, Reconfigured};
use crate::base::handler_tracker::HandlerTracker;
use crate::base::ids::{EventId, NodeId, Time};
use crate::base::stream::Stream;
use crate::base::units::{Rate, Ratio, Span, SpanRange};
use crate::config::plan::Plan;
use crate::config::scenario::budget::{Budget, BudgetCategory, BudgetExcess};
use crate::config::scenario::fault::{
    Clock, Degrade, Fault, FaultKind, LinkEndpoints, Partition, Shape, Target,
};
use crate::config::scenario::protocol_info::PropertyInfo;
use crate::config::scenario::tables::{ChaosClock, ChaosDegrade, Consistency, RoleBounds};
use crate::config::scenario::{Document, GridCell, Position, ProtocolInfo, Roster, ScenarioError};
use crate::env::clock::Strobe;
use crate::env::disk::Disk;
use crate::env::network::{
    Cut, Degradation, LinkOutcome, LinkOverrides, LinkSet, Network, Transit,
};
use crate::faults::storm::{Alarm, HandlerInput, Step, Storm, System};
use crate::sim::{Injection, PropertyStatus, ProtocolWarning, Sim};
use crate::subject::Finding;
use crate::trace::{Recorder, RunState};
use std::rc::Rc;

pub(crate) mod root {
    #[doc(hidden)]
    pub use crate::api::fault_points as chance;
    pub use crate::base::handler_tracker as pulse;
}

pub(crate) mod fault_points {
    #[doc(hidden)]
    pub use crate::api::fault_points::FaultPointStats as Chances;
}

pub(crate) mod chaos {
    #[doc(hidden)]
    pub use crate::faults::chaos::generate_faults as storm;
}

pub(crate) mod clock {
    #[doc(hidden)]
    pub use crate::env::clock::{MAX_DRIFT as FASTEST, MIN_DRIFT as SLOWEST};
}

pub(crate) mod decider {
    #[doc(hidden)]
    pub use crate::api::decider::SeededDecider as Seeded;
}

pub(crate) mod derived {
    #[doc(hidden)]
    pub use crate::config::derived::{
        CLIENT_MEASURES as OF_CLIENTS, DerivedMeasure as Derived, NODE_MEASURES as OF_NODES,
    };
}

pub(crate) mod disk {
    #[doc(hidden)]
    pub use crate::env::disk::SyncOutcome as SyncFate;
}

pub(crate) mod effect {
    #[doc(hidden)]
    pub use crate::api::effect::{StagedEffects as Staged, TimedEffect as Timed};
}

pub(crate) mod host {
    #[doc(hidden)]
    pub use crate::api::host::{NativeHost as Native, NodeEnv as Seat};
}

pub(crate) mod latency {
    #[doc(hidden)]
    pub use crate::env::latency::sample_exponential as exponential;
}

pub(crate) mod monitor {
    #[doc(hidden)]
    pub use crate::api::monitor::{
        HistoryVerdict as Opinion, PropertyFailure as Breach, PropertyKind as Form,
        RunHistory as Past,
    };
}

pub(crate) mod network {
    #[doc(hidden)]
    pub use crate::env::network::{
        Degradation as Worsening, DeliveryDecision as Fate, LinkOutcome as Course,
        LinkOverrides as Partial, Transit as Passage,
    };
}

pub(crate) mod plan {
    #[doc(hidden)]
    pub use crate::config::plan::NamedDelivery as NamedFate;
}

pub(crate) mod handler_tracker {
    #[doc(hidden)]
    pub use crate::base::handler_tracker::{Callback as Outside, HandlerTracker as Pulse};
}

pub(crate) mod run {
    #[doc(hidden)]
    pub use crate::run::NullObserver as Unwatched;
}

pub(crate) mod scenario {
    #[doc(hidden)]
    pub use crate::config::scenario::{
        GridCell as Cell, ProtocolInfo as Facts, protocol_info as facts,
    };
}

pub(crate) mod scenario_budget {
    #[doc(hidden)]
    pub use crate::config::scenario::budget::{
        BudgetCategory as Claim, BudgetExcess as Excess, CHAOS_PREFIX as DRAWN,
        budget_categories as claims,
    };
}

pub(crate) mod scenario_document {
    #[doc(hidden)]
    pub use crate::config::scenario::document::GridCell as Cell;
}

pub(crate) mod scenario_error {
    #[doc(hidden)]
    pub use crate::config::scenario::error::closest_match as nearest;
}

pub(crate) mod scenario_protocol_info {
    #[doc(hidden)]
    pub use crate::config::scenario::protocol_info::{
        MeasureInfo as MeasureFact, PropertyInfo as PropertyFact, PropertyKind as Form,
        ProtocolInfo as Facts,
    };
}

pub(crate) mod scenario_fault {
    #[doc(hidden)]
    pub use crate::config::scenario::fault::{
        HANDLER_EVENTS as TOLD, LinkEndpoints as Ends, assign_default_names as name_faults,
    };
}

pub(crate) mod scenario_schema {
    #[doc(hidden)]
    pub use crate::config::scenario::schema::{
        common_fault_key_docs as fault_keys, config_key_docs as config_keys,
        fault_kind_docs as fault_kinds, table_docs as tables,
    };
}

pub(crate) mod scenario_tables {
    #[doc(hidden)]
    pub use crate::config::scenario::tables::{GroupBy as By, ScenarioHeader as Heading};
}

pub(crate) mod scenario_target {
    #[doc(hidden)]
    pub use crate::config::scenario::target::Selector as Word;
}

pub(crate) mod sim {
    #[doc(hidden)]
    pub use crate::sim::{
        DerivedValue as Made, Injection as Strike, MeasureSeries as Track,
        MeasureStats as Reported, PendingEntry as Pending, PhaseValue as InPhase,
        PropertyStatus as Standing, ProtocolWarning as Oversight, SampleSummary as Brief,
        SentMessage as Sent, TimeSeries as OverTime, Totals as Sums,
    };
}

pub(crate) mod storm {
    #[doc(hidden)]
    pub use crate::faults::storm::Injection as Strike;
}

pub(crate) mod stream {
    #[doc(hidden)]
    pub use crate::base::stream::{keyed_random_values as keyed_words, philox_hash as hashed};
}

pub(crate) mod subject {
    #[doc(hidden)]
    pub use crate::subject::ProtocolSubject as Of;
}

pub(crate) mod trace {
    #[doc(hidden)]
    pub use crate::trace::{
        OperationRecord as Recorded, RawJson as Plain, RunState as Scene, ViewRecord as Shown,
    };
}

pub(crate) mod units {
    #[doc(hidden)]
    pub use crate::base::units::{FACTOR_ONE as ONCE, scale_span as stretched};
}

impl Budget {
    #[doc(hidden)]
    #[must_use]
    pub fn excess(
        &self,
        claim: BudgetCategory,
        nodes: &[NodeId],
        drawn: bool,
        roster: &Roster,
    ) -> Option<BudgetExcess> {
        self.find_excess(claim, nodes, drawn, roster)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn most(
        &self,
        claim: BudgetCategory,
        number: usize,
        kind: &str,
        drawn: bool,
        roster: &Roster,
    ) -> Option<u32> {
        self.max_affected(claim, number, kind, drawn, roster)
    }
}

impl ChaosClock {
    #[doc(hidden)]
    #[must_use]
    pub fn ways(&self) -> Vec<Clock> {
        self.variants()
    }
}

impl ChaosDegrade {
    #[doc(hidden)]
    #[must_use]
    pub fn worst(&self) -> Degrade {
        self.worst_case()
    }
}

impl crate::env::clock::Clock {
    #[doc(hidden)]
    pub fn steady(&mut self, number: u32) {
        self.stop_strobe(number);
    }

    #[doc(hidden)]
    pub fn strobe(&mut self, number: u32, strobe: Strobe) {
        self.start_strobe(number, strobe);
    }
}

impl Cluster<'_> {
    #[doc(hidden)]
    #[must_use]
    pub fn answered(&self) -> Option<NodeId> {
        self.last_responder()
    }
}

impl Consistency {
    #[doc(hidden)]
    #[must_use]
    pub fn named(name: &str) -> Option<Consistency> {
        Self::from_name(name)
    }
}

impl Cut {
    #[doc(hidden)]
    #[must_use]
    pub fn letters(&self, participant: usize) -> String {
        self.side_labels(participant)
    }
}

impl Disk {
    #[doc(hidden)]
    #[must_use]
    pub fn is_spoilt(&self) -> bool {
        self.is_corrupt()
    }
}

impl crate::config::scenario::fault::Disk {
    #[doc(hidden)]
    #[must_use]
    pub fn loses(&self) -> bool {
        self.loses_data()
    }
}

impl Document {
    #[doc(hidden)]
    pub fn cells(&self) -> Result<Vec<GridCell>, ScenarioError> {
        self.grid_cells()
    }
}

impl Fault {
    #[doc(hidden)]
    #[must_use]
    pub fn counted(&self) -> Option<&str> {
        self.step_node()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn ends(&self) -> bool {
        self.has_end()
    }

    #[doc(hidden)]
    pub fn words(&self) -> impl Iterator<Item = &str> {
        self.selectors()
    }
}

impl FaultKind<'_> {
    #[doc(hidden)]
    #[must_use]
    pub fn is_of_links(&self) -> bool {
        self.targets_links()
    }
}

impl Finding {
    #[doc(hidden)]
    #[must_use]
    pub fn good(what: &str) -> Finding {
        Self::satisfied(what)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn lacks(what: &str, remedy: &str) -> Finding {
        Self::missing(what, remedy)
    }
}

impl<P: Protocol> Harness<P> {
    #[doc(hidden)]
    #[must_use]
    pub fn marks(&mut self) -> Vec<&'static str> {
        self.take_marks()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn sent(&mut self) -> Vec<(NodeId, MessageOf<P>)> {
        self.take_sent()
    }

    #[doc(hidden)]
    pub fn session(&mut self, peer: NodeId, session: Session) {
        self.session_change(peer, session);
    }
}

impl<'a> LinkEndpoints<'a> {
    #[doc(hidden)]
    #[must_use]
    pub fn any(&self) -> bool {
        self.is_specified()
    }

    #[doc(hidden)]
    pub fn words(self) -> impl Iterator<Item = &'a String> {
        self.selectors()
    }
}

impl LinkOverrides {
    #[doc(hidden)]
    #[must_use]
    pub fn of_fault(fault: &Degrade) -> LinkOverrides {
        Self::from_fault(fault)
    }
}

impl Moment {
    #[doc(hidden)]
    #[must_use]
    pub fn rested<P: Protocol>(self, world: &dyn World<P>) -> Option<(NodeId, &P::Node)> {
        self.node_at_rest::<P>(world)
    }
}

impl Network {
    #[doc(hidden)]
    #[must_use]
    pub fn blocked(&self, passage: Transit) -> bool {
        self.is_blocked(passage)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn course(
        &mut self,
        passage: Transit,
        now: Time,
        words: [u32; 4],
        size: impl FnOnce() -> u64,
    ) -> LinkOutcome {
        self.transmit(passage, now, words, size)
    }

    #[doc(hidden)]
    pub fn cut(&mut self, number: u32, cut: Cut) {
        self.partition(number, cut);
    }

    #[doc(hidden)]
    pub fn level(&mut self) {
        self.clear_priorities();
    }

    #[doc(hidden)]
    #[must_use]
    pub fn place(&self, id: NodeId) -> usize {
        self.participant_index(id)
    }

    #[doc(hidden)]
    pub fn worsen(&mut self, number: u32, links: LinkSet, worsening: Degradation) {
        self.degrade(number, links, worsening);
    }
}

impl Partition {
    #[doc(hidden)]
    #[must_use]
    pub fn phases(&self) -> Option<SpanRange> {
        self.phase_duration()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn shaped(shape: Shape) -> Partition {
        Self::from_shape(shape)
    }

    #[doc(hidden)]
    pub fn words(&self) -> impl Iterator<Item = &String> {
        self.selectors()
    }
}

impl Position {
    #[doc(hidden)]
    #[must_use]
    pub fn of(text: &str, offset: usize) -> Position {
        Self::from_offset(text, offset)
    }
}

impl<P: Protocol> Properties<P> {
    #[doc(hidden)]
    pub fn facts(&self) -> impl Iterator<Item = (&'static str, PropertyKind, &'static str)> {
        self.descriptions()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn hindered_by(
        self,
        hindrance: impl Fn(&dyn World<P>) -> String + 'static,
    ) -> Properties<P> {
        self.explain_failure(hindrance)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn judged(
        self,
        name: &'static str,
        about: &'static str,
        judge: impl FnOnce(&RunHistory<'_, P>, &mut Gauge) -> HistoryVerdict + 'static,
    ) -> Properties<P> {
        self.check_history(name, about, judge)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn looking_at<G: PartialEq + 'static>(
        self,
        glance: impl Fn(&P::Node) -> G + 'static,
    ) -> Properties<P> {
        self.skip_unchanged::<G>(glance)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn measured(
        self,
        monitor: impl FnMut(&dyn World<P>, Moment, &mut Gauge) + 'static,
    ) -> Properties<P> {
        self.measure(monitor)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn measured_at_end(
        self,
        monitor: impl FnOnce(&dyn World<P>, &HistoryOf<P>, &mut Gauge) + 'static,
    ) -> Properties<P> {
        self.measure_at_end(monitor)
    }
}

impl PropertyFailure {
    #[doc(hidden)]
    #[must_use]
    pub fn witnessed(self, witnesses: impl IntoIterator<Item = EventId>) -> PropertyFailure {
        self.with_witnesses(witnesses)
    }
}

impl ProtocolInfo {
    #[doc(hidden)]
    #[must_use]
    pub fn built_in(&self) -> Vec<PropertyInfo> {
        self.built_in_properties()
    }
}

impl Rate {
    #[doc(hidden)]
    #[must_use]
    pub const fn gap(self) -> Span {
        self.mean_interval()
    }
}

impl Ratio {
    #[doc(hidden)]
    #[must_use]
    pub fn takes(self, word: u32) -> bool {
        self.sample_bool(word)
    }
}

impl Recorder {
    #[doc(hidden)]
    pub fn sides(&mut self, event: &Event, scene: &dyn RunState) {
        self.record_sides(event, scene);
    }
}

impl RoleBounds {
    #[doc(hidden)]
    #[must_use]
    pub fn hold(&self, count: u32) -> bool {
        self.contains(count)
    }
}

impl Roster {
    #[doc(hidden)]
    pub fn everybody(&self) -> impl Iterator<Item = NodeId> + use<> {
        self.participants()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn founder_count(&self) -> u32 {
        self.initial_member_count()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn in_zone(&self, zone: usize) -> Vec<NodeId> {
        self.zone_members(zone)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn place(&self, id: NodeId) -> usize {
        self.participant_index(id)
    }
}

impl SeededDecider {
    #[doc(hidden)]
    #[must_use]
    pub fn of(plan: &Plan) -> SeededDecider {
        Self::from_plan(plan)
    }
}

impl Shape {
    #[doc(hidden)]
    #[must_use]
    pub fn changes(self) -> bool {
        self.is_dynamic()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn singles_out(self) -> bool {
        self.isolates_nodes()
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    #[doc(hidden)]
    #[must_use]
    pub fn chances(&self) -> Vec<FaultPointStats> {
        self.fault_point_counts()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn may_go_on(&self) -> bool {
        self.can_continue()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn oversights(&self) -> Vec<ProtocolWarning> {
        self.warnings()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn standings(&self) -> Vec<PropertyStatus> {
        self.property_statuses()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn strikes(&self) -> &[Injection] {
        self.injections()
    }

    #[doc(hidden)]
    pub fn take(&mut self, sequence: u64) -> &[Event] {
        self.execute_pending(sequence)
    }

    #[doc(hidden)]
    pub fn tell(&mut self, pulse: Rc<dyn HandlerTracker>) {
        self.set_handler_tracker(pulse);
    }

    #[doc(hidden)]
    #[must_use]
    pub fn unapplied(&self) -> Vec<String> {
        self.unapplied_plan_entries()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn unfired(&self) -> Vec<String> {
        self.untriggered_faults()
    }

    #[doc(hidden)]
    pub fn watch(&mut self) {
        self.enable_event_text();
    }

    #[doc(hidden)]
    #[must_use]
    pub fn with(plan: Plan, config: P::Config, decider: D, host: H) -> Sim<P, D, H> {
        Self::with_host(plan, config, decider, host)
    }
}

impl Storm {
    #[doc(hidden)]
    pub fn at_step(
        &mut self,
        system: &mut dyn System,
        node: NodeId,
        step: &Step,
        after: bool,
        steps: u64,
    ) {
        self.on_step(system, node, step, after, steps);
    }

    #[doc(hidden)]
    pub fn begin(&mut self, system: &mut dyn System, number: u32) {
        self.begin_fault(system, number);
    }

    #[doc(hidden)]
    pub fn begin_late(&mut self, system: &mut dyn System) -> bool {
        self.begin_next_deferred(system)
    }

    #[doc(hidden)]
    pub fn calm(&mut self, system: &mut dyn System) {
        self.begin_calm(system);
    }

    #[doc(hidden)]
    pub fn draw_anew(&mut self, system: &mut dyn System) {
        self.reseed(system);
    }

    #[doc(hidden)]
    pub fn handler_returned(
        &mut self,
        system: &mut dyn System,
        node: NodeId,
        event: EventId,
        input: &HandlerInput,
        marks: &[&str],
    ) {
        self.on_handler_returned(system, node, event, input, marks);
    }

    #[doc(hidden)]
    #[must_use]
    pub fn is_late(&self) -> bool {
        self.has_deferred_faults()
    }

    #[doc(hidden)]
    pub fn operator_answered(
        &mut self,
        system: &mut dyn System,
        answer: Reconfigured,
        from: NodeId,
        event: EventId,
    ) {
        self.on_operator_response(system, answer, from, event);
    }

    #[doc(hidden)]
    #[must_use]
    pub fn pinned(&self) -> &[Fault] {
        self.pinned_faults()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn strikes(&self) -> &[Injection] {
        self.injections()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn untriggered(&self) -> Vec<String> {
        self.untriggered_faults()
    }

    #[doc(hidden)]
    pub fn wake(&mut self, system: &mut dyn System, alarm: Alarm, entry: u64) {
        self.handle_alarm(system, alarm, entry);
    }
}

impl Stream {
    #[doc(hidden)]
    pub fn long(&mut self) -> u64 {
        self.next_u64()
    }

    #[doc(hidden)]
    pub fn word(&mut self) -> u32 {
        self.next_u32()
    }
}

impl Target {
    #[doc(hidden)]
    #[must_use]
    pub fn words(&self) -> &[String] {
        self.selectors()
    }
}

impl Event {
    #[doc(hidden)]
    #[must_use]
    pub fn words(&self) -> String {
        self.describe()
    }
}

impl crate::env::disk::DiskError {
    #[doc(hidden)]
    #[must_use]
    pub fn words(self) -> &'static str {
        self.describe()
    }
}

impl crate::env::network::Loss {
    #[doc(hidden)]
    #[must_use]
    pub fn words(self) -> &'static str {
        self.describe()
    }
}

impl crate::config::plan::Override {
    #[doc(hidden)]
    #[must_use]
    pub fn words(&self) -> String {
        self.describe()
    }
}
