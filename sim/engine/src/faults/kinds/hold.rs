//! The `hold` fault, which buffers messages at the receiving end of a link and delivers them in a
//! burst when the fault ends.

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
    /// Buffers messages at the receiving end of links. When the fault ends, they are delivered in
    /// one burst, in the order in which they were sent.
    Hold {}
}

impl FaultBehaviour for Hold {
    fn target_spec(&self) -> TargetSpec<'_> {
        TargetSpec::Links(self.ends())
    }

    fn inject(
        &self,
        targets: ResolvedTargets,
        state: &mut FaultContext<'_>,
    ) -> Option<Box<dyn ActiveFault>> {
        let until = state.until;
        degrade_links(targets, state, Degradation::Hold { until })
    }
}

/// `chaos.hold`: buffers the messages on one link, or on all links of a node, and then delivers
/// them in a burst.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChaosHold {
    /// The mean time between two such faults (exponentially distributed).
    #[serde(deserialize_with = "not_zero")]
    #[schemars(with = "NonZeroSpan")]
    pub every: Span,
    /// How long each fault lasts.
    #[serde(rename = "for")]
    pub lasts: SpanRange,
}

impl FaultGenerator for ChaosHold {
    fn mean_interval(&self) -> Span {
        self.every
    }

    fn generate(&self, context: &ChaosContext<'_>) -> Vec<Fault> {
        context.generate_link_faults(
            "hold",
            self.every,
            self.lasts,
            |_, LinkTargets { nodes, from, to }| {
                let hold = Hold { from, to, between: None };
                Fault { nodes, hold: Some(hold), ..Fault::default() }
            },
        )
    }

    fn with_intensity(mut self, intensity: Intensity) -> Self {
        self.every = intensity.scale_interval(self.every);
        self.lasts = intensity.lasts.scale_spans(self.lasts);
        self
    }
}
