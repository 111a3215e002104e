//! The `degrade` fault, which temporarily lowers the quality of links.

use super::links::{Ends, on_links, worsen};
use super::{Drawn, InForce, Kind, Scene, Whom};
use crate::chaos::{Intensity, Stage, Struck};
use crate::network::{Partial, Worsening};
use crate::scenario::ScenarioError;
use crate::scenario::fault::{Fault, Target};
use crate::scenario::tables::{Bandwidth, Latency, Reordering};
use crate::scenario::validate::TableCheck;
use crate::storm::Aim;
use crate::stream::Stream;
use crate::units::{NonZeroSpan, Ratio, Span, SpanRange, not_zero};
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

const NOTHING_WORSE: &str = "choose at least one link setting to degrade, such as `loss`";

impl Degrade {
    /// Returns true if no link setting is overridden.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        let Degrade { between, from, to, .. } = self.clone();
        *self == Degrade { between, from, to, ..Degrade::default() }
    }
}

impl Kind for Degrade {
    fn check(&self, table: &TableCheck<'_>) -> Result<(), ScenarioError> {
        if self.is_empty() { table.wrong(&[], NOTHING_WORSE) } else { Ok(()) }
    }

    fn whom(&self) -> Whom<'_> {
        Whom::Links(self.ends())
    }

    fn strike(&self, aim: Aim, scene: &mut Scene<'_>) -> Option<Box<dyn InForce>> {
        worsen(aim, scene, Worsening::Degrade(Partial::of_fault(self)))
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
    pub fn worst(&self) -> Degrade {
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
    fn drawn(&self, stream: &mut Stream) -> Degrade {
        let mut share = |most: Ratio| {
            let parts = stream.below(u64::from(most.as_ppm()) + 1) as u32;
            // Round down to multiples of 0.1% to keep plans readable, unless the maximum is below
            // 1%.
            Ratio::ppm(if most.as_ppm() < 10_000 { parts } else { parts - parts % 1_000 })
        };
        let worst = self.worst();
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

impl Drawn for ChaosDegrade {
    fn every(&self) -> Span {
        self.every
    }

    fn check(&self, table: &TableCheck<'_>) -> Result<(), ScenarioError> {
        if self.worst().is_empty() { table.wrong(&[], NOTHING_WORSE) } else { Ok(()) }
    }

    fn draw(&self, stage: &Stage<'_>) -> Vec<Fault> {
        stage.on_links("degrade", self.every, self.lasts, |stream, Struck { nodes, from, to }| {
            let degrade = Degrade { from, to, ..self.drawn(stream) };
            Fault { nodes, degrade: Some(degrade), ..Fault::default() }
        })
    }

    fn with(self, intensity: Intensity) -> Self {
        let Intensity { lasts, worse, .. } = intensity;
        let held = |held: Reordering| Reordering { share: worse.of_ratio(held.share), ..held };
        ChaosDegrade {
            every: intensity.gap(self.every),
            lasts: lasts.of_spans(self.lasts),
            loss: self.loss.map(|share| worse.of_ratio(share)),
            duplication: self.duplication.map(|share| worse.of_ratio(share)),
            reordering: self.reordering.map(held),
            corruption: self.corruption.map(|share| worse.of_ratio(share)),
            ..self
        }
    }
}
