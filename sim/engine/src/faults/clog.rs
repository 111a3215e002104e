//! The `clog` fault, which delays the transmission of messages until the fault ends.

use super::links::{Ends, on_links, worsen};
use super::{Drawn, InForce, Kind, Scene, Whom};
use crate::chaos::{Intensity, Stage, Struck};
use crate::network::Worsening;
use crate::scenario::fault::{Fault, Target};
use crate::storm::Aim;
use crate::units::{NonZeroSpan, Span, SpanRange, not_zero};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

on_links! {
    /// Clogs links: messages wait at the sender, and are transmitted when the fault ends.
    Clog {}
}

impl Kind for Clog {
    fn whom(&self) -> Whom<'_> {
        Whom::Links(self.ends())
    }

    fn strike(&self, aim: Aim, scene: &mut Scene<'_>) -> Option<Box<dyn InForce>> {
        let until = scene.until;
        worsen(aim, scene, Worsening::Clog { until })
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

impl Drawn for ChaosClog {
    fn every(&self) -> Span {
        self.every
    }

    fn draw(&self, stage: &Stage<'_>) -> Vec<Fault> {
        stage.on_links("clog", self.every, self.lasts, |_, Struck { nodes, from, to }| {
            let clog = Clog { from, to, between: None };
            Fault { nodes, clog: Some(clog), ..Fault::default() }
        })
    }

    fn with(mut self, intensity: Intensity) -> Self {
        self.every = intensity.gap(self.every);
        self.lasts = intensity.lasts.of_spans(self.lasts);
        self
    }
}
