//! Benchmarks the overhead of faults that are configured but not yet injected.
//!
//! The scenario contains every kind of fault, scheduled long after the measurement ends.

use crate::{ROUNDS, thread_cpu_time};
use squall::engine::scenario::fault::Fault;
use squall_protocols::flood::{KernelBench, WORKLOADS, Workload, measure_throughput, median};

/// A TOML snippet for each kind of fault.
const KINDS: [&str; 15] = [
    "partition = { shape = 'halves' }",
    "nodes = 'random 1'\ncrash = {}",
    "nodes = 'random 1'\npause = {}",
    "nodes = 'random 1'\ndegrade = { loss = '50%' }",
    "nodes = 'random 1'\nlag = { by = '1ms' }",
    "nodes = 'random 1'\nclog = {}",
    "nodes = 'random 1'\nhold = {}",
    "nodes = 'random 1'\nwipe = {}",
    "nodes = 'random 1'\nrestart = { config = { each = 1 } }",
    "nodes = 'random 1'\nslow = { cpu = '2x' }",
    "nodes = 'random 1'\ndisk = { lie = '50%' }",
    "nodes = 'random 1'\nclock = { drift = '1%' }",
    "nodes = 'random 1'\nchance = {}",
    "nodes = 'spare'\njoin = {}",
    "membership = { add = 'spare' }",
];

/// Compares delivery throughput with and without pending faults for each workload.
pub(crate) fn bench_pending_faults() {
    for (kind, key) in KINDS.iter().zip(Fault::KINDS) {
        assert!(kind.contains(&format!("{key} = ")), "fault kind {key} is missing from KINDS");
    }
    assert_eq!(KINDS.len(), Fault::KINDS.len());
    let storm: String =
        KINDS.iter().map(|kind| format!("[[faults]]\nat = '999000s'\n{kind}\n")).collect();
    println!("\n{:<12} {:>10} {:>10} {:>10}", "all faults", "idle", "none", "cost");
    for workload in WORKLOADS {
        compare_throughput(workload, &storm);
    }
}

fn compare_throughput(workload: Workload, storm: &str) {
    let mut sides = [KernelBench::with_scenario(workload, 1, storm), KernelBench::new(workload)];
    sides
        .iter_mut()
        .for_each(|side| _ = measure_throughput(side, workload.deliveries, &thread_cpu_time));
    let mut rates = [Vec::new(), Vec::new()];
    for _ in 0..ROUNDS {
        for (side, rates) in sides.iter_mut().zip(&mut rates) {
            rates.push(measure_throughput(side, workload.deliveries, &thread_cpu_time));
        }
    }
    let [idle, none] = rates.map(median);
    let cost = 100.0 * (1.0 - idle / none);
    println!("{:<12} {:>10.2} {:>10.2} {cost:>8.1} %", workload.name, idle / 1e6, none / 1e6);
}
