//! The model of client operations: integer keys, and sessions that expire.
//!
//! Each session is a key that only one client uses. Expiry depends on clocks, so the model allows a
//! session to be missing at any time.

use squall::check_histories::{Access, Content};
use squall::prelude::*;
use std::fmt;

/// The model of a store with integer keys and expiring sessions.
#[derive(Clone, Copy, Debug)]
pub struct Store;

/// A client operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StoreOp {
    /// Reads a key (GET).
    Get {
        /// The key to read.
        key: Key,
    },
    /// Writes a key (SET).
    Set {
        /// The key to write.
        key: Key,
        /// The value to write.
        value: u64,
    },
    /// Reads a session key, which may have expired (GET).
    GetSession {
        /// The client that owns the session.
        client: u32,
    },
    /// Writes a session key, which expires unless it is written again in time (SET PX).
    SetSession {
        /// The client that owns the session.
        client: u32,
        /// The value to write.
        value: u64,
        /// The time until the session expires.
        ttl: Span,
    },
}

/// The result of a client operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StoreAnswer {
    /// The value that was read, or `None` if the key is missing.
    Value(Option<u64>),
    /// The write succeeded.
    Done,
}

const SESSION_TTL: Span = Span::secs(5);

impl fmt::Display for StoreOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StoreOp::Get { key } => write!(f, "Get {key}"),
            StoreOp::Set { key, value } => write!(f, "Set {key}={value}"),
            StoreOp::GetSession { client } => write!(f, "Get session:{client}"),
            StoreOp::SetSession { client, value, ttl } => {
                write!(f, "Set session:{client}={value} for {ttl}")
            }
        }
    }
}

impl fmt::Display for StoreAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StoreAnswer::Value(Some(value)) => write!(f, "{value}"),
            StoreAnswer::Value(None) => f.write_str("nil"),
            StoreAnswer::Done => f.write_str("ok"),
        }
    }
}

/// The partition id of the first session. Lower ids belong to ordinary keys.
const FIRST_SESSION_PARTITION: u64 = 1 << 32;

impl Model for Store {
    type Operation = StoreOp;
    type Answer = StoreAnswer;
    /// The partition id and value of every key that has been written, sorted by id.
    type State = Vec<(u64, u64)>;
    const HOLDS_VALUES: bool = true;

    fn initial() -> Vec<(u64, u64)> {
        Vec::new()
    }

    fn step(
        state: &Vec<(u64, u64)>,
        operation: &StoreOp,
        answer: Option<&StoreAnswer>,
    ) -> Option<Vec<(u64, u64)>> {
        let partition = Self::partition(operation);
        let position = state.binary_search_by_key(&partition, |entry| entry.0);
        let found = position.ok().map(|index| state[index].1);
        match (*operation, answer) {
            (StoreOp::Get { .. }, Some(StoreAnswer::Value(value))) => {
                (*value == found).then(|| state.clone())
            }
            (StoreOp::GetSession { .. }, Some(StoreAnswer::Value(value))) => {
                (value.is_none() || *value == found).then(|| state.clone())
            }
            (StoreOp::Get { .. } | StoreOp::GetSession { .. }, None) => Some(state.clone()),
            (
                StoreOp::Set { value, .. } | StoreOp::SetSession { value, .. },
                None | Some(StoreAnswer::Done),
            ) => {
                let mut next = state.clone();
                match position {
                    Ok(index) => next[index].1 = value,
                    Err(index) => next.insert(index, (partition, value)),
                }
                Some(next)
            }
            _ => None,
        }
    }

    fn partition(operation: &StoreOp) -> u64 {
        match *operation {
            StoreOp::Get { key } | StoreOp::Set { key, .. } => u64::from(key.0),
            StoreOp::GetSession { client } | StoreOp::SetSession { client, .. } => {
                FIRST_SESSION_PARTITION + u64::from(client)
            }
        }
    }

    fn partition_name(operation: &StoreOp) -> Option<String> {
        Some(match *operation {
            StoreOp::Get { key } | StoreOp::Set { key, .. } => key.to_string(),
            StoreOp::GetSession { client } | StoreOp::SetSession { client, .. } => {
                format!("session:{client}")
            }
        })
    }

    fn read_only(operation: &StoreOp, _: &StoreAnswer) -> bool {
        matches!(operation, StoreOp::Get { .. } | StoreOp::GetSession { .. })
    }

    fn access<'o>(operation: &'o StoreOp, answer: Option<&'o StoreAnswer>) -> Access<'o> {
        match (*operation, answer) {
            (StoreOp::Set { value, .. }, _) => Access::Write(Some(Content::Number(value))),
            (StoreOp::Get { .. }, Some(StoreAnswer::Value(value))) => {
                Access::Read(value.map(Content::Number))
            }
            (StoreOp::Get { .. }, _)
            | (StoreOp::GetSession { .. } | StoreOp::SetSession { .. }, _) => Access::Look,
        }
    }
}

impl Generate for Store {
    const KINDS: &'static [Kind] = &[
        Kind { name: "get", weight: 50 },
        Kind { name: "set", weight: 40 },
        Kind { name: "get-session", weight: 5 },
        Kind { name: "set-session", weight: 5 },
    ];
    const READS: &'static [&'static str] = &["get", "get-session"];
    const FINAL_READS: bool = true;

    fn generate(kind: usize, source: &mut OperationSource<'_>) -> StoreOp {
        let client = source.client;
        match kind {
            0 => StoreOp::Get { key: Key(source.key()) },
            1 => StoreOp::Set { key: Key(source.key()), value: source.unique_value() },
            2 => StoreOp::GetSession { client },
            3 => StoreOp::SetSession { client, value: source.unique_value(), ttl: SESSION_TTL },
            _ => panic!("a store has kinds 0 to 3, not {kind}"),
        }
    }

    /// Sessions are not read back, because they may have expired.
    fn final_reads(operation: &StoreOp) -> Vec<StoreOp> {
        match *operation {
            StoreOp::Set { key, .. } => vec![StoreOp::Get { key }],
            StoreOp::Get { .. } | StoreOp::GetSession { .. } | StoreOp::SetSession { .. } => {
                Vec::new()
            }
        }
    }
}
