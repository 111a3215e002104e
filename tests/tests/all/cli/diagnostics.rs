//! Tests of user-facing diagnostics, such as why a fault was skipped or which analyses ran out of
//! time. The tests use catalogue scenarios or small inline ones.

use super::harness::{CliEnv, CommandOutput, TempDir, run_cli, run_cli_with_env};
use serde_json::Value;
use squall::prelude::*;
use squall_cli::Catalogue;
use squall_engine::handler_tracker::{Callback, HandlerTracker};
use squall_engine::subject::{Planner, ProtocolSubject, Subject};
use std::cell::Cell;
use std::path::Path;
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Runs a command with the built-in catalogue.
fn run_squall(arguments: &str) -> CommandOutput {
    run_cli(&squall_scenarios::catalogue(), arguments)
}

/// Returns stdout with all whitespace, including line breaks, collapsed to single spaces.
fn collapse_whitespace(output: &CommandOutput) -> String {
    output.out.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn skipped_fault_reason_is_reported() {
    let dir = TempDir::new("only-one");
    let path = dir.write_file(
        "one.toml",
        "format = 1\n[scenario]\nprotocol = 'redis'\nduration = '20s'\ncalm = '5s'\n\
         [cluster]\nnodes = { redis = 1, sentinel = 3 }\nclients = 1\n\
         [chaos]\ncrash = { every = '2s', down = '1s' }\n",
    );
    let reason = "(1 redis node would be down, but the budget allows 0)";
    let single_run = collapse_whitespace(&run_squall(&format!("run {path} --seed 1")));
    assert!(single_run.contains(&format!(" crashes, 1 skipped {reason}")), "{single_run}");
    let multiple_runs = collapse_whitespace(&run_squall(&format!("run {path} --seeds 3")));
    assert!(
        multiple_runs.contains(&format!("chaos-crash-redis1 injected {reason}")),
        "{multiple_runs}"
    );
}

#[test]
fn progress_violation_lists_down_nodes() {
    let dir = TempDir::new("down");
    let path = dir.write_file(
        "down.toml",
        "format = 1\n[scenario]\nprotocol = 'raft'\nduration = '10s'\ncalm = '5s'\n\
         [cluster]\nnodes = 3\nclients = 1\n[checks]\nprogress_within = '2s'\n\
         [[faults]]\nat = '1s'\nnodes = ['n1', 'n2']\ncrash = { for_good = true }\n",
    );
    let output = run_squall(&format!("run {path} --seed 1"));
    assert!(
        output.exit == 1 && collapse_whitespace(&output).contains("; n1, n2 are down."),
        "{}",
        output.out
    );
}

#[test]
fn planted_bug_counts_as_found_despite_different_symptom() {
    let output = run_squall("run raft/bugs/commit-index-regress --seed 220");
    assert!(
        output.exit == 0 && output.out.contains("as expected: state-machine"),
        "{}",
        output.out
    );
}

/// Reason codes of violations that may cite no event: a measure can be too low from the start.
const REASONS_WITHOUT_WITNESS: [&str; 1] = ["out-of-bounds"];

#[test]
fn violations_list_witness_events() {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios/regressions");
    let entries = std::fs::read_dir(dir).expect("regressions directory is readable");
    let paths = entries.map(|entry| entry.expect("entry is readable").path());
    let paths: Vec<String> = paths.map(|path| path.display().to_string()).collect();
    let output = run_squall(&format!("run {} --json", paths.join(" ")));
    let mut checked = 0;
    for line in output.out.lines() {
        let run: Value = serde_json::from_str(line).expect("each line is JSON");
        let violation = &run["violation"];
        let reason = violation["reason"].as_str().expect("a violation reason");
        let witnesses = violation["witnesses"].as_array().map_or(0, Vec::len);
        assert!(REASONS_WITHOUT_WITNESS.contains(&reason) || witnesses > 0, "{violation}");
        checked += 1;
    }
    assert_eq!(checked, paths.len());
}

#[test]
fn explain_distinguishes_timeout_from_undecided() {
    // The mock clock advances by 10 ms on every read.
    let clock_reads = AtomicU64::new(0);
    let clock = || Duration::from_millis(10 * clock_reads.fetch_add(1, Ordering::Relaxed));
    let explain = "explain raft/bugs/no-session-dedup --seed 1 --no-shrink --for 1s";
    let env = CliEnv { clock: &clock, ..CliEnv::default() };
    let output = run_cli_with_env(&squall_scenarios::catalogue(), explain, &env);
    assert!(output.out.contains(" not tried: time ran out\n"), "{}", output.out);
    assert!(!output.out.contains("undecided"), "{}", output.out);
}

#[test]
fn first_boot_is_not_described_as_restart() {
    let repro = "../scenarios/regressions/swim-stale-alive-wins.json";
    let repro = Path::new(env!("CARGO_MANIFEST_DIR")).join(repro);
    let output = run_squall(&format!("explain {}", repro.display()));
    assert!(output.out.contains("0.000  n2 boots <- "), "{}", output.out);
}

#[test]
fn chaos_crashes_can_keep_unsynced_writes() {
    let dir = TempDir::new("unsynced");
    let path = dir.path().join("run.json").display().to_string();
    let run =
        format!("run raft/crash-restart --seed 1 --set chaos.crash.unsynced=keep --pin {path}");
    assert_eq!(run_squall(&run).exit, 0);
    let text = std::fs::read_to_string(&path).expect("file was written");
    let repro: Value = serde_json::from_str(&text).expect("valid JSON");
    let faults = repro["plan"]["faults"].as_array().expect("a list");
    let crashes = faults.iter().filter(|fault| fault["name"].to_string().contains("chaos-crash-"));
    let kept = crashes.clone().filter(|fault| fault["crash"]["unsynced"] == "keep").count();
    assert!(kept > 0 && kept == crashes.count(), "{text}");
}

/// `clap_complete` does not emit scenario names for these shells. In addition, Elvish and
/// PowerShell stop completing flags if they mistake a scenario name for a subcommand.
#[test]
fn shell_completions_include_scenario_names() {
    let cases = [
        ("fish", "__fish_squall_using_subcommand run\" -a \"", ""),
        ("elvish", "&'squall;run'= {\n", "if (has-value [list describe run "),
        ("powershell", "'squall;run' {\n", "if ($element.Value -in 'list', "),
    ];
    for (shell, before, stop) in cases {
        let script = run_squall(&format!("completions {shell}")).out;
        let names = script.split_once(before).and_then(|(_, after)| after.lines().next());
        assert!(names.is_some_and(|names| names.contains("raft/partition")), "{shell}: {names:?}");
        assert!(script.contains(stop), "{shell}");
    }
}

#[test]
fn missing_history_error_suggests_export_command() {
    let output = run_squall("check nowhere.edn");
    let want = "`squall export NAME --seed N --format jepsen-edn > nowhere.edn` writes one\n";
    assert!(output.exit == 2 && output.err.ends_with(want), "{}", output.err);
}

#[test]
fn exports_sanitize_bidi_override_in_names() {
    let dir = TempDir::new("turned");
    let path = dir.write_file(
        "turned.toml",
        "format = 1\n[scenario]\nprotocol = 'raft'\nduration = '1s'\n[cluster]\nnodes = 3\n\
         [[faults]]\nname = \"left\\u202Eright\"\nat = '100ms'\nnodes = 'n1'\npause = {}\n",
    );
    for format in ["jsonl", "shiviz", "perfetto", "mermaid", "dot"] {
        let output = run_squall(&format!("export {path} --seed 1 --format {format}"));
        assert_eq!((output.exit, output.out.contains('\u{202e}')), (0, false), "{format}");
    }
}

/// A buggy counter that ignores every addition after the first two.
struct LossyCounter(i64, u32);

#[derive(Clone, Debug, Hash)]
enum Slip {
    Ask(Request<Counter>),
    Tell(Reply<Counter>),
}

impl Node for LossyCounter {
    type Message = Slip;
    type Timer = Never;

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Slip) {
        let Slip::Ask(request) = message else { return };
        let response = match *request.operation() {
            CounterOp::Add(amount) => {
                self.1 += 1;
                self.0 += if self.1 > 2 { 0 } else { amount };
                CounterAnswer::Added
            }
            CounterOp::Read => CounterAnswer::Value(self.0),
        };
        cx.send(from, Slip::Tell(request.reply(response)));
    }
}

struct CounterProtocol;

impl Protocol for CounterProtocol {
    const NAME: &'static str = "shop";
    type Config = ();
    type Node = LossyCounter;
    type Model = Counter;

    fn node((): &(), _: Boot) -> LossyCounter {
        LossyCounter(0, 0)
    }

    fn ask(request: Request<Counter>, cluster: &Cluster<'_>) -> (NodeId, Slip) {
        (cluster.any(), Slip::Ask(request))
    }

    fn answer(message: Slip) -> Option<Reply<Counter>> {
        if let Slip::Tell(reply) = message { Some(reply) } else { None }
    }
}

#[test]
fn counter_violation_lists_the_additions() {
    let scenario = "format = 1\n[scenario]\nprotocol = 'shop'\nduration = '1s'\n[cluster]\nnodes \
         = 1\nclients = 1\n";
    let catalogue = Catalogue::new().protocol::<CounterProtocol>().scenario("shop/day", scenario);
    let output = run_cli(&catalogue, "run shop/day --seed 1");
    let story: Vec<&str> = output.out.lines().filter(|line| line.contains("<- c1: ")).collect();
    let added = story.iter().filter(|line| line.contains(": Add ")).count();
    assert!(output.exit == 1 && added >= 3, "{}", output.out);

    let dir = TempDir::new("sum");
    let call = |name: &str, value: &str, result: &str| {
        let [invocation, completion] = [("invoke", value), ("ok", result)].map(|(kind, value)| {
            format!("{{:process 0, :type :{kind}, :f :{name}, :value {value}}}\n")
        });
        invocation + &completion
    };
    let history = call("add", "1", "1")
        + &call("add", "2", "2")
        + &call("add", "5", "5")
        + &call("read", "nil", "7");
    let path = dir.write_file("sum.edn", history);
    let output = run_cli(&catalogue, &format!("check {path} --model counter"));
    for amount in [1, 2, 5] {
        assert!(output.out.contains(&format!("Add {amount} → ok")), "{}", output.out);
    }
}

#[test]
fn report_omits_sections_the_protocol_does_not_use() {
    let scenario = "format = 1\n[scenario]\nprotocol = 'shop'\nduration = '1s'\n[cluster]\nnodes \
         = 1\nclients = 1\n";
    let catalogue = Catalogue::new().protocol::<CounterProtocol>().scenario("shop/day", scenario);
    let dir = TempDir::new("bare-page");
    let trace = dir.path().join("day.trace").display().to_string();
    assert_eq!(run_cli(&catalogue, &format!("run shop/day --seed 1 --trace {trace}")).exit, 1);
    let output = run_cli(&catalogue, &format!("report {trace}"));
    let path = trace.replace(".trace", ".html");
    assert_eq!((output.exit, output.err), (0, format!("report written to {path}\n")));
    let page = std::fs::read_to_string(path).expect("file was written");
    for snippet in ["<h2>Properties</h2>", "\"role\""] {
        assert!(!page.contains(snippet), "the page has {snippet}");
    }
}

/// Records the most recent progress notification from a run.
#[derive(Default)]
struct LastNotification(Cell<&'static str>);

impl HandlerTracker for LastNotification {
    fn begins(&self, _: NodeId, _: EventId) {
        self.0.set("a handler begins");
    }

    fn ends(&self) {
        self.0.set("the protocol may run");
    }

    fn checks_history(&self) {
        self.0.set("a history is checked");
    }

    fn enters(&self, code: Callback) {
        self.0.set(if code == Callback::Drop { "nodes are dropped" } else { "other code begins" });
    }
}

#[test]
fn watchdog_stays_active_while_nodes_are_dropped() {
    let subject = ProtocolSubject::<CounterProtocol>::new();
    let text = "format = 1\n[scenario]\nprotocol = 'shop'\nduration = '1s'\n[cluster]\nnodes = 1\n";
    let document =
        squall_engine::scenario::Document::parse("shop", text).expect("a valid scenario");
    let plan = Planner::new(&subject, document).and_then(|it| it.plan(1)).expect("a valid plan");
    let last = Rc::new(LastNotification::default());
    subject.judge(&plan, Some(last.clone())).expect("run succeeds");
    assert_eq!(last.0.get(), "nodes are dropped");
}

#[test]
fn convergence_beside_a_lost_write_warns_and_names_final_reads() {
    let dir = super::harness::TempDir::new("convergent-lost");
    let scenario = dir.write_file(
        "lost.toml",
        "format = 1
         scenario = { protocol = 'redis', duration = '20s', calm = '10s' }
         cluster = { nodes = { redis = 1, sentinel = 3 }, clients = 1 }
         workload = { arrivals = { even = '2/s' }, keys = 200, mix = { set = 1, get = 1 } }
         [[faults]]
         name = 'loss'
         at = '5s'
         nodes = 'redis1'
         crash = { down = '1s', unsynced = 'drop' }",
    );
    let run = |settings: &str| {
        let output = super::released::run_squall(&format!("run {scenario} --seed 1 {settings}"));
        (output.exit, output.out.split_whitespace().collect::<Vec<_>>().join(" "))
    };
    let (exit, lost) = run("");
    assert!(exit == 0 && lost.contains("held, but `lost-acknowledged-writes` is "), "{lost}");
    assert!(lost.contains("set `checks.final_reads = true`"), "{lost}");
    let (_, unread) = run("--set faults.loss.nodes=sentinel1");
    assert!(unread.contains("held, but it never read back the last write of"), "{unread}");
    let (exit, read) = run("--set faults.loss.nodes=sentinel1 --set checks.final_reads=true");
    assert!(exit == 0 && !read.contains("warnings"), "{read}");
    assert_eq!(run("--set checks.final_reads=true").0, 1);
}
