//! Tests of commands that are meant to exit: `setup`, `drivers` and `final_checks`.

use crate::harness::{printed, run_ok};
use serde_json::Value;

tests![
    commands_run_in_order_and_extend_the_run,
    failing_setup_is_an_error,
    failing_or_late_commands_violate_their_property,
    only_repeated_drivers_start_again_after_a_crash,
    final_check_on_a_lost_node_is_an_error,
    invalid_commands_are_rejected,
];

fn scenario(rest: &str) -> String {
    format!(
        "format = 1
        scenario = {{ protocol = 'programs', duration = '4s', calm = '1s' }}
        cluster = {{ nodes = {{ db = 1, tester = 1 }}, clients = 0 }}
        [config.programs.db]
        command = ['sleep', '999']
        [config.programs.tester]
        {rest}"
    )
}

fn entry(list: &str, keys: &str, script: &str) -> String {
    format!("[[config.{list}]]\non = 'tester'\n{keys}\ncommand = ['sh', '-c', '{script}']\n")
}

fn violation(name: &str, rest: &str) -> Value {
    run_ok(name, 1, &scenario(rest))["outcome"]["ending"]["violated"].take()
}

fn commands_run_in_order_and_extend_the_run() {
    let entries = [
        entry("setup", "", "sleep 1; echo setup >> order"),
        entry("drivers", "name = 'load'", "sleep 9; echo driver >> order"),
        entry("final_checks", "name = 'first'", "sleep 1; echo check >> order"),
        entry("final_checks", "name = 'audit'", "echo $(cat order); exit 3"),
    ];
    let violation = violation("command-order", &entries.concat());
    assert_eq!(violation["property"], "final-checks");
    let expected = "the final check `audit` on tester1 ended with status 3; its last lines: \
                    setup driver check";
    assert_eq!(violation["sentence"], expected);
}

fn failing_setup_is_an_error() {
    let output = printed("setup-fails", 1, &scenario(&entry("setup", "", "echo no table; exit 1")));
    let expected = "setup command 1 (sh) on tester1 ended with status 1; its last lines: no table";
    assert!(output.contains(expected) && !output.contains("violated"), "{output}");
}

fn failing_or_late_commands_violate_their_property() {
    for (list, property) in [("drivers", "drivers"), ("final_checks", "final-checks")] {
        for (script, reason) in [("exit 1", "failed"), ("sleep 99", "timeout")] {
            let violation =
                violation("command-fails", &entry(list, "name = 'a'\nwithin = '2s'", script));
            assert!(
                violation["property"] == property && violation["reason"] == reason,
                "{violation}"
            );
        }
    }
}

fn only_repeated_drivers_start_again_after_a_crash() {
    let crash = "[[faults]]\nat = '500ms'\nnodes = 'tester1'
        crash = { down = '500ms', unsynced = 'keep' }";
    let script = "test -e started && exit 1; touch started; sleep 2";
    let once = entry("drivers", "name = 'load'", script) + crash;
    let report = run_ok("driver-killed", 1, &scenario(&once));
    assert_eq!(report["outcome"]["ending"], "passed");
    assert!(report.to_string().contains("no-finished-drivers"), "{report}");
    let repeated = entry("drivers", "name = 'load'\nevery = '1s'", script) + crash;
    assert_eq!(violation("driver-repeated", &repeated)["property"], "drivers");
}

fn final_check_on_a_lost_node_is_an_error() {
    let check = entry("final_checks", "name = 'audit'", "true").replace("'tester'", "'n2'");
    let text = format!(
        "format = 1
        scenario = {{ protocol = 'programs', duration = '2s', calm = '1s' }}
        cluster = {{ nodes = 1, spares = 1, clients = 0 }}
        [config.programs.node]
        command = ['sleep', '999']
        {check}"
    );
    let output = printed("check-lost", 1, &text);
    assert!(output.contains("no verdict: the final check `audit` never ran on n2"), "{output}");
}

fn invalid_commands_are_rejected() {
    let driver = entry("drivers", "name = 'a'", "true");
    for (rest, expected) in [
        (String::new(), "`tester` has no `command`"),
        (driver.replace("'tester'", "'web'"), "`web` is neither a kind"),
        (driver.repeat(2), "two entries have the name `a`"),
        (driver + "[checks]\nwait_for_ready = false", "cannot wait for it"),
    ] {
        let output = printed("command-invalid", 1, &scenario(&rest));
        assert!(output.contains(expected), "{output}");
    }
}
