//! Benchmarks how quickly a search strategy finds a scenario's expected violation.
//!
//! A campaign is a sequence of runs that ends at the first hit, that is, the first run with the
//! expected violation. Campaigns share no feedback, so results depend only on the seeds and not on
//! the number of threads.

use crate::Judgement;
use crate::sweep::{Kind, Lane, Outside, States, Strategy, SweepError, Task};
use crate::threads::in_order;
use crate::watch::Watchdog;
use squall_engine::trace::Reader;

/// Settings for benchmarking a strategy on one scenario.
#[derive(Clone, Copy, Debug)]
pub struct Search {
    /// The strategy that generates the plans.
    pub strategy: Kind,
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
pub struct Hits {
    /// Total number of runs.
    pub runs: u64,
    /// Number of runs that produced the expected violation.
    pub hits: u64,
    /// One-based index of the first run that produced the expected violation.
    pub first: Option<u64>,
}

/// The result of benchmarking a strategy on one scenario.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Measured {
    /// Counts for the runs used to measure the hit rate.
    pub share: Hits,
    /// Counts for each campaign.
    pub campaigns: Vec<Hits>,
}

/// Benchmarks a strategy on one scenario. Returns early if the sweep environment requests a stop.
///
/// If the strategy does not learn from earlier runs, a single sequence of seeds is used throughout.
/// The hit rate is measured over the start of the sequence, and each campaign begins where the
/// previous campaign ended.
///
/// # Errors
/// Returns an error if a plan cannot be generated from the scenario or cannot be run.
pub fn measure(
    search: Search,
    lane: &Lane<'_>,
    outside: &dyn Outside,
) -> Result<Measured, SweepError> {
    match search.strategy.learns() {
        true => learning(search, lane, outside),
        false => in_a_row(search, lane, outside),
    }
}

/// Number of runs that each thread executes before the results are collected.
const AT_ONCE: u64 = 16;

fn in_a_row(
    search: Search,
    lane: &Lane<'_>,
    outside: &dyn Outside,
) -> Result<Measured, SweepError> {
    let lanes = std::slice::from_ref(lane);
    let strategy = search.strategy.strategy(lanes).map_err(SweepError::Scenario)?;
    let strategy = &*strategy;
    let (mut measured, mut campaign, mut next) = (Measured::default(), Hits::default(), 0);
    loop {
        let enough = |measured: &Measured| {
            let campaigns = measured.campaigns.len() as u64;
            measured.share.runs >= search.seeds && campaigns >= search.campaigns
        };
        if enough(&measured) || outside.enough() {
            return Ok(measured);
        }
        let part = |thread: usize| {
            let first = next + thread as u64 * AT_ONCE;
            let mut watchdog = outside.watchdog(thread);
            let one = |number| hit(strategy, lane, number, outside, &mut watchdog);
            (first..first + AT_ONCE).map(one).collect::<Result<Vec<bool>, SweepError>>()
        };
        let jobs = search.jobs.max(1);
        let parts: Vec<Vec<bool>> =
            in_order(jobs, jobs, &part).into_iter().collect::<Result<_, _>>()?;
        for hit in parts.into_iter().flatten() {
            next += 1;
            if measured.share.runs < search.seeds {
                measured.share.add(hit);
            }
            campaign.add(hit);
            if hit || campaign.runs == search.cap {
                let ended = std::mem::take(&mut campaign);
                if (measured.campaigns.len() as u64) < search.campaigns {
                    measured.campaigns.push(ended);
                }
            }
        }
    }
}

/// Runs seed `number` and returns true if the run produces the expected violation.
fn hit(
    strategy: &dyn Strategy,
    lane: &Lane<'_>,
    number: u64,
    outside: &dyn Outside,
    watchdog: &mut Watchdog,
) -> Result<bool, SweepError> {
    let task = Task { number, lane: 0, seed: number };
    let plan = strategy.plan(lane, task).map_err(SweepError::Scenario)?;
    let Some(plan) = plan else { return Ok(false) };
    let ran = outside.run(lane.planner.subject(), plan, None, watchdog);
    let ran = ran.map_err(|error| SweepError::Words(error.to_string()))?;
    Ok(ran.judgement == Judgement::AsExpected)
}

impl Hits {
    fn add(&mut self, hit: bool) {
        self.runs += 1;
        self.hits += u64::from(hit);
        self.first = self.first.or(hit.then_some(self.runs));
    }
}

/// Benchmarks a strategy that learns from earlier runs. Each campaign starts with a fresh strategy
/// and its own seeds. The hit rate is measured on the first campaign.
fn learning(
    search: Search,
    lane: &Lane<'_>,
    outside: &dyn Outside,
) -> Result<Measured, SweepError> {
    let one = |index: usize| {
        let index = index as u64;
        let (runs, first_seed) = match index {
            0 => (search.seeds.max(search.cap), 0),
            index => (search.cap, search.seeds.max(search.cap).saturating_add(index * search.cap)),
        };
        let until = if index == 0 { search.seeds } else { 0 };
        campaign((search.strategy, first_seed), (until, runs), lane, outside)
    };
    let done = in_order(search.jobs, search.campaigns.max(1) as usize, &one);
    let mut all = done.into_iter().collect::<Result<Vec<(Hits, Hits)>, _>>()?;
    all.truncate(search.campaigns as usize);
    let share = all.first().map(|(share, _)| *share).unwrap_or_default();
    Ok(Measured { share, campaigns: all.into_iter().map(|(_, until_hit)| until_hit).collect() })
}

/// Runs a campaign until it has made `min_runs` runs and has a hit, or until `max_runs` runs.
/// Returns the counts for the first `min_runs` runs and the counts up to the first hit.
fn campaign(
    (kind, first_seed): (Kind, u64),
    (until, most): (u64, u64),
    lane: &Lane<'_>,
    outside: &dyn Outside,
) -> Result<(Hits, Hits), SweepError> {
    let lanes = std::slice::from_ref(lane);
    let mut strategy = kind.strategy(lanes).map_err(SweepError::Scenario)?;
    let mut watchdog = outside.watchdog(0);
    let (mut share, mut campaign, mut lessons) = (Hits::default(), Hits::default(), Vec::new());
    for number in 0..most {
        if outside.enough() || (share.runs >= until && campaign.first.is_some()) {
            break;
        }
        let task = Task { number, lane: 0, seed: first_seed.wrapping_add(number) };
        let plan = strategy.plan(lane, task).map_err(SweepError::Scenario)?;
        let Some(plan) = plan else { break };
        let mut states = strategy.watches(task).then(States::default);
        let reader = states.as_mut().map(|states| states as &mut dyn Reader);
        let ran = outside.run(lane.planner.subject(), plan, reader, &mut watchdog);
        let ran = ran.map_err(|error| SweepError::Words(error.to_string()))?;
        let hit = ran.judgement == Judgement::AsExpected;
        if share.runs < until {
            share.add(hit);
        }
        if campaign.first.is_none() {
            campaign.add(hit);
        }
        if let Some(states) = states {
            lessons.push(strategy.lesson(task, &ran, states.seen()));
        }
        let full = strategy.generation().is_some_and(|size| (number + 1).is_multiple_of(size));
        if full && !strategy.learn(std::mem::take(&mut lessons)) {
            break;
        }
    }
    Ok((share, campaign))
}

/// Returns the 95% confidence interval for the hit rate, given `hits` hits in `runs` runs (Wilson,
/// Journal of the American Statistical Association, 1927).
#[must_use]
pub fn wilson(hits: u64, runs: u64) -> (f64, f64) {
    const Z: f64 = 1.959_963_984_540_054;
    if runs == 0 {
        return (0.0, 1.0);
    }
    let (n, p) = (runs as f64, hits as f64 / runs as f64);
    let square = Z * Z;
    let middle = (p + square / (2.0 * n)) / (1.0 + square / n);
    let reach = Z / (1.0 + square / n) * (p * (1.0 - p) / n + square / (4.0 * n * n)).sqrt();
    ((middle - reach).max(0.0), (middle + reach).min(1.0))
}

/// Returns the median number of runs until the first hit, or `None` if the median campaign had no
/// hit. With an even number of campaigns, this is the upper median.
#[must_use]
pub fn median(campaigns: &[Hits]) -> Option<u64> {
    let mut firsts: Vec<u64> =
        campaigns.iter().map(|hits| hits.first.unwrap_or(u64::MAX)).collect();
    firsts.sort();
    firsts.get(firsts.len() / 2).copied().filter(|first| *first != u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounds_are_those_of_the_textbook() {
        let check = |hits, runs, low: f64, high: f64| {
            let (below, above) = wilson(hits, runs);
            assert!((below - low).abs() < 5e-4 && (above - high).abs() < 5e-4, "{below} {above}");
        };
        check(0, 10, 0.0, 0.2775);
        check(5, 10, 0.2366, 0.7634);
        check(10, 10, 0.7225, 1.0);
        check(0, 0, 0.0, 1.0);
    }

    #[test]
    fn a_median_may_be_beyond_the_end() {
        let hits = |first| Hits { runs: 9, hits: 1, first };
        assert_eq!(median(&[hits(Some(5)), hits(Some(1)), hits(Some(3))]), Some(3));
        assert_eq!(median(&[hits(Some(5)), hits(None), hits(None)]), None);
        assert_eq!(median(&[]), None);
    }
}
