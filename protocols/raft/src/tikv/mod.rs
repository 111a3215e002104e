//! Runs TiKV's `raft` crate from crates.io as a node, with the same storage, state machine,
//! scenarios and monitors as squall's own Raft.
//!
//! To keep runs deterministic, the library's time advances only by ticks. The library samples
//! election timeouts from the thread-local RNG, so after every call the host overwrites the timeout
//! with a value derived from the node's random stream, term and role.
//!
//! The library expects ordered connections and notification of their loss, so the protocol uses
//! stream links.

mod adapter;
mod drain;
mod host;
mod packet;

pub use host::{Host, Tick};
pub use packet::Message;

use super::config::{Applied, Bug, Config, LogWrites, Reads};
use super::{Raft, monitors};
use raft::ReadOnlyOption;
use squall::prelude::*;
use squall::{ProtocolSubject, Subject};

/// The number of library ticks per heartbeat interval.
const TICKS_PER_HEARTBEAT: usize = 5;

/// Raft as implemented by TiKV's `raft` crate.
#[derive(Debug)]
pub struct TikvRaft;

/// Returns the type-erased protocol, so that its simulator is compiled here and not in the caller.
#[inline(never)]
pub fn subject() -> &'static dyn Subject {
    const { &ProtocolSubject::<TikvRaft>::new() }
}

impl Protocol for TikvRaft {
    const NAME: &'static str = "tikv-raft";
    const ABOUT: &'static str = "Raft as implemented by TiKV's `raft` crate, version 0.7";
    const PAGE: &'static str = include_str!("page.md");
    const LOG_FILTER: &'static str = "off";
    const ROLES: &'static [&'static str] = Raft::ROLES;
    const MARKS: &'static [&'static str] = Raft::MARKS;
    const LINKS: Links = Links::Stream;
    const SHRINKABLE: &'static [&'static str] = &["append_limit", "snapshot_every", "keep_entries"];
    const ENFORCE_RANGES: bool = true;

    type Config = Config;
    type Node = Host;
    type Model = Kv;

    fn node(config: &Config, boot: Boot) -> Host {
        Host::new(config, &boot)
    }

    fn check_config(config: &Config) -> Result<(), ConfigError> {
        config.validate()?;
        let invalid = |key, message| Err(ConfigError::new(key, message));
        if config.bug != Bug::None {
            return invalid("bug", "must be \"none\": only `raft` has planted bugs");
        }
        if config.applied != Applied::Memory {
            return invalid("applied", "must be \"memory\" with `tikv-raft`");
        }
        if config.log_writes != LogWrites::Blocking {
            return invalid("log_writes", "must be \"blocking\" with `tikv-raft`");
        }
        library_config(config, 1, 0).validate().map_err(|error| {
            ConfigError::new("election_timeout", format!("rejected by the library: {error}"))
        })
    }

    fn ask(request: Request<Kv>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        (cluster.last(), Message::Request(request))
    }

    fn answer(message: Message) -> Option<Reply<Kv>> {
        match message {
            Message::Reply(reply) => Some(reply),
            Message::Request(_) | Message::Packet(_) => None,
        }
    }

    fn properties(_: &Config) -> Properties<TikvRaft> {
        monitors::properties()
    }
}

/// Converts the scenario's configuration to the library's.
fn library_config(config: &Config, id: u64, applied: u64) -> raft::Config {
    let tick = tick_interval(config).as_nanos().max(1);
    let ticks = |span: Span| (span.as_nanos() / tick) as usize;
    let min_ticks = ticks(config.election_timeout.low).max(1);
    raft::Config {
        id,
        applied,
        heartbeat_tick: TICKS_PER_HEARTBEAT,
        election_tick: min_ticks,
        min_election_tick: min_ticks,
        max_election_tick: ticks(config.election_timeout.high).max(min_ticks + 1),
        max_size_per_msg: u64::MAX,
        check_quorum: true,
        pre_vote: true,
        read_only_option: match config.reads {
            Reads::ReadIndex | Reads::Log => ReadOnlyOption::Safe,
            Reads::Lease => ReadOnlyOption::LeaseBased,
        },
        ..Default::default()
    }
}

fn tick_interval(config: &Config) -> Span {
    config.heartbeat / TICKS_PER_HEARTBEAT as u64
}
