//! Runs a node's handlers and a client's `ask` outside a simulation. `squall-runtime` supplies the
//! inputs and the time, and performs the effects.

use super::effect::{Effect, PlainEffect, StagedEffects};
use super::host::{Host, Input, MessageOf, NativeHost, TimerOf};
use super::node_env::{HaltSignal, Membership, NodeEnv, TooManyEffects};
use super::protocol::{Boot, Cluster, Protocol, ReplyOf, ReplyStatus, Request};
use super::{assertion::FailedAssertion, assumption::FalseAssumption, decider::SeededDecider};
use super::{fault_points::FaultPoints, node::Session};
use crate::base::ids::{LocalTime, NodeId, WallTime};
use crate::base::units::{Span, SpanRange};
use crate::config::scenario::{roster::Roster, tables::Limits};
use crate::env::{clock::Clock, clock::WALL_EPOCH, disk::DiskAccess, send_buffers::SendBuffers};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::{cell::Cell, cell::RefCell, rc::Rc};

fn create_env(roster: &Roster, id: NodeId, seed: u64, chances: &'static [&'static str]) -> NodeEnv {
    let mut decider = SeededDecider::from_seed(seed);
    let points = Rc::new(FaultPoints::new(chances, &mut decider));
    let shared = (&Rc::new(Membership::new(roster)), &points);
    let hardware = (&Default::default(), &Default::default());
    let mut env = NodeEnv::new(id, 0, shared, hardware, &mut decider);
    (env.sync, env.is_embedded) = (SpanRange::exactly(Span::ZERO), true);
    env
}

/// Calls `access` with an empty disk, which is then discarded.
pub fn with_scratch_disk<R>(roster: &Roster, access: impl FnOnce(DiskAccess<'_>) -> R) -> R {
    let mut env = create_env(roster, NodeId::node(0), 0, &[]);
    env.effects_left = u32::MAX;
    access(DiskAccess::new(&mut env, &mut StagedEffects::<(), ()>::new()))
}

/// A node with its files in memory.
pub struct EmbeddedNode<P: Protocol> {
    host: NativeHost<P>,
    env: NodeEnv,
    staged: StagedEffects<MessageOf<P>, TimerOf<P>>,
}

impl<P: Protocol> EmbeddedNode<P> {
    /// Creates a node whose files result from `changes`. Returns `None` if those are malformed.
    pub fn new(roster: &Roster, id: NodeId, seed: u64, changes: &[u8]) -> Option<Self> {
        let mut env = create_env(roster, id, seed, P::CHANCES);
        env.disk.import(changes)?;
        Some(EmbeddedNode { host: NativeHost::default(), env, staged: StagedEffects::new() })
    }

    /// Calls [`Protocol::node`].
    pub fn boot(&mut self, config: &P::Config, restarts: u32, disk_lost: bool) {
        let (id, membership) = (self.env.id, self.env.membership.clone());
        let boot = Boot { id, restarts, founder: true, disk_lost, membership };
        self.host.boot(config, boot).expect("booting a native node cannot fail");
    }

    /// Makes the next `Input::Start` call `on_shutdown`.
    pub fn expect_shutdown(&mut self) {
        self.env.is_shutdown_input = true;
    }

    /// Makes the next `Input::Session` call `on_writable`.
    pub fn expect_writable(&mut self) {
        self.env.is_writable_input = true;
    }

    /// Sets the results of `send_capacity`. A peer that is not in `rooms` has `capacity`.
    pub fn set_send_capacity(&mut self, capacity: u32, rooms: &[(NodeId, u32)]) {
        let mut buffers = SendBuffers::new(capacity);
        for (index, (peer, room)) in (0..).zip(rooms) {
            buffers.endpoints.get_mut().insert((self.env.id, *peer), index);
            buffers.room.get_mut().push(*room);
        }
        self.env.send_buffers = Some(Rc::new(buffers));
    }

    /// Runs a handler, and returns the peers that it passed to `notify_when_writable`.
    /// An error is the reason why the node must stop without performing the handler's effects.
    pub fn handle(
        &mut self,
        input: Input<MessageOf<P>, TimerOf<P>>,
        now: LocalTime,
        wall: WallTime,
    ) -> Result<Vec<NodeId>, String> {
        let EmbeddedNode { host, env, staged } = self;
        staged.clear();
        env.clock = Clock::new(now, wall.as_nanos().wrapping_sub(WALL_EPOCH.as_nanos()) as i64, 0);
        env.effects_left = Limits::default().effects;
        let session_peer = match input {
            Input::Session { peer, session: Session::Up } if !env.is_writable_input => Some(peer),
            _ => None,
        };
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| host.handle(input, env, staged))) {
            if let Some(FalseAssumption(name)) = panic.downcast_ref() {
                return Err(format!("the assumption `{name}` is false"));
            } else if panic.is::<TooManyEffects>() {
                return Err("a handler exceeded the limit on effects".to_string());
            } else if !panic.is::<HaltSignal>() {
                resume_unwind(panic);
            }
        }
        env.session_peers.extend(session_peer);
        for timed in staged.iter() {
            if let Effect::Plain(PlainEffect::Broken(name)) = timed.effect {
                let details = FailedAssertion::take_suffix(&mut env.failed_assertion);
                return Err(format!("the assertion `{name}` failed{details}"));
            }
        }
        Ok(staged.side_channel.take().map(|it| it.writable_requests).unwrap_or_default())
    }

    /// Removes the next effect of the last handler.
    pub fn next_effect(&mut self) -> Option<Effect<MessageOf<P>, TimerOf<P>>> {
        self.staged.first().is_some().then(|| self.staged.pop_front())
    }

    /// Returns the node's files.
    pub fn disk(&mut self) -> &mut crate::env::disk::Disk {
        &mut self.env.disk
    }
}

/// The state from which a client chooses nodes.
pub struct EmbeddedClient {
    membership: Membership,
    decider: SeededDecider,
    attempt: u64,
    last_timestamp: WallTime,
    /// The result of [`Cluster::last_responder`].
    pub last: Option<NodeId>,
}

impl EmbeddedClient {
    /// Creates a client whose random choices come from `seed`.
    pub fn new(roster: &Roster, seed: u64) -> Self {
        let (membership, decider) = (Membership::new(roster), SeededDecider::from_seed(seed));
        Self { membership, decider, attempt: 0, last_timestamp: WallTime::ZERO, last: None }
    }

    /// Calls [`Protocol::ask_with`].
    pub fn ask<P: Protocol>(
        &mut self,
        config: &P::Config,
        request: Request<P::Model>,
        wall_clock: WallTime,
    ) -> (NodeId, MessageOf<P>) {
        self.attempt += 1;
        let cluster = Cluster {
            membership: &self.membership,
            present: &vec![true; self.membership.node_count() as usize],
            decider: RefCell::new(&mut self.decider),
            stream_id: 0,
            attempt: self.attempt,
            random_count: Cell::new(0),
            last: self.last,
            wall_clock,
            last_timestamp: Cell::new(self.last_timestamp),
        };
        let chosen = P::ask_with(config, request, &cluster);
        self.last_timestamp = cluster.last_timestamp.get();
        chosen
    }
}

/// Returns the outcome that a reply reports.
pub fn reply_status<A>(reply: ReplyOf<A>) -> ReplyStatus<A> {
    reply.status
}
