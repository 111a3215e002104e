//! Tests the verifier for commit orders, which prove that a history satisfies an isolation level.

use squall_check::Budget;
use squall_check::format::{Format, read};
use squall_check::txn::{
    Assumptions, Level, LevelVerdict, OrderFlaw, Report, Transactions, TxnOrder, analyze,
    pair_leniently, transactions, verify_anomaly, verify_level,
};

/// Verifies the commit orders in `report`. A satisfied isolation level must have an order that the
/// verifier accepts. For a violated level, the verifier must reject every reported order.
pub(crate) fn verify_level_proofs(
    history: &Transactions,
    assume: Assumptions,
    report: &Report,
) -> Result<(), String> {
    for &(level, verdict) in &report.levels {
        match verdict {
            LevelVerdict::Ok => {
                let order =
                    report.witness_order(level).ok_or_else(|| format!("{level} has no order"))?;
                verify_level(history, assume, level, order)
                    .map_err(|flaw| format!("order {order:?} for {level} is invalid: {flaw}"))?;
            }
            LevelVerdict::Violated => {
                let is_accepted =
                    |order: &&TxnOrder| verify_level(history, assume, level, order).is_ok();
                if let Some(order) = report.orders.iter().find(is_accepted) {
                    return Err(format!("{level} is violated, but order {order:?} verifies"));
                }
            }
            LevelVerdict::Undecided => {}
        }
    }
    Ok(())
}

/// Parses one transaction per line, each from a separate process, in the format `start end op,op`.
/// List operations are `a.key.element` and `r.key.element.element`; register operations are
/// `w.key.value` and `r.key.value`.
fn parse_transactions(lines: &str) -> Transactions {
    let lists = lines.contains("a.");
    let mut entries: Vec<(u64, String)> = Vec::new();
    for (process, line) in lines.lines().map(str::trim).enumerate() {
        let fields: Vec<&str> = line.split(' ').collect();
        let ops: Vec<String> = fields[2].split(',').map(|op| op_to_json(op, lists)).collect();
        for (kind, at) in [("invoke", fields[0]), ("ok", fields[1])] {
            let entry = format!(
                r#"{{"index":0,"process":{process},"type":"{kind}","f":"txn","value":[{}]}}"#,
                ops.join(",")
            );
            entries.push((at.parse().expect("a timestamp"), entry));
        }
    }
    entries.sort();
    let text: Vec<String> = entries.into_iter().map(|entry| entry.1).collect();
    let text = text.join("\n");
    let entries = read(text.as_bytes(), Some(Format::Elle)).expect("the history should parse");
    let recording = pair_leniently(entries).expect("the entries should pair up");
    transactions(&recording, Format::Elle).expect("transactions")
}

fn op_to_json(op: &str, lists: bool) -> String {
    let fields: Vec<&str> = op.split('.').collect();
    match (fields[0], lists) {
        ("a", _) => format!(r#"["append","{}",{}]"#, fields[1], fields[2]),
        ("r", true) => format!(r#"["r","{}",[{}]]"#, fields[1], fields[2..].join(",")),
        (name, _) => format!(r#"["{name}","{}",{}]"#, fields[1], fields.get(2).unwrap_or(&"null")),
    }
}

/// Asserts that verifying the commit order `commits` returns `want`. Transactions are numbered
/// from 1.
fn assert_order_result(lines: &str, level: Level, commits: &[u32], want: Result<(), OrderFlaw>) {
    let commits = commits.iter().map(|id| id - 1).collect();
    let order = TxnOrder { level, commits, snapshots: Vec::new() };
    assert_eq!(
        verify_level(&parse_transactions(lines), Assumptions::default(), level, &order),
        want,
        "{lines}"
    );
}

/// Like `assert_order_result`, but also specifies each transaction's snapshot. A snapshot is given
/// as the number of commits that precede it.
fn assert_snapshot_order_result(
    lines: &str,
    level: Level,
    (commits, snapshots): (&[u32], &[u32]),
    want: Result<(), OrderFlaw>,
) {
    let commits = commits.iter().map(|id| id - 1).collect();
    let order = TxnOrder { level, commits, snapshots: snapshots.to_vec() };
    assert_eq!(
        verify_level(&parse_transactions(lines), Assumptions::default(), level, &order),
        want,
        "{lines}"
    );
}

#[test]
fn anomalies_verify_if_a_transaction_misses_its_own_write() {
    for lines in [
        "1 2 w.x.1,r.x.4,w.x.2\n3 4 w.x.3,w.x.4,w.x.5\n5 6 r.x.5",
        "1 2 r.x,w.x.1\n3 4 r.x.1,w.x.2\n5 6 w.x.3,r.x.3,r.x.1",
        "1 2 w.x.1,r.x.2\n3 4 r.x,r.x\n5 6 r.x.1,w.x.2",
        "1 2 w.x.1,r.x.2,r.x\n3 4 r.x\n5 6 w.x.2",
    ] {
        let (history, assume) = (parse_transactions(lines), Assumptions::default());
        let report = analyze(&history, assume, Budget::default());
        assert!(report.anomalies.len() > 1, "{lines}");
        for anomaly in &report.anomalies {
            assert_eq!(verify_anomaly(&history, assume, anomaly), Ok(()), "{lines}: {anomaly:?}");
        }
    }
}

#[test]
fn order_must_contain_each_committed_transaction_once() {
    let lines = "1 2 a.x.1\n3 4 r.x.1";
    assert_order_result(lines, Level::Serializable, &[1, 2], Ok(()));
    assert_order_result(lines, Level::Serializable, &[1], Err(OrderFlaw::Missing(1)));
    assert_order_result(lines, Level::Serializable, &[1, 2, 2], Err(OrderFlaw::Misplaced(1)));
    assert_order_result(lines, Level::Serializable, &[1, 2, 9], Err(OrderFlaw::Misplaced(8)));
    assert_order_result(lines, Level::Serializable, &[2, 1], Err(OrderFlaw::Misread(1)));
}

#[test]
fn strict_serializable_order_must_respect_real_time() {
    let lines = "1 2 a.x.1\n3 4 r.y\n5 6 r.x.1";
    assert_order_result(lines, Level::StrictSerializable, &[1, 2, 3], Ok(()));
    assert_order_result(lines, Level::StrictSerializable, &[2, 1, 3], Err(OrderFlaw::Late(0)));
    assert_order_result(lines, Level::StrongSessionSerializable, &[2, 1, 3], Ok(()));
}

#[test]
fn verifier_enforces_snapshot_reads_and_first_committer_wins() {
    let skew = "1 5 r.x,a.y.1\n2 6 r.y,a.x.1";
    assert_snapshot_order_result(skew, Level::Snapshot, (&[1, 2], &[0, 0]), Ok(()));
    assert_snapshot_order_result(
        skew,
        Level::Snapshot,
        (&[1, 2], &[0, 1]),
        Err(OrderFlaw::Misread(1)),
    );
    assert_snapshot_order_result(
        skew,
        Level::Snapshot,
        (&[1, 2], &[1, 0]),
        Err(OrderFlaw::Misplaced(0)),
    );
    assert_order_result(skew, Level::Serializable, &[1, 2], Err(OrderFlaw::Misread(1)));
    let lost = "1 5 r.x,a.x.1\n2 6 r.x,a.x.2";
    assert_snapshot_order_result(lost, Level::Prefix, (&[1, 2], &[0, 0]), Ok(()));
    assert_snapshot_order_result(
        lost,
        Level::Snapshot,
        (&[1, 2], &[0, 0]),
        Err(OrderFlaw::Conflict(1)),
    );
    assert_order_result(lost, Level::CursorStability, &[1, 2], Err(OrderFlaw::Conflict(1)));
    assert_order_result(lost, Level::Causal, &[1, 2], Ok(()));
}

#[test]
fn verifier_enforces_visibility_rules_of_weak_levels() {
    let skew = "1 9 a.x.1,a.y.1\n2 8 r.x.1,r.y";
    assert_order_result(skew, Level::CursorStability, &[1, 2], Ok(()));
    assert_order_result(skew, Level::CursorStability, &[2, 1], Err(OrderFlaw::Misread(1)));
    assert_order_result(skew, Level::MonotonicAtomicView, &[1, 2], Err(OrderFlaw::Misread(1)));
    let late = "1 9 a.x.1,a.y.1\n2 8 r.y,r.x.1";
    assert_order_result(late, Level::MonotonicAtomicView, &[1, 2], Ok(()));
    assert_order_result(late, Level::ReadAtomic, &[1, 2], Err(OrderFlaw::Misread(1)));
    let cause = "1 9 a.x.1\n2 8 r.x.1,a.y.1\n3 7 r.y.1,r.x";
    assert_order_result(cause, Level::ReadAtomic, &[1, 2, 3], Ok(()));
    assert_order_result(cause, Level::Causal, &[1, 2, 3], Err(OrderFlaw::Misread(2)));
    let fork = "1 9 a.x.1\n2 8 a.y.1\n3 7 r.x.1,r.y\n4 6 r.x,r.y.1";
    assert_order_result(fork, Level::ParallelSnapshot, &[1, 2, 3, 4], Ok(()));
    assert_snapshot_order_result(
        fork,
        Level::Prefix,
        (&[1, 3, 2, 4], &[0, 1, 2, 3]),
        Err(OrderFlaw::Misread(3)),
    );
}

#[test]
fn commit_order_must_match_observed_version_order() {
    let lines = "1 9 a.x.1\n2 8 a.x.2\n3 7 r.x.2.1";
    assert_order_result(lines, Level::ReadUncommitted, &[2, 1, 3], Ok(()));
    assert_order_result(lines, Level::ReadUncommitted, &[1, 2, 3], Err(OrderFlaw::Misread(2)));
    let register = "1 9 w.x.1\n2 8 r.x.1,w.x.2";
    assert_order_result(register, Level::ReadUncommitted, &[1, 2], Ok(()));
    assert_order_result(register, Level::ReadUncommitted, &[2, 1], Err(OrderFlaw::Late(1)));
}

#[test]
fn assuming_linearizable_keys_orders_versions_by_real_time() {
    let registers = parse_transactions("1 2 w.x.1\n3 4 w.x.2\n5 9 r.x.1");
    let assume = Assumptions { linearizable_keys: true, ..Assumptions::default() };
    let accepted = |assume, commits: &[u32]| {
        let commits = commits.iter().map(|id| id - 1).collect();
        let order = TxnOrder { level: Level::Serializable, commits, snapshots: Vec::new() };
        verify_level(&registers, assume, Level::Serializable, &order)
    };
    assert_eq!(accepted(Assumptions::default(), &[2, 1, 3]), Ok(()));
    assert_eq!(accepted(assume, &[2, 1, 3]), Err(OrderFlaw::Late(0)));
}

#[test]
fn report_includes_order_for_satisfied_level() {
    let skew = parse_transactions("1 5 r.x,a.y.1\n2 6 r.y,a.x.1");
    let report = analyze(&skew, Assumptions::default(), Budget::default());
    let order = report.witness_order(Level::Snapshot).expect("snapshot isolation should hold");
    assert_eq!(order.level, Level::StrongSessionSnapshot);
    assert_eq!(order.snapshots, [0, 0], "both snapshots should be empty");
    assert!(report.witness_order(Level::Serializable).is_none(), "write skew is not serializable");
}
