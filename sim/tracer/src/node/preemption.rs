//! Decides at which syscalls and preemption points a thread is preempted or stalled, so that other
//! threads can overtake it.

use super::even_stalls::EvenStalls;
use crate::ipc::{Boot, Preemption};
use crate::random::Random;

const MILLION: u64 = 1_000_000;
/// Mixed into the seed, so that preemption does not change the random numbers that programs read.
const STREAM: u64 = u64::from_be_bytes(*b"preempts");
/// The number of ranges from which a stall's duration is drawn. All ranges are equally likely. The
/// first is from `max_stall / 2` to `max_stall`, and each further range halves both bounds.
const STALL_SCALES: u64 = 6;

/// A delay that is injected immediately before or after a syscall, or at a preemption point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Delay {
    /// The other runnable threads run first. No time passes.
    Preempt,
    /// The thread sleeps for this many nanoseconds.
    Stall(u64),
}

#[derive(Clone, Debug)]
pub(super) struct Preemptor {
    settings: Preemption,
    random: Random,
    pub(super) even: EvenStalls,
}

impl Preemptor {
    pub(super) fn new(boot: &Boot) -> Preemptor {
        let random = Random::new(boot.seed ^ STREAM);
        Preemptor { settings: boot.preemption, random, even: EvenStalls::default() }
    }

    pub(super) fn draw(&mut self) -> Option<Delay> {
        if self.draw_with_probability(self.settings.stall_ppm) {
            return Some(self.draw_stall(self.settings.max_stall));
        }
        self.draw_with_probability(self.settings.preempt_ppm).then_some(Delay::Preempt)
    }

    pub(super) fn draw_stall(&mut self, max_stall: u64) -> Delay {
        let longest = max_stall >> self.random.below(STALL_SCALES);
        Delay::Stall((longest - self.random.below(longest / 2 + 1)).max(1))
    }

    pub(super) fn draw_even_stall(&mut self, number: i64, now: u64, longest: u64) -> Option<Delay> {
        self.even.draw(number, now, longest, &mut self.random).map(Delay::Stall)
    }

    fn draw_with_probability(&mut self, ppm: u32) -> bool {
        ppm > 0 && self.random.below(MILLION) < u64::from(ppm)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn draws(settings: Preemption) -> Vec<Delay> {
        let mut preemptor =
            Preemptor { settings, random: Random::new(1), even: EvenStalls::default() };
        (0..10_000).filter_map(|_| preemptor.draw()).collect()
    }

    #[test]
    fn delays_follow_their_probabilities_and_bounds() {
        assert_eq!(draws(Preemption::default()), []);
        let delays = draws(Preemption {
            preempt_ppm: 500_000,
            stall_ppm: 100_000,
            max_stall: 640,
            ..Preemption::default()
        });
        let mut stalls = Vec::new();
        for delay in &delays {
            if let Delay::Stall(nanos) = delay {
                stalls.push(*nanos);
            }
        }
        assert!((900..1_100).contains(&stalls.len()), "{}", stalls.len());
        assert!((4_300..4_700).contains(&(delays.len() - stalls.len())), "{}", delays.len());
        assert_eq!(stalls.iter().min(), Some(&10));
        assert!((600..=640).contains(stalls.iter().max().unwrap()));
    }
}
