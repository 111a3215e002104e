//! Clients: they encode operations as requests and decode responses.
//!
//! To add a client, implement [`BuiltInClient`] in a new file and register it in [`for_kind`].

mod etcd;
pub(crate) mod grpc;
pub(crate) mod http;
mod model;
pub(crate) mod redis;

pub use model::{Answer, Operation, Service};

use crate::config::Client;

/// The outcome of an operation, as decoded from the server's response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome<A = Answer> {
    /// The operation succeeded with this result.
    Done(A),
    /// The operation failed and will never take effect.
    Refused,
    /// The operation had no effect; another server may accept it.
    RetryElsewhere,
    /// The operation may or may not take effect.
    Unknown,
    /// The response cannot be parsed. The text describes the expected input.
    Malformed(&'static str),
}

/// A request/response protocol over one TCP connection.
pub(crate) trait BuiltInClient {
    /// The server's default port.
    fn port(&self) -> u16;

    /// The supported operations, by their names in `workload.mix`.
    fn operations(&self) -> &'static [&'static str];

    /// Returns the request for an operation, or `None` if the operation is not supported.
    fn encode(&self, operation: &Operation) -> Option<Vec<u8>>;

    /// Parses the first response in `received` and returns its length in bytes and its outcome, or
    /// `None` if the response is incomplete.
    fn decode(&self, received: &[u8], operation: &Operation) -> Option<(usize, Outcome)>;

    /// Returns true if a malformed response seems to belong to a different protocol.
    fn is_foreign(&self, response: &[u8]) -> bool;

    /// Parses a response whose end is marked by the server closing the connection.
    fn decode_at_close(&self, _received: &[u8], _operation: &Operation) -> Option<Outcome> {
        None
    }

    /// Returns false if the server accepts no further request after this complete response.
    fn keeps_connection(&self, _response: &[u8]) -> bool {
        true
    }
}

/// Returns the built-in client of this kind, or `None` if the client is a program.
pub(crate) fn for_kind(kind: Client) -> Option<&'static dyn BuiltInClient> {
    match kind {
        Client::Redis => Some(&redis::Redis),
        Client::Etcd => Some(&etcd::Etcd),
        Client::Http => Some(&http::Http),
        Client::Lines => None,
    }
}
