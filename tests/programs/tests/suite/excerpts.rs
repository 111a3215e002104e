//! Tests what the failure excerpt of `squall run` shows for real programs.

use crate::harness::{TRIAL, compiled, create_empty_dir};
use std::fs;
use std::process::Command;

tests![
    retried_operation_is_followed_through_a_proxy,
    stack_trace_of_several_events_is_shown_in_one_piece,
    hung_program_is_described_without_internal_timers,
    failed_driver_shows_the_requests_that_it_names,
    explain_without_time_names_the_faults_and_the_cost,
];

/// Runs a scenario that fails, and returns the output of `squall run`.
fn run_failing(name: &str, scenario: &str, flags: &[&str]) -> String {
    run_command("run", 1, name, scenario, flags)
}

fn run_command(command: &str, code: i32, name: &str, scenario: &str, flags: &[&str]) -> String {
    let file = create_empty_dir(&format!("excerpts-{name}")).join("scenario.toml");
    fs::write(&file, format!("format = 1\n{scenario}")).expect("the directory is writable");
    let output =
        Command::new(TRIAL).arg(command).arg(file).args(["--seed", "1"]).args(flags).output();
    let output = output.expect("squall-trial starts");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert_eq!(output.status.code(), Some(code), "{text}");
    assert!(!text.contains("Wake") && !text.contains("timer Ended"), "{text}");
    text
}

fn retried_operation_is_followed_through_a_proxy() {
    let program = compiled("programs/retry.c");
    let scenario = format!(
        "scenario = {{ protocol = 'programs', duration = '3s' }}
        cluster = {{ nodes = {{ app = 1, proxy = 1, store = 1 }}, clients = 1 }}
        [config]
        client = 'lines'
        asks = 'app'
        workload = 'counter'
        start = 'ready'
        programs.app.command = ['{program}']
        programs.proxy = {{ command = ['{program}', 'proxy'], ready.prints = 'banner' }}
        programs.store = {{ command = ['{program}', 'store'], ready.prints = 'banner' }}"
    );
    let text = run_failing("retry", &scenario, &[]);
    for link in ["app1 -> proxy1", "proxy1 -> store1"] {
        let additions = || text.lines().filter(|it| it.contains(link) && it.contains("  add "));
        let first = additions().find_map(|line| line.split_once("<- repeats "));
        let (_, first) = first.unwrap_or_else(|| panic!("no retry on {link}:\n{text}"));
        assert!(additions().any(|line| line.trim_start().starts_with(first)), "{text}");
    }
    assert!(!text.contains("a banner"), "{text}");

    // Now the retry shares a TCP segment with another request, and the violation does not refer to
    // the retried operation.
    let scenario = scenario.replace("'store'],", "'store'], environment.LAG = 1,");
    let text = run_failing("retry", &(scenario + "\nprograms.app.environment.BATCH = 1"), &[]);
    let retry = text.lines().find_map(|it| it.split_once("app1 -> proxy1")?.1.split_once("; ping"));
    let (request, _) = retry.unwrap_or_else(|| panic!("no retry:\n{text}"));
    assert!(text.contains(&format!("app1 -> proxy1{request}\n")), "{text}");
}

/// Returns a scenario whose driver sends its request for `key` twice, long before it fails.
fn driver_scenario(key: &str) -> String {
    let program = compiled("programs/retry.c");
    let later: Vec<String> = (20..32).map(|number| format!("'item-{number}'")).collect();
    format!(
        "scenario = {{ protocol = 'programs', duration = '3s' }}
        cluster.nodes = {{ tester = 1, store = 1 }}
        faults = [{{ at = '300ms', for = '10ms', nodes = 'store1', pause = {{}} }}]
        [config]
        start = 'ready'
        programs.tester = {{}}
        programs.store = {{ command = ['{program}', 'store'], ready.prints = 'banner' }}
        [[config.drivers]]
        name = 'load'
        on = 'tester'
        command = ['{program}', 'a.c:12: {key} counts 2 times', 'x', 'y', '{key}', {}]",
        later.join(", ")
    )
}

fn failed_driver_shows_the_requests_that_it_names() {
    for key in ["item-7", "alice", "42"] {
        let text = run_failing("driver", &driver_scenario(key), &[]);
        assert_eq!(text.matches(&format!("add 1 for {key}")).count(), 2, "{text}");
        assert!(text.contains("sum 4") && text.contains("add 1 for item-31"), "{text}");
    }
}

fn explain_without_time_names_the_faults_and_the_cost() {
    let text = run_command("explain", 0, "late", &driver_scenario("alice"), &["--for", "1ms"]);
    let is_untried = |line: &str| line.contains("pause store1") && line.ends_with("not tried");
    assert!(text.lines().any(is_untried) && text.contains("One run takes "), "{text}");
    assert!(text.contains("add 1 for alice") && text.contains("up · the driver"), "{text}");
}

fn stack_trace_of_several_events_is_shown_in_one_piece() {
    let frames = (1..=6).flat_map(|line| [format!("main.f{line}()"), format!("    /a.go:{line}")]);
    let header = ["panic: full", "", "goroutine 1 [running]:"].map(String::from);
    let trace: Vec<String> = header.into_iter().chain(frames).collect();
    let script: Vec<String> = trace.iter().map(|it| format!("echo '{it}'; sleep 0.01")).collect();
    let scenario = format!(
        "scenario = {{ protocol = 'programs', duration = '3s' }}
        cluster.nodes = 1
        config.programs.node.command = ['sh', '-c', \"sleep 1; {}; exit 2\"]",
        script.join("; ")
    );
    let text = run_failing("trace", &scenario, &[]);
    let quoted = text.lines().map(str::trim_start).skip_while(|line| *line != "| panic: full");
    let quoted = quoted.map_while(|line| line.strip_prefix('|'));
    let quoted: Vec<&str> = quoted.map(|line| line.strip_prefix(' ').unwrap_or(line)).collect();
    assert_eq!(quoted, trace, "{text}");
    assert_eq!(text.matches("/a.go:6").count(), 1, "{text}");
}

fn hung_program_is_described_without_internal_timers() {
    let scenario = "scenario = { protocol = 'programs', duration = '6s', calm = '5s' }
        cluster = { nodes = 1, clients = 1 }
        checks.progress_within = '2s'
        workload.timeout = '10s'
        config.client = 'lines'
        config.programs.node.command = ['sh', '-c', 'while sleep 0.1; do :; done']";
    let text = run_failing("hang", scenario, &["--events"]);
    assert!(text.contains("VIOLATED: progress") && text.contains("n1 woke up"), "{text}");
}
