//! The `lag` fault: a latency spike on selected links.

use super::links::{Ends, on_links, worsen};
use super::{Drawn, InForce, Kind, Scene, Whom};
use crate::chaos::{Intensity, Stage, Struck};
use crate::network::Worsening;
use crate::scenario::ScenarioError;
use crate::scenario::fault::{Fault, Target};
use crate::scenario::tree::steps;
use crate::scenario::validate::TableCheck;
use crate::storm::Aim;
use crate::stream::name_id;
use crate::units::{NonZeroSpan, Span, SpanRange, not_zero};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

on_links! {
    /// Adds latency to messages.
    Lag {
        /// The additional latency, sampled for each message.
        by: SpanRange,
    }
}

impl Kind for Lag {
    fn whom(&self) -> Whom<'_> {
        Whom::Links(self.ends())
    }

    fn strike(&self, aim: Aim, scene: &mut Scene<'_>) -> Option<Box<dyn InForce>> {
        let key = name_id(scene.name);
        worsen(aim, scene, Worsening::Lag { by: self.by, key })
    }
}

/// `chaos.lag`: latency spikes on one link or on all links of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChaosLag {
    /// The mean time between two spikes (exponentially distributed).
    #[serde(deserialize_with = "not_zero")]
    #[schemars(with = "NonZeroSpan")]
    pub every: Span,
    /// How long each fault lasts.
    #[serde(rename = "for")]
    pub lasts: SpanRange,
    /// The additional latency of each message.
    pub by: SpanRange,
}

impl Drawn for ChaosLag {
    fn every(&self) -> Span {
        self.every
    }

    fn check(&self, table: &TableCheck<'_>) -> Result<(), ScenarioError> {
        let none = self.by.high == Span::ZERO;
        if none { table.wrong(&steps!["by"], "`by` must be longer than 0s") } else { Ok(()) }
    }

    fn draw(&self, stage: &Stage<'_>) -> Vec<Fault> {
        stage.on_links("lag", self.every, self.lasts, |_, Struck { nodes, from, to }| {
            let lag = Lag { from, to, between: None, by: self.by };
            Fault { nodes, lag: Some(lag), ..Fault::default() }
        })
    }

    fn with(self, intensity: Intensity) -> Self {
        let Intensity { lasts, worse, .. } = intensity;
        let every = intensity.gap(self.every);
        ChaosLag { every, lasts: lasts.of_spans(self.lasts), by: worse.of_spans(self.by) }
    }
}

#[cfg(test)]
mod tests {
    use crate::storm::storm_on_paper;
    use expect_test::expect;

    #[test]
    fn links_are_named_by_their_ends() {
        let played = storm_on_paper(
            "[[faults]]
            at = '1s'
            for = '1s'
            nodes = 'n1'
            lag = { by = '5ms' }
            [[faults]]
            at = '3s'
            for = '1s'
            lag = { from = 'n1', to = ['n2', 'n3'], by = '5ms' }",
        );
        expect![[r#"
            1s: lag-1 lag n1 <-> all
            2s: lag-1 ends
            3s: lag-2 lag n1 -> n2, n3
            4s: lag-2 ends
        "#]]
        .assert_eq(&played);
    }
}
