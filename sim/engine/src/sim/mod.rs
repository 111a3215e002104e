//! The simulation kernel. [`Sim`] holds the complete state of a run and advances it one event at a
//! time.
//!
//! Invariant: a step executes only the next scheduled entry, so an observer between two steps sees
//! every node at the same simulated time. A run is a loop over [`Sim::step`].

mod bounds;
mod cause;
mod clients;
mod core;
mod effects;
mod extension;
mod handlers;
mod history;
mod look;
mod nodes;
mod outcome;
mod oversights;
mod pending;
mod post;
mod process;
mod progress;
mod queue;
mod redraw;
mod roles;
mod sends;
mod service;
mod sessions;
mod stats;
mod steps;
mod storm;
mod timers;
mod watch;

pub use crate::storm::Strike;
pub(crate) use outcome::Judgement;
pub use oversights::Oversight;
pub use pending::Pending;
pub use sends::Sent;
pub use stats::{
    Brief, InPhase, KindStats, Made, OverTime, PhaseStats, Reported, Stats, Sums, Tally, Track,
};
pub use watch::{Progress, Standing, Violation};

use self::core::Core;
use self::queue::Entry;
use crate::decider::{Decider, Seeded};
use crate::effect::Staged;
use crate::event::Event;
use crate::host::{Host, MessageOf, Native, TimerOf};
use crate::ids::{EventId, NodeId, Time};
use crate::network::NetworkModel;
use crate::plan::Plan;
use crate::prefetch::prefetch;
use crate::protocol::{Declared, Protocol};
use crate::pulse::Pulse;
use crate::slab::Slab;
use crate::storm::{Alarm, HandlerInput, Storm};
use std::rc::Rc;

/// A message that has been sent but not yet delivered.
#[derive(Debug)]
struct Travelling<M> {
    from: NodeId,
    to: NodeId,
    sent_by: EventId,
    sent_at: Time,
    message: M,
}

/// An action that can be scheduled in the event queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum What {
    Message { envelope: u32, to: NodeId },
    Flight { flight: u32 },
    Resend { end: u32 },
    Timer { node: u32, slot: u32 },
    Later { node: u32 },
    Ready { node: u32 },
    Synced { node: u32, boot: u32 },
    Lane { client: u32, lane: u32 },
    Arrival { client: u32 },
    Phase { client: u32 },
    Progress,
    Service,
    Role { rule: u32 },
    Revive { node: u32, boot: u32 },
    Storm(Alarm),
    Calm,
}

/// Whether to stop after one step or to run every step that is due.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Steps {
    One,
    All,
}

/// Number of in-flight messages above which deliveries are prefetched. Up to this number, the data
/// that they touch stays in the CPU's nearest caches.
const CACHED: u32 = 256;

/// A single simulated run of a protocol.
pub struct Sim<P: Protocol, D: Decider = Seeded, H: Host<P> = Native<P>> {
    /// The state that does not depend on the protocol's types.
    core: Core,
    storm: Storm,
    config: P::Config,
    /// Configurations that nodes boot with after a restart, both as JSON and parsed.
    configs: Vec<(serde_json::Value, P::Config)>,
    decider: D,
    host: H,
    /// Messages that are in flight or in an inbox, keyed by envelope id.
    messages: Slab<Travelling<MessageOf<P>>>,
    sessions: sessions::Sessions<MessageOf<P>>,
    /// Each node's timers and, in the next field, its deferred effects.
    timers: Vec<timers::Timers<TimerOf<P>>>,
    later: Vec<Staged<MessageOf<P>, TimerOf<P>>>,
    operations: clients::Operations<P>,
    model: Option<Box<dyn NetworkModel<MessageOf<P>>>>,
    /// Whether sends must take the slow path, because there is a network model, a message override
    /// or send recording.
    alters: bool,
    monitors: watch::Monitors<P>,
    /// Effects that the running handler has requested so far.
    staged: Staged<MessageOf<P>, TimerOf<P>>,
    /// The running handler's input, recorded only if a fault trigger inspects it.
    told: Option<HandlerInput>,
    /// Id of the event after which all random streams are reseeded.
    redrawn_after: u64,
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
        let decider = Seeded::of(&plan);
        Sim::with(plan, config, decider, Native::default())
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Creates a run of `plan` on `host` whose random choices come from `decider`.
    #[must_use]
    pub fn with(plan: Plan, config: P::Config, mut decider: D, host: H) -> Sim<P, D, H> {
        let mut core = Core::new(plan, Declared::of::<P>(), &mut decider);
        let storm = Storm::new(&core.plan, &core.roster, &mut decider);
        let (nodes, model) = (core.nodes.len(), P::network(&config));
        let mut sim = Sim {
            alters: model.is_some() || core.sends.is_some(),
            model,
            monitors: watch::Monitors::new(P::properties(&config), &mut core),
            operations: clients::Operations::new(&core.plan),
            sessions: sessions::Sessions::new(core.plan.network.stream),
            messages: Slab::new(),
            timers: std::iter::repeat_with(timers::Timers::default).take(nodes).collect(),
            later: std::iter::repeat_with(Staged::new).take(nodes).collect(),
            staged: Staged::new(),
            told: None,
            redrawn_after: core.plan.reseed.as_ref().map_or(u64::MAX, |reseed| reseed.event),
            storm,
            config,
            configs: Vec::new(),
            decider,
            host,
            core,
        };
        sim.prepare();
        sim
    }

    /// Schedules the run's initial events.
    fn prepare(&mut self) {
        self.core.schedule_calm();
        self.core.begin_roles();
        self.with_storm(|storm, sim| storm.schedule(sim));
        self.core.found();
        self.core.schedule_clients();
    }

    /// Makes events carry human-readable text. This does not affect the run.
    pub fn watch(&mut self) {
        self.core.watched = true;
        self.core.nodes.iter_mut().for_each(|node| node.seat.watched = true);
    }

    /// Registers a tracker that is notified whenever a handler starts or returns.
    pub fn tell(&mut self, pulse: Rc<dyn Pulse>) {
        self.core.pulse = Some(pulse);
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
        &self.core.happened
    }

    /// Executes the next step that is due at or before `until`. Returns false if there is none.
    pub(crate) fn advance(&mut self, until: Time) -> bool {
        self.through_halt(|sim| sim.take_steps(until, Steps::One)).unwrap_or(true)
    }

    /// Executes steps that are due at or before `until`. Returns false if it ran out of steps.
    #[inline(never)]
    fn take_steps(&mut self, until: Time, steps: Steps) -> bool {
        self.core.happened.clear();
        while self.take_next(until) {
            if steps == Steps::One || !self.core.may_go_on() {
                return true;
            }
        }
        false
    }

    #[inline(always)]
    fn take_next(&mut self, until: Time) -> bool {
        if self.core.last.0 >= self.redrawn_after {
            self.draw_anew();
        }
        if self.storm.is_late() && self.with_storm(|storm, sim| storm.begin_late(sim)) {
            return true;
        }
        let before = self.core.last;
        while self.core.last == before {
            let Some(at) = self.choose_first(until) else { return false };
            self.core.stepped_from = self.core.now;
            self.core.now = self.core.now.max(at);
            if self.core.ledger.is_due(self.core.now) {
                self.core.ledger.write_down(self.core.now, &self.core.stats);
            }
            self.execute_first();
        }
        true
    }

    /// Runs until nothing is due at or before `until`, a property is violated or a limit is
    /// reached.
    ///
    /// # Panics
    /// Panics in the same cases as [`Sim::step`].
    pub fn run_until(&mut self, until: Time) {
        self.core.handed_out = false;
        let all = |sim: &mut Self| sim.core.may_go_on() && sim.take_steps(until, Steps::All);
        while self.through_halt(all).is_none() {}
        self.core.handed_out = true;
    }

    /// Returns true if no property has been violated and no limit has been reached.
    #[must_use]
    pub fn may_go_on(&self) -> bool {
        self.core.may_go_on()
    }

    /// Returns the time of the next scheduled entry. The entry may be stale and produce no event.
    pub fn next_at(&mut self) -> Option<Time> {
        self.core.queue.next_at()
    }

    /// Moves the entry to execute next to the front of the queue and returns its time.
    #[inline(always)]
    fn choose_first(&mut self, until: Time) -> Option<Time> {
        match self.decider.next() {
            None => self.core.queue.next_at().filter(|at| *at <= until),
            Some(sequence) => self.core.queue.bring_forward(sequence),
        }
    }

    #[inline(always)]
    fn execute_first(&mut self) {
        match *self.core.queue.first() {
            Entry { what: What::Message { envelope, to }, .. } => {
                self.core.queue.pop();
                if self.messages.len() > CACHED {
                    self.prefetch();
                }
                self.arrive(envelope, to);
            }
            Entry { what: What::Later { node }, sequence, .. } => {
                self.core.queue.pop();
                self.perform_later(node as usize, sequence);
            }
            _ => self.execute_rare(),
        }
    }

    /// Prefetches a message that is about to arrive, and the state of its destination node.
    #[inline]
    fn prefetch(&self) {
        if let Some(What::Message { envelope, to }) = self.core.queue.soon() {
            self.messages.prefetch(envelope);
            if let Some(state) = self.core.nodes.get(to.index()) {
                state.prefetch();
                prefetch(&self.timers[to.index()]);
            }
        }
    }

    #[inline(never)]
    fn execute_rare(&mut self) {
        let Entry { what, sequence, .. } = *self.core.queue.first();
        self.core.queue.pop();
        match what {
            What::Message { .. } | What::Later { .. } => unreachable!("these entries are handled on the fast path"),
            What::Flight { flight } => {
                if Self::HAS_SESSIONS {
                    self.land(flight);
                }
            }
            What::Resend { end } => {
                if Self::HAS_SESSIONS {
                    self.resend(end, sequence);
                }
            }
            What::Timer { node, slot } => self.expire(node as usize, slot, sequence),
            What::Ready { node } => self.take_in_hand(node as usize),
            What::Synced { node, boot } => self.sync_complete(node as usize, boot),
            What::Lane { client, lane } => self.wake_lane(client, lane, sequence),
            What::Arrival { client } => self.arrival(client),
            What::Phase { client } => self.core.begin_phase(client),
            What::Progress => self.core.look_at_progress(),
            What::Service => self.look_at_service(),
            What::Role { rule } => self.core.look_at_role(rule),
            What::Revive { node, boot } => self.core.revive(node as usize, boot),
            What::Storm(alarm) => {
                self.with_storm(|storm, sim| storm.wake(sim, alarm, sequence));
            }
            What::Calm => self.calm(),
        }
    }
}
