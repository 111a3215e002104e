//! Stops a task that keeps simulated time from passing. Tasks take no time, so no timer fires
//! while one of them yields or sleeps for no time in a loop.

use super::waits::{Site, format_site};
use squall_engine::ids::LocalTime;
use squall_engine::misuse::blame_protocol;

const YIELDS_MAX: u32 = 1_000_000;
/// This is lower than [`YIELDS_MAX`], because each sleep is an event.
const ZERO_SLEEPS_MAX: u32 = 50_000;

/// How often a task has given way to others at one moment.
#[derive(Default)]
pub(super) struct Spins {
    at: Option<LocalTime>,
    yields: u32,
    zero_sleeps: u32,
}

impl Spins {
    /// Counts a yield, or else a sleep for no time, of the task that was spawned at `site`.
    pub(super) fn count(&mut self, now: LocalTime, is_yield: bool, site: Site) {
        if self.at != Some(now) {
            *self = Spins { at: Some(now), ..Spins::default() };
        }
        let (count, limit, action) = if is_yield {
            (&mut self.yields, YIELDS_MAX, "yielded")
        } else {
            (&mut self.zero_sleeps, ZERO_SLEEPS_MAX, "slept for no time")
        };
        *count += 1;
        blame_protocol(|| {
            assert!(
                *count < limit,
                "time stands still: the task spawned at {} has {action} {limit} times in a row; \
                 let it await what it waits for, or sleep for some time",
                format_site(site)
            );
        });
    }
}
