//! Shows the findings together whose races are at the same source lines. Each remains a finding of
//! its own, with its own repro and its own entry in a baseline.

use crate::host::console::OutputStyle;
use crate::output::formatting::{shell_quote_path, to_single_line};
use squall_engine::run::Outcome;
use squall_explore::sweep::Finding;
use squall_replay::comparison::list_colliding_lines;
use std::collections::BTreeMap;

/// The source lines of the colliding steps, by the stem of each finding that has any.
pub(super) type Lines = BTreeMap<String, Vec<String>>;

pub(super) fn record(lines: &mut Lines, finding: &Finding, outcome: &Outcome) {
    let own = list_colliding_lines(&outcome.stats.observations().comparison.unwrap_or_default());
    if !own.is_empty() {
        lines.insert(finding.stem.clone(), own);
    }
}

/// Returns the index of the first of `all` that has the lines of `finding`, and is as new.
fn find_first(lines: &Lines, all: &[&Finding], finding: &Finding) -> Option<usize> {
    let own = lines.get(&finding.stem)?;
    all.iter().position(|other| lines.get(&other.stem) == Some(own) && other.known == finding.known)
}

/// Moves each finding behind the first one with the same lines.
pub(super) fn gather(lines: &Lines, findings: &mut Vec<Finding>) {
    let all = Vec::from_iter(findings.iter());
    let mut order = Vec::from_iter(0..all.len());
    order.sort_by_key(|index| find_first(lines, &all, all[*index]).unwrap_or(*index));
    *findings = order.into_iter().map(|index| all[index].clone()).collect();
}

/// Finds one of the findings `before` that has the same lines, or else is a warning about the same
/// table. Returns what they share, and its index.
pub(super) fn find_repeated(
    lines: &Lines,
    before: &[&Finding],
    finding: &Finding,
) -> Option<(&'static str, usize)> {
    match find_first(lines, before, finding) {
        Some(first) => Some(("at the same lines", first)),
        None => Some(("in the same table", find_same_table(before, finding)?)),
    }
}

/// Formats a finding in short, if it [repeats](find_repeated) another. `file` is its repro.
pub(super) fn format_repeated(
    lines: &Lines,
    before: &[&Finding],
    (finding, file): (&Finding, &str),
    paint: OutputStyle,
) -> Option<Vec<String>> {
    let (place, first) = find_repeated(lines, before, finding)?;
    let cause = to_single_line(finding.cause.as_deref().unwrap_or(&finding.signature));
    Some(vec![
        format!("{:>3}  {place} as {}: {cause}", before.len() + 1, first + 1),
        format!("     {}", paint.dim(&shell_quote_path(file))),
    ])
}

/// Finds an earlier warning about the same rows, which a log table gives after every operation.
fn find_same_table(before: &[&Finding], finding: &Finding) -> Option<usize> {
    fn identify(finding: &Finding) -> Option<(&str, bool)> {
        let (field, _) = finding.cause.as_deref()?.split_once(", after ")?;
        finding.signature.ends_with("/rows-differ").then_some((field, finding.known))
    }
    let own = identify(finding)?;
    before.iter().position(|other| identify(other) == Some(own))
}
