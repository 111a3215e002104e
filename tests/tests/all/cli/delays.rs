//! Tests of searching and shrinking with a protocol that relies on bounded message delay.

use super::harness::{CommandOutput, TempDir, run_cli};
use squall::prelude::*;
use squall_cli::Catalogue;

/// n1 sends a ping every 100 ms, and n2 expects one every 150 ms.
struct Heartbeat;

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
struct Config {}

#[derive(Clone, Debug, Hash)]
struct Ping;

impl Node for Heartbeat {
    type Message = Ping;
    type Timer = ();

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        cx.set_timer((), Span::millis(if cx.id() == NodeId::node(0) { 100 } else { 150 }));
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, _: NodeId, _: Ping) {
        cx.set_timer((), Span::millis(150));
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, (): ()) {
        cx.always("timely", cx.id() == NodeId::node(0));
        cx.set_timer((), Span::millis(100));
        // `work` defers the following send. A failure excerpt normally omits such deferred effects.
        cx.work(Span::millis(1));
        cx.broadcast(Ping);
    }

    fn view(&self, view: &mut View) {
        view.field("state", "up");
    }
}

impl Protocol for Heartbeat {
    const NAME: &'static str = "heartbeat";
    type Config = Config;
    type Node = Heartbeat;
    type Model = NoClients;

    fn node(_: &Config, _: Boot) -> Heartbeat {
        Heartbeat
    }

    fn ask(_: Request<NoClients>, _: &Cluster<'_>) -> (NodeId, Ping) {
        unreachable!("the protocol has no clients")
    }

    fn answer(_: Ping) -> Option<Reply<NoClients>> {
        None
    }
}

fn run(arguments: &str) -> CommandOutput {
    run_cli(&Catalogue::new().protocol::<Heartbeat>(), arguments)
}

/// Writes the scenario, with `more` appended to its last table, `[network]`.
fn write_scenario(dir: &TempDir, more: &str) -> String {
    let text = "format = 1
        scenario = { protocol = 'heartbeat', duration = '5s', calm = '1s' }
        cluster = { nodes = 2, clients = 0 }
        [network]
        latency = '2ms'
        reordering = '0%'
        duplication = '0%'";
    dir.write_file("beat.toml", format!("{text}\n{more}"))
}

#[track_caller]
fn assert_prints(output: &CommandOutput, text: &str) {
    let all = format!("{}{}", output.out, output.err);
    assert!(all.contains(text), "no `{text}` in:\n{all}");
}

#[test]
fn only_explicit_pct_overrules_the_latency_of_a_scenario() {
    let dir = TempDir::new("bounded-delay");
    let scenario = write_scenario(&dir, "");
    let sweep = |name: &str| {
        run(&format!("sweep {scenario} --seeds 320 --strategy {name} --out {scenario}-{name}"))
    };
    let portfolio = sweep("portfolio");
    assert_eq!(portfolio.exit, 0, "{}{}", portfolio.out, portfolio.err);
    assert_prints(&sweep("pct"), " 1 fault");
}

#[test]
fn delay_of_a_shrunk_failure_is_listed_and_shown() {
    let dir = TempDir::new("shrunk-delay");
    let scenario = write_scenario(&dir, "priorities = { hold = '256ms', demote = [1] }");
    assert_prints(&run(&format!("run {scenario} --seed 1")), "link priorities (hold 256ms)");
    let shrunk = run(&format!("shrink {scenario} --seed 1 --out {scenario}.json"));
    // Shrinking rounds the delay to the coarsest value that still fails.
    assert_prints(&shrunk, "1 delayed message:\n    the 1st Ping from n1 to n2 takes 1 s");
    for command in ["run", "explain", "replay --headless --size 200x40"] {
        let output = run(&format!("{command} {scenario}.json"));
        assert_prints(&output, "network delays Ping to n2 for 1s");
    }
}

#[test]
fn delivery_under_link_priorities_says_how_long_it_took() {
    let dir = TempDir::new("slow-delivery");
    let scenario = write_scenario(&dir, "priorities = { hold = '20ms', demote = [1] }");
    let screen = run(&format!("replay {scenario} --seed 1 --headless --size 200x40 --at 8"));
    assert_prints(&screen, "Ping · took 22ms");
}

const LOST_PINGS: &str =
    "[[faults]]\nat = '1s'\nnodes = 'all'\nmessage = 'Ping'\ndegrade.loss = '100%'";
const LAG: &str = "[[faults]]\nat = '1s'\nnodes = 'all'\nlag.by = '1ms'";

#[test]
fn shrinking_replaces_until_and_keeps_message() {
    let dir = TempDir::new("shrunk-until");
    let scenario =
        write_scenario(&dir, &format!("{LOST_PINGS}\nuntil = {{ event = 'timer', nth = 2 }}"));
    assert_prints(&run(&format!("shrink {scenario} --seed 1 --out {scenario}.json")), "SHRUNK");
    let text = std::fs::read_to_string(format!("{scenario}.json")).expect("a repro was written");
    let repro: serde_json::Value = serde_json::from_str(&text).expect("a repro is JSON");
    let fault = &repro["plan"]["faults"][0];
    assert!(fault["message"] == "Ping" && fault["until"].is_null(), "{text}");
}

#[test]
fn until_that_cannot_fire_does_not_pass() {
    let dir = TempDir::new("unfired-until");
    let scenario = write_scenario(&dir, &format!("{LAG}\nuntil.field = 'state>1'"));
    let output = run(&format!("run {scenario} --seed 1"));
    assert_prints(&output, "`state` was never a number; its last value was `up`");
    assert_eq!(output.exit, 2);
    write_scenario(&dir, &format!("{LAG}\nuntil = {{ field = 'state!=up', required = true }}"));
    let output = run(&format!("sweep {scenario} --seeds 30 --out {scenario}-out"));
    assert_prints(&output, "lag-1.until");
    assert_ne!(output.exit, 0);
}

#[test]
fn real_programs_reject_a_kind_of_message() {
    let text = "format = 1
        scenario = { protocol = 'programs', duration = '5s' }
        cluster = { nodes = 2, clients = 0 }
        config.programs.node.command = ['true']";
    let dir = TempDir::new("program-message");
    let scenario = dir.write_file("s.toml", format!("{text}\n{LOST_PINGS}"));
    let output = run_cli(&squall_scenarios::with_programs(), &format!("run {scenario}"));
    assert_prints(&output, "s.toml:8:1: `message` selects a kind of message");
    assert_eq!(output.exit, 2);
}

#[test]
fn story_of_a_long_run_has_every_delayed_send() {
    let dir = TempDir::new("early-delay");
    let scenario = write_scenario(&dir, "");
    run(&format!("run {scenario} --seed 1 --pin {scenario}.json"));
    let text = std::fs::read_to_string(format!("{scenario}.json")).expect("a repro was written");
    let mut repro: serde_json::Value = serde_json::from_str(&text).expect("a repro is JSON");
    let delay = |nth: u64, after: &str| {
        let fate = serde_json::json!({"after": after});
        serde_json::json!({"from": "n1", "to": "n2", "kind": "Ping", "nth": nth, "fate": fate})
    };
    repro["plan"]["overrides"] = vec![delay(3, "9ms"), delay(30, "200ms")].into();
    let output = run(&format!("run {}", dir.write_file("edited.json", repro.to_string())));
    assert_prints(&output, "network delays Ping to n2 for 9ms");
    assert_prints(&output, "network delays Ping to n2 for 200ms");
}
