//! Alertmanager: groups alerts and notifies the pager of changes, unless a peer has already done
//! so.

use super::config::Config;
use super::message::{Alert, Entry, Message, Summary};
use super::{ALERTMANAGER, PAGER, Participant, Timer};
use squall::prelude::*;
use squall::sorted::VecMap;

type Cx<'a> = Context<'a, Participant>;

/// Interval between full state exchanges with peers (`--cluster.pushpull-interval`).
const PUSH_PULL: Span = Span::secs(60);
/// Interval between writes of the notification log to disk (`--data.maintenance-interval`).
const MAINTENANCE: Span = Span::secs(15 * 60);
/// Delay before an unacknowledged notification is resent to the pager.
const RETRY: Span = Span::secs(5);

/// An Alertmanager instance, which may be part of a cluster.
#[derive(Debug)]
pub struct Alertmanager {
    config: Config,
    /// The time at which each target's alert expires.
    alerts: VecMap<NodeId, LocalTime>,
    /// The latest notification that any Alertmanager sent to the pager.
    log: Option<Entry>,
    /// The notification that is waiting to be sent or acknowledged.
    pending: Option<Summary>,
    sequence: u64,
}

impl Alertmanager {
    pub(super) fn new(config: &Config, boot: &Boot) -> Alertmanager {
        Alertmanager {
            config: config.clone(),
            alerts: VecMap::new(),
            log: None,
            pending: None,
            sequence: u64::from(boot.restarts) << 32,
        }
    }

    pub(super) fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.log = cx.disk().slot("nflog").read().flatten();
        self.gossip(cx, None);
        cx.set_timer(Timer::PushPull, PUSH_PULL);
        cx.set_timer(Timer::Maintenance, MAINTENANCE);
    }

    /// Returns the targets for which this Alertmanager holds an alert.
    pub(super) fn targets(&self) -> impl Iterator<Item = NodeId> {
        self.alerts.keys().copied()
    }

    /// Returns true if `summary` is the latest entry of the notification log.
    pub(super) fn has_logged(&self, summary: &Summary) -> bool {
        self.log.as_ref().is_some_and(|entry| entry.summary == *summary)
    }

    /// Sends a log entry to all peers. `None` requests each peer's latest entry instead.
    fn gossip(&self, cx: &mut Cx<'_>, entry: Option<&Entry>) {
        for peer in cx.members(ALERTMANAGER).to_vec() {
            if peer != cx.id() {
                cx.send(peer, Message::Log(entry.cloned()));
            }
        }
    }

    /// Stores `entry` if it is newer than the local log entry.
    fn merge_log_entry(&mut self, entry: &Entry) {
        if self.log.as_ref().is_none_or(|known| known.at < entry.at) {
            self.log = Some(entry.clone());
        }
    }

    /// Records incoming alerts. The first alert of a group starts the `group_wait` timer.
    fn on_alerts(&mut self, cx: &mut Cx<'_>, alerts: &[Alert]) {
        let now = cx.now();
        if self.alerts.is_empty() {
            cx.set_timer(Timer::Flush, self.config.group_wait);
        }
        for alert in alerts {
            let end = match alert.lasts {
                Some(lasts) => now + lasts,
                None => now,
            };
            self.alerts.insert(alert.target, end);
        }
    }

    /// Prepares a notification and delays it by `peer_timeout` for each peer earlier in the member
    /// list.
    fn flush(&mut self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Flush, self.config.group_interval);
        let now = cx.now();
        let targets = |fires: bool| {
            let matching = self.alerts.iter().filter(|(_, end)| (**end > now) == fires);
            matching.map(|(target, _)| *target).collect()
        };
        self.pending = Some(Summary { firing: targets(true), resolved: targets(false) });
        let position = cx.members(ALERTMANAGER).iter().take_while(|peer| **peer != cx.id()).count();
        cx.set_timer(Timer::Turn, self.config.peer_timeout * position as u64);
    }

    /// Returns true if the notification must be sent to the pager (`needsUpdate` in
    /// notify/notify.go).
    fn needs_update(&self, notice: &Summary, now: WallTime) -> bool {
        let Some(Entry { at, summary }) = &self.log else { return !notice.firing.is_empty() };
        if !notice.firing.is_subset(&summary.firing) {
            return true;
        }
        if notice.firing.is_empty() {
            return !summary.firing.is_empty();
        }
        !notice.resolved.is_subset(&summary.resolved)
            || now.since(*at) > self.config.repeat_interval
    }

    fn notify(&mut self, cx: &mut Cx<'_>) {
        let Some(notice) = self.pending.clone() else { return };
        if !self.needs_update(&notice, cx.wall_clock()) {
            return self.finish_notification(cx, &notice);
        }
        self.sequence += 1;
        for pager in cx.members(PAGER).to_vec() {
            cx.send(pager, Message::Notify(self.sequence, notice.clone()));
        }
        cx.set_timer(Timer::Turn, RETRY);
    }

    fn on_notify_ack(&mut self, cx: &mut Cx<'_>, number: u64) {
        if number != self.sequence {
            return;
        }
        let Some(summary) = self.pending.clone() else { return };
        self.log = Some(Entry { at: cx.wall_clock(), summary: summary.clone() });
        self.gossip(cx, self.log.as_ref());
        self.finish_notification(cx, &summary);
    }

    /// Ends the pending notification and drops resolved alerts. Stops flushing if no alerts remain.
    fn finish_notification(&mut self, cx: &mut Cx<'_>, summary: &Summary) {
        let now = cx.now();
        self.pending = None;
        cx.cancel_timer(Timer::Turn);
        self.alerts.retain(|target, end| *end > now || !summary.resolved.contains(target));
        if self.alerts.is_empty() {
            cx.cancel_timer(Timer::Flush);
        }
    }

    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: &Message) {
        match message {
            Message::Alerts(alerts) => self.on_alerts(cx, alerts),
            Message::Log(Some(entry)) => self.merge_log_entry(entry),
            Message::Log(None) if self.log.is_some() => {
                cx.send(from, Message::Log(self.log.clone()));
            }
            Message::Notified(number) => self.on_notify_ack(cx, *number),
            _ => {}
        }
    }

    pub(super) fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::Flush => self.flush(cx),
            Timer::Turn => self.notify(cx),
            Timer::PushPull => {
                cx.set_timer(timer, PUSH_PULL);
                self.gossip(cx, self.log.as_ref());
            }
            Timer::Maintenance => {
                cx.set_timer(timer, MAINTENANCE);
                cx.disk().slot("nflog").write(&self.log);
                cx.disk().sync();
            }
            _ => {}
        }
    }

    pub(super) fn view(&self, view: &mut View) {
        view.field("alerts", self.alerts.len());
        let notified = self.log.as_ref().map_or(0, |entry| entry.summary.firing.len());
        view.field("told", notified);
    }
}
