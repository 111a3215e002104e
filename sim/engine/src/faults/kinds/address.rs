//! The `address` fault: real programs restart with a new IP address, as a pod does. Their DNS
//! records are updated after a delay.

use super::crash::select_group;
use super::{ActiveFault, Extent, FaultBehaviour, FaultContext, FaultGenerator, KindSpec};
use crate::api::machine::FaultPhase;
use crate::base::ids::NodeId;
use crate::base::units::{NonZeroSpan, Span, SpanRange, not_zero};
use crate::config::scenario::ScenarioError;
use crate::config::scenario::budget::BudgetCategory;
use crate::config::scenario::fault::{Fault, Target};
use crate::config::scenario::tree::steps;
use crate::config::scenario::validate::TableValidator;
use crate::faults::chaos::{ChaosContext, Intensity, named_fault};
use crate::faults::storm::ResolvedTargets;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A clean restart with the same disk and a new IP address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct Address {
    /// How long a node stays down.
    pub down: SpanRange,
    /// How long a node's name still resolves to the old address after the node has restarted.
    pub dns_delay: SpanRange,
    /// Whether a connection to the old address fails after 3s, as on a Docker bridge.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unreachable: bool,
}

impl Default for Address {
    fn default() -> Address {
        Address {
            down: SpanRange::exactly(Span::secs(1)),
            dns_delay: SpanRange::default(),
            unreachable: false,
        }
    }
}

impl FaultBehaviour for Address {
    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        table.require_programs("address")?;
        table.reject_for_key()
    }

    fn budget_claims(&self) -> &'static [BudgetCategory] {
        &[BudgetCategory::Down]
    }

    fn duration(&self, _: Option<SpanRange>) -> Option<SpanRange> {
        None
    }

    fn ends_on_completion(&self) -> bool {
        true
    }

    fn magnitude(&self) -> Option<String> {
        Some(format!("down for {}, name follows after {}", self.down, self.dns_delay))
    }

    fn inject(
        &self,
        targets: ResolvedTargets,
        cx: &mut FaultContext<'_>,
    ) -> Option<Box<dyn ActiveFault>> {
        let nodes = targets.selected_nodes().iter().map(|node| (*node, Stage::Stopping)).collect();
        let mut active = ActiveAddress { table: self.clone(), nodes };
        for (alarm, node) in (0..).zip(targets.selected_nodes()) {
            if !cx.system.request_stop(*node, cx.fault_index, alarm, cx.cause) {
                cx.system.stop(*node, cx.cause);
                cx.system.hold(*node, cx.fault_index);
                active.on_alarm(alarm, cx);
            }
        }
        Some(Box::new(active))
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Stopping,
    Down,
    /// The node runs with its new address, but its name still resolves to the old address.
    Unpublished,
    Done,
}

struct ActiveAddress {
    table: Address,
    /// Each node and its stage. An alarm's number is an index into this list.
    nodes: Vec<(NodeId, Stage)>,
}

impl ActiveFault for ActiveAddress {
    fn on_alarm(&mut self, alarm: u32, cx: &mut FaultContext<'_>) -> bool {
        let (node, stage) = &mut self.nodes[alarm as usize];
        *stage = match stage {
            Stage::Stopping => {
                cx.notify_machines(&[*node], FaultPhase::Begin);
                let down = cx.effect_stream.span(self.table.down);
                cx.set_alarm(down, alarm);
                Stage::Down
            }
            Stage::Down => {
                // Set the alarm first, so that with zero delay DNS is updated before the boot.
                let delay = cx.effect_stream.span(self.table.dns_delay);
                cx.set_alarm(delay, alarm);
                cx.system.release(*node, cx.fault_index, cx.cause);
                Stage::Unpublished
            }
            Stage::Unpublished | Stage::Done => {
                let name = cx.system.roster().name(*node);
                cx.record_phase_change(format_args!("the name {name} has its new address"));
                cx.notify_machines(&[*node], FaultPhase::End);
                Stage::Done
            }
        };
        self.nodes.iter().all(|(_, stage)| *stage == Stage::Done)
    }

    fn end(&mut self, cx: &mut FaultContext<'_>) {
        for (node, stage) in &self.nodes {
            if matches!(stage, Stage::Down | Stage::Unpublished) {
                cx.notify_machines(&[*node], FaultPhase::End);
            }
            if matches!(stage, Stage::Stopping | Stage::Down) {
                cx.system.release(*node, cx.fault_index, cx.cause);
            }
        }
    }
}

/// `chaos.address`: nodes restart with new addresses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ChaosAddress {
    /// The mean time between two such faults (exponentially distributed).
    #[serde(deserialize_with = "not_zero")]
    #[schemars(with = "NonZeroSpan")]
    pub every: Span,
    /// How long a node stays down.
    pub down: SpanRange,
    /// How long a node's name still resolves to the old address after the node has restarted.
    #[serde(default)]
    pub dns_delay: SpanRange,
    /// Whether a connection to the old address fails after 3s, as on a Docker bridge.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unreachable: bool,
    /// The possible scopes of a fault, one of which is chosen at random each time. Default: one
    /// node. More than a minority needs a `[budget]` that allows it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub whom: Vec<Extent>,
}

impl FaultGenerator for ChaosAddress {
    fn mean_interval(&self) -> Span {
        self.every
    }

    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        table.require_programs("address")?;
        match self.whom.iter().position(|extent| *extent == Extent::Zone) {
            Some(index) => table.require_zones(&steps!["whom", index]),
            None => Ok(()),
        }
    }

    fn generate(&self, context: &ChaosContext<'_>) -> Vec<Fault> {
        let mut arrivals = context.arrivals("address", self.every);
        let mut capacity = context.capacity(&[BudgetCategory::Down]);
        let mut faults = Vec::new();
        while let Some(at) = arrivals.next() {
            let down = arrivals.sample_duration(self.down);
            let dns_delay = SpanRange::exactly(arrivals.sample_duration(self.dns_delay));
            let extent = arrivals.stream.below(self.whom.len().max(1) as u64) as usize;
            let extent = self.whom.get(extent).copied().unwrap_or(Extent::Node);
            let random_bits = arrivals.stream.next_u32();
            let target = if let Some((target, nodes)) = select_group(context, extent, random_bits) {
                capacity.acquire_all(&nodes, at, at + down).then_some(target)
            } else {
                let node = capacity.acquire_any(random_bits, at, at + down);
                node.map(|node| Target::One(context.roster.name(node)))
            };
            let Some(target) = target else { continue };
            let address = Address {
                down: SpanRange::exactly(down),
                dns_delay,
                unreachable: self.unreachable,
            };
            faults.push(Fault {
                name: named_fault("address", faults.len()).name,
                at: Some(SpanRange::exactly(at)),
                nodes: Some(target),
                ..KindSpec::Address(address).into_fault()
            });
        }
        faults
    }

    fn with_intensity(mut self, intensity: Intensity) -> Self {
        self.every = intensity.scale_interval(self.every);
        self.down = intensity.lasts.scale_spans(self.down);
        self.dns_delay = intensity.severity.scale_spans(self.dns_delay);
        self
    }
}
