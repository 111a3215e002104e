//! The `pause` fault: suspends nodes temporarily. They keep their memory, and their clocks keep
//! running.

use super::{Drawn, Held, InForce, Kind, Scene};
use crate::chaos::{Intensity, Stage};
use crate::scenario::fault::Fault;
use crate::storm::Aim;
use crate::units::{NonZeroSpan, Span, SpanRange, not_zero};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Suspends nodes. They keep their memory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Pause {}

impl Kind for Pause {
    fn strike(&self, aim: Aim, scene: &mut Scene<'_>) -> Option<Box<dyn InForce>> {
        for node in aim.chosen() {
            if scene.system.is_up(*node) {
                scene.system.pause(*node, scene.cause);
                scene.system.hold(*node, scene.number);
            }
        }
        Some(Box::new(Held(aim.chosen().to_vec())))
    }
}

/// `chaos.pause`: nodes are suspended temporarily and keep their memory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChaosPause {
    /// The mean time between two pauses (exponentially distributed).
    #[serde(deserialize_with = "not_zero")]
    #[schemars(with = "NonZeroSpan")]
    pub every: Span,
    /// How long a pause lasts.
    #[serde(rename = "for")]
    pub lasts: SpanRange,
}

impl Drawn for ChaosPause {
    fn every(&self) -> Span {
        self.every
    }

    fn draw(&self, stage: &Stage<'_>) -> Vec<Fault> {
        stage.on_minority("pause", self.every, self.lasts, |_| Fault {
            pause: Some(Pause::default()),
            ..Fault::default()
        })
    }

    fn with(mut self, intensity: Intensity) -> Self {
        self.every = intensity.gap(self.every);
        self.lasts = intensity.lasts.of_spans(self.lasts);
        self
    }
}

#[cfg(test)]
mod tests {
    use crate::storm::storm_on_paper;
    use expect_test::expect;

    #[test]
    fn a_node_that_is_down_is_not_paused() {
        let played = storm_on_paper(
            "[[faults]]
            at = '1s'
            nodes = 'n2'
            crash = {}
            [[faults]]
            at = '2s'
            for = '1s'
            nodes = 'all'
            pause = {}",
        );
        expect![[r#"
            1s: crash-1 crash n2
            1s: n2 crashes, unsynced writes: Random
            1s: n2 is held by 0
            2s: pause-2 pause n1, n2, n3
            2s: n1 pauses
            2s: n1 is held by 1
            2s: n3 pauses
            2s: n3 is held by 1
            3s: pause-2 ends
            3s: n1 is released by 1
            3s: n2 is released by 1
            3s: n3 is released by 1
            20s: crash-1 ends
            20s: n2 is released by 0
        "#]]
        .assert_eq(&played);
    }
}
