//! The `exhaust` fault, during which real programs have no free file descriptor.

use super::{ActiveFault, FaultBehaviour, FaultContext, FaultGenerator, FaultyMachines, KindSpec};
use crate::base::units::{NonZeroSpan, Span, SpanRange, not_zero};
use crate::config::scenario::ScenarioError;
use crate::config::scenario::fault::Fault;
use crate::config::scenario::validate::TableValidator;
use crate::faults::chaos::{ChaosContext, Intensity};
use crate::faults::storm::ResolvedTargets;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Makes every syscall that would create a descriptor fail with `EMFILE`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Exhaust {}

impl FaultBehaviour for Exhaust {
    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        table.require_programs("exhaust")
    }

    fn inject(
        &self,
        targets: ResolvedTargets,
        cx: &mut FaultContext<'_>,
    ) -> Option<Box<dyn ActiveFault>> {
        Some(FaultyMachines::begin(targets.selected_nodes(), cx))
    }
}

/// `chaos.exhaust`: real programs temporarily run out of file descriptors.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ChaosExhaust {
    /// The mean time between two such faults (exponentially distributed).
    #[serde(deserialize_with = "not_zero")]
    #[schemars(with = "NonZeroSpan")]
    pub every: Span,
    /// How long each fault lasts.
    #[serde(rename = "for")]
    pub lasts: SpanRange,
}

impl FaultGenerator for ChaosExhaust {
    fn mean_interval(&self) -> Span {
        self.every
    }

    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        table.require_programs("exhaust")
    }

    fn generate(&self, context: &ChaosContext<'_>) -> Vec<Fault> {
        let fault = KindSpec::Exhaust(Exhaust::default()).into_fault();
        context.generate_node_faults("exhaust", self.every, self.lasts, |_| fault.clone())
    }

    fn with_intensity(mut self, intensity: Intensity) -> Self {
        self.every = intensity.scale_interval(self.every);
        self.lasts = intensity.lasts.scale_spans(self.lasts);
        self
    }
}
