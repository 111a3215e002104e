//! Reads and writes repro files, and compares a repro's current run with the recorded run.
//!
//! A repro is validated like a scenario before it is run. Repro files are written atomically.

use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::host::exit::CliError;
use crate::host::slow_build;
use crate::ops::inputs::{self, SelectedScenario, UNKNOWN_PROTOCOL_HINT};
use crate::output::formatting::shell_quote;
use squall_engine::plan::Plan;
use squall_engine::run::Outcome;
use squall_engine::subject::{PlanError, ProgramCommand, Report, ReproParts, Subject};
use squall_engine::trace::Reader;
use squall_explore::repro::{DigestRecorder, Divergence, Origin, Repro, ReproError, StoredRepro};
use squall_explore::{Executor, FinishedRun, files};
use std::collections::BTreeSet;
use std::path::Path;

pub(crate) use squall_explore::repro::{is_stale, planner_from_origin, regenerate_plan};

pub(crate) const EXTENSION: &str = ".json";
pub(crate) const ARCHIVE_EXTENSION: &str = ".squall.tgz";

/// Returns the path of a repro or an archive without its extension, or `None` for any other path.
pub(crate) fn stem(path: &str) -> Option<&str> {
    [EXTENSION, ARCHIVE_EXTENSION, ".tgz"].iter().find_map(|end| path.strip_suffix(end))
}

/// Returns true if an argument names a file that [`read`] opens.
pub(crate) fn is_repro(path: &str) -> bool {
    stem(path).is_some()
}

pub(crate) fn is_archive(path: &str) -> bool {
    is_repro(path) && !path.ends_with(EXTENSION)
}

fn read_text(catalogue: &Catalogue, path: &str) -> Result<String, CliError> {
    if !is_archive(path) {
        return inputs::read_file_with_hint(path);
    }
    let Some(programs) = catalogue.subjects().find_map(|(_, subject)| subject.portability()) else {
        return Err(CliError::Usage(format!("{path}: this program cannot run real programs")));
    };
    Ok(programs.read_archive(Path::new(path))?)
}

/// Reads and validates a repro file or an archive, and returns its protocol and contents. The plan
/// then refers to the archive's files, or to the project on this host.
pub(crate) fn read<'a>(
    catalogue: &'a Catalogue,
    path: &str,
) -> Result<(&'a dyn Subject, StoredRepro), CliError> {
    let text = read_text(catalogue, path)?;
    let file_error = |error: ReproError| CliError::Usage(error.format_with_file(path));
    let mut repro = StoredRepro::parse(&text).map_err(file_error)?;
    let protocol = &repro.plan.scenario.protocol;
    let Some(subject) = catalogue.subject(protocol) else {
        let message = format!("this program has no protocol `{protocol}`; {UNKNOWN_PROTOCOL_HINT}");
        return Err(file_error(ReproError::at_key("plan.scenario.protocol", &text, message)));
    };
    if let Some(portability) = subject.portability() {
        let Repro { plan, origin, .. } = &mut repro.repro;
        let parts = ReproParts { plan, text: &mut origin.text, sets: &mut origin.sets };
        if is_archive(path) {
            portability.use_archive(parts, Path::new(path));
        } else {
            repro.notes = portability.relocate(parts, Path::new(path));
        }
    }
    repro.check(subject, path, &text)?;
    if subject.starts_programs() {
        crate::host::node_names::register(&repro.plan.cluster);
    }
    Ok((subject, repro))
}

/// Says where the repro's files were found, and warns about each that has changed since it was
/// recorded.
pub(crate) fn warn_changed_files(
    subject: &dyn Subject,
    repro: &StoredRepro,
    path: &str,
    console: &mut Console<'_>,
) {
    slow_build::note_for_programs(subject, console);
    for note in &repro.notes {
        console.eprint_line(&escape_newlines(&format!("squall: note: {path}: {note}")));
    }
    let commands = subject.commands(&repro.plan);
    let files: BTreeSet<_> = commands.iter().flat_map(|command| &command.changed_files).collect();
    for file in files {
        console.eprint_line(&escape_newlines(&format!(
            "squall: warning: {path}: {} has changed since the repro was recorded, so the run may \
             differ",
            file.display()
        )));
    }
}

/// Lists the commands that a repro starts, for subcommands that a user may expect only to read it.
pub(crate) fn announce_commands(
    subject: &dyn Subject,
    repro: &Repro,
    path: &str,
    console: &mut Console<'_>,
) {
    if !subject.capabilities().external_processes {
        return;
    }
    let describe =
        |plan: &Plan| subject.commands(plan).iter().map(format_command).collect::<Vec<_>>();
    let commands = describe(&repro.plan);
    for command in &commands {
        console.eprint_line(&format!("squall: {path} starts {command}"));
    }
    // A stale repro falls back to its embedded scenario, whose commands can be different.
    let original = regenerate_plan(subject, &repro.origin);
    for command in original.iter().flat_map(describe).filter(|it| !commands.contains(it)) {
        console.eprint_line(&format!("squall: {path} may also start {command}"));
    }
}

pub(crate) fn format_command(command: &ProgramCommand) -> String {
    let words: Vec<String> = command.words.iter().map(|word| shell_quote(word)).collect();
    escape_newlines(&format!("{}: {}", command.kind, words.join(" ")))
}

/// The console lets newlines through, with which a repro could forge a line of squall's output.
pub(crate) fn escape_newlines(text: &str) -> String {
    text.replace('\n', "\\n")
}

/// Checks that an output path has the extension of a repro file.
pub(crate) fn check_path(option: &str, path: &str) -> Result<(), CliError> {
    match path.ends_with(EXTENSION) {
        true => Ok(()),
        false => {
            Err(CliError::Usage(format!("{option} {path}: a repro must be a {EXTENSION} file")))
        }
    }
}

/// Builds the `Origin` that records which scenario, seed and overrides produced a plan.
pub(crate) fn build_origin(selected: &SelectedScenario<'_>, seed: u64, sets: &[String]) -> Origin {
    Origin {
        scenario: selected.name.clone(),
        seed: seed.to_string(),
        sets: sets.to_vec(),
        text: selected.planner.document().text().to_string(),
    }
}

/// A failing run that is used in place of a stale repro, whose own run now passes.
pub(crate) struct Substitute {
    pub(crate) plan: Plan,
    pub(crate) is_shrunk: bool,
}

/// If `outcome` shows that the repro is stale, returns a failing run to use instead, and prints a
/// warning. `squall run` reports the same run for this repro.
pub(crate) fn find_substitute(
    executor: &mut Executor<'_>,
    (path, repro): (&str, &StoredRepro),
    outcome: &Outcome,
    console: &mut Console<'_>,
) -> Result<Option<Substitute>, CliError> {
    note_host_differences(executor.subject(), (path, repro), outcome, console);
    if !is_stale(repro, outcome) {
        return Ok(None);
    }
    let reruns = executor.recheck_repro(repro, outcome, &mut |_| {})?;
    let Some(run) = reruns.deciding_run().filter(|run| run.report.outcome.violation().is_some())
    else {
        return Ok(None);
    };
    let Origin { scenario, seed, .. } = &repro.origin;
    let (description, is_shrunk) = if reruns.delayed_failure.is_some() {
        ("a longer run, which fails".to_string(), repro.is_shrunk(Some(executor.subject())))
    } else if reruns.variants.failure.is_some() {
        ("a variant, which fails".to_string(), reruns.variants.is_shrunk)
    } else {
        (format!("the original run, seed {seed} of {scenario}"), false)
    };
    console.eprint_line(&format!(
        "squall: {path}: this run has changed and passes; using {description}"
    ));
    Ok(Some(Substitute { plan: run.plan.clone(), is_shrunk }))
}

/// Writes a repro file atomically.
pub(crate) fn write(path: &str, repro: &StoredRepro) -> Result<(), CliError> {
    files::write(Path::new(path), repro.to_json()).map_err(CliError::Usage)
}

/// Describes how a repro's run differs from the recorded run, one line per difference. Returns no
/// lines if the digests match. `replay` feeds the run's events to a reader.
pub(crate) fn describe_changes(
    repro: &Repro,
    run: &FinishedRun,
    replay: impl FnOnce(&mut dyn Reader) -> Result<Report, PlanError>,
) -> Result<Vec<String>, CliError> {
    let current_digest = run.report.outcome.digest.to_string();
    let Some(digest) = repro.digest.as_ref().filter(|digest| **digest != current_digest) else {
        return Ok(Vec::new());
    };
    let mut reader = DigestRecorder::default();
    replay(&mut reader)?;
    let trail = repro.trail.clone().unwrap_or_default();
    let location = match reader.find_divergence(&trail) {
        Some(Divergence::At(event)) => format!("the first difference is at #{event}"),
        Some(Divergence::Within(after, until)) => {
            format!("the first difference is between #{after} and #{until}")
        }
        None => "no event differs as far as it was recorded".to_string(),
    };
    let mut lines = vec![format!("no longer the recorded run ({digest}): {location}")];
    let unapplied = run.report.unapplied.iter();
    lines.extend(unapplied.map(|text| format!("no longer applies: {text}")));
    Ok(lines)
}

/// If the run has diverged from its repro, prints how this host differs from the recorded one.
pub(crate) fn note_host_differences(
    subject: &dyn Subject,
    (path, repro): (&str, &Repro),
    outcome: &Outcome,
    console: &mut Console<'_>,
) {
    let has_diverged = match &repro.digest {
        Some(digest) => *digest != outcome.digest.to_string(),
        None => is_stale(repro, outcome),
    };
    if has_diverged && let Some(portability) = subject.portability() {
        for line in portability.host_differences(&repro.plan) {
            console.eprint_line(&escape_newlines(&format!("squall: {path}: {line}")));
        }
    }
}

/// Returns a file stem that identifies a run, such as `raft-partition-42`.
pub(crate) fn run_file_stem(name: &str, seed: &str) -> String {
    let stem = [".toml", ".yaml", ".yml"].iter().find_map(|end| name.strip_suffix(end));
    let stem = stem.unwrap_or(name);
    format!("{}-{seed}", stem.trim_start_matches(['.', '/']).replace('/', "-"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_quoted_and_stay_on_one_line() {
        let words = ["sh", "-c", "echo a\necho b"].map(String::from).to_vec();
        let command = ProgramCommand::new("server".into(), words, Vec::new());
        assert_eq!(format_command(&command), r"server: sh -c 'echo a\necho b'");
    }
}
