//! The [`Node`] trait that protocol authors implement, and the [`Context`] passed to its handlers.
//!
//! A node acts only through its [`Context`]. Each action is recorded as an effect with a time
//! offset, and only the kernel applies effects.

mod diagnostics;
mod flow_control;
mod lifecycle;

use crate::api::assertion::FailedAssertion;
use crate::api::effect::{Outbox, PlainEffect};
use crate::api::node_env::{NodeEnv, halt};
use crate::base::ids::{LocalTime, NodeId, WallTime};
use crate::base::readable;
use crate::base::stream::Stream;
use crate::base::units::{Span, SpanRange};
use crate::base::view::View;
use crate::env::disk::DiskAccess;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::fmt::{self, Debug, Display};
use std::hash::Hash;
use std::panic::Location;

pub use crate::env::disk::{DiskError, Ticket};
pub use diagnostics::Waits;

/// A cluster member, modelled as a state machine that receives events and emits effects.
pub trait Node: Sized + 'static {
    /// The type of the messages that nodes and clients exchange.
    type Message: Clone + Debug + Hash + 'static;
    /// The key that identifies a timer. Setting a pending key resets that timer. Use [`Never`] for
    /// a node without timers.
    type Timer: Clone + Debug + Eq + Hash + 'static;

    /// Called when the node boots, for the first time or after a crash. The disk keeps its contents
    /// across boots.
    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        let _ = cx;
    }

    /// Called when a message arrives.
    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Self::Message);

    /// Called when a timer fires, after which the timer is no longer pending. The default
    /// implementation reports the unhandled timer as a protocol warning.
    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Self::Timer) {
        let text = readable::with_names(cx.env.membership.names(), || format!("{timer:?}"));
        cx.push_untyped_effect(PlainEffect::Unhandled(text.into_boxed_str()));
    }

    /// Called when a sync started by [`DiskAccess::begin_sync`] completes.
    fn on_disk(
        &mut self,
        cx: &mut Context<'_, Self>,
        ticket: Ticket,
        result: Result<(), DiskError>,
    ) {
        let _ = (cx, ticket, result);
    }

    /// Called when a session with a node or client goes up or down (stream transport only). A
    /// session goes up when the peer's first message arrives. When it goes down, messages in flight
    /// are lost, and later messages belong to a new session.
    fn on_session(&mut self, cx: &mut Context<'_, Self>, peer: NodeId, session: Session) {
        let _ = (cx, peer, session);
    }

    /// Called once after [`Context::notify_when_writable`], when the send buffer of the stream to
    /// `peer` has room for at least one message.
    fn on_writable(&mut self, cx: &mut Context<'_, Self>, peer: NodeId) {
        let _ = (cx, peer);
    }

    /// Called when the fault `restart` asks the node to stop, like SIGTERM, if the protocol sets
    /// [`STOP_TIMEOUT`](crate::protocol::Protocol::STOP_TIMEOUT). The node keeps running until it
    /// calls [`Context::exit`] or the timeout expires. The default exits at once.
    fn on_shutdown(&mut self, cx: &mut Context<'_, Self>) {
        cx.exit()
    }

    /// Lists what the node is waiting for. Called at the end of a run. If the run violated a
    /// liveness property, the list becomes part of the violation's message.
    fn describe_waits(&self, waits: &mut Waits) {
        let _ = waits;
    }

    /// Writes the node's exposed state into `view`. Called only when the view is needed.
    fn view(&self, view: &mut View) {
        let _ = view;
    }

    /// Returns the size of a message in bytes. Called only for bandwidth-limited links. The default
    /// is the length of the message's `Debug` output, which grows with the payload.
    fn size(message: &Self::Message) -> u64 {
        format!("{message:?}").len() as u64
    }

    /// Returns the corrupted version of a message that was damaged in transit. `random` holds
    /// random values reserved for this message. The default, `None`, drops the message as if it had
    /// failed a checksum.
    fn corrupt(message: &Self::Message, random: [u32; 4]) -> Option<Self::Message> {
        let _ = (message, random);
        None
    }

    /// Returns true if the message bypasses the stream transport and is sent as a datagram. Such a
    /// message may be lost, duplicated or reordered.
    fn is_datagram(message: &Self::Message) -> bool {
        let _ = message;
        false
    }

    /// Returns the name of the message's kind. The default is the first identifier of its `Debug`
    /// output.
    fn kind(message: &Self::Message) -> Cow<'static, str> {
        let mut word = FirstWord::default();
        fmt::write(&mut word, format_args!("{message:?}")).expect("the message can be formatted");
        Cow::Owned(word.text)
    }
}

/// A writer that keeps only the leading identifier.
#[derive(Default)]
struct FirstWord {
    text: String,
    is_complete: bool,
}

impl fmt::Write for FirstWord {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        if !self.is_complete {
            let end = text.find(|c: char| !c.is_alphanumeric() && c != '_');
            self.is_complete = end.is_some();
            self.text.push_str(&text[..end.unwrap_or(text.len())]);
        }
        Ok(())
    }
}

/// A change in the state of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Session {
    /// The session with the peer is established, for the first time or
    /// [again](Context::had_session).
    Up,
    /// The session has ended.
    Down,
}

/// An uninhabited timer type for nodes that have no timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Never {}

/// A handler's interface to the simulation: clocks, network, timers, disk and randomness.
///
/// A handler behaves like a blocking thread. [`work`](Context::work) and blocking syncs take
/// simulated time, which delays all later effects of the handler.
pub struct Context<'a, N: Node> {
    env: &'a mut NodeEnv,
    out: &'a mut (dyn Outbox<N::Message, N::Timer> + 'a),
}

impl<'a, N: Node> Context<'a, N> {
    /// Creates the context for a handler that a [`Host`](crate::host::Host) runs.
    pub fn new(
        env: &'a mut NodeEnv,
        out: &'a mut (dyn Outbox<N::Message, N::Timer> + 'a),
    ) -> Context<'a, N> {
        Context { env, out }
    }

    /// Returns this node's id.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.env.id
    }

    /// Returns the name by which scenarios and reports call a node or client, such as `broker2`.
    /// Notes and panic messages get names without it; use it for `println!`.
    #[must_use]
    pub fn name(&self, id: NodeId) -> String {
        self.env.membership.names().name(id)
    }

    /// Returns the other nodes of the initial cluster, in id order. Later membership changes are
    /// not reflected.
    #[must_use]
    pub fn peers(&self) -> Peers {
        Peers::new(self.env.membership.node_count(), self.env.id)
    }

    /// Returns all nodes of the given kind in id order, including this node if it is of that kind.
    #[must_use]
    pub fn members(&self, kind: &str) -> &[NodeId] {
        self.env.membership.members(kind)
    }

    /// Returns the time on this node's monotonic clock, including the time spent so far in this
    /// handler.
    #[must_use]
    pub fn now(&self) -> LocalTime {
        self.env.clock.now(self.env.handler_time())
    }

    /// Returns the total time during which any fault has been active. Always returns zero if
    /// `checks.wait_for_ready` is off. Intended for readiness timeouts only, since a real node
    /// could not know this value.
    #[doc(hidden)]
    #[must_use]
    pub fn time_under_faults(&self) -> Span {
        self.env.fault_clock.elapsed(self.env.handler_time())
    }

    /// Returns the time on this node's wall clock, which may be skewed and may jump.
    #[must_use]
    pub fn wall_clock(&self) -> WallTime {
        self.env.clock.wall(self.env.handler_time())
    }

    /// Returns true if this process has had an earlier session with `peer`. Use this in
    /// [`on_session`](Node::on_session) to distinguish a reconnecting peer from a new one.
    #[must_use]
    pub fn had_session(&self, peer: NodeId) -> bool {
        self.env.session_peers.contains(&peer)
    }

    /// Returns this node's random stream.
    pub fn random(&mut self) -> &mut Stream {
        if let Some(draws) = &mut self.env.stream.draws {
            draws.now = self.env.started;
        }
        &mut self.env.stream
    }

    /// Samples a duration from `range` with this node's random stream, for example an election
    /// timeout.
    pub fn random_span(&mut self, range: SpanRange) -> Span {
        self.env.stream.span(range)
    }

    /// Sends a message to a node or client. A message that a node sends to itself arrives
    /// immediately and is never lost.
    pub fn send(&mut self, to: NodeId, message: N::Message) {
        self.env.count_effect();
        self.out.send(self.env.offset, to, message);
    }

    /// Sends a message to every other node of the cluster. Counts as a single effect.
    pub fn broadcast(&mut self, message: N::Message) {
        self.env.count_effect();
        self.out.broadcast(self.env.offset, message);
    }

    /// Sets a timer to fire once `after` has elapsed on this node's clock. Replaces any pending
    /// timer with the same key.
    pub fn set_timer(&mut self, timer: N::Timer, after: impl Into<Span>) {
        self.env.count_effect();
        self.out.set_timer(self.env.offset, timer, after.into());
    }

    /// Cancels a timer. The timer does not fire even if it has already expired and is waiting to be
    /// handled.
    pub fn cancel_timer(&mut self, timer: N::Timer) {
        self.env.count_effect();
        self.out.cancel_timer(self.env.offset, timer);
    }

    /// Returns a handle to this node's disk.
    pub fn disk(&mut self) -> DiskAccess<'_> {
        DiskAccess::new(self.env, &mut *self.out)
    }

    /// Simulates CPU work of the given duration.
    pub fn work(&mut self, time: impl Into<Span>) {
        // Count this as an effect, so that the effect limit also stops an endless loop of work.
        self.env.count_effect();
        self.env.spend(self.env.work_duration(time.into()));
    }

    /// Returns how long the given CPU work would take now, including any slowdown from faults.
    /// Useful for a node that runs several tasks concurrently and waits for each with a timer.
    #[must_use]
    pub fn work_time(&self, time: impl Into<Span>) -> Span {
        self.env.work_duration(time.into())
    }

    /// Terminates this node's process. Effects emitted so far are applied, the rest of the handler
    /// does not run, and the in-memory state is lost. A supervisor restarts the node after one
    /// second.
    pub fn halt(&mut self, reason: &'static str) -> ! {
        halt(self.env.offset, &mut *self.out, reason)
    }

    /// Returns true if the handler should take the rare path at this fault point. This happens only
    /// if a fault has enabled the point and it fires on this call. The protocol must declare `name`
    /// in `CHANCES`.
    pub fn chance(&mut self, name: &'static str) -> bool {
        let taken = self.env.points.should_take(name, &self.env.armed);
        if taken {
            self.note(format_args!("takes {name}"));
        }
        taken
    }

    /// Records that a named point in the code was reached. The protocol must declare `name` in
    /// `MARKS`.
    pub fn mark(&mut self, name: &'static str) {
        self.push_untyped_effect(PlainEffect::Mark(name));
    }

    /// Increments a counter metric. The protocol must declare the metric in `MEASURES`.
    pub fn count(&mut self, measure: &'static str, by: u64) {
        self.push_untyped_effect(PlainEffect::Count { measure, by });
    }

    /// Adds a sample to a metric. Durations are in nanoseconds; other values have no unit. The
    /// protocol must declare the metric in `MEASURES`.
    pub fn sample(&mut self, measure: &'static str, value: u64) {
        self.push_untyped_effect(PlainEffect::Sample { measure, value });
    }

    /// Asserts that `condition` is true. Otherwise the run violates the property `name`, and the
    /// violation names the file and line of this call.
    #[track_caller]
    pub fn always(&mut self, name: &'static str, condition: bool) {
        self.always_with(name, condition, "");
    }

    /// Like [`always`](Context::always), and adds `values` to the violation. They are formatted
    /// only if `condition` is false.
    ///
    /// ```
    /// # use squall_engine::node::{Context, Node};
    /// fn apply<N: Node>(cx: &mut Context<'_, N>, index: u64, commit: u64) {
    ///     cx.always_with("committed", index <= commit, format_args!("{index} > {commit}"));
    /// }
    /// ```
    #[track_caller]
    pub fn always_with(&mut self, name: &'static str, condition: bool, values: impl Display) {
        if !condition {
            self.fail_assertion(name, Location::caller(), &values);
        }
    }

    pub(super) fn has_failed_assertion(&self) -> bool {
        self.env.failed_assertion.is_some()
    }

    #[cold]
    fn fail_assertion(
        &mut self,
        name: &'static str,
        location: &'static Location<'static>,
        values: &dyn Display,
    ) {
        self.push_untyped_effect(PlainEffect::Broken(name));
        let failure = || Box::new(FailedAssertion::new(location, values));
        self.env.failed_assertion.get_or_insert_with(failure);
    }

    /// Adds a note to the trace. The text is formatted only if the run is being observed.
    pub fn note(&mut self, text: impl Display) {
        // Emit the effect even if no observer reads it, so that tracing does not change the run.
        let text = if self.env.text_enabled {
            readable::format_for_observer(self.env.membership.names(), &text)
        } else {
            String::new()
        };
        self.push_untyped_effect(PlainEffect::Note(text.into_boxed_str()));
    }

    /// Runs a handler of a node that is embedded in this one, wrapping its messages and timers in
    /// this node's types.
    pub fn part<Q: Node, R>(
        &mut self,
        wrap_message: fn(Q::Message) -> N::Message,
        wrap_timer: fn(Q::Timer) -> N::Timer,
        handler: impl FnOnce(&mut Context<'_, Q>) -> R,
    ) -> R {
        let mut wrapped = WrappingOutbox { out: &mut *self.out, wrap_message, wrap_timer };
        handler(&mut Context { env: self.env, out: &mut wrapped })
    }

    fn push_untyped_effect(&mut self, effect: PlainEffect) {
        self.env.count_effect();
        self.out.push_plain(self.env.offset, effect);
    }
}

/// An iterator over all nodes of a cluster except one, in id order.
#[derive(Clone, Debug)]
pub struct Peers {
    next: u32,
    end: u32,
    own_id: NodeId,
}

impl Peers {
    pub(crate) fn new(nodes: u32, own_id: NodeId) -> Peers {
        Peers { next: 0, end: nodes, own_id }
    }
}

impl Iterator for Peers {
    type Item = NodeId;

    fn next(&mut self) -> Option<NodeId> {
        if NodeId::node(self.next) == self.own_id {
            self.next += 1;
        }
        let node = (self.next < self.end).then_some(NodeId::node(self.next))?;
        self.next += 1;
        Some(node)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        let includes_own =
            !self.own_id.is_client() && (self.next..self.end).contains(&self.own_id.raw());
        let remaining = self.end.saturating_sub(self.next + u32::from(includes_own)) as usize;
        (remaining, Some(remaining))
    }
}

impl ExactSizeIterator for Peers {}

/// The outbox of an embedded node. Wraps messages and timers and forwards them to the outer node's
/// outbox.
struct WrappingOutbox<'a, M, T, PM, PT> {
    out: &'a mut dyn Outbox<M, T>,
    wrap_message: fn(PM) -> M,
    wrap_timer: fn(PT) -> T,
}

impl<M, T, PM, PT> crate::api::effect::PlainOutbox for WrappingOutbox<'_, M, T, PM, PT> {
    fn push_plain(&mut self, offset: Span, effect: PlainEffect) {
        self.out.push_plain(offset, effect);
    }

    fn side_channel(&mut self) -> Option<&mut crate::api::side_channel::SideChannel> {
        self.out.side_channel()
    }

    fn staged_sends(&mut self, peer: NodeId) -> usize {
        self.out.staged_sends(peer)
    }
}

impl<M, T, PM, PT> Outbox<PM, PT> for WrappingOutbox<'_, M, T, PM, PT> {
    fn send(&mut self, offset: Span, to: NodeId, message: PM) {
        self.out.send(offset, to, (self.wrap_message)(message));
    }

    fn broadcast(&mut self, offset: Span, message: PM) {
        self.out.broadcast(offset, (self.wrap_message)(message));
    }

    fn set_timer(&mut self, offset: Span, timer: PT, after: Span) {
        self.out.set_timer(offset, (self.wrap_timer)(timer), after);
    }

    fn cancel_timer(&mut self, offset: Span, timer: PT) {
        self.out.cancel_timer(offset, (self.wrap_timer)(timer));
    }
}
