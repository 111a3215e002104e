//! Golden tests that record the digest of every scenario for a few seeds.
//!
//! A digest in `golden.txt` must only change intentionally. Regenerate the file with
//! `UPDATE_EXPECT=1 cargo test --workspace golden`. This test executes many runs on each
//! thread. `.ci/long golden` checks that runs in separate processes give the same digests.

use expect_test::expect_file;
use squall::engine::digest::Digest;
use squall::engine::event::Event;
use squall::engine::plan::Plan;
use squall::engine::run::{Ending, Outcome};
use squall::engine::scenario::Document;
use squall::engine::scenario::tables::{Consistency, Isolation, Limits};
use squall::engine::subject::Planner;
use squall::engine::trace::{Reader, RunState};
use squall_cli::Catalogue;
use squall_scenarios::catalogue;

/// The seeds used for every scenario. Long scenarios use only the first seed.
const SEEDS: [u64; 3] = [0, 7, 42];

fn load_planner<'a>(catalogue: &'a Catalogue, name: &str) -> Planner<'a> {
    let (name, text) = catalogue.scenario_text(name).expect("scenario is in the catalogue");
    let document = Document::parse(name, text).expect("a scenario is TOML");
    let protocol = document.protocol().expect("a scenario names its protocol");
    let subject = catalogue.subject(protocol).expect("its protocol is in the catalogue");
    Planner::new(subject, document).unwrap_or_else(|error| panic!("{error}"))
}

fn run_plan(planner: &Planner<'_>, plan: &Plan, reader: Option<&mut dyn Reader>) -> Outcome {
    planner.subject().run(plan, reader).expect("a valid plan").outcome
}

/// Returns true if the scenario's event limit is above the default.
fn is_long_scenario(planner: &Planner<'_>) -> bool {
    let plan = planner.plan(SEEDS[0]).expect("every seed has a valid plan");
    plan.limits.events > Limits::default().events
}

/// Returns the digest stored in `golden.txt` for a scenario and seed.
fn recorded_digest(name: &str, seed: u64) -> Option<String> {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/all/golden.txt");
    let all = std::fs::read_to_string(path).expect("golden.txt exists");
    let run = format!("{name} {seed} ");
    all.lines().find_map(|line| line.strip_prefix(&run).map(str::to_string))
}

/// Returns the digest of a run with an observer attached and all monitors disabled.
///
/// If that digest is not the one in `golden.txt`, reruns with monitors enabled and returns the new
/// digest. Monitors may change the digest only by ending the run early with a violation.
fn observed_digest(planner: &Planner<'_>, plan: &Plan, name: &str) -> Digest {
    let mut unmonitored = plan.clone();
    unmonitored.checks.always = Some(Vec::new());
    unmonitored.checks.eventually = Some(Vec::new());
    unmonitored.checks.sometimes.clear();
    unmonitored.checks.consistency = Some(Consistency::None);
    unmonitored.checks.isolation = Some(Isolation::None);
    let run_observed = |plan| {
        let mut reader = ViewCounter(0);
        let outcome = run_plan(planner, plan, Some(&mut reader));
        assert!(reader.0 > 0, "expected at least one node view in {name}");
        outcome
    };
    let digest = run_observed(&unmonitored).digest;
    if recorded_digest(name, plan.seed) == Some(digest.to_string()) {
        return digest;
    }
    let monitored = run_observed(plan);
    let is_violated = matches!(monitored.ending, Ending::Violated(_));
    assert!(is_violated || monitored.digest == digest, "monitors change the digest of {name}");
    monitored.digest
}

/// Returns the digests of the scenarios at `indices`, one line per seed. One seed runs with an
/// observer, to check that observing a run does not change it.
fn compute_digests(indices: impl Iterator<Item = usize>) -> Vec<(usize, String)> {
    let catalogue = catalogue();
    let scenarios: Vec<&str> = catalogue.scenarios().map(|(name, _)| name).collect();
    let lines = |index: usize| {
        let name = scenarios[index];
        let planner = load_planner(&catalogue, name);
        let seeds = if is_long_scenario(&planner) { 1 } else { SEEDS.len() };
        let line = |seed| {
            let plan = planner.plan(seed).expect("every seed has a valid plan");
            let digest = match seed == SEEDS[1] {
                true => observed_digest(&planner, &plan, name),
                false => run_plan(&planner, &plan, None).digest,
            };
            format!("{name} {seed} {digest}\n")
        };
        (index, SEEDS[..seeds].iter().copied().map(line).collect())
    };
    indices.take_while(|index| *index < scenarios.len()).map(lines).collect()
}

#[test]
fn digests_match_golden_file() {
    let mut found = std::thread::scope(|scope| {
        let threads =
            [0, 1].map(|first| scope.spawn(move || compute_digests((first..).step_by(2))));
        threads.map(|thread| thread.join().expect("every run ends")).concat()
    });
    found.sort();
    let lines: String = found.into_iter().map(|(_, lines)| lines).collect();
    expect_file!["golden.txt"].assert_eq(&lines);
}

/// An observer that requests the node's view at every event and counts the views.
struct ViewCounter(u64);

impl Reader for ViewCounter {
    fn event(&mut self, event: &Event, state: &dyn RunState) {
        let server = event.place.filter(|node| !node.is_client());
        self.0 += u64::from(server.and_then(|node| state.view(node)).is_some());
    }
}
