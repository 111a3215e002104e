//! Judges the rounds of new writes at the end of a seed.

use super::controls::Controls;
use crate::base::{Rules, recovery_limit};
use crate::config::{Config, kind_of};
use crate::experiments::comparison;
use crate::health::{Findings, Suspect, Topic};
use crate::host::Run;
use crate::requests::Comparison;
use crate::workloads::declared::Rounds;
use squall::engine::plan::Plan;
use squall::engine::run::Outcome;
use squall::engine::scenario::tables::TimeLimit;
use squall::engine::subject::{PlanError, PlanKey, ProgramPlan};
use squall::prelude::Span;
use squall_experiments::{
    CONFIRMATION, Trial, judge_seed, seed_checks_work, with_long_waits, without_faults,
};
use std::sync::Arc;

/// Runs a seed again, with the wait for the recovery of its new work.
pub(super) type Confirm<'a> = &'a dyn Fn(&Plan) -> Result<Findings, PlanError>;

pub(super) fn is_due(plan: &Plan, config: &Config, rules: Rules) -> bool {
    rules.checks_new_work() && recovery_limit(plan).is_some() && seed_checks_work(plan, config)
}

/// Returns each client with the servers that have sent it data in a round without a symptom.
pub(super) fn list_working_links(run: &Run, trial: Option<&Trial>) -> Vec<[String; 2]> {
    if !trial.is_some_and(Trial::has_clean_round) {
        return Vec::new();
    }
    let name = |node| kind_of(node, &run.roster).to_string();
    let interceptor = run.interceptor.borrow();
    interceptor.exchanges.iter().map(|(server, client)| [*client, *server].map(name)).collect()
}

/// Returns true if a suspect is about a derived operation of a cluster that replicates its data.
/// Such a cluster can change its leader, and can lose what has not spread.
pub(super) fn follows_cluster_rules(plan: &Plan, findings: &Findings, suspect: &Suspect) -> bool {
    let (Topic::Operation(name, ..) | Topic::Durable(name, _)) = &suspect.topic else {
        return false;
    };
    let profile = findings.trial.as_ref().and_then(|trial| trial.profile.as_ref());
    profile.zip(Config::of_plan(plan)).is_some_and(|(profile, config)| {
        let (kind, is_loss) =
            (config.server_kind(name), matches!(suspect.topic, Topic::Durable(..)));
        config.operations[name].derived
            && profile.is_replicated(kind)
            && (is_loss || profile.has_leader(kind))
    })
}

/// Repeats the last tries of a run later. The default of `checks.recovers_within` is not the user's
/// promise, so a derived operation gets as long to recover as new writes do.
pub(super) struct LateTries<'a> {
    plan: &'a Plan,
    rounds: &'a Rounds,
    controls: &'a Controls<'a>,
    findings: Option<Findings>,
}

impl<'a> LateTries<'a> {
    pub(super) fn new(plan: &'a Plan, rounds: &'a Rounds, controls: &'a Controls<'a>) -> Self {
        LateTries { plan, rounds, controls, findings: None }
    }

    pub(super) fn succeed(&mut self, suspect: &Suspect) -> Result<bool, PlanError> {
        let (Topic::Operation(name, ..) | Topic::Durable(name, _)) = &suspect.topic else {
            return Ok(false);
        };
        let is_derived =
            Config::of_plan(self.plan).is_some_and(|config| config.operations[name].derived);
        // A shrunk plan stems from a confirmed failure, and its candidates must stay cheap.
        let is_shrunk = self.plan.operations.is_some();
        if !is_derived || is_shrunk || !ProgramPlan(self.plan).has(PlanKey::DefaultRecovery) {
            return Ok(false);
        }
        let findings = match self.findings.take() {
            Some(findings) => findings,
            None => self.run()?,
        };
        Ok(self.findings.insert(findings).judge(&suspect.topic) == Comparison::Confirmed)
    }

    fn run(&self) -> Result<Findings, PlanError> {
        let mut longer = with_long_waits(self.plan.clone());
        let limit = recovery_limit(self.plan).unwrap_or_default() + CONFIRMATION;
        longer.checks.recovers_within = Some(TimeLimit::Within(limit));
        let operations = self.rounds.operations.iter();
        let rounds = Rounds {
            operations: operations
                .map(|(name, start)| (name.clone(), *start + CONFIRMATION))
                .collect(),
            read_backs: self.rounds.read_backs.map(|end| end + CONFIRMATION),
            ..Rounds::default()
        };
        self.controls.run_with_rounds(&longer, &rounds)
    }
}

pub(super) fn judge(
    plan: &Plan,
    trial: &Trial,
    outcome: &mut Outcome,
    controls: &Controls<'_>,
    confirm: Confirm<'_>,
) -> Result<(), PlanError> {
    let to_trial =
        |findings: Findings| findings.trial.filter(|trial| !trial.is_interrupted).map(Arc::new);
    let rounds = Rounds { checks_work: true, ..Rounds::default() };
    let control =
        || controls.run_with_rounds(&without_faults(plan, Span::ZERO), &rounds).map(to_trial);
    let longer = || confirm(&with_long_waits(super::controls::without_outputs(plan))).map(to_trial);
    comparison::apply(plan, &judge_seed(plan, trial, &control, &longer)?, outcome);
    Ok(())
}
