//! Stalls one thread at a time, and gives each syscall number about the same share of the stalls.
//! With a fixed probability per call, most stalls would hit the frequent syscalls, and would also
//! delay the threads that should overtake the stalled one.

use crate::random::Random;

/// The interval between stalls of one syscall number, as a multiple of the longest stall.
const INTERVAL_STALLS: u64 = 4;
/// A syscall's call rate is estimated from at most this many recent calls.
const CALLS_MAX: u64 = 256;

#[derive(Clone, Debug)]
struct Rate {
    number: i64,
    calls: u64,
    since: u64,
}

#[derive(Clone, Debug, Default)]
pub(super) struct EvenStalls {
    rates: Vec<Rate>,
    /// The monotonic time at which the latest stall ends.
    until: u64,
    /// The earliest start of the next stall. Without a gap, a lone thread would hardly run.
    next: u64,
}

impl EvenStalls {
    pub(super) fn is_active(&self, now: u64) -> bool {
        now < self.until
    }

    /// Counts a syscall, and returns the length of its stall if it gets one.
    pub(super) fn draw(
        &mut self,
        number: i64,
        now: u64,
        longest: u64,
        random: &mut Random,
    ) -> Option<u64> {
        if self.rates.iter().all(|rate| rate.number != number) {
            self.rates.push(Rate { number, calls: 0, since: now });
        }
        let rate = self.rates.iter_mut().find(|rate| rate.number == number)?;
        rate.calls += 1;
        if rate.calls > CALLS_MAX {
            (rate.calls, rate.since) = (rate.calls / 2, rate.since.midpoint(now));
        }
        let mean_gap = now.saturating_sub(rate.since) / rate.calls;
        if now < self.next || random.below(longest.saturating_mul(INTERVAL_STALLS)) >= mean_gap {
            return None;
        }
        let length = longest - random.below(longest / 2 + 1);
        self.until = now.saturating_add(length);
        self.next = self.until.saturating_add(length / 2);
        Some(length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stalls_are_disjoint_and_independent_of_frequency() {
        let (mut stalls, mut random) = (EvenStalls::default(), Random::new(1));
        let (mut counts, mut end) = ([0, 0], 0);
        for call in 0..500_000 {
            let (number, now) = (i64::from(call % 50 == 0), call * 1000);
            if let Some(length) = stalls.draw(number, now, 100_000, &mut random) {
                assert!(end <= now && (50_000..=100_000).contains(&length));
                end = now + length + length / 2;
                counts[number as usize] += 1;
            }
        }
        assert!(counts.iter().all(|count| (700..950).contains(count)), "{counts:?}");
    }
}
