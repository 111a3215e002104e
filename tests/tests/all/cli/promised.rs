//! Tests of user-facing diagnostics, such as why a fault was skipped or which analyses ran out of
//! time. The tests use catalogue scenarios or small inline ones.

use super::desk::{Folder, Said, World, say, say_in};
use serde_json::Value;
use squall::Catalogue;
use squall::prelude::*;
use squall_engine::pulse::{Outside, Pulse};
use squall_engine::subject::{Of, Planner, Subject};
use std::cell::Cell;
use std::path::Path;
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Runs a command with the built-in catalogue.
fn squall(arguments: &str) -> Said {
    say(&squall_scenarios::catalogue(), arguments)
}

/// Returns stdout with all whitespace, including line breaks, collapsed to single spaces.
fn words(said: &Said) -> String {
    said.out.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn a_fault_that_cannot_strike_says_why_in_one_run_and_in_many() {
    let folder = Folder::new("only-one");
    let path = folder.with(
        "one.toml",
        "format = 1\n[scenario]\nprotocol = 'redis'\nduration = '20s'\ncalm = '5s'\n\
         [cluster]\nnodes = { redis = 1, sentinel = 3 }\nclients = 1\n\
         [chaos]\ncrash = { every = '2s', down = '1s' }\n",
    );
    let why = "(1 redis would be down, and the budget has room for 0)";
    let one = words(&squall(&format!("run {path} --seed 1")));
    assert!(one.contains(&format!(" crashes, 1 skipped {why}")), "{one}");
    let many = words(&squall(&format!("run {path} --seeds 3")));
    assert!(many.contains(&format!("chaos-crash-redis1 struck {why}")), "{many}");
}

#[test]
fn who_waits_in_vain_is_told_who_is_down() {
    let folder = Folder::new("down");
    let path = folder.with(
        "down.toml",
        "format = 1\n[scenario]\nprotocol = 'raft'\nduration = '10s'\ncalm = '5s'\n\
         [cluster]\nnodes = 3\nclients = 1\n[checks]\nprogress_within = '2s'\n\
         [[faults]]\nat = '1s'\nnodes = ['n1', 'n2']\ncrash = { for_good = true }\n",
    );
    let said = squall(&format!("run {path} --seed 1"));
    assert!(said.exit == 1 && words(&said).contains("; n1, n2 are down."), "{}", said.out);
}

#[test]
fn a_planted_bug_that_shows_itself_in_another_way_is_still_the_planted_one() {
    let said = squall("run raft/bugs/commit-index-regress --seed 220");
    assert!(said.exit == 0 && said.out.contains("as expected: state-machine"), "{}", said.out);
}

/// Reason codes of violations that concern a single point in time, and so have no earlier witness.
const OF_ONE_MOMENT: [&str; 4] = ["never", "out-of-bounds", "exceeded", "evicted"];

#[test]
fn a_broken_promise_names_the_events_on_both_sides() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios/regressions");
    let entries = std::fs::read_dir(folder).expect("regressions directory is readable");
    let paths = entries.map(|entry| entry.expect("entry is readable").path());
    let paths: Vec<String> = paths.map(|path| path.display().to_string()).collect();
    let said = squall(&format!("run {} --json", paths.join(" ")));
    let mut judged = 0;
    for line in said.out.lines() {
        let run: Value = serde_json::from_str(line).expect("each line is JSON");
        let violation = &run["violation"];
        let reason = violation["reason"].as_str().expect("a violation reason");
        let witnesses = violation["witnesses"].as_array().map_or(0, Vec::len);
        assert!(OF_ONE_MOMENT.contains(&reason) || witnesses > 0, "{violation}");
        judged += 1;
    }
    assert_eq!(judged, paths.len());
}

#[test]
fn what_there_was_no_time_for_is_not_called_undecided() {
    // The mock clock advances by 10 ms on every read.
    let looks = AtomicU64::new(0);
    let clock = || Duration::from_millis(10 * looks.fetch_add(1, Ordering::Relaxed));
    let explain = "explain raft/bugs/no-session-dedup --seed 1 --no-shrink --for 1s";
    let world = World { clock: &clock, ..World::default() };
    let said = say_in(&squall_scenarios::catalogue(), explain, &world);
    assert!(said.out.contains(" not tried: time ran out\n"), "{}", said.out);
    assert!(!said.out.contains("undecided"), "{}", said.out);
}

#[test]
fn a_node_that_boots_for_the_first_time_does_not_restart() {
    let repro = "../scenarios/regressions/swim-stale-alive-wins.json";
    let repro = Path::new(env!("CARGO_MANIFEST_DIR")).join(repro);
    let said = squall(&format!("explain {}", repro.display()));
    assert!(said.out.contains("0.000  n2 boots: "), "{}", said.out);
}

#[test]
fn drawn_crashes_can_keep_what_was_not_synced() {
    let folder = Folder::new("unsynced");
    let path = folder.path().join("run.json").display().to_string();
    let run =
        format!("run raft/crash-restart --seed 1 --set chaos.crash.unsynced=keep --pin {path}");
    assert_eq!(squall(&run).exit, 0);
    let text = std::fs::read_to_string(&path).expect("file was written");
    let repro: Value = serde_json::from_str(&text).expect("valid JSON");
    let faults = repro["plan"]["faults"].as_array().expect("a list");
    let drawn = faults.iter().filter(|fault| fault["name"].to_string().contains("chaos-crash-"));
    let kept = drawn.clone().filter(|fault| fault["crash"]["unsynced"] == "keep").count();
    assert!(kept > 0 && kept == drawn.count(), "{text}");
}

/// `clap_complete` does not emit scenario names for these shells. Elvish and PowerShell must also
/// not treat a scenario name as a subcommand, or they stop completing the flags after it.
#[test]
fn every_shell_completes_the_names_of_scenarios() {
    let needs = [
        ("fish", "__fish_squall_using_subcommand run\" -a \"", ""),
        ("elvish", "&'squall;run'= {\n", "if (has-value [list describe run "),
        ("powershell", "'squall;run' {\n", "if ($element.Value -in 'list', "),
    ];
    for (shell, before, stop) in needs {
        let script = squall(&format!("completions {shell}")).out;
        let names = script.split_once(before).and_then(|(_, after)| after.lines().next());
        assert!(names.is_some_and(|names| names.contains("raft/partition")), "{shell}: {names:?}");
        assert!(script.contains(stop), "{shell}");
    }
}

#[test]
fn a_history_that_is_not_there_can_be_made() {
    let said = squall("check nowhere.edn");
    let want = "`squall export NAME --seed N --format jepsen-edn > nowhere.edn` writes one\n";
    assert!(said.exit == 2 && said.err.ends_with(want), "{}", said.err);
}

#[test]
fn the_names_that_others_give_turn_no_text_around() {
    let folder = Folder::new("turned");
    let path = folder.with(
        "turned.toml",
        "format = 1\n[scenario]\nprotocol = 'raft'\nduration = '1s'\n[cluster]\nnodes = 3\n\
         [[faults]]\nname = \"left\\u202Eright\"\nat = '100ms'\nnodes = 'n1'\npause = {}\n",
    );
    for format in ["jsonl", "shiviz", "perfetto", "mermaid", "dot"] {
        let said = squall(&format!("export {path} --seed 1 --format {format}"));
        assert_eq!((said.exit, said.out.contains('\u{202e}')), (0, false), "{format}");
    }
}

/// A buggy counter that ignores every addition after the first two.
struct Till(i64, u32);

#[derive(Clone, Debug, Hash)]
enum Slip {
    Ask(Request<Counter>),
    Tell(Reply<Counter>),
}

impl Node for Till {
    type Message = Slip;
    type Timer = Never;

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, slip: Slip) {
        let Slip::Ask(request) = slip else { return };
        let answer = match *request.operation() {
            CounterOp::Add(amount) => {
                self.1 += 1;
                self.0 += if self.1 > 2 { 0 } else { amount };
                CounterAnswer::Added
            }
            CounterOp::Read => CounterAnswer::Value(self.0),
        };
        cx.send(from, Slip::Tell(request.reply(answer)));
    }
}

struct Shop;

impl Protocol for Shop {
    const NAME: &'static str = "shop";
    type Config = ();
    type Node = Till;
    type Model = Counter;

    fn node((): &(), _: Boot) -> Till {
        Till(0, 0)
    }

    fn ask(request: Request<Counter>, cluster: &Cluster<'_>) -> (NodeId, Slip) {
        (cluster.any(), Slip::Ask(request))
    }

    fn answer(slip: Slip) -> Option<Reply<Counter>> {
        if let Slip::Tell(reply) = slip { Some(reply) } else { None }
    }
}

#[test]
fn the_story_of_a_sum_tells_what_was_added() {
    let day = "format = 1\n[scenario]\nprotocol = 'shop'\nduration = '1s'\n[cluster]\nnodes = 1\n\
               clients = 1\n";
    let catalogue = Catalogue::new().protocol::<Shop>().scenario("shop/day", day);
    let said = say(&catalogue, "run shop/day --seed 1");
    let story: Vec<&str> = said.out.lines().filter(|line| line.contains("<- c1: ")).collect();
    let added = story.iter().filter(|line| line.contains(": Add ")).count();
    assert!(said.exit == 1 && added >= 3, "{}", said.out);

    let folder = Folder::new("sum");
    let call = |name: &str, value: &str, answer: &str| {
        let [asked, told] = [("invoke", value), ("ok", answer)].map(|(kind, value)| {
            format!("{{:process 0, :type :{kind}, :f :{name}, :value {value}}}\n")
        });
        asked + &told
    };
    let history = call("add", "1", "1")
        + &call("add", "2", "2")
        + &call("add", "5", "5")
        + &call("read", "nil", "7");
    let path = folder.with("sum.edn", history);
    let said = say(&catalogue, &format!("check {path} --model counter"));
    for amount in [1, 2, 5] {
        assert!(said.out.contains(&format!("Add {amount} → ok")), "{}", said.out);
    }
}

#[test]
fn a_page_has_nothing_of_what_its_protocol_has_not() {
    let day = "format = 1\n[scenario]\nprotocol = 'shop'\nduration = '1s'\n[cluster]\nnodes = 1\n\
               clients = 1\n";
    let catalogue = Catalogue::new().protocol::<Shop>().scenario("shop/day", day);
    let folder = Folder::new("bare-page");
    let trace = folder.path().join("day.trace").display().to_string();
    assert_eq!(say(&catalogue, &format!("run shop/day --seed 1 --trace {trace}")).exit, 1);
    let said = say(&catalogue, &format!("report {trace}"));
    let path = trace.replace(".trace", ".html");
    assert_eq!((said.exit, said.err), (0, format!("report written to {path}\n")));
    let page = std::fs::read_to_string(path).expect("file was written");
    for word in ["<h2>Properties</h2>", "\"role\""] {
        assert!(!page.contains(word), "the page has {word}");
    }
}

/// Records the most recent progress notification from a run.
#[derive(Default)]
struct Last(Cell<&'static str>);

impl Pulse for Last {
    fn begins(&self, _: NodeId, _: EventId) {
        self.0.set("a handler begins");
    }

    fn ends(&self) {
        self.0.set("the protocol may run");
    }

    fn checks_history(&self) {
        self.0.set("a history is checked");
    }

    fn enters(&self, code: Outside) {
        self.0.set(if code == Outside::Drop { "nodes are dropped" } else { "other code begins" });
    }
}

#[test]
fn who_watches_for_endless_loops_does_so_until_the_nodes_are_dropped() {
    let subject = Of::<Shop>::new();
    let text = "format = 1\n[scenario]\nprotocol = 'shop'\nduration = '1s'\n[cluster]\nnodes = 1\n";
    let document = squall_engine::scenario::Document::parse("shop", text).expect("a valid scenario");
    let plan = Planner::new(&subject, document).and_then(|it| it.plan(1)).expect("a valid plan");
    let last = Rc::new(Last::default());
    subject.judge(&plan, Some(last.clone())).expect("run succeeds");
    assert_eq!(last.0.get(), "nodes are dropped");
}
