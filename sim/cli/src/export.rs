//! `squall export` and `squall report`: a run for other tools, and as an HTML page.

use crate::args::{ExportArgs, FormatWord, ReportArgs};
use crate::catalogue::Catalogue;
use crate::console::Console;
use crate::exit::{Exit, Stop};
use crate::explain::explained;
use crate::replay::{Opened, open, record};
use crate::repro_file::planner;
use crate::shrink::{Limits, run_name, shrunk_first};
use crate::what_if;
use squall_engine::ids::EventId;
use squall_engine::plan::Plan;
use squall_explore::explain::Scope;
use squall_explore::files;
use squall_explore::repro::{Origin, Repro};
use squall_replay::{Format, Recording};
use std::path::Path;

/// Writes a run in the format of another tool to the output.
pub(crate) fn export(
    catalogue: &Catalogue,
    options: &ExportArgs,
    console: &mut Console<'_>,
) -> Result<Exit, Stop> {
    let Opened { recording, .. } = open(catalogue, &options.source, console)?;
    if options.unchecked && options.format != FormatWord::JepsenEdn {
        return Err(Stop::Words("--unchecked applies only to --format jepsen-edn".to_string()));
    }
    let at = match options.at {
        Some(at) => event(&recording, at)?,
        None => recording.violation().map_or(recording.last(), |violation| violation.event),
    };
    let format = match options.format {
        FormatWord::Jsonl => Format::JsonLines,
        FormatWord::Shiviz => Format::Shiviz,
        FormatWord::Perfetto => Format::Perfetto,
        FormatWord::JepsenEdn => return export_history(catalogue, &recording, options, console),
        FormatWord::Mermaid => Format::Mermaid,
        FormatWord::Dot => Format::Dot,
    };
    squall_replay::export(&recording, format, at, console.out)?;
    Ok(Exit::Fine)
}

fn export_history(
    catalogue: &Catalogue,
    recording: &Recording,
    options: &ExportArgs,
    console: &mut Console<'_>,
) -> Result<Exit, Stop> {
    let protocol = &recording.header.plan.scenario.protocol;
    let facts = catalogue.subject(protocol).map(|subject| subject.facts());
    let caveat = recording.history_caveat();
    if options.unchecked {
        recording.write_history(facts.as_ref(), console.out)?;
    } else {
        let edn = recording.checked_history(facts.as_ref()).map_err(|reason| {
            let caveat = caveat.as_ref().map(|it| format!(" (also, {it})")).unwrap_or_default();
            Stop::Words(format!(
                "jepsen-edn cannot express this model of `{protocol}`: {reason}{caveat}; \
                 --unchecked writes the operations anyway"
            ))
        })?;
        console.out.write_all(&edn)?;
    }
    if let Some(caveat) = caveat {
        console.remark(&format!("note: {caveat}"));
    }
    Ok(Exit::Fine)
}

/// The event that `--at` names.
pub(crate) fn event(recording: &Recording, at: u64) -> Result<EventId, Stop> {
    match recording.event(EventId(at)) {
        Some(event) => Ok(event.id),
        None => {
            let last = recording.last().0;
            Err(Stop::Words(format!("--at {at}: the run has events 1 to {last}")))
        }
    }
}

/// Writes a run as a page.
pub(crate) fn report(
    catalogue: &Catalogue,
    options: &ReportArgs,
    console: &mut Console<'_>,
) -> Result<Exit, Stop> {
    let Opened { mut recording, words, code } = open(catalogue, &options.source, console)?;
    let path = options
        .html
        .clone()
        .unwrap_or_else(|| beside(&options.source.source, recording.header.plan.seed));
    let program = console.program.clone();
    let mut commands = vec![format!("{program} replay {words}")];
    if !options.source.source.ends_with(".trace") {
        commands.insert(0, format!("{program} run {words}"));
    }
    let wanted = !options.quick && !options.no_shrink && recording.violation().is_some();
    if let Some((subject, origin)) = code.as_ref().filter(|_| wanted) {
        let plan = recording.header.plan.clone();
        let (plan, shrunk) = shrunk_first(*subject, plan, origin, console, &mut Limits::usual())?;
        if let Some(shrunk) = shrunk {
            recording = record(*subject, plan, console.clock)?;
            commands.insert(1, format!("{program} shrink {words}"));
            console.remark(&shrunk);
        }
    }
    // Only shrinking writes out the operations.
    let is_shrunk = recording.header.plan.operations.is_some();
    let origin = match &code {
        Some((_, origin)) => Some(origin.clone()),
        None => origin_of_trace(&options.source.source, &recording.header.plan),
    };
    let shrunk_from = origin.filter(|_| is_shrunk);
    let findings = match code.filter(|_| !options.quick && recording.violation().is_some()) {
        Some((subject, origin)) => {
            let planner = planner(subject, &origin);
            let given = (subject, &recording.header.plan, planner.as_ref());
            let called = &options.source.source;
            let found = explained(given, Scope::Curve, called, console, &mut Limits::usual())?;
            Some(what_if::findings(&found))
        }
        None => None,
    };
    let page = squall_replay::page(&recording, shrunk_from.as_ref(), &commands, findings.as_ref());
    files::write(Path::new(&path), page).map_err(Stop::Words)?;
    console.remark(&format!("report written to {path}"));
    Ok(Exit::Fine)
}

/// Where the plan of a trace came from, if the repro that was written with it is still beside it.
fn origin_of_trace(path: &str, plan: &Plan) -> Option<Origin> {
    let beside = Path::new(path).with_extension("json");
    let repro = Repro::parse(&files::read(&beside).ok()?).ok()?;
    (repro.plan == *plan).then_some(repro.origin)
}

/// The file of a page that nobody named: `small.html`, or `raft-partition-42.html`.
fn beside(called: &str, seed: u64) -> String {
    let stem = [".json", ".trace"].iter().find_map(|end| called.strip_suffix(end));
    let stem = stem.map_or_else(|| run_name(called, &seed.to_string()), str::to_string);
    format!("{stem}.html")
}
