//! The Kafka consumer, which reads its assigned partitions, processes each record and commits its
//! offsets (clients/.../consumer/internals/ConsumerCoordinator.java).
//!
//! Invariant: an offset is committed only after all earlier records have been processed and the
//! results are on disk. This gives at-least-once processing.

use super::config::{Bug, Config, Reset};
use super::log::{Content, Entry, Incarnation, Partition, Place};
use super::message::{Fetch, Fetched, Found, Group, Message, Metadata};
use super::producer::ask_metadata;
use super::{BROKER, Timer};
use squall::prelude::*;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

type Cx<'a> = Context<'a, Consumer>;

/// Name of the file that lists the processed records.
pub(super) const DONE: &str = "done";

/// A record that a poll returned. The consumer writes it to disk after processing it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Done {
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
    metadata: Rc<Metadata>,
    standing: Standing,
    /// Read state of each assigned partition.
    reading: BTreeMap<Partition, Reading>,
    /// Records that were polled but not yet processed.
    work: VecDeque<Done>,
    polls: u32,
    polled_at: LocalTime,
    committed_at: LocalTime,
    /// Whether the coordinator has responded to the last heartbeat.
    is_heard: bool,
}

/// A consumer's membership status in the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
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
struct Reading {
    /// Position of the next fetch, or `None` while the consumer is looking up the end of the
    /// partition.
    next: Option<Place>,
    /// The broker that is handling the outstanding fetch, if any.
    asked: Option<NodeId>,
    fetched: VecDeque<(u64, Entry)>,
    /// Position just past the last record that a poll returned.
    position: Option<Place>,
    committed: Option<Place>,
}

impl Consumer {
    pub(super) fn new(config: &Config, boot: &Boot) -> Consumer {
        Consumer {
            config: config.clone(),
            id: Incarnation { node: boot.id, restarts: boot.restarts },
            metadata: Rc::default(),
            standing: Standing::Out(None),
            reading: BTreeMap::new(),
            work: VecDeque::new(),
            polls: 0,
            polled_at: LocalTime::ZERO,
            committed_at: LocalTime::ZERO,
            is_heard: true,
        }
    }

    /// Returns the consumer's offset in `partition`, or `None` if the partition is not assigned or
    /// polled records are still unprocessed.
    pub(super) fn position(&self, partition: Partition) -> Option<u64> {
        let position = self.reading.get(&partition)?.position?;
        self.work.is_empty().then_some(position.offset)
    }

    /// Moves fetched records to the processing queue, once the previous batch has been processed.
    /// Also commits offsets or rejoins the group when required.
    fn poll(&mut self, cx: &mut Cx<'_>) {
        if !self.work.is_empty() && self.config.bug != Bug::CommitsBeforeWork {
            return;
        }
        self.polled_at = cx.now();
        if let Standing::Out(generation) = self.standing {
            generation.into_iter().for_each(|generation| self.commit(cx, generation));
            return self.join(cx);
        }
        if let Standing::In(generation) = self.standing {
            let age = cx.now().since(self.committed_at);
            if !self.config.auto_commit || age >= self.config.auto_commit_interval {
                self.commit(cx, generation);
            }
        }
        let (was_idle, before) = (self.work.is_empty(), self.work.len());
        self.polls += 1;
        let most = self.config.max_poll_records.get();
        for reading in self.reading.values_mut() {
            let room = most - (self.work.len() - before);
            let returned = reading.fetched.len().min(room);
            for (offset, entry) in reading.fetched.drain(..returned) {
                reading.position = Some(Place { offset: offset + 1, epoch: entry.epoch });
                if let Content::Record { key, value } = entry.content {
                    let poll = (self.id.restarts, self.polls);
                    self.work.push_back(Done { poll, offset, key, value });
                }
            }
        }
        if was_idle && !self.work.is_empty() {
            cx.set_timer(Timer::Work, self.config.work);
        }
        for partition in self.reading.keys().copied().collect::<Vec<_>>() {
            self.fetch(cx, partition);
        }
    }

    /// Persists the record that was just processed, then starts the next record or polls again.
    fn finish(&mut self, cx: &mut Cx<'_>) {
        if let Some(done) = self.work.pop_front() {
            cx.disk().log(DONE).append(&done);
            cx.disk().sync();
        }
        match self.work.is_empty() {
            true => self.poll(cx),
            false => cx.set_timer(Timer::Work, self.config.work),
        }
    }

    /// Sends the coordinator the position of each partition that has changed since the last commit.
    fn commit(&mut self, cx: &mut Cx<'_>, generation: u32) {
        self.committed_at = cx.now();
        let mut places = Vec::new();
        for (partition, reading) in &mut self.reading {
            if let Some(position) =
                reading.position.filter(|_| reading.position != reading.committed)
            {
                reading.committed = reading.position;
                places.push((*partition, position));
            }
        }
        if !places.is_empty() {
            self.tell_coordinator(cx, Group::Commit(self.id, generation, places));
        }
    }

    /// Releases all assigned partitions and requests to join the next generation.
    fn join(&mut self, cx: &mut Cx<'_>) {
        self.reading.clear();
        self.standing = Standing::Joining;
        self.tell_coordinator(cx, Group::Join(self.id));
    }

    fn tell_coordinator(&mut self, cx: &mut Cx<'_>, group: Group) {
        match self.metadata.leader(self.metadata.offsets()) {
            Some(coordinator) => cx.send(coordinator, Message::Group(group)),
            None => ask_metadata(cx),
        }
    }

    /// Sends a heartbeat, or leaves the group if `max_poll_interval` has passed since the last
    /// poll.
    fn beat(&mut self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Beat, self.config.heartbeat);
        // A real application keeps polling even when no records are available.
        if self.work.is_empty() {
            self.poll(cx);
        }
        if !std::mem::take(&mut self.is_heard) {
            ask_metadata(cx);
        }
        let is_slow = cx.now().since(self.polled_at) > self.config.max_poll_interval;
        match self.standing {
            Standing::In(_) if is_slow => {
                cx.mark("left-the-group");
                self.standing = Standing::Out(None);
                self.tell_coordinator(cx, Group::Leave(self.id));
            }
            Standing::In(generation) | Standing::Out(Some(generation)) => {
                self.tell_coordinator(cx, Group::Heartbeat(self.id, generation));
            }
            Standing::Joining => self.tell_coordinator(cx, Group::Heartbeat(self.id, 0)),
            Standing::Out(None) => {}
        }
    }

    fn on_group(&mut self, cx: &mut Cx<'_>, group: Group) {
        self.is_heard = true;
        match (group, self.standing) {
            (Group::Joined(id, generation, partitions), Standing::Joining) if id == self.id => {
                self.standing = Standing::In(generation);
                self.committed_at = cx.now();
                let begin = match self.config.auto_offset_reset {
                    Reset::Earliest => Some(Place::default()),
                    Reset::Latest => None,
                };
                for (partition, committed) in partitions {
                    let (next, position) = (committed.or(begin), committed);
                    let reading = Reading { next, position, committed, ..Reading::default() };
                    self.reading.insert(partition, reading);
                    self.fetch(cx, partition);
                }
            }
            (Group::Rebalance(old), Standing::In(generation)) if old == generation => {
                self.standing = Standing::Out(Some(generation));
                self.poll(cx);
            }
            (Group::Unknown(0), Standing::Joining) => self.join(cx),
            (Group::Unknown(old), Standing::In(generation) | Standing::Out(Some(generation)))
                if old == generation =>
            {
                self.standing = Standing::Out(None);
                self.poll(cx);
            }
            (Group::NotCoordinator, _) => self.is_heard = false,
            _ => {}
        }
    }

    /// Fetches more records from a partition, unless records are still buffered or a fetch is
    /// outstanding.
    fn fetch(&mut self, cx: &mut Cx<'_>, partition: Partition) {
        let Some(reading) = self.reading.get_mut(&partition) else { return };
        let Some(known) = self.metadata.of(partition) else { return };
        if !reading.fetched.is_empty() || reading.asked.is_some() {
            return;
        }
        let (Some(leader), leadership) = (known.leader, known.epoch) else {
            return self.ask_later(cx, partition);
        };
        reading.asked = Some(leader);
        cx.set_timer(Timer::Fetch(partition), self.config.request_timeout);
        let message = match reading.next {
            Some(from) => {
                Message::Fetch(Fetch { partition, leadership, from, high_watermark: None })
            }
            None => Message::AskEnd(partition),
        };
        cx.send(leader, message);
    }

    /// Refreshes the metadata and retries the fetch after a backoff.
    fn ask_later(&mut self, cx: &mut Cx<'_>, partition: Partition) {
        ask_metadata(cx);
        cx.set_timer(Timer::Fetch(partition), self.config.retry_backoff);
    }

    fn on_fetched(&mut self, cx: &mut Cx<'_>, Fetched { fetch, found }: Fetched) {
        let partition = fetch.partition;
        let Some(reading) = self.reading.get_mut(&partition) else { return };
        if reading.next != Some(fetch.from) {
            return;
        }
        reading.asked = None;
        match found {
            Found::Entries(entries, _) => {
                for entry in entries.iter() {
                    let next = reading.next.unwrap_or_default();
                    reading.fetched.push_back((next.offset, entry.clone()));
                    reading.next = Some(next.after(entry));
                }
                self.poll(cx);
            }
            Found::Parting(place) => {
                cx.mark("offset-reset");
                (reading.next, reading.position) = (Some(place), Some(place));
                self.fetch(cx, partition);
            }
            Found::NotLeader => self.ask_later(cx, partition),
        }
    }
}

impl Node for Consumer {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.polled_at = cx.now();
        ask_metadata(cx);
        cx.set_timer(Timer::Beat, self.config.retry_backoff);
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, _: NodeId, message: Message) {
        match message {
            Message::Metadata(metadata) if metadata.version > self.metadata.version => {
                self.metadata = metadata;
            }
            Message::Fetched(fetched) => self.on_fetched(cx, fetched),
            Message::End(partition, place) => {
                let reading = self.reading.get_mut(&partition);
                if let Some(reading) = reading.filter(|reading| reading.next.is_none()) {
                    reading.asked = None;
                    (reading.next, reading.position) = (Some(place), Some(place));
                    self.fetch(cx, partition);
                }
            }
            Message::Group(group) => self.on_group(cx, group),
            _ => {}
        }
    }

    fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::Work => self.finish(cx),
            Timer::Beat => self.beat(cx),
            Timer::Fetch(partition) => {
                if let Some(reading) = self.reading.get_mut(&partition) {
                    reading.asked = None;
                }
                self.fetch(cx, partition);
            }
            _ => {}
        }
    }

    fn on_session(&mut self, cx: &mut Cx<'_>, peer: NodeId, session: Session) {
        if session == Session::Up || !cx.members(BROKER).contains(&peer) {
            return;
        }
        let broken = self.reading.iter().filter(|(_, reading)| reading.asked == Some(peer));
        for partition in broken.map(|(partition, _)| *partition).collect::<Vec<_>>() {
            self.ask_later(cx, partition);
        }
    }

    fn view(&self, view: &mut View) {
        view.role("consumer");
        match self.standing {
            Standing::In(generation) => view.field("generation", generation),
            Standing::Joining => view.field("generation", "joins"),
            Standing::Out(_) => view.field("generation", "none"),
        }
        let show = |(partition, reading): (&Partition, &Reading)| {
            format!("{partition} to {}", reading.position.map_or(0, |place| place.offset))
        };
        view.field("read", self.reading.iter().map(show).collect::<Vec<_>>().join(", "));
        view.field("at-work", self.work.len());
    }
}
