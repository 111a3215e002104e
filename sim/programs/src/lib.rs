//! Runs unmodified programs, such as etcd, Redis or your own server, as the nodes of a simulation.
//!
//! The programs run under [`squall_tracer`] in virtual time, one thread at a time. This crate
//! connects the tracer to the simulator: packets become messages, syncs take the time of the
//! simulated disk, and a scenario's faults become kills, power losses and clock changes.
//!
//! A binary that offers these protocols must call [`take_part`] at the start of `main`, because the
//! tracer is a second process of the same executable.

mod address;
mod assertions;
mod client;
mod copy;
mod doctor;
mod executable;
mod external;
mod health;
mod history;
mod host;
mod http1;
mod image;
mod log_patterns;
pub mod maelstrom;
mod mounts;
mod needs;
mod placeholders;
mod preview;
mod process;
mod project;
mod race_reports;
mod redirect;
mod requests;
mod rollout;
mod sanitizers;
mod server;
mod subject;
mod test_templates;
mod transcript;
mod validate;
mod validate_commands;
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
