//! Partitions that change over time, such as the `flapping`, `rolling` and `swizzle` shapes.

use super::ClientSide;
use super::cuts::assign_two_sides;
use crate::base::ids::NodeId;
use crate::base::stream::Stream;
use crate::base::units::SpanRange;
use crate::env::network::Cut;
use crate::faults::kinds::{ActiveFault, FaultContext};
use crate::faults::storm::describe_cut;

/// An active partition, with its phase schedule if it changes over time.
pub(super) struct ActivePartition(pub(super) Option<PhaseSchedule>);

/// The timing and pattern of a partition that changes over time.
pub(super) struct PhaseSchedule {
    pub(super) period: SpanRange,
    pub(super) clients: ClientSide,
    pub(super) pattern: PhasePattern,
}

pub(super) enum PhasePattern {
    /// The partition is alternately applied and healed.
    Flapping { cut: Cut, healed: bool },
    /// Each node in `order` is isolated in turn.
    Rolling { order: Vec<NodeId>, next: usize },
    /// Some nodes of `pool` are cut off one by one, then reconnected one by one.
    Swizzle { pool: Vec<NodeId>, use_all: bool, to_cut: Vec<NodeId>, cut_off: Vec<NodeId> },
}

impl PhasePattern {
    /// Starts the first swizzle round, which isolates nodes one by one and then reconnects them.
    /// The last node of `pool` is already isolated.
    pub(super) fn start_swizzle(
        pool: Vec<NodeId>,
        use_all: bool,
        rng: &mut Stream,
    ) -> PhasePattern {
        let mut to_cut = choose_swizzle_nodes(&pool, use_all, rng);
        let cut_off = to_cut.pop().into_iter().collect();
        PhasePattern::Swizzle { pool, use_all, to_cut, cut_off }
    }

    /// Advances to the next phase and returns it.
    fn next_phase(&mut self, rng: &mut Stream) -> PartitionPhase {
        match self {
            PhasePattern::Flapping { cut, healed } => {
                *healed = !*healed;
                if *healed {
                    PartitionPhase::Isolate(Vec::new())
                } else {
                    PartitionPhase::Cut(cut.clone())
                }
            }
            PhasePattern::Rolling { order, next } => {
                let node = order[*next];
                *next = (*next + 1) % order.len();
                PartitionPhase::Isolate(vec![node])
            }
            PhasePattern::Swizzle { pool, use_all, to_cut, cut_off } => {
                if let Some(node) = to_cut.pop() {
                    cut_off.push(node);
                } else if !cut_off.is_empty() {
                    cut_off.swap_remove(rng.below(cut_off.len() as u64) as usize);
                }
                if to_cut.is_empty() && cut_off.is_empty() {
                    rng.shuffle(pool);
                    *to_cut = choose_swizzle_nodes(pool, *use_all, rng);
                }
                PartitionPhase::Isolate(cut_off.clone())
            }
        }
    }
}

/// One phase of a partition that changes over time.
enum PartitionPhase {
    Cut(Cut),
    /// The listed nodes are separated from the others. An empty list means the network is healed.
    Isolate(Vec<NodeId>),
}

/// Returns the nodes to cut off in one swizzle round: a random suffix of `pool`, or the entire pool
/// if `use_all` is true.
fn choose_swizzle_nodes(pool: &[NodeId], use_all: bool, rng: &mut Stream) -> Vec<NodeId> {
    let first = rng.below(pool.len() as u64) as usize;
    pool[if use_all { 0 } else { first }..].to_vec()
}

impl PhaseSchedule {
    pub(super) fn schedule_next_phase(&self, cx: &mut FaultContext<'_>) {
        let after = cx.effect_stream.span(self.period);
        cx.set_alarm(after, 0);
    }

    /// Advances to the next phase and returns its cut, or `None` if the network is healed.
    fn next_cut(&mut self, cx: &mut FaultContext<'_>) -> Option<Cut> {
        match self.pattern.next_phase(cx.target_stream) {
            PartitionPhase::Cut(cut) => Some(cut),
            PartitionPhase::Isolate(nodes) if nodes.is_empty() => None,
            PartitionPhase::Isolate(nodes) => {
                Some(Cut::between(assign_two_sides(cx.system, &nodes, self.clients)))
            }
        }
    }
}

impl ActiveFault for ActivePartition {
    fn on_alarm(&mut self, _: u32, cx: &mut FaultContext<'_>) -> bool {
        let Some(schedule) = &mut self.0 else { return false };
        let next = schedule.next_cut(cx);
        cx.system.network_mut().heal(cx.fault_index);
        let description = match &next {
            Some(cut) => describe_cut(cx.system, cut),
            None => "whole".to_string(),
        };
        if let Some(cut) = next {
            cx.system.network_mut().partition(cx.fault_index, cut);
        }
        cx.record_phase_change(format_args!("{description}"));
        schedule.schedule_next_phase(cx);
        false
    }

    fn end(&mut self, cx: &mut FaultContext<'_>) {
        cx.system.network_mut().heal(cx.fault_index);
    }
}
