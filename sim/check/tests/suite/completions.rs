//! Tests that a completion must describe the same operation as its invocation, and that times are
//! given for all entries or none.

use squall_check::command::{CheckOptions, CheckVerdict, check_file};

/// Returns the verdict for `text`, or the error.
fn check(text: &str, model: &str) -> Result<CheckVerdict, String> {
    let model = (!model.is_empty()).then(|| model.to_owned());
    let options = CheckOptions { model, ..CheckOptions::default() };
    check_file(text.as_bytes(), &options).map(|result| result.said).map_err(|it| it.to_string())
}

/// Formats one operation in EDN. `completion` starts with the entry's type.
fn operation(function: &str, invocation: &str, completion: &str) -> String {
    let entry = format!("{{:process 0, :f :{function}, :type");
    format!("{entry} :invoke, {invocation}}}\n{entry} {completion}}}\n")
}

#[track_caller]
fn assert_rejected(text: &str, model: &str, field: &str) {
    let error = check(text, model).expect_err(text);
    assert!(error.starts_with(&format!("line 2: field `{field}`: ")), "{error}\n{text}");
}

#[test]
fn completion_with_another_key_or_function_is_rejected() {
    let text = operation("read", ":key :x", ":ok, :key :y");
    let want = "line 2: field `key`: found \"y\", but the invocation on line 1 has \"x\"";
    assert_eq!(check(&text, ""), Err(want.to_owned()));
    assert_rejected(&operation("read", ":key :x", ":info, :key :y"), "", "key");
    assert_rejected(&operation("read", ":value nil", ":ok, :key :y"), "", "key");
    assert_rejected(&operation("read", ":value [:x nil]", ":fail, :value [:y nil]"), "", "value");
    assert_eq!(check(&operation("read", ":key :x", ":ok"), ""), Ok(CheckVerdict::Ok));
    let text = "{:process 0, :type :invoke, :f :read, :value [[:r 1 nil]]}
                {:process 0, :type :ok, :f :write, :value [[:r 1 nil]]}";
    assert_rejected(text, "", "f");
    let text = r#"[{"Kind": false, "Id": 1, "Value": {"Op": "get", "Key": "x"}},
                   {"Kind": true, "Id": 1, "Value": {"Key": "y", "Value": ""}}]"#;
    assert_rejected(text, "", "key");
}

#[test]
fn completion_with_another_argument_is_rejected() {
    for (model, function, argument, result) in [
        ("", "write", "1", "2"),
        ("", "put", ":a", ":b"),
        ("", "write", "[:x 1]", "[:x 2]"),
        ("", "cas", "[1 2]", "[1 3]"),
        ("", "cas", "[:x [1 2]]", "[:x [nil 2]]"),
        ("", "enqueue", "1", "2"),
        ("stack", "push", "1", "2"),
        ("counter", "add", "1", "2"),
        ("set-full", "add", "1", "2"),
        ("list", "append", "1", "2"),
        ("lock", "acquire", "1", "[2 7]"),
        ("bank", "transfer", "{:from 0, :to 1, :amount 5}", "{:from 0, :to 1, :amount 6}"),
        ("multi-register", "write", "[[0 1]]", "[[0 2]]"),
        ("kafka", "send", "[[:send 0 1]]", "[[:send 0 [0 2]]]"),
        ("kafka", "send", "[[:send 0 1]]", "[[:send 1 [0 1]]]"),
        ("", "txn", "[[:w :x 1]]", "[[:w :x 2]]"),
        ("", "txn", "[[:append :x 1]]", "[[:append :y 1]]"),
        ("", "txn", "[[:r :x nil]]", "[[:r :y nil]]"),
        ("", "txn", "[[:w :x 1] [:r :x nil]]", "[[:w :x 1]]"),
        ("long-fork", "write", "[[:w 1 1]]", "[[:w 2 1]]"),
    ] {
        let (argument, result) = (format!(":value {argument}"), format!(":ok, :value {result}"));
        assert_rejected(&operation(function, &argument, &result), model, "value");
    }
    for kind in [":fail", ":info"] {
        assert_rejected(&operation("write", ":value 1", &format!("{kind}, :value 2")), "", "value");
        let other = format!("{kind}, :value [[:w :x 2]]");
        assert_rejected(&operation("txn", ":value [[:w :x 1]]", &other), "", "value");
    }
    assert_rejected("0 :invoke :write 1\n0 :ok :write 2\n", "", "value");
}

#[test]
fn acknowledgements_and_results_are_accepted() {
    for (model, function, argument, completion) in [
        ("", "write", "1", ":ok, :value nil"),
        ("", "write", "1", ":ok, :value true"),
        ("", "put", ":a", ":ok, :value \"OK\""),
        ("", "put", ":a", ":info, :value :timed-out"),
        ("log", "append", "7", ":ok, :value 0"),
        ("lease", "acquire", "7", ":ok, :value 1"),
        ("lock", "acquire", "7", ":ok, :value [7 1]"),
        ("kafka", "send", "[[:send 0 1]]", ":ok, :value [[:send 0 [0 1]]]"),
        ("", "txn", "[[:r :x nil] [:r :y nil]]", ":ok, :value [[:r :y nil] [:r :x nil]]"),
        ("", "txn", "[[:w :x 1] [:w :y 1]]", ":fail, :value [[:w :x 1]]"),
    ] {
        let text = operation(function, &format!(":value {argument}"), completion);
        assert_eq!(check(&text, model).err(), None, "{text}");
    }
    let porcupine =
        r#"[{"Input": {"Op": "put", "Value": 5}, "Output": 0, "Call": 1, "Return": 2}]"#;
    assert_eq!(check(porcupine, ""), Ok(CheckVerdict::Ok));
}

#[test]
fn operation_that_mostly_returns_something_else_has_a_result_of_its_own() {
    let revisions = operation("write", ":value 7", ":ok, :value 1").repeat(3);
    let result = check_file(revisions.as_bytes(), &CheckOptions::default()).expect("a history");
    assert!(
        result.read_as.ends_with("the results of `write` are not its arguments, and are ignored")
    );
    let repeated = operation("write", ":value 7", ":ok, :value 7").repeat(3);
    assert_rejected(&(revisions + &repeated), "", "value");
}

#[test]
fn only_an_info_entry_may_lack_the_time_that_others_have() {
    let stale = operation("read", ":time 50", ":ok, :time 60, :value 1").replace("ss 0", "ss 1")
        + &operation("write", ":time 10, :value 1", ":ok, :time 20")
        + &operation("write", ":time 30, :value 2", ":ok, :time 40");
    let text = stale.clone() + &operation("read", ":time 70", ":info");
    assert_eq!(check(&text, ""), Ok(CheckVerdict::Violated));
    assert_eq!(check(&text.replace(":value 2", ":value 1"), ""), Ok(CheckVerdict::Ok));
    let error = check(&(stale + &operation("read", ":time 70", ":ok")), "").expect_err("no time");
    assert!(error.starts_with("line 8: field `time`: is missing, but line 1 has"), "{error}");
    let late = operation("txn", ":value [[:w :x 1]]", ":ok, :at 5, :value [[:w :x 1]]");
    assert!(check(&late, "").is_err_and(|error| error.starts_with("line 1: field `at`")));
}
