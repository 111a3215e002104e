//! The `clock` fault, which makes clocks drift or jump.

use super::{Drawn, InForce, Kind, Scene};
use crate::chaos::{Intensity, Stage};
use crate::clock;
use crate::ids::NodeId;
use crate::scenario::ScenarioError;
use crate::scenario::fault::Fault;
use crate::scenario::validate::TableCheck;
use crate::storm::Aim;
use crate::stream::Stream;
use crate::units::{DriftRange, NonZeroSpan, OffsetRange, Span, SpanRange, not_zero};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A clock fault. Set one or more of these keys. Ranges are sampled separately for each node. Only
/// `drift` affects the monotonic clock, which never goes backwards.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Clock {
    /// The additional drift of both clocks during the fault, from `-90%` to `900%`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub drift: Option<DriftRange>,
    /// The offset that is added to the wall clock during the fault.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offset: Option<OffsetRange>,
    /// How far ahead the wall clock jumps when the fault begins. It does not jump back.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub jump: Option<OffsetRange>,
    /// Makes the wall clock jump back and forth during the fault.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub strobe: Option<Strobe>,
}

/// A wall clock that jumps back and forth.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Strobe {
    /// How far ahead the clock is for the first half of each period.
    pub by: OffsetRange,
    /// The length of one cycle of jumping forward and back.
    #[serde(deserialize_with = "not_zero")]
    #[schemars(with = "NonZeroSpan")]
    pub period: Span,
}

const NOTHING_WRONG: &str = "expected one or more of `drift`, `offset`, `jump` and `strobe`";

/// The clock changes to undo when the fault ends, one for each targeted node or client.
struct Disturbed(Vec<Disturbance>);

struct Disturbance {
    node: NodeId,
    /// The added drift, in parts per billion.
    drift: i64,
    /// The added wall-clock offset, in nanoseconds.
    offset: i64,
}

impl Kind for Clock {
    fn check(&self, table: &TableCheck<'_>) -> Result<(), ScenarioError> {
        if *self == Clock::default() { table.wrong(&[], NOTHING_WRONG) } else { Ok(()) }
    }

    fn takes_clients(&self) -> bool {
        true
    }

    fn strike(&self, aim: Aim, scene: &mut Scene<'_>) -> Option<Box<dyn InForce>> {
        let mut disturbed = Vec::new();
        for node in aim.chosen().iter().copied() {
            let drift = self.drift.map_or(0, |range| scene.effect.drift(range));
            let offset = self.offset.map_or(0, |range| scene.effect.offset(range));
            let jump = self.jump.map_or(0, |range| scene.effect.offset(range));
            let since = scene.system.now();
            let clock = scene.system.clock(node);
            clock.jump(offset.wrapping_add(jump));
            if let Some(strobe) = self.strobe {
                let by = scene.effect.offset(strobe.by);
                let strobe = clock::Strobe { since, by, period: strobe.period };
                clock.strobe(scene.number, strobe);
            }
            scene.system.drift(node, drift);
            disturbed.push(Disturbance { node, drift, offset });
        }
        Some(Box::new(Disturbed(disturbed)))
    }
}

impl InForce for Disturbed {
    fn end(&mut self, scene: &mut Scene<'_>) {
        for Disturbance { node, drift, offset } in &self.0 {
            let clock = scene.system.clock(*node);
            clock.jump(offset.wrapping_neg());
            clock.steady(scene.number);
            scene.system.drift(*node, -drift);
        }
    }
}

/// `chaos.clock`: makes clocks drift or jump. Each fault affects one node, and applies one of the
/// given keys at random.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChaosClock {
    /// The mean time between two such faults (exponentially distributed).
    #[serde(deserialize_with = "not_zero")]
    #[schemars(with = "NonZeroSpan")]
    pub every: Span,
    /// How long each fault lasts.
    #[serde(rename = "for")]
    pub lasts: SpanRange,
    /// The additional drift of both clocks during the fault.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drift: Option<DriftRange>,
    /// The offset that is added to the wall clock during the fault.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offset: Option<OffsetRange>,
    /// How far ahead the wall clock jumps. It does not jump back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jump: Option<OffsetRange>,
    /// Makes the wall clock jump back and forth during the fault.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub strobe: Option<Strobe>,
}

impl ChaosClock {
    /// Returns a separate clock fault for each of `drift`, `offset`, `jump` and `strobe` that is
    /// set.
    #[must_use]
    pub fn ways(&self) -> Vec<Clock> {
        let drift = self.drift.map(|drift| Clock { drift: Some(drift), ..Clock::default() });
        let offset = self.offset.map(|offset| Clock { offset: Some(offset), ..Clock::default() });
        let jump = self.jump.map(|jump| Clock { jump: Some(jump), ..Clock::default() });
        let strobe = self.strobe.map(|strobe| Clock { strobe: Some(strobe), ..Clock::default() });
        [drift, offset, jump, strobe].into_iter().flatten().collect()
    }
}

impl Drawn for ChaosClock {
    fn every(&self) -> Span {
        self.every
    }

    fn check(&self, table: &TableCheck<'_>) -> Result<(), ScenarioError> {
        if self.ways().is_empty() { table.wrong(&[], NOTHING_WRONG) } else { Ok(()) }
    }

    fn draw(&self, stage: &Stage<'_>) -> Vec<Fault> {
        let ways = self.ways();
        stage.on_one_node("clock", self.every, self.lasts, |stream| {
            let way = &ways[stream.below(ways.len() as u64) as usize];
            Fault { clock: Some(one_value(way, stream)), ..Fault::default() }
        })
    }

    fn with(self, intensity: Intensity) -> Self {
        let Intensity { lasts, worse, .. } = intensity;
        let strobe = |strobe: Strobe| Strobe { by: worse.of_offsets(strobe.by), ..strobe };
        ChaosClock {
            every: intensity.gap(self.every),
            lasts: lasts.of_spans(self.lasts),
            drift: self.drift.map(|drift| worse.of_drifts(drift)),
            offset: self.offset.map(|offset| worse.of_offsets(offset)),
            jump: self.jump.map(|jump| worse.of_offsets(jump)),
            strobe: self.strobe.map(strobe),
        }
    }
}

/// Replaces each range in `variant` with one sampled value. Large values are rounded to whole parts
/// per million or microseconds.
fn one_value(way: &Clock, stream: &mut Stream) -> Clock {
    let mut offset = |range: OffsetRange| {
        let drawn = stream.offset(range);
        let legible = if drawn.abs() < 1_000_000 { drawn } else { drawn - drawn % 1_000 };
        OffsetRange { low: legible, high: legible }
    };
    let drift = |range: DriftRange| {
        let OffsetRange { low, high } = offset(OffsetRange { low: range.low, high: range.high });
        DriftRange { low, high }
    };
    let drift = way.drift.map(drift);
    Clock {
        drift,
        offset: way.offset.map(&mut offset),
        jump: way.jump.map(&mut offset),
        strobe: way.strobe.map(|strobe| Strobe { by: offset(strobe.by), ..strobe }),
    }
}

#[cfg(test)]
mod tests {
    use crate::storm::storm_on_paper;
    use expect_test::expect;

    #[test]
    fn a_jump_stays_and_an_offset_goes() {
        let played = storm_on_paper(
            "[[faults]]
            at = '1s'
            for = '1s'
            nodes = 'n1'
            clock = { drift = '10%', offset = '5s' }
            [[faults]]
            at = '3s'
            for = '1s'
            nodes = 'n1'
            clock = { jump = '7s' }",
        );
        expect![[r#"
            1s: clock-1 clock n1
            1s: the clock of n1, 0s ahead, is set
            1s: the clock of n1 drifts by 100000000 ppb more
            2s: clock-1 ends
            2s: the clock of n1, 5s ahead, is set
            2s: the clock of n1 drifts by -100000000 ppb more
            3s: clock-2 clock n1
            3s: the clock of n1, 0s ahead, is set
            3s: the clock of n1 drifts by 0 ppb more
            4s: clock-2 ends
            4s: the clock of n1, 7s ahead, is set
            4s: the clock of n1 drifts by 0 ppb more
        "#]]
        .assert_eq(&played);
    }
}
