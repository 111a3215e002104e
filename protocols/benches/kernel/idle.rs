//! Benchmarks how fast simulated time advances in an idle Raft cluster without clients.

use crate::{ROUNDS, median};
use cpu_time::ThreadTime;
use squall::engine::scenario::Document;
use squall::engine::subject::{Planner, ProtocolSubject, Subject};
use squall_protocols::raft::Raft;

const SCENARIO: &str = "
    [scenario]
    duration = '600s'
    [cluster]
    nodes = 5
    [limits]
    events = 1_000_000_000";

/// Times several runs of ten simulated minutes and prints the median speed.
pub(crate) fn bench_idle_cluster() {
    let document = Document::parse_in_test("idle raft", SCENARIO, "raft")
        .expect("scenario should be valid TOML");
    let subject = ProtocolSubject::<Raft>::new();
    let planner = Planner::new(&subject, document).expect("scenario should be valid");
    let (mut rates, mut events) = (Vec::new(), 0);
    for seed in 0..ROUNDS as u64 {
        let plan = planner.plan(seed).expect("planning should succeed");
        let start = ThreadTime::now();
        let report = subject.run(&plan, None).expect("plan should be valid for Raft");
        rates.push(600.0 / start.elapsed().as_secs_f64());
        events = report.outcome.events;
    }
    let rate = median(rates);
    println!("\nidle raft    {rate:>10.0} simulated seconds per CPU second, {events} events a run");
}
