//! The Kafka producer, which sends client records to the partition leaders in order and retries
//! until each record is acknowledged or times out (clients/.../producer/internals/Sender.java).
//!
//! Invariant: an idempotent producer assigns sequence numbers without gaps, and resets them only
//! after the leader has rejected the oldest queued record as out of order.

use super::config::{Acks, Config};
use super::log::{Incarnation, Partition, Sequence};
use super::message::{Message, Metadata, ProduceRequest, ProduceResult};
use super::records::Records;
use super::{BROKER, Timer};
use squall::check_histories::{KafkaAnswer, KafkaStep, KafkaStepResult};
use squall::prelude::*;
use squall_shared::requests::{RequestStatus, Requests};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;

type Cx<'a> = Context<'a, Producer>;

/// Interval between checks for request and delivery timeouts.
const TIMEOUT_CHECK_INTERVAL: Span = Span::secs(1);

/// A Kafka producer.
#[derive(Debug)]
pub struct Producer {
    config: Config,
    id: Incarnation,
    metadata: Rc<Metadata>,
    requests: Requests<KafkaAnswer>,
    partitions: BTreeMap<Partition, PartitionQueue>,
    last_ticket: u64,
}

/// The producer's send queue and sequence state for one partition.
#[derive(Debug, Default)]
struct PartitionQueue {
    /// The producer epoch, which is incremented whenever sequence numbers are reset.
    epoch: u32,
    next_sequence: u32,
    queue: VecDeque<PendingRecord>,
    /// Whether sending is paused for a retry backoff.
    in_backoff: bool,
}

/// A record that has not been acknowledged yet.
#[derive(Debug)]
struct PendingRecord {
    ticket: u64,
    client: NodeId,
    request: Request<Records>,
    key: u32,
    value: u64,
    number: Option<u32>,
    enqueued_at: LocalTime,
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
            partitions: BTreeMap::new(),
            // Each incarnation uses its own ticket range, so responses from before a restart never
            // match.
            last_ticket: u64::from(boot.restarts) << 32,
        }
    }

    fn enqueue_record(&mut self, cx: &mut Cx<'_>, client: NodeId, request: Request<Records>) {
        let Some(KafkaStep::Send { key, value }) = request.operation().0.first() else { return };
        let (Some(key), Some(value)) = (key.number(), value.number()) else { return };
        let partition = Partition(key as u32 % self.config.partitions.get());
        self.last_ticket += 1;
        let record = PendingRecord {
            ticket: self.last_ticket,
            client,
            request,
            key: key as u32,
            value,
            number: None,
            enqueued_at: cx.now(),
            sent: None,
        };
        if self.partitions.values().all(|state| state.queue.is_empty()) {
            cx.set_timer(Timer::Look, TIMEOUT_CHECK_INTERVAL);
        }
        self.partitions.entry(partition).or_default().queue.push_back(record);
        self.send_queued(cx, partition);
    }

    /// Sends a partition's queued records, unless the partition is in backoff.
    fn send_queued(&mut self, cx: &mut Cx<'_>, partition: Partition) {
        let Some(state) = self.partitions.get_mut(&partition).filter(|state| !state.in_backoff)
        else {
            return;
        };
        let Some(leader) = self.metadata.leader(partition) else {
            return self.start_backoff(cx, partition);
        };
        let (now, idempotent) = (cx.now(), self.config.idempotence);
        for record in state.queue.iter_mut().take(self.config.max_in_flight.get()) {
            if record.sent.is_some_and(|(to, _)| to == leader) {
                continue;
            }
            record.sent = Some((leader, now));
            if record.number.is_none() {
                record.number = Some(state.next_sequence);
                state.next_sequence += 1;
            }
            let number = record.number.filter(|_| idempotent);
            let (producer, epoch) = (self.id, state.epoch);
            let sequence = number.map(|number| Sequence { producer, epoch, number });
            let PendingRecord { ticket, key, value, .. } = *record;
            cx.send(
                leader,
                Message::Produce(ProduceRequest { partition, ticket, sequence, key, value }),
            );
        }
        if self.config.acks == Acks::None {
            while state.queue.front().is_some_and(|record| record.sent.is_some()) {
                let Some(record) = state.queue.pop_front() else { break };
                reply_to_client(&mut self.requests, cx, &record, Some(None));
            }
        }
    }

    /// Starts a retry backoff for a partition and refreshes the metadata.
    fn start_backoff(&mut self, cx: &mut Cx<'_>, partition: Partition) {
        let Some(state) = self.partitions.get_mut(&partition) else { return };
        if !state.in_backoff {
            state.in_backoff = true;
            request_metadata(cx);
            cx.set_timer(Timer::Retry(partition), self.config.retry_backoff);
        }
    }

    /// Handles the response to a produce request.
    fn on_produce_response(
        &mut self,
        cx: &mut Cx<'_>,
        partition: Partition,
        ticket: u64,
        produced: ProduceResult,
    ) {
        let Some(state) = self.partitions.get_mut(&partition) else { return };
        let Some(index) = state.queue.iter().position(|record| record.ticket == ticket) else {
            return;
        };
        if let ProduceResult::At(offset) = produced {
            if let Some(record) = state.queue.remove(index) {
                reply_to_client(&mut self.requests, cx, &record, Some(Some(offset)));
            }
            return self.send_queued(cx, partition);
        }
        state.queue[index].sent = None;
        if produced == ProduceResult::OutOfOrder && index == 0 {
            cx.mark("counts-anew");
            (state.epoch, state.next_sequence) = (state.epoch + 1, 0);
            for record in &mut state.queue {
                (record.number, record.sent) = (None, None);
            }
        }
        self.start_backoff(cx, partition);
    }

    /// Fails records that exceeded the delivery timeout, and resends requests that exceeded the
    /// request timeout.
    fn check_timeouts(&mut self, cx: &mut Cx<'_>) {
        let now = cx.now();
        let Config { delivery_timeout, request_timeout, .. } = self.config;
        for state in self.partitions.values_mut() {
            let is_expired =
                |record: &PendingRecord| now.since(record.enqueued_at) >= delivery_timeout;
            while state.queue.front().is_some_and(is_expired) {
                let Some(record) = state.queue.pop_front() else { break };
                reply_to_client(&mut self.requests, cx, &record, None);
            }
        }
        let queued = self
            .partitions
            .values()
            .flat_map(|state| &state.queue)
            .filter_map(|record| record.sent);
        let timed_out = queued.filter(|(_, at)| now.since(*at) >= request_timeout);
        let timed_out: BTreeSet<NodeId> = timed_out.map(|(broker, _)| broker).collect();
        timed_out.into_iter().for_each(|broker| self.on_disconnect(cx, broker));
        if self.partitions.values().any(|state| !state.queue.is_empty()) {
            cx.set_timer(Timer::Look, TIMEOUT_CHECK_INTERVAL);
        }
    }

    /// Schedules all records in flight to `broker` to be resent in order. The broker may already
    /// have written them.
    fn on_disconnect(&mut self, cx: &mut Cx<'_>, broker: NodeId) {
        let mut broken = Vec::new();
        for (partition, state) in &mut self.partitions {
            for record in &mut state.queue {
                if record.sent.is_some_and(|(to, _)| to == broker) {
                    record.sent = None;
                    broken.push(*partition);
                }
            }
        }
        broken.into_iter().for_each(|partition| self.start_backoff(cx, partition));
    }
}

/// Replies to the client that submitted a record. `written` is `None` if delivery timed out, and
/// otherwise contains the offset if it is known.
fn reply_to_client(
    requests: &mut Requests<KafkaAnswer>,
    cx: &mut Cx<'_>,
    record: &PendingRecord,
    written: Option<Option<u64>>,
) {
    let reply = match written {
        Some(offset) => record.request.reply(KafkaAnswer(vec![KafkaStepResult::Sent(offset)])),
        None => record.request.unknown(),
    };
    requests.cache_reply(&reply);
    cx.send(record.client, Message::Tell(reply));
}

/// Requests the cluster metadata from a random broker.
pub(super) fn request_metadata<N: Node<Message = Message>>(cx: &mut Context<'_, N>) {
    let brokers = cx.members(BROKER).len() as u64;
    let index = cx.random().below(brokers) as usize;
    cx.send(cx.members(BROKER)[index], Message::AskMetadata);
}

impl Node for Producer {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Cx<'_>) {
        request_metadata(cx);
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Ask(request) => match self.requests.receive(&request) {
                RequestStatus::New => self.enqueue_record(cx, from, request),
                RequestStatus::Known => {}
                RequestStatus::Answered(reply) => cx.send(from, Message::Tell(reply)),
            },
            Message::Metadata(metadata) if metadata.version > self.metadata.version => {
                self.metadata = metadata;
                for partition in self.partitions.keys().copied().collect::<Vec<_>>() {
                    self.send_queued(cx, partition);
                }
            }
            Message::Produced(partition, ticket, produced) => {
                self.on_produce_response(cx, partition, ticket, produced);
            }
            _ => {}
        }
    }

    fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::Retry(partition) => {
                if let Some(state) = self.partitions.get_mut(&partition) {
                    state.in_backoff = false;
                }
                self.send_queued(cx, partition);
            }
            Timer::Look => self.check_timeouts(cx),
            _ => {}
        }
    }

    fn on_session(&mut self, cx: &mut Cx<'_>, peer: NodeId, session: Session) {
        if session == Session::Down {
            self.on_disconnect(cx, peer);
        }
    }

    fn view(&self, view: &mut View) {
        let waiting: usize = self.partitions.values().map(|state| state.queue.len()).sum();
        view.role("producer");
        view.field("metadata", self.metadata.version);
        view.field("waiting", waiting);
    }
}
