//! The settings for commands that are meant to exit, and for when programs start and restart.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall::engine::scenario::Roster;
use squall::engine::units::NonZeroSpan;
use squall::prelude::NodeId;

/// What time 0 of a run is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Start {
    /// The nodes boot.
    #[default]
    Boot,
    /// All programs are ready, and `setup` has run.
    Ready,
}

/// What happens when a program exits by itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Restart {
    /// The exit violates the property `runs`.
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
    /// The node that runs the command, or a kind for its first node.
    pub on: String,
    /// The program and its arguments.
    pub command: Vec<String>,
    /// How long the command may take. Default: 60s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub within: Option<NonZeroSpan>,
}

/// A command that runs while faults strike. If it fails, it violates the property `drivers`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Driver {
    /// The name in logs and violations.
    pub name: String,
    /// The node that runs the command, or a kind for all of its nodes.
    pub on: String,
    /// The program and its arguments.
    pub command: Vec<String>,
    /// The command runs again this long after each exit, until the calm. Default: it runs once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub every: Option<NonZeroSpan>,
    /// How long the command may take. Default: until 60s after `scenario.duration`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub within: Option<NonZeroSpan>,
}

/// A command that runs in the calm, after the drivers. If it fails, it violates the property
/// `final-checks`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct FinalCheck {
    /// The name in logs and violations.
    pub name: String,
    /// The node that runs the command, or a kind for its first node.
    pub on: String,
    /// The program and its arguments.
    pub command: Vec<String>,
    /// How long the command may take. Default: 60s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub within: Option<NonZeroSpan>,
}

/// Returns the kind of a node. Spares have the last kind.
pub(crate) fn kind_of(node: NodeId, roster: &Roster) -> &str {
    roster.kind_of(node).and_then(|index| roster.kinds().nth(index)).unwrap_or_default()
}

/// Returns the node with the name `on`, or else the nodes of the kind `on` other than spares.
pub(crate) fn select_nodes(on: &str, roster: &Roster) -> Vec<NodeId> {
    match roster.find(on) {
        Some(node) if !node.is_client() => vec![node],
        _ => founders_of(on, roster).collect(),
    }
}

/// Returns the nodes of a kind other than spares.
pub(crate) fn founders_of(kind: &str, roster: &Roster) -> impl Iterator<Item = NodeId> {
    roster.nodes().filter(move |node| !roster.is_spare(*node) && kind_of(*node, roster) == kind)
}
