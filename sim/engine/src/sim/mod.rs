//! A run as a value: everything that is scheduled, in flight or remembered, and the step that
//! takes the next event.
//!
//! The invariant: a step does what is scheduled next and nothing else; whoever looks between two
//! steps sees every node at the same instant. A run is a loop over [`Sim::step`].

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

/// A message on its way.
#[derive(Debug)]
struct Travelling<M> {
    from: NodeId,
    to: NodeId,
    sent_by: EventId,
    sent_at: Time,
    message: M,
}

/// What may be due.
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

/// How many steps are taken in one go.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Steps {
    One,
    All,
}

/// What deliveries touch stays in the nearest caches with up to this many messages on their way.
const CACHED: u32 = 256;

/// A run of a protocol.
pub struct Sim<P: Protocol, D: Decider = Seeded, H: Host<P> = Native<P>> {
    /// All that knows no type of the protocol.
    core: Core,
    storm: Storm,
    config: P::Config,
    /// The configurations with which restarts let nodes boot, as data and typed.
    configs: Vec<(serde_json::Value, P::Config)>,
    decider: D,
    host: H,
    /// The messages that are on their way or in an inbox, by the number of their envelope.
    messages: Slab<Travelling<MessageOf<P>>>,
    sessions: sessions::Sessions<MessageOf<P>>,
    /// By node: its timers, and the effects that wait for their instants.
    timers: Vec<timers::Timers<TimerOf<P>>>,
    later: Vec<Staged<MessageOf<P>, TimerOf<P>>>,
    operations: clients::Operations<P>,
    model: Option<Box<dyn NetworkModel<MessageOf<P>>>>,
    /// Whether more is to be said of a message than what the links make of it.
    alters: bool,
    monitors: watch::Monitors<P>,
    /// What the handler that runs has said so far.
    staged: Staged<MessageOf<P>, TimerOf<P>>,
    /// What the handler that runs was told, if a fault looks at that.
    told: Option<HandlerInput>,
    /// The event after which everything is drawn anew.
    redrawn_after: u64,
}

/// Which limit a run has reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Overflow {
    /// `limits.events`.
    Events,
    /// `limits.effects`, in a handler of this node.
    Effects(NodeId),
    /// `limits.in_flight`.
    InFlight,
}

impl<P: Protocol> Sim<P> {
    /// A run of `plan` at its beginning, decided by its seed.
    #[must_use]
    pub fn new(plan: Plan, config: P::Config) -> Sim<P> {
        let decider = Seeded::of(&plan);
        Sim::with(plan, config, decider, Native::default())
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// A run of `plan` at its beginning, on this host, decided by `decider`.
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

    /// Schedules what a run begins with.
    fn prepare(&mut self) {
        self.core.schedule_calm();
        self.core.begin_roles();
        self.with_storm(|storm, sim| storm.schedule(sim));
        self.core.found();
        self.core.schedule_clients();
    }

    /// Lets events carry text for whoever reads them. Changes nothing else.
    pub fn watch(&mut self) {
        self.core.watched = true;
        self.core.nodes.iter_mut().for_each(|node| node.seat.watched = true);
    }

    /// Tells somebody outside of every handler that begins and returns.
    pub fn tell(&mut self, pulse: Rc<dyn Pulse>) {
        self.core.pulse = Some(pulse);
    }

    /// Takes what is next. Returns the events that happened: at least one, or none at the end.
    ///
    /// # Panics
    /// If the protocol's code panics; [`run`](crate::run::run) makes a violation of that.
    pub fn step(&mut self) -> &[Event] {
        self.step_until(Time::MAX)
    }

    /// Takes what is next and due at or before `until`. Returns the events that happened: at
    /// least one, or none if nothing is left to happen by then.
    ///
    /// # Panics
    /// As [`Sim::step`].
    pub fn step_until(&mut self, until: Time) -> &[Event] {
        self.advance(until);
        &self.core.happened
    }

    /// Takes what is next if it is due at or before `until`; whether anything happened.
    pub(crate) fn advance(&mut self, until: Time) -> bool {
        self.through_halt(|sim| sim.take_steps(until, Steps::One)).unwrap_or(true)
    }

    /// Takes steps that are due at or before `until`; false if there are no more.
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

    /// Steps until nothing is due at or before `until`, a property is broken or a limit reached.
    ///
    /// # Panics
    /// As [`Sim::step`].
    pub fn run_until(&mut self, until: Time) {
        self.core.handed_out = false;
        let all = |sim: &mut Self| sim.core.may_go_on() && sim.take_steps(until, Steps::All);
        while self.through_halt(all).is_none() {}
        self.core.handed_out = true;
    }

    /// Whether no property is broken and no limit reached.
    #[must_use]
    pub fn may_go_on(&self) -> bool {
        self.core.may_go_on()
    }

    /// When what is scheduled next is due; nothing may come of it.
    pub fn next_at(&mut self) -> Option<Time> {
        self.core.queue.next_at()
    }

    /// Makes what happens next the first of the queue. Returns its instant.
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

    /// Asks for the memory of a message that arrives soon, and of its node.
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
            What::Message { .. } | What::Later { .. } => unreachable!("these are not rare"),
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
