//! Validates `[workload]` and its phases.

use super::Validator;
use crate::config::scenario::error::ScenarioError;
use crate::config::scenario::tree::{PathSegment, steps};
use std::collections::BTreeMap;

impl Validator<'_> {
    pub(super) fn validate_workload(&self) -> Result<(), ScenarioError> {
        let workload = &self.scenario.workload;
        self.validate_mix(&steps!["workload", "mix"], &workload.mix)?;
        (0..workload.phases.len()).try_for_each(|index| self.validate_phase(index))
    }

    fn validate_mix(
        &self,
        at: &[PathSegment],
        mix: &BTreeMap<String, u32>,
    ) -> Result<(), ScenarioError> {
        let known: Vec<&str> = self.info.operations.iter().map(|kind| kind.name).collect();
        for name in mix.keys() {
            if !known.contains(&name.as_str()) {
                let model = self.info.model;
                let message = if known.is_empty() {
                    format!("{} has no operations to mix", self.info.protocol)
                } else {
                    format!("the model `{model}` has no operation `{name}`")
                };
                return self.unknown_key_error(
                    &[at, &steps![name]].concat(),
                    message,
                    name,
                    &known,
                );
            }
        }
        if !mix.is_empty() && mix.values().all(|weight| *weight == 0) {
            return self.value_error(at, "all weights are 0, so no operation can be generated");
        }
        Ok(())
    }

    fn validate_phase(&self, index: usize) -> Result<(), ScenarioError> {
        let phases = &self.scenario.workload.phases;
        let phase = &phases[index];
        let at = |key: &str| steps!["workload", "phases", index, key];
        self.validate_mix(&at("mix"), &phase.mix)?;
        if phases[..index].iter().any(|other| other.name == phase.name) {
            return self
                .value_error(&at("name"), format!("two phases are called `{}`", phase.name));
        }
        let end = phase.at + phase.lasts;
        let duration = self.scenario.scenario.duration;
        if end > duration {
            let message =
                format!("the phase `{}` ends at {end}, but the run ends at {duration}", phase.name);
            let key = if phase.at >= duration { "at" } else { "for" };
            return self.value_error(&at(key), message);
        }
        let Some(previous) = index.checked_sub(1).map(|previous| &phases[previous]) else {
            return Ok(());
        };
        let previous_end = previous.at + previous.lasts;
        if phase.at < previous_end {
            let message = format!(
                "the phase `{}` begins at {}, before `{}` ends at {previous_end}",
                phase.name, phase.at, previous.name
            );
            return self.value_error(&at("at"), message);
        }
        Ok(())
    }
}
