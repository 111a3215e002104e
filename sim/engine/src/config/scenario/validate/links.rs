//! Validates `[network]` and the link endpoints in `[[network.links]]` and in link faults.

use super::Validator;
use crate::config::scenario::error::ScenarioError;
use crate::config::scenario::fault::{LinkEndpoints, Target};
use crate::config::scenario::tables::{Link, ZoneLatencies};
use crate::config::scenario::target::Selector;
use crate::config::scenario::tree::{PathSegment, steps};

impl Validator<'_> {
    /// Checks that a link fault selects its links either with `nodes` or with endpoints in its own
    /// table, but not both.
    pub(super) fn validate_fault_links(
        &self,
        index: usize,
        kind: &str,
        ends: LinkEndpoints<'_>,
    ) -> Result<(), ScenarioError> {
        let at = steps!["faults", index, kind];
        match (&self.scenario.faults[index].nodes, ends.is_specified()) {
            (Some(_), true) => {
                let message = format!("`{kind}` already specifies its links; remove `nodes`");
                return self.key_error(&steps!["faults", index, "nodes"], message);
            }
            (None, false) => {
                return Err(self.document.missing_key_error(&steps!["faults", index], "nodes"));
            }
            (Some(_), false) | (None, true) => {}
        }
        self.validate_endpoints(&at, ends)?;
        for (key, target) in self.endpoints_with_paths(ends) {
            for (position, selector) in target.selectors().iter().enumerate() {
                let at = selector_path(&[&at[..], &key].concat(), target, position);
                if self.validate_selector(&at, selector, index)? == Selector::Others {
                    return self.value_error(&at, "`others` is only valid in a partition group");
                }
            }
        }
        Ok(())
    }

    /// Checks that `between` has exactly two endpoints and is not combined with `from` or `to`.
    fn validate_endpoints(
        &self,
        at: &[PathSegment],
        ends: LinkEndpoints<'_>,
    ) -> Result<(), ScenarioError> {
        match ends.between {
            Some(_) if ends.from.is_some() || ends.to.is_some() => {
                let message = "`between` (both directions) cannot be combined with `from` or `to`";
                self.key_error(&[at, &steps!["between"]].concat(), message)
            }
            Some(both) if both.len() != 2 => {
                let message = format!("`between` needs 2 endpoints, found {}", both.len());
                self.value_error(&[at, &steps!["between"]].concat(), message)
            }
            _ => Ok(()),
        }
    }

    fn endpoints_with_paths<'e>(
        &self,
        ends: LinkEndpoints<'e>,
    ) -> Vec<(Vec<PathSegment>, &'e Target)> {
        let between = ends.between.into_iter().flatten().enumerate();
        let between = between.map(|(end, target)| (steps!["between", end].to_vec(), target));
        let from = ends.from.map(|target| (steps!["from"].to_vec(), target));
        let to = ends.to.map(|target| (steps!["to"].to_vec(), target));
        between.chain(from).chain(to).collect()
    }

    /// Validates the zone preset, stream settings and link overrides in `[network]`.
    pub(super) fn validate_network(&self) -> Result<(), ScenarioError> {
        let network = &self.scenario.network;
        let zones = self.roster.zones().len();
        let three_zone_preset =
            network.zones.filter(|preset| *preset != ZoneLatencies::OneDatacentre);
        if three_zone_preset.is_some() && zones != 3 {
            let message =
                format!("this latency preset needs 3 zones, but `cluster.zones` has {zones}");
            return self.value_error(&steps!["network", "zones"], message);
        }
        self.validate_stream_settings()?;
        let links = network.real_links().enumerate();
        links.into_iter().try_for_each(|(index, link)| self.validate_link(index, link))
    }

    fn validate_stream_settings(&self) -> Result<(), ScenarioError> {
        let stream = &self.scenario.network.stream;
        if stream.session_timeout < stream.retransmit {
            let retransmit = stream.retransmit;
            let message = format!("`session_timeout` must be at least `retransmit` ({retransmit})");
            return self.value_error(&steps!["network", "stream", "session_timeout"], message);
        }
        Ok(())
    }

    fn validate_link(&self, index: usize, link: &Link) -> Result<(), ScenarioError> {
        let at = steps!["network", "links", index];
        let ends = link.ends();
        self.validate_endpoints(&at, ends)?;
        if ends.between.is_none() && (ends.from.is_none() || ends.to.is_none()) {
            return self
                .value_error(&at, "a link needs two endpoints: `between`, or `from` and `to`");
        }
        for (key, target) in self.endpoints_with_paths(ends) {
            for (position, selector) in target.selectors().iter().enumerate() {
                let at = selector_path(&[&at[..], &key].concat(), target, position);
                match Selector::parse(selector, &self.roster, &self.info.roles) {
                    Some(
                        Selector::Name(_) | Selector::Kind(_) | Selector::Zone(_) | Selector::All,
                    ) => {}
                    Some(_) => {
                        let message = format!("`{selector}` is not fixed for the whole run");
                        return self.value_error(&at, message);
                    }
                    None => return Err(self.unknown_selector_error(&at, selector)),
                }
            }
        }
        Ok(())
    }
}

/// Returns the document path of the selector at `position` in a target.
fn selector_path(at: &[PathSegment], target: &Target, position: usize) -> Vec<PathSegment> {
    match target {
        Target::One(_) => at.to_vec(),
        Target::Many(_) => [at, &steps![position]].concat(),
    }
}
