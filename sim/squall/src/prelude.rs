//! The items that most protocols need. Import them with `use squall::prelude::*;`.
//!
//! No name in this module conflicts with the standard prelude. Models whose names are likely to
//! conflict with a protocol's own types are exported only from [`crate::models`].

pub use crate::scenario;
pub use schemars::JsonSchema;
pub use serde::{Deserialize, Serialize};
pub use squall_check::txn::Level;
pub use squall_check::{
    Bank, BankAnswer, BankOp, CasRegister, CasRegisterAnswer, CasRegisterOp, ContainerAnswer,
    ContainerOp, Counter, CounterAnswer, CounterOp, Generate, Id, Key, Kind, Kv, KvAnswer, KvOp,
    Model, MultiRegister, MultiRegisterAnswer, MultiRegisterOp, NextId, OperationSource, Process,
    Queue, Register, RegisterAnswer, RegisterOp, TextKv, TextKvAnswer, TextKvOp, UniqueIds,
};
pub use squall_engine::derived::{DerivedMeasure, Formula};
pub use squall_engine::disk::{Disk, DiskAccess, DiskError, Ticket};
pub use squall_engine::ids::{EventId, LocalTime, NodeId, Time, WallTime};
pub use squall_engine::latency::LatencyTable;
pub use squall_engine::monitor::{
    Gauge, HistoryOf, Moment, PropertyFailure, WitnessLog, World, at_rest,
};
pub use squall_engine::network::{DeliveryDecision, Envelope, Loss, NetworkModel};
pub use squall_engine::node::{Never, Session};
pub use squall_engine::protocol::{
    Boot, Change, Cluster, ConfigError, Links, Measure, NoClients, Reconfigured, Reply, ReplyOf,
    Request, RequestOf,
};
pub use squall_engine::scenario::Roster;
pub use squall_engine::scenario::bound::Unit;
pub use squall_engine::scenario::fault::Unsynced;
pub use squall_engine::scenario::tables::{Consistency, Isolation, Latency, Nodes};
pub use squall_engine::stream::{Stream, philox_hash};
pub use squall_engine::units::{Ratio, Span, SpanRange};
pub use squall_engine::view::View;

#[doc(hidden)]
pub use crate::compat::prelude::*;

/// This example node sends a heartbeat every 50 ms and detects when it has received none for a
/// second:
///
/// ```
/// use squall::prelude::*;
///
/// #[derive(Clone, Debug, PartialEq, Eq, Hash)]
/// enum Timer {
///     Beat,
///     Silence,
/// }
///
/// struct Member {
///     alone: bool,
/// }
///
/// impl Node for Member {
///     type Message = ();
///     type Timer = Timer;
///
///     fn on_start(&mut self, cx: &mut Context<'_, Self>) {
///         cx.set_timer(Timer::Beat, Span::millis(50));
///         cx.set_timer(Timer::Silence, Span::secs(1));
///     }
///
///     fn on_message(&mut self, cx: &mut Context<'_, Self>, _: NodeId, (): ()) {
///         self.alone = false;
///         cx.set_timer(Timer::Silence, Span::secs(1)); // replaces the pending timer
///     }
///
///     fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
///         match timer {
///             Timer::Beat => {
///                 cx.broadcast(());
///                 cx.set_timer(Timer::Beat, Span::millis(50));
///             }
///             Timer::Silence => self.alone = true,
///         }
///     }
///
///     fn view(&self, view: &mut View) {
///         view.field("alone", self.alone);
///     }
/// }
/// # drop(Member { alone: false });
/// ```
pub use squall_engine::node::Node;

/// This example handler grants a vote only after the vote is durable on disk:
///
/// ```
/// use squall::prelude::*;
///
/// struct Voter;
///
/// impl Node for Voter {
///     type Message = u64; // a term
///     type Timer = Never;
///
///     fn on_message(&mut self, cx: &mut Context<'_, Self>, candidate: NodeId, term: u64) {
///         let voted: u64 = cx.disk().slot("voted").read().unwrap_or(0);
///         if term > voted {
///             cx.disk().slot("voted").write(&term);
///             cx.disk().sync(); // takes simulated time; the node may crash before it completes
///             cx.send(candidate, term);
///         }
///     }
/// }
/// # drop(Voter);
/// ```
pub use squall_engine::node::Context;

/// See [`crate::example`] for a complete protocol in about 80 lines. A protocol without clients
/// uses [`NoClients`] as its model:
///
/// ```
/// use squall::prelude::*;
///
/// struct Quiet;
///
/// impl Node for Quiet {
///     type Message = ();
///     type Timer = Never;
///     fn on_message(&mut self, _: &mut Context<'_, Self>, _: NodeId, (): ()) {}
/// }
///
/// struct Silence;
///
/// impl Protocol for Silence {
///     type Config = ();
///     type Node = Quiet;
///     type Model = NoClients;
///     const NAME: &'static str = "silence";
///
///     fn node((): &(), _: Boot) -> Quiet {
///         Quiet
///     }
/// }
///
/// squall::check::<Silence>().scenario("[cluster]\nnodes = 3").seeds(0..10).holds();
/// ```
pub use squall_engine::protocol::Protocol;

/// This example defines two cluster-wide properties for a leader election protocol:
///
/// ```
/// # use squall::prelude::*;
/// # struct Server { term: u64, leads: bool }
/// # impl Node for Server {
/// #     type Message = ();
/// #     type Timer = Never;
/// #     fn on_message(&mut self, _: &mut Context<'_, Self>, _: NodeId, (): ()) {}
/// # }
/// # struct Elections;
/// # impl Protocol for Elections {
/// #     type Config = ();
/// #     type Node = Server;
/// #     type Model = NoClients;
/// #     const NAME: &'static str = "elections";
/// #     fn node((): &(), boot: Boot) -> Server {
/// #         Server { term: 1, leads: boot.id == NodeId::node(0) }
/// #     }
/// fn properties((): &()) -> Properties<Self> {
///     Properties::<Self>::none()
///         .always("one-leader", "At most one leader in a term.", |world, _| {
///             let leaders = at_rest(world).filter(|(_, server)| server.leads);
///             let mut terms: Vec<u64> = leaders.map(|(_, server)| server.term).collect();
///             terms.sort_unstable();
///             match terms.windows(2).find(|pair| pair[0] == pair[1]) {
///                 Some(pair) => {
///                     let message = format!("two nodes lead term {}.", pair[0]);
///                     Err(PropertyFailure::new("two-leaders", message))
///                 }
///                 None => Ok(()),
///             }
///         })
///         .eventually("led", "Some node eventually becomes leader.", |world, _| {
///             at_rest(world).any(|(_, server)| server.leads)
///         })
/// }
/// # }
/// # squall::check::<Elections>().scenario("[cluster]\nnodes = 3").seeds(0..10).holds();
/// ```
pub use squall_engine::monitor::Properties;
