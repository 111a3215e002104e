//! Validates the selectors in fault targets and partition groups.

use super::Validator;
use crate::config::scenario::error::{ScenarioError, closest_match};
use crate::config::scenario::fault::{FaultSpec, Target};
use crate::config::scenario::target::Selector;
use crate::config::scenario::tree::{PathSegment, steps};

impl Validator<'_> {
    /// Validates a target that must not select clients.
    pub(super) fn validate_node_target(
        &self,
        at: &[PathSegment],
        target: &Target,
        index: usize,
    ) -> Result<(), ScenarioError> {
        self.validate_target(at, target, index, false)
    }

    /// Validates a target. It may select clients only if `takes_clients` is true.
    pub(super) fn validate_target(
        &self,
        at: &[PathSegment],
        target: &Target,
        index: usize,
        takes_clients: bool,
    ) -> Result<(), ScenarioError> {
        if target.selectors().is_empty() {
            return self.value_error(at, "name at least one node");
        }
        for (position, text) in target.selectors().iter().enumerate() {
            let at = match target {
                Target::One(_) => at.to_vec(),
                Target::Many(_) => [at, &steps![position]].concat(),
            };
            match self.validate_selector(&at, text, index)? {
                Selector::Name(id) if id.is_client() && !takes_clients => {
                    self.value_error(
                        &at,
                        format!("`{text}` is a client, but this fault can only target nodes"),
                    )?;
                }
                Selector::Others => {
                    self.value_error(&at, "`others` is only valid in a partition group")?
                }
                Selector::Spare if !self.faults[index].behaviour().accepts_spares() => {
                    self.value_error(
                        &at,
                        "`spare` is only valid in a fault that joins or adds a node",
                    )?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Parses and validates a selector of the fault at `index`.
    pub(super) fn validate_selector<'w>(
        &self,
        at: &[PathSegment],
        text: &'w str,
        index: usize,
    ) -> Result<Selector<'w>, ScenarioError> {
        let Some(selector) = Selector::parse(text, &self.roster, &self.info.roles) else {
            return Err(self.unknown_selector_error(at, text));
        };
        match selector {
            Selector::Random(0) => {
                self.value_error(at, "the number after `random` must be at least 1")?
            }
            Selector::Random(count) if count as usize > self.roster.servers().count() => {
                let nodes = self.roster.servers().count();
                self.value_error(
                    at,
                    format!("`random {count}` exceeds the number of nodes ({nodes})"),
                )?;
            }
            Selector::Bound(name) => {
                let faults = &self.faults[..index];
                let bound: Vec<&str> = faults.iter().filter_map(|f| f.bind.as_deref()).collect();
                if !bound.contains(&name) {
                    let message = format!("no fault before this one has `bind = \"{name}\"`");
                    self.unknown_name_error(at, message, name, &bound)?;
                }
            }
            _ => {}
        }
        Ok(selector)
    }

    pub(super) fn unknown_selector_error(&self, at: &[PathSegment], text: &str) -> ScenarioError {
        let roster = &self.roster;
        let stem = text.trim_end_matches(|c: char| c.is_ascii_digit());
        let kinds: Vec<&str> =
            if self.info.has_kinds() { roster.kinds().collect() } else { vec!["n"] };
        let nodes = roster.summary();
        if stem != text && kinds.contains(&stem) {
            let help = Some(format!("there are {nodes}"));
            let message = format!("no node is called `{text}`");
            return ScenarioError { help, ..self.document.error(at, message) };
        }
        if stem != text && stem == "c" {
            let clients = match roster.client_count() {
                0 => "there are none".to_string(),
                1 => "there is c1".to_string(),
                count => format!("there are c1..c{count}"),
            };
            let message = format!("no client is called `{text}`");
            return ScenarioError { help: Some(clients), ..self.document.error(at, message) };
        }
        let roles = &self.info.roles;
        let keywords = ["all", "random 2"];
        let zones = roster.zones().iter().map(String::as_str);
        let known = roles.iter().chain(&self.info.kinds).chain(&keywords).copied().chain(zones);
        let message = format!("no node, kind or role is called `{text}`");
        let help = match closest_match(text, known) {
            Some(near) => format!("did you mean `{near}`?"),
            None if roles.is_empty() => format!("expected {nodes}, `all` or `random N`"),
            None => format!("expected {nodes}, {}, `all` or `random N`", roles.join(", ")),
        };
        ScenarioError { help: Some(help), ..self.document.error(at, message) }
    }

    /// Returns every valid selector that appears anywhere in the fault.
    pub(super) fn fault_selectors<'f>(&self, fault: &'f FaultSpec) -> Vec<Selector<'f>> {
        let parse = |text: &'f str| Selector::parse(text, &self.roster, &self.info.roles);
        fault.selectors().filter_map(parse).collect()
    }
}
