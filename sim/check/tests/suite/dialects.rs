//! Checks that histories written in the conventions of other tools (Jepsen, Knossos, Elle) get the
//! intended verdict.

use squall_check::command::{CheckOptions, CheckVerdict, NilMeans, check_file};
use squall_check::format::Datum;

fn check_options(model: &str, level: &str) -> CheckOptions {
    let given = |name: &str| (!name.is_empty()).then(|| name.to_owned());
    CheckOptions { model: given(model), level: given(level), ..CheckOptions::default() }
}

/// Asserts that the check returns `verdict` and that the report contains `expected`.
#[track_caller]
fn assert_verdict(history: &str, options: &CheckOptions, verdict: CheckVerdict, expected: &str) {
    let result = check_file(history.as_bytes(), options).expect("the history is readable");
    assert_eq!(result.said, verdict, "{}\n{history}", result.text);
    assert!(result.text.contains(expected), "{}\n{history}", result.text);
}

#[track_caller]
fn assert_rejected(history: &str, options: &CheckOptions, expected: &str) {
    let error =
        check_file(history.as_bytes(), options).expect_err("the history should be rejected");
    assert!(error.to_string().contains(expected), "{error}");
}

/// Builds an EDN history of sequential operations, each given as
/// `process | function | argument | result`.
fn edn_history(operations: &[&str]) -> String {
    let mut text = String::new();
    for operation in operations {
        let fields: Vec<&str> = operation.split(" | ").collect();
        let [process, function, argument, result] = fields[..] else { panic!("{operation}") };
        let (kind, result) =
            if ["fail", "info"].contains(&result) { (result, argument) } else { ("ok", result) };
        let entry = format!("{{:process {process}, :f :{function}, :type");
        text += &format!("{entry} :invoke, :value {argument}}}\n");
        text += &format!("{entry} :{kind}, :value {result}}}\n");
    }
    text
}

/// Builds a JSON history of two operations: a write of 1, and a read that returns nil. The write
/// completes at time `written`, and the read starts at time `read`.
fn write_then_read_history(begin: &str, written: &str, read: &str, end: &str) -> String {
    let entry = |at: &str, process: &str, kind: &str, function: &str, value: &str| {
        format!(
            "{{\"at\": {at}, \"process\": \"{process}\", \"type\": \"{kind}\", \"f\": \
             \"{function}\", \"value\": {value}}}\n"
        )
    };
    entry(read, "reader", "invoke", "read", "null")
        + &entry(end, "reader", "ok", "read", "null")
        + &entry(begin, "writer", "invoke", "write", "1")
        + &entry(written, "writer", "ok", "write", "1")
}

#[test]
fn timestamp_ordering_handles_time_zones_and_fractions() {
    let (begin, end) = ("\"2026-01-01T09:00:00Z\"", "\"2026-01-01T11:00:00Z\"");
    let written = "\"2026-01-01T10:00:00.5Z\"";
    for (read, verdict) in [
        ("\"2026-01-01T10:00:00.500000001Z\"", CheckVerdict::Violated),
        ("\"2026-01-01T10:00:00.49Z\"", CheckVerdict::Ok),
        ("\"2026-01-01T10:00:00Z\"", CheckVerdict::Ok),
        ("\"2026-01-01T05:00:01-05:00\"", CheckVerdict::Violated),
        ("\"2026-01-01T11:00:00+01:00\"", CheckVerdict::Ok),
    ] {
        assert_verdict(
            &write_then_read_history(begin, written, read, end),
            &check_options("", ""),
            verdict,
            "",
        );
    }
    let history = write_then_read_history(begin, written, "\"2026-01-01T10:00:01Z\"", end);
    for (clock_error, verdict) in [(0.2, CheckVerdict::Violated), (0.3, CheckVerdict::Ok)] {
        assert_verdict(
            &history,
            &CheckOptions { clock_error, ..check_options("", "") },
            verdict,
            "",
        );
    }
}

#[test]
fn invalid_or_incomparable_timestamps_are_rejected() {
    let zoned = "\"2026-01-01T10:00:00Z\"";
    for (other, expected) in [
        ("\"2026-01-01T10:00:00\"", "line 3: field `at`: found a timestamp without a time zone"),
        ("17", "line 3: field `at`: found a number, but line 1 has a timestamp with a time zone"),
        ("\"01/02/2026 10:00\"", "line 3: field `at`: \"01/02/2026 10:00\" is not a time"),
        (
            "\"2026-01-01T10:00:02Z\"",
            "line 4: field `at`: it is 2 s before when writer invoked the call",
        ),
    ] {
        assert_rejected(
            &write_then_read_history(other, zoned, zoned, zoned),
            &check_options("", ""),
            expected,
        );
    }
}

#[test]
fn client_names_appear_in_every_report_format() {
    let registers = edn_history(&[
        "\"worker-1\" | write | 1 | 1",
        ":nemesis | start | nil | info",
        "\"worker-1\" | write | 2 | 2",
        "\"a<b\" | read | nil | 1",
    ]);
    let transactions = edn_history(&[
        "\"worker-1\" | txn | [[:append :x 1]] | [[:append :x 1]]",
        "\"a<b\" | txn | [[:r :x nil]] | [[:r :x []]]",
        "\"a<b\" | txn | [[:r :x nil]] | [[:r :x [1]]]",
    ]);
    let locks =
        edn_history(&["\"worker-1\" | acquire | nil | nil", "\"a<b\" | acquire | nil | nil"]);
    for history in [registers, transactions, locks] {
        let options = CheckOptions { html: true, ..CheckOptions::default() };
        let result = check_file(history.as_bytes(), &options).expect("the history is readable");
        assert_eq!(result.said, CheckVerdict::Violated);
        let page = result.page.expect("a page was requested");
        assert!(result.text.contains("a<b") && page.contains("a&lt;b"), "{}", result.text);
        for report in [result.text, result.data.to_string(), page] {
            assert!(report.contains("worker-1") && !report.contains("412345600"), "{report}");
        }
    }
}

#[test]
fn delete_removes_value() {
    let check = |operations: &[&str], verdict| {
        assert_verdict(
            &edn_history(operations),
            &check_options("", ""),
            verdict,
            "linearizable as kv",
        );
    };
    let (write, delete) = ("0 | write | 1 | 1", "0 | delete | nil | nil");
    check(&[write, delete, "1 | read | nil | nil"], CheckVerdict::Ok);
    check(&[write, delete, "1 | read | nil | 1"], CheckVerdict::Violated);
    check(&[write, "0 | delete | nil | fail", "1 | read | nil | 1"], CheckVerdict::Ok);
    check(&[write, "0 | delete | nil | info", "1 | read | nil | nil"], CheckVerdict::Ok);
    // In a history with deletes, a read of nil means "absent" rather than "unknown".
    check(&[delete, write, "1 | read | nil | nil"], CheckVerdict::Violated);
    let keyed = ["0 | write | [x 1] | [x 1]", "0 | del | [y nil] | [y nil]"];
    check(&[keyed[0], keyed[1], "1 | read | [x nil] | [x 1]"], CheckVerdict::Ok);
}

#[test]
fn written_empty_string_differs_from_nil() {
    let options = CheckOptions { nil: Some(NilMeans::Absent), ..CheckOptions::default() };
    let check = |operations: &[&str], verdict| {
        assert_verdict(&edn_history(operations), &options, verdict, "linearizable as kv");
    };
    let (write, cas) = (r#"0 | write | "" | """#, r#"0 | cas | ["" 1] | ["" 1]"#);
    let (read_nil, read_empty) = ("1 | read | nil | nil", r#"1 | read | nil | """#);
    check(&[write, read_nil], CheckVerdict::Violated);
    check(&[read_nil, write, read_empty, cas], CheckVerdict::Ok);
    check(&[read_empty, write, read_empty], CheckVerdict::Ok);

    let options = CheckOptions { model: Some("kv-empty-deletes".into()), ..options.clone() };
    let write_one = "0 | write | 1 | 1";
    assert_verdict(&edn_history(&[write_one, write, read_nil]), &options, CheckVerdict::Ok, "");
    let lost = edn_history(&[write, write_one, read_nil]);
    assert_verdict(&lost, &options, CheckVerdict::Violated, "");
}

#[test]
fn repeated_element_of_a_set_is_reported() {
    for model in ["set", "set-full", "growing-set"] {
        for (read, is_noted) in [("[2 1]", false), ("[1 2 1]", true)] {
            let read = format!("1 | read | nil | {read}");
            let history = edn_history(&["0 | add | 1 | 1", "0 | add | 2 | 2", &read]);
            let result = check_file(history.as_bytes(), &check_options(model, "")).unwrap();
            assert_eq!(result.read_as.contains("has an element twice"), is_noted, "{model}");
        }
    }
}

#[test]
fn multi_register_does_not_read_text_as_nil() {
    let history = edn_history(&["0 | read | [1] | [garbage]"]);
    assert_rejected(&history, &check_options("multi-register", ""), "expected an integer");
}

#[test]
fn jepsen_set_model_checks_only_final_read() {
    let check = |reads: &[&str], verdict, expected| {
        let adds = ["0 | add | 1 | 1", "0 | add | 2 | info", "1 | add | 3 | fail"];
        assert_verdict(
            &edn_history(&[&adds, reads].concat()),
            &check_options("set", ""),
            verdict,
            expected,
        );
    };
    check(&["2 | read | nil | #{1}"], CheckVerdict::Ok, "consistent as set-final");
    check(&["2 | read | nil | #{}", "2 | read | nil | #{1 2 3}"], CheckVerdict::Ok, "");
    check(
        &["2 | read | nil | #{1}", "2 | read | nil | #{2}"],
        CheckVerdict::Violated,
        "element-lost: 1 ",
    );
    check(&["2 | read | nil | nil"], CheckVerdict::Violated, "element-lost");
    check(
        &["2 | read | nil | #{1 9}"],
        CheckVerdict::Violated,
        "contains 9, which was never added",
    );
    check(&["2 | read | nil | fail"], CheckVerdict::Undecided, "no read began after");
    check(
        &["2 | read | nil | #{1}", "1 | add | 4 | 4"],
        CheckVerdict::Undecided,
        "no read began after",
    );
    let by_element = edn_history(&["0 | add | 1 | 1", "0 | contains | 1 | false"]);
    assert_verdict(
        &by_element,
        &check_options("set", ""),
        CheckVerdict::Violated,
        "not linearizable as set",
    );
}

#[test]
fn set_full_model_accepts_late_elements_and_rejects_lost_ones() {
    let check = |reads: &[&str], verdict, expected| {
        let history = edn_history(&[&["0 | add | [k 1] | [k 1]"], reads].concat());
        assert_verdict(&history, &check_options("jepsen-set-full", ""), verdict, expected);
    };
    let (empty, full) = ("1 | read | [k nil] | [k nil]", "1 | read | [k nil] | [k #{1}]");
    check(&[empty, full], CheckVerdict::Ok, "1 of them seen late");
    check(&[full, empty], CheckVerdict::Violated, "element-lost");
    check(&[], CheckVerdict::Undecided, "no element was read after it had been added");
}

#[test]
fn mutex_model_allows_release_by_any_process() {
    let (acquire, other) = ("0 | acquire | nil | nil", "1 | acquire | nil | nil");
    let handed_over = edn_history(&[acquire, "2 | release | nil | nil", other]);
    assert_verdict(
        &handed_over,
        &check_options("mutex", ""),
        CheckVerdict::Ok,
        "linearizable as mutex",
    );
    assert_verdict(&handed_over, &check_options("", ""), CheckVerdict::Violated, "--model mutex");
    let released_late = edn_history(&[acquire, "0 | release | nil | info", other]);
    assert_verdict(&released_late, &check_options("knossos-mutex", ""), CheckVerdict::Ok, "");
    for invalid in [edn_history(&[acquire, other]), edn_history(&["0 | release | nil | nil"])] {
        assert_verdict(&invalid, &check_options("mutex", ""), CheckVerdict::Violated, "as mutex");
        let result =
            check_file(invalid.as_bytes(), &check_options("", "")).expect("the history parses");
        assert!(!result.text.contains("mutex"), "{}", result.text);
    }
}

#[test]
fn elle_model_must_match_transaction_type() {
    let registers = edn_history(&["0 | txn | [[:w :x 1]] | [[:w :x 1]]"]);
    let lists = edn_history(&["0 | txn | [[:append :x 1]] | [[:append :x 1]]"]);
    assert_verdict(
        &registers,
        &check_options("rw-register", ""),
        CheckVerdict::Ok,
        "strict-serializable",
    );
    assert_verdict(
        &lists,
        &check_options("elle-list-append", ""),
        CheckVerdict::Ok,
        "strict-serializable",
    );
    assert_rejected(&registers, &check_options("list-append", ""), "use --model rw-register");
    assert_rejected(&lists, &check_options("rw-register", ""), "use --model list-append");
    assert_rejected(
        &edn_history(&["0 | write | 1 | 1"]),
        &check_options("rw-register", ""),
        "for transactions",
    );
}

#[test]
fn long_fork_model_reports_only_contradictory_reads() {
    let writes = ["0 | write | [[:w 0 1]] | [[:w 0 1]]", "1 | write | [[:w 1 1]] | [[:w 1 1]]"];
    let first = "2 | read | [[:r 0 nil] [:r 1 nil]] | [[:r 0 1] [:r 1 nil]]";
    let stale = "3 | read | [[:r 0 nil] [:r 1 nil]] | [[:r 0 nil] [:r 1 nil]]";
    let fork = "3 | read | [[:r 1 nil] [:r 0 nil]] | [[:r 1 1] [:r 0 nil]]";
    let long_fork = check_options("long-fork", "");
    assert_verdict(
        &edn_history(&[writes[0], writes[1], first, stale]),
        &long_fork,
        CheckVerdict::Ok,
        "",
    );
    let forked = edn_history(&[writes[0], writes[1], first, fork]);
    let expected = "c2 (line 5) saw the write of key 0 but not that of key 1, and c3 (line 7)";
    assert_verdict(&forked, &long_fork, CheckVerdict::Violated, expected);
    let anonymous =
        edn_history(&[first, fork]).replace(":process 2, ", "").replace(":process 3, ", "");
    assert_verdict(&anonymous, &long_fork, CheckVerdict::Violated, "saw the opposite");
    assert_verdict(
        &edn_history(&writes),
        &long_fork,
        CheckVerdict::Undecided,
        "nothing was checked",
    );
    assert_rejected(&edn_history(&[writes[0], writes[0]]), &long_fork, "needs one write per key");
}

#[test]
fn elle_consistency_model_names_are_accepted_as_levels() {
    let stale = edn_history(&[
        "0 | txn | [[:append :x 1]] | [[:append :x 1]]",
        "1 | txn | [[:r :x nil]] | [[:r :x []]]",
        "2 | txn | [[:r :x nil]] | [[:r :x [1]]]",
    ]);
    let write_skew = "\
{:process 0, :type :invoke, :f :txn, :value [[:r :x nil] [:append :y 1]]}
{:process 1, :type :invoke, :f :txn, :value [[:r :y nil] [:append :x 1]]}
{:process 0, :type :ok, :f :txn, :value [[:r :x []] [:append :y 1]]}
{:process 1, :type :ok, :f :txn, :value [[:r :y []] [:append :x 1]]}
{:process 2, :type :ok, :f :txn, :value [[:r :x [1]] [:r :y [1]]]}
";
    let read_skew = edn_history(&[
        "0 | txn | [[:append :x 1] [:append :y 1]] | [[:append :x 1] [:append :y 1]]",
        "1 | txn | [[:r :x nil] [:r :y nil]] | [[:r :x []] [:r :y [1]]]",
        "2 | txn | [[:r :x nil]] | [[:r :x [1]]]",
    ]);
    // Repeated list elements can hide dependencies. A history with no dependency cycle may
    // therefore still be invalid.
    let repeated = stale.clone() + &edn_history(&["3 | txn | [[:append :x 1]] | [[:append :x 1]]"]);
    for (history, level, verdict) in [
        (&repeated[..], "strong-read-committed", CheckVerdict::Undecided),
        (&stale, "strong-snapshot-isolation", CheckVerdict::Violated),
        (&stale, "strong-read-committed", CheckVerdict::Ok),
        (&stale, "pl-3", CheckVerdict::Ok),
        (&stale, ":serializable,strong-serializable", CheckVerdict::Violated),
        (write_skew, "strong-snapshot-isolation", CheckVerdict::Ok),
        (write_skew, "snapshot-isolation,PL-2+", CheckVerdict::Ok),
        (write_skew, "update-serializable", CheckVerdict::Undecided),
        (&read_skew, "consistent-view", CheckVerdict::Violated),
        (&read_skew, "strong-session-read-committed", CheckVerdict::Ok),
    ] {
        assert_verdict(history, &check_options("", level), verdict, "");
    }
    assert_verdict(
        &edn_history(&["0 | write | 1 | 1"]),
        &check_options("", "PRAM"),
        CheckVerdict::Ok,
        "pram as kv",
    );
}

#[test]
fn parses_history_from_jepsen_console_log() {
    for logger in ["jepsen.util", "jepsen.print"] {
        let line = |worker: &str, entry: &str| {
            format!("INFO [2026-01-01 10:00:00,001] jepsen {worker} - {logger} {entry}\r\n")
        };
        let setup = "INFO [2026-01-01 09:00:00,000] jepsen node n1 - jepsen.db Setting up\n";
        let log = setup.repeat(2000)
            + &line("worker 0", "0\t:invoke\t:write\t1")
            + &line("nemesis", ":nemesis\t:info\t:start\tnil")
            + &line("worker 0", "0\t:ok\t:write\t1")
            + &line("worker 1", "\u{a0}6  :invoke :cas    [2 3]")
            + &line("worker 1", "6  :ok     :cas    [2 3]")
            + "INFO [2026-01-01 10:00:01,000] jepsen test runner - jepsen.core {:valid? false,\n";
        assert_verdict(
            &log,
            &check_options("", ""),
            CheckVerdict::Violated,
            "c6  lines 2004–2005  Cas 2->3",
        );
    }
}

#[test]
fn sequential_check_honours_initial_value() {
    let initial = CheckOptions {
        initial: Some(Datum::Number(0)),
        nil: Some(NilMeans::Absent),
        ..check_options("", "sequential")
    };
    let write = "0 | write | 1 | 1";
    assert_verdict(&edn_history(&[write, "1 | read | nil | 0"]), &initial, CheckVerdict::Ok, "");
    assert_verdict(
        &edn_history(&[write, "0 | read | nil | 0"]),
        &initial,
        CheckVerdict::Violated,
        "",
    );
    assert_verdict(
        &edn_history(&[write, "1 | read | nil | nil"]),
        &initial,
        CheckVerdict::Violated,
        "",
    );
}

#[test]
fn options_override_settings_embedded_in_file() {
    let stale = edn_history(&["0 | write | 1 | 1", "1 | read | nil | nil"]);
    let with_settings =
        |settings: &str| stale.replacen('}', &format!(", :squall/check {settings}}}"), 1);
    let none = check_options("", "");
    assert_verdict(&with_settings("{}"), &none, CheckVerdict::Violated, "not linearizable");
    let sequential = with_settings("{:model :register, :level :sequential}");
    assert_verdict(&sequential, &none, CheckVerdict::Ok, "sequential as register");
    assert_verdict(
        &sequential,
        &check_options("kv", "linearizable"),
        CheckVerdict::Violated,
        "as kv",
    );
    assert_rejected(
        &with_settings("{:levle :causal}"),
        &none,
        "line 1: field `squall/check`: unknown",
    );
    assert_rejected(&sequential.repeat(2), &none, "line 5: a second exported run");
}

#[test]
fn convergence_check_ignores_reads_before_settled_index() {
    let history = edn_history(&["0 | write | 1 | 1", "1 | read | nil | nil", "2 | read | nil | 1"]);
    for (settled, verdict) in
        [(20, CheckVerdict::Violated), (21, CheckVerdict::Ok), (99, CheckVerdict::Ok)]
    {
        let numbered = history.lines().zip((0..).step_by(10));
        let numbered: String = numbered
            .map(|(line, index)| line.replace('}', &format!(", :index {index}}}\n")))
            .collect();
        let settings = format!(", :squall/check {{:level :convergent, :settled {settled}}}}}");
        assert_verdict(
            &numbered.replacen('}', &settings, 1),
            &check_options("", ""),
            verdict,
            "converged",
        );
    }
}
