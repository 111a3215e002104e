//! Tests of failures that are easily mistaken for each other or for a bug in squall. The `case`
//! setting selects how the test protocol fails.

use super::desk::{Folder, Said, World, say, say_in};
use serde_json::Value;
use squall::Catalogue;
use squall::prelude::*;
use std::cell::Cell;
use std::fs;
use std::time::Duration;

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
struct Config {
    /// The failure to trigger.
    case: String,
}

struct Member {
    case: String,
    ticks: u32,
    is_first: bool,
}

thread_local! {
    /// Number of runs started on this thread.
    static RUNS: Cell<u32> = const { Cell::new(0) };
    /// Mock wall clock, advanced by the slow property.
    static CLOCK: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

impl Node for Member {
    type Message = u32;
    type Timer = ();

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        cx.set_timer((), Span::millis(100));
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, (): ()) {
        self.ticks += 1;
        // The scenario has three nodes, but the shrinker may try a single node, which panics here.
        let peer = cx.peers().next().expect("a cluster has several nodes");
        match (self.case.as_str(), self.ticks) {
            _ if !self.is_first => {}
            ("one-panic", 3) => common(),
            ("two-panics", 3) if cx.random().below(10) > 0 => common(),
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

fn common() {
    panic!("the common bug");
}

impl Drop for Member {
    fn drop(&mut self) {
        assert!(!self.is_first || self.case != "drop", "dropped too early");
    }
}

struct Fragile;

impl Protocol for Fragile {
    type Config = Config;
    type Node = Member;
    type Model = NoClients;
    const NAME: &'static str = "fragile";

    fn node(config: &Config, boot: Boot) -> Member {
        let is_first = boot.id == NodeId::node(0);
        RUNS.set(RUNS.get() + u32::from(is_first));
        Member { case: config.case.clone(), ticks: 0, is_first }
    }

    fn ask(_: Request<NoClients>, cluster: &Cluster<'_>) -> (NodeId, u32) {
        (cluster.any(), 0)
    }

    fn answer(_: u32) -> Option<Reply<NoClients>> {
        None
    }

    fn properties(config: &Config) -> Properties<Self> {
        let is_moody = config.case == "moody";
        let is_slow = config.case == "slow";
        Properties::<Self>::none()
            .eventually("rests", "The cluster becomes idle.", move |_, _| !is_moody || RUNS.get() % 2 == 1)
            .always("quick", "A property that is cheap to check.", |_, _| Ok(()))
            .always("thorough", "A property that is slow to check.", move |_, _| {
                CLOCK.set(CLOCK.get() + Duration::from_secs(u64::from(is_slow)));
                Ok(())
            })
    }
}

const SCENARIO: &str = "format = 1\n[scenario]\nprotocol = \"fragile\"\nduration = \"2s\"\n\
                        calm = \"1s\"\n[cluster]\nnodes = 3\n";

fn squall(arguments: &str) -> Said {
    let catalogue = Catalogue::new().protocol::<Fragile>().scenario("fragile/small", SCENARIO);
    RUNS.set(0);
    say(&catalogue, arguments)
}

#[test]
fn two_panics_are_two_groups_and_stay_what_they_are() {
    let folder = Folder::new("two-panics");
    let path = folder.path().display().to_string();
    let sweep = "sweep fragile/small --seeds 60 --set config.case=two-panics --jobs 1";
    assert_eq!(squall(&format!("{sweep} --out {path}")).exit, 1);
    let text = fs::read_to_string(folder.path().join("summary.json")).expect("path exists");
    let summary: Value = serde_json::from_str(&text).expect("valid JSON");
    let groups = summary["groups"].as_array().expect("a list");
    let runs: u64 = groups.iter().filter_map(|group| group["runs"].as_u64()).sum();
    assert_eq!((groups.len(), runs), (2, 60), "{text}");
    for (group, words) in groups.iter().zip(["the common bug", "the rare bug"]) {
        assert!(group["sentence"].as_str().is_some_and(|told| told.contains(words)), "{group}");
        let stem = group["stem"].as_str().expect("a name");
        let again = squall(&format!("run {path}/{stem}.json"));
        assert!(again.exit == 1 && again.out.contains(words), "{}", again.out);
    }
    let run = squall("run fragile/small --seeds 60 --set config.case=two-panics").out;
    assert!(run.contains("panic/panicked: the common bug at "), "{run}");
    assert!(run.contains("panic/panicked: the rare bug of … at "), "{run}");
}

#[test]
fn a_baseline_hides_only_the_panic_that_it_names() {
    let folder = Folder::new("known-panic");
    let (out, known) = (folder.path().join("out"), folder.path().join("known.json"));
    let files = format!("--out {} --baseline {} --jobs 1", out.display(), known.display());
    let sweep = |case: &str, more: &str| {
        let set = format!("--set config.case={case}");
        squall(&format!("sweep fragile/small --seeds 60 {set} {files} {more}"))
    };
    assert_eq!(sweep("one-panic", "--write-baseline").exit, 1);
    assert_eq!(sweep("one-panic", "--no-shrink").exit, 0);
    for more in ["", "--no-shrink"] {
        let said = sweep("two-panics", more);
        assert_eq!(said.exit, 1, "{}", said.out);
        assert!(said.out.contains("1 group of failures"), "{}", said.out);
    }
}

#[test]
fn whoever_looks_at_a_run_changes_nothing_in_it() {
    let run = "run fragile/small --seed 1 --set config.case=view";
    assert_eq!(squall(run).exit, 0);
    let folder = Folder::new("view-panics");
    let said = squall(&format!("{run} --trace {}/run.trace", folder.path().display()));
    let want = "squall: fragile/small, seed 1: `view` or `Debug` panicked at tests/tests/all/cli/";
    assert!(said.exit == 2 && said.err.starts_with(want), "{}", said.err);
    assert!(said.err.contains("nothing to see here"), "{}", said.err);
    assert_eq!(folder.names(), Vec::<String>::new());
}

#[test]
fn a_panic_while_nodes_are_dropped_is_one_of_the_protocol() {
    let said = squall("run fragile/small --seed 1 --set config.case=drop");
    assert_eq!(said.exit, 1, "{}{}", said.out, said.err);
    let words = said.out.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(words.contains("dropped too early, at tests/tests/all/cli/"), "{words}");
}

#[test]
fn a_run_that_ends_otherwise_is_not_deterministic() {
    for case in ["remembers", "moody"] {
        let set = format!("--set config.case={case}");
        let said = squall(&format!("run fragile/small --seed 1 {set} --check-determinism"));
        assert_eq!(said.exit, 3, "{case}: {}{}", said.out, said.err);
        assert!(said.out.contains("a second run in this process differs"), "{}", said.out);
    }
}

#[test]
fn a_property_that_makes_runs_slow_is_named() {
    let catalogue = Catalogue::new().protocol::<Fragile>().scenario("fragile/small", SCENARIO);
    let world = World { clock: &|| CLOCK.get(), ..World::default() };
    let run = "run fragile/small --seed 1 --set config.case=";
    let said = say_in(&catalogue, &format!("{run}slow"), &world);
    let want = "squall: checking thorough makes the run ";
    assert!(said.exit == 0 && said.err.starts_with(want), "{}{}", said.out, said.err);
    assert_eq!(say_in(&catalogue, &format!("{run}fast"), &world).err, "");
}
