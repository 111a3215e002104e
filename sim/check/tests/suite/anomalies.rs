//! Tests one small history per transaction anomaly, checking the reported anomalies and the
//! strongest isolation levels that still hold.

use expect_test::{Expect, expect};
use squall_check::format::{Format, read};
use squall_check::txn::{
    Assumptions, Level, analyze, from_history, pair_leniently, transactions, verify_anomaly,
};
use squall_check::{
    Budget, History, Key, RegisterTxn, Single, TransactAnswer, TransactOp, TransactStep,
};

/// Analyses the transactions in `script` and compares `anomalies | strongest levels` with `want`.
///
/// Each line is a transaction, `process op; op; …`, with the operations `a key value` (append),
/// `w key value` (write) and `r key value…` (read). Transactions run sequentially and commit,
/// unless the line has a prefix:
/// * `+`: overlaps the previous transaction.
/// * `>`: completes only together with the next transaction that has no `+`.
/// * `!`: aborts.
/// * `?`: has an unknown outcome.
fn assert_anomalies(script: &str, want: Expect) {
    let mut blocks: Vec<(Vec<String>, Vec<String>)> = Vec::new();
    let mut late: Vec<String> = Vec::new();
    for line in script.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let ops = line.trim_start_matches(['+', '>', '!', '?']).trim();
        let prefixes = &line[..line.len() - ops.len()];
        let kind = match (prefixes.contains('!'), prefixes.contains('?')) {
            (true, _) => "fail",
            (_, true) => "info",
            (false, false) => "ok",
        };
        let (process, ops) = ops.split_once(' ').expect("ops");
        let ops: Vec<String> =
            ops.split(';').map(|op| op_to_json(op, script.contains("a "))).collect();
        let entry = |kind: &str| {
            let value = ops.join(",");
            format!(
                r#"{{"index":0,"process":{process},"type":"{kind}","f":"txn","value":[{value}]}}"#
            )
        };
        if !prefixes.contains('+') {
            blocks.push((Vec::new(), std::mem::take(&mut late)));
        }
        let block = blocks.last_mut().expect("the first line cannot start with `+`");
        block.0.push(entry("invoke"));
        match prefixes.contains('>') {
            true => late.push(entry(kind)),
            false => block.1.push(entry(kind)),
        }
    }
    let text: Vec<String> =
        blocks.into_iter().flat_map(|block| [block.0, block.1].concat()).collect();
    let text = text.join("\n");
    let entries = read(text.as_bytes(), Some(Format::Elle)).expect("the history should parse");
    let recording = pair_leniently(entries).expect("the entries should pair up");
    let history = transactions(&recording, Format::Elle).expect("transactions");
    let report = analyze(&history, Assumptions::default(), Budget::default());
    for anomaly in &report.anomalies {
        let proof = verify_anomaly(&history, Assumptions::default(), anomaly);
        proof.unwrap_or_else(|flaw| panic!("{flaw}: {anomaly:?}"));
    }
    crate::isolation_proofs::verify_level_proofs(&history, Assumptions::default(), &report)
        .expect("the orders should verify");
    let kinds: Vec<String> = report.counts_by_kind().keys().map(ToString::to_string).collect();
    let levels: Vec<&str> = report.strongest_levels().into_iter().map(Level::name).collect();
    want.assert_eq(&format!("{} | {}", kinds.join(" "), levels.join(" ")));
}

fn op_to_json(op: &str, lists: bool) -> String {
    let tokens: Vec<&str> = op.split_whitespace().collect();
    match (tokens[0], lists) {
        ("a", _) => format!(r#"["append","{}",{}]"#, tokens[1], tokens[2]),
        ("r", true) => format!(r#"["r","{}",[{}]]"#, tokens[1], tokens[2..].join(",")),
        (name, _) => format!(r#"["{name}","{}",{}]"#, tokens[1], tokens.get(2).unwrap_or(&"null")),
    }
}

#[test]
fn sequential_history_is_strictly_serializable() {
    assert_anomalies("1 a x 1\n2 r x 1; a x 2\n1 r x 1 2", expect![" | strict-serializable"]);
}

#[test]
fn write_cycle_is_g0() {
    assert_anomalies(
        "1 a x 1; a y 2\n+2 a x 3; a y 4\n3 r x 1 3; r y 4 2",
        expect!["G0 non-monotonic-view fractured-read causal-violation prefix-violation | "],
    );
}

#[test]
fn read_dependency_cycle_is_g1c() {
    assert_anomalies(
        "1 a x 1; r y 2\n+2 a y 2; r x 1",
        expect!["G1c prefix-violation | read-uncommitted"],
    );
}

#[test]
fn aborted_read_is_g1a() {
    assert_anomalies("!1 a x 1\n2 r x 1", expect!["G1a | read-uncommitted"]);
}

#[test]
fn intermediate_read_is_g1b() {
    assert_anomalies(
        "1 a x 1; a x 2\n+2 r x 1",
        expect!["G1b G-single-item prefix-violation | read-uncommitted"],
    );
}

#[test]
fn missing_own_append_is_internal_anomaly() {
    assert_anomalies(
        "1 a x 1\n2 r x 1; a x 2; r x 1",
        expect![
            "internal | strong-session-monotonic-atomic-view repeatable-read external-snapshot-isolation"
        ],
    );
}

#[test]
fn concurrent_read_modify_write_is_lost_update() {
    assert_anomalies(
        "1 a x 1\n2 r x 1; a x 2\n+3 r x 1; a x 3\n4 r x 1 2 3",
        expect!["lost-update G-single-item | strong-session-prefix"],
    );
}

#[test]
fn partially_visible_transaction_is_read_skew() {
    assert_anomalies(
        "1 a x 1; a y 2\n+2 r x 1; r y\n3 r x 1; r y 2",
        expect![
            "G-single-item non-monotonic-view fractured-read causal-violation prefix-violation | cursor-stability"
        ],
    );
}

#[test]
fn incompatible_snapshots_are_long_fork() {
    assert_anomalies(
        "1 a x 1\n+2 a y 2\n+3 r x 1; r y\n+4 r x; r y 2",
        expect![
            "G-nonadjacent-item long-fork prefix-violation | strong-session-parallel-snapshot-isolation"
        ],
    );
}

#[test]
fn write_skew_is_g2_item() {
    assert_anomalies(
        "1 r x; a y 1\n+2 r y; a x 2\n3 r x 2; r y 1",
        expect!["G2-item | strong-session-snapshot-isolation"],
    );
}

#[test]
fn stale_snapshot_violates_only_real_time_order() {
    assert_anomalies(
        "1 a x 1\n2 r x\n3 r x 1",
        expect!["G-single-item-realtime | strong-session-serializable"],
    );
}

#[test]
fn missing_own_session_write_violates_session_order() {
    assert_anomalies(
        "1 a x 1\n1 r x\n3 r x 1",
        expect![
            "G-single-item-process G-single-item-realtime fractured-read-process causal-violation-process prefix-violation-process | strong-session-monotonic-atomic-view serializable"
        ],
    );
}

/// The process starts further transactions while an earlier one is still pending, as a client does
/// after a timeout.
#[test]
fn pending_transaction_may_commit_out_of_session_order() {
    let write = |key, value| TransactStep::Write { key: Key(key), value };
    let read = |key| TransactStep::Read { key: Key(key) };
    let response = |found: &[u64]| TransactAnswer::<Single> {
        found: found.iter().copied().map(Some).collect(),
    };
    let mut history = History::default();
    history.complete(3, TransactOp(vec![write(0, 5), write(1, 9)]), response(&[]), 1, 2);
    history.add_pending(1, TransactOp(vec![write(0, 6)]), 3);
    history.complete(1, TransactOp(vec![read(0)]), response(&[5]), 4, 5);
    history.complete(2, TransactOp(vec![read(0), read(1)]), response(&[6, 9]), 6, 7);
    let history = from_history::<RegisterTxn>(&history);
    let report = analyze(&history, Assumptions::default(), Budget::default());
    assert_eq!(report.strongest_levels(), [Level::StrictSerializable], "{:?}", report.anomalies);
}

#[test]
fn repeated_list_element_is_reported_as_duplicate() {
    assert_anomalies("1 a x 1\n2 r x 1 1", expect!["duplicate-elements | "]);
}

#[test]
fn conflicting_list_orders_are_reported_as_incompatible() {
    assert_anomalies(
        "1 a x 1\n+2 a x 2\n3 r x 1 2\n4 r x 2 1",
        expect!["incompatible-order | read-uncommitted"],
    );
}

#[test]
fn append_to_aborted_write_is_dirty_update() {
    assert_anomalies(
        "!1 a x 1\n2 a x 2\n3 r x 1 2",
        expect!["dirty-update G1a | read-uncommitted"],
    );
}

#[test]
fn detects_lost_update_on_registers() {
    assert_anomalies(
        "1 w x 1\n2 r x 1; w x 2\n+3 r x 1; w x 3",
        expect!["lost-update G2-item | strong-session-prefix"],
    );
}

#[test]
fn writes_reordered_within_session_are_g0_process() {
    assert_anomalies(
        "1 a x 2\n1 a x 1\n2 r x 1 2",
        expect![
            "G0-process G0-realtime non-monotonic-view-process fractured-read-process causal-violation-process prefix-violation-process | serializable"
        ],
    );
}

#[test]
fn writes_violating_real_time_order_are_g0_realtime() {
    assert_anomalies(
        "1 a x 2\n2 a x 1\n3 r x 1 2",
        expect!["G0-realtime | strong-session-serializable"],
    );
}

#[test]
fn reading_later_write_of_same_session_is_g1c_process() {
    assert_anomalies(
        "1 r x 1\n1 a x 1",
        expect![
            "G1c-process G1c-realtime non-monotonic-view-process fractured-read-process causal-violation-process prefix-violation-process | serializable"
        ],
    );
}

#[test]
fn reading_later_write_is_g1c_realtime() {
    assert_anomalies("1 r x 1\n2 a x 1", expect!["G1c-realtime | strong-session-serializable"]);
}

#[test]
fn detects_g_nonadjacent_cycle_with_process_edges() {
    assert_anomalies(
        "?1 a x 1\n+?2 a y 1\n+3 r x 1\n+4 r y 1\n3 r y\n+4 r x",
        expect![
            "G-single-item-realtime G-nonadjacent-item-process prefix-violation-process | strong-session-parallel-snapshot-isolation serializable"
        ],
    );
}

#[test]
fn detects_g_nonadjacent_cycle_with_realtime_edges() {
    assert_anomalies(
        "?1 a x 1\n+?2 a y 1\n+3 r x 1\n+>4 r y 1; r x\n5 r y",
        expect!["G-nonadjacent-item-realtime | strong-session-serializable"],
    );
}

#[test]
fn detects_g2_item_cycle_with_process_edge() {
    assert_anomalies(
        ">2 a x 1; r y\n+1 a y 1\n1 r x",
        expect![
            "G2-item-process G2-item-realtime | strong-session-snapshot-isolation serializable"
        ],
    );
}

#[test]
fn detects_g2_item_cycle_with_realtime_edge() {
    assert_anomalies(
        ">2 a x 1; r y\n+1 a y 1\n3 r x",
        expect!["G2-item-realtime | strong-session-serializable"],
    );
}

#[test]
fn partially_visible_transaction_is_fractured_read() {
    assert_anomalies(
        "1 a x 1; a y 2\n+2 r y; r x 1\n3 r x 1; r y 2",
        expect![
            "G-single-item fractured-read causal-violation prefix-violation | strong-session-monotonic-atomic-view cursor-stability"
        ],
    );
}

#[test]
fn missing_transitive_dependency_is_causal_violation() {
    assert_anomalies(
        "1 a x 1\n+2 r x 1; a y 2\n+3 r y 2; r x\n4 r x 1; r y 2",
        expect![
            "G-single-item causal-violation prefix-violation | strong-session-read-atomic cursor-stability"
        ],
    );
}

#[test]
fn detects_read_of_unwritten_element() {
    assert_anomalies("1 a x 1\n2 r x 1 9", expect!["unwritten-read | read-uncommitted"]);
}

#[test]
fn reading_own_later_append_is_future_read() {
    assert_anomalies("1 r x 1; a x 1", expect!["future-read | read-uncommitted"]);
}

#[test]
fn detects_cyclic_version_order() {
    assert_anomalies(
        "1 r x 1; w x 2\n+2 r x 2; w x 1",
        expect!["cyclic-versions G1c prefix-violation | "],
    );
}

#[test]
fn detects_non_serializable_register_history() {
    assert_anomalies(
        "1 w x 1; w y 1\n+2 w x 2; w y 2\n+3 r x 1; r y 2",
        expect![
            "fractured-read causal-violation not-repeatable-read | strong-session-monotonic-atomic-view cursor-stability"
        ],
    );
}

#[test]
fn detects_write_skew_on_registers() {
    assert_anomalies(
        "1 r x; w y 1\n+2 r y; w x 2\n3 r x 2; r y 1",
        expect!["G2-item | strong-session-snapshot-isolation"],
    );
}

#[test]
fn contradictory_observed_write_orders_are_causal_violation() {
    assert_anomalies(
        "1 w x 1\n+2 w x 2\n+3 r x 1; w z 3\n+4 r x 2; w u 4\n+5 r z 3; r x 2\n+6 r u 4; r x 1",
        expect!["causal-violation | strong-session-read-atomic cursor-stability"],
    );
}
