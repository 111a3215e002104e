//! Tests Antithesis test templates. The commands check the scheduling rules themselves, with marker
//! files on their node.

use crate::compose::Project;
use std::fs;

const DIRECTORY: &str = "opt/antithesis/test/v1";
const SIGNAL: &str =
    r#"echo '{"antithesis_setup":{"status":"complete"}}' >>$ANTITHESIS_OUTPUT_DIR/sdk.jsonl"#;
const COMPOSE: &str = "
services:
  server: { image: ./image, command: sleep 9999, x-squall: { test_templates: '' } }
  tester: { image: ./image, command: start }
x-squall:
  scenario: { duration: 9s, calm: 3s }
  chaos: { crash: { every: 2s, down: 100ms } }
";

/// Returns a project whose image has these commands, given as `(path, script)` pairs.
fn harness(name: &str, commands: &[(&str, &str)]) -> Project {
    let start = format!("sleep 12; : >/tmp/signalled; {SIGNAL}; sleep 9999");
    let mut scripts = vec![("bin/start".to_string(), start)];
    for (path, script) in commands {
        let prefix = "cd /tmp; any() { [ -e $1 ]; }; none() { ! any $1; }";
        scripts.push((format!("{DIRECTORY}/{path}"), format!("{prefix}\n{script}\necho done")));
    }
    Project::new(&format!("templates-{name}"), COMPOSE).with_image(&serde_json::json!({}), &scripts)
}

/// Returns the output of the runs with these seeds, which must all pass.
fn logs(project: &Project, seeds: u32) -> Vec<String> {
    let run = |seed| project.expect(0, &format!("run compose.yaml --seed {seed} --logs"));
    (1..=seeds).map(run).collect()
}

fn count(log: &str, command: &str) -> usize {
    log.lines().filter(|line| line.contains(command) && line.ends_with("done")).count()
}

pub(crate) fn commands_follow_the_rules_of_their_prefixes() {
    let first = "any signalled; none first; none used; sleep 3; none used; : >first";
    let begin = "any first; none last; : >used; none singleton";
    let parallel = format!(
        "{begin}; : >driven; none serial; none 'parallel*' || echo overlap
        : >parallel$$; sleep 0.7; none serial; rm parallel$$"
    );
    let serial = format!(
        "{begin}; : >driven; none serial; none 'parallel*'
        : >serial; sleep 0.7; none 'parallel*'; rm serial"
    );
    let commands = [
        ("main/first_a", first),
        ("main/first_b", first),
        ("main/parallel_driver_a", &parallel),
        ("main/serial_driver_a", &serial),
        ("main/serial_driver_b", &serial),
        ("main/singleton_driver_a", &format!("{begin}; none driven; : >singleton")),
        ("main/anytime_a", "any first; none last; : >used"),
        ("main/finally_a", "none last; none serial; none 'parallel*'; : >last"),
        ("main/eventually_a", "none last; : >last"),
        ("main/helper_tool", "exit 1"),
        ("other/anytime_other", "any signalled; none first"),
    ];
    let logs = logs(&harness("rules", &commands), 24);
    for (path, _) in commands.iter().filter(|(path, _)| !path.contains("helper")) {
        let name = path.rsplit('/').next().expect("the path has a name");
        assert!(logs.iter().any(|log| count(log, name) > 0), "{name} never ran:\n{}", logs[0]);
    }
    assert!(logs.iter().any(|log| log.contains("overlap")));
    for log in &logs {
        let expected = usize::from(count(log, "anytime_other") == 0);
        assert_eq!(count(log, "first_"), expected, "{log}");
        assert_eq!(count(log, "finally_") + count(log, "eventually_"), expected, "{log}");
        assert!(!log.contains("warning"), "{log}");
    }
}

pub(crate) fn eventually_kills_drivers_and_finally_waits_for_them() {
    let driver = ("main/singleton_driver_slow", "sleep 20; : >ended");
    let project = harness("eventually", &[driver, ("main/eventually_a", "sleep 30; none ended")]);
    assert_eq!(count(&logs(&project, 1)[0], "eventually_a"), 1);
    let project = harness("finally", &[driver, ("main/finally_a", "any ended")]);
    assert_eq!(count(&logs(&project, 1)[0], "finally_a"), 1);

    let endless = ("main/singleton_driver_endless", "sleep 9999");
    let project = harness("endless", &[endless, ("main/finally_a", "")]);
    let output = project.expect(1, "run compose.yaml --seed 1");
    assert!(output.contains("VIOLATED: drivers") && output.contains("did not end"), "{output}");
    let commands = [endless, ("main/finally_a", "exit 1"), ("main/eventually_a", "")];
    for log in logs(&harness("fallback", &commands), 4) {
        assert_eq!(count(&log, "eventually_a"), 1, "{log}");
    }
}

pub(crate) fn background_process_survives_its_command_but_not_a_kill() {
    let commands = [
        ("main/first_a", "while sleep 1; do echo tick; : >daemon; done &"),
        ("main/parallel_driver_a", "trap '' TERM; while sleep 1; do : >driver; done & wait"),
        ("main/eventually_a", "rm daemon driver; sleep 3; any daemon; none driver"),
    ];
    assert_eq!(count(&logs(&harness("background", &commands), 1)[0], "eventually_a"), 1);
}

pub(crate) fn failed_command_is_a_violation_and_shrinking_removes_the_others() {
    let commands = [
        ("main/parallel_driver_write", ": >written"),
        ("main/anytime_noise", ""),
        ("main/anytime_more_noise", ""),
        ("main/finally_check", "none written"),
    ];
    let project = harness("shrink", &commands);
    let output = project.expect(1, "run compose.yaml --seed 1 --logs");
    assert!(output.contains("final-checks") && output.contains("main/finally_check"), "{output}");
    let writes = count(&output, "parallel_driver_write");
    assert!(count(&output, "anytime_") > 0, "{output}");
    project.expect(0, "shrink compose.yaml --seed 1 --out small.repro.json");
    let output = project.expect(1, "run small.repro.json --logs");
    assert_eq!(count(&output, "anytime_"), 0, "{output}");
    assert!((1..writes).contains(&count(&output, "parallel_driver_write")), "{output}");
}

pub(crate) fn mistakes_in_a_harness_are_reported() {
    let driver = ("main/parallel_driver_a", "");
    let project = harness("mistakes", &[driver, ("main/paralel_driver_b", "exit 1")]);
    let expect = |code, arguments: &str, text: &str| {
        let output = project.expect(code, &format!("run compose.yaml --seed 1{arguments}"));
        assert!(output.contains(text), "{output}");
    };
    expect(0, "", "paralel_driver_b of tester never runs");
    expect(2, " --set config.start=boot", "need `config.start");
    expect(2, " --set config.programs.tester.command=['sleep','999']", "`setup_complete`");
    expect(2, " --set config.programs.tester.test_templates=/tmp", "has no test command");
    fs::write(project.0.join("conf/finally_b"), "#!/bin/sh").expect("cannot write the command");
    let mount = format!(" --set config.programs.tester.copy={{'/{DIRECTORY}/new'='conf'}}");
    expect(2, &mount, "new/finally_b is not executable");
    let script = " --set config.programs.server.files={'/a'='#!/bin/bash'} \
                  --set config.programs.server.command=['/a']";
    expect(2, script, "lacks its `#!` interpreter");
    let output = harness("idle", &[("main/finally_a", "")]).expect(2, "run compose.yaml");
    assert!(output.contains("compose.yaml:4: the test template `main` has no driver"), "{output}");
    for path in ["parallel_driver_a", "v1/main/parallel_driver_a"] {
        let output = harness("misplaced", &[(path, "exit 1")]).expect(2, "run compose.yaml");
        assert!(output.contains("parallel_driver_a would never run"), "{output}");
    }
}

pub(crate) fn harness_may_start_slowly_and_gets_only_network_faults() {
    let (services, _) = COMPOSE.split_once("\nx-squall").expect("the project has its own faults");
    let compose = services.replace("command: start", "command: sh -c 'sleep 150; start'");
    let project = harness("defaults", &[("main/singleton_driver_a", "")]);
    let run = "run compose.yaml --seed 1 --events --set scenario.duration=90s";
    let output = project.with("compose.yaml", compose).expect(0, run);
    let has = |kind| output.contains(&format!("{kind} ends"));
    assert_eq!(["partition", "lag", "hold", "degrade"].map(has), [true; 4], "{output}");
    assert_eq!(["crash", "address", "stall"].map(has), [false; 3], "{output}");
}
