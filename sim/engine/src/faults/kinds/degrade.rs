//! The `degrade` fault, which temporarily lowers the quality of links.

use super::links::{LinkEndpoints, degrade_links, on_links};
use super::{ActiveFault, FaultBehaviour, FaultContext, FaultGenerator, TargetSpec};
use crate::base::stream::Stream;
use crate::base::units::{NonZeroSpan, Ratio, Span, SpanRange, not_zero};
use crate::config::scenario::ScenarioError;
use crate::config::scenario::fault::{Fault, Target};
use crate::config::scenario::tables::{Bandwidth, Latency, Reordering};
use crate::config::scenario::validate::TableValidator;
use crate::env::network::{Degradation, LinkOverrides};
use crate::faults::chaos::{ChaosContext, Intensity, LinkTargets};
use crate::faults::storm::ResolvedTargets;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

on_links! {
    /// Degrades links. Omitted keys leave the link's setting unchanged.
    Degrade {
        /// One-way latency.
        #[serde(skip_serializing_if = "Option::is_none")]
        latency: Option<Latency>,
        /// The share of messages lost.
        #[serde(skip_serializing_if = "Option::is_none")]
        loss: Option<Ratio>,
        /// The share of messages that arrive twice.
        #[serde(skip_serializing_if = "Option::is_none")]
        duplication: Option<Ratio>,
        /// Delays some messages so that later messages overtake them.
        #[serde(skip_serializing_if = "Option::is_none")]
        reordering: Option<Reordering>,
        /// The share of messages corrupted.
        #[serde(skip_serializing_if = "Option::is_none")]
        corruption: Option<Ratio>,
        /// The bandwidth of each link.
        #[serde(skip_serializing_if = "Option::is_none")]
        bandwidth: Option<Bandwidth>,
    }
}

const EMPTY_FAULT_ERROR: &str = "choose at least one link setting to degrade, such as `loss`";

impl Degrade {
    /// Returns true if no link setting is overridden.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        let Degrade { between, from, to, .. } = self.clone();
        *self == Degrade { between, from, to, ..Degrade::default() }
    }
}

impl FaultBehaviour for Degrade {
    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        if self.is_empty() { table.value_error(&[], EMPTY_FAULT_ERROR) } else { Ok(()) }
    }

    fn target_spec(&self) -> TargetSpec<'_> {
        TargetSpec::Links(self.ends())
    }

    fn magnitude(&self) -> Option<String> {
        super::magnitude::describe_table(serde_json::to_value(self))
    }

    fn inject(
        &self,
        targets: ResolvedTargets,
        state: &mut FaultContext<'_>,
    ) -> Option<Box<dyn ActiveFault>> {
        degrade_links(targets, state, Degradation::Degrade(LinkOverrides::from_fault(self)))
    }
}

/// `chaos.degrade`: degrades one link, or all links of a node. Each fault uses random shares up to
/// the values given here.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChaosDegrade {
    /// The mean time between two such faults (exponentially distributed).
    #[serde(deserialize_with = "not_zero")]
    #[schemars(with = "NonZeroSpan")]
    pub every: Span,
    /// How long each fault lasts.
    #[serde(rename = "for")]
    pub lasts: SpanRange,
    /// The largest share of messages lost. Default: unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss: Option<Ratio>,
    /// The largest share of messages that arrive twice. Default: unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duplication: Option<Ratio>,
    /// The largest share of messages reordered. Default: unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reordering: Option<Reordering>,
    /// The largest share of messages corrupted. Default: unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub corruption: Option<Ratio>,
    /// One-way latency. Default: unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latency: Option<Latency>,
    /// The bandwidth of each link. Default: unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bandwidth: Option<Bandwidth>,
}

impl ChaosDegrade {
    /// Returns the most severe degradation that this table can generate.
    #[must_use]
    pub fn worst_case(&self) -> Degrade {
        Degrade {
            loss: self.loss,
            duplication: self.duplication,
            reordering: self.reordering,
            corruption: self.corruption,
            latency: self.latency,
            bandwidth: self.bandwidth,
            ..Degrade::default()
        }
    }

    /// Samples one degradation, with each share between zero and its configured maximum.
    fn sample_degradation(&self, stream: &mut Stream) -> Degrade {
        let mut share = |max: Ratio| {
            let parts = stream.below(u64::from(max.as_ppm()) + 1) as u32;
            // Round down to multiples of 0.1% to keep plans readable, unless the maximum is below
            // 1%.
            Ratio::ppm(if max.as_ppm() < 10_000 { parts } else { parts - parts % 1_000 })
        };
        let worst = self.worst_case();
        let loss = worst.loss.map(&mut share);
        let duplication = worst.duplication.map(&mut share);
        let mut reordering = worst.reordering;
        if let Some(reordering) = &mut reordering {
            reordering.share = share(reordering.share);
        }
        let corruption = worst.corruption.map(&mut share);
        Degrade { loss, duplication, reordering, corruption, ..worst }
    }
}

impl FaultGenerator for ChaosDegrade {
    fn mean_interval(&self) -> Span {
        self.every
    }

    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        if self.worst_case().is_empty() {
            table.value_error(&[], EMPTY_FAULT_ERROR)
        } else {
            Ok(())
        }
    }

    fn generate(&self, context: &ChaosContext<'_>) -> Vec<Fault> {
        context.generate_link_faults(
            "degrade",
            self.every,
            self.lasts,
            |stream, LinkTargets { nodes, from, to }| {
                let degrade = Degrade { from, to, ..self.sample_degradation(stream) };
                Fault { nodes, degrade: Some(degrade), ..Fault::default() }
            },
        )
    }

    fn with_intensity(self, intensity: Intensity) -> Self {
        let Intensity { lasts, severity, .. } = intensity;
        let scale_reordering = |scale_reordering: Reordering| Reordering {
            share: severity.scale_ratio(scale_reordering.share),
            ..scale_reordering
        };
        ChaosDegrade {
            every: intensity.scale_interval(self.every),
            lasts: lasts.scale_spans(self.lasts),
            loss: self.loss.map(|share| severity.scale_ratio(share)),
            duplication: self.duplication.map(|share| severity.scale_ratio(share)),
            reordering: self.reordering.map(scale_reordering),
            corruption: self.corruption.map(|share| severity.scale_ratio(share)),
            ..self
        }
    }
}
