//! Tests of `squall check`, which checks externally recorded histories.

use super::fixture_protocol::catalogue;
use super::harness::{TempDir, run_cli_with_input, run_squall};
use expect_test::{Expect, expect};

const STALE_READ_HISTORY: &str = "\
{:process 0, :type :invoke, :f :write, :value 5}
{:process 0, :type :ok, :f :write, :value 5}
{:process 1, :type :invoke, :f :write, :value 7}
{:process 1, :type :ok, :f :write, :value 7}
{:process 0, :type :invoke, :f :read, :value nil}
{:process 0, :type :ok, :f :read, :value 5}
";

const VALID_HISTORY: &str = "\
{:process 0, :type :invoke, :f :write, :value 5}
{:process 0, :type :ok, :f :write, :value 5}
{:process 1, :type :invoke, :f :read, :value nil}
{:process 1, :type :ok, :f :read, :value 5}
";

const WRITE_SKEW_HISTORY: &str = r#"
{"index":0,"type":"invoke","process":0,"f":"txn","value":[["r","x",null],["append","y",1]]}
{"index":1,"type":"invoke","process":1,"f":"txn","value":[["r","y",null],["append","x",2]]}
{"index":2,"type":"ok","process":0,"f":"txn","value":[["r","x",[]],["append","y",1]]}
{"index":3,"type":"ok","process":1,"f":"txn","value":[["r","y",[]],["append","x",2]]}
"#;

/// Runs `squall check` with `input` on stdin. Compares its stdout, stderr and exit code with a
/// snapshot, in which stderr lines start with `!`.
fn assert_check_output(arguments: &str, input: &str, want: Expect) {
    let output = run_cli_with_input(&catalogue(), &format!("check {arguments}"), input);
    let stderr: String = output.err.lines().map(|line| format!("! {line}\n")).collect();
    want.assert_eq(&format!("{}{stderr}exit {}\n", output.out, output.exit));
}

#[test]
fn checks_history_from_stdin() {
    assert_check_output(
        "-",
        VALID_HISTORY,
        expect![[r#"
        linearizable as kv
        ! read as Jepsen EDN: 2 operations, 0 pending, ordered by line
        exit 0
    "#]],
    );
    assert_check_output(
        "- --model register --verify",
        STALE_READ_HISTORY,
        expect![[r#"
            not linearizable as register: stale-read: c0 read 5, but c1's write of 7 had completed at line 4, before that read began at line 5.
            offending operation: c0  lines 5–6  Read → 5
            possible states before: 7
            operations with no valid order (minimal set):
              c0  lines 1–2  Write 5 → ok
              c1  lines 3–4  Write 7 → ok
              c0  lines 5–6  Read → 5
            proof: accepted
            ! read as Jepsen EDN: 3 operations, 0 pending, ordered by line
            exit 1
        "#]],
    );
}

#[test]
fn stale_read_satisfies_weaker_consistency_levels() {
    assert_check_output(
        "- --level sequential",
        STALE_READ_HISTORY,
        expect![[r#"
        sequential as kv
        ! read as Jepsen EDN: 3 operations, 0 pending, ordered by line
        exit 0
    "#]],
    );
    assert_check_output(
        "- --level read-your-writes",
        STALE_READ_HISTORY,
        expect![[r#"
        read-your-writes as kv
        ! read as Jepsen EDN: 3 operations, 0 pending, ordered by line
        exit 0
    "#]],
    );
}

#[test]
fn checks_transactions_against_isolation_levels() {
    assert_check_output(
        "-",
        WRITE_SKEW_HISTORY,
        expect![[r#"
        strongest level that holds: strong-session-snapshot-isolation
        not repeatable-read: G2-item: T1 (c0, line 2, index 0) read the initial value of x, which T2 replaced with 2; T2 (c1, line 3, index 1) read the initial value of y, which T1 replaced with 1
        anomalies: G2-item (2)
        ! read as Elle JSON: 2 transactions, 0 pending, ordered by line
        exit 1
    "#]],
    );
    assert_check_output(
        "- --level snapshot-isolation",
        WRITE_SKEW_HISTORY,
        expect![[r#"
        snapshot-isolation: ok
        strongest level that holds: strong-session-snapshot-isolation
        not repeatable-read: G2-item: T1 (c0, line 2, index 0) read the initial value of x, which T2 replaced with 2; T2 (c1, line 3, index 1) read the initial value of y, which T1 replaced with 1
        anomalies: G2-item (2)
        ! read as Elle JSON: 2 transactions, 0 pending, ordered by line
        exit 0
    "#]],
    );
    assert_check_output(
        "- --level sequential",
        WRITE_SKEW_HISTORY,
        expect![[r#"
        ! squall: standard input: unknown level `sequential` for transactions; expected one of read-uncommitted, read-committed, monotonic-atomic-view, strong-session-monotonic-atomic-view, read-atomic, strong-session-read-atomic, cursor-stability, causal, prefix, strong-session-prefix, parallel-snapshot-isolation, strong-session-parallel-snapshot-isolation, repeatable-read, external-snapshot-isolation, snapshot-isolation, strong-session-snapshot-isolation, serializable, strong-session-serializable, strict-serializable
        exit 2
    "#]],
    );
    assert_check_output(
        "- --level serializable",
        STALE_READ_HISTORY,
        expect![[r#"
        ! squall: standard input: unknown level `serializable` for operations; expected one of linearizable, sequential, causal, pram, read-your-writes, monotonic-reads, monotonic-writes, writes-follow-reads, converged
        exit 2
    "#]],
    );
}

#[test]
fn exhausted_budget_exits_as_undecided() {
    assert_check_output(
        "- --budget 0",
        STALE_READ_HISTORY,
        expect![[r#"
        undecided whether linearizable as kv: 0 steps were not enough; raise the limit with --budget
        ! read as Jepsen EDN: 3 operations, 0 pending, ordered by line
        exit 4
    "#]],
    );
}

#[test]
fn json_output_has_version_kind_and_verdict() {
    let output = run_cli_with_input(&catalogue(), "check - --json", STALE_READ_HISTORY);
    let data: serde_json::Value = serde_json::from_str(&output.out).expect("valid JSON");
    assert_eq!((data["version"].as_u64(), data["kind"].as_str()), (Some(1), Some("check")));
    assert_eq!((data["verdict"].as_str(), output.exit), (Some("violated"), 1));
}

#[test]
fn invalid_history_or_option_gives_specific_error() {
    let bad = VALID_HISTORY.replacen(":ok", ":okay", 1);
    assert_check_output(
        "-",
        &bad,
        expect![[r#"
            ! squall: standard input:2: field `type`: expected invoke, ok, fail or info, found `okay`
            exit 2
        "#]],
    );
    assert_check_output(
        "- --format edm",
        VALID_HISTORY,
        expect![[r#"
        ! squall: no format named `edm`; did you mean `edn`?
        exit 2
    "#]],
    );
    assert_check_output(
        "- --model registr",
        VALID_HISTORY,
        expect![[r#"
        ! squall: no model named `registr`; did you mean `register`?
        exit 2
    "#]],
    );
    assert_check_output(
        "- --level serialisable",
        VALID_HISTORY,
        expect![[r#"
        ! squall: no level named `serialisable`; did you mean `serializable`?
        exit 2
    "#]],
    );
    assert_check_output(
        "-",
        "what is this",
        expect![[r#"
        ! squall: standard input: not a history in a known format (squall, edn, jepsen-log, porcupine-kv, elle, awdit)
        exit 2
    "#]],
    );
}

#[test]
fn reports_missing_arguments_and_files() {
    assert_check_output(
        "",
        "",
        expect![[r#"
        ! squall: the following required arguments were not provided: <FILE|DIR|->
        exit 2
    "#]],
    );
    assert_check_output(
        "no-such-file",
        "",
        expect![[r#"
        ! squall: cannot read no-such-file: there is no such file
        exit 2
    "#]],
    );
    assert_check_output(
        "- --root .",
        "",
        expect![[r#"
        ! squall: the following required arguments were not provided: --verdicts <FILE.csv>
        exit 2
    "#]],
    );
    let dir = TempDir::new("bad-history");
    let path = dir.write_file("bad.edn", VALID_HISTORY.replacen(":ok", ":okay", 1));
    let output = run_squall(&format!("check {path}"));
    let message = output.err.strip_prefix(&format!("squall: {path}"));
    assert_eq!(
        message,
        Some(":2: field `type`: expected invoke, ok, fail or info, found `okay`\n")
    );
}

#[test]
fn convergent_is_alias_for_converged_level() {
    let check_at_level = |level: &str| {
        let output = run_cli_with_input(
            &catalogue(),
            &format!("check - --model register --level {level}"),
            VALID_HISTORY,
        );
        (output.exit, output.out, output.err)
    };
    assert_eq!(check_at_level("convergent"), check_at_level("converged"));
    assert_eq!(check_at_level("convergent").0, 0);
}

#[test]
fn html_flag_writes_report() {
    let dir = TempDir::new("page");
    let path = dir.write_file("stale.edn", STALE_READ_HISTORY);
    let page = dir.path().join("out.html");
    let output = run_squall(&format!("check {path} --html {}", page.display()));
    assert_eq!(output.exit, 1, "{}", output.err);
    let page = std::fs::read_to_string(page).expect("file was written");
    assert!(page.starts_with("<!doctype html>") && page.contains("class=\"bad\""));
    let output = run_squall(&format!("check {path} --html {}/no/out.html", dir.path().display()));
    assert_eq!(output.exit, 2);
    assert!(output.err.ends_with("/no/out.html: no such directory\n"), "{}", output.err);
}

/// Runs `squall check` and compares its output with a snapshot. `DIR` is a placeholder for the
/// directory's path in both the arguments and the output.
fn assert_check_output_in_dir(dir: &TempDir, arguments: &str, want: Expect) {
    let path = dir.path().display().to_string();
    let output = run_squall(&format!("check {arguments}").replace("DIR", &path));
    let stderr: String = output.err.lines().map(|line| format!("! {line}\n")).collect();
    let transcript = format!("{}{stderr}exit {}\n", output.out, output.exit);
    want.assert_eq(&transcript.replace(&path, "DIR"));
}

#[test]
fn checks_each_file_in_directory() {
    let dir = TempDir::new("histories");
    dir.write_file("fresh.edn", VALID_HISTORY);
    dir.write_file("notes.txt", "what is this");
    assert_check_output_in_dir(
        &dir,
        "DIR",
        expect![[r#"
        DIR/fresh.edn: linearizable as kv in 0.0ns
        DIR/notes.txt: not a history in a known format (squall, edn, jepsen-log, porcupine-kv, elle, awdit)
        2 files: 1 ok, 0 violated, 0 undecided, 1 unreadable, in 0.0ns
        exit 2
    "#]],
    );
    dir.write_file("stale.edn", STALE_READ_HISTORY);
    assert_check_output_in_dir(
        &dir,
        "DIR",
        expect![[r#"
        DIR/fresh.edn: linearizable as kv in 0.0ns
        DIR/notes.txt: not a history in a known format (squall, edn, jepsen-log, porcupine-kv, elle, awdit)
        DIR/stale.edn: not linearizable as kv: stale-read: c0 read 5, but c1's write of 7 had completed at line 4, before that read began at line 5. in 0.0ns
        3 files: 1 ok, 1 violated, 0 undecided, 1 unreadable, in 0.0ns
        exit 1
    "#]],
    );
    assert_check_output_in_dir(
        &dir,
        "DIR --json",
        expect![[r#"
        {"file":"DIR/fresh.edn","kind":"file","seconds":0.0,"verdict":"ok","version":1}
        {"file":"DIR/notes.txt","kind":"unreadable","problem":"DIR/notes.txt: not a history in a known format (squall, edn, jepsen-log, porcupine-kv, elle, awdit)","version":1}
        {"file":"DIR/stale.edn","kind":"file","seconds":0.0,"verdict":"violated","version":1}
        {"all":3,"kind":"summary","ok":1,"seconds":0.0,"undecided":0,"unreadable":1,"version":1,"violated":1}
        exit 1
    "#]],
    );
    assert_check_output_in_dir(
        &dir,
        "DIR --html DIR/out.html",
        expect![[r#"
        ! squall: --html shows one history: name one file
        exit 2
    "#]],
    );
}

#[test]
fn compares_verdicts_with_expected_csv() {
    let dir = TempDir::new("table");
    dir.write_file("fresh.edn", VALID_HISTORY);
    dir.write_file("stale.edn", STALE_READ_HISTORY);
    dir.write_file(
        "right.csv",
        "file,model,verdict\nfresh.edn,kv,ok\nstale.edn,register,illegal\n",
    );
    dir.write_file("wrong.csv", "file,level,valid\nstale.edn,linearizable,true\ngone.edn,,true\n");
    dir.write_file("odd.csv", "file,verdict\nfresh.edn,maybe\n");
    assert_check_output_in_dir(
        &dir,
        "DIR --verdicts DIR/right.csv",
        expect![[r#"
        2 verdicts: 2 as expected, 0 not (0 undecided), 0 unreadable, in 0.0ns
        exit 0
    "#]],
    );
    assert_check_output_in_dir(
        &dir,
        "--verdicts DIR/right.csv",
        expect![[r#"
        2 verdicts: 2 as expected, 0 not (0 undecided), 0 unreadable, in 0.0ns
        exit 0
    "#]],
    );
    assert_check_output_in_dir(
        &dir,
        "--verdicts DIR/wrong.csv --root DIR",
        expect![[r#"
        stale.edn: expected true, found violated in 0.0ns
        cannot read gone.edn: there is no such file
        2 verdicts: 0 as expected, 1 not (0 undecided), 1 unreadable, in 0.0ns
        exit 1
    "#]],
    );
    assert_check_output_in_dir(
        &dir,
        "--verdicts DIR/wrong.csv --json",
        expect![[r#"
        {"expected":"ok","file":"stale.edn","kind":"mismatch","seconds":0.0,"verdict":"violated","version":1}
        {"file":"gone.edn","kind":"unreadable","problem":"cannot read gone.edn: there is no such file","version":1}
        {"all":2,"as_expected":0,"kind":"summary","mismatches":1,"seconds":0.0,"undecided":0,"unreadable":1,"version":1}
        exit 1
    "#]],
    );
    assert_check_output_in_dir(
        &dir,
        "--verdicts DIR/odd.csv",
        expect![[r#"
        ! squall: DIR/odd.csv:2: field `verdict`: `maybe` is not a valid verdict; expected ok, violated or undecided
        exit 2
    "#]],
    );
    assert_check_output_in_dir(
        &dir,
        "--verdicts DIR/right.csv --root DIR/gone",
        expect![[r#"
        ! squall: DIR/gone: no such directory
        exit 2
    "#]],
    );
}

/// Options can supply facts that the history lacks, such as the clock error and the version order.
#[test]
fn accepts_version_order_and_clock_error_options() {
    let transactions = "\
{:process 0, :type :ok, :f :txn, :value [[:w :x 1]]}
{:process 1, :type :ok, :f :txn, :value [[:w :x 2] [:w :y 1]]}
{:process 2, :type :ok, :f :txn, :value [[:r :x 1] [:r :y 1]]}
";
    let dir = TempDir::new("known");
    dir.write_file("history.edn", transactions);
    dir.write_file("order.edn", "{x [1 2]}");
    dir.write_file("odd.edn", "{x [1 2");
    let level = "DIR/history.edn --level serializable";
    let verdict = |options: &str| {
        let path = dir.path().display().to_string();
        run_squall(&format!("check {level} {options}").replace("DIR", &path)).exit
    };
    assert_eq!([verdict(""), verdict("--versions DIR/order.edn")], [0, 1]);
    assert_eq!(verdict("--assume linearizable-keys --assume unseen-writes"), 1);
    assert_check_output_in_dir(
        &dir,
        &format!("{level} --versions DIR/odd.edn"),
        expect![[r#"
        ! squall: DIR/odd.edn:1: unexpected end of file in the entry that begins on line 1
        exit 2
    "#]],
    );
    assert_check_output_in_dir(
        &dir,
        &format!("{level} --versions DIR/none.edn"),
        expect![[r#"
        ! squall: cannot read DIR/none.edn: there is no such file
        exit 2
    "#]],
    );
    assert_check_output(
        "- --clock-error=-1",
        VALID_HISTORY,
        expect![[r#"
        ! squall: --clock-error -1: must be at least 0
        exit 2
    "#]],
    );
    assert_check_output(
        "- --clock-error 1",
        VALID_HISTORY,
        expect![[r#"
        ! squall: --clock-error needs a timestamp in every entry, such as `at` or `time`
        exit 2
    "#]],
    );
}
