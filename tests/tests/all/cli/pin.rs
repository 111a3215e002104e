//! Tests of `--pin`, which writes a repro file that reproduces a run exactly.

use super::harness::{TempDir, run_squall};

fn extract_digest(out: &str) -> &str {
    let at = out.find("digest ").expect("a verdict has a digest");
    &out[at..at + "digest ".len() + 16]
}

#[test]
fn pinned_run_reproduces_same_digest() {
    let dir = TempDir::new("pin");
    let path = dir.path().join("storm.json").display().to_string();
    let run = run_squall(&format!("run office/storm --seed 4 --pin {path}"));
    assert_eq!((run.exit, run.err), (0, format!("repro written to {path}\n")));
    let text = std::fs::read_to_string(&path).expect("the repro was written");
    // The skipped fault is omitted from the plan.
    assert!(text.contains("\"faint\"") && !text.contains("\"nobody\""), "{text}");
    let rerun = run_squall(&format!("run {path}"));
    assert_eq!(rerun.exit, 0, "{}", rerun.err);
    assert_eq!(extract_digest(&rerun.out), extract_digest(&run.out));
    assert_eq!(rerun.err, "");
    assert!(rerun.out.starts_with(&format!("seed 4 · {path} · ")), "{}", rerun.out);
    // Pinning is idempotent.
    let repinned = run_squall(&format!("run {path} --pin {path}"));
    assert_eq!(repinned.exit, 0, "{}", repinned.err);
    assert_eq!(std::fs::read_to_string(&path).expect("repro still exists"), text);
}

#[test]
fn failing_repro_prints_follow_up_commands() {
    let dir = TempDir::new("pin-again");
    let path = dir.path().join("stale.json").display().to_string();
    run_squall(&format!("run office/bugs/stale --seed 4 --pin {path}"));
    let rerun = run_squall(&format!("run {path}"));
    let location = rerun.out.split_once(" at #").and_then(|(_, rest)| rest.split_once(','));
    let at = location.expect("an event number").0;
    let want = format!(
        "again   squall run {path}\nwatch   squall replay {path} --at {at}\n\
         smaller squall shrink {path}\nwhy     squall explain {path}\n"
    );
    assert!(rerun.out.ends_with(&want), "{}", rerun.out);
}

#[test]
fn invalid_repro_is_rejected() {
    let dir = TempDir::new("pin-wrong");
    let path = dir.path().join("good.json").display().to_string();
    let good = run_squall(&format!("run office/storm --seed 4 --pin {path}"));
    assert_eq!(good.exit, 0);
    let text = std::fs::read_to_string(&path).expect("the repro was written");
    let error_of = |text: &str| {
        let path = dir.write_file("wrong.json", text);
        let output = run_squall(&format!("run {path}"));
        assert_eq!((output.exit, output.out.as_str()), (2, ""), "{}", output.err);
        let message = output.err.trim_end().replace(&format!("squall: {path}"), "FILE");
        message.replace(&path, "FILE")
    };
    let check = |text: &str, want: &str| assert_eq!(error_of(text), want);
    // `damaged.rs` checks the positions of errors in plans.
    let check_plan = |text: &str, want: &str| {
        let error = error_of(text);
        assert!(error.starts_with("FILE:") && error.ends_with(want), "{error}");
    };
    check("nonsense", "FILE:1:2: not JSON: expected ident");
    check("{}", "FILE:1:1: not a repro: it has no `version`");
    check("{\"version\": true}", "FILE:1:12: not a repro: `version` is not a number");
    check("{\"version\": 9}", "FILE:1:12: unsupported version 9; this squall reads 2");
    check("{\"version\": 2}", "FILE:1:14: not a repro: missing field `squall`");
    check_plan(&text.replace("\"n2\"", "\"n9\""), ": no node is called `n9`; there are n1..n3");
    check_plan(
        &text.replace("\"office\"", "\"zoo\""),
        ": this program has no protocol `zoo`; in the crate of that protocol, use \
         `cargo run --features cli --` instead of `squall`",
    );
    let stderr_of = |arguments: &str| run_squall(arguments).err.trim_end().to_string();
    assert!(
        stderr_of("run ./none.json").starts_with("squall: cannot read ./none.json: no such file; ")
    );
    assert_eq!(
        stderr_of(&format!("run {path} --seed 4")),
        format!("squall: {path} is a repro, which already determines the run: omit --seed")
    );
    assert_eq!(
        stderr_of("run office/storm --pin plan.toml"),
        "squall: --pin plan.toml: a repro must be a .json file"
    );
    assert_eq!(
        stderr_of("run office/storm --seeds 5 --pin plan.json"),
        "squall: --pin needs a single run: name one scenario and one --seed"
    );
}
