//! Real programs, unmodified, as nodes of a run: etcd, Redis, a server of one's own.
//!
//! They run in virtual time on this machine: each node in namespaces of its own, one thread of all
//! at a time, and every byte between them is an event of the simulation. So cuts, crashes, power
//! losses and clocks of a scenario strike them as they strike any node.
//!
//! A program that offers them has to call [`take_part`] first of all in its `main`: the processes
//! that hold the programs are this program again.

mod config;
mod crash;
mod doctor;
mod fits;
mod held;
mod hop;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod inside;
mod machine;
pub mod maelstrom;
mod milestones;
mod node;
mod order;
mod protocol;
mod runner;
mod service;
mod speak;
mod transcript;
mod words;

pub use config::{Client, Config, Program as ProgramConfig, Ready, Role, Threads};
pub use node::{Message, Program, Said, Timer};
pub use order::Bytes;
pub use protocol::{Programs, subject};
pub use service::{Answer, Operation, Service};

/// Does what this process is for, if squall started it to hold programs, and says how it ended.
/// For any other process it does nothing.
#[must_use]
pub fn take_part() -> Option<std::process::ExitCode> {
    #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
    return inside::take_part();
    #[cfg(not(all(target_os = "linux", target_arch = "x86_64")))]
    None
}
