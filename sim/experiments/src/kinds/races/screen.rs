//! Tries many pairs in one run, each on new data, to find those that are worth a separate run.
//! Restoring a snapshot costs far more than the requests of an experiment.
//!
//! A screen has no verdict on data. Earlier rounds leave data behind, so it can miss a race and can
//! suspect a correct pair.

use super::rounds::{Shared, Stop, screen_pair};
use crate::compare::judge::Judge;
use crate::data::{
    Discovery, Experiment, ExperimentResult, Group, Schedule, Screen, ScreenedPair, Suspect, Trial,
    Verdict,
};
use crate::kinds::Standalone;
use crate::kinds::planning::Planning;
use crate::kinds::work::{Entry, Priority, SharedResult, Work};
use crate::run::script::Script;
use squall_engine::subject::PlanError;
use std::collections::BTreeSet;

/// More pairs would save little, and their data would slow down the reads.
const PAIRS_PER_RUN: usize = 12;

pub(super) fn plan(
    planning: &Planning,
    priority: Priority,
    pairs: &[Group],
    is_thorough: bool,
) -> Vec<Work> {
    let plan_batch = |batch: &[Group]| {
        let screen = Screen { pairs: batch.to_vec(), is_thorough };
        let mut experiment = Experiment::standalone(Schedule::Screen(screen.clone()));
        experiment.reads.clone_from(&planning.observers);
        let identity = experiment.identity();
        Work::after(vec![Entry::new(priority, experiment)], move |planning| {
            let results = match planning.discoveries.get(&identity) {
                Some(Discovery::Screen(results)) if !results.is_empty() => results.clone(),
                _ => vec![ScreenedPair::default(); screen.pairs.len()],
            };
            follow_up(planning, priority, &screen, results)
        })
    };
    pairs.chunks(PAIRS_PER_RUN).map(plan_batch).collect()
}

/// Plans separate runs for the results of a screen, and another screen if it has ended early.
fn follow_up(
    planning: &mut Planning,
    priority: Priority,
    screen: &Screen,
    results: Vec<ScreenedPair>,
) -> Vec<Work> {
    let remaining = screen.pairs.get(results.len()..).unwrap_or_default();
    let mut work = plan(planning, priority, remaining, screen.is_thorough);
    for (Group { requests, .. }, ScreenedPair { suspects, is_complete, .. }) in
        screen.pairs.iter().zip(results)
    {
        if !is_complete {
            work.push(super::plan_separately(
                planning,
                priority.pass.races(super::FOLLOW_UPS),
                requests.clone(),
            ));
        }
        let all = BTreeSet::from_iter(suspects.iter().map(|suspect| suspect.key));
        for suspect in suspects {
            let is_new = planning.patterns.insert(suspect.pattern);
            let priority =
                priority.pass.races(if is_new { super::SUSPECTS } else { super::FOLLOW_UPS });
            let (pair, all) = (requests.clone(), all.clone());
            work.push(Work::after(planning.list_surveys(priority, requests), move |planning| {
                plan_confirmation(
                    super::list_separate_runs(planning, &pair, true),
                    priority,
                    &suspect,
                    &all,
                )
            }));
        }
    }
    work
}

/// Chooses the runs that confirm a suspect. Steps can differ while caches are cold, so the pair's
/// other likely runs follow, apart from those that are `suspected` themselves.
fn plan_confirmation(
    runs: Vec<Entry>,
    priority: Priority,
    suspect: &Suspect,
    suspected: &BTreeSet<u64>,
) -> Vec<Work> {
    let (exact, mut others): (Vec<_>, Vec<_>) =
        runs.into_iter().partition(|run| run.key == Some(suspect.key));
    others.retain(|run| {
        run.priority.pass <= priority.pass && run.key.is_some_and(|key| !suspected.contains(&key))
    });
    let later = if exact.is_empty() { priority } else { priority.pass.races(super::FOLLOW_UPS) };
    let shared_result = Some(SharedResult::Finding(suspect.symptom));
    let exact = exact.into_iter().map(|run| Entry { priority, shared_result, ..run });
    let others = others.into_iter().map(|run| Entry { priority: later, shared_result, ..run });
    exact.chain(others).map(Work::Run).collect()
}

impl Standalone for Screen {
    fn run(&self, script: &mut Script<'_, '_>, trial: &mut Trial) -> Result<(), String> {
        let (mut shared, results) = (Shared::new(self.is_thorough), &mut trial.screened);
        for (index, pair) in self.pairs.iter().enumerate() {
            let mut result = ScreenedPair::default();
            let is_last = index + 1 == self.pairs.len();
            let Err(stop) = screen_pair(script, pair, is_last, &mut shared, &mut result) else {
                results.push(result);
                continue;
            };
            // Earlier pairs may have caused the stop, so this one gets another screen.
            let is_repeated = index > 0 && (result.tried.is_empty() || stop == Stop::TooBusy);
            if !is_repeated {
                results.push(result);
            } else if stop == Stop::Broken {
                results[index - 1].is_complete = false;
            }
            break;
        }
        Ok(())
    }

    fn decide(
        &self,
        _: &mut Judge<'_>,
        trial: &Trial,
        verdict: &mut Verdict,
    ) -> Result<(), PlanError> {
        verdict.result = ExperimentResult::without_verdict(trial);
        Ok(())
    }
}
