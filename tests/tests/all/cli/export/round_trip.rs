//! Checks that `export --format jepsen-edn | check -` gives the same verdict as the original run,
//! for every run that can be exported.

use crate::cli::fixture_protocol;
use crate::cli::harness::{CommandOutput, TempDir, run_cli, run_cli_with_input};
use squall_cli::Catalogue;

fn export_edn(catalogue: &Catalogue, run: &str) -> CommandOutput {
    run_cli(catalogue, &format!("export {run} --format jepsen-edn"))
}

/// Asserts that the export succeeds without warnings and that `check` prints `verdict`. Returns the
/// exported EDN.
#[track_caller]
fn assert_round_trip(catalogue: &Catalogue, run: &str, exit: u8, verdict: &str) -> String {
    let exported = export_edn(catalogue, run);
    assert_eq!((exported.exit, exported.err.as_str()), (0, ""), "{run}");
    let checked = run_cli_with_input(catalogue, "check -", &exported.out);
    assert_eq!(checked.exit, exit, "{run}: {}{}", checked.out, checked.err);
    assert!(checked.out.starts_with(verdict), "{run}: {}", checked.out);
    exported.out
}

#[track_caller]
fn assert_export_rejected(catalogue: &Catalogue, run: &str, reason: &str) {
    let output = export_edn(catalogue, run);
    assert_eq!((output.exit, output.out.as_str()), (2, ""), "{run}: {}", output.err);
    assert!(output.err.contains("cannot express") && output.err.contains(reason), "{}", output.err);
}

#[test]
fn register_export_keeps_initial_value_and_consistency_level() {
    let catalogue = fixture_protocol::catalogue();
    assert_round_trip(&catalogue, "office/quiet --seed 4", 0, "linearizable");
    let stale = "office/bugs/stale --seed 4";
    assert_round_trip(&catalogue, stale, 1, "not linearizable as cas-register: stale-read");
    let weaker = format!("{stale} --set checks.consistency=monotonic-writes");
    assert_round_trip(&catalogue, &weaker, 1, "not monotonic-writes");
    let sequential = "office/quiet --seed 4 --set checks.consistency=sequential";
    assert_round_trip(&catalogue, sequential, 0, "sequential");
    let unchecked = format!("{stale} --set checks.consistency=none");
    assert_export_rejected(&catalogue, &unchecked, "checks neither consistency nor isolation");
}

#[test]
fn transaction_export_keeps_isolation_level() {
    let catalogue = squall_scenarios::catalogue();
    let run = "two-phase-commit/bugs/read-locks-released-early --seed 0";
    assert_round_trip(&catalogue, run, 1, "serializable: violated");
    let skew = assert_round_trip(&catalogue, "percolator/write-skew --seed 0", 1, "serializable");
    assert_eq!(run_cli_with_input(&catalogue, "check - --level snapshot-isolation", &skew).exit, 0);
    let run = "percolator/write-skew --seed 0 --set checks.isolation=snapshot-isolation";
    assert_round_trip(&catalogue, run, 0, "snapshot-isolation: ok");
}

#[test]
fn stale_reads_violate_linearizability_but_not_convergence() {
    let catalogue = squall_scenarios::catalogue();
    let run = "cassandra/stale-read --seed 1";
    assert_round_trip(&catalogue, run, 1, "not linearizable as kv: stale-read");
    let convergent = format!("{run} --set checks.consistency=convergent");
    assert_round_trip(&catalogue, &convergent, 0, "converged as kv");
}

#[test]
fn export_warns_if_history_does_not_show_violation() {
    let output = export_edn(&fixture_protocol::catalogue(), "office/panics --seed 1");
    assert_eq!(output.exit, 0, "{}", output.err);
    let note = "note: the run violated `panic`, which is not a consistency or isolation check: the \
                history does not show this violation\n";
    assert_eq!(output.err, note);
}

#[test]
fn export_without_model_requires_unchecked_flag() {
    let catalogue = squall_scenarios::catalogue();
    let run = "rabbitmq/steady --seed 1";
    assert_export_rejected(&catalogue, run, "has no model that supports all its operations");
    let output = export_edn(&catalogue, &format!("{run} --unchecked"));
    assert_eq!(output.exit, 0, "{}", output.err);
    assert!(output.out.contains(":type :ok, :f :publish"), "{}", output.out);
}

#[test]
fn trace_export_does_not_need_protocol_code() {
    let (dir, other_catalogue) = (TempDir::new("round-trip"), squall_scenarios::catalogue());
    let runs = [("office/bugs/stale", 1, "not linearizable"), ("office/quiet", 0, "linearizable")];
    for (scenario, exit, verdict) in runs {
        let trace = dir.path().join(format!("{exit}.trace")).display().to_string();
        run_cli(
            &fixture_protocol::catalogue(),
            &format!("run {scenario} --seed 4 --trace {trace}"),
        );
        assert_round_trip(&other_catalogue, &trace, exit, verdict);
    }
}

/// Knossos treats every `:ok` operation as applied, and expects the key to be part of `:value`.
#[test]
fn keys_and_failed_cas_follow_knossos_format() {
    let dir = TempDir::new("knossos");
    let text = "format = 1\n[scenario]\nprotocol = \"raft\"\nduration = \"3s\"\n[cluster]\n\
                nodes = 1\nclients = 2\n[workload]\noperations = 40\nkeys = KEYS\n\
                mix = { write = 1, read = 1, cas = 2 }\n";
    let catalogue = squall_scenarios::catalogue();
    for (keys, value_prefix) in [("1", ":value 1"), ("2", ":value [1 ")] {
        let path = dir.write_file("run.toml", text.replace("KEYS", keys));
        let edn = assert_round_trip(&catalogue, &format!("{path} --seed 1"), 0, "linearizable");
        let standard = edn.lines().filter_map(|line| line.split(", :squall/").next());
        let lines_with =
            |kind: &'static str| standard.clone().filter(move |line| line.contains(kind));
        assert!(lines_with(":f :cas").any(|line| line.contains(":type :fail")), "{edn}");
        assert!(
            lines_with(":f :cas").all(|line| !line.contains("true") && !line.contains("false"))
        );
        assert!(lines_with(":f :write").any(|line| line.contains(value_prefix)), "{edn}");
        assert!(!edn.contains(":key"), "{edn}");
    }
}
