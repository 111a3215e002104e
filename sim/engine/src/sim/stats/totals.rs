//! Snapshots of a run's counters. The counters are monotonic, so the counts for an interval are the
//! difference between two snapshots.
//!
//! Invariant: updating an existing snapshot does not allocate.

use super::Stats;
use crate::api::protocol::Measure;
use serde::{Deserialize, Serialize};

/// Counter values up to a point in time, or over an interval.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals {
    /// Number of operations that clients invoked.
    pub called: u64,
    /// Number of operations that took effect.
    pub ok: u64,
    /// Number of successful operations that completed within `[workload] timeout`.
    pub good: u64,
    /// Number of operations that did not take effect.
    pub failed: u64,
    /// Number of operations whose outcome is unknown.
    pub unknown: u64,
    /// Number of client retries, not counting each operation's first attempt.
    pub retries: u64,
    /// Number of messages that nodes sent.
    pub sent: u64,
    /// The counts that nodes and monitors reported, one per declared metric.
    pub counts: Vec<u64>,
}

impl Totals {
    pub(crate) fn from_stats(stats: &Stats) -> Totals {
        let mut totals = Totals { counts: vec![0; stats.measures.len()], ..Totals::default() };
        totals.update_from(stats);
        totals
    }

    /// Overwrites the totals with the current counter values.
    pub(super) fn update_from(&mut self, stats: &Stats) {
        (self.called, self.retries) = (stats.called, stats.retries);
        (self.ok, self.good) = (stats.ok, stats.good);
        (self.failed, self.unknown) = (stats.failed, stats.unknown);
        self.sent = stats.sent - stats.sent_by_clients;
        for (count, measure) in self.counts.iter_mut().zip(&stats.measures) {
            *count = measure.count;
        }
    }

    /// Copies the totals into `other`, reusing its allocation.
    pub(super) fn copy_to(&self, other: &mut Totals) {
        let buffer = std::mem::take(&mut other.counts);
        *other = Totals { counts: buffer, ..*self };
        other.counts.clear();
        other.counts.extend_from_slice(&self.counts);
    }

    /// Subtracts an earlier snapshot, leaving the counts accumulated since that snapshot.
    pub(crate) fn subtract(&mut self, before: &Totals) {
        let Totals { called, ok, good, failed, unknown, retries, sent, counts } = self;
        let mine = [called, ok, good, failed, unknown, retries, sent];
        let theirs = [
            before.called,
            before.ok,
            before.good,
            before.failed,
            before.unknown,
            before.retries,
            before.sent,
        ];
        let pairs = mine.into_iter().zip(theirs);
        let counts = counts.iter_mut().zip(before.counts.iter().copied());
        pairs.chain(counts).for_each(|(mine, theirs)| *mine -= theirs);
    }

    /// Returns the declared or built-in counter with the given name.
    pub(crate) fn count_by_name(&self, name: &str, measures: &[Measure]) -> Option<u64> {
        if let Some(index) = measures.iter().position(|measure| measure.name == name) {
            return Some(self.counts[index]);
        }
        Some(match name {
            "operations" => self.called,
            "answered" => self.ok + self.failed,
            "good" => self.good,
            "unknown" => self.unknown,
            "retries" => self.retries,
            "messages" => self.sent,
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::derived::COUNTS;

    #[test]
    fn count_by_name_finds_every_built_in_counter() {
        for (name, _) in COUNTS {
            assert_eq!(Totals::default().count_by_name(name, &[]), Some(0), "{name}");
        }
        assert_eq!(Totals::default().count_by_name("else", &[]), None);
    }
}
