//! Measures the CPU time to find each planted bug in its protocol's general scenario.

use super::summary::{Campaign, Measurement, print_summary};
use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::ops::inputs::select_scenarios;
use crate::output::formatting::{format_count, format_number};
use serde_json::Value;
use squall_engine::plan::Plan;
use squall_explore::campaign::{CampaignConfig, TimedCampaign, time_campaigns};
use squall_explore::sweep::{SweepEnvironment, Variant};

/// The `[config]` key that enables a planted bug.
const BUG_KEY: &str = "bug";

/// A general scenario in which one bug is enabled.
pub(super) struct PlantedBug<'a> {
    /// The name of the bug's own scenario.
    name: String,
    general: Variant<'a>,
    /// The value of [`BUG_KEY`] in the correct protocol.
    disabled: Value,
}

/// Enables the bug of each scenario in its protocol's general scenario. Skips, with a note, those
/// for which that is not possible.
pub(super) fn plant_bugs<'a>(
    catalogue: &'a Catalogue,
    scenarios: &[Variant<'_>],
    console: &mut Console<'_>,
) -> Result<Vec<PlantedBug<'a>>, CliError> {
    let mut bugs = Vec::new();
    for own in scenarios {
        let (name, subject) = (own.called.clone(), own.planner.subject());
        let plan = own.planner.plan(0)?;
        let general = format!("{}/everything", plan.scenario.protocol);
        let disabled = subject.default_config()[BUG_KEY].clone();
        let bug = &plan.config[BUG_KEY];
        let reason = if *bug == disabled {
            format!("it does not set `config.{BUG_KEY}`")
        } else if catalogue.scenario_text(&general).is_none() {
            format!("there is no scenario {general}")
        } else {
            let sets = [format!("config.{BUG_KEY}={bug}")];
            let general =
                select_scenarios(catalogue, &[general], &sets, console)?.remove(0).into_variant();
            bugs.push(PlantedBug { name, general, disabled });
            continue;
        };
        console.eprint_line(&format!("skipped {name} in the general scenario: {reason}"));
    }
    Ok(bugs)
}

/// Prints one row for each bug and strategy, and then the summary.
pub(super) fn measure_bugs(
    bugs: &[PlantedBug<'_>],
    configs: &[CampaignConfig],
    host: &dyn SweepEnvironment,
    json: bool,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let width = bugs.iter().map(|bug| bug.name.chars().count()).max().unwrap_or(0);
    if !json {
        console.print_line(&format!(
            "first hit in the general scenario, median of {} of {}",
            format_count(configs[0].campaigns, "campaign"),
            format_count(configs[0].cap, "run")
        ))?;
        console.print_line(&format_columns(width, ["bug", "strategy", "runs", "CPU seconds"]))?;
        console.flush()?;
    }
    let mut rows = Vec::new();
    for bug in bugs {
        for config in configs {
            let row = measure_bug(bug, *config, host)?;
            if (console.interrupted)() {
                return Ok(Exit::Interrupted);
            }
            let line = if json { row.to_json().to_string() } else { format_row(&row, width) };
            console.print_line(&line)?;
            console.flush()?;
            rows.push(row);
        }
    }
    if !json {
        console.print_line("")?;
    }
    print_summary(&rows, json, console)?;
    Ok(Exit::Fine)
}

fn measure_bug(
    bug: &PlantedBug<'_>,
    config: CampaignConfig,
    host: &dyn SweepEnvironment,
) -> Result<Measurement, CliError> {
    let clock = || cpu_time::ThreadTime::now().as_duration();
    let remove_bug = |plan: &mut Plan| plan.config[BUG_KEY] = bug.disabled.clone();
    let campaigns = time_campaigns(config, &bug.general, host, &clock, &remove_bug)?;
    let convert = |timed: TimedCampaign| Campaign {
        runs: timed.counts.runs,
        cpu_seconds: timed.time.as_secs_f64(),
        signature: timed.signature,
        unrelated_failures: timed.unrelated_failures,
    };
    Ok(Measurement {
        bug: bug.name.clone(),
        scenario: bug.general.called.clone(),
        strategy: config.strategy.name().to_string(),
        cap: config.cap,
        campaigns: campaigns.into_iter().map(convert).collect(),
    })
}

fn format_columns(width: usize, [bug, strategy, runs, seconds]: [&str; 4]) -> String {
    format!("{bug:<width$}  {strategy:<9}  {runs:>11}  {seconds:>13}")
}

fn format_row(row: &Measurement, width: usize) -> String {
    let bound = if row.median_runs().is_some() { "" } else { "over " };
    let runs = format!("{bound}{}", format_number(row.median_runs().unwrap_or(row.cap)));
    let seconds = format!("{bound}{:.3}", row.median_seconds());
    let mut line = format_columns(width, [&row.bug, &row.strategy, &runs, &seconds]);
    if row.censored() > 0 {
        line += &format!(", {} censored", row.censored());
    }
    let unrelated: u64 = row.campaigns.iter().map(|campaign| campaign.unrelated_failures).sum();
    if unrelated > 0 {
        line += &format!(", {}", format_count(unrelated, "unrelated failure"));
    }
    line
}
