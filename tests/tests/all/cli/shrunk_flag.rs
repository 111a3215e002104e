//! Tests of the key `shrunk` of repro files.

use super::harness::{TempDir, run_squall};
use serde_json::Value;
use squall_explore::repro::{Repro, StoredRepro};
use std::fs;

const FAILING_RUN: &str = "office/bugs/stale --seed 4";

fn read_json(path: &str) -> Value {
    serde_json::from_str(&fs::read_to_string(path).expect("the file exists")).expect("valid JSON")
}

/// Writes a pinned and a shrunk repro of the same run, and returns their paths.
fn write_repros(dir: &TempDir) -> [String; 2] {
    let [pinned, shrunk] =
        ["pinned", "shrunk"].map(|it| format!("{}/{it}.json", dir.path().display()));
    assert_eq!(run_squall(&format!("run {FAILING_RUN} --pin {pinned}")).exit, 0);
    assert_eq!(run_squall(&format!("shrink {FAILING_RUN} --out {shrunk}")).exit, 0);
    [pinned, shrunk]
}

#[test]
fn commands_store_whether_they_shrank_the_run() {
    let dir = TempDir::new("flag-written");
    let [pinned, shrunk] = write_repros(&dir);
    assert_eq!(read_json(&pinned)["shrunk"], false);
    assert_eq!(read_json(&shrunk)["shrunk"], true);
    run_squall(&format!("run {shrunk} --pin {pinned}"));
    assert_eq!(read_json(&pinned)["shrunk"], true);
    for (name, flag, want) in [("a", "", true), ("b", "--no-shrink", false)] {
        let out = format!("{}/{name}", dir.path().display());
        run_squall(&format!("sweep office/bugs/stale --seeds 4..5 --out {out} {flag}"));
        let summary = read_json(&format!("{out}/summary.json"));
        let stem = summary["groups"][0]["stem"].as_str().expect("a group");
        assert_eq!(read_json(&format!("{out}/{stem}.json"))["shrunk"], want, "{flag}");
    }
}

#[test]
fn stored_key_decides_and_older_files_are_inferred() {
    let dir = TempDir::new("flag-read");
    for (path, is_shrunk) in write_repros(&dir).iter().zip([false, true]) {
        for key in [None, Some(false), Some(true)] {
            let mut repro = read_json(path);
            repro.as_object_mut().expect("an object").remove("shrunk");
            if let Some(key) = key {
                repro["shrunk"] = key.into();
            }
            let edited = dir.write_file("edited.json", repro.to_string());
            let suggests_shrinking = run_squall(&format!("run {edited}")).out.contains(" shrink ");
            assert_eq!(suggests_shrinking, !key.unwrap_or(is_shrunk), "{path} with {key:?}");
        }
    }
}

#[test]
fn released_repro_type_reads_files_with_the_key() {
    let dir = TempDir::new("flag-api");
    let [_, shrunk] = write_repros(&dir);
    let text = fs::read_to_string(shrunk).expect("the file exists");
    let stored = StoredRepro::parse(&text).expect("a valid repro");
    assert_eq!(stored.to_json(), text);
    assert_eq!(Repro::parse(&text).as_ref(), Ok(&stored.repro));
    assert_eq!(serde_json::from_str::<Repro>(&text).expect("a valid repro"), stored.repro);
    assert!(Repro::schema()["properties"]["shrunk"].is_object());
}
