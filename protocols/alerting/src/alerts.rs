//! The state that Prometheus tracks for the alerts of one rule: pending, firing or resolved.
//!
//! Invariant: an alert fires only after its condition has held at every evaluation for the rule's
//! `for` duration.

use super::config::Config;
use super::message;
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};

/// How long a resolved alert is still sent to Alertmanagers (`resolvedRetention`,
/// rules/alerting.go).
const RESOLVED_RETENTION: Span = Span::secs(15 * 60);

/// The alerts of a rule, by target.
#[derive(Debug, Default)]
pub(super) struct Alerts(VecMap<NodeId, Alert>);

#[derive(Clone, Copy, Debug)]
struct Alert {
    /// The time at which the condition became true.
    active_since: LocalTime,
    state: State,
    last_sent: Option<LocalTime>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Pending,
    Firing,
    Resolved(LocalTime),
}

/// The persisted state of pending and firing alerts (the `ALERTS_FOR_STATE` series).
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct ForState {
    at: LocalTime,
    active: VecMap<NodeId, LocalTime>,
}

impl Alerts {
    /// Updates all alerts, given the targets that match the rule's condition. Returns true if an
    /// alert started firing.
    pub(super) fn evaluate(
        &mut self,
        now: LocalTime,
        r#for: Span,
        matching: &VecSet<NodeId>,
    ) -> bool {
        let pending = Alert { active_since: now, state: State::Pending, last_sent: None };
        for target in matching {
            let alert = self.0.entry(*target).or_insert(pending);
            if matches!(alert.state, State::Resolved(_)) {
                *alert = pending;
            }
        }
        let mut fires = false;
        self.0.retain(|target, alert| {
            let holds = matching.contains(target);
            match alert.state {
                State::Pending if holds && now.since(alert.active_since) >= r#for => {
                    alert.state = State::Firing;
                    fires = true;
                }
                State::Firing if !holds => alert.state = State::Resolved(now),
                State::Pending | State::Firing => return holds,
                State::Resolved(at) => return now.since(at) <= RESOLVED_RETENTION,
            }
            true
        });
        fires
    }

    /// Returns the alerts that are due to be sent to Alertmanagers, and marks them as sent.
    pub(super) fn take_due_alerts(
        &mut self,
        now: LocalTime,
        config: &Config,
    ) -> Vec<message::Alert> {
        let lasts = config.evaluation_interval.max(config.resend_delay) * 4;
        let mut list = Vec::new();
        for (target, alert) in &mut self.0 {
            let resolved_at = match alert.state {
                State::Pending => continue,
                State::Firing => None,
                State::Resolved(at) => Some(at),
            };
            let is_unsent =
                alert.last_sent.is_none_or(|sent| resolved_at.is_some_and(|at| at > sent));
            if is_unsent
                || alert.last_sent.is_some_and(|sent| now.since(sent) >= config.resend_delay)
            {
                alert.last_sent = Some(now);
                let lasts = resolved_at.is_none().then_some(lasts);
                list.push(message::Alert { target: *target, lasts });
            }
        }
        list
    }

    /// Returns the alert state that must survive a restart.
    pub(super) fn for_state(&self, now: LocalTime) -> ForState {
        let active = self.0.iter().filter(|(_, alert)| !matches!(alert.state, State::Resolved(_)));
        ForState {
            at: now,
            active: active.map(|(target, alert)| (*target, alert.active_since)).collect(),
        }
    }

    /// Restores pending alerts after a restart (`RestoreForState` in rules/group.go). Downtime does
    /// not count towards `for`, and no pending alert fires before the grace period ends. Returns
    /// true if any alert was restored.
    pub(super) fn restore(&mut self, now: LocalTime, config: &Config, state: &ForState) -> bool {
        let downtime = now.since(state.at);
        if config.r#for < config.for_grace_period || downtime > config.for_outage_tolerance {
            return false;
        }
        let mut any = false;
        for (target, alert) in &mut self.0 {
            let Some(active) = state.active.get(target) else { continue };
            any = true;
            let remaining = config.r#for.saturating_sub(state.at.since(*active));
            alert.active_since = if remaining == Span::ZERO {
                *active
            } else if remaining < config.for_grace_period {
                // Backdate the alert so that exactly the grace period remains.
                let spent = config.r#for - config.for_grace_period;
                LocalTime::from_nanos(now.as_nanos().saturating_sub(spent.as_nanos()))
            } else {
                *active + downtime
            };
        }
        any
    }

    /// Returns the state of each target's alert.
    pub(super) fn states(&self) -> impl Iterator<Item = (NodeId, State)> {
        self.0.iter().map(|(target, alert)| (*target, alert.state))
    }

    /// Returns the number of pending alerts and the number of firing alerts.
    pub(super) fn count_by_state(&self) -> [usize; 2] {
        [State::Pending, State::Firing]
            .map(|state| self.0.values().filter(|alert| alert.state == state).count())
    }
}
