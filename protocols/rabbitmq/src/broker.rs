//! The broker, which runs a Raft replica of the queue and serves the consumers connected to it.
//!
//! Invariant: a message assigned to a channel is resent until the channel's broker receives it or
//! the channel is closed.

use super::config::{Bug, Config};
use super::operation::{Channel, Operation, Tag};
use super::queue::Queue;
use super::{Message, Participant, RABBIT, Timer};
use squall::prelude::*;
use squall::sorted::VecMap;
use squall_shared::caller::Caller;
use squall_shared::deadlines::Deadlines;
use std::collections::BTreeMap;

type Cx<'a> = Context<'a, Participant>;

/// Interval between checks for heartbeat and consumer timeouts.
const TIMEOUT_CHECK_INTERVAL: Span = Span::millis(500);

/// A RabbitMQ broker.
#[derive(Debug)]
pub struct Broker {
    config: Config,
    pub(super) raft: squall_raft::Server<Queue>,
    caller: Caller<Operation>,
    /// Channels of the connected consumers, each with the time of its last heartbeat.
    channels: VecMap<Channel, LocalTime>,
    /// The number of each consumer's newest channel on this broker.
    opened: VecMap<NodeId, u64>,
    /// Time of the last message from each broker.
    last_seen: VecMap<NodeId, LocalTime>,
    /// On the leader, the highest delivery tag sent to each channel.
    last_sent_tags: VecMap<Channel, Tag>,
    /// On the leader, the acknowledgement deadline of each unacknowledged delivery.
    deadlines: Deadlines<(Channel, Tag)>,
}

impl Broker {
    pub(super) fn new(config: &Config, boot: &Boot) -> Broker {
        let raft = squall_raft::Config::default();
        Broker {
            config: config.clone(),
            raft: squall_raft::Server::with_members(boot.members(RABBIT), &raft, boot)
                .with_batched_compaction(),
            caller: Caller::new(boot),
            channels: VecMap::new(),
            opened: VecMap::new(),
            last_seen: VecMap::new(),
            last_sent_tags: VecMap::new(),
            deadlines: Deadlines::default(),
        }
    }

    /// Returns this broker's replica of the queue.
    #[must_use]
    pub fn queue(&self) -> &Queue {
        self.raft.service()
    }

    /// Handles a direct or forwarded request, routing it to the leader if necessary.
    fn handle_request(&mut self, cx: &mut Cx<'_>, caller: NodeId, request: RequestOf<Operation>) {
        if let Some(request) = self.raft.route(cx, caller, request) {
            self.raft.serve(cx, caller, request);
        }
    }

    /// Proposes closing the given channels. Redundant close requests are harmless.
    fn close_channels(&mut self, cx: &mut Cx<'_>, channels: impl IntoIterator<Item = Channel>) {
        for channel in channels {
            cx.mark("channel-closed");
            let request = self.caller.request(Operation::Close(channel));
            self.handle_request(cx, cx.id(), request);
        }
    }

    /// Closes the channels of consumers that missed their heartbeats. The leader also closes the
    /// channels of unresponsive brokers and channels that exceeded `consumer_timeout`.
    fn check_timeouts(&mut self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Look, TIMEOUT_CHECK_INTERVAL);
        let (now, own_id) = (cx.now(), cx.id());
        // Also drop channels that the leader closed. Consumers find out at their next heartbeat.
        self.channels.retain(|channel, last_seen| {
            now.since(*last_seen) <= self.config.heartbeat
                && !self.raft.service().has_closed(*channel)
        });
        let overdue: Vec<Channel> =
            self.deadlines.expired_keys(now).into_iter().map(|(channel, _)| channel).collect();
        let is_broker_down = |broker: NodeId| {
            let last_seen = self.last_seen.get(&broker);
            self.raft.is_leader()
                && last_seen
                    .is_some_and(|last_seen| now.since(*last_seen) > self.config.net_ticktime)
        };
        let is_disconnected = |channel: Channel, broker: NodeId| match broker == own_id {
            true => !self.channels.contains_key(&channel),
            false => is_broker_down(broker),
        };
        let channels = self.queue().consumers();
        let to_close = channels.filter(|(channel, consumer)| {
            is_disconnected(*channel, consumer.subscription.broker) || overdue.contains(channel)
        });
        let to_close: Vec<Channel> = to_close.map(|(channel, _)| channel).collect();
        self.close_channels(cx, to_close);
    }

    /// Processes the effects of a Raft step: retries queued requests, updates deadlines and sends
    /// new deliveries.
    fn after_raft_step(&mut self, cx: &mut Cx<'_>) {
        for (caller, request) in self.raft.take_waiting() {
            self.handle_request(cx, caller, request);
        }
        let (now, queue) = (cx.now(), self.raft.service());
        let unacked = queue.consumers().flat_map(|(channel, consumer)| {
            consumer.unacked.keys().map(move |tag| (channel, *tag))
        });
        let unacked = unacked.map(|key| (key, self.config.consumer_timeout));
        let is_leader = self.raft.is_leader();
        if self.deadlines.update(now, is_leader, Span::ZERO, unacked) {
            self.last_seen = cx.members(RABBIT).iter().map(|broker| (*broker, now)).collect();
            self.last_sent_tags.clear();
            if self.config.bug == Bug::DeliveriesNotSentAgain {
                let last =
                    |tags: &BTreeMap<Tag, _>| tags.keys().last().copied().unwrap_or_default();
                let last_tags =
                    queue.consumers().map(|(channel, consumer)| (channel, last(&consumer.unacked)));
                self.last_sent_tags = last_tags.collect();
            }
        }
        if is_leader {
            self.send_deliveries(cx);
        }
    }

    /// Sends each channel's unsent deliveries to the channel's broker.
    fn send_deliveries(&mut self, cx: &mut Cx<'_>) {
        let queue = self.raft.service();
        for (channel, consumer) in queue.consumers() {
            let last_sent = self.last_sent_tags.entry(channel).or_default();
            for (tag, message) in consumer.unacked.range(Tag(last_sent.0 + 1)..) {
                cx.send(consumer.subscription.broker, Message::Deliver(channel, *tag, *message));
                *last_sent = *tag;
            }
        }
    }

    /// Opens `channel`. A resent request cannot reopen an expired channel: its deliveries are gone.
    fn open_channel(&mut self, channel: Channel, now: LocalTime) {
        let is_new = self.opened.insert(channel.consumer, channel.number) != Some(channel.number);
        if is_new || self.channels.contains_key(&channel) {
            self.channels.insert(channel, now);
        }
    }

    /// Handles a consumer heartbeat, and notifies the consumer if its channel is closed.
    fn on_heartbeat(&mut self, cx: &mut Cx<'_>, channel: Channel) {
        match self.channels.get_mut(&channel) {
            Some(last_seen) => *last_seen = cx.now(),
            None => cx.send(channel.consumer, Message::Closed(channel)),
        }
    }

    pub(super) fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.raft.on_start(cx);
        cx.set_timer(Timer::Look, TIMEOUT_CHECK_INTERVAL);
    }

    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        if let Some(last_seen) = self.last_seen.get_mut(&from) {
            *last_seen = cx.now();
        }
        match message {
            Message::Ask(request) => {
                if let Operation::Consume(channel, _) = request.operation() {
                    self.open_channel(*channel, cx.now());
                }
                self.handle_request(cx, from, request);
            }
            Message::Forward(caller, request) => self.handle_request(cx, caller, request),
            Message::Raft(message) => self.raft.on_message(cx, from, *message),
            Message::Deliver(channel, ..) if self.channels.contains_key(&channel) => {
                cx.send(channel.consumer, message);
            }
            Message::Heartbeat(channel) => self.on_heartbeat(cx, channel),
            Message::Tell(_) | Message::Deliver(..) | Message::Closed(_) => {}
        }
        self.after_raft_step(cx);
    }

    pub(super) fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::Raft(timer) => self.raft.on_timer(cx, timer),
            Timer::Look => self.check_timeouts(cx),
            Timer::Work | Timer::Heartbeat | Timer::Patience => {}
        }
        self.after_raft_step(cx);
    }

    pub(super) fn on_disk(
        &mut self,
        cx: &mut Cx<'_>,
        ticket: Ticket,
        result: Result<(), DiskError>,
    ) {
        self.raft.on_disk(cx, ticket, result);
        self.after_raft_step(cx);
    }

    /// When a connection breaks, drops the peer's channels and arranges to resend the deliveries
    /// that may have been lost.
    pub(super) fn on_session(&mut self, peer: NodeId, session: Session) {
        if session == Session::Down {
            self.channels.retain(|channel, _| channel.consumer != peer);
            if self.config.bug != Bug::DeliveriesNotSentAgain {
                let queue = self.raft.service();
                let affected =
                    queue.consumers().filter(|(_, consumer)| consumer.subscription.broker == peer);
                affected.for_each(|(channel, _)| _ = self.last_sent_tags.remove(&channel));
            }
        }
    }

    pub(super) fn view(&self, view: &mut View) {
        self.raft.view(view);
        view.field("messages", self.queue().pending_messages().count());
        view.field("dead", self.queue().dead_letters().len());
        view.field("channels", self.channels.len());
    }
}
