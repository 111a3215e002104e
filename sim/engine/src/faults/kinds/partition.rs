//! The `partition` fault: blocks links between groups of nodes and clients.

use super::{ActiveFault, FaultBehaviour, FaultContext, FaultGenerator, TargetSpec};
use crate::base::ids::NodeId;
use crate::base::stream::Stream;
use crate::base::units::{NonZeroSpan, Ratio, Span, SpanRange, not_zero};
use crate::config::scenario::ScenarioError;
use crate::config::scenario::budget::BudgetCategory;
use crate::config::scenario::fault::{Fault, Target};
use crate::config::scenario::forms::{exactly_one, require_one_of_keys};
use crate::config::scenario::roster::Roster;
use crate::config::scenario::target::Selector;
use crate::config::scenario::tree::{PathSegment, steps};
use crate::config::scenario::validate::TableValidator;
use crate::env::network::{ALL_SIDES, Cut, EVERYWHERE, GROUPS_MAX, Graph, Ring};
use crate::faults::chaos::{Arrivals, Capacity, ChaosContext, Intensity, named_fault, pick_index};
use crate::faults::storm::{ResolvedTargets, System, TargetResolver, describe_cut};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::value::{MapAccessDeserializer, StrDeserializer};
use serde::de::{Deserializer, Error, MapAccess, Visitor};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::cmp::Reverse;
use std::fmt;

/// A network partition, defined by exactly one of `isolate`, `groups`, `one_way` and `shape`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Partition {
    /// Separates these nodes from all others.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub isolate: Option<Target>,
    /// Separates these groups from each other. A member of several groups reaches all of them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<Vec<String>>,
    /// Two groups. Messages from the first to the second are lost, but the reverse direction works.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub one_way: Vec<Vec<String>>,
    /// A predefined shape whose members are chosen at random when the partition begins.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shape: Option<Shape>,
    /// The nodes that a shape may isolate. Default: all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub among: Option<Target>,
    /// With the shape `random-graph`: the fraction of links to block. Default: 50%.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub share: Option<Ratio>,
    /// With the shape `random-graph`: whether all nodes still reach each other through other nodes.
    /// Default: true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connected: Option<bool>,
    /// The duration of each phase of a changing shape. Any other partition is toggled on and off
    /// with this period.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub period: Option<SpanRange>,
    /// Which nodes a client can still reach, unless the client is listed in a group.
    pub clients: ClientSide,
}

impl Partition {
    /// The default duration of each phase.
    pub const PERIOD: SpanRange = SpanRange::new(Span::millis(100), Span::secs(1));
    /// The default fraction of links that `random-graph` blocks.
    pub const SHARE: Ratio = Ratio::ppm(500_000);

    /// Creates a partition with the given shape and default settings.
    #[must_use]
    pub fn from_shape(shape: Shape) -> Partition {
        Partition { shape: Some(shape), ..Partition::default() }
    }

    /// Returns the duration of each phase, or `None` if the partition does not change over time.
    #[must_use]
    pub fn phase_duration(&self) -> Option<SpanRange> {
        let is_dynamic = self.shape.is_some_and(Shape::is_dynamic);
        self.period.or(is_dynamic.then_some(Partition::PERIOD))
    }

    /// Returns the selectors in `isolate`, `among`, `groups` and `one_way`.
    pub fn selectors(&self) -> impl Iterator<Item = &String> {
        let targets = self.isolate.iter().chain(&self.among).flat_map(Target::selectors);
        targets.chain(self.groups.iter().chain(&self.one_way).flatten())
    }
}

/// A predefined partition shape whose members are chosen at random when the partition begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Shape {
    /// Two sides of equal or nearly equal size.
    Halves,
    /// One node is isolated from the others.
    IsolateOne,
    /// One node that cannot send to the others, or cannot receive from them.
    OneWay,
    /// Two sides of random size.
    RandomSplit,
    /// A random minority of the nodes is separated from the others.
    Minority,
    /// Two halves and one bridge node that can reach both.
    Bridge,
    /// The nodes form a ring in which each reaches only its nearest neighbours, so every node sees
    /// a different majority.
    MajoritiesRing,
    /// One node whose messages to the others are lost.
    OneWaySend,
    /// One node that receives nothing from the others.
    OneWayReceive,
    /// A random fraction of all links is blocked.
    RandomGraph,
    /// One zone is isolated from the others.
    Zone,
    /// One node is repeatedly isolated and reconnected.
    Flapping,
    /// The nodes are isolated in turn, one at a time.
    Rolling,
    /// Several nodes are cut off one by one, then reconnected one by one in a different order.
    Swizzle,
}

impl Shape {
    /// All shapes, in declaration order.
    pub const ALL: [Shape; 14] = [
        Shape::Halves,
        Shape::IsolateOne,
        Shape::OneWay,
        Shape::RandomSplit,
        Shape::Minority,
        Shape::Bridge,
        Shape::MajoritiesRing,
        Shape::OneWaySend,
        Shape::OneWayReceive,
        Shape::RandomGraph,
        Shape::Zone,
        Shape::Flapping,
        Shape::Rolling,
        Shape::Swizzle,
    ];

    /// Returns true if the set of blocked links changes while the partition is active.
    #[must_use]
    pub fn is_dynamic(self) -> bool {
        matches!(self, Shape::Flapping | Shape::Rolling | Shape::Swizzle)
    }

    /// Returns true if the shape isolates individual nodes, which `among` can restrict.
    #[must_use]
    pub fn isolates_nodes(self) -> bool {
        match self {
            Shape::IsolateOne
            | Shape::OneWay
            | Shape::Minority
            | Shape::OneWaySend
            | Shape::OneWayReceive
            | Shape::Flapping
            | Shape::Rolling
            | Shape::Swizzle => true,
            Shape::Halves
            | Shape::RandomSplit
            | Shape::Bridge
            | Shape::MajoritiesRing
            | Shape::RandomGraph
            | Shape::Zone => false,
        }
    }
}

/// Which nodes a client can still reach during a partition, unless the client is listed in a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ClientSide {
    /// Clients can reach all nodes.
    #[default]
    Both,
    /// Clients stay with the side that has the most nodes, or the first such side on a tie.
    Stay,
    /// Each client follows the node that it last contacted before the partition began.
    Follow,
}

/// The table form of a partition.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct PartitionTable {
    /// Separates these nodes from all others.
    isolate: Option<Target>,
    /// Separates these groups from each other. `others` selects every node that is not listed in a
    /// group. A member of several groups reaches all of them.
    groups: Option<Vec<Vec<String>>>,
    /// Two groups. Messages from the first to the second are lost, but the reverse direction works.
    one_way: Option<Vec<Vec<String>>>,
    /// A predefined shape whose members are chosen at random when the partition begins.
    shape: Option<Shape>,
    /// The nodes that a shape may isolate. Default: all.
    among: Option<Target>,
    /// With the shape `random-graph`: the fraction of links to block. Default: 50%.
    share: Option<Ratio>,
    /// With the shape `random-graph`: whether all nodes still reach each other through other nodes.
    /// Default: true.
    connected: Option<bool>,
    /// The duration of each phase of `flapping`, `rolling` and `swizzle`. Default: 100 ms to 1 s.
    /// Any other partition is toggled on and off with this period.
    #[serde(default, deserialize_with = "not_zero")]
    period: Option<SpanRange>,
    /// Which nodes a client can still reach, unless the client is listed in a group.
    #[serde(default)]
    clients: ClientSide,
}

impl<'de> Deserialize<'de> for Partition {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Partition, D::Error> {
        struct PartitionVisitor;
        impl<'de> Visitor<'de> for PartitionVisitor {
            type Value = Partition;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a shape such as \"halves\", or a table such as { isolate = \"n1\" }")
            }
            fn visit_str<E: Error>(self, text: &str) -> Result<Partition, E> {
                let shape = Shape::deserialize(StrDeserializer::new(text))?;
                Ok(Partition::from_shape(shape))
            }
            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Partition, A::Error> {
                let table = PartitionTable::deserialize(MapAccessDeserializer::new(map))?;
                partition_from_table(&table)
            }
        }
        deserializer.deserialize_any(PartitionVisitor)
    }
}

fn partition_from_table<E: Error>(table: &PartitionTable) -> Result<Partition, E> {
    let base = || Partition {
        among: table.among.clone(),
        share: table.share,
        connected: table.connected,
        period: table.period,
        clients: table.clients,
        ..Partition::default()
    };
    let isolate =
        table.isolate.clone().map(|isolate| Partition { isolate: Some(isolate), ..base() });
    let groups = table.groups.clone().map(|groups| Partition { groups, ..base() });
    let one_way = table.one_way.clone().map(|one_way| Partition { one_way, ..base() });
    let shape = table.shape.map(|shape| Partition { shape: Some(shape), ..base() });
    let found = [isolate, groups, one_way, shape].into_iter().flatten().collect();
    exactly_one(found, "`isolate`, `groups`, `one_way` and `shape`")
}

impl JsonSchema for Partition {
    fn schema_name() -> Cow<'static, str> {
        "Partition".into()
    }
    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let shape_schema = generator.subschema_for::<Shape>();
        let mut table = PartitionTable::json_schema(generator);
        require_one_of_keys(&mut table, &["isolate", "groups", "one_way", "shape"]);
        json_schema!({
            "description": "A network partition: a shape, or a table with one of `isolate`, \
                            `groups`, `one_way` and `shape`.",
            "anyOf": [shape_schema, table]
        })
    }
}

impl FaultBehaviour for Partition {
    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        self.check_shape(table)?;
        if let Some(target) = &self.isolate {
            table.check_target(&steps!["isolate"], target)?;
            return match self.clients {
                ClientSide::Both if !table.is_in_plan() => check_not_all_isolated(table, target),
                ClientSide::Both | ClientSide::Stay | ClientSide::Follow => Ok(()),
            };
        }
        if !self.one_way.is_empty() {
            if self.one_way.len() != 2 {
                let found = self.one_way.len();
                let message = format!("`one_way` needs two groups (from and to), found {found}");
                return table.value_error(&steps!["one_way"], message);
            }
            return check_groups(table, "one_way", &self.one_way);
        }
        if self.shape.is_none() && self.groups.len() < 2 {
            let message = "`groups` needs at least two groups; `others` selects all unlisted nodes";
            return table.value_error(&steps!["groups"], message);
        }
        check_groups(table, "groups", &self.groups)
    }

    fn budget_claims(&self) -> &'static [BudgetCategory] {
        &[BudgetCategory::Cut]
    }

    fn target_spec(&self) -> TargetSpec<'_> {
        TargetSpec::OwnKeys("`isolate` or `groups`")
    }

    fn selectors(&self) -> Vec<&String> {
        Partition::selectors(self).collect()
    }

    fn resolve_targets(
        &self,
        _: &Fault,
        search: &mut TargetResolver<'_>,
    ) -> Option<ResolvedTargets> {
        if let Some(target) = &self.isolate {
            let isolated_ids = search.resolve_participants(target.selectors())?;
            return Some(isolate_participants(search.system, &isolated_ids, self.clients));
        }
        if let Some(shape) = self.shape {
            let pool = match &self.among {
                Some(target) => search.resolve_nodes(target.selectors())?,
                None => search.system.roster().servers().collect(),
            };
            if pool.iter().all(|node| !search.system.is_member(*node)) {
                return None;
            }
            return Some(self.resolve_shape(shape, pool, search));
        }
        let one_way = !self.one_way.is_empty();
        let groups = if one_way { &self.one_way } else { &self.groups };
        let (sides, chosen) = assign_group_sides(search, groups)?;
        let sides = assign_client_sides(search.system, sides, self.clients);
        let cut = if one_way { Cut::one_way(sides) } else { Cut::between(sides) };
        Some(ResolvedTargets::Cut { cut, chosen, pool: Vec::new() })
    }

    fn inject(
        &self,
        targets: ResolvedTargets,
        cx: &mut FaultContext<'_>,
    ) -> Option<Box<dyn ActiveFault>> {
        let ResolvedTargets::Cut { cut, pool, .. } = targets else {
            unreachable!("a partition always targets a cut")
        };
        let schedule = self.phase_duration().map(|period| {
            let pattern = match self.shape {
                Some(Shape::Rolling) => PhasePattern::Rolling { order: pool, next: 0 },
                Some(Shape::Swizzle) => {
                    PhasePattern::start_swizzle(pool, self.among.is_some(), cx.target_stream)
                }
                _ => PhasePattern::Flapping { cut: cut.clone(), healed: false },
            };
            PhaseSchedule { period, clients: self.clients, pattern }
        });
        if let Some(schedule) = &schedule {
            schedule.schedule_next_phase(cx);
        }
        cx.system.network_mut().partition(cx.fault_index, cut);
        Some(Box::new(ActivePartition(schedule)))
    }
}

impl Partition {
    /// Validates the keys that apply only to certain shapes.
    fn check_shape(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        let is_graph = self.shape == Some(Shape::RandomGraph);
        let graph_keys = [("share", self.share.is_some()), ("connected", self.connected.is_some())];
        for (key, is_set) in graph_keys {
            if is_set && !is_graph {
                let message = format!("only the shape `random-graph` has `{key}`");
                return table.key_error(&steps![key], message);
            }
        }
        if self.shape == Some(Shape::Zone) {
            table.require_zones(&[])?;
        }
        let Some(among) = &self.among else { return Ok(()) };
        if !self.shape.is_some_and(Shape::isolates_nodes) {
            let message = "`among` requires a shape that isolates nodes, such as `isolate-one`";
            return table.key_error(&steps!["among"], message);
        }
        table.check_target(&steps!["among"], among)
    }
}

/// Rejects an `isolate` target that covers every node, if that can be determined before the run.
fn check_not_all_isolated(
    table: &TableValidator<'_>,
    target: &Target,
) -> Result<(), ScenarioError> {
    let mut named: Vec<NodeId> = Vec::new();
    for selector in target.selectors() {
        match table.parse_selector(selector) {
            Some(Selector::All) => named.extend(table.roster().nodes()),
            Some(Selector::Name(id)) if !id.is_client() => named.push(id),
            _ => return Ok(()),
        }
    }
    if table.roster().nodes().all(|node| named.contains(&node)) {
        return table
            .value_error(&steps!["isolate"], "cannot isolate all nodes; leave at least one out");
    }
    Ok(())
}

fn check_groups(
    table: &TableValidator<'_>,
    key: &str,
    groups: &[Vec<String>],
) -> Result<(), ScenarioError> {
    if groups.len() > GROUPS_MAX {
        let message = format!("expected at most {GROUPS_MAX} groups, found {}", groups.len());
        return table.value_error(&steps![key], message);
    }
    let mut has_others = false;
    for (index, group) in groups.iter().enumerate() {
        let at: [PathSegment; 2] = steps![key, index];
        if group.is_empty() {
            return table.value_error(&at, "a group needs at least 1 member");
        }
        if groups[..index].contains(group) {
            return table.value_error(&at, "this group is listed twice");
        }
        let mut seen = Vec::new();
        for (position, selector) in group.iter().enumerate() {
            let at = steps![key, index, position];
            let parsed = table.check_selector(&at, selector)?;
            if seen.contains(&parsed) && !matches!(parsed, Selector::Random(_)) {
                return table.value_error(&at, format!("`{selector}` is in the group twice"));
            }
            if has_others && parsed == Selector::Others {
                return table.value_error(&at, "`others` can be in one group only");
            }
            has_others |= parsed == Selector::Others;
            seen.push(parsed);
        }
    }
    Ok(())
}

impl Partition {
    /// Builds a partition of the given shape from nodes chosen at random from `pool`.
    fn resolve_shape(
        &self,
        shape: Shape,
        mut pool: Vec<NodeId>,
        search: &mut TargetResolver<'_>,
    ) -> ResolvedTargets {
        let (system, clients) = (search.system, self.clients);
        let nodes = system.roster().node_count();
        let minority = (system.roster().servers().count() as u64 - 1) / 2;
        let rng = &mut *search.rng;
        rng.shuffle(&mut pool);
        pool.retain(|node| system.is_member(*node));
        // Sampled for every shape, so that changing the shape does not change the node order.
        let outbound = rng.below(2) != 0;
        let size = pool.len() as u64;
        let count = match shape {
            Shape::Halves | Shape::Bridge => pool.len() / 2,
            Shape::RandomSplit => 1 + rng.below(size.saturating_sub(1)) as usize,
            Shape::Minority => 1 + rng.below(minority.clamp(1, size)) as usize,
            Shape::IsolateOne
            | Shape::OneWay
            | Shape::OneWaySend
            | Shape::OneWayReceive
            | Shape::Flapping => 1,
            Shape::MajoritiesRing => return majorities_ring_cut(system, &pool, clients),
            Shape::RandomGraph => {
                let key = rng.next_u64();
                let parents = random_spanning_tree(rng, &pool, nodes);
                return self.random_graph_cut(system, key, parents);
            }
            Shape::Zone => {
                let zone = rng.below(system.roster().zones().len() as u64) as usize;
                return isolate_participants(system, &system.roster().zone_members(zone), clients);
            }
            Shape::Rolling | Shape::Swizzle => return isolate_last_node(system, pool, clients),
        };
        let bridge = pool.last().copied();
        pool.truncate(count);
        match shape {
            Shape::OneWay => one_way_cut(system, pool, outbound, clients),
            Shape::OneWaySend => one_way_cut(system, pool, true, clients),
            Shape::OneWayReceive => one_way_cut(system, pool, false, clients),
            Shape::Bridge => two_sided_cut(system, pool, bridge, clients),
            _ => two_sided_cut(system, pool, None, clients),
        }
    }

    fn random_graph_cut(
        &self,
        system: &dyn System,
        key: u64,
        parents: Vec<u32>,
    ) -> ResolvedTargets {
        let graph = Graph {
            places: anchor_nodes(system, self.clients),
            key,
            share: self.share.unwrap_or(Partition::SHARE),
            parents: if self.connected.unwrap_or(true) { parents } else { Vec::new() },
        };
        ResolvedTargets::Cut { cut: Cut::graph(graph), chosen: Vec::new(), pool: Vec::new() }
    }
}

/// Isolates the last node of `pool`, and keeps the pool for later phases.
fn isolate_last_node(
    system: &dyn System,
    pool: Vec<NodeId>,
    clients: ClientSide,
) -> ResolvedTargets {
    let chosen: Vec<NodeId> = pool.last().copied().into_iter().collect();
    let cut = Cut::between(assign_two_sides(system, &chosen, clients));
    ResolvedTargets::Cut { cut, chosen, pool }
}

/// Blocks messages from `nodes` to the other nodes if `outbound` is true, or else the reverse
/// direction.
fn one_way_cut(
    system: &dyn System,
    nodes: Vec<NodeId>,
    outbound: bool,
    clients: ClientSide,
) -> ResolvedTargets {
    let mut sides = assign_two_sides(system, &nodes, clients);
    if !outbound {
        for side in &mut sides {
            *side = match *side {
                1 => 2,
                2 => 1,
                other => other,
            };
        }
    }
    ResolvedTargets::Cut { cut: Cut::one_way(sides), chosen: nodes, pool: Vec::new() }
}

/// Separates `nodes` from the other nodes. The `bridge` node, if any, is on both sides.
fn two_sided_cut(
    system: &dyn System,
    mut nodes: Vec<NodeId>,
    bridge: Option<NodeId>,
    clients: ClientSide,
) -> ResolvedTargets {
    nodes.sort();
    let mut sides = assign_two_sides(system, &nodes, clients);
    if let Some(bridge) = bridge {
        sides[bridge.index()] = 3;
    }
    ResolvedTargets::Cut { cut: Cut::between(sides), chosen: nodes, pool: Vec::new() }
}

/// Separates the given nodes and clients from all other participants.
fn isolate_participants(
    system: &dyn System,
    isolated_ids: &[NodeId],
    clients: ClientSide,
) -> ResolvedTargets {
    let cut = Cut::between(assign_two_sides(system, isolated_ids, clients));
    let chosen = isolated_ids.iter().copied().filter(|node| !node.is_client()).collect();
    ResolvedTargets::Cut { cut, chosen, pool: Vec::new() }
}

fn majorities_ring_cut(
    system: &dyn System,
    order: &[NodeId],
    clients: ClientSide,
) -> ResolvedTargets {
    let mut ring = vec![EVERYWHERE; system.roster().node_count() as usize];
    for (position, node) in order.iter().enumerate() {
        ring[node.index()] = position as u32;
    }
    let positions = anchor_nodes(system, clients).into_iter();
    let positions = positions.map(|node| ring.get(node as usize).copied().unwrap_or(EVERYWHERE));
    let ring = Ring { places: positions.collect(), size: order.len() as u32 };
    ResolvedTargets::Cut { cut: Cut::ring(ring), chosen: Vec::new(), pool: Vec::new() }
}

/// Returns the parent of each node in a random spanning tree. Every node except the first gets a
/// parent that precedes it in `order`.
fn random_spanning_tree(rng: &mut Stream, order: &[NodeId], nodes: u32) -> Vec<u32> {
    let mut parents: Vec<u32> = (0..nodes).collect();
    for (position, node) in order.iter().enumerate().skip(1) {
        let parent = order[rng.below(position as u64) as usize];
        parents[node.index()] = parent.raw();
    }
    parents
}

/// Maps each participant to the node whose connectivity it shares in a ring or graph partition. A
/// client that cannot reach all nodes maps to the node it last contacted, or initially to the first
/// server.
fn anchor_nodes(system: &dyn System, clients: ClientSide) -> Vec<u32> {
    let roster = system.roster();
    let client_anchor = |client: NodeId| match clients {
        ClientSide::Both => EVERYWHERE,
        ClientSide::Stay | ClientSide::Follow => {
            system.last_asked(client).or_else(|| roster.servers().next()).map_or(0, NodeId::raw)
        }
    };
    let anchor = |id: NodeId| {
        if id.is_client() {
            client_anchor(roster.client_program_for(id).unwrap_or(id))
        } else if roster.is_client_program(id) {
            client_anchor(id)
        } else {
            id.raw()
        }
    };
    roster.participants().map(anchor).collect()
}

/// Returns side bitmasks that put the given participants on the first side and all other nodes on
/// the second.
fn assign_two_sides(system: &dyn System, isolated_ids: &[NodeId], clients: ClientSide) -> Vec<u32> {
    let roster = system.roster();
    let mut sides = vec![0; roster.participants().count()];
    for server in roster.servers() {
        sides[server.index()] = 2;
    }
    for id in isolated_ids {
        sides[roster.participant_index(*id)] = 1;
    }
    fill_empty_side(roster, &mut sides, 2);
    assign_client_sides(system, sides, clients)
}

/// Assigns each group its own side. Returns the side bitmasks and the nodes that are only in the
/// first group, or `None` if a selector matches no participant.
fn assign_group_sides(
    search: &mut TargetResolver<'_>,
    groups: &[Vec<String>],
) -> Option<(Vec<u32>, Vec<NodeId>)> {
    let system = search.system;
    let roster = system.roster();
    let mut sides = vec![0; roster.participants().count()];
    let mut others = 0;
    for (group, selectors) in groups.iter().enumerate() {
        let (rest, named): (Vec<&String>, Vec<&String>) =
            selectors.iter().partition(|selector| *selector == "others");
        if !rest.is_empty() {
            others = 1 << group;
        }
        if named.is_empty() {
            continue;
        }
        for member in search.resolve_participants(named)? {
            sides[roster.participant_index(member)] |= 1 << group;
        }
    }
    for server in roster.servers() {
        let side = &mut sides[server.index()];
        if *side == 0 {
            *side = if others == 0 { ALL_SIDES } else { others };
        }
    }
    fill_empty_side(roster, &mut sides, others);
    let chosen = roster.nodes().filter(|node| sides[node.index()] == 1).collect();
    Some((sides, chosen))
}

/// Moves unlisted client programs to `side` if it has no server. Otherwise the partition might not
/// block any link.
fn fill_empty_side(roster: &Roster, sides: &mut [u32], side: u32) {
    if roster.servers().any(|server| sides[server.index()] & side != 0) {
        return;
    }
    for program in roster.nodes().filter(|node| roster.is_client_program(*node)) {
        let mut program_clients =
            roster.clients().filter(|client| roster.client_program_for(*client) == Some(program));
        if sides[program.index()] == 0
            && program_clients.all(|client| sides[roster.participant_index(client)] == 0)
        {
            sides[program.index()] = side;
        }
    }
}

/// Assigns a side to each client and client program that is not listed in a group.
fn assign_client_sides(system: &dyn System, mut sides: Vec<u32>, clients: ClientSide) -> Vec<u32> {
    let roster = system.roster();
    let servers_on = |bit: u32| {
        let servers = roster.servers().map(|server| sides[server.index()]);
        servers.filter(|side| *side != ALL_SIDES && side & bit != 0).count()
    };
    let used = (0..32).map(|bit| 1 << bit).filter(|bit| servers_on(*bit) > 0);
    let largest = used.max_by_key(|bit| (servers_on(*bit), Reverse(*bit))).unwrap_or(ALL_SIDES);
    // A client is never separated from its program, so listing either one assigns both.
    let pairs =
        || roster.clients().filter_map(|client| Some((client, roster.client_program_for(client)?)));
    for (client, program) in pairs() {
        if sides[program.index()] == 0 {
            sides[program.index()] = sides[roster.participant_index(client)];
        }
    }
    for client in roster.participants().filter(|id| id.is_client() || roster.is_client_program(*id))
    {
        let index = roster.participant_index(client);
        if sides[index] != 0 {
            continue;
        }
        sides[index] = match clients {
            ClientSide::Both => ALL_SIDES,
            ClientSide::Stay => largest,
            ClientSide::Follow => {
                system.last_asked(client).map_or(largest, |node| sides[node.index()])
            }
        };
    }
    for (client, program) in pairs() {
        sides[roster.participant_index(client)] = sides[program.index()];
    }
    sides
}

/// An active partition, with its phase schedule if it changes over time.
struct ActivePartition(Option<PhaseSchedule>);

/// The timing and pattern of a partition that changes over time.
struct PhaseSchedule {
    period: SpanRange,
    clients: ClientSide,
    pattern: PhasePattern,
}

enum PhasePattern {
    /// The partition is alternately applied and healed.
    Flapping { cut: Cut, healed: bool },
    /// Each node in `order` is isolated in turn.
    Rolling { order: Vec<NodeId>, next: usize },
    /// Some nodes of `pool` are cut off one by one, then reconnected one by one.
    Swizzle { pool: Vec<NodeId>, use_all: bool, to_cut: Vec<NodeId>, cut_off: Vec<NodeId> },
}

impl PhasePattern {
    /// Starts the first swizzle round, in which the last node of `pool` is already cut off.
    fn start_swizzle(pool: Vec<NodeId>, use_all: bool, rng: &mut Stream) -> PhasePattern {
        let mut to_cut = choose_swizzle_nodes(&pool, use_all, rng);
        let cut_off = to_cut.pop().into_iter().collect();
        PhasePattern::Swizzle { pool, use_all, to_cut, cut_off }
    }

    /// Advances to the next phase and returns it.
    fn next_phase(&mut self, rng: &mut Stream) -> PartitionPhase {
        match self {
            PhasePattern::Flapping { cut, healed } => {
                *healed = !*healed;
                if *healed {
                    PartitionPhase::Isolate(Vec::new())
                } else {
                    PartitionPhase::Cut(cut.clone())
                }
            }
            PhasePattern::Rolling { order, next } => {
                let node = order[*next];
                *next = (*next + 1) % order.len();
                PartitionPhase::Isolate(vec![node])
            }
            PhasePattern::Swizzle { pool, use_all, to_cut, cut_off } => {
                if let Some(node) = to_cut.pop() {
                    cut_off.push(node);
                } else if !cut_off.is_empty() {
                    cut_off.swap_remove(rng.below(cut_off.len() as u64) as usize);
                }
                if to_cut.is_empty() && cut_off.is_empty() {
                    rng.shuffle(pool);
                    *to_cut = choose_swizzle_nodes(pool, *use_all, rng);
                }
                PartitionPhase::Isolate(cut_off.clone())
            }
        }
    }
}

/// One phase of a partition that changes over time.
enum PartitionPhase {
    Cut(Cut),
    /// The listed nodes are separated from the others. An empty list means the network is healed.
    Isolate(Vec<NodeId>),
}

/// Returns the nodes to cut off in one swizzle round: a random suffix of `pool`, or the entire pool
/// if `use_all` is true.
fn choose_swizzle_nodes(pool: &[NodeId], use_all: bool, rng: &mut Stream) -> Vec<NodeId> {
    let first = rng.below(pool.len() as u64) as usize;
    pool[if use_all { 0 } else { first }..].to_vec()
}

impl PhaseSchedule {
    fn schedule_next_phase(&self, cx: &mut FaultContext<'_>) {
        let after = cx.effect_stream.span(self.period);
        cx.set_alarm(after, 0);
    }

    /// Advances to the next phase and returns its cut, or `None` if the network is healed.
    fn next_cut(&mut self, cx: &mut FaultContext<'_>) -> Option<Cut> {
        match self.pattern.next_phase(cx.target_stream) {
            PartitionPhase::Cut(cut) => Some(cut),
            PartitionPhase::Isolate(nodes) if nodes.is_empty() => None,
            PartitionPhase::Isolate(nodes) => {
                Some(Cut::between(assign_two_sides(cx.system, &nodes, self.clients)))
            }
        }
    }
}

impl ActiveFault for ActivePartition {
    fn on_alarm(&mut self, _: u32, cx: &mut FaultContext<'_>) -> bool {
        let Some(schedule) = &mut self.0 else { return false };
        let next = schedule.next_cut(cx);
        cx.system.network_mut().heal(cx.fault_index);
        let description = match &next {
            Some(cut) => describe_cut(cx.system, cut),
            None => "whole".to_string(),
        };
        if let Some(cut) = next {
            cx.system.network_mut().partition(cx.fault_index, cut);
        }
        cx.record_phase_change(format_args!("{description}"));
        schedule.schedule_next_phase(cx);
        false
    }

    fn end(&mut self, cx: &mut FaultContext<'_>) {
        cx.system.network_mut().heal(cx.fault_index);
    }
}

/// `chaos.partition`: temporary network partitions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChaosPartition {
    /// The mean time between two partitions (exponentially distributed).
    #[serde(deserialize_with = "not_zero")]
    #[schemars(with = "NonZeroSpan")]
    pub every: Span,
    /// How long a partition lasts.
    #[serde(rename = "for")]
    pub lasts: SpanRange,
    /// The shapes to choose from. Default: all shapes that the cluster supports.
    #[serde(default)]
    pub shapes: Vec<Shape>,
    /// The duration of each phase of `flapping`, `rolling` and `swizzle`. Default: 100 ms to 1 s.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "not_zero")]
    pub period: Option<SpanRange>,
    /// Which nodes the clients can still reach.
    #[serde(default)]
    pub clients: ClientSide,
}

impl FaultGenerator for ChaosPartition {
    fn mean_interval(&self) -> Span {
        self.every
    }

    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        match self.shapes.iter().position(|shape| *shape == Shape::Zone) {
            Some(index) => table.require_zones(&steps!["shapes", index]),
            None => Ok(()),
        }
    }

    /// Isolates at most a minority of each node kind at a time. Ring and graph partitions isolate
    /// no particular node, so they are generated only while no other node is isolated.
    fn generate(&self, stage: &ChaosContext<'_>) -> Vec<Fault> {
        let mut arrivals = stage.arrivals("partition", self.every);
        let zones = !stage.roster.zones().is_empty();
        let all = Shape::ALL.into_iter().filter(|shape| zones || *shape != Shape::Zone);
        let all: Vec<Shape> = all.collect();
        let shapes = if self.shapes.is_empty() { &all } else { &self.shapes };
        let mut budget = stage.capacity(&[BudgetCategory::Cut]);
        let mut faults = Vec::new();
        while let Some(at) = arrivals.next() {
            let lasts = arrivals.sample_duration(self.lasts);
            let shape = shapes[arrivals.stream.below(shapes.len() as u64) as usize];
            let Some(mut partition) =
                generate_partition(stage, shape, &mut arrivals, &mut budget, at, at + lasts)
            else {
                continue;
            };
            partition.clients = self.clients;
            if partition.phase_duration().is_some() {
                partition.period = self.period;
            }
            faults.push(Fault {
                at: Some(SpanRange::exactly(at)),
                lasts: Some(SpanRange::exactly(lasts)),
                partition: Some(partition),
                ..named_fault("partition", faults.len())
            });
        }
        faults
    }

    fn with_intensity(mut self, intensity: Intensity) -> Self {
        self.every = intensity.scale_interval(self.every);
        self.lasts = intensity.lasts.scale_spans(self.lasts);
        self
    }
}

/// Generates a partition of the given shape, or returns `None` if the budget does not allow it.
fn generate_partition(
    stage: &ChaosContext<'_>,
    shape: Shape,
    arrivals: &mut Arrivals,
    budget: &mut Capacity<'_>,
    at: Span,
    until: Span,
) -> Option<Partition> {
    let roster = stage.roster;
    let bits = arrivals.stream.next_u32();
    let outbound = arrivals.stream.below(2) == 1;
    let name = |node: &NodeId| roster.name(*node);
    let reserve_one =
        |budget: &mut Capacity<'_>| budget.acquire_any(bits, at, until).map(|node| name(&node));
    let shape_among = |names: Vec<String>| {
        let among = (!names.is_empty()).then_some(Target::Many(names))?;
        Some(Partition { among: Some(among), ..Partition::from_shape(shape) })
    };
    let isolate = |selector: String| {
        Some(Partition { isolate: Some(Target::One(selector)), ..Partition::default() })
    };
    match shape {
        Shape::Halves | Shape::RandomSplit | Shape::Minority | Shape::Bridge => {
            let cut = budget.acquire_minority(&mut arrivals.stream, at, until);
            generate_two_sided_partition(stage, shape, cut, bits, &mut arrivals.stream)
        }
        Shape::OneWay => Some(one_way_partition(reserve_one(budget)?, outbound)),
        Shape::OneWaySend => Some(one_way_partition(reserve_one(budget)?, true)),
        Shape::OneWayReceive => Some(one_way_partition(reserve_one(budget)?, false)),
        Shape::IsolateOne => isolate(reserve_one(budget)?),
        Shape::Flapping => shape_among(vec![reserve_one(budget)?]),
        Shape::Swizzle => {
            let cut = budget.acquire_minority(&mut arrivals.stream, at, until);
            shape_among(cut.iter().map(name).collect())
        }
        Shape::Rolling => {
            let nodes = budget.acquire_rolling(at, until)?;
            shape_among(nodes.iter().map(name).collect())
        }
        Shape::MajoritiesRing | Shape::RandomGraph => {
            budget.acquire_exclusive(at, until).then(|| Partition::from_shape(shape))
        }
        Shape::Zone => {
            let zone = pick_index(bits, roster.zones().len());
            if !budget.acquire_all(&roster.zone_members(zone), at, until) {
                return None;
            }
            isolate(roster.zones()[zone].clone())
        }
    }
}

/// Generates a partition between the minority `cut` (or a subset of it) and the other nodes. For
/// the `bridge` shape, one node is on both sides.
fn generate_two_sided_partition(
    stage: &ChaosContext<'_>,
    shape: Shape,
    mut cut: Vec<NodeId>,
    bits: u32,
    stream: &mut Stream,
) -> Option<Partition> {
    let roster = stage.roster;
    let mut sides = [Vec::new(), vec!["others".to_string()]];
    match shape {
        Shape::Bridge => {
            let rest = roster.servers().filter(|node| !roster.is_spare(*node));
            let rest: Vec<NodeId> = rest.filter(|node| !cut.contains(node)).collect();
            let bridge = if rest.is_empty() {
                // The budget covers every node, so make one the bridge and cut off half of the
                // rest.
                let bridge = cut.remove(pick_index(bits, cut.len()));
                stream.shuffle(&mut cut);
                cut.truncate(cut.len() / 2);
                bridge
            } else {
                rest[pick_index(bits, rest.len())]
            };
            let bridge = roster.name(bridge);
            sides.iter_mut().for_each(|side| side.push(bridge.clone()));
        }
        Shape::RandomSplit | Shape::Minority if !cut.is_empty() => {
            stream.shuffle(&mut cut);
            cut.truncate(1 + pick_index(bits, cut.len()));
        }
        _ => {}
    }
    let names = cut.iter().map(|node| roster.name(*node));
    sides[0].extend(names);
    (!cut.is_empty()).then(|| Partition { groups: sides.to_vec(), ..Partition::default() })
}

/// Returns a partition that blocks the named node's outbound messages if `outbound` is true, or
/// else its inbound messages.
fn one_way_partition(name: String, outbound: bool) -> Partition {
    let (names, others) = (vec![name], vec!["others".to_string()]);
    let one_way = if outbound { vec![names, others] } else { vec![others, names] };
    Partition { one_way, ..Partition::default() }
}

#[cfg(test)]
mod tests {
    use crate::faults::storm::run_faults_on_mock;
    use expect_test::expect;

    #[test]
    fn partition_event_lists_nodes_on_each_side() {
        let transcript = run_faults_on_mock(
            "[[faults]]
            at = '1s'
            for = '1s'
            partition = { isolate = 'leader' }
            [[faults]]
            at = '3s'
            for = '1s'
            partition = { one_way = [['n1'], ['others']] }",
        );
        expect![[r#"
            1s: partition-1 partition n1 | n2, n3, n4
            2s: partition-1 ends
            3s: partition-2 partition n1 -x-> n2, n3, n4
            4s: partition-2 ends
        "#]]
        .assert_eq(&transcript);
    }

    #[test]
    fn rolling_partition_isolates_each_node_in_turn() {
        let transcript = run_faults_on_mock(
            "[[faults]]
            at = '1s'
            for = '3500ms'
            partition = { shape = 'rolling', period = '1s' }",
        );
        expect![[r#"
            1s: partition-1 partition n3 | n1, n2, n4
            2s: partition-1 turns: n1 | n2, n3, n4
            3s: partition-1 turns: n2 | n1, n3, n4
            4s: partition-1 turns: n3 | n1, n2, n4
            4500ms: partition-1 ends
        "#]]
        .assert_eq(&transcript);
    }
}
