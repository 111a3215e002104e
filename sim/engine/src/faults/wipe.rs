//! The `wipe` fault: crashes nodes and erases their disks.

use super::{Drawn, Held, InForce, Kind, Scene};
use crate::chaos::{Intensity, Stage};
use crate::scenario::ScenarioError;
use crate::scenario::budget::Claim;
use crate::scenario::fault::Fault;
use crate::scenario::validate::TableCheck;
use crate::storm::Aim;
use crate::units::{NonZeroSpan, Span, SpanRange, not_zero};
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

impl Kind for Wipe {
    fn check(&self, table: &TableCheck<'_>) -> Result<(), ScenarioError> {
        table.has_no_for()
    }

    fn claims(&self) -> &'static [Claim] {
        &[Claim::Down, Claim::Wiped]
    }

    fn length(&self, _: Option<SpanRange>) -> Option<SpanRange> {
        self.down
    }

    fn set_length(&mut self, length: Option<SpanRange>) -> bool {
        self.down = length;
        true
    }

    fn strike(&self, aim: Aim, scene: &mut Scene<'_>) -> Option<Box<dyn InForce>> {
        for node in aim.chosen() {
            if scene.system.is_member(*node) {
                match self.backup {
                    None => scene.system.wipe(*node, scene.cause),
                    Some(age) => scene.system.restore(*node, age, scene.cause),
                }
                scene.system.hold(*node, scene.number);
            }
        }
        Some(Box::new(Held(aim.chosen().to_vec())))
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

impl Drawn for ChaosWipe {
    fn every(&self) -> Span {
        self.every
    }

    fn draw(&self, stage: &Stage<'_>) -> Vec<Fault> {
        let wipes = stage.downs("wipe", self.every, self.down, |down| Fault {
            wipe: Some(Wipe { down: Some(down), backup: None }),
            ..Fault::default()
        });
        stage.affordable("wipe", wipes)
    }

    fn with(mut self, intensity: Intensity) -> Self {
        self.every = intensity.gap(self.every);
        self.down = intensity.lasts.of_spans(self.down);
        self
    }
}

#[cfg(test)]
mod tests {
    use crate::storm::storm_on_paper;
    use expect_test::expect;

    #[test]
    fn a_wipe_empties_the_disk() {
        let played = storm_on_paper(
            "[[faults]]
            at = '1s'
            nodes = 'n2'
            wipe = {}",
        );
        expect![[r#"
            1s: wipe-1 wipe n2
            1s: n2 crashes and loses its disk
            1s: n2 is held by 0
            20s: wipe-1 ends
            20s: n2 is released by 0
        "#]]
        .assert_eq(&played);
    }
}
