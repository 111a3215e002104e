//! Reads and writes repro files, and compares a repro's current run with the recorded run.
//!
//! A repro is validated like a scenario before it is run. Repro files are written atomically.

use crate::catalogue::Catalogue;
use crate::console::Console;
use crate::exit::Stop;
use crate::inputs::{self, Chosen, ELSEWHERE};
use squall_engine::plan::Plan;
use squall_engine::run::{Ending, Outcome};
use squall_engine::scenario::Document;
use squall_engine::subject::{PlanError, Planner, Report, Subject};
use squall_engine::trace::Reader;
use squall_explore::repro::{Origin, Parting, Repro, ReproError, TrailReader};
use squall_explore::{Ran, files};
use std::path::Path;

pub(crate) const END: &str = ".json";

/// Reads and validates a repro file, and returns its protocol and contents.
pub(crate) fn read<'a>(
    catalogue: &'a Catalogue,
    path: &str,
) -> Result<(&'a dyn Subject, Repro), Stop> {
    let text = inputs::text_of(path)?;
    let wrong = |error: ReproError| Stop::Words(error.in_file(path));
    let repro = Repro::parse(&text).map_err(wrong)?;
    let protocol = &repro.plan.scenario.protocol;
    let Some(subject) = catalogue.subject(protocol) else {
        let message = format!("this program has no protocol `{protocol}`; {ELSEWHERE}");
        return Err(wrong(ReproError::at("plan.scenario.protocol", &text, message)));
    };
    repro.check(subject, path, &text)?;
    Ok((subject, repro))
}

/// Checks that an output path has the extension of a repro file.
pub(crate) fn check_path(option: &str, path: &str) -> Result<(), Stop> {
    match path.ends_with(END) {
        true => Ok(()),
        false => Err(Stop::Words(format!("{option} {path}: a repro must be a {END} file"))),
    }
}

/// Builds the `Origin` that records which scenario, seed and overrides produced a plan.
pub(crate) fn origin(chosen: &Chosen<'_>, seed: u64, sets: &[String]) -> Origin {
    Origin {
        scenario: chosen.called.clone(),
        seed: seed.to_string(),
        sets: sets.to_vec(),
        text: chosen.planner.document().text().to_string(),
    }
}

/// Rebuilds the planner from the scenario text stored in `origin`. Returns `None` if the text is
/// missing or no longer valid.
pub(crate) fn planner<'a>(subject: &'a dyn Subject, origin: &Origin) -> Option<Planner<'a>> {
    let Origin { scenario, sets, text, .. } = origin;
    if text.is_empty() {
        return None;
    }
    let ready = |mut document: Document| {
        sets.iter().try_for_each(|set| document.set(set)).ok()?;
        Planner::new(subject, document).ok()
    };
    // Scenarios embedded in tests may omit keys that a scenario file requires.
    let in_test = || Document::parse_in_test(scenario, text, subject.facts().protocol).ok();
    let planner = Document::parse(scenario, text).ok().and_then(ready);
    planner.or_else(|| in_test().and_then(ready))
}

/// Regenerates the plan from the scenario and seed in `origin`.
pub(crate) fn drawn(subject: &dyn Subject, origin: &Origin) -> Option<Plan> {
    planner(subject, origin)?.plan(origin.seed.parse().ok()?).ok()
}

/// Returns true if the repro passes but its run differs from the recorded failing run. A code
/// change has then altered the run, so the pass does not show that the bug is fixed.
pub(crate) fn has_strayed(repro: &Repro, outcome: &Outcome) -> bool {
    let is_recorded = repro.digest.as_ref() == Some(&outcome.digest.to_string());
    repro.signature.is_some() && matches!(outcome.ending, Ending::Passed) && !is_recorded
}

/// Returns the plan of the run that the repro was created from, if it can be regenerated.
pub(crate) fn original(subject: &dyn Subject, repro: &Repro) -> Option<Plan> {
    let plan = drawn(subject, &repro.origin)?;
    // A sweep may have added faults that the scenario alone does not generate.
    let mut faults = repro.plan.faults.iter();
    let is_drawn = |name: &str| plan.faults.iter().any(|fault| fault.name == name);
    faults.all(|fault| is_drawn(&fault.name)).then_some(plan)
}

/// Returns the original plan if `outcome` shows that the repro is stale.
pub(crate) fn instead(subject: &dyn Subject, repro: &Repro, outcome: &Outcome) -> Option<Plan> {
    has_strayed(repro, outcome).then(|| original(subject, repro)).flatten()
}

/// Warns that the repro is stale and that the original run is used instead.
pub(crate) fn tell_instead(path: &str, origin: &Origin, console: &mut Console<'_>) {
    let Origin { scenario, seed, .. } = origin;
    console.remark(&format!(
        "squall: {path}: this run has changed and passes; using the original run, seed {seed} of \
         {scenario}"
    ));
}

/// Writes a repro file atomically.
pub(crate) fn write(path: &str, repro: &Repro) -> Result<(), Stop> {
    files::write(Path::new(path), repro.text()).map_err(Stop::Words)
}

/// Describes how a repro's run differs from the recorded run, one line per difference. Returns no
/// lines if the digests match. `replay` feeds the run's events to a reader.
pub(crate) fn changes(
    repro: &Repro,
    ran: &Ran,
    reread: impl FnOnce(&mut dyn Reader) -> Result<Report, PlanError>,
) -> Result<Vec<String>, Stop> {
    let now = ran.report.outcome.digest.to_string();
    let Some(digest) = repro.digest.as_ref().filter(|digest| **digest != now) else {
        return Ok(Vec::new());
    };
    let mut reader = TrailReader::default();
    reread(&mut reader)?;
    let trail = repro.trail.clone().unwrap_or_default();
    let place = match reader.parting(&trail) {
        Some(Parting::At(event)) => format!("the first difference is at #{event}"),
        Some(Parting::Within(after, until)) => {
            format!("the first difference is between #{after} and #{until}")
        }
        None => "no event differs as far as it was recorded".to_string(),
    };
    let mut lines = vec![format!("no longer the recorded run ({digest}): {place}")];
    let unapplied = ran.report.unapplied.iter();
    lines.extend(unapplied.map(|words| format!("no longer applies: {words}")));
    Ok(lines)
}
