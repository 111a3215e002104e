//! The simulation kernel. [`Sim`] holds the complete state of a run and advances it one event at a
//! time.
//!
//! Invariant: a step executes only the next scheduled entry, so an observer between two steps sees
//! every node at the same simulated time. A run is a loop over [`Sim::step`].
//!
//! Deliveries and effects that no reader observes take a fast path. The golden digests check that
//! both paths agree.

mod checks;
mod choice_points;
mod classes;
mod clients;
mod core;
mod crash_points;
mod effects;
mod extension;
mod external;
mod handlers;
mod in_flight;
mod inspect;
mod logs;
mod machine;
mod nodes;
mod outcome;
mod pending;
mod process;
mod queue;
mod reseed;
mod send_log;
mod sessions;
mod shutdown;
mod stats;
mod steps;
mod stopping;
mod storm;
mod system;
mod text;
mod timers;
mod transmit;
mod triggers;

pub use crate::faults::storm::Injection;
pub use checks::monitors::{Progress, PropertyStatus, Violation};
pub use checks::warnings::ProtocolWarning;
pub use choice_points::ChoicePoint;
pub(crate) use outcome::FinalChecks;
pub use pending::PendingEntry;
pub use send_log::SentMessage;
pub use stats::{BoundKey, BoundSeries, CrashLosses, Crossing, MeasureKind, SeriesPoint};
pub use stats::{
    CallRow, Comparison, EndedProcess, ErrorCounts, Observations, ObservedFailure, Outage,
    RepeatedLine, RouteAvailability, RouteStats, StepDetail, StuckLink, UnresolvedName,
};
pub use stats::{
    DerivedValue, KindStats, MeasureSeries, MeasureStats, PhaseStats, PhaseValue, SampleSummary,
    Stats, Tally, TimeSeries, Totals,
};

#[doc(hidden)]
pub use crate::compat::sim::*;

use self::core::Core;
use self::queue::Entry;
use crate::api::decider::{Decider, SeededDecider};
use crate::api::effect::StagedEffects;
use crate::api::event::Event;
use crate::api::host::{Host, MessageOf, NativeHost, TimerOf};
use crate::api::protocol::{Protocol, ProtocolConstants};
use crate::base::handler_tracker::HandlerTracker;
use crate::base::ids::{EventId, NodeId, Time};
use crate::base::prefetch::prefetch;
use crate::base::slab::Slab;
use crate::config::plan::Plan;
use crate::env::network::NetworkModel;
use crate::faults::storm::{Alarm, HandlerInput, Storm};
use std::rc::Rc;

/// A message that has been sent but not yet delivered.
#[derive(Debug)]
struct InFlight<M> {
    from: NodeId,
    to: NodeId,
    sent_by: EventId,
    sent_at: Time,
    message: M,
}

/// An action that can be scheduled in the event queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scheduled {
    Message { envelope: u32, to: NodeId },
    Packet { packet: u32 },
    Retransmit { endpoint: u32 },
    Timer { node: u32, slot: u32 },
    DeferredEffect { node: u32 },
    Ready { node: u32 },
    Synced { node: u32, boot: u32 },
    Lane { client: u32, lane: u32 },
    Arrival { client: u32 },
    Phase { client: u32 },
    ProgressCheck,
    ServiceCheck,
    RoleCheck { rule: u32 },
    Restart { node: u32, boot: u32 },
    StopTimeout { node: u32, boot: u32 },
    Machine { node: u32 },
    Storm(Alarm),
    Calm,
}

/// Whether to stop after one step or to run every step that is due.
#[derive(Clone, Copy, PartialEq, Eq)]
enum StepMode {
    One,
    All,
}

/// Number of in-flight messages above which the data for a delivery is prefetched. With fewer
/// messages, that data stays in the CPU's fastest caches anyway.
const PREFETCH_THRESHOLD: u32 = 256;

/// A single simulated run of a protocol.
pub struct Sim<P: Protocol, D: Decider = SeededDecider, H: Host<P> = NativeHost<P>> {
    /// The state that does not depend on the protocol's types.
    core: Core,
    storm: Storm,
    config: P::Config,
    /// Configurations that nodes boot with after a restart, both as JSON and parsed. Each has the
    /// index of the one that it replaced.
    configs: Vec<(serde_json::Value, P::Config, Option<u32>)>,
    decider: D,
    host: H,
    /// Messages that are in flight or in an inbox, keyed by envelope id.
    messages: Slab<InFlight<MessageOf<P>>>,
    sessions: sessions::Sessions<MessageOf<P>>,
    /// Each node's timers. The next field holds each node's deferred effects.
    timers: Vec<timers::Timers<TimerOf<P>>>,
    deferred_effects: Vec<StagedEffects<MessageOf<P>, TimerOf<P>>>,
    operations: clients::Operations<P>,
    model: Option<Box<dyn NetworkModel<MessageOf<P>>>>,
    /// Whether sends must take the slow path, because there is a network model, a message override
    /// or send recording.
    slow_send_path: bool,
    monitors: checks::monitors::Monitors<P>,
    /// Effects that the running handler has requested so far.
    staged: StagedEffects<MessageOf<P>, TimerOf<P>>,
    /// The running handler's input, recorded only if a fault trigger inspects it.
    handler_input: Option<HandlerInput>,
    /// Id of the event after which all random streams are reseeded.
    reseed_after: u64,
}

/// The limit that a run has reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Overflow {
    /// The run reached `limits.events`.
    Events,
    /// A handler of the given node exceeded `limits.effects`.
    Effects(NodeId),
    /// The number of in-flight messages exceeded `limits.in_flight`.
    InFlight,
}

impl<P: Protocol> Sim<P> {
    /// Creates a run of `plan` whose random choices come from the plan's seed.
    #[must_use]
    pub fn new(plan: Plan, config: P::Config) -> Sim<P> {
        let decider = SeededDecider::from_plan(&plan);
        Sim::with_host(plan, config, decider, NativeHost::default())
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Creates a run of `plan` on `host` whose random choices come from `decider`.
    #[must_use]
    pub fn with_host(plan: Plan, config: P::Config, mut decider: D, host: H) -> Sim<P, D, H> {
        const {
            let is_valid = Self::HAS_SESSIONS || !P::CLOSES_CONNECTIONS;
            assert!(is_valid, "`CLOSES_CONNECTIONS` needs `LINKS = Links::Stream`");
        }
        let mut core = Core::new(plan, ProtocolConstants::for_protocol::<P>(), &mut decider);
        core.role_names.extend(P::configured_roles(&config));
        let storm = Storm::new(&core.plan, &core.roster, &mut decider);
        let (nodes, model) = (core.nodes.len(), host.network(&config));
        let mut sim = Sim {
            slow_send_path: model.is_some() || core.sends.is_some(),
            model,
            monitors: checks::monitors::Monitors::new(host.properties(&config), &mut core),
            operations: clients::Operations::new(&core.plan, &config),
            sessions: sessions::Sessions::new(
                core.plan.network.stream,
                core.plan.network.idle_timeout().filter(|_| !Self::HAS_MACHINES),
            ),
            messages: Slab::new(),
            timers: std::iter::repeat_with(timers::Timers::default).take(nodes).collect(),
            deferred_effects: std::iter::repeat_with(StagedEffects::new).take(nodes).collect(),
            staged: StagedEffects::new(),
            handler_input: None,
            reseed_after: core.plan.reseed.as_ref().map_or(u64::MAX, |reseed| reseed.event),
            storm,
            config,
            configs: Vec::new(),
            decider,
            host,
            core,
        };
        if Self::HAS_SESSIONS {
            sim.share_send_buffers();
        }
        sim.schedule_initial_events();
        sim
    }

    /// Schedules the run's initial events.
    fn schedule_initial_events(&mut self) {
        self.core.schedule_calm();
        self.core.check_initial_roles();
        self.with_storm(|storm, sim| storm.schedule(sim));
        self.core.boot_initial_nodes();
        self.core.schedule_clients();
    }

    /// Makes events carry human-readable text. This does not affect the run.
    pub fn enable_event_text(&mut self) {
        self.core.text_enabled = true;
        self.core.nodes.iter_mut().for_each(|node| node.env.text_enabled = true);
    }

    /// Registers a tracker that is notified whenever a handler starts or returns.
    pub fn set_handler_tracker(&mut self, tracker: Rc<dyn HandlerTracker>) {
        self.core.tracker = Some(tracker);
    }

    /// Executes the next step and returns its events. The result is empty only when nothing is left
    /// to run.
    ///
    /// # Panics
    /// Panics if the protocol's code panics. [`run`](crate::run::run) reports such a panic as a
    /// violation.
    pub fn step(&mut self) -> &[Event] {
        self.step_until(Time::MAX)
    }

    /// Executes the next step that is due at or before `until` and returns its events. The result
    /// is empty only if there is no such step.
    ///
    /// # Panics
    /// Panics in the same cases as [`Sim::step`].
    pub fn step_until(&mut self, until: Time) -> &[Event] {
        self.advance(until);
        &self.core.events
    }

    /// Executes the next step that is due at or before `until`. Returns false if there is none.
    pub(crate) fn advance(&mut self, until: Time) -> bool {
        self.catch_halt(|sim| sim.run_steps(until, StepMode::One)).unwrap_or(true)
    }

    /// Executes steps that are due at or before `until`. Returns false if it stopped because no
    /// further step was due.
    #[inline(never)]
    fn run_steps(&mut self, until: Time, mode: StepMode) -> bool {
        self.core.events.clear();
        while self.run_next_step(until) {
            if mode == StepMode::One || !self.core.can_continue() {
                return true;
            }
        }
        false
    }

    #[inline(always)]
    fn run_next_step(&mut self, until: Time) -> bool {
        if self.core.last_event.0 >= self.reseed_after {
            self.reseed_streams();
        }
        if self.storm.has_deferred_faults()
            && self.with_storm(|storm, sim| storm.begin_next_deferred(sim))
        {
            return true;
        }
        let before = self.core.last_event;
        while self.core.last_event == before {
            let Some(at) = self.select_next_entry(until) else { return false };
            self.core.previous_step_time = self.core.now;
            self.core.now = self.core.now.max(at);
            if self.core.ledger.is_due(self.core.now) {
                self.core.take_snapshot(self.core.now);
            }
            self.execute_next_entry();
            if self.core.last_event == before {
                self.end_silent_step();
            }
        }
        true
    }

    /// Counts a step that produced no event. Starts a pinned fault if one waited for this step.
    #[inline(never)]
    fn end_silent_step(&mut self) {
        self.core.add_silent_steps(1);
        if self.storm.has_deferred_faults() {
            self.with_storm(|storm, sim| storm.begin_next_deferred(sim));
        }
    }

    /// Runs until nothing is due at or before `until`, a property is violated or a limit is
    /// reached.
    ///
    /// # Panics
    /// Panics in the same cases as [`Sim::step`].
    pub fn run_until(&mut self, until: Time) {
        self.core.events_enabled = false;
        let all = |sim: &mut Self| sim.core.can_continue() && sim.run_steps(until, StepMode::All);
        while self.catch_halt(all).is_none() {}
        self.core.events_enabled = true;
    }

    /// Returns true if no property has been violated and no limit has been reached.
    #[must_use]
    pub fn can_continue(&self) -> bool {
        self.core.can_continue()
    }

    /// Returns the time of the next scheduled entry. The entry may be stale and produce no event.
    pub fn next_at(&mut self) -> Option<Time> {
        self.core.queue.next_at()
    }

    /// Moves the entry to execute next to the front of the queue and returns its time.
    #[inline(always)]
    fn select_next_entry(&mut self, until: Time) -> Option<Time> {
        match self.decider.next() {
            None => self.core.queue.next_at().filter(|at| *at <= until),
            Some(sequence) => self.core.queue.move_to_front(sequence),
        }
    }

    #[inline(always)]
    fn execute_next_entry(&mut self) {
        match *self.core.queue.first() {
            Entry { action: Scheduled::Message { envelope, to }, .. } => {
                self.core.queue.pop();
                if self.messages.len() > PREFETCH_THRESHOLD {
                    self.prefetch();
                }
                self.on_message_arrival(envelope, to);
            }
            Entry { action: Scheduled::DeferredEffect { node }, sequence, .. } => {
                self.core.queue.pop();
                self.perform_deferred(node as usize, sequence);
            }
            _ => self.execute_uncommon_entry(),
        }
    }

    /// Prefetches a message that is about to arrive, and the state of its destination node.
    #[inline]
    fn prefetch(&self) {
        if let Some(Scheduled::Message { envelope, to }) = self.core.queue.prefetch_hint() {
            self.messages.prefetch(envelope);
            if let Some(state) = self.core.nodes.get(to.index()) {
                state.prefetch();
                prefetch(&self.timers[to.index()]);
            }
        }
    }

    #[inline(never)]
    fn execute_uncommon_entry(&mut self) {
        let Entry { action: what, sequence, .. } = *self.core.queue.first();
        self.core.queue.pop();
        match what {
            Scheduled::Message { .. } | Scheduled::DeferredEffect { .. } => {
                unreachable!("these entries are handled on the fast path")
            }
            Scheduled::Packet { packet: flight } => {
                if Self::HAS_SESSIONS {
                    self.receive_packet(flight);
                }
            }
            Scheduled::Retransmit { endpoint: end } => {
                if Self::HAS_SESSIONS {
                    self.on_retransmit_timer(end, sequence);
                }
            }
            Scheduled::Timer { node, slot } => {
                self.handle_timer_entry(node as usize, slot, sequence)
            }
            Scheduled::Ready { node } => self.process_next_input(node as usize),
            Scheduled::Synced { node, boot } => self.on_sync_complete(node as usize, boot),
            Scheduled::Lane { client, lane } => self.wake_lane(client, lane, sequence),
            Scheduled::Arrival { client } => self.handle_arrival(client),
            Scheduled::Phase { client } => self.core.begin_phase(client),
            Scheduled::ProgressCheck => self.core.poll_progress(),
            Scheduled::ServiceCheck => self.check_readably(Self::check_service),
            Scheduled::RoleCheck { rule } => self.core.check_role_deadline(rule),
            Scheduled::Restart { node, boot } => self.core.restart_halted(node as usize, boot),
            Scheduled::StopTimeout { node, boot } => self.on_stop_timeout(node as usize, boot),
            Scheduled::Machine { node } => {
                if Self::HAS_MACHINES {
                    self.handle_machine_entry(node as usize, sequence);
                }
            }
            Scheduled::Storm(alarm) => {
                let before = self.core.last_event;
                self.with_storm(|storm, sim| storm.handle_alarm(sim, alarm, sequence));
                // `end_silent_step` will count this alarm as a step without an event. Subtract it
                // in advance, because a pinned plan has different alarms.
                if self.core.last_event == before {
                    self.core.add_silent_steps(-1);
                }
            }
            Scheduled::Calm => self.begin_calm(),
        }
    }
}
