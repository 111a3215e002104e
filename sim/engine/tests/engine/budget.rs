//! Tests of the fault budget. A fault that would exceed the budget is skipped at run time, and a
//! scenario that is certain to exceed the budget is rejected.

use crate::script::{assert_transcript, plan, run, run_plan};
use expect_test::expect;
use squall_engine::scenario::Document;
use squall_engine::subject::{Planner, ProtocolSubject};

#[test]
fn fault_over_budget_is_skipped_with_reason() {
    assert_transcript(
        r#"set cluster.nodes=5
           set budget.down=2
           fault { name = "a", at = "5ms..6ms", nodes = "n1", crash = { down = "10ms" } }
           fault { name = "b", at = "7ms..8ms", nodes = ["n2", "n3"], crash = { down = "1ms" } }
           fault { name = "c", at = "9ms..10ms", nodes = ["n1", "n2"], crash = { down = "9ms" } }
           fault { name = "d", at = "20ms", nodes = ["n4", "n5"], crash = { down = "1ms" } }"#,
        expect![[r#"
            5.755 + crash n1 ("a")
            5.755 n1 crashes
            7.192 / crash skipped: 3 nodes would be down, but the budget allows 2 ("b")
            9.736 + crash n1, n2 ("c")
            9.736 n2 crashes
            15.755 - crash ends: n1 ("a")
            18.736 - crash ends: n1, n2 ("c")
            18.736 n1 restarts
            18.736 n2 restarts
            20 + crash n4, n5 ("d")
            20 n4 crashes
            20 n5 crashes
            21 - crash ends: n4, n5 ("d")
            21 n4 restarts
            21 n5 restarts
        "#]],
    );
    assert_transcript(
        r#"set cluster.nodes=5
           set budget.wiped=1
           set budget.cut=2
           fault { name = "a", at = "5ms..6ms", nodes = "n1", wipe = { down = "1ms" } }
           fault { name = "b", at = "9ms..10ms", nodes = "n2", wipe = { down = "1ms" } }
           fault { name = "c", at = "11ms..12ms", nodes = "n1", wipe = { down = "1ms" } }
           fault { name = "d", at = "20ms..21ms", for = "9ms", partition = "halves" }
           fault { name = "f", at = "40ms..41ms", for = "1ms",
           + partition = { groups = [["n1"], ["n2"], ["n3"], ["n4", "n5"]] } }"#,
        expect![[r#"
            5.755 + wipe n1 ("a")
            5.755 n1 crashes
            6.755 - wipe ends: n1 ("a")
            6.755 n1 restarts
            9.192 / wipe skipped: 2 nodes would be wiped, but the budget allows 1 ("b")
            11.736 + wipe n1 ("c")
            11.736 n1 crashes
            12.736 - wipe ends: n1 ("c")
            12.736 n1 restarts
            20.988 + partition n2, n5 | n1, n3, n4 ("d")
            29.988 - partition ends: n2, n5 | n1, n3, n4 ("d")
            40.379 / partition skipped: 3 nodes would be cut off, but the budget allows 2 ("f")
        "#]],
    );
}

#[test]
fn permanent_crashes_and_lossy_disks_consume_wiped_node_budget() {
    let outcome = run(r#"set cluster.nodes=5
           set budget.wiped=2
           * start: log 1; sync
           fault { name = "a", at = "5ms..6ms", nodes = "n1", crash = { for_good = true } }
           fault { name = "b", at = "7ms..8ms", nodes = "n2", disk = { lie = "5%" } }
           fault { name = "c", at = "9ms..10ms", nodes = "n3", disk = { rot = 1 } }
           fault { name = "d", at = "11ms..12ms", nodes = "n4", crash = { for_good = true } }
           fault { name = "e", at = "13ms..14ms", nodes = "n5", disk = { full = true } }"#)
    .outcome;
    let injected = outcome.strikes.iter().filter(|injection| injection.skipped.is_none());
    assert_eq!(injected.map(|injection| &*injection.fault).collect::<Vec<_>>(), ["a", "b", "e"]);
}

#[test]
fn default_budget_limits_only_chaos_faults() {
    let explicit = run(r#"fault { name = "a", at = "5ms", nodes = "all", crash = {} }"#);
    assert!(explicit.transcript.contains("+ crash n1, n2, n3 (\"a\")"), "{}", explicit.transcript);
    let script = r#"set chaos.crash={ every = "5ms", down = "5ms..50ms" }
        fault { name = "a", at = "0ms", nodes = "n1", crash = {} }"#;
    let outcome = run_plan(plan(script, 3)).outcome;
    let generated =
        outcome.strikes.iter().filter(|injection| injection.fault.starts_with("chaos-"));
    for injection in generated {
        let reason = "would be down, but the budget allows 1";
        let skipped = injection.skipped.as_ref().is_some_and(|skipped| skipped.ends_with(reason));
        assert!(skipped || injection.whom == "n1", "{injection:?}");
    }
}

#[test]
fn chaos_generator_respects_budget() {
    let script = |budget: &str| {
        let script = format!(
            "set cluster.nodes=5\nset chaos.crash={{ every = \"5ms\", down = \"5ms..50ms\" }}
             set chaos.wipe={{ every = \"5ms\", down = \"1ms..5ms\" }}\nset {budget}"
        );
        plan(&script, 3)
    };
    let count = |budget: &str, kind: &str| {
        script(budget).faults.iter().filter(|fault| fault.kind().name() == kind).count()
    };
    assert_eq!(count("budget.down=0", "crash"), 0);
    assert!(count("budget.down=1", "crash") < count("budget.down=2", "crash"));
    assert_eq!(count("budget.down=1", "wipe"), 0);
    let wiped = script("budget.wiped=1").faults;
    let mut nodes: Vec<&str> =
        wiped.iter().filter(|f| f.wipe.is_some()).flat_map(|fault| fault.selectors()).collect();
    assert!(nodes.len() > 1);
    nodes.dedup();
    assert_eq!(nodes.len(), 1);
}

#[test]
fn explicit_fault_over_budget_is_rejected_with_line_number() {
    let validate = |text: &str| {
        let text = format!("[cluster]\nnodes = 5\n{text}");
        let document = Document::parse_in_test("s.toml", &text, "script").expect("valid TOML");
        let planner =
            Planner::new(const { &ProtocolSubject::<crate::script::Script>::new() }, document);
        planner.err().map_or("fine".to_string(), |error| error.to_string())
    };
    let with_second_fault = |second: &str| {
        format!(
            "[budget]\ndown = 2\ncut = 1\nwiped = 1\n[[faults]]\nname = \"a\"\nat = \"1s\"\n\
             nodes = [\"n1\", \"n2\"]\ncrash = {{ down = \"5s\" }}\n[[faults]]\nname = \"b\"\n\
             {second}"
        )
    };
    assert_eq!(
        validate(&with_second_fault("at = \"2s\"\nnodes = \"n3\"\ncrash = {}")),
        "s.toml:14:6: `b` exceeds the budget: 3 nodes would be down, but the budget allows 2"
    );
    assert_eq!(validate(&with_second_fault("at = \"6s\"\nnodes = \"n3\"\ncrash = {}")), "fine");
    assert_eq!(validate(&with_second_fault("at = \"2s..3s\"\nnodes = \"n3\"\ncrash = {}")), "fine");
    assert_eq!(validate(&with_second_fault("at = \"2s\"\nnodes = \"n2\"\ncrash = {}")), "fine");
    assert_eq!(
        validate(&with_second_fault("at = \"9s\"\nnodes = [\"n3\", \"n4\"]\nwipe = {}")),
        "s.toml:14:6: `b` exceeds the budget: 2 nodes would be wiped, but the budget allows 1"
    );
    assert_eq!(
        validate(&with_second_fault("at = \"9s\"\npartition = { isolate = [\"n3\", \"n4\"] }")),
        "s.toml:14:6: `b` exceeds the budget: 2 nodes would be cut off, but the budget allows 1"
    );
    assert_eq!(
        validate("[[faults]]\nname = \"chaos-1\"\nat = \"1s\"\nnodes = \"n1\"\ncrash = {}"),
        "s.toml:4:8: names that begin with `chaos-` are reserved for generated faults"
    );
}
