//! Chooses the registry that a client uses, like Eureka's `RetryableEurekaHttpClient`.

use super::{Participant, REGISTRY};
use squall::prelude::*;

type Cx<'a> = Context<'a, Participant>;

/// Maximum number of registries that one request tries.
const MAX_ATTEMPTS: usize = 3;

/// A client stays with one registry until a request to it fails, and then tries the next one.
#[derive(Debug)]
pub(super) struct Failover {
    /// Index of the current registry, modulo the number of registries.
    index: usize,
    /// Number of failed attempts of the current request.
    failures: usize,
}

impl Failover {
    pub(super) fn new(boot: &Boot) -> Failover {
        Failover { index: boot.id.index(), failures: 0 }
    }

    pub(super) fn registry(&self, cx: &Cx<'_>) -> NodeId {
        let registries = cx.members(REGISTRY);
        registries[self.index % registries.len()]
    }

    /// Returns true if `client` has failed over to another registry since it booted.
    pub(super) fn has_moved(&self, client: NodeId) -> bool {
        self.index != client.index()
    }

    pub(super) fn begin_request(&mut self) {
        self.failures = 0;
    }

    /// Moves to the next registry. Returns true if the request has an attempt left.
    pub(super) fn record_failure(&mut self, cx: &Cx<'_>) -> bool {
        self.index += 1;
        self.failures += 1;
        self.failures < MAX_ATTEMPTS.min(cx.members(REGISTRY).len())
    }
}
