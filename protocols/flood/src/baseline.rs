//! A minimal event loop that serves as the benchmark baseline. It has only a `BinaryHeap`, a small
//! random number generator and a rolling hash.
//!
//! Timers are cancelled lazily: an entry with an outdated generation is dropped when it is popped.

use crate::{EventLoop, Workload};
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// A heap entry: time, sequence number, node, and timer generation (0 for a message).
type Entry = Reverse<(u64, u64, u32, u32)>;

/// The minimal event loop that the kernel is compared with.
pub(crate) struct BaselineLoop {
    heap: BinaryHeap<Entry>,
    now: u64,
    sequence: u64,
    random: u64,
    hash: u64,
    workload: Workload,
    generations: Vec<u32>,
}

impl BaselineLoop {
    pub(crate) fn new(workload: Workload) -> BaselineLoop {
        let mut baseline = BaselineLoop {
            heap: BinaryHeap::new(),
            now: 0,
            sequence: 0,
            random: 1,
            hash: 0,
            workload,
            generations: vec![0; workload.nodes as usize],
        };
        for _ in 0..(workload.nodes * workload.each).max(1) {
            let node = baseline.random_below(workload.nodes);
            baseline.send(node);
        }
        baseline
    }

    /// Returns the next SplitMix64 value.
    fn next_u64(&mut self) -> u64 {
        self.random = self.random.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut bits = self.random;
        bits = (bits ^ (bits >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        bits = (bits ^ (bits >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        bits ^ (bits >> 31)
    }

    fn random_below(&mut self, bound: u32) -> u32 {
        ((u128::from(self.next_u64()) * u128::from(bound)) >> 64) as u32
    }

    fn push(&mut self, after: u64, node: u32, generation: u32) {
        self.sequence += 1;
        self.heap.push(Reverse((self.now + after, self.sequence, node, generation)));
    }

    /// Schedules a message with a latency of 1 to 10 ms.
    fn send(&mut self, node: u32) {
        let after = 1_000_000 + u64::from(self.random_below(9_000_001));
        self.push(after, node, 0);
    }

    /// Resets the node's timer to fire in 150 to 300 ms.
    fn reset_timer(&mut self, node: u32) {
        self.generations[node as usize] += 1;
        let after = 150_000_000 + u64::from(self.random_below(150_000_001));
        self.push(after, node, self.generations[node as usize]);
    }
}

impl EventLoop for BaselineLoop {
    fn deliver(&mut self, target: u64) -> u64 {
        let mut delivered = 0;
        while delivered < target {
            let Some(Reverse((at, sequence, node, generation))) = self.heap.pop() else { break };
            self.now = at;
            if generation != 0 {
                if self.generations[node as usize] == generation {
                    self.reset_timer(node);
                }
                continue;
            }
            delivered += 1;
            self.hash = (self.hash.rotate_left(5) ^ at ^ u64::from(node) ^ sequence)
                .wrapping_mul(0x517C_C1B7_2722_0A95);
            if self.workload.timers {
                self.reset_timer(node);
            }
            let to = match self.workload.each {
                0 => 1 - node,
                _ => self.random_below(self.workload.nodes),
            };
            self.send(to);
        }
        std::hint::black_box(self.hash);
        delivered
    }
}
