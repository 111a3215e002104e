//! A server's data set, replication history and backlog.
//!
//! Invariant: equal positions imply equal data, because a position includes both the replication id
//! and the offset.

use super::store::StoreOp;
use squall::prelude::*;
use std::collections::{BTreeMap, VecDeque};
use std::fmt;

/// Identifies a replication history. A primary generates a new id when it boots or is promoted.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ReplicationId(pub u64);

/// A byte offset in the replication stream.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Offset(pub u64);

/// An offset within a specific replication history.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Position {
    /// The replication id of the history.
    pub id: ReplicationId,
    /// The offset within the history.
    pub offset: Offset,
}

/// A key in the data set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum KeyName {
    /// An ordinary key, which never expires.
    Key(Key),
    /// The key of a client's session.
    Session(u32),
}

/// A value and its optional expiry time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct StoredValue {
    /// The stored number.
    pub value: u64,
    /// The wall-clock time at which the key expires.
    pub until: Option<WallTime>,
}

/// A command in the replication stream.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Command {
    /// SET, or SET PXAT if the key expires. Expiry is replicated as an absolute time.
    Set(KeyName, StoredValue),
    /// DEL of a key that expired on the primary.
    Delete(KeyName),
    /// PING, which tells replicas that their primary is alive.
    Ping,
}

/// All keys and their values.
pub type Data = BTreeMap<KeyName, StoredValue>;

/// A server's data set and its position in the replication history.
#[derive(Clone, Debug)]
pub(super) struct History {
    pub(super) data: Data,
    pub(super) id: ReplicationId,
    pub(super) offset: Offset,
    /// The previous history, and the offset up to which it matches this one (`replid2` and
    /// `second_replid_offset`).
    pub(super) previous: Option<Position>,
    /// The position from which this history forked. Used only by monitors; Redis does not track it.
    pub(super) parent: Option<Position>,
    /// A hash of all applied commands. Used only by monitors; Redis has no equivalent.
    pub(super) checksum: u64,
}

impl History {
    /// Starts a new history, either empty or forked from `parent`.
    pub(super) fn new(id: ReplicationId, data: Data, parent: Option<Position>) -> History {
        let offset = parent.map_or(Offset::default(), |parent| parent.offset);
        History { data, id, offset, previous: None, parent, checksum: id.0 }
    }

    pub(super) fn position(&self) -> Position {
        Position { id: self.id, offset: self.offset }
    }

    /// Continues under a new replication id, after this server or its primary has been promoted.
    pub(super) fn shift_id(&mut self, id: ReplicationId) {
        let before = self.position();
        self.previous = Some(before);
        self.parent = Some(before);
        self.id = id;
    }

    /// Applies a command and returns the new replication offset.
    pub(super) fn apply(&mut self, command: Command) -> Offset {
        match command {
            Command::Set(name, stored) => {
                self.data.insert(name, stored);
            }
            Command::Delete(name) => {
                self.data.remove(&name);
            }
            Command::Ping => {}
        }
        self.offset.0 += command.encoded_len();
        self.checksum = self.checksum.rotate_left(5) ^ command.checksum();
        self.offset
    }

    /// Returns the value of a key, or `None` if the key is missing or has expired at `now`.
    pub(super) fn lookup(&self, name: KeyName, now: WallTime) -> Option<u64> {
        let stored = self.data.get(&name)?;
        stored.until.is_none_or(|until| now < until).then_some(stored.value)
    }
}

impl Command {
    /// Returns the approximate size of the command in the replication stream, in bytes.
    pub(super) fn encoded_len(self) -> u64 {
        match self {
            Command::Set(_, StoredValue { until: None, .. }) => 35,
            Command::Set(_, StoredValue { until: Some(_), .. }) => 75,
            Command::Delete(_) => 25,
            Command::Ping => 14,
        }
    }

    /// Returns a hash of the command.
    fn checksum(self) -> u64 {
        let name = |name| match name {
            KeyName::Key(key) => u64::from(key.0),
            KeyName::Session(client) => 1 << 32 | u64::from(client),
        };
        let mixed = match self {
            Command::Set(key, stored) => name(key) << 1 ^ stored.value << 20 ^ 1,
            Command::Delete(key) => name(key) << 1,
            Command::Ping => u64::MAX,
        };
        mixed.wrapping_mul(0x9e37_79b9_7f4a_7c15)
    }

    /// Converts a write operation to a command. Returns `None` for reads.
    pub(super) fn from_operation(operation: StoreOp, now: WallTime) -> Option<Command> {
        match operation {
            StoreOp::Set { key, value } => {
                Some(Command::Set(KeyName::Key(key), StoredValue { value, until: None }))
            }
            StoreOp::SetSession { client, value, ttl } => {
                let until = Some(now + ttl);
                Some(Command::Set(KeyName::Session(client), StoredValue { value, until }))
            }
            StoreOp::Get { .. } | StoreOp::GetSession { .. } => None,
        }
    }
}

/// The most recent commands of the replication stream, retained for reconnecting replicas.
#[derive(Debug)]
pub(super) struct Backlog {
    limit: u64,
    /// The offset at which the backlog starts.
    start: Offset,
    /// The commands, each with its end offset.
    commands: VecDeque<(Offset, Command)>,
}

impl Backlog {
    pub(super) fn new(limit: u64, start: Offset) -> Backlog {
        Backlog { limit, start, commands: VecDeque::new() }
    }

    /// Clears the backlog and restarts it at offset `start`.
    pub(super) fn reset(&mut self, start: Offset) {
        self.start = start;
        self.commands.clear();
    }

    pub(super) fn push(&mut self, end: Offset, command: Command) {
        self.commands.push_back((end, command));
        while end.0 - self.start.0 > self.limit {
            let Some((first, _)) = self.commands.pop_front() else { return };
            self.start = first;
        }
    }

    /// Returns the commands after offset `from`, or `None` if the backlog does not cover that
    /// offset.
    pub(super) fn commands_since(&self, from: Offset) -> Option<Vec<Command>> {
        let end = self.commands.back().map_or(self.start, |(end, _)| *end);
        let in_range = (self.start..=end).contains(&from);
        let after = self.commands.partition_point(|(end, _)| *end <= from);
        in_range.then(|| self.commands.iter().skip(after).map(|(_, command)| *command).collect())
    }
}

impl fmt::Debug for ReplicationId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:06x}", self.0 >> 40)
    }
}

impl fmt::Display for ReplicationId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl fmt::Debug for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.id, self.offset.0)
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl fmt::Display for KeyName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            KeyName::Key(key) => write!(f, "{key}"),
            KeyName::Session(client) => write!(f, "session:{client}"),
        }
    }
}

impl fmt::Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Command::Set(name, StoredValue { value, until: None }) => {
                write!(f, "SET {name} {value}")
            }
            Command::Set(name, StoredValue { value, until: Some(until) }) => {
                write!(f, "SET {name} {value} PXAT {until}")
            }
            Command::Delete(name) => write!(f, "DEL {name}"),
            Command::Ping => f.write_str("PING"),
        }
    }
}
