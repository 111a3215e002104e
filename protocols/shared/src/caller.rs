//! Lets a node act as a client of a service, with one pending request at a time.

use squall::prelude::*;

/// Tracks the pending request of a node that acts as a client. A retried request keeps its sequence
/// number, so the service applies it only once.
#[derive(Debug)]
pub struct Caller<O> {
    process: Process,
    /// Sequence number of the latest request. Keeps increasing across restarts.
    number: u64,
    open: Option<RequestOf<O>>,
}

impl<O: Clone> Caller<O> {
    /// Creates a caller with no pending request.
    #[must_use]
    pub fn new(boot: &Boot) -> Caller<O> {
        Caller::of(boot, 0)
    }

    /// Creates a second, independent caller on the same node. A service ignores a caller's earlier
    /// request once it has received a later one, so concurrent requests need separate callers.
    #[must_use]
    pub fn beside(boot: &Boot) -> Caller<O> {
        Caller::of(boot, 1 << 16)
    }

    fn of(boot: &Boot, first: u32) -> Caller<O> {
        let process = Process { client: first + boot.id.index() as u32 + 1, lane: 0 };
        Caller { process, number: u64::from(boot.restarts) << 32, open: None }
    }

    /// Creates a request without tracking its reply.
    pub fn request(&mut self, operation: O) -> RequestOf<O> {
        self.number += 1;
        RequestOf::new(self.process, self.number, operation)
    }

    /// Creates a request and makes it the pending request, replacing any previous one.
    pub fn ask(&mut self, operation: O) -> RequestOf<O> {
        let request = self.request(operation);
        self.open = Some(request.clone());
        request
    }

    /// Returns true if `reply` responds to one of this caller's requests.
    #[must_use]
    pub fn has_made<A>(&self, reply: &ReplyOf<A>) -> bool {
        reply.process == self.process
    }

    /// Returns the pending request, if any.
    #[must_use]
    pub fn open(&self) -> Option<&RequestOf<O>> {
        self.open.as_ref()
    }

    /// Completes the pending request and returns its result, if `reply` carries that result. A
    /// request that did not take effect stays pending and must be retried.
    pub fn close<A: Clone>(&mut self, reply: &ReplyOf<A>) -> Option<A> {
        let asked =
            |open: &RequestOf<O>| (open.process, open.number) == (reply.process, reply.number);
        let answer = reply.answer().filter(|_| self.open.as_ref().is_some_and(asked))?;
        self.open = None;
        Some(answer.clone())
    }
}
