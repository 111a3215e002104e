//! A Sentinel's monitoring of servers and other Sentinels, and its failure detection.
//!
//! An instance is subjectively down if this Sentinel alone considers it down. The primary is
//! objectively down if a quorum of Sentinels has reported it down recently, not necessarily at the
//! same time.

use super::super::config::Bug;
use super::super::message::{Info, Message};
use super::{ASK_PERIOD, Cx, HELLO_PERIOD, Sentinel};
use squall::prelude::*;

/// The interval between pings, capped by `down_after`.
pub(super) const PING_PERIOD: Span = Span::secs(1);
/// The interval between INFO requests.
pub(super) const INFO_PERIOD: Span = Span::secs(10);
/// The interval between INFO requests during a failover, or while a replica's link is down.
const FAST_INFO_PERIOD: Span = Span::secs(1);
/// The interval between attempts to reach an unresponsive server.
const RECONNECT_PERIOD: Span = Span::secs(1);

/// A Sentinel's view of a server or another Sentinel.
#[derive(Debug, Default)]
pub(super) struct MonitoredInstance {
    /// The send time of the oldest unanswered ping.
    unanswered: Option<WallTime>,
    pinged_at: Option<WallTime>,
    pub(super) last_pong_at: Option<WallTime>,
    info_requested_at: Option<WallTime>,
    /// The latest INFO reply and its arrival time.
    pub(super) report: Option<(WallTime, Info)>,
    /// The time at which the instance first reported its current role.
    role_since: WallTime,
    /// The time at which the instance first reported its current primary.
    follows_since: WallTime,
    /// The time at which the instance became subjectively down.
    pub(super) down_since: Option<WallTime>,
}

impl MonitoredInstance {
    /// Returns true if the last pong is older than `period` and the last ping older than half of
    /// it.
    pub(super) fn is_ping_due(&self, now: WallTime, period: Span) -> bool {
        let older = |at: Option<WallTime>, than| at.is_none_or(|at| now.since(at) > than);
        older(self.last_pong_at, period)
            && older(self.pinged_at, Span::nanos(period.as_nanos() / 2))
    }

    pub(super) fn record_ping(&mut self, now: WallTime) {
        self.pinged_at = Some(now);
        self.unanswered.get_or_insert(now);
    }

    pub(super) fn record_pong(&mut self, now: WallTime) {
        self.unanswered = None;
        self.last_pong_at = Some(now);
    }

    /// Returns true if an INFO request is due, and records it as sent. An unresponsive server is
    /// polled frequently, so it is refreshed soon after it returns.
    pub(super) fn poll_info_due(&mut self, now: WallTime, fast: bool) -> bool {
        let period = if fast { FAST_INFO_PERIOD } else { INFO_PERIOD };
        let older = |at: Option<WallTime>, than| at.is_none_or(|at| now.since(at) >= than);
        let due = older(self.report.map(|(at, _)| at), period)
            && older(self.info_requested_at, RECONNECT_PERIOD);
        if due {
            self.info_requested_at = Some(now);
        }
        due
    }

    pub(super) fn is_link_down(&self) -> bool {
        self.report.is_some_and(|(_, info)| info.link_down_for.is_some())
    }

    fn record_info(&mut self, info: Info, now: WallTime) {
        let before = self.report.replace((now, info)).map(|(_, info)| info.primary);
        if before.is_none_or(|before| before.is_none() != info.primary.is_none()) {
            self.role_since = now;
        }
        if before.is_none_or(|before| before != info.primary) {
            self.follows_since = now;
        }
    }

    /// Updates the subjectively-down state, and returns true if the instance has just gone down. A
    /// primary that has long reported itself as a replica also counts as down.
    fn check_subjectively_down(
        &mut self,
        now: WallTime,
        down_after: Span,
        is_primary: bool,
    ) -> bool {
        let silent = self.unanswered.is_some_and(|since| now.since(since) > down_after);
        let demoted = is_primary
            && self.report.is_some_and(|(_, info)| info.primary.is_some())
            && now.since(self.role_since) > down_after + INFO_PERIOD + INFO_PERIOD;
        let is_new = (silent || demoted) && self.down_since.is_none();
        self.down_since = if silent || demoted { self.down_since.or(Some(now)) } else { None };
        is_new
    }
}

impl Sentinel {
    /// Checks which instances are subjectively down, and whether the primary is objectively down.
    pub(super) fn detect_failures(&mut self, cx: &mut Cx<'_>, now: WallTime) {
        let (primary, down_after) = (self.durable.primary, self.config.down_after);
        for (node, instance) in &mut self.instances {
            if instance.check_subjectively_down(now, down_after, *node == primary)
                && *node == primary
            {
                cx.mark("subjectively-down");
            }
        }
        let agree = self.down_replies.values().filter(|(at, reply)| {
            reply.down && now.since(*at) <= Span::nanos(ASK_PERIOD.as_nanos() * 5)
        });
        let down = self.is_primary_down() && agree.count() + 1 >= self.config.quorum.get() as usize;
        if down && !self.objectively_down {
            cx.mark("objectively-down");
        }
        self.objectively_down = down;
    }

    /// Handles an INFO reply, and reconfigures the server if it has the wrong role or primary.
    pub(super) fn on_info(&mut self, cx: &mut Cx<'_>, from: NodeId, info: Info, now: WallTime) {
        let Some(instance) = self.instances.get_mut(&from) else { return };
        instance.record_info(info, now);
        let (role_since, follows_since) = (instance.role_since, instance.follows_since);
        let primary = self.durable.primary;
        if self.tilt_since.is_some() {
            return;
        }
        if self.on_failover_info(cx, from, info, now)
            || from == primary
            || !self.is_primary_healthy()
        {
            return;
        }
        let misconfigured = match info.primary {
            None if self.config.bug == Bug::OldPrimaryLeftAlone => false,
            // Wait for four hello periods, because a newer configuration may be in flight.
            None => {
                now.since(role_since) > HELLO_PERIOD + HELLO_PERIOD + HELLO_PERIOD + HELLO_PERIOD
            }
            Some(other) if other == primary => false,
            Some(_) => now.since(follows_since) > self.config.failover_timeout,
        };
        if misconfigured && self.failover.is_none() {
            cx.mark("reconfigured");
            cx.send(from, Message::ReplicaOf(Some(primary), self.durable.config_epoch));
        }
    }

    /// Returns true if the primary is up and reports itself as a primary.
    fn is_primary_healthy(&self) -> bool {
        let primary = self.instances.get(&self.durable.primary);
        primary.is_some_and(|instance| {
            let reports_primary = instance.report.is_some_and(|(_, info)| info.primary.is_none());
            reports_primary && instance.down_since.is_none() && !self.objectively_down
        })
    }
}
