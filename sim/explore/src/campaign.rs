//! Benchmarks how quickly a search strategy finds a scenario's expected violation.
//!
//! A hit is a run that produces the expected violation. A campaign is a sequence of runs that ends
//! at its first hit. Campaigns share no feedback, so results depend only on the seeds and not on
//! the number of threads.

use crate::RunVerdict;
use crate::exec::threads::parallel_map;
use crate::exec::watchdog::Watchdog;
use crate::sweep::{
    StateCollector, Strategy, StrategyKind, SweepEnvironment, SweepError, Task, Variant,
};
use squall_engine::trace::Reader;

#[doc(hidden)]
pub use crate::compat::campaign::*;

/// Settings for benchmarking a strategy on one scenario.
#[derive(Clone, Copy, Debug)]
pub struct CampaignConfig {
    /// The strategy that generates the plans.
    pub strategy: StrategyKind,
    /// Number of runs over which the hit rate is measured.
    pub seeds: u64,
    /// Number of campaigns. Each campaign ends at its first hit.
    pub campaigns: u64,
    /// Maximum number of runs per campaign.
    pub cap: u64,
    /// Number of runs to execute concurrently.
    pub jobs: usize,
}

/// Run and hit counts for a sequence of runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HitCounts {
    /// Total number of runs.
    pub runs: u64,
    /// Number of runs that produced the expected violation.
    pub hits: u64,
    /// One-based index of the first run that produced the expected violation.
    pub first: Option<u64>,
}

/// The result of benchmarking a strategy on one scenario.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CampaignResults {
    /// Counts for the runs used to measure the hit rate.
    pub share: HitCounts,
    /// Counts for each campaign.
    pub campaigns: Vec<HitCounts>,
}

/// Benchmarks a strategy on one scenario. Returns early if the sweep environment requests a stop.
///
/// If the strategy does not learn from earlier runs, a single sequence of seeds is used throughout.
/// The hit rate is measured over the start of the sequence, and each campaign begins where the
/// previous campaign ended.
///
/// # Errors
/// Returns an error if a plan cannot be generated from the scenario or cannot be run.
pub fn measure_strategy(
    config: CampaignConfig,
    variant: &Variant<'_>,
    env: &dyn SweepEnvironment,
) -> Result<CampaignResults, SweepError> {
    match config.strategy.uses_feedback() {
        true => measure_with_learning(config, variant, env),
        false => measure_without_learning(config, variant, env),
    }
}

/// Number of runs that each thread executes before the results are collected.
const BATCH_SIZE: u64 = 16;

fn measure_without_learning(
    config: CampaignConfig,
    variant: &Variant<'_>,
    env: &dyn SweepEnvironment,
) -> Result<CampaignResults, SweepError> {
    let lanes = std::slice::from_ref(variant);
    let strategy = config.strategy.build_strategy(lanes).map_err(SweepError::Scenario)?;
    let strategy = &*strategy;
    let (mut measured, mut campaign, mut next) =
        (CampaignResults::default(), HitCounts::default(), 0);
    loop {
        let is_complete = |measured: &CampaignResults| {
            let campaigns = measured.campaigns.len() as u64;
            measured.share.runs >= config.seeds && campaigns >= config.campaigns
        };
        if is_complete(&measured) || env.enough() {
            return Ok(measured);
        }
        let run_batch = |thread: usize| {
            let first = next + thread as u64 * BATCH_SIZE;
            let mut watchdog = env.watchdog(thread);
            let run_seed =
                |number| run_hits_expected_violation(strategy, variant, number, env, &mut watchdog);
            (first..first + BATCH_SIZE).map(run_seed).collect::<Result<Vec<bool>, SweepError>>()
        };
        let jobs = config.jobs.max(1);
        let batches: Vec<Vec<bool>> =
            parallel_map(jobs, jobs, &run_batch).into_iter().collect::<Result<_, _>>()?;
        for hit in batches.into_iter().flatten() {
            next += 1;
            if measured.share.runs < config.seeds {
                measured.share.record_run(hit);
            }
            campaign.record_run(hit);
            if hit || campaign.runs == config.cap {
                let ended = std::mem::take(&mut campaign);
                if (measured.campaigns.len() as u64) < config.campaigns {
                    measured.campaigns.push(ended);
                }
            }
        }
    }
}

/// Runs seed `number` and returns true if the run produces the expected violation.
fn run_hits_expected_violation(
    strategy: &dyn Strategy,
    variant: &Variant<'_>,
    number: u64,
    env: &dyn SweepEnvironment,
    watchdog: &mut Watchdog,
) -> Result<bool, SweepError> {
    let task = Task { number, lane: 0, seed: number };
    let plan = strategy.plan(variant, task).map_err(SweepError::Scenario)?;
    let Some(plan) = plan else { return Ok(false) };
    let run = env.run(variant.planner.subject(), plan, None, watchdog);
    let run = run.map_err(|error| SweepError::Words(error.to_string()))?;
    Ok(run.judgement == RunVerdict::AsExpected)
}

impl HitCounts {
    fn record_run(&mut self, hit: bool) {
        self.runs += 1;
        self.hits += u64::from(hit);
        self.first = self.first.or(hit.then_some(self.runs));
    }
}

/// Benchmarks a strategy that learns from earlier runs. Each campaign starts with a fresh strategy
/// and its own seeds. The hit rate is measured on the first campaign.
fn measure_with_learning(
    config: CampaignConfig,
    variant: &Variant<'_>,
    env: &dyn SweepEnvironment,
) -> Result<CampaignResults, SweepError> {
    let run_nth_campaign = |index: usize| {
        let index = index as u64;
        let (runs, first_seed) = match index {
            0 => (config.seeds.max(config.cap), 0),
            index => (config.cap, config.seeds.max(config.cap).saturating_add(index * config.cap)),
        };
        let min_runs = if index == 0 { config.seeds } else { 0 };
        run_campaign((config.strategy, first_seed), (min_runs, runs), variant, env)
    };
    let done = parallel_map(config.jobs, config.campaigns.max(1) as usize, &run_nth_campaign);
    let mut all = done.into_iter().collect::<Result<Vec<(HitCounts, HitCounts)>, _>>()?;
    all.truncate(config.campaigns as usize);
    let share = all.first().map(|(share, _)| *share).unwrap_or_default();
    Ok(CampaignResults {
        share,
        campaigns: all.into_iter().map(|(_, until_hit)| until_hit).collect(),
    })
}

/// Runs a campaign until it has both a hit and at least `min_runs` runs, but never for more than
/// `max_runs` runs. Returns two sets of counts: one for the first `min_runs` runs, and one for the
/// runs up to the first hit.
fn run_campaign(
    (kind, first_seed): (StrategyKind, u64),
    (min_runs, max_runs): (u64, u64),
    variant: &Variant<'_>,
    env: &dyn SweepEnvironment,
) -> Result<(HitCounts, HitCounts), SweepError> {
    let lanes = std::slice::from_ref(variant);
    let mut strategy = kind.build_strategy(lanes).map_err(SweepError::Scenario)?;
    let mut watchdog = env.watchdog(0);
    let (mut share, mut campaign, mut feedback) =
        (HitCounts::default(), HitCounts::default(), Vec::new());
    for number in 0..max_runs {
        if env.enough() || (share.runs >= min_runs && campaign.first.is_some()) {
            break;
        }
        let task = Task { number, lane: 0, seed: first_seed.wrapping_add(number) };
        let plan = strategy.plan(variant, task).map_err(SweepError::Scenario)?;
        let Some(plan) = plan else { break };
        let mut states = strategy.watches(task).then(StateCollector::default);
        let reader = states.as_mut().map(|states| states as &mut dyn Reader);
        let run = env.run(variant.planner.subject(), plan, reader, &mut watchdog);
        let run = run.map_err(|error| SweepError::Words(error.to_string()))?;
        let hit = run.judgement == RunVerdict::AsExpected;
        if share.runs < min_runs {
            share.record_run(hit);
        }
        if campaign.first.is_none() {
            campaign.record_run(hit);
        }
        if let Some(states) = states {
            feedback.push(strategy.lesson(task, &run, states.into_states()));
        }
        let full = strategy.generation().is_some_and(|size| (number + 1).is_multiple_of(size));
        if full && !strategy.learn(std::mem::take(&mut feedback)) {
            break;
        }
    }
    Ok((share, campaign))
}

/// Returns the 95% confidence interval for the hit rate, given `hits` hits in `runs` runs (Wilson,
/// Journal of the American Statistical Association, 1927).
#[must_use]
pub fn wilson_interval(hits: u64, runs: u64) -> (f64, f64) {
    const Z: f64 = 1.959_963_984_540_054;
    if runs == 0 {
        return (0.0, 1.0);
    }
    let (n, p) = (runs as f64, hits as f64 / runs as f64);
    let square = Z * Z;
    let middle = (p + square / (2.0 * n)) / (1.0 + square / n);
    let half_width = Z / (1.0 + square / n) * (p * (1.0 - p) / n + square / (4.0 * n * n)).sqrt();
    ((middle - half_width).max(0.0), (middle + half_width).min(1.0))
}

/// Returns the median number of runs until the first hit, or `None` if the median campaign had no
/// hit. With an even number of campaigns, this is the upper median.
#[must_use]
pub fn median_first_hit(campaigns: &[HitCounts]) -> Option<u64> {
    let mut firsts: Vec<u64> =
        campaigns.iter().map(|hits| hits.first.unwrap_or(u64::MAX)).collect();
    firsts.sort();
    firsts.get(firsts.len() / 2).copied().filter(|first| *first != u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wilson_interval_matches_reference_values() {
        let check = |hits, runs, low: f64, high: f64| {
            let (below, above) = wilson_interval(hits, runs);
            assert!((below - low).abs() < 5e-4 && (above - high).abs() < 5e-4, "{below} {above}");
        };
        check(0, 10, 0.0, 0.2775);
        check(5, 10, 0.2366, 0.7634);
        check(10, 10, 0.7225, 1.0);
        check(0, 0, 0.0, 1.0);
    }

    #[test]
    fn median_is_none_when_most_campaigns_miss() {
        let hits = |first| HitCounts { runs: 9, hits: 1, first };
        assert_eq!(median_first_hit(&[hits(Some(5)), hits(Some(1)), hits(Some(3))]), Some(3));
        assert_eq!(median_first_hit(&[hits(Some(5)), hits(None), hits(None)]), None);
        assert_eq!(median_first_hit(&[]), None);
    }
}
