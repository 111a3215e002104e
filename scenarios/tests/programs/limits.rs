//! Tests that oversized input and output are refused within 2 GB of address space.

use crate::compose::Project;
use std::process::Command;

const SERVICE: &str = "services:\n  app:\n    image: alpine\n";

/// Checks the exit code, and returns all output.
#[track_caller]
fn run_limited(project: &Project, code: i32, arguments: &str) -> String {
    let script = format!("ulimit -v 2000000; exec \"$0\" {arguments} 2>&1");
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", &script, env!("CARGO_BIN_EXE_squall")]).current_dir(&project.0).env_clear();
    let output = shell.output().expect("sh starts");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert_eq!(output.status.code(), Some(code), "{arguments}: {text}");
    text
}

fn numbered_lines(count: usize, line: impl Fn(usize) -> String) -> String {
    (1..=count).map(|number| line(number) + "\n").collect()
}

/// Returns a Compose file with `levels` YAML lists. Each has `width` aliases of the previous list.
fn nested_aliases(first: &str, levels: usize, width: usize) -> String {
    let list =
        |level| format!("x-{level}: &a{level} [{}]", format!("*a{}, ", level - 1).repeat(width));
    format!("x-0: &a0 {first}\n{}{SERVICE}", numbered_lines(levels, list))
}

pub(crate) fn oversized_compose_project_is_one_error_with_its_line() {
    let long = "x".repeat(50_000);
    let heirs = numbered_lines(700, |number| format!("  s{number}: {{ extends: app }}"));
    for (compose, expected) in [
        (nested_aliases("x", 10, 10), "compose.yaml:7: aliases expand to more than 32 MiB"),
        (nested_aliases(&long, 5, 10), "compose.yaml:4: aliases expand to more than 32 MiB"),
        (nested_aliases("x", 70, 1), "compose.yaml:65: values are nested more than 64 deep"),
        (
            format!("{SERVICE}    env_file: doubling.env"),
            "doubling.env:25: variables expand to more than 32 MiB",
        ),
        (
            format!("{SERVICE}    user: {long}\n{heirs}"),
            "compose.yaml:673: the uses of `extends` expand to more than 32 MiB",
        ),
    ] {
        let doubling = format!("A=xx\n{}", "A=$A$A\n".repeat(40));
        let project = Project::new("oversized", compose).with("doubling.env", doubling);
        let output = run_limited(&project, 2, "describe compose.yaml");
        assert_eq!(output, format!("squall: {expected}\n"));
    }
}

pub(crate) fn large_environments_are_merged() {
    let mapping = numbered_lines(30_000, |number| format!("      K{number}: old"));
    let list = numbered_lines(30_000, |number| format!("      - K{}=new", 2 * number));
    let project = Project::new("many-keys", format!("{SERVICE}    environment:\n{mapping}"))
        .with("compose.override.yaml", format!("{SERVICE}    environment:\n{list}"));
    let scenario = run_limited(&project, 0, "describe compose.yaml --toml");
    let counts = ["= \"old\"", "= \"new\""].map(|value| scenario.matches(value).count());
    assert_eq!(counts, [15_000, 30_000]);
}

pub(crate) fn endless_short_lines_violate_runs() {
    let scenario = "format = 1
        scenario = { protocol = 'programs', duration = '10s' }
        cluster.nodes = 1
        config.programs.node.command = ['yes']";
    let project = Project::new("endless", "").with("it.toml", scenario);
    let output = run_limited(&project, 1, "run it.toml --seed 1 --json");
    assert!(output.contains("yes on n1 prints more than 64 MiB or 4 million lines"), "{output}");
}
