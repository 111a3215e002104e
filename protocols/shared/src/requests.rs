//! Deduplicates client requests, so that a request that arrives twice is executed only once.

use squall::prelude::*;
use std::collections::BTreeMap;

#[doc(hidden)]
pub use crate::compat::requests::*;

/// The latest request of each client process, with its reply once available. The table lives in one
/// node's memory, so a client must always contact the same node.
#[derive(Debug)]
pub struct Requests<A> {
    boot: u32,
    last: BTreeMap<Process, (u64, Option<ReplyOf<A>>)>,
}

/// The deduplication status of an incoming request.
#[derive(Debug)]
pub enum RequestStatus<A> {
    /// The request is new and should be executed.
    New,
    /// The request is still in progress, or its client has abandoned it.
    Known,
    /// The request has already completed with this reply.
    Answered(ReplyOf<A>),
}

impl<A: Clone> Requests<A> {
    /// Creates an empty request table.
    #[must_use]
    pub fn new(boot: &Boot) -> Requests<A> {
        Requests { boot: boot.restarts, last: BTreeMap::new() }
    }

    /// Returns the status of an incoming request. A new request is recorded as in progress.
    pub fn receive<O>(&mut self, request: &RequestOf<O>) -> RequestStatus<A> {
        if let Some((last, reply)) = self.last.get(&request.process) {
            if request.number < *last {
                return RequestStatus::Known;
            }
            if request.number == *last {
                return reply.clone().map_or(RequestStatus::Known, RequestStatus::Answered);
            }
        }
        self.last.insert(request.process, (request.number, None));
        RequestStatus::New
    }

    /// Caches a reply in case the request arrives again.
    pub fn cache_reply(&mut self, reply: &ReplyOf<A>) {
        if let Some((last, cached)) = self.last.get_mut(&reply.process)
            && *last == reply.number
        {
            *cached = Some(reply.clone());
        }
    }

    /// Builds the reply for a request that had no effect. If the node has restarted, a duplicate
    /// may have been executed before the restart, so the reply reports an unknown outcome.
    pub fn failure_reply<O>(&self, request: &RequestOf<O>) -> ReplyOf<A> {
        if self.boot == 0 { request.failed() } else { request.unknown() }
    }
}

/// Returns the node of the given `kind` to which the client always sends its requests.
#[must_use]
pub fn home_node<O>(request: &RequestOf<O>, cluster: &Cluster<'_>, kind: &str) -> NodeId {
    let members = cluster.members(kind);
    members[request.process.client as usize % members.len()]
}

/// Validates the `retry` config key, which sets how long a node waits before resending a request.
///
/// # Errors
/// Returns an error if `retry` is zero.
pub fn check_retry(retry: Span) -> Result<(), ConfigError> {
    if retry == Span::ZERO {
        return Err(ConfigError::new("retry", "must be longer than 0s"));
    }
    Ok(())
}
