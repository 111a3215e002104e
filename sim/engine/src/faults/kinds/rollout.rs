//! The key `rollout` of a `restart` fault. The host of real programs knows their readiness and
//! settings, so it decides each step, and this module performs it.

use super::{ActiveFault, FaultContext, Restart};
use crate::api::machine::{RolloutPoll, RolloutStep};
use crate::base::ids::NodeId;
use crate::base::units::Ratio;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Replaces real programs in the batches of their `update_config`, and waits until each is ready.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct Rollout {
    /// The probability of a rollback, halfway or at the end. Default: 0%.
    pub back: Ratio,
}

const POLL_ALARM: u32 = 0;
/// The alarm of a node that has shut down. The host sees that at its next poll.
const STOPPED_ALARM: u32 = 1;

struct ActiveRollout {
    restart: Restart,
    poll: RolloutPoll,
    /// The nodes that have the new configuration.
    updated: Vec<NodeId>,
}

impl Rollout {
    pub(super) fn begin(
        self,
        restart: &Restart,
        nodes: &[NodeId],
        cx: &mut FaultContext<'_>,
    ) -> Box<dyn ActiveFault> {
        let (fault, seed) = (cx.fault_index, cx.effect_stream.next_u64());
        let poll = RolloutPoll {
            fault,
            nodes: nodes.to_vec(),
            back: self.back,
            down: restart.down,
            seed,
            now: cx.system.now(),
            is_over: false,
        };
        cx.set_alarm(Default::default(), POLL_ALARM);
        Box::new(ActiveRollout { restart: restart.clone(), poll, updated: Vec::new() })
    }
}

impl ActiveRollout {
    fn configure(&mut self, node: NodeId, is_new: bool, cx: &mut FaultContext<'_>) {
        if self.restart.config.is_empty() || is_new == self.updated.contains(&node) {
            return;
        }
        if is_new {
            self.updated.push(node);
            cx.system.configure(node, &self.restart.config);
        } else {
            self.updated.retain(|other| *other != node);
            cx.system.undo_configure(node);
        }
    }
}

impl ActiveFault for ActiveRollout {
    fn on_alarm(&mut self, alarm: u32, cx: &mut FaultContext<'_>) -> bool {
        if alarm == STOPPED_ALARM {
            return false;
        }
        self.poll.now = cx.system.now();
        for step in cx.system.poll_rollout(&self.poll) {
            match step {
                RolloutStep::Announce(text) => cx.record_phase_change(format_args!("{text}")),
                RolloutStep::Wake(node) => cx.system.wake(node),
                RolloutStep::Stop(node) => {
                    if !cx.system.request_stop(node, cx.fault_index, STOPPED_ALARM, cx.cause) {
                        cx.system.stop(node, cx.cause);
                        cx.system.hold(node, cx.fault_index);
                    }
                }
                RolloutStep::Start { node, is_new } => {
                    self.configure(node, is_new, cx);
                    cx.system.release(node, cx.fault_index, cx.cause);
                }
                RolloutStep::Wait(span) => {
                    cx.set_alarm(span, POLL_ALARM);
                    return false;
                }
            }
        }
        true
    }

    fn end(&mut self, cx: &mut FaultContext<'_>) {
        self.poll.is_over = true;
        self.on_alarm(POLL_ALARM, cx);
        for node in cx.system.roster().nodes() {
            cx.system.release(node, cx.fault_index, cx.cause);
        }
    }
}
