//! Decides when a read is slow enough to query another replica (`speculative_retry = '99p'`).

use squall::prelude::*;

/// The latencies of the reads that a node has recently coordinated.
#[derive(Debug)]
pub(super) struct ReadLatencies {
    /// How often the percentile is updated.
    period: Span,
    updated_at: LocalTime,
    samples: Vec<Span>,
    percentile: Span,
}

impl ReadLatencies {
    /// Until the first update, the delay is half of the timeout, as in `ColumnFamilyStore`.
    pub(super) fn new(read_timeout: Span) -> ReadLatencies {
        ReadLatencies {
            period: read_timeout,
            updated_at: LocalTime::default(),
            samples: Vec::new(),
            percentile: read_timeout / 2,
        }
    }

    /// Records the boot time of the local node.
    pub(super) fn start(&mut self, now: LocalTime) {
        self.updated_at = now;
    }

    /// Returns the 99th percentile of the last period.
    pub(super) fn speculation_delay(&self) -> Span {
        self.percentile
    }

    pub(super) fn record(&mut self, started_at: LocalTime, now: LocalTime) {
        self.samples.push(now.since(started_at));
        if now.since(self.updated_at) >= self.period {
            self.samples.sort_unstable();
            self.percentile = self.samples[self.samples.len() * 99 / 100];
            self.samples.clear();
            self.updated_at = now;
        }
    }
}
