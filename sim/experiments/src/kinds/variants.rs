//! Tries a failed experiment again after an edit, which may have moved the point of its failure.

use super::Role;
use crate::data::{Discovery, Experiment, ExperimentResult, RecordedFailure, Request};
use squall_config::programs::Config;
use squall_engine::plan::Plan;

/// Runs the plan of an experiment, and then its requests on every other schedule of the same kind.
/// Stops when `run` returns `None`.
/// `field` is the cause that the repro has stored, if it has one.
pub fn vary(
    plan: &Plan,
    field: Option<&str>,
    run: &mut dyn FnMut(Plan) -> Option<ExperimentResult>,
) -> Option<()> {
    let (mut failed, config) = (Experiment::of_plan(plan)?, Config::of_plan(plan)?);
    // The cause of a difference in statuses is the experiment's name.
    let field = field.filter(|field| failed.has_field_as_cause() && *field != failed.name());
    failed.failure.get_or_insert(RecordedFailure::of_field(field));
    run(failed.to_plan(plan))?;
    let Role::Compared(kind) = failed.schedule.role() else { return Some(()) };
    let mut surveys = Vec::new();
    for request in &failed.requests {
        let survey = Experiment {
            setup: config.list_setup(&[&request.operation]),
            requests: vec![Request { client: 0, ..request.clone() }],
            schedule: kind.survey_schedule(&failed),
            reads: Vec::new(),

            failure: None,
            ..failed.clone()
        };
        let Discovery::Survey(survey) = run(survey.to_plan(plan))?.discovery? else { return None };
        surveys.push(survey);
    }
    for variant in kind.list_variants(&failed, &surveys) {
        if variant != failed {
            run(variant.to_plan(plan))?;
        }
    }
    Some(())
}
