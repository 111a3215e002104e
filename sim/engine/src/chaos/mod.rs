//! Expands `[chaos]` into a list of ordinary faults before the run, using only the scenario and the
//! seed.
//!
//! Invariant: each kind of fault has its own random stream and its own budget, so disabling one
//! kind does not change the others. By default, one kind of fault never crashes, pauses or isolates
//! more than a minority of any kind of node at the same time.

mod arrivals;
mod room;
mod swarm;

pub(crate) use arrivals::Arrivals;
pub(crate) use room::Room;
pub(crate) use swarm::{Intensity, switched_on};

use crate::ids::NodeId;
use crate::scenario::budget::{Budget, Claim};
use crate::scenario::fault::{Fault, Target};
use crate::scenario::roster::Roster;
use crate::scenario::tables::Scenario;
use crate::stream::{Stream, StreamKind};
use crate::units::{Span, SpanRange};

/// The maximum number of faults of one kind that `[chaos]` generates for a run.
pub const FAULTS_MAX: usize = 10_000;

/// Generates the `[chaos]` faults for `seed`. Each fault has a name (`chaos-crash-1`), a random
/// start time or step, a named target and a random duration.
///
/// `[budget]` applies to each kind of fault separately. It limits how many nodes are crashed or
/// partitioned at the same time. Pauses affect at most a minority.
#[must_use]
pub fn storm(scenario: &Scenario, roster: &Roster, seed: u64) -> Vec<Fault> {
    let heading = &scenario.scenario;
    let end = heading.duration.saturating_sub(heading.calm);
    let stage = Stage { roster, budget: &scenario.budget, seed, end };
    let chaos = &scenario.chaos;
    if chaos.swarm { chaos.swarm(seed).draw(&stage) } else { chaos.draw(&stage) }
}

/// The inputs for generating chaos faults: the nodes, the budget, the seed and the end of the
/// storm.
pub(crate) struct Stage<'a> {
    pub(crate) roster: &'a Roster,
    budget: &'a Budget,
    seed: u64,
    end: Span,
}

/// The links that a generated fault targets: either all links of a node, or one directed link.
pub(crate) struct Struck {
    pub(crate) nodes: Option<Target>,
    pub(crate) from: Option<Target>,
    pub(crate) to: Option<Target>,
}

impl Stage<'_> {
    /// Creates a capacity tracker for faults with the given budget claims.
    pub(crate) fn room(&self, claims: &[Claim]) -> Room<'_> {
        Room::new(self.roster, self.budget, claims)
    }

    /// Returns the node kinds for which the default budget allows no node to be affected by
    /// `claim`.
    pub(crate) fn spared(&self, claim: Claim) -> impl Iterator<Item = usize> {
        let by_default = self.budget.limit(claim).is_none();
        let none = move |(number, kind): &(usize, &str)| {
            by_default
                && !self.roster.is_client_kind(*number)
                && self.budget.most(claim, *number, kind, true, self.roster) == Some(0)
        };
        self.roster.kinds().enumerate().filter(none).map(|(number, _)| number)
    }

    /// Returns the latest time at which a fault may start.
    pub(crate) fn last_moment(&self) -> Span {
        self.end.saturating_sub(Span::nanos(1))
    }

    /// Returns the generator of start times for the given kind of fault.
    pub(crate) fn arrivals(&self, kind: &str, mean: Span) -> Arrivals {
        let stream = Stream::named(self.seed, StreamKind::Chaos, kind);
        Arrivals { stream, mean, at: Span::ZERO, end: self.end, left: FAULTS_MAX }
    }

    /// Removes the faults that would permanently lose more nodes than `[budget]` allows, and
    /// renumbers the remaining faults.
    pub(crate) fn affordable(&self, kind: &str, mut faults: Vec<Fault>) -> Vec<Fault> {
        let mut lost: Vec<NodeId> = Vec::new();
        faults.retain(|fault| {
            if !fault.behaviour().claims().contains(&Claim::Wiped) {
                return true;
            }
            let node = fault.words().find_map(|name| self.roster.find(name));
            let Some(node) = node.filter(|node| !lost.contains(node)) else { return true };
            lost.push(node);
            let excess = self.budget.excess(Claim::Wiped, &lost, true, self.roster);
            if excess.is_some() {
                lost.pop();
            }
            excess.is_none()
        });
        for (index, fault) in faults.iter_mut().enumerate() {
            fault.name = named(kind, index).name;
        }
        faults
    }

    /// Generates faults that each target one random node, with no limit on how many overlap.
    pub(crate) fn on_one_node(
        &self,
        kind: &str,
        every: Span,
        lasts: SpanRange,
        fault: impl Fn(&mut Stream) -> Fault,
    ) -> Vec<Fault> {
        let mut arrivals = self.arrivals(kind, every);
        let mut faults = Vec::new();
        while let Some(at) = arrivals.next() {
            let lasts = arrivals.length(lasts);
            let node = self.roster.draw_server(&mut arrivals.stream);
            faults.push(Fault {
                name: named(kind, faults.len()).name,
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
    pub(crate) fn on_minority(
        &self,
        kind: &str,
        every: Span,
        lasts: SpanRange,
        fault: impl Fn(&mut Stream) -> Fault,
    ) -> Vec<Fault> {
        let mut arrivals = self.arrivals(kind, every);
        let mut room = self.room(&[]);
        let mut faults = Vec::new();
        while let Some(at) = arrivals.next() {
            let lasts = arrivals.length(lasts);
            let word = arrivals.stream.word();
            let fault = fault(&mut arrivals.stream);
            let Some(node) = room.take_any(word, at, at + lasts) else { continue };
            faults.push(Fault {
                name: named(kind, faults.len()).name,
                at: Some(SpanRange::exactly(at)),
                lasts: Some(SpanRange::exactly(lasts)),
                nodes: Some(Target::One(self.roster.name(node))),
                ..fault
            });
        }
        faults
    }

    /// Generates faults that each take one node down, within the `down` budget.
    pub(crate) fn downs(
        &self,
        kind: &str,
        every: Span,
        down: SpanRange,
        fault: impl Fn(SpanRange) -> Fault,
    ) -> Vec<Fault> {
        let mut arrivals = self.arrivals(kind, every);
        let mut room = self.room(&[Claim::Down]);
        let mut faults = Vec::new();
        while let Some(at) = arrivals.next() {
            let down = arrivals.length(down);
            let word = arrivals.stream.word();
            let Some(node) = room.take_any(word, at, at + down) else { continue };
            faults.push(Fault {
                name: named(kind, faults.len()).name,
                at: Some(SpanRange::exactly(at)),
                nodes: Some(Target::One(self.roster.name(node))),
                ..fault(SpanRange::exactly(down))
            });
        }
        faults
    }

    /// Generates link faults that affect the links of at most a minority of the nodes at any time.
    pub(crate) fn on_links(
        &self,
        kind: &str,
        every: Span,
        lasts: SpanRange,
        fault: impl Fn(&mut Stream, Struck) -> Fault,
    ) -> Vec<Fault> {
        let mut arrivals = self.arrivals(kind, every);
        let mut room = self.room(&[]);
        let mut faults = Vec::new();
        while let Some(at) = arrivals.next() {
            let lasts = arrivals.length(lasts);
            let (way, word) = (arrivals.stream.below(4), arrivals.stream.word());
            let other = arrivals.stream.below(u64::from(self.roster.node_count()));
            let node = room.take_any(word, at, at + lasts);
            let struck = self.struck(way, node, NodeId::node(other as u32));
            // Generate the fault even if the budget is exhausted, so that later faults do not
            // change.
            let fault = fault(&mut arrivals.stream, struck);
            if node.is_some() {
                faults.push(Fault {
                    name: named(kind, faults.len()).name,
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
    fn struck(&self, way: u64, node: Option<NodeId>, other: NodeId) -> Struck {
        let name = |node| Some(Target::One(self.roster.name(node)));
        let (nodes, from, to) = match (way, node) {
            (_, None) => (None, None, None),
            (0, Some(node)) if other != node => (None, name(node), name(other)),
            (1, Some(node)) if other != node => (None, name(other), name(node)),
            (_, Some(node)) => (name(node), None, None),
        };
        Struck { nodes, from, to }
    }
}

/// Returns an empty fault named `chaos-{kind}-{count + 1}`.
pub(crate) fn named(kind: &str, count: usize) -> Fault {
    Fault { name: format!("chaos-{kind}-{}", count + 1), ..Fault::default() }
}

/// Maps 32 random bits to an index in `0..count`.
pub(crate) fn pick(word: u32, count: usize) -> usize {
    ((u64::from(word) * count as u64) >> 32) as usize
}
