//! Validates `[network]` and the link endpoints in `[[network.links]]` and in link faults.

use super::Check;
use crate::scenario::error::ScenarioError;
use crate::scenario::fault::{Ends, Target};
use crate::scenario::tables::{Link, ZoneLatencies};
use crate::scenario::target::Word;
use crate::scenario::tree::{Step, steps};

impl Check<'_> {
    /// Checks that a link fault selects its links either with `nodes` or with endpoints in its own
    /// table, but not both.
    pub(super) fn links(
        &self,
        index: usize,
        kind: &str,
        ends: Ends<'_>,
    ) -> Result<(), ScenarioError> {
        let at = steps!["faults", index, kind];
        match (&self.scenario.faults[index].nodes, ends.any()) {
            (Some(_), true) => {
                let message = format!("`{kind}` already specifies its links; remove `nodes`");
                return self.wrong_key(&steps!["faults", index, "nodes"], message);
            }
            (None, false) => return Err(self.document.missing(&steps!["faults", index], "nodes")),
            (Some(_), false) | (None, true) => {}
        }
        self.ends(&at, ends)?;
        for (key, target) in self.named_ends(ends) {
            for (position, word) in target.words().iter().enumerate() {
                let at = within(&[&at[..], &key].concat(), target, position);
                if self.word(&at, word, index)? == Word::Others {
                    return self.wrong(&at, "`others` is only valid in a partition group");
                }
            }
        }
        Ok(())
    }

    /// Checks that `between` has exactly two endpoints and is not combined with `from` or `to`.
    fn ends(&self, at: &[Step], ends: Ends<'_>) -> Result<(), ScenarioError> {
        match ends.between {
            Some(_) if ends.from.is_some() || ends.to.is_some() => {
                let message = "`between` (both directions) cannot be combined with `from` or `to`";
                self.wrong_key(&[at, &steps!["between"]].concat(), message)
            }
            Some(both) if both.len() != 2 => {
                let message = format!("`between` needs 2 endpoints, found {}", both.len());
                self.wrong(&[at, &steps!["between"]].concat(), message)
            }
            _ => Ok(()),
        }
    }

    fn named_ends<'e>(&self, ends: Ends<'e>) -> Vec<(Vec<Step>, &'e Target)> {
        let between = ends.between.into_iter().flatten().enumerate();
        let between = between.map(|(end, target)| (steps!["between", end].to_vec(), target));
        let from = ends.from.map(|target| (steps!["from"].to_vec(), target));
        let to = ends.to.map(|target| (steps!["to"].to_vec(), target));
        between.chain(from).chain(to).collect()
    }

    /// Validates the zone preset, stream settings and link overrides in `[network]`.
    pub(super) fn network(&self) -> Result<(), ScenarioError> {
        let network = &self.scenario.network;
        let zones = self.roster.zones().len();
        let three = network.zones.filter(|preset| *preset != ZoneLatencies::OneDatacentre);
        if three.is_some() && zones != 3 {
            let message =
                format!("this latency preset needs 3 zones, but `cluster.zones` has {zones}");
            return self.wrong(&steps!["network", "zones"], message);
        }
        self.streams()?;
        let links = network.links.iter().enumerate();
        links.into_iter().try_for_each(|(index, link)| self.link(index, link))
    }

    fn streams(&self) -> Result<(), ScenarioError> {
        let stream = &self.scenario.network.stream;
        if stream.session_timeout < stream.retransmit {
            let least = stream.retransmit;
            let message = format!("`session_timeout` must be at least `retransmit` ({least})");
            return self.wrong(&steps!["network", "stream", "session_timeout"], message);
        }
        Ok(())
    }

    fn link(&self, index: usize, link: &Link) -> Result<(), ScenarioError> {
        let at = steps!["network", "links", index];
        let ends = link.ends();
        self.ends(&at, ends)?;
        if ends.between.is_none() && (ends.from.is_none() || ends.to.is_none()) {
            return self.wrong(&at, "a link needs two endpoints: `between`, or `from` and `to`");
        }
        for (key, target) in self.named_ends(ends) {
            for (position, word) in target.words().iter().enumerate() {
                let at = within(&[&at[..], &key].concat(), target, position);
                match Word::parse(word, &self.roster, &self.facts.roles) {
                    Some(Word::Name(_) | Word::Kind(_) | Word::Zone(_) | Word::All) => {}
                    Some(_) => {
                        let message = format!("`{word}` is not fixed for the whole run");
                        return self.wrong(&at, message);
                    }
                    None => return Err(self.unknown_word(&at, word)),
                }
            }
        }
        Ok(())
    }
}

/// Returns the document path of the selector at `position` in a target.
fn within(at: &[Step], target: &Target, position: usize) -> Vec<Step> {
    match target {
        Target::One(_) => at.to_vec(),
        Target::Many(_) => [at, &steps![position]].concat(),
    }
}
