//! The `membership` fault: a simulated operator asks the cluster to add or remove nodes.

use super::{Drawn, InForce, Kind, Scene, Whom, nobody};
use crate::chaos::{Intensity, Stage, named};
use crate::ids::NodeId;
use crate::protocol::Change;
use crate::scenario::ScenarioError;
use crate::scenario::fault::{Fault, Target};
use crate::scenario::tree::steps;
use crate::scenario::validate::TableCheck;
use crate::storm::{Aim, Operator, Search, System, Wanted};
use crate::units::{NonZeroSpan, Span, SpanRange, not_zero};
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

    /// Returns, for each node, whether this fault may add or remove it. At the minimum cluster
    /// size, only permanently lost nodes may be removed.
    fn changeable(&self, system: &dyn System, operator: &Operator) -> Vec<bool> {
        let (small, large) = (self.is_small(system, operator), self.is_large(operator));
        let may = |node| {
            if operator.knows(node) {
                self.remove.is_some() && (!small || system.is_lost(node))
            } else {
                self.add.is_some() && !large
            }
        };
        system.roster().nodes().map(may).collect()
    }

    /// Returns true if the number of healthy members is at or below `least` (default 1).
    fn is_small(&self, system: &dyn System, operator: &Operator) -> bool {
        operator.has_few(self.least.unwrap_or(1), system)
    }

    fn is_large(&self, operator: &Operator) -> bool {
        self.most.is_some_and(|most| operator.is_full(most))
    }
}

fn check_protocol(table: &TableCheck<'_>) -> Result<(), ScenarioError> {
    if table.facts().membership {
        return Ok(());
    }
    let message = format!("{} does not support membership changes", table.facts().protocol);
    table.wrong_key(&[], message)
}

/// An active `membership` fault. The operator retries its request until the fault ends.
struct Asking;

impl Kind for Membership {
    fn check(&self, table: &TableCheck<'_>) -> Result<(), ScenarioError> {
        check_protocol(table)?;
        match (&self.add, &self.remove) {
            (Some(target), None) => table.check_target(&steps!["add"], target)?,
            (None, Some(target)) => table.check_target(&steps!["remove"], target)?,
            _ => return table.wrong(&[], "expected exactly one of `add` and `remove`"),
        }
        if self.remove.is_none() && self.stop {
            return table.wrong_key(&steps!["stop"], "`stop` requires `remove`");
        }
        if self.remove.is_none() && self.least.is_some() {
            return table.wrong_key(&steps!["least"], "`least` requires `remove`");
        }
        if self.add.is_none() && self.most.is_some() {
            return table.wrong_key(&steps!["most"], "`most` requires `add`");
        }
        Ok(())
    }

    fn whom(&self) -> Whom<'_> {
        Whom::Own("`add` or `remove`")
    }

    fn words(&self) -> Vec<&String> {
        self.targets().flat_map(Target::words).collect()
    }

    fn takes_spares(&self) -> bool {
        self.add.is_some()
    }

    fn ends_by_itself(&self) -> bool {
        true
    }

    /// Selects non-members to add or members to remove, based on the operator's view of the
    /// cluster.
    fn aim(&self, _: &Fault, search: &mut Search<'_>) -> Option<Aim> {
        let (system, operator) = (search.system, search.operator);
        let changeable = self.changeable(system, operator);
        if !changeable.contains(&true) {
            return None;
        }
        let words = self.targets().flat_map(Target::words);
        let outside = |node: &NodeId| !operator.knows(*node) && !system.is_lost(*node);
        let spare = system.roster().nodes().find(outside);
        let chosen = search.among(words, &|node| changeable[node.index()], spare)?;
        // The minimum cluster size also protects nodes that are selected by name or role.
        let needed = |node: &NodeId| operator.knows(*node) && !changeable[node.index()];
        if self.add.is_none() && chosen.iter().any(needed) {
            return None;
        }
        Some(Aim::Nodes(chosen))
    }

    fn why_nobody(&self, fault: &Fault, system: &dyn System, operator: &Operator) -> &'static str {
        let bounded = if self.remove.is_some() {
            self.is_small(system, operator)
        } else {
            self.is_large(operator)
        };
        if bounded { "the cluster is at its minimum or maximum size" } else { nobody(fault) }
    }

    fn strike(&self, aim: Aim, scene: &mut Scene<'_>) -> Option<Box<dyn InForce>> {
        for node in aim.chosen().iter().copied() {
            let change = if self.add.is_some() {
                scene.system.join(node, scene.cause);
                Change::Add(node)
            } else {
                Change::Remove(node)
            };
            let (fault, cause) = (scene.number, scene.cause);
            let wanted = Wanted { fault, cause, change, stop: self.stop, retry: self.retry };
            scene.operator.want(wanted);
        }
        scene.operator.ask_next(scene.system);
        Some(Box::new(Asking))
    }
}

impl InForce for Asking {
    fn end(&mut self, scene: &mut Scene<'_>) {
        scene.operator.forget(scene.system, scene.number);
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
    #[serde(default = "three")]
    pub least: u32,
    /// The maximum cluster size. Default: all spare nodes may join.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub most: Option<u32>,
    /// Whether a node's process is stopped once it is removed.
    #[serde(default)]
    pub stop: bool,
}

fn three() -> u32 {
    3
}

impl Drawn for ChaosMembership {
    fn every(&self) -> Span {
        self.every
    }

    fn check(&self, table: &TableCheck<'_>) -> Result<(), ScenarioError> {
        check_protocol(table)?;
        if self.most.is_some_and(|most| most < self.least) {
            let message = format!("`most` must be at least {}, the value of `least`", self.least);
            return table.wrong(&steps!["most"], message);
        }
        Ok(())
    }

    /// Chooses between adding and removing before the run. The node is selected, and the size
    /// limits are checked, only when the change begins.
    fn draw(&self, stage: &Stage<'_>) -> Vec<Fault> {
        let mut arrivals = stage.arrivals("membership", self.every);
        let mut faults = Vec::new();
        while let Some(at) = arrivals.next() {
            let lasts = arrivals.length(self.lasts);
            let word = |word: &str| Some(Target::One(word.to_string()));
            let membership = if arrivals.stream.below(2) == 0 {
                Membership { add: word("spare"), most: self.most, ..Membership::default() }
            } else {
                Membership {
                    remove: word("random 1"),
                    least: Some(self.least),
                    stop: self.stop,
                    ..Membership::default()
                }
            };
            faults.push(Fault {
                at: Some(SpanRange::exactly(at)),
                lasts: Some(SpanRange::exactly(lasts)),
                membership: Some(membership),
                ..named("membership", faults.len())
            });
        }
        faults
    }

    fn with(mut self, intensity: Intensity) -> Self {
        self.every = intensity.gap(self.every);
        self.lasts = intensity.lasts.of_spans(self.lasts);
        self
    }
}

#[cfg(test)]
mod tests {
    use crate::storm::storm_on_paper;
    use expect_test::expect;

    #[test]
    fn the_operator_asks_until_its_fault_ends() {
        let played = storm_on_paper(
            "[[faults]]
            at = '1s'
            for = '1200ms'
            membership = { remove = 'n2' }",
        );
        expect![[r#"
            1s: membership-1 membership n2
            1s: the operator asks n1: Remove(n2)
            1500ms: the operator asks n2: Remove(n2)
            2s: the operator asks n3: Remove(n2)
            2200ms: membership-1 ends
        "#]]
        .assert_eq(&played);
    }

    #[test]
    fn a_small_cluster_loses_nobody() {
        let played = storm_on_paper(
            "[[faults]]
            at = '1s'
            membership = { remove = 'n2', least = 3 }",
        );
        expect![[r#"
            1s: membership-1 skipped: the cluster is at its minimum or maximum size
        "#]]
        .assert_eq(&played);
    }
}
