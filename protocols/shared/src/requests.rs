//! Deduplicates client requests, so that a request that arrives twice is executed only once.

use squall::prelude::*;
use std::collections::BTreeMap;

/// The latest request of each client process, with its reply once available. The table lives in one
/// node's memory, so a client must always contact the same node.
#[derive(Debug)]
pub struct Requests<A> {
    boot: u32,
    last: BTreeMap<Process, (u64, Option<ReplyOf<A>>)>,
}

/// The deduplication status of an incoming request.
#[derive(Debug)]
pub enum Received<A> {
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
    pub fn receive<O>(&mut self, request: &RequestOf<O>) -> Received<A> {
        if let Some((last, answer)) = self.last.get(&request.process) {
            if request.number < *last {
                return Received::Known;
            }
            if request.number == *last {
                return answer.clone().map_or(Received::Known, Received::Answered);
            }
        }
        self.last.insert(request.process, (request.number, None));
        Received::New
    }

    /// Caches a reply in case the request arrives again.
    pub fn remember(&mut self, reply: &ReplyOf<A>) {
        if let Some((last, answer)) = self.last.get_mut(&reply.process)
            && *last == reply.number
        {
            *answer = Some(reply.clone());
        }
    }

    /// Builds the reply for a request that had no effect. If the node has restarted, a duplicate
    /// may have been executed before the restart, so the reply reports an unknown outcome.
    pub fn failed<O>(&self, request: &RequestOf<O>) -> ReplyOf<A> {
        if self.boot == 0 { request.failed() } else { request.unknown() }
    }
}

/// Returns the node of the given `kind` to which the client always sends its requests.
#[must_use]
pub fn home<O>(request: &RequestOf<O>, cluster: &Cluster<'_>, kind: &str) -> NodeId {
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
