//! The consumer, which processes messages one at a time and acknowledges each of them.
//!
//! Invariant: a message is recorded on disk as processed before it is acknowledged, unless `no_ack`
//! is set.

use super::config::{Bug, Config};
use super::operation::{Answer, Channel, Operation, Subscription, Tag};
use super::queue;
use super::{Message, Participant, RABBIT, Timer};
use squall::prelude::*;
use squall_shared::caller::Caller;
use std::collections::VecDeque;

type Cx<'a> = Context<'a, Participant>;

/// Name of the file that lists the processed messages.
pub(super) const PROCESSED_LOG: &str = "done";
/// How long a consumer waits for a response before it resends a request.
const REQUEST_TIMEOUT: Span = Span::secs(1);

/// A message that was delivered to the consumer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Delivery {
    pub(super) channel: Channel,
    pub(super) tag: Tag,
    pub(super) message: queue::Message,
}

/// A RabbitMQ consumer.
#[derive(Debug)]
pub struct Consumer {
    config: Config,
    caller: Caller<Operation>,
    /// Index of the connected broker, modulo the number of brokers.
    broker_index: usize,
    pub(super) channel: Channel,
    /// Tag of the last delivery on the current channel.
    last_tag: Tag,
    inbox: VecDeque<Delivery>,
    /// The delivery that is being processed.
    in_progress: Option<Delivery>,
    /// Acks and nacks waiting to be sent, each with the value of its message.
    outbox: VecDeque<(Operation, u64)>,
    /// The most recent message whose acknowledgement the queue has confirmed.
    pub(super) last_acked: Option<u64>,
    /// The most recent delivery. Used only by monitors.
    pub(super) last_delivery: Option<Delivery>,
    /// The most recent ack or nack, with the value of its message. Used only by monitors.
    pub(super) last_response: Option<(Operation, u64)>,
}

impl Consumer {
    pub(super) fn new(config: &Config, boot: &Boot) -> Consumer {
        Consumer {
            config: config.clone(),
            caller: Caller::new(boot),
            broker_index: boot.id.index(),
            channel: Channel { consumer: boot.id, number: u64::from(boot.restarts) << 32 },
            last_tag: Tag::default(),
            inbox: VecDeque::new(),
            in_progress: None,
            outbox: VecDeque::new(),
            last_acked: None,
            last_delivery: None,
            last_response: None,
        }
    }

    /// Returns the value of the message that is being processed, if any.
    #[must_use]
    pub fn current_message(&self) -> Option<u64> {
        self.in_progress.map(|delivery| delivery.message.value)
    }

    /// Returns the values of all messages that were received but not yet fully processed.
    pub(super) fn unprocessed_messages(&self) -> impl Iterator<Item = u64> {
        self.in_progress.iter().chain(&self.inbox).map(|delivery| delivery.message.value)
    }

    fn connected_broker(&self, cx: &Cx<'_>) -> NodeId {
        let brokers = cx.members(RABBIT);
        brokers[self.broker_index % brokers.len()]
    }

    /// Opens a new channel. Buffered deliveries from the previous channel are dropped, because the
    /// queue will redeliver them.
    fn connect(&mut self, cx: &mut Cx<'_>) {
        self.channel.number += 1;
        self.last_tag = Tag::default();
        self.inbox.clear();
        self.outbox.clear();
        let subscription = Subscription {
            broker: self.connected_broker(cx),
            prefetch_count: self.config.prefetch_count,
            delivery_limit: self.config.delivery_limit,
        };
        self.caller.start_request(Operation::Consume(self.channel, subscription));
        self.send_request(cx);
    }

    /// Resends the outstanding request, or sends the next queued request if none is outstanding.
    fn send_request(&mut self, cx: &mut Cx<'_>) {
        if self.caller.pending().is_none()
            && let Some((operation, _)) = self.outbox.front()
        {
            self.caller.start_request(operation.clone());
        }
        if let Some(request) = self.caller.pending().cloned() {
            cx.set_timer(Timer::Patience, REQUEST_TIMEOUT);
            cx.send(self.connected_broker(cx), Message::Ask(request));
        }
    }

    fn enqueue_request(&mut self, cx: &mut Cx<'_>, operation: Operation, message: u64) {
        self.last_response = Some((operation.clone(), message));
        self.outbox.push_back((operation, message));
        if self.caller.pending().is_none() {
            self.send_request(cx);
        }
    }

    fn on_delivery(&mut self, cx: &mut Cx<'_>, delivery: Delivery) {
        if delivery.channel != self.channel || delivery.tag <= self.last_tag {
            return;
        }
        self.last_tag = delivery.tag;
        self.last_delivery = Some(delivery);
        if delivery.message.returns > 0 {
            cx.mark("redelivered");
        }
        self.inbox.push_back(delivery);
        if self.config.no_ack {
            let ack = Operation::Ack(delivery.channel, delivery.tag);
            self.enqueue_request(cx, ack, delivery.message.value);
        }
        self.start_next_delivery(cx);
    }

    /// Starts processing the next delivery if the consumer is idle.
    fn start_next_delivery(&mut self, cx: &mut Cx<'_>) {
        if self.in_progress.is_none() {
            self.in_progress = self.inbox.pop_front();
            if self.in_progress.is_some() {
                let work = cx.random_span(self.config.work);
                cx.set_timer(Timer::Work, work);
            }
        }
    }

    /// Finishes processing the current delivery, then acknowledges or requeues it.
    fn finish_delivery(&mut self, cx: &mut Cx<'_>) {
        let Some(Delivery { channel, tag, message }) = self.in_progress.take() else { return };
        let is_poison =
            self.config.poison.is_some_and(|divisor| message.value.is_multiple_of(divisor.get()));
        if !is_poison {
            cx.disk().log(PROCESSED_LOG).append(&message.value);
            cx.disk().sync();
        }
        if channel != self.channel {
            cx.mark("acknowledged-too-late");
        }
        if !self.config.no_ack
            && (channel == self.channel || self.config.bug == Bug::AcksAfterReconnect)
        {
            let operation = match is_poison {
                true => Operation::Requeue(self.channel, tag),
                false => Operation::Ack(self.channel, tag),
            };
            self.enqueue_request(cx, operation, message.value);
        }
        self.start_next_delivery(cx);
    }

    fn on_reply(&mut self, cx: &mut Cx<'_>, reply: &ReplyOf<Answer>) {
        let pending = self.caller.pending().map(|request| request.operation().clone());
        let Some(response) = self.caller.complete_request(reply) else { return };
        cx.cancel_timer(Timer::Patience);
        if let Some(Operation::Ack(..) | Operation::Requeue(..)) = pending {
            let completed = self.outbox.pop_front();
            if response == Answer::Refused {
                return self.connect(cx);
            }
            if let Some((Operation::Ack(..), message)) = completed {
                self.last_acked = Some(message);
            }
        }
        self.send_request(cx);
    }

    pub(super) fn on_start(&mut self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Heartbeat, self.config.heartbeat / 2);
        self.connect(cx);
    }

    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, message: Message) {
        match message {
            Message::Tell(reply) => self.on_reply(cx, &reply),
            Message::Deliver(channel, tag, message) => {
                self.on_delivery(cx, Delivery { channel, tag, message });
            }
            Message::Closed(channel) if channel == self.channel => self.connect(cx),
            _ => {}
        }
    }

    pub(super) fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::Work => self.finish_delivery(cx),
            Timer::Patience => self.send_request(cx),
            Timer::Heartbeat => {
                cx.set_timer(Timer::Heartbeat, self.config.heartbeat / 2);
                cx.send(self.connected_broker(cx), Message::Heartbeat(self.channel));
            }
            Timer::Raft(_) | Timer::Look => {}
        }
    }

    /// Reconnects to the next broker when the current connection breaks.
    pub(super) fn on_session(&mut self, cx: &mut Cx<'_>, peer: NodeId, session: Session) {
        if session == Session::Down && peer == self.connected_broker(cx) {
            self.broker_index += 1;
            self.connect(cx);
        }
    }

    pub(super) fn view(&self, view: &mut View) {
        if let Some(message) = self.current_message() {
            view.role("working");
            view.field("message", message);
        }
        view.field("waiting", self.inbox.len());
        // The upper half of the number is the restart count.
        view.field("channel", self.channel.number as u32);
        match &self.last_response {
            Some((Operation::Ack(..), message)) => {
                view.field("sent", format_args!("ack of {message}"))
            }
            Some((_, message)) => view.field("sent", format_args!("nack of {message}")),
            None => view.field("sent", "nothing"),
        }
    }
}
