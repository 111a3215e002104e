//! Checks that invalid input produces one line on stderr, nothing on stdout, and exit code 2.

use super::fixture_protocol::QUIET;
use super::harness::{TempDir, run_squall};

/// Asserts that a command fails with exactly the error line `want`.
fn assert_usage_error(arguments: &str, want: &str) {
    let output = run_squall(arguments);
    assert_eq!((output.exit, output.out.as_str()), (2, ""), "{}", output.err);
    assert_eq!(output.err.lines().count(), 1, "{}", output.err);
    assert_eq!(output.err.trim_end(), want);
}

/// Replaces `from` with `to` in a valid scenario, and asserts that running it fails with the error
/// `want`.
fn assert_scenario_error(name: &str, from: &str, to: &str, want: &str) {
    assert!(QUIET.contains(from));
    let dir = TempDir::new(name);
    let path = dir.write_file("bad.toml", QUIET.replacen(from, to, 1));
    let output = run_squall(&format!("run {path} --seed 1"));
    assert_eq!((output.exit, output.out.as_str()), (2, ""), "{}", output.err);
    assert_eq!(output.err.lines().count(), 1, "{}", output.err);
    assert_eq!(output.err.trim_end().strip_prefix(&path), Some(want));
}

#[test]
fn common_mistakes_get_the_command_that_was_meant() {
    for (mistake, meant) in [
        ("rnu", "`squall run`"),
        ("test", "`squall exec COMMAND`"),
        ("version", "`squall --version`"),
        ("storm.toml", "`squall run storm.toml`"),
        ("help faults", "`squall help guide faults`"),
        ("list paxos", "the protocols are "),
        ("run office/quiet 42", "`--seed 42`"),
        ("shrink office/quiet 42", "`--seed 42`"),
        ("run storm.tml", "`storm.toml`"),
        ("run compose.YAML", "`compose.yaml`"),
        ("run office/quiet --set nodes=3", "`--set cluster.nodes=3`"),
        ("run office/quiet --nodes 3", "`--set cluster.nodes=3`"),
        ("run office/quiet --duration=5s", "`--set scenario.duration=5s`"),
        ("run office/quiet --seeds 1-10", "`1..=10`"),
    ] {
        let output = run_squall(mistake);
        assert!(output.exit == 2 && output.err.contains(meant), "{mistake}: {}", output.err);
    }
}

#[test]
fn unknown_name_suggests_closest_match() {
    assert_usage_error(
        "run office/quite",
        "squall: no scenario named `office/quite`; did you mean `office/quiet`?",
    );
    assert_usage_error(
        "run ofice/quiet",
        "squall: no scenario named `ofice/quiet`; did you mean `office/quiet`?",
    );
    assert_usage_error(
        "run quiet",
        "squall: no scenario named `quiet`; did you mean `office/quiet`?",
    );
    assert_usage_error(
        "run office",
        "squall: no scenario named `office`; `office/**` matches the scenarios of that protocol",
    );
    assert_usage_error(
        "run something/else",
        "squall: no scenario named `something/else`; see `squall list`",
    );
    assert_usage_error("describe offce", "squall: nothing named `offce`; did you mean `office`?");
    assert_usage_error("describe fault", "squall: nothing named `fault`; did you mean `faults`?");
    assert_usage_error("schema ofice", "squall: no protocol named `ofice`; did you mean `office`?");
    assert_usage_error("list ofice", "squall: no protocol named `ofice`; did you mean `office`?");
    assert_usage_error(
        "man rn",
        "squall: no command named `rn`; the commands are new, test, run, exec, shrink, explain, \
         replay, inspect, pack, verify, sweep, merge, report, export, list, describe, check, \
         maelstrom, doctor, schema, completions, man, help",
    );
    assert_usage_error(
        "lits",
        "squall: unrecognized subcommand 'lits'; a similar subcommand exists: 'list'",
    );
}

#[test]
fn invalid_or_unmatched_globs_are_rejected() {
    assert_usage_error("run office/[", "squall: invalid pattern `office/[`: invalid range pattern");
    assert_usage_error(
        "run offices/*",
        "squall: no scenario matches `offices/*`; see `squall list`",
    );
    assert_usage_error("list zoo/*", "squall: no scenario matches `zoo/*`; see `squall list`");
}

#[test]
fn invalid_options_are_rejected() {
    assert_usage_error(
        "run office/quiet --set network.loss",
        "--set network.loss: expected KEY=VALUE, such as network.loss=5%",
    );
    assert_usage_error(
        "run office/quiet --set network.los=1%",
        "--set network.los: unknown key `los` in [network]; did you mean `loss`?",
    );
    assert_usage_error(
        "run office/quiet --set network.loss=200%",
        "--set network.loss: `200%` is more than `100%`",
    );
    assert_usage_error(
        "run office/quiet --seeds 10..5",
        "squall: --seeds 10..5: the range ends before it starts",
    );
    assert_usage_error("run office/quiet --seeds 0", "squall: --seeds 0: the range is empty");
    assert_usage_error(
        "run office/quiet --seed 18446744073709551616",
        "squall: seed `18446744073709551616` is too large; the maximum is 18446744073709551615",
    );
    assert_usage_error(
        "run office/quiet --seed -1",
        "squall: invalid seed `-1`; expected a number such as 42 or 0x2a",
    );
    assert_usage_error(
        "run office/quiet --seed x",
        "squall: invalid seed `x`; expected a number such as 42 or 0x2a",
    );
    assert_usage_error(
        "run office/quiet --seed 1 --seeds 5",
        "squall: the argument '--seed <N>' cannot be used with '--seeds <N|A..B|A..=B>'",
    );
    assert_usage_error(
        "run office/quiet --seeds 5 --trace x.trace",
        "squall: --trace needs a single run: name one scenario and one --seed",
    );
    assert_usage_error(
        "run office/quiet --seeds 5 --strace x.log",
        "squall: --strace needs a single run: name one scenario and one --seed",
    );
    assert_usage_error(
        "run office/quiet --seed 1 --strace x.log",
        "squall: --strace is for real programs, not for Rust nodes",
    );
    assert_usage_error(
        "run office/* --events",
        "squall: --events needs a single run: name one scenario and one --seed",
    );
    assert_usage_error(
        "run office/quiet --sed 1",
        "squall: unexpected argument '--sed' found; a similar argument exists: '--seed'",
    );
    assert_usage_error(
        "run",
        "squall: the following required arguments were not provided: <NAME|GLOB|FILE>...",
    );
}

#[test]
fn unreadable_files_are_rejected() {
    assert_usage_error(
        "run ./missing.toml",
        "squall: cannot read ./missing.toml: no such file; \
         `squall describe NAME --toml > ./missing.toml` writes one",
    );
    assert_usage_error("run /", "squall: cannot read /: is a directory");
    assert_usage_error(
        "run failure.json",
        "squall: cannot read failure.json: no such file; \
         `squall shrink NAME --seed N --out failure.json` writes one",
    );
    assert_usage_error(
        "run ./failure.trace",
        "squall: ./failure.trace: not a scenario; scenarios are .toml files",
    );
    let dir = TempDir::new("not-utf-8");
    let path = dir.write_file("bytes.toml", [0xff, 0xfe]);
    let output = run_squall(&format!("run {path}"));
    let want = format!("squall: cannot read {path}: not UTF-8 text\n");
    assert_eq!((output.exit, output.err), (2, want));
}

#[test]
fn scenario_errors_report_line_and_column() {
    assert_scenario_error(
        "toml",
        "nodes = 3",
        "nodes = ",
        ":8:9: invalid TOML: the value is missing or needs quotes",
    );
    assert_scenario_error(
        "key",
        "clients = 2",
        "cleints = 2",
        ":9:1: unknown key `cleints` in [cluster]; did you mean `clients`?",
    );
    assert_scenario_error("zero", "nodes = 3", "nodes = 0", ":8:9: `nodes` must be at least 1");
    assert_scenario_error(
        "negative",
        "calm = \"500ms\"",
        "calm = \"-500ms\"",
        ":6:8: `-500ms` is negative; a duration must be 0s or more",
    );
    assert_scenario_error(
        "protocol",
        "\"office\"",
        "\"ofice\"",
        ":4:12: unknown protocol `ofice`; did you mean `office`?",
    );
    assert_scenario_error(
        "elsewhere",
        "\"office\"",
        "\"leaselock\"",
        ":4:12: unknown protocol `leaselock`; in the crate of that protocol, use `cargo run \
         --features cli --` instead of `squall`",
    );
    assert_scenario_error(
        "mark",
        "\"written\"",
        "\"writen\"",
        ":13:14: office has no property or mark `writen`; did you mean `written`?",
    );
}

#[test]
fn fault_errors_report_line_and_column() {
    let fault = |rest: &str| format!("[[faults]]\n{rest}\n[checks]");
    let node = fault("at = \"1s\"\nnodes = \"n9\"\npause = {}");
    assert_scenario_error(
        "node",
        "[checks]",
        &node,
        ":14:9: no node is called `n9`; there are n1..n3",
    );
    let role = fault("at = \"1s\"\nnodes = \"boss\"\npause = {}");
    assert_scenario_error(
        "role",
        "[checks]",
        &role,
        ":14:9: no node, kind or role is called `boss`; expected n1..n3, chief, clerk, `all` or \
         `random N`",
    );
    let late = fault("at = \"3s\"\nnodes = \"n1\"\npause = {}");
    assert_scenario_error(
        "late",
        "[checks]",
        &late,
        ":13:6: `pause-1` begins at 3s, but the run ends at 2s",
    );
}
