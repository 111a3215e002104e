//! A harness for unit-testing a single node. The test delivers messages, fires timers and inspects
//! the messages that the node sends; the node receives no other input.
//!
//! A handler's effects are applied when it returns, and the clock advances by the simulated time
//! that the handler took.

use crate::api::assertion::FailedAssertion;
use crate::api::assumption::FalseAssumption;
use crate::api::current::{self, RunContext, RunScope};
use crate::api::decider::{Decider, SeededDecider};
use crate::api::effect::{Effect, PlainEffect, StagedEffects};
use crate::api::fault_points::FaultPoints;
use crate::api::host::{Host, Input, MessageOf, NativeHost, TimerOf};
use crate::api::node::{Peers, Session};
use crate::api::node_env::{HaltSignal, Membership, NodeEnv, TooManyEffects};
use crate::api::protocol::{Boot, Protocol, Request, RequestOf};
use crate::base::ids::{EventId, LocalTime, NodeId};
use crate::base::stream::{Stream, StreamKind};
use crate::base::teardown::Teardown;
use crate::base::units::Span;
use crate::config::scenario::fault::Unsynced;
use crate::config::scenario::roster::Roster;
use crate::config::scenario::tables::{Clocks, Cluster, Disk, Limits, Nodes};
use squall_check::{Model, Process};
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::rc::Rc;

/// A single node of protocol `P`, driven manually by a test.
pub struct Harness<P: Protocol> {
    config: P::Config,
    host: NativeHost<P>,
    env: NodeEnv,
    context: Rc<RunContext>,
    membership: Rc<Membership>,
    staged: StagedEffects<MessageOf<P>, TimerOf<P>>,
    crash_stream: Stream,
    boots: u32,
    up: bool,
    request_count: u64,
    sent: Vec<(NodeId, MessageOf<P>)>,
    timers: Vec<(TimerOf<P>, LocalTime)>,
    marks: Vec<&'static str>,
}

impl<P: Protocol> fmt::Debug for Harness<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut builder = f.debug_struct("Harness");
        builder.field("id", &self.env.id).field("up", &self.up).field("timers", &self.timers);
        builder.finish_non_exhaustive()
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
        let mut decider = SeededDecider::from_seed(seed);
        let points = Rc::new(FaultPoints::new(P::CHANCES, &mut decider));
        let stream_id = roster.stream_id(id);
        let world = (&Clocks::default(), &Disk::default());
        let mut harness = Harness {
            config,
            host: NativeHost::default(),
            env: NodeEnv::new(id, stream_id, (&membership, &points), world, &mut decider),
            context: RunContext::new(&roster),
            membership,
            staged: StagedEffects::new(),
            crash_stream: decider.stream(StreamKind::Fault, stream_id),
            boots: 0,
            up: false,
            request_count: 0,
            sent: Vec::new(),
            timers: Vec::new(),
            marks: Vec::new(),
        };
        harness.boot();
        harness
    }

    /// Delivers a message to the node.
    pub fn deliver(&mut self, from: NodeId, message: MessageOf<P>) {
        self.run_handler(Input::Message { from, message });
    }

    /// Fires a pending timer immediately, regardless of its deadline.
    ///
    /// # Panics
    /// Panics if the timer is not pending.
    pub fn fire(&mut self, timer: TimerOf<P>) {
        let pending = self.timers.iter().position(|(other, _)| *other == timer);
        let Some(index) = pending else { panic!("the timer {timer:?} is not pending") };
        self.timers.remove(index);
        self.run_handler(Input::Timer(timer));
    }

    /// Completes the oldest pending asynchronous sync.
    ///
    /// # Panics
    /// Panics if no asynchronous sync is pending.
    pub fn complete_sync(&mut self) {
        let synced = self.env.disk.complete_async_sync().expect("no sync is under way");
        self.run_handler(Input::Disk { ticket: synced.ticket, result: synced.result });
    }

    /// Notifies the node that its session with `peer` went up or down.
    pub fn session_change(&mut self, peer: NodeId, session_change: Session) {
        self.run_handler(Input::Session { peer, session: session_change });
    }

    /// Notifies the node that the stream to `peer` has room. In a harness, a send buffer is never
    /// full, and this is the only call of `on_writable`.
    pub fn notify_writable(&mut self, peer: NodeId) {
        self.env.is_writable_input = true;
        self.session_change(peer, Session::Up);
    }

    /// Advances the clock without firing any timers.
    pub fn wait(&mut self, time: impl Into<Span>) {
        self.env.started = self.env.started + time.into();
    }

    /// Crashes and reboots the node. Memory and timers are lost, and `unsynced` determines which
    /// unsynced writes survive.
    pub fn crash(&mut self, unsynced: Unsynced) {
        self.env.disk.crash(unsynced, &mut self.crash_stream);
        self.reboot();
    }

    /// Crashes the node and reboots it with an empty disk.
    pub fn wipe(&mut self) {
        self.env.disk.wipe();
        self.reboot();
    }

    fn reboot(&mut self) {
        let _scope = self.enter_node();
        let mut teardown = Teardown::default();
        teardown.drop_node(self.now(), || self.host.crash(self.env.id));
        teardown.finish();
        self.timers.clear();
        // Discard any effects that a handler staged before it panicked.
        self.staged.clear();
        self.boot();
    }

    /// Calls the node's [`on_shutdown`](crate::node::Node::on_shutdown).
    pub fn shutdown(&mut self) {
        self.env.is_shutdown_input = true;
        self.run_handler(Input::Start);
    }

    /// Creates a request from the first client, for the test to wrap in a protocol message.
    pub fn request(&mut self, operation: <P::Model as Model>::Operation) -> Request<P::Model> {
        self.request_count += 1;
        RequestOf::new(Process { client: 1, lane: 1 }, self.request_count, operation)
    }

    /// Removes and returns the messages sent since the last call, in order.
    #[must_use]
    pub fn take_sent(&mut self) -> Vec<(NodeId, MessageOf<P>)> {
        std::mem::take(&mut self.sent)
    }

    /// Removes and returns the marks recorded since the last call, in order.
    #[must_use]
    pub fn take_marks(&mut self) -> Vec<&'static str> {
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
        self.env.clock.now(self.env.handler_time())
    }

    /// Returns the node's in-memory state, or `None` if the node has halted and has not been
    /// rebooted.
    #[must_use]
    pub fn node(&self) -> Option<&P::Node> {
        self.host.node(self.env.id).filter(|_| self.up)
    }

    /// Returns the node's disk.
    #[must_use]
    pub fn disk(&self) -> &crate::env::disk::Disk {
        &self.env.disk
    }

    /// Makes [`current::current`] return this node until the scope is dropped.
    fn enter_node(&self) -> RunScope {
        let scope = RunScope::enter(&self.context);
        current::enter(self.env.id, self.env.started, EventId::BEGINNING);
        scope
    }

    fn boot(&mut self) {
        let _scope = self.enter_node();
        let (id, restarts) = (self.env.id, self.boots);
        let (disk_lost, membership) = (self.env.disk.is_replacement(), self.membership.clone());
        let boot = Boot { id, restarts, founder: true, disk_lost, membership };
        self.boots += 1;
        self.up = true;
        self.host.boot(&self.config, boot).expect("booting a native node cannot fail");
        self.run_handler(Input::Start);
    }

    fn run_handler(&mut self, input: Input<MessageOf<P>, TimerOf<P>>) {
        assert!(self.up, "{} has halted; call `crash` to reboot it", self.env.id);
        self.env.effects_left = Limits::default().effects;
        let _scope = self.enter_node();
        let Harness { host, env, staged, .. } = self;
        match catch_unwind(AssertUnwindSafe(|| host.handle(input, env, staged))) {
            Ok(handled) => handled.expect("a native host cannot fail to run a handler"),
            Err(panic) if panic.is::<HaltSignal>() => self.up = false,
            Err(panic) if panic.is::<TooManyEffects>() => {
                panic!("a handler of {} exceeded the limit on effects", self.env.id)
            }
            Err(panic) => match panic.downcast_ref() {
                Some(FalseAssumption(name)) => panic!("the node's assumption `{name}` is false"),
                None => resume_unwind(panic),
            },
        }
        while let Some(offset) = self.staged.first().map(|timed| timed.offset) {
            let effect = self.staged.pop_front();
            self.apply_effect(offset, effect);
        }
        self.staged.clear();
        self.staged.side_channel = None;
        let elapsed = std::mem::replace(&mut self.env.offset, Span::ZERO);
        self.env.started = self.env.started + elapsed;
        if !self.up {
            self.timers.clear();
        }
    }

    fn apply_effect(&mut self, offset: Span, effect: Effect<MessageOf<P>, TimerOf<P>>) {
        match effect {
            Effect::Send { to, message } => self.sent.push((to, message)),
            Effect::Broadcast { message } => {
                let peers = Peers::new(self.membership.node_count(), self.env.id);
                self.sent.extend(peers.map(|to| (to, message.clone())));
            }
            Effect::SetTimer { timer, after } => {
                self.timers.retain(|(other, _)| *other != timer);
                let due = self.env.clock.now(self.env.started + offset) + after;
                self.timers.push((timer, due));
            }
            Effect::CancelTimer { timer } => self.timers.retain(|(other, _)| *other != timer),
            Effect::Plain(plain) => self.apply_untyped_effect(plain),
        }
    }

    fn apply_untyped_effect(&mut self, effect: PlainEffect) {
        let disk = &mut self.env.disk;
        match effect {
            PlainEffect::Change => disk.perform_next_change(),
            PlainEffect::Synced(outcome) => disk.complete_blocking_sync(outcome),
            PlainEffect::FileSynced(file, outcome) => disk.complete_file_sync(&file, outcome),
            PlainEffect::SyncBegun { ticket, fate: outcome, .. } => {
                disk.begin_async_sync(ticket, outcome, (EventId::BEGINNING, self.env.started));
            }
            PlainEffect::Mark(name) => self.marks.push(name),
            PlainEffect::Broken(name) => {
                let details = FailedAssertion::take_suffix(&mut self.env.failed_assertion);
                panic!("the node's `always` assertion `{name}` failed{details}")
            }
            PlainEffect::Halt(_)
            | PlainEffect::Count { .. }
            | PlainEffect::Sample { .. }
            | PlainEffect::Note(_)
            | PlainEffect::Unhandled(_)
            | PlainEffect::Done => {}
        }
    }
}
