//! SWIM with Lifeguard: cluster membership based on probes and gossip.
#![doc = include_str!("../page.md")]

mod agent;
mod broadcast_queue;
mod compat;
mod config;
mod dissemination;
mod evidence;
mod members;
mod message;
mod monitors;
mod probing;
mod scale;
mod suspicion;
mod updates;

pub use agent::{Agent, Timer};
pub use config::{Bug, Config};
pub use message::{Claim, Incarnation, Message, PacketKind, Record, Sequence, Status, Update};

#[doc(hidden)]
pub use crate::compat::root::*;

use squall::prelude::*;
use squall::{ProtocolSubject, Subject};

/// The SWIM membership protocol with the Lifeguard extensions.
#[derive(Debug)]
pub struct Swim;

/// Returns the type-erased protocol, so that the generic simulator code is compiled in this crate
/// rather than in the caller's.
#[inline(never)]
pub fn subject() -> &'static dyn Subject {
    const { &ProtocolSubject::<Swim>::new() }
}

impl Protocol for Swim {
    const NAME: &'static str = "swim";
    const ABOUT: &'static str =
        "SWIM with Lifeguard (Das 2002, Dadgar 2018): cluster membership by probes and gossip";
    const PAGE: &'static str = include_str!("../page.md");
    const ROLES: &'static [&'static str] = &["joining", "member", "left"];
    const MARKS: &'static [&'static str] = &[
        "joined",
        "answered-late",
        "confirmed",
        "refuted",
        "unhealthy",
        "declared-dead",
        "left",
        "forgotten",
    ];
    const MEMBERSHIP: bool = true;
    const MEASURES: &'static [Measure] = &[
        Measure {
            name: "false-deaths",
            about: "How many members a node declared dead that turned out to be alive.",
            unit: Unit::Number,
        },
        Measure {
            name: "false-positives",
            about: "How often a running node was declared dead, even if it was paused or slow.",
            unit: Unit::Number,
        },
        Measure {
            name: "suspicions",
            about: "How often a node began to suspect another, after its own probe or by gossip.",
            unit: Unit::Number,
        },
        Measure {
            name: "suspected-for",
            about: "How long a node had suspected another before it declared it dead.",
            unit: Unit::Span,
        },
    ];
    const ENFORCE_RANGES: bool = true;

    type Config = Config;
    type Node = Agent;
    type Model = NoClients;

    fn node(config: &Config, boot: Boot) -> Agent {
        Agent::new(config, &boot)
    }

    fn check_config(config: &Config) -> Result<(), ConfigError> {
        config.check()
    }

    fn ask(request: Request<NoClients>, _: &Cluster<'_>) -> (NodeId, Message) {
        match *request.operation() {}
    }

    fn answer(_: Message) -> Option<Reply<NoClients>> {
        None
    }

    fn reconfigure(change: Change) -> Option<Message> {
        Some(Message::Reconfigure(change))
    }

    fn reconfigured(message: &Message) -> Option<Reconfigured> {
        match message {
            Message::Reconfigured(response) => Some(*response),
            Message::Packet(..) | Message::Push(_) | Message::Pull(_) | Message::Reconfigure(_) => {
                None
            }
        }
    }

    fn properties(_: &Config) -> Properties<Swim> {
        monitors::properties()
    }
}
