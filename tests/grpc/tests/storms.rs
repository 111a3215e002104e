//! Tests that run the store under squall's fault injection. They require the `squall` binary.

/// Returns the test scenario, configured to run the binaries that cargo has just built.
fn storms() -> squall::Programs {
    let command = |kind, path| format!("config.programs.{kind}.command=[{path:?}]");
    squall::programs("storms.toml")
        .set(command("replica", env!("CARGO_BIN_EXE_replica")))
        .set(command("client", env!("CARGO_BIN_EXE_client")))
}

#[test]
fn reads_and_writes_are_linearizable() {
    storms().seeds(0..20).holds();
}

#[test]
fn reads_from_a_single_replica_are_stale() {
    let stale = storms().set("config.programs.replica.environment.STALE_READS='yes'");
    stale.seeds(0..5).finds("linearizable");
}
