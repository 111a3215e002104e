//! The state of a replica's link to its master, from which the age of its data follows.

use squall::prelude::*;

/// A replica's replication link (`repl_state` and `repl_down_since`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MasterLink {
    /// The node has not been in sync with its shard since it started or stopped being a master.
    NeverUp,
    Up,
    DownSince(LocalTime),
}

impl MasterLink {
    pub(super) fn disconnect(&mut self, now: LocalTime) {
        if *self == MasterLink::Up {
            *self = MasterLink::DownSince(now);
        }
    }

    /// Returns true if the replica's data may be more than `limit` behind its master's.
    pub(super) fn is_down_for_longer_than(self, limit: Span, now: LocalTime) -> bool {
        match self {
            MasterLink::NeverUp => true,
            MasterLink::Up => false,
            MasterLink::DownSince(since) => now.since(since) > limit,
        }
    }
}
