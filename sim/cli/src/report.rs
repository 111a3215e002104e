//! `squall report`: renders a run as an HTML page.

use crate::args::ReportArgs;
use crate::catalogue::Catalogue;
use crate::console::Console;
use crate::exit::{Exit, Stop};
use crate::explain::{exit_after_search, explained};
use crate::replay::{Opened, open, record, repro_beside};
use crate::repro_file::planner;
use crate::shrink::{Limits, run_name, shrunk_first, summary};
use crate::what_if;
use squall_explore::explain::Scope;
use squall_explore::files;
use squall_explore::watch::PATIENCE;
use std::path::Path;

/// Writes the HTML report. Unless `--quick` is given, a failing run is shrunk and explained first.
pub(crate) fn report(
    catalogue: &Catalogue,
    options: &ReportArgs,
    console: &mut Console<'_>,
) -> Result<Exit, Stop> {
    let limits = Limits::of(&options.search, PATIENCE, console)?;
    let called = &options.source.source;
    let Opened { mut recording, words, code } = open(catalogue, &options.source, console)?;
    let path = options.html.clone().unwrap_or_else(|| beside(called, recording.header.plan.seed));
    let program = console.program.clone();
    let mut commands = vec![format!("{program} replay {words}")];
    if code.is_some() {
        commands.insert(0, format!("{program} run {words}"));
    }
    let (mut findings, mut exit) = (None, Exit::Fine);
    if let Some((subject, origin)) = &code
        && !options.quick
        && recording.violation().is_some()
    {
        let subject = *subject;
        if !options.no_shrink
            && let Some(shrunk) =
                shrunk_first(subject, &recording.header.plan, origin, console, limits)?
        {
            for line in summary(&shrunk, console.paint) {
                console.remark(&line);
            }
            recording = record(subject, shrunk.plan, console.clock)?;
            commands.insert(1, format!("{program} shrink {words}"));
        }
        if !limits.stop(console)() {
            let planner = planner(subject, origin);
            let given = (subject, &recording.header.plan, planner.as_ref());
            let found = explained(given, Scope::Curve, called, console, limits)?;
            findings = Some(what_if::findings(&found));
        }
        exit = exit_after_search(limits.stop(console)(), console);
    }
    let plan = &recording.header.plan;
    let origin = match code {
        Some((_, origin)) => Some(origin),
        None => repro_beside(called, plan).map(|(_, origin)| origin),
    };
    // Only a shrunk plan has an explicit list of operations.
    let shrunk_from = if plan.operations.is_some() { origin.as_ref() } else { None };
    let page = squall_replay::page(&recording, shrunk_from, &commands, findings.as_ref());
    files::write(Path::new(&path), page).map_err(Stop::Words)?;
    console.remark(&format!("report written to {path}"));
    Ok(exit)
}

/// Returns the default report path, such as `small.html` or `raft-partition-42.html`.
fn beside(called: &str, seed: u64) -> String {
    let stem = [".json", ".trace"].iter().find_map(|end| called.strip_suffix(end));
    let stem = stem.map_or_else(|| run_name(called, &seed.to_string()), str::to_string);
    format!("{stem}.html")
}
