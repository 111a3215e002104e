//! The points at which a real program can crash, and the states that a crash there can leave.

use crate::base::ids::{NodeId, Time};
use serde::{Deserialize, Serialize};

/// Selects the crash points that a run records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CrashSurvey {
    /// The nodes whose crash points are recorded.
    pub nodes: Vec<NodeId>,
    /// The time at which recording starts. Crash points in the calm are never recorded.
    pub from: Time,
    /// The largest number of power losses to list at one point.
    pub limit: u32,
}

/// The step that a node was about to take at a crash point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum CrashSite {
    /// A change to a file or a directory.
    Change,
    /// A sync.
    Sync,
    /// A packet, or a response to a client.
    Send,
    /// The node has no further step before the calm.
    End,
}

/// A point at which a real program can crash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CrashPoint {
    /// The node.
    pub node: NodeId,
    /// The number of the node's next step.
    pub step: u64,
    /// The time.
    pub at: Time,
    /// The step that the node was about to take.
    pub site: CrashSite,
    /// The number of messages that the node has sent.
    pub sent: u64,
    /// The number of operations whose success a client has seen.
    pub acknowledged: u64,
    /// The states that the crash can leave.
    pub states: CrashStates,
}

/// The states in which a crash can leave a node. States with equal digests have identical files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CrashStates {
    /// The digest of the state after a kill.
    pub kill: u64,
    /// One entry per power loss: the resulting state's digest, and the fault's `outcome` for it.
    pub power_losses: Vec<(u64, Vec<u64>)>,
    /// Whether `power_losses` is only a sample.
    pub is_sampled: bool,
    /// Whether the node has written to a file through a shared mapping. That is not a step.
    #[serde(default)]
    pub has_mapped_stores: bool,
    /// The number of the node's commands that have ended. They do not run again after a crash.
    pub ended_commands: u64,
    /// Whether the program is ready, or `None` if it has no readiness condition.
    pub is_ready: Option<bool>,
}
