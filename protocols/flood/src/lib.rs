//! A throughput benchmark for the kernel. It runs message-forwarding workloads on the simulator and
//! on a minimal event loop, and compares the delivery rates.

mod baseline;
mod compat;
mod kernel;

pub use kernel::KernelBench;

#[doc(hidden)]
pub use crate::compat::root::*;

use baseline::BaselineLoop;
use std::time::Duration;

/// A benchmark workload that runs on both the kernel and the baseline loop.
#[derive(Clone, Copy, Debug)]
pub struct Workload {
    /// The name of the workload.
    pub name: &'static str,
    /// Number of nodes.
    pub nodes: u32,
    /// Number of messages in flight per node. 0 means that two nodes exchange a single message
    /// (ping-pong).
    pub each: u32,
    /// Whether every delivery resets the receiving node's timer.
    pub timers: bool,
    /// Number of deliveries per measurement round.
    pub deliveries: u64,
}

/// All benchmark workloads.
pub const WORKLOADS: [Workload; 6] = [
    Workload { name: "pingpong", nodes: 2, each: 0, timers: false, deliveries: 2_000_000 },
    Workload { name: "flood-5", nodes: 5, each: 10, timers: false, deliveries: 2_000_000 },
    Workload { name: "flood-100", nodes: 100, each: 10, timers: false, deliveries: 2_000_000 },
    Workload { name: "flood-1000", nodes: 1000, each: 10, timers: false, deliveries: 1_000_000 },
    Workload { name: "flood-10000", nodes: 10_000, each: 10, timers: false, deliveries: 500_000 },
    Workload { name: "timers-1000", nodes: 1000, each: 10, timers: true, deliveries: 1_000_000 },
];

/// An event loop whose message throughput can be measured.
pub trait EventLoop {
    /// Delivers approximately `target` messages and returns the actual number.
    fn deliver(&mut self, target: u64) -> u64;
}

impl Workload {
    /// Returns the deliveries per second of the kernel and of the baseline loop. Each rate is the
    /// median of `rounds` measurements, which alternate between the two.
    pub fn compare_throughput(&self, rounds: usize, clock: &dyn Fn() -> Duration) -> [f64; 2] {
        let (mut kernel, mut baseline) = (KernelBench::new(*self), BaselineLoop::new(*self));
        // Warm up, so that all buffers reach their steady-state size.
        kernel.deliver(self.deliveries);
        baseline.deliver(self.deliveries);
        let mut rates = [Vec::new(), Vec::new()];
        for _ in 0..rounds.max(1) {
            rates[0].push(measure_throughput(&mut kernel, self.deliveries, clock));
            rates[1].push(measure_throughput(&mut baseline, self.deliveries, clock));
        }
        rates.map(median)
    }
}

/// Runs about `deliveries` deliveries and returns the rate per second.
pub fn measure_throughput(
    event_loop: &mut impl EventLoop,
    deliveries: u64,
    clock: &dyn Fn() -> Duration,
) -> f64 {
    let start = clock();
    let delivered = event_loop.deliver(deliveries);
    delivered as f64 / clock().saturating_sub(start).as_secs_f64().max(1e-9)
}

/// Returns the median of `rates`.
///
/// # Panics
/// Panics if `rates` is empty.
#[must_use]
pub fn median(mut rates: Vec<f64>) -> f64 {
    rates.sort_by(f64::total_cmp);
    rates[rates.len() / 2]
}
