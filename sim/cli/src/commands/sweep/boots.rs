//! Reports the node whose repeated boots took the largest part of a sweep's time.

use squall_explore::RunHandles;
use squall_explore::prefix_cache::RepeatedBoot;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// Repeated boots are reported if they reach both of these thresholds.
const PERCENT_MIN: u128 = 20;
const TIME_MIN: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct BootCosts(Mutex<Totals>);

#[derive(Default)]
struct Totals {
    run_time: Duration,
    /// One entry for each node.
    boots: Vec<RepeatedBoot>,
}

impl BootCosts {
    pub(super) fn add_run(&self, handles: &RunHandles, run_time: Duration) {
        let Some(cache) = &handles.prefix_cache else { return };
        let mut totals = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        totals.run_time += run_time;
        for boot in cache.repeated_boots().drain(..) {
            match totals.boots.iter_mut().find(|it| it.node == boot.node) {
                Some(total) => total.host_time += boot.host_time,
                None => totals.boots.push(boot),
            }
        }
    }

    pub(super) fn describe(&self) -> Option<String> {
        let totals = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let RepeatedBoot { node, obstacle, host_time } =
            totals.boots.iter().max_by_key(|it| it.host_time)?;
        let percent = (100 * host_time.as_nanos()).checked_div(totals.run_time.as_nanos())?;
        let node = node.as_deref().unwrap_or("every node");
        (percent >= PERCENT_MIN && *host_time >= TIME_MIN).then(|| {
            format!("{node} had to boot again, which took {percent}% of the time: {obstacle}")
        })
    }
}
