//! Expands `[chaos]` into a list of ordinary faults before the run, using only the scenario and the
//! seed.
//!
//! Invariant: each kind of fault has its own random stream and its own budget, so disabling one
//! kind does not change the others. By default, one kind of fault never crashes, pauses or isolates
//! more than a minority of any kind of node at the same time.

mod aim;
mod arrivals;
mod capacity;
mod swarm;

pub(crate) use aim::aim_crashes_at_syncs;
pub(crate) use arrivals::Arrivals;
pub(crate) use capacity::Capacity;
pub(crate) use swarm::{Intensity, sample_swarm_table};

use crate::base::ids::NodeId;
use crate::base::stream::{Stream, StreamKind};
use crate::base::units::{Span, SpanRange};
use crate::config::scenario::budget::{Budget, BudgetCategory};
use crate::config::scenario::fault::{Fault, Target};
use crate::config::scenario::roster::Roster;
use crate::config::scenario::tables::Scenario;
use crate::faults::kinds::FaultGenerator;

#[doc(hidden)]
pub use crate::compat::chaos::*;

/// The maximum number of faults of one kind that `[chaos]` generates for a run.
pub const FAULTS_MAX: usize = 10_000;

/// Generates the `[chaos]` faults for `seed`. Each fault has a name (`chaos-crash-1`), a random
/// start time or step, a named target and a random duration.
///
/// `[budget]` applies to each kind of fault separately. It limits how many nodes are crashed or
/// partitioned at the same time. Pauses affect at most a minority.
#[must_use]
pub fn generate_faults(scenario: &Scenario, roster: &Roster, seed: u64) -> Vec<Fault> {
    let heading = &scenario.scenario;
    let end = heading.duration.saturating_sub(heading.calm);
    let spared = scenario.budget.spared_nodes(roster);
    let context = ChaosContext { roster, spared, budget: &scenario.budget, seed, end };
    let chaos = &scenario.chaos;
    let mut faults = match chaos.spec().connection {
        Some(connection) if connection.drops_all(seed) => connection.generate(&context),
        _ if chaos.swarm => chaos.swarm(seed).draw(&context),
        _ => chaos.draw(&context),
    };
    // A group is empty if all of its nodes are spared.
    faults.retain(|fault| fault.nodes.as_ref().is_none_or(|it| !it.selectors().is_empty()));
    if let Some(retry) = chaos.spec().membership_retry {
        faults.iter_mut().flat_map(|it| &mut it.membership).for_each(|it| it.retry = retry);
    }
    if chaos.spec().revision == Some(0) {
        for fault in faults.iter_mut().filter(|fault| fault.has_revisions()) {
            fault.edit(&mut |spec| spec.revision = Some(0));
        }
    }
    faults
}

/// The inputs for generating chaos faults: the nodes, the budget, the seed and the end of the fault
/// phase.
pub(crate) struct ChaosContext<'a> {
    pub(crate) roster: &'a Roster,
    /// The nodes in `budget.spare`.
    pub(crate) spared: Vec<NodeId>,
    budget: &'a Budget,
    pub(crate) seed: u64,
    end: Span,
}

/// The links that a generated fault targets: either all links of a node, or one directed link.
pub(crate) struct LinkTargets {
    pub(crate) nodes: Option<Target>,
    pub(crate) from: Option<Target>,
    pub(crate) to: Option<Target>,
}

impl ChaosContext<'_> {
    /// Returns a random initial server, or `None` if all are spared.
    pub(crate) fn random_target(&self, stream: &mut Stream) -> Option<NodeId> {
        let is_target = |node: &NodeId| !self.spared.contains(node) && !self.roster.is_spare(*node);
        self.roster.servers().find(is_target)?;
        std::iter::repeat_with(|| self.roster.random_server(stream)).find(is_target)
    }

    /// Removes the spared nodes from `nodes`, which are the nodes that `selector` matches. Returns
    /// the remaining nodes both as a target and as a list.
    pub(crate) fn group(&self, selector: &str, mut nodes: Vec<NodeId>) -> (Target, Vec<NodeId>) {
        if !nodes.iter().any(|node| self.spared.contains(node)) {
            return (Target::One(selector.to_string()), nodes);
        }
        nodes.retain(|id| {
            !id.is_client() && !self.roster.is_client_program(*id) && !self.spared.contains(id)
        });
        (Target::Many(nodes.iter().map(|node| self.roster.name(*node)).collect()), nodes)
    }

    /// Creates a capacity tracker for faults that count against the budget categories in `claims`.
    pub(crate) fn capacity(&self, claims: &[BudgetCategory]) -> Capacity<'_> {
        Capacity::new(self.roster, self.budget, claims)
    }

    /// Returns the node kinds for which the default budget in the category `claim` is zero nodes.
    pub(crate) fn node_kinds_without_budget(
        &self,
        claim: BudgetCategory,
    ) -> impl Iterator<Item = usize> {
        let by_default = self.budget.limit(claim).is_none();
        let is_exempt = move |(kind_index, kind): &(usize, &str)| {
            by_default
                && !self.budget.spares(kind)
                && !self.roster.is_client_kind(*kind_index)
                && self.budget.max_affected(claim, *kind_index, kind, true, self.roster) == Some(0)
        };
        self.roster.kinds().enumerate().filter(is_exempt).map(|(kind_index, _)| kind_index)
    }

    /// Returns the latest time at which a fault may start.
    pub(crate) fn latest_start(&self) -> Span {
        self.end.saturating_sub(Span::nanos(1))
    }

    /// Returns the generator of start times for the given kind of fault.
    pub(crate) fn arrivals(&self, kind: &str, mean: Span) -> Arrivals {
        let stream = Stream::named(self.seed, StreamKind::Chaos, kind);
        Arrivals { stream, mean, at: Span::ZERO, end: self.end, remaining: FAULTS_MAX }
    }

    /// Removes the faults that would permanently lose more nodes than `[budget]` allows, and
    /// renumbers the remaining faults.
    pub(crate) fn limit_to_wipe_budget(&self, kind: &str, mut faults: Vec<Fault>) -> Vec<Fault> {
        let mut lost: Vec<NodeId> = Vec::new();
        faults.retain(|fault| {
            if !fault.kind().spec().behaviour().budget_claims().contains(&BudgetCategory::Wiped) {
                return true;
            }
            let node = fault.selectors().find_map(|name| self.roster.find(name));
            let Some(node) = node.filter(|node| !lost.contains(node)) else { return true };
            lost.push(node);
            let excess = self.budget.find_excess(BudgetCategory::Wiped, &lost, true, self.roster);
            if excess.is_some() {
                lost.pop();
            }
            excess.is_none()
        });
        for (index, fault) in faults.iter_mut().enumerate() {
            fault.name = named_fault(kind, index).name;
        }
        faults
    }

    /// Generates faults that each target one random node, with no limit on how many overlap.
    pub(crate) fn generate_node_faults(
        &self,
        kind: &str,
        every: Span,
        lasts: SpanRange,
        fault: impl Fn(&mut Stream) -> Fault,
    ) -> Vec<Fault> {
        let mut arrivals = self.arrivals(kind, every);
        let mut faults = Vec::new();
        while let Some(at) = arrivals.next() {
            let lasts = arrivals.sample_duration(lasts);
            let Some(node) = self.random_target(&mut arrivals.stream) else { break };
            faults.push(Fault {
                name: named_fault(kind, faults.len()).name,
                at: Some(SpanRange::exactly(at)),
                lasts: Some(SpanRange::exactly(lasts)),
                nodes: Some(Target::One(self.roster.name(node))),
                ..fault(&mut arrivals.stream)
            });
        }
        faults
    }

    /// Generates faults that each target one node and together affect at most a minority at any
    /// time.
    pub(crate) fn generate_minority_faults(
        &self,
        kind: &str,
        every: Span,
        lasts: SpanRange,
        fault: impl Fn(&mut Stream) -> Fault,
    ) -> Vec<Fault> {
        let mut arrivals = self.arrivals(kind, every);
        let mut capacity = self.capacity(&[]);
        let mut faults = Vec::new();
        while let Some(at) = arrivals.next() {
            let lasts = arrivals.sample_duration(lasts);
            let random_bits = arrivals.stream.next_u32();
            let fault = fault(&mut arrivals.stream);
            let Some(node) = capacity.acquire_any(random_bits, at, at + lasts) else { continue };
            faults.push(Fault {
                name: named_fault(kind, faults.len()).name,
                at: Some(SpanRange::exactly(at)),
                lasts: Some(SpanRange::exactly(lasts)),
                nodes: Some(Target::One(self.roster.name(node))),
                ..fault
            });
        }
        faults
    }

    /// Generates faults that each take one node down, within the `down` budget.
    pub(crate) fn generate_outages(
        &self,
        kind: &str,
        every: Span,
        down: SpanRange,
        fault: impl Fn(SpanRange) -> Fault,
    ) -> Vec<Fault> {
        let mut arrivals = self.arrivals(kind, every);
        let mut capacity = self.capacity(&[BudgetCategory::Down]);
        let mut faults = Vec::new();
        while let Some(at) = arrivals.next() {
            let down = arrivals.sample_duration(down);
            let random_bits = arrivals.stream.next_u32();
            let Some(node) = capacity.acquire_any(random_bits, at, at + down) else { continue };
            faults.push(Fault {
                name: named_fault(kind, faults.len()).name,
                at: Some(SpanRange::exactly(at)),
                nodes: Some(Target::One(self.roster.name(node))),
                ..fault(SpanRange::exactly(down))
            });
        }
        faults
    }

    /// Generates link faults that affect the links of at most a minority of the nodes at any time.
    pub(crate) fn generate_link_faults(
        &self,
        kind: &str,
        every: Span,
        lasts: SpanRange,
        fault: impl Fn(&mut Stream, LinkTargets) -> Fault,
    ) -> Vec<Fault> {
        let mut arrivals = self.arrivals(kind, every);
        let mut capacity = self.capacity(&[]);
        let mut faults = Vec::new();
        while let Some(at) = arrivals.next() {
            let lasts = arrivals.sample_duration(lasts);
            let (direction, random_bits) = (arrivals.stream.below(4), arrivals.stream.next_u32());
            let other = arrivals.stream.below(u64::from(self.roster.node_count()));
            let node = capacity.acquire_any(random_bits, at, at + lasts);
            let targets = self.select_links(direction, node, NodeId::node(other as u32));
            // Generate the fault even if the budget is exhausted. This consumes the same random
            // values, so later faults do not change.
            let fault = fault(&mut arrivals.stream, targets);
            if node.is_some() {
                faults.push(Fault {
                    name: named_fault(kind, faults.len()).name,
                    at: Some(SpanRange::exactly(at)),
                    lasts: Some(SpanRange::exactly(lasts)),
                    ..fault
                });
            }
        }
        faults
    }

    /// Selects the links to target. A `direction` of 0 or 1 selects the link to or from `other`; 2
    /// or 3 selects all links of `node`.
    fn select_links(&self, direction: u64, node: Option<NodeId>, other: NodeId) -> LinkTargets {
        let name = |node| Some(Target::One(self.roster.name(node)));
        let (nodes, from, to) = match (direction, node) {
            (_, None) => (None, None, None),
            (0, Some(node)) if other != node => (None, name(node), name(other)),
            (1, Some(node)) if other != node => (None, name(other), name(node)),
            (_, Some(node)) => (name(node), None, None),
        };
        LinkTargets { nodes, from, to }
    }
}

/// Returns an empty fault named `chaos-{kind}-{count + 1}`.
pub(crate) fn named_fault(kind: &str, count: usize) -> Fault {
    Fault { name: format!("chaos-{kind}-{}", count + 1), ..Fault::default() }
}

/// Maps 32 random bits to an index in `0..count`.
pub(crate) fn pick_index(random_bits: u32, count: usize) -> usize {
    ((u64::from(random_bits) * count as u64) >> 32) as usize
}
