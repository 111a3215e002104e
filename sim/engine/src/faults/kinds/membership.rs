//! The `membership` fault: a simulated operator asks the cluster to add or remove nodes.

use super::{
    ActiveFault, FaultBehaviour, FaultContext, FaultGenerator, TargetSpec, no_target_reason,
};
use crate::api::protocol::Change;
use crate::base::ids::NodeId;
use crate::base::units::{NonZeroSpan, Span, SpanRange, not_zero};
use crate::config::scenario::ScenarioError;
use crate::config::scenario::fault::{Fault, FaultSpec, Target};
use crate::config::scenario::tree::steps;
use crate::config::scenario::validate::TableValidator;
use crate::faults::chaos::{ChaosContext, Intensity, named_fault};
use crate::faults::storm::{Operator, PendingChange, ResolvedTargets, System, TargetResolver};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A membership change (`add` or `remove`) that an external operator retries until it completes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Membership {
    /// The nodes to add, one at a time. A node that is not running is booted first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub add: Option<Target>,
    /// The nodes to remove, one at a time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remove: Option<Target>,
    /// With `remove`: whether a node's process is stopped once it is removed.
    pub stop: bool,
    /// With `remove`: the minimum number of healthy nodes. At or below this size, only permanently
    /// lost nodes are removed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub least: Option<u32>,
    /// With `add`: the maximum cluster size. No node is added once it is reached.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub most: Option<u32>,
    /// How long the operator waits for a response before it tries another node.
    #[serde(deserialize_with = "not_zero")]
    #[schemars(with = "NonZeroSpan")]
    pub retry: Span,
}

impl Default for Membership {
    fn default() -> Membership {
        Membership {
            add: None,
            remove: None,
            stop: false,
            least: None,
            most: None,
            retry: Span::millis(500),
        }
    }
}

impl Membership {
    /// Returns the targets given in `add` and `remove`.
    pub fn targets(&self) -> impl Iterator<Item = &Target> {
        self.add.iter().chain(&self.remove)
    }

    /// Returns, for each node, whether this fault may add or remove the node. If the cluster is at
    /// its minimum size, a node may be removed only if it does not count towards that size.
    fn eligible_nodes(&self, system: &dyn System, operator: &Operator) -> Vec<bool> {
        let (at_min, at_max) =
            (self.is_at_min_size(system, operator), self.is_at_max_size(operator));
        let is_eligible = |node| {
            if operator.is_member(node) {
                let is_uncounted = system.is_lost(node) || operator.has_abandoned_removal(node);
                self.remove.is_some() && (!at_min || is_uncounted)
            } else {
                self.add.is_some() && !at_max
            }
        };
        system.roster().nodes().map(is_eligible).collect()
    }

    /// Returns true if the number of healthy members is at or below `least` (default 1).
    fn is_at_min_size(&self, system: &dyn System, operator: &Operator) -> bool {
        operator.is_at_min_size(self.least.unwrap_or(1), system)
    }

    fn is_at_max_size(&self, operator: &Operator) -> bool {
        self.most.is_some_and(|most| operator.is_full(most))
    }
}

fn check_membership_supported(table: &TableValidator<'_>) -> Result<(), ScenarioError> {
    if table.protocol_info().membership {
        return Ok(());
    }
    let message = format!("{} does not support membership changes", table.protocol_info().protocol);
    table.key_error(&[], message)
}

/// An active `membership` fault. The operator retries its request until the fault ends.
struct ActiveMembershipChange;

impl FaultBehaviour for Membership {
    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        check_membership_supported(table)?;
        match (&self.add, &self.remove) {
            (Some(target), None) => table.check_target(&steps!["add"], target)?,
            (None, Some(target)) => table.check_target(&steps!["remove"], target)?,
            _ => return table.value_error(&[], "expected exactly one of `add` and `remove`"),
        }
        if self.remove.is_none() && self.stop {
            return table.key_error(&steps!["stop"], "`stop` requires `remove`");
        }
        if self.remove.is_none() && self.least.is_some() {
            return table.key_error(&steps!["least"], "`least` requires `remove`");
        }
        if self.add.is_none() && self.most.is_some() {
            return table.key_error(&steps!["most"], "`most` requires `add`");
        }
        Ok(())
    }

    fn target_spec(&self) -> TargetSpec<'_> {
        TargetSpec::OwnKeys("`add` or `remove`")
    }

    fn selectors(&self) -> Vec<&String> {
        self.targets().flat_map(Target::selectors).collect()
    }

    fn magnitude(&self) -> Option<String> {
        Some(if self.add.is_some() { "add" } else { "remove" }.to_string())
    }

    fn accepts_spares(&self) -> bool {
        self.add.is_some()
    }

    fn ends_on_completion(&self) -> bool {
        true
    }

    /// Selects non-members to add or members to remove, based on the operator's view of the
    /// cluster.
    fn resolve_targets(
        &self,
        _: &FaultSpec,
        search: &mut TargetResolver<'_>,
    ) -> Option<ResolvedTargets> {
        let (system, operator) = (search.system, search.operator);
        let eligible = self.eligible_nodes(system, operator);
        if !eligible.contains(&true) {
            return None;
        }
        let selectors = self.targets().flat_map(Target::selectors);
        let is_available = |node: &NodeId| !operator.is_member(*node) && !system.is_lost(*node);
        let spare = system.roster().nodes().find(is_available);
        let chosen = search.resolve_in_pool(selectors, &|node| eligible[node.index()], spare)?;
        // The minimum cluster size also protects nodes that are selected by name or role.
        let is_protected = |node: &NodeId| operator.is_member(*node) && !eligible[node.index()];
        if self.add.is_none() && chosen.iter().any(is_protected) {
            return None;
        }
        Some(ResolvedTargets::Nodes(chosen))
    }

    fn skip_reason(
        &self,
        fault: &FaultSpec,
        system: &dyn System,
        operator: &Operator,
    ) -> &'static str {
        let at_limit = if self.remove.is_some() {
            self.is_at_min_size(system, operator)
        } else {
            self.is_at_max_size(operator)
        };
        if at_limit {
            "the cluster is at its minimum or maximum size"
        } else {
            no_target_reason(fault)
        }
    }

    fn inject(
        &self,
        targets: ResolvedTargets,
        cx: &mut FaultContext<'_>,
    ) -> Option<Box<dyn ActiveFault>> {
        for node in targets.selected_nodes().iter().copied() {
            let change = if self.add.is_some() {
                cx.system.join(node, cx.cause);
                Change::Add(node)
            } else {
                Change::Remove(node)
            };
            let (fault, cause) = (cx.fault_index, cx.cause);
            let (stop, retry) = (self.stop, self.retry);
            let counts_if_abandoned = cx.fault.revision() > 0;
            let wanted = PendingChange { fault, cause, change, stop, retry, counts_if_abandoned };
            cx.operator.enqueue_change(wanted);
        }
        cx.operator.start_next_change(cx.system);
        Some(Box::new(ActiveMembershipChange))
    }
}

impl ActiveFault for ActiveMembershipChange {
    fn end(&mut self, cx: &mut FaultContext<'_>) {
        cx.operator.cancel_changes(cx.system, cx.fault_index);
    }
}

/// `chaos.membership`: an operator adds and removes nodes, each with equal probability.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChaosMembership {
    /// The mean time between two changes (exponentially distributed).
    #[serde(deserialize_with = "not_zero")]
    #[schemars(with = "NonZeroSpan")]
    pub every: Span,
    /// How long the operator tries before it gives up.
    #[serde(rename = "for")]
    pub lasts: SpanRange,
    /// The minimum cluster size. No node is removed at or below this size.
    #[serde(default = "default_min_size")]
    pub least: u32,
    /// The maximum cluster size. Default: all spare nodes may join.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub most: Option<u32>,
    /// Whether a node's process is stopped once it is removed.
    #[serde(default)]
    pub stop: bool,
}

fn default_min_size() -> u32 {
    3
}

impl FaultGenerator for ChaosMembership {
    fn mean_interval(&self) -> Span {
        self.every
    }

    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        check_membership_supported(table)?;
        if self.most.is_some_and(|most| most < self.least) {
            let message = format!("`most` must be at least {}, the value of `least`", self.least);
            return table.value_error(&steps!["most"], message);
        }
        Ok(())
    }

    /// Chooses between adding and removing before the run. The node is selected, and the size
    /// limits are checked, only when the change begins.
    fn generate(&self, stage: &ChaosContext<'_>) -> Vec<Fault> {
        let mut arrivals = stage.arrivals("membership", self.every);
        let mut faults = Vec::new();
        while let Some(at) = arrivals.next() {
            let lasts = arrivals.sample_duration(self.lasts);
            let selector = |selector: &str| Some(Target::One(selector.to_string()));
            let membership = if arrivals.stream.below(2) == 0 {
                Membership { add: selector("spare"), most: self.most, ..Membership::default() }
            } else {
                Membership {
                    remove: selector("random 1"),
                    least: Some(self.least),
                    stop: self.stop,
                    ..Membership::default()
                }
            };
            faults.push(Fault {
                at: Some(SpanRange::exactly(at)),
                lasts: Some(SpanRange::exactly(lasts)),
                membership: Some(membership),
                ..named_fault("membership", faults.len())
            });
        }
        faults
    }

    fn with_intensity(mut self, intensity: Intensity) -> Self {
        self.every = intensity.scale_interval(self.every);
        self.lasts = intensity.lasts.scale_spans(self.lasts);
        self
    }
}

#[cfg(test)]
mod tests {
    use crate::faults::storm::run_faults_on_mock;
    use expect_test::expect;

    #[test]
    fn operator_retries_until_fault_ends() {
        let transcript = run_faults_on_mock(
            "[[faults]]
            at = '1s'
            for = '1200ms'
            membership = { remove = 'n2' }",
        );
        expect![[r#"
            1s: membership n2: remove
            1s: the operator asks n1: Remove(n2)
            1500ms: the operator asks n2: Remove(n2)
            2s: the operator asks n3: Remove(n2)
            2200ms: membership ends: n2
        "#]]
        .assert_eq(&transcript);
    }

    #[test]
    fn abandoned_removal_counts_against_minimum_cluster_size() {
        let transcript = run_faults_on_mock(
            "[[faults]]
            at = '1s'
            for = '100ms'
            membership = { remove = 'n2', least = 2 }
            [[faults]]
            at = '2s'
            for = '100ms'
            membership = { remove = 'n3', least = 2 }
            [[faults]]
            at = '3s'
            for = '100ms'
            membership = { remove = 'n2', least = 2 }",
        );
        expect![[r#"
            1s: membership n2: remove
            1s: the operator asks n1: Remove(n2)
            1100ms: membership ends: n2
            2s: membership skipped: the cluster is at its minimum or maximum size
            3s: membership n2: remove
            3s: the operator asks n1: Remove(n2)
            3100ms: membership ends: n2
        "#]]
        .assert_eq(&transcript);
    }

    #[test]
    fn abandoned_removal_does_not_count_in_revision_0() {
        let transcript = run_faults_on_mock(
            "[[faults]]
            at = '1s'
            for = '100ms'
            revision = 0
            membership = { remove = 'n2', least = 2 }
            [[faults]]
            at = '2s'
            for = '100ms'
            revision = 0
            membership = { remove = 'n3', least = 2 }",
        );
        assert!(transcript.contains("2s: membership n3: remove\n"), "{transcript}");
    }

    #[test]
    fn removal_is_skipped_at_minimum_cluster_size() {
        let transcript = run_faults_on_mock(
            "[[faults]]
            at = '1s'
            membership = { remove = 'n2', least = 3 }",
        );
        expect![[r#"
            1s: membership skipped: the cluster is at its minimum or maximum size
        "#]]
        .assert_eq(&transcript);
    }
}
