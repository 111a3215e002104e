//! A throughput benchmark for the kernel. It runs message-forwarding workloads on the simulator and
//! on a minimal event loop, and compares the delivery rates.

mod bare;
mod kernel;

pub use kernel::Kernel;

use bare::Bare;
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
pub trait Side {
    /// Delivers approximately `target` messages and returns the actual number.
    fn deliver(&mut self, about: u64) -> u64;
}

impl Workload {
    /// Returns the deliveries per second of the kernel and of the baseline loop. Each rate is the
    /// median of `rounds` measurements, which alternate between the two.
    pub fn compare(&self, turns: usize, clock: &dyn Fn() -> Duration) -> [f64; 2] {
        let (mut kernel, mut bare) = (Kernel::new(*self), Bare::new(*self));
        // Warm up, so that all buffers reach their steady-state size.
        kernel.deliver(self.deliveries);
        bare.deliver(self.deliveries);
        let mut rates = [Vec::new(), Vec::new()];
        for _ in 0..turns.max(1) {
            rates[0].push(rate(&mut kernel, self.deliveries, clock));
            rates[1].push(rate(&mut bare, self.deliveries, clock));
        }
        rates.map(median)
    }
}

/// Runs about `deliveries` deliveries and returns the rate per second.
pub fn rate(side: &mut impl Side, deliveries: u64, clock: &dyn Fn() -> Duration) -> f64 {
    let start = clock();
    let delivered = side.deliver(deliveries);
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
