//! Classifies the bugs that were measured in general scenarios, and computes each strategy's
//! speed-up on the hard ones.

use crate::host::console::Console;
use crate::host::exit::CliError;
use crate::output::formatting::format_count;
use crate::output::json::VERSION;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use squall_explore::sweep::StrategyKind;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

/// A bug is hard if the median number of uniform runs until its first hit is in this range.
pub(super) const HARD_RUNS: RangeInclusive<u64> = 200..=20_000;

/// The `kind` of a measurement in JSON output.
const MEASUREMENT_KIND: &str = "general-search";

/// The campaigns of one strategy for one bug. There is at least one.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Measurement {
    pub(super) bug: String,
    pub(super) scenario: String,
    pub(super) strategy: String,
    pub(super) cap: u64,
    pub(super) campaigns: Vec<Campaign>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Campaign {
    pub(super) runs: u64,
    pub(super) cpu_seconds: f64,
    /// The signature of the hit, or `None` if the campaign reached the cap without one.
    pub(super) signature: Option<String>,
    pub(super) unrelated_failures: u64,
}

impl Measurement {
    fn hits(&self) -> impl Iterator<Item = &Campaign> {
        self.campaigns.iter().filter(|campaign| campaign.signature.is_some())
    }

    pub(super) fn censored(&self) -> usize {
        self.campaigns.len() - self.hits().count()
    }

    /// Returns the upper median of the runs until a hit, or `None` if that campaign is censored.
    pub(super) fn median_runs(&self) -> Option<u64> {
        let mut runs: Vec<u64> = self.hits().map(|campaign| campaign.runs).collect();
        runs.sort();
        runs.get(self.campaigns.len() / 2).copied()
    }

    /// Returns the upper median of the time until a hit. Censored campaigns rank last, and if the
    /// median is one of them, the result is a lower bound.
    pub(super) fn median_seconds(&self) -> f64 {
        let mut sorted: Vec<&Campaign> = self.campaigns.iter().collect();
        sorted.sort_by(|a, b| a.cpu_seconds.total_cmp(&b.cpu_seconds));
        sorted.sort_by_key(|campaign| campaign.signature.is_none());
        sorted[sorted.len() / 2].cpu_seconds
    }

    pub(super) fn to_json(&self) -> Value {
        let median_runs = self.median_runs();
        json!({
            "version": VERSION,
            "kind": MEASUREMENT_KIND,
            "bug": self.bug,
            "scenario": self.scenario,
            "strategy": self.strategy,
            "cap": self.cap,
            "first_hit_median": median_runs,
            "cpu_seconds_median": median_runs.map(|_| self.median_seconds()),
            "censored": self.censored(),
            "campaigns": self.campaigns,
        })
    }
}

/// Strategies are tuned on one half of the bugs, and evaluated on the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Half {
    Tuning,
    HeldOut,
}

impl Half {
    /// Assigns a bug by the parity of the byte sum of its file stem, so that neither a measurement
    /// nor another bug can move it. Changing this rule invalidates all held-out results.
    pub(super) fn of(bug: &str) -> Half {
        let stem = Path::new(bug).file_stem().unwrap_or_default().as_encoded_bytes();
        let sum: u64 = stem.iter().copied().map(u64::from).sum();
        if sum.is_multiple_of(2) { Half::Tuning } else { Half::HeldOut }
    }

    fn name(self) -> &'static str {
        match self {
            Half::Tuning => "tuning",
            Half::HeldOut => "held-out",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Class {
    Easy,
    Hard,
    NotFound,
    /// The bug was not measured with the uniform strategy.
    Unclassified,
}

impl Class {
    fn of(uniform: Option<&Measurement>) -> Class {
        match uniform.map(Measurement::median_runs) {
            None => Class::Unclassified,
            Some(Some(runs)) if runs < *HARD_RUNS.start() => Class::Easy,
            Some(Some(runs)) if HARD_RUNS.contains(&runs) => Class::Hard,
            Some(_) => Class::NotFound,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Class::Easy => "easy",
            Class::Hard => "hard",
            Class::NotFound => "not-found",
            Class::Unclassified => "unclassified",
        }
    }
}

/// The uniform strategy's median time divided by another's, over the hard bugs of one half.
#[derive(Debug)]
struct SpeedUp {
    bugs: u64,
    geometric_mean: f64,
    worst: f64,
    /// Number of bugs whose median campaign is censored. If there are any, the speed-ups are upper
    /// bounds.
    missed: u64,
}

fn find_uniform<'a>(rows: &'a [Measurement], bug: &str) -> Option<&'a Measurement> {
    rows.iter().find(|row| row.bug == bug && row.strategy == StrategyKind::Uniform.name())
}

fn compute_speed_up(rows: &[Measurement], strategy: StrategyKind, half: Half) -> Option<SpeedUp> {
    let (mut bugs, mut missed, mut log_sum, mut worst) = (0, 0, 0.0, f64::INFINITY);
    for row in rows.iter().filter(|row| row.strategy == strategy.name()) {
        let Some(uniform) = find_uniform(rows, &row.bug) else { continue };
        if Class::of(Some(uniform)) == Class::Hard && Half::of(&row.bug) == half {
            let ratio = uniform.median_seconds() / row.median_seconds();
            bugs += 1;
            missed += u64::from(row.median_runs().is_none());
            log_sum += ratio.ln();
            worst = worst.min(ratio);
        }
    }
    (bugs > 0).then(|| SpeedUp {
        bugs,
        geometric_mean: (log_sum / bugs as f64).exp(),
        worst,
        missed,
    })
}

/// Prints the class of each bug, and then the speed-up of each strategy in each half.
pub(super) fn print_summary(
    rows: &[Measurement],
    json: bool,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let mut bugs: Vec<&str> = rows.iter().map(|row| row.bug.as_str()).collect();
    bugs.sort();
    bugs.dedup();
    let width = bugs.iter().map(|bug| bug.chars().count()).max().unwrap_or(0);
    for bug in bugs {
        let uniform = find_uniform(rows, bug);
        let (class, half) = (Class::of(uniform), Half::of(bug).name());
        let line = if json {
            let class = class.name();
            json!({"version": VERSION, "kind": "bug", "bug": bug, "class": class, "half": half})
                .to_string()
        } else {
            format!("{bug:<width$}  {half:<8}  {}", describe_class(class, uniform))
        };
        console.print_line(&line)?;
    }
    for half in [Half::Tuning, Half::HeldOut] {
        for strategy in StrategyKind::ALL.into_iter().filter(|it| *it != StrategyKind::Uniform) {
            if let Some(speed_up) = compute_speed_up(rows, strategy, half) {
                console.print_line(&format_speed_up(&speed_up, strategy, half, json))?;
            }
        }
    }
    Ok(())
}

fn describe_class(class: Class, uniform: Option<&Measurement>) -> String {
    match uniform {
        None => format!("{}: uniform was not measured", class.name()),
        Some(uniform) if class == Class::NotFound => {
            format!("not found within {}", format_count(uniform.cap.min(*HARD_RUNS.end()), "run"))
        }
        Some(_) => class.name().to_string(),
    }
}

fn format_speed_up(speed_up: &SpeedUp, strategy: StrategyKind, half: Half, json: bool) -> String {
    let &SpeedUp { bugs, geometric_mean, worst, missed } = speed_up;
    let (strategy, half) = (strategy.name(), half.name());
    if json {
        let object = json!({
            "version": VERSION,
            "kind": "speed-up",
            "half": half,
            "strategy": strategy,
            "bugs": bugs,
            "geometric_mean": geometric_mean,
            "worst": worst,
            "missed": missed,
        });
        return object.to_string();
    }
    let bugs = format_count(bugs, "hard bug");
    let figures = format!("{geometric_mean:.2}x (geometric mean of {bugs}), worst {worst:.2}x");
    if missed == 0 {
        format!("{half:<8}  {strategy:<9}  speed-up {figures}")
    } else {
        format!("{half:<8}  {strategy:<9}  speed-up at most {figures}, {missed} missed")
    }
}

/// Reads the measurements from the JSON output of earlier commands.
pub(super) fn read_measurements(paths: &[PathBuf]) -> Result<Vec<Measurement>, CliError> {
    let mut rows = Vec::new();
    for path in paths {
        let reject = |message: String| CliError::Usage(format!("{}: {message}", path.display()));
        let text = std::fs::read_to_string(path).map_err(|error| reject(error.to_string()))?;
        let before = rows.len();
        for (index, line) in text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty()) {
            add_line(&mut rows, line)
                .map_err(|message| reject(format!("line {}: {message}", index + 1)))?;
        }
        if rows.len() == before {
            return Err(reject("it has no measurement of a general scenario".to_string()));
        }
    }
    Ok(rows)
}

fn add_line(rows: &mut Vec<Measurement>, line: &str) -> Result<(), String> {
    let Ok(value) = serde_json::from_str::<Value>(line) else {
        return Err("expected the output of `bench search --json`".to_string());
    };
    if value["kind"] != MEASUREMENT_KIND {
        return Ok(());
    }
    let row: Measurement = serde_json::from_value(value).map_err(|error| error.to_string())?;
    if StrategyKind::ALL.iter().all(|strategy| strategy.name() != row.strategy) {
        return Err(format!("unknown strategy `{}`", row.strategy));
    }
    if row.campaigns.is_empty() || row.campaigns.iter().any(|it| it.cpu_seconds <= 0.0) {
        return Err("expected at least one campaign, each with a positive time".to_string());
    }
    for earlier in rows.iter().filter(|earlier| earlier.bug == row.bug) {
        if earlier.strategy == row.strategy {
            return Err(format!("{} was already measured with {}", row.bug, row.strategy));
        }
        if (earlier.cap, earlier.campaigns.len()) != (row.cap, row.campaigns.len()) {
            return Err(format!("the parts of {} differ in --cap or --campaigns", row.bug));
        }
    }
    rows.push(row);
    Ok(())
}
