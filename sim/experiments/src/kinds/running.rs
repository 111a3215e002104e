//! Performs the task of a run: its experiment, and the comparison of replicas.

use super::{Role, replicas};
use crate::compare::masks::Masks;
use crate::data::{Call, Experiment, Trial};
use crate::run::caller::Caller;
use crate::run::script::{DEFAULT_WAIT, Script, ScriptCaller};
use crate::run::system::System;
use squall_config::programs::Config;
use squall_engine::units::Span;
use std::cell::Cell;

/// What a run does after its workload.
pub struct Task {
    pub config: Config,
    pub experiment: Option<Experiment>,
    /// The result of [`crate::learn_replica_fields`], if replicas are to be compared.
    pub replica_fields: Option<Masks>,
    pub keys: u32,
    pub recovers_within: Span,
}

pub fn run_script(task: &Task, system: &mut dyn System) -> Trial {
    let records = system.workload_calls();
    let mut caller: ScriptCaller<'_> = Caller::new(system, &task.config);
    caller.records = records;
    caller.keys = task.keys;
    caller.sends_distinct_texts =
        task.experiment.as_ref().is_some_and(Experiment::sends_distinct_texts);
    let mut trial = Trial::default();
    if let Some(experiment) = &task.experiment {
        let extra = if experiment.has_fault { task.recovers_within } else { Span::ZERO };
        let pause = task.config.compare.wait.unwrap_or(DEFAULT_WAIT);
        if experiment.waits_after_boot() {
            caller.wait(pause);
        }
        let wait = pause + extra;
        let recovers_within = task.recovers_within;
        let mut script = Script { caller: &mut caller, experiment, wait, recovers_within };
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
