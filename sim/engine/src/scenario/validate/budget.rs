//! Validates `[budget]` and rejects explicit faults that always exceed it.
//!
//! A fault is rejected only if it could not be injected in any run.

use super::Check;
use crate::ids::NodeId;
use crate::scenario::budget::Claim;
use crate::scenario::error::ScenarioError;
use crate::scenario::fault::{Fault, Target};
use crate::scenario::tables::Nodes;
use crate::scenario::target::Word;
use crate::scenario::tree::steps;
use crate::units::Span;

impl Check<'_> {
    pub(super) fn budget(&self) -> Result<(), ScenarioError> {
        for claim in Claim::ALL {
            let Some(Nodes::Kinds(counts)) = self.scenario.budget.limit(claim) else { continue };
            for kind in counts.keys() {
                let known: Vec<&str> = self.roster.kinds().collect();
                if !known.contains(&kind.as_str()) {
                    let protocol = self.facts.protocol;
                    let message = format!("{protocol} has no node kind `{kind}`");
                    let at = steps!["budget", claim.key(), kind];
                    return self.unknown_key(&at, message, kind, &known);
                }
            }
        }
        // A plan may contain faults that exceed the budget. The run skips and reports them.
        if self.drawn_too {
            return Ok(());
        }
        (0..self.scenario.faults.len()).try_for_each(|index| self.fits(index))
    }

    /// Checks that a fault with a fixed start time stays within the budget, counting earlier faults
    /// that are still active at that time.
    fn fits(&self, index: usize) -> Result<(), ScenarioError> {
        let faults = &self.scenario.faults;
        let fault = &faults[index];
        let Some(at) = fixed(fault) else { return Ok(()) };
        for claim in fault.behaviour().claims() {
            let mut nodes = self.surely(fault);
            for (other, earlier) in faults.iter().enumerate() {
                let begun = fixed(earlier).is_some_and(|begun| (begun, other) < (at, index));
                let claims = earlier.behaviour().claims().contains(claim);
                if begun && claims && (*claim == Claim::Wiped || holds(earlier, at)) {
                    nodes.extend(self.surely(earlier));
                }
            }
            nodes.sort();
            nodes.dedup();
            if let Some(excess) = self.scenario.budget.excess(*claim, &nodes, false, &self.roster) {
                let message = format!("`{}` exceeds the budget: {excess}", fault.name);
                return self.wrong(&steps!["faults", index, "at"], message);
            }
        }
        Ok(())
    }

    /// Returns the nodes that a fault targets in every run. For a partition, these are the isolated
    /// nodes.
    fn surely(&self, fault: &Fault) -> Vec<NodeId> {
        let isolated = fault.partition.as_ref().and_then(|cut| cut.isolate.as_ref());
        let target = isolated.or(fault.nodes.as_ref());
        let mut nodes = Vec::new();
        for word in target.map_or(&[][..], Target::words) {
            match Word::parse(word, &self.roster, &self.facts.roles) {
                Some(Word::All) => nodes.extend(self.roster.servers()),
                Some(Word::Name(id)) => nodes.push(id),
                Some(Word::Kind(kind)) => {
                    nodes.extend(self.roster.members_of(kind).into_iter().flatten())
                }
                _ => {}
            }
        }
        nodes.retain(|node| !node.is_client() && !self.roster.is_spare(*node));
        nodes
    }
}

/// Returns the start time of a fault, or `None` if the time is not fixed.
fn fixed(fault: &Fault) -> Option<Span> {
    fault.at.filter(|at| at.low == at.high).map(|at| at.low)
}

/// Returns true if a fault with a fixed start time is certain to still be active at time `at`. The
/// fault must have started by then.
fn holds(fault: &Fault, at: Span) -> bool {
    let begun = fixed(fault).unwrap_or_default();
    let for_good = fault.crash.as_ref().is_some_and(|crash| crash.for_good);
    let length = fault.restart.as_ref().map(|restart| restart.down).or(fault.length());
    for_good || length.is_none_or(|length| begun + length.low > at)
}
