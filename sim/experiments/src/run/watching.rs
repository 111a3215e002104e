//! Sends calls while their steps are recorded, and follows their background work.

use super::script::ScriptCaller;
use super::system::{Action, Watch};
use crate::data::traffic::Status;
use crate::data::{Call, CallCounts, Point, Reply, Step};
use squall_config::programs::Config;
use squall_engine::ids::Time;
use squall_engine::units::Span;

/// How long the steps of a request continue after its reply, unless `compare.wait` is longer.
const FOLLOW_MIN: Span = Span::secs(10);

/// What has happened while the requests of an experiment ran.
pub(crate) struct Performance {
    /// The reply to each call.
    pub(crate) replies: Vec<Reply>,
    /// The node at which the experiment's point was reached.
    pub(crate) reached: Option<String>,
    pub(crate) steps: Vec<Step>,
}

pub(crate) fn follow_time(config: &Config) -> Span {
    config.compare.wait.map_or(FOLLOW_MIN, |wait| wait.max(FOLLOW_MIN))
}

pub(crate) fn count_calls(steps: &[Step], counts: &mut CallCounts) {
    for step in steps {
        if let Some(delivery) = &step.delivery {
            counts.entry(delivery.shape()).or_default();
        }
        let Some(call) = &step.call else { continue };
        let count = counts.entry(call.shape()).or_default().entry(step.node.clone()).or_default();
        *count += usize::from(
            call.is_http()
                && !["GET", "HEAD", "OPTIONS"].contains(&call.verb.as_str())
                && step
                    .response
                    .as_ref()
                    .is_none_or(|response| response.status == Status::Succeeded),
        );
    }
}

impl ScriptCaller<'_> {
    /// Sends calls one at a time, and records their steps.
    pub(crate) fn send_in_turn(&mut self, calls: &[Call], watch: Watch) -> Performance {
        self.system.watch(watch);
        let replies = calls.iter().map(|call| self.send(call)).collect();
        Performance { replies, reached: None, steps: self.system.take_steps() }
    }

    /// Sends a call, and runs until it reaches the watched point, or until it and any work that the
    /// watch follows have ended. Returns the node at that point.
    pub(crate) fn send_until(&mut self, call: &Call, watch: Watch) -> Option<String> {
        let (system, point, follows) = (&mut *self.system, watch.point.clone(), watch.follows);
        system.watch(watch);
        system.send(call);
        while system.is_busy(call.client) && system.reached().is_none() && system.step(Time::MAX) {}
        if follows && matches!(point, None | Some(Point::Shape { .. })) {
            let limit = follow_time(self.config);
            self.wait_while(limit, &|system| system.reached().is_none());
        }
        let system = &mut *self.system;
        let node = match point {
            Some(Point::Reply { node }) => Some(node),
            Some(Point::Call(_) | Point::Shape { .. } | Point::File { .. }) | None => {
                system.reached()
            }
        };
        if node.is_none() {
            system.apply(Action::Release);
        }
        node
    }
}
