//! End-to-end tests of `squall shrink`. The result must be small, fail in the same way, and contain
//! no unnecessary faults or operations.

use super::desk::{Folder, say, squall};
use super::office::catalogue;
use serde_json::Value;
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_engine::subject::Subject;

/// Shrinks a run of the `office` protocol and returns the repro's path and contents.
fn shrunk(folder: &Folder, arguments: &str) -> (String, Value) {
    let path = folder.path().join("small.json").display().to_string();
    let said = squall(&format!("shrink {arguments} --out {path}"));
    assert_eq!((said.exit, said.err), (0, format!("repro written to {path}\n")), "{}", said.out);
    let text = std::fs::read_to_string(&path).expect("the repro was written");
    (path, serde_json::from_str(&text).expect("valid JSON"))
}

fn signature(subject: &dyn Subject, plan: &Plan) -> String {
    match subject.run(plan, None).expect("a valid plan").outcome.ending {
        Ending::Violated(violation) => violation.signature(),
        Ending::Passed | Ending::Undecided(_) | Ending::OutOfSteps(_) => "none".to_string(),
    }
}

#[test]
fn a_shrunk_repro_fails_in_the_same_way_and_needs_every_fault_and_operation() {
    let folder = Folder::new("shrink");
    let (path, repro) = shrunk(&folder, "office/bugs/stale --seed 4");
    let again = squall(&format!("run {path}"));
    assert_eq!((again.exit, again.err.as_str()), (0, ""), "{}", again.out);
    assert!(again.out.contains("VIOLATED as expected: linearizable"), "{}", again.out);
    let catalogue = catalogue();
    let subject = catalogue.subject("office").expect("protocol exists");
    let plan: Plan = serde_json::from_value(repro["plan"].clone()).expect("a plan");
    let wanted = repro["signature"].as_str().expect("a signature");
    assert_eq!(signature(subject, &plan), wanted);
    let lists = plan.operations.clone().expect("explicit operations");
    let count: usize = lists.iter().map(Vec::len).sum();
    assert!((2..=3).contains(&count), "{lists:?}");
    for (client, list) in lists.iter().enumerate() {
        for index in 0..list.len() {
            let mut less = plan.clone();
            less.operations.as_mut().expect("explicit operations")[client].remove(index);
            assert_ne!(signature(subject, &less), wanted, "without {client} {index}");
        }
    }
    for index in 0..plan.faults.len() {
        let mut less = plan.clone();
        less.faults.remove(index);
        assert_ne!(signature(subject, &less), wanted, "without {index}");
    }
}

#[test]
fn faults_that_do_nothing_for_it_are_left_out() {
    let folder = Folder::new("shrink-storm");
    let set = "--set scenario.expect.violated=linearizable --set config.bug=stale";
    let (_, repro) = shrunk(&folder, &format!("office/storm --seed 4 {set}"));
    assert_eq!(repro["plan"]["faults"], serde_json::json!([]));
    assert_eq!(repro["origin"]["scenario"], "office/storm");
    assert_eq!(repro["origin"]["sets"].as_array().map(Vec::len), Some(2));
}

#[test]
fn shrinking_says_what_it_came_to_and_what_to_do_next() {
    let folder = Folder::new("shrink-words");
    let path = folder.path().join("small.json").display().to_string();
    let said = squall(&format!("shrink office/bugs/stale --seed 4 --out {path}"));
    assert!(said.out.starts_with("seed 4 · office/bugs/stale · "), "{}", said.out);
    for word in ["SHRUNK linearizable/", "before        after", "operations", "fingerprint "] {
        assert!(said.out.contains(word), "{word}: {}", said.out);
    }
    let commands = format!(
        "again   squall run {path}\nwatch   squall replay {path}\nwhy     squall explain {path}\n"
    );
    assert!(said.out.ends_with(&commands), "{}", said.out);
    let json = squall(&format!("shrink {path} --json --out {path}"));
    let value: Value = serde_json::from_str(&json.out).expect("a single JSON object");
    assert_eq!((&value["kind"], &value["version"]), (&"shrink".into(), &1.into()));
    assert_eq!(value["before"]["operations"], value["after"]["operations"]);
    assert_eq!(value["repro"], path.as_str());
}

#[test]
fn what_cannot_be_shrunk_is_told_in_a_line() {
    let check = |arguments: &str, want: &str| {
        let said = squall(arguments);
        assert_eq!((said.exit, said.err.trim_end()), (2, want), "{}", said.out);
    };
    check(
        "shrink office/quiet --seed 4",
        "squall: office/quiet: nothing to shrink: no property was violated (passed)",
    );
    check(
        "shrink office/quiet",
        "squall: office/quiet is a scenario: add --seed N to choose a run",
    );
    check("shrink office/* --seed 1", "squall: office/* matches several scenarios; name one");
    check(
        "shrink office/bugs/stale --seed 4 --out a.toml",
        "squall: --out a.toml: a repro must be a .json file",
    );
    check(
        "shrink ./none.json",
        "squall: cannot read ./none.json: no such file; \
         `squall shrink NAME --seed N --out ./none.json` writes one",
    );
    check(
        "shrink ./none.json --seed 4",
        "squall: ./none.json is a repro, which already fixes the run: leave out --seed",
    );
}

/// Exceeding a bound by one write is a different failure from exceeding it by many writes.
#[test]
fn a_count_that_was_far_too_high_stays_so() {
    let folder = Folder::new("shrink-count");
    let run = "office/quiet --seed 4 --set measures.writes.max=3";
    let ran: Value = serde_json::from_str(&squall(&format!("run {run} --json")).out).expect("JSON");
    let before = ran["measures"]["writes"]["count"].as_u64().expect("a count");
    assert!(before >= 8, "{before}");
    let (_, repro) = shrunk(&folder, run);
    let sentence = repro["sentence"].as_str().expect("a violation message");
    let after = sentence.strip_prefix("writes is ").and_then(|told| told.split(';').next());
    let after: u64 = after.expect("a count").parse().expect("a number");
    assert!(after * 2 > before && after <= before, "{sentence}; before, it was {before}");
    assert!(sentence.ends_with("; it must be at most 3"), "{sentence}");
    assert_eq!(repro["plan"]["measures"]["writes"]["max"], 3);
}

/// Returns the output of `shrink --json` for a run of a built-in protocol.
fn shipped(folder: &Folder, run: &str) -> Value {
    let path = folder.path().join("small.json");
    let command = format!("shrink {run} --json --out {}", path.display());
    serde_json::from_str(&say(&squall_scenarios::catalogue(), &command).out).expect("JSON")
}

/// This bug is rare. It needs a read just before the first fault, two seconds before the violation.
#[test]
fn a_rare_bug_among_thousands_of_operations_is_left_with_a_few() {
    let told = shipped(&Folder::new("shrink-rare"), "raft/bugs/count-stale-acks --seed 4");
    let operations = |when: &str| told[when]["operations"].as_u64().expect("a number");
    assert!(operations("before") > 3_000 && operations("after") <= 5, "{told}");
    assert_eq!(told["complete"], true);
}

#[test]
fn a_pinned_run_shrinks_as_its_seed_does_unless_it_was_edited() {
    let folder = Folder::new("shrink-pinned");
    let run = "raft/bugs/no-fsync-before-ack --seed 3";
    let path = folder.path().join("pinned.json").display().to_string();
    say(&squall_scenarios::catalogue(), &format!("run {run} --pin {path}"));
    let of_seed = shipped(&folder, run);
    assert_eq!(shipped(&folder, &path), of_seed);

    let text = std::fs::read_to_string(&path).expect("repro was written");
    let mut edited: Value = serde_json::from_str(&text).expect("valid JSON");
    for fault in edited["plan"]["faults"].as_array_mut().expect("a list") {
        fault["name"] = format!("mine-{}", fault["name"].as_str().expect("a name")).into();
    }
    shipped(&folder, &folder.with("edited.json", edited.to_string()));
    let small = std::fs::read_to_string(folder.path().join("small.json")).expect("file was written");
    assert!(small.contains("\"mine-"), "{small}");
}
