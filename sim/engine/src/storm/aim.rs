//! Whom a fault strikes, settled when it begins.
//!
//! A fault strikes all that its words name or nobody. What it draws to choose comes from its own
//! stream, and only once every role that it names is played.

use super::{Operator, System};
use crate::ids::NodeId;
use crate::network::{Cut, LinkSet};
use crate::scenario::target::Word;
use crate::stream::Stream;
use std::collections::BTreeMap;

/// Whom a fault strikes.
pub(crate) enum Aim {
    /// These nodes.
    Nodes(Vec<NodeId>),
    /// The links that this cut blocks.
    Cut {
        cut: Cut,
        /// The nodes that are cut off: isolated, drawn, or in the first group alone.
        chosen: Vec<NodeId>,
        /// Those from which a cut that changes takes the next.
        pool: Vec<NodeId>,
    },
    /// These links.
    Links {
        links: LinkSet,
        words: String,
        /// The first of their ends.
        chosen: Vec<NodeId>,
    },
}

impl Aim {
    /// The nodes that were chosen, which `bind` keeps.
    pub(crate) fn chosen(&self) -> &[NodeId] {
        match self {
            Aim::Nodes(nodes) => nodes,
            Aim::Cut { chosen, .. } | Aim::Links { chosen, .. } => chosen,
        }
    }

    /// Whom it means, for a sentence.
    pub(crate) fn describe(&self, system: &dyn System) -> String {
        match self {
            Aim::Nodes(nodes) => names(system, nodes),
            Aim::Cut { cut, .. } => describe_cut(system, cut),
            Aim::Links { words, .. } => words.clone(),
        }
    }
}

/// Finds whom the words of a fault mean now.
pub(crate) struct Search<'a> {
    pub(crate) system: &'a dyn System,
    pub(crate) operator: &'a Operator,
    /// What the fault draws to choose.
    pub(crate) draws: &'a mut Stream,
    /// The nodes that earlier faults have bound, by name.
    pub(super) bound: &'a BTreeMap<String, Vec<NodeId>>,
    /// The node that pulled the fault's trigger.
    pub(super) it: Option<NodeId>,
}

impl Search<'_> {
    /// The nodes that some words mean, and clients by name, in order and each once; `None` if a
    /// word means nobody.
    pub(crate) fn nodes<'w>(
        &mut self,
        words: impl IntoIterator<Item = &'w String>,
    ) -> Option<Vec<NodeId>> {
        self.members(words, false)
    }

    /// As [`Search::nodes`]. With `clients`, `$name` also means the clients that it is bound to.
    pub(crate) fn members<'w>(
        &mut self,
        words: impl IntoIterator<Item = &'w String>,
        clients: bool,
    ) -> Option<Vec<NodeId>> {
        let system = self.system;
        let spare = system.roster().nodes().find(|node| !system.is_member(*node));
        let pool = |node| system.is_member(node) && !system.roster().is_client_program(node);
        self.find(words, &pool, spare, clients)
    }

    /// As [`Search::nodes`], with the clients and client programs of the zones that are named.
    pub(crate) fn participants<'w>(
        &mut self,
        words: impl IntoIterator<Item = &'w String>,
    ) -> Option<Vec<NodeId>> {
        let words: Vec<&String> = words.into_iter().collect();
        let mut found = self.members(words.iter().copied(), true)?;
        let roster = self.system.roster();
        for word in words {
            if let Some(zone) = roster.zones().iter().position(|zone| zone == word) {
                let is_client = |id: &NodeId| id.is_client() || roster.is_client_program(*id);
                found.extend(roster.in_zone(zone).into_iter().filter(is_client));
            }
        }
        found.sort();
        found.dedup();
        Some(found)
    }

    /// As [`Search::nodes`], where words for several nodes mean those in `pool`, and `spare` this
    /// node.
    pub(crate) fn among<'w>(
        &mut self,
        words: impl IntoIterator<Item = &'w String>,
        pool: &dyn Fn(NodeId) -> bool,
        spare: Option<NodeId>,
    ) -> Option<Vec<NodeId>> {
        self.find(words, pool, spare, false)
    }

    fn find<'w>(
        &mut self,
        words: impl IntoIterator<Item = &'w String>,
        pool: &dyn Fn(NodeId) -> bool,
        spare: Option<NodeId>,
        clients: bool,
    ) -> Option<Vec<NodeId>> {
        let roster = self.system.roster();
        let (mut found, mut draws) = (Vec::new(), Vec::new());
        for word in words {
            let members: Vec<NodeId> = match Word::parse(word, roster, self.system.roles())? {
                Word::Random(count) => {
                    draws.push(count);
                    continue;
                }
                Word::All => roster.nodes().filter(|node| pool(*node)).collect(),
                Word::Spare => spare.into_iter().collect(),
                Word::Others => Vec::new(),
                Word::Bound(name) => {
                    let bound = self.bound.get(name).into_iter().flatten().copied();
                    bound.filter(|id| clients || !id.is_client()).collect()
                }
                Word::It => self.it.into_iter().collect(),
                Word::Name(id) => vec![id],
                Word::Kind(kind) => roster.members_of(kind)?.collect(),
                Word::Zone(zone) => {
                    let members = roster.in_zone(zone).into_iter();
                    members.filter(|id| !id.is_client() && pool(*id)).collect()
                }
                Word::Role(role) => in_role(self.system, role).into_iter().collect(),
            };
            if members.is_empty() {
                return None;
            }
            found.extend(members);
        }
        // Draws come after everything else is found.
        for count in draws {
            let mut nodes: Vec<NodeId> = roster.nodes().collect();
            self.draws.shuffle(&mut nodes);
            nodes.retain(|node| pool(*node));
            found.extend(nodes.into_iter().take(count as usize));
        }
        found.sort();
        found.dedup();
        (!found.is_empty()).then_some(found)
    }
}

/// The node in this role; of several, the one with the highest term or epoch.
fn in_role(system: &dyn System, role: &str) -> Option<NodeId> {
    let views = system.roster().nodes().map(|node| (node, system.view(node)));
    let holders = views.filter(|(_, view)| view.shown_role() == role);
    holders.max_by_key(|(node, view)| (view.term(), std::cmp::Reverse(*node))).map(|(id, _)| id)
}

/// Nodes by name, for a sentence.
pub(crate) fn names(system: &dyn System, nodes: &[NodeId]) -> String {
    nodes.iter().map(|node| system.roster().name(*node)).collect::<Vec<_>>().join(", ")
}

/// A cut for a sentence: its sides, `n1 | n2, n3`, or the links that it cuts.
pub(crate) fn describe_cut(system: &dyn System, cut: &Cut) -> String {
    if !cut.has_sides() {
        return describe_cut_links(system, cut);
    }
    let mut sides: BTreeMap<char, Vec<String>> = BTreeMap::new();
    for id in system.roster().everybody() {
        for letter in cut.letters(system.roster().place(id)).chars() {
            sides.entry(letter).or_default().push(system.roster().name(id));
        }
    }
    let between = if cut.is_one_way() { " -x-> " } else { " | " };
    sides.into_values().map(|names| names.join(", ")).collect::<Vec<_>>().join(between)
}

/// The links between nodes that a cut cuts, or how many if they are many.
fn describe_cut_links(system: &dyn System, cut: &Cut) -> String {
    const LISTED: usize = 12;
    const LOOKED_AT: u32 = 1_000;
    let nodes = system.roster().node_count();
    if nodes > LOOKED_AT {
        return format!("links among {nodes} nodes");
    }
    let pairs = (0..nodes).flat_map(|low| (low + 1..nodes).map(move |high| (low, high)));
    let cut: Vec<(u32, u32)> =
        pairs.filter(|(low, high)| cut.blocks(*low as usize, *high as usize)).collect();
    if cut.is_empty() {
        return "no link".to_string();
    }
    if cut.len() > LISTED {
        return format!("{} links among {nodes} nodes", cut.len());
    }
    let name = |node: u32| system.roster().name(NodeId::node(node));
    let link = |(low, high): &(u32, u32)| format!("{}-{}", name(*low), name(*high));
    cut.iter().map(link).collect::<Vec<_>>().join(", ")
}
