//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

use crate::{KernelBench, Workload};
use squall::check_histories::alias;
use std::time::Duration;

pub(crate) mod root {
    #[doc(hidden)]
    pub use crate::{EventLoop as Side, KernelBench as Kernel, measure_throughput as rate};
}

impl KernelBench {
    alias! { fn with = with_scenario(workload: Workload, spares: u32, more: &str) -> KernelBench }
}

impl Workload {
    alias! {
        fn compare = compare_throughput(
            self: &Self, turns: usize, clock: &dyn Fn(
        ) -> Duration) -> [f64; 2]
    }
}
