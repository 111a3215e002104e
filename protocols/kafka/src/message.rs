//! Messages exchanged between clients, brokers, the controller, producers and consumers.

use super::log::{Entry, Epoch, Incarnation, LogPosition, Partition, Sequence};
use super::records::Records;
use squall::prelude::*;
use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;

/// Cluster metadata, which lists the live brokers and the leader of each partition (Kafka's
/// `Metadata`).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Metadata {
    /// Version number, incremented on every change.
    pub version: u64,
    /// The current incarnation of each live broker.
    pub live: BTreeMap<NodeId, Incarnation>,
    /// State of each partition, indexed by partition number.
    pub partitions: Vec<Leadership>,
}

/// The leader, replicas and ISR of a partition.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Leadership {
    /// The current leader, or `None` while no replica is eligible.
    pub leader: Option<NodeId>,
    /// The current leader epoch.
    pub epoch: Epoch,
    /// The brokers that host the partition, in order of preference for leadership.
    pub replicas: Vec<NodeId>,
    /// The in-sync replicas.
    pub isr: Vec<NodeId>,
    /// Version number, incremented whenever the leader or the ISR changes, and when the
    /// controller rejects a change of the ISR.
    pub version: u32,
}

/// A leader's request to change the ISR (Kafka's `AlterPartition`).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AlterIsr {
    /// The partition whose ISR should change.
    pub partition: Partition,
    /// The leader epoch known to the sender.
    pub epoch: Epoch,
    /// The partition state version known to the sender.
    pub version: u32,
    /// The proposed ISR.
    pub isr: Vec<NodeId>,
}

/// A request to append a record to a partition (Kafka's `Produce`).
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct ProduceRequest {
    /// The target partition.
    pub partition: Partition,
    /// Correlation id, which the broker echoes in its response.
    pub ticket: u64,
    /// The record's sequence number, if the producer is idempotent.
    pub sequence: Option<Sequence>,
    /// The record's key.
    pub key: u32,
    /// The record's value.
    pub value: u64,
}

/// The result of a produce request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ProduceResult {
    /// The record was written at the given offset.
    At(u64),
    /// The broker does not lead the partition.
    NotLeader,
    /// Too few replicas are in sync.
    NotEnoughReplicas,
    /// Earlier records from the same producer are missing.
    OutOfOrder,
}

/// A follower's or consumer's request for log entries (Kafka's `Fetch`).
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct FetchRequest {
    /// The partition to read.
    pub partition: Partition,
    /// The leader epoch known to the sender.
    pub leadership: Epoch,
    /// The position to read from. The sender already has all earlier entries.
    pub from: LogPosition,
    /// The follower's high watermark. `None` for a consumer, which receives only committed entries.
    pub high_watermark: Option<u64>,
}

/// The response to a fetch request.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct FetchResponse {
    /// The original request.
    pub fetch: FetchRequest,
    /// The fetched entries, or the reason why the fetch failed.
    pub found: FetchResult,
}

/// The result of a fetch request.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum FetchResult {
    /// The fetched entries, possibly none, and the leader's high watermark.
    Entries(Rc<[Entry]>, u64),
    /// The fetcher's log diverges from the leader's at the given position.
    Parting(LogPosition),
    /// The broker is not the partition leader in the requested epoch.
    NotLeader,
}

/// A message between the group coordinator and a consumer.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum GroupMessage {
    /// A consumer's request to join the next generation (`JoinGroup`).
    Join(Incarnation),
    /// The response to a join, with the new generation, the assigned partitions and their committed
    /// positions. Combines `JoinGroup`, `SyncGroup` and `OffsetFetch`.
    Joined(Incarnation, u32, Vec<(Partition, Option<LogPosition>)>),
    /// A heartbeat from a member of the given generation (`Heartbeat`).
    Heartbeat(Incarnation, u32),
    /// A consumer's request to leave the group (`LeaveGroup`).
    Leave(Incarnation),
    /// A consumer's request to commit its positions (`OffsetCommit`).
    Commit(Incarnation, u32, Vec<(Partition, LogPosition)>),
    /// Members of the given generation must rejoin (`REBALANCE_IN_PROGRESS`).
    Rebalance(u32),
    /// The consumer is not a member of the given generation, or that generation has ended
    /// (`UNKNOWN_MEMBER_ID`, `ILLEGAL_GENERATION`).
    Unknown(u32),
    /// The broker is not the group coordinator (`NOT_COORDINATOR`).
    NotCoordinator,
    /// A successful heartbeat response.
    Fine,
}

/// A message of the Kafka protocol.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Message {
    /// A client's request to a producer.
    Ask(Request<Records>),
    /// A producer's reply to a client.
    Tell(Reply<Records>),
    /// A broker's heartbeat with its metadata version (`BrokerHeartbeat`). The first heartbeat also
    /// registers the broker. The version [`Message::WANTS_SHUTDOWN`] requests a shutdown.
    Heartbeat(Incarnation, u64),
    /// A leader's request to the controller to change the ISR.
    AlterIsr(AlterIsr),
    /// A request for a broker's copy of the cluster metadata.
    AskMetadata,
    /// The cluster metadata, sent by the controller or a broker.
    Metadata(Rc<Metadata>),
    /// A produce request to a partition leader.
    Produce(ProduceRequest),
    /// The response to the produce request with the given correlation id.
    Produced(Partition, u64, ProduceResult),
    /// A fetch request to a partition leader.
    Fetch(FetchRequest),
    /// The response to a fetch request.
    Fetched(FetchResponse),
    /// A consumer's request for the end of a partition, where it will start reading
    /// (`ListOffsets`).
    AskEnd(Partition),
    /// The response to `AskEnd`, with the position at the leader's high watermark.
    End(Partition, LogPosition),
    /// A consumer group message.
    Group(GroupMessage),
}

impl Metadata {
    /// Returns the state of a partition, or `None` if the partition does not exist.
    #[must_use]
    pub fn partition_state(&self, partition: Partition) -> Option<&Leadership> {
        self.partitions.get(partition.0 as usize)
    }

    /// Returns the leader of a partition, if it has one.
    #[must_use]
    pub fn leader(&self, partition: Partition) -> Option<NodeId> {
        self.partition_state(partition)?.leader
    }

    /// Returns the offsets partition, whose leader is the group coordinator.
    #[must_use]
    pub fn offsets_partition(&self) -> Partition {
        Partition((self.partitions.len() as u32).saturating_sub(1))
    }
}

impl Message {
    /// The metadata version in the heartbeats of a broker that is shutting down (`WantShutDown`).
    pub const WANTS_SHUTDOWN: u64 = u64::MAX;

    /// Returns the name of the message type.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Message::Ask(_) => "Ask",
            Message::Tell(_) => "Tell",
            Message::Heartbeat(..) => "BrokerHeartbeat",
            Message::AlterIsr(_) => "AlterPartition",
            Message::AskMetadata => "AskMetadata",
            Message::Metadata(_) => "Metadata",
            Message::Produce(_) => "Produce",
            Message::Produced(..) => "Produced",
            Message::Fetch(_) => "Fetch",
            Message::Fetched(_) => "Fetched",
            Message::AskEnd(_) => "ListOffsets",
            Message::End(..) => "End",
            Message::Group(GroupMessage::Join(_)) => "JoinGroup",
            Message::Group(GroupMessage::Joined(..)) => "Joined",
            Message::Group(GroupMessage::Heartbeat(..)) => "Heartbeat",
            Message::Group(GroupMessage::Leave(_)) => "LeaveGroup",
            Message::Group(GroupMessage::Commit(..)) => "OffsetCommit",
            Message::Group(GroupMessage::Rebalance(_)) => "Rebalance",
            Message::Group(GroupMessage::Unknown(_)) => "UnknownMember",
            Message::Group(GroupMessage::NotCoordinator) => "NotCoordinator",
            Message::Group(GroupMessage::Fine) => "Fine",
        }
    }
}

impl fmt::Debug for Message {
    /// Formats the message as one short line for failure reports.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind())?;
        match self {
            Message::Ask(request) => {
                write!(f, " {}#{} {}", request.process, request.number, request.operation())
            }
            Message::Tell(reply) => write!(f, " {}#{} {reply}", reply.process, reply.number),
            Message::Heartbeat(broker, Message::WANTS_SHUTDOWN) => {
                write!(f, " {broker:?}, wants to shut down")
            }
            Message::Heartbeat(broker, version) => write!(f, " {broker:?}, metadata {version}"),
            Message::AlterIsr(AlterIsr { partition, isr, .. }) => {
                write!(f, " {partition} in sync {isr:?}")
            }
            Message::AskMetadata => Ok(()),
            Message::Metadata(metadata) => write!(f, " {metadata}"),
            Message::Produce(ProduceRequest { partition, key, value, .. }) => {
                write!(f, " {partition} {key}={value}")
            }
            Message::Produced(partition, _, produced) => write!(f, " {partition} {produced:?}"),
            Message::Fetch(fetch) => write!(f, " {fetch:?}"),
            Message::Fetched(FetchResponse { fetch, found }) => write!(f, " {fetch:?}: {found:?}"),
            Message::AskEnd(partition) => write!(f, " {partition}"),
            Message::End(partition, position) => write!(f, " {partition} at {}", position.offset),
            Message::Group(group) => group.fmt(f),
        }
    }
}

impl fmt::Display for Metadata {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.version)?;
        for (partition, state) in (0..).map(Partition).zip(&self.partitions) {
            match state.leader {
                Some(leader) => write!(f, ", {partition} led by {leader}")?,
                None => write!(f, ", {partition} offline")?,
            }
            write!(f, " in epoch {} with {:?}", state.epoch.0, state.isr)?;
        }
        Ok(())
    }
}

impl fmt::Debug for FetchRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} from {}", self.partition, self.from.offset)
    }
}

impl fmt::Debug for FetchResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FetchResult::Entries(entries, high) if entries.is_empty() => {
                write!(f, "committed to {high}")
            }
            FetchResult::Entries(entries, high) => write!(f, "{entries:?}, committed to {high}"),
            FetchResult::Parting(position) => write!(f, "parts at {position:?}"),
            FetchResult::NotLeader => f.write_str("not the leader"),
        }
    }
}

impl fmt::Debug for GroupMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            GroupMessage::Join(member) | GroupMessage::Leave(member) => write!(f, " {member:?}"),
            GroupMessage::Joined(_, generation, partitions) => {
                let partitions: Vec<Partition> = partitions.iter().map(|entry| entry.0).collect();
                write!(f, " generation {generation} with {partitions:?}")
            }
            GroupMessage::Heartbeat(member, generation) => write!(f, " {member:?} of {generation}"),
            GroupMessage::Commit(member, generation, positions) => {
                write!(f, " {member:?} of {generation}:")?;
                positions.iter().try_for_each(|(partition, position)| {
                    write!(f, " {partition} to {}", position.offset)
                })
            }
            GroupMessage::Rebalance(generation) | GroupMessage::Unknown(generation) => {
                write!(f, " {generation}")
            }
            GroupMessage::NotCoordinator | GroupMessage::Fine => Ok(()),
        }
    }
}
