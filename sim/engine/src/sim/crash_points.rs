//! Records the crash points of real programs among the choice points of a run.

use super::Sim;
use super::choice_points::ChoicePoint;
use crate::api::crash_points::{CrashPoint, CrashSite, CrashSurvey};
use crate::api::decider::Decider;
use crate::api::effect::{Effect, PlainEffect};
use crate::api::host::{Host, MessageOf, TimerOf};
use crate::api::machine::MachineClock;
use crate::api::protocol::Protocol;
use crate::base::ids::{NodeId, Time};
use crate::base::units::Span;

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Starts recording crash points, which needs [`Sim::record_choice_points`].
    pub(crate) fn survey_crash_points(&mut self, survey: Option<CrashSurvey>) {
        self.core.crash_survey = survey;
    }

    /// Records the crash point before a step.
    pub(super) fn record_crash_point_before(
        &mut self,
        node: usize,
        effect: &Effect<MessageOf<P>, TimerOf<P>>,
    ) {
        let site = match effect {
            Effect::Plain(PlainEffect::SyncBegun { .. }) => CrashSite::Sync,
            Effect::Plain(_) => CrashSite::Change,
            _ => CrashSite::Send,
        };
        self.record_crash_point(NodeId::node(node as u32), site, self.core.now);
    }

    /// Records a crash point for each node at the last instant before the calm, and ends the
    /// survey.
    pub(super) fn record_last_crash_points(&mut self) {
        if !Self::HAS_PROGRAMS || self.core.crash_survey.is_none() {
            return;
        }
        let at =
            Time::ZERO + self.core.storm_end().since(Time::ZERO).saturating_sub(Span::nanos(1));
        for node in 0..self.core.nodes.len() {
            self.record_crash_point(NodeId::node(node as u32), CrashSite::End, at);
        }
        self.core.crash_survey = None;
    }

    fn record_crash_point(&mut self, node: NodeId, site: CrashSite, at: Time) {
        let (Some(survey), state) = (&self.core.crash_survey, &self.core.nodes[node.index()])
        else {
            return;
        };
        let is_wanted =
            survey.nodes.contains(&node) && (survey.from..self.core.storm_end()).contains(&at);
        if !is_wanted || !state.up || state.booting {
            return;
        }
        let (clock, now) = (&state.env.clock, at.max(self.core.now));
        let readings = MachineClock { now: clock.now(now), wall: clock.wall(now) };
        let states = self.host.crash_states(node, readings, survey.limit);
        let (step, sent, acknowledged) = (state.steps + 1, state.sent, self.core.stats.ok);
        let point = CrashPoint { node, step, at, site, sent, acknowledged, states };
        if let Some(points) = &mut self.core.choice_points {
            points.push(ChoicePoint::Crash(Box::new(point)));
        }
    }
}
