//! Golden tests that record the digest of every scenario for a few seeds.
//!
//! A digest in `golden.txt` must only change intentionally. Regenerate the file with
//! `UPDATE_EXPECT=1 cargo test -p squall-tests golden`. This test executes many runs per thread,
//! and `.ci/run` compares the digests with runs in separate processes.

use expect_test::expect_file;
use squall::Catalogue;
use squall::engine::digest::Digest;
use squall::engine::event::Event;
use squall::engine::plan::Plan;
use squall::engine::run::{Ending, Outcome};
use squall::engine::scenario::Document;
use squall::engine::scenario::tables::{Consistency, Isolation, Limits};
use squall::engine::subject::Planner;
use squall::engine::trace::{Reader, Scene};
use squall_scenarios::catalogue;

/// The seeds used for every scenario. Long scenarios use only the first seed.
const SEEDS: [u64; 3] = [0, 7, 42];

fn planner<'a>(catalogue: &'a Catalogue, name: &str) -> Planner<'a> {
    let (name, text) = catalogue.text(name).expect("scenario is in the catalogue");
    let document = Document::parse(name, text).expect("a scenario is TOML");
    let protocol = document.protocol().expect("a scenario names its protocol");
    let subject = catalogue.subject(protocol).expect("its protocol is in the catalogue");
    Planner::new(subject, document).unwrap_or_else(|error| panic!("{error}"))
}

fn run(planner: &Planner<'_>, plan: &Plan, reader: Option<&mut dyn Reader>) -> Outcome {
    planner.subject().run(plan, reader).expect("a valid plan").outcome
}

/// Returns true if the scenario's event limit is above the default.
fn is_long(planner: &Planner<'_>) -> bool {
    let plan = planner.plan(SEEDS[0]).expect("every seed has a valid plan");
    plan.limits.events > Limits::default().events
}

/// Returns the digest stored in `golden.txt` for a scenario and seed.
fn recorded(name: &str, seed: u64) -> Option<String> {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/all/golden.txt");
    let all = std::fs::read_to_string(path).expect("golden.txt exists");
    let run = format!("{name} {seed} ");
    all.lines().find_map(|line| line.strip_prefix(&run).map(str::to_string))
}

/// Returns the digest of a run with an observer attached and all monitors disabled.
///
/// If that digest differs from the recorded one, returns the digest with monitors enabled instead.
/// The two may differ only if a monitor ends the run early with a violation.
fn watched(planner: &Planner<'_>, plan: &Plan, name: &str) -> Digest {
    let mut unseen = plan.clone();
    unseen.checks.always = Some(Vec::new());
    unseen.checks.eventually = Some(Vec::new());
    unseen.checks.sometimes.clear();
    unseen.checks.consistency = Some(Consistency::None);
    unseen.checks.isolation = Some(Isolation::None);
    let read = |plan| {
        let mut reader = Curious(0);
        let outcome = run(planner, plan, Some(&mut reader));
        assert!(reader.0 > 0, "expected at least one node view in {name}");
        outcome
    };
    let digest = read(&unseen).digest;
    if recorded(name, plan.seed) == Some(digest.to_string()) {
        return digest;
    }
    let seen = read(plan);
    let is_violated = matches!(seen.ending, Ending::Violated(_));
    assert!(is_violated || seen.digest == digest, "monitors change the digest of {name}");
    seen.digest
}

/// Returns the digests of the scenarios at `indices`, one line per seed. One seed runs with an
/// observer, to check that observing a run does not change it.
fn digests(places: impl Iterator<Item = usize>) -> Vec<(usize, String)> {
    let catalogue = catalogue();
    let scenarios: Vec<&str> = catalogue.scenarios().map(|(name, _)| name).collect();
    let lines = |place: usize| {
        let name = scenarios[place];
        let planner = planner(&catalogue, name);
        let seeds = if is_long(&planner) { 1 } else { SEEDS.len() };
        let line = |seed| {
            let plan = planner.plan(seed).expect("every seed has a valid plan");
            let digest = match seed == SEEDS[1] {
                true => watched(&planner, &plan, name),
                false => run(&planner, &plan, None).digest,
            };
            format!("{name} {seed} {digest}\n")
        };
        (place, SEEDS[..seeds].iter().copied().map(line).collect())
    };
    places.take_while(|place| *place < scenarios.len()).map(lines).collect()
}

#[test]
fn digests_are_as_recorded() {
    let mut found = std::thread::scope(|scope| {
        let threads = [0, 1].map(|first| scope.spawn(move || digests((first..).step_by(2))));
        threads.map(|thread| thread.join().expect("every run ends")).concat()
    });
    found.sort();
    let lines: String = found.into_iter().map(|(_, lines)| lines).collect();
    expect_file!["golden.txt"].assert_eq(&lines);
}

/// An observer that requests the node's view at every event and counts the views.
struct Curious(u64);

impl Reader for Curious {
    fn event(&mut self, event: &Event, scene: &dyn Scene) {
        let shown = event.place.filter(|place| !place.is_client());
        self.0 += u64::from(shown.and_then(|place| scene.view(place)).is_some());
    }
}
