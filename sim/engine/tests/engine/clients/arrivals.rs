//! Tests of closed-loop and open-loop workloads, arrival rates and workload phases.

use crate::script::{plan, run, run_plan};
use squall_check::Operation;

/// Runs the script and returns the time (in milliseconds) and the client of each invocation.
fn collect_invocations(script: &str, seed: u64) -> Vec<(f64, String)> {
    let transcript = run_plan(plan(script, seed)).transcript;
    let lines = transcript.lines().filter(|line| line.contains("invokes"));
    let parse_line = |line: &str| {
        let mut tokens = line.split(' ');
        let at = tokens.next()?.parse().ok()?;
        Some((at, tokens.next()?.to_string()))
    };
    lines.filter_map(parse_line).collect()
}

fn count_between(invocations: &[(f64, String)], from: f64, to: f64) -> usize {
    invocations.iter().filter(|(at, _)| (from..to).contains(at)).count()
}

#[test]
fn closed_loop_clients_split_operations_and_run_sequentially() {
    let result = run("set cluster.clients=3\nset workload.operations=10\n* ask: work 1ms; reply");
    let operations_of = |client: u32| {
        let is_from_client = |operation: &&Operation<_, _>| operation.process.client == client;
        result.history.operations.iter().filter(is_from_client).collect::<Vec<_>>()
    };
    assert_eq!([operations_of(1).len(), operations_of(2).len(), operations_of(3).len()], [4, 3, 3]);
    for client in 1..=3 {
        let operations = operations_of(client);
        let pairs = operations.windows(2);
        pairs.for_each(|pair| assert!(pair[0].completed().is_some_and(|at| at < pair[1].invoked)));
        assert!(operations.iter().all(|operation| operation.process.lane == 1));
    }
}

#[test]
fn even_arrivals_match_configured_rate_exactly() {
    let script = "set cluster.clients=4\nset workload.arrivals={ even = \"100/s\" }
                  * ask: reply";
    let all = collect_invocations(script, 1);
    let times: Vec<f64> = all.iter().map(|(at, _)| *at).collect();
    let expected: Vec<f64> = (0..100).map(|index| f64::from(index) * 10.0).collect();
    assert_eq!(times, expected);
    let clients: Vec<&str> = all.iter().take(5).map(|(_, client)| client.as_str()).collect();
    assert_eq!(clients, ["c1", "c2", "c3", "c4", "c1"]);
}

#[test]
fn open_loop_maintains_rate_without_responses() {
    let script = "set cluster.clients=2\nset workload.arrivals={ even = \"100/s\" }
                  set workload.timeout=33ms";
    assert_eq!(collect_invocations(script, 1).len(), 100);
    // The burst makes the client open extra concurrency slots. Once those slots are idle, they must
    // not issue further requests.
    let burst = "set cluster.clients=1\nset workload.arrivals={ even = \"10/s\" }
                 set workload.timeout=150ms
                 set workload.phases=[{ name = \"burst\", at = \"0s\", for = \"100ms\",
                 + arrivals = { even = \"500/s\" } }]
                 n1 ask: reply";
    assert_eq!(collect_invocations(burst, 1).len(), 50 + 9);
}

#[test]
fn open_loop_stops_at_operation_limit() {
    let script = "set cluster.clients=2\nset workload.arrivals={ even = \"100/s\" }
                  set workload.operations=7\n* ask: reply";
    assert_eq!(collect_invocations(script, 1).len(), 7);
}

#[test]
fn poisson_arrivals_have_expected_rate_and_exponential_gaps() {
    let script = "set cluster.clients=5\nset scenario.duration=10s
                  set workload.arrivals={ poisson = \"1000/s\" }\n* ask: reply";
    let all = collect_invocations(script, 3);
    // The tolerance is five standard deviations for an expected count of 10,000.
    assert!(all.len().abs_diff(10_000) < 500, "{}", all.len());
    let gaps: Vec<f64> = all.windows(2).map(|pair| pair[1].0 - pair[0].0).collect();
    for (threshold, share) in [(0.5, 0.606_53), (1.0, 0.367_88), (3.0, 0.049_79)] {
        let longer = gaps.iter().filter(|gap| **gap > threshold).count() as f64 / gaps.len() as f64;
        assert!(
            (longer - share).abs() < 0.02,
            "{longer} of the gaps are longer than {threshold} ms"
        );
    }
}

#[test]
fn phase_overrides_arrival_rate() {
    let script = "set cluster.clients=2\nset workload.arrivals={ even = \"20/s\" }
                  set workload.phases=[{ name = \"rush\", at = \"400ms\", for = \"200ms\",
                  + arrivals = { even = \"200/s\" } }]
                  * ask: reply";
    let all = collect_invocations(script, 1);
    let counts = [
        count_between(&all, 0.0, 400.0),
        count_between(&all, 400.0, 600.0),
        count_between(&all, 600.0, 1e3),
    ];
    assert_eq!(counts, [8, 40, 8]);
}

#[test]
fn phase_can_switch_between_open_and_closed_loop() {
    let phase = |arrivals: &str| {
        format!(
            "set workload.phases=[{{ name = \"p\", at = \"400ms\", for = \"200ms\",
             + arrivals = {arrivals} }}]"
        )
    };
    let closed =
        format!("set cluster.clients=1\n* ask: work 8ms; reply\n{}", phase("{ even = \"50/s\" }"));
    let all = collect_invocations(&closed, 1);
    // The client invokes an operation every 10 ms in the closed loop, and every 20 ms in the
    // open-loop phase.
    assert_eq!(count_between(&all, 0.0, 400.0), 40);
    assert_eq!(count_between(&all, 400.0, 600.0), 10);
    assert_eq!(count_between(&all, 600.0, 1e3), 40);
    let open = format!(
        "set cluster.clients=1\nset workload.arrivals={{ even = \"50/s\" }}
         * ask: work 8ms; reply\n{}",
        phase("\"closed\"")
    );
    let all = collect_invocations(&open, 1);
    assert_eq!(count_between(&all, 0.0, 400.0), 20);
    assert_eq!(count_between(&all, 400.0, 600.0), 20);
    assert_eq!(count_between(&all, 600.0, 1e3), 20);
}

#[test]
fn phase_overrides_operation_mix() {
    let script = "set cluster.clients=1\nset workload.arrivals={ even = \"100/s\" }
                  set workload.phases=[{ name = \"reads\", at = \"500ms\", for = \"500ms\",
                  + mix = { read = 1 } }]
                  * ask: reply";
    let result = run(script);
    let reads = result.transcript.lines().filter(|line| line.contains("invokes Read"));
    let times: Vec<f64> = reads.filter_map(|line| line.split(' ').next()?.parse().ok()).collect();
    assert_eq!(times.len(), 50);
    assert!(times.iter().all(|at| *at >= 500.0));
}
