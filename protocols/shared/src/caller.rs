//! Lets a node act as a client of a service, with one pending request at a time.

use squall::prelude::*;

/// Tracks the pending request of a node that acts as a client. A retried request keeps its sequence
/// number, so the service applies it only once.
#[derive(Debug)]
pub struct Caller<O> {
    process: Process,
    /// Sequence number of the latest request. Keeps increasing across restarts.
    number: u64,
    pending: Option<RequestOf<O>>,
}

impl<O: Clone> Caller<O> {
    /// Creates a caller with no pending request.
    #[must_use]
    pub fn new(boot: &Boot) -> Caller<O> {
        Caller::with_client_offset(boot, 0)
    }

    /// Creates a second, independent caller on the same node. A service ignores a caller's earlier
    /// request once it has received a later one, so concurrent requests need separate callers.
    #[must_use]
    pub fn new_secondary(boot: &Boot) -> Caller<O> {
        Caller::with_client_offset(boot, 1 << 16)
    }

    fn with_client_offset(boot: &Boot, offset: u32) -> Caller<O> {
        let process = Process { client: offset + boot.id.index() as u32 + 1, lane: 0 };
        Caller { process, number: u64::from(boot.restarts) << 32, pending: None }
    }

    /// Creates a request without tracking its reply.
    pub fn request(&mut self, operation: O) -> RequestOf<O> {
        self.number += 1;
        RequestOf::new(self.process, self.number, operation)
    }

    /// Creates a request and makes it the pending request, replacing any previous one.
    pub fn start_request(&mut self, operation: O) -> RequestOf<O> {
        let request = self.request(operation);
        self.pending = Some(request.clone());
        request
    }

    /// Returns true if `reply` responds to one of this caller's requests.
    #[must_use]
    pub fn is_recipient<A>(&self, reply: &ReplyOf<A>) -> bool {
        reply.process == self.process
    }

    /// Returns the pending request, if any.
    #[must_use]
    pub fn pending(&self) -> Option<&RequestOf<O>> {
        self.pending.as_ref()
    }

    /// Returns true if `reply` responds to the pending request.
    #[must_use]
    pub fn is_pending<A>(&self, reply: &ReplyOf<A>) -> bool {
        self.is_recipient(reply) && self.pending().is_some_and(|it| it.number == reply.number)
    }

    /// Completes the pending request and returns its result, if `reply` carries that result. A
    /// request that did not take effect stays pending and must be retried.
    pub fn complete_request<A: Clone>(&mut self, reply: &ReplyOf<A>) -> Option<A> {
        let result = reply.answer().filter(|_| self.is_pending(reply))?;
        self.pending = None;
        Some(result.clone())
    }
}
