//! Performs the task of a run: its experiment or its check of new work, and the comparison of
//! replicas.

use super::{Role, replicas};
use crate::compare::masks::Masks;
use crate::data::{Call, Experiment, Extension, Schedule, Trial, WorkProfile, WorkReport};
use crate::run::caller::Caller;
use crate::run::script::{DEFAULT_WAIT, Script, ScriptCaller};
use crate::run::system::System;
use squall_config::programs::Config;
use squall_engine::units::Span;
use std::cell::Cell;
use std::sync::Arc;

/// Gives the probes of a seed other keys and unique values than its workload has used.
const SKIPPED_KEYS: u32 = 500;

/// What a run does after its workload.
pub struct Task {
    pub config: Config,
    pub experiment: Option<Experiment>,
    /// The result of [`crate::learn_replica_fields`], if replicas are to be compared.
    pub replica_fields: Option<Masks>,
    /// The result of [`crate::learn_profile`], if the run ends with rounds of new work.
    pub profile: Option<Arc<WorkProfile>>,
    /// Whether a seed waits for the violations of those rounds to end.
    pub confirms_work: bool,
    pub clients: u32,
    pub keys: u32,
    pub recovers_within: Span,
}

impl Task {
    fn to_script<'a, 'c>(
        &self,
        caller: &'a mut ScriptCaller<'c>,
        experiment: &'a Experiment,
    ) -> Script<'a, 'c> {
        let Task { recovers_within, clients, .. } = *self;
        let extra = if experiment.has_fault { recovers_within } else { Span::ZERO };
        let wait = self.config.compare.wait.unwrap_or(DEFAULT_WAIT) + extra;
        let confirms_work = self.confirms_work || experiment.extension == Some(Extension::Work);
        let round_calls = Default::default();
        Script { caller, experiment, wait, recovers_within, clients, confirms_work, round_calls }
    }

    /// Sends rounds that are as concurrent as the run's clients, if the task has a profile.
    fn check_work(&self, script: &mut Script<'_, '_>, timeout: Span) -> Option<WorkReport> {
        let profile = self.profile.as_ref()?;
        Some(
            profile
                .check(script, timeout, &|script| profile.run_round(script, self.clients as usize)),
        )
    }
}

pub fn run_script(task: &Task, system: &mut dyn System) -> Trial {
    let records = system.workload_calls();
    let mut trial = Trial { profile: task.profile.clone(), ..Trial::default() };
    if task.experiment.is_none() {
        let mut caller: ScriptCaller<'_> = Caller::new(&mut *system, &task.config);
        caller.keys = task.keys + SKIPPED_KEYS;
        let without_requests = Experiment::standalone(Schedule::Survey);
        let mut script = task.to_script(&mut caller, &without_requests);
        trial.work = task.check_work(&mut script, task.recovers_within);
    }
    let mut caller: ScriptCaller<'_> = Caller::new(system, &task.config);
    caller.records = records;
    caller.keys = task.keys;
    caller.sends_distinct_texts =
        task.experiment.as_ref().is_some_and(Experiment::sends_distinct_texts);
    if let Some(experiment) = &task.experiment {
        if experiment.waits_after_boot() {
            caller.wait(task.config.compare.wait.unwrap_or(DEFAULT_WAIT));
        }
        let mut script = task.to_script(&mut caller, experiment);
        let result = match experiment.schedule.role() {
            Role::Reference(variation) => variation.run(&mut script, &mut trial),
            Role::Compared(kind) => {
                let duration = Cell::new(Span::ZERO);
                let perform = |caller: &mut ScriptCaller<'_>, calls: &[Call]| {
                    let started = caller.system.now();
                    let performance = kind.perform(caller, calls);
                    duration.set(caller.system.now() - started);
                    performance
                };
                let result = script.run(&perform, &mut trial);
                trial.duration = duration.get();
                trial.work = task.check_work(&mut script, Span::ZERO);
                result
            }
            Role::Standalone(kind) => kind.run(&mut script, &mut trial),
        };
        trial.setup_error = result.err();
        let server =
            experiment.requests.first().map(|request| task.config.server_kind(&request.operation));
        trial.go_server = server.and_then(|kind| caller.system.find_go_server(kind));
    }
    if let Some(masks) = &task.replica_fields {
        trial.replicas = replicas::compare(&mut caller, masks, task.recovers_within);
    }
    Trial { is_interrupted: !caller.system.can_continue(), arguments: caller.arguments, ..trial }
}
