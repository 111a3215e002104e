//! Tests of how shrinking and explaining spend runs, with a protocol that poses as real programs.

use super::duration::storm_end;
use super::tests::{BOOTS, plan_runner};
use super::*;
use crate::explain::{Options, RemovalResult, Scope, explain_with};
use crate::watchdog::{DEFAULT_TIMEOUT, Watchdog};
use crate::{Executor, FinishedRun};
use serde_json::Value;
use squall_engine::scenario::schema::TableDoc;
use squall_engine::scenario::{Document, ProtocolInfo, Scenario, ScenarioError};
use squall_engine::subject::{OutputPaths, Planner, RunOptions, RunOutput};
use squall_engine::units::Span;
use std::cell::Cell;

/// Overrides only `starts_programs`, like a subject that was written before `capabilities`.
struct FakePrograms;

impl Subject for FakePrograms {
    fn about(&self) -> &'static str {
        BOOTS.about()
    }

    fn page(&self) -> &'static str {
        BOOTS.page()
    }

    fn facts(&self) -> ProtocolInfo {
        BOOTS.facts()
    }

    fn typed(&self, document: &Document) -> Result<(Scenario, Value), ScenarioError> {
        BOOTS.typed(document)
    }

    fn check(&self, name: &str, plan: &Plan) -> Result<(), ScenarioError> {
        BOOTS.check(name, plan)
    }

    fn run_with(&self, plan: &Plan, options: RunOptions<'_>) -> Result<RunOutput, PlanError> {
        if let Some(dir) = plan.config["keep"].as_str() {
            return Err(PlanError(format!("saving in {dir}")));
        }
        BOOTS.run_with(plan, options)
    }

    squall_engine::forward_to_run_with!();

    fn starts_programs(&self) -> bool {
        true
    }

    fn default_config(&self) -> Value {
        BOOTS.default_config()
    }

    fn schema(&self) -> Value {
        BOOTS.schema()
    }

    fn config_keys(&self) -> TableDoc {
        BOOTS.config_keys()
    }
}

/// A plan without clients that fails at 9.1 s, when n1 boots for the third time.
fn failing_plan() -> Plan {
    let text = "
        format = 1
        faults = [
            { name = 'first', at = '3s', nodes = 'n1', crash = { down = '100ms' } },
            { name = 'spare', at = '5s', nodes = 'n2', crash = { down = '100ms' } },
            { name = 'second', at = '9s', nodes = 'n1', crash = { down = '100ms' } },
            { name = 'late', at = '12s', nodes = 'n3', crash = { down = '100ms' } },
        ]
        [scenario]
        protocol = 'boots'
        duration = '20s'
        calm = '5s'
        [cluster]
        nodes = 3";
    let document = Document::parse("boots", text).expect("the text is valid TOML");
    let planner = Planner::new(&BOOTS, document).expect("the scenario is valid");
    planner.plan(1).expect("the scenario has no `[vary]`")
}

/// Shrinks the failing plan, passing each run through `edit`. Returns the plans that were run too.
fn shrink_with(edit: fn(&mut FinishedRun)) -> (ShrinkResult, Vec<Plan>) {
    let (mut real, mut plans) = (plan_runner(), Vec::new());
    let mut run = |plan: &Plan, reader: Option<&mut dyn Reader>| {
        plans.push(plan.clone());
        let mut finished = real(plan, reader)?;
        edit(&mut finished);
        Ok(finished)
    };
    let limits = ShrinkLimits::FULL;
    let shrunk = shrink(&FakePrograms, &failing_plan(), limits, &mut run, &mut |_, _, _| {});
    (shrunk.expect("the plan fails"), plans)
}

fn fault_names(plan: &Plan) -> Vec<&str> {
    plan.faults.iter().map(|fault| fault.name.as_str()).collect()
}

#[test]
fn programs_shrink_in_few_runs_with_one_seed() {
    let (shrunk, plans) = shrink_with(|_| {});
    assert_eq!(fault_names(&shrunk.plan), ["first", "second"]);
    assert!(storm_end(&shrunk.plan) < Span::millis(200));
    assert_eq!(shrunk.plan.scenario.calm, Span::secs(5));
    assert_eq!(shrunk.ended, StopReason::Complete);
    assert_eq!(shrunk.runs, plans.len() as u64);
    assert!(shrunk.runs <= 20, "{} runs", shrunk.runs);
    assert!(plans.iter().all(|plan| plan.seed == 1 && plan.network_seed.is_none()));
    assert!(plans[1..].iter().all(|plan| storm_end(plan) < Span::secs(11)));
}

#[test]
fn shrinking_programs_keeps_the_cause() {
    let (shrunk, _) = shrink_with(|run| {
        let has_spare = fault_names(&run.plan).contains(&"spare");
        run.report.outcome.cause = Some(format!("assertion {has_spare}"));
    });
    assert_eq!(fault_names(&shrunk.plan), ["first", "spare", "second"]);
}

#[test]
fn violation_in_the_calm_keeps_the_recovery_time() {
    let (shrunk, plans) = shrink_with(|run| {
        if let Ending::Violated(violation) = &mut run.report.outcome.ending {
            violation.at = Time::ZERO + storm_end(&run.plan);
        }
    });
    assert_eq!(fault_names(&shrunk.plan), ["first", "second"]);
    assert!((Span::millis(5_900)..Span::secs(7)).contains(&storm_end(&shrunk.plan)));
    assert!(plans.iter().all(|plan| plan.scenario.calm == Span::secs(5)));
}

#[test]
fn explaining_programs_tests_faults_before_it_reseeds() {
    let (mut real, runs) = (plan_runner(), Cell::new(0));
    let mut run = |plan: &Plan, reader: Option<&mut dyn Reader>| {
        runs.set(runs.get() + 1);
        real(plan, reader)
    };
    let options =
        Options { scope: Scope::Whole, stop: &|| runs.get() >= 4, many: None, handles: None };
    let explanation =
        explain_with(&FakePrograms, &failing_plan(), None, options, &mut run, &mut |_, _, _| {})
            .expect("the plan fails");
    let results: Vec<_> = explanation.ingredients.into_iter().map(|it| it.without).collect();
    assert_eq!(results[..3], [RemovalResult::Passes, RemovalResult::Same, RemovalResult::Passes]);
    assert_eq!(explanation.moments, []);
    assert!(explanation.nearest.is_some() && runs.get() == 5);
}

#[test]
fn older_subject_finds_the_output_paths_of_one_run_in_its_config() {
    let mut executor = Executor::untimed(&FakePrograms, Watchdog::new(DEFAULT_TIMEOUT, drop));
    let plan = Plan { config: serde_json::json!({ "keep": "configured" }), ..failing_plan() };
    let is_saved_in = |executor: &mut Executor<'_>, dir: &str| {
        executor.run(plan.clone(), None).is_err_and(|error| error.0 == format!("saving in {dir}"))
    };
    let mut paths = OutputPaths::default();
    paths.keep = Some("requested".to_string());
    executor.keep_next_run();
    executor.save_next_run(paths);
    assert!(is_saved_in(&mut executor, "requested"));
    assert!(!is_saved_in(&mut executor, "requested"));
    assert!(!is_saved_in(&mut executor, "configured"));
    executor.keep_next_run();
    assert!(is_saved_in(&mut executor, "configured"));
}
