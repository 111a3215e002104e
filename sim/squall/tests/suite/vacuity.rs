//! Tests of vacuity detection. A check is vacuous if its scenario never exercises the protocol, so
//! that even a buggy protocol would pass.

use squall::Check;
use squall::check_histories::Serve;
use squall::prelude::*;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::Command;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum Bug {
    #[default]
    None,
    ForgetsOnRestart,
    IgnoresReads,
    RefusesReads,
    IgnoresWrites,
    IgnoresCas,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
struct Config {
    /// The bug to plant in the store.
    bug: Bug,
}

#[derive(Clone, Debug, Hash)]
enum Message {
    Request(Request<Kv>),
    Response(Reply<Kv>),
}

/// A key-value store that runs on the first node.
struct Store {
    bug: Bug,
    state: <Kv as Model>::State,
}

impl Node for Store {
    type Message = Message;
    type Timer = Never;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        if self.bug != Bug::ForgetsOnRestart {
            self.state = cx.disk().slot("state").read().unwrap_or_else(Kv::initial);
        }
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        let Message::Request(request) = message else { return };
        let response = match (request.operation(), self.bug) {
            (KvOp::Read { .. }, Bug::IgnoresReads)
            | (KvOp::Write { .. } | KvOp::Cas { .. }, Bug::IgnoresWrites)
            | (KvOp::Cas { .. }, Bug::IgnoresCas) => return,
            (KvOp::Read { .. }, Bug::RefusesReads) => request.failed(),
            (operation, _) => request.reply(Kv::serve(&mut self.state, operation)),
        };
        cx.disk().slot("state").write(&self.state);
        cx.disk().sync();
        cx.send(from, Message::Response(response));
    }
}

struct SingleStore;

impl Protocol for SingleStore {
    type Config = Config;
    type Node = Store;
    type Model = Kv;
    const NAME: &'static str = "single";
    const ROLES: &'static [&'static str] = &["leader"];
    const MARKS: &'static [&'static str] = &["rare"];

    fn node(config: &Config, _: Boot) -> Store {
        Store { bug: config.bug, state: Kv::initial() }
    }

    fn ask(request: Request<Kv>, _: &Cluster<'_>) -> (NodeId, Message) {
        (NodeId::node(0), Message::Request(request))
    }

    fn answer(message: Message) -> Option<Reply<Kv>> {
        if let Message::Response(response) = message { Some(response) } else { None }
    }
}

const CRASHES: &str = "[chaos]\ncrash = { every = '300ms', down = '50ms' }";

/// Returns a check that runs the store with the given bug for three seconds, with three nodes and
/// two clients.
fn store_check(bug: &str, tables: &str) -> Check {
    let text = format!(
        "[scenario]\nduration = '3s'\ncalm = '1s'\n[cluster]\nnodes = 3\nclients = 2\n\
         [network]\nlatency = '5ms'\n{tables}"
    );
    let regressions = concat!(env!("CARGO_TARGET_TMPDIR"), "/vacuity");
    let check =
        squall::check::<SingleStore>().scenario(&text).named("single").regressions(regressions);
    check.set(&format!("config.bug={bug}")).set("workload.timeout=100ms")
}

pub(crate) fn panic_message(test: impl FnOnce()) -> String {
    let panic = catch_unwind(AssertUnwindSafe(test)).expect_err("the test fails");
    *panic.downcast::<String>().expect("the panic payload is a string")
}

/// Asserts that `check` fails as vacuous with the message `reason`. Also asserts that it passes if
/// the vacuity rule `rule` is waived, or if only one seed runs.
#[track_caller]
fn assert_vacuous(check: &Check, reason: &str, rule: &str) {
    let message = panic_message(|| check.clone().seeds(0..6).holds());
    assert!(message.starts_with("single: vacuous: 6 seeds passed, but\n"), "{message}");
    assert!(message.contains(reason), "{message}");
    assert!(message.contains(&format!("add `allow = [\"{rule}\"]` to `[checks]`")), "{message}");
    check.clone().set(&format!("checks.allow=['{rule}']")).seeds(0..6).holds();
    check.clone().allow(rule).seeds(0..6).holds();
    check.clone().seed(0).holds();
}

#[test]
fn check_is_vacuous_if_budget_blocks_crashes() {
    for nodes in [1, 2] {
        let check =
            store_check("forgets-on-restart", CRASHES).set(&format!("cluster.nodes={nodes}"));
        let reason =
            "`chaos.crash` never took effect: the budget does not allow it; set `budget.down = 1`";
        assert_vacuous(&check, reason, "no-faults");
        check.set("budget.down=1").seeds(0..6).finds("linearizable");
    }
}

#[test]
fn check_is_vacuous_if_disk_wipes_have_no_budget() {
    let check = store_check("none", "[chaos]\nwipe = { every = '300ms', down = '50ms' }");
    assert_vacuous(&check, "set `budget.wiped = 1`", "no-faults");
    check.set("budget.wiped=1").seeds(0..20).finds("linearizable");
}

#[test]
fn check_is_vacuous_if_faults_have_no_effect() {
    let crash = "crash = { down = '50ms' }";
    let listed = |keys: &str| format!("[[faults]]\nname = 'it'\n{keys}");
    let trigger = "when = { nodes = 'n1', point = 'after-sync', file = 'sate' }";
    for (tables, reason) in [
        (listed(&format!("at = '1s'\nnodes = 'leader'\n{crash}")), "no node is in that role"),
        (listed(&format!("{trigger}\nnodes = 'n1'\n{crash}")), "its trigger never fired"),
        (listed(&format!("step = 1000000\nnodes = 'n1'\n{crash}")), "no run reached it"),
        (listed("at = '1s'\nfor = '0s'\nnodes = 'n1'\npause = {}"), "its duration is zero"),
        (listed("at = '1s'\nnodes = 'n1'\ndegrade = { loss = '0%' }"), "its magnitude is zero"),
        (listed("at = '1s'\nnodes = 'n1'\nslow = { cpu = '1x' }"), "its magnitude is zero"),
        (listed("at = '1s'\nnodes = 'n1'\nlag = { by = '0s' }"), "its magnitude is zero"),
        (listed("at = '1s'\nnodes = 'n1'\nclock = { jump = '0s' }"), "its magnitude is zero"),
        (CRASHES.replace(" }", ", whom = ['cluster'] }"), "set `budget.down = 3`"),
        ("[chaos]\ncrash = { every = '100h', down = '1s' }".to_string(), "shorten its `every`"),
    ] {
        assert_vacuous(&store_check("forgets-on-restart", &tables), reason, "no-faults");
    }
    let single_node =
        |tables: &str| store_check("forgets-on-restart", tables).set("cluster.nodes=1");
    let partitions = single_node("[chaos]\npartition = { every = '300ms', for = '50ms' }");
    assert_vacuous(&partitions.set("cluster.nodes=2"), "set `budget.cut = 1`", "no-faults");
    let pauses = single_node("[chaos]\npause = { every = '300ms', for = '50ms' }");
    assert_vacuous(&pauses, "affect only a minority", "no-faults");
}

#[test]
fn consistency_check_without_clients_is_vacuous() {
    let check = squall::check::<SingleStore>().scenario("[cluster]\nnodes = 3").named("single");
    assert_vacuous(&check, "add `clients = 2` to `[cluster]`", "no-clients");
    check.clone().set("cluster.clients=0").seeds(0..6).holds();
    check.set("checks.roles.leader={ max = 1 }").seeds(0..6).holds();
}

#[test]
fn check_is_vacuous_if_all_reads_or_all_writes_fail() {
    assert_vacuous(&store_check("ignores-reads", ""), "no read succeeded", "no-reads");
    assert_vacuous(&store_check("refuses-reads", ""), "no read succeeded", "no-reads");
    assert_vacuous(&store_check("ignores-writes", ""), "no write succeeded", "no-writes");
    store_check("ignores-writes", "[workload]\nmix = { read = 1 }").seeds(0..6).holds();
    store_check("ignores-reads", "[workload]\nmix = { write = 1 }").seeds(0..6).holds();
}

/// These checks pass but print warnings. The test
/// `warnings_are_printed_although_output_is_captured` verifies the warnings.
#[test]
fn partial_coverage_gaps_only_warn() {
    let unused = "[[faults]]\nname = 'idle'\nat = '1s'\nnodes = 'leader'\ncrash = {}";
    store_check("none", &format!("{CRASHES}\n{unused}")).seeds(0..6).holds();
    store_check("ignores-cas", "[workload]\nmix = { read = 1, write = 1, cas = 1 }")
        .seeds(0..6)
        .holds();
    let late = "[workload]\noperations = 20\n[[faults]]\nat = '1s'\nnodes = 'n1'\ncrash = {}";
    store_check("forgets-on-restart", late).seeds(0..6).holds();
    store_check("forgets-on-restart", late).allow("idle-clients").seeds(0..6).holds();
    let early = "[[faults]]\nat = '0s'\nnodes = 'n1'\ncrash = { down = '50ms' }";
    store_check("forgets-on-restart", early).seeds(0..6).holds();
    store_check("none", "[workload]\nmix = { write = 1 }").seeds(0..6).holds();
    store_check("none", "[checks]\nconsistency = 'none'").seeds(0..6).holds();
    let roles = "[cluster]\nnodes = 3\n[checks.roles]\nleader = { max = 1 }";
    squall::check::<SingleStore>().scenario(roles).seeds(0..6).holds();
    store_check("none", CRASHES).seeds(0..6).holds();
}

#[test]
fn unused_fault_is_a_warning_only_if_it_is_listed() {
    let denying = |tables: &str| {
        let check = store_check("none", &format!("{CRASHES}\n{tables}"));
        check.set("checks.deny=['unused-faults']").seeds(0..6)
    };
    let listed = denying("[[faults]]\nat = '1s'\nnodes = 'leader'\ncrash = {}");
    let message = panic_message(|| listed.holds());
    assert!(
        message.starts_with("single: denied: 6 seeds passed, but\n  unused-faults"),
        "{message}"
    );
    // Pauses are rare here, so the test can pick seeds that have none.
    let rare = denying("pause = { every = '12s', for = '50ms' }");
    let outcomes = rare.clone().outcomes();
    let unpaused = outcomes.filter(|(_, it)| it.strikes.iter().all(|fault| fault.kind != "pause"));
    let seeds: Vec<u64> = unpaused.map(|(seed, _)| seed).collect();
    assert!(seeds.len() > 1, "{seeds:?}");
    rare.seeds(seeds).holds();
}

/// Runs one test of this module in a subprocess. Returns whether the test passed, and its output.
fn run_test_in_subprocess(name: &str, variables: &[(&str, &str)]) -> (bool, String) {
    let mut command = Command::new(std::env::current_exe().expect("the test binary has a path"));
    command.args([&format!("vacuity::{name}"), "--exact"]).envs(variables.iter().copied());
    let output =
        command.env_remove("RUST_TEST_NOCAPTURE").output().expect("the test binary starts");
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(printed.contains("running 1 test"), "{printed}");
    (output.status.success(), printed)
}

#[test]
fn warnings_are_printed_although_output_is_captured() {
    let (passed, printed) = run_test_in_subprocess("partial_coverage_gaps_only_warn", &[]);
    assert!(passed, "{printed}");
    assert_eq!(printed.matches("squall: warning: ").count(), 7, "{printed}");
    for warning in [
        "`idle` never took effect: no node is in that role",
        "no `cas` succeeded",
        "all operations ended before the first fault",
        "all faults ended before the first operation succeeded",
        "no client called a read",
        "only panics and assertions in handlers are checked",
        "the protocol has clients, but none ran",
    ] {
        assert!(printed.contains(warning), "{printed}");
    }
}

/// The saved seed 900 runs before the requested seeds. `saved_seeds_run_even_with_seeds_env_var`
/// reruns this test with `SQUALL_SEEDS` set.
#[test]
fn saved_seed_runs_first() {
    let name = format!("saved-{}", std::process::id());
    let directory = std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let tables = "[workload]\noperations = 20\n[[faults]]\nat = '50ms'\nnodes = 'n1'\n\
                  crash = { down = '1ms' }";
    let check = store_check("forgets-on-restart", tables).regressions(&directory);
    let settings = "--set config.bug=forgets-on-restart --set workload.timeout=100ms";
    std::fs::create_dir_all(&directory).expect("the target directory is writable");
    std::fs::write(directory.join("single.txt"), format!("900 {settings}\n"))
        .expect("the file is writable");
    let message = panic_message(|| check.seeds(0..6).holds());
    std::fs::remove_dir_all(&directory).expect("the directory can be removed");
    assert!(message.starts_with("single: linearizable violated in seed 900\n"), "{message}");
}

#[test]
fn saved_seeds_run_even_with_seeds_env_var() {
    let (passed, printed) =
        run_test_in_subprocess("saved_seed_runs_first", &[("SQUALL_SEEDS", "1..3")]);
    assert!(passed, "{printed}");
}

#[cfg(feature = "proptest")]
mod cases {
    use super::{CRASHES, panic_message, store_check};
    use proptest::strategy::Strategy;
    use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
    use squall::strategies::Case;

    fn assert_holds(strategy: &impl Strategy<Value = Case>) {
        let config = Config { cases: 6, failure_persistence: None, ..Config::default() };
        let generator = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
        let result = TestRunner::new_with_rng(config, generator).run(strategy, |case| case.holds());
        assert!(result.is_ok(), "{result:?}");
    }

    #[test]
    fn proptest_cases_follow_same_vacuity_rules_as_seeds() {
        for (check, reason) in [
            (store_check("ignores-reads", ""), "no read succeeded"),
            (
                store_check("ignores-reads", "[workload]\nmix = { read = 1 }"),
                "no operation succeeded",
            ),
            (store_check("none", "[checks]\nsometimes = ['rare']"), "`rare` was never reached"),
            (
                store_check("none", CRASHES).set("cluster.nodes=1"),
                "`chaos.crash` never took effect",
            ),
        ] {
            let message = panic_message(|| assert_holds(&check.plans()));
            assert!(message.starts_with("single: vacuous: 6 cases passed"), "{message}");
            assert!(message.contains(reason), "{message}");
        }
        assert_holds(&store_check("none", CRASHES).plans());
        assert_holds(&store_check("ignores-reads", "").allow("no-reads").plans());
    }

    #[test]
    fn vacuity_is_evaluated_across_cases_with_different_settings() {
        let plans = |nodes: u32| {
            store_check("none", CRASHES).set(&format!("cluster.nodes={nodes}")).plans()
        };
        assert_holds(&(2..5_u32).prop_flat_map(plans));
        let message = panic_message(|| assert_holds(&(1..3_u32).prop_flat_map(plans)));
        assert!(message.contains("`chaos.crash` never took effect"), "{message}");
    }
}
