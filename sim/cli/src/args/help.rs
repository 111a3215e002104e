//! The parts of the help that clap does not generate: the introduction, the groups of commands,
//! and the examples.

use crate::output::formatting::wrap_words;

/// What `squall` prints without arguments.
pub(super) const INTRODUCTION: &str = "\
squall runs a distributed system under seeded faults, and replays what fails.

A service: find its races, lost writes and outages
    squall test compose.yaml --api openapi.yaml

Your existing tests: find their races, and replay them
    go test -exec 'squall exec --for 1m' ./...

A protocol in Rust: start from a crate with a test
    squall new my-protocol

`squall --help` lists all commands, and `squall help guide` has the tutorials.";

const GROUPS: [(&str, &[&str]); 4] = [
    ("Find failures", &["new", "test", "run", "exec", "sweep", "merge", "maelstrom", "check"]),
    ("Understand a failure", &["replay", "shrink", "explain", "inspect", "verify"]),
    ("Share a failure", &["pack", "report", "export"]),
    ("Look up", &["list", "describe", "schema", "man", "help"]),
];

/// The arguments of example invocations.
pub(super) const EXAMPLES: &[&str] = &[
    "new my-protocol",
    "new --compose compose.yaml",
    "test compose.yaml --api openapi.yaml",
    "test compose.yaml --api openapi.yaml --only /orders --for 2m",
    "run raft/partition --seed 42",
    "run compose.yaml --seeds 20",
    "run crashes.toml --seeds 100 --set cluster.nodes=5",
    "shrink raft/bugs/read-local-leader --seed 1 --out repro.json",
    "explain repro.json",
    "replay raft/bugs/read-local-leader --seed 1",
    "replay squall-out",
    "inspect repro.json",
    "sweep crashes.toml --for 10m",
    "report repro.json --html report.html",
    "export repro.json --format perfetto",
    "list raft",
    "describe raft/partition",
    "describe warnings",
    "check history.edn",
    "doctor programs/etcd",
];

/// Inserts a subcommand's examples at the start of its `after_help` text.
pub(super) fn add_examples(command: clap::Command) -> clap::Command {
    let own = EXAMPLES.iter().filter(|it| it.split(' ').next() == Some(command.get_name()));
    let lines: String = own.map(|example| format!("  squall {example}\n")).collect();
    if lines.is_empty() {
        return command;
    }
    let rest = command.get_after_help().map(|text| format!("\n{text}")).unwrap_or_default();
    command.after_help(format!("Examples:\n{lines}{rest}"))
}

/// Replaces clap's single list of subcommands with one list per group.
pub(super) fn group_commands(root: clap::Command) -> clap::Command {
    let mut rows = Vec::new();
    for command in root.get_subcommands().filter(|it| !it.is_hide_set()) {
        let about = command.get_about().map(ToString::to_string).unwrap_or_default();
        rows.push((command.get_name(), about));
    }
    rows.push(("help", "Print the help of a command, or the guide".to_string()));
    let mut others: Vec<&str> = rows.iter().map(|(name, _)| *name).collect();
    others.retain(|name| GROUPS.iter().all(|(_, names)| !names.contains(name)));
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_string();
    for (heading, names) in GROUPS.into_iter().chain([("Other commands", &others[..])]) {
        template += &format!("\n{heading}:\n");
        for (name, about) in names.iter().filter_map(|name| rows.iter().find(|it| it.0 == *name)) {
            let about = wrap_words(about, 65).join(&format!("\n{:15}", ""));
            template += &format!("  {name:<13}{about}\n");
        }
    }
    root.help_template(template + "\nOptions:\n{options}{after-help}")
}
