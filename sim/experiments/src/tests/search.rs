//! Tests which experiments a search plans, in which order, and what the next search repeats.

use super::background::{CLAIM, ENQUEUE, FINISH, SHOW_JOB, pooled};
use super::services::{INCREMENT, SELECT, SHOW_COUNT, Service, UPDATE, statement};
use crate::search::results::RunResult;
use crate::{Experiment, ExperimentResult, History, Next, Search, Selection, Ticket, TimeLimit};
use serde_json::json;
use squall_engine::plan::Plan;
use squall_engine::units::Span;
use std::collections::BTreeSet;
use std::time::Duration;

fn service() -> Service {
    Service::new(&[SELECT, UPDATE], SHOW_COUNT)
        .with("add", json!({ "http": "POST /add" }), &[SELECT, INCREMENT])
        .with("bump", json!({ "http": "POST /bump" }), &[INCREMENT])
}

pub(super) fn start(service: &Service, selection: Selection, history: History) -> Search {
    Search::new(&service.plan(), selection, history).unwrap()
}

/// Runs an experiment, and returns it. Each takes a second.
fn finish(search: &mut Search, service: &Service, (ticket, plan): (Ticket, Plan)) -> Experiment {
    let trial = service.perform(&plan, None);
    let (violation, comparison, result) = if trial.is_interrupted {
        (Some("crash".to_string()), Default::default(), ExperimentResult::without_verdict(&trial))
    } else {
        let verdict = service.judge(&plan);
        (verdict.failure.map(|failure| failure.cause), verdict.comparison, verdict.result)
    };
    let run = RunResult { has_passed: violation.is_none(), violation, comparison, result };
    search.record_result(ticket, run, Duration::from_secs(1));
    Experiment::of_plan(&plan).unwrap()
}

fn with_left(seconds: u64) -> Option<TimeLimit> {
    Some(TimeLimit { total: Duration::from_secs(600), left: Duration::from_secs(seconds) })
}

/// Runs the first pass of a test that has all its time left.
pub(super) fn run_first_pass(service: &Service) -> (Search, Vec<Experiment>) {
    let (mut search, mut tried) =
        (start(service, Selection::default(), History::default()), Vec::new());
    while search.covered().first_pass.runs.done < search.covered().first_pass.runs.planned {
        assert_eq!(search.peek(with_left(600)), Next::Experiment);
        let next = search.start_next(with_left(600)).unwrap();
        tried.push(finish(&mut search, service, next));
    }
    (search, tried)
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
            && let Some(next) = search.start_next(None)
        {
            running.push(next);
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
    experiment.schedule.name().key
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
fn each_write_gets_a_fault_before_any_gets_a_second_and_workers_come_first() {
    let add = statement("INSERT INTO counts", INCREMENT.run);
    let service = worker(None).with("add", json!({ "http": "POST /add" }), &[add]);
    let (_, mut tried) = run_first_pass(&service);
    tried.retain(|experiment| kind_of(experiment) == "faults");
    let names = Vec::from_iter(tried.iter().take(4).map(Experiment::name));
    assert_eq!(names, ["write", "add", "write", "add"]);
    assert_eq!(
        json!(tried[0].schedule)["fault"]["at"]["shape"]["shape"],
        "update jobs set running"
    );
}

#[test]
fn faults_do_not_wait_for_the_surveys_of_a_large_api() {
    let mut service = Service::new(&[INCREMENT], SHOW_COUNT);
    for name in ["a", "b", "c", "d", "e", "f", "g", "h", "i"] {
        service = service.with(name, json!({ "http": format!("POST /{name}") }), &[INCREMENT]);
    }
    service.config["compare"]["ignore"] = json!(["*+*"]);
    let (_, tried) = run_first_pass(&service);
    let first_fault = tried.iter().position(|experiment| kind_of(experiment) == "faults");
    let last_survey = tried.iter().rposition(|experiment| kind_of(experiment) == "surveys");
    assert!(first_fault.unwrap() < last_survey.unwrap(), "{first_fault:?}, {last_survey:?}");
}

#[test]
fn faults_get_their_share_of_the_first_pass_and_long_runs_follow_it() {
    let (search, tried) = run_first_pass(&service());
    let mut kinds = Vec::from_iter(tried.iter().map(kind_of));
    kinds.retain(|kind| *kind != "surveys");
    let faults = kinds[10..30].iter().filter(|kind| **kind == "faults").count();
    assert!((8..=10).contains(&faults) && !kinds.contains(&"idle_periods"), "{kinds:?}");
    assert_eq!(search.peek(with_left(600)), Next::Seed);
}

#[test]
fn unfinished_first_pass_leaves_the_last_tenth_to_seeds() {
    let mut search = start(&service(), Selection::default(), History::default());
    run(&mut search, &service(), 1, 3);
    assert_eq!([61, 60].map(|left| search.peek(with_left(left))), [Next::Experiment, Next::Seed]);
}

fn worker(retry: Option<Span>) -> Service {
    let mut service = Service::new(&[ENQUEUE], SHOW_JOB).with_job(&[CLAIM, FINISH], retry);
    // A single node has no background steps.
    service.replicas = 2;
    service
}

#[test]
fn unconfirmed_violation_is_listed_and_comes_first_in_the_next_search() {
    let (search, _) = run_first_pass(&worker(None));
    assert!(search.unconfirmed().map(|violation| &violation.key.reason).eq(["stuck"]));
    let mut history: History = serde_json::from_value(json!(search.history())).unwrap();
    assert!(history.unconfirmed.len() > 1);
    // A kill before the reply has left a partial effect.
    history.findings.clear();
    // A confirmed violation stands for the others with its key, but a recovery does not.
    for (retry, remaining) in [(None, 0), (Some(Span::secs(3_600)), history.unconfirmed.len() - 1)]
    {
        let mut service = worker(retry);
        service.config["programs"]["web"]["command"] = json!(["web", "2"]);
        let mut search = start(&service, Selection::default(), history.clone());
        let next = search.start_next(with_left(600)).unwrap();
        assert_eq!(search.unconfirmed().count(), 1, "an abandoned run confirms nothing");
        finish(&mut search, &service, next);
        assert_eq!(
            (search.history().findings.len(), search.history().unconfirmed.len()),
            (1, remaining)
        );
    }
}

#[test]
fn fault_that_has_crashed_a_service_leaves_the_first_pass() {
    let show = statement("SELECT count", |data, handler| {
        data.has_crashed |= data.last_kill.is_some();
        (SHOW_COUNT.run)(data, handler);
    });
    let service = Service::new(&[INCREMENT, INCREMENT, INCREMENT], show);
    let count_kills = |tried: &[Experiment]| {
        let faults = tried.iter().map(|experiment| json!(experiment.schedule)["fault"].clone());
        faults.filter(|fault| fault["cuts"] == false && fault["at"]["call"].is_number()).count()
    };
    let (mut search, first) = run_first_pass(&service);
    let later = run(&mut search, &service, 1, usize::MAX);
    assert_eq!([count_kills(&first), count_kills(&later)], [1, 2]);
}

#[test]
fn finding_of_a_burst_is_repeated() {
    let (search, _) = run_first_pass(&pooled::<false>());
    let mut next = start(&pooled::<false>(), Selection::default(), search.history());
    assert!(next.has_repetitions() && next.invalid_findings() == 0);
    assert_eq!(kind_of(&run(&mut next, &pooled::<false>(), 1, 1)[0]), "bursts");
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
fn new_build_covers_nothing_and_continues_after_its_first_pass() {
    let select = statement("SELECT 1 FROM counts", SELECT.run);
    let increment = statement("UPDATE counts", INCREMENT.run);
    let mut service = Service::new(&[select, select, select, increment], SHOW_COUNT);
    service.has_sql = true;
    let mut search = start(&service, Selection::default(), History::default());
    let first_pass = run(&mut search, &service, 1, run_first_pass(&service).1.len());
    let old = run(&mut search, &service, 1, 7);
    service.config["programs"]["web"]["command"] = json!(["web", "2"]);
    let mut search = start(&service, Selection::default(), search.history());
    assert_eq!(search.covered().total().done, 0);
    assert_eq!(to_set(&run(&mut search, &service, 1, first_pass.len())), to_set(&first_pass));
    let new = run(&mut search, &service, 1, usize::MAX);
    for kind in ["holds", "faults"] {
        let of_kind = new.iter().filter(|experiment| kind_of(experiment) == kind);
        let was_tried = Vec::from_iter(of_kind.map(|experiment| old.contains(experiment)));
        assert!(
            was_tried.is_sorted() && !was_tried[0] && was_tried.contains(&true),
            "{kind}: {was_tried:?}"
        );
    }
}
