//! Resolves a fault's target selectors to nodes and links when the fault starts.
//!
//! Resolution is all or nothing: it fails if any selector matches no node. Random choices use the
//! fault's own stream, and are made only after every named role has been matched to a node.

use super::{Operator, System};
use crate::base::ids::NodeId;
use crate::base::sorted::VecMap;
use crate::base::stream::Stream;
use crate::base::warning_codes::Waiver;
use crate::config::scenario::target::Selector;
use crate::env::network::{Cut, LinkSet};

/// The nodes or links that a fault affects.
pub(crate) enum ResolvedTargets {
    /// A set of nodes.
    Nodes(Vec<NodeId>),
    /// The links blocked by a network partition.
    Cut {
        cut: Cut,
        /// The nodes that are cut off. These are the nodes that the fault isolates or chooses at
        /// random. For a partition into groups, they are the nodes that belong only to the first
        /// group.
        chosen: Vec<NodeId>,
        /// The candidates to be cut off next when the partition changes.
        pool: Vec<NodeId>,
    },
    /// A set of links.
    Links {
        links: LinkSet,
        description: String,
        /// The nodes at the first endpoint of the links.
        chosen: Vec<NodeId>,
    },
}

impl ResolvedTargets {
    /// Returns the selected nodes. A fault's `bind` key gives these nodes a name that later faults
    /// can use.
    pub(crate) fn selected_nodes(&self) -> &[NodeId] {
        match self {
            ResolvedTargets::Nodes(nodes) => nodes,
            ResolvedTargets::Cut { chosen, .. } | ResolvedTargets::Links { chosen, .. } => chosen,
        }
    }

    /// Formats the targets for use in a message.
    pub(crate) fn describe(&self, system: &dyn System) -> String {
        match self {
            ResolvedTargets::Nodes(nodes) => format_node_names(system, nodes),
            ResolvedTargets::Cut { cut, .. } => describe_cut(system, cut),
            ResolvedTargets::Links { description, .. } => description.clone(),
        }
    }
}

/// Resolves target selectors against the current state of the cluster.
pub(crate) struct TargetResolver<'a> {
    pub(crate) system: &'a dyn System,
    pub(crate) operator: &'a Operator,
    /// The fault's random stream for choosing targets.
    pub(crate) rng: &'a mut Stream,
    /// The nodes selected by earlier faults, keyed by their `bind` name.
    pub(super) bound: &'a VecMap<String, Vec<NodeId>>,
    /// The node that fired the fault's trigger.
    pub(super) trigger_node: Option<NodeId>,
    /// The warnings to report if the fault begins, as (reason, message) pairs.
    pub(crate) warnings: Vec<(&'static str, String)>,
}

impl TargetResolver<'_> {
    /// Resolves selectors to a sorted, deduplicated list of nodes and explicitly named clients.
    /// Returns `None` if any selector matches nothing.
    pub(crate) fn resolve_nodes<'w>(
        &mut self,
        selectors: impl IntoIterator<Item = &'w String>,
    ) -> Option<Vec<NodeId>> {
        self.resolve_members(selectors, false)
    }

    /// Like [`TargetResolver::resolve_nodes`], but if `clients` is true, `$name` also matches the
    /// clients bound to that name.
    pub(crate) fn resolve_members<'w>(
        &mut self,
        selectors: impl IntoIterator<Item = &'w String>,
        clients: bool,
    ) -> Option<Vec<NodeId>> {
        let system = self.system;
        let spare = system.roster().nodes().find(|node| !system.is_member(*node));
        let pool = |node| system.is_member(node) && !system.roster().is_client_program(node);
        self.resolve_selectors(selectors, &pool, spare, clients)
    }

    /// Like [`TargetResolver::resolve_nodes`], but a zone name also matches the clients and client
    /// programs in that zone.
    pub(crate) fn resolve_participants<'w>(
        &mut self,
        selectors: impl IntoIterator<Item = &'w String>,
    ) -> Option<Vec<NodeId>> {
        let selectors: Vec<&String> = selectors.into_iter().collect();
        let mut found = self.resolve_members(selectors.iter().copied(), true)?;
        let roster = self.system.roster();
        for selector in selectors {
            if let Some(zone) = roster.zones().iter().position(|zone| zone == selector) {
                let is_client = |id: &NodeId| id.is_client() || roster.is_client_program(*id);
                found.extend(roster.zone_members(zone).into_iter().filter(is_client));
            }
        }
        found.sort();
        found.dedup();
        Some(found)
    }

    /// Like [`TargetResolver::resolve_nodes`], but multi-node selectors only match nodes in `pool`,
    /// and the `spare` selector matches the given node.
    pub(crate) fn resolve_in_pool<'w>(
        &mut self,
        selectors: impl IntoIterator<Item = &'w String>,
        pool: &dyn Fn(NodeId) -> bool,
        spare: Option<NodeId>,
    ) -> Option<Vec<NodeId>> {
        self.resolve_selectors(selectors, pool, spare, false)
    }

    fn resolve_selectors<'w>(
        &mut self,
        selectors: impl IntoIterator<Item = &'w String>,
        pool: &dyn Fn(NodeId) -> bool,
        spare: Option<NodeId>,
        clients: bool,
    ) -> Option<Vec<NodeId>> {
        let roster = self.system.roster();
        let (mut found, mut random_counts) = (Vec::new(), Vec::new());
        for selector in selectors {
            let members: Vec<NodeId> = match Selector::parse(selector, roster, self.system.roles())?
            {
                Selector::Random(count) => {
                    random_counts.push(count);
                    continue;
                }
                Selector::All => roster.nodes().filter(|node| pool(*node)).collect(),
                Selector::Spare => spare.into_iter().collect(),
                Selector::Others => Vec::new(),
                Selector::Bound(name) => {
                    let bound = self.bound.get(name).into_iter().flatten().copied();
                    bound.filter(|id| clients || !id.is_client()).collect()
                }
                Selector::It => self.trigger_node.into_iter().collect(),
                Selector::Name(id) => vec![id],
                Selector::Kind(kind) => roster.members_of(kind)?.collect(),
                Selector::Zone(zone) => {
                    let members = roster.zone_members(zone).into_iter();
                    members.filter(|id| !id.is_client() && pool(*id)).collect()
                }
                Selector::Role(role) => self.resolve_role(role).into_iter().collect(),
            };
            if members.is_empty() {
                return None;
            }
            found.extend(members);
        }
        // Make the random choices only after all other selectors have resolved.
        for count in random_counts {
            let mut nodes: Vec<NodeId> = roster.nodes().collect();
            self.rng.shuffle(&mut nodes);
            nodes.retain(|node| pool(*node));
            found.extend(nodes.into_iter().take(count as usize));
        }
        found.sort();
        found.dedup();
        (!found.is_empty()).then_some(found)
    }

    /// Returns the node that has `role` with the highest term or epoch. If several do, warns and
    /// returns the first.
    fn resolve_role(&mut self, role: &str) -> Option<NodeId> {
        const MAX_LISTED_NODES: usize = 5;
        let system = self.system;
        let views = system.roster().nodes().map(|node| (node, system.view(node)));
        let holders = views.filter(|(_, view)| view.shown_role() == role);
        let terms: Vec<(NodeId, u64)> = holders.map(|(node, view)| (node, view.term())).collect();
        let highest = terms.iter().map(|(_, term)| *term).max()?;
        let tied: Vec<NodeId> = terms.iter().filter(|it| it.1 == highest).map(|it| it.0).collect();
        if tied.len() > 1 {
            let mut names = format_node_names(system, &tied[..tied.len().min(MAX_LISTED_NODES)]);
            if tied.len() > MAX_LISTED_NODES {
                names += " and more";
            }
            let message = format!(
                "`{role}` matches {names}, and no view has a higher number in a field `term` or \
                 `epoch`, so the fault selects only {}",
                system.roster().name(tied[0])
            );
            self.warnings.push((Waiver::AmbiguousRole.name(), message));
        }
        Some(tied[0])
    }
}

/// Formats nodes as a comma-separated list of names.
pub(crate) fn format_node_names(system: &dyn System, nodes: &[NodeId]) -> String {
    nodes.iter().map(|node| system.roster().name(*node)).collect::<Vec<_>>().join(", ")
}

/// Formats a partition as its sides, such as `n1 | n2, n3`, or as a list of blocked links if it has
/// no sides.
pub(crate) fn describe_cut(system: &dyn System, cut: &Cut) -> String {
    if !cut.has_sides() {
        return describe_cut_links(system, cut);
    }
    let mut sides: VecMap<char, Vec<String>> = VecMap::new();
    for id in system.roster().participants() {
        for label in cut.side_labels(system.roster().participant_index(id)).chars() {
            sides.entry(label).or_default().push(system.roster().name(id));
        }
    }
    let between = if cut.is_one_way() { " -x-> " } else { " | " };
    sides.into_values().map(|names| names.join(", ")).collect::<Vec<_>>().join(between)
}

/// Lists the node-to-node links that a partition blocks, or just counts them if there are many.
fn describe_cut_links(system: &dyn System, cut: &Cut) -> String {
    const MAX_LISTED_LINKS: usize = 12;
    const MAX_SCANNED_NODES: u32 = 1_000;
    let nodes = system.roster().node_count();
    if nodes > MAX_SCANNED_NODES {
        return format!("links among {nodes} nodes");
    }
    let pairs = (0..nodes).flat_map(|low| (low + 1..nodes).map(move |high| (low, high)));
    let cut: Vec<(u32, u32)> =
        pairs.filter(|(low, high)| cut.blocks(*low as usize, *high as usize)).collect();
    if cut.is_empty() {
        return "no link".to_string();
    }
    if cut.len() > MAX_LISTED_LINKS {
        return format!("{} links among {nodes} nodes", cut.len());
    }
    let name = |node: u32| system.roster().name(NodeId::node(node));
    let link = |(low, high): &(u32, u32)| format!("{}-{}", name(*low), name(*high));
    cut.iter().map(link).collect::<Vec<_>>().join(", ")
}
