//! The `slow` fault: slows down the CPU, the disk or both on selected nodes.

use super::{ActiveFault, FaultBehaviour, FaultContext, FaultGenerator};
use crate::base::ids::NodeId;
use crate::base::units::{FACTOR_ONE, FactorRange, NonZeroSpan, Span, SpanRange, not_zero};
use crate::config::scenario::ScenarioError;
use crate::config::scenario::fault::Fault;
use crate::config::scenario::validate::TableValidator;
use crate::env::slowness::Slowness;
use crate::faults::chaos::{ChaosContext, Intensity};
use crate::faults::storm::{ResolvedTargets, System};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Slows down nodes. Ranges are sampled separately for each node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Slow {
    /// The factor by which the node's CPU work takes longer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpu: Option<FactorRange>,
    /// The factor by which the node's disk operations take longer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk: Option<FactorRange>,
}

const MISSING_FACTOR_ERROR: &str = "expected `cpu`, `disk` or both";

/// The slowdowns of all active `slow` faults. If faults overlap, the largest factor applies.
/// Multiplying the factors instead could keep a sync running long after the fault phase ends.
#[derive(Debug, Default)]
pub(crate) struct ActiveSlowdowns(Vec<NodeSlowdown>);

/// The slowdown that one fault applies to one node.
#[derive(Clone, Copy, Debug)]
struct NodeSlowdown {
    fault: u32,
    node: NodeId,
    slowness: Slowness,
}

impl ActiveSlowdowns {
    fn apply_to_node(&self, system: &mut dyn System, node: NodeId) {
        let slowdowns = self.0.iter().filter(|slowdown| slowdown.node == node);
        system.set_slowness(node, &slowdowns.map(|slowdown| slowdown.slowness).collect::<Vec<_>>());
    }
}

/// An active `slow` fault and the nodes that it affects.
struct ActiveSlowFault(Vec<NodeId>);

impl FaultBehaviour for Slow {
    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        if *self == Slow::default() { table.value_error(&[], MISSING_FACTOR_ERROR) } else { Ok(()) }
    }

    fn magnitude(&self) -> Option<String> {
        super::magnitude::describe_table(serde_json::to_value(self))
    }

    fn inject(
        &self,
        targets: ResolvedTargets,
        cx: &mut FaultContext<'_>,
    ) -> Option<Box<dyn ActiveFault>> {
        for node in targets.selected_nodes() {
            let cpu = self.cpu.map_or(FACTOR_ONE, |range| cx.effect_stream.factor(range));
            let disk = self.disk.map_or(FACTOR_ONE, |range| cx.effect_stream.factor(range));
            let slowness = Slowness { cpu, disk, until: cx.until };
            cx.slowdowns.0.push(NodeSlowdown { fault: cx.fault_index, node: *node, slowness });
            cx.slowdowns.apply_to_node(cx.system, *node);
        }
        Some(Box::new(ActiveSlowFault(targets.selected_nodes().to_vec())))
    }
}

impl ActiveFault for ActiveSlowFault {
    fn end(&mut self, cx: &mut FaultContext<'_>) {
        cx.slowdowns.0.retain(|slowdown| slowdown.fault != cx.fault_index);
        for node in &self.0 {
            cx.slowdowns.apply_to_node(cx.system, *node);
        }
    }
}

/// `chaos.slow`: nodes slow down temporarily, one at a time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChaosSlow {
    /// The mean time between two slowdowns (exponentially distributed).
    #[serde(deserialize_with = "not_zero")]
    #[schemars(with = "NonZeroSpan")]
    pub every: Span,
    /// How long each fault lasts.
    #[serde(rename = "for")]
    pub lasts: SpanRange,
    /// The factor by which a node's CPU work takes longer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu: Option<FactorRange>,
    /// The factor by which a node's disk operations take longer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk: Option<FactorRange>,
}

impl FaultGenerator for ChaosSlow {
    fn mean_interval(&self) -> Span {
        self.every
    }

    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        let is_empty = self.cpu.is_none() && self.disk.is_none();
        if is_empty { table.value_error(&[], MISSING_FACTOR_ERROR) } else { Ok(()) }
    }

    fn generate(&self, stage: &ChaosContext<'_>) -> Vec<Fault> {
        stage.generate_node_faults("slow", self.every, self.lasts, |stream| {
            let mut factor = |range| FactorRange::exactly(stream.factor(range));
            let (cpu, disk) = (self.cpu.map(&mut factor), self.disk.map(&mut factor));
            Fault { slow: Some(Slow { cpu, disk }), ..Fault::default() }
        })
    }

    fn with_intensity(self, intensity: Intensity) -> Self {
        let Intensity { lasts, severity: worse, .. } = intensity;
        ChaosSlow {
            every: intensity.scale_interval(self.every),
            lasts: lasts.scale_spans(self.lasts),
            cpu: self.cpu.map(|factor| worse.scale_factors(factor)),
            disk: self.disk.map(|factor| worse.scale_factors(factor)),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::faults::storm::run_faults_on_mock;
    use expect_test::expect;

    #[test]
    fn overlapping_slow_faults_use_largest_factor() {
        let transcript = run_faults_on_mock(
            "[[faults]]
            at = '1s'
            for = '5s'
            nodes = 'n1'
            slow = { cpu = '2x' }
            [[faults]]
            at = '2s'
            for = '1s'
            nodes = 'n1'
            slow = { cpu = '3x', disk = '9x' }",
        );
        expect![[r#"
            1s: slow n1: cpu 2x
            1s: n1 takes 2000/1000 of its time, its disk 1000/1000
            2s: slow n1: cpu 3x, disk 9x
            2s: n1 takes 3000/1000 of its time, its disk 9000/1000
            3s: slow ends: n1
            3s: n1 takes 2000/1000 of its time, its disk 1000/1000
            6s: slow ends: n1
            6s: n1 takes 1000/1000 of its time, its disk 1000/1000
        "#]]
        .assert_eq(&transcript);
    }
}
