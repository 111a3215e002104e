//! `squall bench search`: measures how quickly each search strategy finds known bugs.

use crate::catalogue::Catalogue;
use crate::host::console::{Console, create_hang_watchdog};
use crate::host::exit::{CliError, Exit};
use crate::ops::limits::available_cores;
use crate::ops::skipping::select_runnable_scenarios;
use crate::options::StrategyName;
use crate::output::formatting::{format_count, format_number};
use crate::output::json::VERSION;
use serde_json::{Value, json};
use squall_explore::campaign::{
    CampaignConfig, CampaignResults, HitCounts, measure_strategy, median_first_hit, wilson_interval,
};
use squall_explore::repro::Repro;
use squall_explore::sweep::{Finding, StrategyKind, SweepEnvironment, Variant};
use squall_explore::watchdog::{DEFAULT_TIMEOUT, Watchdog};
use std::time::Duration;

/// Arguments of `squall bench search`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(super) struct SearchArgs {
    /// Scenarios that expect a violation; by default, all of them.
    #[arg(value_name = "NAME|GLOB|FILE")]
    scenarios: Vec<String>,
    /// Measure only this strategy; may be repeated.
    #[arg(long, value_name = "NAME")]
    strategy: Vec<StrategyName>,
    /// The number of runs used to estimate the hit rate.
    #[arg(long, value_name = "N", default_value_t = 1_000)]
    seeds: u64,
    /// The number of campaigns, each of which runs until its first hit.
    #[arg(long, value_name = "N", default_value_t = 30)]
    campaigns: u64,
    /// The maximum number of runs per campaign.
    #[arg(long, value_name = "N", default_value_t = 2_000)]
    cap: u64,
    /// The number of parallel runs; by default one per core.
    #[arg(long, value_name = "N")]
    jobs: Option<usize>,
    /// Print JSON: one object per line for each scenario and strategy.
    #[arg(long)]
    json: bool,
}

const AFTER: &str = "\
A hit is a run with the violation that the scenario expects. The hit rate is shown with its 95 %
confidence interval (Wilson). \"first hit\" is the median, over all campaigns, of the number of runs
until the first hit; a campaign without a hit is censored.

The first 256 runs of guided and portfolio are planned without feedback, so hits within those runs
do not show how well the feedback works.";

/// Provides the clock and watchdogs for a benchmark sweep. Does not write failures to disk.
struct BenchHost<'a> {
    clock: &'a (dyn Fn() -> Duration + Sync),
    interrupted: &'a (dyn Fn() -> bool + Sync),
}

impl SweepEnvironment for BenchHost<'_> {
    fn clock(&self) -> Duration {
        (self.clock)()
    }

    fn enough(&self) -> bool {
        (self.interrupted)()
    }

    fn watchdog(&self, _: usize) -> Watchdog {
        create_hang_watchdog(DEFAULT_TIMEOUT)
    }

    fn found(&self, _: &Finding, _: &Repro) -> Result<(), String> {
        Ok(())
    }
}

/// The measurements for one combination of scenario and strategy.
struct ResultRow {
    scenario: String,
    strategy: StrategyKind,
    measured: CampaignResults,
}

/// Measures each selected strategy on each selected scenario and prints one row per pair.
pub(super) fn bench_search(
    catalogue: &Catalogue,
    options: &SearchArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let variants = scenarios_with_known_bugs(catalogue, options, console)?;
    let named: Vec<StrategyKind> = options.strategy.iter().map(|name| name.0).collect();
    let strategies = if named.is_empty() { StrategyKind::ALL.to_vec() } else { named };
    let jobs = options.jobs.unwrap_or_else(available_cores).max(1);
    let host = BenchHost { clock: console.clock, interrupted: console.interrupted };
    let width = variants.iter().map(|variant| variant.called.chars().count()).max().unwrap_or(0);
    if !options.json {
        let cap = format_number(options.cap);
        let header = format!(
            "{:<width$}  {:<9}  {:>24}  first hit, median of {} of {cap}",
            "scenario",
            "strategy",
            format!("hits in {}", format_count(options.seeds, "run")),
            format_count(options.campaigns, "campaign")
        );
        console.print_line(&header)?;
        console.flush()?;
    }
    for variant in &variants {
        for strategy in &strategies {
            let search = CampaignConfig {
                strategy: *strategy,
                seeds: options.seeds,
                campaigns: options.campaigns,
                cap: options.cap,
                jobs,
            };
            let measured = measure_strategy(search, variant, &host)?;
            let row = ResultRow { scenario: variant.called.clone(), strategy: *strategy, measured };
            if (console.interrupted)() {
                return Ok(Exit::Interrupted);
            }
            let line = if options.json {
                row.to_json().to_string()
            } else {
                row.format_line(width, options)
            };
            console.print_line(&line)?;
            console.flush()?;
        }
    }
    Ok(Exit::Fine)
}

/// Returns the selected scenarios that expect a violation.
fn scenarios_with_known_bugs<'a>(
    catalogue: &'a Catalogue,
    options: &SearchArgs,
    console: &mut Console<'_>,
) -> Result<Vec<Variant<'a>>, CliError> {
    let all = ["all".to_string()];
    let named = !options.scenarios.is_empty();
    let names = if named { options.scenarios.as_slice() } else { &all };
    let mut variants = Vec::new();
    for selected in select_runnable_scenarios(catalogue, names, &[], console)? {
        let expects = selected.planner.plan(0)?.scenario.expect.is_some();
        if !expects && named {
            let message =
                format!("{} expects no violation, so there is nothing to find", selected.name);
            return Err(CliError::Usage(message));
        }
        if expects {
            variants.push(Variant {
                called: selected.name,
                cell: Vec::new(),
                planner: selected.planner,
            });
        }
    }
    if variants.is_empty() {
        let message = "no scenario expects a violation, so there is nothing to find";
        return Err(CliError::Usage(message.to_string()));
    }
    Ok(variants)
}

impl ResultRow {
    fn count_campaigns_without_hit(&self) -> usize {
        self.measured.campaigns.iter().filter(|hits| hits.first.is_none()).count()
    }

    fn format_line(&self, width: usize, options: &SearchArgs) -> String {
        let (scenario, strategy) = (&self.scenario, self.strategy.name());
        let HitCounts { runs, hits, .. } = self.measured.share;
        let (low, high) = wilson_interval(hits, runs);
        let percent = |share: f64| format!("{:.1}", 100.0 * share);
        let share = percent(hits as f64 / runs.max(1) as f64);
        let share = format!("{share} % ({} to {})", percent(low), percent(high));
        let first = match median_first_hit(&self.measured.campaigns) {
            Some(first) => format_number(first),
            None => format!("over {}", format_number(options.cap)),
        };
        let censored = match self.count_campaigns_without_hit() {
            0 => String::new(),
            censored => format!(", {censored} censored"),
        };
        format!("{scenario:<width$}  {strategy:<9}  {share:>24}  {first}{censored}")
    }

    fn to_json(&self) -> Value {
        let HitCounts { runs, hits, .. } = self.measured.share;
        let (low, high) = wilson_interval(hits, runs);
        json!({
            "version": VERSION,
            "kind": "search",
            "scenario": self.scenario,
            "strategy": self.strategy.name(),
            "runs": runs,
            "hits": hits,
            "low": low,
            "high": high,
            "first_hit_median": median_first_hit(&self.measured.campaigns),
            "first_hits": self.measured.campaigns.iter().map(|hits| hits.first).collect::<Vec<_>>(),
            "censored": self.count_campaigns_without_hit(),
        })
    }
}
