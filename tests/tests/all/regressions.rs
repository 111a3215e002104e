//! Tests of the shrunk repros in `scenarios/regressions`, each of which must produce its expected
//! result.

use crate::cli::harness::run_cli;
use serde_json::Value;
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_engine::subject::Subject;
use squall_explore::Executor;
use squall_explore::repro::Repro;
use squall_explore::watchdog::{DEFAULT_TIMEOUT, Watchdog};
use squall_scenarios::catalogue;
use std::fs;
use std::path::{Path, PathBuf};

fn repro_paths() -> Vec<PathBuf> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios/regressions");
    let entries = fs::read_dir(dir).expect("regressions directory is readable");
    let mut paths: Vec<PathBuf> =
        entries.map(|entry| entry.expect("entry is readable").path()).collect();
    paths.sort();
    paths
}

#[test]
fn every_regression_reproduces_expected_violation() {
    let repros = repro_paths();
    assert!(repros.len() >= 13, "{repros:?}");
    for path in repros {
        let output = run_cli(&catalogue(), &format!("run {}", path.display()));
        assert_eq!(
            (output.exit, output.err.as_str()),
            (0, ""),
            "{}: {}",
            path.display(),
            output.out
        );
        assert!(output.out.contains("VIOLATED as expected"), "{}: {}", path.display(), output.out);
    }
}

/// Pairs of a `[config]` key that can plant a bug and the value that disables that bug. If a repro
/// contains several of these keys, the first in this list is used.
const BUG_FIXES: [(&str, &str); 3] =
    [("bug", "\"none\""), ("expiry", "\"monotonic\""), ("fencing", "true")];

/// Returns the repro with its bug disabled. Also clears the original scenario, which still has the
/// bug.
fn disable_bug(text: &str, path: &Path) -> String {
    // The lease algorithm is fixed by enabling fencing, whichever clock it uses. Redlock is fixed
    // by switching to the monotonic clock.
    let is_lease = text.contains("\"algorithm\": \"lease\"");
    let applies = |(key, _): &&(&str, &str)| {
        text.contains(&format!("\"{key}\": ")) && !(is_lease && *key == "expiry")
    };
    let fix = BUG_FIXES.iter().find(applies);
    let (key, value) = fix.unwrap_or_else(|| panic!("{} plants no bug", path.display()));
    let at = text.find(&format!("\"{key}\": ")).expect("key exists");
    let end = at + text[at..].find(",\n").expect("end of the value");
    let fixed = format!("{}\"{key}\": {value}{}", &text[..at], &text[end..]);
    let mut repro: Value = serde_json::from_str(&fixed).expect("valid JSON");
    repro["origin"]["text"] = "".into();
    repro.to_string()
}

#[test]
fn expected_violation_disappears_when_bug_is_disabled() {
    for path in repro_paths() {
        let text = fs::read_to_string(&path).expect("path is readable");
        let fixed = disable_bug(&text, &path);
        let dir = crate::cli::harness::TempDir::new("fixed");
        let fixed = dir.write_file("fixed.json", fixed);
        let output = run_cli(&catalogue(), &format!("run {fixed}"));
        assert_eq!(output.exit, 1, "{}: {}", path.display(), output.out);
        assert!(output.out.contains("passed, but a violation was expected"), "{}", output.out);
    }
}

/// Fixing a bug changes the run, but makes its repro stale only if a fault can no longer begin.
#[test]
fn repros_hold_as_tests_when_bug_is_disabled() {
    let catalogue = catalogue();
    let mut problems = Vec::new();
    for path in repro_paths() {
        let text = fs::read_to_string(&path).expect("path is readable");
        let repro = Repro::parse(&disable_bug(&text, &path)).expect("the repro is valid");
        let subject = catalogue.subject(&repro.plan.scenario.protocol).expect("protocol exists");
        let mut executor = Executor::untimed(subject, Watchdog::new(DEFAULT_TIMEOUT, drop));
        let test = executor.test_repro(&repro).expect("the plan is valid");
        let failure = test.delayed_failure.and_then(|run| run.signature());
        let messages = test.unexercised.into_iter().chain(failure);
        problems.extend(messages.map(|message| format!("{}: {message}", path.display())));
    }
    // This crash is pinned to a step of the node that the fixed protocol never takes.
    let stale = "outbox-key-after-effect.json: die-paying did not begin";
    assert!(matches!(&problems[..], [only] if only.contains(stale)), "{problems:#?}");
}

#[test]
fn repros_of_released_versions_are_tests() {
    use squall_protocols::{raft::Raft, two_phase_commit::TwoPhaseCommit};
    for release in squall_tests::workspace::RELEASES {
        let path = |file: &str| format!("released/{release}/{file}");
        squall::check::<Raft>().repro(path("shrunk.json")).finds("linearizable/stale-read");
        squall::check::<TwoPhaseCommit>().repro(path("pinned.json")).finds("atomicity");
    }
}

/// Maximum number of faults and operations in the shrunk run of a planted bug.
const FAULTS_MAX: usize = 3;
const OPERATIONS_MAX: usize = 5;
/// Regressions that are allowed more operations. Circuit breakers and outlier ejection act only
/// after a certain number of requests.
const OPERATION_LIMIT_OVERRIDES: [(&str, usize); 3] = [
    ("balancing-ejects-without-limit", 60),
    ("balancing-half-open-lets-all-through", 8),
    ("balancing-one-breaker", 8),
];

#[test]
fn every_planted_bug_has_a_small_regression() {
    let names: Vec<String> = repro_paths()
        .iter()
        .filter_map(|path| path.file_stem())
        .map(|stem| stem.to_string_lossy().into_owned())
        .collect();
    for (name, _) in catalogue().scenarios().filter(|(name, _)| name.contains("/bugs/")) {
        assert!(names.contains(&name.replace("/bugs/", "-")), "{name} has none: {names:?}");
    }
    for path in repro_paths() {
        let (plan, _) = read_repro(&path);
        let operations = plan.operations.iter().flatten().map(Vec::len).sum::<usize>();
        assert!(plan.faults.len() <= FAULTS_MAX, "{}: faults", path.display());
        let stem = path.file_stem().map(|stem| stem.to_string_lossy()).unwrap_or_default();
        let custom_limit = OPERATION_LIMIT_OVERRIDES
            .iter()
            .find(|(name, _)| *name == stem)
            .map(|(_, limit)| *limit);
        let limit = custom_limit.unwrap_or(OPERATIONS_MAX);
        assert!(operations <= limit, "{}: {operations} operations", path.display());
    }
}

#[test]
fn regressions_have_no_redundant_faults_or_operations() {
    let catalogue = catalogue();
    for path in repro_paths() {
        let (plan, expected) = read_repro(&path);
        let subject = catalogue.subject(&plan.scenario.protocol).expect("protocol exists");
        assert_eq!(violation_signature(subject, &plan), expected, "{}", path.display());
        for index in 0..plan.faults.len() {
            let mut reduced = plan.clone();
            let fault = reduced.faults.remove(index);
            let found = violation_signature(subject, &reduced);
            assert_ne!(found, expected, "{} without {}", path.display(), fault.name);
        }
        let lists = plan.operations.clone().unwrap_or_default();
        for (client, list) in lists.iter().enumerate() {
            for index in 0..list.len() {
                let mut reduced = plan.clone();
                reduced.operations.as_mut().expect("explicit operations")[client].remove(index);
                let found = violation_signature(subject, &reduced);
                assert_ne!(found, expected, "{} without {index} of {client}", path.display());
            }
        }
    }
}

/// Returns a repro's plan and its recorded violation signature.
fn read_repro(path: &Path) -> (Plan, Option<String>) {
    let text = fs::read_to_string(path).expect("path is readable");
    let repro: Value = serde_json::from_str(&text).expect("valid JSON");
    let plan = serde_json::from_value(repro["plan"].clone()).expect("a valid plan");
    (plan, repro["signature"].as_str().map(str::to_string))
}

/// Runs a plan and returns the signature of its violation, if any.
fn violation_signature(subject: &dyn Subject, plan: &Plan) -> Option<String> {
    match subject.run(plan, None).expect("a valid plan").outcome.ending {
        Ending::Violated(violation) => Some(violation.signature()),
        Ending::Passed | Ending::Undecided(_) | Ending::OutOfSteps(_) => None,
    }
}
