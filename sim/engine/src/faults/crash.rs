//! The `crash` fault, which stops nodes. They lose their memory and possibly their unsynced writes.

use super::{Drawn, Held, InForce, Kind, Scene};
use crate::chaos::{Intensity, Stage, named, pick};
use crate::ids::NodeId;
use crate::scenario::ScenarioError;
use crate::scenario::budget::{Claim, DRAWN};
use crate::scenario::fault::{Fault, Target};
use crate::scenario::tree::steps;
use crate::scenario::validate::TableCheck;
use crate::storm::Aim;
use crate::stream::Stream;
use crate::units::{NonZeroSpan, Ratio, Span, SpanRange, not_zero};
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

impl Kind for Crash {
    fn check(&self, table: &TableCheck<'_>) -> Result<(), ScenarioError> {
        if self.for_good && self.down.is_some() {
            let message = "`down` cannot be combined with `for_good`";
            return table.wrong_key(&steps!["down"], message);
        }
        table.has_no_for()
    }

    fn claims(&self) -> &'static [Claim] {
        if self.for_good { &[Claim::Down, Claim::Wiped] } else { &[Claim::Down] }
    }

    fn length(&self, _: Option<SpanRange>) -> Option<SpanRange> {
        self.down
    }

    fn set_length(&mut self, length: Option<SpanRange>) -> bool {
        self.down = length;
        true
    }

    fn strike(&self, aim: Aim, scene: &mut Scene<'_>) -> Option<Box<dyn InForce>> {
        for node in aim.chosen() {
            if !scene.system.is_member(*node) {
                continue;
            }
            if self.for_good {
                scene.system.bury(*node);
            }
            scene.system.crash(*node, self.unsynced, scene.effect, scene.cause);
            scene.system.hold(*node, scene.number);
        }
        if self.for_good { None } else { Some(Box::new(Held(aim.chosen().to_vec()))) }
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
const AT_STEP: Ratio = Ratio::ppm(250_000);

impl Drawn for ChaosCrash {
    fn every(&self) -> Span {
        self.every
    }

    fn check(&self, table: &TableCheck<'_>) -> Result<(), ScenarioError> {
        match self.whom.iter().position(|extent| *extent == Extent::Zone) {
            Some(index) => table.needs_zones(&steps!["whom", index]),
            None => Ok(()),
        }
    }

    /// Generates the crashes. A step-triggered crash can occur at any time, so all such crashes
    /// target one random node, for which budget is reserved for the whole storm.
    fn draw(&self, stage: &Stage<'_>) -> Vec<Fault> {
        let mut arrivals = stage.arrivals("crash", self.every);
        let mut budget = stage.room(&[Claim::Down]);
        let victim = stage.roster.draw_server(&mut arrivals.stream);
        // A reserved node cannot crash in a group, so step triggers require single-node crashes.
        let single = self.whom.is_empty() || self.whom.contains(&Extent::Node);
        let steps = arrivals.stream.below(2) == 1 && single && budget.reserve(victim);
        let mut step = 0;
        let mut faults = Vec::new();
        while let Some(at) = arrivals.next() {
            let placed = arrivals.stream.chance(AT_STEP);
            let gap = step_gap(&mut arrivals.stream);
            let down = arrivals.length(self.down);
            let word = arrivals.stream.word();
            let extent = self.extent(&mut arrivals.stream);
            let for_good = extent == Extent::Node
                && self.for_good != Ratio::ZERO
                && arrivals.stream.chance(self.for_good);
            let mut fault = named("crash", faults.len());
            let lasts = (!for_good).then_some(SpanRange::exactly(down));
            fault.crash = Some(Crash { down: lasts, for_good, unsynced: self.unsynced });
            if let Some((target, nodes)) = together(stage, extent, word) {
                if budget.take_all(&nodes, at, at + down) {
                    fault.at = Some(SpanRange::exactly(at));
                    fault.nodes = Some(target);
                    faults.push(fault);
                }
                continue;
            }
            let node = if placed && steps {
                step += gap;
                fault.step = Some(step);
                Some(victim)
            } else {
                fault.at = Some(SpanRange::exactly(at));
                budget.take_any(word, at, at + down)
            };
            let Some(node) = node else { continue };
            fault.nodes = Some(Target::One(stage.roster.name(node)));
            faults.push(fault);
        }
        let mut faults = stage.affordable("crash", faults);
        faults.extend(self.spared(stage));
        faults
    }

    fn with(mut self, intensity: Intensity) -> Self {
        self.every = intensity.gap(self.every);
        self.down = intensity.lasts.of_spans(self.down);
        self
    }
}

impl ChaosCrash {
    /// Generates one crash for each node kind that is too small for the budget to allow any. These
    /// crashes are skipped, which makes the run report why no node of that kind went down.
    fn spared(&self, stage: &Stage<'_>) -> Vec<Fault> {
        let node_of = |kind: usize| stage.roster.members(kind).next();
        let crash = |node: NodeId| {
            let name = stage.roster.name(node);
            Fault {
                name: format!("{DRAWN}crash-{name}"),
                // Schedule the crash at the very end, so that the ids of other storm events do not
                // change.
                at: Some(SpanRange::exactly(stage.last_moment())),
                nodes: Some(Target::One(name)),
                crash: Some(Crash {
                    down: Some(SpanRange::exactly(self.down.low)),
                    ..Crash::default()
                }),
                ..Fault::default()
            }
        };
        stage.spared(Claim::Down).filter_map(node_of).map(crash).collect()
    }

    /// Chooses the scope of a crash. Consumes no randomness if there is only one option.
    fn extent(&self, stream: &mut Stream) -> Extent {
        match self.whom.as_slice() {
            [] => Extent::Node,
            [only] => *only,
            several => several[stream.below(several.len() as u64) as usize],
        }
    }
}

/// Returns the target spec and the nodes of a zone or cluster crash, or `None` for a single-node
/// crash.
fn together(stage: &Stage<'_>, extent: Extent, word: u32) -> Option<(Target, Vec<NodeId>)> {
    let roster = stage.roster;
    match extent {
        Extent::Node => None,
        Extent::Cluster => Some((Target::One("all".to_string()), roster.nodes().collect())),
        Extent::Zone => {
            let zone = pick(word, roster.zones().len());
            Some((Target::One(roster.zones().get(zone)?.clone()), roster.in_zone(zone)))
        }
    }
}

/// Samples the number of steps between two step-triggered crashes, from 1 to 1,024 on a roughly
/// logarithmic scale.
fn step_gap(stream: &mut Stream) -> u64 {
    let magnitude = stream.below(11);
    1 + stream.below(1 << magnitude)
}

#[cfg(test)]
mod tests {
    use crate::storm::storm_on_paper;
    use expect_test::expect;

    #[test]
    fn nodes_stay_down_until_the_crash_ends() {
        let played = storm_on_paper(
            "[[faults]]
            at = '1s'
            nodes = ['n1', 'n3']
            crash = { down = '2s', unsynced = 'tear' }",
        );
        expect![[r#"
            1s: crash-1 crash n1, n3
            1s: n1 crashes, unsynced writes: Tear
            1s: n1 is held by 0
            1s: n3 crashes, unsynced writes: Tear
            1s: n3 is held by 0
            3s: crash-1 ends
            3s: n1 is released by 0
            3s: n3 is released by 0
        "#]]
        .assert_eq(&played);
    }

    #[test]
    fn a_crash_for_good_never_ends() {
        let played = storm_on_paper(
            "[[faults]]
            at = '1s'
            nodes = 'n2'
            crash = { for_good = true }",
        );
        expect![[r#"
            1s: crash-1 crash n2
            1s: n2 never boots again
            1s: n2 crashes, unsynced writes: Random
            1s: n2 is held by 0
        "#]]
        .assert_eq(&played);
    }
}
