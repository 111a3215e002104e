//! Tests of `assume`, and of the scenario keys and monitor calls that keep runs within assumptions.

use crate::vacuity::panic_message;
use squall::Check;
use squall::prelude::*;

/// Breaks its properties and its assumptions when a node restarts or the first node is down.
struct Fragile {
    has_restarted: bool,
    asserts_first: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
struct Config {
    /// Whether a restarted node violates a property before it states its assumption.
    asserts_first: bool,
}

impl Node for Fragile {
    type Message = ();
    type Timer = Never;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        if self.asserts_first {
            cx.always("fresh", !self.has_restarted);
        }
        cx.assume("no-restart", !self.has_restarted);
        assert!(self.asserts_first || !self.has_restarted);
    }

    fn on_message(&mut self, _: &mut Context<'_, Self>, _: NodeId, (): ()) {}
}

impl Protocol for Fragile {
    type Config = Config;
    type Node = Fragile;
    type Model = NoClients;
    const NAME: &'static str = "fragile";

    fn node(config: &Config, boot: Boot) -> Fragile {
        Fragile { has_restarted: boot.restarts > 0, asserts_first: config.asserts_first }
    }

    fn properties(_: &Config) -> Properties<Self> {
        let [first, last] = [0, 2].map(NodeId::from_index);
        Properties::<Self>::none()
            .always("led", "The first node is up.", move |world, _| {
                if world.is_up(first) { Ok(()) } else { Err(PropertyFailure::new("down", "down")) }
            })
            .assume("leader-stays", move |world, _| world.is_up(first))
            .sometimes("early", "A node has yet to boot.", move |world, _| !world.has_booted(last))
            .sometimes("crashed", "A node has crashed.", move |world, _| {
                world.has_booted(last) && !world.is_up(last)
            })
    }
}

fn check(tables: &str) -> Check {
    let text =
        format!("scenario = {{ duration = '9s', calm = '1s' }}\ncluster.nodes = 3\n{tables}");
    let regressions = concat!(env!("CARGO_TARGET_TMPDIR"), "/assumptions");
    squall::check::<Fragile>().scenario(&text).regressions(regressions)
}

fn crash(node: &str, how: &str) -> Check {
    check(&format!("faults = [{{ at = '1s', nodes = '{node}', crash = {{ {how} }} }}]"))
}

#[test]
fn discarding_every_run_is_vacuous() {
    for (node, assumption) in [("n1", "leader-stays"), ("n2", "no-restart")] {
        let message = panic_message(|| crash(node, "down = '1s'").seeds(0..30).holds());
        let want = format!("discarded-runs in 30 runs: the assumption `{assumption}` is false");
        assert!(message.contains("vacuous") && message.contains(&want), "{message}");
        crash(node, "down = '1s'").seeds(0..30).allow("discarded-runs").holds();
    }
}

#[test]
fn half_of_the_runs_may_be_discarded() {
    let check = crash("random 1", "for_good = true");
    let (discarded, kept): (Vec<_>, Vec<_>) =
        check.clone().seeds(0..30).outcomes().partition(|(_, outcome)| outcome.is_discarded());
    let with_discarded = |count| {
        check.clone().seeds(kept[..3].iter().chain(&discarded[..count]).map(|(seed, _)| *seed))
    };
    with_discarded(3).holds();
    let message = panic_message(|| with_discarded(4).holds());
    assert!(message.contains("discarded-runs in 4 of 7 runs"), "{message}");
}

#[test]
fn earlier_violation_is_not_discarded() {
    crash("n2", "down = '1s'").set("config.asserts_first=true").seed(0).finds("fresh");
}

#[test]
fn monitor_tells_a_crashed_node_from_one_that_has_not_booted() {
    crash("n3", "for_good = true").set("checks.sometimes=['early','crashed']").seeds(0..2).holds();
}

#[test]
fn chaos_spares_a_single_node() {
    let check = check("chaos.pause = { every = '1s', for = '100ms' }\nbudget.spare = ['n2']");
    let faults = check.seeds(0..30).outcomes().flat_map(|(_, outcome)| outcome.strikes);
    let mut targets: Vec<String> = faults.map(|fault| fault.whom).collect();
    targets.sort();
    targets.dedup();
    assert_eq!(targets, ["n1", "n3"]);
}
