//! Cassandra: a leaderless replicated store on a token ring, with a consistency level per request.
#![doc = include_str!("../page.md")]

mod anti_entropy;
mod compat;
mod config;
mod coordinator;
mod divergence;
mod gossip;
mod hints;
mod join;
mod lost_writes;
mod message;
mod monitors;
mod node;
mod paxos;
mod read_latencies;
mod ring;
mod round;
mod table;

pub use config::{Bug, CommitLogSync, Config, Level, Levels, ReadRepair, Timestamps};
pub use gossip::{Heartbeat, States};
pub use message::{Call, Message, Rows};
pub use node::Server;
pub use paxos::{Ballot, Paxos, Promise, Proposal};
pub use ring::Ring;
pub use table::{Cell, Stamp, Table, TableOp};

use squall::check_histories::Content;
use squall::engine::protocol::last_observed;
use squall::engine::scenario::Roster;
use squall::prelude::*;
use squall::{ProtocolSubject, Subject};

/// Name of the measure that counts lost writes.
const LOST: &str = "lost-writes";
/// Name of the measure that counts successful compare-and-sets.
const APPLIED: &str = "applied-conditional-writes";

/// The Cassandra protocol.
#[derive(Debug)]
pub struct Cassandra;

/// Returns the protocol as a type-erased `Subject`, so that its simulation code is compiled in this
/// crate rather than in the caller's.
#[inline(never)]
pub fn subject() -> &'static dyn Subject {
    const { &ProtocolSubject::<Cassandra>::new() }
}

/// A node's timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Timer {
    /// A coordinator's pending call times out.
    Call(Call),
    /// A lightweight transaction retries after its backoff, or a slow read asks another replica.
    Again(Call),
    /// The node starts a gossip round, or exits if it has announced its shutdown.
    Gossip,
    /// The node persists its hints and sends them to live nodes.
    Hints,
    /// The node starts an anti-entropy repair.
    Repair,
    /// The commit log is synced.
    Sync,
    /// The ring delay ends, and the joining node fetches its rows.
    Join,
}

impl Protocol for Cassandra {
    const NAME: &'static str = "cassandra";
    const ABOUT: &'static str = "Cassandra 4.1: a ring without leaders, where the last write wins, \
                                 by the clock of its coordinator or client";
    const PAGE: &'static str = include_str!("../page.md");
    const ROLES: &'static [&'static str] = &["node", "joining"];
    const MARKS: &'static [&'static str] = &[
        "unavailable",
        "hinted",
        "digest-mismatch",
        "read-repair",
        "repair",
        "streamed",
        "tombstone-dropped",
        "convicted",
        "contention",
        "completes-another",
        "joining",
        "joined",
        "hint-expired",
        "speculative-retry",
    ];
    const MEASURES: &'static [Measure] = &[
        Measure {
            name: LOST,
            about: "How many acknowledged writes did not replace an older acknowledged one.",
            unit: Unit::Number,
        },
        Measure {
            name: APPLIED,
            about: "How many conditional writes were acknowledged as applied.",
            unit: Unit::Number,
        },
    ];
    const CONSISTENCY: Consistency = Consistency::Convergent;
    const LINKS: Links = Links::Stream;
    const STOP_TIMEOUT: Option<Span> = Some(Span::secs(30));
    const ENFORCE_RANGES: bool = true;

    type Config = Config;
    type Node = Server;
    type Model = Table;

    fn node(config: &Config, boot: Boot) -> Server {
        Server::new(config, &boot)
    }

    fn check_config(config: &Config) -> Result<(), ConfigError> {
        config.validate()
    }

    fn check_cluster(config: &Config, cluster: &Roster) -> Result<(), ConfigError> {
        config.validate_cluster(cluster)
    }

    /// Makes a conditional write expect the value that its client last observed, as a real
    /// application would.
    fn adapt_operation(
        _: &Config,
        operation: TableOp,
        client: u32,
        history: &HistoryOf<Cassandra>,
    ) -> TableOp {
        let TableOp::Cas { key, new, .. } = operation else { return operation };
        let expected = match last_observed::<Table>(history, client, &operation) {
            Some(Content::Number(value)) => Some(value),
            Some(Content::Text(_)) | None => None,
        };
        TableOp::Cas { key, expected, new }
    }

    fn ask(request: Request<Table>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        (cluster.any(), Message::Ask(request))
    }

    fn ask_with(
        config: &Config,
        request: Request<Table>,
        cluster: &Cluster<'_>,
    ) -> (NodeId, Message) {
        match config.timestamps {
            Timestamps::Coordinator => Cassandra::ask(request, cluster),
            Timestamps::Client => {
                let stamp = Stamp::from_wall_time(cluster.timestamp());
                (cluster.any(), Message::AskAt(request, stamp))
            }
        }
    }

    fn answer(message: Message) -> Option<Reply<Table>> {
        match message {
            Message::Tell(reply) => Some(reply),
            _ => None,
        }
    }

    fn properties(config: &Config) -> Properties<Cassandra> {
        monitors::properties(config)
    }
}
