//! The `disk` fault, which makes disks return errors, lose or misdirect writes, fill up or slow
//! down.

use super::{Drawn, InForce, Kind, Scene};
use crate::chaos::{Intensity, Stage};
use crate::ids::NodeId;
use crate::scenario::ScenarioError;
use crate::scenario::budget::Claim;
use crate::scenario::fault::Fault;
use crate::scenario::tree::steps;
use crate::scenario::validate::TableCheck;
use crate::storm::Aim;
use crate::units::{NonZeroSpan, Ratio, Span, SpanRange, not_zero};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A disk fault. Set one or more of these keys. Shares are sampled for each disk operation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Disk {
    /// How many bits of durable data flip when the fault begins, at most 1,000,000.
    pub rot: u32,
    /// The share of reads that return the wrong sector.
    pub misread: Ratio,
    /// The share of writes that go to the wrong location on the disk.
    pub miswrite: Ratio,
    /// The share of writes that are acknowledged but never reach the disk.
    pub phantom: Ratio,
    /// The share of reads that fail.
    pub read_error: Ratio,
    /// The share of changes to files that fail and have no effect.
    pub write_error: Ratio,
    /// The share of syncs that fail. The data of a failed sync is lost, as is everything written
    /// before the node learns of the failure.
    pub sync_error: Ratio,
    /// The share of syncs that report success but make nothing durable.
    pub lie: Ratio,
    /// Whether the disk is full: files cannot grow.
    pub full: bool,
    /// The extra latency of every sync.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency: Option<SpanRange>,
    /// Makes a share of the syncs take much longer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stall: Option<Stall>,
}

/// Occasional long delays of syncs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Stall {
    /// The share of syncs that stall.
    pub share: Ratio,
    /// The extra latency of a stalled sync.
    pub by: SpanRange,
}

impl Disk {
    /// Returns true if the fault silently loses or changes data that the disk reported as durable.
    #[must_use]
    pub fn loses(&self) -> bool {
        let shares = [self.miswrite, self.phantom, self.lie];
        self.rot > 0 || shares.iter().any(|share| *share != Ratio::ZERO)
    }
}

const HARMLESS: &str = "choose at least one disk fault, such as `write_error`";
/// The maximum value of `rot`. All bits are flipped within one event, so no other limit bounds that
/// work.
const ROT_MAX: u32 = 1_000_000;
const TOO_MUCH_ROT: &str = "`rot` must be at most 1,000,000";

/// The nodes whose disks the fault affects until it ends.
struct Troubled(Vec<NodeId>);

impl Kind for Disk {
    fn check(&self, table: &TableCheck<'_>) -> Result<(), ScenarioError> {
        if *self == Disk::default() {
            return table.wrong(&[], HARMLESS);
        }
        if self.rot > ROT_MAX { table.wrong(&steps!["rot"], TOO_MUCH_ROT) } else { Ok(()) }
    }

    fn claims(&self) -> &'static [Claim] {
        if self.loses() { &[Claim::Wiped] } else { &[] }
    }

    fn strike(&self, aim: Aim, scene: &mut Scene<'_>) -> Option<Box<dyn InForce>> {
        for node in aim.chosen() {
            scene.system.trouble_disk(*node, scene.number, self, scene.effect);
            scene.system.expect_relief(*node, scene.number, scene.until);
        }
        Some(Box::new(Troubled(aim.chosen().to_vec())))
    }
}

impl InForce for Troubled {
    fn end(&mut self, scene: &mut Scene<'_>) {
        for node in &self.0 {
            scene.system.relieve_disk(*node, scene.number);
        }
    }
}

/// `chaos.disk`: disk faults, on a minority of the nodes at a time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChaosDisk {
    /// The mean time between two such faults (exponentially distributed).
    #[serde(deserialize_with = "not_zero")]
    #[schemars(with = "NonZeroSpan")]
    pub every: Span,
    /// How long each fault lasts.
    #[serde(rename = "for")]
    pub lasts: SpanRange,
    /// The possible faults, as tables with the keys of a `disk` fault. One is chosen at random each
    /// time. Faults that lose or change durable data (`rot`, `miswrite`, `phantom`, `lie`) need a
    /// `[budget]` that allows `wiped`.
    pub ways: Vec<Disk>,
}

impl Drawn for ChaosDisk {
    fn every(&self) -> Span {
        self.every
    }

    fn check(&self, table: &TableCheck<'_>) -> Result<(), ScenarioError> {
        if self.ways.is_empty() {
            return table.wrong(&steps!["ways"], HARMLESS);
        }
        if let Some(index) = self.ways.iter().position(|way| way.rot > ROT_MAX) {
            return table.wrong(&steps!["ways", index, "rot"], TOO_MUCH_ROT);
        }
        match self.ways.iter().position(|way| *way == Disk::default()) {
            Some(index) => table.wrong(&steps!["ways", index], HARMLESS),
            None => Ok(()),
        }
    }

    fn draw(&self, stage: &Stage<'_>) -> Vec<Fault> {
        let faults = stage.on_minority("disk", self.every, self.lasts, |stream| {
            let way = stream.below(self.ways.len() as u64) as usize;
            Fault { disk: Some(self.ways[way].clone()), ..Fault::default() }
        });
        stage.affordable("disk", faults)
    }

    fn with(self, intensity: Intensity) -> Self {
        let Intensity { lasts, worse, .. } = intensity;
        let stall = |stall: Stall| Stall {
            share: worse.of_ratio(stall.share),
            by: worse.of_spans(stall.by),
        };
        let way = |way: Disk| Disk {
            rot: worse.of(way.rot),
            misread: worse.of_ratio(way.misread),
            miswrite: worse.of_ratio(way.miswrite),
            phantom: worse.of_ratio(way.phantom),
            read_error: worse.of_ratio(way.read_error),
            write_error: worse.of_ratio(way.write_error),
            sync_error: worse.of_ratio(way.sync_error),
            lie: worse.of_ratio(way.lie),
            full: way.full,
            latency: way.latency.map(|latency| worse.of_spans(latency)),
            stall: way.stall.map(stall),
        };
        ChaosDisk {
            every: intensity.gap(self.every),
            lasts: lasts.of_spans(self.lasts),
            ways: self.ways.into_iter().map(way).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::storm::storm_on_paper;
    use expect_test::expect;

    #[test]
    fn a_disk_is_in_trouble_until_the_fault_ends() {
        let played = storm_on_paper(
            "[[faults]]
            at = '1s'
            for = '1s'
            nodes = 'leader'
            disk = { full = true }",
        );
        expect![[r#"
            1s: disk-1 disk n1
            1s: the disk of n1 is in trouble by 0
            2s: disk-1 ends
            2s: the disk of n1 is relieved by 0
        "#]]
        .assert_eq(&played);
    }
}
