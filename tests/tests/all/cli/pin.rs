//! Tests of `--pin`, which writes a repro file that reproduces a run exactly.

use super::desk::{Folder, squall};

fn digest(out: &str) -> &str {
    let at = out.find("digest ").expect("a verdict has a digest");
    &out[at..at + "digest ".len() + 16]
}

#[test]
fn a_pinned_run_runs_as_it_did() {
    let folder = Folder::new("pin");
    let path = folder.path().join("storm.json").display().to_string();
    let run = squall(&format!("run office/storm --seed 4 --pin {path}"));
    assert_eq!((run.exit, run.err), (0, format!("repro written to {path}\n")));
    let text = std::fs::read_to_string(&path).expect("the repro was written");
    // The skipped fault is omitted from the plan.
    assert!(text.contains("\"faint\"") && !text.contains("\"nobody\""), "{text}");
    let again = squall(&format!("run {path}"));
    assert_eq!(again.exit, 0, "{}", again.err);
    assert_eq!(digest(&again.out), digest(&run.out));
    assert_eq!(again.err, "");
    assert!(again.out.starts_with(&format!("seed 4 · {path} · ")), "{}", again.out);
    // Pinning is idempotent.
    let twice = squall(&format!("run {path} --pin {path}"));
    assert_eq!(twice.exit, 0, "{}", twice.err);
    assert_eq!(std::fs::read_to_string(&path).expect("repro still exists"), text);
}

#[test]
fn a_violation_of_a_repro_says_how_to_run_it_again() {
    let folder = Folder::new("pin-again");
    let path = folder.path().join("stale.json").display().to_string();
    squall(&format!("run office/bugs/stale --seed 4 --pin {path}"));
    let again = squall(&format!("run {path}"));
    let place = again.out.split_once(" at #").and_then(|(_, rest)| rest.split_once(','));
    let at = place.expect("an event number").0;
    let want = format!(
        "again   squall run {path}\nwatch   squall replay {path} --at {at}\n\
         smaller squall shrink {path}\nwhy     squall explain {path}\n"
    );
    assert!(again.out.ends_with(&want), "{}", again.out);
}

#[test]
fn what_is_no_repro_is_refused() {
    let folder = Folder::new("pin-wrong");
    let path = folder.path().join("good.json").display().to_string();
    let good = squall(&format!("run office/storm --seed 4 --pin {path}"));
    assert_eq!(good.exit, 0);
    let text = std::fs::read_to_string(&path).expect("the repro was written");
    let error_of = |text: &str| {
        let path = folder.with("wrong.json", text);
        let said = squall(&format!("run {path}"));
        assert_eq!((said.exit, said.out.as_str()), (2, ""), "{}", said.err);
        let told = said.err.trim_end().replace(&format!("squall: {path}"), "FILE");
        told.replace(&path, "FILE")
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
    let said = |arguments: &str| squall(arguments).err.trim_end().to_string();
    assert!(said("run ./none.json").starts_with("squall: cannot read ./none.json: no such file; "));
    assert_eq!(
        said(&format!("run {path} --seed 4")),
        format!("squall: {path} is a repro, which already fixes the run: leave out --seed")
    );
    assert_eq!(
        said("run office/storm --pin plan.toml"),
        "squall: --pin plan.toml: a repro must be a .json file"
    );
    assert_eq!(
        said("run office/storm --seeds 5 --pin plan.json"),
        "squall: --pin needs a single run: name one scenario and one --seed"
    );
}
