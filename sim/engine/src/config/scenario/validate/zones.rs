//! Validates the zone names and members in `cluster.zones`.

use super::Validator;
use crate::base::ids::NodeId;
use crate::base::sorted::VecSet;
use crate::config::scenario::error::ScenarioError;
use crate::config::scenario::tables::Zones;
use crate::config::scenario::target::Selector;
use crate::config::scenario::tree::{PathSegment, steps};

impl Validator<'_> {
    /// Checks that every zone has a unique name and at least one node, and that every node is in
    /// exactly one zone.
    pub(super) fn validate_zones(&self) -> Result<(), ScenarioError> {
        let at = steps!["cluster", "zones"];
        match &self.scenario.cluster.zones {
            Zones::Dealt(names) => {
                for (index, name) in names.iter().enumerate() {
                    let at = steps!["cluster", "zones", index];
                    self.validate_zone_name(&at, name, false)?;
                    if names[..index].contains(name) {
                        return self.value_error(&at, format!("two zones are called `{name}`"));
                    }
                }
            }
            Zones::Named(members) => {
                for name in members.keys() {
                    self.validate_zone_name(&steps!["cluster", "zones", name], name, true)?;
                }
                self.validate_zone_members()?;
            }
        }
        for (zone, name) in self.roster.zones().iter().enumerate() {
            if self.roster.zone_members(zone).iter().all(|id| id.is_client()) {
                return self.value_error(&at, format!("the zone `{name}` has no node"));
            }
        }
        Ok(())
    }

    /// Checks that a zone's name is not ambiguous when it is used as a selector.
    fn validate_zone_name(
        &self,
        at: &[PathSegment],
        name: &str,
        is_key: bool,
    ) -> Result<(), ScenarioError> {
        let message = match Selector::parse(name, &self.roster, &self.info.roles) {
            Some(Selector::Zone(_)) if name.is_empty() => {
                "a zone name must not be empty".to_string()
            }
            Some(Selector::Zone(_)) if self.info.roles.contains(&name) => {
                format!("`{name}` is a role; choose another zone name")
            }
            Some(Selector::Zone(_)) => return Ok(()),
            _ => format!("`{name}` is reserved or already in use; choose another zone name"),
        };
        if is_key { self.key_error(at, message) } else { self.value_error(at, message) }
    }

    fn validate_zone_members(&self) -> Result<(), ScenarioError> {
        let Zones::Named(zones) = &self.scenario.cluster.zones else { return Ok(()) };
        let mut seen: VecSet<NodeId> = VecSet::new();
        for (zone, members) in zones {
            for (index, name) in members.iter().enumerate() {
                let at = steps!["cluster", "zones", zone, index];
                let Some(id) = self.roster.find(name) else {
                    return Err(self.unknown_selector_error(&at, name));
                };
                if !seen.insert(id) {
                    return self.value_error(&at, format!("`{name}` is listed in the zones twice"));
                }
            }
        }
        match self.roster.nodes().find(|node| !seen.contains(node)) {
            Some(node) => {
                let name = self.roster.name(node);
                self.value_error(&steps!["cluster", "zones"], format!("`{name}` is in no zone"))
            }
            None => Ok(()),
        }
    }
}
