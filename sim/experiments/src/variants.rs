//! Tries a failed experiment again after an edit, which may have moved the point of its failure.

use crate::Experiment;
use crate::experiment::Request;
use crate::kinds::Role;
use crate::recorded_failure::RecordedFailure;
use squall_config::programs::Config;
use squall_engine::plan::Plan;

/// Runs the plan of an experiment, and then its requests on every other schedule of the same kind.
/// Stops when `run` returns `None`.
/// `field` is the cause that the repro has stored, if it has one.
pub fn vary(
    plan: &Plan,
    field: Option<&str>,
    run: &mut dyn FnMut(Plan) -> Option<crate::ExperimentResult>,
) -> Option<()> {
    let (mut own, config) = (Experiment::of_plan(plan)?, Config::of_plan(plan)?);
    // The cause of a difference in statuses is the experiment's name.
    let field = field.filter(|field| !own.is_revised() && *field != own.name());
    own.failure.get_or_insert(RecordedFailure::of_field(field));
    run(own.to_plan(plan))?;
    let Role::Experiment(kind) = own.schedule.role() else { return Some(()) };
    let mut surveys = Vec::new();
    for request in &own.requests {
        let survey = Experiment {
            setup: config.list_setup(&[&request.operation]),
            requests: vec![Request { client: 0, ..request.clone() }],
            schedule: kind.survey_schedule(&own),
            reads: Vec::new(),
            reads_late: false,
            failure: None,
            ..own.clone()
        };
        surveys.push(run(survey.to_plan(plan))?.survey?);
    }
    for variant in kind.list_variants(&own, &surveys) {
        if variant != own {
            run(variant.to_plan(plan))?;
        }
    }
    Some(())
}
