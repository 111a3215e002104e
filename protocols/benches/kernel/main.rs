//! Benchmarks the kernel against a bare event loop:
//! `cargo bench -p squall-protocols --bench kernel`.
//!
//! The two alternate on the same work for nine rounds, and the median CPU time is reported. An
//! argument selects the workloads whose names contain it.

mod history;
mod idle;
mod storm;

use cpu_time::ThreadTime;
use squall_protocols::flood::{WORKLOADS, median};
use std::time::Duration;

/// Number of measurement rounds per benchmark.
const ROUNDS: usize = 9;

/// Returns the CPU time used by the current thread.
fn thread_cpu_time() -> Duration {
    ThreadTime::now().as_duration()
}

fn main() {
    let filters: Vec<String> =
        std::env::args().skip(1).filter(|argument| !argument.starts_with("--")).collect();
    let is_selected =
        |name: &str| filters.is_empty() || filters.iter().any(|filter| name.contains(filter));
    println!("million deliveries per CPU second, median of {ROUNDS}");
    println!("{:<12} {:>10} {:>10} {:>10}", "workload", "squall", "bare heap", "ratio");
    for workload in WORKLOADS.into_iter().filter(|workload| is_selected(workload.name)) {
        let [kernel, bare] = workload.compare_throughput(ROUNDS, &thread_cpu_time);
        let name = workload.name;
        println!("{name:<12} {:>10.2} {:>10.2} {:>10.2}", kernel / 1e6, bare / 1e6, kernel / bare);
    }
    if is_selected("storm") {
        storm::bench_pending_faults();
    }
    if is_selected("idle raft") {
        idle::bench_idle_cluster();
    }
    if is_selected("history") {
        history::bench_history_check();
    }
}
