//! The parts of the help that clap does not generate: the introduction, the groups of commands,
//! and the examples.

use crate::commands::sweep::SweepStrategy;
use crate::output::formatting::wrap_words;

/// What `squall` prints without arguments.
pub(super) const INTRODUCTION: &str = "\
squall runs a distributed system under seeded faults, and replays what fails.

Test a system: find the races, half-done requests and failed recoveries of unmodified services
    squall test compose.yaml --api openapi.yaml    # or --api flow.sh, with a few curl commands

Test a protocol in Rust: start from a crate with a test
    squall new my-protocol                         # or --tokio, for existing tokio code

`squall --help` lists all commands, and `squall help guide` has the tutorials.";

const GROUPS: [(&str, &[&str]); 5] = [
    ("Test a system", &["doctor", "test", "replay", "export", "verify"]),
    ("Test a protocol in Rust", &["new", "run", "sweep", "shrink", "explain"]),
    ("Other tests", &["exec", "maelstrom", "check", "merge"]),
    ("Inspect and share a failure", &["inspect", "report", "pack"]),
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
    "pairs compose.yaml --api openapi.yaml --for 10m",
    "report repro.json --html report.html",
    "export repro.json --format markdown",
    "export repro.json --format python",
    "export repro.json --format perfetto",
    "list raft",
    "describe raft/partition",
    "describe warnings",
    "check history.edn",
    "doctor programs/etcd",
];

/// The flags of exhaustive searches, which experiments do not have.
const EXHAUSTIVE_FLAGS: &str = "bound crash-points crash-states keep-duplicates node-deviations";
/// The other flags that `-h` omits.
const RARE_FLAGS: &str = "ascii assume break check-determinism clock-error color dump-limit grid \
    handler-timeout isolate keys log loopback-latency max-stall mouse no-stalls once pin request \
    rollout root shard shrink-for size stop-after strace unchecked versions write-baseline \
    yield-at";

fn hide_flags(command: clap::Command, lists: &[&str]) -> clap::Command {
    command.mut_args(|argument| {
        let mut names = lists.iter().flat_map(|list| list.split_whitespace());
        let is_listed = names.any(|name| argument.get_long() == Some(name));
        if is_listed { argument.hide(true) } else { argument }
    })
}

/// Turns the arguments of `sweep` into those of `pairs`.
pub(super) fn restrict_to_pairs(command: clap::Command) -> clap::Command {
    let command =
        command.mut_arg("strategy", |own| own.default_value("pairs").value_parser(only_pairs));
    hide_flags(command, &[EXHAUSTIVE_FLAGS, "strategy shard grid"])
        .after_help("`squall help guide pairs` explains the experiments.")
}

fn only_pairs(name: &str) -> Result<SweepStrategy, &'static str> {
    if name == "pairs" {
        Ok(SweepStrategy::Pairs)
    } else {
        Err("other strategies need `squall sweep`")
    }
}

/// Returns a subcommand as `-h` shows it: with its common flags and its examples.
pub(super) fn shorten(command: clap::Command) -> clap::Command {
    let hint = format!("`squall {} --help` shows all flags.", command.get_name());
    add_examples(hide_flags(command, &[EXHAUSTIVE_FLAGS, RARE_FLAGS]).after_help(hint))
}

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
