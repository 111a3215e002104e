//! A Sentinel's state and periodic tasks (src/sentinel.c).
//!
//! Epochs, votes and the configuration are persisted before they are sent. As in Redis, timeouts
//! use the wall clock, and TILT mode suspends all actions after the clock jumps.

mod failover;
mod monitoring;
mod votes;

use super::config::Config;
use super::message::{DownReply, Epoch, Hello, Message, Vote};
use super::{REDIS, SENTINEL, Timer};
use failover::Failover;
use monitoring::MonitoredInstance;
use squall::prelude::*;
use squall::sorted::VecMap;
use std::borrow::Cow;

pub(super) type Cx<'a> = Context<'a, Sentinel>;

/// The range of the tick interval. Each interval is random, so that Sentinels do not synchronise.
const TICK_INTERVAL: (Span, Span) = (Span::millis(50), Span::millis(100));
/// The interval between hello messages.
const HELLO_PERIOD: Span = Span::secs(2);
/// The interval between queries to other Sentinels about whether the primary is down.
const ASK_PERIOD: Span = Span::secs(1);
/// A longer gap between ticks, or a backward clock jump, triggers TILT mode.
const TILT_TRIGGER: Span = Span::secs(2);
/// The duration of TILT mode.
const TILT_PERIOD: Span = Span::secs(30);
/// The file that stores the persistent state.
const STATE_FILE: &str = "sentinel.conf";

/// The Sentinel state that must survive a restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct PersistentState {
    epoch: Epoch,
    primary: NodeId,
    config_epoch: Epoch,
    vote: Option<Vote>,
}

/// A Sentinel, which monitors the Redis servers and performs failovers.
#[derive(Debug)]
pub struct Sentinel {
    config: Config,
    durable: PersistentState,
    /// The monitored servers and the other Sentinels.
    instances: VecMap<NodeId, MonitoredInstance>,
    /// The latest reply from each Sentinel about whether the primary is down, with its arrival
    /// time.
    down_replies: VecMap<NodeId, (WallTime, DownReply)>,
    objectively_down: bool,
    failover: Option<Failover>,
    /// The start time of the last failover attempt that this Sentinel led or voted for.
    attempted_at: Option<WallTime>,
    hello_at: Option<WallTime>,
    last_query_at: Option<WallTime>,
    ticked_at: Option<WallTime>,
    /// The time at which TILT mode started, if it is active.
    tilt_since: Option<WallTime>,
}

impl Sentinel {
    pub(super) fn new(config: &Config) -> Sentinel {
        let (epoch, primary) = (Epoch::default(), NodeId::node(0));
        Sentinel {
            config: config.clone(),
            durable: PersistentState { epoch, primary, config_epoch: epoch, vote: None },
            instances: VecMap::new(),
            down_replies: VecMap::new(),
            objectively_down: false,
            failover: None,
            attempted_at: None,
            hello_at: None,
            last_query_at: None,
            ticked_at: None,
            tilt_since: None,
        }
    }

    /// Returns the configuration epoch and the primary of that configuration.
    pub(super) fn configuration(&self) -> (Epoch, NodeId) {
        let promoted = self.failover.as_ref().and_then(Failover::promoted_replica);
        (self.durable.config_epoch, promoted.unwrap_or(self.durable.primary))
    }

    /// Returns the epoch, selected replica and link-down limit of the failover that this Sentinel
    /// leads, if any.
    pub(super) fn leader_state(&self) -> Option<(Epoch, Option<NodeId>, Span)> {
        self.failover.as_ref().and_then(Failover::leader_state)
    }

    /// Returns the latest vote that this Sentinel has cast.
    pub(super) fn vote(&self) -> Option<Vote> {
        self.durable.vote
    }

    fn is_primary_down(&self) -> bool {
        self.instances
            .get(&self.durable.primary)
            .is_some_and(|instance| instance.down_since.is_some())
    }

    fn persist(&mut self, cx: &mut Cx<'_>) {
        // During a failover, save the promoted replica as the primary, like
        // `rewriteConfigSentinelOption`.
        let (_, primary) = self.configuration();
        cx.disk().slot(STATE_FILE).write(&PersistentState { primary, ..self.durable });
        cx.disk().sync();
    }

    /// Adopts and persists `epoch` if it is higher than the current epoch.
    fn update_epoch(&mut self, cx: &mut Cx<'_>, epoch: Epoch) {
        if epoch > self.durable.epoch {
            self.durable.epoch = epoch;
            self.persist(cx);
        }
    }

    fn tick(&mut self, cx: &mut Cx<'_>) {
        let wait = cx.random_span(SpanRange::new(TICK_INTERVAL.0, TICK_INTERVAL.1));
        cx.set_timer(Timer::Tick, wait);
        let now = cx.wall_clock();
        let before = self.ticked_at.replace(now);
        if before.is_some_and(|before| now < before || now.since(before) > TILT_TRIGGER) {
            cx.mark("tilt");
            self.tilt_since = Some(now);
        }
        self.send_periodic_commands(cx, now);
        match self.tilt_since {
            Some(since) if now.since(since) < TILT_PERIOD => return,
            Some(_) | None => self.tilt_since = None,
        }
        self.detect_failures(cx, now);
        if self.try_start_failover(cx, now) {
            self.query_other_sentinels(cx, now);
        }
        self.advance_failover(cx, now);
        if self.last_query_at.is_none_or(|at| now.since(at) >= ASK_PERIOD) {
            self.query_other_sentinels(cx, now);
        }
    }

    /// Sends the PING, INFO and hello messages that are due.
    fn send_periodic_commands(&mut self, cx: &mut Cx<'_>, now: WallTime) {
        let ping_period = self.config.down_after.min(monitoring::PING_PERIOD);
        let urgent = self.objectively_down || self.failover.is_some();
        let primary = self.durable.primary;
        for (node, instance) in &mut self.instances {
            if instance.is_ping_due(now, ping_period) {
                instance.record_ping(now);
                cx.send(*node, Message::Ping);
            }
            let often = *node != primary && (urgent || instance.is_link_down());
            if instance.poll_info_due(now, often) {
                cx.send(*node, Message::AskInfo);
            }
        }
        if self.hello_at.is_none_or(|at| now.since(at) >= HELLO_PERIOD) {
            self.publish_hello(cx, now);
        }
    }

    fn publish_hello(&mut self, cx: &mut Cx<'_>, now: WallTime) {
        self.hello_at = Some(now);
        let (config_epoch, primary) = self.configuration();
        let epoch = self.durable.epoch;
        let hello = Hello { sentinel: cx.id(), epoch, primary, config_epoch };
        for node in self.instances.keys() {
            cx.send(*node, Message::Hello(hello));
        }
    }

    fn on_hello(&mut self, cx: &mut Cx<'_>, hello: Hello) {
        if hello.sentinel == cx.id() {
            return;
        }
        self.update_epoch(cx, hello.epoch);
        if hello.config_epoch > self.durable.config_epoch {
            self.durable.config_epoch = hello.config_epoch;
            if hello.primary == self.durable.primary {
                self.persist(cx);
            } else {
                self.switch_primary(cx, hello.primary);
            }
        }
    }

    /// Switches to a new primary and resets the state of all servers (`sentinelResetMaster`). The
    /// last attempt is forgotten too, so a failure of the new primary starts a failover
    /// immediately.
    fn switch_primary(&mut self, cx: &mut Cx<'_>, primary: NodeId) {
        cx.mark("switched");
        self.durable.primary = primary;
        (self.failover, self.attempted_at) = (None, None);
        self.persist(cx);
        self.objectively_down = false;
        self.down_replies.clear();
        for server in cx.members(REDIS).to_vec() {
            self.instances.insert(server, MonitoredInstance::default());
        }
    }
}

impl Node for Sentinel {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Cx<'_>) {
        let servers = cx.members(REDIS).to_vec();
        let first = servers.first().copied().unwrap_or(NodeId::node(0));
        self.durable.primary = first;
        self.durable = cx.disk().slot(STATE_FILE).read().unwrap_or(self.durable);
        let others = cx.members(SENTINEL).iter().copied().filter(|other| *other != cx.id());
        let others: Vec<NodeId> = others.collect();
        self.instances = servers
            .into_iter()
            .chain(others)
            .map(|id| (id, MonitoredInstance::default()))
            .collect();
        self.tick(cx);
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        let now = cx.wall_clock();
        match message {
            Message::Ask(request) => {
                let (_, primary) = self.configuration();
                cx.send(from, Message::Tell(request.redirect(Some(primary))));
            }
            Message::Ping => cx.send(from, Message::Pong),
            Message::Pong => {
                if let Some(instance) = self.instances.get_mut(&from) {
                    instance.record_pong(now);
                }
            }
            Message::Info(info) => self.on_info(cx, from, info, now),
            Message::Hello(hello) => self.on_hello(cx, hello),
            Message::AskDown(query) => self.on_down_query(cx, from, query, now),
            Message::Down(reply) => {
                if reply.primary == self.durable.primary {
                    self.down_replies.insert(from, (now, reply));
                }
            }
            Message::Tell(_)
            | Message::Link(..)
            | Message::ReplicaOf(..)
            | Message::AskInfo
            | Message::Misconf => {}
        }
    }

    fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::Tick => self.tick(cx),
            Timer::Cron | Timer::Wait(_) => {}
        }
    }

    fn view(&self, view: &mut View) {
        if self.leader_state().is_some() {
            view.role("leader");
        }
        view.field("epoch", self.durable.epoch);
        let (config_epoch, primary) = self.configuration();
        view.field("primary", format_args!("{primary} by {config_epoch}"));
        let state = match (self.tilt_since, &self.failover) {
            (Some(_), _) => "tilt",
            (None, Some(failover)) => failover.stage_description(),
            (None, None) if self.objectively_down => "objectively down",
            (None, None) if self.is_primary_down() => "subjectively down",
            (None, None) => "up",
        };
        view.field("state", state);
        match self.durable.vote {
            Some(Vote { leader, epoch }) => view.field("vote", format_args!("{leader} in {epoch}")),
            None => view.field("vote", "none"),
        }
    }

    fn kind(message: &Message) -> Cow<'static, str> {
        Cow::Borrowed(message.kind())
    }

    fn size(message: &Message) -> u64 {
        message.size()
    }
}
