//! Raft: consensus on a replicated log, serving a key-value store.
//!
//! The monitors in `monitors` check the safety properties in figure 3.2 of the dissertation.
//!
#![doc = include_str!("../page.md")]

mod compat;
mod config;
mod election;
// Stored baselines name this file as the location of a panic, so it must keep its name.
mod following;
mod leadership;
mod log;
mod membership;
mod message;
mod monitors;
mod reads;
mod replica;
mod replication;
mod server;
mod service;
mod sessions;
mod snapshot;
mod sorted_map;
mod state_machine;
mod storage;
mod store;
#[cfg(feature = "tikv-raft")]
pub mod tikv;
mod transfer;

pub use config::{Applied, Bug, Config, LogWrites, Reads};
pub use log::{Command, Conflict, Entry, Index, Log, Position, Term};
pub use message::{
    AppendRequest, AppendResponse, Ballot, Message, Outcome, Round, SnapshotRequest, Vote,
};
pub use replica::{Replica, Timer};
pub use server::{Host, Server};
pub use service::{Service, concat_slices};
pub use snapshot::Snapshot;
pub use store::Store;
#[cfg(feature = "tikv-raft")]
pub use tikv::TikvRaft;

#[doc(hidden)]
pub use crate::compat::root::*;

use squall::prelude::*;
use squall::{ProtocolSubject, Subject};

/// The Raft protocol.
#[derive(Debug)]
pub struct Raft;

/// Returns the type-erased protocol, so that its simulator is compiled here and not in the caller.
#[inline(never)]
pub fn subject() -> &'static dyn Subject {
    const { &ProtocolSubject::<Raft>::new() }
}

impl Protocol for Raft {
    const NAME: &'static str = "raft";
    const ABOUT: &'static str =
        "Raft (Ongaro 2014): a replicated log with elections, sessions and linearizable reads";
    const PAGE: &'static str = include_str!("../page.md");
    const ROLES: &'static [&'static str] = &["leader", "follower", "candidate", "pre-candidate"];
    const MARKS: &'static [&'static str] = &[
        "leader-elected",
        "leader-stepped-down",
        "quorum-lost",
        "disk-stalled",
        "vote-withheld",
        "backed-off",
        "log-truncated",
        "snapshot-taken",
        "snapshot-installed",
        "read-index",
        "lease-read",
        "duplicate-suppressed",
        "member-added",
        "member-removed",
        "joining-given-up",
    ];
    const CHANCES: &'static [&'static str] = &["skip-heartbeats", "drop-snapshot", "apply-slowly"];
    const MEMBERSHIP: bool = true;
    const MEASURES: &'static [Measure] = &[
        Measure {
            name: "elections",
            about: "How many elections were started.",
            unit: Unit::Number,
        },
        Measure {
            name: "entries-per-append",
            about: "How many entries an AppendEntries contains, not counting heartbeats.",
            unit: Unit::Number,
        },
        Measure {
            name: "commit-latency",
            about: "The time from appending a command to the leader's log until the leader \
                 applies it.",
            unit: Unit::Span,
        },
    ];
    const SAMPLED: &'static [&'static str] = &["entries-per-append"];
    const SHRINKABLE: &'static [&'static str] = &["append_limit", "snapshot_every", "keep_entries"];
    const ENFORCE_RANGES: bool = true;

    type Config = Config;
    type Node = Replica;
    type Model = Kv;

    fn node(config: &Config, boot: Boot) -> Replica {
        Replica::new(config, &boot)
    }

    fn check_config(config: &Config) -> Result<(), ConfigError> {
        config.validate()
    }

    fn ask(request: Request<Kv>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        (cluster.last(), Message::Request(request))
    }

    fn answer(message: Message) -> Option<Reply<Kv>> {
        match message {
            Message::Reply(reply) => Some(reply),
            Message::Request(_)
            | Message::Reconfigure(_)
            | Message::Reconfigured(_)
            | Message::PreVote(_)
            | Message::PreVoteReply(_)
            | Message::RequestVote(_)
            | Message::VoteReply(_)
            | Message::AppendEntries(_)
            | Message::InstallSnapshot(_)
            | Message::AppendReply(_) => None,
        }
    }

    fn reconfigure(change: Change) -> Option<Message> {
        Some(Message::Reconfigure(change))
    }

    fn reconfigured(message: &Message) -> Option<Reconfigured> {
        match message {
            Message::Reconfigured(response) => Some(*response),
            Message::Request(_)
            | Message::Reply(_)
            | Message::Reconfigure(_)
            | Message::PreVote(_)
            | Message::PreVoteReply(_)
            | Message::RequestVote(_)
            | Message::VoteReply(_)
            | Message::AppendEntries(_)
            | Message::InstallSnapshot(_)
            | Message::AppendReply(_) => None,
        }
    }

    fn properties(_: &Config) -> Properties<Raft> {
        monitors::properties()
    }
}
