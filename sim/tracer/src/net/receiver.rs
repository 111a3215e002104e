//! The receiving half of a TCP connection: reassembly and the receive window.

use super::MSS;
use std::collections::{BTreeMap, VecDeque};

/// The threshold of [`Receiver::is_unread`], in nanoseconds.
const UNREAD_TIME: u64 = 3_000_000_000;

#[derive(Clone, Debug, Default)]
pub(super) struct Receiver {
    /// The received bytes that the program has not read. They end at the sequence number `next`.
    buffer: VecDeque<u8>,
    next: u64,
    out_of_order: BTreeMap<u64, Vec<u8>>,
    fin: Option<u64>,
    advertised_ack: u64,
    /// The right edge of the advertised receive window. It never decreases, so reordered segments
    /// cannot shrink the window.
    window_end: u64,
    /// Whether the FIN and everything before it have arrived.
    pub(super) finished: bool,
    pub(super) last_arrival: u64,
    /// The time at which data first arrived after the program's last read.
    unread_since: Option<u64>,
}

impl Receiver {
    pub(super) fn available(&self) -> usize {
        self.buffer.len()
    }

    /// Returns true if data has kept arriving for [`UNREAD_TIME`] without a read.
    pub(super) fn is_unread(&self) -> bool {
        self.unread_since.is_some_and(|since| since + UNREAD_TIME <= self.last_arrival)
    }

    pub(super) fn next(&self) -> u64 {
        self.next
    }

    /// Stores a segment's data or FIN. Returns true if the segment requires an immediate ACK.
    pub(super) fn insert(&mut self, sequence: u64, payload: Vec<u8>, fin: bool, now: u64) -> bool {
        let unexpected = sequence != self.next || self.finished || !self.out_of_order.is_empty();
        self.last_arrival = now;
        if fin {
            self.fin = Some(sequence);
        } else if sequence <= self.next {
            self.append(sequence, &payload);
        } else {
            let stored = self.out_of_order.entry(sequence).or_default();
            if payload.len() > stored.len() {
                *stored = payload;
            }
        }
        while let Some(entry) = self.out_of_order.first_entry()
            && *entry.key() <= self.next
        {
            let (sequence, payload) = entry.remove_entry();
            self.append(sequence, &payload);
        }
        if !self.buffer.is_empty() {
            self.unread_since.get_or_insert(now);
        }
        self.finished = self.fin == Some(self.next);
        unexpected || self.next.saturating_sub(self.advertised_ack) >= 2 * MSS as u64
    }

    fn append(&mut self, sequence: u64, payload: &[u8]) {
        let new = payload.get((self.next - sequence) as usize..).unwrap_or_default();
        self.buffer.extend(new);
        self.next += new.len() as u64;
    }

    pub(super) fn peek(&self, limit: usize) -> Vec<u8> {
        copy_range(&self.buffer, 0, limit.min(self.buffer.len()))
    }

    /// Returns the bytes from `sequence` on. The caller must ensure that they are all still unread.
    pub(super) fn copy_since(&self, sequence: u64) -> Vec<u8> {
        let count = (self.next - sequence) as usize;
        copy_range(&self.buffer, self.buffer.len() - count, count)
    }

    pub(super) fn consume(&mut self, count: usize) {
        self.buffer.drain(..count);
        self.unread_since = None;
    }

    fn possible_window_end(&self, capacity: usize) -> u64 {
        self.window_end.max(self.next - self.buffer.len() as u64 + capacity as u64)
    }

    /// Returns the acknowledgement number and the right edge of the receive window for an outgoing
    /// segment.
    pub(super) fn advertise(&mut self, capacity: usize) -> (u64, u64) {
        self.advertised_ack = self.next + u64::from(self.finished);
        self.window_end = self.possible_window_end(capacity);
        (self.advertised_ack, self.window_end)
    }

    /// Returns true if a window update is due. As in Linux, the advertised window must be at most
    /// half of the buffer, and reading must have at least doubled it.
    pub(super) fn needs_window_update(&self, capacity: usize) -> bool {
        let known = self.window_end.saturating_sub(self.next) as usize;
        let gain = (self.possible_window_end(capacity) - self.window_end) as usize;
        !self.finished && known <= capacity / 2 && gain >= known.max(MSS.min(capacity / 2))
    }
}

pub(super) fn copy_range(buffer: &VecDeque<u8>, start: usize, length: usize) -> Vec<u8> {
    let (front, back) = buffer.as_slices();
    let (end, split) = (start + length, front.len());
    let front = &front[start.min(split)..end.min(split)];
    let back = &back[start.saturating_sub(split)..end.saturating_sub(split)];
    [front, back].concat()
}
