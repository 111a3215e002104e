//! The elementary faults of each class of system.

use super::system::{Restart, Settings, SideSettings};
use serde::{Deserialize, Serialize};
use squall::prelude::Span;
use std::fmt;

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Class {
    Leader,
    Leaderless,
    Balancer,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Fault {
    FollowerDies,
    LeaderDies,
    LeaderHangs,
    NodeDies,
    NodeHangs,
    BackendDies,
    BackendHangs,
    MinorityCut,
    MajorityDies,
    RollingRestart,
    PowerLoss,
    OneReturns,
}

impl Class {
    pub(super) fn faults(self) -> &'static [Fault] {
        use Fault::*;
        match self {
            Class::Leader => {
                &[FollowerDies, LeaderDies, LeaderHangs, MinorityCut, RollingRestart, PowerLoss]
            }
            Class::Leaderless => {
                &[NodeDies, NodeHangs, MinorityCut, MajorityDies, RollingRestart, PowerLoss]
            }
            Class::Balancer => &[BackendDies, BackendHangs],
        }
    }
}

impl Fault {
    /// Returns the time that a run reserves for the fault.
    pub(super) fn length(self, settings: &Settings, side: &SideSettings) -> Span {
        match (self, settings.restart) {
            (Fault::RollingRestart, Some(Restart { gap, .. })) => {
                Span::nanos(gap.as_nanos() * side.servers.len() as u64)
            }
            _ => settings.fault_for,
        }
    }

    /// Returns the number of inline tables in [`Fault::to_toml`].
    pub(super) fn table_count(self) -> usize {
        if self == Fault::OneReturns { 2 } else { 1 }
    }

    /// Returns the fault as inline tables of a scenario's `faults`.
    pub(super) fn to_toml(self, settings: &Settings, side: &SideSettings) -> String {
        let (nodes, length) = (self.nodes(side), settings.fault_for);
        let crash = |unsynced: &str| crash_keys(&nodes, length, unsynced);
        let keys = match self {
            Fault::FollowerDies
            | Fault::LeaderDies
            | Fault::NodeDies
            | Fault::BackendDies
            | Fault::MajorityDies
            | Fault::OneReturns => crash("keep"),
            Fault::PowerLoss => crash("drop"),
            Fault::LeaderHangs | Fault::NodeHangs | Fault::BackendHangs => {
                format!(r#"nodes = {nodes}, for = "{length}", pause = {{}}"#)
            }
            Fault::MinorityCut => {
                let clients = if settings.minority_keeps_clients { "both" } else { "stay" };
                let partition = format!(r#"{{ isolate = {nodes}, clients = "{clients}" }}"#);
                format!(r#"for = "{length}", partition = {partition}"#)
            }
            Fault::RollingRestart => {
                let Restart { down, gap } = settings.restart.expect("the settings are valid");
                let restart = format!(r#"{{ down = "{down}", gap = "{gap}" }}"#);
                format!("nodes = {nodes}, restart = {restart}")
            }
        };
        let mut tables = format!(r#"{{ name = "{self}", at = "{}", {keys} }}"#, side.at);
        if let (Fault::OneReturns, Some(last)) = (self, side.servers.last()) {
            let Restart { down, .. } = settings.restart.expect("the settings are valid");
            let keys = crash_keys(&format!("{last:?}"), down, "keep");
            tables += &format!(r#", {{ at = "{}", {keys} }}"#, side.at);
        }
        tables.replace('"', "'")
    }

    /// Returns the selector of the affected nodes, as TOML.
    fn nodes(self, side: &SideSettings) -> String {
        let servers = &side.servers;
        let role = |node: &Option<String>| format!("{:?}", node.as_ref().unwrap_or(&servers[0]));
        match self {
            Fault::FollowerDies => role(&side.follower),
            Fault::LeaderDies | Fault::LeaderHangs | Fault::MinorityCut => role(&side.leader),
            Fault::NodeDies | Fault::NodeHangs | Fault::BackendDies | Fault::BackendHangs => {
                format!("{:?}", servers[0])
            }
            Fault::MajorityDies => format!("{:?}", &servers[..=servers.len() / 2]),
            Fault::OneReturns => format!("{:?}", &servers[..servers.len() - 1]),
            Fault::RollingRestart => format!("{servers:?}"),
            Fault::PowerLoss => format!("{:?}", [&servers[..], &side.also_lose_power].concat()),
        }
    }
}

fn crash_keys(nodes: &str, down: Span, unsynced: &str) -> String {
    format!(r#"nodes = {nodes}, crash = {{ down = "{down}", unsynced = "{unsynced}" }}"#)
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}
