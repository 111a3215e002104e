//! Tests of edited repros, which must still run and report how they differ from the recorded run.

use super::desk::{Folder, squall};
use serde_json::Value;

/// Pins a run of `office/storm`, applies `change` to the repro and returns the new file's path.
fn changed(folder: &Folder, change: impl Fn(&mut Value)) -> String {
    let path = folder.path().join("storm.json").display().to_string();
    let run = squall(&format!("run office/storm --seed 4 --pin {path}"));
    assert_eq!(run.exit, 0, "{}", run.err);
    let text = std::fs::read_to_string(&path).expect("the repro was written");
    let mut value: Value = serde_json::from_str(&text).expect("valid JSON");
    change(&mut value);
    folder.with("changed.json", value.to_string())
}

#[test]
fn a_repro_that_goes_another_way_says_from_which_event_on_and_what_no_longer_applies() {
    let folder = Folder::new("repro-changed");
    let path = changed(&folder, |value| {
        let faults = value["plan"]["faults"].as_array_mut().expect("a list of faults");
        faults.remove(0);
        value["plan"]["overrides"] = serde_json::json!([
            { "from": "c1", "to": "n1", "kind": "Ask", "nth": 1, "fate": "drop" },
            { "from": "c1", "to": "n1", "kind": "Ask", "nth": 999, "fate": { "after": "2ms" } },
        ]);
    });
    let said = squall(&format!("run {path}"));
    assert_eq!(said.exit, 0, "{}", said.err);
    let told = said.err.replace(&path, "FILE");
    assert!(told.starts_with("squall: FILE: no longer the recorded run ("), "{told}");
    assert!(told.contains("): the first difference is at #"), "{told}");
    let line = "squall: FILE: no longer applies: the 999th Ask from c1 to n1 was not sent\n";
    assert!(told.ends_with(line), "{told}");
    assert_eq!(told.lines().count(), 2, "{told}");
}

#[test]
fn the_first_event_that_differs_is_the_first_that_a_log_has_otherwise() {
    let folder = Folder::new("repro-first");
    let path = changed(&folder, |value| {
        value["plan"]["faults"].as_array_mut().expect("a list of faults").remove(0);
    });
    let log = |arguments: &str| squall(&format!("run {arguments} --events")).out;
    let old = folder.path().join("storm.json").display().to_string();
    let (old, new) = (log(&old), log(&path));
    let events = |text: &str| -> Vec<String> {
        let lines = text.lines().filter(|line| line.trim_start().starts_with('#'));
        lines.map(String::from).collect()
    };
    let pairs = events(&old).into_iter().zip(events(&new));
    let same = pairs.take_while(|(old, new)| old == new).count();
    let told = squall(&format!("run {path}")).err;
    assert!(told.contains(&format!("the first difference is at #{}\n", same + 1)), "{told}");
}

#[test]
fn several_repros_have_a_line_each() {
    let folder = Folder::new("repros");
    let path = |name: &str| folder.path().join(name).display().to_string();
    let (stale, storm) = (path("stale.json"), path("storm.json"));
    squall(&format!("run office/bugs/stale --seed 4 --pin {stale}"));
    squall(&format!("run office/storm --seed 4 --pin {storm}"));
    let said = squall(&format!("run {stale} {storm}"));
    assert_eq!((said.exit, said.err.as_str()), (0, ""), "{}", said.out);
    let lines: Vec<&str> = said.out.lines().collect();
    let [head, first, second] = lines.as_slice() else { panic!("{}", said.out) };
    assert_eq!(*head, "2 repros");
    assert!(first.contains("stale.json  VIOLATED as expected"), "{first}");
    assert!(second.contains("storm.json  passed"), "{second}");
    let said = squall(&format!("run {storm} office/quiet"));
    let want = format!("squall: {storm} is a repro: run scenarios and repros separately\n");
    assert_eq!((said.exit, said.err), (2, want));
}

#[test]
fn the_schema_of_repros_knows_their_keys() {
    let said = squall("schema --repro");
    assert_eq!((said.exit, said.err.as_str()), (0, ""));
    let schema: Value = serde_json::from_str(&said.out).expect("a schema is JSON");
    for key in ["version", "squall", "signature", "sentence", "digest", "plan", "origin", "trail"] {
        assert!(schema["properties"][key].is_object(), "{key}");
    }
    let plan = &schema["$defs"]["Plan"]["properties"];
    for key in ["seed", "config", "faults", "operations", "overrides", "network_seed", "reseed"] {
        assert!(plan[key].is_object(), "{key}: {plan}");
    }
    let both = squall("schema office --repro");
    assert_eq!(both.exit, 2, "{}", both.out);
}

#[test]
fn a_plain_list_of_operations_is_read_and_written() {
    let folder = Folder::new("repro-list");
    let path = changed(&folder, |value| {
        value["plan"]["operations"] = serde_json::json!([
            { "client": "c2", "at": "10ms", "operation": { "write": 7 } },
            { "client": "c1", "operation": "read" },
        ]);
    });
    let said = squall(&format!("run {path} --events"));
    assert_eq!(said.exit, 0, "{}", said.err);
    let asks: Vec<&str> = said.out.lines().filter(|line| line.contains(" asks ")).collect();
    assert_eq!(asks.len(), 2, "{}", said.out);
    assert!(asks[0].contains("c1") && asks[1].contains("c2") && asks[1].contains("10.000"));
}

#[test]
fn a_mark_before_the_text_is_no_part_of_it() {
    let folder = Folder::new("repro-mark");
    let path = changed(&folder, |_| {});
    let text = std::fs::read_to_string(&path).expect("path exists");
    let marked = folder.with("marked.json", format!("\u{feff}{text}"));
    assert_eq!(squall(&format!("run {marked}")).exit, 0);
}

#[test]
fn what_somebody_else_wrote_moves_no_cursor() {
    let folder = Folder::new("repro-escapes");
    let evil = "x\u{1b}]0;title\u{7}\u{1b}[31mred\u{202e}\r\nsecond";
    let is_text = |told: &str| !told.contains(|letter| "\u{1b}\u{7}\u{202e}\r".contains(letter));
    for key in ["protocol", "about"] {
        let path = changed(&folder, |value| value["plan"]["scenario"][key] = evil.into());
        for command in ["run", "explain", "shrink"] {
            let said = squall(&format!("{command} {path}"));
            assert!(is_text(&said.out) && is_text(&said.err), "{key}: {}{}", said.out, said.err);
        }
    }
    let path = changed(&folder, |value| value["plan"]["name"] = evil.into());
    let said = squall(&format!("run {path} --events"));
    assert!(is_text(&said.out) && is_text(&said.err), "{}{}", said.out, said.err);
}
