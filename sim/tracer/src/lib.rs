//! Runs unmodified Linux programs deterministically, in virtual time.
//!
//! A simulator starts a [`Tracer`] process for each run and sends it [requests](ipc::Request): a
//! packet has arrived, time has passed, the power has failed. The tracer runs the node's threads
//! until all of them are blocked, and responds with what they sent and printed. It knows nothing
//! about the simulator.
//!
//! ```text
//! simulator ── tracer ─┬─ init of n1 ── command ── …     each node has its own namespaces
//!                      └─ init of n2 ── command ── …
//! ```
//!
//! * **One thread runs at a time.** All others are in a ptrace stop, so the host's scheduler
//!   decides nothing.
//! * **No thread blocks in the kernel.** `syscall/table.rs` classifies every syscall, and a seccomp
//!   filter traps all that do not pass through. A handler returns a result or the conditions to
//!   wait for, and is called again when one of them may have changed.
//! * **Objects with timers are emulated**: TCP and UDP sockets, epoll, timers, futexes. Pipes, Unix
//!   sockets, signals and files are the kernel's.
//! * **Files are on a tmpfs.** The tracer logs their changes and keeps the image that a power loss
//!   would leave.
//!
//! The tracer is the simulator's own executable, whose `main` must call [`take_part`] first.

#![cfg_attr(not(can_trace), allow(dead_code, unused_imports))]

mod call_site;
mod client;
mod coverage_report;
mod cpus;
mod disk;
mod dump_report;
mod error;
mod fault;
mod frame;
pub mod image;
mod interleaving;
pub mod ipc;
mod net;
#[doc(hidden)]
pub mod portability;
mod random;

#[cfg(can_trace)]
mod arch;
#[cfg(can_trace)]
mod coverage;
#[cfg(can_trace)]
mod dump;
#[cfg(can_trace)]
mod keep;
#[cfg(can_trace)]
mod node;
#[cfg(can_trace)]
mod procfs;
#[cfg(can_trace)]
mod ptrace;
#[cfg(can_trace)]
mod sandbox;
#[cfg(can_trace)]
mod sections;
#[cfg(can_trace)]
mod server;
#[cfg(can_trace)]
mod snapshot;
#[cfg(can_trace)]
mod stack;
#[cfg(can_trace)]
mod storage;
#[cfg(can_trace)]
mod syscall;

#[doc(hidden)]
pub use client::Reuse;
pub use client::{Tracer, TracerHandle};
pub use error::Error;
#[doc(hidden)]
pub use net::embedded;
#[cfg(can_trace)]
pub use syscall::table::refused_syscalls;

/// Returns empty lists, because this platform cannot trace programs.
#[cfg(not(can_trace))]
#[must_use]
pub fn refused_syscalls() -> [Vec<&'static str>; 2] {
    Default::default()
}

/// The command-line argument that makes the executable run as a tracer.
const MARKER: &str = "--squall-tracer";

/// If this process was started as a tracer, runs the tracer and returns its exit code. Otherwise
/// returns `None` immediately.
#[must_use]
pub fn take_part() -> Option<std::process::ExitCode> {
    #[cfg(can_trace)]
    if std::env::args_os().nth(1).is_some_and(|argument| argument == MARKER) {
        return Some(server::serve());
    } else if std::env::args_os().nth(1).is_some_and(|it| it == portability::CPUID_MARKER) {
        arch::cpu_model::exit_if_fixed();
        return Some(std::process::ExitCode::FAILURE);
    }
    None
}
