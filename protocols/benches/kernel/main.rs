//! Benchmarks the kernel against a bare event loop: `cargo bench -p squall-protocols --bench
//! kernel`.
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
const TURNS: usize = 9;

/// Returns the CPU time used by the current thread.
fn clock() -> Duration {
    ThreadTime::now().as_duration()
}

fn main() {
    let picks: Vec<String> =
        std::env::args().skip(1).filter(|argument| !argument.starts_with("--")).collect();
    let picked = |name: &str| picks.is_empty() || picks.iter().any(|pick| name.contains(pick));
    println!("million deliveries per CPU second, median of {TURNS}");
    println!("{:<12} {:>10} {:>10} {:>10}", "workload", "squall", "bare heap", "ratio");
    for workload in WORKLOADS.into_iter().filter(|workload| picked(workload.name)) {
        let [kernel, bare] = workload.compare(TURNS, &clock);
        let name = workload.name;
        println!("{name:<12} {:>10.2} {:>10.2} {:>10.2}", kernel / 1e6, bare / 1e6, kernel / bare);
    }
    if picked("storm") {
        storm::measure();
    }
    if picked("idle raft") {
        idle::measure();
    }
    if picked("history") {
        history::measure();
    }
}
