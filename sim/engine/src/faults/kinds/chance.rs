//! The `chance` fault, which enables the fault points that a protocol declares.

use super::{ActiveFault, FaultBehaviour, FaultContext, FaultGenerator};
use crate::base::ids::NodeId;
use crate::base::units::{NonZeroSpan, Ratio, Span, SpanRange, not_zero};
use crate::config::scenario::ScenarioError;
use crate::config::scenario::fault::Fault;
use crate::config::scenario::tree::steps;
use crate::config::scenario::validate::TableValidator;
use crate::faults::chaos::{ChaosContext, Intensity, named_fault};
use crate::faults::storm::ResolvedTargets;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Enables fault points: unlikely branches in the protocol's code, which the protocol declares by
/// name. A fault point is never taken unless it is enabled.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Chance {
    /// The names of the fault points. Default: all that the protocol declares.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub points: Vec<String>,
    /// The probability that each point is enabled when the fault begins.
    pub enabled: Ratio,
    /// The probability that an enabled point is taken, each time the code reaches it.
    pub taken: Ratio,
}

const DEFAULT_PROBABILITY: Ratio = Ratio::ppm(250_000);

fn default_probability() -> Ratio {
    DEFAULT_PROBABILITY
}

impl Default for Chance {
    fn default() -> Chance {
        Chance { points: Vec::new(), enabled: DEFAULT_PROBABILITY, taken: DEFAULT_PROBABILITY }
    }
}

impl Chance {
    /// Parses `random[INDEX]=VALUE`, with which an exhaustive search overrides a random choice.
    fn parse_draw(&self) -> Option<(u32, u64)> {
        let is_certain = [self.enabled, self.taken] == [Ratio::ppm(1_000_000); 2];
        let ([point], true) = (&self.points[..], is_certain) else { return None };
        let (index, value) = point.strip_prefix("random[")?.split_once("]=")?;
        index.parse().ok().zip(value.parse().ok())
    }
}

/// Checks that the protocol has fault points and declares every name in `points`.
fn check_points(table: &TableValidator<'_>, points: &[String]) -> Result<(), ScenarioError> {
    let info = table.protocol_info();
    if info.chances.is_empty() {
        return table.key_error(&[], format!("{} has no fault points", info.protocol));
    }
    for (index, name) in points.iter().enumerate() {
        if !info.chances.contains(&name.as_str()) {
            let message = format!("{} has no fault point `{name}`", info.protocol);
            return table.unknown_name_error(
                &steps!["points", index],
                message,
                name,
                &info.chances,
            );
        }
    }
    Ok(())
}

/// The nodes on which the fault has enabled fault points.
struct ActiveChance(Vec<NodeId>);

impl FaultBehaviour for Chance {
    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        if self.parse_draw().is_some() { Ok(()) } else { check_points(table, &self.points) }
    }

    fn magnitude(&self) -> Option<String> {
        super::magnitude::describe_table(serde_json::to_value(self))
    }

    fn inject(
        &self,
        targets: ResolvedTargets,
        state: &mut FaultContext<'_>,
    ) -> Option<Box<dyn ActiveFault>> {
        let Chance { points: selection, enabled, taken } = self;
        if let Some((skip, value)) = self.parse_draw() {
            for node in targets.selected_nodes() {
                state.system.override_draw(*node, state.fault_index, skip, value);
            }
        }
        let points = state.system.points().to_vec();
        for (point, name) in points.iter().enumerate() {
            let selected = selection.is_empty() || selection.iter().any(|other| other == name);
            // Consume a random value for every fault point, selected or not. Removing a point from
            // the selection then does not affect the other points.
            if state.effect_stream.chance(*enabled) && selected {
                for node in targets.selected_nodes() {
                    state.system.enable_point(*node, state.fault_index, point as u32, *taken);
                }
            }
        }
        Some(Box::new(ActiveChance(targets.selected_nodes().to_vec())))
    }
}

impl ActiveFault for ActiveChance {
    fn end(&mut self, state: &mut FaultContext<'_>) {
        for node in &self.0 {
            state.system.disable_points(*node, state.fault_index);
        }
    }
}

/// `chaos.chance`: temporarily enables fault points on all nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChaosChance {
    /// The mean time between two such faults (exponentially distributed).
    #[serde(deserialize_with = "not_zero")]
    #[schemars(with = "NonZeroSpan")]
    pub every: Span,
    /// How long each fault lasts.
    #[serde(rename = "for")]
    pub lasts: SpanRange,
    /// The names of the fault points. Default: all that the protocol declares.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub points: Vec<String>,
    /// The probability that each point is enabled when such a fault begins.
    #[serde(default = "default_probability")]
    pub enabled: Ratio,
    /// The probability that an enabled point is taken, each time the code reaches it.
    #[serde(default = "default_probability")]
    pub taken: Ratio,
}

impl FaultGenerator for ChaosChance {
    fn mean_interval(&self) -> Span {
        self.every
    }

    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        check_points(table, &self.points)
    }

    /// Generates the faults. Each fault chooses its enabled points later, when it begins.
    fn generate(&self, context: &ChaosContext<'_>) -> Vec<Fault> {
        let mut arrivals = context.arrivals("chance", self.every);
        let mut faults = Vec::new();
        while let Some(at) = arrivals.next() {
            let lasts = arrivals.sample_duration(self.lasts);
            let (points, enabled, taken) = (self.points.clone(), self.enabled, self.taken);
            faults.push(Fault {
                at: Some(SpanRange::exactly(at)),
                lasts: Some(SpanRange::exactly(lasts)),
                nodes: Some(context.group("all", context.roster.nodes().collect()).0),
                chance: Some(Chance { points, enabled, taken }),
                ..named_fault("chance", faults.len())
            });
        }
        faults
    }

    fn with_intensity(self, intensity: Intensity) -> Self {
        let Intensity { lasts, severity, .. } = intensity;
        ChaosChance {
            every: intensity.scale_interval(self.every),
            lasts: lasts.scale_spans(self.lasts),
            taken: severity.scale_ratio(self.taken),
            ..self
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::faults::storm::run_faults_on_mock;
    use expect_test::expect;

    #[test]
    fn only_selected_fault_points_are_enabled() {
        let transcript = run_faults_on_mock(
            "[[faults]]
            at = '1s'
            for = '1s'
            nodes = 'n1'
            chance = { points = ['fast-path'], enabled = '100%' }",
        );
        expect![[r#"
            1s: chance n1: enabled 100%, points fast-path, taken 25%
            1s: n1 takes point 1 in 25%
            2s: chance ends: n1
            2s: n1 takes no points
        "#]]
        .assert_eq(&transcript);
    }
}
