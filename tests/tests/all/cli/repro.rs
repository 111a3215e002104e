//! Tests of edited repros, which must still run and report how they differ from the recorded run.

use super::harness::{TempDir, run_squall};
use serde_json::Value;

/// Pins a run of `office/storm`, applies `change` to the repro and returns the new file's path.
fn write_edited_repro(dir: &TempDir, change: impl Fn(&mut Value)) -> String {
    let path = dir.path().join("storm.json").display().to_string();
    let run = run_squall(&format!("run office/storm --seed 4 --pin {path}"));
    assert_eq!(run.exit, 0, "{}", run.err);
    let text = std::fs::read_to_string(&path).expect("the repro was written");
    let mut value: Value = serde_json::from_str(&text).expect("valid JSON");
    change(&mut value);
    dir.write_file("changed.json", value.to_string())
}

#[test]
fn diverging_repro_reports_first_difference_and_unused_overrides() {
    let dir = TempDir::new("repro-changed");
    let path = write_edited_repro(&dir, |value| {
        let faults = value["plan"]["faults"].as_array_mut().expect("a list of faults");
        faults.remove(0);
        value["plan"]["overrides"] = serde_json::json!([
            { "from": "c1", "to": "n1", "kind": "Ask", "nth": 1, "fate": "drop" },
            { "from": "c1", "to": "n1", "kind": "Ask", "nth": 999, "fate": { "after": "2ms" } },
        ]);
    });
    let output = run_squall(&format!("run {path}"));
    assert_eq!(output.exit, 0, "{}", output.err);
    let stderr = output.err.replace(&path, "FILE");
    assert!(stderr.starts_with("squall: FILE: no longer the recorded run ("), "{stderr}");
    assert!(stderr.contains("): the first difference is at #"), "{stderr}");
    let line = "squall: FILE: no longer applies: the 999th Ask from c1 to n1 was not sent\n";
    assert!(stderr.ends_with(line), "{stderr}");
    assert_eq!(stderr.lines().count(), 2, "{stderr}");
}

#[test]
fn reported_first_difference_matches_event_logs() {
    let dir = TempDir::new("repro-first");
    let path = write_edited_repro(&dir, |value| {
        value["plan"]["faults"].as_array_mut().expect("a list of faults").remove(0);
    });
    let log = |arguments: &str| run_squall(&format!("run {arguments} --events")).out;
    let old = dir.path().join("storm.json").display().to_string();
    let (old, new) = (log(&old), log(&path));
    let events = |text: &str| -> Vec<String> {
        let lines = text.lines().filter(|line| line.trim_start().starts_with('#'));
        lines.map(String::from).collect()
    };
    let pairs = events(&old).into_iter().zip(events(&new));
    let same = pairs.take_while(|(old, new)| old == new).count();
    let stderr = run_squall(&format!("run {path}")).err;
    assert!(stderr.contains(&format!("the first difference is at #{}\n", same + 1)), "{stderr}");
}

#[test]
fn multiple_repros_print_one_line_each() {
    let dir = TempDir::new("repros");
    let path = |name: &str| dir.path().join(name).display().to_string();
    let (stale, storm) = (path("stale.json"), path("storm.json"));
    run_squall(&format!("run office/bugs/stale --seed 4 --pin {stale}"));
    run_squall(&format!("run office/storm --seed 4 --pin {storm}"));
    let output = run_squall(&format!("run {stale} {storm}"));
    assert_eq!((output.exit, output.err.as_str()), (0, ""), "{}", output.out);
    let lines: Vec<&str> = output.out.lines().collect();
    let [head, first, second] = lines.as_slice() else { panic!("{}", output.out) };
    assert_eq!(*head, "2 repros");
    assert!(first.contains("stale.json  VIOLATED as expected"), "{first}");
    assert!(second.contains("storm.json  passed"), "{second}");
    let output = run_squall(&format!("run {storm} office/quiet"));
    let want = format!("squall: {storm} is a repro: run scenarios and repros separately\n");
    assert_eq!((output.exit, output.err), (2, want));
}

#[test]
fn repro_schema_lists_expected_keys() {
    let output = run_squall("schema --repro");
    assert_eq!((output.exit, output.err.as_str()), (0, ""));
    let schema: Value = serde_json::from_str(&output.out).expect("a schema is JSON");
    for key in ["version", "squall", "signature", "sentence", "digest", "plan", "origin", "trail"] {
        assert!(schema["properties"][key].is_object(), "{key}");
    }
    let plan = &schema["$defs"]["Plan"]["properties"];
    for key in ["seed", "config", "faults", "operations", "overrides", "network_seed", "reseed"] {
        assert!(plan[key].is_object(), "{key}: {plan}");
    }
    let both = run_squall("schema office --repro");
    assert_eq!(both.exit, 2, "{}", both.out);
}

#[test]
fn repro_accepts_flat_operation_list() {
    let dir = TempDir::new("repro-list");
    let path = write_edited_repro(&dir, |value| {
        value["plan"]["operations"] = serde_json::json!([
            { "client": "c2", "at": "10ms", "operation": { "write": 7 } },
            { "client": "c1", "operation": "read" },
        ]);
    });
    let output = run_squall(&format!("run {path} --events"));
    assert_eq!(output.exit, 0, "{}", output.err);
    let requests: Vec<&str> =
        output.out.lines().filter(|line| line.contains(" invokes ")).collect();
    assert_eq!(requests.len(), 2, "{}", output.out);
    assert!(
        requests[0].contains("c1") && requests[1].contains("c2") && requests[1].contains("10.000")
    );
}

#[test]
fn byte_order_mark_is_ignored() {
    let dir = TempDir::new("repro-mark");
    let path = write_edited_repro(&dir, |_| {});
    let text = std::fs::read_to_string(&path).expect("path exists");
    let marked = dir.write_file("marked.json", format!("\u{feff}{text}"));
    assert_eq!(run_squall(&format!("run {marked}")).exit, 0);
}

#[test]
fn control_characters_in_untrusted_repro_are_sanitized() {
    let dir = TempDir::new("repro-escapes");
    let evil = "x\u{1b}]0;title\u{7}\u{1b}[31mred\u{202e}\r\nsecond";
    let is_sanitized =
        |text: &str| !text.contains(|character| "\u{1b}\u{7}\u{202e}\r".contains(character));
    for key in ["protocol", "about"] {
        let path = write_edited_repro(&dir, |value| value["plan"]["scenario"][key] = evil.into());
        for command in ["run", "explain", "shrink"] {
            let output = run_squall(&format!("{command} {path}"));
            assert!(
                is_sanitized(&output.out) && is_sanitized(&output.err),
                "{key}: {}{}",
                output.out,
                output.err
            );
        }
    }
    let path = write_edited_repro(&dir, |value| value["plan"]["name"] = evil.into());
    let output = run_squall(&format!("run {path} --events"));
    assert!(is_sanitized(&output.out) && is_sanitized(&output.err), "{}{}", output.out, output.err);
}
