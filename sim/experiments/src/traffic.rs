//! The calls that programs make to each other, and their responses, in any wire protocol.

use serde::{Deserialize, Serialize};
use std::borrow::Cow;

/// A request of HTTP or gRPC, an SQL statement, or a Redis command.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Call {
    /// The wire protocol, such as `http1`, `http2`, `grpc`, `postgres` or `redis`.
    pub protocol: Cow<'static, str>,
    /// An HTTP method, `gRPC`, or in upper case the first keyword of a statement or a command.
    pub verb: String,
    /// The request target of HTTP, or the path of a gRPC method. Empty for SQL and Redis.
    pub target: String,
    /// The SQL text as the client has written it, up to 16 MiB. Empty for other protocols.
    pub statement: String,
    /// The parameters of `statement`, or the words after a command's name. `None` is SQL's `NULL`.
    pub arguments: Vec<Option<Payload>>,
    /// The body of HTTP or gRPC, without chunk framing. It is not decompressed.
    pub body: Payload,
    /// The calls that were pipelined ahead of this one, oldest first, such as the commands before
    /// an `EXEC`. Their own `preceding` is empty.
    pub preceding: Vec<Call>,
}

impl Call {
    #[must_use]
    pub fn new(protocol: &'static str, verb: String, target: String) -> Call {
        Call { protocol: protocol.into(), verb, target, ..Call::default() }
    }

    /// Puts `earlier`, and the calls that precede it, at the start of `preceding`.
    pub fn pipeline_after(&mut self, mut earlier: Call) {
        let mut calls = std::mem::take(&mut earlier.preceding);
        calls.push(earlier);
        calls.append(&mut self.preceding);
        self.preceding = calls;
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
    /// command tag such as `UPDATE 1`, or the error code of Redis. Empty if there is none.
    pub code: String,
    /// The body of HTTP or gRPC, the contents of PostgreSQL's `DataRow` messages, or a RESP reply.
    pub body: Payload,
    /// Whether the server has marked the end of the response.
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
