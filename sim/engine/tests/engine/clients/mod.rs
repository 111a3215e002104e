//! Tests of simulated clients: request timing, redirects, timeouts, retries and the recorded
//! history.

mod arrivals;
mod clocks;
mod final_reads;
mod leases;

use crate::script::{ScriptRun, plan, run_plan};
use expect_test::{Expect, expect};
use squall_check::{Completion, History, RegisterAnswer, RegisterOp};
use squall_engine::plan::{Plan, PlannedOperation};
use squall_engine::units::Span;

/// Builds a plan with one list of `(time in ms, value)` writes per client. A write without a time
/// starts when the previous write has completed.
fn plan_with_writes(script: &str, lists: &[&[(Option<u64>, u64)]]) -> Plan {
    let script = format!("set cluster.clients={}\n{script}", lists.len());
    let mut plan = plan(&script, 1);
    let planned_write = |(at, value): &(Option<u64>, u64)| PlannedOperation {
        at: at.map(Span::millis),
        not_before: None,
        operation: serde_json::json!({ "write": value }),
    };
    plan.operations =
        Some(lists.iter().map(|list| list.iter().map(planned_write).collect()).collect());
    plan
}

#[track_caller]
fn assert_client_transcript(script: &str, lists: &[&[(Option<u64>, u64)]], expected: Expect) {
    let ScriptRun { transcript, history, .. } = run_plan(plan_with_writes(script, lists));
    let text: Vec<String> = history.operations.iter().map(format_operation).collect();
    expected.assert_eq(&format!("{transcript}{}\n", text.join(", ")));
}

fn format_operation(operation: &squall_check::Operation<RegisterOp, RegisterAnswer>) -> String {
    let completion = match &operation.completion {
        Completion::Ok { at, answer } => format!("{answer} #{at}"),
        Completion::Failed { at } => format!("failed #{at}"),
        Completion::Unknown => "unknown".to_string(),
    };
    format!("{} {} #{} {completion}", operation.process, operation.operation, operation.invoked)
}

/// Returns two lists of history positions. The first has all invocations. The second has all
/// invocations and completions, and is sorted.
fn history_positions<O, A>(history: &History<O, A>) -> (Vec<u64>, Vec<u64>) {
    let invoked: Vec<u64> = history.operations.iter().map(|operation| operation.invoked).collect();
    let completed = history.operations.iter().filter_map(|operation| match operation.completion {
        Completion::Ok { at, .. } | Completion::Failed { at } => {
            assert!(at > operation.invoked, "an operation must complete after its invocation");
            Some(at)
        }
        Completion::Unknown => None,
    });
    let mut all: Vec<u64> = invoked.iter().copied().chain(completed).collect();
    all.sort();
    (invoked, all)
}

#[test]
fn history_positions_are_strictly_increasing() {
    let result = crate::laws::run_recorded(crate::laws::busy_plan(5));
    let (invoked, all) = history_positions(&result.history);
    assert!(invoked.len() > 50);
    assert!(invoked.is_sorted_by(|previous, next| previous < next), "{invoked:?}");
    assert!(all.is_sorted_by(|previous, next| previous < next), "{all:?}");
}

#[test]
fn response_completes_operation_and_starts_next() {
    assert_client_transcript(
        "* ask: reply",
        &[&[(None, 1), (None, 2)]],
        expect![[r#"
        0 c1 invokes Write 1
        1 n1 gets ask Write 1 from c1
        2 c1 gets tell 1 from n1
        2 c1 invokes Write 2
        3 n1 gets ask Write 2 from c1
        4 c1 gets tell 2 from n1
        c1 Write 1 #4 ok #6, c1 Write 2 #7 ok #9
    "#]],
    );
}

#[test]
fn response_can_mark_operation_failed_or_unknown() {
    assert_client_transcript(
        "n1 ask: fail",
        &[&[(None, 1)]],
        expect![[r#"
        0 c1 invokes Write 1
        1 n1 gets ask Write 1 from c1
        2 c1 gets tell 1 from n1
        c1 Write 1 #4 failed #6
    "#]],
    );
    assert_client_transcript(
        "n1 ask: unknown",
        &[&[(None, 1)]],
        expect![[r#"
        0 c1 invokes Write 1
        1 n1 gets ask Write 1 from c1
        2 c1 gets tell 1 from n1
        c1 Write 1 #4 unknown
    "#]],
    );
}

#[test]
fn timeout_marks_operation_unknown_and_starts_next() {
    assert_client_transcript(
        "set workload.timeout=20ms",
        &[&[(None, 1), (None, 2)]],
        expect![[r#"
        0 c1 invokes Write 1
        1 n1 gets ask Write 1 from c1
        20 c1 times out
        20 c1 invokes Write 2
        21 n1 gets ask Write 2 from c1
        40 c1 times out
        c1 Write 1 #4 unknown, c1 Write 2 #7 unknown
    "#]],
    );
}

#[test]
fn client_follows_and_remembers_redirect() {
    // The scripted protocol routes a write of the value 1000 to the node in `Cluster::last`. The
    // destination of that write therefore shows whether the client remembered the redirect.
    assert_client_transcript(
        "n1 ask: refer n2
         n2 ask: reply",
        &[&[(None, 1), (None, 1000)]],
        expect![[r#"
            0 c1 invokes Write 1
            1 n1 gets ask Write 1 from c1
            2 c1 gets tell 1 from n1
            2 c1 retries
            3 n2 gets ask Write 1 from c1
            4 c1 gets tell 1 from n2
            4 c1 invokes Write 1000
            5 n2 gets ask Write 1000 from c1
            6 c1 gets tell 2 from n2
            c1 Write 1 #4 ok #9, c1 Write 1000 #10 ok #12
        "#]],
    );
}

#[test]
fn redirect_without_target_retries_after_backoff() {
    assert_client_transcript(
        "set workload.timeout=25ms
         set workload.retry={ attempts = 1, backoff = \"10ms..20ms\" }
         n1 ask: refer",
        &[&[(None, 1)]],
        expect![[r#"
            0 c1 invokes Write 1
            1 n1 gets ask Write 1 from c1
            2 c1 gets tell 1 from n1
            12 c1 retries
            13 n1 gets ask Write 1 from c1
            14 c1 gets tell 1 from n1
            24 c1 retries
            25 n1 gets ask Write 1 from c1
            25 c1 times out
            26 c1 gets tell 1 from n1
            c1 Write 1 #4 unknown
        "#]],
    );
}

#[test]
fn redirect_loop_ends_at_timeout() {
    let script = "set workload.timeout=500ms
                  n1 ask: refer n2
                  n2 ask: refer n1";
    let result = run_plan(plan_with_writes(script, &[&[(None, 1)]]));
    let requests = result.transcript.matches("gets ask").count();
    assert_eq!(requests, 17, "{}", result.transcript);
    assert!(result.transcript.contains("500 c1 times out"));
}

#[test]
fn late_response_to_earlier_attempt_completes_operation() {
    assert_client_transcript(
        "set workload.timeout=10ms
         set workload.retry={ attempts = 3, backoff = \"1ms..2ms\" }
         n1 ask: work 12ms; reply",
        &[&[(None, 1)]],
        expect![[r#"
            0 c1 invokes Write 1
            1 n1 gets ask Write 1 from c1
            10 c1 times out
            10.683 c1 retries
            13 n1 sends tell to c1
            13 n1 gets ask Write 1 from c1
            14 c1 gets tell 1 from n1
            25 n1 sends tell to c1
            26 c1 gets tell 1 from n1
            c1 Write 1 #4 ok #10
        "#]],
    );
}

#[test]
fn response_to_timed_out_operation_is_ignored() {
    assert_client_transcript(
        "set workload.timeout=10ms
         n1 ask: work 15ms; reply first",
        &[&[(None, 1), (None, 2)]],
        expect![[r#"
            0 c1 invokes Write 1
            1 n1 gets ask Write 1 from c1
            10 c1 times out
            10 c1 invokes Write 2
            16 n1 sends tell to c1
            16 n1 gets ask Write 2 from c1
            17 c1 gets tell 1 from n1
            20 c1 times out
            31 n1 sends tell to c1
            32 c1 gets tell 1 from n1
            c1 Write 1 #4 unknown, c1 Write 2 #7 unknown
        "#]],
    );
}

#[test]
fn retries_use_exponential_backoff_with_full_jitter() {
    let script = "set workload.timeout=10ms
                  set workload.retry={ attempts = 4, backoff = \"8ms..12ms\" }";
    let mut waits = [Vec::new(), Vec::new(), Vec::new()];
    for seed in 0..200 {
        let mut plan = plan_with_writes(script, &[&[(None, 1)]]);
        plan.seed = seed;
        let transcript = run_plan(plan).transcript;
        let times_of = |pattern: &str| -> Vec<f64> {
            let lines = transcript.lines().filter(|line| line.contains(pattern));
            lines.filter_map(|line| line.split(' ').next()?.parse().ok()).collect()
        };
        let (timeouts, retries) = (times_of("times out"), times_of("retries"));
        assert_eq!((timeouts.len(), retries.len()), (4, 3), "{transcript}");
        let pairs = waits.iter_mut().zip(timeouts.iter().zip(&retries));
        pairs.for_each(|(waits, (timeout, retry))| waits.push(retry - timeout));
    }
    for (waits, max_wait) in waits.iter().zip([8.0, 12.0, 12.0]) {
        let mean = waits.iter().sum::<f64>() / 200.0;
        assert!(waits.iter().all(|wait| (0.0..=max_wait + 0.001).contains(wait)), "{waits:?}");
        assert!((mean / max_wait - 0.5).abs() < 0.11, "mean wait {mean} of {max_wait}");
    }
}

#[test]
fn timed_operation_does_not_wait_for_previous_operation() {
    assert_client_transcript(
        "* ask: work 30ms; reply",
        &[&[(Some(10), 1), (Some(20), 2)]],
        expect![[r#"
        10 c1 invokes Write 1
        11 n1 gets ask Write 1 from c1
        20 c1 invokes Write 2
        41 n1 sends tell to c1
        41 n1 gets ask Write 2 from c1
        42 c1 gets tell 1 from n1
        71 n1 sends tell to c1
        72 c1 gets tell 1 from n1
        c1 Write 1 #4 ok #9, c1.2 Write 2 #6 ok #11
    "#]],
    );
}

#[test]
fn untimed_operation_starts_after_previous_completes() {
    assert_client_transcript(
        "* ask: reply",
        &[&[(Some(10), 1), (None, 2), (Some(50), 3), (None, 4)]],
        expect![[r#"
            10 c1 invokes Write 1
            11 n1 gets ask Write 1 from c1
            12 c1 gets tell 1 from n1
            12 c1 invokes Write 2
            13 n1 gets ask Write 2 from c1
            14 c1 gets tell 2 from n1
            50 c1 invokes Write 3
            51 n1 gets ask Write 3 from c1
            52 c1 gets tell 3 from n1
            52 c1 invokes Write 4
            53 n1 gets ask Write 4 from c1
            54 c1 gets tell 4 from n1
            c1 Write 1 #4 ok #6, c1 Write 2 #7 ok #9, c1 Write 3 #10 ok #12, c1 Write 4 #13 ok #15
        "#]],
    );
}

#[test]
fn stale_timeout_does_not_start_next_operation_early() {
    assert_client_transcript(
        "set workload.timeout=20ms
         * ask: reply",
        &[&[(None, 1), (Some(60), 2)]],
        expect![[r#"
            0 c1 invokes Write 1
            1 n1 gets ask Write 1 from c1
            2 c1 gets tell 1 from n1
            60 c1 invokes Write 2
            61 n1 gets ask Write 2 from c1
            62 c1 gets tell 2 from n1
            c1 Write 1 #4 ok #6, c1 Write 2 #7 ok #9
        "#]],
    );
}

#[test]
fn concurrent_operations_get_separate_process_ids() {
    assert_client_transcript(
        "* ask: work 5ms; reply",
        &[&[(Some(1), 1), (Some(2), 2), (Some(20), 3)]],
        expect![[r#"
            1 c1 invokes Write 1
            2 n1 gets ask Write 1 from c1
            2 c1 invokes Write 2
            7 n1 sends tell to c1
            7 n1 gets ask Write 2 from c1
            8 c1 gets tell 1 from n1
            12 n1 sends tell to c1
            13 c1 gets tell 1 from n1
            20 c1 invokes Write 3
            21 n1 gets ask Write 3 from c1
            26 n1 sends tell to c1
            27 c1 gets tell 2 from n1
            c1 Write 1 #4 ok #9, c1.2 Write 2 #6 ok #11, c1 Write 3 #12 ok #15
        "#]],
    );
}
