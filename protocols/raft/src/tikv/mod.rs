//! The crate `raft` of TiKV from crates.io as a node: the same disk, state machine, scenarios and
//! monitors as our own Raft, and consensus by somebody else.
//!
//! The invariant: the library is told the time by ticks and draws nothing. It takes its election
//! timeouts from the thread's generator; after every call its host puts in their place what follows
//! from the node's own stream, its term and its role.
//!
//! The library wants ordered links whose loss it is told of, so the protocol runs on streams.

mod host;
mod packet;
mod shelf;

pub use host::{Host, Tick};
pub use packet::Message;

use super::config::{Applied, Bug, Config, LogWrites, Reads};
use super::{Raft, monitors};
use raft::ReadOnlyOption;
use squall::engine::subject::{Of, Subject};
use squall::prelude::*;

/// How many ticks of the library's clock go into the time between two heartbeats.
const TICKS: usize = 5;

/// Raft as the crate `raft` of TiKV has it.
#[derive(Debug)]
pub struct TikvRaft;

/// The protocol without its type: what runs it is compiled here, and not where it is called.
#[inline(never)]
pub fn subject() -> &'static dyn Subject {
    const { &Of::<TikvRaft>::new() }
}

impl Protocol for TikvRaft {
    const NAME: &'static str = "tikv-raft";
    const ABOUT: &'static str = "Raft by the crate `raft` 0.7 of TiKV";
    const PAGE: &'static str = include_str!("page.md");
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
        config.check()?;
        let refused = |key, message| Err(ConfigError::new(key, message));
        if config.bug != Bug::None {
            return refused("bug", "must be \"none\": the planted bugs are in `raft` alone");
        }
        if config.applied != Applied::Memory {
            return refused("applied", "must be \"memory\" with `tikv-raft`");
        }
        if config.log_writes != LogWrites::Blocking {
            return refused("log_writes", "must be \"blocking\" with `tikv-raft`");
        }
        settings(config, 1, 0).validate().map_err(|error| {
            ConfigError::new("election_timeout", format!("the library refuses it: {error}"))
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

/// What the library is told of a configuration.
fn settings(config: &Config, id: u64, applied: u64) -> raft::Config {
    let tick = tick(config).as_nanos().max(1);
    let ticks = |span: Span| (span.as_nanos() / tick) as usize;
    let least = ticks(config.election_timeout.low).max(1);
    raft::Config {
        id,
        applied,
        heartbeat_tick: TICKS,
        election_tick: least,
        min_election_tick: least,
        max_election_tick: ticks(config.election_timeout.high).max(least + 1),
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

fn tick(config: &Config) -> Span {
    config.heartbeat / TICKS as u64
}
