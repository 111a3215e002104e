//! Tests of the shrunk repros in `scenarios/regressions`, each of which must produce its expected
//! result.

use crate::cli::desk::say;
use serde_json::Value;
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_engine::subject::Subject;
use squall_scenarios::catalogue;
use std::fs;
use std::path::{Path, PathBuf};

fn repros() -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios/regressions");
    let entries = fs::read_dir(folder).expect("regressions directory is readable");
    let mut paths: Vec<PathBuf> =
        entries.map(|entry| entry.expect("entry is readable").path()).collect();
    paths.sort();
    paths
}

#[test]
fn every_regression_does_what_it_says() {
    let repros = repros();
    assert!(repros.len() >= 13, "{repros:?}");
    for path in repros {
        let said = say(&catalogue(), &format!("run {}", path.display()));
        assert_eq!((said.exit, said.err.as_str()), (0, ""), "{}: {}", path.display(), said.out);
        assert!(said.out.contains("VIOLATED as expected"), "{}: {}", path.display(), said.out);
    }
}

/// The `[config]` keys that plant a bug, each with the value that disables the bug. The first key
/// found in a repro is used.
const CURES: [(&str, &str); 3] =
    [("bug", "\"none\""), ("expiry", "\"monotonic\""), ("fencing", "true")];

/// Returns the repro with its bug disabled. Also clears the original scenario, which still has the
/// bug.
fn cured(text: &str, path: &Path) -> String {
    // A lease needs fencing regardless of its clock, whereas Redlock needs the monotonic clock.
    let is_lease = text.contains("\"algorithm\": \"lease\"");
    let wanted = |(key, _): &&(&str, &str)| {
        text.contains(&format!("\"{key}\": ")) && !(is_lease && *key == "expiry")
    };
    let cure = CURES.iter().find(wanted);
    let (key, value) = cure.unwrap_or_else(|| panic!("{} plants no bug", path.display()));
    let at = text.find(&format!("\"{key}\": ")).expect("key exists");
    let end = at + text[at..].find(",\n").expect("end of the value");
    let cured = format!("{}\"{key}\": {value}{}", &text[..at], &text[end..]);
    let mut repro: Value = serde_json::from_str(&cured).expect("valid JSON");
    repro["origin"]["text"] = "".into();
    repro.to_string()
}

#[test]
fn a_regression_fails_when_its_bug_is_gone() {
    for path in repros() {
        let text = fs::read_to_string(&path).expect("path is readable");
        let fixed = cured(&text, &path);
        let folder = crate::cli::desk::Folder::new("fixed");
        let fixed = folder.with("fixed.json", fixed);
        let said = say(&catalogue(), &format!("run {fixed}"));
        assert_eq!(said.exit, 1, "{}: {}", path.display(), said.out);
        assert!(said.out.contains("passed, but a violation was expected"), "{}", said.out);
    }
}

/// Maximum number of faults and operations in the shrunk run of a planted bug.
const FAULTS_MAX: usize = 3;
const OPERATIONS_MAX: usize = 5;
/// Regressions with a higher operation limit, because circuit breakers and outlier ejection count
/// requests.
const NEED_MORE: [(&str, usize); 3] = [
    ("balancing-ejects-without-limit", 60),
    ("balancing-half-open-lets-all-through", 8),
    ("balancing-one-breaker", 8),
];

#[test]
fn every_planted_bug_has_a_small_regression() {
    let names: Vec<String> = repros()
        .iter()
        .filter_map(|path| path.file_stem())
        .map(|stem| stem.to_string_lossy().into_owned())
        .collect();
    for (name, _) in catalogue().scenarios().filter(|(name, _)| name.contains("/bugs/")) {
        assert!(names.contains(&name.replace("/bugs/", "-")), "{name} has none: {names:?}");
    }
    for path in repros() {
        let (plan, _) = read(&path);
        let operations = plan.operations.iter().flatten().map(Vec::len).sum::<usize>();
        assert!(plan.faults.len() <= FAULTS_MAX, "{}: faults", path.display());
        let stem = path.file_stem().map(|stem| stem.to_string_lossy()).unwrap_or_default();
        let more = NEED_MORE.iter().find(|(name, _)| *name == stem).map(|(_, most)| *most);
        let most = more.unwrap_or(OPERATIONS_MAX);
        assert!(operations <= most, "{}: {operations} operations", path.display());
    }
}

#[test]
fn a_regression_needs_every_fault_and_operation() {
    let catalogue = catalogue();
    for path in repros() {
        let (plan, shown) = read(&path);
        let subject = catalogue.subject(&plan.scenario.protocol).expect("protocol exists");
        assert_eq!(signature(subject, &plan), shown, "{}", path.display());
        for index in 0..plan.faults.len() {
            let mut less = plan.clone();
            let fault = less.faults.remove(index);
            let found = signature(subject, &less);
            assert_ne!(found, shown, "{} without {}", path.display(), fault.name);
        }
        let lists = plan.operations.clone().unwrap_or_default();
        for (client, list) in lists.iter().enumerate() {
            for index in 0..list.len() {
                let mut less = plan.clone();
                less.operations.as_mut().expect("explicit operations")[client].remove(index);
                let found = signature(subject, &less);
                assert_ne!(found, shown, "{} without {index} of {client}", path.display());
            }
        }
    }
}

/// Returns a repro's plan and its recorded violation signature.
fn read(path: &Path) -> (Plan, Option<String>) {
    let text = fs::read_to_string(path).expect("path is readable");
    let repro: Value = serde_json::from_str(&text).expect("valid JSON");
    let plan = serde_json::from_value(repro["plan"].clone()).expect("a valid plan");
    (plan, repro["signature"].as_str().map(str::to_string))
}

/// Runs a plan and returns the signature of its violation, if any.
fn signature(subject: &dyn Subject, plan: &Plan) -> Option<String> {
    match subject.run(plan, None).expect("a valid plan").outcome.ending {
        Ending::Violated(violation) => Some(violation.signature()),
        Ending::Passed | Ending::Undecided(_) | Ending::OutOfSteps(_) => None,
    }
}
