//! Checks that `export --format jepsen-edn | check -` reproduces the verdict of the run, unless
//! `export` rejects the run.

use crate::cli::desk::{Folder, Said, say, say_to};
use crate::cli::office;
use squall::Catalogue;

fn export(catalogue: &Catalogue, run: &str) -> Said {
    say(catalogue, &format!("export {run} --format jepsen-edn"))
}

/// Asserts that the export succeeds silently and that `check` prints `verdict`; returns the EDN.
#[track_caller]
fn assert_round_trip(catalogue: &Catalogue, run: &str, exit: u8, verdict: &str) -> String {
    let exported = export(catalogue, run);
    assert_eq!((exported.exit, exported.err.as_str()), (0, ""), "{run}");
    let checked = say_to(catalogue, "check -", &exported.out);
    assert_eq!(checked.exit, exit, "{run}: {}{}", checked.out, checked.err);
    assert!(checked.out.starts_with(verdict), "{run}: {}", checked.out);
    exported.out
}

#[track_caller]
fn assert_refused(catalogue: &Catalogue, run: &str, reason: &str) {
    let said = export(catalogue, run);
    assert_eq!((said.exit, said.out.as_str()), (2, ""), "{run}: {}", said.err);
    assert!(said.err.contains("cannot express") && said.err.contains(reason), "{}", said.err);
}

#[test]
fn a_register_is_checked_from_zero_at_the_level_of_the_run() {
    let catalogue = office::catalogue();
    assert_round_trip(&catalogue, "office/quiet --seed 4", 0, "linearizable");
    let stale = "office/bugs/stale --seed 4";
    assert_round_trip(&catalogue, stale, 1, "not linearizable as cas-register: stale-read");
    let weaker = format!("{stale} --set checks.consistency=monotonic-writes");
    assert_round_trip(&catalogue, &weaker, 1, "not monotonic-writes");
    let sequential = "office/quiet --seed 4 --set checks.consistency=sequential";
    assert_round_trip(&catalogue, sequential, 0, "sequential");
    let unchecked = format!("{stale} --set checks.consistency=none");
    assert_refused(&catalogue, &unchecked, "checks neither consistency nor isolation");
}

#[test]
fn transactions_are_checked_at_the_isolation_level_of_the_run() {
    let catalogue = squall_scenarios::catalogue();
    let run = "two-phase-commit/bugs/read-locks-released-early --seed 0";
    assert_round_trip(&catalogue, run, 1, "serializable: violated");
    let skew = assert_round_trip(&catalogue, "percolator/write-skew --seed 0", 1, "serializable");
    assert_eq!(say_to(&catalogue, "check - --level snapshot-isolation", &skew).exit, 0);
    let run = "percolator/write-skew --seed 0 --set checks.isolation=snapshot-isolation";
    assert_round_trip(&catalogue, run, 0, "snapshot-isolation: ok");
}

#[test]
fn stale_reads_violate_only_the_level_that_forbids_them() {
    let catalogue = squall_scenarios::catalogue();
    let run = "cassandra/stale-read --seed 1";
    assert_round_trip(&catalogue, run, 1, "not linearizable as kv: stale-read");
    let convergent = format!("{run} --set checks.consistency=convergent");
    assert_round_trip(&catalogue, &convergent, 0, "converged as kv");
}

#[test]
fn a_violation_outside_the_history_is_noted() {
    let said = export(&office::catalogue(), "office/panics --seed 1");
    assert_eq!(said.exit, 0, "{}", said.err);
    let note = "note: the run violated `panic`, which is not a consistency or isolation check: the \
                history does not show this violation\n";
    assert_eq!(said.err, note);
}

#[test]
fn operations_without_a_model_are_written_only_unchecked() {
    let catalogue = squall_scenarios::catalogue();
    let run = "rabbitmq/steady --seed 1";
    assert_refused(&catalogue, run, "has no model with all its operations");
    let said = export(&catalogue, &format!("{run} --unchecked"));
    assert_eq!(said.exit, 0, "{}", said.err);
    assert!(said.out.contains(":type :ok, :f :publish"), "{}", said.out);
}

#[test]
fn a_trace_is_exported_without_its_protocol() {
    let (folder, others) = (Folder::new("round-trip"), squall_scenarios::catalogue());
    let runs = [("office/bugs/stale", 1, "not linearizable"), ("office/quiet", 0, "linearizable")];
    for (scenario, exit, verdict) in runs {
        let trace = folder.path().join(format!("{exit}.trace")).display().to_string();
        say(&office::catalogue(), &format!("run {scenario} --seed 4 --trace {trace}"));
        assert_round_trip(&others, &trace, exit, verdict);
    }
}

/// Knossos treats every `:ok` operation as applied, and expects the key to be part of `:value`.
#[test]
fn keys_and_mismatches_are_written_as_knossos_reads_them() {
    let folder = Folder::new("knossos");
    let text = "format = 1\n[scenario]\nprotocol = \"raft\"\nduration = \"3s\"\n[cluster]\n\
                nodes = 1\nclients = 2\n[workload]\noperations = 40\nkeys = KEYS\n\
                mix = { write = 1, read = 1, cas = 2 }\n";
    let catalogue = squall_scenarios::catalogue();
    for (keys, begins) in [("1", ":value 1"), ("2", ":value [1 ")] {
        let path = folder.with("run.toml", text.replace("KEYS", keys));
        let edn = assert_round_trip(&catalogue, &format!("{path} --seed 1"), 0, "linearizable");
        let standard = edn.lines().filter_map(|line| line.split(", :squall/").next());
        let of = |kind: &'static str| standard.clone().filter(move |line| line.contains(kind));
        assert!(of(":f :cas").any(|line| line.contains(":type :fail")), "{edn}");
        assert!(of(":f :cas").all(|line| !line.contains("true") && !line.contains("false")));
        assert!(of(":f :write").any(|line| line.contains(begins)), "{edn}");
        assert!(!edn.contains(":key"), "{edn}");
    }
}
