//! Scales timeouts and retransmit counts with the cluster size.
//!
//! Uses only integer arithmetic, so that the results are identical on every machine.

use super::config::Config;
use squall::prelude::*;

/// Returns how often an update is sent in a cluster of `size` nodes, which is a multiple of
/// ⌈log10(size + 1)⌉.
pub(super) fn retransmit_limit(config: &Config, size: u32) -> u32 {
    config.retransmit_mult.get() * (size.max(1).ilog10() + 1)
}

/// Returns the minimum suspicion timeout. The timeout grows with the logarithm of the cluster size,
/// like the time that gossip needs to reach the suspect and return (SWIM §4.2).
pub(super) fn min_suspicion_timeout(config: &Config, size: u32) -> Span {
    let scale = log10_thousandths(size.max(1)).max(1_000);
    config.probe_interval * u64::from(config.suspicion_mult.get()) * scale / 1_000
}

/// Returns the maximum suspicion timeout, which applies until another node confirms the suspicion
/// (Lifeguard §IV-B).
pub(super) fn max_suspicion_timeout(config: &Config, size: u32) -> Span {
    let min = min_suspicion_timeout(config, size);
    if config.uses_lifeguard() {
        return min * u64::from(config.suspicion_max_timeout_mult.get());
    }
    min
}

/// Returns the suspicion timeout after `confirmed` of the `expected` confirmations have arrived:
/// max − (max − min) · log(confirmed + 1) / log(expected + 1) (Lifeguard §IV-B).
pub(super) fn suspicion_timeout(min: Span, max: Span, confirmed: u32, expected: u32) -> Span {
    if expected == 0 {
        return min;
    }
    let range = u128::from((max - min).as_nanos());
    let (part, whole) = (log2(confirmed.min(expected) + 1), log2(expected + 1));
    max - Span::nanos((range * u128::from(part) / u128::from(whole)) as u64)
}

/// Returns the time between push/pull exchanges. Above 32 nodes, each doubling of the cluster size
/// adds one base interval.
pub(super) fn push_pull_interval(config: &Config, size: u32) -> Span {
    let doublings = if size > 32 { (size - 1).ilog2() - 4 } else { 0 };
    config.push_pull_interval * u64::from(doublings + 1)
}

fn log10_thousandths(number: u32) -> u64 {
    // Bias the logarithm slightly upwards, so that powers of ten give exact results.
    let scaled = (u128::from(log2(number)) + (1 << 12)) * 301_029_996;
    ((scaled / 1_000_000) >> 32) as u64
}

/// Returns the binary logarithm in units of 2^-32. Each squaring doubles the logarithm and so
/// yields one more bit.
fn log2(number: u32) -> u64 {
    let whole = number.ilog2();
    let mut rest = u128::from(number) << (63 - whole);
    let mut log = u64::from(whole);
    for _ in 0..32 {
        rest = (rest * rest) >> 63;
        let bit = (rest >> 64) as u64;
        rest >>= bit;
        log = log << 1 | bit;
    }
    log
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected values come from memberlist's own tests.
    #[test]
    fn suspicion_timeouts_match_memberlist() {
        let config = Config::default();
        let scales = [(5, 1000), (10, 1000), (50, 1698), (100, 2000), (500, 2698), (1000, 3000)];
        for (size, scale) in scales {
            assert_eq!(
                min_suspicion_timeout(&config, size),
                Span::millis(4 * scale),
                "{size} nodes"
            );
        }
        let timeout_ms = |confirmed, expected| {
            let (min, max) = (Span::secs(2), Span::secs(30));
            suspicion_timeout(min, max, confirmed, expected).as_nanos() / 1_000_000
        };
        assert_eq!(
            [0, 1, 2, 3, 9].map(|confirmed| timeout_ms(confirmed, 3)),
            [30000, 16000, 7810, 2000, 2000]
        );
        assert_eq!(timeout_ms(0, 0), 2000);
    }

    #[test]
    fn retransmit_limit_and_push_pull_interval_match_memberlist() {
        let config = Config::default();
        let times = [1, 9, 10, 99, 100, 1000].map(|size| retransmit_limit(&config, size));
        assert_eq!(times, [4, 4, 8, 8, 12, 16]);
        let seconds =
            [1, 32, 33, 64, 65, 1000].map(|size| push_pull_interval(&config, size).as_nanos());
        assert_eq!(seconds.map(|nanos| nanos / 1_000_000_000), [30, 30, 60, 60, 90, 180]);
    }
}
