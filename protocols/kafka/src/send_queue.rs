//! The records that a producer has yet to deliver to one partition, and their sequence numbers
//! (clients/.../producer/internals: `RecordAccumulator` and `TransactionManager`).
//!
//! Invariant: an idempotent producer retries only the oldest record of the queue, so that a retry
//! never overtakes an earlier record.

use super::config::Config;
use super::records::Records;
use squall::prelude::*;
use std::collections::VecDeque;

/// The producer's send queue and sequence state for one partition.
#[derive(Debug, Default)]
pub(super) struct SendQueue {
    pub(super) records: VecDeque<PendingRecord>,
    /// The producer epoch, which is incremented whenever sequence numbers are reset.
    pub(super) epoch: u32,
    next_sequence: u32,
    /// The highest sequence number that was acknowledged in this epoch.
    last_acknowledged: Option<u32>,
    /// Whether sending is paused for a retry backoff.
    pub(super) in_backoff: bool,
}

/// A record that has not been acknowledged yet.
#[derive(Debug)]
pub(super) struct PendingRecord {
    pub(super) client: NodeId,
    pub(super) request: Request<Records>,
    pub(super) key: u32,
    pub(super) value: u64,
    /// The sequence number, which the record gets when it is first sent.
    pub(super) number: Option<u32>,
    pub(super) enqueued_at: LocalTime,
    /// The request in flight, or `None` if the record needs to be sent.
    pub(super) attempt: Option<Attempt>,
}

/// A produce request that awaits its response.
#[derive(Clone, Copy, Debug)]
pub(super) struct Attempt {
    /// The correlation id. Later requests have higher ones.
    pub(super) ticket: u64,
    pub(super) broker: NodeId,
    pub(super) sent_at: LocalTime,
}

impl SendQueue {
    /// Returns the record to send next, with its sequence number assigned, or `None` if sending
    /// must wait for a response.
    pub(super) fn next_to_send(&mut self, config: &Config) -> Option<&mut PendingRecord> {
        let mut window = self.records.iter_mut().take(config.max_in_flight.get()).enumerate();
        let (index, record) = window.find(|(_, record)| record.attempt.is_none())?;
        if record.number.is_none() {
            record.number = Some(self.next_sequence);
            self.next_sequence += 1;
        } else if config.idempotence && index > 0 {
            return None;
        }
        Some(record)
    }

    /// Returns the index of the record that is in flight with this correlation id.
    pub(super) fn find_attempt(&self, ticket: u64) -> Option<usize> {
        self.records.iter().position(|record| record.attempt.is_some_and(|it| it.ticket == ticket))
    }

    /// Removes the record at `index`, which the leader has acknowledged.
    pub(super) fn acknowledge(&mut self, index: usize) -> Option<PendingRecord> {
        let record = self.records.remove(index)?;
        self.last_acknowledged = self.last_acknowledged.max(record.number);
        Some(record)
    }

    /// Gives up on the requests to the brokers that `is_lost` selects, so that their records are
    /// sent again. Returns true if there were any.
    pub(super) fn abandon_attempts(&mut self, is_lost: impl Fn(NodeId) -> bool) -> bool {
        let attempts = self.records.iter_mut().map(|record| &mut record.attempt);
        attempts.filter_map(|attempt| attempt.take_if(|it| is_lost(it.broker))).count() > 0
    }

    /// Returns true if the rejection of request `ticket` as out of order shows a gap in the
    /// leader's log that no retry will fill (`TransactionManager.canRetry`).
    pub(super) fn reveals_gap(&self, ticket: u64) -> bool {
        // Kafka responds in the order of the requests, so earlier ones must be resolved first.
        let mut attempts = self.records.iter().filter_map(|record| record.attempt);
        self.find_attempt(ticket) == Some(0)
            && self.records[0].number > self.last_acknowledged
            && attempts.all(|attempt| attempt.ticket >= ticket)
    }

    /// Starts a new epoch, in which the records that were already sent are numbered from 0.
    pub(super) fn bump_epoch(&mut self) {
        (self.epoch, self.next_sequence, self.last_acknowledged) = (self.epoch + 1, 0, None);
        for record in self.records.iter_mut().filter(|record| record.number.is_some()) {
            (record.number, record.attempt) = (Some(self.next_sequence), None);
            self.next_sequence += 1;
        }
    }
}
