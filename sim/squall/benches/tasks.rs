//! Compares the cost per event of two versions of a service: one written as async tasks, the other
//! as a state machine. They run alternately, and the benchmark measures this thread's CPU time.

#[path = "../guide/service.rs"]
mod service;

use cpu_time::ThreadTime;
use service::{AsyncService, StateMachineService};
use squall::Check;
use squall::prelude::*;

/// A fault-free scenario, so that all events are messages, timers and syncs.
const STEADY: &str = scenario! {
    [scenario] duration = "20s" calm = "1s"
    [cluster] nodes = 3 clients = 3
    [network] latency = "1ms..10ms"
    [checks] consistency = "none"
};
/// Number of measurements for each version. Each measurement runs all of `SEEDS`.
const ROUNDS: usize = 9;
const SEEDS: std::ops::Range<u64> = 0..20;

fn main() {
    let (mut tasks, mut states) = (Vec::new(), Vec::new());
    for _ in 0..ROUNDS {
        tasks.push(measure_ns_per_event(squall::check::<AsyncService>()));
        states.push(measure_ns_per_event(squall::check::<StateMachineService>()));
    }
    let (tasks, states) = (median(tasks), median(states));
    println!("tasks          {tasks:.0} ns per event");
    println!("state machine  {states:.0} ns per event");
    println!("ratio          {:.2}", tasks / states);
}

/// Runs all seeds and returns the mean CPU time per event, in nanoseconds.
fn measure_ns_per_event(check: Check) -> f64 {
    let runs = check.scenario(STEADY).seeds(SEEDS).outcomes();
    let start = ThreadTime::now();
    let events: u64 = runs.map(|(_, outcome)| outcome.events).sum();
    start.elapsed().as_nanos() as f64 / events as f64
}

fn median(mut samples: Vec<f64>) -> f64 {
    samples.sort_by(f64::total_cmp);
    samples[samples.len() / 2]
}
