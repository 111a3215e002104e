//! `squall export`: converts a run to the file formats of other tools.

use crate::args::{ExportArgs, ExportFormat};
use crate::catalogue::Catalogue;
use crate::commands::replay::{LoadedRun, load_run};
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use squall_engine::ids::EventId;
use squall_replay::{Format, Recording};

/// Writes a run to standard output in the requested format.
pub(crate) fn export(
    catalogue: &Catalogue,
    options: &ExportArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let LoadedRun { recording, .. } = load_run(catalogue, &options.source, console)?;
    if options.unchecked && options.format != ExportFormat::JepsenEdn {
        return Err(CliError::Usage("--unchecked applies only to --format jepsen-edn".to_string()));
    }
    let at = match options.at {
        Some(at) => resolve_event_id(&recording, at)?,
        None => {
            recording.violation().map_or(recording.last_event_id(), |violation| violation.event)
        }
    };
    let format = match options.format {
        ExportFormat::Jsonl => Format::JsonLines,
        ExportFormat::Shiviz => Format::Shiviz,
        ExportFormat::Perfetto => Format::Perfetto,
        ExportFormat::JepsenEdn => return export_history(catalogue, &recording, options, console),
        ExportFormat::Mermaid => Format::Mermaid,
        ExportFormat::Dot => Format::Dot,
    };
    squall_replay::export(&recording, format, at, console.out)?;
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

/// Validates the value of `--at` and returns the id of that event.
pub(crate) fn resolve_event_id(recording: &Recording, at: u64) -> Result<EventId, CliError> {
    match recording.event(EventId(at)) {
        Some(event) => Ok(event.id),
        None => {
            let last = recording.last_event_id().0;
            Err(CliError::Usage(format!("--at {at}: the run has events 1 to {last}")))
        }
    }
}
