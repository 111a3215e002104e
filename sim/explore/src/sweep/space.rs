//! Enumerates the runs of a sweep and divides them into shards.
//!
//! Invariant: for any shard count, the shards are disjoint and together cover all runs.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::num::NonZeroU64;
use std::ops::RangeInclusive;
use std::str::FromStr;

/// The share of a sweep that runs on one machine: `2/8` is the second of eight shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "(u64, u64)", into = "(u64, u64)")]
pub struct Shard {
    index: u64,
    count: NonZeroU64,
}

impl Shard {
    /// The single shard of an unsharded sweep.
    pub const WHOLE: Shard = Shard { index: 1, count: NonZeroU64::MIN };

    /// Creates shard number `index` (1-based) out of `count`.
    ///
    /// # Errors
    /// Returns an error if `index` is not in `1..=count`. The message is meant to be printed after
    /// the user's input.
    pub fn new(index: u64, count: u64) -> Result<Shard, String> {
        match NonZeroU64::new(count) {
            None => Err("the number of shards must be at least 1".to_string()),
            Some(count) if (1..=count.get()).contains(&index) => Ok(Shard { index, count }),
            Some(_) => Err(format!("there is no shard {index} of {count}")),
        }
    }

    /// Returns the 1-based index of this shard.
    #[must_use]
    pub fn index(self) -> u64 {
        self.index
    }

    /// Returns the total number of shards.
    #[must_use]
    pub fn count(self) -> u64 {
        self.count.get()
    }
}

impl FromStr for Shard {
    type Err = String;

    fn from_str(text: &str) -> Result<Shard, String> {
        let number = |text: &str| text.parse::<u64>().ok();
        let parts = text.split_once('/').and_then(|(i, n)| Some((number(i)?, number(n)?)));
        let Some((index, count)) = parts else {
            return Err("expected INDEX/COUNT, such as 2/8".to_string());
        };
        Shard::new(index, count)
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.index, self.count)
    }
}

impl TryFrom<(u64, u64)> for Shard {
    type Error = String;

    fn try_from((index, count): (u64, u64)) -> Result<Shard, String> {
        Shard::new(index, count)
    }
}

impl From<Shard> for (u64, u64) {
    fn from(shard: Shard) -> (u64, u64) {
        (shard.index, shard.count())
    }
}

/// A single run of a sweep.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Task {
    /// The 0-based index of the run within its shard.
    pub number: u64,
    /// The index of the scenario variant.
    pub lane: usize,
    /// The seed of the run.
    pub seed: u64,
}

/// All runs of a sweep: every combination of seed and scenario variant, ordered by seed and then by
/// variant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunSpace {
    /// Number of scenario variants.
    pub lanes: usize,
    /// The seed range across all shards.
    pub seeds: RangeInclusive<u64>,
    /// The shard to run.
    pub shard: Shard,
}

impl RunSpace {
    /// Returns the number of runs in the shard, saturating at `u64::MAX`.
    #[must_use]
    pub fn run_count(&self) -> u64 {
        let (first, last) = (*self.seeds.start(), *self.seeds.end());
        let offset = self.shard.index - 1;
        let Some(width) = last.checked_sub(first).and_then(|width| width.checked_sub(offset))
        else {
            return 0;
        };
        let seeds = (width / self.shard.count()).saturating_add(1);
        seeds.saturating_mul(self.lanes as u64)
    }

    /// Returns the run with the given index, or `None` if the index is out of range.
    #[must_use]
    pub fn task(&self, number: u64) -> Option<Task> {
        if number >= self.run_count() {
            return None;
        }
        let variants = self.lanes as u64;
        let seed =
            self.seeds.start() + (self.shard.index - 1) + number / variants * self.shard.count();
        Some(Task { number, lane: (number % variants) as usize, seed })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    fn list_runs(space: &RunSpace) -> Vec<(usize, u64)> {
        (0..space.run_count() + 3)
            .filter_map(|number| space.task(number))
            .map(|t| (t.lane, t.seed))
            .collect()
    }

    #[test]
    fn shards_are_disjoint_and_cover_all_runs() {
        let whole = RunSpace { lanes: 3, seeds: 5..=21, shard: Shard::WHOLE };
        let all_runs: BTreeSet<_> = list_runs(&whole).into_iter().collect();
        assert_eq!(all_runs.len(), 51);
        for count in 1..=20 {
            let shard_space =
                |index| RunSpace { shard: Shard::new(index, count).unwrap(), ..whole.clone() };
            let parts: Vec<_> =
                (1..=count).flat_map(|index| list_runs(&shard_space(index))).collect();
            assert_eq!(parts.len(), all_runs.len(), "of {count}");
            assert_eq!(parts.into_iter().collect::<BTreeSet<_>>(), all_runs, "of {count}");
        }
    }

    #[test]
    fn seed_range_up_to_u64_max_does_not_overflow() {
        let space = RunSpace { lanes: 1, seeds: u64::MAX - 1..=u64::MAX, shard: Shard::WHOLE };
        assert_eq!(list_runs(&space), [(0, u64::MAX - 1), (0, u64::MAX)]);
        let space = RunSpace { lanes: 2, seeds: 0..=u64::MAX, shard: Shard::WHOLE };
        assert_eq!(space.run_count(), u64::MAX);
    }

    #[test]
    fn parse_rejects_invalid_shards() {
        let check = |text: &str, want: &str| assert_eq!(text.parse::<Shard>().unwrap_err(), want);
        check("0/8", "there is no shard 0 of 8");
        check("9/8", "there is no shard 9 of 8");
        check("1/0", "the number of shards must be at least 1");
        check("2", "expected INDEX/COUNT, such as 2/8");
        check("a/b", "expected INDEX/COUNT, such as 2/8");
        assert_eq!("2/8".parse::<Shard>().map(|shard| shard.to_string()), Ok("2/8".to_string()));
    }
}
