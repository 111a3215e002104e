//! Tests the verifier for commit orders, which prove that a history satisfies an isolation level.

use squall_check::Budget;
use squall_check::format::{Format, read};
use squall_check::txn::{
    Assume, Level, LevelVerdict, OrderFlaw, Report, Transactions, TxnOrder, analyze,
    pair_leniently, transactions, verify_level,
};

/// Checks that every satisfied level has a commit order that the verifier accepts, and that the
/// verifier accepts no reported order for a violated level.
pub(crate) fn prove(history: &Transactions, assume: Assume, report: &Report) -> Result<(), String> {
    for &(level, verdict) in &report.levels {
        match verdict {
            LevelVerdict::Ok => {
                let order = report.order(level).ok_or_else(|| format!("{level} has no order"))?;
                verify_level(history, assume, level, order)
                    .map_err(|flaw| format!("order {order:?} for {level} is invalid: {flaw}"))?;
            }
            LevelVerdict::Violated => {
                let wrong = |order: &&TxnOrder| verify_level(history, assume, level, order).is_ok();
                if let Some(order) = report.orders.iter().find(wrong) {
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
fn history(lines: &str) -> Transactions {
    let lists = lines.contains("a.");
    let mut entries: Vec<(u64, String)> = Vec::new();
    for (process, line) in lines.lines().map(str::trim).enumerate() {
        let words: Vec<&str> = line.split(' ').collect();
        let ops: Vec<String> = words[2].split(',').map(|op| json(op, lists)).collect();
        for (kind, at) in [("invoke", words[0]), ("ok", words[1])] {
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

fn json(op: &str, lists: bool) -> String {
    let words: Vec<&str> = op.split('.').collect();
    match (words[0], lists) {
        ("a", _) => format!(r#"["append","{}",{}]"#, words[1], words[2]),
        ("r", true) => format!(r#"["r","{}",[{}]]"#, words[1], words[2..].join(",")),
        (name, _) => format!(r#"["{name}","{}",{}]"#, words[1], words.get(2).unwrap_or(&"null")),
    }
}

/// Asserts the verifier's result for the order `commits`, which holds 1-based transaction numbers.
fn check(lines: &str, level: Level, commits: &[u32], want: Result<(), OrderFlaw>) {
    let commits = commits.iter().map(|id| id - 1).collect();
    let order = TxnOrder { level, commits, snapshots: Vec::new() };
    assert_eq!(verify_level(&history(lines), Assume::default(), level, &order), want, "{lines}");
}

/// Like `assert_order_result`, but with snapshots, each given as the number of commits that precede
/// it.
fn check_snapshots(
    lines: &str,
    level: Level,
    (commits, snapshots): (&[u32], &[u32]),
    want: Result<(), OrderFlaw>,
) {
    let commits = commits.iter().map(|id| id - 1).collect();
    let order = TxnOrder { level, commits, snapshots: snapshots.to_vec() };
    assert_eq!(verify_level(&history(lines), Assume::default(), level, &order), want, "{lines}");
}

#[test]
fn an_order_has_every_committed_transaction_once() {
    let lines = "1 2 a.x.1\n3 4 r.x.1";
    check(lines, Level::Serializable, &[1, 2], Ok(()));
    check(lines, Level::Serializable, &[1], Err(OrderFlaw::Missing(1)));
    check(lines, Level::Serializable, &[1, 2, 2], Err(OrderFlaw::Misplaced(1)));
    check(lines, Level::Serializable, &[1, 2, 9], Err(OrderFlaw::Misplaced(8)));
    check(lines, Level::Serializable, &[2, 1], Err(OrderFlaw::Misread(1)));
}

#[test]
fn a_strict_order_agrees_with_time() {
    let lines = "1 2 a.x.1\n3 4 r.y\n5 6 r.x.1";
    check(lines, Level::StrictSerializable, &[1, 2, 3], Ok(()));
    check(lines, Level::StrictSerializable, &[2, 1, 3], Err(OrderFlaw::Late(0)));
    check(lines, Level::StrongSessionSerializable, &[2, 1, 3], Ok(()));
}

#[test]
fn snapshots_are_whole_and_the_first_to_commit_wins() {
    let skew = "1 5 r.x,a.y.1\n2 6 r.y,a.x.1";
    check_snapshots(skew, Level::Snapshot, (&[1, 2], &[0, 0]), Ok(()));
    check_snapshots(skew, Level::Snapshot, (&[1, 2], &[0, 1]), Err(OrderFlaw::Misread(1)));
    check_snapshots(skew, Level::Snapshot, (&[1, 2], &[1, 0]), Err(OrderFlaw::Misplaced(0)));
    check(skew, Level::Serializable, &[1, 2], Err(OrderFlaw::Misread(1)));
    let lost = "1 5 r.x,a.x.1\n2 6 r.x,a.x.2";
    check_snapshots(lost, Level::Prefix, (&[1, 2], &[0, 0]), Ok(()));
    check_snapshots(lost, Level::Snapshot, (&[1, 2], &[0, 0]), Err(OrderFlaw::Conflict(1)));
    check(lost, Level::CursorStability, &[1, 2], Err(OrderFlaw::Conflict(1)));
    check(lost, Level::Causal, &[1, 2], Ok(()));
}

#[test]
fn weak_levels_see_what_they_have_to() {
    let skew = "1 9 a.x.1,a.y.1\n2 8 r.x.1,r.y";
    check(skew, Level::CursorStability, &[1, 2], Ok(()));
    check(skew, Level::CursorStability, &[2, 1], Err(OrderFlaw::Misread(1)));
    check(skew, Level::MonotonicAtomicView, &[1, 2], Err(OrderFlaw::Misread(1)));
    let late = "1 9 a.x.1,a.y.1\n2 8 r.y,r.x.1";
    check(late, Level::MonotonicAtomicView, &[1, 2], Ok(()));
    check(late, Level::ReadAtomic, &[1, 2], Err(OrderFlaw::Misread(1)));
    let cause = "1 9 a.x.1\n2 8 r.x.1,a.y.1\n3 7 r.y.1,r.x";
    check(cause, Level::ReadAtomic, &[1, 2, 3], Ok(()));
    check(cause, Level::Causal, &[1, 2, 3], Err(OrderFlaw::Misread(2)));
    let fork = "1 9 a.x.1\n2 8 a.y.1\n3 7 r.x.1,r.y\n4 6 r.x,r.y.1";
    check(fork, Level::ParallelSnapshot, &[1, 2, 3, 4], Ok(()));
    check_snapshots(
        fork,
        Level::Prefix,
        (&[1, 3, 2, 4], &[0, 1, 2, 3]),
        Err(OrderFlaw::Misread(3)),
    );
}

#[test]
fn versions_are_read_in_the_order_of_their_commits() {
    let lines = "1 9 a.x.1\n2 8 a.x.2\n3 7 r.x.2.1";
    check(lines, Level::ReadUncommitted, &[2, 1, 3], Ok(()));
    check(lines, Level::ReadUncommitted, &[1, 2, 3], Err(OrderFlaw::Misread(2)));
    let register = "1 9 w.x.1\n2 8 r.x.1,w.x.2";
    check(register, Level::ReadUncommitted, &[1, 2], Ok(()));
    check(register, Level::ReadUncommitted, &[2, 1], Err(OrderFlaw::Late(1)));
}

#[test]
fn keys_that_follow_time_make_versions_follow_it() {
    let registers = history("1 2 w.x.1\n3 4 w.x.2\n5 9 r.x.1");
    let assume = Assume { linearizable_keys: true, ..Assume::default() };
    let accepted = |assume, commits: &[u32]| {
        let commits = commits.iter().map(|id| id - 1).collect();
        let order = TxnOrder { level: Level::Serializable, commits, snapshots: Vec::new() };
        verify_level(&registers, assume, Level::Serializable, &order)
    };
    assert_eq!(accepted(Assume::default(), &[2, 1, 3]), Ok(()));
    assert_eq!(accepted(assume, &[2, 1, 3]), Err(OrderFlaw::Late(0)));
}

#[test]
fn a_judgement_names_an_order() {
    let skew = history("1 5 r.x,a.y.1\n2 6 r.y,a.x.1");
    let report = analyze(&skew, Assume::default(), Budget::default());
    let order = report.order(Level::Snapshot).expect("snapshot isolation should hold");
    assert_eq!(order.level, Level::StrongSessionSnapshot);
    assert_eq!(order.snapshots, [0, 0], "both snapshots should be empty");
    assert!(report.order(Level::Serializable).is_none(), "write skew is not serializable");
}
