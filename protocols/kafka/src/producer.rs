//! The Kafka producer, which sends client records to the partition leaders in order and retries
//! until each record is acknowledged or times out (clients/.../producer/internals/Sender.java).
//!
//! Invariant: an idempotent producer assigns sequence numbers without gaps, and resets them only
//! after the leader has rejected the oldest queued record as out of order.

use super::config::{Acks, Config};
use super::log::{Incarnation, Partition, Sequence};
use super::message::{Message, Metadata, Produce, Produced};
use super::records::Records;
use super::{BROKER, Timer};
use squall::check_histories::{KafkaAnswer, KafkaStep, KafkaTold};
use squall::prelude::*;
use squall_shared::requests::{Received, Requests};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;

type Cx<'a> = Context<'a, Producer>;

/// Interval between checks for request and delivery timeouts.
const LOOK: Span = Span::secs(1);

/// A Kafka producer.
#[derive(Debug)]
pub struct Producer {
    config: Config,
    id: Incarnation,
    metadata: Rc<Metadata>,
    requests: Requests<KafkaAnswer>,
    lanes: BTreeMap<Partition, Lane>,
    tickets: u64,
}

/// The producer's send queue and sequence state for one partition.
#[derive(Debug, Default)]
struct Lane {
    /// The producer epoch, which is incremented whenever sequence numbers are reset.
    epoch: u32,
    next: u32,
    queue: VecDeque<Outgoing>,
    /// Whether sending is paused for a retry backoff.
    rests: bool,
}

/// A record that has not been acknowledged yet.
#[derive(Debug)]
struct Outgoing {
    ticket: u64,
    client: NodeId,
    request: Request<Records>,
    key: u32,
    value: u64,
    number: Option<u32>,
    taken_at: LocalTime,
    /// Destination and time of the last send, or `None` if the record needs to be sent.
    sent: Option<(NodeId, LocalTime)>,
}

impl Producer {
    pub(super) fn new(config: &Config, boot: &Boot) -> Producer {
        Producer {
            config: config.clone(),
            id: Incarnation { node: boot.id, restarts: boot.restarts },
            metadata: Rc::default(),
            requests: Requests::new(boot),
            lanes: BTreeMap::new(),
            // Each incarnation uses its own ticket range, so responses from before a restart never
            // match.
            tickets: u64::from(boot.restarts) << 32,
        }
    }

    fn take(&mut self, cx: &mut Cx<'_>, client: NodeId, request: Request<Records>) {
        let Some(KafkaStep::Send { key, value }) = request.operation().0.first() else { return };
        let (Some(key), Some(value)) = (key.number(), value.number()) else { return };
        let partition = Partition(key as u32 % self.config.partitions.get());
        self.tickets += 1;
        let outgoing = Outgoing {
            ticket: self.tickets,
            client,
            request,
            key: key as u32,
            value,
            number: None,
            taken_at: cx.now(),
            sent: None,
        };
        if self.lanes.values().all(|lane| lane.queue.is_empty()) {
            cx.set_timer(Timer::Look, LOOK);
        }
        self.lanes.entry(partition).or_default().queue.push_back(outgoing);
        self.send(cx, partition);
    }

    /// Sends a partition's queued records, unless the partition is in backoff.
    fn send(&mut self, cx: &mut Cx<'_>, partition: Partition) {
        let Some(lane) = self.lanes.get_mut(&partition).filter(|lane| !lane.rests) else { return };
        let Some(leader) = self.metadata.leader(partition) else { return self.rest(cx, partition) };
        let (now, idempotent) = (cx.now(), self.config.idempotence);
        for one in lane.queue.iter_mut().take(self.config.max_in_flight.get()) {
            if one.sent.is_some_and(|(to, _)| to == leader) {
                continue;
            }
            one.sent = Some((leader, now));
            if one.number.is_none() {
                one.number = Some(lane.next);
                lane.next += 1;
            }
            let number = one.number.filter(|_| idempotent);
            let (producer, epoch) = (self.id, lane.epoch);
            let sequence = number.map(|number| Sequence { producer, epoch, number });
            let Outgoing { ticket, key, value, .. } = *one;
            cx.send(leader, Message::Produce(Produce { partition, ticket, sequence, key, value }));
        }
        if self.config.acks == Acks::None {
            while lane.queue.front().is_some_and(|one| one.sent.is_some()) {
                let Some(one) = lane.queue.pop_front() else { break };
                answer(&mut self.requests, cx, &one, Some(None));
            }
        }
    }

    /// Starts a retry backoff for a partition and refreshes the metadata.
    fn rest(&mut self, cx: &mut Cx<'_>, partition: Partition) {
        let Some(lane) = self.lanes.get_mut(&partition) else { return };
        if !lane.rests {
            lane.rests = true;
            ask_metadata(cx);
            cx.set_timer(Timer::Retry(partition), self.config.retry_backoff);
        }
    }

    /// Handles the response to a produce request.
    fn on_produced(
        &mut self,
        cx: &mut Cx<'_>,
        partition: Partition,
        ticket: u64,
        produced: Produced,
    ) {
        let Some(lane) = self.lanes.get_mut(&partition) else { return };
        let Some(place) = lane.queue.iter().position(|one| one.ticket == ticket) else { return };
        if let Produced::At(offset) = produced {
            if let Some(one) = lane.queue.remove(place) {
                answer(&mut self.requests, cx, &one, Some(Some(offset)));
            }
            return self.send(cx, partition);
        }
        lane.queue[place].sent = None;
        if produced == Produced::OutOfOrder && place == 0 {
            cx.mark("counts-anew");
            (lane.epoch, lane.next) = (lane.epoch + 1, 0);
            for one in &mut lane.queue {
                (one.number, one.sent) = (None, None);
            }
        }
        self.rest(cx, partition);
    }

    /// Fails records that exceeded the delivery timeout, and resends requests that exceeded the
    /// request timeout.
    fn look(&mut self, cx: &mut Cx<'_>) {
        let now = cx.now();
        let Config { delivery_timeout, request_timeout, .. } = self.config;
        for lane in self.lanes.values_mut() {
            let is_late = |one: &Outgoing| now.since(one.taken_at) >= delivery_timeout;
            while lane.queue.front().is_some_and(is_late) {
                let Some(one) = lane.queue.pop_front() else { break };
                answer(&mut self.requests, cx, &one, None);
            }
        }
        let queued = self.lanes.values().flat_map(|lane| &lane.queue).filter_map(|one| one.sent);
        let silent = queued.filter(|(_, at)| now.since(*at) >= request_timeout);
        let silent: BTreeSet<NodeId> = silent.map(|(broker, _)| broker).collect();
        silent.into_iter().for_each(|broker| self.disconnect(cx, broker));
        if self.lanes.values().any(|lane| !lane.queue.is_empty()) {
            cx.set_timer(Timer::Look, LOOK);
        }
    }

    /// Schedules all records in flight to `broker` to be resent in order. The broker may already
    /// have written them.
    fn disconnect(&mut self, cx: &mut Cx<'_>, broker: NodeId) {
        let mut broken = Vec::new();
        for (partition, lane) in &mut self.lanes {
            for one in &mut lane.queue {
                if one.sent.is_some_and(|(to, _)| to == broker) {
                    one.sent = None;
                    broken.push(*partition);
                }
            }
        }
        broken.into_iter().for_each(|partition| self.rest(cx, partition));
    }
}

/// Replies to the client that submitted a record. `written` is `None` if delivery timed out, and
/// otherwise contains the offset if it is known.
fn answer(
    requests: &mut Requests<KafkaAnswer>,
    cx: &mut Cx<'_>,
    one: &Outgoing,
    written: Option<Option<u64>>,
) {
    let reply = match written {
        Some(offset) => one.request.reply(KafkaAnswer(vec![KafkaTold::Sent(offset)])),
        None => one.request.unknown(),
    };
    requests.remember(&reply);
    cx.send(one.client, Message::Tell(reply));
}

/// Requests the cluster metadata from a random broker.
pub(super) fn ask_metadata<N: Node<Message = Message>>(cx: &mut Context<'_, N>) {
    let brokers = cx.members(BROKER).len() as u64;
    let drawn = cx.random().below(brokers) as usize;
    cx.send(cx.members(BROKER)[drawn], Message::AskMetadata);
}

impl Node for Producer {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Cx<'_>) {
        ask_metadata(cx);
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Ask(request) => match self.requests.receive(&request) {
                Received::New => self.take(cx, from, request),
                Received::Known => {}
                Received::Answered(reply) => cx.send(from, Message::Tell(reply)),
            },
            Message::Metadata(metadata) if metadata.version > self.metadata.version => {
                self.metadata = metadata;
                for partition in self.lanes.keys().copied().collect::<Vec<_>>() {
                    self.send(cx, partition);
                }
            }
            Message::Produced(partition, ticket, produced) => {
                self.on_produced(cx, partition, ticket, produced);
            }
            _ => {}
        }
    }

    fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::Retry(partition) => {
                if let Some(lane) = self.lanes.get_mut(&partition) {
                    lane.rests = false;
                }
                self.send(cx, partition);
            }
            Timer::Look => self.look(cx),
            _ => {}
        }
    }

    fn on_session(&mut self, cx: &mut Cx<'_>, peer: NodeId, session: Session) {
        if session == Session::Down {
            self.disconnect(cx, peer);
        }
    }

    fn view(&self, view: &mut View) {
        let waiting: usize = self.lanes.values().map(|lane| lane.queue.len()).sum();
        view.role("producer");
        view.field("metadata", self.metadata.version);
        view.field("waiting", waiting);
    }
}
