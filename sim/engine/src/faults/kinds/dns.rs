//! The `dns` fault: the name lookups of real programs fail, are slow or return old addresses.

use super::{ActiveFault, FaultBehaviour, FaultContext, FaultGenerator, FaultyMachines, KindSpec};
use crate::base::ids::NodeId;
use crate::base::units::{NonZeroSpan, Ratio, Span, SpanRange, not_zero};
use crate::config::scenario::ScenarioError;
use crate::config::scenario::fault::{Fault, Target};
use crate::config::scenario::validate::TableValidator;
use crate::faults::chaos::{ChaosContext, Intensity, named_fault};
use crate::faults::storm::ResolvedTargets;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Disturbs the name lookups of the targeted nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct Dns {
    /// The share of queries that are answered with SERVFAIL.
    pub fail: Ratio,
    /// How late an answer is, sampled for each query.
    pub delay: SpanRange,
    /// Whether answers keep the addresses that names had when the fault began.
    pub stale: bool,
}

impl FaultBehaviour for Dns {
    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        table.require_programs("dns")?;
        if *self == Dns::default() {
            return table.value_error(&[], "`dns` does nothing; set `fail`, `delay` or `stale`");
        }
        Ok(())
    }

    fn magnitude(&self) -> Option<String> {
        let parts = [
            (self.fail != Ratio::ZERO).then(|| format!("{} fail", self.fail)),
            (self.delay.high != Span::ZERO).then(|| format!("{} late", self.delay)),
            self.stale.then(|| "stale".to_string()),
        ];
        Some(parts.into_iter().flatten().collect::<Vec<_>>().join(", "))
    }

    fn inject(
        &self,
        targets: ResolvedTargets,
        cx: &mut FaultContext<'_>,
    ) -> Option<Box<dyn ActiveFault>> {
        Some(FaultyMachines::begin(targets.selected_nodes(), cx))
    }
}

/// `chaos.dns`: the lookups of a random node or client program fail, are slow or are stale.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ChaosDns {
    /// The mean time between two such faults (exponentially distributed).
    #[serde(deserialize_with = "not_zero")]
    #[schemars(with = "NonZeroSpan")]
    pub every: Span,
    /// How long each fault lasts.
    #[serde(rename = "for")]
    pub lasts: SpanRange,
    /// The share of queries that are answered with SERVFAIL.
    #[serde(default)]
    pub fail: Ratio,
    /// How late an answer is, sampled for each query.
    #[serde(default)]
    pub delay: SpanRange,
    /// Whether answers keep the addresses that names had when the fault began.
    #[serde(default)]
    pub stale: bool,
}

impl ChaosDns {
    fn table(&self) -> Dns {
        Dns { fail: self.fail, delay: self.delay, stale: self.stale }
    }
}

impl FaultGenerator for ChaosDns {
    fn mean_interval(&self) -> Span {
        self.every
    }

    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        self.table().validate(table)
    }

    fn generate(&self, context: &ChaosContext<'_>) -> Vec<Fault> {
        let roster = context.roster;
        let is_target = |node: &NodeId| !roster.is_spare(*node) && !context.spared.contains(node);
        let nodes: Vec<NodeId> = roster.nodes().filter(is_target).collect();
        if nodes.is_empty() {
            return Vec::new();
        }
        let mut arrivals = context.arrivals("dns", self.every);
        let mut faults = Vec::new();
        while let Some(at) = arrivals.next() {
            let lasts = arrivals.sample_duration(self.lasts);
            let node = nodes[arrivals.stream.below(nodes.len() as u64) as usize];
            faults.push(Fault {
                name: named_fault("dns", faults.len()).name,
                at: Some(SpanRange::exactly(at)),
                lasts: Some(SpanRange::exactly(lasts)),
                nodes: Some(Target::One(roster.name(node))),
                ..KindSpec::Dns(self.table()).into_fault()
            });
        }
        faults
    }

    fn with_intensity(mut self, intensity: Intensity) -> Self {
        self.every = intensity.scale_interval(self.every);
        self.lasts = intensity.lasts.scale_spans(self.lasts);
        self.fail = intensity.severity.scale_ratio(self.fail);
        self.delay = intensity.severity.scale_spans(self.delay);
        self
    }
}
