//! Outlier detection: ejects backends that fail more often than the rest (gRPC A50).
//!
//! Invariant: at most `max_ejection` of the backends are ejected at a time, but one ejection is
//! always allowed.

use super::config::{Bug, Config, Outliers};
use super::upstream::Upstream;
use squall::prelude::*;

/// Ejects outliers and restores backends whose ejection has expired. Returns the indices of the
/// newly ejected backends.
pub(super) fn sweep(
    all: &mut [Upstream],
    config: &Config,
    settings: &Outliers,
    now: LocalTime,
) -> Vec<usize> {
    let by_rate = beneath_the_others(all, settings);
    let by_failures = failing(all, settings);
    let mut ejected = Vec::new();
    for index in by_rate.into_iter().chain(by_failures) {
        if eject(all, index, config, settings, now) {
            ejected.push(index);
        }
    }
    for one in all.iter_mut() {
        one.forgive(now);
        one.lately = [0; 2];
    }
    ejected
}

/// Ejects a backend unless it is already ejected or the limit is reached. Returns true on success.
pub(super) fn eject(
    all: &mut [Upstream],
    index: usize,
    config: &Config,
    settings: &Outliers,
    now: LocalTime,
) -> bool {
    let out = all.iter().filter(|one| one.is_ejected()).count();
    let full = is_full(out, all.len(), settings) && config.bug != Bug::EjectsWithoutLimit;
    if full || all[index].is_ejected() {
        return false;
    }
    all[index].eject(now, settings.base_ejection_time, settings.max_ejection_time);
    true
}

/// Returns true if `ejected` out of `total` backends already reaches the ejection limit.
pub(super) fn is_full(out: usize, of: usize, settings: &Outliers) -> bool {
    out as u64 * 1_000_000 >= u64::from(settings.max_ejection.as_ppm()) * of as u64
}

/// Returns the index and success rate (in ppm) of each backend with at least `volume` recent
/// requests.
fn shares(all: &[Upstream], volume: u32) -> Vec<(usize, i64)> {
    let share = |(index, one): (usize, &Upstream)| {
        let [well, badly] = one.lately.map(i64::from);
        let enough = well + badly >= i64::from(volume) && well + badly > 0;
        enough.then(|| (index, well * 1_000_000 / (well + badly)))
    };
    all.iter().enumerate().filter_map(share).collect()
}

/// Returns the backends whose success rate is more than `stdev_factor / 1000` standard deviations
/// below the mean.
fn beneath_the_others(all: &[Upstream], settings: &Outliers) -> Vec<usize> {
    let shares = shares(all, settings.success_rate_volume);
    let count = shares.len() as i64;
    if settings.stdev_factor == 0 || count < i64::from(settings.success_rate_hosts).max(1) {
        return Vec::new();
    }
    let mean = shares.iter().map(|(_, share)| share).sum::<i64>() / count;
    let squares: i64 = shares.iter().map(|(_, share)| (share - mean).pow(2)).sum();
    let deviation = (squares / count).isqrt();
    let least = mean - deviation * i64::from(settings.stdev_factor) / 1000;
    shares.into_iter().filter(|(_, share)| *share < least).map(|(index, _)| index).collect()
}

/// Returns the backends whose failure rate exceeds `failure`.
fn failing(all: &[Upstream], settings: &Outliers) -> Vec<usize> {
    let shares = shares(all, settings.failure_volume);
    if shares.len() < settings.failure_hosts as usize {
        return Vec::new();
    }
    let most = 1_000_000 - i64::from(settings.failure.as_ppm());
    shares.into_iter().filter(|(_, share)| *share < most).map(|(index, _)| index).collect()
}
