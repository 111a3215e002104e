//! Renders the index page of a sweep, which links the report of each failure group.

use super::service_map::{self, CalledService};
use super::table::{Row, render_table};
use super::{STYLE, push_section};
use squall_check::markup::{escape_markup, format_count, format_number};
use squall_explore::RunVerdict;
use squall_explore::sweep::{Finding, Shard, Summary, SweepStatus, VariantSummary};
use std::collections::BTreeMap;

const INDEX_STYLE: &str = "\
th { text-align: left; padding-right: 0.9rem; }
td { padding-top: 0.3rem; }
td:last-child { min-width: 16rem; }
";

/// Where the report of a failure group is.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum GroupReport {
    /// The name of the report's file, in the same directory as the index.
    File(String),
    /// The reason why the group has no report.
    Missing(String),
}

/// Renders the index page of a sweep. `reports` has an entry for each of the summary's groups, in
/// the same order.
#[must_use]
pub fn render_sweep_index(summary: &Summary, reports: &[GroupReport]) -> String {
    let title = match summary.lanes.as_slice() {
        [variant] => format!("sweep of {}", escape_markup(&variant_name(variant))),
        variants => format!("sweep of {}", format_count(variants.len() as u64, "scenario")),
    };
    let mut page = begin_page(&title, &render_verdict(summary), &describe_sweep(summary));
    push_groups(&mut page, "Failure groups", &summary.groups, reports, &BTreeMap::new());
    let rows: Vec<Row> = summary.lanes.iter().map(variant_row).collect();
    push_section(&mut page, "Scenarios", &render_table(&["scenario", "runs", "result"], &rows));
    page + "</main>\n</html>\n"
}

/// What the index of `squall test` shows besides the groups of failures. All of it is plain text.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct TestOverview {
    pub headline: String,
    pub notices: Vec<String>,
    pub warnings: Vec<Finding>,
    /// The headings and the rows of the table of operations.
    pub headings: Vec<String>,
    pub operations: Vec<Vec<String>>,
    pub dependencies: BTreeMap<String, CalledService>,
    /// The number and the title of each finding, by its stem.
    pub titles: BTreeMap<String, String>,
    /// The lines that `--verbose` adds to the result.
    pub details: Vec<String>,
}

/// Like [`render_sweep_index`]. In `reports`, those of the warnings follow those of the groups.
#[doc(hidden)]
#[must_use]
pub fn render_test_index(
    summary: &Summary,
    test: &TestOverview,
    reports: &[GroupReport],
) -> String {
    let escape_all = |texts: &[String]| Vec::from_iter(texts.iter().map(|own| escape_markup(own)));
    let scenario = summary.lanes.first().map(variant_name).unwrap_or_default();
    let class = if summary.exit == 0 { "good" } else { "bad" };
    let mut verdict = format!("<p class=\"{class}\">{}</p>\n", escape_markup(&test.headline));
    verdict.extend(escape_all(&test.notices).iter().map(|notice| format!("<p>{notice}</p>\n")));
    let title = format!("test of {}", escape_markup(&scenario));
    let mut page = begin_page(&title, &verdict, &describe_sweep(summary));
    push_groups(&mut page, "Failures", &summary.groups, reports, &test.titles);
    let warning_reports = reports.get(summary.groups.len()..).unwrap_or_default();
    push_groups(&mut page, "Warnings", &test.warnings, warning_reports, &test.titles);
    if !test.dependencies.is_empty() {
        push_section(
            &mut page,
            "While each service was down",
            &service_map::render(&test.dependencies),
        );
    }
    let rows = test.operations.iter().map(|cells| Row { class: None, cells: escape_all(cells) });
    let (rows, headings) = (Vec::from_iter(rows), escape_all(&test.headings));
    if !rows.is_empty() {
        let headings = Vec::from_iter(headings.iter().map(String::as_str));
        push_section(&mut page, "Experiments by operation", &render_table(&headings, &rows));
    }
    if !test.details.is_empty() {
        let text = escape_all(&test.details).join("\n");
        push_section(&mut page, "Details", &format!("<pre class=\"wide\">{text}</pre>\n"));
    }
    page + "</main>\n</html>\n"
}

/// `title` and `verdict` are HTML, and `description` is text.
fn begin_page(title: &str, verdict: &str, description: &str) -> String {
    let mut page = String::from("<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n");
    page += "<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n";
    page += &format!("<title>{title}</title>\n<style>\n{STYLE}{INDEX_STYLE}</style>\n");
    page += &format!("<header><h1>{title}</h1>\n{verdict}");
    page += &format!("<p class=\"quiet\">{}</p>\n", escape_markup(description));
    page + "</header>\n<main>\n"
}

fn push_groups(
    page: &mut String,
    heading: &str,
    groups: &[Finding],
    reports: &[GroupReport],
    titles: &BTreeMap<String, String>,
) {
    if !groups.is_empty() {
        let rows = groups
            .iter()
            .enumerate()
            .map(|(index, group)| group_row(group, reports.get(index), titles.get(&group.stem)));
        let headings = ["failure", "scenario", "status", "runs", "seed", "size", "what happened"];
        push_section(page, heading, &render_table(&headings, &Vec::from_iter(rows)));
    }
}

fn render_verdict(summary: &Summary) -> String {
    let new_groups = summary.groups.iter().filter(|group| group.is_new_failure()).count();
    let tallies = || summary.lanes.iter().map(|variant| &variant.tally).filter(|it| it.runs > 0);
    let mut problems = Vec::new();
    if new_groups > 0 {
        problems.push(format!("{} of failures", format_count(new_groups as u64, "group")));
    }
    if tallies().any(|tally| tally.lacks_expected_violation()) {
        problems.push("an expected violation did not occur".to_string());
    }
    if new_groups == 0 && tallies().any(|tally| tally.is_vacuous()) {
        problems.push("vacuous: the runs did not cover what a scenario requires".to_string());
    }
    if tallies().any(|tally| tally.gaps().iter().any(|gap| gap.is_denied)) {
        problems.push("a warning is denied".to_string());
    }
    let shards = summary.shards.first().map_or(1, |shard| shard.count());
    if (summary.shards.len() as u64) < shards {
        problems.push(format!("incomplete: only {} of {shards} shards", summary.shards.len()));
    } else if summary.state == SweepStatus::Interrupted {
        problems.push("incomplete: the sweep was interrupted".to_string());
    }
    if summary.state == SweepStatus::Running {
        problems.push("incomplete: the sweep is still running, or was killed".to_string());
    }
    if !problems.is_empty() {
        return format!("<p class=\"bad\">{}</p>\n", problems.join("; "));
    }
    let verdict = if summary.groups.is_empty() { "passed" } else { "no new failures" };
    format!("<p class=\"good\">{verdict}</p>\n")
}

fn describe_sweep(summary: &Summary) -> String {
    let swept = &summary.swept;
    let mut parts = vec![format_count(summary.runs, "run")];
    parts.push(match swept.last_seed {
        u64::MAX => format!("seeds from {}", swept.first_seed),
        last => format!("seeds {} to {last}", swept.first_seed),
    });
    parts.push(format!("strategy {}", swept.strategy));
    if summary.shards != [Shard::WHOLE] {
        let shards: Vec<String> = summary.shards.iter().map(ToString::to_string).collect();
        let noun = if shards.len() == 1 { "shard" } else { "shards" };
        parts.push(format!("{noun} {}", shards.join(", ")));
    }
    parts.extend(swept.sets.iter().cloned());
    parts.join(" · ")
}

fn group_row(group: &Finding, report: Option<&GroupReport>, title: Option<&String>) -> Row {
    let mut failure = escape_markup(&group.signature);
    if let Some(title) = title {
        failure = format!("{}<br>{failure}", escape_markup(title));
    }
    let mut message = escape_markup(&group.sentence);
    if let Some(location) = &group.panicked_at {
        message += &format!(" at {}", escape_markup(location));
    }
    match report {
        Some(GroupReport::File(file)) => {
            failure = format!("<a href=\"{}\">{failure}</a>", percent_encode(file));
        }
        Some(GroupReport::Missing(reason)) => {
            message +=
                &format!("<br><span class=\"bad\">no report: {}</span>", escape_markup(reason));
        }
        None => {}
    }
    let status = match group.judgement {
        _ if group.known => "known",
        RunVerdict::AsExpected => "expected",
        RunVerdict::Undecided | RunVerdict::OutOfSteps => "undecided",
        _ => "<span class=\"bad\">new</span>",
    };
    let size = match &group.shrunk {
        Some(shrunk) => shrunk.after.describe_reduction(&shrunk.before),
        None => format_count(group.events, "event"),
    };
    let (scenario, runs) = (escape_markup(&group.scenario), format_number(group.runs));
    let cells = vec![failure, scenario, status.into(), runs, group.seed.to_string(), size, message];
    Row { class: None, cells }
}

fn variant_row(variant: &VariantSummary) -> Row {
    let tally = &variant.tally;
    let failed = tally.runs - tally.passed - tally.as_expected;
    let counts =
        [(failed, "failed"), (tally.as_expected, "failed as expected"), (tally.passed, "passed")];
    let counts = counts.into_iter().filter(|(count, _)| *count > 0);
    let mut results: Vec<String> =
        counts.map(|(count, label)| format!("{} {label}", format_number(count))).collect();
    if tally.runs == 0 {
        results.push("not run".to_string());
    } else if tally.lacks_expected_violation() {
        results.push("the expected violation did not occur".to_string());
    } else if failed == 0 {
        // Failing runs end early, so gaps in their coverage are expected.
        results.extend(tally.gaps().iter().map(|gap| escape_markup(&gap.message())));
    }
    let name = escape_markup(&variant_name(variant));
    Row { class: None, cells: vec![name, format_number(tally.runs), results.join("; ")] }
}

fn variant_name(variant: &VariantSummary) -> String {
    let cell: String = variant.cell.iter().map(|(key, value)| format!(" {key}={value}")).collect();
    format!("{}{cell}", variant.scenario)
}

/// Encodes a file name as a relative URL.
fn percent_encode(file: &str) -> String {
    let encode = |byte: u8| {
        if byte.is_ascii_alphanumeric() || b"-._~+".contains(&byte) {
            char::from(byte).to_string()
        } else {
            format!("%{byte:02X}")
        }
    };
    file.bytes().map(encode).collect()
}
