//! Finds and classifies the cycles in a dependency graph.
//!
//! Each edge is labelled once per `CycleScope`, with the most severe kind of cycle that the edge
//! closes. A cycle that needs process or real-time edges is reported only if data dependencies
//! alone give no cycle through that edge, or a less severe one.

use super::anomaly::{Anomaly, AnomalyKind, CycleScope};
use super::graph::{
    Edge, EdgeKind, Graph, PROCESS, REALTIME, RW, WR, WW, strongly_connected_components,
};
use crate::hashing::FixedMap;
use std::collections::VecDeque;

/// Maximum number of edges to visit while searching for witness cycles.
const EDGE_VISITS_MAX: u64 = 100_000_000;

/// Maximum number of cycles reported per anomaly kind.
const WITNESSES_MAX: usize = 8;

/// The kind of cycle that an edge lies on, if any.
type EdgeLabel = Option<AnomalyKind>;

struct CycleClassifier<'g> {
    graph: &'g Graph,
    /// The label of each edge when only data dependencies are considered. Filled in by the first
    /// pass.
    data_labels: Vec<EdgeLabel>,
    budget: u64,
    anomalies: Vec<Anomaly>,
}

/// Returns a few witness cycles for each kind of cycle in `graph`.
pub(super) fn find_cycle_anomalies(graph: &Graph) -> Vec<Anomaly> {
    let all = graph.components(WW | WR | RW | PROCESS | REALTIME);
    let mut sizes = vec![0_u32; graph.node_count()];
    for &component in &all {
        sizes[component as usize] += 1;
    }
    if sizes.iter().all(|&size| size < 2) {
        return Vec::new();
    }
    // Only edges within a strongly connected component can lie on a cycle, and there are usually
    // few of them.
    let same = |edge: &&Edge| all[edge.from as usize] == all[edge.to as usize];
    let inner: Vec<Edge> = graph.edges().iter().filter(same).copied().collect();
    let graph = &Graph::new(graph.node_count(), &inner);
    let mut classifier = CycleClassifier {
        graph,
        data_labels: vec![None; graph.edges().len()],
        budget: EDGE_VISITS_MAX,
        anomalies: Vec::new(),
    };
    for (scope, extra) in
        [(CycleScope::Data, 0), (CycleScope::Process, PROCESS), (CycleScope::Realtime, REALTIME)]
    {
        let labels = classifier.label_edges(scope, extra);
        if scope == CycleScope::Data {
            classifier.data_labels = labels;
        }
    }
    let CycleClassifier { mut anomalies, .. } = classifier;
    let fork = anomalies.iter().find(|anomaly| {
        let reads = anomaly.cycle.iter().filter(|edge| edge.kind == EdgeKind::WriteRead);
        anomaly.kind == AnomalyKind::GNonadjacent(CycleScope::Data)
            && anomaly.cycle.len() == 4
            && reads.count() == 2
    });
    anomalies.extend(fork.cloned().map(|fork| Anomaly { kind: AnomalyKind::LongFork, ..fork }));
    anomalies
}

/// Finds a cycle in which every anti-dependency directly follows an edge of a kind in `before`, and
/// all other edges have a kind in `between`.
pub(super) fn find_nonadjacent_cycle(graph: &Graph, before: u8, between: u8) -> Option<Vec<Edge>> {
    let product = product_components(graph, before, between);
    let step = |node: u32, edge: &Edge| follow_product_edge(node, edge, before, between);
    let starts = graph.edges().iter().flat_map(|edge| {
        [2 * edge.from, 2 * edge.from + 1].map(|node| (node, step(node, edge), *edge))
    });
    let mut closing = starts.filter_map(|(node, next, edge)| Some((node, next?, edge)));
    let component = |node: u32| product[node as usize];
    let (end, start, edge) = closing.find(|&(node, next, _)| component(node) == component(next))?;
    let mut cycle = vec![edge];
    cycle.extend(shortest_product_path(graph, before, between, (start, end))?);
    Some(cycle)
}

/// Returns the product graph node that `edge` leads to from `node`, or `None` if the edge is not
/// allowed there. See [`product_components`].
fn follow_product_edge(node: u32, edge: &Edge, before: u8, between: u8) -> Option<u32> {
    let bit = edge.kind.bit();
    if bit & RW != 0 {
        return (node % 2 == 1).then_some(2 * edge.to);
    }
    (bit & between != 0).then_some(2 * edge.to + u32::from(bit & before != 0))
}

/// Returns a shortest path between two nodes of the product graph. See [`product_components`].
fn shortest_product_path(
    graph: &Graph,
    before: u8,
    between: u8,
    (start, end): (u32, u32),
) -> Option<Vec<Edge>> {
    let mut parents: FixedMap<u32, (u32, Edge)> = FixedMap::default();
    let mut queue = VecDeque::from([start]);
    while start != end && !parents.contains_key(&end) {
        let node = queue.pop_front()?;
        for edge in graph.outgoing_edges(node / 2) {
            if let Some(next) = follow_product_edge(node, edge, before, between)
                && next != start
                && !parents.contains_key(&next)
            {
                parents.insert(next, (node, *edge));
                queue.push_back(next);
            }
        }
    }
    let (mut path, mut node) = (Vec::new(), end);
    while node != start {
        let (from, edge) = parents[&node];
        path.push(edge);
        node = from;
    }
    path.reverse();
    Some(path)
}

/// Returns the strongly connected components of the product graph, which has two nodes per
/// transaction `n`. Node `2n + 1` is reached by edges that an anti-dependency may follow, and node
/// `2n` by all other edges.
fn product_components(graph: &Graph, before: u8, between: u8) -> Vec<u32> {
    strongly_connected_components(2 * graph.node_count(), |node, at| {
        let edge = graph.outgoing_edges(node / 2).get(at)?;
        Some(follow_product_edge(node, edge, before, between))
    })
}

/// Ranks cycle kinds by severity. A lower rank means that more isolation levels forbid the cycle.
fn severity_rank(kind: AnomalyKind) -> u8 {
    match kind {
        AnomalyKind::G2Item(_) => 2,
        AnomalyKind::GNonadjacent(_) => 1,
        _ => 0,
    }
}

impl CycleClassifier<'_> {
    fn label_edges(&mut self, scope: CycleScope, extra: u8) -> Vec<EdgeLabel> {
        let graph = self.graph;
        let writes = graph.components(WW | extra);
        let reads = graph.components(WW | WR | extra);
        let product = product_components(graph, WW | WR | extra, WW | WR | extra);
        let all = graph.components(WW | WR | RW | extra);
        let same = |components: &[u32], edge: &Edge| {
            components[edge.from as usize] == components[edge.to as usize]
        };
        let mut labels = Vec::with_capacity(graph.edges().len());
        for (index, edge) in graph.edges().iter().enumerate() {
            let label = match edge.kind {
                EdgeKind::WriteWrite => {
                    same(&writes, edge).then_some((AnomalyKind::G0(scope), WW | extra))
                }
                EdgeKind::WriteRead => {
                    same(&reads, edge).then_some((AnomalyKind::G1c(scope), WW | WR | extra))
                }
                EdgeKind::ReadWrite if !same(&all, edge) => None,
                EdgeKind::ReadWrite => {
                    let (from, to) = (edge.from as usize, edge.to as usize);
                    let nonadjacent = product[2 * from + 1] == product[2 * to];
                    Some(self.classify_anti_dependency(edge, nonadjacent, &all, (scope, extra)))
                }
                EdgeKind::Process | EdgeKind::Realtime => None,
            };
            let data_rank = self.data_labels[index].map(severity_rank);
            let label = label.filter(|(kind, _)| {
                data_rank.is_none_or(|data_rank| severity_rank(*kind) < data_rank)
            });
            if let Some((kind, kinds)) = label {
                self.record_witness(kind, edge, kinds, &all);
            }
            labels.push(label.map(|label| label.0));
        }
        labels
    }

    /// Returns the most severe kind of cycle through an anti-dependency, and the kinds of the other
    /// edges on that cycle.
    fn classify_anti_dependency(
        &mut self,
        edge: &Edge,
        nonadjacent: bool,
        all: &[u32],
        (scope, extra): (CycleScope, u8),
    ) -> (AnomalyKind, u8) {
        let component = all[edge.from as usize];
        let within = |node: u32| all[node as usize] == component;
        let kinds = WW | WR | extra;
        if nonadjacent
            && self
                .graph
                .shortest_path(edge.to, edge.from, kinds, within, &mut self.budget)
                .is_some()
        {
            (AnomalyKind::GSingle(scope), kinds)
        } else if nonadjacent {
            (AnomalyKind::GNonadjacent(scope), kinds | RW)
        } else {
            (AnomalyKind::G2Item(scope), kinds | RW)
        }
    }

    fn record_witness(&mut self, kind: AnomalyKind, edge: &Edge, kinds: u8, all: &[u32]) {
        let same = self.anomalies.iter().filter(|anomaly| anomaly.kind == kind).count();
        if same >= WITNESSES_MAX {
            return;
        }
        let component = all[edge.from as usize];
        let within = |node: u32| all[node as usize] == component;
        let mut cycle = vec![*edge];
        let back = match kind {
            AnomalyKind::GNonadjacent(_) => {
                let ends = (2 * edge.to, 2 * edge.from + 1);
                shortest_product_path(self.graph, kinds & !RW, kinds & !RW, ends)
            }
            _ => self.graph.shortest_path(edge.to, edge.from, kinds, within, &mut self.budget),
        };
        cycle.extend(back.unwrap_or_default());
        let txns = cycle.iter().map(|edge| edge.from).collect();
        self.anomalies.push(Anomaly { kind, txns, cycle, sentence: String::new() });
    }
}
