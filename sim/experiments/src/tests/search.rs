//! Tests which experiments a search plans, in which order, and what the next search repeats.

use super::services::{INCREMENT, SELECT, SHOW_COUNT, Service, UPDATE};
use crate::search::RunResult;
use crate::{Experiment, History, Next, Search, Selection, Ticket};
use serde_json::json;
use squall_engine::plan::Plan;
use std::collections::BTreeSet;

fn service() -> Service {
    Service::new(&[SELECT, UPDATE], SHOW_COUNT)
        .with("add", json!({ "http": "POST /add" }), &[SELECT, INCREMENT])
        .with("bump", json!({ "http": "POST /bump" }), &[INCREMENT])
}

pub(super) fn start(service: &Service, selection: Selection, history: History) -> Search {
    Search::new(&service.plan(), selection, history).unwrap()
}

/// Runs an experiment, and returns it.
fn finish(search: &mut Search, service: &Service, (ticket, plan): (Ticket, Plan)) -> Experiment {
    let verdict = service.judge(&plan);
    let violation = verdict.failure.map(|failure| failure.cause);
    let result = RunResult {
        has_passed: violation.is_none(),
        violation,
        comparison: verdict.comparison,
        is_effective: verdict.is_effective,
        result: verdict.result,
    };
    search.record_result(ticket, &result);
    Experiment::of_plan(&plan).unwrap()
}

/// Runs at most `limit` experiments, `jobs` at a time. Those of a batch end in reverse order.
pub(super) fn run(
    search: &mut Search,
    service: &Service,
    jobs: usize,
    limit: usize,
) -> Vec<Experiment> {
    let mut finished = Vec::new();
    while finished.len() < limit {
        let mut running = Vec::new();
        while running.len() < jobs
            && let Next::Run(next) = search.start_next()
        {
            running.push(*next);
        }
        if running.is_empty() {
            break;
        }
        finished.extend(running.into_iter().rev().map(|next| finish(search, service, next)));
    }
    finished
}

fn run_all(selection: Selection, jobs: usize) -> Vec<Experiment> {
    let service = service();
    run(&mut start(&service, selection, History::default()), &service, jobs, usize::MAX)
}

fn to_set(experiments: &[Experiment]) -> BTreeSet<String> {
    experiments.iter().map(|experiment| json!(experiment).to_string()).collect()
}

pub(super) fn kind_of(experiment: &Experiment) -> &'static str {
    experiment.schedule.name().unwrap().key
}

#[test]
fn experiments_are_the_same_for_any_number_of_jobs() {
    let alone = run_all(Selection::default(), 1);
    assert_eq!(to_set(&alone).len(), alone.len());
    assert_eq!(to_set(&run_all(Selection::default(), 3)), to_set(&alone));
}

#[test]
fn shards_together_try_what_one_search_does() {
    let [first, second] = [0, 1].map(|index| {
        let mut tried = run_all(Selection { shard: Some((index, 2)), ..Selection::default() }, 1);
        tried.retain(|experiment| !["surveys", "screens"].contains(&kind_of(experiment)));
        to_set(&tried)
    });
    let mut whole = run_all(Selection::default(), 1);
    whole.retain(|experiment| !["surveys", "screens"].contains(&kind_of(experiment)));
    assert!(!first.is_empty() && !second.is_empty() && first.is_disjoint(&second));
    assert_eq!(&first | &second, to_set(&whole));
}

#[test]
fn no_kind_waits_until_another_has_finished() {
    let kinds = Vec::from_iter(run_all(Selection::default(), 1).iter().map(kind_of));
    let first = |kind| kinds.iter().position(|own| *own == kind).unwrap();
    let last = |kind| kinds.iter().rposition(|own| *own == kind).unwrap();
    for (kind, other) in [("holds", "pairs"), ("faults", "pairs"), ("faults", "holds")] {
        assert!(first(kind) < last(other), "{kinds:?}");
    }
    assert!(first("pairs") < last("surveys"), "{kinds:?}");
}

#[test]
fn only_selects_the_requests_but_not_the_reads() {
    let mut tried = run_all(Selection { only: vec!["bump".into()], ..Selection::default() }, 1);
    assert!(!json!(tried).to_string().contains("add"));
    tried.retain(|experiment| !experiment.requests.is_empty());
    let names = BTreeSet::from_iter(tried.iter().map(Experiment::name));
    assert_eq!(names, ["bump".to_string(), "bump+bump".to_string()].into());
    assert!(tried.iter().all(|experiment| experiment.reads == ["read"]));
}

#[test]
fn later_searches_repeat_only_the_findings() {
    let (service, mut history, mut tried) = (service(), History::default(), BTreeSet::new());
    let mut repetitions = 0;
    while !history.is_complete {
        let findings = to_set(&Vec::from_iter(history.findings.values().cloned()));
        let mut search = start(&service, Selection::default(), history);
        let experiments = run(&mut search, &service, 1, findings.len() + 8);
        let (repeated, new) = experiments.split_at(findings.len());
        assert_eq!(to_set(repeated), findings);
        assert!(tried.is_disjoint(&to_set(new)));
        tried.extend(to_set(new));
        repetitions += repeated.len();
        history = serde_json::from_value(json!(search.history())).unwrap();
    }
    assert!(repetitions > 0);
    assert_eq!(tried, to_set(&run_all(Selection::default(), 1)));
}

#[test]
fn search_after_a_complete_one_keeps_its_coverage_and_starts_again() {
    let service = service();
    let mut first = start(&service, Selection::default(), History::default());
    let tried = run(&mut first, &service, 1, usize::MAX);
    let mut second = start(&service, Selection::default(), first.history());
    let (covered, total) = (second.covered(), first.covered().total().planned);
    assert!(covered.is_surveyed && covered.operations.values().all(|own| own.works == Some(true)));
    assert_eq!((covered.total().done, covered.total().planned), (total, total));
    assert_eq!(to_set(&run(&mut second, &service, 1, usize::MAX)), to_set(&tried));
}

#[test]
fn new_build_covers_nothing_and_begins_with_what_was_not_tried() {
    let mut service = Service::new(&[SELECT, SELECT, SELECT, INCREMENT], SHOW_COUNT);
    let mut search = start(&service, Selection::default(), History::default());
    let old = run(&mut search, &service, 1, 8);
    assert_eq!(search.covered().total().done, 5);
    service.config["programs"]["web"]["command"] = json!(["web", "2"]);
    let mut search = start(&service, Selection::default(), search.history());
    assert_eq!(search.covered().total().done, 0);
    let new = run(&mut search, &service, 1, usize::MAX);
    for kind in ["holds", "faults"] {
        let of_kind = new.iter().filter(|experiment| kind_of(experiment) == kind);
        let was_tried = Vec::from_iter(of_kind.map(|experiment| old.contains(experiment)));
        assert!(was_tried.is_sorted() && !was_tried[0] && was_tried.contains(&true), "{kind}");
    }
}
