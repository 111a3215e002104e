//! The sending half of a TCP connection: its buffer, windows and RTT estimate.

use super::packet::Segment;
use super::receiver::copy_range;
use super::{MSS, SECOND};
use std::collections::VecDeque;

const INITIAL_WINDOW: u64 = 10 * MSS as u64;
const MAX_WINDOW: u64 = 4 << 20;
const MAX_RTO: u64 = 120 * SECOND;

#[derive(Clone, Debug)]
struct InFlight {
    end: u64,
    sent: u64,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Sender {
    /// The bytes that the peer has not acknowledged, whether sent or not. They end at the sequence
    /// number `written`.
    buffer: VecDeque<u8>,
    written: u64,
    acknowledged: u64,
    next: u64,
    /// The highest sequence number sent before the last retransmission timeout. ACKs up to this
    /// number are ambiguous, and give no RTT sample (Karn's algorithm).
    recover: u64,
    window_end: u64,
    /// The number of bytes by which slow start has grown the congestion window. The simulated
    /// network has no congestion, so there is no slow start threshold.
    window_growth: u64,
    flight: VecDeque<InFlight>,
    smoothed_rtt: Option<u64>,
    rtt_variance: u64,
    /// Whether the sending side is shut down, so that a FIN follows the buffered data.
    pub(super) closed: bool,
    /// The number of consecutive retransmission timeouts.
    pub(super) backoff: u32,
    /// The time of the next retransmission or zero-window probe.
    pub(super) retransmit_at: Option<u64>,
    /// The time since which the sender has been waiting for the peer to acknowledge anything new.
    pub(super) stalled_since: Option<u64>,
}

impl Sender {
    pub(super) fn write(&mut self, bytes: &[u8]) {
        self.buffer.extend(bytes);
        self.written += bytes.len() as u64;
    }

    pub(super) fn queued(&self) -> usize {
        self.buffer.len()
    }

    pub(super) fn next(&self) -> u64 {
        self.next
    }

    pub(super) fn written(&self) -> u64 {
        self.written
    }

    pub(super) fn acknowledged(&self) -> u64 {
        self.acknowledged
    }

    pub(super) fn unsent(&self) -> usize {
        self.written.saturating_sub(self.next) as usize
    }

    pub(super) fn in_flight(&self) -> usize {
        self.flight.len()
    }

    /// Whether the peer has acknowledged the FIN.
    pub(super) fn is_finished(&self) -> bool {
        self.acknowledged > self.written
    }

    /// Whether any data or the FIN is unsent or unacknowledged.
    pub(super) fn is_busy(&self) -> bool {
        self.acknowledged < self.written + u64::from(self.closed)
    }

    pub(super) fn is_fin_due(&self) -> bool {
        self.closed && self.next == self.written
    }

    pub(super) fn congestion_window(&self) -> u64 {
        INITIAL_WINDOW + self.window_growth
    }

    /// Returns the number of unsent bytes that the peer's receive window and the congestion window
    /// allow to be sent now.
    pub(super) fn sendable(&self, loopback: bool) -> usize {
        let mut end = self.written.min(self.window_end);
        if !loopback {
            end = end.min(self.acknowledged + self.congestion_window());
        }
        end.saturating_sub(self.next) as usize
    }

    pub(super) fn take_data(&mut self, length: usize, now: u64) -> Vec<u8> {
        let start = self.buffer.len() - self.unsent();
        self.advance(length as u64, now);
        copy_range(&self.buffer, start, length)
    }

    /// Records the transmission of a segment that occupies `length` sequence numbers.
    pub(super) fn advance(&mut self, length: u64, now: u64) {
        if self.flight.is_empty() && self.next >= self.recover {
            // Nothing was in flight, so a running timer can only be the zero-window probe timer.
            self.stop_timer();
        }
        self.next += length;
        self.flight.push_back(InFlight { end: self.next, sent: now });
    }

    /// Processes the acknowledgement number and the advertised window of a received segment.
    pub(super) fn acknowledge(&mut self, segment: &Segment, now: u64) {
        self.window_end = self.window_end.max(segment.window_end);
        if segment.ack <= self.acknowledged {
            return;
        }
        let count = segment.ack - self.acknowledged;
        self.buffer.drain(..self.buffer.len().min(count as usize));
        self.acknowledged = segment.ack;
        self.next = self.next.max(segment.ack);
        debug_assert_eq!(
            self.buffer.len() as u64,
            self.written.saturating_sub(self.acknowledged),
            "the send buffer must hold exactly the unacknowledged bytes"
        );
        self.window_growth = (self.window_growth + count).min(MAX_WINDOW);
        let covered = self.flight.partition_point(|sent| sent.end <= segment.ack);
        let newest = self.flight.drain(..covered).next_back();
        if let Some(newest) = newest
            && newest.end > self.recover
        {
            self.sample_rtt((now - newest.sent).saturating_sub(segment.ack_delay));
        }
        self.stop_timer();
    }

    /// Starts the retransmission timer if anything is unacknowledged and the timer is not running.
    pub(super) fn start_timer(&mut self, now: u64, minimum: u64) {
        if self.is_busy() && self.retransmit_at.is_none() {
            self.retransmit_at = Some(now + self.rto(minimum));
            self.stalled_since.get_or_insert(now);
        }
    }

    pub(super) fn stop_timer(&mut self) {
        self.backoff = 0;
        self.retransmit_at = None;
        self.stalled_since = None;
    }

    /// Updates the smoothed RTT and its variance with a new sample, as in section 2 of RFC 6298.
    pub(super) fn sample_rtt(&mut self, sample: u64) {
        if let Some(smoothed) = self.smoothed_rtt {
            self.rtt_variance = (3 * self.rtt_variance + smoothed.abs_diff(sample)) / 4;
            self.smoothed_rtt = Some((7 * smoothed + sample) / 8);
        } else {
            self.rtt_variance = sample / 2;
            self.smoothed_rtt = Some(sample);
        }
    }

    /// Returns the smoothed RTT and its variance.
    pub(super) fn rtt(&self) -> (u64, u64) {
        (self.smoothed_rtt.unwrap_or(0), self.rtt_variance)
    }

    /// Returns the retransmission timeout, including backoff. As in Linux, `minimum` is a lower
    /// bound on the variance term rather than on the sum.
    pub(super) fn rto(&self, minimum: u64) -> u64 {
        let base = match self.smoothed_rtt {
            Some(smoothed) => smoothed.saturating_add(minimum.max(4 * self.rtt_variance)),
            None => minimum.max(SECOND),
        };
        base.saturating_mul(1 << self.backoff.min(40)).min(MAX_RTO.max(minimum))
    }

    /// Treats all segments in flight as lost, so that they are retransmitted, and restarts slow
    /// start.
    pub(super) fn rewind(&mut self) {
        self.recover = self.recover.max(self.next);
        self.next = self.acknowledged;
        self.window_growth = 0;
        self.flight.clear();
    }
}
