//! Compares a run with the same plan without faults, to see whether those caused a failure.
//!
//! The subject does this before it reports an outage, so every command gets the same verdict.

use super::controls::Controls;
use super::new_work::{self, Confirm, LateTries};
use crate::assertions::LateFailure;
use crate::health::{Findings, Links, Suspect, Topic};
use crate::requests::Comparison;
use crate::workloads::declared::Rounds;
use squall::engine::plan::Plan;
use squall::engine::run::{Ending, Outcome};
use squall::engine::scenario::Waiver;
use squall::engine::scenario::tables::Denial;
use squall::engine::sim::StuckLink;
use squall::engine::subject::{PlanError, PlanKey, ProgramPlan};
use squall::prelude::{PropertyFailure, Span, Time};
use squall_experiments::{CONFIRMATION, without_faults};
use std::sync::Arc;

/// Extra time for a control run, to see whether a program exits even without faults. If it does,
/// the program is a job rather than a service, and the faults only made it exit early.
const JOB_ALLOWANCE: Span = Span::secs(120);
/// The shortest final window on which a stuck link becomes a violation. Shrinking cuts the calm.
const MIN_WINDOW: Span = Span::secs(10);

/// Compares a run with its control, as far as its findings require.
pub(super) fn judge(
    plan: &Plan,
    findings: &mut Findings,
    outcome: &mut Outcome,
    controls: &Controls<'_>,
    confirm: Confirm<'_>,
) -> Result<(), PlanError> {
    check_pointers(plan, findings, controls)?;
    // The workload of a control must end when that of the run did, so that both try the operations
    // on a similar state. All other suspects need a control with a longer calm.
    let is_declared = |it: &Suspect| {
        matches!(it.topic, Topic::Operation(..) | Topic::UniqueIds(_) | Topic::Durable(..))
    };
    let (declared, others): (Vec<_>, Vec<_>) = findings.suspects.drain(..).partition(is_declared);
    for (suspects, length) in
        [(declared, Span::ZERO), (others, outcome.simulated.since(Time::ZERO))]
    {
        if !suspects.is_empty() && outcome.violation().is_none() {
            judge_suspects(plan, length, suspects, findings, outcome, controls)?;
        }
    }
    let comparisons = &mut findings.annex.annex.comparisons;
    findings.rollout.judge(plan, outcome, comparisons, &|plan| controls.run_for_rollout(plan))?;
    if outcome.ending == Ending::Passed
        && findings.has_faults
        && let Some(trial) = &findings.trial
    {
        new_work::judge(plan, trial, outcome, controls, confirm)?;
    }
    if outcome.ending == Ending::Passed && findings.has_faults {
        judge_links(plan, findings, outcome, controls)?;
    }
    Ok(())
}

/// Rejects a JSON pointer that matches no successful response, with or without faults.
fn check_pointers(
    plan: &Plan,
    findings: &Findings,
    controls: &Controls<'_>,
) -> Result<(), PlanError> {
    // The few operations of a shrunk plan say nothing about the scenario.
    if findings.unmatched_pointers.is_empty() || plan.operations.is_some() {
        return Ok(());
    }
    let control = if findings.has_faults {
        &controls.run(&without_faults(plan, Span::ZERO))?
    } else {
        findings
    };
    let is_own = |key: &String| findings.unmatched_pointers.iter().any(|it| it.0 == *key);
    match control.unmatched_pointers.iter().find(|it| is_own(&it.0)) {
        Some((key, problem)) => Err(PlanError(format!("{}: {key}: {problem}", plan.name))),
        None => Ok(()),
    }
}

/// Reports the first suspect that a control of `length` confirms as the run's violation.
fn judge_suspects(
    plan: &Plan,
    length: Span,
    suspects: Vec<Suspect>,
    findings: &Findings,
    outcome: &mut Outcome,
    controls: &Controls<'_>,
) -> Result<(), PlanError> {
    let mut rounds = Rounds::default();
    for suspect in &suspects {
        match &suspect.topic {
            Topic::Operation(name, _, start) => rounds.operations.push((name.clone(), *start)),
            Topic::Durable(..) => rounds.read_backs = Some(findings.read_back_end),
            _ => {}
        }
    }
    let control = if findings.has_faults {
        &controls.run_with_rounds(&without_faults(plan, length), &rounds)?
    } else {
        findings
    };
    if let Some(excess) = &control.memory_excess {
        outcome.ending =
            Ending::Undecided(format!("without faults, {excess}; raise `limits.memory`"));
        return Ok(());
    }
    let mut late_tries = LateTries::new(plan, &rounds, controls);
    for suspect in suspects {
        let mut comparison = control.judge(&suspect.topic);
        if comparison == Comparison::Confirmed && matches!(suspect.topic, Topic::Service(_)) {
            let longer = without_faults(plan, length + JOB_ALLOWANCE);
            comparison = controls.run(&longer)?.judge(&suspect.topic);
        }
        let is_of_cluster = new_work::follows_cluster_rules(plan, findings, &suspect);
        let may_lose = !plan.checks.deny().contains(&Denial::Code(Waiver::UnreplicatedWrite));
        match comparison {
            // The rounds of new work count the members that accept the operation.
            Comparison::Confirmed
                if is_of_cluster && matches!(suspect.topic, Topic::Operation(..)) => {}
            Comparison::Confirmed if is_of_cluster && may_lose && findings.has_faults => {
                suspect.excuse_loss(outcome)
            }
            Comparison::Confirmed if control.has_rejection_of(&suspect.topic, findings) => {}
            Comparison::Confirmed if findings.has_faults && late_tries.succeed(&suspect)? => {
                suspect.excuse_delay(CONFIRMATION, outcome)
            }
            Comparison::Confirmed if findings.has_faults => {
                let stuck = findings.links.find_stuck(&control.links, plan.seed);
                suspect.confirm(&stuck, outcome);
                record_stuck(stuck, outcome);
                break;
            }
            Comparison::Inconclusive => {}
            _ => suspect.dismiss(outcome),
        }
    }
    Ok(())
}

/// Warns about the links that are stuck at the end of a run that has passed.
fn judge_links(
    plan: &Plan,
    Findings { links, working_links, .. }: &Findings,
    outcome: &mut Outcome,
    controls: &Controls<'_>,
) -> Result<(), PlanError> {
    let code = Waiver::StuckLinks;
    if plan.checks.allows(code.name()) {
        return Ok(());
    }
    if plan.checks.deny().contains(&Denial::Code(code)) {
        require_links(plan, links, outcome, controls)?;
        if outcome.ending != Ending::Passed {
            return Ok(());
        }
    }
    // A new version may use other routes than the one in the control.
    if crate::rollout::has_rollout(&plan.faults) {
        return Ok(());
    }
    // Seeds that vary their settings share no control, so they need a stronger suspicion. The
    // warnings of a candidate that the shrinker has shortened are never shown.
    if !links.is_suspicious(plan.varied.is_empty())
        || ProgramPlan(plan).has(PlanKey::OriginalDuration)
    {
        return Ok(());
    }
    // A control with another seed may fail to start, which says nothing about this run.
    let Ok(control) = shared_links(plan, controls) else { return Ok(()) };
    let mut stuck = links.find_stuck(&control, plan.seed);
    stuck.retain(|link| !working_links.contains(&[link.client.clone(), link.server.clone()]));
    if let Some((first, others)) = stuck.split_first() {
        let mut sentence = first.sentence.clone();
        sentence
            .extend(others.iter().map(|it| format!("; also `{}` to `{}`", it.client, it.server)));
        outcome.oversights.push(crate::assertions::warning(code.name(), sentence));
    }
    record_stuck(stuck, outcome);
    Ok(())
}

/// Reports a violation if a link is still stuck when the run gets `recovers_within` as extra time.
fn require_links(
    plan: &Plan,
    links: &Links,
    outcome: &mut Outcome,
    controls: &Controls<'_>,
) -> Result<(), PlanError> {
    let Some(limit) = crate::base::recovery_limit(plan) else { return Ok(()) };
    let window = plan.scenario.calm.max(MIN_WINDOW);
    if links.window >= window / 2
        && (!links.is_suspicious(true)
            || links.find_stuck(&*shared_links(plan, controls)?, plan.seed).is_empty())
    {
        return Ok(());
    }
    let calm_start = outcome.simulated.since(Time::ZERO).saturating_sub(links.window);
    let control = without_faults(plan, calm_start + limit + window);
    let longer =
        Plan { faults: plan.faults.clone(), overrides: plan.overrides.clone(), ..control.clone() };
    let mut links = controls.run(&longer)?.links;
    links.window = links.window.min(window);
    if !links.is_suspicious(true) {
        return Ok(());
    }
    let stuck = links.find_stuck(&controls.run(&control)?.links, plan.seed);
    if let Some(StuckLink { client, server, sentence, .. }) = stuck.first() {
        let sentence =
            format!("{sentence}; that lasts beyond `checks.recovers_within`, which is {limit}");
        let failure = PropertyFailure::new("stuck-link", sentence);
        LateFailure { property: "serves", cause: format!("{client} to {server}"), failure }
            .apply(outcome);
    }
    record_stuck(stuck, outcome);
    Ok(())
}

fn record_stuck(stuck: Vec<StuckLink>, outcome: &mut Outcome) {
    let mut observations = outcome.stats.observations();
    observations.stuck_links = stuck;
    outcome.stats.set_observations(&observations);
}

/// Returns the links of the control with seed 0. All plans with the same settings share that run,
/// which depends on nothing else, so no result depends on which of them came first.
fn shared_links(plan: &Plan, controls: &Controls<'_>) -> Result<Arc<Links>, PlanError> {
    let control =
        Plan { seed: 0, network_seed: None, reseed: None, ..without_faults(plan, Span::ZERO) };
    Ok(controls.run_shared(&control)?.links)
}
