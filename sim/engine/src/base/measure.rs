//! Histograms for the metrics that a run reports.
//!
//! Memory use does not grow with the number of samples. A reported quantile is at most 1/64 above
//! the true value, and the maximum is exact.

use crate::base::sorted::VecMap;
use serde::{Deserialize, Serialize};

const BUCKETS_PER_OCTAVE: u64 = 64;

/// A histogram of samples, with buckets that grow wider for larger values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Distribution {
    count: u64,
    sum: u128,
    min: u64,
    max: u64,
    buckets: VecMap<u32, u64>,
}

impl Distribution {
    /// Adds a sample.
    pub fn add(&mut self, sample: u64) {
        self.min = if self.count == 0 { sample } else { self.min.min(sample) };
        self.max = self.max.max(sample);
        self.count += 1;
        self.sum += u128::from(sample);
        *self.buckets.entry(bucket_index(sample)).or_default() += 1;
    }

    /// Adds all samples of another distribution.
    pub fn merge(&mut self, other: &Distribution) {
        if other.count == 0 {
            return;
        }
        self.min = if self.count == 0 { other.min } else { self.min.min(other.min) };
        self.max = self.max.max(other.max);
        self.count += other.count;
        self.sum += other.sum;
        for (bucket, count) in &other.buckets {
            *self.buckets.entry(*bucket).or_default() += count;
        }
    }

    /// Returns the number of samples.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Returns the smallest sample, or `None` if there are no samples.
    #[must_use]
    pub fn min(&self) -> Option<u64> {
        (self.count > 0).then_some(self.min)
    }

    /// Returns the largest sample, or `None` if there are no samples.
    #[must_use]
    pub fn max(&self) -> Option<u64> {
        (self.count > 0).then_some(self.max)
    }

    /// Returns the mean rounded down, or `None` if there are no samples.
    #[must_use]
    pub fn mean(&self) -> Option<u64> {
        let mean = self.sum.checked_div(u128::from(self.count))?;
        Some(u64::try_from(mean).unwrap_or(u64::MAX))
    }

    /// Returns the `per_mille / 1000` quantile by the nearest-rank method, or `None` if there are
    /// no samples.
    #[must_use]
    pub fn quantile(&self, per_mille: u64) -> Option<u64> {
        if self.count == 0 {
            return None;
        }
        let rank = (u128::from(self.count) * u128::from(per_mille)).div_ceil(1000).max(1);
        let mut seen = 0;
        for (bucket, count) in &self.buckets {
            seen += u128::from(*count);
            if seen >= rank {
                return Some(bucket_upper_bound(*bucket).clamp(self.min, self.max));
            }
        }
        None
    }
}

/// Returns the bucket for a sample. Values below 64 have a bucket each; above that, there are 64
/// buckets per power of two.
fn bucket_index(sample: u64) -> u32 {
    if sample < BUCKETS_PER_OCTAVE {
        return sample as u32;
    }
    let octave = sample.ilog2() - BUCKETS_PER_OCTAVE.ilog2();
    let within = (sample >> octave) - BUCKETS_PER_OCTAVE;
    (u64::from(octave + 1) * BUCKETS_PER_OCTAVE + within) as u32
}

/// Returns the largest value that falls into `bucket`.
fn bucket_upper_bound(bucket: u32) -> u64 {
    let (octave, within) =
        (u64::from(bucket) / BUCKETS_PER_OCTAVE, u64::from(bucket) % BUCKETS_PER_OCTAVE);
    if octave == 0 {
        return within;
    }
    let next = u128::from(BUCKETS_PER_OCTAVE + within + 1) << (octave - 1);
    u64::try_from(next - 1).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #![proptest_config(crate::proptest_config(256))]
        #[test]
        fn quantile_error_is_within_one_bucket(
            mut samples in proptest::collection::vec(0u64..1 << 48, 1..200),
            per_mille in 1u64..=1000,
        ) {
            let mut distribution = Distribution::default();
            samples.iter().for_each(|sample| distribution.add(*sample));
            samples.sort_unstable();
            let rank = (samples.len() as u64 * per_mille).div_ceil(1000).max(1) as usize;
            let exact = samples[rank - 1];
            let found = distribution.quantile(per_mille).expect("there are samples");
            prop_assert!(found >= exact && found <= exact + exact / 64 + 1);
            prop_assert_eq!(distribution.max(), samples.last().copied());
            prop_assert_eq!(distribution.quantile(1000), samples.last().copied());
        }
    }
}
