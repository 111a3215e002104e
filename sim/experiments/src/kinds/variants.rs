//! Tries a failed experiment again after an edit, which may have moved the point of its failure.

use super::Role;
use crate::data::{Discovery, Experiment, ExperimentResult, RecordedFailure, Request, Schedule};
use squall_config::programs::Config;
use squall_engine::plan::Plan;

/// Runs the plan of an experiment, and then its requests on every other schedule of the same kind.
/// Stops when `run` returns `None`. Returns why passes of all runs would not show a fix.
/// `field` is the cause that the repro has stored, if it has one.
pub fn vary(
    plan: &Plan,
    field: Option<&str>,
    run: &mut dyn FnMut(Plan) -> Option<ExperimentResult>,
) -> Option<String> {
    let (mut failed, config) = (Experiment::of_plan(plan)?, Config::of_plan(plan)?);
    // The cause of a difference in statuses is the experiment's name.
    let field = field.filter(|field| failed.has_field_as_cause() && *field != failed.name());
    failed.failure.get_or_insert(RecordedFailure::of_field(field));
    let doubt = run(failed.to_plan(plan))?.doubt;
    let Role::Compared(kind) = failed.schedule.role() else { return doubt };
    let mut surveys = Vec::new();
    for request in &failed.requests {
        let setup = config.list_setup(&[&request.operation]);
        let survey = Experiment {
            setup: if failed.warming.is_empty() { setup } else { failed.setup.clone() },
            requests: vec![Request { client: 0, ..request.clone() }],
            schedule: kind.survey_schedule(&failed),
            reads: Vec::new(),

            failure: None,
            ..failed.clone()
        };
        let Some(Discovery::Survey(survey)) = run(survey.to_plan(plan))?.discovery else {
            return doubt.or(Some("the steps of a request could not be listed".to_string()));
        };
        surveys.push(survey);
    }
    let variants = kind.list_variants(&failed, &surveys);
    for variant in variants.iter().filter(|variant| **variant != failed) {
        run(variant.to_plan(plan))?;
    }
    if let [Experiment { schedule: Schedule::Simultaneous, .. }] = variants[..] {
        let reason = "squall could not hold the requests where they had collided, since they have \
                      no step such as a call or a write to a file";
        return doubt.or(Some(reason.to_string()));
    }
    doubt
}
