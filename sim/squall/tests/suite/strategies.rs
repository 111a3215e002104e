//! Tests of the proptest strategies that generate and shrink plans, faults and workloads. The test
//! runner uses a fixed seed.

use proptest::strategy::Strategy;
use proptest::test_runner::{Config, RngAlgorithm, TestCaseError, TestError, TestRng, TestRunner};
use squall::Check;
use squall::example::Copies;
use squall::prelude::*;

/// A scenario with crashes and pauses, none of which is needed to trigger the register's bug.
const STORM: &str = scenario! {
    [scenario] duration = "8s" calm = "1s"
    [cluster] nodes = 3 clients = 2
    [network] latency = "1ms..10ms"
    [chaos]
    crash = { every = "1s", down = "100ms..1s" }
    pause = { every = "1s", for = "100ms..500ms" }
    [workload] operations = 200
};

fn storm() -> Check {
    squall::check::<Copies>().scenario(STORM)
}

fn runner() -> TestRunner {
    let config = Config { cases: 20, failure_persistence: None, ..Config::default() };
    let generator = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    TestRunner::new_with_rng(config, generator)
}

#[test]
fn a_plan_shrinks_to_what_its_bug_needs() {
    let shrunk = runner().run(&storm().plans(), |case| case.holds());
    let Err(TestError::Fail(reason, case)) = shrunk else { panic!("no case fails: {shrunk:?}") };
    assert!(reason.message().contains("linearizable violated"), "{reason}");
    let operations: usize = case.plan().operations.iter().flatten().map(Vec::len).sum();
    assert!(case.plan().faults.is_empty() && operations <= 6, "{case:?}");
    assert!(case.holds().is_err());
}

#[test]
fn faults_and_workloads_shrink_by_themselves() {
    let most = |faults: usize| move |list: Vec<_>| check(list.len() <= faults);
    let shrunk = runner().run(&storm().faults(), most(2));
    let Err(TestError::Fail(_, faults)) = shrunk else { panic!("expected a failure: {shrunk:?}") };
    assert_eq!(faults.len(), 3);
    let shortest = faults.iter().filter_map(|fault| fault.lasts);
    assert!(shortest.clone().all(|lasts| lasts.high < Span::millis(2)), "{faults:?}");

    let asked = |lists: &Vec<Vec<_>>| lists.iter().map(Vec::len).sum::<usize>();
    let shrunk = runner().run(&storm().workloads(), |lists| check(asked(&lists) < 5));
    let Err(TestError::Fail(_, lists)) = shrunk else { panic!("expected a failure: {shrunk:?}") };
    assert_eq!(asked(&lists), 5);
}

fn check(holds: bool) -> Result<(), TestCaseError> {
    if holds { Ok(()) } else { Err(TestCaseError::fail("too many")) }
}

#[test]
fn what_one_strategy_drew_another_plan_may_have() {
    let strategy = (storm().faults(), storm().workloads(), 0..9_u64);
    let ran = runner().run(&strategy.prop_map(|drawn| drawn), |(faults, workload, seed)| {
        let case = storm().case(seed).with_faults(faults.clone()).with_workload(workload);
        let outcome = case.outcome()?;
        check(outcome.events > 0 && case.plan().faults == faults)
    });
    assert!(ran.is_ok(), "{ran:?}");
}

#[test]
fn a_plan_that_cannot_be_is_rejected() {
    let mut case = storm().case(1);
    let mut faults = case.plan().faults.clone();
    faults.truncate(1);
    faults[0].after = Some("nothing".to_string());
    faults[0].at = None;
    case = case.with_faults(faults);
    let rejected = case.holds().expect_err("`after` names a fault that does not exist");
    assert!(matches!(rejected, TestCaseError::Reject(_)), "{rejected}");
}
