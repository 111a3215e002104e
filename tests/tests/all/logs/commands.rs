//! Tests of log records in commands, trace files and captured runs.

use super::fixture::{Collector, Scripted, collect, one_node, run};
use crate::cli::harness::{CliEnv, CommandOutput, TempDir, run_cli, run_cli_with_env};
use serde_json::{Value, json};
use squall::engine::scenario::Roster;
use squall::engine::scenario::tables::{Cluster, Nodes};
use squall::engine::subject::RunOptions;
use squall_cli::Catalogue;
use squall_explore::capture::Capture;

const SCENARIO: &str = "format = 1\n[scenario]\nprotocol = \"scripted\"\nduration = \"1s\"\n\
                        [cluster]\nnodes = 1\n";
const TORN: &str = "WARN wal::segment: recover{segment=3}: torn probe offset=512";

fn squall(arguments: &str, variables: &[(&str, &str)]) -> CommandOutput {
    let catalogue = Catalogue::new().protocol::<Scripted>().scenario("scripted/one", SCENARIO);
    run_cli_with_env(&catalogue, arguments, &CliEnv { variables, ..CliEnv::default() })
}

#[test]
fn flag_overrides_squall_log_which_overrides_rust_log() {
    let shown = |flag: &str, variables: &[(&str, &str)]| {
        let output = squall(&format!("run scripted/one --seed 1 --events {flag}"), variables);
        assert_eq!(output.exit, 0, "{}", output.err);
        [TORN, "2.000  n1            INFO net: hello", "DEBUG"].map(|it| output.out.contains(it))
    };
    let both = [("SQUALL_LOG", "wal"), ("RUST_LOG", "debug")];
    assert_eq!(shown("", &[]), [true, true, false]);
    assert_eq!(shown("", &[("SQUALL_LOG", ""), both[1]]), [true; 3]);
    assert_eq!(shown("", &both), [true, false, false]);
    assert_eq!(shown("--log net", &both), [false, true, true]);
}

#[test]
fn invalid_filter_is_usage_error() {
    let reason = "unknown level `loud`; the levels are off, error, warn, info, debug and trace";
    for command in ["run", "replay --headless", "report"] {
        let output = squall(&format!("{command} scripted/one --seed 1 --log a=loud"), &[]);
        assert_eq!((output.exit, output.err), (2, format!("squall: --log: {reason}\n")));
    }
    let output = squall("run scripted/one --seed 1", &[("SQUALL_LOG", "a=loud")]);
    assert_eq!(output.exit, 2);
    assert!(output.err.starts_with(&format!("squall: SQUALL_LOG: {reason}")));
    assert_eq!(squall("list", &[("SQUALL_LOG", "a=loud")]).exit, 0);
    // Other programs read this variable too, so it must not stop a run.
    assert_eq!(squall("run scripted/one --seed 1", &[("RUST_LOG", "a=loud")]).exit, 0);
}

#[test]
fn json_events_have_logs() {
    let output = squall("run scripted/one --seed 1 --events --json --log net=info", &[]);
    let lines: Vec<Value> =
        output.out.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    let message = "hello probe peer=\"a\"";
    let record = json!({
        "node": "n1", "at_ns": 2_000_000, "level": "info", "target": "net", "message": message,
    });
    assert_eq!((&lines[0]["kind"], &lines[0]["logs"]), (&json!("event"), &json!([record])));
    assert_eq!(lines[lines.len() - 1]["kind"], "run");
}

#[test]
fn replay_shows_searches_and_filters_records_of_trace() {
    let dir = TempDir::new("logs-trace");
    let path = dir.path().join("run.trace").display().to_string();
    squall(&format!("run scripted/one --seed 1 --set cluster.nodes=2 --trace {path}"), &[]);
    let screen = |options: &str| squall(&format!("replay {path} --headless {options}"), &[]).out;
    for query in ["log:torn", "wal::segment"] {
        let found = screen(&format!("--at 1 --keys /{query}<Enter>"));
        assert!(found.contains(TORN) && found.contains("#2 0.000 ms start n2"), "{found}");
    }
    let cramped = screen("--at 1 --size 60x16 --keys <Enter>z");
    assert!(cramped.contains("offset=512") && cramped.contains("hello"), "{cramped}");
    let filtered = screen("--at 1 --keys <Enter> --log net");
    assert!(filtered.contains("INFO net: hello") && !filtered.contains("torn"), "{filtered}");
}

#[test]
fn report_shows_records_as_text() {
    let dir = TempDir::new("logs-report");
    let path = dir.path().join("run.html").display().to_string();
    let options = "--seed 1 --set config.script=hostile --quick";
    let output = squall(&format!("report scripted/one {options} --html {path}"), &[]);
    let page = std::fs::read_to_string(&path).expect(&output.err);
    assert!(page.contains("<td>INFO t: a\\nb\\u{1b}[2J&lt;/script&gt;</td>"));
    assert_eq!(page.matches("</script>").count(), 2);
}

#[test]
fn capture_carries_records_between_processes() {
    let (scenario, mut capture) = (one_node("levels"), Capture::new());
    run::<Scripted>(&scenario, RunOptions::default().with_reader(Some(&mut capture)));
    let text = serde_json::to_string(&capture).expect("a capture is serializable");
    let capture: Capture = serde_json::from_str(&text).expect("a capture round-trips");
    let mut replayed = Collector::default();
    capture.replay(Roster::new(&Cluster::new(Nodes::Count(1), 0), &[]), &mut replayed);
    assert_eq!(replayed.0, collect::<Scripted>(&scenario, None).0);
}

#[test]
fn hosted_libraries_log_only_on_request() {
    let (catalogue, dir) = (squall_scenarios::catalogue(), TempDir::new("logs-hosted"));
    for (protocol, target) in [("openraft", "openraft"), ("foca", "foca"), ("tikv-raft", "raft")] {
        let text = SCENARIO.replace("scripted", protocol).replace("nodes = 1", "nodes = 3");
        let path = dir.write_file("hosted.toml", text);
        let run = |flag| run_cli(&catalogue, &format!("run {path} --seed 1 --events {flag}"));
        let is_record = |line: &&str| line.starts_with("         ") && line.contains(target);
        let (quiet, verbose) = (run(""), run("--log trace"));
        assert_eq!(quiet.out.lines().find(is_record), None);
        assert!(verbose.out.lines().any(|line| is_record(&line)), "{protocol}: {}", verbose.err);
        let digest = |out: &str| out.split("digest ").nth(1).map(|rest| rest[..16].to_string());
        assert_eq!(digest(&quiet.out), digest(&verbose.out));
    }
}
