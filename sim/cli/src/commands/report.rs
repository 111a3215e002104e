//! `squall report`: renders a run as an HTML page.

use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::ops::explanation::explain_with_progress;
use crate::ops::limits::{SearchLimits, search_exit_status};
use crate::ops::recording::{LoadedRun, find_sibling_repro, load_run, record_run};
use crate::ops::repro_file::{planner_from_origin, run_file_stem};
use crate::ops::shrinking::shrink_if_needed;
use crate::ops::what_if;
use crate::options::{SearchArgs, SourceArgs};
use crate::output::shrink_summary::format_shrink_summary;
use squall_explore::explain::Scope;
use squall_explore::files;
use squall_explore::watchdog::DEFAULT_TIMEOUT;
use std::path::Path;

/// Arguments of `squall report`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ReportArgs {
    #[command(flatten)]
    pub(crate) source: SourceArgs,
    /// Skip the analyses that need many extra runs: shrinking, finding the necessary faults and
    /// operations, and finding when the violation became inevitable.
    #[arg(long)]
    quick: bool,
    /// Report the run as is; by default, an unshrunk run is shrunk first.
    #[arg(long)]
    no_shrink: bool,
    #[command(flatten)]
    search: SearchArgs,
    /// Write the report to this file; by default it is named after the run.
    #[arg(long, value_name = "FILE")]
    html: Option<String>,
}

/// Writes the HTML report. Unless `--quick` is given, a failing run is shrunk and explained first.
pub(crate) fn write_report(
    catalogue: &Catalogue,
    options: &ReportArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let limits = SearchLimits::from_args(&options.search, DEFAULT_TIMEOUT, console)?;
    let name = &options.source.source;
    let LoadedRun { mut recording, args, code } = load_run(catalogue, &options.source, console)?;
    let path = options
        .html
        .clone()
        .unwrap_or_else(|| default_report_path(name, recording.header.plan.seed));
    let program = console.program.clone();
    let mut commands = vec![format!("{program} replay {args}")];
    if code.is_some() {
        commands.insert(0, format!("{program} run {args}"));
    }
    let (mut findings, mut exit) = (None, Exit::Fine);
    if let Some((subject, origin)) = &code
        && !options.quick
        && recording.violation().is_some()
    {
        let subject = *subject;
        if !options.no_shrink
            && let Some(shrunk) =
                shrink_if_needed(subject, &recording.header.plan, origin, console, limits)?
        {
            for line in format_shrink_summary(&shrunk, console.paint) {
                console.eprint_line(&line);
            }
            recording = record_run(subject, shrunk.plan, console.clock)?;
            commands.insert(1, format!("{program} shrink {args}"));
        }
        if !limits.stop_condition(console)() {
            let planner = planner_from_origin(subject, origin);
            let input = (subject, &recording.header.plan, planner.as_ref());
            let explanation = explain_with_progress(input, Scope::Curve, name, console, limits)?;
            findings = Some(what_if::explanation_to_findings(&explanation));
        }
        exit = search_exit_status(limits.stop_condition(console)(), console);
    }
    let plan = &recording.header.plan;
    let origin = match code {
        Some((_, origin)) => Some(origin),
        None => find_sibling_repro(name, plan).map(|(_, origin)| origin),
    };
    // A plan with an explicit list of operations has been shrunk.
    let shrunk_from = if plan.operations.is_some() { origin.as_ref() } else { None };
    let page = squall_replay::render_html(&recording, shrunk_from, &commands, findings.as_ref());
    files::write(Path::new(&path), page).map_err(CliError::Usage)?;
    console.eprint_line(&format!("report written to {path}"));
    Ok(exit)
}

/// Returns the default report path, such as `small.html` or `raft-partition-42.html`.
fn default_report_path(name: &str, seed: u64) -> String {
    let stem = [".json", ".trace"].iter().find_map(|end| name.strip_suffix(end));
    let stem = stem.map_or_else(|| run_file_stem(name, &seed.to_string()), str::to_string);
    format!("{stem}.html")
}
