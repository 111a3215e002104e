//! Helpers for replicated services whose servers forward client requests to the leader. They choose
//! the server for a request, and format the messages for traces.
//!
//! The length of a message's `Debug` output is its default size, so changing a text changes runs.

use squall::prelude::*;
use std::fmt::{self, Display, Formatter};

/// Once every this many requests, a client picks a random server.
const REBALANCE_INTERVAL: u64 = 8;

/// Returns the server of `kind` that receives a client's request with this sequence number. Clients
/// mostly stay with the server that responded last.
#[must_use]
pub fn choose_server(cluster: &Cluster<'_>, kind: &str, request_number: u64) -> NodeId {
    match cluster.last_responder() {
        Some(node) if !request_number.is_multiple_of(REBALANCE_INTERVAL) => node,
        _ => cluster.any_of(kind),
    }
}

/// Formats a request to a server as `Ask PROCESS#NUMBER OPERATION`.
pub fn format_request(f: &mut Formatter<'_>, request: &RequestOf<impl Display>) -> fmt::Result {
    write!(f, "Ask {}#{} {}", request.process, request.number, request.operation())
}

/// Formats a server's reply as `Tell PROCESS#NUMBER RESULT`.
pub fn format_reply(f: &mut Formatter<'_>, reply: &ReplyOf<impl Display>) -> fmt::Result {
    write!(f, "Tell {}#{} {reply}", reply.process, reply.number)
}

/// Formats an operation that a server forwards to the leader as `Forward of CALLER: OPERATION`.
pub fn format_forwarded(
    f: &mut Formatter<'_>,
    caller: NodeId,
    operation: &dyn Display,
) -> fmt::Result {
    write!(f, "Forward of {caller}: {operation}")
}
