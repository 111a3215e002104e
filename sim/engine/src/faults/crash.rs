//! `crash`: stops nodes; their memory is lost, and of their unsynced writes what the storm chooses.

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

/// A crash.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Crash {
    /// How long the node stays down. Default: until the calm.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub down: Option<SpanRange>,
    /// Whether the node never restarts, not even in the calm.
    pub for_good: bool,
    /// What happens to unsynced writes.
    pub unsynced: Unsynced,
}

/// What happens to unsynced writes when their node crashes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Unsynced {
    /// A random number of the first writes to each file survives; the last of them may be torn.
    #[default]
    Random,
    /// All are lost.
    Drop,
    /// All survive.
    Keep,
    /// Writes to the file that was changed last survive; writes to all other files are lost.
    Reorder,
    /// The first write to each file that crosses a sector is torn there; later ones are lost.
    Tear,
}

impl Kind for Crash {
    fn check(&self, table: &TableCheck<'_>) -> Result<(), ScenarioError> {
        if self.for_good && self.down.is_some() {
            let message = "a node that crashes for good has no `down`";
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

/// `chaos.crash`: nodes that crash and restart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChaosCrash {
    /// The mean time between two crashes (exponentially distributed).
    #[serde(deserialize_with = "not_zero")]
    #[schemars(with = "NonZeroSpan")]
    pub every: Span,
    /// How long a node stays down.
    pub down: SpanRange,
    /// What crashes at once: one of these is drawn each time. Default: a node. More than a minority
    /// needs a `[budget]` that allows it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub whom: Vec<Extent>,
    /// The share of crashed single nodes that never restart. Needs a `[budget]` that allows
    /// `wiped`.
    #[serde(default)]
    pub for_good: Ratio,
    /// What happens to unsynced writes.
    #[serde(default)]
    pub unsynced: Unsynced,
}

/// What a random crash takes down at once.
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

/// How often a drawn crash is placed at a step rather than at a time.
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

    /// A crash at a step may strike at any time, so all of them are of one drawn node, whose place
    /// in the budget is kept for the whole storm.
    fn draw(&self, stage: &Stage<'_>) -> Vec<Fault> {
        let mut arrivals = stage.arrivals("crash", self.every);
        let mut budget = stage.room(&[Claim::Down]);
        let victim = stage.roster.draw_server(&mut arrivals.stream);
        // A node whose place is kept goes down with no others: those storms crash single nodes.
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
    /// A crash of one node of each kind that has too few for any to crash: it will be skipped, and
    /// the run then says why no node of that kind ever went down.
    fn spared(&self, stage: &Stage<'_>) -> Vec<Fault> {
        let node_of = |kind: usize| stage.roster.members(kind).next();
        let crash = |node: NodeId| {
            let name = stage.roster.name(node);
            Fault {
                name: format!("{DRAWN}crash-{name}"),
                // At the very end, so that no other event of the storm has another number.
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

    /// What goes down; nothing is drawn where there is no choice.
    fn extent(&self, stream: &mut Stream) -> Extent {
        match self.whom.as_slice() {
            [] => Extent::Node,
            [only] => *only,
            several => several[stream.below(several.len() as u64) as usize],
        }
    }
}

/// Who goes down with others, by the words of a fault and by name; `None` for one node alone.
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

/// How many steps lie between two crashes at steps: of every magnitude up to 1,024 alike.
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
