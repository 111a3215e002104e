//! Records the points at which a plan could make a run take another course.
//!
//! Invariant: a plan that deviates at one point has the same run up to that point.

use super::Sim;
use super::core::Core;
use super::send_log::SentMessage;
use crate::api::crash_points::CrashPoint;
use crate::api::decider::Decider;
use crate::api::fault_points::FaultPointStats;
use crate::api::host::Host;
use crate::api::protocol::Protocol;
use crate::base::ids::{NodeId, Time};
use serde::{Deserialize, Serialize};

/// A point of a run at which a plan can start a fault or override a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ChoicePoint {
    /// A node is about to perform a disk effect or a send. If a crash or a pause prevents that, the
    /// node's next step has the same number.
    Step {
        /// The node.
        node: NodeId,
        /// The number that a fault's `step` refers to.
        number: u64,
        /// The time.
        at: Time,
    },
    /// A message is sent as a datagram.
    Datagram(SentMessage),
    /// A message of a stream is transmitted for the first time.
    Segment(SentMessage),
    /// A point at which a real program can crash. Recorded only if `crash_survey` is set.
    Crash(Box<CrashPoint>),
    /// Another result of a random choice, as a point of the fault `chance`. These come last.
    #[doc(hidden)]
    Draw { node: NodeId, at: Time, point: String },
}

impl Core {
    /// Counts the uses of each fault point. Overridden random choices are the point `random`.
    pub(super) fn count_fault_points(&self) -> Vec<FaultPointStats> {
        let draws = self.nodes.iter().filter_map(|it| it.env.stream.draws.as_ref());
        let (mut all, taken) = (self.points.stats(), draws.map(|it| it.overridden).sum());
        all.extend((taken > 0).then(|| FaultPointStats {
            name: "random".into(),
            reached: taken,
            taken,
        }));
        all
    }

    fn take_choice_points(&mut self) -> Option<Vec<ChoicePoint>> {
        let mut points = self.choice_points.take()?;
        for state in self.nodes.iter_mut() {
            let log =
                state.env.stream.draws.as_mut().and_then(|it| it.log.take()).unwrap_or_default();
            for (index, (at, values)) in
                log.chunk_by(|a, b| a.0 == b.0).flat_map(|it| it.iter().enumerate())
            {
                for value in values {
                    let point = format!("random[{index}]={value}");
                    points.push(ChoicePoint::Draw { node: state.env.id, at: *at, point });
                }
            }
        }
        Some(points)
    }

    pub(super) fn record_step(&mut self, node: usize) {
        if let Some(points) = &mut self.choice_points {
            let (number, at) = (self.nodes[node].steps + 1, self.now);
            points.push(ChoicePoint::Step { node: NodeId::node(node as u32), number, at });
        }
    }

    /// Records the message that was sent last.
    pub(super) fn record_last_send(&mut self, is_segment: bool) {
        if let Some(points) = &mut self.choice_points
            && let Some(message) = self.sends.as_ref().and_then(|sends| sends.last_recorded())
        {
            let point = if is_segment { ChoicePoint::Segment } else { ChoicePoint::Datagram };
            points.push(point(message.clone()));
        }
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Starts recording choice points. Recording does not affect the run.
    pub(crate) fn record_choice_points(&mut self) {
        self.record_sends();
        self.core.choice_points = Some(Vec::new());
        // Only a node with a pending step fault stops before each step. This one is never due.
        for node in 0..self.core.nodes.len() {
            self.core.nodes[node].schedule_step_fault(u64::MAX, u32::MAX);
            self.core.nodes[node].env.stream.draws.get_or_insert_default().log = Some(Vec::new());
        }
    }

    /// Returns the choice points in the order of the run, if they were recorded.
    pub(crate) fn take_choice_points(&mut self) -> Option<Vec<ChoicePoint>> {
        self.core.take_choice_points()
    }
}
