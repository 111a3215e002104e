//! Tests of transaction histories that write the same value twice or write the initial value.

use crate::commit_orders::{LEVELS, format_history, generate_small_history, satisfies_axioms};
use expect_test::expect;
use squall_check::command::{CheckOptions, check};
use squall_check::format::{Datum, Format, read};
use squall_check::txn::{
    Anomaly, AnomalyFlaw, AnomalyKind, Assumptions, CycleScope, Edge, EdgeKind, Isolation, Level,
    LevelVerdict, Report, Transactions, TxnGenerator, TxnOp, TxnOutcome, analyze, check_level,
    pair_leniently, transactions, verify_anomaly, verify_level,
};
use squall_check::{Budget, SplitMix64};

/// Converts a script of serial transactions to Jepsen's EDN format. Each transaction has the form
/// `process type ops`, and transactions are separated by semicolons.
fn script_to_edn(script: &str) -> String {
    let mut text = String::new();
    for line in script.split(';').map(str::trim) {
        let [process, kind, ops] = line.splitn(3, ' ').collect::<Vec<_>>()[..] else {
            panic!("expected `process type ops`, found `{line}`")
        };
        for kind in ["invoke", kind] {
            text += &format!("{{:process {process}, :type :{kind}, :f :txn, :value [{ops}]}}\n");
        }
    }
    text
}

fn parse_history(script: &str) -> Transactions {
    let text = script_to_edn(script);
    let entries = read(text.as_bytes(), None).expect("valid EDN");
    transactions(&pair_leniently(entries).expect("valid entries"), Format::Edn).expect("valid ops")
}

/// Returns the output of `squall check --verify` for the script.
fn check_output(script: &str, options: CheckOptions) -> String {
    let (mut out, options) = (Vec::new(), CheckOptions { verify: true, ..options });
    match check(script_to_edn(script).as_bytes(), &options, &mut out, &mut Vec::new(), None) {
        Ok(_) => String::from_utf8(out).expect("the output is UTF-8"),
        Err(error) => error.to_string(),
    }
}

/// Analyses the history and asserts that the verifier accepts every anomaly and order in the
/// report.
fn analyze_and_verify(history: &Transactions, name: &str) -> Report {
    let report = analyze(history, Assumptions::default(), Budget::default());
    for anomaly in &report.anomalies {
        let proof = verify_anomaly(history, Assumptions::default(), anomaly);
        let is_accepted = matches!(proof, Ok(()) | Err(AnomalyFlaw::Undecided));
        assert!(is_accepted, "{name}: {proof:?}: {anomaly:?} {}", format_history(history));
    }
    crate::isolation_proofs::verify_level_proofs(history, Assumptions::default(), &report)
        .unwrap_or_else(|problem| panic!("{name}: {problem} {}", format_history(history)));
    report
}

const STRICT_SERIALIZABLE_OUTPUT: &str = "strongest level that holds: strict-serializable\n\
                      proof: accepted, an order for strict-serializable\n";

#[test]
fn serial_histories_with_repeated_values_are_strictly_serializable() {
    for script in [
        "0 ok [:w :x 1]; 0 ok [:r :x 1]; 0 ok [:w :x 1]",
        "0 ok [:w :x 1]; 0 ok [:r :x 1]; 0 fail [:w :x 1]",
        "0 info [:w :x 1]; 1 ok [:r :x 1]; 1 info [:w :x 1]",
        "0 ok [:w :x 1]; 0 ok [:r :x 1]; 0 ok [:w :x 1] [:w :x 2]",
        "0 ok [:w :x 1]; 0 ok [:r :x 1] [:w :x 2]; 0 ok [:r :x 2] [:w :x 1]; 0 ok [:r :x 1] [:w :x 3]",
        "0 ok [:r :x nil]; 0 ok [:w :x 1]; 0 ok [:w :x nil] [:r :x nil]; 0 ok [:r :x nil]",
        "0 fail [:append :x 1]; 0 ok [:append :x 1]; 0 ok [:r :x [1]]",
        "0 ok [:append :x 1]; 0 ok [:append :x 2] [:append :x 1]; 0 ok [:r :x [1 2 1]]",
        "0 info [:append :x 1]; 1 ok [:r :x [1]]; 1 ok [:append :x 1]",
    ] {
        assert_eq!(
            check_output(script, CheckOptions::default()),
            STRICT_SERIALIZABLE_OUTPUT,
            "{script}"
        );
    }
}

#[test]
fn initial_value_may_be_written_again() {
    let options = CheckOptions { initial: Datum::parse("{:x 0}").ok(), ..Default::default() };
    assert_eq!(
        check_output("0 ok [:r :x 0]; 0 fail [:w :x 0]; 0 ok [:w :x 0]", options),
        STRICT_SERIALIZABLE_OUTPUT
    );
}

#[test]
fn string_nil_is_distinct_from_initial_value() {
    let history = parse_history("0 ok [:w :x \"nil\"]; 0 ok [:r :x nil]");
    assert_eq!(
        analyze_and_verify(&history, "nil").verdict_for(Level::StrictSerializable),
        LevelVerdict::Violated
    );
}

#[test]
fn anomaly_is_reported_if_all_candidate_writers_imply_it() {
    for (script, kind) in [
        ("0 fail [:w :x 1]; 0 fail [:w :x 1]; 1 ok [:r :x 1]", AnomalyKind::G1a),
        ("0 fail [:w :x 1]; 0 ok [:w :x 1] [:w :x 2]; 1 ok [:r :x 1]", AnomalyKind::G1b),
        (
            "0 ok [:w :x 1]; 0 ok [:w :x 1]; 0 fail [:w :y 2]; 1 ok [:r :x 1] [:r :y 2]",
            AnomalyKind::G1a,
        ),
        ("0 ok [:w :x 1]; 0 ok [:w :x 1]; 1 ok [:w :x 2] [:r :x 1]", AnomalyKind::Internal),
        (
            "0 fail [:w :x 1]; 0 ok [:w :x 1]; 1 ok [:r :x 1] [:w :x 2]; 2 ok [:r :x 1] [:w :x 3]",
            AnomalyKind::LostUpdate,
        ),
        ("0 fail [:append :x 1]; 0 ok [:append :x 1]; 1 ok [:r :x [1 1]]", AnomalyKind::G1a),
        (
            "0 ok [:append :x 1]; 0 ok [:append :x 1]; 1 ok [:r :x [1 1 1]]",
            AnomalyKind::DuplicateElements,
        ),
        (
            "0 ok [:append :x 1] [:append :x 2]; 0 ok [:append :x 3]; 1 ok [:r :x [2 1 3]]",
            AnomalyKind::CyclicVersions,
        ),
        ("0 ok [:r :x []] [:r :x [1]] [:append :x 1]", AnomalyKind::FutureRead),
    ] {
        let report = analyze_and_verify(&parse_history(script), script);
        assert!(
            report.counts_by_kind().contains_key(&kind),
            "{script}: {:?}",
            report.counts_by_kind()
        );
    }
}

const STALE_READ_SCRIPT: &str = "0 ok [:w :x 1]; 0 ok [:w :x 1]; 0 ok [:w :x 2]; 0 ok [:r :x 1]";

#[test]
fn level_is_violated_if_all_candidate_writers_violate_it() {
    let options = CheckOptions { level: Some("causal".to_string()), ..Default::default() };
    expect![[r#"
        causal: violated
        strongest level that holds: strong-session-monotonic-atomic-view, serializable
        not strong-session-read-atomic: not-strong-session-read-atomic: T1 (c0, line 1), T2 (c0, line 3), T3 (c0, line 5), T4 (c0, line 7): whichever write each read observed, strong-session-read-atomic is violated by fractured-read-process (1 is written to x 2 times).
          T1: x:=1
          T2: x:=1
          T3: x:=2
          T4: x=1
        anomalies: not-strong-session-read-atomic (1), not-strict-serializable (1)
        proof: accepted, evidence of 2 anomalies and an order for strong-session-monotonic-atomic-view, serializable
    "#]].assert_eq(&check_output(STALE_READ_SCRIPT, options));
}

#[test]
fn undecided_verdict_reports_repeated_value() {
    let level = Some("causal".to_string());
    let text = check_output(
        STALE_READ_SCRIPT,
        CheckOptions { level, budget: Budget(1), ..Default::default() },
    );
    assert!(text.starts_with("causal: undecided\n"), "{text}");
    assert!(text.contains("1 is written to x 2 times"), "{text}");
}

#[test]
fn explicit_version_order_may_repeat_values() {
    let script = "0 ok [:w :x 1]; 0 ok [:w :x 2]; 0 ok [:w :x 1]; 0 ok [:r :x 1]";
    let check_with_versions = |versions: &str| {
        let (versions, level) = (Datum::parse(versions).ok(), Level::StrictSerializable);
        let level = Some(level.to_string());
        check_output(script, CheckOptions { versions, level, ..Default::default() })
    };
    assert!(check_with_versions("{:x [1 2 1]}").starts_with("strict-serializable: ok\n"));
    assert!(check_with_versions("{:x [1 1 2]}").starts_with("strict-serializable: violated\n"));
    assert!(
        check_with_versions("{:x [1 2]}")
            .contains("x = 1 was committed more often than it is listed")
    );
}

#[test]
fn verifier_rejects_anomaly_with_ambiguous_writer() {
    let assert_rejected = |script: &str, kind, txns: &[u32], cycle: &[Edge]| {
        let (txns, cycle) = (txns.to_vec(), cycle.to_vec());
        let anomaly = Anomaly { kind, txns, cycle, sentence: String::new() };
        let proof = verify_anomaly(&parse_history(script), Assumptions::default(), &anomaly);
        assert!(proof.is_err_and(|flaw| flaw != AnomalyFlaw::Undecided), "{script}");
    };
    let start = "0 ok [:w :x 1]; 0 ok [:r :x 1]";
    assert_rejected(&format!("{start}; 0 fail [:w :x 1]"), AnomalyKind::G1a, &[1, 2], &[]);
    assert_rejected(&format!("{start}; 0 ok [:w :x 1] [:w :x 2]"), AnomalyKind::G1b, &[1, 2], &[]);
    assert_rejected(&format!("{start} [:w :x 1]"), AnomalyKind::FutureRead, &[1, 1], &[]);
    let updates = format!("{start} [:w :x 1]; 0 ok [:r :x 1] [:w :x 2]");
    assert_rejected(&updates, AnomalyKind::LostUpdate, &[1, 2], &[]);
    let session =
        Edge { from: 1, to: 2, kind: EdgeKind::Process, key: None, before: None, after: None };
    let kind = EdgeKind::WriteRead;
    let read = Edge { from: 2, to: 1, kind, key: Some(0), before: Some(0), after: None };
    let kind = AnomalyKind::G1c(CycleScope::Process);
    assert_rejected(&format!("{start}; 0 ok [:w :x 1]"), kind, &[2, 1], &[read, session]);
    let appends = "0 ok [:append :x 1]; 0 ok [:append :x 1]; 0 ok [:r :x [1 1]]";
    assert_rejected(appends, AnomalyKind::DuplicateElements, &[0, 1], &[]);
    assert_rejected(appends, AnomalyKind::DuplicateElements, &[2], &[]);
}

/// Reduces every value modulo `modulus`. If `zero_is_nil` is true, a register value of 0 becomes
/// `nil`.
fn reduce_values_modulo(history: &mut Transactions, modulus: u32, zero_is_nil: bool) {
    for op in history.txns.iter_mut().flat_map(|txn| &mut txn.ops) {
        match op {
            TxnOp::Append { value, .. } | TxnOp::Write { value, .. } => *value %= modulus,
            TxnOp::Read { value: Some(read), .. } => {
                *read =
                    read.map(|value| value % modulus).filter(|&value| !zero_is_nil || value != 0);
            }
            TxnOp::List { values: Some(list), .. } => list.iter_mut().for_each(|it| *it %= modulus),
            TxnOp::Read { .. } | TxnOp::List { .. } => {}
        }
    }
    history.values = (0..modulus).map(|value| value.to_string()).collect();
    if zero_is_nil {
        history.values[0] = String::from("nil");
    }
}

/// Generates a small history with only two or three distinct values. For odd seeds, some
/// transactions are aborted or have an unknown outcome.
fn generate_history_with_repeats(seed: u64, lists: bool) -> Transactions {
    let mut rng = SplitMix64::new(seed);
    let mut history = generate_small_history(seed, lists);
    reduce_values_modulo(&mut history, 2 + rng.below(2), !lists && rng.below(2) == 0);
    for txn in history.txns.iter_mut().filter(|_| seed % 2 == 1) {
        txn.outcome = match rng.below(6) {
            0 => TxnOutcome::Aborted,
            1 => TxnOutcome::Unknown,
            _ => continue,
        };
        txn.completed = None;
        for op in &mut txn.ops {
            match op {
                TxnOp::Read { value, .. } => *value = None,
                TxnOp::List { values, .. } => *values = None,
                TxnOp::Append { .. } | TxnOp::Write { .. } => {}
            }
        }
    }
    history
}

/// Enumerates every way to match each read of `history` to a write that it may have read from. Each
/// matching is returned as a history with distinct values. Returns `None` if there are too many
/// matchings.
fn enumerate_attributions(history: &Transactions) -> Option<Vec<Transactions>> {
    let mut distinct = history.clone();
    // Every write is given a new, distinct value, which is its index in this list. Each entry holds
    // the write's key and original value. Values that were read but never written come after all
    // writes.
    let mut writes: Vec<(u32, u32)> = Vec::new();
    for op in distinct.txns.iter_mut().flat_map(|txn| &mut txn.ops) {
        if let TxnOp::Append { key, value } | TxnOp::Write { key, value } = op {
            writes.push((*key, *value));
            *value = writes.len() as u32 - 1;
        }
    }
    distinct.values = (0..writes.len() + 3).map(|value| value.to_string()).collect();
    let sources = |key: u32, value: u32| -> Vec<u32> {
        let found: Vec<u32> =
            (0..writes.len() as u32).filter(|&it| writes[it as usize] == (key, value)).collect();
        if found.is_empty() { vec![writes.len() as u32 + value] } else { found }
    };
    let mut all = vec![distinct];
    for (id, txn) in history.txns.iter().enumerate() {
        for (index, op) in txn.ops.iter().enumerate() {
            let reads: Vec<TxnOp> = match *op {
                TxnOp::Read { key, value: Some(read) } => {
                    let nil = history.values[0] == "nil" && writes.contains(&(key, 0));
                    let written = read.or(nil.then_some(0)).map(|value| sources(key, value));
                    let written = written.into_iter().flatten().map(Some);
                    let values = written.chain(read.is_none().then_some(None));
                    values.map(|value| TxnOp::Read { key, value: Some(value) }).collect()
                }
                TxnOp::List { key, values: Some(ref list) } => {
                    let mut lists = vec![Vec::new()];
                    for &value in list {
                        lists = extend_lists(&lists, &sources(key, value));
                    }
                    lists.into_iter().map(|list| TxnOp::List { key, values: Some(list) }).collect()
                }
                _ => continue,
            };
            if all.len() * reads.len() > 64 {
                return None;
            }
            let with = |history: &Transactions, read: &TxnOp| {
                let mut history = history.clone();
                history.txns[id].ops[index] = read.clone();
                history
            };
            all = all.iter().flat_map(|it| reads.iter().map(move |read| with(it, read))).collect();
        }
    }
    Some(all)
}

/// Returns every list that can be formed by appending one unused element of `sources` to one of
/// `lists`. If a list already contains all of `sources`, the first source is appended again.
fn extend_lists(lists: &[Vec<u32>], sources: &[u32]) -> Vec<Vec<u32>> {
    let mut longer = Vec::new();
    for list in lists {
        let unused: Vec<u32> = sources.iter().copied().filter(|it| !list.contains(it)).collect();
        let next = if unused.is_empty() { &sources[..1] } else { &unused };
        longer.extend(next.iter().map(|&source| [&list[..], &[source]].concat()));
    }
    longer
}

/// Compares the checker with a brute-force search over all ways to match reads to writes. The
/// checker must accept an isolation level exactly when at least one matching satisfies it.
fn compare_with_brute_force(lists: bool) {
    let (mut held, mut violated, mut undecided) = (0, 0, 0);
    for seed in 0..crate::history_count(600) {
        let history = generate_history_with_repeats(seed, lists);
        let Some(attributions) = enumerate_attributions(&history) else { continue };
        let analyze_history =
            |it: &Transactions| analyze(it, Assumptions::default(), Budget::default());
        let reports: Vec<Report> = attributions.iter().map(analyze_history).collect();
        let report = analyze_and_verify(&history, &format!("seed {seed}"));
        let all_committed = history.committed_count() == history.txns.len();
        for level in Level::ALL {
            let verdict = report.verdict_for(level);
            let context =
                || format!("seed {seed}: {level} is {verdict:?}: {}", format_history(&history));
            let any_report_has =
                |verdict| reports.iter().any(|report| report.verdict_for(level) == verdict);
            let any_undecided = any_report_has(LevelVerdict::Undecided);
            match verdict {
                LevelVerdict::Ok => {
                    assert!(any_report_has(LevelVerdict::Ok) || any_undecided, "{}", context())
                }
                LevelVerdict::Violated => {
                    assert!(!any_report_has(LevelVerdict::Ok), "{}", context())
                }
                LevelVerdict::Undecided => assert!(any_undecided, "{}", context()),
            }
            if level as u64 == seed % Level::ALL.len() as u64 {
                let single_level =
                    check_level(&history, level, Assumptions::default(), Budget::default());
                assert!(single_level.verdict == verdict || any_undecided, "{}", context());
            }
            let has_axioms = LEVELS.contains(&level) && level.covers(Level::ReadAtomic);
            if all_committed && has_axioms && verdict != LevelVerdict::Undecided {
                let mut all = attributions.iter().zip(&reports);
                let holds = all.any(|(history, report)| satisfies_axioms(history, report, level));
                assert_eq!(verdict == LevelVerdict::Ok, holds, "{}", context());
            }
            if attributions.len() > 1 {
                held += u32::from(verdict == LevelVerdict::Ok);
                violated += u32::from(verdict == LevelVerdict::Violated);
                undecided += u32::from(verdict == LevelVerdict::Undecided);
            }
        }
    }
    println!("ambiguous histories: {held} held, {violated} violated, {undecided} undecided");
    assert!(held > 1000 && violated > 200 && undecided * 50 < held);
}

#[test]
fn registers_with_repeated_values_agree_with_brute_force() {
    compare_with_brute_force(false);
}

#[test]
fn lists_with_repeated_values_agree_with_brute_force() {
    compare_with_brute_force(true);
}

#[test]
fn long_histories_with_repeats_satisfy_generated_isolation_level() {
    for (lists, isolation, level) in [
        (false, Isolation::StrictSerializable, Level::StrictSerializable),
        (false, Isolation::Snapshot, Level::ReadCommitted),
        (false, Isolation::ReadCommitted, Level::ReadCommitted),
        (true, Isolation::StrictSerializable, Level::StrictSerializable),
        (true, Isolation::Snapshot, Level::StrongSessionSnapshot),
    ] {
        let generator = TxnGenerator {
            clients: 4,
            transactions: 200,
            lists,
            isolation,
            ..TxnGenerator::default()
        };
        let mut history = generator.generate();
        reduce_values_modulo(&mut history, 5, !lists);
        let result = check_level(&history, level, Assumptions::default(), Budget::default());
        assert_eq!(result.verdict, LevelVerdict::Ok, "{generator:?}: {:?}", result.against);
        let order = result.order.expect("a satisfied level has a witness order");
        assert_eq!(
            verify_level(&history, Assumptions::default(), level, &order),
            Ok(()),
            "{generator:?}"
        );
    }
}
