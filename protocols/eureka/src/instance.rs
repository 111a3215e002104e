//! A service instance. While running, it renews its lease with a registry and responds to calls.

use super::config::Config;
use super::failover::Failover;
use super::message::{Dirty, Event, Message};
use super::{Participant, Timer};
use squall::prelude::*;

type Cx<'a> = Context<'a, Participant>;

/// How long an instance is down during a redeployment.
const REDEPLOY_DOWNTIME: Span = Span::secs(5);

/// An instance of a service.
#[derive(Debug)]
pub struct Instance {
    config: Config,
    pub(super) failover: Failover,
    pub(super) dirty: Dirty,
    /// The request that has had no response yet. Its own timer serves as its timeout.
    pending: Option<Event>,
    next_renewal: LocalTime,
    /// Whether the instance is running. False during a redeployment.
    running: bool,
    /// Whether the process exits once its lease is cancelled.
    exiting: bool,
    /// Time at which the instance last started or stopped.
    since: LocalTime,
}

/// Returns the timer that starts the request for `event`, and then serves as its timeout.
fn timer_of(event: Event) -> Timer {
    match event {
        Event::Register(_) => Timer::Register,
        Event::Renew(_) => Timer::Renew,
        Event::Cancel => Timer::Stop,
    }
}

impl Instance {
    pub(super) fn new(config: &Config, boot: &Boot) -> Instance {
        Instance {
            config: config.clone(),
            failover: Failover::new(boot),
            dirty: Dirty(u64::from(boot.restarts) * 1000),
            pending: None,
            next_renewal: LocalTime::default(),
            running: false,
            exiting: false,
            since: LocalTime::default(),
        }
    }

    /// Returns true if the instance is running.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.running
    }

    /// Starts a request, which replaces a pending one. Renewals wait until it has ended.
    fn begin_request(&mut self, cx: &mut Cx<'_>, event: Event) {
        if let Some(replaced) = self.pending.replace(event) {
            cx.cancel_timer(timer_of(replaced));
        }
        cx.cancel_timer(Timer::Renew);
        self.failover.begin_request();
        self.send_request(cx, event);
    }

    fn send_request(&self, cx: &mut Cx<'_>, event: Event) {
        cx.send(self.failover.registry(cx), Message::Instance(event));
        cx.set_timer(timer_of(event), self.config.eureka_server_read_timeout);
    }

    fn retry_request(&mut self, cx: &mut Cx<'_>, event: Event) {
        if self.failover.record_failure(cx) {
            self.send_request(cx, event);
        } else {
            self.end_request(cx, event);
        }
    }

    fn end_request(&mut self, cx: &mut Cx<'_>, event: Event) {
        self.pending = None;
        cx.cancel_timer(timer_of(event));
        if matches!(event, Event::Renew(_)) {
            self.next_renewal = cx.now() + self.config.lease_renewal_interval;
        }
        if event == Event::Cancel {
            if self.exiting {
                cx.exit();
            }
            cx.set_timer(Timer::Start, REDEPLOY_DOWNTIME);
        } else {
            cx.set_timer(Timer::Renew, self.next_renewal.since(cx.now()));
        }
    }

    /// Returns the pending request if it was sent to `peer`.
    fn pending_at(&self, cx: &Cx<'_>, peer: NodeId) -> Option<Event> {
        self.pending.filter(|_| peer == self.failover.registry(cx))
    }

    fn start(&mut self, cx: &mut Cx<'_>) {
        (self.running, self.since) = (true, cx.now());
        self.dirty.0 += 1;
        self.next_renewal = cx.now() + self.config.lease_renewal_interval;
        cx.set_timer(Timer::Register, self.config.initial_instance_info_replication_interval);
        cx.set_timer(Timer::Renew, self.config.lease_renewal_interval);
        if self.config.redeploy_interval > Span::ZERO {
            // Add jitter so that the instances are not all redeployed at the same time.
            let jitter = SpanRange::new(Span::ZERO, self.config.redeploy_interval);
            let delay = self.config.redeploy_interval + cx.random_span(jitter);
            cx.set_timer(Timer::Stop, delay);
        }
    }

    fn stop(&mut self, cx: &mut Cx<'_>) {
        (self.running, self.since) = (false, cx.now());
        cx.cancel_timer(Timer::Register);
        self.begin_request(cx, Event::Cancel);
    }

    pub(super) fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.start(cx);
    }

    pub(super) fn on_shutdown(&mut self, cx: &mut Cx<'_>) {
        self.exiting = true;
        if self.running {
            self.stop(cx);
        } else if self.pending.is_none() {
            cx.exit();
        }
    }

    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match (message, self.pending_at(cx, from)) {
            (Message::Renewed, Some(event @ (Event::Register(_) | Event::Renew(_))))
            | (Message::NotFound(_), Some(event @ Event::Cancel)) => self.end_request(cx, event),
            (Message::NotFound(_), Some(event @ Event::Renew(dirty))) => {
                self.end_request(cx, event);
                self.begin_request(cx, Event::Register(dirty));
            }
            (Message::Call(number), _) if self.running => cx.send(from, Message::Answer(number)),
            _ => {}
        }
    }

    pub(super) fn on_disconnect(&mut self, cx: &mut Cx<'_>, peer: NodeId) {
        if let Some(event) = self.pending_at(cx, peer) {
            self.retry_request(cx, event);
        }
    }

    pub(super) fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match (timer, self.pending) {
            (_, Some(event)) if timer == timer_of(event) => self.retry_request(cx, event),
            (Timer::Register, _) => self.begin_request(cx, Event::Register(self.dirty)),
            (Timer::Renew, _) => self.begin_request(cx, Event::Renew(self.dirty)),
            (Timer::Stop, _) => self.stop(cx),
            (Timer::Start, _) => self.start(cx),
            _ => {}
        }
    }

    pub(super) fn view(&self, view: &mut View) {
        view.role(if self.running { "up" } else { "away" });
        view.field("since", self.since);
    }
}
