//! The `partition` fault: blocks links between groups of nodes and clients.

use super::{Drawn, InForce, Kind, Scene, Whom};
use crate::chaos::{Arrivals, Intensity, Room, Stage, named, pick};
use crate::ids::NodeId;
use crate::network::{ALL_SIDES, Cut, EVERYWHERE, GROUPS_MAX, Graph, Ring};
use crate::scenario::ScenarioError;
use crate::scenario::budget::Claim;
use crate::scenario::fault::{Fault, Target};
use crate::scenario::forms::{exactly_one, one_of_keys};
use crate::scenario::roster::Roster;
use crate::scenario::target::Word;
use crate::scenario::tree::{Step, steps};
use crate::scenario::validate::TableCheck;
use crate::storm::{Aim, Search, System, describe_cut};
use crate::stream::Stream;
use crate::units::{NonZeroSpan, Ratio, Span, SpanRange, not_zero};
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
    pub fn shaped(shape: Shape) -> Partition {
        Partition { shape: Some(shape), ..Partition::default() }
    }

    /// Returns the duration of each phase, or `None` if the partition does not change over time.
    #[must_use]
    pub fn phases(&self) -> Option<SpanRange> {
        let changes = self.shape.is_some_and(Shape::changes);
        self.period.or(changes.then_some(Partition::PERIOD))
    }

    /// Returns the selectors in `isolate`, `among`, `groups` and `one_way`.
    pub fn words(&self) -> impl Iterator<Item = &String> {
        let targets = self.isolate.iter().chain(&self.among).flat_map(Target::words);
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
    pub fn changes(self) -> bool {
        matches!(self, Shape::Flapping | Shape::Rolling | Shape::Swizzle)
    }

    /// Returns true if the shape isolates individual nodes, which `among` can restrict.
    #[must_use]
    pub fn singles_out(self) -> bool {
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
        struct Forms;
        impl<'de> Visitor<'de> for Forms {
            type Value = Partition;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a shape such as \"halves\", or a table such as { isolate = \"n1\" }")
            }
            fn visit_str<E: Error>(self, text: &str) -> Result<Partition, E> {
                let shape = Shape::deserialize(StrDeserializer::new(text))?;
                Ok(Partition::shaped(shape))
            }
            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Partition, A::Error> {
                let table = PartitionTable::deserialize(MapAccessDeserializer::new(map))?;
                one_cut(&table)
            }
        }
        deserializer.deserialize_any(Forms)
    }
}

fn one_cut<E: Error>(table: &PartitionTable) -> Result<Partition, E> {
    let blank = || Partition {
        among: table.among.clone(),
        share: table.share,
        connected: table.connected,
        period: table.period,
        clients: table.clients,
        ..Partition::default()
    };
    let isolate =
        table.isolate.clone().map(|isolate| Partition { isolate: Some(isolate), ..blank() });
    let groups = table.groups.clone().map(|groups| Partition { groups, ..blank() });
    let one_way = table.one_way.clone().map(|one_way| Partition { one_way, ..blank() });
    let shape = table.shape.map(|shape| Partition { shape: Some(shape), ..blank() });
    let found = [isolate, groups, one_way, shape].into_iter().flatten().collect();
    exactly_one(found, "`isolate`, `groups`, `one_way` and `shape`")
}

impl JsonSchema for Partition {
    fn schema_name() -> Cow<'static, str> {
        "Partition".into()
    }
    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let bare = generator.subschema_for::<Shape>();
        let mut table = PartitionTable::json_schema(generator);
        one_of_keys(&mut table, &["isolate", "groups", "one_way", "shape"]);
        json_schema!({
            "description": "A network partition: a shape, or a table with one of `isolate`, \
                            `groups`, `one_way` and `shape`.",
            "anyOf": [bare, table]
        })
    }
}

impl Kind for Partition {
    fn check(&self, table: &TableCheck<'_>) -> Result<(), ScenarioError> {
        self.check_shape(table)?;
        if let Some(target) = &self.isolate {
            table.check_target(&steps!["isolate"], target)?;
            return match self.clients {
                ClientSide::Both if !table.is_planned() => check_somebody_left(table, target),
                ClientSide::Both | ClientSide::Stay | ClientSide::Follow => Ok(()),
            };
        }
        if !self.one_way.is_empty() {
            if self.one_way.len() != 2 {
                let found = self.one_way.len();
                let message = format!("`one_way` needs two groups (from and to), found {found}");
                return table.wrong(&steps!["one_way"], message);
            }
            return check_groups(table, "one_way", &self.one_way);
        }
        if self.shape.is_none() && self.groups.len() < 2 {
            let message = "`groups` needs at least two groups; `others` selects all unlisted nodes";
            return table.wrong(&steps!["groups"], message);
        }
        check_groups(table, "groups", &self.groups)
    }

    fn claims(&self) -> &'static [Claim] {
        &[Claim::Cut]
    }

    fn whom(&self) -> Whom<'_> {
        Whom::Own("`isolate` or `groups`")
    }

    fn words(&self) -> Vec<&String> {
        Partition::words(self).collect()
    }

    fn aim(&self, _: &Fault, search: &mut Search<'_>) -> Option<Aim> {
        if let Some(target) = &self.isolate {
            let alone = search.participants(target.words())?;
            return Some(isolated(search.system, &alone, self.clients));
        }
        if let Some(shape) = self.shape {
            let pool = match &self.among {
                Some(target) => search.nodes(target.words())?,
                None => search.system.roster().servers().collect(),
            };
            if pool.iter().all(|node| !search.system.is_member(*node)) {
                return None;
            }
            return Some(self.shaped_cut(shape, pool, search));
        }
        let one_way = !self.one_way.is_empty();
        let groups = if one_way { &self.one_way } else { &self.groups };
        let (sides, chosen) = sides_of_groups(search, groups)?;
        let sides = place_clients(search.system, sides, self.clients);
        let cut = if one_way { Cut::one_way(sides) } else { Cut::between(sides) };
        Some(Aim::Cut { cut, chosen, pool: Vec::new() })
    }

    fn strike(&self, aim: Aim, scene: &mut Scene<'_>) -> Option<Box<dyn InForce>> {
        let Aim::Cut { cut, pool, .. } = aim else { unreachable!("a partition always targets a cut") };
        let changes = self.phases().map(|period| {
            let way = match self.shape {
                Some(Shape::Rolling) => Way::Rolling { order: pool, next: 0 },
                Some(Shape::Swizzle) => Way::swizzle(pool, self.among.is_some(), scene.whom),
                _ => Way::Flapping { cut: cut.clone(), whole: false },
            };
            Changes { period, clients: self.clients, way }
        });
        if let Some(changes) = &changes {
            changes.schedule_next(scene);
        }
        scene.system.network_mut().cut(scene.number, cut);
        Some(Box::new(Partitioned(changes)))
    }
}

impl Partition {
    /// Validates the keys that apply only to certain shapes.
    fn check_shape(&self, table: &TableCheck<'_>) -> Result<(), ScenarioError> {
        let graph = self.shape == Some(Shape::RandomGraph);
        let own = [("share", self.share.is_some()), ("connected", self.connected.is_some())];
        for (key, there) in own {
            if there && !graph {
                let message = format!("only the shape `random-graph` has `{key}`");
                return table.wrong_key(&steps![key], message);
            }
        }
        if self.shape == Some(Shape::Zone) {
            table.needs_zones(&[])?;
        }
        let Some(among) = &self.among else { return Ok(()) };
        if !self.shape.is_some_and(Shape::singles_out) {
            let message = "`among` requires a shape that isolates nodes, such as `isolate-one`";
            return table.wrong_key(&steps!["among"], message);
        }
        table.check_target(&steps!["among"], among)
    }
}

/// Rejects an `isolate` target that covers every node, if that can be determined before the run.
fn check_somebody_left(table: &TableCheck<'_>, target: &Target) -> Result<(), ScenarioError> {
    let mut named: Vec<NodeId> = Vec::new();
    for word in target.words() {
        match table.meaning(word) {
            Some(Word::All) => named.extend(table.roster().nodes()),
            Some(Word::Name(id)) if !id.is_client() => named.push(id),
            _ => return Ok(()),
        }
    }
    if table.roster().nodes().all(|node| named.contains(&node)) {
        return table.wrong(&steps!["isolate"], "cannot isolate all nodes; leave at least one out");
    }
    Ok(())
}

fn check_groups(
    table: &TableCheck<'_>,
    key: &str,
    groups: &[Vec<String>],
) -> Result<(), ScenarioError> {
    if groups.len() > GROUPS_MAX {
        let message = format!("expected at most {GROUPS_MAX} groups, found {}", groups.len());
        return table.wrong(&steps![key], message);
    }
    let mut others = false;
    for (number, group) in groups.iter().enumerate() {
        let at: [Step; 2] = steps![key, number];
        if group.is_empty() {
            return table.wrong(&at, "a group needs at least 1 member");
        }
        if groups[..number].contains(group) {
            return table.wrong(&at, "this group is listed twice");
        }
        let mut seen = Vec::new();
        for (position, word) in group.iter().enumerate() {
            let at = steps![key, number, position];
            let meaning = table.check_word(&at, word)?;
            if seen.contains(&meaning) && !matches!(meaning, Word::Random(_)) {
                return table.wrong(&at, format!("`{word}` is in the group twice"));
            }
            if others && meaning == Word::Others {
                return table.wrong(&at, "`others` can be in one group only");
            }
            others |= meaning == Word::Others;
            seen.push(meaning);
        }
    }
    Ok(())
}

impl Partition {
    /// Builds a partition of the given shape from nodes chosen at random from `pool`.
    fn shaped_cut(&self, shape: Shape, mut pool: Vec<NodeId>, search: &mut Search<'_>) -> Aim {
        let (system, clients) = (search.system, self.clients);
        let nodes = system.roster().node_count();
        let minority = (system.roster().servers().count() as u64 - 1) / 2;
        let draws = &mut *search.draws;
        draws.shuffle(&mut pool);
        pool.retain(|node| system.is_member(*node));
        // Sampled for every shape, so that changing the shape does not change the node order.
        let outward = draws.below(2) != 0;
        let size = pool.len() as u64;
        let count = match shape {
            Shape::Halves | Shape::Bridge => pool.len() / 2,
            Shape::RandomSplit => 1 + draws.below(size.saturating_sub(1)) as usize,
            Shape::Minority => 1 + draws.below(minority.clamp(1, size)) as usize,
            Shape::IsolateOne
            | Shape::OneWay
            | Shape::OneWaySend
            | Shape::OneWayReceive
            | Shape::Flapping => 1,
            Shape::MajoritiesRing => return ring(system, &pool, clients),
            Shape::RandomGraph => {
                let key = draws.long();
                let parents = parents(draws, &pool, nodes);
                return self.graph(system, key, parents);
            }
            Shape::Zone => {
                let zone = draws.below(system.roster().zones().len() as u64) as usize;
                return isolated(system, &system.roster().in_zone(zone), clients);
            }
            Shape::Rolling | Shape::Swizzle => return last_of(system, pool, clients),
        };
        let bridge = pool.last().copied();
        pool.truncate(count);
        match shape {
            Shape::OneWay => muted(system, pool, outward, clients),
            Shape::OneWaySend => muted(system, pool, true, clients),
            Shape::OneWayReceive => muted(system, pool, false, clients),
            Shape::Bridge => apart(system, pool, bridge, clients),
            _ => apart(system, pool, None, clients),
        }
    }

    fn graph(&self, system: &dyn System, key: u64, parents: Vec<u32>) -> Aim {
        let graph = Graph {
            places: places(system, self.clients),
            key,
            share: self.share.unwrap_or(Partition::SHARE),
            parents: if self.connected.unwrap_or(true) { parents } else { Vec::new() },
        };
        Aim::Cut { cut: Cut::graph(graph), chosen: Vec::new(), pool: Vec::new() }
    }
}

/// Isolates the last node of `pool`, and keeps the pool for later phases.
fn last_of(system: &dyn System, pool: Vec<NodeId>, clients: ClientSide) -> Aim {
    let chosen: Vec<NodeId> = pool.last().copied().into_iter().collect();
    let cut = Cut::between(sides_of(system, &chosen, clients));
    Aim::Cut { cut, chosen, pool }
}

/// Blocks messages from `nodes` to the other nodes if `outbound` is true, or else the reverse
/// direction.
fn muted(system: &dyn System, nodes: Vec<NodeId>, outward: bool, clients: ClientSide) -> Aim {
    let mut sides = sides_of(system, &nodes, clients);
    if !outward {
        for side in &mut sides {
            *side = match *side {
                1 => 2,
                2 => 1,
                other => other,
            };
        }
    }
    Aim::Cut { cut: Cut::one_way(sides), chosen: nodes, pool: Vec::new() }
}

/// Separates `nodes` from the other nodes. The `bridge` node, if any, is on both sides.
fn apart(
    system: &dyn System,
    mut nodes: Vec<NodeId>,
    bridge: Option<NodeId>,
    clients: ClientSide,
) -> Aim {
    nodes.sort();
    let mut sides = sides_of(system, &nodes, clients);
    if let Some(bridge) = bridge {
        sides[bridge.index()] = 3;
    }
    Aim::Cut { cut: Cut::between(sides), chosen: nodes, pool: Vec::new() }
}

/// Separates the given nodes and clients from all other participants.
fn isolated(system: &dyn System, alone: &[NodeId], clients: ClientSide) -> Aim {
    let cut = Cut::between(sides_of(system, alone, clients));
    let chosen = alone.iter().copied().filter(|node| !node.is_client()).collect();
    Aim::Cut { cut, chosen, pool: Vec::new() }
}

fn ring(system: &dyn System, order: &[NodeId], clients: ClientSide) -> Aim {
    let mut ring = vec![EVERYWHERE; system.roster().node_count() as usize];
    for (place, node) in order.iter().enumerate() {
        ring[node.index()] = place as u32;
    }
    let places = places(system, clients).into_iter();
    let places = places.map(|node| ring.get(node as usize).copied().unwrap_or(EVERYWHERE));
    let ring = Ring { places: places.collect(), size: order.len() as u32 };
    Aim::Cut { cut: Cut::ring(ring), chosen: Vec::new(), pool: Vec::new() }
}

/// Returns the parent of each node in a random spanning tree. Every node except the first gets a
/// parent that precedes it in `order`.
fn parents(draws: &mut Stream, order: &[NodeId], nodes: u32) -> Vec<u32> {
    let mut parents: Vec<u32> = (0..nodes).collect();
    for (place, node) in order.iter().enumerate().skip(1) {
        let parent = order[draws.below(place as u64) as usize];
        parents[node.index()] = parent.raw();
    }
    parents
}

/// Maps each participant to the node whose connectivity it shares in a ring or graph partition. A
/// client that cannot reach all nodes maps to the node it last contacted, or initially to the first
/// server.
fn places(system: &dyn System, clients: ClientSide) -> Vec<u32> {
    let roster = system.roster();
    let stand = |client: NodeId| match clients {
        ClientSide::Both => EVERYWHERE,
        ClientSide::Stay | ClientSide::Follow => {
            system.last_asked(client).or_else(|| roster.servers().next()).map_or(0, NodeId::raw)
        }
    };
    let place = |id: NodeId| {
        if id.is_client() {
            stand(roster.program_of(id).unwrap_or(id))
        } else if roster.is_client_program(id) {
            stand(id)
        } else {
            id.raw()
        }
    };
    roster.everybody().map(place).collect()
}

/// Returns side bitmasks that put the given participants on the first side and all other nodes on
/// the second.
fn sides_of(system: &dyn System, alone: &[NodeId], clients: ClientSide) -> Vec<u32> {
    let roster = system.roster();
    let mut sides = vec![0; roster.everybody().count()];
    for server in roster.servers() {
        sides[server.index()] = 2;
    }
    for id in alone {
        sides[roster.place(*id)] = 1;
    }
    fill_empty_side(roster, &mut sides, 2);
    place_clients(system, sides, clients)
}

/// Assigns each group its own side. Returns the side bitmasks and the nodes that are only in the
/// first group, or `None` if a selector matches no participant.
fn sides_of_groups(
    search: &mut Search<'_>,
    groups: &[Vec<String>],
) -> Option<(Vec<u32>, Vec<NodeId>)> {
    let system = search.system;
    let roster = system.roster();
    let mut sides = vec![0; roster.everybody().count()];
    let mut others = 0;
    for (group, words) in groups.iter().enumerate() {
        let (rest, named): (Vec<&String>, Vec<&String>) =
            words.iter().partition(|word| *word == "others");
        if !rest.is_empty() {
            others = 1 << group;
        }
        if named.is_empty() {
            continue;
        }
        for member in search.participants(named)? {
            sides[roster.place(member)] |= 1 << group;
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
        let mut own = roster.clients().filter(|client| roster.program_of(*client) == Some(program));
        if sides[program.index()] == 0 && own.all(|client| sides[roster.place(client)] == 0) {
            sides[program.index()] = side;
        }
    }
}

/// Assigns a side to each client and client program that is not listed in a group.
fn place_clients(system: &dyn System, mut sides: Vec<u32>, clients: ClientSide) -> Vec<u32> {
    let roster = system.roster();
    let on = |bit: u32| {
        let servers = roster.servers().map(|server| sides[server.index()]);
        servers.filter(|side| *side != ALL_SIDES && side & bit != 0).count()
    };
    let used = (0..32).map(|bit| 1 << bit).filter(|bit| on(*bit) > 0);
    let largest = used.max_by_key(|bit| (on(*bit), Reverse(*bit))).unwrap_or(ALL_SIDES);
    // A client is never separated from its program, so listing either one assigns both.
    let pairs = || roster.clients().filter_map(|client| Some((client, roster.program_of(client)?)));
    for (client, program) in pairs() {
        if sides[program.index()] == 0 {
            sides[program.index()] = sides[roster.place(client)];
        }
    }
    for client in roster.everybody().filter(|id| id.is_client() || roster.is_client_program(*id)) {
        let place = roster.place(client);
        if sides[place] != 0 {
            continue;
        }
        sides[place] = match clients {
            ClientSide::Both => ALL_SIDES,
            ClientSide::Stay => largest,
            ClientSide::Follow => {
                system.last_asked(client).map_or(largest, |node| sides[node.index()])
            }
        };
    }
    for (client, program) in pairs() {
        sides[roster.place(client)] = sides[program.index()];
    }
    sides
}

/// An active partition, with its phase schedule if it changes over time.
struct Partitioned(Option<Changes>);

/// The timing and pattern of a partition that changes over time.
struct Changes {
    period: SpanRange,
    clients: ClientSide,
    way: Way,
}

enum Way {
    /// The partition is alternately applied and healed.
    Flapping { cut: Cut, whole: bool },
    /// Each node in `order` is isolated in turn.
    Rolling { order: Vec<NodeId>, next: usize },
    /// Some nodes of `pool` are cut off one by one, then reconnected one by one.
    Swizzle { pool: Vec<NodeId>, all: bool, to_cut: Vec<NodeId>, out: Vec<NodeId> },
}

impl Way {
    /// Starts the first swizzle round, in which the last node of `pool` is already cut off.
    fn swizzle(pool: Vec<NodeId>, all: bool, draws: &mut Stream) -> Way {
        let mut to_cut = swizzle_round(&pool, all, draws);
        let out = to_cut.pop().into_iter().collect();
        Way::Swizzle { pool, all, to_cut, out }
    }

    /// Advances to the next phase and returns it.
    fn next(&mut self, draws: &mut Stream) -> Phase {
        match self {
            Way::Flapping { cut, whole } => {
                *whole = !*whole;
                if *whole { Phase::Apart(Vec::new()) } else { Phase::Cut(cut.clone()) }
            }
            Way::Rolling { order, next } => {
                let node = order[*next];
                *next = (*next + 1) % order.len();
                Phase::Apart(vec![node])
            }
            Way::Swizzle { pool, all, to_cut, out } => {
                if let Some(node) = to_cut.pop() {
                    out.push(node);
                } else if !out.is_empty() {
                    out.swap_remove(draws.below(out.len() as u64) as usize);
                }
                if to_cut.is_empty() && out.is_empty() {
                    draws.shuffle(pool);
                    *to_cut = swizzle_round(pool, *all, draws);
                }
                Phase::Apart(out.clone())
            }
        }
    }
}

/// One phase of a partition that changes over time.
enum Phase {
    Cut(Cut),
    /// The listed nodes are separated from the others. An empty list means the network is healed.
    Apart(Vec<NodeId>),
}

/// Returns the nodes to cut off in one swizzle round: a random suffix of `pool`, or the entire pool
/// if `use_all` is true.
fn swizzle_round(pool: &[NodeId], all: bool, draws: &mut Stream) -> Vec<NodeId> {
    let first = draws.below(pool.len() as u64) as usize;
    pool[if all { 0 } else { first }..].to_vec()
}

impl Changes {
    fn schedule_next(&self, scene: &mut Scene<'_>) {
        let after = scene.effect.span(self.period);
        scene.set_alarm(after, 0);
    }

    /// Advances to the next phase and returns its cut, or `None` if the network is healed.
    fn next(&mut self, scene: &mut Scene<'_>) -> Option<Cut> {
        match self.way.next(scene.whom) {
            Phase::Cut(cut) => Some(cut),
            Phase::Apart(nodes) if nodes.is_empty() => None,
            Phase::Apart(nodes) => Some(Cut::between(sides_of(scene.system, &nodes, self.clients))),
        }
    }
}

impl InForce for Partitioned {
    fn go_on(&mut self, _: u32, scene: &mut Scene<'_>) -> bool {
        let Some(changes) = &mut self.0 else { return false };
        let next = changes.next(scene);
        scene.system.network_mut().heal(scene.number);
        let words = match &next {
            Some(cut) => describe_cut(scene.system, cut),
            None => "whole".to_string(),
        };
        if let Some(cut) = next {
            scene.system.network_mut().cut(scene.number, cut);
        }
        scene.record_turn(format_args!("{words}"));
        changes.schedule_next(scene);
        false
    }

    fn end(&mut self, scene: &mut Scene<'_>) {
        scene.system.network_mut().heal(scene.number);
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

impl Drawn for ChaosPartition {
    fn every(&self) -> Span {
        self.every
    }

    fn check(&self, table: &TableCheck<'_>) -> Result<(), ScenarioError> {
        match self.shapes.iter().position(|shape| *shape == Shape::Zone) {
            Some(index) => table.needs_zones(&steps!["shapes", index]),
            None => Ok(()),
        }
    }

    /// Isolates at most a minority of each node kind at a time. Ring and graph partitions isolate
    /// no particular node, so they are generated only while no other node is isolated.
    fn draw(&self, stage: &Stage<'_>) -> Vec<Fault> {
        let mut arrivals = stage.arrivals("partition", self.every);
        let zones = !stage.roster.zones().is_empty();
        let all = Shape::ALL.into_iter().filter(|shape| zones || *shape != Shape::Zone);
        let all: Vec<Shape> = all.collect();
        let shapes = if self.shapes.is_empty() { &all } else { &self.shapes };
        let mut room = stage.room(&[Claim::Cut]);
        let mut faults = Vec::new();
        while let Some(at) = arrivals.next() {
            let lasts = arrivals.length(self.lasts);
            let shape = shapes[arrivals.stream.below(shapes.len() as u64) as usize];
            let Some(mut partition) = drawn(stage, shape, &mut arrivals, &mut room, at, at + lasts)
            else {
                continue;
            };
            partition.clients = self.clients;
            if partition.phases().is_some() {
                partition.period = self.period;
            }
            faults.push(Fault {
                at: Some(SpanRange::exactly(at)),
                lasts: Some(SpanRange::exactly(lasts)),
                partition: Some(partition),
                ..named("partition", faults.len())
            });
        }
        faults
    }

    fn with(mut self, intensity: Intensity) -> Self {
        self.every = intensity.gap(self.every);
        self.lasts = intensity.lasts.of_spans(self.lasts);
        self
    }
}

/// Generates a partition of the given shape, or returns `None` if the budget does not allow it.
fn drawn(
    stage: &Stage<'_>,
    shape: Shape,
    arrivals: &mut Arrivals,
    room: &mut Room<'_>,
    at: Span,
    until: Span,
) -> Option<Partition> {
    let roster = stage.roster;
    let word = arrivals.stream.word();
    let outward = arrivals.stream.below(2) == 1;
    let name = |node: &NodeId| roster.name(*node);
    let one = |room: &mut Room<'_>| room.take_any(word, at, until).map(|node| name(&node));
    let singled = |names: Vec<String>| {
        let among = (!names.is_empty()).then_some(Target::Many(names))?;
        Some(Partition { among: Some(among), ..Partition::shaped(shape) })
    };
    let isolated =
        |word: String| Some(Partition { isolate: Some(Target::One(word)), ..Partition::default() });
    match shape {
        Shape::Halves | Shape::RandomSplit | Shape::Minority | Shape::Bridge => {
            let cut = room.take_minority(&mut arrivals.stream, at, until);
            drawn_sides(stage, shape, cut, word, &mut arrivals.stream)
        }
        Shape::OneWay => Some(drawn_one_way(one(room)?, outward)),
        Shape::OneWaySend => Some(drawn_one_way(one(room)?, true)),
        Shape::OneWayReceive => Some(drawn_one_way(one(room)?, false)),
        Shape::IsolateOne => isolated(one(room)?),
        Shape::Flapping => singled(vec![one(room)?]),
        Shape::Swizzle => {
            let cut = room.take_minority(&mut arrivals.stream, at, until);
            singled(cut.iter().map(name).collect())
        }
        Shape::Rolling => {
            let nodes = room.take_one_by_one(at, until)?;
            singled(nodes.iter().map(name).collect())
        }
        Shape::MajoritiesRing | Shape::RandomGraph => {
            room.take_alone(at, until).then(|| Partition::shaped(shape))
        }
        Shape::Zone => {
            let zone = pick(word, roster.zones().len());
            if !room.take_all(&roster.in_zone(zone), at, until) {
                return None;
            }
            isolated(roster.zones()[zone].clone())
        }
    }
}

/// Generates a partition between the minority `cut` (or a subset of it) and the other nodes. For
/// the `bridge` shape, one node is on both sides.
fn drawn_sides(
    stage: &Stage<'_>,
    shape: Shape,
    mut cut: Vec<NodeId>,
    word: u32,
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
                let bridge = cut.remove(pick(word, cut.len()));
                stream.shuffle(&mut cut);
                cut.truncate(cut.len() / 2);
                bridge
            } else {
                rest[pick(word, rest.len())]
            };
            let bridge = roster.name(bridge);
            sides.iter_mut().for_each(|side| side.push(bridge.clone()));
        }
        Shape::RandomSplit | Shape::Minority if !cut.is_empty() => {
            stream.shuffle(&mut cut);
            cut.truncate(1 + pick(word, cut.len()));
        }
        _ => {}
    }
    let names = cut.iter().map(|node| roster.name(*node));
    sides[0].extend(names);
    (!cut.is_empty()).then(|| Partition { groups: sides.to_vec(), ..Partition::default() })
}

/// Returns a partition that blocks the named node's outbound messages if `outbound` is true, or
/// else its inbound messages.
fn drawn_one_way(name: String, outward: bool) -> Partition {
    let (names, others) = (vec![name], vec!["others".to_string()]);
    let one_way = if outward { vec![names, others] } else { vec![others, names] };
    Partition { one_way, ..Partition::default() }
}

#[cfg(test)]
mod tests {
    use crate::storm::storm_on_paper;
    use expect_test::expect;

    #[test]
    fn a_partition_names_its_sides() {
        let played = storm_on_paper(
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
        .assert_eq(&played);
    }

    #[test]
    fn a_rolling_cut_goes_round() {
        let played = storm_on_paper(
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
        .assert_eq(&played);
    }
}
