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
use squall_check::alias;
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
    alias! {
        fn excess = find_excess(
            self: &Self, claim: BudgetCategory, nodes: &[NodeId], drawn: bool, roster: &Roster
        ) -> Option<BudgetExcess>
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
    alias! { fn ways = variants(self: &Self) -> Vec<Clock> }
}

impl ChaosDegrade {
    alias! { fn worst = worst_case(self: &Self) -> Degrade }
}

impl crate::env::clock::Clock {
    alias! { fn steady = stop_strobe(self: &mut Self, number: u32) }
    alias! { fn strobe = start_strobe(self: &mut Self, number: u32, strobe: Strobe) }
}

impl Cluster<'_> {
    alias! { fn answered = last_responder(self: &Self) -> Option<NodeId> }
}

impl Consistency {
    alias! { fn named = from_name(name: &str) -> Option<Consistency> }
}

impl Cut {
    alias! { fn letters = side_labels(self: &Self, participant: usize) -> String }
}

impl Disk {
    alias! { fn is_spoilt = is_corrupt(self: &Self) -> bool }
}

impl crate::config::scenario::fault::Disk {
    alias! { fn loses = loses_data(self: &Self) -> bool }
}

impl Document {
    alias! { fn cells = grid_cells(self: &Self) -> Result<Vec<GridCell>, ScenarioError> }
}

impl Fault {
    alias! { fn counted = step_node(self: &Self) -> Option<&str> }
    alias! { fn ends = has_end(self: &Self) -> bool }
    alias! { fn words = selectors(self: &Self) -> impl Iterator<Item = &str> }
}

impl FaultKind<'_> {
    alias! { fn is_of_links = targets_links(self: &Self) -> bool }
}

impl Finding {
    alias! { fn good = satisfied(what: &str) -> Finding }
    alias! { fn lacks = missing(what: &str, remedy: &str) -> Finding }
}

impl<P: Protocol> Harness<P> {
    alias! { fn marks = take_marks(self: &mut Self) -> Vec<&'static str> }
    alias! { fn sent = take_sent(self: &mut Self) -> Vec<(NodeId, MessageOf<P>)> }
    alias! { fn session = session_change(self: &mut Self, peer: NodeId, session: Session) }
}

impl<'a> LinkEndpoints<'a> {
    alias! { fn any = is_specified(self: &Self) -> bool }
    alias! { fn words = selectors(self: Self) -> impl Iterator<Item = &'a String> }
}

impl LinkOverrides {
    alias! { fn of_fault = from_fault(fault: &Degrade) -> LinkOverrides }
}

impl Moment {
    #[doc(hidden)]
    #[must_use]
    pub fn rested<P: Protocol>(self, world: &dyn World<P>) -> Option<(NodeId, &P::Node)> {
        self.node_at_rest::<P>(world)
    }
}

impl Network {
    alias! { fn blocked = is_blocked(self: &Self, passage: Transit) -> bool }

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

    alias! { fn cut = partition(self: &mut Self, number: u32, cut: Cut) }
    alias! { fn level = clear_priorities(self: &mut Self) }
    alias! { fn place = participant_index(self: &Self, id: NodeId) -> usize }
    alias! {
        fn worsen = degrade(self: &mut Self, number: u32, links: LinkSet, worsening: Degradation)
    }
}

impl Partition {
    alias! { fn phases = phase_duration(self: &Self) -> Option<SpanRange> }
    alias! { fn shaped = from_shape(shape: Shape) -> Partition }
    alias! { fn words = selectors(self: &Self) -> impl Iterator<Item = &String> }
}

impl Position {
    alias! { fn of = from_offset(text: &str, offset: usize) -> Position }
}

impl<P: Protocol> Properties<P> {
    alias! {
        fn facts = descriptions(
            self: &Self
        ) -> impl Iterator<Item = (&'static str, PropertyKind, &'static str)>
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

    alias! {
        fn measured = measure(
            self: Self, monitor: impl FnMut(&dyn World<P>, Moment, &mut Gauge) + 'static
        ) -> Properties<P>
    }
    alias! {
        fn measured_at_end = measure_at_end(
            self: Self, monitor: impl FnOnce(&dyn World<P>, &HistoryOf<P>, &mut Gauge) + 'static
        ) -> Properties<P>
    }
}

impl PropertyFailure {
    alias! {
        fn witnessed = with_witnesses(
            self: Self, witnesses: impl IntoIterator<Item = EventId>
        ) -> PropertyFailure
    }
}

impl ProtocolInfo {
    alias! { fn built_in = built_in_properties(self: &Self) -> Vec<PropertyInfo> }
}

impl Rate {
    #[doc(hidden)]
    #[must_use]
    pub const fn gap(self) -> Span {
        self.mean_interval()
    }
}

impl Ratio {
    alias! { fn takes = sample_bool(self: Self, word: u32) -> bool }
}

impl Recorder {
    alias! { fn sides = record_sides(self: &mut Self, event: &Event, scene: &dyn RunState) }
}

impl RoleBounds {
    alias! { fn hold = contains(self: &Self, count: u32) -> bool }
}

impl Roster {
    alias! { fn everybody = participants(self: &Self) -> impl Iterator<Item = NodeId> + use<> }
    alias! { fn founder_count = initial_member_count(self: &Self) -> u32 }
    alias! { fn in_zone = zone_members(self: &Self, zone: usize) -> Vec<NodeId> }
    alias! { fn place = participant_index(self: &Self, id: NodeId) -> usize }
}

impl SeededDecider {
    alias! { fn of = from_plan(plan: &Plan) -> SeededDecider }
}

impl Shape {
    alias! { fn changes = is_dynamic(self: Self) -> bool }
    alias! { fn singles_out = isolates_nodes(self: Self) -> bool }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    alias! { fn chances = fault_point_counts(self: &Self) -> Vec<FaultPointStats> }
    alias! { fn may_go_on = can_continue(self: &Self) -> bool }
    alias! { fn oversights = warnings(self: &Self) -> Vec<ProtocolWarning> }
    alias! { fn standings = property_statuses(self: &Self) -> Vec<PropertyStatus> }
    alias! { fn strikes = injections(self: &Self) -> &[Injection] }
    alias! { fn take = execute_pending(self: &mut Self, sequence: u64) -> &[Event] }
    alias! { fn tell = set_handler_tracker(self: &mut Self, pulse: Rc<dyn HandlerTracker>) }
    alias! { fn unapplied = unapplied_plan_entries(self: &Self) -> Vec<String> }
    alias! { fn unfired = untriggered_faults(self: &Self) -> Vec<String> }
    alias! { fn watch = enable_event_text(self: &mut Self) }
    alias! {
        fn with = with_host(plan: Plan, config: P::Config, decider: D, host: H) -> Sim<P, D, H>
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

    alias! { fn begin = begin_fault(self: &mut Self, system: &mut dyn System, number: u32) }
    alias! { fn begin_late = begin_next_deferred(self: &mut Self, system: &mut dyn System) -> bool }
    alias! { fn calm = begin_calm(self: &mut Self, system: &mut dyn System) }
    alias! { fn draw_anew = reseed(self: &mut Self, system: &mut dyn System) }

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

    alias! { fn is_late = has_deferred_faults(self: &Self) -> bool }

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

    alias! { fn pinned = pinned_faults(self: &Self) -> &[Fault] }
    alias! { fn strikes = injections(self: &Self) -> &[Injection] }
    alias! { fn untriggered = untriggered_faults(self: &Self) -> Vec<String> }
    alias! {
        fn wake = handle_alarm(self: &mut Self, system: &mut dyn System, alarm: Alarm, entry: u64)
    }
}

impl Stream {
    alias! { fn long = next_u64(self: &mut Self) -> u64 }
    alias! { fn word = next_u32(self: &mut Self) -> u32 }
}

impl Target {
    alias! { fn words = selectors(self: &Self) -> &[String] }
}

impl Event {
    alias! { fn words = describe(self: &Self) -> String }
}

impl crate::env::disk::DiskError {
    alias! { fn words = describe(self: Self) -> &'static str }
}

impl crate::env::network::Loss {
    alias! { fn words = describe(self: Self) -> &'static str }
}

impl crate::config::plan::Override {
    alias! { fn words = describe(self: &Self) -> String }
}
