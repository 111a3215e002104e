//! Benchmarks how quickly a search strategy finds a scenario's expected violation.
//!
//! A hit is a run that produces the expected violation. A campaign is a sequence of runs that ends
//! at its first hit. Campaigns share no feedback, so results depend only on the seeds and not on
//! the number of threads.

use crate::RunHandles;
use crate::exec::threads::parallel_map;
use crate::exec::watchdog::Watchdog;
use crate::sweep::{
    RunFeedback, Strategy, StrategyKind, SweepEnvironment, SweepError, Task, Variant,
    run_for_strategy,
};
use crate::{FinishedRun, RunVerdict};
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use std::mem::take;
use std::time::Duration;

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
                let ended = take(&mut campaign);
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
    fn is_open(&self, cap: u64) -> bool {
        self.first.is_none() && self.runs < cap
    }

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
        let (min_runs, first_seed) = match index as u64 {
            0 => (config.seeds, 0),
            index => {
                (0, config.seeds.max(config.cap).saturating_add(index.saturating_mul(config.cap)))
            }
        };
        let mut runner = CampaignRunner::new(config.strategy, first_seed, variant, env)?;
        let (mut share, mut campaign) = (HitCounts::default(), HitCounts::default());
        while share.runs < min_runs || campaign.is_open(config.cap) {
            let Some(run) = runner.run_next()? else { break };
            let hit = run.judgement == RunVerdict::AsExpected;
            if share.runs < min_runs {
                share.record_run(hit);
            }
            if campaign.is_open(config.cap) {
                campaign.record_run(hit);
            }
        }
        Ok((share, campaign))
    };
    let done = parallel_map(config.jobs, config.campaigns.max(1) as usize, &run_nth_campaign);
    let all = done.into_iter().collect::<Result<Vec<(HitCounts, HitCounts)>, SweepError>>()?;
    let share = all.first().map(|(share, _)| *share).unwrap_or_default();
    let campaigns = all.into_iter().map(|(_, campaign)| campaign).take(config.campaigns as usize);
    Ok(CampaignResults { share, campaigns: campaigns.collect() })
}

/// Executes the runs of a fresh strategy one by one, with the same feedback as in a sweep.
struct CampaignRunner<'a> {
    strategy: Box<dyn Strategy + 'a>,
    variant: &'a Variant<'a>,
    env: &'a dyn SweepEnvironment,
    watchdog: Watchdog,
    first_seed: u64,
    runs: u64,
    feedback: Vec<RunFeedback>,
}

impl<'a> CampaignRunner<'a> {
    fn new(
        kind: StrategyKind,
        first_seed: u64,
        variant: &'a Variant<'a>,
        env: &'a dyn SweepEnvironment,
    ) -> Result<CampaignRunner<'a>, SweepError> {
        let lanes = std::slice::from_ref(variant);
        let strategy = kind.build_strategy(lanes).map_err(SweepError::Scenario)?;
        let watchdog = env.watchdog(0);
        Ok(CampaignRunner {
            strategy,
            variant,
            env,
            watchdog,
            first_seed,
            runs: 0,
            feedback: Vec::new(),
        })
    }

    /// Returns `None` if the strategy has no more runs or the environment requests a stop.
    fn run_next(&mut self) -> Result<Option<FinishedRun>, SweepError> {
        let generation = self.strategy.generation();
        let is_full = generation == Some(self.feedback.len() as u64);
        if self.env.enough() || (is_full && !self.strategy.learn(take(&mut self.feedback))) {
            return Ok(None);
        }
        let seed = self.first_seed.wrapping_add(self.runs);
        let task = Task { number: self.runs, lane: 0, seed };
        let plan = self.strategy.plan(self.variant, task).map_err(SweepError::Scenario)?;
        let Some(plan) = plan else { return Ok(None) };
        let subject = self.variant.planner.subject();
        let (run, states) = run_for_strategy(
            &*self.strategy,
            (task, plan),
            subject,
            self.env,
            &mut self.watchdog,
            &RunHandles::default(),
        )?;
        if generation.is_some() {
            self.feedback.push(self.strategy.lesson(task, &run, states));
        }
        self.runs += 1;
        Ok(Some(run))
    }

    fn run_plan(&mut self, plan: Plan) -> Result<FinishedRun, SweepError> {
        let run = self.env.run(self.variant.planner.subject(), plan, None, &mut self.watchdog);
        run.map_err(|error| SweepError::Words(error.to_string()))
    }
}

/// A campaign that ends at the first failure that a planted bug causes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TimedCampaign {
    /// The runs up to that failure, or up to the cap.
    pub counts: HitCounts,
    /// The time spent on planning, executing and learning from these runs.
    pub time: Duration,
    /// The signature of that failure.
    pub signature: Option<String>,
    /// Number of failures that did not count, because their plans do not pass without the bug.
    pub unrelated_failures: u64,
}

/// The distance between the first seeds of timed campaigns. It is independent of the cap, so a
/// higher cap extends the same campaigns.
const CAMPAIGN_SEED_STRIDE: u64 = 1 << 32;

/// Times campaigns on a scenario that has a planted bug but expects no violation. No hit rate is
/// measured, so `config.seeds` must be 0.
///
/// A failure is a hit only if its plan passes after `remove_bug`. These control runs are not timed.
/// Each campaign stays on one thread, so `clock` may measure the CPU time of the calling thread.
///
/// # Errors
/// Returns an error if a plan cannot be generated from the scenario or cannot be run.
///
/// # Panics
/// Panics if `config.seeds` is not 0.
pub fn time_campaigns(
    config: CampaignConfig,
    variant: &Variant<'_>,
    env: &dyn SweepEnvironment,
    clock: &(dyn Fn() -> Duration + Sync),
    remove_bug: &(dyn Fn(&mut Plan) + Sync),
) -> Result<Vec<TimedCampaign>, SweepError> {
    assert_eq!(config.seeds, 0, "timed campaigns measure no hit rate");
    let run_nth_campaign = |index: usize| {
        let first_seed = (index as u64).wrapping_mul(CAMPAIGN_SEED_STRIDE);
        let mut runner = CampaignRunner::new(config.strategy, first_seed, variant, env)?;
        let mut campaign = TimedCampaign::default();
        while campaign.counts.is_open(config.cap) {
            let start = clock();
            let Some(run) = runner.run_next()? else { break };
            campaign.time += clock().saturating_sub(start);
            if matches!(run.report.outcome.ending, Ending::Violated(_) | Ending::OutOfSteps(_)) {
                let mut control = run.plan.clone();
                remove_bug(&mut control);
                if runner.run_plan(control)?.report.outcome.ending == Ending::Passed {
                    campaign.signature = run.signature();
                } else {
                    campaign.unrelated_failures += 1;
                }
            }
            campaign.counts.record_run(campaign.signature.is_some());
        }
        Ok(campaign)
    };
    parallel_map(config.jobs, config.campaigns as usize, &run_nth_campaign).into_iter().collect()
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
