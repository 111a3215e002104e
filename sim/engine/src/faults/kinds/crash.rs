//! The `crash` fault, which stops nodes. They lose their memory and possibly their unsynced writes.

use super::{ActiveFault, FaultBehaviour, FaultContext, FaultGenerator, HeldNodes};
use crate::base::ids::NodeId;
use crate::base::stream::Stream;
use crate::base::units::{NonZeroSpan, Ratio, Span, SpanRange, not_zero};
use crate::config::scenario::ScenarioError;
use crate::config::scenario::budget::{BudgetCategory, CHAOS_PREFIX};
use crate::config::scenario::fault::{Fault, Target};
use crate::config::scenario::tree::steps;
use crate::config::scenario::validate::TableValidator;
use crate::faults::chaos::{ChaosContext, Intensity, named_fault, pick_index};
use crate::faults::storm::ResolvedTargets;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Crashes the targeted nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Crash {
    /// How long the node stays down. Default: until the calm.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub down: Option<SpanRange>,
    /// Whether the node never restarts, not even in the calm.
    pub for_good: bool,
    /// Which unsynced writes survive the crash.
    pub unsynced: Unsynced,
}

/// What happens to unsynced writes when their node crashes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Unsynced {
    /// A random prefix of the writes to each file survives. The last surviving write may be torn.
    #[default]
    Random,
    /// All unsynced writes are lost.
    Drop,
    /// All unsynced writes survive.
    Keep,
    /// Writes to the file that was changed last survive; writes to all other files are lost.
    Reorder,
    /// In each file, the first write that crosses a sector boundary is torn, and later writes are
    /// lost.
    Tear,
}

/// Delays a fault until one of its nodes is about to sync, when the written data is not yet
/// durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct BeforeSync {
    /// Which sync to wait for. Default: the next one.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "not_zero")]
    #[schemars(range(min = 1))]
    pub nth: Option<u64>,
    /// The longest delay, after which the fault begins anyway.
    pub within: Span,
    /// Whether to prefer the sync of an append that crosses a block boundary. After a power loss,
    /// ext4 can end the file at that boundary. If no such sync occurs in the first three quarters
    /// of `within`, the fault waits for the `nth` sync of any kind from then on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub across_blocks: bool,
}

impl BeforeSync {
    /// The field that appears in a program's view when a sync matching `across_blocks` begins.
    #[doc(hidden)]
    pub const ACROSS_BLOCKS_FIELD: &str = "syncs across blocks";
}

impl FaultBehaviour for Crash {
    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        if self.for_good && self.down.is_some() {
            let message = "`down` cannot be combined with `for_good`";
            return table.key_error(&steps!["down"], message);
        }
        table.reject_for_key()
    }

    fn budget_claims(&self) -> &'static [BudgetCategory] {
        if self.for_good {
            &[BudgetCategory::Down, BudgetCategory::Wiped]
        } else {
            &[BudgetCategory::Down]
        }
    }

    fn duration(&self, _: Option<SpanRange>) -> Option<SpanRange> {
        self.down
    }

    fn set_duration(&mut self, length: Option<SpanRange>) -> bool {
        self.down = length;
        true
    }

    fn fixed_end_reason(&self) -> Option<&'static str> {
        self.for_good.then_some("it has `for_good`")
    }

    fn inject(
        &self,
        targets: ResolvedTargets,
        state: &mut FaultContext<'_>,
    ) -> Option<Box<dyn ActiveFault>> {
        for node in targets.selected_nodes() {
            if !state.system.is_member(*node) {
                continue;
            }
            if self.for_good {
                state.system.bury(*node);
            }
            let (stream, cause) = (&mut *state.effect_stream, state.cause);
            if state.fault.revision() == 0 {
                state.system.crash_revision_0(*node, self.unsynced, stream, cause);
            } else if self.unsynced == Unsynced::Random {
                state.system.crash_randomly(*node, state.fault.outcome.clone(), stream, cause);
            } else {
                state.system.crash(*node, self.unsynced, stream, cause);
            }
            state.system.hold(*node, state.fault_index);
        }
        if self.for_good {
            None
        } else {
            Some(Box::new(HeldNodes(targets.selected_nodes().to_vec())))
        }
    }
}

/// `chaos.crash`: crashes and restarts random nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChaosCrash {
    /// The mean time between two crashes (exponentially distributed).
    #[serde(deserialize_with = "not_zero")]
    #[schemars(with = "NonZeroSpan")]
    pub every: Span,
    /// How long a node stays down.
    pub down: SpanRange,
    /// The possible scopes of a crash, one of which is chosen at random each time. Default: one
    /// node. Crashing more than a minority needs a `[budget]` that allows it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub whom: Vec<Extent>,
    /// The share of single-node crashes that are permanent. Needs a `[budget]` that allows `wiped`.
    #[serde(default)]
    pub for_good: Ratio,
    /// Which unsynced writes survive a crash.
    #[serde(default)]
    pub unsynced: Unsynced,
}

/// The set of nodes that a random crash takes down together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Extent {
    /// One node.
    Node,
    /// All nodes of a zone.
    Zone,
    /// All nodes.
    Cluster,
}

/// The probability that a generated crash is triggered by a step instead of a time.
const STEP_TRIGGER_PROBABILITY: Ratio = Ratio::ppm(250_000);

impl FaultGenerator for ChaosCrash {
    fn mean_interval(&self) -> Span {
        self.every
    }

    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        match self.whom.iter().position(|extent| *extent == Extent::Zone) {
            Some(index) => table.require_zones(&steps!["whom", index]),
            None => Ok(()),
        }
    }

    /// Generates the crashes. The time of a step-triggered crash is not known in advance. All such
    /// crashes therefore target one random node, whose budget is reserved for the whole fault
    /// phase.
    fn generate(&self, context: &ChaosContext<'_>) -> Vec<Fault> {
        let mut arrivals = context.arrivals("crash", self.every);
        let mut budget = context.capacity(&[BudgetCategory::Down]);
        let Some(victim) = context.random_target(&mut arrivals.stream) else { return Vec::new() };
        // The node that is reserved for step-triggered crashes cannot take part in a zone or
        // cluster crash. Step triggers are therefore used only if single-node crashes are enabled.
        let single = self.whom.is_empty() || self.whom.contains(&Extent::Node);
        let use_steps = arrivals.stream.below(2) == 1 && single && budget.reserve(victim);
        let mut step = 0;
        let mut faults = Vec::new();
        while let Some(at) = arrivals.next() {
            let at_step = arrivals.stream.chance(STEP_TRIGGER_PROBABILITY);
            let gap = sample_step_gap(&mut arrivals.stream);
            let down = arrivals.sample_duration(self.down);
            let random_bits = arrivals.stream.next_u32();
            let extent = self.sample_extent(&mut arrivals.stream);
            let for_good = extent == Extent::Node
                && self.for_good != Ratio::ZERO
                && arrivals.stream.chance(self.for_good);
            let mut fault = named_fault("crash", faults.len());
            let lasts = (!for_good).then_some(SpanRange::exactly(down));
            fault.crash = Some(Crash { down: lasts, for_good, unsynced: self.unsynced });
            if let Some((target, nodes)) = select_group(context, extent, random_bits) {
                if budget.acquire_all(&nodes, at, at + down) {
                    fault.at = Some(SpanRange::exactly(at));
                    fault.nodes = Some(target);
                    faults.push(fault);
                }
                continue;
            }
            let node = if at_step && use_steps {
                step += gap;
                fault.step = Some(step);
                Some(victim)
            } else {
                fault.at = Some(SpanRange::exactly(at));
                budget.acquire_any(random_bits, at, at + down)
            };
            let Some(node) = node else { continue };
            fault.nodes = Some(Target::One(context.roster.name(node)));
            faults.push(fault);
        }
        let mut faults = context.limit_to_wipe_budget("crash", faults);
        faults.extend(self.crashes_for_node_kinds_without_budget(context));
        faults
    }

    fn with_intensity(mut self, intensity: Intensity) -> Self {
        self.every = intensity.scale_interval(self.every);
        self.down = intensity.lasts.scale_spans(self.down);
        self
    }
}

impl ChaosCrash {
    /// Generates one crash for each node kind that has too few nodes for the budget to allow a
    /// crash. The run skips these crashes and reports the reason, which explains why no node of
    /// that kind went down.
    fn crashes_for_node_kinds_without_budget(&self, context: &ChaosContext<'_>) -> Vec<Fault> {
        let node_of = |kind: usize| context.roster.members(kind).next();
        let crash = |node: NodeId| {
            let name = context.roster.name(node);
            Fault {
                name: format!("{CHAOS_PREFIX}crash-{name}"),
                // Schedule the crash at the very end of the fault phase, so that the ids of the
                // other events in that phase do not change.
                at: Some(SpanRange::exactly(context.latest_start())),
                nodes: Some(Target::One(name)),
                crash: Some(Crash {
                    down: Some(SpanRange::exactly(self.down.low)),
                    ..Crash::default()
                }),
                ..Fault::default()
            }
        };
        context
            .node_kinds_without_budget(BudgetCategory::Down)
            .filter_map(node_of)
            .map(crash)
            .collect()
    }

    /// Chooses the scope of a crash. Consumes no randomness if there is only one option.
    fn sample_extent(&self, stream: &mut Stream) -> Extent {
        match self.whom.as_slice() {
            [] => Extent::Node,
            [only] => *only,
            several => several[stream.below(several.len() as u64) as usize],
        }
    }
}

/// Returns the target spec and the nodes of a zone or cluster crash, or `None` for a single-node
/// crash.
pub(super) fn select_group(
    context: &ChaosContext<'_>,
    extent: Extent,
    random_bits: u32,
) -> Option<(Target, Vec<NodeId>)> {
    let roster = context.roster;
    match extent {
        Extent::Node => None,
        Extent::Cluster => Some(context.group("all", roster.nodes().collect())),
        Extent::Zone => {
            let zone = pick_index(random_bits, roster.zones().len());
            Some(context.group(roster.zones().get(zone)?, roster.zone_members(zone)))
        }
    }
}

/// Samples the number of steps between two step-triggered crashes, from 1 to 1,024 on a roughly
/// logarithmic scale.
fn sample_step_gap(stream: &mut Stream) -> u64 {
    let magnitude = stream.below(11);
    1 + stream.below(1 << magnitude)
}

#[cfg(test)]
mod tests {
    use crate::faults::storm::run_faults_on_mock;
    use expect_test::expect;

    #[test]
    fn nodes_stay_down_until_crash_fault_ends() {
        let transcript = run_faults_on_mock(
            "[[faults]]
            at = '1s'
            nodes = ['n1', 'n3']
            crash = { down = '2s', unsynced = 'tear' }",
        );
        expect![[r#"
            1s: crash n1, n3
            1s: n1 crashes, unsynced writes: Tear
            1s: n1 is held by 0
            1s: n3 crashes, unsynced writes: Tear
            1s: n3 is held by 0
            3s: crash ends: n1, n3
            3s: n1 is released by 0
            3s: n3 is released by 0
        "#]]
        .assert_eq(&transcript);
    }

    #[test]
    fn permanent_crash_never_restarts_node() {
        let transcript = run_faults_on_mock(
            "[[faults]]
            at = '1s'
            nodes = 'n2'
            crash = { for_good = true }",
        );
        expect![[r#"
            1s: crash n2
            1s: n2 never boots again
            1s: n2 crashes, unsynced writes: Random
            1s: n2 is held by 0
        "#]]
        .assert_eq(&transcript);
    }
}
