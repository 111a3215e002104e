//! Tests of `--set` and `[vary]`: the values that they override and the errors that they report.

use super::{MINIMAL, assert_validation, load_scenario, parse_valid_scenario, raft_info};
use proptest::prelude::*;
use squall_engine::scenario::fault::Target;
use squall_engine::scenario::tables::Nodes;
use squall_engine::scenario::{Document, validate};
use squall_engine::units::{Ratio, Span, SpanRange};

const BASE_TABLES: &str = "
[[faults]]
name = \"cut\"
at = \"5s\"
for = \"4s\"
partition = { isolate = \"leader\" }
[[faults]]
at = \"9s\"
nodes = \"n1\"
crash = { down = \"1s\" }
[[workload.phases]]
name = \"surge\"
at = \"1s\"
for = \"1s\"
[measures]
latency = { \"p99.9\" = \"1s\" }
";

fn parse_document(more: &str) -> Document {
    Document::parse("s.toml", &format!("{MINIMAL}{BASE_TABLES}{more}")).expect("valid TOML")
}

/// Applies the `--set` options in order. Asserts that this fails with the error `want`, or succeeds
/// if `want` is "fine".
fn assert_set_result(sets: &[&str], want: &str) {
    let mut document = parse_document("");
    let mut apply = || {
        sets.iter().try_for_each(|set| document.set(set))?;
        load_scenario(&document).map(|_| ())
    };
    assert_eq!(apply().err().map_or("fine".to_string(), |e| e.to_string()), want, "{sets:?}");
}

#[test]
fn set_option_overrides_scenario_values() {
    let mut document = parse_document("");
    for set in [
        "network.loss=5%",
        "network.latency = { exponential = { mean = \"3ms\" } }",
        "network.reordering.share=1%",
        "cluster.nodes=7",
        "faults.cut.at=6s",
        "faults.cut.partition.isolate=n3",
        "faults.crash-2.nodes=[\"n1\", \"n2\"]",
        "workload.phases.surge.for=2s",
        "measures.latency.\"p99.9\"=2s",
        "config.bug=skip_sync",
        "config.snapshot.every=9",
        "scenario.about=five = 5",
    ] {
        document.set(set).unwrap_or_else(|error| panic!("{error}"));
    }
    let (scenario, config) = load_scenario(&document).unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(scenario.network.loss, Ratio::ppm(50_000));
    assert_eq!(scenario.network.reordering.share, Ratio::ppm(10_000));
    assert_eq!(scenario.cluster.nodes, Nodes::Count(7));
    assert_eq!(scenario.faults[0].at, Some(SpanRange::exactly(Span::secs(6))));
    let partition = scenario.faults[0].partition.as_ref().expect("it is a partition");
    assert_eq!(partition.isolate, Some(Target::One("n3".to_string())));
    let nodes = ["n1", "n2"].map(str::to_string).to_vec();
    assert_eq!(scenario.faults[1].nodes, Some(Target::Many(nodes)));
    assert_eq!(scenario.workload.phases[0].lasts, Span::secs(2));
    assert_eq!(scenario.measures["latency"].p999.map(|b| b.to_string()), Some("2s".to_string()));
    assert_eq!(config.snapshot.every, 9);
    assert_eq!(scenario.scenario.about, "five = 5");
}

#[test]
fn invalid_set_option_is_named_in_error() {
    assert_set_result(
        &["network.loss"],
        "--set network.loss: expected KEY=VALUE, such as network.loss=5%",
    );
    assert_set_result(
        &["network..loss=1%"],
        "--set network..loss: `network..loss` is not a key such as `network.loss` or \
         `faults.cut.at`",
    );
    assert_set_result(
        &["network.los=1%"],
        "--set network.los: unknown key `los` in [network]; did you mean `loss`?",
    );
    assert_set_result(
        &["netwrok.loss=1%"],
        "--set netwrok.loss: unknown key `netwrok` at the top level; did you mean `network`?",
    );
    assert_set_result(
        &["network.loss=1"],
        "--set network.loss: expected a ratio such as \"1%\" or \"5ppm\", found the integer 1",
    );
    assert_set_result(
        &["network.loss=lots"],
        "--set network.loss: `lots` is not a ratio such as `1%` or `5ppm`",
    );
    assert_set_result(
        &["faults.cat.at=1s"],
        "--set faults.cat.at: unknown fault `cat`; did you mean `cut`?",
    );
    assert_set_result(
        &["faults.crash-1.at=1s"],
        "--set faults.crash-1.at: unknown fault `crash-1`; did you mean `crash-2`?",
    );
    assert_set_result(
        &["workload.phases.lull.at=1s"],
        "--set workload.phases.lull.at: unknown phase `lull`; expected `surge`",
    );
    assert_set_result(
        &["cluster.nodes.proxy=1"],
        "--set cluster.nodes.proxy: `cluster.nodes` is not a table; it has no key `proxy`",
    );
    assert_set_result(
        &["cluster.nodes=[1"],
        "--set cluster.nodes: invalid TOML: unclosed array, expected `]`",
    );
    assert_set_result(
        &["vary.x=[1]"],
        "--set vary.x: [vary] cannot be set; set the key that it varies",
    );
    assert_set_result(
        &["faults.cut.at=40s"],
        "--set faults.cut.at: `cut` begins at 40s, but the run ends at 30s",
    );
    assert_set_result(&["cluster.nodes=0"], "--set cluster.nodes: `nodes` must be at least 1");
    assert_set_result(
        &["format=2"],
        "--set format: format 2 is not supported; this squall reads format 1",
    );
}

#[test]
fn set_option_for_nonexistent_fault_is_rejected() {
    let mut document = Document::parse("s.toml", MINIMAL).expect("it is TOML");
    let error = document.set("faults.cut.at=1s").expect_err("there is no such fault").to_string();
    assert_eq!(error, "--set faults.cut.at: unknown fault `cut`; there are none");
}

#[test]
fn set_option_takes_precedence_over_vary_table() {
    let vary =
        "[vary]\n\"network.loss\" = [\"1%\"]\ncluster.nodes = [3]\nfaults.cut.at = \"1s..2s\"";
    let mut document = parse_document(vary);
    document.set("network.loss=7%").expect("the key exists");
    document.set("cluster.nodes=9").expect("the key exists");
    let sampled = document.vary(1).expect("the remaining key can be varied");
    assert_eq!(sampled.len(), 1, "{sampled:?}");
    assert_eq!(sampled[0].0, "faults.cut.at");
    let scenario = document.scenario().expect("the scenario is valid");
    assert_eq!(scenario.network.loss, Ratio::ppm(70_000));
    assert_eq!(scenario.cluster.nodes, Nodes::Count(9));
}

#[test]
fn invalid_vary_entry_reports_location() {
    let vary = |line: &str, want: &str| {
        let text = format!("{MINIMAL}{BASE_TABLES}[vary]\n{line}");
        let mut document = Document::parse("s.toml", &text).expect("it is TOML");
        let result = document.vary(1).and_then(|_| load_scenario(&document)).map(|_| ());
        assert_eq!(result.err().map_or("fine".to_string(), |e| e.to_string()), want);
    };
    let wanted = "expected a list to choose from, or a range such as \"1..20\" or \"100ms..2s\"";
    vary("\"network.loss\" = []", &format!("s.toml:24:18: {wanted}, found an empty list"));
    vary("\"network.loss\" = 5", &format!("s.toml:24:18: {wanted}, found the integer 5"));
    vary("\"network.loss\" = \"1%\"", &format!("s.toml:24:18: {wanted}, found the text `1%`"));
    vary(
        "\"network.loss\" = [\"1%\"]\nnetwork.loss = [\"2%\"]",
        "s.toml:25:9: `network.loss` is already varied by `network.loss`",
    );
    vary("\"network.loss\" = \"9..1\"", "s.toml:24:18: `9..1` ends before it begins");
    vary(
        "\"network.loss\" = \"1%..2%\"",
        "s.toml:24:18: `1%` is not a duration such as `150ms`, `2s` or `5m`",
    );
}

#[test]
fn invalid_sampled_value_points_to_vary_entry() {
    assert_validation("[vary]\n\"network.loss\" = [\"1\"]", "fine");
    let text = |line: &str| format!("{MINIMAL}{BASE_TABLES}[vary]\n{line}");
    let error_for = |line: &str| {
        let mut document = Document::parse("s.toml", &text(line)).expect("it is TOML");
        document
            .vary(1)
            .and_then(|_| load_scenario(&document))
            .expect_err("the value is invalid")
            .to_string()
    };
    assert_eq!(
        error_for("\"network.loss\" = [\"1\"]"),
        "s.toml:24:19: `1` is not a ratio such as `1%` or `5ppm`"
    );
    assert_eq!(
        error_for("\"network.los\" = [\"1%\"]"),
        "s.toml:24:1: unknown key `los` in [network]; did you mean `loss`?"
    );
    assert_eq!(
        error_for("\"faults.cat.at\" = [\"1s\"]"),
        "s.toml:24:1: unknown fault `cat`; did you mean `cut`?"
    );
    assert_eq!(
        error_for("\"faults.cut.at\" = [\"31s\"]"),
        "s.toml:24:20: `cut` begins at 31s, but the run ends at 30s"
    );
    assert_eq!(
        error_for("\"config.batch\" = \"-5..-1\""),
        "s.toml:24:18: expected an integer from 0 to 4294967295, found the integer -1"
    );
}

#[test]
fn variations_can_be_validated_individually() {
    let text = "[vary]\n\"network.loss\" = [\"1%\", \"x\"]\n\"cluster.nodes\" = \"3..5\"";
    let documents = parse_document(text).variations().expect("the key paths are valid");
    let results: Vec<String> = documents
        .iter()
        .map(|document| load_scenario(document).err().map_or("fine".to_string(), |e| e.to_string()))
        .collect();
    let bad = "s.toml:24:25: `x` is not a ratio such as `1%` or `5ppm`";
    assert_eq!(results, ["fine", bad, "fine", "fine"]);
}

#[test]
fn sampled_values_match_golden_values() {
    let text = "[vary]\n\"network.loss\" = [\"0%\", \"1%\", \"10%\"]\n\
                \"config.batch\" = \"1..20\"\n\
                \"faults.cut.at\" = \"100ms..2s\"";
    let mut document = parse_document(text);
    let mut lines = Vec::new();
    for seed in 0..4 {
        let sampled = document.vary(seed).expect("sampling succeeds");
        lines.push(sampled.into_iter().map(|(key, value)| format!("{key}={value}")).collect());
    }
    let lines: Vec<Vec<String>> = lines;
    let lines: Vec<String> = lines.iter().map(|line| line.join(" ")).collect();
    let want = [
        "network.loss=0% config.batch=9 faults.cut.at=284ms",
        "network.loss=0% config.batch=17 faults.cut.at=1824ms",
        "network.loss=1% config.batch=20 faults.cut.at=1063ms",
        "network.loss=0% config.batch=18 faults.cut.at=1660ms",
    ];
    assert_eq!(lines, want);
}

#[test]
fn inline_test_scenario_gets_default_phase_durations() {
    let load = |text: &str| {
        let document = Document::parse_in_test("t.rs", text, "raft").expect("it is TOML");
        let scenario = document.scenario().unwrap_or_else(|error| panic!("{error}"));
        validate(&document, &scenario, &raft_info()).unwrap_or_else(|error| panic!("{error}"));
        (scenario.scenario.duration, scenario.scenario.calm)
    };
    let nodes = "[cluster]\nnodes = 3";
    assert_eq!(load(nodes), (Span::secs(30), Span::secs(10)));
    let with = |heading: &str| format!("[scenario]\n{heading}\n{nodes}");
    assert_eq!(load(&with("duration = \"60s\"")), (Span::secs(60), Span::secs(10)));
    assert_eq!(load(&with("duration = \"6s\"")), (Span::secs(6), Span::secs(2)));
    assert_eq!(load(&with("duration = \"6s\"\ncalm = \"0s\"")), (Span::secs(6), Span::ZERO));
    let document = Document::parse_in_test("t.rs", "scenario = 5", "raft").expect("it is TOML");
    let error = document.scenario().expect_err("`scenario` is not a table").to_string();
    assert_eq!(error, "t.rs:1:12: expected a table, found the integer 5");
}

proptest! {
    #![proptest_config(super::proptest_config())]

    #[test]
    fn varied_key_is_sampled_independently_of_other_keys(seed: u64) {
        let one = "\"config.batch\" = \"1..1000000\"\n";
        let other = "\"network.loss\" = [\"0%\", \"1%\"]\n";
        let alone =
            parse_document(&format!("[vary]\n{one}")).vary(seed).expect("sampling succeeds");
        let first =
            parse_document(&format!("[vary]\n{one}{other}")).vary(seed).expect("sampling succeeds");
        let second =
            parse_document(&format!("[vary]\n{other}{one}")).vary(seed).expect("sampling succeeds");
        prop_assert_eq!(&alone[0], &first[0]);
        prop_assert_eq!(&alone[0], &second[1]);
    }

    #[test]
    fn sampled_value_is_within_range(seed: u64) {
        let vary = "[vary]\n\"config.batch\" = \"3..5\"\n\"faults.cut.at\" = \"1s..2s\"";
        let mut document = parse_document(vary);
        document.vary(seed).expect("sampling succeeds");
        let (scenario, config) = load_scenario(&document).expect("the scenario is valid");
        prop_assert!((3..=5).contains(&config.batch));
        let at = scenario.faults[0].at.expect("the fault has a start time").low;
        prop_assert!(at >= Span::secs(1) && at <= Span::secs(2));
    }
}

#[test]
fn vary_table_has_no_effect_until_sampled() {
    let scenario =
        parse_valid_scenario(&format!("{MINIMAL}{BASE_TABLES}[vary]\n\"network.loss\" = [\"9%\"]"));
    assert_eq!(scenario.network.loss, Ratio::ZERO);
    assert_eq!(scenario.faults[1].name, "crash-2");
}
