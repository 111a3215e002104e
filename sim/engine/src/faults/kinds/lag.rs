//! The `lag` fault: a latency spike on selected links.

use super::links::{LinkEndpoints, degrade_links, on_links};
use super::{ActiveFault, FaultBehaviour, FaultContext, FaultGenerator, TargetSpec};
use crate::base::stream::name_id;
use crate::base::units::{NonZeroSpan, Span, SpanRange, not_zero};
use crate::config::scenario::ScenarioError;
use crate::config::scenario::fault::{Fault, Target};
use crate::config::scenario::tree::steps;
use crate::config::scenario::validate::TableValidator;
use crate::env::network::Degradation;
use crate::faults::chaos::{ChaosContext, Intensity, LinkTargets};
use crate::faults::storm::ResolvedTargets;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

on_links! {
    /// Adds latency to messages.
    Lag {
        /// The additional latency, sampled for each message.
        by: SpanRange,
    }
}

impl FaultBehaviour for Lag {
    fn target_spec(&self) -> TargetSpec<'_> {
        TargetSpec::Links(self.ends())
    }

    fn magnitude(&self) -> Option<String> {
        super::magnitude::describe_table(serde_json::to_value(self))
    }

    fn inject(
        &self,
        targets: ResolvedTargets,
        cx: &mut FaultContext<'_>,
    ) -> Option<Box<dyn ActiveFault>> {
        let key = name_id(&cx.fault.name);
        degrade_links(targets, cx, Degradation::Lag { by: self.by, key })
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

impl FaultGenerator for ChaosLag {
    fn mean_interval(&self) -> Span {
        self.every
    }

    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        let is_zero = self.by.high == Span::ZERO;
        if is_zero {
            table.value_error(&steps!["by"], "`by` must be longer than 0s")
        } else {
            Ok(())
        }
    }

    fn generate(&self, stage: &ChaosContext<'_>) -> Vec<Fault> {
        stage.generate_link_faults(
            "lag",
            self.every,
            self.lasts,
            |_, LinkTargets { nodes, from, to }| {
                let lag = Lag { from, to, between: None, by: self.by };
                Fault { nodes, lag: Some(lag), ..Fault::default() }
            },
        )
    }

    fn with_intensity(self, intensity: Intensity) -> Self {
        let Intensity { lasts, severity: worse, .. } = intensity;
        let every = intensity.scale_interval(self.every);
        ChaosLag { every, lasts: lasts.scale_spans(self.lasts), by: worse.scale_spans(self.by) }
    }
}

#[cfg(test)]
mod tests {
    use crate::faults::storm::run_faults_on_mock;
    use expect_test::expect;

    #[test]
    fn lag_event_lists_link_endpoints() {
        let transcript = run_faults_on_mock(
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
            1s: lag n1 <-> all: by 5ms
            2s: lag ends: n1 <-> all
            3s: lag n1 -> n2, n3: by 5ms
            4s: lag ends: n1 -> n2, n3
        "#]]
        .assert_eq(&transcript);
    }
}
