//! The `chance` fault, which enables the fault points that a protocol declares.

use super::{Drawn, InForce, Kind, Scene};
use crate::chaos::{Intensity, Stage, named};
use crate::ids::NodeId;
use crate::scenario::ScenarioError;
use crate::scenario::fault::{Fault, Target};
use crate::scenario::tree::steps;
use crate::scenario::validate::TableCheck;
use crate::storm::Aim;
use crate::units::{NonZeroSpan, Ratio, Span, SpanRange, not_zero};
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

const QUARTER: Ratio = Ratio::ppm(250_000);

fn quarter() -> Ratio {
    QUARTER
}

impl Default for Chance {
    fn default() -> Chance {
        Chance { points: Vec::new(), enabled: QUARTER, taken: QUARTER }
    }
}

/// Checks that the protocol has fault points and declares every name in `points`.
fn check_points(table: &TableCheck<'_>, points: &[String]) -> Result<(), ScenarioError> {
    let facts = table.facts();
    if facts.chances.is_empty() {
        return table.wrong_key(&[], format!("{} has no fault points", facts.protocol));
    }
    for (index, name) in points.iter().enumerate() {
        if !facts.chances.contains(&name.as_str()) {
            let message = format!("{} has no fault point `{name}`", facts.protocol);
            return table.unknown(&steps!["points", index], message, name, &facts.chances);
        }
    }
    Ok(())
}

/// The nodes on which the fault has enabled fault points.
struct Enabled(Vec<NodeId>);

impl Kind for Chance {
    fn check(&self, table: &TableCheck<'_>) -> Result<(), ScenarioError> {
        check_points(table, &self.points)
    }

    fn strike(&self, aim: Aim, scene: &mut Scene<'_>) -> Option<Box<dyn InForce>> {
        let points = scene.system.points().to_vec();
        for (point, name) in points.iter().enumerate() {
            let wanted = self.points.is_empty() || self.points.iter().any(|other| other == name);
            // Sample for every fault point, so that selecting fewer points does not affect the
            // others.
            if scene.effect.chance(self.enabled) && wanted {
                for node in aim.chosen() {
                    scene.system.enable_point(*node, scene.number, point as u32, self.taken);
                }
            }
        }
        Some(Box::new(Enabled(aim.chosen().to_vec())))
    }
}

impl InForce for Enabled {
    fn end(&mut self, scene: &mut Scene<'_>) {
        for node in &self.0 {
            scene.system.disable_points(*node, scene.number);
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
    #[serde(default = "quarter")]
    pub enabled: Ratio,
    /// The probability that an enabled point is taken, each time the code reaches it.
    #[serde(default = "quarter")]
    pub taken: Ratio,
}

impl Drawn for ChaosChance {
    fn every(&self) -> Span {
        self.every
    }

    fn check(&self, table: &TableCheck<'_>) -> Result<(), ScenarioError> {
        check_points(table, &self.points)
    }

    /// Generates the faults. Each fault chooses its enabled points later, when it begins.
    fn draw(&self, stage: &Stage<'_>) -> Vec<Fault> {
        let mut arrivals = stage.arrivals("chance", self.every);
        let mut faults = Vec::new();
        while let Some(at) = arrivals.next() {
            let lasts = arrivals.length(self.lasts);
            let (points, enabled, taken) = (self.points.clone(), self.enabled, self.taken);
            faults.push(Fault {
                at: Some(SpanRange::exactly(at)),
                lasts: Some(SpanRange::exactly(lasts)),
                nodes: Some(Target::One("all".to_string())),
                chance: Some(Chance { points, enabled, taken }),
                ..named("chance", faults.len())
            });
        }
        faults
    }

    fn with(self, intensity: Intensity) -> Self {
        let Intensity { lasts, worse, .. } = intensity;
        ChaosChance {
            every: intensity.gap(self.every),
            lasts: lasts.of_spans(self.lasts),
            taken: worse.of_ratio(self.taken),
            ..self
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::storm::storm_on_paper;
    use expect_test::expect;

    #[test]
    fn only_wanted_points_are_enabled() {
        let played = storm_on_paper(
            "[[faults]]
            at = '1s'
            for = '1s'
            nodes = 'n1'
            chance = { points = ['fast-path'], enabled = '100%' }",
        );
        expect![[r#"
            1s: chance-1 chance n1
            1s: n1 takes point 1 in 25%
            2s: chance-1 ends
            2s: n1 takes no points
        "#]]
        .assert_eq(&played);
    }
}
