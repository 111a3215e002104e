//! `squall report`: renders a run as an HTML page, or a sweep as a set of pages.

mod sweep;

use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::host::paths::HostPaths;
use crate::ops::explanation::explain_with_progress;
use crate::ops::inputs::is_file_path;
use crate::ops::limits::{SearchLimits, search_exit_status};
use crate::ops::recording::{
    LoadedRun, find_sibling_repro, is_sweep_argument, load_run, prepare_for_people, record_run,
};
use crate::ops::repro_file::{planner_from_origin, run_file_stem};
use crate::ops::shrinking::shrink_for_analysis;
use crate::ops::{secrets, what_if};
use crate::options::{LogArgs, SearchArgs, SourceArgs, describe_source, heading};
use crate::output::formatting::{shell_quote, shell_quote_path};
use crate::output::shrink_summary::format_shrink_summary;
use squall_explore::RunHandles;
use squall_explore::explain::Scope;
use squall_explore::files;
use squall_explore::repro::Origin;
use std::path::Path;

/// Arguments of `squall report`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = AFTER, mut_arg("source", describe_source))]
pub(crate) struct ReportArgs {
    #[command(flatten)]
    pub(crate) source: SourceArgs,
    #[command(flatten)]
    pub(crate) log: LogArgs,
    /// Skip the analyses that need many extra runs: shrinking, finding the necessary faults and
    /// operations, and finding when the violation became inevitable.
    #[arg(long, help_heading = heading::ANALYSIS)]
    quick: bool,
    /// Report the run as is; by default, an unshrunk run is shrunk first.
    #[arg(long, help_heading = heading::ANALYSIS)]
    no_shrink: bool,
    #[command(flatten)]
    search: SearchArgs,
    /// Write the report to this file; by default it is named after the run, or is index.html in the
    /// sweep's directory.
    #[arg(long, value_name = "FILE", help_heading = heading::OUTPUT)]
    html: Option<String>,
}

const AFTER: &str = "\
Given the output directory of a sweep, writes a report for each failure group and an index page that
links them. --for limits the time for all of them together.";

/// Writes the HTML report of a run, or the reports of a sweep.
pub(crate) fn write_report(
    catalogue: &Catalogue,
    options: &ReportArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let timeout = options.source.limit.parse_handler_timeout()?;
    let limits = SearchLimits::from_args(&options.search, timeout, console)?;
    let name = &options.source.source;
    if is_sweep_argument(catalogue, &options.source) {
        return sweep::write_sweep_reports(catalogue, options, limits, console);
    }
    let run = load_run(catalogue, &options.source, console)?;
    let seed = run.recording.header.plan.seed;
    let path = options.html.clone().unwrap_or_else(|| default_report_path(name, seed));
    let page = render_report(run, options, limits, console)?;
    let exit = search_exit_status(page.is_incomplete, console);
    files::write(Path::new(&path), page.html).map_err(CliError::Usage)?;
    console.eprint_line(&format!("report written to {path}"));
    Ok(exit)
}

/// The report of one run.
struct ReportPage {
    html: String,
    /// Whether time ran out before the run was fully shrunk and explained.
    is_incomplete: bool,
}

/// Renders the report of a run. Unless `--quick` is given, a failing run is shrunk and explained
/// first.
fn render_report(
    LoadedRun { mut recording, code, mut is_shrunk, .. }: LoadedRun<'_>,
    options: &ReportArgs,
    limits: SearchLimits,
    console: &mut Console<'_>,
) -> Result<ReportPage, CliError> {
    let name = &options.source.source;
    let mut verbs = if code.is_some() { vec!["run", "replay"] } else { vec!["replay"] };
    let seed = options.source.seed.as_ref().map(|_| recording.header.plan.seed);
    let (mut findings, mut is_incomplete) = (None, false);
    if let Some((subject, origin)) = &code
        && !options.quick
        && recording.violation().is_some()
    {
        let subject = *subject;
        if !options.no_shrink
            && !is_shrunk
            && let Some(shrunk) =
                shrink_for_analysis(subject, &recording.header.plan, origin, console, limits)?
        {
            for line in format_shrink_summary(&shrunk, console.paint) {
                console.eprint_line(&line);
            }
            if shrunk.is_smaller() {
                let (plan, handles) = (shrunk.result.plan, &RunHandles::default());
                recording =
                    record_run(subject, plan, limits.handler_timeout, handles, console.clock)?;
                verbs.insert(1, "shrink");
                is_shrunk = true;
            }
        }
        if !limits.stop_condition(console)() {
            let planner = planner_from_origin(subject, origin);
            let input = (subject, &recording.header.plan, planner.as_ref());
            let (explanation, _) =
                explain_with_progress(input, Scope::Curve, name, console, limits)?;
            findings = Some(what_if::explanation_to_findings(
                subject,
                &recording.header.plan,
                &explanation,
            ));
        }
        is_incomplete = limits.stop_condition(console)();
    }
    secrets::hide_captured_values(&mut recording, findings.as_mut());
    prepare_for_people(&mut recording, name);
    let plan = &mut recording.header.plan;
    let origin = match code {
        Some((_, origin)) => Some(origin),
        None => find_sibling_repro(name, plan).map(|(_, sibling)| {
            is_shrunk = sibling.is_shrunk(None);
            sibling.repro.origin
        }),
    };
    let paths =
        HostPaths::new(console).with_inputs([name.as_str()]).with_inputs([plan.name.as_str()]);
    // The page abbreviates the name in places, where redaction would no longer recognise it.
    plan.name = paths.portable_path(&plan.name);
    secrets::hide_in_plan(plan);
    let shrunk_from = origin.filter(|_| is_shrunk).map(|origin| to_shareable(origin, &paths));
    let program = paths.portable_program(&console.program);
    let arguments = format_portable_arguments(&options.source, seed, &paths);
    let commands: Vec<String> =
        verbs.iter().map(|verb| format!("{program} {verb} {arguments}")).collect();
    let html =
        squall_replay::render_html(&recording, shrunk_from.as_ref(), &commands, findings.as_ref());
    Ok(ReportPage { html: paths.redact(&html), is_incomplete })
}

fn to_shareable(origin: Origin, paths: &HostPaths) -> Origin {
    let sets = origin.sets.iter().map(|set| secrets::hide_in_override(set)).collect();
    Origin { scenario: paths.portable_path(&origin.scenario), sets, ..origin }
}

/// Formats the arguments that select the run, without an absolute path.
fn format_portable_arguments(source: &SourceArgs, seed: Option<u64>, paths: &HostPaths) -> String {
    let mut name = paths.portable_path(&source.source);
    if is_file_path(&source.source) && !is_file_path(&name) {
        name.insert_str(0, "./");
    }
    let seed = seed.map(|seed| format!(" --seed {seed}")).unwrap_or_default();
    let sets: String = source
        .sets
        .iter()
        .map(|set| format!(" --set {}", shell_quote(&secrets::hide_in_override(set))))
        .collect();
    format!("{}{seed}{sets}{}", shell_quote_path(&name), source.limit.format_flags())
}

/// Returns the default report path, such as `small.html` or `raft-partition-42.html`.
fn default_report_path(name: &str, seed: u64) -> String {
    let stem = crate::ops::repro_file::stem(name).or(name.strip_suffix(".trace"));
    let stem = stem.map_or_else(|| run_file_stem(name, &seed.to_string()), str::to_string);
    format!("{stem}.html")
}
