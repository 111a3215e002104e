//! Compares the cost per event of a service written as async tasks and as a state machine. The two
//! versions run alternately, and the benchmark measures this thread's CPU time.

#[path = "../guide/service.rs"]
mod service;

use cpu_time::ThreadTime;
use service::{WithStates, WithTasks};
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
const TURNS: usize = 9;
const SEEDS: std::ops::Range<u64> = 0..20;

fn main() {
    let (mut tasks, mut states) = (Vec::new(), Vec::new());
    for _ in 0..TURNS {
        tasks.push(turn(squall::check::<WithTasks>()));
        states.push(turn(squall::check::<WithStates>()));
    }
    let (tasks, states) = (median(tasks), median(states));
    println!("tasks          {tasks:.0} ns per event");
    println!("state machine  {states:.0} ns per event");
    println!("ratio          {:.2}", tasks / states);
}

/// Runs all seeds and returns the mean CPU time per event, in nanoseconds.
fn turn(check: Check) -> f64 {
    let runs = check.scenario(STEADY).seeds(SEEDS).outcomes();
    let begun = ThreadTime::now();
    let events: u64 = runs.map(|(_, outcome)| outcome.events).sum();
    begun.elapsed().as_nanos() as f64 / events as f64
}

fn median(mut turns: Vec<f64>) -> f64 {
    turns.sort_by(f64::total_cmp);
    turns[turns.len() / 2]
}
