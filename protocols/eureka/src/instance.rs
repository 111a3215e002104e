//! A service instance. While running, it renews its lease with a registry and responds to calls.

use super::config::Config;
use super::message::{Dirty, Event, Message};
use super::{Participant, REGISTRY, Timer};
use squall::prelude::*;

type Cx<'a> = Context<'a, Participant>;

/// How long an instance is down during a redeployment.
const REDEPLOY_DOWNTIME: Span = Span::secs(5);

/// An instance of a service.
#[derive(Debug)]
pub struct Instance {
    config: Config,
    /// Index of the registry that receives the instance's events.
    registry: usize,
    dirty: Dirty,
    /// Whether the last renewal has had no response yet.
    renewal_pending: bool,
    /// Whether the instance is running. False during a redeployment.
    running: bool,
    /// Time at which the instance last started or stopped.
    since: LocalTime,
}

impl Instance {
    pub(super) fn new(config: &Config, boot: &Boot) -> Instance {
        Instance {
            config: config.clone(),
            registry: boot.id.index(),
            dirty: Dirty(u64::from(boot.restarts) * 1000),
            renewal_pending: false,
            running: false,
            since: LocalTime::default(),
        }
    }

    /// Returns true if the instance is running.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.running
    }

    fn notify_registry(&self, cx: &mut Cx<'_>, event: Event) {
        let registries = cx.members(REGISTRY);
        let registry = registries[self.registry % registries.len()];
        cx.send(registry, Message::Instance(event));
    }

    fn start(&mut self, cx: &mut Cx<'_>) {
        (self.running, self.since) = (true, cx.now());
        self.dirty.0 += 1;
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
        self.notify_registry(cx, Event::Cancel);
        cx.cancel_timer(Timer::Register);
        cx.cancel_timer(Timer::Renew);
        cx.set_timer(Timer::Start, REDEPLOY_DOWNTIME);
    }

    pub(super) fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.start(cx);
    }

    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Renewed => self.renewal_pending = false,
            Message::NotFound(_) if self.running => {
                self.renewal_pending = false;
                self.notify_registry(cx, Event::Register(self.dirty));
            }
            Message::Call(number) if self.running => cx.send(from, Message::Answer(number)),
            _ => {}
        }
    }

    pub(super) fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::Register => self.notify_registry(cx, Event::Register(self.dirty)),
            Timer::Renew => {
                cx.set_timer(timer, self.config.lease_renewal_interval);
                self.registry += usize::from(self.renewal_pending);
                self.renewal_pending = true;
                self.notify_registry(cx, Event::Renew(self.dirty));
            }
            Timer::Stop => self.stop(cx),
            Timer::Start => self.start(cx),
            _ => {}
        }
    }

    pub(super) fn view(&self, view: &mut View) {
        view.role(if self.running { "up" } else { "away" });
        view.field("since", self.since);
    }
}
