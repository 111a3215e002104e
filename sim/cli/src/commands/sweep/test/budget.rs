//! Divides the time of `--for` between the search and the work on its findings.
//!
//! The estimates decide only how much of that work gets done: all runs end at [`Budget::end`].

use crate::commands::sweep::shrinking::ShrinkMode;
use squall_engine::subject::{PlanKey, ProgramPlan};
use squall_explore::FinishedRun;
use squall_explore::sweep::Finding;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// How long a trace or a step of the API trial may continue after the deadline.
pub(super) const GRACE: Duration = Duration::from_secs(3);
/// The API trial may also overrun by this part of the limit, since it loses an abandoned boot.
const TRIAL_GRACE_DIVISOR: u32 = 30;
/// A trial that has taken a third of the limit, and at least this long, postpones its guesses.
const LONG_TRIAL_MIN: Duration = Duration::from_secs(180);
const LONG_TRIAL_DIVISOR: u32 = 3;
/// The traces of experiments reserve at most a tenth of the limit, and failed seeds a fifth.
const EXPERIMENTS_DIVISOR: u32 = 10;
const SEEDS_DIVISOR: u32 = 5;
/// About this many runs shrink and measure a seed's failure.
const RUNS_PER_FAILURE: u32 = 100;

/// The wall time of the search's runs.
#[derive(Default)]
struct Costs {
    /// The time of the first experiment, which includes a boot.
    boot: Option<Duration>,
    /// In ascending order.
    experiments: Vec<Duration>,
    /// The stems of the experiments' failures.
    failed_experiments: BTreeSet<String>,
    /// The latest run of each failure of a seed, by its stem.
    failed_seeds: BTreeMap<String, Duration>,
}

impl Costs {
    /// The traces share a boot. Their references are cached, so each costs a typical experiment.
    fn experiment_traces(&self) -> Duration {
        if self.failed_experiments.is_empty() {
            return Duration::ZERO;
        }
        let median = self.experiments[self.experiments.len() / 2];
        self.boot.unwrap_or_default() + median * self.failed_experiments.len() as u32
    }

    fn seed_traces(&self) -> Duration {
        self.failed_seeds.values().sum()
    }

    fn longest_seed(&self) -> Duration {
        self.failed_seeds.values().copied().max().unwrap_or_default()
    }

    /// The shrinker's result is confirmed, recorded and traced, each from a fresh boot.
    fn after_shrinking(&self) -> Duration {
        self.longest_seed() + self.seed_traces() * 2
    }

    /// Returns the part of `available` for the shrinker, or zero if it could try no candidate.
    fn shrink_time(&self, available: Duration) -> Duration {
        let time = available.saturating_sub(self.after_shrinking());
        if time < self.longest_seed() * 2 { Duration::ZERO } else { time }
    }
}

/// The deadline and the ends are values of the console's clock.
pub(super) struct Budget {
    pub(super) deadline: Duration,
    limit: Duration,
    shrink_limit: Duration,
    costs: Mutex<Costs>,
}

impl Budget {
    pub(super) fn new(now: Duration, limit: Duration, mode: ShrinkMode) -> Budget {
        let shrink_limit = match mode {
            ShrinkMode::Shrink(limit) => limit,
            ShrinkMode::Disabled | ShrinkMode::Deferred => Duration::ZERO,
        };
        Budget { deadline: now + limit, limit, shrink_limit, costs: Mutex::default() }
    }

    fn costs(&self) -> MutexGuard<'_, Costs> {
        self.costs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn record_run(&self, run: &FinishedRun, failure: Option<&Finding>) {
        let (mut costs, time) = (self.costs(), Duration::from_nanos(run.wall_ns));
        let stem = failure.map(|failure| failure.stem.clone());
        if ProgramPlan(&run.plan).has(PlanKey::Experiment) {
            costs.boot.get_or_insert(time);
            let index = costs.experiments.partition_point(|other| *other < time);
            costs.experiments.insert(index, time);
            costs.failed_experiments.extend(stem);
        } else if let Some(stem) = stem {
            costs.failed_seeds.insert(stem, time);
        }
    }

    /// Returns when a trial that begins at `now` is abandoned. A limit that is already over, such
    /// as `1ns`, asks for one step, however long that takes.
    pub(super) fn trial_end(&self, now: Duration) -> Duration {
        if now >= self.deadline {
            return Duration::MAX;
        }
        self.deadline + GRACE.max(self.limit / TRIAL_GRACE_DIVISOR)
    }

    pub(super) fn guesses_end(&self) -> Duration {
        self.deadline - self.limit + LONG_TRIAL_MIN.max(self.limit / LONG_TRIAL_DIVISOR)
    }

    /// Returns the deadline less the time for the traces of experiments, unless their boot alone
    /// would take too long.
    fn seeds_end(&self) -> Duration {
        let (costs, available) = (self.costs(), self.limit / EXPERIMENTS_DIVISOR);
        if costs.boot > Some(available) {
            return self.deadline;
        }
        self.deadline - costs.experiment_traces().min(available)
    }

    pub(super) fn search_end(&self) -> Duration {
        let (end, available) = (self.seeds_end(), self.limit / SEEDS_DIVISOR);
        let costs = self.costs();
        let wanted = self.shrink_limit.min(costs.seed_traces() * RUNS_PER_FAILURE);
        let shrinking = costs.shrink_time(available).min(wanted);
        if shrinking.is_zero() {
            end - costs.seed_traces().min(available)
        } else {
            end - shrinking - costs.after_shrinking()
        }
    }

    /// Returns how long the shrinker may start runs, from `now` on.
    pub(super) fn shrink_time(&self, now: Duration) -> Duration {
        let available = self.seeds_end().saturating_sub(now);
        self.costs().shrink_time(available).min(self.shrink_limit)
    }

    /// Returns when the last variant of a measurement may start.
    pub(super) fn measuring_end(&self) -> Duration {
        self.deadline.saturating_sub(self.costs().longest_seed())
    }

    pub(super) fn end(&self) -> Duration {
        self.deadline + GRACE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_experiment_reserves_no_time_for_a_boot_that_cannot_end() {
        let seconds = Duration::from_secs;
        for (boot, reserved) in [(20, 22), (59, 60), (90, 0)] {
            let budget = Budget::new(Duration::ZERO, seconds(600), ShrinkMode::Disabled);
            *budget.costs() = Costs {
                boot: Some(seconds(boot)),
                experiments: vec![seconds(2)],
                failed_experiments: ["stuck".to_string()].into(),
                ..Costs::default()
            };
            assert_eq!(budget.search_end(), seconds(600 - reserved));
        }
    }

    #[test]
    fn failed_seed_reserves_time_only_for_the_work_that_fits() {
        let seconds = Duration::from_secs;
        for (run, reserved, shrinking) in [(0, 0, 0), (1, 63, 60), (45, 45, 0), (500, 120, 0)] {
            let budget = Budget::new(Duration::ZERO, seconds(600), ShrinkMode::Shrink(seconds(60)));
            budget.costs().failed_seeds.insert("crash".to_string(), seconds(run));
            assert_eq!(budget.search_end(), seconds(600 - reserved));
            assert_eq!(budget.shrink_time(budget.search_end()), seconds(shrinking));
        }
    }
}
