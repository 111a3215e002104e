//! Checks that histories written in the conventions of other tools (Jepsen, Knossos, Elle) get the
//! intended verdict.

use squall_check::command::{CheckOptions, NilMeans, Said, judge_file};
use squall_check::format::Datum;

fn options(model: &str, level: &str) -> CheckOptions {
    let given = |name: &str| (!name.is_empty()).then(|| name.to_owned());
    CheckOptions { model: given(model), level: given(level), ..CheckOptions::default() }
}

/// Asserts that the check returns `verdict` and that the report contains `expected`.
#[track_caller]
fn assert_verdict(history: &str, options: &CheckOptions, verdict: Said, expected: &str) {
    let judged = judge_file(history.as_bytes(), options).expect("the history is readable");
    assert_eq!(judged.said, verdict, "{}\n{history}", judged.text);
    assert!(judged.text.contains(expected), "{}\n{history}", judged.text);
}

#[track_caller]
fn assert_refused(history: &str, options: &CheckOptions, expected: &str) {
    let error = judge_file(history.as_bytes(), options).expect_err("the history should be rejected");
    assert!(error.to_string().contains(expected), "{error}");
}

/// Builds an EDN history of sequential operations, each given as `process | function | argument |
/// result`.
fn edn(operations: &[&str]) -> String {
    let mut text = String::new();
    for operation in operations {
        let fields: Vec<&str> = operation.split(" | ").collect();
        let [process, function, argument, answer] = fields[..] else { panic!("{operation}") };
        let (kind, answer) =
            if ["fail", "info"].contains(&answer) { (answer, argument) } else { ("ok", answer) };
        let entry = format!("{{:process {process}, :f :{function}, :type");
        text += &format!("{entry} :invoke, :value {argument}}}\n");
        text += &format!("{entry} :{kind}, :value {answer}}}\n");
    }
    text
}

/// Builds a JSON history with a write of 1 that completes at `written` and a read of nil that
/// starts at `read`.
fn write_then_read(begin: &str, written: &str, read: &str, end: &str) -> String {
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
fn timestamps_order_entries_across_zones_and_fractions() {
    let (begin, end) = ("\"2026-01-01T09:00:00Z\"", "\"2026-01-01T11:00:00Z\"");
    let written = "\"2026-01-01T10:00:00.5Z\"";
    for (read, verdict) in [
        ("\"2026-01-01T10:00:00.500000001Z\"", Said::Violated),
        ("\"2026-01-01T10:00:00.49Z\"", Said::Ok),
        ("\"2026-01-01T10:00:00Z\"", Said::Ok),
        ("\"2026-01-01T05:00:01-05:00\"", Said::Violated),
        ("\"2026-01-01T11:00:00+01:00\"", Said::Ok),
    ] {
        assert_verdict(&write_then_read(begin, written, read, end), &options("", ""), verdict, "");
    }
    let history = write_then_read(begin, written, "\"2026-01-01T10:00:01Z\"", end);
    for (clock_error, verdict) in [(0.2, Said::Violated), (0.3, Said::Ok)] {
        assert_verdict(&history, &CheckOptions { clock_error, ..options("", "") }, verdict, "");
    }
}

#[test]
fn times_that_cannot_be_compared_are_refused() {
    let zoned = "\"2026-01-01T10:00:00Z\"";
    for (other, expected) in [
        ("\"2026-01-01T10:00:00\"", "line 3: field `at`: it is a timestamp without a time zone"),
        ("17", "line 3: field `at`: it is a number, but line 1 has a timestamp with a time zone"),
        ("\"01/02/2026 10:00\"", "line 3: field `at`: \"01/02/2026 10:00\" is not a time"),
        ("\"2026-01-01T10:00:02Z\"", "line 4: field `at`: it is 2 s before when writer asked"),
    ] {
        assert_refused(&write_then_read(other, zoned, zoned, zoned), &options("", ""), expected);
    }
}

#[test]
fn named_clients_keep_their_names_in_every_report() {
    let registers = edn(&[
        "\"worker-1\" | write | 1 | 1",
        ":nemesis | start | nil | info",
        "\"worker-1\" | write | 2 | 2",
        "\"a<b\" | read | nil | 1",
    ]);
    let transactions = edn(&[
        "\"worker-1\" | txn | [[:append :x 1]] | [[:append :x 1]]",
        "\"a<b\" | txn | [[:r :x nil]] | [[:r :x []]]",
        "\"a<b\" | txn | [[:r :x nil]] | [[:r :x [1]]]",
    ]);
    let locks = edn(&["\"worker-1\" | acquire | nil | nil", "\"a<b\" | acquire | nil | nil"]);
    for history in [registers, transactions, locks] {
        let options = CheckOptions { html: true, ..CheckOptions::default() };
        let judged = judge_file(history.as_bytes(), &options).expect("the history is readable");
        assert_eq!(judged.said, Said::Violated);
        let page = judged.page.expect("a page was requested");
        assert!(judged.text.contains("a<b") && page.contains("a&lt;b"), "{}", judged.text);
        for report in [judged.text, judged.data.to_string(), page] {
            assert!(report.contains("worker-1") && !report.contains("412345600"), "{report}");
        }
    }
}

#[test]
fn a_delete_removes_the_value() {
    let check = |operations: &[&str], verdict| {
        assert_verdict(&edn(operations), &options("", ""), verdict, "linearizable as kv");
    };
    let (write, delete) = ("0 | write | 1 | 1", "0 | delete | nil | nil");
    check(&[write, delete, "1 | read | nil | nil"], Said::Ok);
    check(&[write, delete, "1 | read | nil | 1"], Said::Violated);
    check(&[write, "0 | delete | nil | fail", "1 | read | nil | 1"], Said::Ok);
    check(&[write, "0 | delete | nil | info", "1 | read | nil | nil"], Said::Ok);
    // In a history with deletes, a read of nil means "absent" rather than "unknown".
    check(&[delete, write, "1 | read | nil | nil"], Said::Violated);
    let keyed = ["0 | write | [x 1] | [x 1]", "0 | del | [y nil] | [y nil]"];
    check(&[keyed[0], keyed[1], "1 | read | [x nil] | [x 1]"], Said::Ok);
}

#[test]
fn jepsens_set_checks_only_the_final_read() {
    let check = |reads: &[&str], verdict, expected| {
        let adds = ["0 | add | 1 | 1", "0 | add | 2 | info", "1 | add | 3 | fail"];
        assert_verdict(&edn(&[&adds, reads].concat()), &options("set", ""), verdict, expected);
    };
    check(&["2 | read | nil | #{1}"], Said::Ok, "consistent as set-final");
    check(&["2 | read | nil | #{}", "2 | read | nil | #{1 2 3}"], Said::Ok, "");
    check(&["2 | read | nil | #{1}", "2 | read | nil | #{2}"], Said::Violated, "element-lost: 1 ");
    check(&["2 | read | nil | nil"], Said::Violated, "element-lost");
    check(&["2 | read | nil | #{1 9}"], Said::Violated, "contains 9, which nobody added");
    check(&["2 | read | nil | fail"], Said::Undecided, "no read began after");
    check(&["2 | read | nil | #{1}", "1 | add | 4 | 4"], Said::Undecided, "no read began after");
    let by_element = edn(&["0 | add | 1 | 1", "0 | contains | 1 | false"]);
    assert_verdict(&by_element, &options("set", ""), Said::Violated, "not linearizable as set");
}

#[test]
fn set_full_allows_late_elements_but_no_lost_ones() {
    let check = |reads: &[&str], verdict, expected| {
        let history = edn(&[&["0 | add | [k 1] | [k 1]"], reads].concat());
        assert_verdict(&history, &options("jepsen-set-full", ""), verdict, expected);
    };
    let (empty, full) = ("1 | read | [k nil] | [k nil]", "1 | read | [k nil] | [k #{1}]");
    check(&[empty, full], Said::Ok, "1 of them seen late");
    check(&[full, empty], Said::Violated, "element-lost");
    check(&[], Said::Undecided, "no element was read after it had been added");
}

#[test]
fn any_process_may_release_a_mutex() {
    let (acquire, other) = ("0 | acquire | nil | nil", "1 | acquire | nil | nil");
    let handed_over = edn(&[acquire, "2 | release | nil | nil", other]);
    assert_verdict(&handed_over, &options("mutex", ""), Said::Ok, "linearizable as mutex");
    assert_verdict(&handed_over, &options("", ""), Said::Violated, "--model mutex");
    let released_late = edn(&[acquire, "0 | release | nil | info", other]);
    assert_verdict(&released_late, &options("knossos-mutex", ""), Said::Ok, "");
    for broken in [edn(&[acquire, other]), edn(&["0 | release | nil | nil"])] {
        assert_verdict(&broken, &options("mutex", ""), Said::Violated, "as mutex");
        let judged = judge_file(broken.as_bytes(), &options("", "")).expect("the history parses");
        assert!(!judged.text.contains("mutex"), "{}", judged.text);
    }
}

#[test]
fn elle_cli_models_must_match_the_transactions() {
    let registers = edn(&["0 | txn | [[:w :x 1]] | [[:w :x 1]]"]);
    let lists = edn(&["0 | txn | [[:append :x 1]] | [[:append :x 1]]"]);
    assert_verdict(&registers, &options("rw-register", ""), Said::Ok, "strict-serializable");
    assert_verdict(&lists, &options("elle-list-append", ""), Said::Ok, "strict-serializable");
    assert_refused(&registers, &options("list-append", ""), "use --model rw-register");
    assert_refused(&lists, &options("rw-register", ""), "use --model list-append");
    assert_refused(&edn(&["0 | write | 1 | 1"]), &options("rw-register", ""), "for transactions");
}

#[test]
fn long_fork_reports_only_contradictory_reads() {
    let writes = ["0 | write | [[:w 0 1]] | [[:w 0 1]]", "1 | write | [[:w 1 1]] | [[:w 1 1]]"];
    let first = "2 | read | [[:r 0 nil] [:r 1 nil]] | [[:r 0 1] [:r 1 nil]]";
    let stale = "3 | read | [[:r 0 nil] [:r 1 nil]] | [[:r 0 nil] [:r 1 nil]]";
    let fork = "3 | read | [[:r 1 nil] [:r 0 nil]] | [[:r 1 1] [:r 0 nil]]";
    let long_fork = options("long-fork", "");
    assert_verdict(&edn(&[writes[0], writes[1], first, stale]), &long_fork, Said::Ok, "");
    let forked = edn(&[writes[0], writes[1], first, fork]);
    let expected = "c2 (line 5) saw the write of key 0 but not that of key 1, and c3 (line 7)";
    assert_verdict(&forked, &long_fork, Said::Violated, expected);
    let anonymous = edn(&[first, fork]).replace(":process 2, ", "").replace(":process 3, ", "");
    assert_verdict(&anonymous, &long_fork, Said::Violated, "saw the opposite");
    assert_verdict(&edn(&writes), &long_fork, Said::Undecided, "nothing was judged");
    assert_refused(&edn(&[writes[0], writes[0]]), &long_fork, "needs one write per key");
}

#[test]
fn elles_consistency_models_are_levels() {
    let stale = edn(&[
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
    let read_skew = edn(&[
        "0 | txn | [[:append :x 1] [:append :y 1]] | [[:append :x 1] [:append :y 1]]",
        "1 | txn | [[:r :x nil] [:r :y nil]] | [[:r :x []] [:r :y [1]]]",
        "2 | txn | [[:r :x nil]] | [[:r :x [1]]]",
    ]);
    // Repeated elements hide dependencies, so the absence of a cycle proves nothing.
    let repeated = stale.clone() + &edn(&["3 | txn | [[:append :x 1]] | [[:append :x 1]]"]);
    for (history, level, verdict) in [
        (&repeated[..], "strong-read-committed", Said::Undecided),
        (&stale, "strong-snapshot-isolation", Said::Violated),
        (&stale, "strong-read-committed", Said::Ok),
        (&stale, "pl-3", Said::Ok),
        (&stale, ":serializable,strong-serializable", Said::Violated),
        (write_skew, "strong-snapshot-isolation", Said::Ok),
        (write_skew, "snapshot-isolation,PL-2+", Said::Ok),
        (write_skew, "update-serializable", Said::Undecided),
        (&read_skew, "consistent-view", Said::Violated),
        (&read_skew, "strong-session-read-committed", Said::Ok),
    ] {
        assert_verdict(history, &options("", level), verdict, "");
    }
    assert_verdict(&edn(&["0 | write | 1 | 1"]), &options("", "PRAM"), Said::Ok, "pram as kv");
}

#[test]
fn jepsens_console_output_is_a_history() {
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
        assert_verdict(&log, &options("", ""), Said::Violated, "c6  lines 2004–2005  Cas 2->3");
    }
}

#[test]
fn weaker_levels_start_from_the_initial_value() {
    let initial = CheckOptions {
        initial: Some(Datum::Number(0)),
        nil: Some(NilMeans::Absent),
        ..options("", "sequential")
    };
    let write = "0 | write | 1 | 1";
    assert_verdict(&edn(&[write, "1 | read | nil | 0"]), &initial, Said::Ok, "");
    assert_verdict(&edn(&[write, "0 | read | nil | 0"]), &initial, Said::Violated, "");
    assert_verdict(&edn(&[write, "1 | read | nil | nil"]), &initial, Said::Violated, "");
}

#[test]
fn settings_in_the_file_are_defaults_for_the_options() {
    let stale = edn(&["0 | write | 1 | 1", "1 | read | nil | nil"]);
    let with = |settings: &str| stale.replacen('}', &format!(", :squall/check {settings}}}"), 1);
    let none = options("", "");
    assert_verdict(&with("{}"), &none, Said::Violated, "not linearizable");
    let sequential = with("{:model :register, :level :sequential}");
    assert_verdict(&sequential, &none, Said::Ok, "sequential as register");
    assert_verdict(&sequential, &options("kv", "linearizable"), Said::Violated, "as kv");
    assert_refused(&with("{:levle :causal}"), &none, "line 1: field `squall/check`: unknown");
    assert_refused(&sequential.repeat(2), &none, "line 5: a second exported run");
}

#[test]
fn reads_have_to_agree_only_from_the_settled_index() {
    let history = edn(&["0 | write | 1 | 1", "1 | read | nil | nil", "2 | read | nil | 1"]);
    for (settled, verdict) in [(20, Said::Violated), (21, Said::Ok), (99, Said::Ok)] {
        let numbered = history.lines().zip((0..).step_by(10));
        let numbered: String = numbered
            .map(|(line, index)| line.replace('}', &format!(", :index {index}}}\n")))
            .collect();
        let settings = format!(", :squall/check {{:level :convergent, :settled {settled}}}}}");
        assert_verdict(
            &numbered.replacen('}', &settings, 1),
            &options("", ""),
            verdict,
            "converged",
        );
    }
}
