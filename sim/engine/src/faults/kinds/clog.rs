//! The `clog` fault, which delays the transmission of messages until the fault ends.

use super::links::{LinkEndpoints, degrade_links, on_links};
use super::{ActiveFault, FaultBehaviour, FaultContext, FaultGenerator, TargetSpec};
use crate::base::units::{NonZeroSpan, Span, SpanRange, not_zero};
use crate::config::scenario::fault::{Fault, Target};
use crate::env::network::Degradation;
use crate::faults::chaos::{ChaosContext, Intensity, LinkTargets};
use crate::faults::storm::ResolvedTargets;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

on_links! {
    /// Clogs links: messages wait at the sender, and are transmitted when the fault ends.
    Clog {}
}

impl FaultBehaviour for Clog {
    fn target_spec(&self) -> TargetSpec<'_> {
        TargetSpec::Links(self.ends())
    }

    fn inject(
        &self,
        targets: ResolvedTargets,
        state: &mut FaultContext<'_>,
    ) -> Option<Box<dyn ActiveFault>> {
        let until = state.until;
        degrade_links(targets, state, Degradation::Clog { until })
    }
}

/// `chaos.clog`: temporarily clogs one link, or all links of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChaosClog {
    /// The mean time between two such faults (exponentially distributed).
    #[serde(deserialize_with = "not_zero")]
    #[schemars(with = "NonZeroSpan")]
    pub every: Span,
    /// How long each fault lasts.
    #[serde(rename = "for")]
    pub lasts: SpanRange,
}

impl FaultGenerator for ChaosClog {
    fn mean_interval(&self) -> Span {
        self.every
    }

    fn generate(&self, context: &ChaosContext<'_>) -> Vec<Fault> {
        context.generate_link_faults(
            "clog",
            self.every,
            self.lasts,
            |_, LinkTargets { nodes, from, to }| {
                let clog = Clog { from, to, between: None };
                Fault { nodes, clog: Some(clog), ..Fault::default() }
            },
        )
    }

    fn with_intensity(mut self, intensity: Intensity) -> Self {
        self.every = intensity.scale_interval(self.every);
        self.lasts = intensity.lasts.scale_spans(self.lasts);
        self
    }
}
