//! What surveys and screens find out, and what further experiments are planned from.

use super::{Access, Class, Impact, Point, Topology};
use serde::{Deserialize, Serialize};
use squall_config::programs::is_default;
use squall_engine::units::Span;
use std::collections::BTreeSet;

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Discovery {
    Survey(Survey),
    /// The pairs that a screen has reached, in order.
    Screen(Vec<ScreenedPair>),
    Topology(Topology),
    Outage {
        impact: Impact,
        /// The field of the outage's finding.
        symptom: Option<String>,
    },
}

/// What a request does when it is sent alone.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Survey {
    pub(crate) class: Class,
    /// The reads whose responses the request changes.
    pub(crate) changed: BTreeSet<String>,
    /// The nodes that get the request or its calls.
    pub(crate) nodes: BTreeSet<String>,
    /// Where the request can be held. Calls come first, and later ones first: writes follow checks.
    pub(crate) holds: Vec<Point>,
    /// What the steps read and write, in their order.
    pub(crate) accesses: Vec<Access>,
    /// Where the request can get a fault, in the order of its steps.
    pub(crate) places: Vec<Place>,
    pub(crate) has_go_server: bool,
    /// Whether the request's faults need warm caches. Only [`super::Schedule::Warming`] sets this.
    pub(crate) has_cache: bool,
    /// The reads that keep their old value without any fault, once they are warm.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) always_stale: BTreeSet<String>,
    /// See [`crate::Experiment::settling_time`].
    pub(crate) settling_time: Option<Span>,
}

impl Survey {
    pub(crate) fn has_statements(&self) -> bool {
        self.accesses.iter().any(Access::has_tables)
    }

    pub(crate) fn writes_tables(&self) -> bool {
        self.accesses.iter().any(|access| access.written_tables().next().is_some())
    }

    /// Returns true if a read or a statement shows that the request changes data.
    pub(crate) fn has_effect(&self) -> bool {
        !self.changed.is_empty() || self.class == Class::Succeeded && self.writes_tables()
    }
}

/// A step that can get a fault.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Place {
    pub(crate) point: Point,
    /// Identifies the step in all surveys of its request.
    pub(crate) key: u64,
    /// The node that makes the call, and the one that gets it or has the file.
    pub(crate) caller: String,
    pub(crate) server: String,
    pub(crate) transport: Transport,
    /// Whether the step follows the reply.
    pub(crate) is_background: bool,
    /// Whether the step is a commit, a write to a file or a call to another service.
    pub(crate) can_tear: bool,
    /// Whether the step acknowledges a message.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) is_ack: bool,
    /// For a consumer's first step after a delivery, the broker that still has the message.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) broker: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Transport {
    /// HTTP/1, in which squall can respond for the server.
    Http,
    Grpc,
    Other,
}

/// What a screen has found for one pair. Interleavings appear as their keys.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ScreenedPair {
    pub(crate) tried: BTreeSet<u64>,
    pub(crate) suspects: Vec<Suspect>,
    /// Whether the screen has tried all that it should have. If not, the pair gets separate runs.
    pub(crate) is_complete: bool,
}

/// An interleaving that has twice differed from the sequential rounds of its screen.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Suspect {
    pub(crate) key: u64,
    /// A hash of the operations and of all fields that differ.
    pub(crate) symptom: u64,
    /// A hash of the two writes, or outside SQL of the fields. Operations that share code often
    /// share this.
    pub(crate) pattern: u64,
}
