//! `squall export`: converts a run to the file formats of other tools, and a finding to a script or
//! an issue.

mod credentials;
mod curl;
mod markdown;
mod outage;
mod python;

use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::host::paths::{HostPaths, RedactingWriter};
use crate::ops::recording::{LoadedRun, load_run, resolve_event_id};
use crate::options::{SourceArgs, heading};
use clap::ValueEnum;
use squall_experiments::recipe::Recipe;
use squall_explore::captured_values::CapturedValues;
use squall_replay::{Format, Recording};
use std::io::Write;

/// Arguments of `squall export`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ExportArgs {
    #[command(flatten)]
    pub(crate) source: SourceArgs,
    /// The format to write.
    #[arg(long, value_name = "FORMAT", help_heading = heading::OUTPUT)]
    format: ExportFormat,
    /// Export the causal history of this event (mermaid, dot, and shiviz for long runs); by
    /// default, the violation or the last event is used.
    #[arg(long, value_name = "N", help_heading = heading::OUTPUT)]
    at: Option<u64>,
    /// Write the history (jepsen-edn) even if `squall check` would reach a different verdict than
    /// the run did.
    #[arg(long, help_heading = heading::OUTPUT)]
    unchecked: bool,
}

/// The output formats of `squall export`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum ExportFormat {
    /// The text of an issue: steps with curl, results, statements and source lines.
    Markdown,
    /// A script that races the requests of a finding against a real service.
    Python,
    /// JSON Lines: one object per event.
    Jsonl,
    /// ShiViz: a log with vector clocks.
    Shiviz,
    /// Perfetto: a track per node and client, with arrows for messages.
    Perfetto,
    /// Jepsen: the client history, in the format that `squall check` reads.
    JepsenEdn,
    /// Mermaid: a sequence diagram of one event's causal history.
    Mermaid,
    /// Graphviz: a graph of one event's causal history.
    Dot,
}

/// Writes a run to standard output in the requested format.
pub(crate) fn export(
    catalogue: &Catalogue,
    options: &ExportArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let LoadedRun { mut recording, .. } = load_run(catalogue, &options.source, console)?;
    if options.unchecked && options.format != ExportFormat::JepsenEdn {
        return Err(CliError::Usage("--unchecked applies only to --format jepsen-edn".to_string()));
    }
    let is_finding = matches!(options.format, ExportFormat::Markdown | ExportFormat::Python);
    if is_finding && options.at.is_some() {
        return Err(CliError::Usage("--at applies only to formats that have events".to_string()));
    }
    let hidden = recording.hide_captured_values();
    // For real programs, default to the story's focus event instead of the violation. An outage
    // becomes a violation only when its time limit expires, long after its cause.
    let subject = catalogue.subject(&recording.header.plan.scenario.protocol);
    let has_programs = subject.is_some_and(|subject| subject.starts_programs());
    let at = match (options.at, recording.focus()) {
        (Some(at), _) => resolve_event_id(&recording, at)?,
        (None, Some(focus)) if has_programs => focus,
        _ => recording.violation().map_or(recording.last_event_id(), |violation| violation.event),
    };
    let format = match options.format {
        ExportFormat::Markdown | ExportFormat::Python => {
            return export_finding(&recording, &hidden, options, console);
        }
        ExportFormat::Jsonl => Format::JsonLines,
        ExportFormat::Shiviz => Format::Shiviz,
        ExportFormat::Perfetto => Format::Perfetto,
        ExportFormat::JepsenEdn => return export_history(catalogue, &recording, options, console),
        ExportFormat::Mermaid => Format::Mermaid,
        ExportFormat::Dot => Format::Dot,
    };
    let name = &mut recording.header.plan.name;
    let paths = HostPaths::new(console).with_inputs([name.as_str()]);
    *name = paths.portable_path(name);
    let mut out = RedactingWriter::new(console.out, &paths);
    squall_replay::export(&recording, format, at, &mut out)?;
    out.flush()?;
    Ok(Exit::Fine)
}

fn export_finding(
    recording: &Recording,
    hidden: &CapturedValues,
    options: &ExportArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let source = &options.source.source;
    let Some(violation) = recording.violation().cloned() else {
        return Err(CliError::Usage(format!(
            "{source}: expected a run with a violation; after a fix, export the repro's .trace file"
        )));
    };
    let comparison = recording.outcome.stats.observations().comparison.unwrap_or_default();
    let field = comparison.differences.first().map(|[field, ..]| field.as_str());
    let mut recipe = Recipe::of_plan(&recording.header.plan, field);
    let credentials =
        recipe.as_mut().map(|recipe| credentials::extract(recipe, hidden)).unwrap_or_default();
    let paths = HostPaths::new(console).with_inputs([recording.header.plan.name.as_str()]);
    if options.format == ExportFormat::Markdown {
        let recipe = recipe.as_ref().map(|recipe| (recipe, &credentials));
        let redact = &|text: &str| paths.redact(text);
        console.print(&markdown::write_issue(recording, &violation, recipe, redact))?;
        return Ok(Exit::Fine);
    }
    let refuse = |obstacle: &str| {
        CliError::Usage(format!(
            "{source}: no script can show this failure, because {obstacle}; --format markdown describes it"
        ))
    };
    let recipe = recipe.ok_or_else(|| refuse("it is not from a pair or a burst of requests"))?;
    if let Some(obstacle) = python::find_obstacle(&recipe) {
        return Err(refuse(&obstacle));
    }
    console.print(&python::write_script(
        &recipe,
        &credentials,
        &paths.redact(&violation.sentence),
    ))?;
    Ok(Exit::Fine)
}

fn export_history(
    catalogue: &Catalogue,
    recording: &Recording,
    options: &ExportArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let protocol = &recording.header.plan.scenario.protocol;
    let info = catalogue.subject(protocol).map(|subject| subject.facts());
    let caveat = recording.history_caveat();
    if options.unchecked {
        recording.write_history(info.as_ref(), console.out)?;
    } else {
        let edn = recording.checked_history(info.as_ref()).map_err(|reason| {
            let caveat = caveat.as_ref().map(|it| format!(" (also, {it})")).unwrap_or_default();
            CliError::Usage(format!(
                "jepsen-edn cannot express this model of `{protocol}`: {reason}{caveat}; \
                 --unchecked writes the operations anyway"
            ))
        })?;
        console.out.write_all(&edn)?;
    }
    if let Some(caveat) = caveat {
        console.eprint_line(&format!("note: {caveat}"));
    }
    Ok(Exit::Fine)
}
