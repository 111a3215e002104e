//! Runs protocols whose nodes are programs, as the subjects of a command line.

use crate::config::Config;
use crate::doctor;
use crate::machine::Run;
use crate::maelstrom::Stage;
use serde_json::Value;
use squall::engine::plan::Plan;
use squall::engine::run::{Ending, Outcome};
use squall::engine::scenario::Roster;
use squall::engine::scenario::protocol_info::PANIC;
use squall::engine::scenario::schema::{KeyDoc, TableDoc};
use squall::engine::scenario::tables::Consistency;
use squall::engine::scenario::{Document, ProtocolInfo, Scenario, ScenarioError};
use squall::engine::sim::ProtocolWarning;
use squall::engine::subject::{
    Finding, PlanError, ProtocolSubject, RunOptions, RunOutput, Subject,
};
use squall::prelude::*;
use std::path::Path;

/// A protocol whose nodes are programs.
pub(crate) trait Holds: Protocol {
    /// What its nodes run.
    fn programs(config: &Self::Config) -> Config;

    /// The paths of a configuration.
    fn paths<'c>(config: &'c mut Self::Config, beside: &Path) -> Vec<&'c mut String>;

    /// What a run has beside its nodes.
    fn stage(plan: &Plan, _: &Self::Config) -> Stage {
        Stage::new(plan, &crate::maelstrom::Config::default())
    }

    /// Why a scenario cannot be run with these programs, if it cannot.
    fn misfit(scenario: &Scenario, config: &Self::Config) -> Option<String>;

    /// Says what the author of a scenario did not.
    fn complete(scenario: &mut Scenario, config: &Self::Config) {
        let _ = (scenario, config);
    }

    /// The tables within `[config]`, with their keys.
    fn tables() -> Vec<(&'static str, TableDoc)> {
        Vec::new()
    }
}

/// Runs programs within a machine of their own.
pub(crate) struct Machine<P>(pub(crate) ProtocolSubject<P>);

/// A retried write can take effect twice, and the history then shows what looks like a bug of the
/// server.
fn retry_warning(outcome: &Outcome) -> Option<ProtocolWarning> {
    let Ending::Violated(violation) = &outcome.ending else { return None };
    if outcome.stats.retries == 0 || Consistency::from_name(&violation.property).is_none() {
        return None;
    }
    let sentence = "clients retried operations, which take effect twice unless the server \
                    deduplicates them; `workload.retry.attempts = 1` rules that out";
    Some(ProtocolWarning {
        reason: "retried-operations".to_string(),
        sentence: sentence.to_string(),
        event: violation.event,
        at: violation.at,
        times: 1,
    })
}

impl<P: Holds> Subject for Machine<P> {
    fn about(&self) -> &'static str {
        self.0.about()
    }

    fn page(&self) -> &'static str {
        self.0.page()
    }

    fn facts(&self) -> ProtocolInfo {
        self.0.facts()
    }

    fn typed(&self, document: &Document) -> Result<(Scenario, Value), ScenarioError> {
        let (mut scenario, config) = self.0.typed(document)?;
        let wrong = |message: String| ScenarioError {
            name: document.name().to_string(),
            position: None,
            message,
            help: None,
        };
        let mut config: P::Config = serde_json::from_value(config).expect("it was just written");
        if let Some(message) = P::misfit(&scenario, &config) {
            return Err(wrong(message));
        }
        P::complete(&mut scenario, &config);
        // Defaults go into the plan, so that a stored plan without them keeps its run.
        scenario.checks.wait_for_ready.get_or_insert(true);
        scenario.budget.at_least.get_or_insert(1);
        // A path is that from here, or else from the scenario, wherever the plan is run again.
        let beside = Path::new(document.name()).parent().unwrap_or(Path::new(""));
        for path in P::paths(&mut config, beside) {
            let there = beside.join(&*path);
            let from = match !Path::new(path).exists() && there.exists() {
                true => &there,
                false => Path::new(path),
            };
            let whole = std::path::absolute(from).map_err(|error| wrong(error.to_string()))?;
            *path = whole.to_string_lossy().into_owned();
        }
        let config = serde_json::to_value(config).expect("a configuration is plain data");
        Ok((scenario, config))
    }

    fn check(&self, name: &str, plan: &Plan) -> Result<(), ScenarioError> {
        self.0.check(name, plan)?;
        let config = serde_json::from_value(plan.config.clone()).expect("it has been checked");
        let programs = P::programs(&config).programs;
        let runs = |kind: &&str| programs.get(*kind).is_some_and(|it| !it.command.is_empty());
        let roster = Roster::new(&plan.cluster, &[]);
        let Some(kind) = roster.kinds().find(|kind| !runs(kind)) else { return Ok(()) };
        let message = format!("plan.config: the nodes of the kind `{kind}` have no command");
        Err(ScenarioError { name: name.to_string(), position: None, message, help: None })
    }

    fn check_as_scenario(&self, name: &str, plan: &Plan) -> Result<(), ScenarioError> {
        self.0.check_as_scenario(name, plan)?;
        let config = serde_json::from_value(plan.config.clone()).expect("it has been checked");
        let Some(message) = P::misfit(&plan.as_scenario(), &config) else { return Ok(()) };
        Err(ScenarioError { name: name.to_string(), position: None, message, help: None })
    }

    fn shrinkable_keys(&self) -> &'static [&'static str] {
        self.0.shrinkable_keys()
    }

    fn run_with(&self, plan: &Plan, options: RunOptions<'_>) -> Result<RunOutput, PlanError> {
        let config = serde_json::from_value(plan.config.clone());
        let config: P::Config =
            config.map_err(|error| PlanError(format!("plan.config: {error}")))?;
        let _begun = Run::begin(plan, &P::programs(&config), P::stage(plan, &config))?;
        let held = Run::current();
        let mut output = self.0.run_with(plan, options)?;
        if let Some(problem) = held.malformed.take() {
            return Err(PlanError(format!("{}, seed {}: {problem}", plan.name, plan.seed)));
        }
        let outcome = &mut output.report.outcome;
        if matches!(&outcome.ending, Ending::Violated(violation) if violation.property == "runs") {
            outcome.cause = held.cause.take();
        }
        // All Rust code in this run is squall's, also where the panic is located in a library.
        if let Ending::Violated(violation) = &outcome.ending {
            assert!(violation.property != PANIC.name, "{}", violation.sentence);
        }
        outcome.reproducible = held.doubts().is_empty();
        let doubt = |sentence: String| ProtocolWarning {
            reason: "not-repeatable".to_string(),
            sentence,
            event: EventId::BEGINNING,
            at: Time::ZERO,
            times: 1,
        };
        outcome.oversights.extend(held.doubts().into_iter().map(doubt));
        outcome.oversights.extend(retry_warning(outcome));
        Ok(output)
    }

    squall::engine::forward_to_run_with!();

    fn starts_programs(&self) -> bool {
        true
    }

    fn default_config(&self) -> Value {
        self.0.default_config()
    }

    fn schema(&self) -> Value {
        self.0.schema()
    }

    fn config_keys(&self) -> TableDoc {
        let mut doc = self.0.config_keys();
        for (name, inner) in P::tables() {
            let keys = inner.keys.into_iter();
            doc.keys.extend(keys.map(|key| KeyDoc { name: format!("{name}.{}", key.name), ..key }));
        }
        doc
    }

    fn cost(&self, events: u64) -> u64 {
        // A node takes as long to start as some hundred events, and each of those as long as many
        // of a protocol that runs within this process.
        (events + 400) * 25
    }

    fn findings(&self) -> Vec<Finding> {
        doctor::findings()
    }
}
