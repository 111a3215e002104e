//! Shrinking passes that simplify settings.
//!
//! Invariant: settings that a property may depend on are never changed. These are `[checks]`,
//! `[budget]`, `[disk]`, `[limits]`, zones, client timeouts and retries, and every `[config]` key
//! that the protocol does not declare shrinkable.

use super::Shrinker;
use serde_json::Value;
use squall_engine::plan::Plan;
use squall_engine::subject::{PlanKey, ProgramPlan};
use squall_engine::violation_class::depends_on_load;

impl Shrinker<'_, '_> {
    /// Removes metric bounds that hold only for the full-length run, except those of the violated
    /// metric. Otherwise the shrunk repro would still fail after its bug is fixed.
    pub(super) fn remove_load_bounds(&mut self) {
        let Some(violation) = self.violation() else { return };
        let facts = self.subject.facts();
        let mut candidate = self.best.clone();
        let expect = &self.best.scenario.expect;
        let expected: Vec<&str> = expect.iter().flat_map(|expect| expect.properties()).collect();
        candidate.measures.retain(|name, bounds| {
            // Keep the bounds of metrics listed in `expect`, because `expect` may only name metrics
            // that have bounds.
            *name == violation.property
                || expected.contains(&name.as_str())
                || (bounds.after.is_none() && !depends_on_load(name, bounds, &facts))
        });
        self.try_without_reseeding(candidate);
    }

    /// Tries resetting the clocks, removing spare nodes, and restoring the default of every
    /// shrinkable key.
    pub(super) fn restore_default_settings(&mut self) {
        self.current_pass = "configuration";
        let resets: [fn(&mut Plan); 2] =
            [|plan| plan.clocks = plan.clocks.synchronized(), |plan| plan.cluster.spares = 0];
        for reset in resets {
            let mut candidate = self.best.clone();
            reset(&mut candidate);
            self.try_candidate(candidate);
        }
        let defaults = self.subject.default_config();
        for key in self.subject.shrinkable_keys() {
            let default = defaults.get(key);
            if self.best.config.get(key) != default
                && !self.try_candidate(with_config_value(&self.best, key, default.cloned()))
            {
                self.lower_numeric_setting(key);
            }
        }
    }

    /// Lowers every shrinkable numeric setting, even if it has its default value. A later pass
    /// restores the defaults where lowering did not help.
    pub(super) fn lower_numeric_settings(&mut self) {
        self.current_pass = "configuration";
        for key in self.subject.shrinkable_keys() {
            self.lower_numeric_setting(key);
        }
    }

    /// Lowers a numeric setting as far as possible, so that behaviour triggered every N operations
    /// needs fewer operations.
    fn lower_numeric_setting(&mut self, key: &str) {
        while let Some(number) = self.best.config.get(key).and_then(Value::as_u64) {
            let smaller = [1, number / 4, number / 2, number.saturating_sub(1)];
            let mut tried = smaller.into_iter().filter(|lower| *lower < number && *lower > 0);
            if !tried.any(|lower| {
                self.try_candidate(with_config_value(&self.best, key, Some(lower.into())))
            }) {
                return;
            }
        }
    }
}

/// Makes a run of real programs stop at its first failed assertion, which is the failure to shrink.
pub(super) fn stop_at_first_failure(plan: &Plan) -> Plan {
    let mut plan = plan.clone();
    ProgramPlan(&mut plan).remove(&[PlanKey::ContinuesAfterAssertions]);
    plan
}

fn with_config_value(plan: &Plan, key: &str, value: Option<Value>) -> Plan {
    let mut candidate = plan.clone();
    if let Some(config) = candidate.config.as_object_mut() {
        match value {
            Some(value) => config.insert(key.to_string(), value),
            None => config.remove(key),
        };
    }
    candidate
}
