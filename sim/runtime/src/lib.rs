//! Runs the nodes of a squall protocol as real processes, with TCP, a data directory and the host's
//! clocks. There is no authentication or encryption. `squall guide deploying` has the details.

#![allow(clippy::disallowed_methods, reason = "this crate runs nodes outside the simulation")]

mod address;
mod client;
mod command;
mod history;
mod journal;
mod maelstrom;
mod peers;
mod server;
mod tcp;
mod warnings;

pub use client::Client;
pub use command::main;

use serde::{Serialize, de::DeserializeOwned};
use squall_engine::{ids::WallTime, node::Node, protocol::Protocol};

/// A protocol whose messages implement `Serialize` and `Deserialize`.
pub trait Deployable: Protocol<Node: Node<Message: Serialize + DeserializeOwned>> {}

impl<P: Protocol<Node: Node<Message: Serialize + DeserializeOwned>>> Deployable for P {}

/// The reason why an operation has no result, or why a node stopped.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// An argument, the configuration or the data directory cannot be used.
    #[error("{0}")]
    Invalid(String),
    /// The node halted, or its disk failed.
    #[error("the node stopped: {0}")]
    Stopped(String),
    /// A system call failed. An operation may still take effect.
    #[error(transparent)]
    Io(#[from] std::io::Error),
    /// The operation was never sent.
    #[error(
        "no node was reached; check that the cluster runs, with the same peers, and is not full"
    )]
    Unreachable,
    /// The operation did not take effect, and never will.
    #[error("the operation failed, and had no effect")]
    Failed,
    /// The operation may or may not take effect.
    #[error("the outcome of the operation is unknown")]
    Unknown,
}

impl Error {
    /// Whether an operation that ended with this error is known never to take effect.
    fn had_no_effect(&self) -> bool {
        matches!(self, Error::Failed | Error::Unreachable)
    }
}

fn invalid(subject: impl std::fmt::Display, problem: impl std::fmt::Display) -> Error {
    Error::Invalid(format!("{subject}: {problem}"))
}

fn random() -> u64 {
    getrandom::u64().expect("the operating system supplies random numbers")
}

fn wall_clock() -> WallTime {
    WallTime::from_nanos(std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos() as u64)
}

fn encode(value: &impl Serialize) -> Vec<u8> {
    postcard::to_stdvec(value).expect("postcard supports the message's type")
}

fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let (value, rest) = postcard::take_from_bytes(bytes).ok()?;
    rest.is_empty().then_some(value)
}
