//! Decides at which syscalls and preemption points a thread is preempted or stalled, so that other
//! threads can overtake it.
//!
//! A draw depends only on the seed, the thread, the site and how often that thread has passed that
//! site. One more syscall in a program therefore leaves the delays at all other sites in place.

use super::delay_script::Site;
use super::process::Tid;
use crate::ipc::Preemption;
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

/// The number of random draws that a thread has made at each site, sorted by [`Site::key`].
#[derive(Clone, Debug, Default)]
pub(super) struct DrawCounts(Vec<(u64, u64)>);

impl DrawCounts {
    /// Returns the random numbers for the thread's next draw at `site`.
    pub(super) fn next_stream(&mut self, seed: u64, tid: Tid, site: Site) -> Random {
        let key = site.key();
        let index = self.0.binary_search_by_key(&key, |(key, _)| *key).unwrap_or_else(|index| {
            self.0.insert(index, (key, 0));
            index
        });
        self.0[index].1 += 1;
        Random::keyed(&[seed, STREAM, tid.0 as u64, key, self.0[index].1])
    }
}

impl Delay {
    pub(super) fn draw(settings: Preemption, random: &mut Random) -> Option<Delay> {
        if random.below(MILLION) < u64::from(settings.stall_ppm) {
            return Some(Delay::draw_stall(settings.max_stall, random));
        }
        (random.below(MILLION) < u64::from(settings.preempt_ppm)).then_some(Delay::Preempt)
    }

    pub(super) fn draw_stall(max_stall: u64, random: &mut Random) -> Delay {
        let longest = max_stall >> random.below(STALL_SCALES);
        Delay::Stall((longest - random.below(longest / 2 + 1)).max(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn draws(settings: Preemption) -> Vec<Delay> {
        let mut counts = DrawCounts::default();
        let mut stream = || counts.next_stream(1, Tid(2), Site::Point(0));
        (0..10_000).filter_map(|_| Delay::draw(settings, &mut stream())).collect()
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
