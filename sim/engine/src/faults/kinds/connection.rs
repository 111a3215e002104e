//! The `connection` fault: resets, drops or cuts individual connections, as a NAT or a load
//! balancer does. New connections still work. For real programs, the node's machine implements the
//! fault. For Rust nodes, `sim/sessions` does.

use super::{ActiveFault, FaultBehaviour, FaultContext, FaultGenerator, FaultyMachines, KindSpec};
use crate::api::machine::FaultPhase;
use crate::base::ids::NodeId;
use crate::base::units::{NonZeroSpan, Ratio, Span, SpanRange, not_zero};
use crate::config::scenario::ScenarioError;
use crate::config::scenario::fault::{Fault, Target};
use crate::config::scenario::roster::Roster;
use crate::config::scenario::target::Selector;
use crate::config::scenario::tree::steps;
use crate::config::scenario::validate::TableValidator;
use crate::faults::chaos::{ChaosContext, Intensity, named_fault};
use crate::faults::storm::ResolvedTargets;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::num::{NonZeroU16, NonZeroU32};

/// How long a generated `cut-response` waits for a response.
const RESPONSE_WAIT: Span = Span::secs(2);

/// Breaks connections of the targeted nodes. New connections work.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Connection {
    /// What happens to the connections.
    pub action: ConnectionAction,
    /// The other ends: names, kinds or zones. Default: all nodes and clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peers: Option<Target>,
    /// The port on which the connections were accepted. Default: any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<NonZeroU16>,
    /// With `drop`: which packets are lost. Default: `both`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub direction: Option<Direction>,
    /// The maximum number of connections of each node. Default: all that match.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<NonZeroU32>,
}

/// What a fault does to a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ConnectionAction {
    /// Both ends get a reset.
    Reset,
    /// The connection's packets are lost from now on. Neither end is notified.
    Drop,
    /// A request arrives, but a reset replaces the node's response.
    CutResponse,
}

/// The packets of a connection that a fault affects, as seen from the targeted node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Direction {
    /// All packets.
    Both,
    /// The packets for the node.
    Inbound,
    /// The packets from the node.
    Outbound,
}

impl Connection {
    /// Returns the nodes and clients that may be at the other end of a connection of `node`.
    #[must_use]
    pub fn peers_of(&self, node: NodeId, roster: &Roster) -> Vec<NodeId> {
        let selects = |selector: &String, id: NodeId| match Selector::parse(selector, roster, &[]) {
            Some(Selector::Name(named)) => named == id,
            Some(Selector::Kind(kind)) => {
                roster.members_of(kind).is_some_and(|mut members| members.any(|it| it == id))
            }
            Some(Selector::Zone(zone)) => roster.zone_members(zone).contains(&id),
            _ => false,
        };
        let is_peer = |id: &NodeId| {
            let peers = self.peers.as_ref();
            peers.is_none_or(|peers| peers.selectors().iter().any(|it| selects(it, *id)))
        };
        roster.participants().filter(|id| *id != node).filter(is_peer).collect()
    }

    /// Returns whether `drop` discards the node's `(inbound, outbound)` packets.
    #[must_use]
    pub fn dropped_directions(&self) -> (bool, bool) {
        (self.direction != Some(Direction::Outbound), self.direction != Some(Direction::Inbound))
    }

    /// Returns the maximum number of connections that the fault breaks on each node.
    #[must_use]
    pub fn limit(&self) -> u32 {
        self.count.map_or(u32::MAX, NonZeroU32::get)
    }
}

fn validate_port(
    port: Option<NonZeroU16>,
    table: &TableValidator<'_>,
) -> Result<(), ScenarioError> {
    let info = table.protocol_info();
    if port.is_none() || info.readiness {
        return Ok(());
    }
    let message =
        format!("`port` needs real programs; the nodes of {} have no ports", info.protocol);
    table.key_error(&steps!["port"], message)
}

impl FaultBehaviour for Connection {
    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        if self.direction.is_some() && self.action != ConnectionAction::Drop {
            return table.key_error(&steps!["direction"], "`direction` needs `action = \"drop\"`");
        }
        if self.is_instantaneous() && table.fault().lasts.is_some() {
            let message = "a connection that is reset or dropped never works again, so only \
                           `cut-response` has `for`";
            return table.fault_key_error("for", message);
        }
        if self.peers.as_ref().is_some_and(|peers| peers.selectors().is_empty()) {
            return table.value_error(&steps!["peers"], "`peers` is empty; omit it to select all");
        }
        for text in self.peers.iter().flat_map(Target::selectors) {
            let selector = table.parse_selector(text);
            if !matches!(selector, Some(Selector::Name(_) | Selector::Kind(_) | Selector::Zone(_)))
            {
                let message = format!("expected a node, client, kind or zone, found `{text}`");
                return table.value_error(&steps!["peers"], message);
            }
        }
        validate_port(self.port, table)
    }

    fn duration(&self, lasts: Option<SpanRange>) -> Option<SpanRange> {
        if self.is_instantaneous() { Some(SpanRange::exactly(Span::ZERO)) } else { lasts }
    }

    fn set_duration(&mut self, _: Option<SpanRange>) -> bool {
        self.is_instantaneous()
    }

    fn is_instantaneous(&self) -> bool {
        self.action != ConnectionAction::CutResponse
    }

    fn magnitude(&self) -> Option<String> {
        let action = match (self.action, self.direction) {
            (ConnectionAction::Reset, _) => "reset",
            (ConnectionAction::Drop, Some(Direction::Inbound)) => "drop inbound",
            (ConnectionAction::Drop, Some(Direction::Outbound)) => "drop outbound",
            (ConnectionAction::Drop, _) => "drop",
            (ConnectionAction::CutResponse, _) => "cut response",
        };
        let mut parts = vec![action.to_string()];
        parts.extend(self.peers.as_ref().map(|it| format!("with {}", it.selectors().join(", "))));
        parts.extend(self.port.map(|port| format!("port {port}")));
        parts.extend(self.count.map(|count| format!("at most {count}")));
        Some(parts.join(", "))
    }

    fn fixed_end_reason(&self) -> Option<&'static str> {
        self.is_instantaneous().then_some("its action takes no time")
    }

    fn inject(
        &self,
        targets: ResolvedTargets,
        cx: &mut FaultContext<'_>,
    ) -> Option<Box<dyn ActiveFault>> {
        cx.notify_machines(targets.selected_nodes(), FaultPhase::Begin);
        let waiting = if self.is_instantaneous() { &[] } else { targets.selected_nodes() };
        Some(Box::new(FaultyMachines(waiting.to_vec())))
    }
}

/// `chaos.connection`: breaks connections of a random node, by default one at a time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ChaosConnection {
    /// The mean time between two such faults (exponentially distributed).
    #[serde(deserialize_with = "not_zero")]
    #[schemars(with = "NonZeroSpan")]
    pub every: Span,
    /// The possible actions, one of which is chosen at random each time. Default: all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub actions: Vec<ConnectionAction>,
    /// The port on which the connections were accepted. Default: any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<NonZeroU16>,
    /// The share of seeds that simulate a NAT losing its table. In those runs, each fault drops all
    /// connections of its node, and faults occur twice as often. Other chaos is disabled, because a
    /// restart would hide the damage. Default: 0%.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drop_all: Option<Ratio>,
}

impl ChaosConnection {
    /// Returns true if `drop_all` applies to `seed`. The selected seeds are evenly spaced, so that
    /// even a short range of seeds has runs with and without it.
    pub(crate) fn drops_all(&self, seed: u64) -> bool {
        const MILLION: u64 = 1_000_000;
        let ppm = self.drop_all.map_or(0, |share| u64::from(share.as_ppm()));
        seed % MILLION * ppm % MILLION + ppm >= MILLION
    }
}

impl FaultGenerator for ChaosConnection {
    fn mean_interval(&self) -> Span {
        self.every
    }

    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        validate_port(self.port, table)
    }

    fn generate(&self, context: &ChaosContext<'_>) -> Vec<Fault> {
        use ConnectionAction::{CutResponse, Drop, Reset};
        const DIRECTIONS: [Option<Direction>; 4] =
            [None, None, Some(Direction::Inbound), Some(Direction::Outbound)];
        let actions =
            if self.actions.is_empty() { &[Reset, Drop, CutResponse] } else { &self.actions[..] };
        let drops_all = self.drops_all(context.seed);
        let every = if drops_all { self.every / 2 } else { self.every };
        let mut arrivals = context.arrivals("connection", every);
        let mut faults = Vec::new();
        while let Some(at) = arrivals.next() {
            let action = actions[arrivals.stream.below(actions.len() as u64) as usize];
            let direction = DIRECTIONS[arrivals.stream.below(DIRECTIONS.len() as u64) as usize];
            let Some(node) = context.random_target(&mut arrivals.stream) else { break };
            let (action, direction) = if drops_all { (Drop, None) } else { (action, direction) };
            let connection = Connection {
                action,
                peers: None,
                port: self.port,
                direction: if action == Drop { direction } else { None },
                count: (!drops_all).then_some(NonZeroU32::MIN),
            };
            faults.push(Fault {
                name: named_fault("connection", faults.len()).name,
                at: Some(SpanRange::exactly(at)),
                lasts: (action == CutResponse).then_some(SpanRange::exactly(RESPONSE_WAIT)),
                nodes: Some(Target::One(context.roster.name(node))),
                ..KindSpec::Connection(connection).into_fault()
            });
        }
        faults
    }

    fn with_intensity(mut self, intensity: Intensity) -> Self {
        self.every = intensity.scale_interval(self.every);
        self
    }
}
