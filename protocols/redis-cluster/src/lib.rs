//! Redis Cluster: hash slots sharded across masters, with failover by replica election.
#![doc = include_str!("../page.md")]

mod bus;
mod compat;
mod config;
mod data;
mod election;
mod lost_writes;
mod master_link;
mod message;
mod migration;
mod monitors;
mod node;
mod nodes_conf;
mod slots;
mod timeline;

pub use config::{Bug, Config};
pub use data::{Change, Data, Offset};
pub use message::{Header, Message};
pub use node::Server;
pub use nodes_conf::{Move, Moves, Shard};
pub use slots::{Epoch, Slot, SlotSet, SlotTable};

use squall::engine::scenario::Roster;
use squall::prelude::*;
use squall::{ProtocolSubject, Subject};

/// The name of the measure that counts lost writes.
const LOST_WRITES: &str = "lost-acknowledged-writes";

/// The Redis Cluster protocol.
#[derive(Debug)]
pub struct RedisCluster;

/// Returns the type-erased protocol, so that its simulator is compiled here and not in the caller.
#[inline(never)]
pub fn subject() -> &'static dyn Subject {
    const { &ProtocolSubject::<RedisCluster>::new() }
}

/// A node's timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Timer {
    /// Runs the periodic tasks (`clusterCron`).
    Cron,
    /// Starts a slot migration, as an operator would.
    Reshard,
}

impl Protocol for RedisCluster {
    const NAME: &'static str = "redis-cluster";
    const ABOUT: &'static str =
        "Redis Cluster as in Valkey 8: slot migration, gossip, and failover by election";
    const PAGE: &'static str = include_str!("../page.md");
    const ROLES: &'static [&'static str] = &["master", "replica"];
    const MARKS: &'static [&'static str] = &[
        "moved",
        "ask",
        "cluster-down",
        "not-covered",
        "failed",
        "failure-undone",
        "voted",
        "promoted",
        "follows",
        "full-resync",
        "epoch-collision",
        "slot-moved",
    ];
    const MEASURES: &'static [Measure] = &[Measure {
        name: LOST_WRITES,
        about: "How many writes that succeeded for their client the master of their shard lacks \
                at the end of the run.",
        unit: Unit::Number,
    }];
    const CONSISTENCY: Consistency = Consistency::Convergent;
    const LINKS: Links = Links::Stream;
    const CLOSES_CONNECTIONS: bool = true;
    const ENFORCE_RANGES: bool = true;

    type Config = Config;
    type Node = Server;
    type Model = Kv;

    fn node(config: &Config, boot: Boot) -> Server {
        Server::new(config, &boot)
    }

    fn check_config(config: &Config) -> Result<(), ConfigError> {
        config.validate()
    }

    fn check_cluster(config: &Config, cluster: &Roster) -> Result<(), ConfigError> {
        let nodes = cluster.initial_member_count() as usize;
        ConfigError::at_most("masters", config.masters.get(), nodes, "the number of nodes")
    }

    fn ask(request: Request<Kv>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        (cluster.last(), Message::Ask(request))
    }

    fn answer(message: Message) -> Option<Reply<Kv>> {
        match message {
            Message::Tell(reply) => Some(reply),
            _ => None,
        }
    }

    fn properties(_: &Config) -> Properties<RedisCluster> {
        monitors::properties()
    }
}
