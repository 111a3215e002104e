//! Runs unmodified programs, such as etcd, Redis or your own server, as the nodes of a simulation.
//!
//! The programs run under [`squall_tracer`] in virtual time, one thread at a time. This crate
//! connects the tracer to the simulator: packets become messages, syncs take the time of the
//! simulated disk, and a scenario's faults become kills, power losses and clock changes.
//!
//! A binary that offers these protocols must call [`take_part`] at the start of `main`, because the
//! tracer is a second process of the same executable.

mod assertions;
mod base;
mod client;
mod experiments;
mod external;
mod files;
mod health;
mod host;
pub mod maelstrom;
mod preview;
mod process;
mod requests;
mod rollout;
mod server;
mod subject;
mod validate;
mod wire;
mod workloads;

pub use config::released::{Config, Program as ProgramConfig, Ready};
pub use config::{
    Client, CodePoints, Driver, Filesystem, FinalCheck, Limits, Need, Restart, Role, Setup, Start,
    Threads, Workload,
};
pub use process::Timer;
pub use server::{Answer, Bytes, Message, Operation, Program, Programs, Said, Service, subject};

use squall_config::{programs as config, role_names};

/// Runs the tracer and returns its exit code, if squall started this process as a tracer. Returns
/// `None` immediately in any other process.
#[must_use]
pub fn take_part() -> Option<std::process::ExitCode> {
    squall_tracer::take_part()
}
