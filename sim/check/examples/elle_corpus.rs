//! Checks a corpus of histories against expected verdicts: `elle_corpus FILE`. Each line is a JSON
//! object with the `history`, `valid` and `opts` fields of Elle's tests.
//!
//! Elle reports a history without dependencies as `unknown`, so that a test that did nothing cannot
//! pass. squall accepts such a history and verifies its commit order, so these cases are counted
//! separately.

use serde_json::Value;
use squall_check::Budget;
use squall_check::format::read;
use squall_check::txn::{
    Assumptions, Level, LevelVerdict, Report, Transactions, analyze, pair_leniently, transactions,
    verify_anomaly, verify_level,
};

fn main() {
    let path = std::env::args().nth(1).expect("the first argument is the corpus file");
    let text = std::fs::read_to_string(path).expect("the corpus can be read");
    let (mut agreed, mut empty, mut total) = (0, 0, 0);
    for line in text.lines() {
        let case: Value = serde_json::from_str(line).expect("a line is JSON");
        total += 1;
        let actual = check_case(&case);
        let types = case["anomaly_types"].as_array();
        let has_empty_graph =
            types.is_some_and(|types| types.iter().any(|name| name == EMPTY_GRAPH_ANOMALY));
        if actual.0 == case["valid"] {
            agreed += 1;
        } else if has_empty_graph && actual.0 == Value::Bool(true) {
            empty += 1;
        } else {
            println!(
                "{} {}: expected {} {}, found {} {}; {}",
                case["id"],
                case["test"],
                case["valid"],
                case["anomaly_types"],
                actual.0,
                actual.1,
                case["opts"]
            );
        }
    }
    println!("{agreed} of {total} as expected; {empty} valid where Elle found no dependencies");
}

/// Elle's anomaly type for a history without dependencies.
const EMPTY_GRAPH_ANOMALY: &str = "empty-transaction-graph";

/// Asserts that the verifier accepts every anomaly and every commit order in the report.
fn assert_report_verifies(history: &Transactions, assume: Assumptions, report: &Report) {
    for anomaly in &report.anomalies {
        verify_anomaly(history, assume, anomaly)
            .unwrap_or_else(|flaw| panic!("{flaw}: {anomaly:?}"));
    }
    for level in
        Level::ALL.into_iter().filter(|level| report.verdict_for(*level) == LevelVerdict::Ok)
    {
        let order = report.witness_order(level).expect("a level that holds has an order");
        verify_level(history, assume, level, order)
            .unwrap_or_else(|flaw| panic!("{level}: {flaw}: {order:?}"));
    }
}

fn check_case(case: &Value) -> (Value, String) {
    let mut lines = String::new();
    for entry in case["history"].as_array().expect("a history is a list") {
        lines += &format!("{entry}\n");
    }
    let options = &case["opts"];
    let is = |name: &str| options[name] == Value::Bool(true);
    let assume = Assumptions {
        writes_follow_reads: is("wfr-keys?"),
        sequential_keys: is("sequential-keys?"),
        linearizable_keys: is("linearizable-keys?"),
        closed: false,
    };
    let entries = read(lines.as_bytes(), None).expect("the history can be read");
    let format = entries.format();
    let recording = pair_leniently(entries).expect("entries");
    let mut assume = assume;
    let mut history = transactions(&recording, format).expect("transactions");
    // Treat the test's `transaction-order` as a real-time order in which each key is linearizable.
    if let Some(order) = options["transaction-order"].as_object() {
        assume.linearizable_keys = true;
        for (id, at) in order {
            let txn = &mut history.txns[id.parse::<usize>().expect("a transaction index")];
            let at = 2 * at.as_u64().expect("a position in the order");
            (txn.invoked, txn.completed) = (at, Some(at + 1));
        }
    }
    let report = analyze(&history, assume, Budget::default());
    assert_report_verifies(&history, assume, &report);
    let kinds: Vec<String> = report.counts_by_kind().keys().map(ToString::to_string).collect();
    let required_models = options["consistency-models"].as_array();
    let anomalies = options["anomalies"].as_array();
    let verdicts: Vec<LevelVerdict> = match (required_models, anomalies) {
        (Some(names), _) => {
            let names = names.iter().filter_map(Value::as_str);
            names.filter_map(Level::from_name).map(|level| report.verdict_for(level)).collect()
        }
        (None, Some(names)) => {
            let data = |kind: &&String| !kind.ends_with("-realtime") && !kind.ends_with("-process");
            let is_violated = names.iter().filter_map(Value::as_str).any(|name| {
                let is_match = |kind: &String| {
                    kind.starts_with(name) || (name == "G2" && kind.starts_with("G-"))
                };
                kinds.iter().filter(data).any(is_match)
            });
            vec![if is_violated { LevelVerdict::Violated } else { LevelVerdict::Ok }]
        }
        (None, None) => vec![report.verdict_for(Level::StrictSerializable)],
    };
    let verdict = if verdicts.contains(&LevelVerdict::Violated) {
        Value::Bool(false)
    } else if verdicts.contains(&LevelVerdict::Undecided) {
        Value::String(String::from("unknown"))
    } else {
        Value::Bool(true)
    };
    (verdict, kinds.join(" "))
}
