//! Validates `[budget]` and rejects explicit faults that always exceed it.
//!
//! A fault is rejected only if every possible run would have to skip it.

use super::Validator;
use crate::base::ids::NodeId;
use crate::base::units::Span;
use crate::config::scenario::budget::BudgetCategory;
use crate::config::scenario::error::ScenarioError;
use crate::config::scenario::fault::{FaultSpec, KindSpec, Target};
use crate::config::scenario::tables::Nodes;
use crate::config::scenario::target::Selector;
use crate::config::scenario::tree::steps;

impl Validator<'_> {
    pub(super) fn validate_budget(&self) -> Result<(), ScenarioError> {
        let known: Vec<&str> = self.roster.kinds().collect();
        for kind in self.scenario.budget.spared_kinds() {
            // Accept any name in a plan, because shrinking may have removed the spared node.
            let is_node = self.is_plan || self.roster.find(&kind).is_some_and(|id| !id.is_client());
            if !is_node && !known.contains(&kind.as_str()) {
                let message = format!("the cluster has no node or node kind `{kind}`");
                return self.unknown_name_error(&steps!["budget", "spare"], message, &kind, &known);
            }
        }
        for claim in BudgetCategory::ALL {
            let Some(Nodes::Kinds(counts)) = self.scenario.budget.decoded_limit(claim) else {
                continue;
            };
            for kind in counts.keys() {
                if !known.contains(&kind.as_str()) {
                    let protocol = self.info.protocol;
                    let message = format!("{protocol} has no node kind `{kind}`");
                    let at = steps!["budget", claim.key(), kind];
                    return self.unknown_key_error(&at, message, kind, &known);
                }
            }
        }
        // A plan may contain faults that exceed the budget. The run skips and reports them.
        if self.is_plan {
            return Ok(());
        }
        (0..self.faults.len()).try_for_each(|index| self.check_fault_within_budget(index))
    }

    /// Checks that a fault with a fixed start time stays within the budget, counting earlier faults
    /// that are still active at that time.
    fn check_fault_within_budget(&self, index: usize) -> Result<(), ScenarioError> {
        let faults = &self.faults;
        let fault = &faults[index];
        let Some(at) = fixed_start_time(fault) else { return Ok(()) };
        for claim in fault.budget_claims() {
            let mut nodes = self.guaranteed_targets(fault);
            for (other, earlier) in faults.iter().enumerate() {
                let has_started = fixed_start_time(earlier)
                    .is_some_and(|has_started| (has_started, other) < (at, index));
                let claims = earlier.budget_claims().contains(claim);
                if has_started
                    && claims
                    && (*claim == BudgetCategory::Wiped || is_still_active(earlier, at))
                {
                    nodes.extend(self.guaranteed_targets(earlier));
                }
            }
            nodes.sort();
            nodes.dedup();
            if let Some(excess) =
                self.scenario.budget.find_excess(*claim, &nodes, false, &self.roster)
            {
                let message = format!("`{}` exceeds the budget: {excess}", fault.name);
                return self.value_error(&steps!["faults", index, "at"], message);
            }
        }
        Ok(())
    }

    /// Returns the nodes that a fault targets in every run. For a partition, these are the isolated
    /// nodes.
    fn guaranteed_targets(&self, fault: &FaultSpec) -> Vec<NodeId> {
        let isolated = match &fault.kind {
            KindSpec::Partition(partition) => partition.isolate.as_ref(),
            _ => None,
        };
        let target = isolated.or(fault.nodes.as_ref());
        let mut nodes = Vec::new();
        for selector in target.map_or(&[][..], Target::selectors) {
            match Selector::parse(selector, &self.roster, &self.info.roles) {
                Some(Selector::All) => nodes.extend(self.roster.servers()),
                Some(Selector::Name(id)) => nodes.push(id),
                Some(Selector::Kind(kind)) => {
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
fn fixed_start_time(fault: &FaultSpec) -> Option<Span> {
    fault.at.filter(|at| at.low == at.high).map(|at| at.low)
}

/// Returns true if a fault is still active at time `at` in every run. The fault must have a fixed
/// start time that is no later than `at`.
fn is_still_active(fault: &FaultSpec, at: Span) -> bool {
    let start = fixed_start_time(fault).unwrap_or_default();
    let length = match &fault.kind {
        KindSpec::Restart(restart) => Some(restart.down),
        _ => fault.length(),
    };
    fault.until.is_none() && length.is_none_or(|length| start + length.low > at)
}
