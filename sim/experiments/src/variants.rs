//! Tries a failed experiment again after an edit, which may have moved the point of its failure.

use crate::Experiment;
use crate::experiment::Request;
use crate::kinds::{Role, Schedule};
use crate::survey::Survey;
use squall_config::programs::Config;
use squall_engine::plan::Plan;
use squall_engine::run::Outcome;

/// Runs the plan of an experiment, and then its requests on every other schedule of the same kind.
/// Stops when `run` returns `None`.
pub fn vary(plan: &Plan, run: &mut dyn FnMut(Plan) -> Option<Outcome>) -> Option<()> {
    let (own, config) = (Experiment::of_plan(plan)?, Config::of_plan(plan)?);
    run(plan.clone())?;
    let mut surveys = Vec::new();
    for request in &own.requests {
        let survey = Experiment {
            setup: config.list_setup(&[&request.operation]),
            requests: vec![Request { client: 0, ..request.clone() }],
            schedule: Schedule::Survey,
            reads: Vec::new(),
            ..own.clone()
        };
        surveys.push(Survey::of_outcome(&run(survey.to_plan(plan))?)?);
    }
    let Role::Experiment(kind) = own.schedule.role() else { return Some(()) };
    for variant in kind.list_variants(&own, &surveys) {
        if variant != own {
            run(variant.to_plan(plan))?;
        }
    }
    Some(())
}
