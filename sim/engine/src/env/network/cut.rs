//! Cuts: the sets of links that active partitions block.
//!
//! A cut stores one label, position or bitmask per participant, plus a rule that compares two of
//! them. Its memory use is therefore linear in the number of participants, however many links it
//! blocks.

use crate::base::stream::philox_hash;
use crate::base::units::Ratio;

/// The set of links blocked by an active partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cut(CutRule);

#[derive(Clone, Debug, PartialEq, Eq)]
enum CutRule {
    /// A bitmask of sides for each participant (nodes first, then clients). Two participants that
    /// share no side cannot reach each other.
    Sides(Vec<u32>),
    /// Like `Sides`, but only messages from the first side to the second are lost.
    OneWay(Vec<u32>),
    /// The nodes form a ring and reach only their nearest neighbours.
    Ring(Ring),
    /// Each link is blocked or left open independently.
    Graph(Graph),
}

/// The side bitmask of a participant that is on every side.
#[doc(hidden)]
pub const ALL_SIDES: u32 = u32::MAX;

/// The position of a participant that can reach all others.
#[doc(hidden)]
pub const EVERYWHERE: u32 = u32::MAX;

/// The maximum number of groups in a cut. Each group is labelled with a letter from A to Z.
pub const GROUPS_MAX: usize = 26;

/// A ring of nodes in which every node reaches a different majority.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ring {
    /// Each participant's position in the ring. A client has the position of a node, or
    /// [`EVERYWHERE`].
    pub places: Vec<u32>,
    /// The number of positions in the ring.
    pub size: u32,
}

impl Ring {
    /// Returns true if the link is blocked. A node reaches just enough neighbours on each side to
    /// form a majority. With three nodes, that rule would block nothing, so one link is blocked as
    /// a special case.
    fn blocks(&self, from: usize, to: usize) -> bool {
        let (from, to) = (position_of(&self.places, from), position_of(&self.places, to));
        if from == EVERYWHERE || to == EVERYWHERE {
            return false;
        }
        let distance = from.abs_diff(to);
        if self.size <= 3 {
            return self.size == 3 && distance == 2;
        }
        let majority = self.size / 2 + 1;
        distance.min(self.size - distance) > majority / 2
    }
}

/// A partition that blocks randomly chosen links in both directions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Graph {
    /// For each participant, the node whose connectivity it shares. A node maps to itself, and a
    /// client maps to a node or to [`EVERYWHERE`].
    pub places: Vec<u32>,
    /// The hash key that determines which links are blocked.
    pub key: u64,
    /// The fraction of links that are blocked.
    pub share: Ratio,
    /// Each node's parent in a spanning tree whose links are never blocked. Empty if the graph need
    /// not stay connected.
    pub parents: Vec<u32>,
}

impl Graph {
    fn blocks(&self, from: usize, to: usize) -> bool {
        let (from, to) = (position_of(&self.places, from), position_of(&self.places, to));
        if from == EVERYWHERE || to == EVERYWHERE || from == to {
            return false;
        }
        let parent = |node: u32| self.parents.get(node as usize).copied();
        if parent(from) == Some(to) || parent(to) == Some(from) {
            return false;
        }
        let (low, high) = (from.min(to), from.max(to));
        self.share.sample_bool(philox_hash([low, high, 0, 0], self.key)[0])
    }
}

/// Returns a participant's position. Unlisted participants, such as the operator, reach all others.
fn position_of(positions: &[u32], participant: usize) -> u32 {
    positions.get(participant).copied().unwrap_or(EVERYWHERE)
}

impl Cut {
    /// Creates a cut between sides, given one bitmask of sides per participant.
    #[must_use]
    pub fn between(sides: Vec<u32>) -> Cut {
        Cut(CutRule::Sides(sides))
    }

    /// Creates a cut that blocks only messages from side 1 to side 2.
    #[must_use]
    pub fn one_way(sides: Vec<u32>) -> Cut {
        Cut(CutRule::OneWay(sides))
    }

    /// Creates a cut that leaves the nodes connected in a ring.
    #[must_use]
    pub fn ring(ring: Ring) -> Cut {
        Cut(CutRule::Ring(ring))
    }

    /// Creates a cut that blocks randomly chosen links.
    #[must_use]
    pub fn graph(graph: Graph) -> Cut {
        Cut(CutRule::Graph(graph))
    }

    /// Returns true if messages from `from` to `to` are blocked. Both are participant indices.
    #[must_use]
    pub fn blocks(&self, from: usize, to: usize) -> bool {
        let side = |sides: &[u32], at: usize| sides.get(at).copied().unwrap_or(ALL_SIDES);
        match &self.0 {
            CutRule::Sides(sides) => side(sides, from) & side(sides, to) == 0,
            CutRule::OneWay(sides) => side(sides, from) == 1 && side(sides, to) == 2,
            CutRule::Ring(ring) => ring.blocks(from, to),
            CutRule::Graph(graph) => graph.blocks(from, to),
        }
    }

    /// Returns true if only one direction is blocked.
    #[must_use]
    pub fn is_one_way(&self) -> bool {
        matches!(self.0, CutRule::OneWay(_))
    }

    /// Returns true if the cut divides participants into sides, unlike a ring or a graph.
    #[must_use]
    pub fn has_sides(&self) -> bool {
        matches!(self.0, CutRule::Sides(_) | CutRule::OneWay(_))
    }

    /// Returns the bitmask of the sides that a participant is on.
    #[must_use]
    pub(crate) fn side_mask(&self, participant: usize) -> u32 {
        let (CutRule::Sides(sides) | CutRule::OneWay(sides)) = &self.0 else { return ALL_SIDES };
        sides.get(participant).copied().unwrap_or(ALL_SIDES)
    }

    /// Returns the labels (`A`, `B`, …) of a participant's sides. The string is empty if the
    /// participant is on every side or the cut has no sides.
    #[must_use]
    pub fn side_labels(&self, participant: usize) -> String {
        let (CutRule::Sides(sides) | CutRule::OneWay(sides)) = &self.0 else {
            return String::new();
        };
        let side = sides.get(participant).copied().unwrap_or(ALL_SIDES);
        if side == ALL_SIDES {
            return String::new();
        }
        (0..GROUPS_MAX as u8)
            .filter(|bit| side >> bit & 1 == 1)
            .map(|bit| char::from(b'A' + bit))
            .collect()
    }
}
