//! The `restart` fault: shuts nodes down cleanly, either in sequence or all together, and restarts
//! them with a new configuration.

use super::{ActiveFault, FaultBehaviour, FaultContext, FaultGenerator};
use crate::base::ids::NodeId;
use crate::base::units::{NonZeroSpan, Span, SpanRange, not_zero};
use crate::config::scenario::ScenarioError;
use crate::config::scenario::budget::BudgetCategory;
use crate::config::scenario::fault::Fault;
use crate::config::scenario::validate::TableValidator;
use crate::faults::chaos::{ChaosContext, Intensity};
use crate::faults::storm::ResolvedTargets;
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
struct ActiveRestart {
    restart: Restart,
    /// Nodes that have not been stopped yet.
    waiting: VecDeque<NodeId>,
    /// Nodes that are stopped or shutting down.
    down: Vec<NodeId>,
}

/// The alarm value that stops the next node. The index of a node boots that node.
const STOP_NEXT_ALARM: u32 = u32::MAX;
/// Added to the index of a node in the alarm that reports that it has shut down by itself.
const STOPPED_ALARM: u32 = 1 << 30;

impl FaultBehaviour for Restart {
    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        table.reject_for_key()
    }

    fn budget_claims(&self) -> &'static [BudgetCategory] {
        &[BudgetCategory::Down]
    }

    fn duration(&self, _: Option<SpanRange>) -> Option<SpanRange> {
        None
    }

    fn ends_on_completion(&self) -> bool {
        true
    }

    fn inject(
        &self,
        targets: ResolvedTargets,
        cx: &mut FaultContext<'_>,
    ) -> Option<Box<dyn ActiveFault>> {
        if let Some(rollout) = cx.fault.rollout {
            return Some(rollout.begin(self, targets.selected_nodes(), cx));
        }
        let waiting = targets.selected_nodes().iter().copied().collect();
        let mut active = ActiveRestart { restart: self.clone(), waiting, down: Vec::new() };
        // A restart with `config` has an effect even on a node that is down. Without `config`, the
        // restart counts as having no effect until it stops or boots a node.
        if self.config.is_empty() {
            cx.no_effect.get_or_insert_with(|| "its nodes are already down".to_string());
        }
        active.stop_next_node(cx);
        Some(Box::new(active))
    }
}

fn record_effect_if_up(node: NodeId, cx: &mut FaultContext<'_>) {
    if cx.system.is_up(node) {
        *cx.no_effect = None;
    }
}

impl ActiveRestart {
    /// Stops the next node, or all remaining nodes if no `gap` is configured.
    fn stop_next_node(&mut self, cx: &mut FaultContext<'_>) {
        while let Some(node) = self.waiting.pop_front() {
            self.down.push(node);
            record_effect_if_up(node, cx);
            cx.system.configure(node, &self.restart.config);
            if !cx.system.request_stop(node, cx.fault_index, STOPPED_ALARM + node.raw(), cx.cause) {
                cx.system.stop(node, cx.cause);
                cx.system.hold(node, cx.fault_index);
                self.on_stopped(node, cx);
            }
            if self.restart.gap.is_some() {
                return;
            }
        }
    }

    /// Schedules the boot of a node that is down, and the shutdown of the next one.
    fn on_stopped(&mut self, node: NodeId, cx: &mut FaultContext<'_>) {
        let down = cx.effect_stream.span(self.restart.down);
        cx.set_alarm(down, node.raw());
        if let Some(gap) = self.restart.gap
            && !self.waiting.is_empty()
        {
            cx.set_alarm(gap, STOP_NEXT_ALARM);
        }
    }
}

impl ActiveFault for ActiveRestart {
    fn on_alarm(&mut self, alarm: u32, cx: &mut FaultContext<'_>) -> bool {
        if alarm == STOP_NEXT_ALARM {
            self.stop_next_node(cx);
            return false;
        }
        if let Some(index) = alarm.checked_sub(STOPPED_ALARM) {
            self.on_stopped(NodeId::node(index), cx);
            return false;
        }
        let node = NodeId::node(alarm);
        self.down.retain(|other| *other != node);
        cx.system.release(node, cx.fault_index, cx.cause);
        record_effect_if_up(node, cx);
        self.down.is_empty() && self.waiting.is_empty()
    }

    fn end(&mut self, cx: &mut FaultContext<'_>) {
        self.down.sort();
        for node in &self.down {
            cx.system.release(*node, cx.fault_index, cx.cause);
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

impl FaultGenerator for ChaosRestart {
    fn mean_interval(&self) -> Span {
        self.every
    }

    fn generate(&self, stage: &ChaosContext<'_>) -> Vec<Fault> {
        stage.generate_outages("restart", self.every, self.down, |down| Fault {
            restart: Some(Restart { down, gap: None, config: self.config.clone() }),
            ..Fault::default()
        })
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
    fn restart_with_gap_stops_nodes_sequentially() {
        let transcript = run_faults_on_mock(
            "[[faults]]
            at = '1s'
            nodes = 'all'
            restart = { down = '1s', gap = '3s', config = { size = 5 } }",
        );
        expect![[r#"
            1s: restart n1, n2, n3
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
            8s: restart ends: n1, n2, n3
        "#]]
        .assert_eq(&transcript);
    }

    #[test]
    fn stopped_nodes_restart_when_fault_phase_ends() {
        let transcript = run_faults_on_mock(
            "[[faults]]
            at = '18s'
            nodes = 'all'
            restart = { down = '1h' }",
        );
        expect![[r#"
            18s: restart n1, n2, n3
            18s: n1 gets {}
            18s: n1 stops
            18s: n1 is held by 0
            18s: n2 gets {}
            18s: n2 stops
            18s: n2 is held by 0
            18s: n3 gets {}
            18s: n3 stops
            18s: n3 is held by 0
            20s: restart ends: n1, n2, n3
            20s: n1 is released by 0
            20s: n2 is released by 0
            20s: n3 is released by 0
        "#]]
        .assert_eq(&transcript);
    }
}
