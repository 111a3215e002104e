//! The roster of participants: the name, kind and index of every node and client.
//!
//! Invariants: nodes are numbered by kind in the protocol's order, with spares last. Names are
//! unique, and no random stream depends on a participant's index.

use super::tables::{Cluster, Nodes, Zones};
use super::validate::PARTICIPANTS_MAX;
use crate::base::ids::NodeId;
use crate::base::readable::Names;
use crate::base::stream::{Stream, name_id};
use std::ops::Range;

/// The nodes and clients of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Roster {
    kinds: Vec<KindMembers>,
    named: bool,
    /// The number at which node names start within each kind, such as the 1 in `n1`.
    first: u32,
    /// The total number of nodes, including spares.
    nodes: u32,
    spares: u32,
    clients: u32,
    /// The indices of the nodes that are client programs. Empty in most clusters.
    client_programs: Range<u32>,
    zones: Vec<String>,
    /// The zone index of each participant (nodes, then clients). Empty if there are no zones.
    zone_of: Vec<u32>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct KindMembers {
    kind: String,
    nodes: Range<u32>,
}

impl Roster {
    /// Builds the roster of `cluster`, with node kinds in the order of `kinds` (empty for a single
    /// kind). A kind that is missing from `cluster` has no nodes, and a kind that is missing from
    /// `kinds` comes last.
    #[must_use]
    pub fn new(cluster: &Cluster, kinds: &[&str]) -> Roster {
        let mut members = Vec::new();
        let mut next = 0_u32;
        let mut add = |kind: &str, count: u32| {
            let end = next.saturating_add(count);
            members.push(KindMembers { kind: kind.to_string(), nodes: next..end });
            next = end;
        };
        let named = match &cluster.nodes {
            Nodes::Count(count) => {
                add("node", *count);
                false
            }
            Nodes::Kinds(counts) => {
                kinds.iter().for_each(|kind| add(kind, counts.get(*kind).copied().unwrap_or(0)));
                let others = counts.iter().filter(|(kind, _)| !kinds.contains(&kind.as_str()));
                others.for_each(|(kind, count)| add(kind, *count));
                true
            }
        };
        let (zones, zone_of) = (Vec::new(), Vec::new());
        let clients = cluster.clients;
        let (nodes, spares) = (next.saturating_add(cluster.spares), cluster.spares);
        let (kinds, first) = (members, u32::from(cluster.first));
        // At least one node must be a server.
        let client_programs = kinds
            .iter()
            .find(|members| cluster.client_kind.as_ref() == Some(&members.kind))
            .filter(|members| members.nodes != (0..next))
            .map_or(0..0, |members| members.nodes.clone());
        let mut roster =
            Roster { kinds, named, first, nodes, spares, clients, client_programs, zones, zone_of };
        roster.assign_zones(&cluster.zones);
        roster
    }

    /// Assigns each participant to a zone. Unlisted nodes go to the first zone. Does nothing if the
    /// cluster is too large to run, because validation rejects such a cluster before its zones are
    /// needed.
    fn assign_zones(&mut self, zones: &Zones) {
        let participants = u64::from(self.nodes) + u64::from(self.clients);
        if zones.is_empty() || participants > PARTICIPANTS_MAX {
            return;
        }
        self.zones = match zones {
            Zones::Dealt(names) => names.clone(),
            Zones::Named(members) => members.keys().cloned().collect(),
        };
        let round_robin = |count: u32| (0..count).map(|index| index % self.zones.len() as u32);
        let kinds = self.kinds.iter().map(|members| members.nodes.end - members.nodes.start);
        let mut zone_of: Vec<u32> = match zones {
            // Only single-kind clusters have spares, which continue the round-robin order.
            Zones::Dealt(_) if self.spares > 0 => round_robin(self.nodes).collect(),
            Zones::Dealt(_) => kinds.flat_map(round_robin).collect(),
            Zones::Named(_) => vec![0; self.nodes as usize],
        };
        zone_of.extend(round_robin(self.clients));
        if let Zones::Named(named) = zones {
            for (zone, members) in named.values().enumerate() {
                for id in members.iter().filter_map(|name| self.find(name)) {
                    zone_of[self.participant_index(id)] = zone as u32;
                }
            }
        }
        self.zone_of = zone_of;
    }

    /// Returns the index of a participant in the list of all nodes followed by all clients.
    #[must_use]
    pub fn participant_index(&self, id: NodeId) -> usize {
        if id.is_client() { self.nodes as usize + id.index() } else { id.index() }
    }

    /// Returns all nodes, followed by all clients.
    pub fn participants(&self) -> impl Iterator<Item = NodeId> + use<> {
        self.nodes().chain(self.clients())
    }

    /// Returns the zone names, in order.
    #[must_use]
    pub fn zones(&self) -> &[String] {
        &self.zones
    }

    /// Returns the nodes and clients in the zone with the given index in [`Roster::zones`].
    #[must_use]
    pub fn zone_members(&self, zone: usize) -> Vec<NodeId> {
        let inside = |id: &NodeId| self.zone_of[self.participant_index(*id)] as usize == zone;
        self.participants().filter(inside).collect()
    }

    /// Returns the index of a participant's zone in [`Roster::zones`], or `None` if there are no
    /// zones.
    #[must_use]
    pub fn zone_of(&self, id: NodeId) -> Option<usize> {
        self.zone_of.get(self.participant_index(id)).map(|zone| *zone as usize)
    }

    /// Returns the number of nodes, including spares.
    #[must_use]
    pub fn node_count(&self) -> u32 {
        self.nodes
    }

    /// Returns the number of nodes that are members at the start of the run.
    #[must_use]
    pub fn initial_member_count(&self) -> u32 {
        self.nodes - self.spares
    }

    /// Returns true if the node is a spare, which is not a member at the start of the run.
    #[must_use]
    pub fn is_spare(&self, id: NodeId) -> bool {
        !id.is_client() && (self.initial_member_count()..self.nodes).contains(&id.raw())
    }

    /// Returns the id of the operator, which requests membership changes. It follows the last
    /// client id.
    #[must_use]
    pub fn operator(&self) -> NodeId {
        NodeId::client(self.clients)
    }

    /// Returns the number of clients.
    #[must_use]
    pub fn client_count(&self) -> u32 {
        self.clients
    }

    /// Returns all nodes, including spares, in index order.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> + use<> {
        (0..self.nodes).map(NodeId::node)
    }

    /// Returns true if the node's kind is `cluster.client_kind`. Faults treat such nodes as
    /// clients.
    #[inline]
    #[must_use]
    pub fn is_client_program(&self, id: NodeId) -> bool {
        !id.is_client() && self.client_programs.contains(&id.raw())
    }

    /// Returns true if the kind with the given index in [`Roster::kinds`] consists of client
    /// programs.
    pub(crate) fn is_client_kind(&self, kind: usize) -> bool {
        self.members(kind).next().is_some_and(|node| self.is_client_program(node))
    }

    /// Returns the client program that `client` uses, or `None` if the cluster has no client
    /// programs.
    pub(crate) fn client_program_for(&self, client: NodeId) -> Option<NodeId> {
        let offset = client.index().checked_rem(self.client_programs.len())?;
        Some(NodeId::node(self.client_programs.start + offset as u32))
    }

    /// Returns all nodes except client programs, in index order.
    pub fn servers(&self) -> impl Iterator<Item = NodeId> + use<> {
        let Range { start, end } = self.client_programs;
        (0..start).chain(end..self.nodes).map(NodeId::node)
    }

    /// Returns a random server that is not a spare.
    pub(crate) fn random_server(&self, stream: &mut Stream) -> NodeId {
        let skipped = self.client_programs.len() as u32;
        let index = stream.below(u64::from(self.initial_member_count() - skipped)) as u32;
        NodeId::node(if index < self.client_programs.start { index } else { index + skipped })
    }

    /// Returns all clients, in index order.
    pub fn clients(&self) -> impl Iterator<Item = NodeId> + use<> {
        (0..self.clients).map(NodeId::client)
    }

    /// Returns the node kinds, in order. In a cluster with a single kind, that kind is `node`.
    pub fn kinds(&self) -> impl Iterator<Item = &str> {
        self.kinds.iter().map(|members| members.kind.as_str())
    }

    /// Returns the nodes of the kind with the given index in [`Roster::kinds`], excluding spares.
    ///
    /// # Panics
    /// Panics if `kind` is out of range.
    pub fn members(&self, kind: usize) -> impl ExactSizeIterator<Item = NodeId> + use<> {
        self.kinds[kind].nodes.clone().map(NodeId::node)
    }

    /// Returns the nodes of the kind with the given name, or `None` if there is no such kind.
    pub fn members_of(&self, kind: &str) -> Option<impl ExactSizeIterator<Item = NodeId> + use<>> {
        let named = |members: &&KindMembers| self.named && members.kind == kind;
        self.kinds.iter().find(named).map(|members| members.nodes.clone().map(NodeId::node))
    }

    /// Returns the index of a node's kind in [`Roster::kinds`], or `None` for a client or an
    /// unknown id.
    #[must_use]
    pub fn kind_of(&self, id: NodeId) -> Option<usize> {
        if id.is_client() || id.index() >= self.nodes as usize {
            return None;
        }
        // Find the first kind whose index range ends after this node. This search skips kinds that
        // have no nodes. Spares belong to the last kind.
        let kind = self.kinds.partition_point(|members| members.nodes.end as usize <= id.index());
        Some(kind.min(self.kinds.len() - 1))
    }

    /// Returns the name of a participant. An unknown id uses the `Display` format of [`NodeId`].
    #[must_use]
    pub fn name(&self, id: NodeId) -> String {
        match self.kind_of(id).map(|kind| &self.kinds[kind]) {
            Some(members) if self.named => {
                format!("{}{}", members.kind, id.raw() - members.nodes.start + self.first)
            }
            Some(_) => format!("n{}", id.raw() + self.first),
            None if id == self.operator() => "operator".to_string(),
            // The formatter of `NodeId` calls this method, so it cannot be used here.
            None => format!("{}{}", if id.is_client() { 'c' } else { 'n' }, id.index() + 1),
        }
    }

    /// Returns the names of all nodes, in index order.
    #[must_use]
    pub fn node_names(&self) -> Vec<String> {
        self.nodes().map(|id| self.name(id)).collect()
    }

    /// Returns the participant with the given name. If a kind's name ends in a digit and the kind
    /// has only one node, the kind's name also finds that node.
    #[must_use]
    pub fn find(&self, name: &str) -> Option<NodeId> {
        self.find_by_full_name(name).or_else(|| {
            let mut members = self.members_of(name)?;
            let has_short_name = members.len() == 1 && name.ends_with(|c: char| c.is_ascii_digit());
            if has_short_name { members.next() } else { None }
        })
    }

    fn find_by_full_name(&self, name: &str) -> Option<NodeId> {
        let node = |start: u32, count: u32, number: &str| {
            let index = parse_index(number, self.first).filter(|index| *index < count);
            index.map(|index| NodeId::node(start + index))
        };
        let in_kind = |members: &KindMembers| {
            let number = name.strip_prefix(members.kind.as_str())?;
            node(members.nodes.start, members.nodes.end - members.nodes.start, number)
        };
        let found = if self.named {
            self.kinds.iter().find_map(in_kind)
        } else {
            name.strip_prefix('n').and_then(|number| node(0, self.nodes, number))
        };
        let client =
            || parse_index(name.strip_prefix('c')?, 1).filter(|index| *index < self.clients);
        found.or_else(|| client().map(NodeId::client))
    }

    /// Returns the id of a participant's random streams. It is derived from the name, so adding a
    /// participant does not change the streams of the others.
    #[must_use]
    pub fn stream_id(&self, id: NodeId) -> u64 {
        name_id(&self.name(id))
    }

    /// Summarises the nodes for use in messages, as in `n1..n5` or `balancer1, backend1..backend8`.
    #[must_use]
    pub fn summary(&self) -> String {
        let format_range = |members: &KindMembers| {
            let first = self.name(NodeId::node(members.nodes.start));
            match members.nodes.end - members.nodes.start {
                0 => None,
                1 => Some(first),
                _ => Some(format!("{first}..{}", self.name(NodeId::node(members.nodes.end - 1)))),
            }
        };
        let mut parts: Vec<String> = self.kinds.iter().filter_map(format_range).collect();
        let spares = self.nodes().filter(|id| self.is_spare(*id)).map(|id| self.name(id));
        parts.extend(spares.map(|name| format!("the spare {name}")));
        parts.join(", ")
    }
}

impl Names for Roster {
    fn name(&self, id: NodeId) -> String {
        Roster::name(self, id)
    }

    fn is_name(&self, text: &str) -> bool {
        self.find(text).is_some()
    }
}

/// Parses a participant's number and subtracts `first` to get a 0-based index. Rejects leading
/// zeros.
fn parse_index(number: &str, first: u32) -> Option<u32> {
    let is_canonical = number.bytes().all(|byte| byte.is_ascii_digit());
    let is_canonical = is_canonical && (number == "0" || !number.starts_with('0'));
    number.parse::<u32>().ok().filter(|_| is_canonical)?.checked_sub(first)
}
