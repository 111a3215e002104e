//! Leaves the service idle for two hours. Each operation must then still work, on new data and
//! after a new login.

use super::{Name, Schedule, Standalone};
use crate::caller::SESSION;
use crate::experiment::Group;
use crate::judge::Judge;
use crate::planning::{Entry, Planning, Selected, Stage};
use crate::recovery::{self, LONG_WAIT, Later, STEPS_MAX};
use crate::script::Script;
use crate::{Class, Trial, Verdict};
use serde::{Deserialize, Serialize};
use squall_engine::subject::PlanError;
use squall_engine::units::Span;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Idle {
    /// The requests that are sent before and after the idle time.
    groups: Vec<Group>,
    length: Span,
}

impl Standalone for Idle {
    fn name() -> Name {
        Name { key: "idle_periods", noun: "idle period" }
    }

    fn list(planning: &Planning<'_>, selected: &Selected<'_>) -> Vec<Entry> {
        let names = selected.writes.iter().chain(selected.reads);
        let groups = names.map(|name| Group::of_operation(&planning.config, name)).collect();
        let schedule = Schedule::Idle(Idle { groups, length: LONG_WAIT });
        let entry = Entry::new(Stage::Idle, 0, planning.new_standalone(schedule));
        Vec::from_iter(selected.is_in_shard(entry.identity()).then_some(entry))
    }

    fn groups(&self) -> Vec<&Group> {
        self.groups.iter().collect()
    }

    fn is_valid(&self) -> bool {
        self.groups.iter().all(Group::is_single)
    }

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
        let is_broken = |own: &Later| own.has_failed() && own.reply.class == Class::Unknown;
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
            pairs.position(|(own, expected)| is_broken(own) && expected.reply.is_success())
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
