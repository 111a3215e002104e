//! `[budget]`: how many nodes may be down, wiped and cut off at once.

use super::fault::FaultKind;
use super::roster::Roster;
use super::tables::Nodes;
use crate::ids::NodeId;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How the names of drawn faults begin. An author's do not.
pub const DRAWN: &str = "chaos-";

/// `[budget]`: how many nodes faults may have down, wiped and cut off at once, in total or of each
/// kind. An absent key does not limit `[[faults]]`; `[chaos]` then keeps `down` and `cut` to a
/// minority of each kind, and `wiped` to 0.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Budget {
    /// Nodes that are down after a crash, for good or for a while.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub down: Option<Nodes>,
    /// Nodes that crash for good, or whose disk is erased or loses durable data, in the whole run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wiped: Option<Nodes>,
    /// Nodes that are cut off from the best-connected node, in either direction.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cut: Option<Nodes>,
    /// Where `[chaos]` keeps to a minority of each kind, it may still affect this many nodes of the
    /// kind. Default: 1 for `programs` and `maelstrom`, else 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at_least: Option<u32>,
}

/// A claim that a fault makes on the budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Claim {
    /// It holds nodes down.
    Down,
    /// It costs them their disk, or something on it.
    Wiped,
    /// It cuts them off.
    Cut,
}

impl Claim {
    /// All claims.
    pub const ALL: [Claim; 3] = [Claim::Down, Claim::Wiped, Claim::Cut];

    /// The key of `[budget]`, which is what nodes then are.
    #[must_use]
    pub const fn key(self) -> &'static str {
        match self {
            Claim::Down => "down",
            Claim::Wiped => "wiped",
            Claim::Cut => "cut",
        }
    }
}

/// What a kind of fault claims.
#[must_use]
pub fn claims(kind: FaultKind<'_>) -> &'static [Claim] {
    kind.behaviour().claims()
}

/// Nodes that were counted, and how many of them there may be: the words of a broken budget.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Excess {
    claim: Claim,
    kind: Option<String>,
    count: u32,
    most: u32,
}

impl std::fmt::Display for Excess {
    /// `3 nodes would be down, and the budget has room for 2`.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Excess { claim, kind, count, most } = self;
        let what = match claim {
            Claim::Cut => "cut off",
            Claim::Down | Claim::Wiped => claim.key(),
        };
        let kind = kind.as_deref().unwrap_or("node");
        let plural = if *count == 1 { "" } else { "s" };
        write!(f, "{count} {kind}{plural} would be {what}, and the budget has room for {most}")
    }
}

impl Budget {
    /// The limit of a claim, if its author set one.
    #[must_use]
    pub fn limit(&self, claim: Claim) -> Option<&Nodes> {
        match claim {
            Claim::Down => self.down.as_ref(),
            Claim::Wiped => self.wiped.as_ref(),
            Claim::Cut => self.cut.as_ref(),
        }
    }

    /// What is too much if these nodes are down, wiped or cut off; `drawn` for a fault of
    /// `[chaos]`.
    #[must_use]
    pub fn excess(
        &self,
        claim: Claim,
        nodes: &[NodeId],
        drawn: bool,
        roster: &Roster,
    ) -> Option<Excess> {
        let count = nodes.iter().filter(|node| !roster.is_client_program(**node)).count() as u32;
        if let Some(Nodes::Count(most)) = self.limit(claim) {
            let excess = Excess { claim, kind: None, count, most: *most };
            return (count > *most).then_some(excess);
        }
        let kinds: Vec<String> = roster.kinds().map(str::to_string).collect();
        for (number, kind) in kinds.into_iter().enumerate() {
            if self.exempts(claim, number, &kind, roster) {
                continue;
            }
            let count = nodes.iter().filter(|node| roster.kind_of(**node) == Some(number)).count();
            let Some(most) = self.most(claim, number, &kind, drawn, roster) else { continue };
            if count as u32 > most {
                return Some(Excess { claim, kind: Some(kind), count: count as u32, most });
            }
        }
        None
    }

    /// Client programs are outside the budget, unless it names their kind.
    fn exempts(&self, claim: Claim, number: usize, kind: &str, roster: &Roster) -> bool {
        roster.is_client_kind(number)
            && !matches!(self.limit(claim), Some(Nodes::Kinds(kinds)) if kinds.contains_key(kind))
    }

    /// How many nodes of a kind `[chaos]` affects at once where no limit is set.
    pub(crate) fn default_limit(&self, kind: usize, roster: &Roster) -> u32 {
        let servers = roster.members(kind).filter(|node| !roster.is_client_program(*node));
        let servers = servers.count() as u32;
        (servers.saturating_sub(1) / 2).max(self.at_least.unwrap_or(0).min(servers))
    }

    /// How many nodes of one kind there may be; `None` if that is not limited.
    #[must_use]
    pub fn most(
        &self,
        claim: Claim,
        number: usize,
        kind: &str,
        drawn: bool,
        roster: &Roster,
    ) -> Option<u32> {
        if self.exempts(claim, number, kind, roster) {
            return drawn.then_some(0);
        }
        match self.limit(claim) {
            Some(Nodes::Count(most)) => Some(*most),
            // A kind that the table does not name is left alone.
            Some(Nodes::Kinds(kinds)) => Some(kinds.get(kind).copied().unwrap_or(0)),
            None if !drawn => None,
            None => Some(match claim {
                Claim::Down | Claim::Cut => self.default_limit(number, roster),
                Claim::Wiped => 0,
            }),
        }
    }
}
