//! The `hold` fault, which buffers messages at the receiving end of a link and delivers them in a
//! burst when the fault ends.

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
    /// Buffers messages at the receiving end of links. When the fault ends, they are delivered in
    /// one burst, in the order in which they were sent.
    Hold {}
}

impl Kind for Hold {
    fn whom(&self) -> Whom<'_> {
        Whom::Links(self.ends())
    }

    fn strike(&self, aim: Aim, scene: &mut Scene<'_>) -> Option<Box<dyn InForce>> {
        let until = scene.until;
        worsen(aim, scene, Worsening::Hold { until })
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

impl Drawn for ChaosHold {
    fn every(&self) -> Span {
        self.every
    }

    fn draw(&self, stage: &Stage<'_>) -> Vec<Fault> {
        stage.on_links("hold", self.every, self.lasts, |_, Struck { nodes, from, to }| {
            let hold = Hold { from, to, between: None };
            Fault { nodes, hold: Some(hold), ..Fault::default() }
        })
    }

    fn with(mut self, intensity: Intensity) -> Self {
        self.every = intensity.gap(self.every);
        self.lasts = intensity.lasts.of_spans(self.lasts);
        self
    }
}
