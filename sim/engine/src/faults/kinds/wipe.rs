//! The `wipe` fault: crashes nodes and erases their disks.

use super::{ActiveFault, FaultBehaviour, FaultContext, FaultGenerator, HeldNodes};
use crate::base::units::{NonZeroSpan, Span, SpanRange, not_zero};
use crate::config::scenario::ScenarioError;
use crate::config::scenario::budget::BudgetCategory;
use crate::config::scenario::fault::Fault;
use crate::config::scenario::validate::TableValidator;
use crate::faults::chaos::{ChaosContext, Intensity};
use crate::faults::storm::ResolvedTargets;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A crash that also erases the node's disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Wipe {
    /// How long the node stays down. Default: until the calm.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub down: Option<SpanRange>,
    /// The age of the backup that the node restarts from. Default: an empty disk.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<Span>,
}

impl Wipe {
    /// Returns true if the run must retain earlier disk states to restore a backup from.
    pub(crate) fn needs_backup(&self) -> bool {
        self.backup.is_some()
    }
}

impl FaultBehaviour for Wipe {
    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        table.reject_for_key()
    }

    fn budget_claims(&self) -> &'static [BudgetCategory] {
        &[BudgetCategory::Down, BudgetCategory::Wiped]
    }

    fn duration(&self, _: Option<SpanRange>) -> Option<SpanRange> {
        self.down
    }

    fn set_duration(&mut self, length: Option<SpanRange>) -> bool {
        self.down = length;
        true
    }

    fn inject(
        &self,
        targets: ResolvedTargets,
        cx: &mut FaultContext<'_>,
    ) -> Option<Box<dyn ActiveFault>> {
        for node in targets.selected_nodes() {
            if cx.system.is_member(*node) {
                match self.backup {
                    None => cx.system.wipe(*node, cx.cause),
                    Some(age) => cx.system.restore(*node, age, cx.cause),
                }
                cx.system.hold(*node, cx.fault_index);
            }
        }
        Some(Box::new(HeldNodes(targets.selected_nodes().to_vec())))
    }
}

/// `chaos.wipe`: nodes crash, lose their disk and restart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChaosWipe {
    /// The mean time between two wipes (exponentially distributed).
    #[serde(deserialize_with = "not_zero")]
    #[schemars(with = "NonZeroSpan")]
    pub every: Span,
    /// How long a node stays down.
    pub down: SpanRange,
}

impl FaultGenerator for ChaosWipe {
    fn mean_interval(&self) -> Span {
        self.every
    }

    fn generate(&self, stage: &ChaosContext<'_>) -> Vec<Fault> {
        let wipes = stage.generate_outages("wipe", self.every, self.down, |down| Fault {
            wipe: Some(Wipe { down: Some(down), backup: None }),
            ..Fault::default()
        });
        stage.limit_to_wipe_budget("wipe", wipes)
    }

    fn with_intensity(mut self, intensity: Intensity) -> Self {
        self.every = intensity.scale_interval(self.every);
        self.down = intensity.lasts.scale_spans(self.down);
        self
    }
}

#[cfg(test)]
mod tests {
    use crate::faults::storm::run_faults_on_mock;
    use expect_test::expect;

    #[test]
    fn wipe_crashes_node_and_erases_disk() {
        let transcript = run_faults_on_mock(
            "[[faults]]
            at = '1s'
            nodes = 'n2'
            wipe = {}",
        );
        expect![[r#"
            1s: wipe n2
            1s: n2 crashes and loses its disk
            1s: n2 is held by 0
            20s: wipe ends: n2
            20s: n2 is released by 0
        "#]]
        .assert_eq(&transcript);
    }
}
