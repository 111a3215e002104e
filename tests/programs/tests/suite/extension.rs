//! Tests of the checks at the end of a run: final reads, readiness after a restart, and recovery.

use crate::harness::{compiled, run_ok};
use serde_json::Value;
use std::sync::LazyLock;

tests![
    final_reads_detect_lost_keys_and_set_elements,
    run_fails_if_final_reads_never_succeed,
    cluster_returning_only_errors_fails_recovery_check,
    late_recovery_passes_unless_progress_within_is_set,
    success_early_in_the_calm_does_not_hide_a_later_outage,
    always_failing_writes_are_reported_as_never_served,
    read_only_store_passes_read_only_workload,
    permanently_crashed_server_causes_warning,
    restarted_server_gets_full_readiness_timeout,
    readiness_timeout_excludes_time_under_faults,
    restarted_maelstrom_node_must_respond_to_init,
    default_budget_allows_faults_on_every_node_kind,
];

static STORE: LazyLock<String> = LazyLock::new(|| compiled("suite/flawed_store.c"));

const CRASH: &str = "at = '5s'\nnodes = 'n1'\ncrash = { down = '1s', unsynced = 'keep' }";

/// A test case: a 20 s run in which a single store crashes and then exhibits a planted bug.
#[derive(Clone, Copy)]
struct Case {
    /// The command-line arguments that select the bug in `flawed_store.c`, formatted as TOML.
    flaw: &'static str,
    calm: &'static str,
    workload: &'static str,
    fault: &'static str,
    checks: &'static str,
}

const HEALTHY: Case = Case { flaw: "'none'", calm: "10s", workload: "", fault: CRASH, checks: "" };

impl Case {
    fn outcome(self, name: &str) -> Value {
        let Case { flaw, calm, workload, fault, checks } = self;
        let scenario = format!(
            "format = 1
            scenario = {{ protocol = 'programs', duration = '20s', calm = '{calm}' }}
            cluster = {{ nodes = 1, clients = 2 }}
            [config.programs.node]
            command = ['{}', {flaw}]
            ready = {{ prints = 'ready' }}
            [workload]
            arrivals = {{ even = '5/s' }}
            {workload}
            [[faults]]
            {fault}
            [checks]
            {checks}",
            *STORE
        );
        outcome(name, &scenario)
    }

    fn verdict(self, name: &str) -> String {
        verdict(&self.outcome(name))
    }
}

fn outcome(name: &str, scenario: &str) -> Value {
    run_ok(name, 1, scenario)["outcome"].take()
}

/// Formats the verdict as `passed` or `property/reason`. For a linearizability violation, the
/// reason is omitted because it depends on the history checker.
fn verdict(outcome: &Value) -> String {
    let violated = &outcome["ending"]["violated"];
    match (violated["property"].as_str(), violated["reason"].as_str()) {
        (Some("linearizable"), _) => "linearizable".to_string(),
        (Some(property), Some(reason)) => format!("{property}/{reason}"),
        _ => outcome["ending"].to_string().replace('"', ""),
    }
}

fn final_reads_detect_lost_keys_and_set_elements() {
    for workload in ["operations = 10\nmix = { write = 1 }", "mix = { add = 1 }"] {
        let healthy = Case { workload, ..HEALTHY };
        let forgets = Case { flaw: "'forgets'", ..healthy };
        assert_eq!(healthy.verdict("lost-writes"), "passed");
        assert_eq!(forgets.verdict("lost-writes"), "linearizable");
        let unread = Case { checks: "final_reads = false", ..forgets };
        assert_eq!(unread.verdict("lost-writes"), "passed");
    }
}

fn run_fails_if_final_reads_never_succeed() {
    let case = Case { flaw: "'write-only'", workload: "mix = { write = 1 }", ..HEALTHY };
    assert_eq!(case.verdict("unreadable"), "final-reads/unanswered");
}

fn cluster_returning_only_errors_fails_recovery_check() {
    for flaw in ["'errors', '9999'", "'read-only'", "'write-only'"] {
        let broken = Case { flaw, ..HEALTHY };
        for case in [
            broken,
            Case { calm: "0s", ..broken },
            Case { workload: "operations = 10", ..broken },
            Case { checks: "progress_within = '2s'", ..broken },
        ] {
            let outcome = case.outcome("errors");
            assert_eq!(verdict(&outcome), "serves/not-recovered", "{flaw}");
            assert!(outcome["ending"].to_string().contains("unavailable"), "{outcome}");
        }
        let waived = Case { checks: "recovers_within = false\nfinal_reads = false", ..broken };
        assert_eq!(waived.verdict("errors"), "passed", "{flaw}");
    }
}

fn success_early_in_the_calm_does_not_hide_a_later_outage() {
    let outcome = Case { flaw: "'relapses', '9999'", ..HEALTHY }.outcome("relapses");
    assert_eq!(verdict(&outcome), "serves/not-recovered");
    assert!(outcome["ending"].to_string().contains("no write succeeded any more"), "{outcome}");
    // The relapse begins at about 14 s, so only the last one or two of these writes fail.
    let workload = "mix = { write = 1 }\noperations = 72";
    let brief = Case { flaw: "'relapses', '9999'", workload, ..HEALTHY };
    assert_eq!(brief.verdict("relapses"), "serves/not-recovered");
    assert_eq!(Case { flaw: "'relapses', '12'", ..HEALTHY }.verdict("relapses"), "passed");
}

fn late_recovery_passes_unless_progress_within_is_set() {
    let late = Case { flaw: "'errors', '20'", ..HEALTHY };
    for case in [
        late,
        Case { calm: "0s", ..late },
        Case { calm: "100ms", ..late },
        Case { workload: "operations = 10", ..late },
    ] {
        assert_eq!(case.verdict("recovers"), "passed");
    }
    let strict = Case { checks: "progress_within = '2s'", ..late };
    assert_eq!(strict.verdict("recovers"), "serves/not-recovered");
}

fn always_failing_writes_are_reported_as_never_served() {
    let workload = "mix = { read = 1 }
        phases = [{ name = 'writes', at = '10s', for = '5s', mix = { write = 1 } }]";
    let case = Case { flaw: "'read-only'", workload, ..HEALTHY };
    assert_eq!(case.verdict("never-served"), "serves/never-served");
}

fn read_only_store_passes_read_only_workload() {
    let case = Case { flaw: "'read-only'", workload: "mix = { read = 1 }", ..HEALTHY };
    assert_eq!(case.verdict("only-reads"), "passed");
}

fn permanently_crashed_server_causes_warning() {
    let fault = "at = '5s'\nnodes = 'n1'\ncrash = { for_good = true }";
    let outcome = Case { fault, ..HEALTHY }.outcome("for-good");
    assert_eq!(verdict(&outcome), "passed");
    assert_eq!(outcome["oversights"][0]["reason"], "final-reads-unanswered");
}

fn restarted_server_gets_full_readiness_timeout() {
    let late_crash = "at = '19900ms'\nnodes = 'n1'\ncrash = { down = '1h', unsynced = 'keep' }";
    for base in [HEALTHY, Case { calm: "0s", fault: late_crash, ..HEALTHY }] {
        assert_eq!(Case { flaw: "'starts-slowly', '29'", ..base }.verdict("restart"), "passed");
        let stuck = Case { flaw: "'starts-slowly', '31'", ..base };
        assert_eq!(stuck.verdict("restart"), "runs/not-ready");
        let checks = "wait_for_ready = false\nrecovers_within = false\nfinal_reads = false";
        assert_eq!(Case { checks, ..stuck }.verdict("restart"), "passed");
    }
    let stuck = Case { flaw: "'starts-slowly', '31'", checks: "progress_within = '2s'", ..HEALTHY };
    assert_eq!(stuck.verdict("restart"), "runs/not-ready");
}

fn readiness_timeout_excludes_time_under_faults() {
    // The program becomes ready only after the disk-full fault ends.
    let scenario = |checks: &str| {
        format!(
            "format = 1
            scenario = {{ protocol = 'programs', duration = '50s' }}
            cluster = {{ nodes = 1 }}
            config.programs.node.command = ['TRIAL', 'fill']
            config.programs.node.ready.prints = 'recovered'
            faults = [{{ at = '1s', nodes = 'n1', disk = {{ full = true }} }}]
            checks = {{ {checks} }}"
        )
    };
    assert_eq!(verdict(&outcome("excused", &scenario(""))), "passed");
    let strict = scenario("wait_for_ready = false");
    assert_eq!(verdict(&outcome("excused", &strict)), "runs/not-ready");
}

fn restarted_maelstrom_node_must_respond_to_init() {
    for (seconds, expected) in [(9, "passed"), (11, "runs/not-ready")] {
        let scenario = format!(
            "format = 1
            scenario = {{ protocol = 'maelstrom', duration = '7s' }}
            cluster = {{ nodes = 1 }}
            config.command = ['{}', 'starts-slowly', '{seconds}']
            [[faults]]
            {CRASH}",
            *STORE
        );
        assert_eq!(verdict(&outcome("init", &scenario)), expected);
    }
}

fn default_budget_allows_faults_on_every_node_kind() {
    let affected = |chaos: &str, budget: &str| {
        let scenario = format!(
            "format = 1
            scenario = {{ protocol = 'programs', duration = '60s' }}
            cluster.nodes = {{ app = 1, db = 1 }}
            config.programs.app.command = ['TRIAL', 'idle']
            config.programs.db.command = ['TRIAL', 'idle']
            chaos = {{ {chaos} }}
            budget = {{ {budget} }}"
        );
        let outcome = outcome("budget", &scenario);
        assert_eq!(verdict(&outcome), "passed");
        let faults = outcome["strikes"].as_array().expect("the outcome lists its faults").iter();
        let whom: Vec<&str> = faults.filter_map(|fault| fault["whom"].as_str()).collect();
        ["app1", "db1"].map(|node| whom.iter().any(|whom| whom.contains(node)))
    };
    for chaos in [
        "crash = { every = '2s', down = '1s' }",
        "pause = { every = '2s', for = '1s' }",
        "partition = { every = '2s', for = '1s', shapes = ['halves'] }",
    ] {
        assert_eq!(affected(chaos, ""), [true, true], "{chaos}");
        assert_eq!(affected(chaos, "at_least = 0"), [false, false], "{chaos}");
    }
}
