//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

use crate::{KernelBench, Workload};
use std::time::Duration;

pub(crate) mod root {
    #[doc(hidden)]
    pub use crate::{EventLoop as Side, KernelBench as Kernel, measure_throughput as rate};
}

impl KernelBench {
    #[doc(hidden)]
    #[must_use]
    pub fn with(workload: Workload, spares: u32, more: &str) -> KernelBench {
        Self::with_scenario(workload, spares, more)
    }
}

impl Workload {
    #[doc(hidden)]
    pub fn compare(&self, turns: usize, clock: &dyn Fn() -> Duration) -> [f64; 2] {
        self.compare_throughput(turns, clock)
    }
}
