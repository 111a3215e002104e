//! `[chaos]` turned into ordinary faults before a run, from the scenario and the seed alone.
//!
//! The invariant: each kind of fault is drawn from its own stream and planned inside its own
//! budget, so switching one kind off leaves the others as they were, and at no instant does one
//! kind of fault hold down, still or apart more than a minority of any kind of nodes.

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

/// The most faults of one kind that a storm has.
pub const FAULTS_MAX: usize = 10_000;

/// The faults of `[chaos]` for `seed`, each with a name (`chaos-crash-1`), a drawn time or step,
/// a named target and a drawn duration.
///
/// Each kind is planned inside `[budget]` by itself: crashes hold at most so many nodes at once, so
/// do cuts; pauses a minority.
#[must_use]
pub fn storm(scenario: &Scenario, roster: &Roster, seed: u64) -> Vec<Fault> {
    let heading = &scenario.scenario;
    let end = heading.duration.saturating_sub(heading.calm);
    let stage = Stage { roster, budget: &scenario.budget, seed, end };
    let chaos = &scenario.chaos;
    if chaos.swarm { chaos.swarm(seed).draw(&stage) } else { chaos.draw(&stage) }
}

/// Where faults are drawn: for whom, until when, and within which budget.
pub(crate) struct Stage<'a> {
    pub(crate) roster: &'a Roster,
    budget: &'a Budget,
    seed: u64,
    end: Span,
}

/// The links that a drawn fault strikes: all of a node, or one from a node to another.
pub(crate) struct Struck {
    pub(crate) nodes: Option<Target>,
    pub(crate) from: Option<Target>,
    pub(crate) to: Option<Target>,
}

impl Stage<'_> {
    /// Room for faults that make these claims.
    pub(crate) fn room(&self, claims: &[Claim]) -> Room<'_> {
        Room::new(self.roster, self.budget, claims)
    }

    /// The kinds of nodes of which the default budget lets a claim take none.
    pub(crate) fn spared(&self, claim: Claim) -> impl Iterator<Item = usize> {
        let by_default = self.budget.limit(claim).is_none();
        let none = move |(number, kind): &(usize, &str)| {
            by_default
                && !self.roster.is_client_kind(*number)
                && self.budget.most(claim, *number, kind, true, self.roster) == Some(0)
        };
        self.roster.kinds().enumerate().filter(none).map(|(number, _)| number)
    }

    /// The last moment at which a fault may begin.
    pub(crate) fn last_moment(&self) -> Span {
        self.end.saturating_sub(Span::nanos(1))
    }

    /// When the faults of a kind begin.
    pub(crate) fn arrivals(&self, kind: &str, mean: Span) -> Arrivals {
        let stream = Stream::named(self.seed, StreamKind::Chaos, kind);
        Arrivals { stream, mean, at: Span::ZERO, end: self.end, left: FAULTS_MAX }
    }

    /// Those of a kind's faults that together cost no more nodes for good than `[budget]` has room
    /// for, numbered anew.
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

    /// Faults that strike one node each, whoever else is struck.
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

    /// Faults that strike one node each, and never more than a minority at once.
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

    /// Faults that keep one node down each.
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

    /// Faults that strike links: those of at most a minority of the nodes at once.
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
            // Drawn even if there is no room, so that the next fault is the same.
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

    /// The links of a node: in two of four ways one between it and another, else all.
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

/// A drawn fault of which only the name is known, `count` others of its kind before it.
pub(crate) fn named(kind: &str, count: usize) -> Fault {
    Fault { name: format!("chaos-{kind}-{}", count + 1), ..Fault::default() }
}

/// A number below `count` by a word.
pub(crate) fn pick(word: u32, count: usize) -> usize {
    ((u64::from(word) * count as u64) >> 32) as usize
}
