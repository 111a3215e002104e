//! Leaves the service idle for two hours. Each operation must then still work, on new data and
//! after a new login.

use super::planning::Planning;
use super::work::{Entry, Pass, Priority, Work};
use super::{Standalone, recovery};
use crate::compare::judge::Judge;
use crate::data::{Class, Experiment, Group, Idle, Later, Schedule, Trial, Verdict};
use crate::run::caller::SESSION;
use crate::run::script::Script;
use crate::run::waits::{LONG_WAIT, STEPS_MAX};
use squall_engine::subject::PlanError;
use squall_engine::units::Span;

/// The idle hours can take minutes, so each operation gets some further faults first.
const PRIORITY: Priority = Pass::Second.faults(6);

pub(super) fn plan(planning: &Planning) -> Vec<Work> {
    let groups =
        planning.operations().map(|name| Group::of_operation(&planning.config, name)).collect();
    let schedule = Schedule::Idle(Idle { groups, length: LONG_WAIT });
    vec![Work::Run(Entry::new(PRIORITY, Experiment::standalone(schedule)))]
}

impl Standalone for Idle {
    fn run(&self, script: &mut Script<'_, '_>, trial: &mut Trial) -> Result<(), String> {
        // These requests make the programs fetch what can expire, such as tokens and connections.
        for group in &self.groups {
            script.send_group(group);
        }
        let (start, mut steps) = (script.caller.system.now(), STEPS_MAX);
        script.caller.idle(self.length, &mut steps);
        trial.idle_time = script.caller.system.now().since(start);
        script.caller.system.log_out(SESSION);
        script.send_later_groups(&self.groups, trial);
        Ok(())
    }

    fn decide(
        &self,
        judge: &mut Judge<'_>,
        trial: &Trial,
        verdict: &mut Verdict,
    ) -> Result<(), PlanError> {
        let time = trial.idle_time.to_rounded_string();
        if trial.idle_time < self.length {
            let note = format!(
                "the programs are too busy to idle for {}; they did for {time}",
                self.length
            );
            verdict.comparison.notes.push(note);
        }
        // A rejection may be right, since credentials and dates in the scenario can expire.
        let is_broken = |later: &Later| later.has_failed() && later.reply.class == Class::Unknown;
        if !trial.later.iter().any(is_broken) {
            return Ok(());
        }
        let schedule = Schedule::Idle(Idle { length: Span::ZERO, ..self.clone() });
        let Some(reference) = judge.run_control(&judge.experiment.with_schedule(schedule))? else {
            verdict.undecided =
                Some("a program failed in the reference run of the idle period".into());
            return Ok(());
        };
        let mut pairs = trial.later.iter().zip(&reference.later);
        if let Some(index) =
            pairs.position(|(later, expected)| is_broken(later) && expected.reply.is_success())
        {
            let later = &trial.later[index];
            let sentence =
                format!("The service was idle for {time}, and {}.", later.describe_failure());
            verdict.comparison.operations.clone_from(&later.operation);
            recovery::report_request(judge, index, later, sentence, verdict)?;
        }
        Ok(())
    }
}
