//! Tests that the progress check detects and classifies deadlock, livelock, starvation and slow
//! responses in the fault-free final phase.

mod locks;

use crate::script;
use expect_test::{Expect, expect};
use locks::Locks;
use squall_engine::run::{Ending, Outcome};
use squall_engine::scenario::Document;
use squall_engine::sim::{Progress, Violation};
use squall_engine::subject::{Planner, ProtocolSubject, Subject};

const SCENARIO: &str = "
    [scenario]
    duration = '3s'
    calm = '2s'
    [cluster]
    nodes = 2
    clients = 2
    [network]
    latency = '1ms'
    [workload]
    timeout = '100ms'
    retry = { attempts = 100, backoff = '1ms' }
    [checks]
    consistency = 'none'
    progress_within = '500ms'
";

fn run_locks(settings: &[&str], seed: u64) -> Outcome {
    let mut document = Document::parse_in_test("locks", SCENARIO, "locks").expect("valid TOML");
    for setting in settings {
        document.set(setting).expect("the key is known");
    }
    let subject = const { &ProtocolSubject::<Locks>::new() };
    let planner = Planner::new(subject, document).unwrap_or_else(|error| panic!("{error}"));
    let plan = planner.plan(seed).expect("planning succeeds");
    subject.run(&plan, None).expect("the plan is valid").outcome
}

fn expect_violation(settings: &[&str]) -> Violation {
    match run_locks(settings, 1).ending {
        Ending::Violated(violation) => violation,
        other => panic!("expected a progress violation, found {other:?}"),
    }
}

#[track_caller]
fn assert_violation_message(settings: &[&str], want: Expect) {
    let violation = expect_violation(settings);
    let message = format!("{}: {}\n", violation.signature(), violation.sentence);
    want.assert_eq(
        &message
            .replace(": ", ":\n")
            .replace("; ", ";\n")
            .replace("ms, ", "ms,\n")
            .replace(", and ", ",\nand "),
    );
}

#[test]
fn ordered_locking_makes_progress() {
    for seed in 0..20 {
        let outcome = run_locks(&[], seed);
        assert_eq!(outcome.ending, Ending::Passed);
        let status = outcome.standings.last().expect("the progress check is enabled");
        assert_eq!(status.name, "progress");
        assert!(matches!(status.progress, Progress::Held(count) if count > 100), "{status:?}");
    }
}

#[test]
fn circular_wait_is_reported_as_deadlock() {
    assert_violation_message(
        &["config.waits=for-ever"],
        expect![[r#"
            progress/deadlock:
            the Read of c1, called at 0.000 ms,
            got no response by 1500.000 ms:
            no node has a message in flight,
            and n1's timer Idle fired 88 times and sent nothing, as did one other
        "#]],
    );
}

#[test]
fn endless_mutual_retry_is_reported_as_livelock() {
    assert_violation_message(
        &["config.waits=politely"],
        expect![[r#"
            progress/livelock:
            the Read of c1, called at 0.000 ms,
            got no response by 1500.000 ms:
            the cluster repeated the same cycle 761 times, in which n1 or n2 (holder) gets Lock (2 times) and gets Refused (2 times)
        "#]],
    );
}

#[test]
fn unserved_client_is_reported_as_starvation() {
    assert_violation_message(
        &["config.waits=for-the-first", "cluster.clients=3"],
        expect![[r#"
            progress/starvation:
            the Read of c3, called at 0.000 ms,
            got no response by 1500.000 ms,
            while 1092 operations of c1, c2 completed
        "#]],
    );
}

#[test]
fn late_response_is_reported_as_slow() {
    assert_violation_message(
        &["config.work=700ms", "cluster.clients=1"],
        expect![[r#"
            progress/slow:
            the Read of c1, called at 704.000 ms,
            completed after 1108ms,
            608ms over the limit of 500ms
        "#]],
    );
}

#[test]
fn aperiodic_traffic_without_responses_is_reported_as_stalled() {
    assert_violation_message(
        &["config.waits=idly"],
        expect![[r#"
        progress/stalled:
        the Read of c1, called at 0.000 ms,
        got no response by 1500.000 ms:
        nodes sent 116 messages meanwhile, with no repeating pattern
    "#]],
    );
}

#[test]
fn operations_with_deadline_after_run_end_are_ignored() {
    let run_with_burst = |at: &str| {
        let phase = format!("{{ name = \"crowd\", at = \"{at}\", for = \"300ms\", ");
        let phases = format!("workload.phases=[{phase} arrivals = {{ even = \"1500/s\" }} }}]");
        run_locks(&["config.waits=for-ever", "workload.arrivals={ even = \"1/s\" }", &phases], 1)
    };
    assert!(matches!(run_with_burst("2400ms").ending, Ending::Violated(_)));
    // Every deadline falls after the end of the run.
    assert_eq!(run_with_burst("2600ms").ending, Ending::Passed);
}

#[test]
fn deadlock_is_detected_when_clients_time_out() {
    let no_retries = ["config.waits=for-ever", "workload.retry.attempts=1"];
    assert_eq!(expect_violation(&no_retries).signature(), "progress/deadlock");
    let few = ["config.waits=for-ever", "workload.retry.attempts=1", "workload.operations=2"];
    assert_eq!(expect_violation(&few).signature(), "progress/deadlock");
    let open = [
        "config.waits=for-ever",
        "workload.retry.attempts=1",
        "workload.arrivals={ even = \"1500/s\" }",
    ];
    assert_eq!(expect_violation(&open).signature(), "progress/deadlock");
}

#[test]
fn reported_wait_spans_consecutive_timed_out_operations() {
    let script = "set scenario.calm=900ms\nset cluster.clients=1\nset workload.timeout=20ms
                  set checks.progress_within=100ms\n* ask: reply
                  fault { name = \"far\", at = \"50ms\", nodes = \"all\", through_calm = true,
                  + for = \"300ms\", pause = {} }";
    let transcript = script::run(script).transcript;
    let last_line = transcript.lines().last().expect("a client waited too long");
    expect![[r#"
        violated progress/slow at #150:
        c1 got no response to any operation from 100.000 ms to 352.000 ms,
        152ms over the limit of 100ms"#]]
    .assert_eq(&last_line.replace(": ", ":\n").replace(", ", ",\n"));
}

#[test]
fn response_to_a_concurrent_operation_ends_the_wait() {
    let script = "set scenario.calm=900ms\nset cluster.clients=1\nset network.loss=25%
                  set workload.arrivals={ even = '200/s' }\nset workload.timeout=99ms
                  set checks.progress_within=200ms\n* ask: reply";
    for seed in 0..5 {
        let outcome = script::run_plan(script::plan(script, seed)).outcome;
        assert_eq!(outcome.ending, Ending::Passed);
        assert!(outcome.stats.unknown > 50, "operations were lost");
    }
}

#[test]
fn lost_operation_does_not_violate_progress() {
    let script = "set scenario.calm=800ms\nset cluster.clients=2\nset network.loss=10%
                  set workload.timeout=20ms\nset checks.progress_within=200ms\n* ask: reply";
    for seed in 0..20 {
        let outcome = script::run_plan(script::plan(script, seed)).outcome;
        assert_eq!(outcome.ending, Ending::Passed);
        assert!(outcome.stats.unknown > 5, "operations were lost");
    }
}

#[test]
fn each_client_reserves_one_operation_for_final_phase() {
    let script = "set scenario.calm=500ms\nset cluster.clients=2\n* ask: reply
                  set workload.operations=5\nset checks.progress_within=100ms";
    let transcript = script::run(script).transcript;
    let invoked: Vec<&str> = transcript.lines().filter(|line| line.contains("invokes")).collect();
    expect![[r#"
        0 c1 invokes Write 1001
        0 c2 invokes Write 1002
        2 c1 invokes Write 2001
        500 c2 invokes Write 2002
        500 c1 invokes Write 3001"#]]
    .assert_eq(&invoked.join("\n"));
}

#[test]
fn progress_check_does_not_change_digest() {
    for waits in ["in-order", "for-ever", "politely", "for-the-first", "idly"] {
        let waits = format!("config.waits={waits}");
        let checked = run_locks(&[&waits], 3);
        let unchecked = run_locks(&[&waits, "checks={ consistency = \"none\" }"], 3);
        assert_eq!(checked.digest, unchecked.digest);
    }
}

#[test]
fn invalid_progress_settings_are_rejected() {
    let validate = |settings: &[&str]| {
        let mut document = Document::parse_in_test("locks.toml", SCENARIO, "locks").expect("TOML");
        settings.iter().for_each(|setting| document.set(setting).expect("the key is known"));
        let planner = Planner::new(const { &ProtocolSubject::<Locks>::new() }, document);
        planner.err().map_or("fine".to_string(), |error| error.to_string())
    };
    let location = "locks.toml:15:";
    assert_eq!(validate(&[]), "fine");
    assert_eq!(
        validate(&["cluster.clients=0"]),
        format!("{location}23: there are no clients whose progress could be checked")
    );
    assert_eq!(
        validate(&["scenario.calm=500ms"]),
        format!("{location}23: 500ms must be shorter than the calm (500ms)")
    );
    assert_eq!(
        validate(&["checks.progress_within=0s"]),
        "--set checks.progress_within: `progress_within` must be longer than 0s"
    );
    assert_eq!(
        validate(&["workload.operations=1"]),
        "--set workload.operations: each of the 2 clients reserves one operation for the calm, \
         but `operations` is 1"
    );
}

/// A client that invokes an operation every 300 ms and abandons it after 20 ms.
const SPARSE_CLIENT: &str = "
    set scenario.calm=990ms\nset cluster.clients=1\nset cluster.nodes=1
    set workload.arrivals={ even = \"200/m\" }\nset workload.timeout=20ms";

fn run_sparse_client(rest: &str) -> script::ScriptRun {
    script::run(&format!("{SPARSE_CLIENT}\nset checks.progress_within=100ms\n{rest}"))
}

/// Returns a script that crashes the only node for the duration `down`, even during the calm.
fn outage(down: &str) -> String {
    let fault = r#"at = "0s", nodes = "n1", through_calm = true"#;
    format!("* ask: reply\nfault {{ {fault}, crash = {{ down = \"{down}\" }} }}")
}

#[test]
fn idle_time_between_operations_is_not_counted() {
    for (down, timeouts) in [("5ms", 1), ("700ms", 3)] {
        let outcome = run_sparse_client(&outage(down)).outcome;
        assert_eq!((outcome.ending, outcome.stats.unknown), (Ending::Passed, timeouts));
    }
}

#[test]
fn waits_add_up_across_idle_time() {
    let run = run_sparse_client(&format!("{}\nset workload.timeout=60ms", outage("400ms")));
    assert_eq!(
        run.outcome.violation().expect("the client waited for 112 ms").sentence,
        "c1 got no response to any operation from 10.000 ms to 602.060 ms, 12ms over the limit of \
         100ms, not counting 480ms of idle time"
    );
}

#[test]
fn client_that_is_mostly_idle_is_still_reported_if_stuck() {
    let run = run_sparse_client("* ask: work 1ms");
    let violation = run.outcome.violation().expect("the node never responds");
    assert_eq!(
        format!("{}: {}", violation.signature(), violation.sentence),
        "progress/deadlock: c1 got no response to any operation from 10.000 ms to 1000.000 ms, nor \
         when it retried after the end of the run: no node has a message in flight, and no timer \
         is set"
    );
    assert_eq!(run.outcome.standings.last().map(|it| it.progress), Some(Progress::Failed));
}

#[test]
fn lost_last_operation_passes_and_its_probes_leave_no_trace() {
    let checked = run_sparse_client(&outage("950ms"));
    let unchecked = script::run(&format!("{SPARSE_CLIENT}\n{}", outage("950ms")));
    assert_eq!((&checked.outcome.ending, checked.outcome.stats.ok), (&Ending::Passed, 0));
    assert_eq!(checked.outcome.digest, unchecked.outcome.digest);
    assert_eq!((checked.transcript, checked.history), (unchecked.transcript, unchecked.history));
}

#[test]
fn probes_last_only_for_the_rest_of_the_limit() {
    // The client has waited for 70 ms at the end, and its probes start at 1000 ms and 1020 ms.
    assert_eq!(run_sparse_client(&outage("1015ms")).outcome.ending, Ending::Passed);
    assert!(run_sparse_client(&outage("1025ms")).outcome.violation().is_some());
}

#[test]
fn operation_abandoned_after_the_limit_is_reported() {
    let run = run_sparse_client(&format!("{}\nset workload.timeout=200ms", outage("5ms")));
    assert_eq!(run.outcome.violation().map(Violation::signature).as_deref(), Some("progress/slow"));
}
