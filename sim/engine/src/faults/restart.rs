//! The `restart` fault: shuts nodes down cleanly, either in sequence or all together, and restarts
//! them with a new configuration.

use super::{Drawn, InForce, Kind, Scene};
use crate::chaos::{Intensity, Stage};
use crate::ids::NodeId;
use crate::scenario::ScenarioError;
use crate::scenario::budget::Claim;
use crate::scenario::fault::Fault;
use crate::scenario::validate::TableCheck;
use crate::storm::Aim;
use crate::units::{NonZeroSpan, Span, SpanRange, not_zero};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};

/// A clean restart: no written data is lost.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Restart {
    /// How long a node stays down.
    pub down: SpanRange,
    /// The delay between shutting down consecutive nodes. Default: all shut down together.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gap: Option<Span>,
    /// The `[config]` keys to change, with their new values.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub config: BTreeMap<String, serde_json::Value>,
}

impl Default for Restart {
    fn default() -> Restart {
        Restart { down: SpanRange::exactly(Span::secs(1)), gap: None, config: BTreeMap::new() }
    }
}

/// The state of a restart that is in progress.
struct Rolling {
    restart: Restart,
    /// Nodes that have not been stopped yet.
    waiting: VecDeque<NodeId>,
    /// Nodes that are currently stopped.
    down: Vec<NodeId>,
}

/// The alarm value that stops the next node. Any other value is the index of a node to boot.
const NEXT: u32 = u32::MAX;

impl Kind for Restart {
    fn check(&self, table: &TableCheck<'_>) -> Result<(), ScenarioError> {
        table.has_no_for()
    }

    fn claims(&self) -> &'static [Claim] {
        &[Claim::Down]
    }

    fn length(&self, _: Option<SpanRange>) -> Option<SpanRange> {
        None
    }

    fn ends_by_itself(&self) -> bool {
        true
    }

    fn strike(&self, aim: Aim, scene: &mut Scene<'_>) -> Option<Box<dyn InForce>> {
        let waiting = aim.chosen().iter().copied().collect();
        let mut rolling = Rolling { restart: self.clone(), waiting, down: Vec::new() };
        rolling.stop_next(scene);
        Some(Box::new(rolling))
    }
}

impl Rolling {
    /// Stops the next node, or all remaining nodes if no `gap` is configured.
    fn stop_next(&mut self, scene: &mut Scene<'_>) {
        while let Some(node) = self.waiting.pop_front() {
            self.down.push(node);
            let down = scene.effect.span(self.restart.down);
            scene.system.configure(node, &self.restart.config);
            scene.system.stop(node, scene.cause);
            scene.system.hold(node, scene.number);
            scene.set_alarm(down, node.raw());
            if let Some(gap) = self.restart.gap
                && !self.waiting.is_empty()
            {
                return scene.set_alarm(gap, NEXT);
            }
        }
    }
}

impl InForce for Rolling {
    fn go_on(&mut self, alarm: u32, scene: &mut Scene<'_>) -> bool {
        if alarm == NEXT {
            self.stop_next(scene);
            return false;
        }
        let node = NodeId::node(alarm);
        self.down.retain(|other| *other != node);
        scene.system.release(node, scene.number, scene.cause);
        self.down.is_empty() && self.waiting.is_empty()
    }

    fn end(&mut self, scene: &mut Scene<'_>) {
        self.down.sort();
        for node in &self.down {
            scene.system.release(*node, scene.number, scene.cause);
        }
    }
}

/// `chaos.restart`: nodes shut down cleanly and restart, one at a time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChaosRestart {
    /// The mean time between two restarts (exponentially distributed).
    #[serde(deserialize_with = "not_zero")]
    #[schemars(with = "NonZeroSpan")]
    pub every: Span,
    /// How long a node stays down.
    pub down: SpanRange,
    /// The `[config]` keys to change, with their new values.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub config: BTreeMap<String, serde_json::Value>,
}

impl Drawn for ChaosRestart {
    fn every(&self) -> Span {
        self.every
    }

    fn draw(&self, stage: &Stage<'_>) -> Vec<Fault> {
        stage.downs("restart", self.every, self.down, |down| Fault {
            restart: Some(Restart { down, gap: None, config: self.config.clone() }),
            ..Fault::default()
        })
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
    fn nodes_restart_one_after_another() {
        let played = storm_on_paper(
            "[[faults]]
            at = '1s'
            nodes = 'all'
            restart = { down = '1s', gap = '3s', config = { size = 5 } }",
        );
        expect![[r#"
            1s: restart-1 restart n1, n2, n3
            1s: n1 gets {"size":5}
            1s: n1 stops
            1s: n1 is held by 0
            2s: n1 is released by 0
            4s: n2 gets {"size":5}
            4s: n2 stops
            4s: n2 is held by 0
            5s: n2 is released by 0
            7s: n3 gets {"size":5}
            7s: n3 stops
            7s: n3 is held by 0
            8s: n3 is released by 0
            8s: restart-1 ends
        "#]]
        .assert_eq(&played);
    }

    #[test]
    fn the_calm_brings_back_who_is_down() {
        let played = storm_on_paper(
            "[[faults]]
            at = '18s'
            nodes = 'all'
            restart = { down = '1h' }",
        );
        expect![[r#"
            18s: restart-1 restart n1, n2, n3
            18s: n1 gets {}
            18s: n1 stops
            18s: n1 is held by 0
            18s: n2 gets {}
            18s: n2 stops
            18s: n2 is held by 0
            18s: n3 gets {}
            18s: n3 stops
            18s: n3 is held by 0
            20s: restart-1 ends
            20s: n1 is released by 0
            20s: n2 is released by 0
            20s: n3 is released by 0
        "#]]
        .assert_eq(&played);
    }
}
