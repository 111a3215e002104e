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
    pub(super) began: LocalTime,
    /// The nodes that suspect the member, in the order in which their claims arrived.
    accusers: Vec<NodeId>,
    /// Number of confirmations needed to reduce the timeout to its minimum.
    wanted: u32,
    least: Span,
    most: Span,
}

impl Suspicion {
    /// Starts a suspicion raised by node `by` in a cluster of `size` nodes.
    pub(super) fn new(config: &Config, size: u32, by: NodeId, began: LocalTime) -> Suspicion {
        let wanted = config.suspicion_mult.get().saturating_sub(2);
        let enough = config.lifeguard() && size.saturating_sub(2) >= wanted;
        Suspicion {
            began,
            accusers: vec![by],
            wanted: if enough { wanted } else { 0 },
            least: scale::suspicion_least(config, size),
            most: scale::suspicion_most(config, size),
        }
    }

    /// Records a confirmation from node `by`. Returns true if the confirmation shortens the
    /// timeout.
    pub(super) fn confirm(&mut self, by: NodeId) -> bool {
        let news = self.confirmed() < self.wanted && !self.accusers.contains(&by);
        if news {
            self.accusers.push(by);
        }
        news
    }

    /// Returns the time until the suspicion expires.
    pub(super) fn left(&self, now: LocalTime) -> Span {
        let lasts = scale::suspicion(self.least, self.most, self.confirmed(), self.wanted);
        (self.began + lasts).since(now)
    }

    fn confirmed(&self) -> u32 {
        self.accusers.len() as u32 - 1
    }
}
