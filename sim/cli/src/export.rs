//! `squall export`: converts a run to the file formats of other tools.

use crate::args::{ExportArgs, FormatWord};
use crate::catalogue::Catalogue;
use crate::console::Console;
use crate::exit::{Exit, Stop};
use crate::replay::{Opened, open};
use squall_engine::ids::EventId;
use squall_replay::{Format, Recording};

/// Writes a run to standard output in the requested format.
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

/// Validates the value of `--at` and returns the id of that event.
pub(crate) fn event(recording: &Recording, at: u64) -> Result<EventId, Stop> {
    match recording.event(EventId(at)) {
        Some(event) => Ok(event.id),
        None => {
            let last = recording.last().0;
            Err(Stop::Words(format!("--at {at}: the run has events 1 to {last}")))
        }
    }
}
