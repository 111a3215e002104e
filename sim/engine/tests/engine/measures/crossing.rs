//! Tests of the evidence for a violated bound: the series, the crossing and the witnesses.

use crate::support::plan;
use squall_engine::derived::{DerivedMeasure, Formula};
use squall_engine::ids::{NodeId, Time};
use squall_engine::node::{Context, Node};
use squall_engine::protocol::{Boot, Cluster, Measure, NoClients, Protocol, Reply, Request};
use squall_engine::run::{Outcome, run_plan};
use squall_engine::scenario::bound::Unit;
use squall_engine::units::Span;

/// One node does a job every 10 ms. Jobs 100 and 101 are slow, and so are jobs 400 to 599, which
/// also fail. Job `n` is event `n + 1`.
struct Jobs;

struct Worker(u64);

impl Node for Worker {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        cx.set_timer((), Span::millis(10));
    }

    fn on_message(&mut self, _: &mut Context<'_, Self>, _: NodeId, (): ()) {}

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, (): ()) {
        self.0 += 1;
        let fails = (400..600).contains(&self.0);
        let is_slow = fails || (100..102).contains(&self.0);
        cx.count("jobs", 1);
        cx.count("errors", u64::from(fails));
        cx.count("done", u64::from(!fails));
        cx.sample("wait", if is_slow { 500_000_000 + self.0 } else { 1_000_000 });
        cx.set_timer((), Span::millis(10));
    }
}

impl Protocol for Jobs {
    const NAME: &'static str = "jobs";
    const MEASURES: &'static [Measure] = &[
        Measure { name: "jobs", about: "", unit: Unit::Number },
        Measure { name: "errors", about: "", unit: Unit::Number },
        Measure { name: "done", about: "", unit: Unit::Number },
        Measure { name: "wait", about: "", unit: Unit::Span },
    ];
    const DERIVED: &'static [DerivedMeasure] = &[
        DerivedMeasure {
            name: "error-ratio",
            about: "",
            formula: Formula::Ratio { part: "errors", whole: "jobs" },
        },
        DerivedMeasure { name: "done-rate", about: "", formula: Formula::PerSecond("done") },
    ];
    type Config = ();
    type Node = Worker;
    type Model = NoClients;

    fn node((): &(), _: Boot) -> Worker {
        Worker(0)
    }

    fn ask(request: Request<NoClients>, _: &Cluster<'_>) -> (NodeId, ()) {
        match *request.operation() {}
    }

    fn answer((): ()) -> Option<Reply<NoClients>> {
        None
    }
}

fn run_jobs(measures: &str) -> Outcome {
    let text = format!(
        "[scenario]\nduration = '10s'\ncalm = '0s'\n[cluster]\nnodes = 1\n[measures]\n{measures}"
    );
    let (plan, config) = plan::<Jobs>(&text, 1);
    run_plan::<Jobs>(&plan, config)
}

/// Asserts the end of the violation message, and the jobs that are its witnesses.
#[track_caller]
fn assert_crossing(measures: &str, ending: &str, jobs: &[u64]) {
    let outcome = run_jobs(measures);
    let violation = outcome.violation().expect("the bound is violated");
    assert!(violation.sentence.ends_with(ending), "{}", violation.sentence);
    let witnesses: Vec<u64> = violation.witnesses.iter().map(|event| event.0 - 1).collect();
    assert_eq!(witnesses, jobs);
    assert_eq!(violation.event.0, outcome.events);
}

#[test]
fn count_crosses_its_maximum_at_one_increment() {
    assert_crossing("errors = { max = 10 }", "went above that at 4.1 s", &[400, 408, 409, 410]);
    assert_crossing("errors = { max = 0 }", "went above that at 4 s", &[400]);
}

#[test]
fn count_below_its_minimum_has_no_crossing() {
    assert_crossing("errors = { min = 201 }", "never reached that", &[400, 597, 598, 599]);
    assert_eq!(run_jobs("errors = { min = 201 }").bound_series.expect("a series").crossing, None);
}

#[test]
fn extreme_of_distribution_crosses_at_first_offending_sample() {
    assert_crossing("wait = { max = '100ms' }", "went above that at 1 s", &[599, 100]);
    assert_crossing("wait = { min = '2ms' }", "went below that at 10 ms", &[1]);
}

#[test]
fn quantile_crosses_at_start_of_worst_stretch() {
    assert_crossing("wait = { p99 = '100ms' }", "above that from about 4 s to 6 s", &[599, 400]);
}

#[test]
fn ratio_and_rate_cross_at_start_of_worst_stretch() {
    assert_crossing("error-ratio = { max = '5%' }", "from about 4 s to 6 s", &[400]);
    assert_crossing("done-rate = { min = '90/s' }", "below that from about 4 s to 6 s", &[400]);
}

#[test]
fn rate_that_is_always_too_low_has_no_witness() {
    assert_crossing("done-rate = { min = '200/s' }", "from the start to the end", &[]);
}

#[test]
fn value_has_enough_digits_to_differ_from_bound() {
    let outcome = run_jobs("wait = { max = '500ms' }");
    let message = &outcome.violation().expect("a violation").sentence;
    assert!(message.starts_with("the greatest wait is 500.001 ms; it must be at most 500 ms"));
}

#[test]
fn series_covers_run_and_survives_serialization() {
    let outcome = run_jobs("errors = { max = 10 }");
    let series = outcome.bound_series.as_ref().expect("a series");
    assert_eq!((series.points.len(), series.points[0].from), (50, Time::ZERO));
    assert!(series.points.windows(2).all(|pair| pair[0].until == pair[1].from));
    assert_eq!((series.points[49].until, series.points[49].value), (series.until, Some(200)));
    let json = serde_json::to_string(&outcome).expect("an outcome is serializable");
    assert_eq!(serde_json::from_str::<Outcome>(&json).expect("valid JSON"), outcome);
}

#[test]
fn satisfied_bound_has_no_series_and_keeps_digest() {
    let (satisfied, violated) = (run_jobs("errors = { max = 200 }"), run_jobs("errors.max = 1"));
    assert_eq!(satisfied.bound_series, None);
    assert_eq!([satisfied.digest, violated.digest], [run_jobs("").digest; 2]);
}
