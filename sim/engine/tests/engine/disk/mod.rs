//! Tests of the simulated disk: which writes survive a crash, and the order in which syncs
//! complete.

mod crash_recovery;
mod faults;
mod replay;

use crate::script::{assert_transcript, run};
use expect_test::expect;

/// Runs `effects` on n1 and crashes the node at 5 ms with the given `unsynced` policy. Returns the
/// contents of `files` and the directory listing after the restart.
fn files_after_crash(unsynced: &str, effects: &str, files: &[&str]) -> String {
    let notes: Vec<String> = files.iter().map(|file| format!("note read {file}")).collect();
    let script = format!(
        r#"n1 start: {effects}
           n1 restart: {}; note files
           fault {{ name = "die", at = "5ms", nodes = "n1",
           + crash = {{ down = "1ms", unsynced = "{unsynced}" }} }}"#,
        notes.join("; ")
    );
    let transcript = run(&script).transcript;
    let line = transcript.lines().find_map(|line| line.strip_prefix("6 n1 restarts "));
    line.expect("the node restarts").to_string()
}

#[test]
fn sync_persists_only_preceding_writes() {
    let files = files_after_crash("drop", "append f a; append g b; sync; append f c", &["f", "g"]);
    assert_eq!(files, r#"a · b · ["f", "g"]"#);
}

#[test]
fn file_sync_does_not_persist_other_files() {
    let files =
        files_after_crash("drop", "append f a; append g b; sync f; append f c", &["f", "g"]);
    assert_eq!(files, r#"a · none · ["f"]"#);
}

#[test]
fn syncing_renamed_file_persists_its_contents() {
    let files = files_after_crash("drop", "append tmp new; rename tmp f; sync f", &["f", "tmp"]);
    assert_eq!(files, r#"new · none · ["f"]"#);
    let files =
        files_after_crash("drop", "append f old; append tmp new; rename tmp f; sync f", &["f"]);
    assert_eq!(files, r#"new · ["f"]"#);
}

#[test]
fn syncing_slot_by_name_persists_its_value() {
    let script = r#"n1 start: slot 1; sync slot; slot 2
                    n1 restart: note slot
                    fault { name = "die", at = "5ms", nodes = "n1",
                    + crash = { down = "1ms", unsynced = "drop" } }"#;
    assert!(run(script).transcript.contains("restarts slot Some(1)"));
}

#[test]
fn write_after_rename_survives_only_if_rename_does() {
    for seed in 0..200 {
        let script = r#"n1 start: append f old; append tmp new; rename tmp f; append f er
                        n1 restart: note read f; note read tmp
                        fault { name = "die", at = "5ms", nodes = "n1",
                        + crash = { down = "1ms" } }"#;
        let result = crate::script::run_plan(crate::script::plan(script, seed));
        let line = result.transcript.lines().find_map(|line| line.strip_prefix("6 n1 restarts "));
        let legal =
            ["none · none", "none · new", "new · none", "newer · none", "old · none", "old · new"];
        assert!(legal.contains(&line.unwrap_or_default()), "seed {seed}: {line:?}");
    }
}

/// Returns the distinct contents of `files` that random crashes leave after `effects`.
fn contents_after_random_crashes(effects: &str, files: &[&str], revision: u32) -> Vec<String> {
    let notes: Vec<String> = files.iter().map(|file| format!("note read {file}")).collect();
    let script = format!(
        r#"n1 start: {effects}
           n1 restart: {}
           fault {{ name = "die", at = "5ms", nodes = "n1", crash = {{ down = "1ms" }},
           + revision = {revision} }}"#,
        notes.join("; ")
    );
    let contents = (0..200).map(|seed| {
        let transcript = crate::script::run_plan(crate::script::plan(&script, seed)).transcript;
        let line = transcript.lines().find_map(|line| line.strip_prefix("6 n1 restarts "));
        line.expect("the node restarts").to_string()
    });
    contents.collect::<std::collections::BTreeSet<_>>().into_iter().collect()
}

#[test]
fn rename_of_missing_file_does_not_reorder_writes_to_its_target() {
    let effects = "append f a; rename tmp f; append f b";
    assert_eq!(contents_after_random_crashes(effects, &["f"], 1), ["a", "ab", "none"]);
    assert_eq!(contents_after_random_crashes(effects, &["f"], 0).len(), 4);
}

#[test]
fn rename_to_freed_name_survives_only_if_name_was_freed() {
    let effects = "append f old; append tmp new; sync; rename f backup; rename tmp f";
    let contents = contents_after_random_crashes(effects, &["f", "backup"], 1);
    assert_eq!(contents, ["new · old", "none · old", "old · none"]);
    let contents = contents_after_random_crashes(effects, &["f", "backup"], 0);
    assert!(contents.contains(&"new · none".to_string()), "{contents:?}");
}

#[test]
fn rename_remove_and_truncate_are_durable_only_after_sync() {
    let setup = "append f abc; append g d; sync";
    let changes = "rename f h; truncate g 3; append new x; remove new";
    let durable = files_after_crash("drop", &format!("{setup}; {changes}; sync"), &["h", "g"]);
    assert_eq!(durable, "abc · d␀␀ · [\"g\", \"h\"]");
    let lost = files_after_crash("drop", &format!("{setup}; {changes}"), &["f", "g"]);
    assert_eq!(lost, r#"abc · d · ["f", "g"]"#);
    let kept = files_after_crash("keep", &format!("{setup}; {changes}"), &["h", "g"]);
    assert_eq!(kept, "abc · d␀␀ · [\"g\", \"h\"]");
}

#[test]
fn torn_write_ends_at_sector_boundary() {
    let lengths: Vec<usize> = (0..40)
        .map(|seed| {
            let script = r#"n1 start: fill f 100; sync; fill f 2000
                            n1 restart: note read f
                            fault { name = "die", at = "5ms", nodes = "n1",
                            + crash = { down = "1ms", unsynced = "tear" } }"#;
            let result = crate::script::run_plan(crate::script::plan(script, seed));
            let line =
                result.transcript.lines().find_map(|line| line.strip_prefix("6 n1 restarts "));
            line.expect("the node restarts").len()
        })
        .collect();
    assert!(lengths.iter().all(|length| length % 512 == 0 && *length < 2100), "{lengths:?}");
    let distinct_lengths: std::collections::BTreeSet<&usize> = lengths.iter().collect();
    assert_eq!(distinct_lengths.len(), 4, "512, 1024, 1536 and 2048: {distinct_lengths:?}");
}

#[test]
fn handler_reads_its_own_staged_writes() {
    assert_transcript(
        "n1 start: append f a; note read f; write f 1 z; note read f; rename f g; note files",
        expect![[r#"
            0 n1 starts a · az · ["g"]
        "#]],
    );
}

#[test]
fn async_syncs_persist_earlier_writes_and_complete_in_order() {
    assert_transcript(
        "set disk.sync=1ms..5ms
         n1 start: append f a; begin; append f b; begin; begin
         n1 synced 1: note one
         n1 synced 2: note two
         n1 synced 3: note three",
        expect![[r#"
            1.581 n1 completes a sync one
            3.011 n1 completes a sync two
            4.472 n1 completes a sync three
        "#]],
    );
    for (at, expected) in [("500us", "none"), ("1500us", "a"), ("2500us", "ab"), ("3500us", "ab")] {
        let script = format!(
            r#"n1 start: append f a; begin; append f b; begin; append f c
               n1 restart: note read f
               fault {{ name = "die", at = "{at}", nodes = "n1",
               + crash = {{ down = "1ms", unsynced = "drop" }} }}"#
        );
        let transcript = run(&script).transcript;
        assert!(transcript.ends_with(&format!("n1 restarts {expected}\n")), "{at}: {transcript}");
    }
}

#[test]
fn blocking_sync_waits_for_earlier_syncs() {
    assert_transcript(
        "n1 start: append f a; begin; begin; sync; send n2 a",
        expect![[r#"
        3 n1 synced
        3 n1 sends a to n2
        3 n1 completes a sync
        3 n1 completes a sync
        4 n2 gets a from n1
    "#]],
    );
}

#[test]
fn blocking_sync_waits_for_earlier_syncs_after_pause() {
    assert_transcript(
        r#"n1 start: work 3ms; begin
           n1 b: sync; note mine
           n2 start: send n1 b
           fault { name = "hang", at = "2ms", for = "10ms", nodes = "n1", pause = {} }"#,
        expect![[r#"
            2 + pause n1 ("hang")
            2 n1 is paused
            12 - pause ends: n1 ("hang")
            12 n1 goes on
            13 n1 begins to sync
            13 n1 gets b from n2
            15 n1 synced
            15 n1 mine
            15 n1 completes a sync
        "#]],
    );
}

#[test]
fn crash_cancels_pending_syncs_without_notification() {
    assert_transcript(
        r#"set disk.sync=4ms
           n1 start: append f a; begin
           n1 restart: begin
           fault { name = "die", at = "2ms", nodes = "n1", crash = { down = "1ms" } }"#,
        expect![[r#"
            2 + crash n1 ("die")
            2 n1 crashes
            3 - crash ends: n1 ("die")
            3 n1 restarts
            7 n1 completes a sync
        "#]],
    );
}

#[test]
fn log_is_reloaded_after_direct_file_modification() {
    assert_transcript(
        "n1 start: log 1; log 2; truncate log 0; log 3; note log; append log junk; log 4; note log",
        expect![[r#"
            0 n1 starts log [3] · log [3, 4]
        "#]],
    );
}
