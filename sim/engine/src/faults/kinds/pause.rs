//! The `pause` fault: suspends nodes temporarily. They keep their memory, and their clocks keep
//! running.

use super::{ActiveFault, FaultBehaviour, FaultContext, FaultGenerator, HeldNodes};
use crate::base::units::{NonZeroSpan, Span, SpanRange, not_zero};
use crate::config::scenario::fault::Fault;
use crate::faults::chaos::{ChaosContext, Intensity};
use crate::faults::storm::ResolvedTargets;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Suspends nodes. They keep their memory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Pause {}

impl FaultBehaviour for Pause {
    fn inject(
        &self,
        targets: ResolvedTargets,
        cx: &mut FaultContext<'_>,
    ) -> Option<Box<dyn ActiveFault>> {
        for node in targets.selected_nodes() {
            if cx.system.is_up(*node) {
                cx.system.pause(*node, cx.cause);
                cx.system.hold(*node, cx.fault_index);
            }
        }
        Some(Box::new(HeldNodes(targets.selected_nodes().to_vec())))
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

impl FaultGenerator for ChaosPause {
    fn mean_interval(&self) -> Span {
        self.every
    }

    fn generate(&self, stage: &ChaosContext<'_>) -> Vec<Fault> {
        stage.generate_minority_faults("pause", self.every, self.lasts, |_| Fault {
            pause: Some(Pause::default()),
            ..Fault::default()
        })
    }

    fn with_intensity(mut self, intensity: Intensity) -> Self {
        self.every = intensity.scale_interval(self.every);
        self.lasts = intensity.lasts.scale_spans(self.lasts);
        self
    }
}

#[cfg(test)]
mod tests {
    use crate::faults::storm::run_faults_on_mock;
    use expect_test::expect;

    #[test]
    fn pause_fault_skips_crashed_nodes() {
        let transcript = run_faults_on_mock(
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
            1s: crash n2
            1s: n2 crashes, unsynced writes: Random
            1s: n2 is held by 0
            2s: pause n1, n2, n3
            2s: n1 pauses
            2s: n1 is held by 1
            2s: n3 pauses
            2s: n3 is held by 1
            3s: pause ends: n1, n2, n3
            3s: n1 is released by 1
            3s: n2 is released by 1
            3s: n3 is released by 1
            20s: crash ends: n2
            20s: n2 is released by 0
        "#]]
        .assert_eq(&transcript);
    }
}
