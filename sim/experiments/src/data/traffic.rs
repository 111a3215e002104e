//! The calls that programs make to each other, and their responses, in any wire protocol.

use serde::{Deserialize, Serialize};
use std::borrow::Cow;

// The verbs of calls to a broker.
pub const PUBLISH: &str = "PUBLISH";
pub const ACK: &str = "ACK";
/// The consumer asks for another delivery.
pub const NACK: &str = "NACK";
/// The consumer refuses a message for good.
pub const REJECT: &str = "REJECT";
/// A handshake, a subscription, a heartbeat or a poll.
pub const CONTROL: &str = "CONTROL";

/// A request of HTTP or gRPC, an SQL statement, a Redis command, or a call to a broker.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Call {
    /// The wire protocol, such as `http1`, `http2`, `grpc`, `postgres`, `mysql` or `redis`.
    pub protocol: Cow<'static, str>,
    /// An HTTP method, `gRPC`, or in upper case the first keyword of a statement or a command.
    ///
    /// SQL clients also log in (`STARTUP`) and only prepare a statement (`PREPARE`). MySQL has
    /// further commands without a statement, such as `PING` and `CLOSE`.
    pub verb: String,
    /// The request target of HTTP, the path of a gRPC method, or the topic of a message. Empty for
    /// SQL and Redis.
    pub target: String,
    /// The SQL text as the client has written it, up to 16 MiB. Empty for other protocols.
    pub statement: String,
    /// The parameters of `statement`, or the words after a command's name. `None` is SQL's `NULL`.
    /// Binary parameters of known types are converted to text. `STARTUP` has the user and the
    /// database, which is empty if the client has selected none.
    pub arguments: Vec<Option<Payload>>,
    /// The body of HTTP, gRPC or a message, without chunk framing. It is not decompressed.
    pub body: Payload,
    /// The calls that were pipelined ahead of this one, oldest first, such as the commands before
    /// an `EXEC`. Their own `preceding` is empty. A very long pipeline has only its first calls.
    pub preceding: Vec<Call>,
}

impl Call {
    /// How many `arguments` are kept.
    pub const MAX_ARGUMENTS: usize = 1024;
    /// How many `preceding` calls are kept.
    pub const MAX_PRECEDING: usize = 256;
    /// The limit on the [`Call::size`] of all `preceding` calls.
    const MAX_PRECEDING_BYTES: usize = 16 << 20;

    #[must_use]
    pub fn new(protocol: &'static str, verb: String, target: String) -> Call {
        Call { protocol: protocol.into(), verb, target, ..Call::default() }
    }

    /// Puts `earlier`, and the calls before it, at the start of `preceding`, up to its limits.
    pub fn pipeline_after(&mut self, mut earlier: Call) {
        let mut calls = std::mem::take(&mut earlier.preceding);
        for call in std::iter::once(earlier).chain(self.preceding.drain(..)) {
            let size = || call.size() + calls.iter().map(Call::size).sum::<usize>();
            if calls.len() < Call::MAX_PRECEDING && size() <= Call::MAX_PRECEDING_BYTES {
                calls.push(call);
            }
        }
        self.preceding = calls;
    }

    /// Estimates the memory that the call and the preceding ones take, in bytes.
    #[must_use]
    pub fn size(&self) -> usize {
        let texts = self.verb.len() + self.target.len() + self.statement.len();
        let values: usize = self.arguments.iter().flatten().map(|value| value.bytes.len()).sum();
        let arguments = values + size_of_val(&self.arguments[..]);
        let preceding: usize = self.preceding.iter().map(Call::size).sum();
        size_of::<Call>() + texts + arguments + self.body.bytes.len() + preceding
    }

    /// Returns the verb and any target, such as `GET /orders/7` or `UPDATE`.
    #[must_use]
    pub fn route(&self) -> String {
        if self.target.is_empty() {
            self.verb.clone()
        } else {
            format!("{} {}", self.verb, self.target)
        }
    }
}

/// What a server has sent in response to a [`Call`]. The client may not have received it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Response {
    pub status: Status,
    /// The protocol's own result: the number of an HTTP or gRPC status, an SQLSTATE, the latest
    /// command tag such as `UPDATE 1`, or the error code of Redis. Empty if there is none. For
    /// MySQL, the tag is `OK` with the affected rows, or `ROWS` with the size of a result set.
    pub code: String,
    /// The body of HTTP or gRPC, the encoded rows of an SQL result, or a RESP reply.
    pub body: Payload,
    /// Whether the server has marked the end of the response, or the call needs none.
    pub is_complete: bool,
    /// Whether an SQL server says that a transaction is open after this response.
    pub is_in_transaction: bool,
}

/// The result of a call. The error variants hold a description of the error.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Status {
    #[default]
    Succeeded,
    /// The response reports a client error, such as 404.
    Rejected(String),
    /// The response reports a server error, or is missing or incomplete.
    Failed(String),
}

/// The first [`Payload::MAX_BYTES`] of a body or an argument.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Payload {
    pub bytes: Vec<u8>,
    pub is_truncated: bool,
}

impl Payload {
    pub const MAX_BYTES: usize = 16 << 10;

    #[must_use]
    pub fn new(bytes: &[u8]) -> Payload {
        let mut payload = Payload::default();
        payload.append(bytes);
        payload
    }

    pub fn append(&mut self, bytes: &[u8]) {
        let kept = bytes.len().min(Payload::MAX_BYTES.saturating_sub(self.bytes.len()));
        self.bytes.extend_from_slice(&bytes[..kept]);
        self.is_truncated |= kept < bytes.len();
    }
}
