//! The suspicion timeout: how long a suspected member has to prove that it is alive.
//!
//! Invariant: each node confirms a suspicion at most once, and a confirmation can only shorten the
//! timeout.

use super::config::Config;
use super::scale;
use squall::prelude::*;

/// The confirmations and timeout bounds of the suspicion against one member.
#[derive(Debug)]
pub(super) struct Suspicion {
    pub(super) started_at: LocalTime,
    /// The nodes that suspect the member, in the order in which their claims arrived.
    accusers: Vec<NodeId>,
    /// Number of confirmations needed to reduce the timeout to its minimum.
    expected_confirmations: u32,
    min_timeout: Span,
    max_timeout: Span,
}

impl Suspicion {
    /// Starts a suspicion raised by node `by` in a cluster of `size` nodes.
    pub(super) fn new(config: &Config, size: u32, by: NodeId, started_at: LocalTime) -> Suspicion {
        let expected = config.suspicion_mult.get().saturating_sub(2);
        let enough = config.uses_lifeguard() && size.saturating_sub(2) >= expected;
        Suspicion {
            started_at,
            accusers: vec![by],
            expected_confirmations: if enough { expected } else { 0 },
            min_timeout: scale::min_suspicion_timeout(config, size),
            max_timeout: scale::max_suspicion_timeout(config, size),
        }
    }

    /// Records a confirmation from node `by`. Returns true if the confirmation shortens the
    /// timeout.
    pub(super) fn confirm(&mut self, by: NodeId) -> bool {
        let is_new =
            self.confirmation_count() < self.expected_confirmations && !self.accusers.contains(&by);
        if is_new {
            self.accusers.push(by);
        }
        is_new
    }

    /// Returns the time until the suspicion expires.
    pub(super) fn remaining_time(&self, now: LocalTime) -> Span {
        let timeout = scale::suspicion_timeout(
            self.min_timeout,
            self.max_timeout,
            self.confirmation_count(),
            self.expected_confirmations,
        );
        (self.started_at + timeout).since(now)
    }

    fn confirmation_count(&self) -> u32 {
        self.accusers.len() as u32 - 1
    }
}
