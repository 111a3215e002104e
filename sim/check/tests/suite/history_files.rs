//! Tests the `check` command on history files: format detection, model inference, verdicts, and
//! errors that name the line and field.

use expect_test::{Expect, expect};
use flate2::write::GzEncoder;
use squall_check::command::{Batch, CheckOptions, NilMeans, check, check_table, read_table};
use squall_check::format::{Datum, Format, pair, read, write_edn, write_json_lines};
use squall_check::{Codec, FailMeans, HistoryGenerator, Model, Serve, TextKv, decode, encode};
use std::io::{Read, Write};
use std::time::Duration;

const STALE_READ_HISTORY: &str = "\
{:process 0, :type :invoke, :f :write, :value 5}
{:process 0, :type :ok, :f :write, :value 5}
{:process 1, :type :invoke, :f :write, :value 7}
{:process 1, :type :ok, :f :write, :value 7}
{:process 0, :type :invoke, :f :read, :value nil}
{:process 0, :type :ok, :f :read, :value 5}
";

/// Checks `file` and returns the diagnostics, the report and the exit code (or error) as one
/// string.
fn run_check(file: &[u8], options: &CheckOptions) -> String {
    let (mut out, mut diagnostics) = (Vec::new(), Vec::new());
    let code = match check(file, options, &mut out, &mut diagnostics, None) {
        Ok(verdict) => verdict.exit_code().to_string(),
        Err(error) => error.to_string(),
    };
    let text = |bytes| String::from_utf8(bytes).expect("the output is UTF-8");
    format!("{}{}exit {code}", text(diagnostics), text(out))
}

/// Checks `file` and compares the complete output with `want`.
fn assert_output(file: &[u8], options: &CheckOptions, want: Expect) {
    want.assert_eq(&run_check(file, options));
}

/// Builds a Jepsen EDN history of sequential operations, each given as
/// `process function argument result`. A result of `fail` or `info` sets the completion type
/// instead of a value, and `_` stands for a space.
fn edn_history(operations: &[&str]) -> String {
    let mut text = String::new();
    for operation in operations {
        let mut fields = operation.splitn(4, ' ');
        let mut next_field =
            || fields.next().expect("an operation has four fields").replace('_', " ");
        let (process, function, argument, result) =
            (next_field(), next_field(), next_field(), next_field());
        let (kind, result) = match result.as_str() {
            "fail" | "info" => (result.as_str(), &argument),
            _ => ("ok", &result),
        };
        let entry = format!("{{:process {process}, :f :{function}, :type");
        text +=
            &format!("{entry} :invoke, :value {argument}}}\n{entry} :{kind}, :value {result}}}\n");
    }
    text
}

/// For each `(history, exit code, prefix)`, asserts the exit code and that the verdict starts with
/// the prefix.
fn assert_verdicts(options: &CheckOptions, cases: &[(&str, &str, &str)]) {
    for (text, code, prefix) in cases {
        let output = run_check(text.as_bytes(), options);
        let verdict = output.split_once('\n').map_or("", |(_, verdict)| verdict);
        assert!(output.ends_with(&format!("exit {code}")), "{output}\nof {text}");
        assert!(verdict.starts_with(prefix), "{output}\nof {text}");
    }
}

#[test]
fn unused_times_are_reported() {
    let check = |text: &str| run_check(text.as_bytes(), &CheckOptions::default());
    let stamped = |operations: &[&str], times: &[u32]| {
        let stamp =
            |(line, time): (&str, _)| line.replace('}', &format!(", :timestamp {time}}}\n"));
        check(&edn_history(operations).lines().zip(times).map(stamp).collect::<String>())
    };
    let operations = ["1 write 1 1", "0 read nil 1", "1 read nil 1"];
    let joined = stamped(&operations[..2], &[3, 4, 1, 2]);
    assert!(joined.contains("exit line 3: field `at`: is missing"), "{joined}");
    let shared = stamped(&operations, &[1, 3, 2, 4, 5, 6]);
    assert!(shared.contains("line 3: a field that") && shared.ends_with("exit 0"), "{shared}");
    assert!(!stamped(&operations[..2], &[1, 2, 3, 4]).contains("a field that"));
}

#[test]
fn results_of_increments_are_checked() {
    let check = |operations: &str, model: Option<&str>, text: &str, code: u8| {
        let history = edn_history(&operations.split(", ").collect::<Vec<_>>());
        let options = CheckOptions { model: model.map(String::from), ..CheckOptions::default() };
        let output = run_check(history.as_bytes(), &options);
        let has_code = code == 2 || output.ends_with(&format!("exit {code}"));
        assert!(output.contains(text) && has_code, "{operations}: {output}");
    };
    check("0 inc 1 1, 1 inc 1 1, 0 read nil 2", None, "as counter\n", 0);
    check("0 add 5 5, 1 add 3 8, 0 read nil 8", None, "as counter-new", 0);
    check("0 inc nil 0, 1 inc nil 1", None, "as counter-old", 0);
    check("0 add 1 1, 1 add 1 2, 0 add 1 2", None, "as counter-new", 1);
    check("0 inc 1 1, 1 inc 1 3, 0 inc 1 2, 0 read nil 3", None, "as counter-new", 1);
    check("0 inc 2 0, 1 inc 2 2, 0 inc 2 6", None, "as counter-old", 1);
    check("0 inc 1 70, 1 inc 1 90, 0 read nil 1", None, "as counter:", 1);
    check("0 incr 1 [1], 1 incr 1 [2], 0 incr 1 [2]", None, "as counter-new", 1);
    check("0 inc 1 [4,5]", Some("counter-new"), "expected one number in the result", 2);
    check("0 inc 1 1, 1 inc 1 1", None, "no value is checked", 0);
    for unclear in ["0 inc 1 7, 1 inc 1 7", "0 inc nil 1, 1 inc nil 1", "0 add 1 70, 1 add 1 90"] {
        check(unclear, None, "exit line 1: field `value`: the results of", 2);
        check(unclear, Some("counter-new"), "as counter-new", 1);
        check(unclear, Some("counter-reads"), "as counter-reads", 0);
    }
}

#[test]
fn violation_report_lists_conflicting_operations() {
    let options = CheckOptions {
        model: Some(String::from("register")),
        verify: true,
        ..CheckOptions::default()
    };
    assert_output(
        STALE_READ_HISTORY.as_bytes(),
        &options,
        expect![[r#"
            read as Jepsen EDN: 3 operations, 0 pending, ordered by line
            not linearizable as register: stale-read: c0 read 5, but c1's write of 7 had completed at line 4, before that read began at line 5.
            offending operation: c0  lines 5–6  Read → 5
            possible states before: 7
            operations with no valid order (minimal set):
              c0  lines 1–2  Write 5 → ok
              c1  lines 3–4  Write 7 → ok
              c0  lines 5–6  Read → 5
            proof: accepted
            exit 1"#]],
    );
}

#[test]
fn json_output_is_single_object() {
    let options = CheckOptions { json: true, ..CheckOptions::default() };
    assert_output(
        STALE_READ_HISTORY.as_bytes(),
        &options,
        expect![[r#"
        read as Jepsen EDN: 3 operations, 0 pending, ordered by line
        {"evidence":{"contradicted_by":1,"part":null,"reason":"stale-read","sentence":"c0 read 5, but c1's write of 7 had completed at line 4, before that read began at line 5.","unexplained":2,"window":[0,1,2]},"explanation":{"minimal":true,"prefix_end":6,"states":["[(\"\", \"7\")]"],"window":[0,1,2]},"key":null,"kind":"check","model":"kv","operations":3,"order":null,"promise":"linearizable","proof":null,"sentence":"c0 read 5, but c1's write of 7 had completed at line 4, before that read began at line 5.","verdict":"violated","version":1,"window":[{"answer":"ok","index":[null,null],"lines":[1,2],"operation":"Write 5","process":"c0"},{"answer":"ok","index":[null,null],"lines":[3,4],"operation":"Write 7","process":"c1"},{"answer":"5","index":[null,null],"lines":[5,6],"operation":"Read","process":"c0"}]}
        exit 1"#]],
    );
}

#[test]
fn report_uses_line_numbers_and_indices_from_file() {
    let text = "\
{:type :info, :f :start, :value nil, :process :nemesis, :index 7}
{:type :invoke, :f :read, :value nil, :process 0, :index 8}

{:type :ok, :f :read, :value 9, :process 0, :index 9}
";
    assert_output(
        text.as_bytes(),
        &CheckOptions::default(),
        expect![[r#"
            read as Jepsen EDN: 1 operation, 0 pending, ordered by line
            not linearizable as kv: unwritten-value: c0 read 9, but nothing ever wrote 9.
            offending operation: c0  lines 2–4, index 8–9  Read → 9
            possible states before: empty
            operations with no valid order (minimal set):
              c0  lines 2–4, index 8–9  Read → 9
            if the value existed before the first operation, specify it with --initial
            exit 1"#]],
    );
    let text = "\
{:process 0, :type :ok, :f :txn, :value [[:append :a 1]], :index 4}
{:process 1, :type :ok, :f :txn, :value [[:r :a [9]]], :index 5}
";
    assert_output(
        text.as_bytes(),
        &CheckOptions::default(),
        expect![[r#"
            read as Jepsen EDN: 2 transactions, 0 pending, ordered by line
            strongest level that holds: read-uncommitted
            not read-committed: unwritten-read: T2 (c1, line 2, index 5): 9 was read in a, but no transaction appended it.
              T2: a=[9]
            anomalies: unwritten-read (1)
            if the value existed before the first transaction, specify it with --initial
            exit 1"#]],
    );
}

/// In every model, a failed operation has no effect unless the `fail` option specifies otherwise.
#[test]
fn failed_operations_have_no_effect_by_default() {
    let balances = "[10_10_10_10_10_10_10_10]";
    let histories = [
        (edn_history(&["0 enqueue 1 1", "1 dequeue nil fail"]), "queue", 1),
        (edn_history(&["0 acquire nil fail", "0 acquire nil nil"]), "lock", 1),
        (edn_history(&["0 acquire nil fail", "0 acquire nil 1"]), "lease", 0),
        (
            edn_history(&["0 transfer [0_1_5] fail", &format!("1 read nil {balances}")]),
            "bank-8x10",
            1,
        ),
        (edn_history(&["0 write 1 1", "1 cas [1_2] fail", "0 read nil 1"]), "register", 1),
        (edn_history(&["0 add 1 fail", "0 read nil []"]), "growing-set", 0),
    ];
    for (text, model, mismatch) in histories {
        for (fail, code) in [(None, 0), (Some(FailMeans::Mismatch), mismatch)] {
            let model = Some(model.to_owned());
            let options = CheckOptions { model, fail, ..CheckOptions::default() };
            let output = run_check(text.as_bytes(), &options);
            assert!(output.ends_with(&format!("exit {code}")), "{fail:?}: {output}\nof {text}");
        }
    }
}

#[test]
fn entries_are_ordered_by_timestamp_when_all_have_one() {
    let entry = |at: &str, process: u32, kind: &str, function: &str, value: &str| {
        format!(
            "{{{at}\"process\":{process},\"type\":\"{kind}\",\"f\":\"{function}\",\
             \"value\":{value}}}\n"
        )
    };
    // The history is two concatenated logs, so line order differs from timestamp order.
    let joined = |at: [&str; 6]| {
        [
            entry(at[0], 1, "invoke", "write", "1"),
            entry(at[1], 1, "ok", "write", "1"),
            entry(at[2], 1, "invoke", "write", "2"),
            entry(at[3], 1, "ok", "write", "2"),
            entry(at[4], 2, "invoke", "read", "null"),
            entry(at[5], 2, "ok", "read", "1"),
        ]
        .concat()
    };
    let at = |timestamps: [&str; 6]| {
        let fields = timestamps.map(|timestamp| format!("\"at\":{timestamp},"));
        joined(fields.each_ref().map(|field| field.as_str()))
    };
    for (text, order, code) in [
        (at(["1", "2", "7", "8", "3", "4"]), "ordered by `at`", 0),
        (at(["1", "2", "3", "4", "5", "6"]), "ordered by `at`", 1),
        (at(["0.1", "0.2", "0.7", "0.8", "0.3", "0.4"]), "ordered by `at`", 0),
        // An operation that completes at the instant another starts is concurrent with it.
        (at(["1", "2", "3", "4", "4", "5"]), "ordered by `at`", 0),
        (joined([""; 6]), "ordered by line", 1),
    ] {
        let output = run_check(text.as_bytes(), &CheckOptions::default());
        assert!(
            output.contains(order) && output.ends_with(&format!("exit {code}")),
            "{output}\n{text}"
        );
    }
    for (text, want) in [
        (
            joined(["\"at\":1,", "\"at\":2,", "", "", "", ""]),
            "line 3: field `at`: is missing, but line 1 has a time; give every entry a time, or \
             none",
        ),
        (
            at(["5", "2", "7", "8", "3", "4"]),
            "line 2: field `at`: 2 is before 5, when c1 invoked the call (line 1)",
        ),
        (
            at(["1", "2", "1.5", "8", "3", "4"]),
            "line 3: field `at`: 1.5 is before 2, when c1 completed a call (line 2)",
        ),
        (
            at(["\"noon\"", "2", "7", "8", "3", "4"]),
            "line 1: field `at`: \"noon\" is not a time; write a number, or an ISO 8601 \
             timestamp such as 2026-01-31T10:00:00.5Z",
        ),
    ] {
        assert_eq!(run_check(text.as_bytes(), &CheckOptions::default()), format!("exit {want}"));
    }
}

#[test]
fn numbers_compare_equal_across_representations() {
    let transactions = r#"
{"index":0,"type":"ok","process":0,"f":"txn","value":[["w","x",1]]}
{"index":1,"type":"ok","process":1,"f":"txn","value":[["r","x","1"]]}
{"index":2,"type":"ok","process":1,"f":"txn","value":[["r","x",1.0]]}
"#;
    assert_verdicts(
        &CheckOptions::default(),
        &[
            (&edn_history(&["0 write 1 1", "1 read nil 1.0"]), "0", "linearizable as kv"),
            (&edn_history(&["0 write 1 1", "1 read nil \"1\""]), "0", "linearizable as kv"),
            (&edn_history(&["0 write 1 1", "1 read nil 1.5"]), "1", "not linearizable as kv"),
            (&edn_history(&["0 enqueue 1 1", "1 dequeue nil 1.0"]), "0", "linearizable as queue"),
            (transactions, "0", "strongest level that holds: strict-serializable"),
        ],
    );
}

#[test]
fn model_is_inferred_from_operations() {
    let transfer = "{:from_0,_:to_1,_:amount_5}";
    let balances = "{0_5,_1_15,_2_10,_3_10,_4_10,_5_10,_6_10,_7_10}";
    let sent = "0 send [[:send_\"8\"_1]] [[:send_\"8\"_[0_1]]]";
    let polled = "1 poll [[:poll]] [[:poll_{\"8\"_[[0_1]]}]]";
    let bad_poll = "1 poll [[:poll]] [[:poll_{\"8\"_[[0_7]]}]]";
    let drained = ["0 enqueue 1 1", "0 enqueue 2 2", "1 drain nil [1_2]"];
    let out_of_order = ["0 enqueue 2 2", "0 enqueue 1 1", "1 drain nil [1_2]"];
    assert_verdicts(
        &CheckOptions::default(),
        &[
            (&edn_history(&drained), "0", "linearizable as queue"),
            (&edn_history(&out_of_order), "1", "not linearizable as queue"),
            (
                &edn_history(&["0 push 1 1", "0 push 2 2", "0 pop nil 2"]),
                "0",
                "linearizable as stack",
            ),
            (&edn_history(&["0 add 2 2", "0 read nil 2"]), "0", "linearizable as counter"),
            (
                &edn_history(&["0 increment nil nil", "0 read nil 1"]),
                "0",
                "linearizable as counter",
            ),
            (&edn_history(&["0 set 2 2", "0 get nil 2"]), "0", "linearizable as kv"),
            (&edn_history(&["0 append a a", "0 read nil a"]), "0", "linearizable as kv"),
            (&edn_history(&["0 append 7 0", "0 read 0 [7]"]), "0", "linearizable as log"),
            (&edn_history(&["0 add 2 2", "0 read nil #{2}"]), "0", "linearizable as growing-set"),
            (&edn_history(&["0 add 2 2", "0 contains 2 true"]), "0", "linearizable as set"),
            (&edn_history(&[sent, polled]), "0", "consistent as kafka"),
            (&edn_history(&[sent]), "0", "consistent as kafka\n1 message acknowledged but never"),
            (&edn_history(&[sent, bad_poll]), "1", "not consistent as kafka: inconsistent-offsets"),
            (&edn_history(&["0 acquire nil nil"]), "0", "linearizable as lock"),
            (&edn_history(&["0 generate nil 7"]), "0", "linearizable as unique-ids"),
            (
                &edn_history(&["0 broadcast 7 7", "1 read nil []", "1 read nil [7]"]),
                "0",
                "consistent as",
            ),
            (
                &edn_history(&[
                    &format!("0 transfer {transfer} nil"),
                    &format!("0 read nil {balances}"),
                ]),
                "0",
                "consistent as bank",
            ),
        ],
    );
    let unknown = edn_history(&["0 put 1 1", "0 take nil 1"]);
    assert_eq!(
        run_check(unknown.as_bytes(), &CheckOptions::default()),
        "exit line 1: field `f`: cannot infer a model from the operations put, take; specify one \
         with --model"
    );
}

#[test]
fn non_numeric_values_are_supported() {
    assert_verdicts(
        &CheckOptions::default(),
        &[
            (
                &edn_history(&["0 enqueue \"job-a\" nil", "1 dequeue nil \"job-a\""]),
                "0",
                "linearizable",
            ),
            (
                &edn_history(&["0 enqueue \"job-a\" nil", "1 dequeue nil \"job-b\""]),
                "1",
                "not linearizable as queue: no-order: c1's `Take` returned job-b",
            ),
            (&edn_history(&["0 add \"a\" nil", "1 read nil #{\"a\"}"]), "0", "linearizable"),
            (
                &edn_history(&["0 generate nil \"n1-1\"", "1 generate nil \"n1-2\""]),
                "0",
                "linearizable",
            ),
            (
                &edn_history(&["0 generate nil [\"n1\"_1]", "1 generate nil [\"n1\"_1]"]),
                "1",
                "not linearizable as unique-ids",
            ),
            (&edn_history(&["0 write [1_2] nil", "1 read nil [1_2]"]), "0", "linearizable as kv"),
        ],
    );
}

/// Jepsen's `independent` workloads wrap every value in a `[key value]` pair.
#[test]
fn key_value_tuples_are_checked_per_key() {
    let queues = ["0 enqueue [x_1] [x_1]", "0 enqueue [y_2] [y_2]", "1 dequeue [y_nil] [y_2]"];
    let wrong_key = ["0 enqueue [x_1] [x_1]", "0 enqueue [y_2] [y_2]", "1 dequeue [y_nil] [y_1]"];
    let triple = ["0 write [a_1] [a_1]", "1 cas [a_1_2] [a_1_2]", "0 read [a_nil] [a_2]"];
    let nested = ["0 write [a_1] [a_1]", "1 cas [a_[1_2]] [a_[1_2]]", "0 read [a_nil] [a_1]"];
    assert_verdicts(
        &CheckOptions::default(),
        &[
            (
                &edn_history(&queues),
                "0",
                "linearizable as queue, each of 2 keys checked separately",
            ),
            (&edn_history(&wrong_key), "1", "not linearizable as queue, key y: no-order"),
            (&edn_history(&triple), "0", "linearizable as kv"),
            (&edn_history(&nested), "1", "not linearizable as kv: stale-read: c0 read a = 1"),
        ],
    );
}

#[test]
fn nil_read_after_write_is_treated_as_unknown_by_default() {
    let text = edn_history(&["0 write 1 1", "0 read nil nil"]);
    assert_output(
        text.as_bytes(),
        &CheckOptions::default(),
        expect![[r#"
        read as Jepsen EDN: 2 operations, 0 pending, ordered by line
        1 read of nil after a write treated as an unknown value, as in Knossos; use --nil absent if nil means no value
        linearizable as kv
        exit 0"#]],
    );
    let options = CheckOptions { nil: Some(NilMeans::Absent), ..CheckOptions::default() };
    assert_verdicts(&options, &[(&text, "1", "not linearizable as kv: stale-read")]);
}

#[test]
fn initial_option_sets_starting_state() {
    let register = edn_history(&["0 read nil 0", "0 cas [0_3] [0_3]"]);
    let keys = edn_history(&["1 read [a_nil] [a_v95]", "0 cas [a_[v95_v96]] [a_[v95_v96]]"]);
    let queue = edn_history(&["0 dequeue nil 1", "0 dequeue nil b"]);
    let transaction = "{:process 0, :type :ok, :f :txn, :value [[:r :x 1] [:w :x 2]]}\n";
    for (text, initial) in [
        (&*register, "0"),
        (&keys, "{a v95}"),
        (&keys, "v95"),
        (&queue, "[1 b]"),
        (transaction, "{x 1}"),
    ] {
        let without = run_check(text.as_bytes(), &CheckOptions::default());
        assert!(without.contains("--initial") && without.ends_with("exit 1"), "{without}\n{text}");
        let initial = Some(Datum::parse(initial).expect("invalid EDN"));
        let options = CheckOptions { initial, ..CheckOptions::default() };
        let with = run_check(text.as_bytes(), &options);
        assert!(with.ends_with("exit 0"), "{with}\n{text}");
    }
}

#[test]
fn history_without_successful_operations_is_undecided() {
    let failed = "\
{:process 1, :type :invoke, :f :txn, :value [[:append :a 1]]}
{:process 1, :type :fail, :f :txn, :value [[:append :a 1]]}
";
    let unknown = edn_history(&["1 read nil info", "2 write 1 info"]);
    assert_verdicts(
        &CheckOptions::default(),
        &[
            (failed, "4", "nothing was checked: none of 1 was committed (1 failed, 0 unknown)"),
            (&unknown, "4", "nothing was checked: none of 2 was completed (0 failed, 2 unknown)"),
        ],
    );
    let nothing = "exit the file has no operations, so there is nothing to check";
    assert_eq!(run_check(b"", &CheckOptions::default()), nothing);
}

#[test]
fn gzip_input_is_decompressed() {
    const CUT: usize = 60;
    let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(&STALE_READ_HISTORY.as_bytes()[..CUT]).expect("in-memory write");
    let half = encoder.finish().expect("in-memory write");
    let text = STALE_READ_HISTORY.split_at(CUT).1;
    let broken = read(&half[..], None).expect("the header is valid").find_map(Result::err);
    assert!(broken.is_some(), "truncated input should be an error");
    let mut encoder = GzEncoder::new(half, flate2::Compression::fast());
    encoder.write_all(text.as_bytes()).expect("in-memory write");
    let both = encoder.finish().expect("in-memory write");
    let entries = read(&both[..], None).expect("multi-member gzip is valid");
    assert_eq!((entries.format(), entries.filter_map(Result::ok).count()), (Format::Edn, 6));
}

#[test]
fn reader_accepts_bom_utf16_and_crlf() {
    let with_bom = format!("\u{feff}{}", STALE_READ_HISTORY.replace('\n', "\r\n"));
    let little: Vec<u8> = with_bom.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let big: Vec<u8> = with_bom.encode_utf16().flat_map(u16::to_be_bytes).collect();
    let joined = format!("{with_bom}{with_bom}").into_bytes();
    let cr_only = STALE_READ_HISTORY.replace('\n', "\r").into_bytes();
    for (bytes, want) in
        [(with_bom.into_bytes(), 6), (little, 6), (big, 6), (cr_only, 6), (joined, 12)]
    {
        let entries = read(&bytes[..], None).expect("the format is detected");
        assert_eq!((entries.format(), entries.map(Result::unwrap).count()), (Format::Edn, want));
    }
}

#[test]
fn input_format_is_detected_automatically() {
    let strict = "strongest level that holds: strict-serializable";
    let cases = [
        (r#"{"at":1,"process":"c1","type":"ok","value":[["w","x",1]]}"#, "squall JSON", strict),
        ("; a comment\n[{:process 0, :type :ok, :value [[:w :x 1]]}]", "Jepsen EDN", strict),
        ("#jepsen.history.Op{:process 0, :type :ok, :value [[:w :x 1]]}", "Jepsen EDN", strict),
        (
            "({:type :ok, :value [[:append :x 1] [:r :y [1]]]}\n {:type :ok, :value [[:append :y 1]]})",
            "Jepsen EDN",
            strict,
        ),
        (
            r#"[{"process":0,"type":"ok","f":"txn","value":[["append","x",1]],"index":0}]"#,
            "Elle JSON",
            strict,
        ),
        (
            r#"{ "process": 0, "type": "ok", "value": [["w", "x", 1]], "index": 0 }"#,
            "Elle JSON",
            strict,
        ),
        (
            "[{:process 0 :type :ok :f :txn :value [[:write :x 1] [:read :y nil]]}]",
            "Jepsen EDN",
            strict,
        ),
        (
            "{:process 0, :type :invoke, :f :read}\n{:process 0, :type :ok, :f :read, :value {0 5, 1 5}}",
            "Jepsen EDN",
            "consistent as bank",
        ),
        (
            "other\nINFO  jepsen.util - 4\t:invoke\t:write\t1\nINFO  jepsen.util - 4\t:ok\t:write\t1",
            "Jepsen log lines",
            "linearizable as kv",
        ),
        (
            "2024-12-18 01:04{GMT}\tINFO\t[jepsen worker 0] jepsen.util: 0\t:invoke\t:write\t4\n\
          2024-12-18 01:04{GMT}\tINFO\t[jepsen worker 0] jepsen.util: 0\t:ok\t:write\t4",
            "Jepsen log lines",
            "linearizable as kv",
        ),
        (
            "0\t:invoke\t:write\t4\n:nemesis\t:info\t:start\tnil\n0\t:ok\t:write\t4",
            "Jepsen log lines",
            "linearizable as kv",
        ),
        ("r 1 0\nw 1 2\n-----", "AWDIT text", "strongest level that holds: "),
        (
            "w(0,1,0,0)\nw(1,1,0,0)\nr(0,1,1,1)\nr(1,0,1,1)",
            "AWDIT text",
            "strongest level that holds: ",
        ),
    ];
    assert_formats_detected(&cases);
    assert!(read("what is this".as_bytes(), None).is_err());
}

#[test]
fn porcupine_formats_are_detected() {
    let cases = [
        (
            "{:process 0, :type :invoke, :f :put, :key \"0\", :value 1}\n{:process 0, :type :ok, :f :put}",
            "Porcupine operations",
            "linearizable as kv",
        ),
        (
            r#"[{"ClientId":0,"Input":{"Op":"put","Key":"k","Value":"a"},"Call":100,"Output":null,
            "Return":200}, {"ClientId":1,"Input":{"Op":0,"Key":"k"},"Call":150,
            "Output":{"Value":"a"},"Return":400}]"#,
            "Porcupine operations",
            "linearizable as kv",
        ),
        (
            r#"[{"ClientId":0,"Kind":false,"Value":{"Op":"put","Key":"k","Value":"a"},"Id":0},
            {"ClientId":0,"Kind":false,"Value":{"Op":"get","Key":"k","Value":""},"Id":1},
            {"ClientId":0,"Kind":true,"Value":{"Value":""},"Id":1},
            {"ClientId":0,"Kind":true,"Value":{"Value":""},"Id":0}]"#,
            "Porcupine operations",
            "linearizable as kv",
        ),
    ];
    assert_formats_detected(&cases);
}

/// For each `(history, format, verdict)`, asserts the detected format and the verdict.
fn assert_formats_detected(cases: &[(&str, &str, &str)]) {
    for (text, format, verdict) in cases {
        let output = run_check(text.as_bytes(), &CheckOptions::default());
        assert!(output.starts_with(&format!("read as {format}: ")), "{output}\nof {text}");
        assert!(output.contains(&format!("\n{verdict}")), "{output}\nof {text}");
    }
}

/// In the Plume format, each line carries a transaction id, and id -1 marks an aborted transaction.
#[test]
fn plume_format_allows_interleaved_transactions() {
    let torn = "w(0,1,0,0)\nr(0,1,1,1)\nw(1,1,0,0)\nr(1,0,1,1)\n";
    let aborted = "w(0,1,0,-1)\nr(0,1,1,1)\n";
    let options = CheckOptions { level: Some(String::from("read-atomic")), ..Default::default() };
    assert_verdicts(&options, &[(torn, "1", "read-atomic: violated")]);
    let options =
        CheckOptions { level: Some(String::from("read-committed")), ..Default::default() };
    assert_verdicts(
        &options,
        &[(torn, "0", "read-committed: ok"), (aborted, "1", "read-committed: violated")],
    );
}

#[track_caller]
fn assert_parse_error(text: &str, want: &str) {
    let options = CheckOptions::default();
    let error = check(text.as_bytes(), &options, &mut Vec::new(), &mut Vec::new(), None);
    assert_eq!(error.expect_err(text).to_string(), want);
}

#[test]
fn parse_errors_report_line_and_field() {
    for (text, want) in [
        (
            "{:process 0, :type :invoke, :f :read}\n{:process 0, :type :okay, :f :read}",
            "line 2: field `type`: expected invoke, ok, fail or info, found `okay`",
        ),
        (
            "{:process 0, :type :ok, :f :read, :value 1}",
            "line 1: field `process`: c0 has a completion without an invocation",
        ),
        (
            "{:process 0, :type :invoke, :f :read}\n{:process 0, :type :invoke, :f :read}",
            "line 2: field `process`: c0 invokes an operation while line 1 is still pending; if \
             that call never completed, write an `info` for it first",
        ),
        (
            "{:process 0, :f :read}",
            "line 1: field `type`: is missing; write invoke, ok, fail or info",
        ),
        (
            "{:process 0, :type :invoke, :value 1}",
            "line 1: field `f`: is missing; write the name of the operation, such as `read`",
        ),
        (
            "{:process 0, :type :invoke, :f :jump, :value 1}",
            "line 1: field `f`: cannot infer a model from the operations jump; specify one with \
             --model",
        ),
        (
            "{:process 0, :type :invoke, :f :cas, :value 1}",
            "line 1: field `value`: expected [from to], found 1",
        ),
        (
            "{:process 0, :type :invoke\n",
            "line 2: unexpected end of file in the entry that begins on line 1",
        ),
        (
            "[{:process 0, :type :invoke, :f :read}",
            "line 1: unexpected end of file: the list has no closing `]`",
        ),
        (
            "{\"at\":1, \"type\": \"invoke\", \"f\": \"read\"}\n",
            "line 1: field `process`: is missing; write the client's number or name",
        ),
        ("{\"at\":1,\n", "line 2: unexpected end of file in the entry that begins on line 1"),
        ("{\"at\":\"\\ud800\"}", "line 1: `\\ud800` is an unpaired surrogate"),
        (
            "{:process 0, :type \"\u{1b}[1m\"}",
            "line 1: field `type`: expected invoke, ok, fail or info, found `\\u001b[1m`",
        ),
        ("r 1\n", "line 1: expected `r key value` or `w key value`"),
        ("w(1,2)\n", "line 1: expected `w(key,value,session,transaction)`, or the same with r"),
        (
            r#"{"at":1,"process":-1,"type":"invoke","f":"read"}"#,
            "line 1: field `process`: -1 is not a client; write a number from 0, or a name",
        ),
        (
            r#"{"index":0,"process":0,"type":"ok","f":"txn","value":[["append","x"]]}"#,
            "line 1: field `value`: expected [f key value], found [\"append\" \"x\"]",
        ),
        (
            "{:process 0, :type :invoke, :f :read}\nstarting {:process 1}",
            "line 2: expected an entry such as {:process 0, :type :invoke, :f :read, :value nil}, \
             found \"starting\"",
        ),
    ] {
        assert_parse_error(text, want);
    }
}

/// Maelstrom sets `:final?` on the reads that must observe all updates.
#[test]
fn final_flag_restricts_check_to_final_reads() {
    let read = |process, value: &str, mark: &str| {
        format!(
            "{{:process {process}, :type :invoke, :f :read{mark}}}\n\
             {{:process {process}, :type :ok, :f :read, :value {value}{mark}}}\n"
        )
    };
    let last = ", :final? true";
    let set = |seen| edn_history(&["0 add 1 1"]) + &read(1, "[]", "") + &read(1, seen, last);
    let counter = |sum| edn_history(&["0 add -3 -3"]) + &read(1, "0", "") + &read(1, sum, last);
    let seen = edn_history(&["0 add 1 1"]) + &read(1, "[]", "") + &read(1, "[1]", "");
    let note = "only the reads marked as final are checked";
    for (text, code, verdict) in [
        (set("[1]"), 0, "\nconverged as growing-set\n"),
        (set("[]"), 1, "\nnot converged as growing-set: write-lost: "),
        (counter("-3"), 0, "\nconverged as counter\n"),
        (counter("0"), 1, "\nnot converged as counter: wrong-sum: "),
        (seen, 1, "\nnot linearizable as growing-set: missed-value: "),
    ] {
        let output = run_check(text.as_bytes(), &CheckOptions::default());
        assert_eq!(output.contains(note), text.contains(last), "{output}");
        assert!(output.contains(verdict) && output.ends_with(&format!("exit {code}")), "{output}");
    }
    let level = Some(String::from("linearizable"));
    let options = CheckOptions { level, ..CheckOptions::default() };
    assert!(run_check(set("[1]").as_bytes(), &options).ends_with("exit 1"));
}

/// A drain removes all remaining elements from the queue.
#[test]
fn element_missing_from_drain_is_reported_lost() {
    let puts = ["0 enqueue 2 2", "0 enqueue 1 1"];
    let text = |takes: &[&str]| edn_history(&[&puts, takes].concat());
    let reordered = text(&["1 dequeue nil 1", "1 drain nil [2]"]);
    let lost = text(&["1 drain nil [1]"]);
    let hint =
        "if the service only guarantees that nothing is lost, in any order: --model total-queue\n";
    let strict = CheckOptions::default();
    assert!(run_check(reordered.as_bytes(), &strict).contains(hint));
    assert_verdicts(
        &strict,
        &[
            (&text(&["1 drain nil [2 1]"]), "0", "linearizable as queue"),
            (&text(&["1 drain nil [2]"]), "1", "not linearizable as queue"),
            (&reordered, "1", "not linearizable as queue"),
        ],
    );
    let total = CheckOptions { model: Some(String::from("total-queue")), ..strict };
    assert_verdicts(
        &total,
        &[
            (
                &reordered,
                "0",
                "consistent as total-queue\n2 delivered, 0 more than once; 0 unexpected",
            ),
            (
                &lost,
                "1",
                "not consistent as total-queue: value-lost: c0's `Put 2` = ok (line 1) is",
            ),
            (&text(&["1 dequeue nil 3"]), "1", "not consistent as total-queue: unexpected-value"),
            // A dequeue with an unknown outcome may have removed the missing element.
            (&text(&["2 dequeue nil info", "1 drain nil [1]"]), "0", "consistent as total-queue"),
        ],
    );
}

/// FIFO and priority queues have the same operations. If a history is valid only as a priority
/// queue, the checker asks for `--model` instead of reporting a violation.
#[test]
fn ambiguous_queue_history_requires_explicit_model() {
    let options = CheckOptions::default();
    let keyed = |value: &str| {
        let puts = ["0 enqueue [9_1] [9_1]", "0 enqueue [9_2] [9_2]"];
        let takes = ["1 dequeue [9_nil] [9_2]", "0 enqueue [8_3] [8_3]"];
        let last = format!("1 dequeue [8_nil] [8_{value}]");
        edn_history(&[&puts[..], &takes, &[&last]].concat())
    };
    for greatest_first in [
        edn_history(&["0 enqueue 1 1", "0 enqueue 2 2", "1 dequeue nil 2", "1 dequeue nil 1"]),
        keyed("3"),
    ] {
        let output = run_check(greatest_first.as_bytes(), &options);
        let question = "not linearizable as queue, but they are as priority-queue; choose one \
                        with --model queue or --model priority-queue";
        assert!(output.ends_with(question), "{output}");
    }
    assert_verdicts(
        &options,
        &[
            // These histories are clearly violations. Neither a FIFO queue nor a priority queue can
            // return a value that was never enqueued, and a history of strings cannot be a priority
            // queue because strings have no priority.
            (&keyed("4"), "1", "not linearizable as queue"),
            (
                &edn_history(&[
                    "0 enqueue \"a\" \"a\"",
                    "0 enqueue \"b\" \"b\"",
                    "1 dequeue nil \"b\"",
                ]),
                "1",
                "not linearizable as queue",
            ),
        ],
    );
}

/// Jepsen's long-fork workload labels its transactions `read` and `write` rather than `txn`.
#[test]
fn transactions_are_detected_by_value_structure() {
    let writes = ["0 write [[:w_0_1]] [[:w_0_1]]", "1 write [[:w_1_1]] [[:w_1_1]]"];
    let reads = [
        "2 read [[:r_0_nil]_[:r_1_nil]] [[:r_0_1]_[:r_1_nil]]",
        "3 read [[:r_1_nil]_[:r_0_nil]] [[:r_1_1]_[:r_0_nil]]",
    ];
    let text = edn_history(&[writes, reads].concat());
    let output = run_check(text.as_bytes(), &CheckOptions::default());
    assert!(output.contains("long-fork (1)") && output.ends_with("exit 1"), "{output}");
}

#[test]
fn maelstrom_workloads_are_recognised() {
    let correct_echo = "0 echo \"hi\" {:type_\"echo_ok\",_:echo_\"hi\"}";
    let wrong_echo = "0 echo \"hi\" {:type_\"echo_ok\",_:echo_\"ho\"}";
    let missing = "0 read [0_nil] fail";
    let keys =
        [missing, "0 write [0_3] [0_3]", "1 cas [0_[3_4]] [0_[3_4]]", "0 read [0_nil] [0_4]"];
    let options = CheckOptions::default();
    assert_verdicts(
        &options,
        &[
            (&edn_history(&[correct_echo]), "0", "linearizable as echo"),
            (
                &edn_history(&[wrong_echo]),
                "1",
                "not linearizable as echo: no-order: c0's `hi` returned ho",
            ),
            (&edn_history(&keys), "0", "linearizable as kv"),
            (&edn_history(&["0 txn [[:w_1_2]] [[:w_1_2]]"]), "0", "strongest level"),
        ],
    );
}

#[test]
fn bank_model_checks_balances_and_total() {
    let read = |balances: &str| format!("1 read nil {balances}");
    let transfer = "0 transfer {:from_0,_:to_1,_:amount_15} nil";
    assert_verdicts(
        &CheckOptions::default(),
        &[
            (
                &edn_history(&[transfer, &read("{0_-5,_1_25}")]),
                "1",
                "not consistent as bank: negative-balance: c1's `Balances` = [-5, 25] (line 3) has \
                 -5 in account 0.",
            ),
            (
                &edn_history(&[transfer, &read("{0_10,_1_10}"), &read("{0_5,_1_10}")]),
                "1",
                "not consistent as bank: wrong-total: ",
            ),
        ],
    );
    let (model, level) = (Some(String::from("bank")), Some(String::from("sequential")));
    let options = CheckOptions { model, level, ..CheckOptions::default() };
    let output = run_check(edn_history(&[&read("{0_5}")]).as_bytes(), &options);
    assert_eq!(output, "exit --level does not work with the model bank");
}

/// Logs may come from machines whose clocks differ. Two operations count as concurrent if the gap
/// between them is within the clock error.
#[test]
fn clock_error_option_tolerates_skew() {
    let entry = |at: u32, process: u32, kind: &str, value: &str| {
        let function = if process == 0 { "write" } else { "read" };
        format!(
            "{{:time {at}, :process {process}, :type :{kind}, :f :{function}, :value {value}}}\n"
        )
    };
    let text = [
        entry(10, 0, "invoke", "1"),
        entry(11, 0, "ok", "1"),
        entry(20, 0, "invoke", "2"),
        entry(21, 0, "ok", "2"),
        entry(24, 1, "invoke", "nil"),
        entry(25, 1, "ok", "1"),
    ]
    .concat();
    for (clock_error, code) in [(0.0, 1), (1.0, 1), (1.5, 0), (5.0, 0)] {
        let options = CheckOptions { clock_error, ..CheckOptions::default() };
        let output = run_check(text.as_bytes(), &options);
        assert!(output.ends_with(&format!("exit {code}")), "{clock_error}: {output}");
    }
    let options = CheckOptions { clock_error: 1.0, ..CheckOptions::default() };
    assert_eq!(
        run_check(STALE_READ_HISTORY.as_bytes(), &options),
        "exit --clock-error needs a timestamp in every entry, such as `at` or `time`"
    );
}

/// Reads do not reveal the order of a register's versions, so the user can supply it with
/// `--versions`.
#[test]
fn versions_option_sets_version_order() {
    let text = "\
{:process 0, :type :ok, :f :txn, :value [[:w :x 1]]}
{:process 1, :type :ok, :f :txn, :value [[:w :x 2] [:w :y 1]]}
{:process 2, :type :ok, :f :txn, :value [[:r :x 1] [:r :y 1]]}
";
    let level = Some(String::from("serializable"));
    let parse = |versions| Datum::parse(versions).expect("a map");
    for (versions, code) in [(None, 0), (Some("{x [2 1]}"), 0), (Some("{x [1 2], z [7]}"), 1)] {
        let (level, versions) = (level.clone(), versions.map(parse));
        let options = CheckOptions { level, versions, ..CheckOptions::default() };
        let output = run_check(text.as_bytes(), &options);
        assert!(output.ends_with(&format!("exit {code}")), "{:?}: {output}", options.versions);
    }
    for (versions, problem) in [
        ("{x [1]}", "x = 2 was committed but is not listed"),
        ("[1 2]", "expected a map such as {x [1 2]}, found [1 2]"),
        ("{x 1}", "expected the values of x as a list, found 1"),
    ] {
        let options = CheckOptions { versions: Some(parse(versions)), ..CheckOptions::default() };
        assert_eq!(run_check(text.as_bytes(), &options), format!("exit --versions: {problem}"));
    }
}

/// Asserts that a history is unchanged after being written and read back, as JSON Lines and as EDN.
fn assert_round_trip<M: Serve + Codec>()
where
    <M as Model>::State: Sized,
{
    let generator =
        HistoryGenerator { seed: 5, operations: 60, pending: 4, ..HistoryGenerator::default() };
    let mut history = generator.generate::<M>();
    // Number the operations from 1 in assertion messages.
    let mut at = 0;
    let recording = encode::<M>(&history);
    let mut text = Vec::new();
    write_json_lines(&recording, &mut text).expect("in-memory write");
    let entries = read(&text[..], None).expect("the output should parse");
    assert_eq!(entries.format(), Format::Squall);
    let again = decode::<M>(&pair(entries).expect("pairs"), FailMeans::DidNotHappen);
    let again = again.expect("the output should decode");
    assert_eq!(again.operations.len(), history.operations.len());
    for (original, decoded) in history.operations.iter_mut().zip(&again.operations) {
        at += 1;
        assert_eq!(original.operation, decoded.operation, "operation {at}");
        assert_eq!(original.answer(), decoded.answer(), "operation {at}");
        assert_eq!(original.process, decoded.process, "operation {at}");
    }
    let mut text = Vec::new();
    write_edn(&encode::<M>(&history), &mut text).expect("in-memory write");
    let entries = read(&text[..], Some(Format::Edn)).expect("the output should parse");
    let again = decode::<M>(&pair(entries).expect("pairs"), FailMeans::DidNotHappen);
    let again = again.expect("the output should decode");
    for (original, decoded) in history.operations.iter().zip(&again.operations) {
        assert_eq!(
            (&original.operation, original.answer()),
            (&decoded.operation, decoded.answer())
        );
    }
}

#[test]
fn histories_round_trip_through_json_and_edn() {
    use squall_check as c;
    assert_round_trip::<TextKv>();
    assert_round_trip::<c::MultiRegister>();
    assert_round_trip::<c::Counter>();
    assert_round_trip::<c::Set>();
    assert_round_trip::<c::GrowingSet>();
    assert_round_trip::<c::Queue>();
    assert_round_trip::<c::Lock>();
    assert_round_trip::<c::Semaphore<2>>();
    assert_round_trip::<c::Log>();
    assert_round_trip::<c::GrowingList>();
    assert_round_trip::<c::Lease>();
    assert_round_trip::<c::UniqueIds>();
    assert_round_trip::<c::Bank<3, 5>>();
}

/// Knossos and Elle require an index on every entry and a new process id after an `info`
/// completion.
#[test]
fn edn_export_assigns_new_process_id_after_info() {
    let text = edn_history(&["1 write 1 info", "1 read nil 1", "2 read nil 1"]);
    let recording = pair(read(text.as_bytes(), None).expect("EDN")).expect("pairs");
    let mut written = Vec::new();
    write_edn(&recording, &mut written).expect("in-memory write");
    expect![[r#"
        {:process 1, :type :invoke, :f :write, :value 1, :index 1}
        {:process 1, :type :info, :f :write, :value 1, :index 2}
        {:process 3, :type :invoke, :f :read, :value nil, :index 3}
        {:process 3, :type :ok, :f :read, :value 1, :index 4}
        {:process 2, :type :invoke, :f :read, :value nil, :index 5}
        {:process 2, :type :ok, :f :read, :value 1, :index 6}
    "#]]
    .assert_eq(&String::from_utf8(written).expect("EDN is UTF-8"));
}

#[test]
fn transaction_report_shows_strongest_isolation_level() {
    let skew = r#"
{"index":0,"type":"invoke","process":0,"f":"txn","value":[["r","x",null],["append","y",1]]}
{"index":1,"type":"invoke","process":1,"f":"txn","value":[["r","y",null],["append","x",2]]}
{"index":2,"type":"ok","process":0,"f":"txn","value":[["r","x",[]],["append","y",1]]}
{"index":3,"type":"ok","process":1,"f":"txn","value":[["r","y",[]],["append","x",2]]}
{"index":4,"type":"invoke","process":0,"f":"txn","value":[["r","x",null],["r","y",null]]}
{"index":5,"type":"ok","process":0,"f":"txn","value":[["r","x",[2]],["r","y",[1]]]}
"#
    .trim_start();
    assert_output(
        skew.as_bytes(),
        &CheckOptions::default(),
        expect![[r#"
        read as Elle JSON: 3 transactions, 0 pending, ordered by line
        strongest level that holds: strong-session-snapshot-isolation
        not repeatable-read: G2-item: T1 (c0, line 1, index 0) read the initial value of x, which T2 replaced with 2; T2 (c1, line 2, index 1) read the initial value of y, which T1 replaced with 1
        anomalies: G2-item (2)
        exit 1"#]],
    );
    let options =
        CheckOptions { level: Some(String::from("snapshot-isolation")), ..CheckOptions::default() };
    assert_output(
        skew.as_bytes(),
        &options,
        expect![[r#"
        read as Elle JSON: 3 transactions, 0 pending, ordered by line
        snapshot-isolation: ok
        strongest level that holds: strong-session-snapshot-isolation
        not repeatable-read: G2-item: T1 (c0, line 1, index 0) read the initial value of x, which T2 replaced with 2; T2 (c1, line 2, index 1) read the initial value of y, which T1 replaced with 1
        anomalies: G2-item (2)
        exit 0"#]],
    );
}

#[test]
fn batch_check_compares_with_expected_verdicts() {
    let table =
        "file,model,verdict\nstale,register,illegal\nstale,kv,ok\nmissing,kv,ok\nidle,kv,ok\n";
    let utf16: Vec<u8> =
        format!("\u{feff}{table}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let table = read_table(&utf16[..]).expect("UTF-16 CSV should parse");
    let mut out = Vec::new();
    let mut batch = Batch {
        open: &mut |name| match name {
            "stale" => Ok(Box::new(STALE_READ_HISTORY.as_bytes()) as Box<dyn Read>),
            "idle" => Ok(Box::new(&b""[..])),
            _ => Err(std::io::Error::from(std::io::ErrorKind::NotFound)),
        },
        clock: &mut || Duration::ZERO,
    };
    let code = check_table(&table, &CheckOptions::default(), &mut batch, &mut out);
    assert_eq!(code.expect("the table can be read"), 1);
    expect![[r#"
        stale: expected ok, found violated in 0.0ns
        cannot read missing: there is no such file
        4 verdicts: 2 as expected, 1 not (0 undecided), 1 unreadable, in 0.0ns
    "#]]
    .assert_eq(&String::from_utf8(out).expect("the output is UTF-8"));
}

#[test]
fn html_report_is_self_contained_with_violation_first() {
    let mut page = Vec::new();
    let options = CheckOptions::default();
    let (mut out, mut notes) = (Vec::new(), Vec::new());
    let evil = STALE_READ_HISTORY.replace(":value 7", ":value \"</svg><b>7\"");
    check(evil.as_bytes(), &options, &mut out, &mut notes, Some(&mut page)).expect("check runs");
    let page = String::from_utf8(page).expect("the page is UTF-8");
    assert!(page.starts_with("<!doctype html>") && page.ends_with("</html>\n"));
    assert!(!page.contains("<script") && !page.contains("http") && !page.contains("<b>"));
    assert!(page.contains("name=\"viewport\""));
    let (window, all) = page.split_once("<h2>").expect("the page has a history section");
    assert_eq!(window.matches("<li>").count(), 3);
    assert_eq!(all.matches("<g class=\"bad\" id=").count(), 3);
    let order = "c0 Write 5 → ok, c1 Write &lt;/svg&gt;&lt;b&gt;7 → ok; then the state is \
         &lt;/svg&gt;&lt;b&gt;7, and the model rejects c0 Read → 5.";
    assert!(window.contains(order), "{window}");
}

/// A requested HTML report is written whatever the result of the check.
#[test]
fn html_report_without_diagram_shows_verdict() {
    let keys = edn_history(&["0 add [x_1] [x_1]", "0 add [y_1] [y_1]", "0 read [y_nil] [y_#{1}]"]);
    for (text, expected) in [
        (keys, "linearizable as growing-set, each of 2 keys checked separately"),
        (edn_history(&["0 read nil info"]), "nothing was checked: none of 1 was completed"),
    ] {
        let (mut page, mut out, mut notes) = (Vec::new(), Vec::new(), Vec::new());
        let options = CheckOptions::default();
        check(text.as_bytes(), &options, &mut out, &mut notes, Some(&mut page))
            .expect("check runs");
        let page = String::from_utf8(page).expect("the page is UTF-8");
        assert!(page.contains(expected) && page.ends_with("</html>\n"), "{page}");
    }
}

#[test]
fn read_results_distinguish_list_string_and_log_models() {
    let read = |value: &str| {
        edn_history(&["0 append 1 1", "1 append 2 2", &format!("2 read nil {value}")])
    };
    let by_key = |add: &str, value: &str| {
        let add = format!("0 {add} [:k_1] [:k_1]");
        edn_history(&[&add, &add, &format!("2 read [:k_nil] [:k_{value}]")])
    };
    assert_verdicts(
        &CheckOptions::default(),
        &[
            (&read("[1_2]"), "0", "linearizable as list"),
            (&read("12"), "0", "linearizable as kv"),
            (&read("[1]"), "1", "not linearizable as list: missed-value: c1 had added 2 by line 4"),
            (&read("[2_1]"), "1", "not linearizable as list: out-of-turn: c0 had appended 1 by"),
            (&read("[1_1]"), "1", "not linearizable as list: doubled-value: c2 (lines 5–6) saw 1"),
            (&edn_history(&["0 append :a nil", "1 get nil [:a]"]), "0", "linearizable as list"),
            (&edn_history(&["0 append 7 0", "1 read 0 [7]"]), "0", "linearizable as log"),
            (&by_key("append", "[1_1]"), "0", "linearizable as list"),
            (&by_key("append", "11"), "0", "linearizable as kv"),
            (&by_key("add", "2"), "0", "linearizable as counter"),
        ],
    );
}

#[test]
fn equivalent_value_representations_are_not_violations() {
    assert_verdicts(
        &CheckOptions::default(),
        &[
            (
                &edn_history(&["0 write {:a_1_:b_2} nil", "0 read nil {:b_2_:a_1}"]),
                "0",
                "linearizable",
            ),
            (
                &edn_history(&["0 write {:a_1_:b_2} nil", "0 read nil {:b_1_:a_2}"]),
                "1",
                "not linear",
            ),
            (
                &edn_history(&["0 add {:a_1_:b_2} nil", "0 read nil [{:b_2_:a_1}]"]),
                "0",
                "linearizable",
            ),
            (&edn_history(&["0 dequeue nil :empty", "0 enqueue 1 1"]), "0", "linearizable"),
            (&edn_history(&["0 enqueue 1 1", "0 dequeue nil :empty"]), "1", "not linear"),
            (&edn_history(&["0 enqueue :empty nil", "0 dequeue nil :empty"]), "0", "linearizable"),
        ],
    );
}

#[test]
fn unsupported_history_error_quotes_original_values() {
    let assert_rejected = |operations: &[&str], expected: &str| {
        let output = run_check(edn_history(operations).as_bytes(), &CheckOptions::default());
        assert!(output.contains(expected), "{output}");
    };
    assert_rejected(&["0 add :a :a", "0 read nil :a"], "expected a list, found a");
    assert_rejected(
        &["0 write [1] nil", "0 append 2 2", "0 read nil [1_2]"],
        "both written and appended",
    );
}
