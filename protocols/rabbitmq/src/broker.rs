//! The broker, which runs a Raft replica of the queue and serves the consumers connected to it.
//!
//! Invariant: a message assigned to a channel is resent until the channel's broker receives it or
//! the channel is closed.

use super::config::{Bug, Config};
use super::operation::{Channel, Operation, Tag};
use super::queue::Queue;
use super::{Message, Participant, RABBIT, Timer};
use squall::prelude::*;
use squall_shared::caller::Caller;
use squall_shared::deadlines::Deadlines;
use std::collections::BTreeMap;

type Cx<'a> = Context<'a, Participant>;

/// Interval between checks for heartbeat and consumer timeouts.
const LOOK_EVERY: Span = Span::millis(500);

/// A RabbitMQ broker.
#[derive(Debug)]
pub struct Broker {
    config: Config,
    pub(super) raft: squall_raft::Server<Queue>,
    caller: Caller<Operation>,
    /// Channels of the connected consumers, each with the time of its last heartbeat.
    channels: BTreeMap<Channel, LocalTime>,
    /// Time of the last message from each broker.
    heard: BTreeMap<NodeId, LocalTime>,
    /// On the leader, the highest delivery tag sent to each channel.
    sent: BTreeMap<Channel, Tag>,
    /// On the leader, the acknowledgement deadline of each unacknowledged delivery.
    deadlines: Deadlines<(Channel, Tag)>,
}

impl Broker {
    pub(super) fn new(config: &Config, boot: &Boot) -> Broker {
        let raft = squall_raft::Config::default();
        Broker {
            config: config.clone(),
            raft: squall_raft::Server::among(boot.members(RABBIT), &raft, boot)
                .dropping_in_batches(),
            caller: Caller::new(boot),
            channels: BTreeMap::new(),
            heard: BTreeMap::new(),
            sent: BTreeMap::new(),
            deadlines: Deadlines::default(),
        }
    }

    /// Returns this broker's replica of the queue.
    #[must_use]
    pub fn queue(&self) -> &Queue {
        self.raft.service()
    }

    /// Handles a direct or forwarded request, routing it to the leader if necessary.
    fn take(&mut self, cx: &mut Cx<'_>, caller: NodeId, request: RequestOf<Operation>) {
        if let Some(request) = self.raft.route(cx, caller, request) {
            self.raft.serve(cx, caller, request);
        }
    }

    /// Proposes closing the given channels. Redundant close requests are harmless.
    fn close(&mut self, cx: &mut Cx<'_>, channels: impl IntoIterator<Item = Channel>) {
        for channel in channels {
            cx.mark("channel-closed");
            let request = self.caller.request(Operation::Close(channel));
            self.take(cx, cx.id(), request);
        }
    }

    /// Closes the channels of consumers that missed their heartbeats. The leader also closes the
    /// channels of unresponsive brokers and channels that exceeded `consumer_timeout`.
    fn look(&mut self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Look, LOOK_EVERY);
        let (now, own) = (cx.now(), cx.id());
        self.channels.retain(|_, heard| now.since(*heard) <= self.config.heartbeat);
        let late: Vec<Channel> =
            self.deadlines.due(now).into_iter().map(|(channel, _)| channel).collect();
        let is_gone = |broker: NodeId| {
            let heard = self.heard.get(&broker);
            self.raft.is_leader()
                && heard.is_some_and(|heard| now.since(*heard) > self.config.net_ticktime)
        };
        let is_over = |channel: Channel, broker: NodeId| match broker == own {
            true => !self.channels.contains_key(&channel),
            false => is_gone(broker),
        };
        let channels = self.queue().consumers();
        let over = channels.filter(|(channel, consumer)| {
            is_over(*channel, consumer.subscription.broker) || late.contains(channel)
        });
        let over: Vec<Channel> = over.map(|(channel, _)| channel).collect();
        self.close(cx, over);
    }

    /// Processes the effects of a Raft step: retries queued requests, updates deadlines and sends
    /// new deliveries.
    fn settle(&mut self, cx: &mut Cx<'_>) {
        for (caller, request) in self.raft.take_waiting() {
            self.take(cx, caller, request);
        }
        let (now, queue) = (cx.now(), self.raft.service());
        let unacked = queue.consumers().flat_map(|(channel, consumer)| {
            consumer.unacked.keys().map(move |tag| (channel, *tag))
        });
        let unacked = unacked.map(|key| (key, self.config.consumer_timeout));
        let leads = self.raft.is_leader();
        if self.deadlines.update(now, leads, Span::ZERO, unacked) {
            self.heard = cx.members(RABBIT).iter().map(|broker| (*broker, now)).collect();
            self.sent.clear();
            if self.config.bug == Bug::DeliveriesNotSentAgain {
                let last =
                    |tags: &BTreeMap<Tag, _>| tags.keys().last().copied().unwrap_or_default();
                let all = queue.consumers().map(|(channel, one)| (channel, last(&one.unacked)));
                self.sent = all.collect();
            }
        }
        if leads {
            self.deliver(cx);
        }
    }

    /// Sends each channel's unsent deliveries to the channel's broker.
    fn deliver(&mut self, cx: &mut Cx<'_>) {
        let queue = self.raft.service();
        for (channel, consumer) in queue.consumers() {
            let sent = self.sent.entry(channel).or_default();
            for (tag, message) in consumer.unacked.range(Tag(sent.0 + 1)..) {
                cx.send(consumer.subscription.broker, Message::Deliver(channel, *tag, *message));
                *sent = *tag;
            }
        }
    }

    /// Handles a consumer heartbeat, and notifies the consumer if its channel is closed.
    fn on_heartbeat(&mut self, cx: &mut Cx<'_>, channel: Channel) {
        match self.channels.get_mut(&channel) {
            Some(heard) => *heard = cx.now(),
            None => cx.send(channel.consumer, Message::Closed(channel)),
        }
    }

    pub(super) fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.raft.on_start(cx);
        cx.set_timer(Timer::Look, LOOK_EVERY);
    }

    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        if let Some(heard) = self.heard.get_mut(&from) {
            *heard = cx.now();
        }
        match message {
            Message::Ask(request) => {
                if let Operation::Consume(channel, _) = request.operation() {
                    self.channels.insert(*channel, cx.now());
                }
                self.take(cx, from, request);
            }
            Message::Forward(caller, request) => self.take(cx, caller, request),
            Message::Raft(message) => self.raft.on_message(cx, from, *message),
            Message::Deliver(channel, ..) if self.channels.contains_key(&channel) => {
                cx.send(channel.consumer, message);
            }
            Message::Heartbeat(channel) => self.on_heartbeat(cx, channel),
            Message::Tell(_) | Message::Deliver(..) | Message::Closed(_) => {}
        }
        self.settle(cx);
    }

    pub(super) fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::Raft(timer) => self.raft.on_timer(cx, timer),
            Timer::Look => self.look(cx),
            Timer::Work | Timer::Heartbeat | Timer::Patience => {}
        }
        self.settle(cx);
    }

    pub(super) fn on_disk(
        &mut self,
        cx: &mut Cx<'_>,
        ticket: Ticket,
        result: Result<(), DiskError>,
    ) {
        self.raft.on_disk(cx, ticket, result);
        self.settle(cx);
    }

    /// When a connection breaks, drops the peer's channels and arranges to resend the deliveries
    /// that may have been lost.
    pub(super) fn on_session(&mut self, peer: NodeId, session: Session) {
        if session == Session::Down {
            self.channels.retain(|channel, _| channel.consumer != peer);
            if self.config.bug != Bug::DeliveriesNotSentAgain {
                let queue = self.raft.service();
                let via = queue.consumers().filter(|(_, one)| one.subscription.broker == peer);
                via.for_each(|(channel, _)| _ = self.sent.remove(&channel));
            }
        }
    }

    pub(super) fn view(&self, view: &mut View) {
        self.raft.view(view);
        view.field("messages", self.queue().open().count());
        view.field("dead", self.queue().dead().len());
        view.field("channels", self.channels.len());
    }
}
