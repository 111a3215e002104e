//! Hosts: where the nodes of a run live. The kernel hands a host plain inputs and gets plain
//! effects back; time, messages, disks and faults stay with the kernel.

use crate::disk::{DiskError, Ticket};
use crate::effect::Staged;
use crate::ids::NodeId;
use crate::node::{Context, Node, Session};
use crate::protocol::{Boot, Protocol};
pub use crate::seat::Seat;
use crate::view::View;

/// The message type of a protocol.
pub type MessageOf<P> = <<P as Protocol>::Node as Node>::Message;
/// The timer type of a protocol.
pub type TimerOf<P> = <<P as Protocol>::Node as Node>::Timer;

/// What a node is told.
#[derive(Debug)]
pub enum Input<M, T> {
    /// It has booted.
    Start,
    /// A message arrived.
    Message {
        /// Its sender.
        from: NodeId,
        /// The message.
        message: M,
    },
    /// A timer fired.
    Timer(T),
    /// An asynchronous sync is complete.
    Disk {
        /// Which.
        ticket: Ticket,
        /// How it went.
        result: Result<(), DiskError>,
    },
    /// A session with another participant began or ended.
    Session {
        /// With whom.
        peer: NodeId,
        /// Whether it is up or down.
        session: Session,
    },
}

/// Why a host could not boot a node or run its handler. The run ends with the violation
/// `host/failed`, which says this.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostError(pub String);

/// Keeps the nodes of a run and runs their handlers.
///
/// Write one to run nodes that are no Rust values in this thread, such as programs of their own. In
/// [`Host::handle`] make a [`Context`] of `seat` and `out` and speak through it for the node: send
/// messages, use its disk, take time. A node that sleeps until a deadline sets a timer; setting the
/// same timer again moves the deadline.
pub trait Host<P: Protocol> {
    /// Whether two runs of one plan are equal on this host.
    const REPRODUCIBLE: bool;

    /// Boots a node, for the first time or after a crash.
    ///
    /// # Errors
    /// If the host cannot.
    fn boot(&mut self, config: &P::Config, boot: Boot) -> Result<(), HostError>;

    /// Runs a handler of a node that is up. What it asks for goes to `out`.
    ///
    /// # Errors
    /// If the host cannot. What is in `out` by then takes place all the same.
    fn handle(
        &mut self,
        input: Input<MessageOf<P>, TimerOf<P>>,
        seat: &mut Seat,
        out: &mut Staged<MessageOf<P>, TimerOf<P>>,
    ) -> Result<(), HostError>;

    /// Ends a node's process: its memory is gone.
    fn crash(&mut self, node: NodeId);

    /// The memory of a node that is up, for monitors; by default there is none to be seen.
    fn node(&self, node: NodeId) -> Option<&P::Node> {
        let _ = node;
        None
    }

    /// Writes what a node that is up shows of itself into an empty view. Faults aim at roles that
    /// nodes show, and the replay shows all of it.
    fn show(&self, node: NodeId, view: &mut View);

    /// What a node that is up shows of itself.
    fn view(&self, node: NodeId) -> View {
        let mut view = View::default();
        self.show(node, &mut view);
        view
    }
}

/// The host of nodes that are Rust values in this thread.
#[derive(Debug)]
pub struct Native<P: Protocol> {
    nodes: Vec<Option<P::Node>>,
}

impl<P: Protocol> Default for Native<P> {
    fn default() -> Self {
        Native { nodes: Vec::new() }
    }
}

impl<P: Protocol> Host<P> for Native<P> {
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
        seat: &mut Seat,
        out: &mut Staged<MessageOf<P>, TimerOf<P>>,
    ) -> Result<(), HostError> {
        let node = self.nodes[seat.id.index()].as_mut().expect("only a node that is up is told");
        let mut cx = Context::new(seat, out);
        match input {
            Input::Start => node.on_start(&mut cx),
            Input::Message { from, message } => node.on_message(&mut cx, from, message),
            Input::Timer(timer) => node.on_timer(&mut cx, timer),
            Input::Disk { ticket, result } => node.on_disk(&mut cx, ticket, result),
            Input::Session { peer, session } => node.on_session(&mut cx, peer, session),
        }
        Ok(())
    }

    fn crash(&mut self, node: NodeId) {
        if let Some(memory) = self.nodes.get_mut(node.index()) {
            *memory = None;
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
