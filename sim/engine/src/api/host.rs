//! Hosts, which store the nodes of a run and execute their handlers. The kernel passes inputs to a
//! host and receives effects; time, messages, disks and faults remain in the kernel.

use crate::api::crash_points::CrashStates;
use crate::api::effect::StagedEffects;
use crate::api::machine::{MachineClock, MachineInput, MachineOutput, RolloutPoll, RolloutStep};
use crate::api::monitor::{HistoryOf, Properties};
use crate::api::node::{Context, Node, Session};
pub use crate::api::node_env::NodeEnv;
use crate::api::processes::TryContext;
use crate::api::protocol::{Boot, Protocol};
#[doc(hidden)]
pub use crate::api::script::{Script, ScriptContext};
use crate::base::ids::{NodeId, Time};
use crate::base::teardown::Teardown;
use crate::base::units::Span;
use crate::env::disk::{DiskError, Ticket};
use crate::env::network::NetworkModel;
use squall_check::Model;

use crate::base::view::View;
#[doc(hidden)]
pub use crate::compat::host::*;

/// The message type of a protocol.
pub type MessageOf<P> = <<P as Protocol>::Node as Node>::Message;
/// The timer type of a protocol.
pub type TimerOf<P> = <<P as Protocol>::Node as Node>::Timer;

/// An event that is passed to a node's handler.
#[derive(Debug)]
pub enum Input<M, T> {
    /// The node has booted.
    Start,
    /// A message arrived.
    Message {
        /// The sender of the message.
        from: NodeId,
        /// The message payload.
        message: M,
    },
    /// A timer fired.
    Timer(T),
    /// An asynchronous sync has completed.
    Disk {
        /// The ticket that identifies the sync.
        ticket: Ticket,
        /// The result of the sync.
        result: Result<(), DiskError>,
    },
    /// A session with another participant began or ended. After [`Context::notify_when_writable`],
    /// [`Session::Up`] also reports that the stream to the participant has room.
    Session {
        /// The participant at the other end of the session.
        peer: NodeId,
        /// Whether the session is up or down.
        session: Session,
    },
}

/// An error from booting a node or running its handler. The run ends with the violation
/// `host/failed`, which includes this message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostError(pub String);

/// Stores the nodes of a run and executes their handlers.
///
/// Implement this trait for nodes that are not Rust values in the current thread, such as external
/// programs. In [`Host::handle`], build a [`Context`] from `env` and `out`, and use it on the
/// node's behalf to send messages, access the disk and consume time. To sleep until a deadline, set
/// a timer; setting the same timer again moves the deadline.
pub trait Host<P: Protocol> {
    /// Whether running the same plan twice on this host gives identical runs.
    const REPRODUCIBLE: bool;

    /// Boots a node, for the first time or after a crash.
    ///
    /// # Errors
    /// Returns an error if the node cannot be booted.
    fn boot(&mut self, config: &P::Config, boot: Boot) -> Result<(), HostError>;

    /// Runs a handler of a node that is up, and writes the handler's effects to `out`.
    ///
    /// # Errors
    /// Returns an error if the handler cannot be run. Effects already written to `out` are still
    /// applied.
    fn handle(
        &mut self,
        input: Input<MessageOf<P>, TimerOf<P>>,
        env: &mut NodeEnv,
        out: &mut StagedEffects<MessageOf<P>, TimerOf<P>>,
    ) -> Result<(), HostError>;

    /// Kills a node's process, discarding its in-memory state.
    fn crash(&mut self, node: NodeId);

    /// Returns the in-memory state of a running node, for monitors. The default returns `None`.
    fn node(&self, node: NodeId) -> Option<&P::Node> {
        let _ = node;
        None
    }

    /// Writes the exposed state of a running node into an empty view. Faults select targets by the
    /// roles in the view, and the replay displays the whole view.
    fn show(&self, node: NodeId, view: &mut View);

    /// Returns the exposed state of a running node.
    fn view(&self, node: NodeId) -> View {
        let mut view = View::default();
        self.show(node, &mut view);
        view
    }

    /// Like [`Protocol::properties`], for monitors that need state of this run.
    fn properties(&self, config: &P::Config) -> Properties<P> {
        P::properties(config)
    }

    /// Like [`Protocol::network`], for a network model that needs state of this run.
    fn network(&self, config: &P::Config) -> Option<Box<dyn NetworkModel<MessageOf<P>>>> {
        P::network(config)
    }

    /// Like [`Node::is_datagram`], for a choice that depends on this run.
    #[inline]
    fn is_datagram(&self, message: &MessageOf<P>) -> bool {
        P::Node::is_datagram(message)
    }

    /// Like [`Protocol::adapt_operation`], for operations that depend on state of this run.
    fn adapt_operation(
        &mut self,
        config: &P::Config,
        operation: <P::Model as Model>::Operation,
        client: u32,
        history: &HistoryOf<P>,
    ) -> <P::Model as Model>::Operation {
        P::adapt_operation(config, operation, client, history)
    }

    /// Returns the final reads that the configuration adds to those of the model.
    #[doc(hidden)]
    fn extra_final_reads(&self, _: &HistoryOf<P>) -> Vec<<P::Model as Model>::Operation> {
        Vec::new()
    }

    /// Returns true if the host judges the recovery of operations through [`Host::next_try`].
    #[doc(hidden)]
    fn judges_recovery(&self) -> bool {
        false
    }

    /// Returns the next operation that tests recovery, and when to invoke it. The previous one has
    /// ended, and is the last in the history.
    #[doc(hidden)]
    fn next_try(
        &self,
        _: &HistoryOf<P>,
        _: TryContext,
    ) -> Option<(Time, <P::Model as Model>::Operation)> {
        None
    }

    /// Returns the code that drives a run of real programs after its recovery checks.
    #[doc(hidden)]
    fn script(&self) -> Option<Script<<P::Model as Model>::Operation>> {
        None
    }

    /// Adjusts a final read or a recovery probe, given its client and its index in the history.
    #[doc(hidden)]
    fn adapt_final_operation(
        &self,
        operation: <P::Model as Model>::Operation,
        _client: u32,
        _index: usize,
    ) -> <P::Model as Model>::Operation {
        operation
    }

    /// Returns the last error that a client of real programs received.
    #[doc(hidden)]
    fn last_error(&self) -> Option<String> {
        None
    }

    /// Asks a real program to shut down. It halts when it has done so.
    #[doc(hidden)]
    fn request_stop(&mut self, node: NodeId) {
        let _ = node;
    }

    /// Returns the next steps of a rollout of real programs.
    #[doc(hidden)]
    fn poll_rollout(&mut self, _: &RolloutPoll) -> Vec<RolloutStep> {
        Vec::new()
    }

    /// Returns how long a real program may take to shut down.
    #[doc(hidden)]
    fn stop_timeout(&mut self, node: NodeId) -> Span {
        let _ = node;
        Span::ZERO
    }

    /// Returns true if the machine of a real program handles `message` while the program is paused
    /// or down.
    #[doc(hidden)]
    fn machine_receives(&self, node: NodeId, message: &MessageOf<P>) -> bool {
        let _ = (node, message);
        false
    }

    /// Lists the states that a crash of a real program would leave now, with at most `limit` power
    /// losses. This must not change the run.
    #[doc(hidden)]
    fn crash_states(&self, node: NodeId, clock: MachineClock, limit: u32) -> CrashStates {
        let _ = (node, clock, limit);
        CrashStates::default()
    }

    /// Runs the machine of a real program that is paused or down.
    #[doc(hidden)]
    fn run_machine(
        &mut self,
        node: NodeId,
        clock: MachineClock,
        input: MachineInput<MessageOf<P>>,
    ) -> MachineOutput<MessageOf<P>> {
        let _ = (node, clock, input);
        MachineOutput::default()
    }
}

/// The host for nodes that are Rust values in the current thread.
#[derive(Debug)]
pub struct NativeHost<P: Protocol> {
    nodes: Vec<Option<P::Node>>,
}

impl<P: Protocol> Default for NativeHost<P> {
    fn default() -> Self {
        NativeHost { nodes: Vec::new() }
    }
}

impl<P: Protocol> Drop for NativeHost<P> {
    fn drop(&mut self) {
        let mut teardown = Teardown::default();
        self.nodes.drain(..).flatten().for_each(|node| teardown.drop_value(node));
        teardown.finish();
    }
}

impl<P: Protocol> Host<P> for NativeHost<P> {
    const REPRODUCIBLE: bool = true;

    fn boot(&mut self, config: &P::Config, boot: Boot) -> Result<(), HostError> {
        let index = boot.id.index();
        if self.nodes.len() <= index {
            self.nodes.resize_with(index + 1, || None);
        }
        self.nodes[index] = Some(P::node(config, boot));
        Ok(())
    }

    #[inline(always)]
    fn handle(
        &mut self,
        input: Input<MessageOf<P>, TimerOf<P>>,
        env: &mut NodeEnv,
        out: &mut StagedEffects<MessageOf<P>, TimerOf<P>>,
    ) -> Result<(), HostError> {
        let node = self.nodes[env.id.index()].as_mut().expect("only running nodes receive input");
        let mut cx = Context::new(env, out);
        match input {
            Input::Start if cx.take_shutdown_input() => node.on_shutdown(&mut cx),
            Input::Start => node.on_start(&mut cx),
            Input::Message { from, message } => node.on_message(&mut cx, from, message),
            Input::Timer(timer) => node.on_timer(&mut cx, timer),
            Input::Disk { ticket, result } => node.on_disk(&mut cx, ticket, result),
            Input::Session { peer, .. } if cx.take_writable_input() => {
                node.on_writable(&mut cx, peer)
            }
            Input::Session { peer, session } => node.on_session(&mut cx, peer, session),
        }
        Ok(())
    }

    fn crash(&mut self, node: NodeId) {
        if let Some(memory) = self.nodes.get_mut(node.index()) {
            drop(memory.take());
        }
    }

    fn node(&self, node: NodeId) -> Option<&P::Node> {
        self.nodes.get(node.index())?.as_ref()
    }

    fn show(&self, node: NodeId, view: &mut View) {
        if let Some(node) = self.node(node) {
            node.view(view);
        }
    }
}
