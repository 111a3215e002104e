//! Writes the reports of a sweep: a page for each failure group, and an index that links them.

use super::{ReportArgs, ReportPage, render_report};
use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::host::paths::HostPaths;
use crate::ops::limits::{SearchLimits, search_exit_status};
use crate::ops::recording::load_run;
use crate::ops::secrets;
use crate::ops::test_result::describe_impact;
use crate::ops::test_result::{Notice, TestResult, WARNINGS_DIRECTORY};
use crate::options::SourceArgs;
use crate::output::formatting::{format_count, to_single_line};
use squall_explore::sweep::{Finding, Summary, read_summary};
use squall_explore::symptom::group_signature;
use squall_explore::{RunVerdict, files};
use squall_replay::{GroupReport, TestOverview, render_sweep_index, render_test_index};
use std::path::{Path, PathBuf};

/// Writes the index, and the report of each group next to it.
pub(super) fn write_sweep_reports(
    catalogue: &Catalogue,
    options: &ReportArgs,
    limits: SearchLimits,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let SourceArgs { source: dir, seed, sets, .. } = &options.source;
    let summary = read_summary(Path::new(dir))?;
    if seed.is_some() || !sets.is_empty() {
        let message = format!("{dir} is the directory of a sweep: omit --seed and --set");
        return Err(CliError::Usage(message));
    }
    let index = options.html.as_ref().map_or(Path::new(dir).join("index.html"), PathBuf::from);
    let test = TestResult::read(Path::new(dir))?;
    let failures = summary.groups.iter().map(|group| (group, PathBuf::from(dir)));
    let warnings = test.iter().flat_map(|test| &test.warnings);
    let warnings = warnings.map(|warning| (warning, Path::new(dir).join(WARNINGS_DIRECTORY)));
    let (mut reports, mut is_incomplete) = (Vec::new(), false);
    for (group, directory) in failures.chain(warnings) {
        let report = match render_group(catalogue, group, &directory, options, limits, console) {
            Ok(page) => {
                let file = format!("{}.html", group.stem);
                files::write(&index.with_file_name(&file), page.html).map_err(CliError::Usage)?;
                is_incomplete |= page.is_incomplete;
                GroupReport::File(file)
            }
            Err(reason) => {
                let warning = format!("no report for {}: {reason}", group.signature);
                console.eprint_line(&format!("squall: {}", to_single_line(&warning)));
                GroupReport::Missing(reason)
            }
        };
        reports.push(report);
    }
    let scenarios = summary.lanes.iter().map(|variant| variant.scenario.as_str());
    let paths = HostPaths::new(console).with_inputs(scenarios).with_inputs([dir.as_str()]);
    let summary = secrets::hide_in_summary(&summary);
    let page = paths.redact(&match &test {
        Some(test) => render_test_index(&summary, &to_overview(test, &summary), &reports),
        None => render_sweep_index(&summary, &reports),
    });
    let exit = search_exit_status(is_incomplete, console);
    files::write(&index, page).map_err(CliError::Usage)?;
    let written = reports.iter().filter(|report| matches!(report, GroupReport::File(_))).count();
    let contents = match reports.len() {
        0 => "the sweep has no failure groups".to_string(),
        _ => format!("it links {}", format_count(written as u64, "report")),
    };
    console.eprint_line(&format!("index written to {}; {contents}", index.display()));
    Ok(exit)
}

/// Lists the report of the API trial, the notes, and the differences that the test has ignored.
fn list_details(test: &TestResult, summary: &Summary) -> Vec<String> {
    let mut lines = test.trial.clone();
    lines.extend(test.notes.iter().map(|note| format!("note: {note}")));
    for (excuse, operations) in &test.excused {
        let operations = Vec::from_iter(operations.iter().cloned()).join(", ");
        lines.push(format!("excused: {excuse}: {operations}"));
    }
    let masked = summary.lanes.iter().flat_map(|lane| lane.tally.observations().rows.masked_fields);
    lines.extend(masked.map(|field| format!("not compared, because it varies: {field}")));
    lines
}

/// Returns what the index shows of a test, with a table of operations by kinds of experiment.
fn to_overview(test: &TestResult, summary: &Summary) -> TestOverview {
    let kinds = Vec::from_iter(test.coverage.experiments.keys().cloned());
    let mut overview = TestOverview::default();
    overview.headline.clone_from(&test.headline);
    overview.warnings.clone_from(&test.warnings);
    for Notice { severity, message, .. } in &test.notices {
        overview.notices.push(format!("{}: {message}", severity.name()));
    }
    overview.notices.extend(test.limits.iter().map(|limit| format!("untested: {limit}")));
    for (number, heading) in (1..).zip(&test.headings) {
        overview.titles.insert(heading.stem.clone(), format!("{number}. {}", heading.title));
    }
    overview.details = list_details(test, summary);
    for (name, dependency) in &test.coverage.dependencies {
        let service = overview.dependencies.entry(name.clone()).or_default();
        service.callers = dependency.callers.iter().cloned().collect();
        service.lines = describe_impact(dependency);
    }
    overview.headings = ["operation", "works", "seen by a read"].map(String::from).to_vec();
    overview.headings.extend(kinds.clone());
    for (name, operation) in &test.coverage.operations {
        let works = operation.works.map_or("not tried", |works| if works { "yes" } else { "no" });
        let is_read_back = if operation.is_read_back { "yes" } else { "" };
        let mut row = [name, works, is_read_back].map(String::from).to_vec();
        row.extend(kinds.iter().map(|kind| {
            let count = operation.experiments.get(kind);
            count.map(|count| format!("{} of {}", count.done, count.planned)).unwrap_or_default()
        }));
        overview.operations.push(row);
    }
    overview
}

/// Renders a group's report from its repro. Uses the trace if the repro cannot be run or no longer
/// fails in the same way. Returns the reason if neither shows the failure.
fn render_group(
    catalogue: &Catalogue,
    group: &Finding,
    directory: &Path,
    options: &ReportArgs,
    limits: SearchLimits,
    console: &mut Console<'_>,
) -> Result<ReportPage, String> {
    // The stem comes from a file, and must not lead out of the directory.
    if group.stem.contains(std::path::is_separator) {
        return Err(format!("`{}` is not a file name", group.stem));
    }
    let is_violation = !matches!(group.judgement, RunVerdict::Undecided | RunVerdict::OutOfSteps);
    let mut first_problem = None;
    for extension in ["json", "trace"] {
        let path = directory.join(format!("{}.{extension}", group.stem));
        if !path.is_file() {
            continue;
        }
        let mut options = options.clone();
        options.source.source = path.display().to_string();
        options.no_shrink |= group.shrunk.is_some();
        let page = load_run(catalogue, &options.source, console).and_then(|run| {
            let signature = run.recording.violation().map(|violation| violation.signature());
            let signature = signature.as_deref().map(group_signature);
            if is_violation && signature != Some(group_signature(&group.signature)) {
                return Err(CliError::Usage("its run no longer fails in this way".to_string()));
            }
            render_report(run, &options, limits, console)
        });
        match page {
            Ok(page) => return Ok(page),
            Err(error) => first_problem = first_problem.or(Some(error.into_message())),
        }
    }
    Err(first_problem.unwrap_or_else(|| "its repro and its trace are missing".to_string()))
}
