//! Configuration types for setup commands, drivers and final checks, and the start and restart
//! policies.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall_engine::ids::NodeId;
use squall_engine::scenario::Roster;
use squall_engine::units::NonZeroSpan;

/// When the clock of a run starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Start {
    /// Time 0 is when the nodes boot.
    #[default]
    Boot,
    /// Time 0 is when all programs are ready and `setup` has run.
    Ready,
    /// Like `ready`, but up to 16 consecutive seeds have the same boot, which a sweep runs once.
    Shared,
}

/// The restart policy for a program that exits by itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Restart {
    /// The program is not restarted, and its exit violates the property `runs`.
    #[default]
    Never,
    /// The program starts again after 1s, unless its exit status is 0.
    OnFailure,
    /// The program starts again after 1s.
    Always,
}

/// A command that runs once, when all programs are ready. If it fails, the run ends with an error.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Setup {
    /// The node that runs the command: a node name, or a kind to select its first node.
    pub on: String,
    /// The program and its arguments.
    pub command: Vec<String>,
    /// How long the command may take. Default: 60s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub within: Option<NonZeroSpan>,
}

/// A command that runs while faults are injected. If it fails, it violates the property `drivers`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Driver {
    /// The driver's name in logs and violations.
    pub name: String,
    /// The nodes that run the command: a node name, or a kind to select all of its nodes.
    pub on: String,
    /// The program and its arguments.
    pub command: Vec<String>,
    /// The delay between an exit and the next start. The command repeats until the faults end.
    /// Default: it runs once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub every: Option<NonZeroSpan>,
    /// Whether the command is an ordinary test: it must pass before the faults, may fail during
    /// them, and must pass again within `checks.recovers_within`. Default of `every`: 1s.
    #[serde(default, skip_serializing_if = "super::is_default")]
    #[doc(hidden)]
    pub test: bool,
    /// Marks the command of `squall exec`. It reaches published ports on `localhost`, in place of
    /// squall's own requests. With `start = "shared"`, the other nodes have one boot for all seeds.
    #[serde(default, skip_serializing_if = "super::is_default")]
    #[doc(hidden)]
    pub exec: bool,
    /// How long the command may take. Default: until 60s after `scenario.duration`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub within: Option<NonZeroSpan>,
}

/// A command that runs after the faults have ended and the drivers have finished. If it fails, it
/// violates the property `final-checks`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct FinalCheck {
    /// The check's name in logs and violations.
    pub name: String,
    /// The node that runs the command: a node name, or a kind to select its first node.
    pub on: String,
    /// The program and its arguments.
    pub command: Vec<String>,
    /// How long the command may take. Default: 60s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub within: Option<NonZeroSpan>,
    /// Whether the check waits for the end of the workload, and gets the history of
    /// `config.operations` as JSON on its standard input.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub history: bool,
}

/// Returns the name of a node's kind. Spare nodes, which can join the cluster later, have the last
/// kind in `roster`.
#[inline]
pub fn kind_of(node: NodeId, roster: &Roster) -> &str {
    roster.kind_of(node).and_then(|index| roster.kinds().nth(index)).unwrap_or_default()
}

/// Returns the nodes that the `on` setting of a command selects. A node name selects that node. The
/// name of a kind selects all nodes of that kind, except spares.
pub fn select_nodes(on: &str, roster: &Roster) -> Vec<NodeId> {
    match roster.find(on) {
        Some(node) if !node.is_client() => vec![node],
        _ => initial_nodes_of(on, roster).collect(),
    }
}

impl super::Config {
    /// Returns the node that runs the command of `squall exec`.
    pub fn exec_node(&self, roster: &Roster) -> Option<NodeId> {
        select_nodes(&self.drivers.iter().find(|it| it.exec)?.on, roster).first().copied()
    }
}

/// Returns the nodes of `kind` that are in the cluster from the start, which excludes spares.
pub fn initial_nodes_of(kind: &str, roster: &Roster) -> impl Iterator<Item = NodeId> {
    roster.nodes().filter(move |node| !roster.is_spare(*node) && kind_of(*node, roster) == kind)
}
