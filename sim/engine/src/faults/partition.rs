//! `partition`: cuts links between groups of participants.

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

/// How a partition cuts: exactly one of `isolate`, `groups`, `one_way` and `shape`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Partition {
    /// Separates these nodes from all others.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub isolate: Option<Target>,
    /// Separates these groups from each other; a member of several groups reaches all of them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<Vec<String>>,
    /// Two groups: messages from the first to the second are lost, those back arrive.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub one_way: Vec<Vec<String>>,
    /// A shape, whose members are drawn when the partition begins.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shape: Option<Shape>,
    /// The nodes that a shape may cut off. Default: all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub among: Option<Target>,
    /// With the shape `random-graph`: the share of links to cut. Default: 50%.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub share: Option<Ratio>,
    /// With the shape `random-graph`: whether all nodes still reach each other through other nodes.
    /// Default: true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connected: Option<bool>,
    /// How long each phase of a changing shape lasts; any other partition comes and goes with it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub period: Option<SpanRange>,
    /// Which nodes the clients still reach, unless a group names them.
    pub clients: ClientSide,
}

impl Partition {
    /// How long each phase lasts where the author did not say.
    pub const PERIOD: SpanRange = SpanRange::new(Span::millis(100), Span::secs(1));
    /// The share of links that a random graph cuts where the author did not say.
    pub const SHARE: Ratio = Ratio::ppm(500_000);

    /// A partition of this shape.
    #[must_use]
    pub fn shaped(shape: Shape) -> Partition {
        Partition { shape: Some(shape), ..Partition::default() }
    }

    /// How long each phase lasts, if it has phases.
    #[must_use]
    pub fn phases(&self) -> Option<SpanRange> {
        let changes = self.shape.is_some_and(Shape::changes);
        self.period.or(changes.then_some(Partition::PERIOD))
    }

    /// The words that name whom it cuts.
    pub fn words(&self) -> impl Iterator<Item = &String> {
        let targets = self.isolate.iter().chain(&self.among).flat_map(Target::words);
        targets.chain(self.groups.iter().chain(&self.one_way).flatten())
    }
}

/// A shape of partition whose members are drawn when it begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Shape {
    /// Two sides of equal size, or nearly so.
    Halves,
    /// One node, cut off from the others.
    IsolateOne,
    /// One node that cannot send to the others, or cannot receive from them.
    OneWay,
    /// Two sides of any size.
    RandomSplit,
    /// A random number of nodes, fewer than half, cut off from the others.
    Minority,
    /// Two halves with one node in common, which reaches both.
    Bridge,
    /// Every node reaches a majority, but no two reach the same one: the nodes form a ring, and
    /// each reaches only its nearest neighbours.
    MajoritiesRing,
    /// One node whose messages to the others are lost.
    OneWaySend,
    /// One node that receives nothing from the others.
    OneWayReceive,
    /// A random share of all links.
    RandomGraph,
    /// One zone, cut off from the others.
    Zone,
    /// One node, cut off from the others again and again.
    Flapping,
    /// One node after another, cut off from the others.
    Rolling,
    /// Several nodes, cut off one by one; they return one by one, in another order.
    Swizzle,
}

impl Shape {
    /// All shapes, in the order of their numbers.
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

    /// Whether the cut changes while it lasts.
    #[must_use]
    pub fn changes(self) -> bool {
        matches!(self, Shape::Flapping | Shape::Rolling | Shape::Swizzle)
    }

    /// Whether it singles out nodes, which may then be drawn from those of `among`.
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

/// Which nodes a client still reaches in a partition, unless a group names it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ClientSide {
    /// All nodes.
    #[default]
    Both,
    /// The side with the most nodes; if several have as many, the first.
    Stay,
    /// The side of the node that the client used last when the partition began.
    Follow,
}

/// A partition as a table.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct PartitionTable {
    /// Separates these nodes from all others.
    isolate: Option<Target>,
    /// Separates these groups from each other. `others` is every node that no group names, and a
    /// member of several groups reaches all of them.
    groups: Option<Vec<Vec<String>>>,
    /// Two groups: messages from the first to the second are lost, those back arrive.
    one_way: Option<Vec<Vec<String>>>,
    /// A shape, whose members are drawn when the partition begins.
    shape: Option<Shape>,
    /// The nodes that a shape may cut off. Default: all.
    among: Option<Target>,
    /// With the shape `random-graph`: the share of links to cut. Default: 50%.
    share: Option<Ratio>,
    /// With the shape `random-graph`: whether all nodes still reach each other through other nodes.
    /// Default: true.
    connected: Option<bool>,
    /// How long each phase of `flapping`, `rolling` and `swizzle` lasts. Default: 100 ms to 1 s.
    /// Any other partition comes and goes with this period.
    #[serde(default, deserialize_with = "not_zero")]
    period: Option<SpanRange>,
    /// Which nodes the clients still reach, unless a group names them.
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
            "description": "How a partition cuts: a shape, or a table with one of `isolate`, \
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
                let message = format!("`one_way` has two groups, from and to; here are {found}");
                return table.wrong(&steps!["one_way"], message);
            }
            return check_groups(table, "one_way", &self.one_way);
        }
        if self.shape.is_none() && self.groups.len() < 2 {
            let message = "`groups` needs at least two groups; `others` is every node not named";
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
        let Aim::Cut { cut, pool, .. } = aim else { unreachable!("a partition aims at a cut") };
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
    /// Checks the keys that only some shapes have.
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
            let message = "`among` is for shapes that single out nodes, such as `isolate-one`";
            return table.wrong_key(&steps!["among"], message);
        }
        table.check_target(&steps!["among"], among)
    }
}

/// That some node is not isolated, as far as the words say beforehand.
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
        return table.wrong(&steps!["isolate"], "these are all nodes; leave at least one out");
    }
    Ok(())
}

fn check_groups(
    table: &TableCheck<'_>,
    key: &str,
    groups: &[Vec<String>],
) -> Result<(), ScenarioError> {
    if groups.len() > GROUPS_MAX {
        let message = format!("{} groups are more than {GROUPS_MAX}", groups.len());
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
    /// A cut of this shape, its members drawn from a pool.
    fn shaped_cut(&self, shape: Shape, mut pool: Vec<NodeId>, search: &mut Search<'_>) -> Aim {
        let (system, clients) = (search.system, self.clients);
        let nodes = system.roster().node_count();
        let minority = (system.roster().servers().count() as u64 - 1) / 2;
        let draws = &mut *search.draws;
        draws.shuffle(&mut pool);
        pool.retain(|node| system.is_member(*node));
        // Drawn for every shape, so that another shape has the same order of nodes.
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

/// The last of a pool apart from all others, and the rest for later.
fn last_of(system: &dyn System, pool: Vec<NodeId>, clients: ClientSide) -> Aim {
    let chosen: Vec<NodeId> = pool.last().copied().into_iter().collect();
    let cut = Cut::between(sides_of(system, &chosen, clients));
    Aim::Cut { cut, chosen, pool }
}

/// What these nodes send to the others is lost, or what the others send to them.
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

/// These nodes apart from the others, but for one that is on both sides.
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

/// These nodes, and clients, apart from all others.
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

/// A tree over the nodes: each but the first keeps its link to a drawn one before it in `order`.
fn parents(draws: &mut Stream, order: &[NodeId], nodes: u32) -> Vec<u32> {
    let mut parents: Vec<u32> = (0..nodes).collect();
    for (place, node) in order.iter().enumerate().skip(1) {
        let parent = order[draws.below(place as u64) as usize];
        parents[node.index()] = parent.raw();
    }
    parents
}

/// At which node each participant stands in a cut without sides. There a client that does not
/// reach all is beside the node that it asked last, and at first beside the first.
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

/// These participants on the first side, all other nodes on the second.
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

/// Each group on a side of its own, and the nodes of the first group alone; `None` if a word in one
/// of them means nobody.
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

/// If no server is left for the side of the others, the unnamed client programs are on it: the cut
/// could otherwise separate nobody.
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

/// Puts clients and client programs that no group names on their side.
fn place_clients(system: &dyn System, mut sides: Vec<u32>, clients: ClientSide) -> Vec<u32> {
    let roster = system.roster();
    let on = |bit: u32| {
        let servers = roster.servers().map(|server| sides[server.index()]);
        servers.filter(|side| *side != ALL_SIDES && side & bit != 0).count()
    };
    let used = (0..32).map(|bit| 1 << bit).filter(|bit| on(*bit) > 0);
    let largest = used.max_by_key(|bit| (on(*bit), Reverse(*bit))).unwrap_or(ALL_SIDES);
    // No cut separates a client from its program: naming either places both.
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

/// A partition in force, with how it changes if it does.
struct Partitioned(Option<Changes>);

/// How a cut changes while it lasts.
struct Changes {
    period: SpanRange,
    clients: ClientSide,
    way: Way,
}

enum Way {
    /// The cut comes and goes.
    Flapping { cut: Cut, whole: bool },
    /// Each of these is cut off in turn.
    Rolling { order: Vec<NodeId>, next: usize },
    /// Some of these are cut off one by one, and let back one by one.
    Swizzle { pool: Vec<NodeId>, all: bool, to_cut: Vec<NodeId>, out: Vec<NodeId> },
}

impl Way {
    /// The first round of a swizzle, in which the last of the pool is cut off already.
    fn swizzle(pool: Vec<NodeId>, all: bool, draws: &mut Stream) -> Way {
        let mut to_cut = swizzle_round(&pool, all, draws);
        let out = to_cut.pop().into_iter().collect();
        Way::Swizzle { pool, all, to_cut, out }
    }

    /// The nodes that are apart in the next phase; the cut itself where that stays the same.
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

/// A phase of a cut that changes.
enum Phase {
    Cut(Cut),
    /// These nodes apart from the others; the network is whole if there are none.
    Apart(Vec<NodeId>),
}

/// The last of the pool, up to all of it.
fn swizzle_round(pool: &[NodeId], all: bool, draws: &mut Stream) -> Vec<NodeId> {
    let first = draws.below(pool.len() as u64) as usize;
    pool[if all { 0 } else { first }..].to_vec()
}

impl Changes {
    fn schedule_next(&self, scene: &mut Scene<'_>) {
        let after = scene.effect.span(self.period);
        scene.set_alarm(after, 0);
    }

    /// The cut of the next phase; `None` while the network is whole.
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

/// `chaos.partition`: partitions that come and go.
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
    /// The shapes to draw from. Default: all that are possible in the cluster.
    #[serde(default)]
    pub shapes: Vec<Shape>,
    /// How long each phase of `flapping`, `rolling` and `swizzle` lasts. Default: 100 ms to 1 s.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "not_zero")]
    pub period: Option<SpanRange>,
    /// Which nodes the clients still reach.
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

    /// A cut keeps at most a minority of each kind of nodes apart; a ring and a graph, in which
    /// nobody is apart, come when nobody else is.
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

/// A partition of this shape, if there is room for one.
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

/// A minority, or a part of it, on one side, and the others on the other; with one of those on both
/// if it is a bridge.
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
                // The budget covers every node: one is the bridge, and half of the others are cut.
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

/// What this node sends to the others is lost, or what they send to it.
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
