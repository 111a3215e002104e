//! Tests distributed protocols by simulation.
//!
//! A test specifies a protocol, a scenario and seeds. For each seed, squall runs a whole cluster,
//! injects network, process, disk and clock faults, and checks the protocol's properties:
//!
//! ```
//! use squall::example::Copies;
//! use squall::prelude::*;
//!
//! const STORM: &str = scenario! {
//!     [cluster] nodes = 3 clients = 2
//!     [network] latency = "1ms..10ms"
//!     [workload] operations = 200
//! };
//!
//! // Nodes acknowledge a write before replicating it, and some seed exposes the bug.
//! squall::check::<Copies>().scenario(STORM).seeds(0..50).finds("linearizable");
//! // A single node has no such problem.
//! squall::check::<Copies>().scenario(STORM).set("cluster.nodes=1").seeds(0..50).holds();
//! ```
//!
//! The complete source of the example protocol:
//!
//! ```
#![doc = include_str!("example.rs")]
//! ```
//!
//! | to | see |
//! |---|---|
//! | write a protocol | [`prelude`]; [a tutorial](guide::first_protocol) |
//! | test it under many seeds | [`check()`] |
//! | define client operations and their correct results | [`models`] |
//! | write nodes as async tasks | [`task_node`] |
//! | unit-test a single node | [`Harness`] |
//! | inspect the result of each run | [`Outcome`], [`Ending`] |
//! | add a protocol to a command line | [`Subject`], [`ProtocolSubject`] |
//! | check a history without a simulation | [`check_histories`] |
//! | use the kernel directly | [`engine`], whose front page describes its layers |
//! | look something up | the [`guide`] |
//!
//! # Features
//!
//! * `cli`: enables `squall::main`, the command line with your own protocols and scenarios.
//! * `runtime`: enables `squall::deploy`, which [runs nodes as real processes](guide::deploying).
//! * `proptest`: enables `proptest` strategies for plans, faults and workloads.
//! * `tracing`, `log`: add the records of these libraries to traces; see [`logs`].

// Lets the examples in this crate use the name `squall`, as they would outside.
extern crate self as squall;

mod by_debug;
mod check;
#[cfg(feature = "cli")]
mod command_line;
mod compat;
pub mod example;
pub mod guide;
pub mod logs;
pub mod models;
pub mod prelude;
mod programs;
mod scenario_macro;
mod tasks;

pub use by_debug::ByDebug;
#[doc(hidden)]
pub use check::check_subject;
pub use check::{Check, ExhaustiveCheck, check};
pub use programs::{Programs, programs};
pub use schemars;
pub use serde;
pub use squall_check as check_histories;
pub use squall_engine as engine;
pub use squall_engine::current::{Current, current};
/// Drives a single node manually. A test can deliver messages, fire timers, crash the node, and
/// inspect the messages it sends and the data it stores.
///
/// ```
/// use squall::Harness;
/// use squall::example::{Copies, Message};
/// use squall::prelude::*;
///
/// let mut node: Harness<Copies> = Harness::new((), Nodes::Count(3), NodeId::node(0), 1);
/// node.deliver(NodeId::node(1), Message::Copy(5));
/// node.crash(Unsynced::Drop); // synced data survives the crash
/// assert_eq!(node.disk().durable_slot("value"), Some(5_u64));
///
/// let read = node.request(RegisterOp::Read);
/// node.deliver(NodeId::client(0), Message::Ask(read));
/// let (to, answer) = node.take_sent().remove(0);
/// assert_eq!(format!("{to} {answer:?}"), "c1 Tell(c1#1 Value(5))");
/// ```
pub use squall_engine::harness::Harness;
pub use squall_engine::node::Waits;
pub use squall_engine::run::{Ending, Outcome};
#[doc(hidden)]
pub use squall_engine::sorted;
pub use squall_engine::subject::{ProtocolSubject, Subject};
pub use squall_explore::BoundedCoverage;
#[doc(hidden)]
pub use squall_explore::story::{RETRANSMITS, RequestRecord};
#[doc(hidden)]
pub use squall_explore::verify::Doubt;
#[doc(hidden)]
pub use squall_explore::watchdog::cleanup;
#[doc(hidden)]
pub use squall_explore::{RunHandles, code_coverage, console_tap, job, log_line, prefix_cache};
#[doc(hidden)]
pub use squall_explore::{annex, captured_values};
pub use tasks::{Alarm, Either, Elapsed, Handle, Message, TaskNode, channel, runtime, task_node};
#[cfg(feature = "proptest")]
pub use {check::strategies, proptest};

#[cfg(feature = "cli")]
pub use command_line::{main, run_command};
#[cfg(feature = "cli")]
pub use squall_cli::{Catalogue, Console, Exit};
#[cfg(feature = "runtime")]
pub use squall_runtime as deploy;
