//! Tests of failures that are easily mistaken for each other or for a bug in squall. The `case`
//! setting selects how the test protocol fails.

use super::harness::{CliEnv, CommandOutput, TempDir, run_cli, run_cli_with_env};
use serde_json::Value;
use squall::prelude::*;
use squall_cli::Catalogue;
use std::cell::Cell;
use std::fs;
use std::time::Duration;

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
struct Config {
    /// The failure to trigger.
    case: String,
}

struct FragileNode {
    case: String,
    ticks: u32,
    is_first: bool,
}

thread_local! {
    /// Number of runs started on this thread.
    static RUNS: Cell<u32> = const { Cell::new(0) };
    /// Mock wall clock. The deliberately slow property check advances it.
    static CLOCK: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

impl Node for FragileNode {
    type Message = u32;
    type Timer = ();

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        cx.set_timer((), Span::millis(100));
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, (): ()) {
        self.ticks += 1;
        // This panics in a single-node cluster. The scenario has three nodes, but the shrinker may
        // try reducing them to one.
        let peer = cx.peers().next().expect("a cluster has several nodes");
        match (self.case.as_str(), self.ticks) {
            _ if !self.is_first => {}
            ("one-panic", 3) => panic_with_common_bug(),
            ("two-panics", 3) if cx.random().below(10) > 0 => panic_with_common_bug(),
            ("two-panics", 6) => panic!("the rare bug of {}", cx.id()),
            ("remembers", _) => cx.send(peer, RUNS.get()),
            _ => {}
        }
        cx.set_timer((), Span::millis(100));
    }

    fn on_message(&mut self, _: &mut Context<'_, Self>, _: NodeId, _: u32) {}

    fn view(&self, _: &mut View) {
        assert!(self.case != "view", "nothing to see here");
    }
}

fn panic_with_common_bug() {
    panic!("the common bug");
}

impl Drop for FragileNode {
    fn drop(&mut self) {
        assert!(!self.is_first || self.case != "drop", "dropped too early");
    }
}

struct FragileProtocol;

impl Protocol for FragileProtocol {
    type Config = Config;
    type Node = FragileNode;
    type Model = NoClients;
    const NAME: &'static str = "fragile";

    fn node(config: &Config, boot: Boot) -> FragileNode {
        let is_first = boot.id == NodeId::node(0);
        RUNS.set(RUNS.get() + u32::from(is_first));
        FragileNode { case: config.case.clone(), ticks: 0, is_first }
    }

    fn ask(_: Request<NoClients>, cluster: &Cluster<'_>) -> (NodeId, u32) {
        (cluster.any(), 0)
    }

    fn answer(_: u32) -> Option<Reply<NoClients>> {
        None
    }

    fn properties(config: &Config) -> Properties<Self> {
        let is_flaky = config.case == "moody";
        let is_slow = config.case == "slow";
        Properties::<Self>::none()
            .eventually("rests", "The cluster becomes idle.", move |_, _| {
                !is_flaky || RUNS.get() % 2 == 1
            })
            .always("quick", "A property that is cheap to check.", |_, _| Ok(()))
            .always("thorough", "A property that is slow to check.", move |_, _| {
                CLOCK.set(CLOCK.get() + Duration::from_secs(u64::from(is_slow)));
                Ok(())
            })
    }
}

const SCENARIO: &str = "format = 1\n[scenario]\nprotocol = \"fragile\"\nduration = \"2s\"\n\
                        calm = \"1s\"\n[cluster]\nnodes = 3\n";

fn run_squall(arguments: &str) -> CommandOutput {
    let catalogue =
        Catalogue::new().protocol::<FragileProtocol>().scenario("fragile/small", SCENARIO);
    RUNS.set(0);
    run_cli(&catalogue, arguments)
}

#[test]
fn distinct_panics_form_separate_reproducible_groups() {
    let dir = TempDir::new("two-panics");
    let path = dir.path().display().to_string();
    let sweep = "sweep fragile/small --seeds 60 --set config.case=two-panics --jobs 1";
    assert_eq!(run_squall(&format!("{sweep} --out {path}")).exit, 1);
    let text = fs::read_to_string(dir.path().join("summary.json")).expect("path exists");
    let summary: Value = serde_json::from_str(&text).expect("valid JSON");
    let groups = summary["groups"].as_array().expect("a list");
    let runs: u64 = groups.iter().filter_map(|group| group["runs"].as_u64()).sum();
    assert_eq!((groups.len(), runs), (2, 60), "{text}");
    for (group, message) in groups.iter().zip(["the common bug", "the rare bug"]) {
        assert!(group["sentence"].as_str().is_some_and(|text| text.contains(message)), "{group}");
        let stem = group["stem"].as_str().expect("a name");
        let rerun = run_squall(&format!("run {path}/{stem}.json"));
        assert!(rerun.exit == 1 && rerun.out.contains(message), "{}", rerun.out);
    }
    let run = run_squall("run fragile/small --seeds 60 --set config.case=two-panics").out;
    assert!(run.contains("panic/panicked: the common bug at "), "{run}");
    assert!(run.contains("panic/panicked: the rare bug of … at "), "{run}");
}

#[test]
fn baseline_suppresses_only_recorded_panic() {
    let dir = TempDir::new("known-panic");
    let (out, known) = (dir.path().join("out"), dir.path().join("known.json"));
    let files = format!("--out {} --baseline {} --jobs 1", out.display(), known.display());
    let sweep = |case: &str, options: &str| {
        let set = format!("--set config.case={case}");
        run_squall(&format!("sweep fragile/small --seeds 60 {set} {files} {options}"))
    };
    assert_eq!(sweep("one-panic", "--write-baseline").exit, 1);
    assert_eq!(sweep("one-panic", "--no-shrink").exit, 0);
    for options in ["", "--no-shrink"] {
        let output = sweep("two-panics", options);
        assert_eq!(output.exit, 1, "{}", output.out);
        assert!(output.out.contains("1 group of failures"), "{}", output.out);
    }
}

#[test]
fn panic_in_view_is_not_a_violation() {
    let run = "run fragile/small --seed 1 --set config.case=view";
    assert_eq!(run_squall(run).exit, 0);
    let dir = TempDir::new("view-panics");
    let output = run_squall(&format!("{run} --trace {}/run.trace", dir.path().display()));
    let want = "squall: fragile/small, seed 1: `view` or `Debug` panicked at tests/tests/all/cli/";
    assert!(output.exit == 2 && output.err.starts_with(want), "{}", output.err);
    assert!(output.err.contains("nothing to see here"), "{}", output.err);
    assert_eq!(dir.file_names(), Vec::<String>::new());
}

#[test]
fn panic_in_node_drop_is_a_violation() {
    let output = run_squall("run fragile/small --seed 1 --set config.case=drop");
    assert_eq!(output.exit, 1, "{}{}", output.out, output.err);
    let text = output.out.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(text.contains("dropped too early, at tests/tests/all/cli/"), "{text}");
}

#[test]
fn determinism_check_detects_state_shared_between_runs() {
    for case in ["remembers", "moody"] {
        let set = format!("--set config.case={case}");
        let output = run_squall(&format!("run fragile/small --seed 1 {set} --check-determinism"));
        assert_eq!(output.exit, 3, "{case}: {}{}", output.out, output.err);
        assert!(output.out.contains("a second run in this process differs"), "{}", output.out);
    }
}

#[test]
fn slow_property_is_named_in_warning() {
    let catalogue =
        Catalogue::new().protocol::<FragileProtocol>().scenario("fragile/small", SCENARIO);
    let env = CliEnv { clock: &|| CLOCK.get(), ..CliEnv::default() };
    let run = "run fragile/small --seed 1 --set config.case=";
    let output = run_cli_with_env(&catalogue, &format!("{run}slow"), &env);
    let want = "squall: checking thorough makes the run ";
    assert!(output.exit == 0 && output.err.starts_with(want), "{}{}", output.out, output.err);
    assert_eq!(run_cli_with_env(&catalogue, &format!("{run}fast"), &env).err, "");
}
