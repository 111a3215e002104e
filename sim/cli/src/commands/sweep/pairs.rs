//! `--strategy pairs`: runs the experiments of a scenario, and reports what they covered.

use super::SweepSettings;
use super::args::{SweepArgs, SweepStrategy};
use crate::host::console::{Console, OutputStyle};
use crate::host::exit::CliError;
use crate::output::formatting::{format_count, format_number, to_single_line};
use crate::output::json::VERSION;
use crate::output::table::{format_paragraph, format_row};
use serde_json::Value;
use squall_engine::subject::Planner;
use squall_experiments::{History, Lack, REPLACED_SETTINGS, Search, Selection, Summary};
use squall_explore::sweep::Variant;
use std::collections::{BTreeMap, BTreeSet};

/// How many operations or pairs a line of the summary names.
const NAMES_MAX: usize = 8;
pub(super) const IGNORE_HINT: &str =
    "if a field may differ, as metrics do, add it to `config.compare.ignore`";

/// Returns a planner without the scenario's faults, and the search among its experiments.
pub(super) fn plan_search<'a>(
    planner: &Planner<'a>,
    seed: u64,
    mut selection: Selection,
    history: History,
) -> Result<Result<(Planner<'a>, Search), Lack>, CliError> {
    // Without operations, the replaced settings could be invalid.
    if let Some(lack) = Search::find_lack(&planner.plan(seed)?, selection.clone()) {
        return Ok(Err(lack));
    }
    let mut document = planner.document().clone();
    // Plans omit an empty `read_back`.
    let config = document.config::<Value>()?;
    for (name, operation) in config["operations"].as_object().into_iter().flatten() {
        selection.volatile.extend((operation["read_back"] == "").then(|| name.clone()));
    }
    REPLACED_SETTINGS.iter().try_for_each(|set| document.set(set))?;
    let planner = Planner::new(planner.subject(), document)?;
    Ok(Search::new(&planner.plan(seed)?, selection, history).map(|search| (planner, search)))
}

/// If the strategy is `pairs`, removes the faults from the only variant, and returns its search.
pub(super) fn prepare(
    options: &SweepArgs,
    settings: &SweepSettings,
    variants: &mut [Variant<'_>],
) -> Result<Option<Search>, CliError> {
    if options.strategy != SweepStrategy::Pairs {
        return Ok(None);
    }
    let invalid = |text: &str| CliError::Usage(format!("--strategy pairs {text}"));
    let ([variant], None) = (variants, &options.shard) else {
        return Err(invalid("needs a single scenario, without --grid or --shard"));
    };
    if settings.seeds.start() != settings.seeds.end() {
        return Err(invalid("needs a single seed, such as --seeds 1..=1; --for limits the runs"));
    }
    let replaced = REPLACED_SETTINGS.iter().filter_map(|set| set.split('=').next());
    for key in replaced.chain(["scenario.duration", "scenario.calm", "checks.requests"]) {
        if options.sets.iter().any(|set| set.starts_with(key)) {
            return Err(invalid(&format!("has its own faults and load, so `{key}` cannot be set")));
        }
    }
    let seed = *settings.seeds.start();
    let planned = plan_search(&variant.planner, seed, Selection::default(), History::default())?;
    let (planner, search) = planned.map_err(|lack| {
        invalid(match lack {
            Lack::Operations => "needs real programs with `--api` or `config.operations`",
            Lack::Reads => {
                "needs an operation that reads: a `GET`, or one in `config.compare.reads`"
            }
            Lack::Writes => "needs an operation that writes",
        })
    })?;
    variant.planner = planner;
    Ok(Some(search))
}

/// Formats each note with the operations that have it. The first line gets the label.
pub(super) fn format_notes(
    mut label: &str,
    notes: &BTreeMap<String, BTreeSet<String>>,
    paint: OutputStyle,
) -> Vec<String> {
    let mut lines = Vec::new();
    for (note, names) in notes {
        let mut names = Vec::from_iter(names.iter().cloned());
        if names.len() > NAMES_MAX {
            let more = names.drain(NAMES_MAX..).count();
            names.push(format!("{more} more in --json"));
        }
        let text = to_single_line(&format!("{note}: {}", names.join(", ")));
        lines.extend(format_paragraph(std::mem::take(&mut label), &text, paint));
    }
    lines
}

pub(super) fn format_screened(count: u64, paint: OutputStyle) -> Vec<String> {
    if count == 0 {
        return Vec::new();
    }
    let text = format!("{} more, without a verdict", format_count(count, "experiment"));
    format_paragraph("screened", &text, paint)
}

/// Formats what the experiments have noted about the programs.
pub(super) fn format_facts(notes: &BTreeSet<String>, paint: OutputStyle) -> Vec<String> {
    notes.iter().flat_map(|note| format_paragraph("note", &to_single_line(note), paint)).collect()
}

pub(super) fn print_summary(
    summary: &Summary,
    as_json: bool,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    if as_json {
        let mut line = serde_json::json!(summary);
        line["version"] = VERSION.into();
        line["kind"] = "experiments".into();
        return console.print_line(&line.to_string());
    }
    let (mut tried, mut remaining, paint) = (Vec::new(), Vec::new(), console.paint);
    for (noun, count) in summary.counts.iter().filter(|(_, count)| count.planned > 0) {
        let left = count.planned - count.done;
        tried.push(format_count(count.done, noun));
        remaining.extend((left > 0).then(|| format_count(left, noun)));
    }
    tried.push(format!("{} vacuous in all", format_number(summary.vacuous_runs)));
    let mut lines = [
        vec![String::new()],
        format_row("tried", &tried, paint),
        format_row("remaining", &remaining, paint),
        format_screened(summary.screened, paint),
        format_facts(&summary.notes, paint),
        format_notes("vacuous", &summary.vacuous, paint),
        format_notes("excused", &summary.excused, paint),
        format_notes("warned", &summary.warned, paint),
        format_notes("failed", &summary.failed, paint),
    ]
    .concat();
    if !summary.failed.is_empty() {
        lines.extend(format_paragraph("hint", IGNORE_HINT, paint));
    }
    lines.iter().try_for_each(|line| console.print_line(line))?;
    console.flush()
}
