//! The Kafka broker, which leads some partitions, follows others and stores their logs on disk.
//!
//! Invariant: every record that is acknowledged with `acks = "all"` or returned to a consumer is
//! below the high watermark of the partition leader.

use super::config::{Acks, Bug, Config};
use super::group::Coordinator;
use super::log::{Arrival, Content, Entry, Epoch, Incarnation, Log, Partition, Place};
use super::message::{Fetch, Fetched, Found, Leadership, Message, Metadata, Produce, Produced};
use super::replica::{Replica, Waiting};
use super::{CONTROLLER, Timer};
use squall::engine::disk::Replay;
use squall::prelude::*;
use std::collections::BTreeMap;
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
enum Change {
    Append(Partition, Entry),
    Truncate(Partition, u64),
}

/// The partition logs, rebuilt by replaying the log file.
#[derive(Clone, Default, PartialEq)]
struct Logs(BTreeMap<Partition, Log>);

impl Replay for Logs {
    type Record = Change;

    fn apply(&mut self, change: Change) {
        match change {
            Change::Append(partition, entry) => self.0.entry(partition).or_default().append(entry),
            Change::Truncate(partition, to) => self.0.entry(partition).or_default().truncate(to),
        }
    }
}

/// A Kafka broker.
#[derive(Debug)]
pub struct Broker {
    pub(super) config: Config,
    id: Incarnation,
    pub(super) metadata: Rc<Metadata>,
    pub(super) replicas: BTreeMap<Partition, Replica>,
    /// Offset and epoch of the first removed entry, for each truncation by the most recent handler.
    pub(super) cut_off: Vec<(Partition, Place)>,
    /// Whether the broker has rejected a record since boot because too few replicas were in sync.
    pub(super) has_refused_record: bool,
    /// Number of records written since the last flush.
    unflushed: u64,
    /// Consumer group state, rebuilt from the offsets partition.
    pub(super) group: Coordinator,
}

impl Broker {
    pub(super) fn new(config: &Config, boot: &Boot) -> Broker {
        Broker {
            config: config.clone(),
            id: Incarnation { node: boot.id, restarts: boot.restarts },
            metadata: Rc::default(),
            replicas: BTreeMap::new(),
            cut_off: Vec::new(),
            has_refused_record: false,
            unflushed: 0,
            group: Coordinator::default(),
        }
    }

    fn replica(&mut self, partition: Partition) -> &mut Replica {
        self.replicas.entry(partition).or_insert_with(|| Replica::new(partition))
    }

    /// Appends an entry to a partition's log, both in memory and on disk.
    fn write(&mut self, cx: &mut Cx<'_>, partition: Partition, entry: Entry) {
        cx.disk().log(LOG).append(&Change::Append(partition, entry.clone()));
        self.replica(partition).log.append(entry);
        self.unflushed += 1;
        if self.config.flush_messages.is_some_and(|most| self.unflushed >= most.get()) {
            cx.disk().sync_file(LOG);
            self.unflushed = 0;
        }
    }

    /// Truncates a partition's log to offset `to`. Does nothing if the log is not longer than that.
    fn cut(&mut self, cx: &mut Cx<'_>, partition: Partition, to: u64) {
        let replica = self.replica(partition);
        if replica.log.end() <= to {
            return;
        }
        let first = replica.log.place_at(to + 1);
        replica.log.truncate(to);
        replica.high_watermark = replica.high_watermark.min(to);
        self.cut_off.push((partition, Place { offset: to, ..first }));
        cx.disk().log(LOG).append(&Change::Truncate(partition, to));
        cx.mark("log-truncated");
    }

    /// Applies new metadata from the controller to the partitions that this broker hosts.
    fn on_metadata(&mut self, cx: &mut Cx<'_>, metadata: Rc<Metadata>) {
        let is_in = metadata.live.get(&self.id.node) == Some(&self.id);
        if !is_in || metadata.version <= self.metadata.version {
            return;
        }
        self.metadata = metadata.clone();
        for (partition, known) in (0..).map(Partition).zip(&metadata.partitions) {
            if !known.replicas.contains(&self.id.node) {
                continue;
            }
            let replica = self.replica(partition);
            let before = std::mem::replace(&mut replica.known, known.clone());
            if before.epoch != known.epoch {
                self.change_role(cx, partition, known);
            } else if before.version != known.version {
                replica.forget_proposal();
            }
            self.settle(cx, partition);
        }
    }

    /// Becomes leader or follower in a new epoch. Requests still pending from the previous epoch
    /// fail with `NotLeader`.
    fn change_role(&mut self, cx: &mut Cx<'_>, partition: Partition, known: &Leadership) {
        if let Some(leading) = self.replica(partition).leading.take() {
            for Waiting { producer, ticket, .. } in leading.waiting {
                cx.send(producer, Message::Produced(partition, ticket, Produced::NotLeader));
            }
            for (asker, fetch) in leading.held {
                cx.cancel_timer(Timer::Hold(partition, asker));
                let found = Found::NotLeader;
                cx.send(asker, Message::Fetched(Fetched { fetch, found }));
            }
        }
        let now = cx.now();
        if known.leader == Some(self.id.node) {
            self.replica(partition).lead(now);
            self.begin_group(cx, partition);
        } else if known.leader.is_some() {
            if self.config.bug == Bug::TruncateToHighWatermark {
                let high_watermark = self.replica(partition).high_watermark;
                self.cut(cx, partition, high_watermark);
            }
            self.follow(cx, partition);
        }
    }

    /// Sends the next fetch request to the partition leader.
    fn follow(&mut self, cx: &mut Cx<'_>, partition: Partition) {
        let replica = self.replica(partition);
        let known = &replica.known;
        let Some(leader) = known.leader.filter(|_| replica.leading.is_none()) else { return };
        let fetch = Fetch {
            partition,
            leadership: known.epoch,
            from: replica.log.place(),
            high_watermark: Some(replica.high_watermark),
        };
        cx.send(leader, Message::Fetch(fetch));
        cx.set_timer(Timer::Fetch(partition), self.config.request_timeout);
    }

    /// Handles the leader's response to a follower fetch.
    fn on_fetched(&mut self, cx: &mut Cx<'_>, Fetched { fetch, found }: Fetched) {
        let partition = fetch.partition;
        let replica = self.replica(partition);
        let is_current = replica.known.epoch == fetch.leadership && replica.leading.is_none();
        if !is_current || replica.log.place() != fetch.from {
            return;
        }
        match found {
            Found::Entries(entries, high_watermark) => {
                for entry in entries.iter() {
                    self.write(cx, partition, entry.clone());
                }
                let replica = self.replica(partition);
                replica.high_watermark = high_watermark.min(replica.log.end());
            }
            Found::Parting(place) => {
                let shared = replica.log.shared(place);
                self.cut(cx, partition, shared);
            }
            Found::NotLeader => return cx.set_timer(Timer::Fetch(partition), FETCH_BACKOFF),
        }
        self.follow(cx, partition);
    }

    /// Handles a fetch request from a follower or a consumer.
    fn on_fetch(&mut self, cx: &mut Cx<'_>, asker: NodeId, fetch: Fetch) {
        let (now, partition) = (cx.now(), fetch.partition);
        let replica = self.replica(partition);
        let parting = replica.log.parting(fetch.from);
        let epoch = replica.known.epoch;
        let found = match &mut replica.leading {
            Some(leading) if epoch == fetch.leadership => match parting {
                Some(place) => Found::Parting(place),
                None => {
                    leading.held.insert(asker, fetch);
                    cx.set_timer(Timer::Hold(partition, asker), self.config.fetch_max_wait);
                    if fetch.high_watermark.is_some() {
                        self.replica(partition).heard(asker, fetch.from.offset, now);
                        self.alter(cx, partition);
                    }
                    return self.settle(cx, partition);
                }
            },
            _ => Found::NotLeader,
        };
        cx.send(asker, Message::Fetched(Fetched { fetch, found }));
    }

    /// Handles a produce request.
    fn on_produce(&mut self, cx: &mut Cx<'_>, producer: NodeId, record: Produce) {
        let Produce { partition, ticket, sequence, key, value } = record;
        let (acks, least) = (self.config.acks, self.config.min_insync_replicas.get() as usize);
        let replica = self.replica(partition);
        let epoch = replica.known.epoch;
        let refused = match &replica.leading {
            None => Some(Produced::NotLeader),
            Some(_) if acks == Acks::All && replica.known.isr.len() < least => {
                Some(Produced::NotEnoughReplicas)
            }
            Some(_) => None,
        };
        let arrival = sequence.map_or(Arrival::Next, |sequence| replica.log.arrival(sequence));
        let offset = match (refused, arrival) {
            (Some(refused), _) => {
                self.has_refused_record |= matches!(refused, Produced::NotEnoughReplicas);
                return cx.send(producer, Message::Produced(partition, ticket, refused));
            }
            (None, Arrival::Gap) => {
                let refused = Produced::OutOfOrder;
                return cx.send(producer, Message::Produced(partition, ticket, refused));
            }
            (None, Arrival::Known(offset)) => {
                cx.mark("heard-again");
                offset
            }
            (None, Arrival::Next) => {
                let offset = replica.log.end();
                let content = Content::Record { key, value };
                self.write(cx, partition, Entry { epoch, sequence, content });
                offset
            }
        };
        match (acks, &mut self.replica(partition).leading) {
            (Acks::All, Some(leading)) => {
                leading.waiting.push(Waiting { offset, producer, ticket });
            }
            (Acks::Leader, _) => {
                cx.send(producer, Message::Produced(partition, ticket, Produced::At(offset)));
            }
            _ => {}
        }
        self.settle(cx, partition);
    }

    /// Appends broker-generated entries to a partition that this broker leads.
    pub(super) fn append(&mut self, cx: &mut Cx<'_>, partition: Partition, contents: Vec<Content>) {
        let epoch = self.replica(partition).known.epoch;
        for content in contents {
            self.write(cx, partition, Entry { epoch, sequence: None, content });
        }
        self.settle(cx, partition);
    }

    /// On the leader, advances the high watermark and completes the produce and fetch requests that
    /// are now satisfied.
    fn settle(&mut self, cx: &mut Cx<'_>, partition: Partition) {
        let now = cx.now();
        let Some(replica) = self.replicas.get_mut(&partition) else { return };
        replica.advance(&self.config, now);
        let (log, high_watermark) = (&replica.log, replica.high_watermark);
        let Some(leading) = &mut replica.leading else { return };
        leading.waiting.retain(|&Waiting { offset, producer, ticket }| {
            if offset < high_watermark {
                cx.send(producer, Message::Produced(partition, ticket, Produced::At(offset)));
            }
            offset >= high_watermark
        });
        leading.held.retain(|asker, fetch| {
            let to = if fetch.high_watermark.is_some() { log.end() } else { high_watermark };
            let is_news = fetch.high_watermark.is_some_and(|known| known != high_watermark);
            let has_news = fetch.from.offset < to || is_news;
            if has_news {
                cx.cancel_timer(Timer::Hold(partition, *asker));
                let found = Found::Entries(log.range(fetch.from.offset, to).into(), high_watermark);
                cx.send(*asker, Message::Fetched(Fetched { fetch: *fetch, found }));
            }
            !has_news
        });
        self.read_group(cx, partition);
    }

    /// Sends the controller an `AlterPartition` request if the ISR needs to change.
    fn alter(&mut self, cx: &mut Cx<'_>, partition: Partition) {
        let (now, config) = (cx.now(), self.config.clone());
        if let Some(wanted) = self.replica(partition).alter(&config, now) {
            cx.send(cx.members(CONTROLLER)[0], Message::AlterIsr(wanted));
        }
    }

    /// Sends an empty response to a delayed fetch whose maximum wait has elapsed.
    fn release(&mut self, cx: &mut Cx<'_>, partition: Partition, asker: NodeId) {
        let replica = self.replica(partition);
        let high_watermark = replica.high_watermark;
        let held = replica.leading.as_mut().and_then(|leading| leading.held.remove(&asker));
        if let Some(fetch) = held {
            let found = Found::Entries(Rc::new([]), high_watermark);
            cx.send(asker, Message::Fetched(Fetched { fetch, found }));
        }
    }

    fn beat(&mut self, cx: &mut Cx<'_>) {
        let beat = Message::Heartbeat(self.id, self.metadata.version);
        cx.send(cx.members(CONTROLLER)[0], beat);
        cx.set_timer(Timer::Beat, self.config.broker_heartbeat);
    }

    /// Persists the high watermarks of all partitions.
    fn checkpoint(&mut self, cx: &mut Cx<'_>) {
        let marks = self.replicas.iter().map(|(partition, one)| (*partition, one.high_watermark));
        let marks: Vec<(Partition, u64)> = marks.collect();
        cx.disk().slot(CHECKPOINT).write(&marks);
        cx.disk().sync_file(CHECKPOINT);
        cx.set_timer(Timer::Checkpoint, self.config.checkpoint_interval);
    }

    /// Restores the logs and high watermarks from disk after a restart.
    fn load(&mut self, cx: &mut Cx<'_>) {
        for (partition, log) in cx.disk().log(LOG).replay(Logs::default()).0 {
            self.replica(partition).log = log;
        }
        let marks: Option<Vec<(Partition, u64)>> = cx.disk().slot(CHECKPOINT).read();
        for (partition, high_watermark) in marks.unwrap_or_default() {
            let replica = self.replica(partition);
            replica.high_watermark = high_watermark.min(replica.log.end());
        }
    }

    /// Returns the committed entries of a partition, or `None` if this broker is not its leader.
    pub(super) fn committed(&self, partition: Partition) -> Option<&[Entry]> {
        let replica = self.replicas.get(&partition)?;
        replica.leading.as_ref().map(|_| replica.log.range(0, replica.high_watermark))
    }

    /// Returns the leader epoch of partition 0, or `None` if this broker is not its leader.
    fn leads_first(&self) -> Option<Epoch> {
        let replica = self.replicas.get(&Partition(0))?;
        replica.leading.as_ref().map(|_| replica.known.epoch)
    }
}

impl Node for Broker {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.load(cx);
        self.beat(cx);
        cx.set_timer(Timer::Checkpoint, self.config.checkpoint_interval);
        cx.set_timer(Timer::WriteBack, self.config.write_back);
        cx.set_timer(Timer::Isr, self.config.replica_lag_time_max / 2);
        cx.set_timer(Timer::Sessions, self.config.heartbeat);
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        self.cut_off.clear();
        match message {
            Message::Metadata(metadata) => self.on_metadata(cx, metadata),
            Message::AskMetadata => cx.send(from, Message::Metadata(self.metadata.clone())),
            Message::Produce(record) => self.on_produce(cx, from, record),
            Message::Fetch(fetch) => self.on_fetch(cx, from, fetch),
            Message::Fetched(fetched) => self.on_fetched(cx, fetched),
            Message::AskEnd(partition) => {
                let replica = self.replica(partition);
                if replica.leading.is_some() {
                    let end = replica.log.place_at(replica.high_watermark);
                    cx.send(from, Message::End(partition, end));
                }
            }
            Message::Group(group) => self.on_group(cx, from, group),
            _ => {}
        }
    }

    fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        self.cut_off.clear();
        match timer {
            Timer::Beat => self.beat(cx),
            Timer::Checkpoint => self.checkpoint(cx),
            Timer::WriteBack => {
                cx.disk().begin_sync();
                cx.set_timer(Timer::WriteBack, self.config.write_back);
            }
            Timer::Fetch(partition) => self.follow(cx, partition),
            Timer::Hold(partition, asker) => self.release(cx, partition, asker),
            Timer::Sessions => self.look_after_group(cx),
            Timer::Rebalance => self.end_rebalance(cx),
            Timer::Isr => {
                for partition in self.replicas.keys().copied().collect::<Vec<_>>() {
                    self.replica(partition).forget_proposal();
                    self.alter(cx, partition);
                }
                cx.set_timer(Timer::Isr, self.config.replica_lag_time_max / 2);
            }
            _ => {}
        }
    }

    fn on_disk(&mut self, _: &mut Cx<'_>, _: Ticket, _: Result<(), DiskError>) {
        self.cut_off.clear();
    }

    fn on_session(&mut self, cx: &mut Cx<'_>, peer: NodeId, session: Session) {
        self.cut_off.clear();
        if session == Session::Up {
            return;
        }
        for (partition, replica) in &self.replicas {
            if replica.known.leader == Some(peer) {
                cx.set_timer(Timer::Fetch(*partition), FETCH_BACKOFF);
            }
        }
    }

    fn view(&self, view: &mut View) {
        view.role(match self.leads_first() {
            Some(_) => "leader",
            None if self.coordinates() => "coordinator",
            None => "follower",
        });
        if let Some(epoch) = self.leads_first() {
            view.field("term", epoch.0);
        }
        let logs = self.replicas.iter().map(|(partition, replica)| {
            format!("{partition} {}/{}", replica.high_watermark, replica.log.end())
        });
        view.field("committed", logs.collect::<Vec<_>>().join(", "));
    }
}
