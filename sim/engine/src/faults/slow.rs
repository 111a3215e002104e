//! The `slow` fault: slows down the CPU, the disk or both on selected nodes.

use super::{Drawn, InForce, Kind, Scene};
use crate::chaos::{Intensity, Stage};
use crate::ids::{NodeId, Time};
use crate::scenario::ScenarioError;
use crate::scenario::fault::Fault;
use crate::scenario::validate::TableCheck;
use crate::storm::{Aim, System};
use crate::units::{
    FactorRange, NonZeroSpan, ONCE, Span, SpanRange, not_zero, stretched, unstretched,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Slows down nodes. Ranges are sampled separately for each node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Slow {
    /// The factor by which the node's CPU work takes longer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpu: Option<FactorRange>,
    /// The factor by which the node's disk operations take longer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk: Option<FactorRange>,
}

const NOTHING_SLOW: &str = "expected `cpu`, `disk` or both";

/// The slowdowns of all active `slow` faults. Overlapping faults use the largest factor, because
/// multiplying the factors could keep a sync running long after the storm.
#[derive(Debug, Default)]
pub(crate) struct Speeds(Vec<Speed>);

/// The slowdown that one fault applies to one node.
#[derive(Clone, Copy, Debug)]
struct Speed {
    fault: u32,
    node: NodeId,
    slowness: Slowness,
}

/// A node's CPU and disk slowdown factors, and the time at which they expire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Slowness {
    /// The CPU slowdown factor in thousandths (1000 is normal speed).
    pub cpu: u32,
    /// The disk slowdown factor in thousandths (1000 is normal speed).
    pub disk: u32,
    /// The latest time at which the slowdown ends.
    pub until: Time,
}

/// Returns the duration of work that starts at `begin` and takes `time` at full speed. `factor_of`
/// selects the CPU or disk factor of each slowdown.
pub(crate) fn slowed(
    slowness: &[Slowness],
    part: fn(&Slowness) -> u32,
    begin: Time,
    time: Span,
) -> Span {
    if slowness.is_empty() {
        return time;
    }
    let (mut now, mut left) = (begin, time);
    loop {
        let in_force = || slowness.iter().filter(|slow| slow.until > now);
        let factor = in_force().map(part).max().unwrap_or(ONCE);
        let done = now + stretched(left, factor);
        match in_force().map(|slow| slow.until).min() {
            Some(until) if until < done => {
                left = left.saturating_sub(unstretched(until.since(now), factor));
                now = until;
            }
            Some(_) | None => return done.since(begin),
        }
    }
}

impl Speeds {
    fn set(&self, system: &mut dyn System, node: NodeId) {
        let speeds = self.0.iter().filter(|speed| speed.node == node);
        system.set_slowness(node, &speeds.map(|speed| speed.slowness).collect::<Vec<_>>());
    }
}

/// An active `slow` fault and the nodes that it affects.
struct Slowed(Vec<NodeId>);

impl Kind for Slow {
    fn check(&self, table: &TableCheck<'_>) -> Result<(), ScenarioError> {
        if *self == Slow::default() { table.wrong(&[], NOTHING_SLOW) } else { Ok(()) }
    }

    fn strike(&self, aim: Aim, scene: &mut Scene<'_>) -> Option<Box<dyn InForce>> {
        for node in aim.chosen() {
            let cpu = self.cpu.map_or(ONCE, |range| scene.effect.factor(range));
            let disk = self.disk.map_or(ONCE, |range| scene.effect.factor(range));
            let slowness = Slowness { cpu, disk, until: scene.until };
            scene.speeds.0.push(Speed { fault: scene.number, node: *node, slowness });
            scene.speeds.set(scene.system, *node);
        }
        Some(Box::new(Slowed(aim.chosen().to_vec())))
    }
}

impl InForce for Slowed {
    fn end(&mut self, scene: &mut Scene<'_>) {
        scene.speeds.0.retain(|speed| speed.fault != scene.number);
        for node in &self.0 {
            scene.speeds.set(scene.system, *node);
        }
    }
}

/// `chaos.slow`: nodes slow down temporarily, one at a time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChaosSlow {
    /// The mean time between two slowdowns (exponentially distributed).
    #[serde(deserialize_with = "not_zero")]
    #[schemars(with = "NonZeroSpan")]
    pub every: Span,
    /// How long each fault lasts.
    #[serde(rename = "for")]
    pub lasts: SpanRange,
    /// The factor by which a node's CPU work takes longer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu: Option<FactorRange>,
    /// The factor by which a node's disk operations take longer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk: Option<FactorRange>,
}

impl Drawn for ChaosSlow {
    fn every(&self) -> Span {
        self.every
    }

    fn check(&self, table: &TableCheck<'_>) -> Result<(), ScenarioError> {
        let nothing = self.cpu.is_none() && self.disk.is_none();
        if nothing { table.wrong(&[], NOTHING_SLOW) } else { Ok(()) }
    }

    fn draw(&self, stage: &Stage<'_>) -> Vec<Fault> {
        stage.on_one_node("slow", self.every, self.lasts, |stream| {
            let mut factor = |range| FactorRange::exactly(stream.factor(range));
            let (cpu, disk) = (self.cpu.map(&mut factor), self.disk.map(&mut factor));
            Fault { slow: Some(Slow { cpu, disk }), ..Fault::default() }
        })
    }

    fn with(self, intensity: Intensity) -> Self {
        let Intensity { lasts, worse, .. } = intensity;
        ChaosSlow {
            every: intensity.gap(self.every),
            lasts: lasts.of_spans(self.lasts),
            cpu: self.cpu.map(|factor| worse.of_factors(factor)),
            disk: self.disk.map(|factor| worse.of_factors(factor)),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::storm::storm_on_paper;
    use expect_test::expect;

    #[test]
    fn a_node_is_as_slow_as_its_worst_fault() {
        let played = storm_on_paper(
            "[[faults]]
            at = '1s'
            for = '5s'
            nodes = 'n1'
            slow = { cpu = '2x' }
            [[faults]]
            at = '2s'
            for = '1s'
            nodes = 'n1'
            slow = { cpu = '3x', disk = '9x' }",
        );
        expect![[r#"
            1s: slow-1 slow n1
            1s: n1 takes 2000/1000 of its time, its disk 1000/1000
            2s: slow-2 slow n1
            2s: n1 takes 3000/1000 of its time, its disk 9000/1000
            3s: slow-2 ends
            3s: n1 takes 2000/1000 of its time, its disk 1000/1000
            6s: slow-1 ends
            6s: n1 takes 1000/1000 of its time, its disk 1000/1000
        "#]]
        .assert_eq(&played);
    }
}
