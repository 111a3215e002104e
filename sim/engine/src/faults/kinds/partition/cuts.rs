//! Builds a partition's cut (its set of blocked links) by assigning each participant to a side.

use super::overlap::warn_of_overlap;
use super::{ClientSide, Partition, Shape};
use crate::base::ids::NodeId;
use crate::base::stream::Stream;
use crate::config::scenario::roster::Roster;
use crate::env::network::{ALL_SIDES, Cut, EVERYWHERE, Graph, Ring};
use crate::faults::storm::{ResolvedTargets, System, TargetResolver};
use std::cmp::Reverse;

impl Partition {
    /// Builds a partition of the given shape from nodes chosen at random from `pool`.
    pub(super) fn resolve_shape(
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
            places: map_participants_to_nodes(system, self.clients),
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
pub(super) fn isolate_participants(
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
    let positions = map_participants_to_nodes(system, clients).into_iter();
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

/// Maps each participant to the node whose connectivity it shares in a ring or graph partition. If
/// the partition applies to clients, each client maps to the node that it last contacted. Before
/// its first request, it maps to the first server.
fn map_participants_to_nodes(system: &dyn System, clients: ClientSide) -> Vec<u32> {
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
pub(super) fn assign_two_sides(
    system: &dyn System,
    isolated_ids: &[NodeId],
    clients: ClientSide,
) -> Vec<u32> {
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
pub(super) fn assign_group_sides(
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
    warn_of_overlap(search, groups, &sides);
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

/// If `side` has no server, moves the client programs that are not listed in any group to it. An
/// empty side could leave the partition with no link to block.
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
pub(super) fn assign_client_sides(
    system: &dyn System,
    mut sides: Vec<u32>,
    clients: ClientSide,
) -> Vec<u32> {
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
