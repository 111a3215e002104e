//! Generates a plan from a scenario and a seed.

use super::config::plan::Plan;
use crate::base::misuse::blame_planner;
use crate::config::consistency::add_read_only_phases;
use crate::config::scenario::protocol_info::ProtocolInfo;
use crate::config::scenario::roster::Roster;
use crate::config::scenario::tables::Scenario;
use crate::config::scenario::{Document, ScenarioError};
use crate::faults::chaos;
use crate::faults::kinds::Chaos;
use crate::subject::Subject;
use serde_json::Value;

/// A validated scenario that can generate a plan for any seed.
pub struct Planner<'a> {
    subject: &'a dyn Subject,
    document: Document,
    facts: ProtocolInfo,
    /// The cached scenario and configuration, if the document has no `[vary]` keys.
    fixed: Option<(Scenario, Value)>,
}

impl<'a> Planner<'a> {
    /// Creates a planner after validating the document and each of its `[vary]` variations.
    ///
    /// # Errors
    /// Returns an error if the document or one of its variations is not a valid scenario for
    /// `subject`.
    pub fn new(subject: &'a dyn Subject, document: Document) -> Result<Planner<'a>, ScenarioError> {
        let variations = document.variations()?;
        let typed = subject.typed(&document)?;
        for variation in &variations {
            subject.typed(variation)?;
        }
        let fixed = variations.is_empty().then_some(typed);
        Ok(Planner { subject, document, facts: subject.facts(), fixed })
    }

    /// Returns the scenario document.
    #[must_use]
    pub fn document(&self) -> &Document {
        &self.document
    }

    /// Returns the protocol under test.
    #[must_use]
    pub fn subject(&self) -> &'a dyn Subject {
        self.subject
    }

    /// Generates the plan for `seed`.
    ///
    /// # Errors
    /// Returns an error if the values that `[vary]` chose are valid individually but not in
    /// combination.
    pub fn plan(&self, seed: u64) -> Result<Plan, ScenarioError> {
        self.plan_with_chaos(seed, &mut |_| {})
    }

    /// Like [`Planner::plan`], but `adjust` changes `[chaos]` before its faults are generated.
    ///
    /// # Errors
    /// See [`Planner::plan`].
    #[doc(hidden)]
    pub fn plan_with_chaos(
        &self,
        seed: u64,
        adjust: &mut dyn FnMut(&mut Chaos),
    ) -> Result<Plan, ScenarioError> {
        self.plan_on_scale(seed, false, adjust)
    }

    /// Like [`Planner::plan_with_chaos`], but can sample the ranges of `[vary]` on a log scale.
    ///
    /// # Errors
    /// See [`Planner::plan`].
    #[doc(hidden)]
    pub fn plan_on_scale(
        &self,
        seed: u64,
        is_log_scale: bool,
        adjust: &mut dyn FnMut(&mut Chaos),
    ) -> Result<Plan, ScenarioError> {
        let mut varied_document = None;
        let (mut scenario, config, mut varied) = match &self.fixed {
            Some((scenario, config)) => (scenario.clone(), config.clone(), Vec::new()),
            None => {
                let document = varied_document.insert(self.document.clone());
                let varied = document.vary_on_scale(seed, is_log_scale)?;
                let (scenario, config) = self.subject.typed(document)?;
                (scenario, config, varied)
            }
        };
        adjust(&mut scenario.chaos);
        if let Some(operations) = self.subject.declared_operations() {
            let document = varied_document.as_ref().unwrap_or(&self.document);
            varied.extend(operations.vary(document, &config, seed, &mut scenario));
        }
        add_read_only_phases(&mut scenario, &self.facts);
        let checks = &mut scenario.checks;
        for limit in [&mut checks.final_reads, &mut checks.recovers_within].into_iter().flatten() {
            *limit = limit.resolve_default(&scenario.workload);
        }
        let roster = Roster::new(&scenario.cluster, &self.facts.kinds);
        let name = self.document.name();
        let name = name.strip_suffix(".toml").unwrap_or(name);
        let mut storm =
            blame_planner(name, seed, || chaos::generate_faults(&scenario, &roster, seed));
        // `readiness` identifies real programs: no other nodes report it.
        if self.facts.readiness {
            let storm_end = scenario.scenario.duration.saturating_sub(scenario.scenario.calm);
            chaos::aim_crashes_at_syncs(&mut storm, storm_end, seed);
        }
        Ok(Plan::new(name, seed, scenario, config, storm, varied))
    }
}
