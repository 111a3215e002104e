//! Generates random partitions for `[chaos]`.

use super::{ClientSide, Partition, Shape};
use crate::base::ids::NodeId;
use crate::base::stream::Stream;
use crate::base::units::{NonZeroSpan, Span, SpanRange, not_zero};
use crate::config::scenario::ScenarioError;
use crate::config::scenario::budget::BudgetCategory;
use crate::config::scenario::fault::{Fault, Target};
use crate::config::scenario::tree::steps;
use crate::config::scenario::validate::TableValidator;
use crate::faults::chaos::{Arrivals, Capacity, ChaosContext, Intensity, named_fault, pick_index};
use crate::faults::kinds::FaultGenerator;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// `chaos.partition`: temporary network partitions.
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
    /// The shapes to choose from. Default: all shapes that the cluster supports.
    #[serde(default)]
    pub shapes: Vec<Shape>,
    /// The duration of each phase of `flapping`, `rolling` and `swizzle`. Default: 100 ms to 1 s.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "not_zero")]
    pub period: Option<SpanRange>,
    /// Which nodes the clients can still reach.
    #[serde(default)]
    pub clients: ClientSide,
}

impl FaultGenerator for ChaosPartition {
    fn mean_interval(&self) -> Span {
        self.every
    }

    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        match self.shapes.iter().position(|shape| *shape == Shape::Zone) {
            Some(index) => table.require_zones(&steps!["shapes", index]),
            None => Ok(()),
        }
    }

    /// Generates the partitions, isolating at most a minority of each node kind at a time. Ring and
    /// graph partitions do not isolate specific nodes, so they are generated only for times at
    /// which no node is isolated.
    fn generate(&self, stage: &ChaosContext<'_>) -> Vec<Fault> {
        let mut arrivals = stage.arrivals("partition", self.every);
        let zones = !stage.roster.zones().is_empty();
        let all = Shape::ALL.into_iter().filter(|shape| zones || *shape != Shape::Zone);
        let all: Vec<Shape> = all.collect();
        let shapes = if self.shapes.is_empty() { &all } else { &self.shapes };
        let mut budget = stage.capacity(&[BudgetCategory::Cut]);
        let mut faults = Vec::new();
        while let Some(at) = arrivals.next() {
            let lasts = arrivals.sample_duration(self.lasts);
            let shape = shapes[arrivals.stream.below(shapes.len() as u64) as usize];
            let Some(mut partition) =
                generate_partition(stage, shape, &mut arrivals, &mut budget, at, at + lasts)
            else {
                continue;
            };
            partition.clients = self.clients;
            if partition.phase_duration().is_some() {
                partition.period = self.period;
            }
            faults.push(Fault {
                at: Some(SpanRange::exactly(at)),
                lasts: Some(SpanRange::exactly(lasts)),
                partition: Some(partition),
                ..named_fault("partition", faults.len())
            });
        }
        faults
    }

    fn with_intensity(mut self, intensity: Intensity) -> Self {
        self.every = intensity.scale_interval(self.every);
        self.lasts = intensity.lasts.scale_spans(self.lasts);
        self
    }
}

/// Generates a partition of the given shape, or returns `None` if the budget does not allow it.
fn generate_partition(
    stage: &ChaosContext<'_>,
    shape: Shape,
    arrivals: &mut Arrivals,
    budget: &mut Capacity<'_>,
    at: Span,
    until: Span,
) -> Option<Partition> {
    let roster = stage.roster;
    let bits = arrivals.stream.next_u32();
    let outbound = arrivals.stream.below(2) == 1;
    let name = |node: &NodeId| roster.name(*node);
    let reserve_one =
        |budget: &mut Capacity<'_>| budget.acquire_any(bits, at, until).map(|node| name(&node));
    let shape_among = |names: Vec<String>| {
        let among = (!names.is_empty()).then_some(Target::Many(names))?;
        Some(Partition { among: Some(among), ..Partition::from_shape(shape) })
    };
    let isolate = |selector: String| {
        Some(Partition { isolate: Some(Target::One(selector)), ..Partition::default() })
    };
    match shape {
        Shape::Halves | Shape::RandomSplit | Shape::Minority | Shape::Bridge => {
            let cut = budget.acquire_minority(&mut arrivals.stream, at, until);
            generate_two_sided_partition(stage, shape, cut, bits, &mut arrivals.stream)
        }
        Shape::OneWay => Some(one_way_partition(reserve_one(budget)?, outbound)),
        Shape::OneWaySend => Some(one_way_partition(reserve_one(budget)?, true)),
        Shape::OneWayReceive => Some(one_way_partition(reserve_one(budget)?, false)),
        Shape::IsolateOne => isolate(reserve_one(budget)?),
        Shape::Flapping => shape_among(vec![reserve_one(budget)?]),
        Shape::Swizzle => {
            let cut = budget.acquire_minority(&mut arrivals.stream, at, until);
            shape_among(cut.iter().map(name).collect())
        }
        Shape::Rolling => {
            let nodes = budget.acquire_all_one_at_a_time(at, until)?;
            shape_among(nodes.iter().map(name).collect())
        }
        // These shapes affect every node, so they cannot honour `budget.spare`.
        Shape::MajoritiesRing | Shape::RandomGraph if !stage.spared.is_empty() => None,
        Shape::MajoritiesRing | Shape::RandomGraph => {
            budget.acquire_exclusive(at, until).then(|| Partition::from_shape(shape))
        }
        Shape::Zone => {
            let zone = pick_index(bits, roster.zones().len());
            if !budget.acquire_all(&roster.zone_members(zone), at, until) {
                return None;
            }
            isolate(roster.zones()[zone].clone())
        }
    }
}

/// Generates a partition between the minority `cut` (or a subset of it) and the other nodes. For
/// the `bridge` shape, one node is on both sides.
fn generate_two_sided_partition(
    stage: &ChaosContext<'_>,
    shape: Shape,
    mut cut: Vec<NodeId>,
    bits: u32,
    stream: &mut Stream,
) -> Option<Partition> {
    let roster = stage.roster;
    let mut sides = [Vec::new(), vec!["others".to_string()]];
    match shape {
        Shape::Bridge => {
            let rest = roster.servers().filter(|node| !roster.is_spare(*node));
            let rest: Vec<NodeId> = rest.filter(|node| !cut.contains(node)).collect();
            let bridge = if rest.is_empty() {
                // The budget allows all nodes to be isolated, so none is left over as the bridge.
                // Choose one of them as the bridge, and isolate half of the rest.
                let bridge = cut.remove(pick_index(bits, cut.len()));
                stream.shuffle(&mut cut);
                cut.truncate(cut.len() / 2);
                bridge
            } else {
                rest[pick_index(bits, rest.len())]
            };
            let bridge = roster.name(bridge);
            sides.iter_mut().for_each(|side| side.push(bridge.clone()));
        }
        Shape::RandomSplit | Shape::Minority if !cut.is_empty() => {
            stream.shuffle(&mut cut);
            cut.truncate(1 + pick_index(bits, cut.len()));
        }
        _ => {}
    }
    let names = cut.iter().map(|node| roster.name(*node));
    sides[0].extend(names);
    (!cut.is_empty()).then(|| Partition { groups: sides.to_vec(), ..Partition::default() })
}

/// Returns a partition that blocks the named node's outbound messages if `outbound` is true, or
/// else its inbound messages.
fn one_way_partition(name: String, outbound: bool) -> Partition {
    let (names, others) = (vec![name], vec!["others".to_string()]);
    let one_way = if outbound { vec![names, others] } else { vec![others, names] };
    Partition { one_way, ..Partition::default() }
}
