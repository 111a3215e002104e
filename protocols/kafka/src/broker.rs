//! The Kafka broker, which leads some partitions, follows others and stores their logs on disk.
//!
//! Invariant: every record that is acknowledged with `acks = "all"` or returned to a consumer is
//! below the high watermark of the partition leader.

use super::config::{Acks, Bug, Config};
use super::group::Coordinator;
use super::log::{
    Entry, EntryPayload, Epoch, Incarnation, Log, LogPosition, Partition, SequenceCheck,
};
use super::message::{
    FetchRequest, FetchResponse, FetchResult, Leadership, Message, Metadata, ProduceRequest,
    ProduceResult,
};
use super::replica::{DelayedProduce, Replica};
use super::{CONTROLLER, Timer};
use squall::engine::disk::Replay;
use squall::prelude::*;
use squall::sorted::VecMap;
use std::rc::Rc;

pub(super) type Cx<'a> = Context<'a, Broker>;

/// Name of the file that stores the logs of all partitions.
const LOG: &str = "log";
/// Name of the file that stores the high watermarks.
const CHECKPOINT: &str = "replication-offset-checkpoint";
/// How long a follower waits after a failed fetch: `replica.fetch.backoff.ms`.
const FETCH_BACKOFF: Span = Span::secs(1);

/// An append or truncation, as recorded in the log file.
#[derive(Clone, Debug, Serialize, Deserialize)]
enum LogChange {
    Append(Partition, Entry),
    Truncate(Partition, u64),
}

/// The partition logs, rebuilt by replaying the log file.
#[derive(Clone, Default, PartialEq)]
struct PartitionLogs(VecMap<Partition, Log>);

impl Replay for PartitionLogs {
    type Record = LogChange;

    fn apply(&mut self, change: LogChange) {
        match change {
            LogChange::Append(partition, entry) => {
                self.0.entry(partition).or_default().append(entry)
            }
            LogChange::Truncate(partition, to) => self.0.entry(partition).or_default().truncate(to),
        }
    }
}

/// A Kafka broker.
#[derive(Debug)]
pub struct Broker {
    pub(super) config: Config,
    id: Incarnation,
    pub(super) metadata: Rc<Metadata>,
    pub(super) replicas: VecMap<Partition, Replica>,
    /// Offset and epoch of the first removed entry, for each truncation by the most recent handler.
    pub(super) truncations: Vec<(Partition, LogPosition)>,
    /// Whether the broker has rejected a record since boot because too few replicas were in sync.
    pub(super) has_refused_record: bool,
    /// Number of records written since the last flush.
    unflushed: u64,
    /// Whether the broker has asked the controller for a controlled shutdown.
    is_shutting_down: bool,
    /// Consumer group state, rebuilt from the offsets partition.
    pub(super) group: Coordinator,
}

impl Broker {
    pub(super) fn new(config: &Config, boot: &Boot) -> Broker {
        Broker {
            config: config.clone(),
            id: Incarnation { node: boot.id, restarts: boot.restarts },
            metadata: Rc::default(),
            replicas: VecMap::new(),
            truncations: Vec::new(),
            has_refused_record: false,
            unflushed: 0,
            is_shutting_down: false,
            group: Coordinator::default(),
        }
    }

    fn replica(&mut self, partition: Partition) -> &mut Replica {
        self.replicas.entry(partition).or_insert_with(|| Replica::new(partition))
    }

    /// Appends an entry to a partition's log, both in memory and on disk.
    fn write_entry(&mut self, cx: &mut Cx<'_>, partition: Partition, entry: Entry) {
        cx.disk().log(LOG).append(&LogChange::Append(partition, entry.clone()));
        self.replica(partition).log.append(entry);
        self.unflushed += 1;
        if self.config.flush_messages.is_some_and(|limit| self.unflushed >= limit.get()) {
            cx.disk().sync_file(LOG);
            self.unflushed = 0;
        }
    }

    /// Truncates a partition's log to offset `to`. Does nothing if the log is not longer than that.
    fn truncate_log(&mut self, cx: &mut Cx<'_>, partition: Partition, to: u64) {
        let replica = self.replica(partition);
        if replica.log.end_offset() <= to {
            return;
        }
        let first = replica.log.position_at(to + 1);
        replica.log.truncate(to);
        replica.high_watermark = replica.high_watermark.min(to);
        self.truncations.push((partition, LogPosition { offset: to, ..first }));
        cx.disk().log(LOG).append(&LogChange::Truncate(partition, to));
        cx.mark("log-truncated");
    }

    /// Applies new metadata from the controller to the partitions that this broker hosts.
    fn on_metadata(&mut self, cx: &mut Cx<'_>, metadata: Rc<Metadata>) {
        let is_registered = metadata.live.get(&self.id.node) == Some(&self.id);
        if self.is_shutting_down && !is_registered {
            return self.finish_shutdown(cx);
        }
        if !is_registered || metadata.version <= self.metadata.version {
            return;
        }
        let previous = std::mem::replace(&mut self.metadata, metadata.clone());
        for (node, incarnation) in &previous.live {
            if metadata.live.get(node) != Some(incarnation) {
                self.replicas.values_mut().for_each(|replica| replica.forget_follower(*node));
            }
        }
        for (partition, state) in (0..).map(Partition).zip(&metadata.partitions) {
            if !state.replicas.contains(&self.id.node) {
                continue;
            }
            let replica = self.replica(partition);
            let previous = std::mem::replace(&mut replica.state, state.clone());
            if previous.epoch != state.epoch {
                self.change_role(cx, partition, state);
            } else if previous.version != state.version {
                replica.clear_isr_proposal();
            }
            self.complete_pending_requests(cx, partition);
        }
    }

    /// Becomes leader or follower in a new epoch. Requests still pending from the previous epoch
    /// fail with `NotLeader`.
    fn change_role(&mut self, cx: &mut Cx<'_>, partition: Partition, state: &Leadership) {
        if let Some(leading) = self.replica(partition).leader_state.take() {
            for DelayedProduce { producer, ticket, .. } in leading.delayed_produces {
                cx.send(producer, Message::Produced(partition, ticket, ProduceResult::NotLeader));
            }
            for (fetcher, fetch) in leading.delayed_fetches {
                cx.cancel_timer(Timer::Hold(partition, fetcher));
                let found = FetchResult::NotLeader;
                cx.send(fetcher, Message::Fetched(FetchResponse { fetch, found }));
            }
        }
        let now = cx.now();
        if state.leader == Some(self.id.node) {
            self.replica(partition).become_leader(now);
            self.load_group(cx, partition);
        } else if state.leader.is_some() {
            if self.config.bug == Bug::TruncateToHighWatermark {
                let high_watermark = self.replica(partition).high_watermark;
                self.truncate_log(cx, partition, high_watermark);
            }
            self.fetch_from_leader(cx, partition);
        }
    }

    /// Sends the next fetch request to the partition leader.
    fn fetch_from_leader(&mut self, cx: &mut Cx<'_>, partition: Partition) {
        let replica = self.replica(partition);
        let known = &replica.state;
        let Some(leader) = known.leader.filter(|_| replica.leader_state.is_none()) else { return };
        let fetch = FetchRequest {
            partition,
            leadership: known.epoch,
            from: replica.log.end_position(),
            high_watermark: Some(replica.high_watermark),
        };
        cx.send(leader, Message::Fetch(fetch));
        cx.set_timer(Timer::Fetch(partition), self.config.request_timeout);
    }

    /// Handles the leader's response to a follower fetch.
    fn on_fetch_response(
        &mut self,
        cx: &mut Cx<'_>,
        FetchResponse { fetch, found }: FetchResponse,
    ) {
        let partition = fetch.partition;
        let replica = self.replica(partition);
        let is_current = replica.state.epoch == fetch.leadership && replica.leader_state.is_none();
        if !is_current || replica.log.end_position() != fetch.from {
            return;
        }
        match found {
            FetchResult::Entries(entries, high_watermark) => {
                for entry in entries.iter() {
                    self.write_entry(cx, partition, entry.clone());
                }
                let replica = self.replica(partition);
                replica.high_watermark = high_watermark.min(replica.log.end_offset());
            }
            FetchResult::Parting(position) => {
                let common_end = replica.log.truncation_offset(position);
                self.truncate_log(cx, partition, common_end);
            }
            FetchResult::NotLeader => return cx.set_timer(Timer::Fetch(partition), FETCH_BACKOFF),
        }
        self.fetch_from_leader(cx, partition);
    }

    /// Handles a fetch request from a follower or a consumer.
    fn on_fetch(&mut self, cx: &mut Cx<'_>, fetcher: NodeId, fetch: FetchRequest) {
        let (now, partition) = (cx.now(), fetch.partition);
        let replica = self.replica(partition);
        let divergence = replica.log.find_divergence(fetch.from);
        let epoch = replica.state.epoch;
        let found = match &mut replica.leader_state {
            Some(leading) if epoch == fetch.leadership => match divergence {
                Some(position) => FetchResult::Parting(position),
                None => {
                    leading.delayed_fetches.insert(fetcher, fetch);
                    cx.set_timer(Timer::Hold(partition, fetcher), self.config.fetch_max_wait);
                    if fetch.high_watermark.is_some() {
                        self.replica(partition).record_follower_fetch(
                            fetcher,
                            fetch.from.offset,
                            now,
                        );
                        self.maybe_alter_isr(cx, partition);
                    }
                    return self.complete_pending_requests(cx, partition);
                }
            },
            _ => FetchResult::NotLeader,
        };
        cx.send(fetcher, Message::Fetched(FetchResponse { fetch, found }));
    }

    /// Handles a produce request.
    fn on_produce(&mut self, cx: &mut Cx<'_>, producer: NodeId, record: ProduceRequest) {
        let ProduceRequest { partition, ticket, sequence, key, value } = record;
        let acks = self.config.acks;
        let replica = self.replicas.entry(partition).or_insert_with(|| Replica::new(partition));
        let epoch = replica.state.epoch;
        let rejection = match &replica.leader_state {
            None => Some(ProduceResult::NotLeader),
            Some(_) if acks == Acks::All && replica.is_under_min_isr(&self.config) => {
                Some(ProduceResult::NotEnoughReplicas)
            }
            Some(_) => None,
        };
        let arrival =
            sequence.map_or(SequenceCheck::Next, |sequence| replica.log.check_sequence(sequence));
        let offset = match (rejection, arrival) {
            (Some(rejection), _) => {
                self.has_refused_record |= matches!(rejection, ProduceResult::NotEnoughReplicas);
                return cx.send(producer, Message::Produced(partition, ticket, rejection));
            }
            (None, SequenceCheck::Gap) => {
                let rejection = ProduceResult::OutOfOrder;
                return cx.send(producer, Message::Produced(partition, ticket, rejection));
            }
            (None, SequenceCheck::Known(offset)) => {
                cx.mark("heard-again");
                offset
            }
            (None, SequenceCheck::Next) => {
                let offset = replica.log.end_offset();
                let content = EntryPayload::Record { key, value };
                self.write_entry(cx, partition, Entry { epoch, sequence, content });
                offset
            }
        };
        match (acks, &mut self.replica(partition).leader_state) {
            (Acks::All, Some(leading)) => {
                leading.delayed_produces.push(DelayedProduce { offset, producer, ticket });
            }
            (Acks::Leader, _) => {
                cx.send(producer, Message::Produced(partition, ticket, ProduceResult::At(offset)));
            }
            _ => {}
        }
        self.complete_pending_requests(cx, partition);
    }

    /// Appends broker-generated entries to a partition that this broker leads.
    pub(super) fn append_as_leader(
        &mut self,
        cx: &mut Cx<'_>,
        partition: Partition,
        contents: Vec<EntryPayload>,
    ) {
        let epoch = self.replica(partition).state.epoch;
        for content in contents {
            self.write_entry(cx, partition, Entry { epoch, sequence: None, content });
        }
        self.complete_pending_requests(cx, partition);
    }

    /// On the leader, advances the high watermark and completes the produce and fetch requests that
    /// are now satisfied.
    fn complete_pending_requests(&mut self, cx: &mut Cx<'_>, partition: Partition) {
        let now = cx.now();
        let Some(replica) = self.replicas.get_mut(&partition) else { return };
        replica.advance_high_watermark(&self.config, &self.metadata, now);
        let (log, high_watermark) = (&replica.log, replica.high_watermark);
        let Some(leading) = &mut replica.leader_state else { return };
        leading.delayed_produces.retain(|&DelayedProduce { offset, producer, ticket }| {
            if offset < high_watermark {
                cx.send(producer, Message::Produced(partition, ticket, ProduceResult::At(offset)));
            }
            offset >= high_watermark
        });
        leading.delayed_fetches.retain(|fetcher, fetch| {
            let to = if fetch.high_watermark.is_some() { log.end_offset() } else { high_watermark };
            let watermark_changed =
                fetch.high_watermark.is_some_and(|reported| reported != high_watermark);
            let is_satisfied = fetch.from.offset < to || watermark_changed;
            if is_satisfied {
                cx.cancel_timer(Timer::Hold(partition, *fetcher));
                let found =
                    FetchResult::Entries(log.range(fetch.from.offset, to).into(), high_watermark);
                cx.send(*fetcher, Message::Fetched(FetchResponse { fetch: *fetch, found }));
            }
            !is_satisfied
        });
        self.replay_group_log(cx, partition);
    }

    /// Sends the controller an `AlterPartition` request if the ISR needs to change.
    fn maybe_alter_isr(&mut self, cx: &mut Cx<'_>, partition: Partition) {
        let Some(replica) = self.replicas.get_mut(&partition) else { return };
        if let Some(request) = replica.propose_isr_change(&self.config, &self.metadata, cx.now()) {
            cx.send(cx.members(CONTROLLER)[0], Message::AlterIsr(request));
        }
    }

    /// Sends an empty response to a delayed fetch whose maximum wait has elapsed.
    fn expire_delayed_fetch(&mut self, cx: &mut Cx<'_>, partition: Partition, fetcher: NodeId) {
        let replica = self.replica(partition);
        let high_watermark = replica.high_watermark;
        let delayed = replica
            .leader_state
            .as_mut()
            .and_then(|leading| leading.delayed_fetches.remove(&fetcher));
        if let Some(fetch) = delayed {
            let found = FetchResult::Entries(Rc::new([]), high_watermark);
            cx.send(fetcher, Message::Fetched(FetchResponse { fetch, found }));
        }
    }

    fn send_heartbeat(&mut self, cx: &mut Cx<'_>) {
        let version =
            if self.is_shutting_down { Message::WANTS_SHUTDOWN } else { self.metadata.version };
        let controller = cx.members(CONTROLLER)[0];
        cx.send(controller, Message::Heartbeat(self.id, version));
        for request in self.replicas.values().filter_map(Replica::pending_isr_change) {
            cx.send(controller, Message::AlterIsr(request));
        }
        cx.set_timer(Timer::Beat, self.config.broker_heartbeat);
    }

    /// Persists the high watermarks of all partitions.
    fn checkpoint_high_watermarks(&mut self, cx: &mut Cx<'_>) {
        let watermarks =
            self.replicas.iter().map(|(partition, replica)| (*partition, replica.high_watermark));
        let watermarks: Vec<(Partition, u64)> = watermarks.collect();
        cx.disk().slot(CHECKPOINT).write(&watermarks);
        cx.disk().sync_file(CHECKPOINT);
        cx.set_timer(Timer::Checkpoint, self.config.checkpoint_interval);
    }

    /// Flushes the logs and exits, once the controller has moved this broker's leaderships.
    fn finish_shutdown(&mut self, cx: &mut Cx<'_>) {
        cx.disk().sync_file(LOG);
        self.checkpoint_high_watermarks(cx);
        cx.exit();
    }

    /// Restores the logs and high watermarks from disk after a restart.
    fn recover_from_disk(&mut self, cx: &mut Cx<'_>) {
        for (partition, log) in cx.disk().log(LOG).replay(PartitionLogs::default()).0 {
            self.replica(partition).log = log;
        }
        let watermarks: Option<Vec<(Partition, u64)>> = cx.disk().slot(CHECKPOINT).read();
        for (partition, high_watermark) in watermarks.unwrap_or_default() {
            let replica = self.replica(partition);
            replica.high_watermark = high_watermark.min(replica.log.end_offset());
        }
    }

    /// Returns the committed entries of a partition, or `None` if this broker is not its leader.
    pub(super) fn committed_entries(&self, partition: Partition) -> Option<&[Entry]> {
        let replica = self.replicas.get(&partition)?;
        replica.leader_state.as_ref().map(|_| replica.log.range(0, replica.high_watermark))
    }

    /// Returns the leader epoch of partition 0, or `None` if this broker is not its leader.
    fn first_partition_leader_epoch(&self) -> Option<Epoch> {
        let replica = self.replicas.get(&Partition(0))?;
        replica.leader_state.as_ref().map(|_| replica.state.epoch)
    }
}

impl Node for Broker {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.recover_from_disk(cx);
        self.send_heartbeat(cx);
        cx.set_timer(Timer::Checkpoint, self.config.checkpoint_interval);
        cx.set_timer(Timer::WriteBack, self.config.write_back);
        cx.set_timer(Timer::Isr, self.config.replica_lag_time_max / 2);
        cx.set_timer(Timer::Sessions, self.config.heartbeat);
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        self.truncations.clear();
        match message {
            Message::Metadata(metadata) => self.on_metadata(cx, metadata),
            Message::AskMetadata => cx.send(from, Message::Metadata(self.metadata.clone())),
            Message::Produce(record) => self.on_produce(cx, from, record),
            Message::Fetch(fetch) => self.on_fetch(cx, from, fetch),
            Message::Fetched(fetched) => self.on_fetch_response(cx, fetched),
            Message::AskEnd(partition) => {
                let replica = self.replica(partition);
                if replica.leader_state.is_some() {
                    let end = replica.log.position_at(replica.high_watermark);
                    cx.send(from, Message::End(partition, end));
                }
            }
            Message::Group(group) => self.on_group_message(cx, from, group),
            _ => {}
        }
    }

    fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        self.truncations.clear();
        match timer {
            Timer::Beat => self.send_heartbeat(cx),
            Timer::Checkpoint => self.checkpoint_high_watermarks(cx),
            Timer::WriteBack => {
                cx.disk().begin_sync();
                cx.set_timer(Timer::WriteBack, self.config.write_back);
            }
            Timer::Fetch(partition) => self.fetch_from_leader(cx, partition),
            Timer::Hold(partition, fetcher) => self.expire_delayed_fetch(cx, partition, fetcher),
            Timer::Sessions => self.expire_group_members(cx),
            Timer::Rebalance => self.on_rebalance_timeout(cx),
            Timer::Isr => {
                for partition in self.replicas.keys().copied().collect::<Vec<_>>() {
                    self.maybe_alter_isr(cx, partition);
                }
                cx.set_timer(Timer::Isr, self.config.replica_lag_time_max / 2);
            }
            _ => {}
        }
    }

    fn on_disk(&mut self, _: &mut Cx<'_>, _: Ticket, _: Result<(), DiskError>) {
        self.truncations.clear();
    }

    fn on_session(&mut self, cx: &mut Cx<'_>, peer: NodeId, session: Session) {
        self.truncations.clear();
        if session == Session::Up {
            return;
        }
        for (partition, replica) in &self.replicas {
            if replica.state.leader == Some(peer) {
                cx.set_timer(Timer::Fetch(*partition), FETCH_BACKOFF);
            }
        }
    }

    fn on_shutdown(&mut self, cx: &mut Cx<'_>) {
        self.truncations.clear();
        self.is_shutting_down = true;
        self.send_heartbeat(cx);
    }

    fn view(&self, view: &mut View) {
        view.role(match self.first_partition_leader_epoch() {
            Some(_) => "leader",
            None if self.is_coordinator() => "coordinator",
            None => "follower",
        });
        if let Some(epoch) = self.first_partition_leader_epoch() {
            view.field("term", epoch.0);
        }
        let logs = self.replicas.iter().map(|(partition, replica)| {
            format!("{partition} {}/{}", replica.high_watermark, replica.log.end_offset())
        });
        view.field("committed", logs.collect::<Vec<_>>().join(", "));
        let led = self.replicas.values().filter(|replica| replica.leader_state.is_some());
        let in_sync = led.map(|Replica { partition, state, .. }| {
            format!("{partition} {} of {}", state.isr.len(), state.replicas.len())
        });
        view.field("in-sync", in_sync.collect::<Vec<_>>().join(", "));
    }
}
