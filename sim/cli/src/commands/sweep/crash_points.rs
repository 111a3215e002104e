//! Implements `--crash-points`: selects the nodes to crash, and formats the table of results.

use super::SweepSettings;
use super::args::SweepArgs;
use crate::host::console::{Console, OutputStyle};
use crate::host::exit::CliError;
use crate::output::formatting::{format_count, format_number};
use crate::output::json::VERSION;
use serde_json::{Value, json};
use squall_engine::scenario::Roster;
use squall_explore::RunVerdict;
use squall_explore::sweep::{CrashPointResult, OutputDir, Variant};
use std::collections::BTreeSet;

/// Returns the nodes that `--crash-points` specifies, or `None` if the flag is absent.
pub(super) fn parse_nodes(
    options: &SweepArgs,
    settings: &SweepSettings,
    variants: &[Variant<'_>],
) -> Result<Option<Vec<String>>, CliError> {
    let Some(text) = &options.crash_points else { return Ok(None) };
    let invalid =
        |message: String| Err(CliError::Usage(format!("--crash-points {text}: {message}")));
    let [variant] = variants else {
        return invalid("needs a single scenario, without --grid".to_string());
    };
    let seed = *settings.seeds.start();
    if options.seeds.is_some() && seed != *settings.seeds.end() {
        return invalid(format!("needs a single seed, such as --seeds {seed}..={seed}"));
    }
    let plan = variant.planner.plan(seed)?;
    let roster = Roster::new(&plan.cluster, &variant.planner.subject().facts().kinds);
    let mut nodes = Vec::new();
    for selector in text.split(',').map(str::trim) {
        let members: Vec<String> = match roster.members_of(selector) {
            _ if selector == "all" => roster.node_names(),
            Some(members) => members.map(|id| roster.name(id)).collect(),
            None => match roster.find(selector).filter(|id| !id.is_client()) {
                Some(id) => vec![roster.name(id)],
                None => {
                    let names = roster.node_names().join(", ");
                    return invalid(format!("no node named `{selector}`; the nodes are {names}"));
                }
            },
        };
        nodes.extend(members);
    }
    remove_duplicates(&mut nodes);
    Ok(Some(nodes))
}

/// Removes repeated node names, preserving the order of first mention.
fn remove_duplicates(nodes: &mut Vec<String>) {
    let mut seen = BTreeSet::new();
    nodes.retain(|node| seen.insert(node.clone()));
}

/// Writes the results to `crash-points.csv` in the output directory and prints them.
pub(super) fn report_crash_points(
    points: &[CrashPointResult],
    dir: &OutputDir,
    as_json: bool,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    dir.write("crash-points.csv", format_csv(points).as_bytes())?;
    match as_json {
        true => points
            .iter()
            .try_for_each(|point| console.print_line(&point_to_json(point).to_string())),
        false => {
            format_table(points, console.paint).iter().try_for_each(|line| console.print_line(line))
        }
    }
}

fn format_csv(points: &[CrashPointResult]) -> String {
    let mut text = "node,step,at_ns,outcome,signature\n".to_string();
    for point in points {
        let signature = point.signature.as_deref().unwrap_or_default();
        let CrashPointResult { node, step, at_ns, .. } = point;
        text.push_str(&format!("{node},{step},{at_ns},{},{signature}\n", outcome_label(point)));
    }
    text
}

fn point_to_json(point: &CrashPointResult) -> Value {
    json!({
        "version": VERSION,
        "kind": "crash_point",
        "node": point.node,
        "step": point.step,
        "at_ns": point.at_ns,
        "outcome": outcome_label(point),
        "signature": point.signature,
        "skipped": point.skipped,
    })
}

/// Formats the result table, merging consecutive crash points with the same outcome into one row.
fn format_table(points: &[CrashPointResult], paint: OutputStyle) -> Vec<String> {
    let same_outcome = |left: &CrashPointResult, right: &CrashPointResult| {
        (&left.node, outcome_label(left), &left.signature, &left.skipped)
            == (&right.node, outcome_label(right), &right.signature, &right.skipped)
    };
    let mut lines = vec![String::new(), format_count(points.len() as u64, "crash point")];
    for row in points.chunk_by(same_outcome) {
        let (first, last) = (&row[0], &row[row.len() - 1]);
        let steps = match first.step == last.step {
            true => format_number(first.step),
            false => format!("{} to {}", format_number(first.step), format_number(last.step)),
        };
        let result = match (&first.skipped, &first.signature) {
            (Some(reason), _) => paint.dim(&format!("skipped: {reason}")),
            (None, None) => paint.success(outcome_label(first)),
            (None, Some(signature)) => {
                paint.failure(&format!("{} {signature}", outcome_label(first)))
            }
        };
        lines.push(format!("  {} before step {steps:<16}  {result}", first.node));
    }
    lines
}

fn outcome_label(point: &CrashPointResult) -> &'static str {
    match point.judgement {
        _ if point.skipped.is_some() => "skipped",
        RunVerdict::Passed | RunVerdict::NotCome => "passed",
        RunVerdict::AsExpected => "violated as expected",
        RunVerdict::Violated | RunVerdict::Otherwise => "violated",
        RunVerdict::Undecided => "undecided",
        RunVerdict::OutOfSteps => "out of steps",
    }
}

#[cfg(test)]
mod tests {
    use super::remove_duplicates;

    #[test]
    fn remove_duplicates_preserves_node_order() {
        let mut nodes = ["n2", "n1", "n2", "n3", "n3", "n1"].map(String::from).to_vec();
        remove_duplicates(&mut nodes);
        assert_eq!(nodes, ["n2", "n1", "n3"]);
    }
}
