//! Benchmarks the linearizability check relative to the run itself, using Raft with partitions,
//! crashes and 500 operations.

use crate::{ROUNDS, median};
use cpu_time::ThreadTime;
use squall::check_histories::{Budget, Verdict, linearizable};
use squall::engine::ids::Time;
use squall::engine::protocol::Protocol;
use squall::engine::scenario::Document;
use squall::engine::sim::Sim;
use squall::engine::subject::{Planner, ProtocolSubject};
use squall_protocols::raft::Raft;

const SCENARIO: &str = "
    [scenario]
    duration = '30s'
    calm = '10s'
    [cluster]
    nodes = 5
    clients = 3
    [network]
    latency = '1ms..10ms'
    loss = '1%'
    [chaos]
    crash = { every = '5s', down = '500ms..3s' }
    partition = { every = '6s', for = '500ms..4s' }
    [workload]
    operations = 500
    mix = { read = 50, write = 40, cas = 10 }
    timeout = '1s'
    retry = { attempts = 3, backoff = '50ms..1s' }";

/// Times several runs and their history checks, and prints the medians.
pub(crate) fn bench_history_check() {
    let document = Document::parse_in_test("history", SCENARIO, "raft")
        .expect("scenario should be valid TOML");
    let subject = ProtocolSubject::<Raft>::new();
    let planner = Planner::new(&subject, document.clone()).expect("scenario should be valid");
    let (mut runs, mut checks, mut shares) = (Vec::new(), Vec::new(), Vec::new());
    let (mut operations, mut pending) = (0, 0);
    for seed in 0..ROUNDS as u64 {
        let plan = planner.plan(seed).expect("planning should succeed");
        let end = Time::ZERO + plan.scenario.duration;
        let config = document.config().expect("Raft config should be valid");
        let mut sim: Sim<Raft> = Sim::new(plan, config);
        let start = ThreadTime::now();
        sim.run_until(end);
        let run = start.elapsed().as_secs_f64();
        let start = ThreadTime::now();
        let verdict = linearizable::<<Raft as Protocol>::Model>(sim.history(), Budget::default());
        let check = start.elapsed().as_secs_f64();
        assert!(matches!(verdict, Verdict::Ok(_)), "seed {seed} should be linearizable");
        let history = &sim.history().operations;
        operations += history.len();
        pending += history.iter().filter(|operation| operation.completed().is_none()).count();
        runs.push(run * 1e3);
        checks.push(check * 1e3);
        shares.push(100.0 * check / run);
    }
    let (run, check, share) = (median(runs), median(checks), median(shares));
    println!(
        "\nhistory      {run:.2} ms per run, {check:.3} ms per check: {share:.1} % of the run; \
         {operations} operations in {ROUNDS} runs, {pending} without a response"
    );
}
