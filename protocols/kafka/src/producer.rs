//! The Kafka producer, which sends client records to the partition leaders in order and retries
//! until each record is acknowledged or times out (clients/.../producer/internals/Sender.java).
//!
//! Invariant: an idempotent producer assigns sequence numbers without gaps, and resets them only
//! after the leader has rejected the oldest queued record as out of order.

use super::Timer;
use super::config::{Acks, Config};
use super::log::{Incarnation, Partition, Sequence};
use super::message::{Message, ProduceRequest, ProduceResult};
use super::metadata_cache::MetadataCache;
use super::records::Records;
use super::send_queue::{Attempt, PendingRecord, SendQueue};
use squall::check_histories::{KafkaAnswer, KafkaStep, KafkaStepResult};
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};
use squall_shared::requests::{RequestStatus, Requests};

type Cx<'a> = Context<'a, Producer>;

/// Interval between checks for request and delivery timeouts.
const TIMEOUT_CHECK_INTERVAL: Span = Span::secs(1);

/// A Kafka producer.
#[derive(Debug)]
pub struct Producer {
    config: Config,
    id: Incarnation,
    metadata: MetadataCache,
    requests: Requests<KafkaAnswer>,
    partitions: VecMap<Partition, SendQueue>,
    last_ticket: u64,
}

impl Producer {
    pub(super) fn new(config: &Config, boot: &Boot) -> Producer {
        Producer {
            config: config.clone(),
            id: Incarnation { node: boot.id, restarts: boot.restarts },
            metadata: MetadataCache::default(),
            requests: Requests::new(boot),
            partitions: VecMap::new(),
            // Each incarnation uses its own ticket range, so responses from before a restart never
            // match.
            last_ticket: u64::from(boot.restarts) << 32,
        }
    }

    fn enqueue_record(&mut self, cx: &mut Cx<'_>, client: NodeId, request: Request<Records>) {
        let Some(KafkaStep::Send { key, value }) = request.operation().0.first() else { return };
        let (Some(key), Some(value)) = (key.number(), value.number()) else { return };
        let partition = Partition(key as u32 % self.config.partitions.get());
        let record = PendingRecord {
            client,
            request,
            key: key as u32,
            value,
            number: None,
            enqueued_at: cx.now(),
            attempt: None,
        };
        if self.partitions.values().all(|state| state.records.is_empty()) {
            cx.set_timer(Timer::Look, TIMEOUT_CHECK_INTERVAL);
        }
        self.partitions.entry(partition).or_default().records.push_back(record);
        self.metadata.refresh_if_old(cx);
        self.send_queued(cx, partition);
    }

    /// Sends a partition's queued records, unless the partition is in backoff.
    fn send_queued(&mut self, cx: &mut Cx<'_>, partition: Partition) {
        let Some(state) = self.partitions.get_mut(&partition).filter(|state| !state.in_backoff)
        else {
            return;
        };
        let Some(leader) = self.metadata.current.leader(partition) else {
            return self.start_backoff(cx, partition);
        };
        state.abandon_attempts(|broker| broker != leader);
        let (producer, epoch) = (self.id, state.epoch);
        while let Some(record) = state.next_to_send(&self.config) {
            self.last_ticket += 1;
            let (ticket, key, value) = (self.last_ticket, record.key, record.value);
            record.attempt = Some(Attempt { ticket, broker: leader, sent_at: cx.now() });
            let number = record.number.filter(|_| self.config.idempotence);
            let sequence = number.map(|number| Sequence { producer, epoch, number });
            let request = ProduceRequest { partition, ticket, sequence, key, value };
            cx.send(leader, Message::Produce(request));
            if self.config.acks == Acks::None
                && let Some(record) = state.records.pop_front()
            {
                reply_to_client(&mut self.requests, cx, &record, Some(None));
            }
        }
    }

    /// Starts a retry backoff for a partition and refreshes the metadata.
    fn start_backoff(&mut self, cx: &mut Cx<'_>, partition: Partition) {
        let Some(state) = self.partitions.get_mut(&partition) else { return };
        if !state.in_backoff {
            state.in_backoff = true;
            self.metadata.refresh(cx);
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
        let Some(index) = state.find_attempt(ticket) else { return };
        if let ProduceResult::At(offset) = produced {
            if let Some(record) = state.acknowledge(index) {
                reply_to_client(&mut self.requests, cx, &record, Some(Some(offset)));
            }
            return self.send_queued(cx, partition);
        }
        if produced == ProduceResult::OutOfOrder && state.reveals_gap(ticket) {
            cx.mark("counts-anew");
            state.bump_epoch();
        }
        state.records[index].attempt = None;
        self.start_backoff(cx, partition);
    }

    /// Fails records that exceeded the delivery timeout, and resends requests that exceeded the
    /// request timeout.
    fn check_timeouts(&mut self, cx: &mut Cx<'_>) {
        let now = cx.now();
        let Config { delivery_timeout, request_timeout, .. } = self.config;
        let mut has_expired_in_flight = false;
        for state in self.partitions.values_mut() {
            let is_expired =
                |record: &PendingRecord| now.since(record.enqueued_at) >= delivery_timeout;
            while state.records.front().is_some_and(is_expired) {
                let Some(record) = state.records.pop_front() else { break };
                has_expired_in_flight |= record.attempt.is_some();
                reply_to_client(&mut self.requests, cx, &record, None);
            }
        }
        if has_expired_in_flight {
            // The request is dropped with its record, so it can no longer time out and cause this.
            self.metadata.refresh(cx);
        }
        let queued = self
            .partitions
            .values()
            .flat_map(|state| &state.records)
            .filter_map(|record| record.attempt);
        let timed_out = queued.filter(|attempt| now.since(attempt.sent_at) >= request_timeout);
        let timed_out: VecSet<NodeId> = timed_out.map(|attempt| attempt.broker).collect();
        timed_out.into_iter().for_each(|broker| self.on_disconnect(cx, broker));
        if self.partitions.values().any(|state| !state.records.is_empty()) {
            cx.set_timer(Timer::Look, TIMEOUT_CHECK_INTERVAL);
        }
    }

    /// Schedules all records in flight to `broker` to be resent in order. The broker may already
    /// have written them.
    fn on_disconnect(&mut self, cx: &mut Cx<'_>, broker: NodeId) {
        self.metadata.mark_unreachable(broker);
        let mut broken = Vec::new();
        for (partition, state) in &mut self.partitions {
            if state.abandon_attempts(|to| to == broker) {
                broken.push(*partition);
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

impl Node for Producer {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.metadata.refresh(cx);
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        self.metadata.mark_reachable(from);
        match message {
            Message::Ask(request) => match self.requests.receive(&request) {
                RequestStatus::New => self.enqueue_record(cx, from, request),
                RequestStatus::Known => {}
                RequestStatus::Answered(reply) => cx.send(from, Message::Tell(reply)),
            },
            Message::Metadata(metadata) if metadata.version > self.metadata.current.version => {
                self.metadata.current = metadata;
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
        let waiting: usize = self.partitions.values().map(|state| state.records.len()).sum();
        view.role("producer");
        view.field("metadata", self.metadata.current.version);
        view.field("waiting", waiting);
    }
}
