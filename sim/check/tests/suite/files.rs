//! Tests the `check` command on history files: format detection, model inference, verdicts, and
//! errors that name the line and field.

use expect_test::{Expect, expect};
use flate2::write::GzEncoder;
use squall_check::command::{Batch, CheckOptions, NilMeans, check, check_table, read_table};
use squall_check::format::{Datum, Format, pair, read, write_edn, write_json_lines};
use squall_check::{Codec, FailMeans, Model, Recipe, Serve, TextKv, decode, encode};
use std::io::{Read, Write};
use std::time::Duration;

const STALE: &str = "\
{:process 0, :type :invoke, :f :write, :value 5}
{:process 0, :type :ok, :f :write, :value 5}
{:process 1, :type :invoke, :f :write, :value 7}
{:process 1, :type :ok, :f :write, :value 7}
{:process 0, :type :invoke, :f :read, :value nil}
{:process 0, :type :ok, :f :read, :value 5}
";

/// Checks `file` and returns the diagnostics, the report and the exit code (or error) as one
/// string.
fn told(file: &[u8], options: &CheckOptions) -> String {
    let (mut out, mut words) = (Vec::new(), Vec::new());
    let code = match check(file, options, &mut out, &mut words, None) {
        Ok(said) => said.exit_code().to_string(),
        Err(error) => error.to_string(),
    };
    let text = |bytes| String::from_utf8(bytes).expect("the output is UTF-8");
    format!("{}{}exit {code}", text(words), text(out))
}

/// Checks `file` and compares the complete output with `want`.
fn say(file: &[u8], options: &CheckOptions, want: Expect) {
    want.assert_eq(&told(file, options));
}

/// Builds a Jepsen EDN history of sequential operations, each given as `process function argument
/// result`. A result of `fail` or `info` sets the completion type instead of a value, and `_`
/// stands for a space.
fn history(operations: &[&str]) -> String {
    let mut text = String::new();
    for operation in operations {
        let mut words = operation.splitn(4, ' ');
        let mut word = || words.next().expect("an operation has four fields").replace('_', " ");
        let (process, function, asked, answered) = (word(), word(), word(), word());
        let (kind, answered) = match answered.as_str() {
            "fail" | "info" => (answered.as_str(), &asked),
            _ => ("ok", &answered),
        };
        let entry = format!("{{:process {process}, :f :{function}, :type");
        text +=
            &format!("{entry} :invoke, :value {asked}}}\n{entry} :{kind}, :value {answered}}}\n");
    }
    text
}

/// For each `(history, exit code, prefix)`, asserts the exit code and that the verdict starts with
/// the prefix.
fn judge(options: &CheckOptions, texts: &[(&str, &str, &str)]) {
    for (text, code, begins) in texts {
        let told = told(text.as_bytes(), options);
        let verdict = told.split_once('\n').map_or("", |(_, verdict)| verdict);
        assert!(told.ends_with(&format!("exit {code}")), "{told}\nof {text}");
        assert!(verdict.starts_with(begins), "{told}\nof {text}");
    }
}

#[test]
fn a_violation_is_told_with_its_window() {
    let options = CheckOptions {
        model: Some(String::from("register")),
        verify: true,
        ..CheckOptions::default()
    };
    say(
        STALE.as_bytes(),
        &options,
        expect![[r#"
        read as Jepsen EDN: 3 operations, 0 pending, ordered by line
        not linearizable as register: stale-read: c0 read 5, but c1's write of 7 had completed at line 4, before that read began at line 5.
        possible states before: 7
        operations without an order, each of them needed:
          c0  lines 1–2  Write 5 → ok
          c1  lines 3–4  Write 7 → ok
          c0  lines 5–6  Read → 5
        proof: accepted
        exit 1"#]],
    );
}

#[test]
fn json_is_one_object() {
    let options = CheckOptions { json: true, ..CheckOptions::default() };
    say(
        STALE.as_bytes(),
        &options,
        expect![[r#"
        read as Jepsen EDN: 3 operations, 0 pending, ordered by line
        {"evidence":{"contradicted_by":1,"part":null,"reason":"stale-read","sentence":"c0 read 5, but c1's write of 7 had completed at line 4, before that read began at line 5.","unexplained":2,"window":[0,1,2]},"explanation":{"minimal":true,"prefix_end":6,"states":["[(\"\", \"7\")]"],"window":[0,1,2]},"key":null,"kind":"check","model":"kv","operations":3,"order":null,"promise":"linearizable","proof":null,"sentence":"c0 read 5, but c1's write of 7 had completed at line 4, before that read began at line 5.","verdict":"violated","version":1,"window":[{"answer":"ok","index":[null,null],"lines":[1,2],"operation":"Write 5","process":"c0"},{"answer":"ok","index":[null,null],"lines":[3,4],"operation":"Write 7","process":"c1"},{"answer":"5","index":[null,null],"lines":[5,6],"operation":"Read","process":"c0"}]}
        exit 1"#]],
    );
}

#[test]
fn places_are_those_of_the_file() {
    let text = "\
{:type :info, :f :start, :value nil, :process :nemesis, :index 7}
{:type :invoke, :f :read, :value nil, :process 0, :index 8}

{:type :ok, :f :read, :value 9, :process 0, :index 9}
";
    say(
        text.as_bytes(),
        &CheckOptions::default(),
        expect![[r#"
            read as Jepsen EDN: 1 operation, 0 pending, ordered by line
            not linearizable as kv: unwritten-value: c0 read 9, but nothing ever wrote 9.
            possible states before: empty
            operations without an order, each of them needed:
              c0  lines 2–4, index 8–9  Read → 9
            if it was there before the first operation, name it with --initial
            exit 1"#]],
    );
    let text = "\
{:process 0, :type :ok, :f :txn, :value [[:append :a 1]], :index 4}
{:process 1, :type :ok, :f :txn, :value [[:r :a [9]]], :index 5}
";
    say(
        text.as_bytes(),
        &CheckOptions::default(),
        expect![[r#"
        read as Jepsen EDN: 2 transactions, 0 pending, ordered by line
        strongest level that holds: read-uncommitted
        not read-committed: unwritten-read: T2 (c1, line 2, index 5): 9 was read in a, but nothing appended it.
          T2: a=[9]
        anomalies: unwritten-read (1)
        if the value was there before the first transaction, name it with --initial
        exit 1"#]],
    );
}

/// This holds for every model, unless the `fail` option overrides it.
#[test]
fn what_failed_did_not_happen() {
    let balances = "[10_10_10_10_10_10_10_10]";
    let histories = [
        (history(&["0 enqueue 1 1", "1 dequeue nil fail"]), "queue", 1),
        (history(&["0 acquire nil fail", "0 acquire nil nil"]), "lock", 1),
        (history(&["0 acquire nil fail", "0 acquire nil 1"]), "lease", 0),
        (history(&["0 transfer [0_1_5] fail", &format!("1 read nil {balances}")]), "bank-8x10", 1),
        (history(&["0 write 1 1", "1 cas [1_2] fail", "0 read nil 1"]), "register", 1),
        (history(&["0 add 1 fail", "0 read nil []"]), "growing-set", 0),
    ];
    for (text, model, mismatch) in histories {
        for (fail, code) in [(None, 0), (Some(FailMeans::Mismatch), mismatch)] {
            let model = Some(model.to_owned());
            let options = CheckOptions { model, fail, ..CheckOptions::default() };
            let told = told(text.as_bytes(), &options);
            assert!(told.ends_with(&format!("exit {code}")), "{fail:?}: {told}\nof {text}");
        }
    }
}

#[test]
fn instants_order_entries_where_all_have_one() {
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
    let at = |instants: [&str; 6]| {
        let fields = instants.map(|instant| format!("\"at\":{instant},"));
        joined(fields.each_ref().map(|field| field.as_str()))
    };
    for (text, order, code) in [
        (at(["1", "2", "7", "8", "3", "4"]), "ordered by `at`", 0),
        (at(["1", "2", "3", "4", "5", "6"]), "ordered by `at`", 1),
        (at(["0.1", "0.2", "0.7", "0.8", "0.3", "0.4"]), "ordered by `at`", 0),
        // An operation that completes at the instant another starts is concurrent with it.
        (at(["1", "2", "3", "4", "4", "5"]), "ordered by `at`", 0),
        (joined([""; 6]), "ordered by line", 1),
        (joined(["\"at\":1,", "\"at\":2,", "", "", "", ""]), "ordered by line", 1),
    ] {
        let told = told(text.as_bytes(), &CheckOptions::default());
        assert!(told.contains(order) && told.ends_with(&format!("exit {code}")), "{told}\n{text}");
    }
    for (text, want) in [
        (
            at(["5", "2", "7", "8", "3", "4"]),
            "line 2: field `at`: 2 is before 5, when c1 asked (line 1)",
        ),
        (
            at(["1", "2", "1.5", "8", "3", "4"]),
            "line 3: field `at`: 1.5 is before 2, when c1 was answered (line 2)",
        ),
        (
            at(["\"noon\"", "2", "7", "8", "3", "4"]),
            "line 1: field `at`: \"noon\" is not a time; write a number, or an ISO 8601 \
             timestamp such as 2026-01-31T10:00:00.5Z",
        ),
    ] {
        assert_eq!(told(text.as_bytes(), &CheckOptions::default()), format!("exit {want}"));
    }
}

#[test]
fn numbers_are_equal_as_numbers() {
    let transactions = r#"
{"index":0,"type":"ok","process":0,"f":"txn","value":[["w","x",1]]}
{"index":1,"type":"ok","process":1,"f":"txn","value":[["r","x","1"]]}
{"index":2,"type":"ok","process":1,"f":"txn","value":[["r","x",1.0]]}
"#;
    judge(
        &CheckOptions::default(),
        &[
            (&history(&["0 write 1 1", "1 read nil 1.0"]), "0", "linearizable as kv"),
            (&history(&["0 write 1 1", "1 read nil \"1\""]), "0", "linearizable as kv"),
            (&history(&["0 write 1 1", "1 read nil 1.5"]), "1", "not linearizable as kv"),
            (&history(&["0 enqueue 1 1", "1 dequeue nil 1.0"]), "0", "linearizable as queue"),
            (transactions, "0", "strongest level that holds: strict-serializable"),
        ],
    );
}

#[test]
fn models_are_told_from_the_operations() {
    let moved = "{:from_0,_:to_1,_:amount_5}";
    let left = "{0_5,_1_15,_2_10,_3_10,_4_10,_5_10,_6_10,_7_10}";
    let sent = "0 send [[:send_\"8\"_1]] [[:send_\"8\"_[0_1]]]";
    let polled = "1 poll [[:poll]] [[:poll_{\"8\"_[[0_1]]}]]";
    let strange = "1 poll [[:poll]] [[:poll_{\"8\"_[[0_7]]}]]";
    let drained = ["0 enqueue 1 1", "0 enqueue 2 2", "1 drain nil [1_2]"];
    let wrong = ["0 enqueue 2 2", "0 enqueue 1 1", "1 drain nil [1_2]"];
    judge(
        &CheckOptions::default(),
        &[
            (&history(&drained), "0", "linearizable as queue"),
            (&history(&wrong), "1", "not linearizable as queue"),
            (&history(&["0 push 1 1", "0 push 2 2", "0 pop nil 2"]), "0", "linearizable as stack"),
            (&history(&["0 add 2 2", "0 read nil 2"]), "0", "linearizable as counter"),
            (&history(&["0 increment nil nil", "0 read nil 1"]), "0", "linearizable as counter"),
            (&history(&["0 set 2 2", "0 get nil 2"]), "0", "linearizable as kv"),
            (&history(&["0 append a a", "0 read nil a"]), "0", "linearizable as kv"),
            (&history(&["0 append 7 0", "0 read 0 [7]"]), "0", "linearizable as log"),
            (&history(&["0 add 2 2", "0 read nil #{2}"]), "0", "linearizable as growing-set"),
            (&history(&["0 add 2 2", "0 contains 2 true"]), "0", "linearizable as set"),
            (&history(&[sent, polled]), "0", "consistent as kafka"),
            (&history(&[sent]), "0", "consistent as kafka\n1 message sent for certain and never"),
            (&history(&[sent, strange]), "1", "not consistent as kafka: inconsistent-offsets"),
            (&history(&["0 acquire nil nil"]), "0", "linearizable as lock"),
            (&history(&["0 generate nil 7"]), "0", "linearizable as unique-ids"),
            (
                &history(&["0 broadcast 7 7", "1 read nil []", "1 read nil [7]"]),
                "0",
                "consistent as",
            ),
            (
                &history(&[&format!("0 transfer {moved} nil"), &format!("0 read nil {left}")]),
                "0",
                "consistent as bank",
            ),
        ],
    );
    let unknown = history(&["0 put 1 1", "0 take nil 1"]);
    assert_eq!(
        told(unknown.as_bytes(), &CheckOptions::default()),
        "exit line 1: field `f`: no model is known by the operations put, take; name one with --model"
    );
}

#[test]
fn values_need_not_be_numbers() {
    judge(
        &CheckOptions::default(),
        &[
            (
                &history(&["0 enqueue \"job-a\" nil", "1 dequeue nil \"job-a\""]),
                "0",
                "linearizable",
            ),
            (
                &history(&["0 enqueue \"job-a\" nil", "1 dequeue nil \"job-b\""]),
                "1",
                "not linearizable as queue: no-order: c1's `Take` was answered job-b",
            ),
            (&history(&["0 add \"a\" nil", "1 read nil #{\"a\"}"]), "0", "linearizable"),
            (
                &history(&["0 generate nil \"n1-1\"", "1 generate nil \"n1-2\""]),
                "0",
                "linearizable",
            ),
            (
                &history(&["0 generate nil [\"n1\"_1]", "1 generate nil [\"n1\"_1]"]),
                "1",
                "not linearizable as unique-ids",
            ),
            (&history(&["0 write [1_2] nil", "1 read nil [1_2]"]), "0", "linearizable as kv"),
        ],
    );
}

/// Jepsen's `independent` workloads wrap every value in a `[key value]` pair.
#[test]
fn keys_may_stand_before_values() {
    let queues = ["0 enqueue [x_1] [x_1]", "0 enqueue [y_2] [y_2]", "1 dequeue [y_nil] [y_2]"];
    let late = ["0 enqueue [x_1] [x_1]", "0 enqueue [y_2] [y_2]", "1 dequeue [y_nil] [y_1]"];
    let triple = ["0 write [a_1] [a_1]", "1 cas [a_1_2] [a_1_2]", "0 read [a_nil] [a_2]"];
    let nested = ["0 write [a_1] [a_1]", "1 cas [a_[1_2]] [a_[1_2]]", "0 read [a_nil] [a_1]"];
    judge(
        &CheckOptions::default(),
        &[
            (&history(&queues), "0", "linearizable as queue, each of 2 keys by itself"),
            (&history(&late), "1", "not linearizable as queue, key y: no-order"),
            (&history(&triple), "0", "linearizable as kv"),
            (&history(&nested), "1", "not linearizable as kv: stale-read: c0 read a = 1"),
        ],
    );
}

#[test]
fn nil_after_a_write_is_unknown_to_jepsen() {
    let text = history(&["0 write 1 1", "0 read nil nil"]);
    say(
        text.as_bytes(),
        &CheckOptions::default(),
        expect![[r#"
        read as Jepsen EDN: 2 operations, 0 pending, ordered by line
        1 read of nil after a write taken for an unknown value, as Knossos does; --nil absent says that nothing was there
        linearizable as kv
        exit 0"#]],
    );
    let options = CheckOptions { nil: Some(NilMeans::Absent), ..CheckOptions::default() };
    judge(&options, &[(&text, "1", "not linearizable as kv: stale-read")]);
}

#[test]
fn the_first_state_may_be_told() {
    let register = history(&["0 read nil 0", "0 cas [0_3] [0_3]"]);
    let keys = history(&["1 read [a_nil] [a_v95]", "0 cas [a_[v95_v96]] [a_[v95_v96]]"]);
    let queue = history(&["0 dequeue nil 1", "0 dequeue nil b"]);
    let transaction = "{:process 0, :type :ok, :f :txn, :value [[:r :x 1] [:w :x 2]]}\n";
    for (text, initial) in [
        (&*register, "0"),
        (&keys, "{a v95}"),
        (&keys, "v95"),
        (&queue, "[1 b]"),
        (transaction, "{x 1}"),
    ] {
        let without = told(text.as_bytes(), &CheckOptions::default());
        assert!(without.contains("--initial") && without.ends_with("exit 1"), "{without}\n{text}");
        let initial = Some(Datum::parse(initial).expect("invalid EDN"));
        let options = CheckOptions { initial, ..CheckOptions::default() };
        let with = told(text.as_bytes(), &options);
        assert!(with.ends_with("exit 0"), "{with}\n{text}");
    }
}

#[test]
fn where_nothing_was_answered_nothing_was_judged() {
    let failed = "\
{:process 1, :type :invoke, :f :txn, :value [[:append :a 1]]}
{:process 1, :type :fail, :f :txn, :value [[:append :a 1]]}
";
    let unknown = history(&["1 read nil info", "2 write 1 info"]);
    judge(
        &CheckOptions::default(),
        &[
            (failed, "4", "nothing was judged: none of 1 was committed (1 failed, 0 unknown)"),
            (&unknown, "4", "nothing was judged: none of 2 was answered (0 failed, 2 unknown)"),
        ],
    );
    let nothing = "exit it has no operations, so there is nothing to judge";
    assert_eq!(told(b"", &CheckOptions::default()), nothing);
}

#[test]
fn gzip_is_unpacked() {
    const CUT: usize = 60;
    let mut packer = GzEncoder::new(Vec::new(), flate2::Compression::fast());
    packer.write_all(&STALE.as_bytes()[..CUT]).expect("in-memory write");
    let half = packer.finish().expect("in-memory write");
    let text = STALE.split_at(CUT).1;
    let broken = read(&half[..], None).expect("the header is valid").find_map(Result::err);
    assert!(broken.is_some(), "truncated input should be an error");
    let mut packer = GzEncoder::new(half, flate2::Compression::fast());
    packer.write_all(text.as_bytes()).expect("in-memory write");
    let both = packer.finish().expect("in-memory write");
    let entries = read(&both[..], None).expect("multi-member gzip is valid");
    assert_eq!((entries.format(), entries.filter_map(Result::ok).count()), (Format::Edn, 6));
}

#[test]
fn text_may_come_from_windows() {
    let marked = format!("\u{feff}{}", STALE.replace('\n', "\r\n"));
    let little: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let big: Vec<u8> = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
    let joined = format!("{marked}{marked}").into_bytes();
    let old = STALE.replace('\n', "\r").into_bytes();
    for (bytes, want) in [(marked.into_bytes(), 6), (little, 6), (big, 6), (old, 6), (joined, 12)] {
        let entries = read(&bytes[..], None).expect("the format is detected");
        assert_eq!((entries.format(), entries.map(Result::unwrap).count()), (Format::Edn, want));
    }
}

#[test]
fn formats_are_detected() {
    let strict = "strongest level that holds: strict-serializable";
    let texts = [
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
    detected(&texts);
    assert!(read("what is this".as_bytes(), None).is_err());
}

#[test]
fn porcupines_operations_and_events_are_detected() {
    let texts = [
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
    detected(&texts);
}

/// For each `(history, format, verdict)`, asserts the detected format and the verdict.
fn detected(texts: &[(&str, &str, &str)]) {
    for (text, format, verdict) in texts {
        let told = told(text.as_bytes(), &CheckOptions::default());
        assert!(told.starts_with(&format!("read as {format}: ")), "{told}\nof {text}");
        assert!(told.contains(&format!("\n{verdict}")), "{told}\nof {text}");
    }
}

/// In the Plume format, each line carries a transaction id, and id -1 marks an aborted transaction.
#[test]
fn plumes_lines_may_be_anywhere() {
    let torn = "w(0,1,0,0)\nr(0,1,1,1)\nw(1,1,0,0)\nr(1,0,1,1)\n";
    let aborted = "w(0,1,0,-1)\nr(0,1,1,1)\n";
    let options = CheckOptions { level: Some(String::from("read-atomic")), ..Default::default() };
    judge(&options, &[(torn, "1", "read-atomic: violated")]);
    let options =
        CheckOptions { level: Some(String::from("read-committed")), ..Default::default() };
    judge(
        &options,
        &[(torn, "0", "read-committed: ok"), (aborted, "1", "read-committed: violated")],
    );
}

#[test]
fn mistakes_are_named_by_line_and_field() {
    let options = CheckOptions::default();
    for (text, want) in [
        (
            "{:process 0, :type :invoke, :f :read}\n{:process 0, :type :okay, :f :read}",
            "line 2: field `type`: `okay` is none of invoke, ok, fail, info",
        ),
        (
            "{:process 0, :type :ok, :f :read, :value 1}",
            "line 1: field `process`: c0 is answered without having asked",
        ),
        (
            "{:process 0, :type :invoke, :f :read}\n{:process 0, :type :invoke, :f :read}",
            "line 2: field `process`: c0 asks while it waits for an answer to line 1; if that \
             never came, write an `info` for it first",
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
            "line 1: field `f`: no model is known by the operations jump; name one with --model",
        ),
        (
            "{:process 0, :type :invoke, :f :cas, :value 1}",
            "line 1: field `value`: expected [from to], found 1",
        ),
        (
            "{:process 0, :type :invoke\n",
            "line 2: the file ends in the middle of what begins on line 1",
        ),
        (
            "[{:process 0, :type :invoke, :f :read}",
            "line 1: the file ends before its list does: no `]`",
        ),
        (
            "{\"at\":1, \"type\": \"invoke\", \"f\": \"read\"}\n",
            "line 1: field `process`: is missing; write who asks, as a number or a name",
        ),
        ("{\"at\":1,\n", "line 2: the file ends in the middle of what begins on line 1"),
        ("{\"at\":\"\\ud800\"}", "line 1: `\\ud800` is half a character"),
        (
            "{:process 0, :type \"\u{1b}[1m\"}",
            "line 1: field `type`: `\\u001b[1m` is none of invoke, ok, fail, info",
        ),
        ("r 1\n", "line 1: expected `r key value` or `w key value`"),
        ("w(1,2)\n", "line 1: expected `w(key,value,session,transaction)`, or the same with r"),
        (
            r#"{"at":1,"process":-1,"type":"invoke","f":"read"}"#,
            "line 1: field `process`: -1 is not a client; write a number from 0, or a name",
        ),
        (
            r#"{"index":0,"process":0,"type":"ok","f":"txn","value":[["append","x"]]}"#,
            "line 1: field `value`: [\"append\" \"x\"] is not [f key value]",
        ),
        (
            "{:process 0, :type :invoke, :f :read}\nstarting {:process 1}",
            "line 2: expected an entry such as {:process 0, :type :invoke, :f :read, :value nil}, \
             found \"starting\"",
        ),
    ] {
        let error = check(text.as_bytes(), &options, &mut Vec::new(), &mut Vec::new(), None);
        assert_eq!(error.expect_err(text).to_string(), want);
    }
}

/// Maelstrom sets `:final?` on the reads that must observe all updates.
#[test]
fn marked_reads_alone_are_judged() {
    let read = |process, value: &str, mark: &str| {
        format!(
            "{{:process {process}, :type :invoke, :f :read{mark}}}\n\
             {{:process {process}, :type :ok, :f :read, :value {value}{mark}}}\n"
        )
    };
    let last = ", :final? true";
    let set = |seen| history(&["0 add 1 1"]) + &read(1, "[]", "") + &read(1, seen, last);
    let counter = |sum| history(&["0 add -3 -3"]) + &read(1, "0", "") + &read(1, sum, last);
    let seen = history(&["0 add 1 1"]) + &read(1, "[]", "") + &read(1, "[1]", "");
    let note = "final reads are marked, and they alone are judged";
    for (text, code, verdict) in [
        (set("[1]"), 0, "\nconverged as growing-set\n"),
        (set("[]"), 1, "\nnot converged as growing-set: write-lost: "),
        (counter("-3"), 0, "\nconverged as counter\n"),
        (counter("0"), 1, "\nnot converged as counter: wrong-sum: "),
        (seen, 1, "\nnot linearizable as growing-set: missed-value: "),
    ] {
        let told = told(text.as_bytes(), &CheckOptions::default());
        assert_eq!(told.contains(note), text.contains(last), "{told}");
        assert!(told.contains(verdict) && told.ends_with(&format!("exit {code}")), "{told}");
    }
    let level = Some(String::from("linearizable"));
    let options = CheckOptions { level, ..CheckOptions::default() };
    assert!(told(set("[1]").as_bytes(), &options).ends_with("exit 1"));
}

/// A drain removes all remaining elements from the queue.
#[test]
fn what_a_drain_does_not_find_is_lost() {
    let puts = ["0 enqueue 2 2", "0 enqueue 1 1"];
    let text = |takes: &[&str]| history(&[&puts, takes].concat());
    let turned = text(&["1 dequeue nil 1", "1 drain nil [2]"]);
    let lost = text(&["1 drain nil [1]"]);
    let hint = "if it is only promised that nothing is lost, in whatever order it comes: \
                --model total-queue\n";
    let strict = CheckOptions::default();
    assert!(told(turned.as_bytes(), &strict).contains(hint));
    judge(
        &strict,
        &[
            (&text(&["1 drain nil [2 1]"]), "0", "linearizable as queue"),
            (&text(&["1 drain nil [2]"]), "1", "not linearizable as queue"),
            (&turned, "1", "not linearizable as queue"),
        ],
    );
    let total = CheckOptions { model: Some(String::from("total-queue")), ..strict };
    judge(
        &total,
        &[
            (
                &turned,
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
fn a_priority_queue_is_not_taken_for_a_broken_queue() {
    let options = CheckOptions::default();
    let keyed = |value: &str| {
        let puts = ["0 enqueue [9_1] [9_1]", "0 enqueue [9_2] [9_2]"];
        let takes = ["1 dequeue [9_nil] [9_2]", "0 enqueue [8_3] [8_3]"];
        let last = format!("1 dequeue [8_nil] [8_{value}]");
        history(&[&puts[..], &takes, &[&last]].concat())
    };
    for greatest_first in [
        history(&["0 enqueue 1 1", "0 enqueue 2 2", "1 dequeue nil 2", "1 dequeue nil 1"]),
        keyed("3"),
    ] {
        let told = told(greatest_first.as_bytes(), &options);
        let question = "not linearizable as queue, but they are as priority-queue; say what it \
                        is, with --model queue or --model priority-queue";
        assert!(told.ends_with(question), "{told}");
    }
    judge(
        &options,
        &[
            // Neither model can return a value that was never enqueued, and strings have no
            // priority order.
            (&keyed("4"), "1", "not linearizable as queue"),
            (
                &history(&[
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
fn transactions_are_known_by_their_steps() {
    let writes = ["0 write [[:w_0_1]] [[:w_0_1]]", "1 write [[:w_1_1]] [[:w_1_1]]"];
    let reads = [
        "2 read [[:r_0_nil]_[:r_1_nil]] [[:r_0_1]_[:r_1_nil]]",
        "3 read [[:r_1_nil]_[:r_0_nil]] [[:r_1_1]_[:r_0_nil]]",
    ];
    let text = history(&[writes, reads].concat());
    let told = told(text.as_bytes(), &CheckOptions::default());
    assert!(told.contains("long-fork (1)") && told.ends_with("exit 1"), "{told}");
}

#[test]
fn every_workload_of_maelstrom_is_known() {
    let said = "0 echo \"hi\" {:type_\"echo_ok\",_:echo_\"hi\"}";
    let other = "0 echo \"hi\" {:type_\"echo_ok\",_:echo_\"ho\"}";
    let missing = "0 read [0_nil] fail";
    let keys =
        [missing, "0 write [0_3] [0_3]", "1 cas [0_[3_4]] [0_[3_4]]", "0 read [0_nil] [0_4]"];
    let options = CheckOptions::default();
    judge(
        &options,
        &[
            (&history(&[said]), "0", "linearizable as echo"),
            (
                &history(&[other]),
                "1",
                "not linearizable as echo: no-order: c0's `hi` was answered ho",
            ),
            (&history(&keys), "0", "linearizable as kv"),
            (&history(&["0 txn [[:w_1_2]] [[:w_1_2]]"]), "0", "strongest level"),
        ],
    );
}

#[test]
fn banks_are_judged_by_what_they_hold() {
    let read = |held: &str| format!("1 read nil {held}");
    let moved = "0 transfer {:from_0,_:to_1,_:amount_15} nil";
    judge(
        &CheckOptions::default(),
        &[
            (
                &history(&[moved, &read("{0_-5,_1_25}")]),
                "1",
                "not consistent as bank: negative-balance: c1's `Balances` = [-5, 25] (line 3) has \
                 -5 in account 0.",
            ),
            (
                &history(&[moved, &read("{0_10,_1_10}"), &read("{0_5,_1_10}")]),
                "1",
                "not consistent as bank: wrong-total: ",
            ),
        ],
    );
    let (model, level) = (Some(String::from("bank")), Some(String::from("sequential")));
    let options = CheckOptions { model, level, ..CheckOptions::default() };
    let told = told(history(&[&read("{0_5}")]).as_bytes(), &options);
    assert_eq!(told, "exit --level does not work with the model bank");
}

/// With logs from machines whose clocks differ, operations that are within the clock error of each
/// other count as concurrent.
#[test]
fn clocks_may_be_off() {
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
        let told = told(text.as_bytes(), &options);
        assert!(told.ends_with(&format!("exit {code}")), "{clock_error}: {told}");
    }
    let options = CheckOptions { clock_error: 1.0, ..CheckOptions::default() };
    assert_eq!(
        told(STALE.as_bytes(), &options),
        "exit --clock-error needs an instant in every entry, such as `at` or `time`"
    );
}

/// Reads do not reveal the order of a register's versions, so the user can supply it with
/// `--versions`.
#[test]
fn the_order_of_versions_may_be_told() {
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
        let told = told(text.as_bytes(), &options);
        assert!(told.ends_with(&format!("exit {code}")), "{:?}: {told}", options.versions);
    }
    for (versions, problem) in [
        ("{x [1]}", "x = 2 was committed, and is not among them"),
        ("[1 2]", "expected a map such as {x [1 2]}, found [1 2]"),
        ("{x 1}", "expected the values of x as a list, found 1"),
    ] {
        let options = CheckOptions { versions: Some(parse(versions)), ..CheckOptions::default() };
        assert_eq!(told(text.as_bytes(), &options), format!("exit --versions: {problem}"));
    }
}

/// Asserts that a history is unchanged after being written and read back, as JSON Lines and as EDN.
fn round_trip<M: Serve + Codec>()
where
    <M as Model>::State: Sized,
{
    let recipe = Recipe { seed: 5, operations: 60, pending: 4, ..Recipe::default() };
    let mut history = recipe.make::<M>();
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
    for (one, two) in history.operations.iter_mut().zip(&again.operations) {
        at += 1;
        assert_eq!(one.operation, two.operation, "operation {at}");
        assert_eq!(one.answer(), two.answer(), "operation {at}");
        assert_eq!(one.process, two.process, "operation {at}");
    }
    let mut text = Vec::new();
    write_edn(&encode::<M>(&history), &mut text).expect("in-memory write");
    let entries = read(&text[..], Some(Format::Edn)).expect("the output should parse");
    let again = decode::<M>(&pair(entries).expect("pairs"), FailMeans::DidNotHappen);
    let again = again.expect("the output should decode");
    for (one, two) in history.operations.iter().zip(&again.operations) {
        assert_eq!((&one.operation, one.answer()), (&two.operation, two.answer()));
    }
}

#[test]
fn what_is_written_is_read_back() {
    use squall_check as c;
    round_trip::<TextKv>();
    round_trip::<c::MultiRegister>();
    round_trip::<c::Counter>();
    round_trip::<c::Set>();
    round_trip::<c::GrowingSet>();
    round_trip::<c::Queue>();
    round_trip::<c::Lock>();
    round_trip::<c::Semaphore<2>>();
    round_trip::<c::Log>();
    round_trip::<c::GrowingList>();
    round_trip::<c::Lease>();
    round_trip::<c::UniqueIds>();
    round_trip::<c::Bank<3, 5>>();
}

/// Knossos and Elle require an index on every entry and a new process id after an `info`
/// completion.
#[test]
fn a_process_goes_on_under_another_number() {
    let text = history(&["1 write 1 info", "1 read nil 1", "2 read nil 1"]);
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
fn transactions_are_told_by_level() {
    let skew = r#"
{"index":0,"type":"invoke","process":0,"f":"txn","value":[["r","x",null],["append","y",1]]}
{"index":1,"type":"invoke","process":1,"f":"txn","value":[["r","y",null],["append","x",2]]}
{"index":2,"type":"ok","process":0,"f":"txn","value":[["r","x",[]],["append","y",1]]}
{"index":3,"type":"ok","process":1,"f":"txn","value":[["r","y",[]],["append","x",2]]}
{"index":4,"type":"invoke","process":0,"f":"txn","value":[["r","x",null],["r","y",null]]}
{"index":5,"type":"ok","process":0,"f":"txn","value":[["r","x",[2]],["r","y",[1]]]}
"#
    .trim_start();
    say(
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
    say(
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
fn a_table_is_compared() {
    let table =
        "file,model,verdict\nstale,register,illegal\nstale,kv,ok\nmissing,kv,ok\nidle,kv,ok\n";
    let wide: Vec<u8> =
        format!("\u{feff}{table}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let table = read_table(&wide[..]).expect("UTF-16 CSV should parse");
    let mut out = Vec::new();
    let mut batch = Batch {
        open: &mut |name| match name {
            "stale" => Ok(Box::new(STALE.as_bytes()) as Box<dyn Read>),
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
fn the_page_stands_alone_and_opens_with_the_violation() {
    let mut page = Vec::new();
    let options = CheckOptions::default();
    let (mut out, mut words) = (Vec::new(), Vec::new());
    let evil = STALE.replace(":value 7", ":value \"</svg><b>7\"");
    check(evil.as_bytes(), &options, &mut out, &mut words, Some(&mut page)).expect("check runs");
    let page = String::from_utf8(page).expect("the page is UTF-8");
    assert!(page.starts_with("<!doctype html>") && page.ends_with("</html>\n"));
    assert!(!page.contains("<script") && !page.contains("http") && !page.contains("<b>"));
    assert!(page.contains("name=\"viewport\""));
    let (window, all) = page.split_once("<h2>").expect("the page has a history section");
    assert_eq!(window.matches("<li>").count(), 3);
    assert_eq!(all.matches("<g class=\"bad\" id=").count(), 3);
    let order = "c0 Write 5 → ok, c1 Write &lt;/svg&gt;&lt;b&gt;7 → ok; then the state is \
                 &lt;/svg&gt;&lt;b&gt;7, and no place is left for c0 Read → 5.";
    assert!(window.contains(order), "{window}");
}

/// A requested HTML report is written whatever the result of the check.
#[test]
fn what_cannot_be_drawn_is_said_on_the_page() {
    let keys = history(&["0 add [x_1] [x_1]", "0 add [y_1] [y_1]", "0 read [y_nil] [y_#{1}]"]);
    for (text, words) in [
        (keys, "linearizable as growing-set, each of 2 keys by itself"),
        (history(&["0 read nil info"]), "nothing was judged: none of 1 was answered"),
    ] {
        let (mut page, mut out, mut said) = (Vec::new(), Vec::new(), Vec::new());
        let options = CheckOptions::default();
        check(text.as_bytes(), &options, &mut out, &mut said, Some(&mut page)).expect("check runs");
        let page = String::from_utf8(page).expect("the page is UTF-8");
        assert!(page.contains(words) && page.ends_with("</html>\n"), "{page}");
    }
}

#[test]
fn what_is_read_tells_lists_from_texts_and_logs() {
    let read =
        |told: &str| history(&["0 append 1 1", "1 append 2 2", &format!("2 read nil {told}")]);
    let by_key = |add: &str, told: &str| {
        let add = format!("0 {add} [:k_1] [:k_1]");
        history(&[&add, &add, &format!("2 read [:k_nil] [:k_{told}]")])
    };
    judge(
        &CheckOptions::default(),
        &[
            (&read("[1_2]"), "0", "linearizable as list"),
            (&read("12"), "0", "linearizable as kv"),
            (&read("[1]"), "1", "not linearizable as list: missed-value: c1 had added 2 by line 4"),
            (&read("[2_1]"), "1", "not linearizable as list: out-of-turn: c0 had appended 1 by"),
            (&read("[1_1]"), "1", "not linearizable as list: doubled-value: c2 (lines 5–6) saw 1"),
            (&history(&["0 append :a nil", "1 get nil [:a]"]), "0", "linearizable as list"),
            (&history(&["0 append 7 0", "1 read 0 [7]"]), "0", "linearizable as log"),
            (&by_key("append", "[1_1]"), "0", "linearizable as list"),
            (&by_key("append", "11"), "0", "linearizable as kv"),
            (&by_key("add", "2"), "0", "linearizable as counter"),
        ],
    );
}

#[test]
fn the_same_value_in_another_spelling_raises_no_alarm() {
    judge(
        &CheckOptions::default(),
        &[
            (&history(&["0 write {:a_1_:b_2} nil", "0 read nil {:b_2_:a_1}"]), "0", "linearizable"),
            (&history(&["0 write {:a_1_:b_2} nil", "0 read nil {:b_1_:a_2}"]), "1", "not linear"),
            (&history(&["0 add {:a_1_:b_2} nil", "0 read nil [{:b_2_:a_1}]"]), "0", "linearizable"),
            (&history(&["0 dequeue nil :empty", "0 enqueue 1 1"]), "0", "linearizable"),
            (&history(&["0 enqueue 1 1", "0 dequeue nil :empty"]), "1", "not linear"),
            (&history(&["0 enqueue :empty nil", "0 dequeue nil :empty"]), "0", "linearizable"),
        ],
    );
}

#[test]
fn what_no_model_understands_is_refused_in_the_words_of_the_file() {
    let refused = |operations: &[&str], words: &str| {
        let told = told(history(operations).as_bytes(), &CheckOptions::default());
        assert!(told.contains(words), "{told}");
    };
    refused(&["0 add :a :a", "0 read nil :a"], "expected a list, found a");
    refused(&["0 write [1] nil", "0 append 2 2", "0 read nil [1_2]"], "both written and appended");
}
