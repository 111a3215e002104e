//! Sends a request alone, to find the reads that it changes and the points at which it can be held
//! or disturbed.

use super::Standalone;
use crate::compare::judge::Judge;
use crate::data::{Discovery, Survey, Trial, Variation, Verdict};
use crate::run::script::Script;
use crate::run::system::Watch;
use squall_engine::subject::PlanError;
use std::collections::BTreeSet;

pub(super) struct RequestSurvey;

impl Standalone for RequestSurvey {
    fn run(&self, script: &mut Script<'_, '_>, trial: &mut Trial) -> Result<(), String> {
        let watch = Watch { lists_files: true, ..Watch::default() };
        script.send_requests(&|caller, calls| caller.send_in_turn(calls, watch.clone()), trial)?;
        script.observe(trial);
        Ok(())
    }

    fn decide(
        &self,
        judge: &mut Judge<'_>,
        trial: &Trial,
        verdict: &mut Verdict,
    ) -> Result<(), PlanError> {
        let (reply, mut changed) = (&trial.replies[&0], BTreeSet::new());
        if judge.experiment.requests[0].succeeds && !reply.is_success() {
            let (request, status) = (&reply.request, reply.describe_status());
            verdict.undecided = Some(format!("`{request}` now gets {status} on its own"));
        }
        let mut settling_time = None;
        if reply.is_success() && !trial.state.is_empty() {
            judge.learn(&[], &Variation::Later)?;
            changed = judge.list_changed(trial)?;
            let request = &judge.experiment.requests[0];
            // The plain body of an update can repeat the values of the creation.
            if !request.is_plain() || request.is_typical(&judge.config) {
                let settling = judge.watch_settling(trial)?;
                changed.extend(settling.reads);
                settling_time = settling.time;
                verdict.comparison.notes.extend(settling.notes);
            }
        }
        if trial.go_server.is_some_and(|server| !server.has_race_detector) {
            let kind = judge.config.server_kind(&judge.experiment.requests[0].operation);
            let note = format!(
                "build `{kind}` with `go build -race` to also find the races that use no lock"
            );
            verdict.comparison.notes.push(note);
        }
        let (class, has_go_server) = (reply.class, trial.go_server.is_some());
        let survey = Survey {
            class,
            changed,
            has_go_server,
            settling_time,
            ..Survey::of_steps(&trial.steps)
        };
        verdict.result.discovery = Some(Discovery::Survey(survey));
        Ok(())
    }
}
