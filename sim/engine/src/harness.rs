//! A harness for unit-testing a single node. The test delivers messages, fires timers and inspects
//! the messages that the node sends; the node receives no other input.
//!
//! A handler's effects are applied when it returns, and the clock advances by the simulated time
//! that the handler took.

use crate::chance::Points;
use crate::decider::{Decider, Seeded};
use crate::effect::{Effect, PlainEffect, Staged};
use crate::host::{Host, Input, MessageOf, Native, TimerOf};
use crate::ids::{EventId, LocalTime, NodeId};
use crate::node::{Peers, Session};
use crate::protocol::{Boot, Protocol, Request, RequestOf};
use crate::scenario::fault::Unsynced;
use crate::scenario::roster::Roster;
use crate::scenario::tables::{Clocks, Cluster, Disk, Limits, Nodes};
use crate::seat::{Halted, Membership, Seat, TooManyEffects};
use crate::stream::{Stream, StreamKind};
use crate::units::Span;
use squall_check::{Model, Process};
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::rc::Rc;

/// A single node of protocol `P`, driven manually by a test.
pub struct Harness<P: Protocol> {
    config: P::Config,
    host: Native<P>,
    seat: Seat,
    membership: Rc<Membership>,
    staged: Staged<MessageOf<P>, TimerOf<P>>,
    crashes: Stream,
    boots: u32,
    up: bool,
    asked: u64,
    sent: Vec<(NodeId, MessageOf<P>)>,
    timers: Vec<(TimerOf<P>, LocalTime)>,
    marks: Vec<&'static str>,
}

impl<P: Protocol> fmt::Debug for Harness<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = f.debug_struct("Harness");
        shown.field("id", &self.seat.id).field("up", &self.up).field("timers", &self.timers);
        shown.finish_non_exhaustive()
    }
}

impl<P: Protocol> Harness<P> {
    /// Boots node `id` of a cluster. `seed` determines the node's random numbers.
    ///
    /// # Panics
    /// Panics if the cluster has no node `id`.
    #[must_use]
    pub fn new(config: P::Config, nodes: Nodes, id: NodeId, seed: u64) -> Harness<P> {
        let cluster = Cluster::new(nodes, 0);
        let roster = Roster::new(&cluster, P::KINDS);
        assert!(roster.nodes().any(|node| node == id), "the cluster has no node {id}");
        let membership = Rc::new(Membership::new(&roster));
        let mut decider = Seeded::with(seed);
        let points = Rc::new(Points::new(P::CHANCES, &mut decider));
        let stream_id = roster.stream_id(id);
        let world = (&Clocks::default(), &Disk::default());
        let mut harness = Harness {
            config,
            host: Native::default(),
            seat: Seat::new(id, stream_id, (&membership, &points), world, &mut decider),
            membership,
            staged: Staged::new(),
            crashes: decider.stream(StreamKind::Fault, stream_id),
            boots: 0,
            up: false,
            asked: 0,
            sent: Vec::new(),
            timers: Vec::new(),
            marks: Vec::new(),
        };
        harness.boot();
        harness
    }

    /// Delivers a message to the node.
    pub fn deliver(&mut self, from: NodeId, message: MessageOf<P>) {
        self.handle(Input::Message { from, message });
    }

    /// Fires a pending timer immediately, regardless of its deadline.
    ///
    /// # Panics
    /// Panics if the timer is not pending.
    pub fn fire(&mut self, timer: TimerOf<P>) {
        let pending = self.timers.iter().position(|(other, _)| *other == timer);
        let Some(index) = pending else { panic!("the timer {timer:?} is not pending") };
        self.timers.remove(index);
        self.handle(Input::Timer(timer));
    }

    /// Completes the oldest pending asynchronous sync.
    ///
    /// # Panics
    /// Panics if no asynchronous sync is pending.
    pub fn complete_sync(&mut self) {
        let synced = self.seat.disk.complete().expect("no sync is under way");
        self.handle(Input::Disk { ticket: synced.ticket, result: synced.result });
    }

    /// Notifies the node that its session with `peer` went up or down.
    pub fn session(&mut self, peer: NodeId, session: Session) {
        self.handle(Input::Session { peer, session });
    }

    /// Advances the clock without firing any timers.
    pub fn wait(&mut self, time: impl Into<Span>) {
        self.seat.started = self.seat.started + time.into();
    }

    /// Crashes and reboots the node. Memory and timers are lost, and `unsynced` determines which
    /// unsynced writes survive.
    pub fn crash(&mut self, unsynced: Unsynced) {
        self.seat.disk.crash(unsynced, &mut self.crashes);
        self.reboot();
    }

    /// Crashes the node and reboots it with an empty disk.
    pub fn wipe(&mut self) {
        self.seat.disk.wipe();
        self.reboot();
    }

    fn reboot(&mut self) {
        self.host.crash(self.seat.id);
        self.timers.clear();
        self.boot();
    }

    /// Creates a request from the first client, for the test to wrap in a protocol message.
    pub fn request(&mut self, operation: <P::Model as Model>::Operation) -> Request<P::Model> {
        self.asked += 1;
        RequestOf::new(Process { client: 1, lane: 1 }, self.asked, operation)
    }

    /// Removes and returns the messages sent since the last call, in order.
    #[must_use]
    pub fn sent(&mut self) -> Vec<(NodeId, MessageOf<P>)> {
        std::mem::take(&mut self.sent)
    }

    /// Removes and returns the marks recorded since the last call, in order.
    #[must_use]
    pub fn marks(&mut self) -> Vec<&'static str> {
        std::mem::take(&mut self.marks)
    }

    /// Returns the pending timers and their deadlines in local time, in the order they were set.
    #[must_use]
    pub fn timers(&self) -> &[(TimerOf<P>, LocalTime)] {
        &self.timers
    }

    /// Returns the current time of the node's monotonic clock.
    #[must_use]
    pub fn now(&self) -> LocalTime {
        self.seat.clock.now(self.seat.instant())
    }

    /// Returns the node's in-memory state, or `None` if the node has halted and has not been
    /// rebooted.
    #[must_use]
    pub fn node(&self) -> Option<&P::Node> {
        self.host.node(self.seat.id).filter(|_| self.up)
    }

    /// Returns the node's disk.
    #[must_use]
    pub fn disk(&self) -> &crate::disk::Disk {
        &self.seat.disk
    }

    fn boot(&mut self) {
        let (id, restarts) = (self.seat.id, self.boots);
        let (disk_lost, membership) = (self.seat.disk.is_replacement(), self.membership.clone());
        let boot = Boot { id, restarts, founder: true, disk_lost, membership };
        self.boots += 1;
        self.up = true;
        self.host.boot(&self.config, boot).expect("booting a native node cannot fail");
        self.handle(Input::Start);
    }

    fn handle(&mut self, input: Input<MessageOf<P>, TimerOf<P>>) {
        assert!(self.up, "{} has halted; call `crash` to reboot it", self.seat.id);
        self.seat.effects_left = Limits::default().effects;
        let Harness { host, seat, staged, .. } = self;
        match catch_unwind(AssertUnwindSafe(|| host.handle(input, seat, staged))) {
            Ok(handled) => handled.expect("a native host cannot fail to run a handler"),
            Err(panic) if panic.is::<Halted>() => self.up = false,
            Err(panic) if panic.is::<TooManyEffects>() => {
                panic!("a handler of {} exceeded the limit on effects", self.seat.id)
            }
            Err(panic) => resume_unwind(panic),
        }
        while let Some(offset) = self.staged.first().map(|timed| timed.offset) {
            let effect = self.staged.take();
            self.perform(offset, effect);
        }
        self.staged.clear();
        let took = std::mem::replace(&mut self.seat.offset, Span::ZERO);
        self.seat.started = self.seat.started + took;
        if !self.up {
            self.timers.clear();
        }
    }

    fn perform(&mut self, offset: Span, effect: Effect<MessageOf<P>, TimerOf<P>>) {
        match effect {
            Effect::Send { to, message } => self.sent.push((to, message)),
            Effect::Broadcast { message } => {
                let peers = Peers::new(self.membership.nodes(), self.seat.id);
                self.sent.extend(peers.map(|to| (to, message.clone())));
            }
            Effect::SetTimer { timer, after } => {
                self.timers.retain(|(other, _)| *other != timer);
                let due = self.seat.clock.now(self.seat.started + offset) + after;
                self.timers.push((timer, due));
            }
            Effect::CancelTimer { timer } => self.timers.retain(|(other, _)| *other != timer),
            Effect::Plain(plain) => self.perform_plain(plain),
        }
    }

    fn perform_plain(&mut self, effect: PlainEffect) {
        let disk = &mut self.seat.disk;
        match effect {
            PlainEffect::Change => disk.perform(),
            PlainEffect::Synced(fate) => disk.synced(fate),
            PlainEffect::FileSynced(file, fate) => disk.file_synced(&file, fate),
            PlainEffect::SyncBegun { ticket, fate, .. } => {
                disk.begin(ticket, fate, (EventId::BEGINNING, self.seat.started));
            }
            PlainEffect::Mark(name) => self.marks.push(name),
            PlainEffect::Broken(name) => panic!("the node's `always` assertion `{name}` failed"),
            PlainEffect::Halt(_)
            | PlainEffect::Count { .. }
            | PlainEffect::Sample { .. }
            | PlainEffect::Note(_)
            | PlainEffect::Unhandled(_)
            | PlainEffect::Done => {}
        }
    }
}
