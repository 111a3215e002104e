//! The Kafka consumer, which reads its assigned partitions, processes each record and commits its
//! offsets (clients/.../consumer/internals/ConsumerCoordinator.java).
//!
//! Invariant: an offset is committed only after all earlier records have been processed and the
//! results are on disk. This gives at-least-once processing.

use super::config::{Bug, Config, Reset};
use super::log::{Entry, EntryPayload, Incarnation, LogPosition, Partition};
use super::message::{FetchRequest, FetchResponse, FetchResult, GroupMessage, Message, Metadata};
use super::metadata_cache::MetadataCache;
use super::{BROKER, Timer};
use squall::prelude::*;
use squall::sorted::VecMap;
use std::collections::VecDeque;
use std::rc::Rc;

type Cx<'a> = Context<'a, Consumer>;

/// Name of the file that lists the processed records.
pub(super) const PROCESSED_LOG: &str = "done";

/// A record that a poll returned. The consumer writes it to disk after processing it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct ConsumedRecord {
    /// The poll that returned this record, as (restart count, poll number).
    pub(super) poll: (u32, u32),
    pub(super) offset: u64,
    pub(super) key: u32,
    pub(super) value: u64,
}

/// A Kafka consumer that belongs to the consumer group.
#[derive(Debug)]
pub struct Consumer {
    config: Config,
    id: Incarnation,
    metadata: MetadataCache,
    membership: Membership,
    /// Read state of each assigned partition.
    assignments: VecMap<Partition, AssignedPartition>,
    /// Records that were polled but not yet processed.
    unprocessed: VecDeque<ConsumedRecord>,
    polls: u32,
    polled_at: LocalTime,
    committed_at: LocalTime,
    /// Whether the coordinator has responded to the last heartbeat.
    heartbeat_acked: bool,
}

/// A consumer's membership status in the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Membership {
    /// The consumer will join at its next poll. If it still has a generation, it first commits its
    /// offsets in that generation.
    Out(Option<u32>),
    /// The consumer is waiting for the next generation to start.
    Joining,
    /// The consumer is a member of the given generation.
    In(u32),
}

/// A consumer's read state for one assigned partition.
#[derive(Debug, Default)]
struct AssignedPartition {
    /// Position of the next fetch, or `None` while the consumer is looking up the end of the
    /// partition.
    fetch_position: Option<LogPosition>,
    /// The broker that is handling the outstanding fetch, if any.
    fetching_from: Option<NodeId>,
    fetched: VecDeque<(u64, Entry)>,
    /// Position just past the last record that a poll returned.
    position: Option<LogPosition>,
    committed: Option<LogPosition>,
}

impl Consumer {
    pub(super) fn new(config: &Config, boot: &Boot) -> Consumer {
        Consumer {
            config: config.clone(),
            id: Incarnation { node: boot.id, restarts: boot.restarts },
            metadata: MetadataCache::default(),
            membership: Membership::Out(None),
            assignments: VecMap::new(),
            unprocessed: VecDeque::new(),
            polls: 0,
            polled_at: LocalTime::ZERO,
            committed_at: LocalTime::ZERO,
            heartbeat_acked: true,
        }
    }

    /// Returns the consumer's offset in `partition`, or `None` if the partition is not assigned or
    /// polled records are still unprocessed.
    pub(super) fn processed_offset(&self, partition: Partition) -> Option<u64> {
        let position = self.assignments.get(&partition)?.position?;
        self.unprocessed.is_empty().then_some(position.offset)
    }

    /// Returns the generation of which the consumer is a member.
    pub(super) fn generation(&self) -> Option<u32> {
        match self.membership {
            Membership::In(generation) => Some(generation),
            Membership::Out(_) | Membership::Joining => None,
        }
    }

    /// Returns the number of records that were polled but not yet processed.
    pub(super) fn unprocessed_count(&self) -> usize {
        self.unprocessed.len()
    }

    /// Returns each partition that is being read, with its fetch offset and committed offset.
    pub(super) fn read_offsets(&self) -> impl Iterator<Item = (Partition, u64, Option<u64>)> {
        self.assignments.iter().filter_map(|(partition, assignment)| {
            let committed = assignment.committed.map(|position| position.offset);
            Some((*partition, assignment.fetch_position?.offset, committed))
        })
    }

    /// Moves fetched records to the processing queue, once the previous batch has been processed.
    /// Also commits offsets or rejoins the group when required.
    fn poll(&mut self, cx: &mut Cx<'_>) {
        if !self.unprocessed.is_empty() && self.config.bug != Bug::CommitsBeforeWork {
            return;
        }
        self.polled_at = cx.now();
        if let Membership::Out(generation) = self.membership {
            generation.into_iter().for_each(|generation| self.commit_offsets(cx, generation));
            return self.join_group(cx);
        }
        if let Membership::In(generation) = self.membership {
            let age = cx.now().since(self.committed_at);
            if !self.config.auto_commit || age >= self.config.auto_commit_interval {
                self.commit_offsets(cx, generation);
            }
        }
        let (was_idle, previous_len) = (self.unprocessed.is_empty(), self.unprocessed.len());
        self.polls += 1;
        let max_records = self.config.max_poll_records.get();
        for assignment in self.assignments.values_mut() {
            let capacity = max_records - (self.unprocessed.len() - previous_len);
            let returned = assignment.fetched.len().min(capacity);
            for (offset, entry) in assignment.fetched.drain(..returned) {
                assignment.position = Some(LogPosition { offset: offset + 1, epoch: entry.epoch });
                if let EntryPayload::Record { key, value } = entry.content {
                    let poll = (self.id.restarts, self.polls);
                    self.unprocessed.push_back(ConsumedRecord { poll, offset, key, value });
                }
            }
        }
        if was_idle && !self.unprocessed.is_empty() {
            cx.set_timer(Timer::Work, self.config.work);
        }
        for partition in self.assignments.keys().copied().collect::<Vec<_>>() {
            self.maybe_fetch(cx, partition);
        }
    }

    /// Persists the record that was just processed, then starts the next record or polls again.
    fn finish_record(&mut self, cx: &mut Cx<'_>) {
        if let Some(record) = self.unprocessed.pop_front() {
            cx.disk().log(PROCESSED_LOG).append(&record);
            cx.disk().sync();
        }
        match self.unprocessed.is_empty() {
            true => self.poll(cx),
            false => cx.set_timer(Timer::Work, self.config.work),
        }
    }

    /// Sends the coordinator the position of each partition that has changed since the last commit.
    fn commit_offsets(&mut self, cx: &mut Cx<'_>, generation: u32) {
        self.committed_at = cx.now();
        let mut positions = Vec::new();
        for (partition, assignment) in &mut self.assignments {
            if let Some(position) =
                assignment.position.filter(|_| assignment.position != assignment.committed)
            {
                assignment.committed = assignment.position;
                positions.push((*partition, position));
            }
        }
        if !positions.is_empty() {
            self.send_to_coordinator(cx, GroupMessage::Commit(self.id, generation, positions));
        }
    }

    /// Releases all assigned partitions and requests to join the next generation.
    fn join_group(&mut self, cx: &mut Cx<'_>) {
        self.assignments.clear();
        self.membership = Membership::Joining;
        self.send_to_coordinator(cx, GroupMessage::Join(self.id));
    }

    fn send_to_coordinator(&mut self, cx: &mut Cx<'_>, group: GroupMessage) {
        match self.metadata.current.leader(self.metadata.current.offsets_partition()) {
            Some(coordinator) => cx.send(coordinator, Message::Group(group)),
            None => self.metadata.refresh(cx),
        }
    }

    /// Sends a heartbeat, or leaves the group if `max_poll_interval` has passed since the last
    /// poll.
    fn send_heartbeat(&mut self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Beat, self.config.heartbeat);
        // A real application keeps polling even when no records are available.
        if self.unprocessed.is_empty() {
            self.poll(cx);
        }
        if !std::mem::take(&mut self.heartbeat_acked) {
            self.metadata.refresh(cx);
        }
        self.metadata.refresh_if_old(cx);
        let is_slow = cx.now().since(self.polled_at) > self.config.max_poll_interval;
        match self.membership {
            Membership::In(_) if is_slow => {
                cx.mark("left-the-group");
                self.membership = Membership::Out(None);
                self.send_to_coordinator(cx, GroupMessage::Leave(self.id));
            }
            Membership::In(generation) | Membership::Out(Some(generation)) => {
                self.send_to_coordinator(cx, GroupMessage::Heartbeat(self.id, generation));
            }
            Membership::Joining => {
                self.send_to_coordinator(cx, GroupMessage::Heartbeat(self.id, 0))
            }
            Membership::Out(None) => {}
        }
    }

    fn on_group_message(&mut self, cx: &mut Cx<'_>, group: GroupMessage) {
        self.heartbeat_acked = true;
        match (group, self.membership) {
            (GroupMessage::Joined(id, generation, partitions), Membership::Joining)
                if id == self.id =>
            {
                self.membership = Membership::In(generation);
                self.committed_at = cx.now();
                let reset_position = match self.config.auto_offset_reset {
                    Reset::Earliest => Some(LogPosition::default()),
                    Reset::Latest => None,
                };
                for (partition, committed) in partitions {
                    let (next, position) = (committed.or(reset_position), committed);
                    let assignment = AssignedPartition {
                        fetch_position: next,
                        position,
                        committed,
                        ..AssignedPartition::default()
                    };
                    self.assignments.insert(partition, assignment);
                    self.maybe_fetch(cx, partition);
                }
            }
            (GroupMessage::Rebalance(old), Membership::In(generation)) if old == generation => {
                self.membership = Membership::Out(Some(generation));
                self.poll(cx);
            }
            (GroupMessage::Unknown(0), Membership::Joining) => self.join_group(cx),
            (
                GroupMessage::Unknown(old),
                Membership::In(generation) | Membership::Out(Some(generation)),
            ) if old == generation => {
                self.membership = Membership::Out(None);
                self.poll(cx);
            }
            (GroupMessage::NotCoordinator, _) => self.heartbeat_acked = false,
            _ => {}
        }
    }

    /// Fetches more records from a partition, unless records are still buffered or a fetch is
    /// outstanding.
    fn maybe_fetch(&mut self, cx: &mut Cx<'_>, partition: Partition) {
        let Some(assignment) = self.assignments.get_mut(&partition) else { return };
        let Some(state) = self.metadata.current.partition_state(partition) else { return };
        if !assignment.fetched.is_empty() || assignment.fetching_from.is_some() {
            return;
        }
        let (Some(leader), leadership) = (state.leader, state.epoch) else {
            return self.retry_fetch_later(cx, partition);
        };
        assignment.fetching_from = Some(leader);
        cx.set_timer(Timer::Fetch(partition), self.config.request_timeout);
        let message = match assignment.fetch_position {
            Some(from) => {
                Message::Fetch(FetchRequest { partition, leadership, from, high_watermark: None })
            }
            None => Message::AskEnd(partition),
        };
        cx.send(leader, message);
    }

    /// Adopts newer metadata, and repeats the fetches whose broker no longer leads the partition.
    fn on_metadata(&mut self, cx: &mut Cx<'_>, metadata: Rc<Metadata>) {
        self.metadata.current = metadata;
        let mut moved = Vec::new();
        for (partition, assignment) in &mut self.assignments {
            let leader = self.metadata.current.leader(*partition);
            if assignment.fetching_from.take_if(|broker| Some(*broker) != leader).is_some() {
                moved.push(*partition);
            }
        }
        moved.into_iter().for_each(|partition| self.maybe_fetch(cx, partition));
    }

    /// Handles the end of a backoff, or the timeout of a fetch. A timeout counts as a broken
    /// connection (`NetworkClient.handleTimedOutRequests`).
    fn on_fetch_timer(&mut self, cx: &mut Cx<'_>, partition: Partition) {
        match self.assignments.get(&partition).and_then(|assignment| assignment.fetching_from) {
            Some(broker) => self.on_disconnect(cx, broker),
            None => self.maybe_fetch(cx, partition),
        }
    }

    /// Retries the fetches that were sent to `broker`.
    fn on_disconnect(&mut self, cx: &mut Cx<'_>, broker: NodeId) {
        self.metadata.mark_unreachable(broker);
        let mut broken = Vec::new();
        for (partition, assignment) in &mut self.assignments {
            if assignment.fetching_from.take_if(|to| *to == broker).is_some() {
                broken.push(*partition);
            }
        }
        broken.into_iter().for_each(|partition| self.retry_fetch_later(cx, partition));
    }

    /// Refreshes the metadata and retries the fetch after a backoff.
    fn retry_fetch_later(&mut self, cx: &mut Cx<'_>, partition: Partition) {
        self.metadata.refresh(cx);
        cx.set_timer(Timer::Fetch(partition), self.config.retry_backoff);
    }

    fn on_fetch_response(
        &mut self,
        cx: &mut Cx<'_>,
        broker: NodeId,
        FetchResponse { fetch, found }: FetchResponse,
    ) {
        let partition = fetch.partition;
        let Some(assignment) = self.assignments.get_mut(&partition) else { return };
        if assignment.fetching_from != Some(broker) || assignment.fetch_position != Some(fetch.from)
        {
            return;
        }
        assignment.fetching_from = None;
        match found {
            FetchResult::Entries(entries, _) => {
                for entry in entries.iter() {
                    let next = assignment.fetch_position.unwrap_or_default();
                    assignment.fetched.push_back((next.offset, entry.clone()));
                    assignment.fetch_position = Some(next.advance_past(entry));
                }
                self.poll(cx);
            }
            FetchResult::Parting(position) => {
                cx.mark("offset-reset");
                (assignment.fetch_position, assignment.position) = (Some(position), Some(position));
                self.maybe_fetch(cx, partition);
            }
            FetchResult::NotLeader => self.retry_fetch_later(cx, partition),
        }
    }
}

impl Node for Consumer {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.polled_at = cx.now();
        self.metadata.refresh(cx);
        cx.set_timer(Timer::Beat, self.config.retry_backoff);
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        self.metadata.mark_reachable(from);
        match message {
            Message::Metadata(metadata) if metadata.version > self.metadata.current.version => {
                self.on_metadata(cx, metadata);
            }
            Message::Fetched(fetched) => self.on_fetch_response(cx, from, fetched),
            Message::End(partition, position) => {
                let assignment = self.assignments.get_mut(&partition);
                if let Some(assignment) =
                    assignment.filter(|assignment| assignment.fetch_position.is_none())
                {
                    assignment.fetching_from = None;
                    (assignment.fetch_position, assignment.position) =
                        (Some(position), Some(position));
                    self.maybe_fetch(cx, partition);
                }
            }
            Message::Group(group) => self.on_group_message(cx, group),
            _ => {}
        }
    }

    fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::Work => self.finish_record(cx),
            Timer::Beat => self.send_heartbeat(cx),
            Timer::Fetch(partition) => self.on_fetch_timer(cx, partition),
            _ => {}
        }
    }

    fn on_session(&mut self, cx: &mut Cx<'_>, peer: NodeId, session: Session) {
        if session == Session::Down && cx.members(BROKER).contains(&peer) {
            self.on_disconnect(cx, peer);
        }
    }

    /// Leaves the group, as `KafkaConsumer.close` does, so that it need not wait for the session to
    /// expire. Records that are still being processed are left to the next owner of the partition.
    fn on_shutdown(&mut self, cx: &mut Cx<'_>) {
        if let Membership::In(generation) | Membership::Out(Some(generation)) = self.membership
            && self.unprocessed.is_empty()
        {
            self.commit_offsets(cx, generation);
        }
        self.send_to_coordinator(cx, GroupMessage::Leave(self.id));
        cx.exit();
    }

    fn view(&self, view: &mut View) {
        view.role("consumer");
        match self.membership {
            Membership::In(generation) => view.field("generation", generation),
            Membership::Joining => view.field("generation", "joins"),
            Membership::Out(_) => view.field("generation", "none"),
        }
        let describe = |(partition, assignment): (&Partition, &AssignedPartition)| {
            format!("{partition} to {}", assignment.position.map_or(0, |position| position.offset))
        };
        view.field("read", self.assignments.iter().map(describe).collect::<Vec<_>>().join(", "));
        view.field("at-work", self.unprocessed.len());
        let committed = self.read_offsets().filter_map(|(partition, _, committed)| {
            committed.map(|offset| format!("{partition} to {offset}"))
        });
        view.field("committed", committed.collect::<Vec<_>>().join(", "));
    }
}
