//! The `clock` fault, which makes clocks drift or jump.

use super::{ActiveFault, FaultBehaviour, FaultContext, FaultGenerator};
use crate::base::ids::NodeId;
use crate::base::stream::Stream;
use crate::base::units::{DriftRange, NonZeroSpan, OffsetRange, Span, SpanRange, not_zero};
use crate::config::scenario::ScenarioError;
use crate::config::scenario::fault::Fault;
use crate::config::scenario::validate::TableValidator;
use crate::env::clock;
use crate::faults::chaos::{ChaosContext, Intensity};
use crate::faults::storm::ResolvedTargets;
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

const EMPTY_FAULT_ERROR: &str = "expected one or more of `drift`, `offset`, `jump` and `strobe`";

/// The clock changes to undo when the fault ends, one for each targeted node or client.
struct ActiveClockFault(Vec<ClockSkew>);

struct ClockSkew {
    node: NodeId,
    /// The added drift, in parts per billion.
    drift: i64,
    /// The added wall-clock offset, in nanoseconds.
    offset: i64,
}

impl FaultBehaviour for Clock {
    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        if *self == Clock::default() { table.value_error(&[], EMPTY_FAULT_ERROR) } else { Ok(()) }
    }

    fn accepts_clients(&self) -> bool {
        true
    }

    fn magnitude(&self) -> Option<String> {
        super::magnitude::describe_table(serde_json::to_value(self))
    }

    fn inject(
        &self,
        targets: ResolvedTargets,
        state: &mut FaultContext<'_>,
    ) -> Option<Box<dyn ActiveFault>> {
        let mut skews = Vec::new();
        for node in targets.selected_nodes().iter().copied() {
            let drift = self.drift.map_or(0, |range| state.effect_stream.drift(range));
            let offset = self.offset.map_or(0, |range| state.effect_stream.offset(range));
            let jump = self.jump.map_or(0, |range| state.effect_stream.offset(range));
            let since = state.system.now();
            let clock = state.system.clock(node);
            clock.jump(offset.wrapping_add(jump));
            if let Some(strobe) = self.strobe {
                let by = state.effect_stream.offset(strobe.by);
                let strobe = clock::Strobe { since, by, period: strobe.period };
                clock.start_strobe(state.fault_index, strobe);
            }
            state.system.drift(node, drift);
            skews.push(ClockSkew { node, drift, offset });
        }
        Some(Box::new(ActiveClockFault(skews)))
    }
}

impl ActiveFault for ActiveClockFault {
    fn end(&mut self, state: &mut FaultContext<'_>) {
        for ClockSkew { node, drift, offset } in &self.0 {
            let clock = state.system.clock(*node);
            clock.jump(offset.wrapping_neg());
            clock.stop_strobe(state.fault_index);
            state.system.drift(*node, -drift);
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
    pub fn variants(&self) -> Vec<Clock> {
        let drift = self.drift.map(|drift| Clock { drift: Some(drift), ..Clock::default() });
        let offset = self.offset.map(|offset| Clock { offset: Some(offset), ..Clock::default() });
        let jump = self.jump.map(|jump| Clock { jump: Some(jump), ..Clock::default() });
        let strobe = self.strobe.map(|strobe| Clock { strobe: Some(strobe), ..Clock::default() });
        [drift, offset, jump, strobe].into_iter().flatten().collect()
    }
}

impl FaultGenerator for ChaosClock {
    fn mean_interval(&self) -> Span {
        self.every
    }

    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        if self.variants().is_empty() { table.value_error(&[], EMPTY_FAULT_ERROR) } else { Ok(()) }
    }

    fn generate(&self, context: &ChaosContext<'_>) -> Vec<Fault> {
        let variants = self.variants();
        context.generate_node_faults("clock", self.every, self.lasts, |stream| {
            let variant = &variants[stream.below(variants.len() as u64) as usize];
            Fault { clock: Some(sample_clock_fault(variant, stream)), ..Fault::default() }
        })
    }

    fn with_intensity(self, intensity: Intensity) -> Self {
        let Intensity { lasts, severity, .. } = intensity;
        let strobe = |strobe: Strobe| Strobe { by: severity.scale_offsets(strobe.by), ..strobe };
        ChaosClock {
            every: intensity.scale_interval(self.every),
            lasts: lasts.scale_spans(self.lasts),
            drift: self.drift.map(|drift| severity.scale_drifts(drift)),
            offset: self.offset.map(|offset| severity.scale_offsets(offset)),
            jump: self.jump.map(|jump| severity.scale_offsets(jump)),
            strobe: self.strobe.map(strobe),
        }
    }
}

/// Replaces each range in `variant` with one sampled value. Large values are rounded to whole parts
/// per million or microseconds.
fn sample_clock_fault(variant: &Clock, stream: &mut Stream) -> Clock {
    let mut offset = |range: OffsetRange| {
        let sampled = stream.offset(range);
        let rounded = if sampled.abs() < 1_000_000 { sampled } else { sampled - sampled % 1_000 };
        OffsetRange { low: rounded, high: rounded }
    };
    let drift = |range: DriftRange| {
        let OffsetRange { low, high } = offset(OffsetRange { low: range.low, high: range.high });
        DriftRange { low, high }
    };
    let drift = variant.drift.map(drift);
    Clock {
        drift,
        offset: variant.offset.map(&mut offset),
        jump: variant.jump.map(&mut offset),
        strobe: variant.strobe.map(|strobe| Strobe { by: offset(strobe.by), ..strobe }),
    }
}

#[cfg(test)]
mod tests {
    use crate::faults::storm::run_faults_on_mock;
    use expect_test::expect;

    #[test]
    fn ending_clock_fault_undoes_offset_but_keeps_jump() {
        let transcript = run_faults_on_mock(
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
            1s: clock n1: drift 10%, offset 5s
            1s: the clock of n1, 0s ahead, is set
            1s: the clock of n1 drifts by 100000000 ppb more
            2s: clock ends: n1
            2s: the clock of n1, 5s ahead, is set
            2s: the clock of n1 drifts by -100000000 ppb more
            3s: clock n1: jump 7s
            3s: the clock of n1, 0s ahead, is set
            3s: the clock of n1 drifts by 0 ppb more
            4s: clock ends: n1
            4s: the clock of n1, 7s ahead, is set
            4s: the clock of n1 drifts by 0 ppb more
        "#]]
        .assert_eq(&transcript);
    }
}
