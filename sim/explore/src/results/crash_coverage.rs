//! The coverage of an exhaustive search whose only deviations are crashes.

use serde::{Deserialize, Serialize};
use squall_check::markup::{format_count, format_number};

/// The crash points that a search covered, and the ones that it left out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CrashCoverage {
    /// The nodes that were selected, or `None` for all.
    pub nodes: Option<Vec<String>>,
    /// For real programs, the maximum number of power-loss states to try at one crash point.
    pub limit: Option<u32>,
    /// Whether the programs started before time 0. The search injects no crashes before that time.
    pub skips_startup: bool,
    /// The crash points of the base runs, in all shards.
    pub first: CrashCounts,
    /// The crash points that occur while recovering from an earlier crash.
    pub recovery: CrashCounts,
}

/// Numbers of crash points and crash states.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CrashCounts {
    /// All crash points before the calm. For real programs, the next four fields break this down.
    pub points: u64,
    /// The points before a change to a file or a directory.
    pub changes: u64,
    /// The points before a sync.
    pub syncs: u64,
    /// The points before a send.
    pub sends: u64,
    /// The points after a node's last step.
    pub ends: u64,
    /// The points with more power-loss states than the limit. Only a sample of the states is tried.
    pub sampled: u64,
    /// The kills to try.
    pub kills: u64,
    /// The power losses to try.
    pub power_losses: u64,
    /// The states that are skipped, because an earlier point has the same disk and the same
    /// acknowledged operations.
    pub duplicates: u64,
    /// The steps that are skipped, because they are in the calm.
    pub in_calm: u64,
    /// Whether a program wrote to a file via a shared mapping. Such writes are not crash points.
    #[serde(default)]
    pub has_mapped_stores: bool,
}

impl CrashCounts {
    pub(crate) fn add(&mut self, more: &CrashCounts) {
        self.points += more.points;
        self.changes += more.changes;
        self.syncs += more.syncs;
        self.sends += more.sends;
        self.ends += more.ends;
        self.sampled += more.sampled;
        self.kills += more.kills;
        self.power_losses += more.power_losses;
        self.duplicates += more.duplicates;
        self.in_calm += more.in_calm;
        self.has_mapped_stores |= more.has_mapped_stores;
    }

    fn describe_programs(&self, prefix: &str, limit: u32) -> Vec<String> {
        let mut lines = vec![
            format!(
                "{prefix}{}: before {}, {} and {}, and {} after the last step",
                format_count(self.points, "crash point"),
                format_count(self.changes, "file change"),
                format_count(self.syncs, "sync"),
                format_count(self.sends, "send"),
                format_number(self.ends),
            ),
            format!(
                "{prefix}{}: {} and {}",
                format_count(self.kills + self.power_losses, "crash state"),
                format_count(self.kills, "kill"),
                format_count(self.power_losses, "power loss"),
            ),
        ];
        if self.duplicates > 0 {
            lines.push(format!(
                "{prefix}skipped {} with the disk and acknowledged operations of an earlier one",
                format_count(self.duplicates, "state"),
            ));
        }
        if self.sampled > 0 {
            lines.push(format!(
                "{prefix}only a sample of the power losses at {}: --crash-states is {limit}",
                format_count(self.sampled, "point"),
            ));
        }
        lines
    }
}

impl CrashCoverage {
    /// Adds the coverage of another shard.
    pub(crate) fn merge(&mut self, other: &CrashCoverage) {
        // Every shard lists the same base points unless it stopped early, so take the maximum.
        if other.first.points > self.first.points {
            self.first = other.first;
        }
        self.skips_startup |= other.skips_startup;
        self.recovery.add(&other.recovery);
    }

    pub(crate) fn describe(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if let Some(limit) = self.limit {
            for (prefix, counts) in [("", &self.first), ("in recovery: ", &self.recovery)] {
                if counts.points > 0 {
                    lines.extend(counts.describe_programs(prefix, limit));
                }
            }
        }
        if let Some(nodes) = &self.nodes {
            lines.push(format!("searched only crashes of {}", nodes.join(", ")));
        }
        if self.limit == Some(0) {
            lines.push("not searched: power losses, because --crash-states is 0".to_string());
        }
        if self.first.has_mapped_stores || self.recovery.has_mapped_stores {
            lines.push("not searched: crashes between two stores to a mapped file".to_string());
        }
        if self.skips_startup {
            lines.push("not searched: the startup before time 0".to_string());
        }
        for (prefix, counts) in [("", &self.first), ("in recovery: ", &self.recovery)] {
            if counts.in_calm > 0 {
                let steps = format_count(counts.in_calm, "step");
                lines.push(format!(
                    "{prefix}not searched: {steps} in the calm, where no fault begins"
                ));
            }
        }
        lines
    }
}
