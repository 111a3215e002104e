//! Outlier detection: ejects backends that fail more often than the rest (gRPC A50).
//!
//! Invariant: at most `max_ejection` of the backends are ejected at a time, but one ejection is
//! always allowed.

use super::config::{Bug, Config, Outliers};
use super::upstream::Upstream;
use squall::prelude::*;

/// Ejects outliers and restores backends whose ejection has expired. Returns the indices of the
/// newly ejected backends.
pub(super) fn update_ejections(
    upstreams: &mut [Upstream],
    config: &Config,
    settings: &Outliers,
    now: LocalTime,
) -> Vec<usize> {
    let by_rate = success_rate_outliers(upstreams, settings);
    let by_failures = failure_rate_outliers(upstreams, settings);
    let mut ejected = Vec::new();
    for index in by_rate.into_iter().chain(by_failures) {
        if eject(upstreams, index, config, settings, now) {
            ejected.push(index);
        }
    }
    for upstream in upstreams.iter_mut() {
        upstream.decay_ejection(now);
        upstream.recent_results = [0; 2];
    }
    ejected
}

/// Ejects a backend unless it is already ejected or the limit is reached. Returns true on success.
pub(super) fn eject(
    upstreams: &mut [Upstream],
    index: usize,
    config: &Config,
    settings: &Outliers,
    now: LocalTime,
) -> bool {
    let ejected = upstreams.iter().filter(|upstream| upstream.is_ejected()).count();
    let at_limit = is_at_ejection_limit(ejected, upstreams.len(), settings)
        && config.bug != Bug::EjectsWithoutLimit;
    if at_limit || upstreams[index].is_ejected() {
        return false;
    }
    upstreams[index].eject(now, settings.base_ejection_time, settings.max_ejection_time);
    true
}

/// Returns true if `ejected` out of `total` backends already reaches the ejection limit.
pub(super) fn is_at_ejection_limit(ejected: usize, total: usize, settings: &Outliers) -> bool {
    ejected as u64 * 1_000_000 >= u64::from(settings.max_ejection.as_ppm()) * total as u64
}

/// Returns the index and success rate (in ppm) of each backend with at least `volume` recent
/// requests.
fn success_rates(upstreams: &[Upstream], volume: u32) -> Vec<(usize, i64)> {
    let rate = |(index, upstream): (usize, &Upstream)| {
        let [successes, failures] = upstream.recent_results.map(i64::from);
        let enough = successes + failures >= i64::from(volume) && successes + failures > 0;
        enough.then(|| (index, successes * 1_000_000 / (successes + failures)))
    };
    upstreams.iter().enumerate().filter_map(rate).collect()
}

/// Returns the backends whose success rate is more than `stdev_factor / 1000` standard deviations
/// below the mean.
fn success_rate_outliers(upstreams: &[Upstream], settings: &Outliers) -> Vec<usize> {
    let rates = success_rates(upstreams, settings.success_rate_volume);
    let count = rates.len() as i64;
    if settings.stdev_factor == 0 || count < i64::from(settings.success_rate_hosts).max(1) {
        return Vec::new();
    }
    let mean = rates.iter().map(|(_, rate)| rate).sum::<i64>() / count;
    let squares: i64 = rates.iter().map(|(_, rate)| (rate - mean).pow(2)).sum();
    let deviation = (squares / count).isqrt();
    let threshold = mean - deviation * i64::from(settings.stdev_factor) / 1000;
    rates.into_iter().filter(|(_, rate)| *rate < threshold).map(|(index, _)| index).collect()
}

/// Returns the backends whose failure rate exceeds `failure`.
fn failure_rate_outliers(upstreams: &[Upstream], settings: &Outliers) -> Vec<usize> {
    let rates = success_rates(upstreams, settings.failure_volume);
    if rates.len() < settings.failure_hosts as usize {
        return Vec::new();
    }
    let min_success_rate = 1_000_000 - i64::from(settings.failure.as_ppm());
    rates.into_iter().filter(|(_, rate)| *rate < min_success_rate).map(|(index, _)| index).collect()
}
